//! Reads the records of the metadata log: brokers, feature levels, topics and elections.

use smallvec::SmallVec;

use super::registration::{Directories, MAX_DIRECTORIES, first_listener};

use crate::bytes::name::{Endpoint, Name, NameKind, NameTable};
use crate::bytes::tape::{FieldId, FieldValue, StructView, Tape, TapeEvent, node_events};
use crate::bytes::time::Timestamp;
use crate::decode::records;
use crate::schema::messages::{
    BROKER_REGISTRATION_CHANGE_RECORD as CHANGE, FEATURE_LEVEL_RECORD as LEVEL, FENCE_BROKER_RECORD as FENCE,
    FETCH_SNAPSHOT_RESPONSE, LEADER_CHANGE_MESSAGE as ELECTED, REGISTER_BROKER_RECORD as REGISTER,
    REMOVE_TOPIC_RECORD as REMOVE, TOPIC_RECORD as TOPIC, UNFENCE_BROKER_RECORD as UNFENCE,
    UNREGISTER_BROKER_RECORD as UNREGISTER, VOTERS_RECORD as VOTERS, ZK_MIGRATION_STATE_RECORD as MIGRATION,
};
use crate::schema::values::{self, ValueNames};

/// The content of a record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum LogRecord {
    /// A broker was registered.
    Registered {
        /// The broker.
        broker: i32,
        /// Its incarnation id.
        incarnation: [u8; 16],
        /// Its epoch.
        epoch: i64,
        /// Its first listener.
        listener: Endpoint,
        /// Whether it is fenced.
        fenced: bool,
        /// Its log directories.
        directories: Directories,
    },
    /// A broker was fenced or unfenced.
    Fenced {
        /// The broker.
        broker: i32,
        /// Whether it is fenced now.
        fenced: bool,
    },
    /// A broker started a controlled shutdown.
    ShuttingDown {
        /// The broker.
        broker: i32,
    },
    /// A broker was unregistered.
    Unregistered {
        /// The broker.
        broker: i32,
    },
    /// A feature level was finalized.
    FeatureLevel {
        /// The feature.
        feature: Name,
        /// Its level.
        level: i16,
    },
    /// A node won an election. This is the first control record that a new leader writes.
    LeaderChange {
        /// The node.
        leader: i32,
        /// The voters.
        voters: VoterIds,
    },
    /// The set of voters changed (a control record).
    Voters {
        /// The voters.
        voters: VoterIds,
    },
    /// The migration from ZooKeeper has reached another step.
    Migration {
        /// Whether the controller waits for brokers to register.
        waits: bool,
    },
    /// A topic was created.
    Topic {
        /// Its name.
        name: Name,
        /// Its id.
        id: [u8; 16],
    },
    /// A topic was deleted.
    TopicRemoved {
        /// Its id.
        id: [u8; 16],
    },
}

/// The ids of voters.
pub(crate) type VoterIds = SmallVec<[i32; 8]>;

/// A record and its position.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LogEntry {
    /// The content.
    pub(crate) record: LogRecord,
    /// Its offset in the log.
    pub(crate) offset: i64,
    /// The epoch of the controller that wrote it.
    pub(crate) epoch: i64,
    /// When the controller wrote it, in milliseconds since the epoch; -1 if that is unknown.
    pub(crate) time_ms: i64,
    /// Whether it is in a snapshot.
    pub(crate) in_snapshot: bool,
}

impl LogEntry {
    /// Returns when the record was written. Replicas may read it much later, at `seen_at`. The clock of the
    /// controller is ignored if it contradicts the capture: the record was written after `after`, and before it was seen.
    pub(crate) fn written_at(&self, after: Timestamp, seen_at: Timestamp) -> Timestamp {
        let written = Timestamp::from_millis(self.time_ms);
        if (after..=seen_at).contains(&written) {
            written
        } else {
            seen_at
        }
    }
}

/// The end offset of a snapshot.
const SNAPSHOT_END: FieldId = FETCH_SNAPSHOT_RESPONSE.id_of("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");

/// The maximum number of records that are read per PDU. A large cluster has as many topics.
const MAX_ENTRIES: usize = 100_000;

/// The relevant metadata records in a PDU. Most PDUs have none, which is detected quickly.
pub(crate) fn entries(tape: &Tape, captured: &[u8], names: &NameTable) -> Vec<LogEntry> {
    let mut found = Vec::new();
    if !tape
        .body()
        .iter()
        .any(|event| matches!(event, TapeEvent::Open { field, .. } if may_tell(*field)))
    {
        return found;
    }
    let mut sources = vec![captured];
    let mut epoch = -1;
    let mut offset = -1;
    let mut time_ms = -1;
    let mut end = None;
    for (i, event) in tape.events().iter().enumerate() {
        match *event {
            TapeEvent::Open { field, .. } => {
                let source = sources.last().copied().unwrap_or_default();
                if found.len() < MAX_ENTRIES {
                    let told = content(field, &tape.events()[i..], source, names);
                    let offset = end.map_or(offset, |end: i64| end.saturating_sub(1));
                    found.extend(told.map(|told| LogEntry {
                        record: told,
                        offset,
                        epoch,
                        time_ms,
                        in_snapshot: end.is_some(),
                    }));
                }
                sources.push(source);
            }
            TapeEvent::Close => drop(sources.pop()),
            TapeEvent::Buffer { number, .. } => {
                if let Some(source) = sources.last_mut() {
                    *source = tape.buffer(number);
                }
            }
            TapeEvent::Leaf {
                field: SNAPSHOT_END,
                value: FieldValue::Int(n),
                ..
            } => end = Some(n),
            TapeEvent::Leaf {
                field: records::LEADER_EPOCH,
                value: FieldValue::Int(n),
                ..
            } => epoch = n,
            TapeEvent::Leaf {
                field: records::OFFSET,
                value: FieldValue::Int(n),
                ..
            } => offset = n,
            TapeEvent::Leaf {
                field: records::WRITTEN,
                value: FieldValue::Int(n),
                ..
            } => time_ms = n,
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
fn content(field: FieldId, events: &[TapeEvent], source: &[u8], names: &NameTable) -> Option<LogRecord> {
    if field == records::METADATA_RECORD {
        let (message, view) = record(events, source)?;
        return log_record(message, &view, names);
    }
    may_tell(field).then(|| {
        of_quorum(
            field.message,
            &StructView::new(node_events(events), source, field.message),
        )
    })?
}

/// The record at the start of `events`.
fn record<'a>(events: &'a [TapeEvent], source: &'a [u8]) -> Option<(u16, StructView<'a>)> {
    let within = node_events(events);
    let root = |event: &TapeEvent| match event {
        TapeEvent::Open { field, .. } if field.ord == 0 => Some(field.message),
        _ => None,
    };
    let message = within.iter().take(8).find_map(root)?;
    Some((message, StructView::nested(within, source, message)?))
}

fn log_record(message: u16, view: &StructView, names: &NameTable) -> Option<LogRecord> {
    let broker = |ord| view.int(ord)?.try_into().ok();
    match message {
        id if id == REGISTER.id => registered(view, names),
        id if id == FENCE.id => Some(LogRecord::Fenced {
            broker: broker(FENCE.ord("Id"))?,
            fenced: true,
        }),
        id if id == UNFENCE.id => Some(LogRecord::Fenced {
            broker: broker(UNFENCE.ord("Id"))?,
            fenced: false,
        }),
        id if id == CHANGE.id => fencing_change(view),
        id if id == UNREGISTER.id => Some(LogRecord::Unregistered {
            broker: broker(UNREGISTER.ord("BrokerId"))?,
        }),
        id if id == LEVEL.id => Some(LogRecord::FeatureLevel {
            feature: names.intern(NameKind::Keyword, view.text(LEVEL.ord("Name"))?),
            level: view.int(LEVEL.ord("FeatureLevel"))?.try_into().ok()?,
        }),
        id if id == MIGRATION.id => {
            const PRE_MIGRATION: Option<&str> = Some("PRE_MIGRATION");
            let phase = view.int(MIGRATION.ord("ZkMigrationState"))?;
            Some(LogRecord::Migration {
                waits: ValueNames::Enumeration(values::MIGRATION_STATES).name_of(phase) == PRE_MIGRATION,
            })
        }
        id if id == TOPIC.id => Some(LogRecord::Topic {
            name: names.intern(NameKind::Topic, view.text(TOPIC.ord("Name"))?),
            id: view.uuid(TOPIC.ord("TopicId"))?,
        }),
        id if id == REMOVE.id => Some(LogRecord::TopicRemoved {
            id: view.uuid(REMOVE.ord("TopicId"))?,
        }),
        _ => None,
    }
}

/// The content of a control record about the quorum.
fn of_quorum(message: u16, view: &StructView) -> Option<LogRecord> {
    let ids = |array, id: u16| {
        let voters = view
            .structs(array)
            .filter_map(move |voter| voter.int(id)?.try_into().ok());
        voters.take(64).collect::<VoterIds>()
    };
    if message == VOTERS.id {
        return Some(LogRecord::Voters {
            voters: ids(VOTERS.ord("Voters"), VOTERS.ord("Voters.Voter.VoterId")),
        });
    }
    Some(LogRecord::LeaderChange {
        leader: view.int(ELECTED.ord("LeaderId"))?.try_into().ok()?,
        voters: ids(ELECTED.ord("Voters"), ELECTED.ord("Voters.Voter.VoterId")),
    })
}

fn registered(view: &StructView, names: &NameTable) -> Option<LogRecord> {
    const LISTENER: [u16; 3] = [
        REGISTER.ord("EndPoints"),
        REGISTER.ord("EndPoints.EndPoint.Host"),
        REGISTER.ord("EndPoints.EndPoint.Port"),
    ];
    Some(LogRecord::Registered {
        broker: view.int(REGISTER.ord("BrokerId"))?.try_into().ok()?,
        incarnation: view.uuid(REGISTER.ord("IncarnationId"))?,
        epoch: view.int(REGISTER.ord("BrokerEpoch"))?,
        listener: first_listener(view, LISTENER, names),
        fenced: view.boolean(REGISTER.ord("Fenced"))?,
        directories: view
            .values(REGISTER.ord("LogDirs"))
            .filter_map(|found| found.uuid())
            .take(MAX_DIRECTORIES)
            .collect(),
    })
}

/// In Kafka's `BrokerRegistrationFencingChange`, 1 means fence and -1 unfence.
fn fencing_change(view: &StructView) -> Option<LogRecord> {
    let broker = view.int(CHANGE.ord("BrokerId"))?.try_into().ok()?;
    match (
        view.int(CHANGE.ord("Fenced")),
        view.int(CHANGE.ord("InControlledShutdown")),
    ) {
        (Some(1), _) => Some(LogRecord::Fenced { broker, fenced: true }),
        (Some(-1), _) => Some(LogRecord::Fenced { broker, fenced: false }),
        (_, Some(1)) => Some(LogRecord::ShuttingDown { broker }),
        _ => None,
    }
}
