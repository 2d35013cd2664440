//! Tests of the Info column and the labels.

mod incomplete;
mod recordings;
mod registration;
mod texts;
