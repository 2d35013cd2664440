//! Tests of the Info column and the labels.

mod messages;
mod recordings;
mod registration;
