//! Tests `src/checks/protocol/partitions.rs`.

use crate::support::produce;
use crate::support::scenes::protocol::{
    Conversation, PRODUCE_VERSION, assert_only_problem, produce_request, valid_batch,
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
