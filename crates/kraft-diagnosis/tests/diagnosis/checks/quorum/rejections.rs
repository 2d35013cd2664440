//! Tests `kraft_diagnosis::checks::quorum::rejections`.

use kafka_protocol::messages::fetch_snapshot_request::{PartitionSnapshot, SnapshotId, TopicSnapshot};
use kafka_protocol::messages::{BrokerId, FetchSnapshotRequest, FetchSnapshotResponse, TopicName};
use kraft_report::Entry;
use kraft_testing::recordings::report_of_case;
use kraft_testing::reports::{report, verbose};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::messages::CLUSTER;
use kraft_testing::scenes::progress::reported_rules;
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response, reveal_leader};
use kraft_testing::scenes::quorum_errors::{
    BROKER_APIS, CONTROLLER_APIS, exchange_api_versions, exchange_vote, fetch_log, fetch_log_on, fetch_log_truncated,
    metadata_topic, partition_error, partition_error_with_leader, vote_request, vote_response,
};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "wrong_listener",
        triggers: |scenario| fetch_from_listener(scenario, &BROKER_APIS, 100),
        does_not_trigger: |scenario| fetch_from_listener(scenario, &CONTROLLER_APIS, 6),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(2),
        text: "Node 2 is connected to a broker ([::]:9093), not a controller. On the node that connects, use the \
               port of the controller listener in controller.quorum.voters or controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "wrong_listener",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error(3)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Node 2 is likely connected to a broker ([::]:9093), not a controller. On the node that connects, use \
               the port of the controller listener in controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        // Other topics come and go.
        rule: "wrong_listener",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(3)),
        does_not_trigger: |scenario| {
            let mut response = partition_error(3);
            response.responses[0].topic = TopicName("orders".into());
            fetch_log_truncated(scenario, &response);
        },
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The client is likely connected to a broker ([::]:9093), not a controller. On the node that connects, \
               use the port of the controller listener in controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
    },
    Pair {
        rule: "quorum_voter_set",
        triggers: |scenario| exchange_vote(scenario, 1, 94),
        does_not_trigger: |scenario| exchange_vote(scenario, 1, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 and node 3001 disagree on who the voters are. On each node whose \
               controller.quorum.voters was changed, go back to the list with which the quorum has last worked, and \
               stop the controllers that are not in that list. On a combined node, that also stops the broker, so \
               first check that it has no partition's only replica. Do not give a new list to the other nodes: a \
               static quorum cannot be resized by editing it, and its controllers would exit at their next start. \
               If the quorum has never worked, give all nodes the same list",
    },
    Pair {
        rule: "quorum_voter_set",
        triggers: |scenario| exchange_truncated_vote(scenario, 94),
        does_not_trigger: |scenario| exchange_truncated_vote(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 and the sender disagree on who the voters are. On each node whose \
               controller.quorum.voters was changed, go back to the list with which the quorum has last worked, and \
               stop the controllers that are not in that list. On a combined node, that also stops the broker, so \
               first check that it has no partition's only replica. Do not give a new list to the other nodes: a \
               static quorum cannot be resized by editing it, and its controllers would exit at their next start. \
               If the quorum has never worked, give all nodes the same list",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| exchange_vote(scenario, 1, 125),
        does_not_trigger: |scenario| exchange_vote(scenario, 1, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 is not voter 3002 with directory id AAAAAA0eAAAAAAAAAAAAAg. Check that this is \
            the voter's address, and that it runs with its original volume. If that volume is lost, run \
            kafka-metadata-quorum.sh remove-controller with this directory id, then add-controller. In between, a \
            majority of the remaining voters must keep running",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| exchange_vote_without_directory(scenario, 125),
        does_not_trigger: |scenario| exchange_vote_without_directory(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 is not voter 3002. Compare node.id and controller.quorum.voters on all \
               controllers. On one that was changed, go back to the last configuration that worked",
    },
    Pair {
        rule: "quorum_voter_key",
        triggers: |scenario| exchange_truncated_vote(scenario, 125),
        does_not_trigger: |scenario| exchange_truncated_vote(scenario, 0),
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request was meant for another voter. Run kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(74, 3000, 4)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(6, 3000, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch: node 3000 is the new leader",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(74, -1, 4)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(6, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch, and the next one has no leader yet",
    },
    Pair {
        rule: "quorum_fenced_epoch",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(74)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &partition_error(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The request has a stale epoch",
    },
    Pair {
        rule: "quorum_unknown_epoch",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(75, -1, 2)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error_with_leader(74, -1, 4)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is still in an older epoch than the requesting node. This is normal if it is brief",
    },
    Pair {
        rule: "quorum_unknown_epoch",
        triggers: |scenario| fetch_log_truncated(scenario, &partition_error(75)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &partition_error(74)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is still in an older epoch than the requesting node. This is normal if it is brief",
    },
    Pair {
        rule: "quorum_shutting_down",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &partition_error(8)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error(6)),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 is likely shutting down. The node will look for the new leader",
    },
    Pair {
        rule: "snapshot_not_found",
        triggers: |scenario| fetch_snapshot(scenario, false, 98),
        does_not_trigger: |scenario| fetch_snapshot(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The snapshot that node 2 fetches no longer exists. The node will fetch a newer one",
    },
    Pair {
        rule: "snapshot_not_found",
        triggers: |scenario| fetch_snapshot(scenario, true, 98),
        does_not_trigger: |scenario| fetch_snapshot(scenario, true, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The snapshot no longer exists. The node will fetch a newer one",
    },
    Pair {
        rule: "authorizer_not_ready",
        triggers: fail_fetch,
        does_not_trigger: |scenario| {
            reveal_leader(scenario, (1, 7));
            fail_fetch(scenario);
        },
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The controllers likely cannot authorize requests before there is a leader. If their logs show \
            AuthorizerNotReadyException, add the sender's principal to super.users on all controllers. With mutual \
            TLS, that is by default the whole subject of its certificate, such as User:CN=kafka-1,O=Example. A super \
            user bypasses all ACLs, so adding User:ANONYMOUS gives full access to anybody who can connect without \
            authentication",
    },
];

#[test]
fn an_offset_or_position_that_stays_out_of_range_is_a_problem() {
    let mut of_log = Scenario::new();
    let mut of_snapshot = Scenario::new();
    for _ in 0..20 {
        fetch_log(&mut of_log, CLUSTER, &partition_error(1));
        of_log.pause(2000);
        fetch_snapshot(&mut of_snapshot, false, 99);
        of_snapshot.pause(2000);
    }
    assert_eq!(reported_rules(&of_log), ["node_stuck", "(controller_rejected)"]);
    assert_eq!(reported_rules(&of_snapshot), ["snapshot_fetch_loop"]);
    assert_eq!(report(&of_snapshot).problems[0].related[0].rule, "controller_rejected");
}

#[test]
fn the_errors_of_a_controller_are_not_blamed_on_others() {
    let report = report_of_case("broker-authorizer-not-ready");
    assert!(!verbose(&report).contains("Broker 3001"), "{report}");
    let entries = report.problems.iter().flat_map(Entry::with_related);
    let of_controllers: Vec<&Entry> = entries.filter(|entry| entry.rule == "authorizer_not_ready").collect();
    assert_eq!(of_controllers.len(), 1, "{report}");
    assert_eq!(
        of_controllers[0].text,
        "The controllers likely cannot authorize requests before there is a leader"
    );
}

fn fetch_from_listener(scenario: &mut Scenario, keys: &[i16], code: i16) {
    let connection = exchange_api_versions(scenario, keys);
    fetch_log_on(scenario, connection, CLUSTER, &partition_error(code));
}

/// The request names the voter without its directory id, as in a static quorum.
fn exchange_vote_without_directory(scenario: &mut Scenario, code: i16) {
    let connection = scenario.connect(HOST_1);
    let mut request = vote_request();
    request.topics[0].partitions[0].voter_directory_id = Default::default();
    scenario.request(connection, 1, &request);
    scenario.respond(connection, &vote_response(code));
}

fn exchange_truncated_vote(scenario: &mut Scenario, code: i16) {
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, 1, &vote_request(), |bytes| &bytes[..24]);
    scenario.respond(connection, &vote_response(code));
}

/// Node 2 fetches a snapshot and gets the error `code`.
fn fetch_snapshot(scenario: &mut Scenario, is_truncated: bool, code: i16) {
    let id = SnapshotId::default().with_end_offset(4000).with_epoch(3);
    let partition = PartitionSnapshot::default().with_snapshot_id(id);
    let topic = TopicSnapshot::default()
        .with_name(metadata_topic())
        .with_partitions(vec![partition]);
    let request = FetchSnapshotRequest::default()
        .with_replica_id(BrokerId(2))
        .with_topics(vec![topic]);
    let connection = scenario.connect(HOST_1);
    if is_truncated {
        scenario.truncated_request(connection, 0, &request, |bytes| &bytes[..24]);
    } else {
        scenario.request(connection, 0, &request);
    }
    scenario.respond(connection, &FetchSnapshotResponse::default().with_error_code(code));
}

/// A controller responds to a node's Fetch with UNKNOWN_SERVER_ERROR.
fn fail_fetch(scenario: &mut Scenario) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, 0));
    scenario.respond(connection, &log_fetch_response(-1, (-1, 0), -1, Vec::new()));
}
