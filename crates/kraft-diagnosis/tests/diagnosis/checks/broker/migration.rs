//! Tests `kraft_diagnosis::checks::broker::migration`.

use kraft_testing::batches::{batch, metadata_record, record};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::messages::heartbeat;
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[Pair {
    rule: "migration_pending",
    triggers: |scenario| log_migration_state(scenario, 2),
    does_not_trigger: |scenario| log_migration_state(scenario, 1),
    field: "",
    evidence_frame: Some(2),
    text: "Migration from ZooKeeper has not begun: the cluster stays in the pre-migration state. \
               The controller's log says what it waits for. All ZooKeeper brokers have to register: restart those that lack zookeeper.metadata.migration.enable=true with that setting, one at a time",
}];

/// The metadata log contains this ZooKeeper migration state, and then nothing else for 30 s.
fn log_migration_state(scenario: &mut Scenario, state: u8) {
    const ZK_MIGRATION_STATE: u8 = 21;
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, 40));
    let state_record = record(0, &metadata_record(ZK_MIGRATION_STATE, 0, &[&[state], &[0]]));
    scenario.respond(
        connection,
        &log_fetch_response(0, (1, 7), 41, batch(40, 0, &[state_record])),
    );
    scenario.pause(30_000);
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &heartbeat(1, 7));
}
