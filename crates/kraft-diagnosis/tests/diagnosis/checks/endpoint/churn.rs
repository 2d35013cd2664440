//! Tests `kraft_diagnosis::checks::endpoint::churn`.

use kraft_testing::recordings::{only_alarm, report_of_recording};
use kraft_testing::scenes::connections::{CLIENT, SERVER, close_during_fetch, rules, rules_for_producer};

#[test]
fn a_connection_per_message_is_reported() {
    assert_eq!(rules_for_producer(10, 1, 100, CLIENT), ["connection_per_message"]);
    assert!(rules_for_producer(9, 1, 100, CLIENT).is_empty(), "these may be tools");
    assert!(
        rules_for_producer(10, 2, 100, CLIENT).is_empty(),
        "it uses its connections again"
    );
}

#[test]
fn working_connections_that_are_closed_repeatedly_are_reported() {
    assert_eq!(
        rules(|scenario| close_during_fetch(scenario, 3, 3000, SERVER)).last(),
        Some(&"connections_closed_repeatedly")
    );
    assert!(
        !rules(|scenario| close_during_fetch(scenario, 9, 100, SERVER)).contains(&"connections_closed_repeatedly"),
        "the server stops"
    );
}

#[test]
fn a_reconnect_loop_says_what_its_repeats_have_in_common() {
    let report = report_of_recording("response-too-large");
    let mut related = only_alarm(&report).related.iter();
    let reconnects = related.find(|entry| entry.rule == "reconnect_loop");
    assert_eq!(
        reconnects.expect("the resets should be reported").text.to_string(),
        "Client rdkafka keeps closing its connection to broker 1 on 10.81.0.1:9092, 10 times in 36 s (every 4.0 s), each time at a \
         Fetch response of 12167 bytes"
    );
}
