//! Updates the state from the records of the metadata log.

use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::records::batch_headers;
use kraft_protocol::decode::{decode_log_record, log_record_type};
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::messages::{FETCH_RESPONSE, PARTITION_CHANGE_RECORD};
use kraft_protocol::util::{PduRef, Timestamp};
use kraft_protocol::views::{PartitionChangeRecord, View};

use crate::facts::{ClusterName, Facts, IsrUpdate, LogEntry, LogRecord, admin};
use crate::model::cluster::broker::{BrokerStatus, LoggedRegistration};
use crate::model::cluster::life_cycle::BrokerEvent;
use crate::model::ids::NodeId;
use crate::model::partition::replicas::{IsrReport, IsrSource};
use crate::model::timeline::changes::{BrokerChange, Change};
use crate::state::State;

/// Applies the part of the metadata log that a message contains, if any.
pub(super) fn on_message(facts: &Facts, state: &mut State) {
    let (message, cluster) = match facts.quorum_message {
        Some(response) if facts.kind.id == FETCH_RESPONSE.id => response,
        _ => return apply_records(facts, i64::MAX, state),
    };
    let Some(partition) = facts.partitions.first() else {
        return;
    };
    let log = state.cluster.logs.entry(cluster);
    if message.error == 0 && partition.offset >= 0 {
        log.live_from.get_or_insert(partition.offset);
    }
    let live_from = log.live_from.unwrap_or(i64::MAX);
    apply_records(facts, live_from, state);
    apply_changes(facts, partition.batches(), cluster, state);
}

/// Applies the metadata records in a response. Those from the offset `live_from` on were written during the capture.
fn apply_records(facts: &Facts, live_from: i64, state: &mut State) {
    if facts.log.is_empty() {
        return;
    }
    let cluster = state.cluster_of_log(facts.connection);
    for entry in facts.log {
        let is_new = state
            .log(cluster)
            .is_none_or(|log| log.progress.is_new(entry, facts.connection));
        update_cluster(facts, entry, cluster, is_new, state);
        if is_new {
            infer_session_timeout(facts, entry, cluster, state);
            update_broker_status(facts, entry, cluster, live_from, state);
        }

        update_process(facts, entry, cluster, is_new, state);
        state
            .cluster
            .logs
            .entry(cluster)
            .apply(entry, facts.connection, facts.id);
    }
}

/// A reference to a `response`, with the timestamp of one of its records. A node fetches them late exactly when it is in
/// trouble. The controller has its own clock, so a timestamp before the capture or after the response is ignored.
fn written_at(time_ms: i64, response: &Facts, state: &State) -> PduRef {
    let mut at = response.pdu_ref();
    // The timestamp is rounded down, which would put a record before the request that has caused it.
    let written = Timestamp::from_millis(time_ms.saturating_add(1));
    if (state.capture.coverage.start..at.time).contains(&written) {
        at.time = written;
    }
    at
}

/// Applies a record about topics, log directories or the migration from ZooKeeper.
fn update_cluster(facts: &Facts, entry: &LogEntry, cluster: ClusterName, is_new: bool, state: &mut State) {
    match &entry.record {
        LogRecord::Topic { name, id } => {
            state.names.record_topic_name(*id, *name, facts.id);
            if is_new && !state.is_replayed(entry, facts) {
                state.record_topic_id(*name, *id, written_at(entry.time_ms, facts, state));
            }
        }
        LogRecord::TopicRemoved { id } => {
            state.partitions.replicas.deleted.insert(*id, ());
        }
        LogRecord::Migration { waits } => {
            let log = state.cluster.logs.entry(cluster);
            if *waits {
                log.waits_for_migration.get_or_insert((facts.id, facts.now));
            } else {
                log.waits_for_migration = None;
            }
        }
        LogRecord::Registered {
            broker, directories, ..
        } => {
            let owners = &mut state.cluster.registrations.entry(cluster).directories;
            for id in directories {
                owners.get_or_insert_with(u128::from_be_bytes(*id), || (*broker, facts.id));
            }
        }
        _ => {}
    }
}

/// Applies a new record to the status of the broker that it names.
fn update_broker_status(facts: &Facts, entry: &LogEntry, cluster: ClusterName, live_from: i64, state: &mut State) {
    let offset = entry.offset;
    let (id, change) = match entry.record {
        LogRecord::Registered { broker, .. } => (broker, BrokerChange::RegisteredInLog { offset }),
        LogRecord::Fenced {
            broker,
            fenced: is_fenced,
        } => (broker, BrokerChange::FencingInLog { offset, is_fenced }),
        LogRecord::ShuttingDown { broker } => (broker, BrokerChange::ShutdownInLog { offset }),
        LogRecord::Unregistered { broker } => (broker, BrokerChange::UnregisteredInLog { offset }),
        _ => return,
    };
    let status = match entry.record {
        LogRecord::Registered { fenced: true, .. } | LogRecord::Fenced { fenced: true, .. } => BrokerStatus::Fenced,
        LogRecord::ShuttingDown { .. } => BrokerStatus::ShuttingDown,
        LogRecord::Unregistered { .. } => BrokerStatus::Gone,
        _ => BrokerStatus::Running,
    };

    if offset >= live_from && matches!(status, BrokerStatus::ShuttingDown | BrokerStatus::Running) {
        state.cluster.logs.entry(cluster).has_shutdown = status == BrokerStatus::ShuttingDown;
    }

    let node = state.node_in(cluster, id);
    let has_changed = apply_status(node, entry, status, offset >= live_from, facts, state);
    if state.is_replayed(entry, facts) {
        return;
    }
    let at = written_at(entry.time_ms, facts, state);
    if has_changed || matches!(change, BrokerChange::RegisteredInLog { .. }) {
        state.timeline.changes.record_at(at, Change::Broker(id, change));
    } else if matches!(status, BrokerStatus::Fenced | BrokerStatus::Gone) {
        state
            .timeline
            .changes
            .record_at(at, Change::Broker(id, BrokerChange::UnchangedInLog));
    }
}

/// Applies the `status` in a record, which `is_live` if it was written after the log was first seen. Returns whether the
/// broker's own messages have not shown it yet.
fn apply_status(
    node: NodeId,
    entry: &LogEntry,
    status: BrokerStatus,
    is_live: bool,
    facts: &Facts,
    state: &mut State,
) -> bool {
    let broker = state.cluster.brokers.all.entry(node);
    if broker.is_newer_than_record(entry.offset) {
        return false;
    }
    let event = match entry.record {
        LogRecord::Registered { incarnation, .. } => BrokerEvent::Registered(incarnation),
        LogRecord::Fenced { fenced: true, .. } => BrokerEvent::FencedInLog,
        _ => BrokerEvent::Status(status),
    };
    let previous = broker.announced_status();
    let ends_shutdown = previous.is_stopping() && matches!(event, BrokerEvent::FencedInLog);
    let has_requests = broker.heartbeat.is_some() || broker.last_attempt.is_some();

    if !is_live && broker.seen.is_none() {
        broker.status = if ends_shutdown { BrokerStatus::Gone } else { status };
    } else if !entry.in_snapshot {
        state.apply_broker_event(node, event, facts.pdu_ref());
    }
    !has_requests || (previous != status && !ends_shutdown)
}

/// Makes sure that the broker in a record has a process, and keeps its registration. A record that is not new only fills in
/// what is still unknown.
fn update_process(facts: &Facts, entry: &LogEntry, cluster: ClusterName, is_new: bool, state: &mut State) {
    let key = state.cluster_key(cluster);
    let cluster = cluster.id(&state.names);
    let brokers = &mut state.cluster.brokers;
    match entry.record {
        LogRecord::Registered {
            broker,
            incarnation,
            epoch,
            listener,
            ..
        } => {
            let logged = LoggedRegistration {
                incarnation,
                epoch,
                listener,
                pdu: facts.id,
            };
            brokers.record_logged_registration(key.node(broker), cluster, logged);
            let broker = brokers.all.entry(key.node(broker));
            if is_new || (broker.logged.is_none() && broker.status != BrokerStatus::Gone) {
                broker.logged = Some(logged);
            }
            if is_new {
                broker.registration_record = Some(facts.id);
            }
        }
        LogRecord::Fenced { broker, .. } | LogRecord::ShuttingDown { broker } | LogRecord::Unregistered { broker } => {
            brokers.newest_or_add(key.node(broker), cluster, facts.id);
            if is_new && matches!(entry.record, LogRecord::Unregistered { .. }) {
                brokers.all.entry(key.node(broker)).logged = None;
            }
        }
        _ => {}
    }
}

/// If a new record fences a broker after its last heartbeat, the time in between reveals the session timeout.
fn infer_session_timeout(facts: &Facts, entry: &LogEntry, cluster: ClusterName, state: &mut State) {
    let LogRecord::Fenced {
        broker: id,
        fenced: true,
    } = entry.record
    else {
        return;
    };
    if entry.in_snapshot {
        return;
    }
    let node = state.node_in(cluster, id);

    let mut bounds = state.timeout_bounds(cluster);
    let Some(broker) = state.cluster.brokers.all.get_mut(&node) else {
        return;
    };
    let Some(heartbeat) = &mut broker.heartbeat else { return };
    let fenced_at = entry.written_at(heartbeat.history.last.time, facts.now);
    heartbeat.history.record_fencing(entry.offset, fenced_at, &mut bounds);
    *state.timeout_bounds_mut(cluster) = bounds;
}

/// Applies the changes of partitions, topics, configs and ACLs in `batches` of the metadata log.
fn apply_changes(facts: &Facts, batches: &[u8], cluster: ClusterName, state: &mut State) {
    if batches.is_empty() {
        return;
    }
    let report = IsrReport::new(IsrSource::Log, facts, state);
    let log = state.cluster.logs.entry(cluster);
    let live_from = log.live_from.unwrap_or(i64::MAX);

    let mut tape = Tape::new();
    for batch in batch_headers(batches) {
        let log = state.cluster.logs.entry(cluster);
        let is_live = batch.next_offset > live_from;
        // Changes from before the capture only serve to find out-of-sync replicas, which requires knowing the replicas.
        let is_needed = is_live || report.knows_replicas;
        let epoch = batch.leader_epoch().unwrap_or(-1).into();
        if !is_needed || !log.changes.advance_to(batch.next_offset, epoch) {
            continue;
        }
        let is_during_shutdown = log.has_shutdown;
        let is_wanted = |record: &MessageSpec| {
            record.id == PARTITION_CHANGE_RECORD.id || (is_live && admin::RECORDS.contains(&record.id))
        };

        let at = written_at(batch.max_timestamp().unwrap_or(-1), facts, state);
        let mut changes = Vec::new();
        batch.visit_values(None, |_, _, fields| {
            if log_record_type(fields, false).is_some_and(is_wanted)
                && let Some(record) = decode_log_record(fields, false, &mut tape).fields
            {
                let record = record.view();
                match record.cast::<PartitionChangeRecord>() {
                    Some(change) => apply_partition_change(change, is_live, is_during_shutdown, report, at, state),
                    None => admin::add_logged(record, &state.names, &mut changes),
                }
            }
            true
        });
        for change in changes {
            state.record_cluster_change(change, at);
        }
    }
}

/// Applies a PartitionChangeRecord. Unless it `is_live`, it was written before the capture.
fn apply_partition_change(
    record: PartitionChangeRecord,
    is_live: bool,
    is_during_shutdown: bool,
    report: IsrReport,
    written_at: PduRef,
    state: &mut State,
) {
    let Some(update) = IsrUpdate::from_record(record) else {
        return;
    };
    if !is_live {
        state.partitions.replicas.apply(&update, report, |_| false);
        return;
    }
    let mut change = state.partitions.replicas.apply_change(update, report, &state.names);
    change.is_during_shutdown = is_during_shutdown;
    state.record_partition_change(change, written_at);
}
