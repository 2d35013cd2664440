//! Reads the records of the metadata log: brokers, feature levels, topics and elections.

use kraft_protocol::bytes::{FieldId, FieldValue, StructView, Tape, TapeEvent, node_events};
use kraft_protocol::decode::records;
use kraft_protocol::schema::messages::{FETCH_SNAPSHOT_RESPONSE, LEADER_CHANGE_MESSAGE, VOTERS_RECORD};
use kraft_protocol::schema::values::{self, enum_name};
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable, Timestamp, limits};
use kraft_protocol::views::{Body, BrokerRegistrationChangeRecord};
use smallvec::SmallVec;

use super::registration::{Directories, first_listener};

/// The field with the end offset of a snapshot.
const SNAPSHOT_END: FieldId = FETCH_SNAPSHOT_RESPONSE.id_of("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");

/// The maximum number of voters that are read per record.
pub(super) const MAX_VOTERS: usize = 64;

/// The content of a metadata record or a control record.
#[derive(Clone, Debug, PartialEq)]
pub enum LogRecord {
    /// A broker was registered.
    Registered {
        /// The broker id.
        broker: i32,
        /// The incarnation id.
        incarnation: [u8; 16],
        /// The broker epoch.
        epoch: i64,
        /// The first listener.
        listener: Endpoint,
        /// Whether the broker is fenced.
        fenced: bool,
        /// The ids of the broker's log directories (KIP-858).
        directories: Directories,
    },
    /// A broker was fenced or unfenced.
    Fenced {
        /// The broker id.
        broker: i32,
        /// Whether the broker is fenced now.
        fenced: bool,
    },
    /// A broker started a controlled shutdown.
    ShuttingDown {
        /// The broker id.
        broker: i32,
    },
    /// A broker was unregistered.
    Unregistered {
        /// The broker id.
        broker: i32,
    },
    /// A feature level was finalized.
    FeatureLevel {
        /// The name of the feature, such as `metadata.version`.
        feature: Name,
        /// The finalized level.
        level: i16,
    },
    /// A node won an election. This is the first control record that a new leader writes.
    LeaderChange {
        /// The new leader.
        leader: i32,
        /// The node ids of the voters.
        voters: VoterIds,
    },
    /// The set of voters changed (a control record).
    Voters {
        /// The node ids of all voters after the change.
        voters: VoterIds,
    },
    /// The migration from ZooKeeper has reached another step.
    Migration {
        /// Whether the controller waits for brokers to register.
        waits: bool,
    },
    /// A topic was created.
    Topic {
        /// The topic name.
        name: Name,
        /// The topic id.
        id: [u8; 16],
    },
    /// A topic was deleted.
    TopicRemoved {
        /// The topic id.
        id: [u8; 16],
    },
}

/// The `node.id`s of voters.
pub(crate) type VoterIds = SmallVec<i32, 8>;

/// A record, and its position in the metadata log.
#[derive(Clone, Debug, PartialEq)]
pub struct LogEntry {
    /// The content.
    pub record: LogRecord,
    /// The offset of the record. For a record of a snapshot, this is the last offset that the snapshot covers.
    pub(crate) offset: i64,
    /// The epoch of the controller that wrote the record.
    pub epoch: i64,
    /// The timestamp of the record in milliseconds since 1970; -1 if it is unknown.
    pub(crate) time_ms: i64,
    /// Whether the record is part of a snapshot.
    pub(crate) in_snapshot: bool,
}

impl LogEntry {
    /// Returns when the record was written. A replica may fetch it much later, at `seen_at`.
    ///
    /// The record is known to be from between `after` and `seen_at`. If the controller's clock contradicts that, the
    /// result is `seen_at`.
    pub fn written_at(&self, after: Timestamp, seen_at: Timestamp) -> Timestamp {
        let written = Timestamp::from_millis(self.time_ms);
        if (after..=seen_at).contains(&written) {
            written
        } else {
            seen_at
        }
    }
}

/// The values on the tape that give the position of the records that follow them.
struct RecordPosition {
    epoch: i64,
    offset: i64,
    time_ms: i64,
    /// The end offset of the snapshot, if the records are part of one.
    snapshot_end: Option<i64>,
}

impl RecordPosition {
    fn update(&mut self, field: FieldId, value: i64) {
        match field {
            SNAPSHOT_END => self.snapshot_end = Some(value),
            records::LEADER_EPOCH => self.epoch = value,
            records::RECORD_OFFSET => self.offset = value,
            records::RECORD_TIMESTAMP => self.time_ms = value,
            _ => {}
        }
    }

    fn entry(&self, record: LogRecord) -> LogEntry {
        LogEntry {
            record,
            offset: self.snapshot_end.map_or(self.offset, |end| end.saturating_sub(1)),
            epoch: self.epoch,
            time_ms: self.time_ms,
            in_snapshot: self.snapshot_end.is_some(),
        }
    }
}

/// The relevant metadata records in a PDU. Most PDUs have none, which is detected quickly.
pub fn entries(tape: &Tape, captured: &[u8], names: &NameTable) -> Vec<LogEntry> {
    let mut entries = Vec::new();
    let opens_record = |event: &TapeEvent| matches!(event, TapeEvent::Open { field, .. } if is_record(*field));
    if !tape.body().iter().any(opens_record) {
        return entries;
    }

    // The bytes that each open node refers to. Decompressed records are in a buffer of the tape, not in the PDU.
    let mut sources = vec![captured];
    let mut position = RecordPosition {
        epoch: -1,
        offset: -1,
        time_ms: -1,
        snapshot_end: None,
    };
    for (index, event) in tape.events().iter().enumerate() {
        match *event {
            TapeEvent::Open { field, .. } => {
                let source = sources.last().copied().unwrap_or_default();
                sources.push(source);
                if is_record(field)
                    && let Some(record) = read_record(field, &tape.events()[index..], source, names)
                {
                    entries.push(position.entry(record));
                }
            }
            TapeEvent::Close => {
                sources.pop();
            }
            TapeEvent::Buffer { number, .. } => {
                if let Some(source) = sources.last_mut() {
                    *source = tape.buffer(number);
                }
            }
            TapeEvent::Leaf {
                field,
                value: FieldValue::Int(value),
                ..
            } => position.update(field, value),
            _ => {}
        }
    }
    entries
}

/// Whether a node on the tape is a metadata record, or a control record about the quorum.
fn is_record(field: FieldId) -> bool {
    let is_control_record = field.message == LEADER_CHANGE_MESSAGE.id || field.message == VOTERS_RECORD.id;
    field == records::METADATA_RECORD || (field.is_root() && is_control_record)
}

/// Reads the record whose node is at the start of `events`. Returns `None` if its type does not matter here.
fn read_record(field: FieldId, events: &[TapeEvent], source: &[u8], names: &NameTable) -> Option<LogRecord> {
    /// The body of a metadata record starts within this many events, after its frame version, type and version.
    const MAX_HEADER_EVENTS: usize = 8;

    let events = node_events(events);
    if field != records::METADATA_RECORD {
        return read_body(StructView::new(events, source, field.message), names);
    }
    let message = events.iter().take(MAX_HEADER_EVENTS).find_map(|event| match event {
        TapeEvent::Open { field, .. } if field.is_root() => Some(field.message),
        _ => None,
    })?;
    read_body(StructView::nested(events, source, message)?, names)
}

fn read_body(view: StructView, names: &NameTable) -> Option<LogRecord> {
    let record = match Body::new(view) {
        Body::RegisterBrokerRecord(record) => LogRecord::Registered {
            broker: record.broker_id()?,
            incarnation: record.incarnation_id()?,
            epoch: record.broker_epoch()?,
            listener: first_listener(record.into(), names).unwrap_or(Endpoint::UNKNOWN),
            fenced: record.fenced()?,
            directories: record.log_dirs().take(limits::REGISTRATION_ENTRIES).collect(),
        },
        Body::BrokerRegistrationChangeRecord(record) => read_registration_change(record)?,
        Body::FenceBrokerRecord(record) => LogRecord::Fenced {
            broker: record.id()?,
            fenced: true,
        },
        Body::UnfenceBrokerRecord(record) => LogRecord::Fenced {
            broker: record.id()?,
            fenced: false,
        },
        Body::UnregisterBrokerRecord(record) => LogRecord::Unregistered {
            broker: record.broker_id()?,
        },
        Body::FeatureLevelRecord(record) => LogRecord::FeatureLevel {
            feature: names.intern(NameKind::Keyword, record.name()?),
            level: record.feature_level()?,
        },
        Body::ZkMigrationStateRecord(record) => {
            let state = record.zk_migration_state()?;
            let state_name = enum_name(values::MIGRATION_STATES, state);
            LogRecord::Migration {
                waits: state_name == Some("PRE_MIGRATION"),
            }
        }
        Body::TopicRecord(record) => LogRecord::Topic {
            name: names.intern(NameKind::Topic, record.name()?),
            id: record.topic_id()?,
        },
        Body::RemoveTopicRecord(record) => LogRecord::TopicRemoved { id: record.topic_id()? },
        Body::VotersRecord(record) => {
            let ids = record.voters().filter_map(|voter| voter.voter_id());
            LogRecord::Voters {
                voters: ids.take(MAX_VOTERS).collect(),
            }
        }
        Body::LeaderChangeMessage(record) => {
            let ids = record.voters().filter_map(|voter| voter.voter_id());
            LogRecord::LeaderChange {
                leader: record.leader_id()?,
                voters: ids.take(MAX_VOTERS).collect(),
            }
        }
        _ => return None,
    };
    Some(record)
}

fn read_registration_change(record: BrokerRegistrationChangeRecord) -> Option<LogRecord> {
    let broker = record.broker_id()?;
    match read_fencing(record) {
        Some(fenced) => Some(LogRecord::Fenced { broker, fenced }),
        None if record.in_controlled_shutdown() == Some(1) => Some(LogRecord::ShuttingDown { broker }),
        None => None,
    }
}

/// Whether a record fences its broker or unfences it; `None` if it does neither.
pub(super) fn read_fencing(record: BrokerRegistrationChangeRecord) -> Option<bool> {
    // The values of Kafka's `BrokerRegistrationFencingChange`.
    const FENCE: i8 = 1;
    const UNFENCE: i8 = -1;

    match record.fenced()? {
        FENCE => Some(true),
        UNFENCE => Some(false),
        _ => None,
    }
}
