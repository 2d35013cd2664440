//! Tests of how Kafka is recognized, and of wrong clocks.

mod clock;
mod recognize;
