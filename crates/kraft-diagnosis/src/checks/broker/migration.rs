//! Checks for the migration from ZooKeeper (KIP-866).

use kraft_state::State;
use kraft_state::thresholds::MAX_NORMAL_WAIT;

use crate::checks::context::Context;
use crate::{Episode, Finalizer, Recorder, rules};

rules! {
    /// Fires when a broker sends a heartbeat after the metadata log has shown the cluster in the pre-migration state
    /// for a sustained period. This is expected while the ZooKeeper brokers are still being restarted with migration
    /// enabled.
    problem MIGRATION_PENDING = "migration_pending", Warn, Sequence, "Migration from ZooKeeper does not start", can_end;
}

/// Ends the episodes of the migrations that have begun.
pub(super) fn at_end(out: &mut Finalizer) {
    out.resolve(&[&MIGRATION_PENDING], has_begun);
}

/// Checks the heartbeat of a broker that has registered.
pub(super) fn migration_waits(context: &Context, out: &mut Recorder) {
    let log = context.state.log(context.state.cluster_name(context.cluster()));
    let waiting = log.and_then(|log| log.waits_for_migration);
    let Some((seen, began)) = waiting else { return };
    // The controller begins as soon as all ZooKeeper brokers have registered.
    if context.facts.now - began >= MAX_NORMAL_WAIT {
        let cause = "Migration from ZooKeeper has not begun: the cluster stays in the pre-migration state";
        let remedy = "The controller's log says what it waits for. All ZooKeeper brokers have to register: restart \
            those that lack zookeeper.metadata.migration.enable=true with that setting, one at a time";
        out.report(MIGRATION_PENDING.says(cause, remedy).citing(seen).once());
    }
}

fn has_begun(episode: &Episode, state: &State) -> bool {
    episode
        .cluster(state)
        .and_then(|cluster| state.log(state.cluster_name(cluster)))
        .is_some_and(|log| log.waits_for_migration.is_none())
}
