//! Facts from the metadata log: brokers, feature levels, topics and elections.

use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::{Chat, Note};
use crate::bytes::tape::{Event, FieldId, Place, Tape, Value, View, node};
use crate::decode::records;
use crate::findings::case::{Case, Check, Report, Rules};
use crate::findings::wording::words;
use crate::schema::messages::{
    BROKER_REGISTRATION_CHANGE_RECORD as CHANGE, FEATURE_LEVEL_RECORD as LEVEL, FENCE_BROKER_RECORD as FENCE,
    FETCH_RESPONSE, FETCH_SNAPSHOT_RESPONSE, LEADER_CHANGE_MESSAGE as ELECTED, REGISTER_BROKER_RECORD as REGISTER,
    TOPIC_RECORD as TOPIC, UNFENCE_BROKER_RECORD as UNFENCE, UNREGISTER_BROKER_RECORD as UNREGISTER,
    VOTERS_RECORD as VOTERS, ZK_MIGRATION_STATE_RECORD as MIGRATION,
};
use crate::schema::values::{self, Names};
use crate::state::State;
use crate::state::broker::MAX_DIRECTORIES;
use crate::state::journal::{BrokerChange, Change};
use crate::state::log::{Entry, LogRecord, Voters};
use crate::state::machine::Machine;
use crate::state::standing::Standing;
use crate::state::text::Text;

/// The end offset of a snapshot.
const SNAPSHOT_END: FieldId = FETCH_SNAPSHOT_RESPONSE.id_of("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");

/// The maximum number of records that are read per PDU. A large cluster has as many topics.
const MAX_ENTRIES: usize = 100_000;

/// The relevant metadata records in a PDU. Most PDUs have none, which is detected quickly.
pub fn entries(tape: &Tape, captured: &[u8], state: &State) -> Vec<Entry> {
    let mut found = Vec::new();
    if !tape.body().iter().any(|event| matches!(event, Event::Open { field, .. } if may_tell(*field))) {
        return found;
    }
    let mut sources = vec![captured];
    let (mut epoch, mut offset, mut time_ms, mut end) = (-1, -1, -1, None);
    for (i, event) in tape.events().iter().enumerate() {
        match *event {
            Event::Open { field, .. } => {
                let source = sources.last().copied().unwrap_or_default();
                if found.len() < MAX_ENTRIES {
                    let told = content(field, &tape.events()[i..], source, state);
                    let offset = end.map_or(offset, |end: i64| end.saturating_sub(1));
                    found.extend(told.map(|told| Entry { told, offset, epoch, time_ms, in_snapshot: end.is_some() }));
                }
                sources.push(source);
            }
            Event::Close => drop(sources.pop()),
            Event::Buffer { number, .. } => {
                if let Some(source) = sources.last_mut() {
                    *source = tape.buffer(number);
                }
            }
            Event::Leaf { field: SNAPSHOT_END, value: Value::Int(n), .. } => end = Some(n),
            Event::Leaf { field: records::LEADER_EPOCH, value: Value::Int(n), .. } => epoch = n,
            Event::Leaf { field: records::OFFSET, value: Value::Int(n), .. } => offset = n,
            Event::Leaf { field: records::WRITTEN, value: Value::Int(n), .. } => time_ms = n,
            _ => {}
        }
    }
    found
}

/// Whether a node is a record of the metadata log, or one about its quorum.
fn may_tell(field: FieldId) -> bool {
    field == records::METADATA_RECORD || (field.ord == 0 && (field.message == ELECTED.id || field.message == VOTERS.id))
}

/// What the node at the start of `events` tells, if it is a record.
fn content(field: FieldId, events: &[Event], source: &[u8], state: &State) -> Option<LogRecord> {
    if field == records::METADATA_RECORD {
        let (message, view) = record(events, source)?;
        return log_record(message, &view, state);
    }
    may_tell(field).then(|| of_quorum(field.message, &View::new(node(events), source, field.message)))?
}

/// The record at the start of `events`.
fn record<'a>(events: &'a [Event], source: &'a [u8]) -> Option<(u16, View<'a>)> {
    let within = node(events);
    let root = |event: &Event| match event {
        Event::Open { field, .. } if field.ord == 0 => Some(field.message),
        _ => None,
    };
    let message = within.iter().take(8).find_map(root)?;
    Some((message, View::inside(within, source, message)?))
}

fn log_record(message: u16, view: &View, state: &State) -> Option<LogRecord> {
    let broker = |ord| view.int(ord)?.try_into().ok();
    match message {
        id if id == REGISTER.id => registered(view, state),
        id if id == FENCE.id => Some(LogRecord::Fenced { broker: broker(FENCE.ord("Id"))?, fenced: true }),
        id if id == UNFENCE.id => Some(LogRecord::Fenced { broker: broker(UNFENCE.ord("Id"))?, fenced: false }),
        id if id == CHANGE.id => fencing_change(view),
        id if id == UNREGISTER.id => Some(LogRecord::Unregistered { broker: broker(UNREGISTER.ord("BrokerId"))? }),
        id if id == LEVEL.id => Some(LogRecord::Level {
            feature: state.text(view.text(LEVEL.ord("Name"))?),
            level: view.int(LEVEL.ord("FeatureLevel"))?.try_into().ok()?,
        }),
        id if id == MIGRATION.id => {
            const PRE_MIGRATION: Option<&str> = Some("PRE_MIGRATION");
            let phase = view.int(MIGRATION.ord("ZkMigrationState"))?;
            Some(LogRecord::Migration {
                waits: Names::Enumeration(values::MIGRATION_STATES).of(phase) == PRE_MIGRATION,
            })
        }
        id if id == TOPIC.id => Some(LogRecord::Topic {
            name: state.text(view.text(TOPIC.ord("Name"))?),
            id: view.uuid(TOPIC.ord("TopicId"))?,
        }),
        _ => None,
    }
}

/// The content of a control record about the quorum.
fn of_quorum(message: u16, view: &View) -> Option<LogRecord> {
    let ids = |array, id: u16| {
        let voters = view.structs(array).filter_map(move |voter| voter.int(id)?.try_into().ok());
        voters.take(64).collect::<Voters>()
    };
    if message == VOTERS.id {
        return Some(LogRecord::Voters { voters: ids(VOTERS.ord("Voters"), VOTERS.ord("Voters.Voter.VoterId")) });
    }
    Some(LogRecord::Elected {
        leader: view.int(ELECTED.ord("LeaderId"))?.try_into().ok()?,
        voters: ids(ELECTED.ord("Voters"), ELECTED.ord("Voters.Voter.VoterId")),
        granting: ids(ELECTED.ord("GrantingVoters"), ELECTED.ord("GrantingVoters.GrantingVoter.VoterId")),
    })
}

fn registered(view: &View, state: &State) -> Option<LogRecord> {
    const LISTENER: [u16; 3] =
        [REGISTER.ord("EndPoints"), REGISTER.ord("EndPoints.EndPoint.Host"), REGISTER.ord("EndPoints.EndPoint.Port")];
    Some(LogRecord::Registered {
        broker: view.int(REGISTER.ord("BrokerId"))?.try_into().ok()?,
        incarnation: view.uuid(REGISTER.ord("IncarnationId"))?,
        epoch: view.int(REGISTER.ord("BrokerEpoch"))?,
        listener: Machine::of_broker(view, LISTENER, state),
        fenced: view.boolean(REGISTER.ord("Fenced"))?,
        directories: view
            .values(REGISTER.ord("LogDirs"))
            .filter_map(|found| found.uuid())
            .take(MAX_DIRECTORIES)
            .collect(),
    })
}

/// In Kafka's `BrokerRegistrationFencingChange`, 1 means fence and -1 unfence.
fn fencing_change(view: &View) -> Option<LogRecord> {
    let broker = view.int(CHANGE.ord("BrokerId"))?.try_into().ok()?;
    match (view.int(CHANGE.ord("Fenced")), view.int(CHANGE.ord("InControlledShutdown"))) {
        (Some(1), _) => Some(LogRecord::Fenced { broker, fenced: true }),
        (Some(-1), _) => Some(LogRecord::Fenced { broker, fenced: false }),
        (_, Some(1)) => Some(LogRecord::ShuttingDown { broker }),
        _ => None,
    }
}

/// The cluster whose metadata log is read on a connection. If no cluster id is known, all connections count as the same
/// cluster, because most captures contain only one.
pub fn of_log(connection: ConnectionId, state: &State) -> Text {
    state.cluster_of(connection).unwrap_or_else(|| state.text(b""))
}

/// Stores the facts from the records in a PDU.
pub fn learn(entries: &[Entry], connection: ConnectionId, (seen, time_ns): (PduId, i64), state: &mut State) {
    if entries.is_empty() {
        return;
    }
    let cluster = of_log(connection, state);
    for entry in entries {
        if let LogRecord::Topic { name, id } = entry.told {
            state.topics.learn(id, name, seen);
        }
        if let (LogRecord::Migration { waits }, Some(log)) = (&entry.told, state.log_mut(cluster)) {
            let known = log.waits_for_migration.or(Some((seen, time_ns)));
            log.waits_for_migration = known.filter(|_| *waits);
        }
        if let LogRecord::Registered { broker, directories, .. } = &entry.told {
            state.own_directories(cluster, *broker, directories, seen);
        }
        learn_fencing(entry, cluster, (connection, time_ns), state);
        learn_state(entry, cluster, (connection, seen), state);
        learn_process(entry, cluster, seen, state);
        if let Some(log) = state.log_mut(cluster) {
            log.learn(entry, connection, seen);
        }
    }
}

/// Records what a new record says about the state of a broker.
fn learn_state(entry: &Entry, cluster: Text, (on, seen): (ConnectionId, PduId), state: &mut State) {
    let offset = entry.offset;
    let fenced = |is_fenced| if is_fenced { Standing::Fenced } else { Standing::Running };
    let (id, standing, change) = match entry.told {
        LogRecord::Registered { broker, fenced: is_fenced, .. } => {
            (broker, fenced(is_fenced), BrokerChange::LogRegisters { offset })
        }
        LogRecord::Fenced { broker, fenced: is_fenced } => {
            (broker, fenced(is_fenced), BrokerChange::LogFences { offset, is_fenced })
        }
        LogRecord::ShuttingDown { broker } => (broker, Standing::ShuttingDown, BrokerChange::LogShutsDown { offset }),
        LogRecord::Unregistered { broker } => (broker, Standing::Gone, BrokerChange::LogUnregisters { offset }),
        _ => return,
    };
    if !state.log(cluster).is_none_or(|log| log.progress.is_new(entry, on)) {
        return;
    }
    let known = state.logged(cluster, id).and_then(|(of, id)| state.broker_mut(of, id));
    let is_news = known.is_none_or(|broker| broker.follow_log(standing, offset));
    if is_news || matches!(change, BrokerChange::LogRegisters { .. }) {
        state.journal.note(seen, Some(Change::Broker(id, change)));
    }
}

/// Records which process of a broker the log names.
fn learn_process(entry: &Entry, cluster: Text, seen: PduId, state: &mut State) {
    let cluster = state.named(cluster);
    match &entry.told {
        LogRecord::Registered { broker, incarnation, epoch, listener, .. } => {
            state.processes.learn_record((cluster, *broker), *incarnation, *epoch, *listener, seen);
        }
        LogRecord::Fenced { broker, .. } | LogRecord::ShuttingDown { broker } | LogRecord::Unregistered { broker } => {
            state.processes.record_named_by_log((cluster, *broker), seen);
        }
        _ => {}
    }
}

/// If a broker was fenced after its last heartbeat, the time in between shows the session timeout.
fn learn_fencing(entry: &Entry, cluster: Text, (on, time_ns): (ConnectionId, i64), state: &mut State) {
    let LogRecord::Fenced { broker, fenced: true } = entry.told else { return };
    let is_new = !entry.in_snapshot && state.log(cluster).is_none_or(|log| log.progress.is_new(entry, on));
    let Some((of, id)) = state.logged(cluster, broker).filter(|_| is_new) else { return };
    let mut timeout = state.timeout(of);
    if let Some(heartbeat) = state.broker_mut(of, id).and_then(|broker| broker.heartbeat.as_mut()) {
        let written_ns = entry.written_ns(heartbeat.pulse.last.time_ns, time_ns);
        heartbeat.pulse.fence(entry.offset, written_ns, &mut timeout);
        state.change_timeout(of, |known| *known = timeout);
    }
}

/// Rules for responses with metadata records.
pub static FETCHED: Rules = Rules::of(&FETCH_RESPONSE).checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(Rule::new("broker_fenced", Note, Sequence, "Controller fenced a broker"), fenced),
    Check::new(Rule::new("broker_unregistered", Note, Sequence, "Broker was unregistered"), unregistered),
    Check::new(Rule::new("level_finalized", Chat, Sequence, "Feature level was finalized"), finalized),
    Check::new(
        Rule::new(
            "registered_elsewhere",
            Note,
            Sequence,
            "Metadata log names a different process than the registration",
        ),
        another_process,
    ),
];

/// The records with new information.
fn news<'a>(case: &Case<'a>) -> impl Iterator<Item = &'a Entry> {
    let progress = case.state.log(of_log(case.connection, case.state)).map(|log| log.progress).unwrap_or_default();
    let connection = case.connection;
    case.log.iter().filter(move |entry| progress.is_new(entry, connection))
}

/// The controller that wrote a record: the leader of its epoch, if that is known.
fn controller(case: &Case, entry: &Entry) -> Option<i32> {
    let quorum = case.state.quorum_of(of_log(case.connection, case.state))?;
    let leader = case.state.quorums.of(quorum)?.leader_of(entry.epoch.try_into().ok()?)?;
    Some(leader.node)
}

fn fenced(case: &Case, report: &mut Report) {
    for entry in news(case) {
        let LogRecord::Fenced { broker, fenced: true } = entry.told else { continue };
        let known = case.state.cluster_of(case.connection).and_then(|cluster| case.state.logged(cluster, broker));
        let known = known.and_then(|(cluster, broker)| case.state.broker(cluster, broker));
        let beat = known.and_then(|known| known.heartbeat);
        let (seen, has_asked) = (beat.map(|beat| beat.request), beat.is_some_and(|beat| beat.pulse.last.is_leaving));
        match controller(case, entry) {
            Some(controller) => {
                let why = if has_asked { ", which had asked to be fenced or to shut down" } else { "" };
                report.find_of(
                    broker,
                    seen,
                    words!("Controller {controller} fenced broker {broker}{why}", controller, broker, why),
                    "",
                );
            }
            None => {
                let why = if has_asked { ", after it had asked to be fenced or to shut down" } else { "" };
                report.find_of(broker, seen, words!("Broker {broker} was fenced{why}", broker, why), "");
            }
        }
    }
}

fn unregistered(case: &Case, report: &mut Report) {
    for entry in news(case) {
        if let LogRecord::Unregistered { broker } = entry.told {
            match controller(case, entry) {
                Some(controller) => {
                    report.find_of(
                        broker,
                        None,
                        words!("Controller {controller} unregistered broker {broker}", controller, broker),
                        "",
                    );
                }
                None => report.find_of(broker, None, words!("Broker {broker} was unregistered", broker), ""),
            }
        }
    }
}

fn finalized(case: &Case, report: &mut Report) {
    for entry in news(case) {
        if let LogRecord::Level { feature, level } = entry.told {
            let cause = format!("{} was finalized at level {level}", case.name(feature));
            report.find(Place::WHOLE, None, cause, "");
        }
    }
}

fn another_process(case: &Case, report: &mut Report) {
    let Some(cluster) = case.state.cluster_of(case.connection) else { return };
    for entry in news(case) {
        let LogRecord::Registered { broker, incarnation, epoch, .. } = &entry.told else { continue };
        let accepted = case.state.broker(cluster, *broker).and_then(|known| known.accepted);
        // The registration response is sent when the record is written. The same epoch must therefore belong to the same
        // process.
        if let Some(accepted) = accepted.filter(|of| of.epoch == *epoch && of.incarnation != *incarnation) {
            let cause = format!("In the metadata log, broker {broker} is another process than the one that registered");
            report.find_of(*broker, Some(accepted.request), cause, "");
        }
    }
}
