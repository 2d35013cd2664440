//! Tests `kraft_diagnosis::checks::protocol::values`.

use kraft_testing::batches::record;
use kraft_testing::scenes::protocol::{Conversation, assert_only_problem, batch_of, produce_request};

#[test]
fn an_invalid_value_with_acks_0_is_not_said_to_get_a_response() {
    const TRANSACTIONAL_BIT: i16 = 1 << 4;

    let mut conversation = Conversation::new();
    conversation.request(&produce_request(
        1,
        0,
        batch_of(TRANSACTIONAL_BIT, &[record(0, b"one")]),
    ));

    let report = conversation.report();
    assert_only_problem(&report, "invalid_value", "no transactional id");
    assert!(report.problems[0].remedy.contains("closes the connection"), "{report}");
}
