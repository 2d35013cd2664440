//! Rules for the migration from ZooKeeper (KIP-866).

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::tape::ByteRange;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::subject::Subject;
use crate::schema::messages::BROKER_HEARTBEAT_REQUEST;
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::thresholds::PATIENCE;

/// Rules for brokers that have registered.
pub(crate) static WAITS: Rules = Rules::of(&BROKER_HEARTBEAT_REQUEST).checks(CHECKS);

const CHECKS: &[Check] = &[Check::new(
    Rule::new(
        "migration_pending",
        Warn,
        Sequence,
        "Migration from ZooKeeper does not begin",
    )
    .mark()
    .until(Until::Shown(has_begun)),
    migration_waits,
)];

fn migration_waits(context: &RuleContext, report: &mut Reporter) {
    let cluster = context
        .subject
        .and_then(|(cluster, _)| context.state.quorum_of(cluster))
        .or(context.subject.map(|of| of.0));
    let waiting = cluster.and_then(|cluster| context.state.log(cluster)?.waits_for_migration);
    let Some((seen, began)) = waiting else { return };
    // The controller begins as soon as all ZooKeeper brokers have registered.
    if context.now - began >= PATIENCE {
        report.find_once(
            (),
            ByteRange::WHOLE_PDU,
            Some(seen),
            "Migration from ZooKeeper has not begun: the controller waits for brokers that have not registered",
            "Restart each ZooKeeper broker with zookeeper.metadata.migration.enable=true. The controller's log names them",
        );
    }
}

fn has_begun(subject: &Subject, _: &Occurrences, state: &State) -> bool {
    let cluster = subject
        .who
        .cluster()
        .map(|cluster| state.quorum_of(cluster).unwrap_or(cluster));
    cluster
        .and_then(|cluster| state.log(cluster))
        .is_some_and(|log| log.waits_for_migration.is_none())
}
