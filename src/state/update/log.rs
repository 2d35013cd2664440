//! Updates the state from the records of the metadata log.

use crate::facts::fetch;
use crate::facts::log::{LogEntry, LogRecord};
use crate::facts::message::Facts;
use crate::facts::replicas::IsrUpdate;
use crate::state::State;
use crate::state::broker::BrokerStatus;
use crate::state::changes::{BrokerChange, Change};
use crate::state::replicas::IsrSource;
use crate::util::name::Name;

/// Applies the metadata records in a Fetch or FetchSnapshot response.
pub(crate) fn apply_records(facts: &Facts, state: &mut State) {
    let cluster = state.cluster_of_log(facts.connection);
    for entry in facts.log {
        update_cluster(facts, entry, cluster, state);

        let is_new = state
            .log(cluster)
            .is_none_or(|log| log.progress.is_new(entry, facts.connection));
        if is_new {
            infer_session_timeout(facts, entry, cluster, state);
            update_broker_status(facts, entry, cluster, state);
        }

        update_process(facts, entry, cluster, state);
        state.logs.entry(cluster).apply(entry, facts.connection, facts.id);
    }
}

/// Applies a record about topics, log directories or the migration from ZooKeeper.
fn update_cluster(facts: &Facts, entry: &LogEntry, cluster: Name, state: &mut State) {
    match &entry.record {
        LogRecord::Topic { name, id } => state.names.record_topic_name(*id, *name, facts.id),
        LogRecord::TopicRemoved { id } => {
            state.replicas.deleted.insert(*id, ());
        }
        LogRecord::Migration { waits } => {
            let log = state.logs.entry(cluster);
            if *waits {
                log.waits_for_migration.get_or_insert((facts.id, facts.now));
            } else {
                log.waits_for_migration = None;
            }
        }
        LogRecord::Registered {
            broker, directories, ..
        } => {
            let owners = &mut state.clusters.entry(cluster).directories;
            for id in directories {
                owners.get_or_insert_with(u128::from_be_bytes(*id), || (*broker, facts.id));
            }
        }
        _ => {}
    }
}

/// Applies a new record to the status of the broker that it names.
fn update_broker_status(facts: &Facts, entry: &LogEntry, cluster: Name, state: &mut State) {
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

    let broker = state
        .broker_key_for_log(cluster, id)
        .and_then(|key| state.brokers.get_mut(&key));
    let has_changed = match broker {
        Some(broker) => broker.set_status_from_log(status, offset),
        None => true,
    };
    if has_changed || matches!(change, BrokerChange::RegisteredInLog { .. }) {
        state.changes.record(facts.id, Change::Broker(id, change));
    } else if matches!(status, BrokerStatus::Fenced | BrokerStatus::Gone) {
        state
            .changes
            .record(facts.id, Change::Broker(id, BrokerChange::UnchangedInLog));
    }
}

/// Makes sure that the broker in a record has a process, and applies a registration record to that process.
fn update_process(facts: &Facts, entry: &LogEntry, cluster: Name, state: &mut State) {
    let cluster = state.known_cluster_id(cluster);
    match entry.record {
        LogRecord::Registered {
            broker,
            incarnation,
            epoch,
            listener,
            ..
        } => {
            state
                .processes
                .record_logged_registration(cluster, broker, incarnation, epoch, listener, facts.id);
        }
        LogRecord::Fenced { broker, .. } | LogRecord::ShuttingDown { broker } | LogRecord::Unregistered { broker } => {
            state.processes.newest_or_add(cluster, broker, facts.id);
        }
        _ => {}
    }
}

/// If a new record fences a broker after its last heartbeat, the time in between reveals the session timeout.
fn infer_session_timeout(facts: &Facts, entry: &LogEntry, cluster: Name, state: &mut State) {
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
    let Some(key) = state.broker_key_for_log(cluster, id) else {
        return;
    };
    let (stored_cluster, _) = key;

    let mut bounds = state.timeout_bounds(stored_cluster);
    let Some(broker) = state.brokers.get_mut(&key) else {
        return;
    };
    let Some(heartbeat) = &mut broker.heartbeat else { return };
    let fenced_at = entry.written_at(heartbeat.history.last.time, facts.now);
    heartbeat.history.record_fencing(entry.offset, fenced_at, &mut bounds);
    *state.timeouts.entry(stored_cluster) = bounds;
}

/// Applies the ISR changes in a Fetch response for the metadata log.
///
/// A change record does not say which replicas a partition should have. So nothing is read unless other messages have
/// listed replicas.
pub(crate) fn apply_isr_changes(facts: &Facts, cluster: Name, state: &mut State) {
    if state.replicas.is_empty() {
        return;
    }
    for partition in fetch::partitions(facts.kind.id, &facts.message) {
        let batches = partition.batches();
        if batches.is_empty() {
            continue;
        }
        let log = state.logs.entry(cluster);
        log.next_isr_offset = IsrUpdate::for_each_in_log(batches, log.next_isr_offset, |update| {
            state
                .replicas
                .apply(&update, IsrSource::Log, facts.pdu_ref(), |_| false);
        });
    }
}
