//! Tests of the Info column and the labels.

mod recordings;
mod registration;
mod texts;
