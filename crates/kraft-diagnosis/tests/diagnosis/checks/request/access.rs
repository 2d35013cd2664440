//! Tests `kraft_diagnosis::checks::request::access`.

use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::{
    AddRaftVoterRequest, CreateTopicsRequest, CreateTopicsResponse, DeleteGroupsRequest, DeleteGroupsResponse,
    FindCoordinatorRequest, FindCoordinatorResponse, SaslAuthenticateResponse,
};
use kraft_testing::consumer::billing;
use kraft_testing::recordings::{alarms, cause_of, report_of_recording};
use kraft_testing::reports::{problem_rules, report, timeline};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, Scenario};
use kraft_testing::scenes::broker::{REGISTRATION_VERSION, exchange_registration};
use kraft_testing::scenes::clients::{
    connect_client, exchange_produce, init_producer_id, look_up_topic, orders, produce,
};
use kraft_testing::scenes::messages::{CLUSTER, accepted, registration, rejected};
use kraft_testing::scenes::quorum_errors::{
    add_voter, add_voter_response, fetch_log, fetch_log_on, fetch_log_truncated, partition_error, register_controller,
    send_request, start_authentication, top_level_error,
};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "access_denied",
        triggers: |scenario| exchange_registration(scenario, &registration(1), &rejected(31)),
        does_not_trigger: |scenario| exchange_registration(scenario, &registration(1), &accepted(31)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for ClusterAction on the cluster. Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the cluster. Alternatively, add the sender's principal to super.users on all controllers. With mutual TLS, that is by \
            default the whole subject of its certificate, such as User:CN=kafka-1,O=Example. A super user bypasses \
            all ACLs, so adding User:ANONYMOUS gives full access to anybody who can connect without authentication",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| {
            let connection = authenticate(scenario, "alice");
            fetch_log_on(scenario, connection, CLUSTER, &top_level_error(31));
        },
        does_not_trigger: |scenario| {
            let connection = authenticate(scenario, "alice");
            fetch_log_on(scenario, connection, CLUSTER, &partition_error(0));
        },
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender (user alice) is not authorized for ClusterAction on the cluster. Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the cluster. Alternatively, add User:alice to super.users on all controllers, but only if no application uses it: a \
            super user bypasses all ACLs",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| fetch_log(scenario, CLUSTER, &top_level_error(31)),
        does_not_trigger: |scenario| fetch_log(scenario, CLUSTER, &partition_error(0)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for ClusterAction on the cluster. Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the cluster. Alternatively, add the sender's principal to super.users on all controllers. With mutual TLS, that is by \
            default the whole subject of its certificate, such as User:CN=kafka-1,O=Example. A super user bypasses \
            all ACLs, so adding User:ANONYMOUS gives full access to anybody who can connect without authentication",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| fetch_log_truncated(scenario, &top_level_error(31)),
        does_not_trigger: |scenario| fetch_log_truncated(scenario, &top_level_error(104)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for ClusterAction on the cluster. Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the cluster. Alternatively, add the sender's principal to super.users on all controllers. With mutual TLS, that is by \
            default the whole subject of its certificate, such as User:CN=kafka-1,O=Example. A super user bypasses \
            all ACLs, so adding User:ANONYMOUS gives full access to anybody who can connect without authentication",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| register_as_alice(scenario, 31),
        does_not_trigger: |scenario| register_as_alice(scenario, 7),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender (user alice) is not authorized for ClusterAction on the cluster. Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the cluster. Alternatively, add User:alice to super.users on all controllers, but only if no application uses it: a \
            super user bypasses all ACLs",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| add_voter_as_alice(scenario, 31),
        does_not_trigger: |scenario| add_voter_as_alice(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender (user alice) is not authorized for Alter on the cluster. Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the cluster. Alternatively, add User:alice to super.users on all controllers, but only if no application uses it: a \
            super user bypasses all ACLs",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| add_voter(scenario, false, 31, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for Alter on the cluster. Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the cluster. Alternatively, add \
            the sender's principal to super.users on all controllers. With mutual TLS, that is by default the whole \
            subject of its certificate, such as User:CN=kafka-1,O=Example. A super user bypasses all ACLs, so adding \
            User:ANONYMOUS gives full access to anybody who can connect without authentication",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| register_controller(scenario, true, 31),
        does_not_trigger: |scenario| register_controller(scenario, true, 7),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The sender is not authorized for ClusterAction on the cluster. Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the cluster. Alternatively, add the sender's principal to super.users on all controllers. With mutual TLS, that is by \
            default the whole subject of its certificate, such as User:CN=kafka-1,O=Example. A super user bypasses \
            all ACLs, so adding User:ANONYMOUS gives full access to anybody who can connect without authentication",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| look_up_topic(scenario, 29),
        does_not_trigger: |scenario| look_up_topic(scenario, 5),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for DESCRIBE on topic orders, or for CREATE if it does not exist. Check \
            the ACLs on this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| produce(scenario, 29, None),
        does_not_trigger: |scenario| produce(scenario, 0, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for WRITE on topic orders. Check the ACLs on this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| find_coordinator(scenario, 30),
        does_not_trigger: |scenario| find_coordinator(scenario, 15),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for READ on group billing. Check the ACLs on this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| init_producer_id(scenario, "shop", None, 31),
        does_not_trigger: |scenario| init_producer_id(scenario, "shop", None, 14),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for WRITE on its topic. If it should have this access, add an ACL (kafka-acls.sh --add). Kafka says CLUSTER_AUTHORIZATION_FAILED, but \
               no cluster ACL is needed",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| init_producer_id(scenario, "shop", Some("pay-1"), 53),
        does_not_trigger: |scenario| init_producer_id(scenario, "shop", Some("pay-1"), 51),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for WRITE on transactional.id pay-1. Check the ACLs on this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| delete_group(scenario, 30),
        does_not_trigger: |scenario| delete_group(scenario, 68),
        field: "Results[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for DELETE on group billing. Check the ACLs on this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| create_topic(scenario, 31),
        does_not_trigger: |scenario| create_topic(scenario, 36),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized to send CreateTopics requests. If it should have this access, add an \
            ACL on the cluster resource",
    },
];

#[test]
fn a_follower_is_told_about_cluster_action() {
    let report = report_of_recording("acl-stops-replication");
    assert_eq!(
        Vec::from_iter(alarms(&report).map(|entry| &*entry.rule)),
        ["access_denied", "retry_without_idempotence"]
    );
    let cause = cause_of(&report.problems[0]);
    let expected =
        "Follower broker-12-fetcher-0 cannot replicate: it is not authorized for ClusterAction on the cluster";
    assert!(cause.starts_with(expected), "{cause}");
}

fn authenticate(scenario: &mut Scenario, user: &str) -> ConnectionHandle {
    let connection = start_authentication(scenario, user);
    scenario.respond(connection, &SaslAuthenticateResponse::default());
    connection
}

fn register_as_alice(scenario: &mut Scenario, code: i16) {
    let connection = authenticate(scenario, "alice");
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
    scenario.respond(connection, &rejected(code));
}

fn add_voter_as_alice(scenario: &mut Scenario, code: i16) {
    let connection = authenticate(scenario, "alice");
    send_request(scenario, connection, &AddRaftVoterRequest::default(), false);
    scenario.respond(connection, &add_voter_response(code, None));
}

fn find_coordinator(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    scenario.request(
        connection,
        3,
        &FindCoordinatorRequest::default().with_key("billing".into()),
    );
    scenario.respond(connection, &FindCoordinatorResponse::default().with_error_code(error));
}

fn create_topic(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    scenario.request(connection, 5, &CreateTopicsRequest::default());
    let topic = CreatableTopicResult::default()
        .with_name(orders())
        .with_error_code(error);
    scenario.respond(connection, &CreateTopicsResponse::default().with_topics(vec![topic]));
}

fn delete_group(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    let result = DeletableGroupResult::default()
        .with_group_id(billing())
        .with_error_code(error);
    scenario.request(
        connection,
        2,
        &DeleteGroupsRequest::default().with_groups_names(vec![billing()]),
    );
    scenario.respond(connection, &DeleteGroupsResponse::default().with_results(vec![result]));
}

/// Denies a Produce request of one client on a connection for each user. `None` is one whose start was not captured.
fn deny_as(users: [Option<&str>; 2]) -> Scenario {
    let mut scenario = Scenario::new();
    scenario.client_id = "shop";
    for user in users {
        let connection = match user {
            Some(user) => authenticate(&mut scenario, user),
            None => scenario.connect(HOST_1),
        };
        exchange_produce(&mut scenario, connection, 29, None, 0);
    }
    scenario
}

#[test]
fn a_denial_is_told_once_whether_or_not_the_authentication_was_captured() {
    for users in [[Some("alice"), None], [None, Some("alice")]] {
        let scenario = deny_as(users);
        assert_eq!(problem_rules(&scenario), ["access_denied"]);
        assert_eq!(report(&scenario).problems[0].count, Some(2));
        assert_eq!(timeline(&scenario).len(), 1);
    }
}

#[test]
fn the_denials_of_two_users_stay_apart() {
    let users = ["alice", "bob"];
    let scenario = deny_as(users.map(Some));
    let report = report(&scenario);
    let entries = report.problems.iter().flat_map(kraft_report::Entry::with_related);
    let headlines: Vec<_> = entries.map(|entry| entry.headline().to_string()).collect();
    assert_eq!(
        headlines,
        users.map(|user| format!("Client shop (user {user}) is not authorized for WRITE on topic orders"))
    );
    assert_eq!(timeline(&scenario).len(), 2);
}
