//! The data model of a message: fields in wire order, each with the versions that have it.
//!
//! `build.rs` generates the tables; do not edit them. The compiler checks paths in code, such as
//! `FETCH_RESPONSE.id_of("ErrorCode")`.
//!
//! Source of the model: Kafka's message definitions (`clients/src/main/resources/common/message/README.md`).

use std::ffi::CStr;
use std::fmt;

use super::values::ValueNames;
use crate::bytes::FieldId;
use crate::util::Direction;
use crate::util::text::bytes_equal;

/// A range of versions, including both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    /// Oldest version.
    pub first: i16,
    /// Newest version.
    pub last: i16,
}

impl Versions {
    /// No version at all.
    pub(crate) const NONE: Versions = Versions::range(0, -1);
    /// Every version ("0+").
    pub(crate) const ALL: Versions = Versions::range(0, i16::MAX);

    /// From `first` to `last` ("1-3").
    pub const fn range(first: i16, last: i16) -> Versions {
        Versions { first, last }
    }

    /// Checks a version of the API or the record `name` that a user has given.
    ///
    /// # Errors
    /// A sentence with the range, if it does not contain `version`.
    pub fn require(self, name: &str, version: i16) -> Result<(), String> {
        let Versions { first, last } = self;
        if self.contains(version) {
            Ok(())
        } else if first == last {
            Err(format!("{name} v{version} is unknown. Its only version is {first}"))
        } else {
            Err(format!(
                "{name} v{version} is unknown. Use a version from {first} to {last}"
            ))
        }
    }

    /// Whether `version` is in the range.
    #[inline]
    pub const fn contains(self, version: i16) -> bool {
        self.first <= version && version <= self.last
    }
}

impl fmt::Display for Versions {
    /// As in Kafka's definitions: `0-3`, `2+`, `4` or `none`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Versions { first, last } if first > last => f.write_str("none"),
            Versions { first, last } if first == last => write!(f, "{first}"),
            Versions { first, last: i16::MAX } => write!(f, "{first}+"),
            Versions { first, last } => write!(f, "{first}-{last}"),
        }
    }
}

/// How a field is encoded.
#[derive(Clone, Copy, Debug)]
pub enum FieldType {
    /// One byte, 0 or 1.
    Bool,
    /// Signed 8 bits.
    Int8,
    /// Signed 16 bits.
    Int16,
    /// Unsigned 16 bits.
    Uint16,
    /// Signed 32 bits.
    Int32,
    /// Unsigned 32 bits.
    Uint32,
    /// Signed 64 bits.
    Int64,
    /// A 64-bit float (IEEE 754).
    Float64,
    /// A 32-bit checksum.
    Crc,
    /// An unsigned 32-bit varint.
    Uvarint,
    /// A signed 32-bit varint in zigzag encoding (Kafka's `ByteUtils.readVarint`).
    Varint,
    /// A signed 64-bit varint in zigzag encoding (Kafka's `ByteUtils.readVarlong`).
    Varlong,
    /// Sixteen bytes.
    Uuid,
    /// A string after its length: an int16, or in flexible versions an unsigned varint of length + 1.
    String,
    /// Bytes after their length: an int32, or in flexible versions an unsigned varint of length + 1.
    Bytes,
    /// Record batches, encoded like bytes.
    Records,
    /// All bytes up to the end of the surrounding struct.
    Rest,
    /// Fields in order, followed by a tagged field section in flexible versions. If the struct is nullable, it starts
    /// with an extra byte: 1, or for null -1 (in a tagged field 0).
    Struct(&'static [FieldSpec]),
    /// A count and that many elements. The count is an int32, or in flexible versions an unsigned varint of count + 1.
    Array(&'static FieldSpec),
    /// A tagged field section.
    Tags,
}

/// The meaning of a value, in addition to its type and names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FieldStyle {
    /// No special meaning.
    Plain,
    /// A password, key or token. It is never shown or exported; Wireshark shows only its length.
    Secret,
    /// The value of a config. The other fields of the config decide whether it is secret.
    Config,
    /// Milliseconds since 1970 (UTC). A negative value means that there is no time.
    Time,
    /// A detail of the previous value: some of its bits, or the result of a check. The field has no bytes of its own.
    Aspect,
    /// Derived from other values. It has no bytes of its own.
    Derived,
    /// A set of ACL operations. Bit n stands for the operation with number n (Kafka's `AclOperation`).
    Operations,
}

/// The nested content of a bytes field, or the role of a field that determines how others are decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldContent {
    /// Nothing special.
    Nothing,
    /// A request with its header (API Envelope).
    Request,
    /// A response with its header (API Envelope).
    Response,
    /// An int16 version and a structure of that version.
    Versioned(&'static MessageSpec),
    /// Like `Versioned`, unless the message has a protocol type other than `consumer`.
    OfConsumer(&'static MessageSpec),
    /// The protocol type of a group.
    ProtocolType,
    /// The name of the topic that the following batches belong to.
    TopicName,
    /// The id of the topic that the following batches belong to.
    TopicId,
}

/// The value that a field has if a message does not contain it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldDefault {
    /// 0, false, empty, or a struct of default values.
    Zero,
    /// The definition has `"default": "null"`.
    Null,
    /// A number; 1 for true.
    Int(i64),
}

/// One field of a message.
#[derive(Clone, Copy, Debug)]
pub struct FieldSpec {
    /// Kafka's name in CamelCase. For an array element, the singular.
    pub name: &'static str,
    /// The name in the protocol tree, such as `Broker ID`. It has Kafka's words, even if the filter has a synonym.
    pub title: &'static str,
    /// The encoding.
    pub kind: FieldType,
    /// The versions of the message that contain the field.
    pub versions: Versions,
    /// The versions in which the field is nullable.
    pub nullable: Versions,
    /// The tag, if the field is in the tagged field section.
    pub tag: Option<u32>,
    /// The value of the field if it is absent.
    pub default: FieldDefault,
    /// The names of its values.
    pub names: ValueNames,
    /// The meaning of its values.
    pub style: FieldStyle,
    /// The nested content of the field, if any.
    pub content: FieldContent,
    /// True for strings that keep their int16 length in flexible versions.
    pub classic: bool,
    /// The display filter field; `None` for a message other than a header.
    pub filter: Option<FilterId>,
    /// The number of fields in its subtree, including itself. The next field starts that many `ord`s later.
    pub span: u16,
}

impl FieldSpec {
    /// The direct children: the fields of a struct, or the element of an array.
    pub const fn children(&self) -> &'static [FieldSpec] {
        match self.kind {
            FieldType::Struct(fields) => fields,
            FieldType::Array(element) => std::slice::from_ref(element),
            _ => &[],
        }
    }

    /// The direct children of this field, each with its `ord`. `ord` is that of the field itself.
    pub fn children_with_ords(&self, ord: u16) -> impl Iterator<Item = (u16, &'static FieldSpec)> + use<> {
        let mut next_ord = ord + 1;
        self.children().iter().map(move |child| {
            let child_ord = next_ord;
            next_ord += child.span;
            (child_ord, child)
        })
    }

    /// The display filter field; `None` for a message other than a header.
    #[inline]
    pub fn filter(&self) -> Option<&'static FilterSpec> {
        self.filter.map(FilterId::spec)
    }

    /// Whether the field is the name or the id of a topic.
    #[inline]
    pub fn is_topic(&self) -> bool {
        matches!(self.filter, Some(FilterId::TOPIC | FilterId::TOPIC_ID))
    }

    /// The filter name, such as `kraft.broker_id`; `None` for a message other than a header.
    pub fn filter_name(&self) -> Option<&'static str> {
        self.filter.map(FilterId::name)
    }
}

/// Identifies one of the [`FILTERS`](super::FILTERS).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FilterId(pub(super) u16);

/// A display filter field. All message fields with the same name and type share one.
#[derive(Debug)]
pub struct FilterSpec {
    /// The filter name, such as `kraft.broker_id`.
    pub name: &'static CStr,
    /// The name in the tree, such as `Broker ID`.
    pub title: &'static CStr,
    /// The description for the status bar.
    pub description: &'static CStr,
    /// The type of the values.
    pub filter_type: FilterType,
    /// Names of its values.
    pub names: ValueNames,
    /// Singular and plural of what an array counts, if its name does not say so.
    pub unit: Option<(&'static str, &'static str)>,
}

/// The kind of values that a filter compares, which determines Wireshark's field type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FilterType {
    /// No value: structs and secrets.
    None,
    /// A boolean.
    Bool,
    /// Signed 8 bits.
    Int8,
    /// Signed 16 bits.
    Int16,
    /// Unsigned 16 bits.
    Uint16,
    /// Signed 32 bits.
    Int32,
    /// Unsigned 32 bits, also for the counts of arrays.
    Uint32,
    /// A 32-bit checksum, shown in hex.
    Crc,
    /// Signed 64 bits.
    Int64,
    /// A double.
    Float64,
    /// A UUID, which Wireshark calls a GUID.
    Uuid,
    /// Text.
    String,
    /// A byte string, also for record batches.
    Bytes,
    /// A link to a frame.
    Frame,
    /// A relative time.
    Duration,
}

/// A message, or a structure that surrounds messages ([`super::messages::FRAME`] and similar).
#[derive(Debug)]
pub struct MessageSpec {
    /// The value of [`FieldId::message`] for this message, and its index in [`super::MESSAGES`].
    pub id: u16,
    /// The API key of a request or response, or the type of a metadata or coordinator record; otherwise -1.
    pub key: i16,
    /// The known versions.
    pub versions: Versions,
    /// The flexible versions, with compact lengths and tagged field sections.
    pub flexible: Versions,
    /// The message itself, as a struct with its name and fields.
    pub root: FieldSpec,
    /// The index of `root` in [`super::FIELDS`].
    pub(crate) first: u16,
    /// Whether the message may contain secrets. If so, bytes that cannot be decoded are not shown.
    pub secret: bool,
    /// Whether the message contains config values, which may be secret.
    pub(crate) configs: bool,
}

impl PartialEq for MessageSpec {
    fn eq(&self, other: &MessageSpec) -> bool {
        self.id == other.id
    }
}

impl Eq for MessageSpec {}

impl MessageSpec {
    /// The id of the field at `path` (`"Listeners.Listener.Port"`), at compile time. The build fails if the path
    /// does not exist. This is for code that writes or walks the tape. To read a field, use [`crate::views`].
    ///
    /// ```compile_fail,E0080
    /// use kraft_protocol::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
    /// const NO_SUCH_FIELD: kraft_protocol::bytes::FieldId = REQUEST.id_of("BrokerName");
    /// ```
    pub const fn id_of(&self, path: &str) -> FieldId {
        self.field_id(resolve_path(&self.root, path.as_bytes(), 0))
    }

    /// The id of the field with this `ord`.
    #[inline]
    pub const fn field_id(&self, ord: u16) -> FieldId {
        FieldId { message: self.id, ord }
    }

    /// Kafka's name of the message, such as `FetchRequest`.
    pub const fn name(&self) -> &'static str {
        self.root.name
    }
}

/// The `ord` of the field at a dotted path below `parent`. Panics if there is none.
const fn resolve_path(parent: &FieldSpec, path: &[u8], parent_ord: u16) -> u16 {
    let mut name_len = 0;
    while name_len < path.len() && path[name_len] != b'.' {
        name_len += 1;
    }
    let (name, rest) = path.split_at(name_len);

    let children = parent.children();
    let mut ord = parent_ord + 1;
    let mut i = 0;
    while i < children.len() {
        if bytes_equal(children[i].name.as_bytes(), name) {
            return match rest.split_first() {
                None => ord,
                Some((_dot, rest)) => resolve_path(&children[i], rest, ord),
            };
        }
        ord += children[i].span;
        i += 1;
    }
    panic!("no field has this path")
}

/// An internal topic in which a coordinator stores its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoordinatorTopic {
    /// `__consumer_offsets`: committed offsets, and the members and assignments of all kinds of groups.
    ConsumerOffsets,
    /// `__transaction_state`: the state of each transactional id (KIP-98).
    TransactionState,
    /// `__share_group_state`: the delivery state of records in share groups (KIP-932).
    ShareGroupState,
}

/// A type of record in a coordinator's topic.
#[derive(Debug)]
pub struct CoordinatorRecordType {
    /// Kafka's name without `Key` or `Value`, such as `OffsetCommit`.
    pub name: &'static str,
    /// The topic that has such records.
    pub(crate) topic: CoordinatorTopic,
    /// The key. [`MessageSpec::key`] is the number of the type.
    pub key: &'static MessageSpec,
    /// The definition of the record's value.
    pub value: &'static MessageSpec,
}

/// A Kafka API: its request, its response and its quirks.
#[derive(Debug)]
pub struct Api {
    /// Kafka's name (`ApiKeys.name`).
    pub name: &'static str,
    /// The definition of the request, for all versions.
    pub request: &'static MessageSpec,
    /// The definition of the response, for all versions.
    pub response: &'static MessageSpec,
    /// Whether controllers support the API. If so, a connection to a controller may start with it.
    pub on_controllers: bool,
    /// The lowest version that any release of Kafka 4 accepts (KIP-896), according to its message definitions. This is 0
    /// for the APIs of ZooKeeper clusters, which no client uses.
    pub(crate) lowest_in_kafka_4: i16,
    /// The versions whose requests have header v3 (KIP-1313).
    pub(crate) with_header_v3: Versions,
    /// Differences from other APIs.
    pub quirks: ApiQuirks,
}

impl PartialEq for Api {
    fn eq(&self, other: &Api) -> bool {
        self.request == other.request
    }
}

/// What an API or a metadata record is for.
#[derive(Debug)]
pub struct Purpose {
    pub(super) name: &'static str,
    /// One line, without a full stop.
    pub summary: &'static str,
    /// Who sends the request to whom, or who writes the record.
    pub origin: &'static str,
}

/// Differences from other APIs on the wire.
#[derive(Clone, Copy, Debug)]
pub struct ApiQuirks {
    /// Responses always have header v0 (ApiVersions, because the client may not know the version yet; KIP-511).
    pub(crate) always_response_header_v0: bool,
    /// If the server does not know the version of the request, it responds in the oldest version with error 35
    /// (ApiVersions).
    pub error_response_in_v0: bool,
    /// Versions whose request header has no client id (ControlledShutdown v0).
    pub(crate) header_without_client_id: Versions,
    /// After a successful response in these versions, raw SASL tokens without a Kafka header follow (SaslHandshake v0,
    /// KIP-43).
    pub raw_tokens_follow: Versions,
    /// Responses may have records of the metadata log (Fetch and FetchSnapshot).
    pub(crate) response_has_log: bool,
}

impl ApiQuirks {
    /// No differences, as in most APIs.
    pub(crate) const NONE: ApiQuirks = ApiQuirks {
        always_response_header_v0: false,
        error_response_in_v0: false,
        header_without_client_id: Versions::NONE,
        raw_tokens_follow: Versions::NONE,
        response_has_log: false,
    };
}

impl Api {
    /// How many versions after the newest known one are expected from future releases.
    pub const FUTURE_VERSIONS: i16 = 3;

    /// The message for one direction.
    #[inline]
    pub const fn message(&self, direction: Direction) -> &'static MessageSpec {
        match direction {
            Direction::Request => self.request,
            Direction::Response => self.response,
        }
    }

    /// Whether its messages may have passwords, keys or configs. Those in the metadata log do not count, because its
    /// records have versions of their own.
    pub fn carries_secrets(&self) -> bool {
        self.request.secret || (self.response.secret && !self.quirks.response_has_log)
    }

    /// The known version whose layout to try for a message: its own, or the newest for one of the next few versions. Only a
    /// flexible layout is likely to last.
    pub const fn layout_for(&self, version: i16) -> Option<i16> {
        let newest = self.versions().last;
        if self.versions().contains(version) {
            Some(version)
        } else if newest < version && version <= newest + Api::FUTURE_VERSIONS && self.request.flexible.contains(newest)
        {
            Some(newest)
        } else {
            None
        }
    }

    /// All versions that any known release supports.
    pub const fn versions(&self) -> Versions {
        self.request.versions
    }
}
