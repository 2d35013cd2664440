//! Tests `kraft_diagnosis::checks::protocol::order`.

use kraft_report::{NotReadReason, Verdict};
use kraft_testing::capture_writer::End;
use kraft_testing::scenes::protocol::{
    Conversation, assert_no_violation, assert_only_problem, not_read, produce_request, produce_response, valid_batch,
};

#[test]
fn a_response_to_a_request_that_was_not_captured_is_not_unexpected() {
    let mut conversation = Conversation::new();
    conversation.produce(1, valid_batch(1), 0);
    conversation.connection.lose(End::Client, 120);
    conversation.respond(&produce_response(2, 0));
    conversation.produce(3, valid_batch(3), 0);

    let report = conversation.report();
    assert_no_violation(&report, "lost request");
    assert_eq!(not_read(&report), [NotReadReason::PacketsMissing]);
}

#[test]
fn responses_must_come_in_the_order_of_their_requests() {
    let report_for = |order: [i32; 2]| {
        let mut conversation = Conversation::new();
        conversation.request(&produce_request(1, -1, valid_batch(1)));
        conversation.request(&produce_request(2, -1, valid_batch(2)));
        for id in order {
            conversation.respond(&produce_response(id, 0));
        }
        conversation.report()
    };
    assert_eq!(report_for([1, 2]).verdict, Verdict::Ok);
    assert_only_problem(&report_for([2, 1]), "unexpected_response", "out of order");
}

#[test]
fn a_response_that_no_request_awaits_is_a_problem() {
    for (acks, id, words) in [
        (-1, 77, "which matches no request in flight"),
        (0, 2, "acks=0 gets none"),
    ] {
        let mut conversation = Conversation::new();
        conversation.produce(1, valid_batch(1), 0);
        conversation.request(&produce_request(2, acks, valid_batch(2)));
        conversation.respond(&produce_response(id, 0));
        assert_only_problem(&conversation.report(), "unexpected_response", words);
    }
}
