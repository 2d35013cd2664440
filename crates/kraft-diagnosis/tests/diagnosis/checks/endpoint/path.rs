//! Tests `kraft_diagnosis::checks::endpoint::path`.

use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use kraft_net::seen;
use kraft_report::Verdict;
use kraft_testing::recordings::{problem_rules, report_of_file};
use kraft_testing::scenario::HOST_1;
use kraft_testing::scenes::connections::{
    CLIENT, OPEN, SERVER, connect_to_kafka_4, findings, request_then_close, rules,
};

#[test]
fn a_reset_of_an_idle_connection_is_attributed_to_a_middlebox() {
    let idle = |seconds, close_flag| {
        rules(|scenario| request_then_close(scenario, seconds, &MetadataRequest::default(), 9, close_flag, SERVER))
    };
    assert_eq!(idle(5, seen::RST), ["idle_connection_dropped"]);
    assert_eq!(idle(1, seen::RST), ["closed_without_response"], "it was not idle");
    assert_eq!(
        idle(5, seen::FIN),
        ["closed_without_response"],
        "the broker has closed it"
    );
    let repeated = findings(|scenario| {
        for _ in 0..3 {
            request_then_close(scenario, 5, &MetadataRequest::default(), 9, seen::RST, SERVER);
        }
    });
    assert_eq!((repeated.len(), repeated[0].rule), (1, "idle_connection_dropped"));
    assert!(
        repeated[0]
            .text
            .starts_with("Idle connections to [::]:9093 are likely dropped by a middlebox. "),
        "{repeated:?}"
    );
}

#[test]
fn losing_only_large_packets_is_an_mtu_black_hole() {
    let gives_up = |times, lost| {
        findings(|scenario| {
            for _ in 0..times {
                let connection = connect_to_kafka_4(scenario);
                scenario.request(connection, 9, &MetadataRequest::default());
                scenario.pause(2000);
                scenario.tcp_frame_with_loss(connection, OPEN | seen::FIN, CLIENT, 0, [0, lost]);
            }
        })
    };
    let large = gives_up(3, 1448);
    assert_eq!((large.len(), large[0].rule), (1, "mtu_black_hole"));
    assert!(
        large[0]
            .text
            .starts_with("Large packets between ::1 and [::]:9093 are likely lost, but small ones arrive. "),
        "{large:?}"
    );
    assert!(gives_up(1, 1448).is_empty(), "the server may be gone");
    assert!(gives_up(3, 600).is_empty(), "small ones get lost, too");
}

#[test]
fn large_responses_that_never_complete_are_an_mtu_black_hole() {
    let rules_for_size = |size| {
        rules(|scenario| {
            for _ in 0..3 {
                let connection = connect_to_kafka_4(scenario);
                scenario.request(connection, 9, &MetadataRequest::default());
                scenario.begin_response(connection, size);
                scenario.pause(2000);
                scenario.tcp_frame(connection, OPEN | seen::FIN, CLIENT, 0);
            }
        })
    };
    assert_eq!(rules_for_size(5000), ["mtu_black_hole"]);
    assert!(
        rules_for_size(1000).is_empty(),
        "the rest would fit into a small packet"
    );
}

#[test]
fn a_retransmit_after_an_idle_period_is_attributed_to_a_middlebox() {
    let repeats = |pause_ms, gets_response: bool| {
        rules(|scenario| {
            let connection = connect_to_kafka_4(scenario);
            scenario.pause(pause_ms);
            scenario.request(connection, 9, &MetadataRequest::default());
            scenario.pause(3000);
            scenario.tcp_frame_with_loss(connection, OPEN, CLIENT, 50, [50, 0]);
            if gets_response {
                scenario.respond(connection, &MetadataResponse::default());
            }
            let new = scenario.connect(HOST_1);
            scenario.tcp_frame(new, seen::SYN | seen::SYN_ACK, SERVER, 0);
        })
    };
    assert_eq!(repeats(60_000, false), ["idle_connection_dropped"]);
    assert!(repeats(100, false).is_empty(), "it was not idle");
    assert!(repeats(60_000, true).is_empty(), "it has arrived in the end");
}

#[test]
fn a_request_that_is_lost_in_an_outage_is_not_attributed_to_a_middlebox() {
    let is_attributed = |is_down: bool| {
        let rules = rules(|scenario| {
            let connection = connect_to_kafka_4(scenario);
            scenario.pause(60_000);
            scenario.request(connection, 9, &MetadataRequest::default());
            scenario.pause(3000);
            scenario.tcp_frame_with_loss(connection, OPEN, CLIENT, 50, [50, 0]);
            if is_down {
                let refused = scenario.connect(HOST_1);
                scenario.tcp_frame(refused, seen::SYN | seen::RST, SERVER, 0);
            }
            let new = scenario.connect(HOST_1);
            scenario.tcp_frame(new, seen::SYN | seen::SYN_ACK, SERVER, 0);
        });
        rules.contains(&"idle_connection_dropped")
    };
    assert_eq!([false, true].map(is_attributed), [true, false]);
}

#[test]
fn a_lost_request_is_not_a_problem_if_it_succeeds_on_a_new_connection() {
    assert_eq!(report_of_file("lost-then-written.pcap").verdict, Verdict::Ok);
}

#[test]
fn a_symptom_is_not_named_beside_its_cause() {
    let report = report_of_file("clients-idle-for-ever.pcap");
    assert_eq!(problem_rules(&report), ["request_lost"]);
}

#[test]
fn a_request_whose_segments_are_all_retransmitted_is_lost_and_the_broker_does_not_hang() {
    assert_eq!(
        problem_rules(&report_of_file("lost-in-two-segments.pcap")),
        ["request_lost"]
    );
}
