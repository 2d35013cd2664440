//! Rules for the migration from ZooKeeper (KIP-866).

use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::Warn;
use crate::bytes::tape::Place;
use crate::findings::case::{Case, Check, Report, Rules};
use crate::schema::messages::BROKER_HEARTBEAT_REQUEST;

/// Rules for brokers that have registered.
pub static WAITS: Rules = Rules::of(&BROKER_HEARTBEAT_REQUEST).subject(super::heartbeat::sender).checks(CHECKS);

const CHECKS: &[Check] = &[Check::new(
    Rule::new("migration_waits", Warn, Sequence, "Migration from ZooKeeper does not begin"),
    migration_waits,
)];

/// The controller begins as soon as all brokers of ZooKeeper have registered.
const LONG_NS: i64 = 30_000_000_000;

fn migration_waits(case: &Case, report: &mut Report) {
    let cluster = case.subject.and_then(|(cluster, _)| case.state.quorum_of(cluster)).or(case.subject.map(|of| of.0));
    let waiting = cluster.and_then(|cluster| case.state.log(cluster)?.waits_for_migration);
    let Some((seen, since_ns)) = waiting else { return };
    if case.sighting.time_ns - since_ns >= LONG_NS {
        report.find_once(
            cluster,
            Place::WHOLE,
            Some(seen),
            "Migration from ZooKeeper has not begun: the controller waits for brokers that have not registered",
            "Restart each ZooKeeper broker with zookeeper.metadata.migration.enable=true. The controller's log names them",
        );
    }
}
