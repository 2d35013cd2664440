//! The table of the request fields that come from a client's configuration.
//!
//! Settings have the names of the Java client. These fields are left out on purpose:
//!
//! - The timeouts of ListOffsets and of admin requests, which are the time that remains until a deadline.
//! - `RequireStable` of OffsetFetch and the software name, which follow from the library and its version.
//! - Fields that repeat a setting in later versions only, such as the isolation level of ListOffsets.

use kraft_protocol::bytes::{FieldId, FieldValue, StructView, payload};
use kraft_protocol::decode::CONSUMER_PROTOCOL_TYPE;
use kraft_protocol::schema::messages::{
    ALTER_CONFIGS_REQUEST as ALTER_CONFIGS, CONSUMER_GROUP_HEARTBEAT_REQUEST as CONSUMER_HEARTBEAT,
    CREATE_PARTITIONS_REQUEST as CREATE_PARTITIONS, CREATE_TOPICS_REQUEST as CREATE_TOPICS, END_TXN_REQUEST as END_TXN,
    FETCH_REQUEST as FETCH, INCREMENTAL_ALTER_CONFIGS_REQUEST as INCREMENTAL_ALTER_CONFIGS,
    INIT_PRODUCER_ID_REQUEST as INIT_PRODUCER_ID, JOIN_GROUP_REQUEST as JOIN_GROUP, METADATA_REQUEST as METADATA,
    OFFSET_COMMIT_REQUEST as OFFSET_COMMIT, PRODUCE_REQUEST as PRODUCE, SHARE_FETCH_REQUEST as SHARE_FETCH,
    SHARE_GROUP_HEARTBEAT_REQUEST as SHARE_HEARTBEAT, STREAMS_GROUP_HEARTBEAT_REQUEST as STREAMS_HEARTBEAT,
};
use kraft_protocol::schema::{MessageSpec, values_outside_records};
use kraft_protocol::util::{Name, NameKind, NameTable};
use kraft_protocol::views::{AnyMessage, FetchRequest, MetadataRequest, ShareFetchRequest, View};
use smallvec::SmallVec;

/// The maximum number of fields in a line.
const MAX_FIELDS: usize = 5;

/// The maximum number of elements in a [`Reading::List`].
const MAX_LIST_LENGTH: usize = 32;

/// Makes a [`SettingRow`] from a request type, a line, and the paths of its fields, which may share a prefix.
macro_rules! row {
    ($message:ident, $line:literal, $path:literal) => {
        row!($message, $line, "" => $path)
    };
    ($message:ident, $line:literal, $prefix:literal => $($path:literal),+) => {
        SettingRow::new($message.id, $line, &[$($message.id_of(concat!($prefix, $path))),+])
    };
}

/// `docs/reference/output.md` lists these lines.
#[rustfmt::skip]
static SETTINGS: &[SettingRow] = &[
    row!(METADATA, "allow.auto.create.topics true", "AllowAutoTopicCreation").when(names_topics).or(FieldValue::Bool(1)),

    // Producers and transactions.
    row!(PRODUCE, "acks {}", "Acks").read_as(Reading::MinusOne("all")),
    row!(PRODUCE, "request.timeout.ms {}", "TimeoutMs").read_as(Reading::Timeout),
    row!(PRODUCE, "transactional.id {}", "TransactionalId"),
    row!(INIT_PRODUCER_ID, "transactional.id {}", "TransactionalId"),
    row!(INIT_PRODUCER_ID, "transaction.timeout.ms {}", "TransactionTimeoutMs").when(is_transactional),
    row!(INIT_PRODUCER_ID, "transaction.two.phase.commit.enable true", "Enable2Pc"),
    row!(END_TXN, "commits transactions", "Committed"),

    // Consumers.
    row!(FETCH, "fetch.max.wait.ms {}", "MaxWaitMs").when(fetches).read_as(Reading::Timeout),
    row!(FETCH, "fetch.min.bytes {}", "MinBytes").when(fetches),
    row!(FETCH, "fetch.max.bytes {}", "MaxBytes").when(fetches),
    row!(FETCH, "max.partition.fetch.bytes {}", "Topics.Topic.Partitions.Partition.PartitionMaxBytes").read_as(Reading::Lowest),
    row!(FETCH, "isolation {}", "IsolationLevel").when(fetches).or(FieldValue::Int(0)),
    row!(FETCH, "client.rack {}", "RackId"),
    row!(OFFSET_COMMIT, "offset retention {} ms", "RetentionTimeMs"),

    // The classic group protocol.
    row!(JOIN_GROUP, "session.timeout.ms {}", "SessionTimeoutMs"),
    row!(JOIN_GROUP, "group.instance.id {}", "GroupInstanceId"),
    row!(JOIN_GROUP, "max.poll.interval.ms {}", "RebalanceTimeoutMs").when(is_consumer),
    row!(JOIN_GROUP, "partition.assignment.strategy {}", "Protocols.Protocol.Name").when(is_consumer).read_as(Reading::List),
    row!(JOIN_GROUP, "rebalance.timeout.ms {}", "RebalanceTimeoutMs").when(is_other_member),
    row!(JOIN_GROUP, "rebalance protocols {}", "Protocols.Protocol.Name").when(is_other_member).read_as(Reading::List),

    // The consumer group protocol (KIP-848).
    row!(CONSUMER_HEARTBEAT, "group.instance.id {}", "InstanceId"),
    row!(CONSUMER_HEARTBEAT, "client.rack {}", "RackId"),
    row!(CONSUMER_HEARTBEAT, "max.poll.interval.ms {}", "RebalanceTimeoutMs"),
    row!(CONSUMER_HEARTBEAT, "group.remote.assignor {}", "ServerAssignor"),
    row!(CONSUMER_HEARTBEAT, "subscribes to pattern {}", "SubscribedTopicRegex"),

    // Share groups (KIP-932).
    row!(SHARE_HEARTBEAT, "client.rack {}", "RackId"),
    row!(SHARE_FETCH, "fetch.max.wait.ms {}", "MaxWaitMs").when(acquires),
    row!(SHARE_FETCH, "fetch.min.bytes {}", "MinBytes").when(acquires),
    row!(SHARE_FETCH, "fetch.max.bytes {}", "MaxBytes").when(acquires),
    row!(SHARE_FETCH, "max.poll.records {}", "MaxRecords").when(acquires),
    row!(SHARE_FETCH, "share.acquire.mode {}", "ShareAcquireMode").when(acquires).or(FieldValue::Int(0)),

    // Streams groups (KIP-1071), whose coordinator creates the internal topics.
    row!(STREAMS_HEARTBEAT, "group.instance.id {}", "InstanceId"),
    row!(STREAMS_HEARTBEAT, "client.rack {}", "RackId"),
    row!(STREAMS_HEARTBEAT, "max.poll.interval.ms {}", "RebalanceTimeoutMs"),
    row!(STREAMS_HEARTBEAT, "client.tag.{} {}", "ClientTags.ClientTag." => "Key", "Value"),
    row!(STREAMS_HEARTBEAT, "internal topic {} with replication factor {}",
        "Topology.Subtopologies.Subtopology.StateChangelogTopics.StateChangelogTopic." => "Name", "ReplicationFactor"),
    row!(STREAMS_HEARTBEAT, "internal topic {} with {}={}",
        "Topology.Subtopologies.Subtopology.StateChangelogTopics.StateChangelogTopic."
        => "Name", "TopicConfigs.TopicConfig.Key", "TopicConfigs.TopicConfig.Value"),
    row!(STREAMS_HEARTBEAT, "internal topic {} with replication factor {}",
        "Topology.Subtopologies.Subtopology.RepartitionSourceTopics.RepartitionSourceTopic." => "Name", "ReplicationFactor"),
    row!(STREAMS_HEARTBEAT, "internal topic {} with {}={}",
        "Topology.Subtopologies.Subtopology.RepartitionSourceTopics.RepartitionSourceTopic."
        => "Name", "TopicConfigs.TopicConfig.Key", "TopicConfigs.TopicConfig.Value"),

    // Topics and their configs.
    row!(CREATE_TOPICS, "creates topic {} with partitions {}", "Topics.Topic." => "Name", "NumPartitions"),
    row!(CREATE_TOPICS, "creates topic {} with replication factor {}", "Topics.Topic." => "Name", "ReplicationFactor"),
    row!(CREATE_TOPICS, "creates topic {} with partition {} on broker {}",
        "Topics.Topic." => "Name", "Assignments.Assignment.PartitionIndex", "Assignments.Assignment.BrokerIds.BrokerId"),
    row!(CREATE_TOPICS, "creates topic {} with {}={}", "Topics.Topic." => "Name", "Configs.Config.Name", "Configs.Config.Value"),
    row!(CREATE_PARTITIONS, "alters topic {}: partitions {}", "Topics.Topic." => "Name", "Count"),
    row!(ALTER_CONFIGS, "alters {} {}: {} set {}",
        "Resources.Resource." => "ResourceType", "ResourceName", "Configs.Config.Name", "Configs.Config.Value"),
    row!(INCREMENTAL_ALTER_CONFIGS, "alters {} {}: {} {} {}",
        "Resources.Resource." => "ResourceType", "ResourceName", "Configs.Config.Name", "Configs.Config.ConfigOperation", "Configs.Config.Value"),
];

/// Whether a Metadata request names a topic. In other requests, libraries ignore `allow.auto.create.topics`.
fn names_topics(body: &StructView) -> bool {
    let request = body.cast::<MetadataRequest>();
    request.is_some_and(|request| request.topics().next().is_some())
}

/// Whether an InitProducerId request is for transactions. For mere idempotence, its timeout is a dummy.
fn is_transactional(body: &StructView) -> bool {
    let id = AnyMessage::from(*body).transactional_id();
    id.is_some_and(|id| !id.is_empty())
}

/// Whether a Fetch request does more than close its session, for which franz-go sends dummy limits.
fn fetches(body: &StructView) -> bool {
    let request = body.cast::<FetchRequest>();
    request.is_some_and(|request| request.topics().next().is_some() || request.session_epoch() != Some(-1))
}

/// Whether a ShareFetch request asks for records. One that closes its session or only acknowledges has dummy limits.
fn acquires(body: &StructView) -> bool {
    body.cast::<ShareFetchRequest>().is_some_and(|request| {
        request.share_session_epoch() != Some(-1) && request.max_bytes() != Some(0) && request.max_records() != Some(0)
    })
}

/// Whether a JoinGroup request is from a consumer.
fn is_consumer(body: &StructView) -> bool {
    AnyMessage::from(*body).protocol_type() == Some(CONSUMER_PROTOCOL_TYPE)
}

/// Whether a JoinGroup request is from another kind of member, such as a worker of Kafka Connect.
fn is_other_member(request: &StructView) -> bool {
    !is_consumer(request)
}

/// How the values of a field become lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    /// Each value has a line.
    Each,
    /// Each value has a line, and only -1 has a name.
    MinusOne(&'static str),
    /// The values of one request share a line, because their order matters.
    List,
    /// See [`SettingValue::Growing`].
    Lowest,
    /// See [`SettingValue::MaybeRemaining`].
    Timeout,
}

/// A kind of line, and the request fields that it shows.
#[derive(Clone, Copy)]
struct SettingRow {
    /// The id of the request type.
    message: u16,
    /// The text, with `{}` for each field. A flag needs none.
    line: &'static str,
    /// The fields, in wire order. Each value of the last one makes a line.
    fields: &'static [FieldId],
    applies_to: fn(&StructView) -> bool,
    reading: Reading,
    /// The value that brokers assume in the versions without the field.
    implied: Option<FieldValue>,
}

/// A line of the table, with the values of its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ClientSetting {
    /// The text, with `{}` for each value.
    pub(super) line: &'static str,
    pub(super) values: [SettingValue; MAX_FIELDS],
}

/// The value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum SettingValue {
    /// Null, empty, false or -1. Heartbeats also send these for "unchanged", so a single such field has no line.
    Unset,
    Number(i64),
    /// A size that librdkafka and Sarama raise when a batch does not fit. The lowest one is the setting.
    Growing(i64),
    /// A timeout in milliseconds from a library that does not name itself. kafka-go sends the time until a deadline.
    MaybeRemaining(i64),
    /// The name of a number, or a placeholder.
    Word(&'static str),
    Text(Name),
}

/// A request whose settings are read.
pub(super) struct SettingSource<'a> {
    pub(super) message: &'a MessageSpec,
    pub(super) body: &'a StructView<'a>,
    /// Whether the client has named its library on this connection (KIP-511).
    pub(super) has_software_name: bool,
    pub(super) names: &'a NameTable,
}

impl SettingRow {
    const fn new(message: u16, line: &'static str, fields: &'static [FieldId]) -> SettingRow {
        assert!(fields.len() <= MAX_FIELDS);
        SettingRow {
            message,
            line,
            fields,
            applies_to: |_| true,
            reading: Reading::Each,
            implied: None,
        }
    }

    const fn when(self, applies_to: fn(&StructView) -> bool) -> SettingRow {
        SettingRow { applies_to, ..self }
    }

    const fn read_as(self, reading: Reading) -> SettingRow {
        SettingRow { reading, ..self }
    }

    const fn or(mut self, implied: FieldValue) -> SettingRow {
        self.implied = Some(implied);
        self
    }
}

impl SettingSource<'_> {
    /// Calls `add` with each setting in the request.
    pub(super) fn read(&self, mut add: impl FnMut(ClientSetting)) {
        if AnyMessage::from(*self.body).validate_only() == Some(true) {
            return;
        }
        for row in SETTINGS {
            if row.message == self.message.id && (row.applies_to)(self.body) {
                self.read_row(row, &mut add);
            }
        }
    }

    fn read_row(&self, row: &SettingRow, add: &mut impl FnMut(ClientSetting)) {
        let mut add_line = |values| {
            if values != [SettingValue::Unset; MAX_FIELDS] {
                add(ClientSetting { line: row.line, values });
            }
        };
        let mut values = [SettingValue::Unset; MAX_FIELDS];
        if let (Some(implied), false) = (row.implied, self.body.has(row.fields[0].ord)) {
            values[0] = self.convert(row, row.fields[0].ord, implied, &[]);
            add_line(values);
            return;
        }

        let mut list: SmallVec<&[u8], 4> = SmallVec::new();
        for (field, at, len, value) in values_outside_records(self.body.events()) {
            let Some(index) = row.fields.iter().position(|id| *id == field) else {
                continue;
            };
            let bytes = payload(self.body.pdu(), at, len, value.prefix());
            if row.reading != Reading::List {
                values[index] = self.convert(row, field.ord, value, bytes);
                if index + 1 == row.fields.len() {
                    add_line(values);
                }
            } else if list.len() < MAX_LIST_LENGTH && matches!(value, FieldValue::Text { .. }) {
                list.push(bytes);
            }
        }
        if !list.is_empty() {
            values[0] = self.text(&list.join(&b','));
            add_line(values);
        }
    }

    fn convert(&self, row: &SettingRow, ord: u16, value: FieldValue, bytes: &[u8]) -> SettingValue {
        match value {
            FieldValue::Int(number) => self.number(row.reading, ord, number),
            FieldValue::Bool(1..) => SettingValue::Word("true"),
            FieldValue::Text { .. } if !bytes.is_empty() => self.text(bytes),
            // An empty config differs from one that is not set.
            FieldValue::Text { .. } if row.fields.len() > 1 => SettingValue::Word("\"\""),
            FieldValue::Hidden { .. } => SettingValue::Word("(hidden)"),
            _ => SettingValue::Unset,
        }
    }

    fn number(&self, reading: Reading, ord: u16, number: i64) -> SettingValue {
        match (reading, number) {
            (Reading::MinusOne(word), -1) => SettingValue::Word(word),
            (_, -1) => SettingValue::Unset,
            (Reading::Lowest, _) => SettingValue::Growing(number),
            (Reading::Timeout, _) if !self.has_software_name => SettingValue::MaybeRemaining(number),
            (Reading::Each, _) => {
                let name = self.message.fields()[usize::from(ord)].names.name_of(number);
                name.map_or(SettingValue::Number(number), SettingValue::Word)
            }
            _ => SettingValue::Number(number),
        }
    }

    fn text(&self, bytes: &[u8]) -> SettingValue {
        SettingValue::Text(self.names.intern(NameKind::Keyword, bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_has_a_place_for_each_field_in_wire_order_and_is_documented() {
        let guide = include_str!("../../../../docs/reference/output.md");
        for row in SETTINGS {
            let line = row.line;
            assert!(row.fields.is_sorted_by_key(|field| field.ord), "{line}");
            assert_eq!(line.matches("{}").count().max(1), row.fields.len(), "{line}");
            let start = line.split('{').next().unwrap_or(line).trim_end();
            assert!(guide.contains(&format!("`{start}")), "{line}");
        }
    }
}
