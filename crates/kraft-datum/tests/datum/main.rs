//! Tests of decoding keys and values.

mod avro;
mod avro_oracle;
mod files;
mod framings;
mod messages;
mod proto_files;
mod protobuf;
mod registry;

use serde_json::Value as Json;

#[track_caller]
fn assert_problem(result: Result<Json, String>, expected: &str) {
    let problem = result.expect_err(expected);
    assert!(problem.contains(expected), "{problem}");
}
