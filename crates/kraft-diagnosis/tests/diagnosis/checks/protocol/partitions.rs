//! Tests `kraft_diagnosis::checks::protocol::partitions`.

use kraft_testing::produce;
use kraft_testing::scenes::protocol::{
    Conversation, PRODUCE_VERSION, assert_no_violation, assert_only_problem, produce_request, report_of, valid_batch,
};

#[test]
fn a_produce_response_must_have_the_partitions_of_its_request() {
    for (partitions, words) in [(2, "orders-1, which was not requested"), (0, "lacks all partitions")] {
        let mut conversation = Conversation::new();
        conversation.request(&produce_request(1, -1, valid_batch(1)));
        conversation.respond(&produce::response(PRODUCE_VERSION, 1, partitions));
        assert_only_problem(&conversation.report(), "partitions_mismatch", words);
    }
}

/// A capture in which a Produce request with empty records gets this error code.
pub(super) fn produce_without_batch(error: i16) -> Vec<u8> {
    let mut conversation = Conversation::new();
    conversation.produce(1, Vec::new(), error);
    conversation.finish()
}

#[test]
fn empty_records_are_only_a_problem_if_the_server_rejects_them() {
    let rejected = report_of(&produce_without_batch(87));
    assert_only_problem(&rejected, "empty_records_produced", "with empty records");
    assert_no_violation(&report_of(&produce_without_batch(0)), "accepted");
}
