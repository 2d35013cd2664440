//! Tests `kraft_diagnosis::checks::controller`.

use kafka_protocol::messages::{AddRaftVoterRequest, BrokerId};
use kraft_protocol::util::PduId;
use kraft_testing::edit::bytes_before;
use kraft_testing::expert_items::ExpertItem;
use kraft_testing::findings::{finding_texts, last_finding_text};
use kraft_testing::scenario::{Address, CONTROLLER, CONTROLLER_2, HOST_1, Scenario};
use kraft_testing::scenes::broker::{
    REGISTRATION_VERSION, exchange_api_versions, exchange_heartbeat, exchange_registration, heartbeat_with_error,
    register_broker, register_truncated,
};
use kraft_testing::scenes::messages::{
    CLUSTER, OTHER_CLUSTER, accepted, finalized, heartbeat, registration, rejected, unfenced,
};
use kraft_testing::scenes::quorum::reveal_leader;
use kraft_testing::scenes::quorum_errors::{
    FETCH_VERSION, add_voter, add_voter_response, exchange_vote, fetch_log, fetch_log_truncated, fetch_request,
    partition_error, partition_error_with_leader, register_controller, top_level_error, vote_request, vote_response,
};

use super::example::Example;
use super::pair::Pair;

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("controller_error", "captures/faults/problem-no-directories.pcap"),
    Example::capture("controller_rejected", "captures/faults/errors-other-codes.pcap"),
    Example::capture("not_controller", "captures/healthy/rolling-restart-kafka-4.4.pcap"),
    Example::capture("quorum_not_leader", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("timed_out", "captures/faults/timed-out-on-the-controller.pcap"),
    Example::capture("wrong_cluster", "captures/faults/problem-foreign-storage.pcap"),
];

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "timed_out",
        triggers: |scenario| exchange_registration(scenario, &registration(1), &rejected(7)),
        does_not_trigger: |scenario| exchange_registration(scenario, &registration(1), &accepted(7)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 responded to the BrokerRegistration request with REQUEST_TIMED_OUT (7). It may \
            still take effect. See the controller's log, and kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| exchange_registration(scenario, &registration(1), &rejected(41)),
        does_not_trigger: |scenario| exchange_registration(scenario, &registration(1), &accepted(41)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the active controller. The sender will try another one",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| register_at_each(scenario, &[(CONTROLLER, 41), (CONTROLLER_2, 41), (CONTROLLER, 41)]),
        does_not_trigger: |scenario| register_at_each(scenario, &[(CONTROLLER, 7), (CONTROLLER_2, 7), (CONTROLLER, 7)]),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "There is likely no active controller: all 2 controllers in the capture responded with NOT_CONTROLLER. Check the quorum",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| {
            reveal_leader(scenario, (3000, 7));
            exchange_registration(scenario, &registration(1), &rejected(41));
        },
        does_not_trigger: |scenario| {
            reveal_leader(scenario, (3000, 7));
            exchange_registration(scenario, &registration(1), &rejected(7));
        },
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "[::]:9093 is not the active controller. The last leader seen here was node 3000",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| exchange_registration(scenario, &registration(1), &rejected(44)),
        does_not_trigger: |scenario| exchange_registration(scenario, &registration(1), &rejected(41)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the BrokerRegistration request with POLICY_VIOLATION (44). See its log \
               for the reason",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| register_after_broker_of(scenario, OTHER_CLUSTER, 104),
        does_not_trigger: |scenario| register_after_broker_of(scenario, OTHER_CLUSTER, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Controller [::]:9093 belongs to another cluster: it has the id AAAAAAAAQACAAAAAAAAAAQ, not \
            3iGUV1m1HTdSD1vw6s_3qA. Check the controller's address, and compare cluster.id in meta.properties on all \
            nodes. If a controller or broker has started without its volume, restart it with the original volume",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| register_after_broker_of(scenario, CLUSTER, 104),
        does_not_trigger: |scenario| register_after_broker_of(scenario, CLUSTER, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Controller [::]:9093 rejects cluster id 3iGUV1m1HTdSD1vw6s_3qA, which it accepted before. Check the \
            controller's address, and compare cluster.id in meta.properties on all nodes. If a controller or broker \
            has started without its volume, restart it with the original volume",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| exchange_registration(scenario, &registration(2), &rejected(104)),
        does_not_trigger: |scenario| exchange_registration(scenario, &registration(2), &accepted(104)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster: it rejects the id 3iGUV1m1HTdSD1vw6s_3qA. Check the \
            controller's address, and compare cluster.id in meta.properties on all nodes. If a controller or broker \
            has started without its volume, restart it with the original volume",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| register_truncated(scenario, 104, "ClusterId"),
        does_not_trigger: |scenario| register_truncated(scenario, 0, "ClusterId"),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster. Check the controller's address, and compare \
            cluster.id in meta.properties on all nodes. If a controller or broker has started without its volume, \
            restart it with the original volume",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| heartbeat_with_error(scenario, 7, -1),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 41),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the BrokerHeartbeat request with UNKNOWN_SERVER_ERROR (-1). See its \
               log for the reason",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| heartbeat_with_error(scenario, 7, 999),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 77),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the BrokerHeartbeat request with an unknown error (999). See its log \
               for the reason",
    },
    Pair {
        rule: "timed_out",
        triggers: |scenario| heartbeat_with_error(scenario, 7, 7),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 responded to the BrokerHeartbeat request with REQUEST_TIMED_OUT (7). It may \
            still take effect. See the controller's log, and kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| heartbeat_with_error(scenario, 7, 41),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the active controller. The sender will try another one",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| heartbeat_to_each(scenario, &[(CONTROLLER, 41), (CONTROLLER_2, 41), (CONTROLLER, 41)]),
        does_not_trigger: |scenario| {
            heartbeat_to_each(scenario, &[(CONTROLLER, 0), (CONTROLLER_2, 0), (CONTROLLER, 0)]);
        },
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "There is likely no active controller: all 2 controllers in the capture responded with NOT_CONTROLLER. Check the quorum",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| heartbeat_with_known_leader(scenario, (1, 7), 41),
        does_not_trigger: |scenario| heartbeat_with_known_leader(scenario, (1, 7), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "[::]:9093 is not the active controller. The last leader seen here was node 1",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(0));
            fetch_log(scenario, OTHER_CLUSTER, &top_level_error(104));
        },
        does_not_trigger: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(0));
            fetch_log(scenario, OTHER_CLUSTER, &partition_error(0));
        },
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Controller [::]:9093 belongs to another cluster: it has the id 3iGUV1m1HTdSD1vw6s_3qA, not \
            AAAAAAAAQACAAAAAAAAAAQ. Check the controller's address, and compare cluster.id in meta.properties on all \
            nodes. If a controller or broker has started without its volume, restart it with the original volume. \
            A node has data: its metadata log reaches offset 40. Do not format a node that has data, \
            because that deletes its records",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(0));
            fetch_log(scenario, CLUSTER, &top_level_error(104));
        },
        does_not_trigger: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(0));
            fetch_log(scenario, CLUSTER, &partition_error(6));
        },
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Controller [::]:9093 rejects cluster id 3iGUV1m1HTdSD1vw6s_3qA, which it accepted before. Check the \
            controller's address, and compare cluster.id in meta.properties on all nodes. If a controller or broker \
            has started without its volume, restart it with the original volume. A node has data: its metadata log reaches offset 40. Do not format a node that has data, because that deletes its records",
    },
    Pair {
        // A broker's listener does not look at the cluster id.
        rule: "wrong_cluster",
        triggers: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(100));
            fetch_log(scenario, OTHER_CLUSTER, &top_level_error(104));
        },
        does_not_trigger: |scenario| {
            fetch_log(scenario, CLUSTER, &partition_error(100));
            fetch_log(scenario, OTHER_CLUSTER, &partition_error(0));
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster: it rejects the id AAAAAAAAQACAAAAAAAAAAQ. Check the \
            controller's address, and compare cluster.id in meta.properties on all nodes. If a controller or broker \
            has started without its volume, restart it with the original volume. A node has data: its metadata log reaches offset 40. Do not format a node that has data, because that deletes its records",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| fetch_log_truncated(scenario, &top_level_error(104)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &top_level_error(31)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster. Check the controller's address, and compare \
            cluster.id in meta.properties on all nodes. If a controller or broker has started without its volume, \
            restart it with the original volume",
    },
    Pair {
        // A timeout is not a rejection.
        rule: "controller_rejected",
        triggers: |scenario| exchange_vote(scenario, 1, 56),
        does_not_trigger: |scenario| exchange_vote(scenario, 1, 7),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the Vote request with KAFKA_STORAGE_ERROR (56). See its log for the \
               reason",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| reject_vote_with_leader(scenario, -1),
        does_not_trigger: |scenario| reject_vote_with_leader(scenario, 3000),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the Vote request with INVALID_REQUEST (42). See its log for the reason",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(6, 3000, 4)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(0, 3000, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader: node 3000 is",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(6, -1, 4)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(0, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader, and knows of no leader",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(6)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &partition_error(0)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| add_voter_to_cluster(scenario, OTHER_CLUSTER, 104),
        does_not_trigger: |scenario| add_voter_to_cluster(scenario, OTHER_CLUSTER, 42),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Controller [::]:9093 belongs to another cluster: it has the id 3iGUV1m1HTdSD1vw6s_3qA, not \
            AAAAAAAAQACAAAAAAAAAAQ. Check the controller's address, and compare cluster.id in meta.properties on all \
            nodes. If a controller or broker has started without its volume, restart it with the original volume",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| add_voter(scenario, false, 104, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster. Check the controller's address, and compare \
            cluster.id in meta.properties on all nodes. If a controller or broker has started without its volume, \
            restart it with the original volume",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| {
            add_voter(
                scenario,
                false,
                42,
                Some("Add voter request didn't include the endpoint"),
            );
        },
        does_not_trigger: |scenario| {
            add_voter(
                scenario,
                false,
                7,
                Some("Add voter request didn't include the endpoint"),
            );
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the AddRaftVoter request with INVALID_REQUEST (42). It says: Add voter \
               request didn't include the endpoint",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| add_voter(scenario, false, -1, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 6, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the AddRaftVoter request with UNKNOWN_SERVER_ERROR (-1). See its log \
               for the reason",
    },
    Pair {
        rule: "timed_out",
        triggers: |scenario| add_voter(scenario, false, 7, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 responded to the AddRaftVoter request with REQUEST_TIMED_OUT (7). It may still \
            take effect. See the controller's log, and kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "quorum_not_leader",
        triggers: |scenario| add_voter(scenario, false, 6, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the leader",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| register_controller(scenario, false, 35),
        does_not_trigger: |scenario| register_controller(scenario, false, 41),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the ControllerRegistration request with UNSUPPORTED_VERSION (35). See \
               its log for the reason",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| register_controller(scenario, false, 41),
        does_not_trigger: |scenario| register_controller(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the active controller. The sender will try another one",
    },
];

#[test]
fn repeated_findings_are_counted() {
    let mut scenario = Scenario::new();
    fetch_log(&mut scenario, CLUSTER, &partition_error(0));
    for _ in 0..1000 {
        fetch_log(&mut scenario, OTHER_CLUSTER, &top_level_error(104));
    }
    let items: Vec<ExpertItem> = scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .collect();
    let counted: Vec<_> = items.iter().map(|item| (item.rule.name, item.occurrences)).collect();
    assert_eq!(counted, [("wrong_cluster", Some(1000))]);
    let findings_per_pdu = (0..scenario.analysis.state().capture.pdus.next_id().0)
        .map(|pdu| scenario.analysis.engine().log.items_of(PduId(pdu)).len());
    assert_eq!(findings_per_pdu.sum::<usize>(), 1);
}

#[test]
fn different_nodes_servers_and_ids_are_different_causes() {
    let mut scenario = Scenario::new();
    for (server, node, cluster) in [
        (0, 2, CLUSTER),
        (9, 2, CLUSTER),
        (0, 3, CLUSTER),
        (0, 2, OTHER_CLUSTER),
        (9, 2, CLUSTER),
    ] {
        let connection = scenario.connect_to(HOST_1, server);
        scenario.request(connection, FETCH_VERSION, &fetch_request(node, cluster, 3));
        scenario.respond(connection, &top_level_error(104));
    }
    assert_eq!(finding_texts(&scenario, "wrong_cluster").len(), 4);
}

#[test]
fn no_active_controller_is_reported_only_if_all_controllers_reject() {
    let no_controller_findings = |responses: &[(Address, i16)]| {
        let mut scenario = Scenario::new();
        for &(controller, code) in responses {
            let connection = scenario.connect_to(HOST_1, controller);
            scenario.request(connection, REGISTRATION_VERSION, &registration(1));
            scenario.respond(connection, &rejected(code));
        }
        finding_texts(&scenario, "not_controller")
            .iter()
            .filter(|text| text.contains("no active controller"))
            .count()
    };
    let a = CONTROLLER;
    let b = CONTROLLER_2;
    let c = 7;
    assert_eq!(no_controller_findings(&[(a, 41), (b, 41), (a, 41), (b, 41)]), 2);
    assert_eq!(
        no_controller_findings(&[(a, 41), (a, 41), (a, 41)]),
        0,
        "one node alone"
    );
    assert_eq!(
        no_controller_findings(&[(a, 41), (b, 41), (c, 41)]),
        0,
        "the third may lead"
    );
    assert_eq!(
        no_controller_findings(&[(c, 101), (a, 41), (b, 41), (a, 41)]),
        0,
        "the third led before"
    );
    assert_eq!(
        no_controller_findings(&[(a, 41), (b, 41), (c, 101), (a, 41)]),
        0,
        "the third leads"
    );
}

#[test]
fn a_cluster_id_that_was_not_captured_is_not_made_up() {
    let mut scenario = Scenario::new();
    let connection = exchange_api_versions(&mut scenario, &finalized(&[("metadata.version", 21)]));
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, "ClusterId")
    });
    scenario.respond(connection, &rejected(104));
    let text = last_finding_text(&scenario, "wrong_cluster");
    assert!(!text.contains("metadata.version"), "{text}");
}

/// A broker sends its registration to these controllers in turn, and gets these error codes.
fn register_at_each(scenario: &mut Scenario, responses: &[(Address, i16)]) {
    for &(controller, code) in responses {
        let connection = scenario.connect_to(HOST_1, controller);
        scenario.request(connection, REGISTRATION_VERSION, &registration(1));
        scenario.respond(connection, &rejected(code));
    }
}

/// Broker 1 is accepted with the id `cluster`, then broker 2 gets the error `code`.
fn register_after_broker_of(scenario: &mut Scenario, cluster: &'static str, code: i16) {
    register_broker(scenario, &registration(1).with_cluster_id(cluster.into()), 7);
    exchange_registration(scenario, &registration(2), &rejected(code));
}

/// A heartbeat gets the error `code` after another replica's Fetch has revealed the leader.
fn heartbeat_with_known_leader(scenario: &mut Scenario, leader: (i32, i32), code: i16) {
    reveal_leader(scenario, leader);
    heartbeat_with_error(scenario, 7, code);
}

/// A registered broker sends heartbeats to these controllers in turn and gets these codes.
fn heartbeat_to_each(scenario: &mut Scenario, responses: &[(Address, i16)]) {
    register_broker(scenario, &registration(1), 7);
    for &(controller, code) in responses {
        let connection = scenario.connect_to(HOST_1, controller);
        exchange_heartbeat(
            scenario,
            connection,
            &heartbeat(1, 7),
            &unfenced().with_error_code(code),
        );
    }
}

/// A candidate requests a vote in an epoch that has `leader` (-1 for none), and gets INVALID_REQUEST.
fn reject_vote_with_leader(scenario: &mut Scenario, leader: i32) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &vote_request());
    let mut response = vote_response(42);
    response.topics[0].partitions[0].leader_id = BrokerId(leader);
    scenario.respond(connection, &response);
}

/// Tries to add a voter to `cluster`, after the controller has accepted a Fetch for [`CLUSTER`].
fn add_voter_to_cluster(scenario: &mut Scenario, cluster: &'static str, code: i16) {
    fetch_log(scenario, CLUSTER, &partition_error(0));
    let connection = scenario.connect(HOST_1);
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(Some(cluster.into()))
        .with_voter_id(3001);
    scenario.request(connection, 0, &request);
    scenario.respond(connection, &add_voter_response(code, None));
}
