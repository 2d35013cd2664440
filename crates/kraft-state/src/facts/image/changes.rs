//! Reads the records of the metadata log as changes of the cluster's state.

use std::sync::Arc;

use kraft_protocol::bytes::{FieldIndex, StructView, Tape};
use kraft_protocol::decode::records::{BatchHeader, RecordCursor};
use kraft_protocol::decode::{decode_log_record, log_record_type, visit_log_records};
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::values::{CONFIG_RESOURCES, MIGRATION_STATES, enum_name};
use kraft_protocol::util::limits::REGISTRATION_ENTRIES;
use kraft_protocol::util::{Name, NameKind, NameTable};
use kraft_protocol::views::{Body, BrokerRegistrationChangeRecord, ConfigRecord};
use smallvec::SmallVec;

use super::placement::Placement;
use super::profile::{NodeProfile, NodeRole};
use crate::facts::cluster_change::{ClusterChange, logged_setting};
use crate::facts::replicas::{BrokerIds, IsrUpdate, MAX_REPLICAS};
use crate::facts::versions::MAX_FEATURES;

/// The name of the config with the minimum size of the ISR.
pub(crate) const MIN_ISR: &[u8] = b"min.insync.replicas";

/// The maximum number of voters that are read per record, and kept per cluster.
pub(crate) const MAX_VOTERS: usize = 64;

/// The records that change nothing in a [`MetadataChange`], and that a log may have many of.
const IRRELEVANT: [u16; 3] = [NO_OP_RECORD.id, PRODUCER_IDS_RECORD.id, USER_SCRAM_CREDENTIAL_RECORD.id];

/// The records that are nothing but a [`MetadataChange::Setting`].
const SETTINGS: [u16; 3] = [
    CLIENT_QUOTA_RECORD.id,
    ACCESS_CONTROL_ENTRY_RECORD.id,
    REMOVE_ACCESS_CONTROL_ENTRY_RECORD.id,
];

/// The start or the end of a metadata transaction (KIP-868).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionMark {
    /// The following records only count once the transaction ends.
    Begin,
    /// They count.
    End,
    /// They never count.
    Abort,
}

impl TransactionMark {
    /// The mark that a type of record stands for, if any.
    pub fn of(message: &MessageSpec) -> Option<TransactionMark> {
        const MARKS: [(u16, TransactionMark); 3] = [
            (BEGIN_TRANSACTION_RECORD.id, TransactionMark::Begin),
            (END_TRANSACTION_RECORD.id, TransactionMark::End),
            (ABORT_TRANSACTION_RECORD.id, TransactionMark::Abort),
        ];
        let (_, mark) = MARKS.into_iter().find(|(id, _)| *id == message.id)?;
        Some(mark)
    }
}

/// A change of a broker's registration. `None` stands for what stays.
#[derive(Clone, Debug, Default)]
pub struct BrokerUpdate {
    /// The broker id.
    pub broker: i32,
    /// The broker epoch of the registration.
    pub epoch: Option<i64>,
    /// Whether the broker is fenced now.
    pub is_fenced: Option<bool>,
    pub(crate) starts_shutdown: bool,
    /// The directories that remain after others have failed.
    pub(crate) online: Option<Box<[[u8; 16]]>>,
    /// The directories that get no new partitions (KIP-1066).
    pub(crate) cordoned: Option<Box<[[u8; 16]]>>,
}

/// The first state of a partition, or a change of it.
#[derive(Clone, Debug)]
pub struct PartitionUpdate {
    pub(crate) topic: [u8; 16],
    pub(crate) index: i32,
    pub(crate) placement: Placement,
    /// Whether its leader is elected from outside the ISR (KIP-704).
    pub(crate) is_unclean: bool,
}

impl PartitionUpdate {
    /// The part of a change that the diagnosis follows.
    pub(crate) fn to_isr_update(&self) -> IsrUpdate {
        let brokers = |ids: &Option<BrokerIds>| {
            let ids = ids.as_ref().filter(|ids| !ids.is_empty())?;
            Some(ids.iter().copied().take(MAX_REPLICAS).collect())
        };
        IsrUpdate {
            topic: self.topic,
            partition: self.index,
            replicas: brokers(&self.placement.replicas),
            isr: brokers(&self.placement.isr),
            leader: self.placement.leader,
            is_unclean: self.is_unclean,
        }
    }
}

/// The `node.id`s of voters.
pub(crate) type VoterIds = SmallVec<i32, 8>;

/// The effect of a record on the state of its cluster. Its large parts are boxed, because many changes may wait for their commit.
#[derive(Clone, Debug)]
pub enum MetadataChange {
    /// A broker has registered, and this is its first state.
    BrokerRegistered(Arc<NodeProfile>, BrokerUpdate),
    /// The registration of a broker has changed.
    BrokerChanged(BrokerUpdate),
    /// The controller with this id has registered.
    ControllerRegistered(Arc<NodeProfile>, i32),
    /// The node with this id was unregistered.
    Unregistered(NodeRole, i32),
    /// This node has won an election among these voters.
    Elected(i32, VoterIds),
    /// These are the voters now.
    Voters(VoterIds),
    /// A feature has this finalized level.
    FeatureLevel(Name, i16),
    /// The topic with this id was created.
    Topic([u8; 16], Name),
    /// The topic with this id was deleted.
    TopicRemoved([u8; 16]),
    /// A partition was created.
    Partition(Box<PartitionUpdate>),
    /// A partition has changed.
    PartitionChanged(Box<PartitionUpdate>),
    /// `min.insync.replicas` was set or removed, for a topic or else for the cluster.
    MinIsr(Option<Name>, Option<i32>),
    /// The partitions of a topic, or else of all topics, no longer have eligible leaders.
    EligibleCleared(Option<Name>),
    /// A config, a quota or an ACL has changed. These are only read for the timeline.
    Setting(Box<ClusterChange>),
    /// The migration from ZooKeeper has reached another step.
    Migration {
        /// Whether the controller waits for brokers to register.
        waits: bool,
    },
    /// A transaction begins or ends.
    Transaction(TransactionMark),
    /// The record could not be decoded, so anything may have changed.
    Unknown,
}

impl MetadataChange {
    /// The changes of features and nodes that an admin request asks for.
    pub(crate) fn requested(request: StructView, names: &NameTable) -> Vec<MetadataChange> {
        let removal = |role, id: Option<i32>| Vec::from_iter(id.map(|id| MetadataChange::Unregistered(role, id)));
        match Body::new(request) {
            Body::UpdateFeaturesRequest(request) => {
                let levels = request.feature_updates().take(MAX_FEATURES).filter_map(|update| {
                    let feature = names.intern(NameKind::Keyword, update.feature()?);
                    Some(MetadataChange::FeatureLevel(feature, update.max_version_level()?))
                });
                levels.collect()
            }
            Body::UnregisterBrokerRequest(request) => removal(NodeRole::Broker, request.broker_id()),
            Body::UnregisterControllerRequest(request) => removal(NodeRole::Controller, request.controller_id()),
            _ => Vec::new(),
        }
    }
}

/// Reads batches of the metadata log, and keeps its memory for the next one.
#[derive(Debug, Default)]
pub struct ChangeReader {
    cursor: RecordCursor,
    tape: Tape,
}

impl ChangeReader {
    /// The changes in a whole batch, each with its offset. Those of settings are left out unless it `reads_settings`.
    pub fn read(&mut self, batch: &BatchHeader, reads_settings: bool, names: &NameTable) -> Vec<(i64, MetadataChange)> {
        let mut changes = Vec::new();
        let result = visit_log_records(batch, &mut self.cursor, |offset, record| {
            let mut add = |change| changes.push((offset, change));
            let Some(message) = log_record_type(record, batch.is_control) else {
                return add(MetadataChange::Unknown);
            };
            if IRRELEVANT.contains(&message.id) || (!reads_settings && SETTINGS.contains(&message.id)) {
                return;
            }
            if let Some(mark) = TransactionMark::of(message) {
                return add(MetadataChange::Transaction(mark));
            }
            let Some(fields) = decode_log_record(record, batch.is_control, &mut self.tape).fields else {
                return add(MetadataChange::Unknown);
            };
            let record = fields.view();
            if reads_settings && let Some(setting) = logged_setting(Body::new(record), names) {
                add(MetadataChange::Setting(setting.into()));
            }
            if let Some(change) = read_partition_change(record, names).or_else(|| read_node_change(record, names)) {
                add(change);
            }
        });
        if result.is_none() {
            changes.push((batch.next_offset.saturating_sub(1), MetadataChange::Unknown));
        }
        changes
    }
}

/// Reads a record about topics and partitions. Returns `None` for any other.
fn read_partition_change(record: StructView, names: &NameTable) -> Option<MetadataChange> {
    /// The state in which an unclean election leaves a partition (`LeaderRecoveryState`).
    const RECOVERING: i8 = 1;

    let index = FieldIndex::new(&record);
    Some(match Body::new(record.indexed(&index)) {
        Body::PartitionRecord(record) => {
            let mut placement = Placement::read(record.into());
            // An empty list is left out.
            placement.eligible.get_or_insert_default();
            MetadataChange::Partition(Box::new(PartitionUpdate {
                topic: record.topic_id()?,
                index: record.partition_id()?,
                placement,
                is_unclean: false,
            }))
        }
        Body::PartitionChangeRecord(record) => MetadataChange::PartitionChanged(Box::new(PartitionUpdate {
            topic: record.topic_id()?,
            index: record.partition_id()?,
            placement: Placement::read(record.into()),
            is_unclean: record.leader_recovery_state() == Some(RECOVERING),
        })),
        Body::TopicRecord(record) => {
            MetadataChange::Topic(record.topic_id()?, names.intern(NameKind::Topic, record.name()?))
        }
        Body::RemoveTopicRecord(record) => MetadataChange::TopicRemoved(record.topic_id()?),
        Body::ClearElrRecord(record) => {
            let topic = record.topic_name().filter(|name| !name.is_empty());
            MetadataChange::EligibleCleared(topic.map(|name| names.intern(NameKind::Topic, name)))
        }
        Body::ConfigRecord(record) => read_config(record, names)?,
        _ => return None,
    })
}

/// Reads a change of the minimum ISR. That of a single broker only counts while it leads, and is left out.
fn read_config(record: ConfigRecord, names: &NameTable) -> Option<MetadataChange> {
    if record.name()? != MIN_ISR {
        return None;
    }
    let resource_type = enum_name(CONFIG_RESOURCES, record.resource_type()?)?;
    let topic = match (resource_type, record.resource_name()?) {
        ("TOPIC", name) => Some(names.intern(NameKind::Topic, name)),
        ("BROKER", b"") => None,
        _ => return None,
    };
    Some(MetadataChange::MinIsr(topic, record.value().and_then(parse_min_isr)))
}

/// Parses the value of `min.insync.replicas`.
pub(crate) fn parse_min_isr(value: &[u8]) -> Option<i32> {
    std::str::from_utf8(value).ok()?.trim().parse().ok()
}

/// Reads a record about nodes and features. Returns `None` for any other.
fn read_node_change(record: StructView, names: &NameTable) -> Option<MetadataChange> {
    let fencing = |broker, epoch, is_fenced| BrokerUpdate {
        broker,
        epoch,
        is_fenced,
        ..BrokerUpdate::default()
    };
    Some(match Body::new(record) {
        Body::RegisterBrokerRecord(record) => {
            let update = BrokerUpdate {
                starts_shutdown: record.in_controlled_shutdown() == Some(true),
                cordoned: Some(record.cordoned_log_dirs().take(REGISTRATION_ENTRIES).collect()),
                ..fencing(record.broker_id()?, record.broker_epoch(), record.fenced())
            };
            MetadataChange::BrokerRegistered(NodeProfile::read(record.into(), names)?.into(), update)
        }
        Body::BrokerRegistrationChangeRecord(record) => MetadataChange::BrokerChanged(read_broker_update(record)?),
        Body::FenceBrokerRecord(record) => {
            MetadataChange::BrokerChanged(fencing(record.id()?, record.epoch(), Some(true)))
        }
        Body::UnfenceBrokerRecord(record) => {
            MetadataChange::BrokerChanged(fencing(record.id()?, record.epoch(), Some(false)))
        }
        Body::UnregisterBrokerRecord(record) => MetadataChange::Unregistered(NodeRole::Broker, record.broker_id()?),
        Body::RegisterControllerRecord(record) => {
            let profile = NodeProfile::read(record.into(), names)?;
            MetadataChange::ControllerRegistered(profile.into(), record.controller_id()?)
        }
        Body::UnregisterControllerRecord(record) => {
            MetadataChange::Unregistered(NodeRole::Controller, record.controller_id()?)
        }
        Body::FeatureLevelRecord(record) => {
            MetadataChange::FeatureLevel(names.intern(NameKind::Keyword, record.name()?), record.feature_level()?)
        }
        Body::KRaftVersionRecord(record) => MetadataChange::FeatureLevel(
            names.intern(NameKind::Keyword, b"kraft.version"),
            record.kraft_version()?,
        ),
        Body::VotersRecord(record) => {
            let ids = record.voters().filter_map(|voter| voter.voter_id());
            MetadataChange::Voters(ids.take(MAX_VOTERS).collect())
        }
        Body::LeaderChangeMessage(record) => {
            let ids = record.voters().filter_map(|voter| voter.voter_id());
            MetadataChange::Elected(record.leader_id()?, ids.take(MAX_VOTERS).collect())
        }
        Body::ZkMigrationStateRecord(record) => MetadataChange::Migration {
            waits: enum_name(MIGRATION_STATES, record.zk_migration_state()?) == Some("PRE_MIGRATION"),
        },
        _ => return None,
    })
}

fn read_broker_update(record: BrokerRegistrationChangeRecord) -> Option<BrokerUpdate> {
    // The values of Kafka's `BrokerRegistrationFencingChange`.
    const FENCE: i8 = 1;
    const UNFENCE: i8 = -1;

    let online: Box<[_]> = record.log_dirs().take(REGISTRATION_ENTRIES).collect();
    let cordoned = record.cordoned_log_dirs();
    Some(BrokerUpdate {
        broker: record.broker_id()?,
        epoch: record.broker_epoch(),
        is_fenced: match record.fenced() {
            Some(FENCE) => Some(true),
            Some(UNFENCE) => Some(false),
            _ => None,
        },
        starts_shutdown: record.in_controlled_shutdown() == Some(1),
        online: (!online.is_empty()).then_some(online),
        cordoned: cordoned
            .declared_len()
            .map(|_| cordoned.take(REGISTRATION_ENTRIES).collect()),
    })
}
