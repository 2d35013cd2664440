//! Tests `kraft_diagnosis::checks::quorum::voter_errors`.

use kafka_protocol::messages::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::messages::directory;
use kraft_testing::scenes::quorum_errors::{add_voter, send_request};
use kraft_testing::sections::ReportSection::Resolved;
use kraft_testing::sections::listed_entries;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "duplicate_voter",
        triggers: |scenario| add_voter(scenario, false, 126, None),
        does_not_trigger: |scenario| add_voter(scenario, false, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Voter 3001 is already in the voter set. Compare its directory id with kafka-metadata-quorum.sh \
            describe --replication. If they differ because its volume is lost, first run remove-controller with the \
            old id. A majority of the remaining voters must keep running",
    },
    Pair {
        rule: "duplicate_voter",
        triggers: |scenario| add_voter(scenario, true, 126, None),
        does_not_trigger: |scenario| add_voter(scenario, true, 0, None),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voter is already in the voter set. Compare its directory id with kafka-metadata-quorum.sh \
            describe --replication. If they differ because its volume is lost, first run remove-controller with the \
            old id. A majority of the remaining voters must keep running",
    },
    Pair {
        rule: "voter_not_found",
        triggers: |scenario| remove_voter(scenario, false, 127),
        does_not_trigger: |scenario| remove_voter(scenario, false, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Voter 3001 with directory id AAAAAA0eAAAAAAAAAAAAAQ is not in the voter set. Run \
               kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "voter_not_found",
        triggers: |scenario| remove_voter(scenario, true, 127),
        does_not_trigger: |scenario| remove_voter(scenario, true, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The voter is not in the voter set. Run kafka-metadata-quorum.sh describe --replication",
    },
];

#[test]
fn a_voter_change_in_a_static_quorum_is_a_problem_with_the_reason_of_the_controller() {
    // From Kafka's `AddVoterHandler`.
    const REASON: &str = "Cluster doesn't support adding voter because the kraft.version feature is 0";

    let mut scenario = Scenario::new();
    add_voter(&mut scenario, false, 35, Some(REASON));
    let problem = &report(&scenario).problems[0];
    assert_eq!(problem.rule, "controller_rejected");
    assert!(problem.remedy.contains(REASON), "{problem}");
}

#[test]
fn a_voter_set_changes_on_evidence_from_any_node() {
    let report = report_of_recording("healthy-one-to-three");
    let not_voters = listed_entries(&report).filter(|(_, entry)| entry.rule == "voter_not_found");
    let sections: Vec<_> = not_voters.map(|(section, _)| section).collect();
    assert_eq!(sections, [Resolved, Resolved]);
}

fn remove_voter(scenario: &mut Scenario, is_truncated: bool, code: i16) {
    let request = RemoveRaftVoterRequest::default()
        .with_voter_id(3001)
        .with_voter_directory_id(directory(1));
    let connection = scenario.connect(HOST_1);
    send_request(scenario, connection, &request, is_truncated);
    scenario.respond(connection, &RemoveRaftVoterResponse::default().with_error_code(code));
}
