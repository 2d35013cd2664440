//! Tests `kraft_diagnosis::checks::latency::link`.

use std::time::Duration;

use kraft_testing::capture_writer::End;
use kraft_testing::scenes::protocol::{
    Conversation, assert_only_problem, produce_request, produce_response, report_of, valid_batch,
};

/// A capture in which the second half of each response comes a second late, while the client advertises this window.
pub(super) fn interrupted_responses(window: u16) -> Vec<u8> {
    let mut conversation = Conversation::new();
    for id in 0..30 {
        let response = produce_response(id, 0);
        let (first_half, second_half) = response.split_at(response.len() / 2);
        conversation.request(&produce_request(id, -1, valid_batch(id)));
        conversation.respond(first_half);

        let Conversation { capture, connection } = &mut conversation;
        capture.advertise_window(connection, End::Client, window);
        capture.pause(Duration::from_secs(1));
        capture.advertise_window(connection, End::Client, u16::MAX);
        conversation.respond(second_half);
    }
    conversation.finish()
}

#[test]
fn a_client_is_only_blamed_for_interrupted_responses_if_its_window_is_closed() {
    let closed = report_of(&interrupted_responses(0));
    assert_only_problem(&closed, "zero_window", "with a full receive window");

    let open = report_of(&interrupted_responses(1000));
    assert!(!open.to_string().contains("window"), "{open}");
}
