//! Tests of the exports: messages, object trees, records and the baseline.

mod avro;
mod baseline;
mod baseline_settings;
mod message;
mod message_json;
mod outcomes;
mod record_list;
mod record_search;
mod records;
mod transactions;
