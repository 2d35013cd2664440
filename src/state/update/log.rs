//! Updates the state from the records of the metadata log.

use crate::bytes::name::Name;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::time::Timestamp;
use crate::facts::fetch;
use crate::facts::log::{LogEntry, LogRecord};
use crate::facts::message::Facts;
use crate::facts::replicas::IsrUpdate;
use crate::state::State;
use crate::state::broker::BrokerStatus;
use crate::state::changes::{BrokerChange, Change};
use crate::state::replicas::IsrSource;

/// Stores the facts from the records in a PDU.
pub(crate) fn apply_records(facts: &Facts, state: &mut State) {
    let Facts {
        connection,
        id: seen,
        now,
        ..
    } = *facts;
    let cluster = state.cluster_of_log(connection);
    for entry in facts.log {
        match &entry.record {
            LogRecord::Topic { name, id } => state.names.record_topic_name(*id, *name, seen),
            LogRecord::TopicRemoved { id } => _ = state.replicas.deleted.insert(*id, ()),

            LogRecord::Migration { waits } => {
                let since = &mut state.logs.entry(cluster).waits_for_migration;
                *since = since.or(Some((seen, now))).filter(|_| *waits);
            }
            LogRecord::Registered {
                broker, directories, ..
            } => {
                let owners = &mut state.clusters.entry(cluster).directories;
                directories
                    .iter()
                    .for_each(|id| _ = owners.get_or_insert_with(u128::from_be_bytes(*id), || (*broker, seen)));
            }
            _ => {}
        }
        learn_fencing(entry, cluster, (connection, now), state);
        learn_state(entry, cluster, (connection, seen), state);
        learn_process(entry, cluster, seen, state);
        state.logs.entry(cluster).apply(entry, connection, seen);
    }
}

/// Records what a new record says about the state of a broker.
fn learn_state(entry: &LogEntry, cluster: Name, (on, seen): (ConnectionId, PduId), state: &mut State) {
    let offset = entry.offset;
    let fenced = |is_fenced| {
        if is_fenced {
            BrokerStatus::Fenced
        } else {
            BrokerStatus::Running
        }
    };
    let (id, standing, change) = match entry.record {
        LogRecord::Registered {
            broker,
            fenced: is_fenced,
            ..
        } => (broker, fenced(is_fenced), BrokerChange::RegisteredInLog { offset }),
        LogRecord::Fenced {
            broker,
            fenced: is_fenced,
        } => (
            broker,
            fenced(is_fenced),
            BrokerChange::FencingInLog { offset, is_fenced },
        ),
        LogRecord::ShuttingDown { broker } => (
            broker,
            BrokerStatus::ShuttingDown,
            BrokerChange::ShutdownInLog { offset },
        ),
        LogRecord::Unregistered { broker } => (broker, BrokerStatus::Gone, BrokerChange::UnregisteredInLog { offset }),
        _ => return,
    };
    if !state.log(cluster).is_none_or(|log| log.progress.is_new(entry, on)) {
        return;
    }
    let known = state
        .broker_key_for_log(cluster, id)
        .and_then(|key| state.brokers.get_mut(&key));
    let is_news = known.is_none_or(|broker| broker.set_status_from_log(standing, offset));
    if is_news || matches!(change, BrokerChange::RegisteredInLog { .. }) {
        state.changes.record(seen, Some(Change::Broker(id, change)));
    }
}

/// Records which process of a broker the log names.
fn learn_process(entry: &LogEntry, cluster: Name, seen: PduId, state: &mut State) {
    let cluster = state.known_cluster_id(cluster);
    match &entry.record {
        LogRecord::Registered {
            broker,
            incarnation,
            epoch,
            listener,
            ..
        } => {
            state
                .processes
                .record_logged_registration((cluster, *broker), *incarnation, *epoch, *listener, seen);
        }
        LogRecord::Fenced { broker, .. } | LogRecord::ShuttingDown { broker } | LogRecord::Unregistered { broker } => {
            state.processes.record_named_by_log((cluster, *broker), seen);
        }
        _ => {}
    }
}

/// If a broker was fenced after its last heartbeat, the time in between shows the session timeout.
fn learn_fencing(entry: &LogEntry, cluster: Name, (on, time): (ConnectionId, Timestamp), state: &mut State) {
    let LogRecord::Fenced { broker, fenced: true } = entry.record else {
        return;
    };
    let is_new = !entry.in_snapshot && state.log(cluster).is_none_or(|log| log.progress.is_new(entry, on));
    let Some((of, id)) = state.broker_key_for_log(cluster, broker).filter(|_| is_new) else {
        return;
    };
    let mut timeout = state.timeout_bounds(of);
    if let Some(heartbeat) = state
        .brokers
        .get_mut(&(of, id))
        .and_then(|broker| broker.heartbeat.as_mut())
    {
        let written_at = entry.written_at(heartbeat.history.last.time, time);
        heartbeat.history.record_fencing(entry.offset, written_at, &mut timeout);
        state.update_timeout_bounds(of, |known| *known = timeout);
    }
}

/// Follows the replicas of partitions in a Fetch response of the metadata log. Without others that tell of replicas, the log does not say
/// which ones a partition should have, and nothing is read.
pub(crate) fn apply_isr_changes(facts: &Facts, cluster: Name, state: &mut State) {
    if state.replicas.is_empty() {
        return;
    }
    for partition in
        fetch::partitions(facts.kind.id, &facts.message).filter(|partition| !partition.batches().is_empty())
    {
        let next = &mut state.logs.entry(cluster).next_isr_offset;
        *next = IsrUpdate::for_each_in_log(partition.batches(), *next, |news| {
            state.replicas.apply(&news, IsrSource::Log, facts.pdu_ref(), |_| false);
        });
    }
}
