//! Tests `kraft_diagnosis::checks::broker::migration`.

use kraft_testing::batches::{batch, metadata_record, record};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::messages::heartbeat;
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response};

use crate::checks::pair::Pair;

// The values of Kafka's `ZkMigrationState`.
const NONE: u8 = 0;
const MIGRATION: u8 = 1;
const PRE_MIGRATION: u8 = 2;

pub(super) const PAIRS: &[Pair] = &[Pair {
    rule: "migration_pending",
    triggers: |scenario| log_migration_states(scenario, &[(40, PRE_MIGRATION)]),
    does_not_trigger: |scenario| log_migration_states(scenario, &[(40, MIGRATION)]),
    field: "",
    evidence_frame: Some(2),
    text: "Migration from ZooKeeper has not begun: the cluster stays in the pre-migration state. \
               The controller's log says what it waits for. All ZooKeeper brokers have to register: restart those that lack zookeeper.metadata.migration.enable=true with that setting, one at a time",
}];

#[test]
fn an_older_state_that_a_node_fetches_later_does_not_undo_a_newer_one() {
    let is_pending_after = |states: &[(i64, u8)]| {
        let mut scenario = Scenario::new();
        log_migration_states(&mut scenario, states);
        let items = scenario.expert_items(scenario.last());
        items.iter().any(|item| item.rule.name == "migration_pending")
    };
    assert!(!is_pending_after(&[(40, MIGRATION), (5, PRE_MIGRATION)]));
    assert!(is_pending_after(&[(40, PRE_MIGRATION), (5, NONE)]));
}

/// A node fetches these ZooKeeper migration states, each with its offset. Then nothing happens for 30 s.
fn log_migration_states(scenario: &mut Scenario, states: &[(i64, u8)]) {
    const ZK_MIGRATION_STATE: u8 = 21;
    let connection = scenario.connect(HOST_1);
    for &(offset, state) in states {
        scenario.request(connection, 12, &log_fetch_request(9, offset));
        let state_record = record(0, &metadata_record(ZK_MIGRATION_STATE, 0, &[&[state], &[0]]));
        scenario.respond(
            connection,
            &log_fetch_response(0, (1, 7), 41, batch(offset, 0, &[state_record])),
        );
    }
    scenario.pause(30_000);
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &heartbeat(1, 7));
}
