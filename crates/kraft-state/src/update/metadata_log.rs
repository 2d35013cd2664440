//! Updates the state of the diagnosis and the timeline from the committed records of the metadata log.
//!
//! The evidence for a change is the response that has its record, which usually precedes the one that commits it.

use kraft_protocol::util::{Endpoint, NameTable, PduRef, Timestamp};

use crate::facts::admin::MAX_REQUESTED;
use crate::facts::image::{MetadataChange, NodeRole, PartitionUpdate};
use crate::facts::{ChangeSubject, ChangeValue, ClusterChange, ClusterName, Facts, LogBatchInfo, LogEntry};
use crate::model::cluster::broker::{BrokerStatus, LoggedRegistration};
use crate::model::cluster::life_cycle::BrokerEvent;
use crate::model::ids::NodeId;
use crate::model::partition::replicas::{IsrReport, IsrSource};
use crate::model::timeline::changes::{BrokerChange, Change};
use crate::state::State;

/// Applies the records that a response commits.
pub(super) fn on_commit(facts: &Facts, entries: &[LogEntry], cluster: ClusterName, state: &mut State) {
    if entries.is_empty() {
        return;
    }
    state.timeline.changes.begin_commit(facts.id);
    let live_from = state.cluster.logs.entry(cluster).live_from.unwrap_or(i64::MAX);
    let commit = Commit {
        facts,
        cluster,
        live_from,
    };
    for entry in entries {
        commit.apply_record(entry, state);
    }
    // Whether a broker is shutting down may only show after the changes of its partitions.
    for batch in entries.chunk_by(|first, second| first.batch == second.batch) {
        commit.apply_changes(batch, state);
    }
}

/// A response that commits records.
struct Commit<'a> {
    facts: &'a Facts<'a>,
    cluster: ClusterName,
    /// The offset from which the records were written during the capture.
    live_from: i64,
}

impl Commit<'_> {
    const fn is_live(&self, entry: &LogEntry) -> bool {
        entry.offset >= self.live_from && !entry.batch.is_in_snapshot
    }

    /// Applies a record about a broker, a feature, a topic or the migration from ZooKeeper.
    fn apply_record(&self, entry: &LogEntry, state: &mut State) {
        use MetadataChange::{FeatureLevel, Migration, Topic, TopicRemoved};
        if let Some(record) = StatusRecord::of(entry) {
            return self.apply_broker_record(record, entry, state);
        }
        if !matches!(
            entry.change,
            FeatureLevel(..) | Migration { .. } | Topic(..) | TopicRemoved(_)
        ) {
            return;
        }
        let is_new = state.cluster.logs.entry(self.cluster).apply(entry);
        let is_event = is_new && !state.is_replayed(entry, self.cluster);
        let at = written_at(entry.batch, state);
        match entry.change {
            Topic(id, name) if is_event => state.record_topic_id(name, id, at),
            TopicRemoved(id) => _ = state.partitions.replicas.deleted.insert(id, ()),
            FeatureLevel(feature, level) if is_event && !entry.batch.is_in_snapshot => {
                let change = Change::LevelFinalized(feature, level);
                state.timeline.changes.record_at(at, change);
            }
            _ => {}
        }
    }

    /// Applies a record that sets the status of a broker, and lists it in the timeline.
    fn apply_broker_record(&self, record: StatusRecord, entry: &LogEntry, state: &mut State) {
        let StatusRecord { broker, change, status } = record;
        let node = state.node_in(self.cluster, broker);
        let is_new = state.cluster.logs.entry(self.cluster).apply(entry);
        if is_new {
            if let BrokerChange::FencingInLog { is_fenced: true, .. } = change {
                self.infer_session_timeout(node, entry, state);
            }
            if self.is_live(entry) && matches!(status, BrokerStatus::ShuttingDown | BrokerStatus::Running) {
                state.cluster.logs.entry(self.cluster).has_shutdown = status == BrokerStatus::ShuttingDown;
            }
            let has_changed = self.apply_status(node, entry, status, state);
            if !state.is_replayed(entry, self.cluster)
                && let Some(listed) = record.listed_change(has_changed)
            {
                let at = written_at(entry.batch, state);
                state.timeline.changes.record_at(at, Change::Broker(broker, listed));
            }
        }
        self.update_process(node, entry, is_new, state);
    }

    /// Applies the `status` in a record. Returns whether the broker's own messages have not shown it yet.
    fn apply_status(&self, node: NodeId, entry: &LogEntry, status: BrokerStatus, state: &mut State) -> bool {
        let broker = state.cluster.brokers.all.entry(node);
        if broker.is_newer_than_record(entry.offset) {
            return false;
        }
        let event = match &entry.change {
            MetadataChange::BrokerRegistered(profile, _) => BrokerEvent::Registered(profile.incarnation),
            _ if status == BrokerStatus::Fenced => BrokerEvent::FencedInLog,
            _ => BrokerEvent::Status(status),
        };
        let previous = broker.announced_status();
        let ends_shutdown = previous.is_stopping() && matches!(event, BrokerEvent::FencedInLog);
        let has_requests = broker.heartbeat.is_some() || broker.last_attempt.is_some();

        if !self.is_live(entry) && broker.seen.is_none() {
            broker.status = if ends_shutdown { BrokerStatus::Gone } else { status };
        } else if !entry.batch.is_in_snapshot {
            // A heartbeat may have come between the record and its commit.
            let is_in_order = broker.seen.is_none_or(|seen| seen.last.pdu <= entry.batch.response.pdu);
            let at = if is_in_order {
                entry.batch.response
            } else {
                self.facts.pdu_ref()
            };
            state.apply_broker_event(node, event, at);
        }
        !has_requests || (previous != status && !ends_shutdown)
    }

    /// Makes sure that the broker in a record has a process, and keeps its registration. A record that is not new only fills in
    /// what is still unknown.
    fn update_process(&self, node: NodeId, entry: &LogEntry, is_new: bool, state: &mut State) {
        let pdu = entry.batch.response.pdu;
        let cluster_id = self.cluster.id(&state.names);
        let brokers = &mut state.cluster.brokers;
        let MetadataChange::BrokerRegistered(profile, update) = &entry.change else {
            brokers.newest_or_add(node, cluster_id, pdu);
            if is_new && matches!(entry.change, MetadataChange::Unregistered(..)) {
                brokers.all.entry(node).logged = None;
            }
            return;
        };
        let logged = LoggedRegistration {
            incarnation: profile.incarnation,
            epoch: update.epoch.unwrap_or(-1),
            listener: profile.first_address(&state.names).unwrap_or(Endpoint::UNKNOWN),
            pdu,
        };
        brokers.record_logged_registration(node, cluster_id, logged);
        let broker = brokers.all.entry(node);
        let is_latest = broker.logged.is_none_or(|known| known.epoch < logged.epoch);
        if is_new || (is_latest && broker.status != BrokerStatus::Gone) {
            broker.logged = Some(logged);
        }
        if is_new {
            broker.registration_record = Some(pdu);
        }
        let owners = &mut state.cluster.registrations.entry(self.cluster).directories;
        for id in &profile.directories {
            owners.get_or_insert_with(u128::from_be_bytes(*id), || (node.id, pdu));
        }
    }

    /// If a record fences a broker after its last heartbeat, the time in between reveals the session timeout.
    fn infer_session_timeout(&self, node: NodeId, entry: &LogEntry, state: &mut State) {
        if entry.batch.is_in_snapshot {
            return;
        }
        let mut bounds = state.timeout_bounds(self.cluster);
        let Some(broker) = state.cluster.brokers.all.get_mut(&node) else {
            return;
        };
        let Some(heartbeat) = &mut broker.heartbeat else { return };
        let fenced_at = entry.batch.written_at(heartbeat.history.last.time);
        heartbeat.history.record_fencing(entry.offset, fenced_at, &mut bounds);
        *state.timeout_bounds_mut(self.cluster) = bounds;
    }

    /// Applies the changes of partitions, topics, configs and ACLs in one batch.
    fn apply_changes(&self, entries: &[LogEntry], state: &mut State) {
        let [first, ..] = entries else { return };
        let report = IsrReport {
            at: first.batch.response,
            ..IsrReport::new(IsrSource::Log, self.facts, state)
        };
        let is_during_shutdown = state.cluster.logs.entry(self.cluster).has_shutdown;
        let at = written_at(first.batch, state);
        let mut changes = Vec::new();
        for entry in entries {
            let replicas = &mut state.partitions.replicas;
            match (&entry.change, self.is_live(entry)) {
                (MetadataChange::PartitionChanged(update), true) => {
                    let mut change = replicas.apply_change(update.to_isr_update(), report, &state.names);
                    change.is_during_shutdown = is_during_shutdown;
                    state.record_partition_change(change, at);
                }
                (MetadataChange::PartitionChanged(update), false) => {
                    replicas.apply(&update.to_isr_update(), report, |_| false);
                }
                (change, true) => list_change(change, &state.names, &mut changes),
                (_, false) => {}
            }
        }
        for change in changes {
            state.record_cluster_change(change, at);
        }
    }
}

/// The response with a batch, at the time at which that was written. A node fetches late exactly when it is in trouble. The
/// controller has its own clock, so a timestamp before the capture or after the response is ignored.
fn written_at(batch: LogBatchInfo, state: &State) -> PduRef {
    let mut at = batch.response;
    // The timestamp is rounded down, which would put a record before the request that has caused it.
    let written = Timestamp::from_millis(batch.time_ms.saturating_add(1));
    if (state.capture.coverage.start..at.time).contains(&written) {
        at.time = written;
    }
    at
}

/// A record that sets the status of a broker.
#[derive(Clone, Copy)]
struct StatusRecord {
    broker: i32,
    change: BrokerChange,
    status: BrokerStatus,
}

impl StatusRecord {
    /// Returns `None` for any other record.
    fn of(entry: &LogEntry) -> Option<StatusRecord> {
        use BrokerChange::{FencingInLog, RegisteredInLog, ShutdownInLog, UnregisteredInLog};
        use BrokerStatus::{Fenced, Gone, Running, ShuttingDown};
        let offset = entry.offset;
        let record = |broker, change, status| Some(StatusRecord { broker, change, status });
        let status_if = |is_fenced| if is_fenced { Fenced } else { Running };
        match &entry.change {
            MetadataChange::BrokerRegistered(_, update) => {
                record(update.broker, RegisteredInLog { offset }, status_if(update.is_fenced?))
            }
            MetadataChange::BrokerChanged(update) => match update.is_fenced {
                Some(is_fenced) => record(update.broker, FencingInLog { offset, is_fenced }, status_if(is_fenced)),
                None if update.starts_shutdown => record(update.broker, ShutdownInLog { offset }, ShuttingDown),
                None => None,
            },
            MetadataChange::Unregistered(NodeRole::Broker, id) => record(*id, UnregisteredInLog { offset }, Gone),
            _ => None,
        }
    }

    /// The change for the timeline, if any. Unless the status `has_changed`, the broker's own messages have shown it before.
    const fn listed_change(self, has_changed: bool) -> Option<BrokerChange> {
        if has_changed || matches!(self.change, BrokerChange::RegisteredInLog { .. }) {
            Some(self.change)
        } else if matches!(self.status, BrokerStatus::Fenced | BrokerStatus::Gone) {
            Some(BrokerChange::UnchangedInLog)
        } else {
            None
        }
    }
}

/// Adds what the timeline lists of a record to the `changes` of the records before it.
fn list_change(change: &MetadataChange, names: &NameTable, changes: &mut Vec<ClusterChange>) {
    let listed = match change {
        MetadataChange::Topic(_, name) => Some(ChangeSubject::Topic(*name).becomes(ChangeValue::Created(None))),
        MetadataChange::TopicRemoved(id) => {
            Some(ChangeSubject::Topic(names.topic_name_or_id(*id)).becomes(ChangeValue::Deleted))
        }
        MetadataChange::Partition(partition) => count_partition(partition, names, changes),
        MetadataChange::Setting(setting) => Some((**setting).clone()),
        _ => None,
    };
    changes.extend(listed);
}

/// Counts a new partition for the change that has created or expanded its topic. Returns a new change if there is none.
fn count_partition(
    partition: &PartitionUpdate,
    names: &NameTable,
    changes: &mut [ClusterChange],
) -> Option<ClusterChange> {
    let topic = names.topic_name_or_id(partition.topic);
    let count = i64::from(partition.index) + 1;
    // The ConfigRecords of a new topic come between its TopicRecord and its PartitionRecords.
    let mut recent = changes.iter_mut().rev().take(MAX_REQUESTED);
    match recent.find(|change| !matches!(change.subject, ChangeSubject::Config(_))) {
        Some(change) if change.subject == ChangeSubject::Topic(topic) => {
            change.value = ChangeValue::Created(Some(count));
        }
        Some(change) if change.subject == ChangeSubject::PartitionCount(topic) => {
            change.value = ChangeValue::Number(count);
        }
        _ => return Some(ChangeSubject::PartitionCount(topic).becomes(ChangeValue::Number(count))),
    }
    None
}
