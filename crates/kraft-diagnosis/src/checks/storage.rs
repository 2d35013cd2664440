//! Advice about the storage of a node. People follow it literally, so no other file may tell them to format one.

use kraft_state::{ClusterKey, State};

use crate::{Sentence, measured, say};

/// The remedy if the controllers lack metadata records that other nodes have.
pub(super) const RESTORE_CONTROLLERS: &str = "Check whether the controllers run with their original volumes. If not, \
    stop the brokers, and back up log.dirs and metadata.log.dir on all nodes: a broker can delete the partitions \
    that the controllers do not know. Then restart the controllers with their original volumes, and start the \
    brokers. If those volumes are lost, keep the brokers stopped, and keep the backups. Do not format a broker, \
    because that deletes its records";

/// The remedy for nodes whose storage does not fit their quorum. It begins with the step to `restore` what they had.
///
/// Formatting is only offered if all captured nodes with the ids of these `clusters` have an empty metadata log,
/// because one entry of the report stands for all of them. Even then, `log.dirs` may be on another volume and have
/// records. `node` says which node to format, and `options` how.
pub(super) fn restore_or_format(
    restore: &'static str,
    node: &'static str,
    options: &'static str,
    clusters: impl IntoIterator<Item = ClusterKey>,
    state: &State,
) -> Sentence {
    let logs = clusters
        .into_iter()
        .filter_map(|cluster| state.quorum_of(cluster)?.longest_log);
    match logs.max() {
        Some(0) => say!(
            "{restore}. Formatting a node deletes its records, so only do the following if no node with its cluster \
             id has ever had topics: stop {which}, move its log.dirs and metadata.log.dir aside, and run \
             kafka-storage.sh format {options}",
            restore,
            which = node,
            options
        ),
        Some(offset @ 1..) => say!(
            "{restore}. A node has data: its metadata log reaches offset {offset}. Do not format a node \
             that has data, because that deletes its records",
            restore,
            offset = measured(offset)
        ),
        _ => restore.into(),
    }
}

/// The remedy for nodes that a controller rejects because they have the ids of these `clusters`.
pub(super) fn for_wrong_cluster(clusters: impl IntoIterator<Item = ClusterKey>, state: &State) -> Sentence {
    restore_or_format(
        "Check the controller's address, and compare cluster.id in meta.properties on all nodes. If a controller or \
         broker has started without its volume, restart it with the original volume",
        "the node with the wrong id",
        "with the --cluster-id that all nodes should have",
        clusters,
        state,
    )
}
