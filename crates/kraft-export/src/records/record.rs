//! A record as the library returns it, and its line of JSON.

use std::fmt::{self, Debug, Display};
use std::io;
use std::net::SocketAddr;

use data_encoding::BASE64;
use kraft_protocol::decode::schema_registry;
use kraft_protocol::object_tree::Value;
use kraft_protocol::schema::error_codes::{ERROR_CODES, ErrorCode};
use serde::ser::{Serialize, SerializeMap, Serializer};

use crate::escape::write_json_line;

/// A record that a client has sent to a broker, or has received from one.
///
/// ```
/// # mod kraft { pub use {kraft_capture::records, kraft_export::RecordDirection}; }
/// # std::env::set_current_dir("../..")?;
/// use kraft::RecordDirection;
///
/// let record = kraft::records("captures/records/shop.pcap")?
///     .find(|record| record.direction == RecordDirection::Produce && record.key == "java-none-1")
///     .expect("the record is produced");
/// assert_eq!(record.topic.as_deref(), Some("orders"));
/// assert_eq!(record.status, "ok");
/// assert_eq!(record.offset, Some(0));
/// assert_eq!(record.header("trace").expect("it has this header"), "a1");
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Record {
    /// The name of the topic; `None` if the message has only its id, and the name is not in the capture. In a stream,
    /// only earlier frames can provide the name.
    pub topic: Option<String>,
    /// The topic id in Kafka's form, if `topic` is `None`.
    pub topic_id: Option<String>,
    /// The partition index.
    pub partition: i32,
    /// The offset in the log; `None` for a produced record, unless the broker has acknowledged it.
    pub offset: Option<i64>,
    /// The timestamp in milliseconds since the Unix epoch, and who has set it; `None` if the record has none.
    pub timestamp: Option<(TimestampType, i64)>,
    /// The node id of the broker; `None` unless a Metadata response shows which broker has that address.
    pub broker: Option<i32>,
    /// The headers, in their order. A key may occur several times.
    pub headers: Vec<RecordHeader>,
    /// The key: [`Value::Bytes`], [`Value::Null`], or [`Value::Hidden`] for a secret.
    pub key: Value,
    /// The value, of the same kinds as `key`.
    pub payload: Value,
    /// The fields of the key, if its format is known.
    pub key_decoded: Option<serde_json::Value>,
    /// The fields of the value, if its format is known.
    pub payload_decoded: Option<serde_json::Value>,
    /// Whether the client has produced or fetched the record.
    pub direction: RecordDirection,
    /// The number of the frame that completes the Produce request or the Fetch response. The first frame is 1.
    pub frame: u32,
    /// The `client.id`; `None` if it is null.
    pub client_id: Option<String>,
    /// The address and port of the client's connection. The IP address is `0.0.0.0` if the capture has too many hosts.
    pub client_address: SocketAddr,
    /// The `transactional.id`, if the record is produced in a transaction. The transaction may still be aborted.
    pub transactional_id: Option<String>,
    /// The outcome of producing or fetching.
    pub status: RecordStatus,
    /// The version whose layout the message was decoded with, if its own version is newer than this library.
    pub layout_version: Option<i16>,
}

/// A header of a [`Record`] (KIP-82).
#[derive(Clone, Debug, PartialEq)]
pub struct RecordHeader {
    /// The key. Invalid UTF-8 is replaced by U+FFFD.
    pub key: String,
    /// The value: [`Value::Bytes`] or [`Value::Null`].
    pub value: Value,
}

/// The origin of a record's timestamp (Kafka's `message.timestamp.type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer has set it.
    CreateTime,
    /// The broker has set it when it appended the record.
    LogAppendTime,
}

/// The way in which a [`Record`] travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordDirection {
    /// From a producer to a broker.
    Produce,
    /// From a broker to a consumer or a share consumer. Replication does not count.
    Fetch,
}

/// The outcome for a [`Record`]. It can be compared with its text: `record.status == "NOT_LEADER_OR_FOLLOWER"`.
///
/// # Panics
/// A comparison panics if no status has that text. Otherwise, a test with a misspelled error could never fail.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecordStatus {
    /// `ok`: the broker has acknowledged the record, or the consumer has received it. A transaction may still abort it.
    #[default]
    Ok,
    /// The broker has answered with this error code. The text is Kafka's name for it.
    Error(i16),
    /// `unacknowledged`: no response was seen. The record may or may not be in the log.
    Unacknowledged,
    /// `aborted`: the record belongs to an aborted transaction, so a `read_committed` consumer skips it.
    Aborted,
    /// `corrupt`: the record would be `ok`, but its batch has a wrong checksum.
    Corrupt,
}

impl RecordStatus {
    /// The statuses other than errors, with their texts.
    const NAMED: [(RecordStatus, &str); 4] = [
        (RecordStatus::Ok, "ok"),
        (RecordStatus::Unacknowledged, "unacknowledged"),
        (RecordStatus::Aborted, "aborted"),
        (RecordStatus::Corrupt, "corrupt"),
    ];

    /// The text of the status; `None` for an error code that is newer than this library.
    fn name(self) -> Option<&'static str> {
        if let RecordStatus::Error(code) = self {
            return Some(ErrorCode::from_code(code.into())?.name);
        }
        let (_, name) = RecordStatus::NAMED.iter().find(|(status, _)| *status == self)?;
        Some(name)
    }
}

impl Display for RecordStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.name(), self) {
            (None, RecordStatus::Error(code)) => write!(f, "error {code}"),
            (name, _) => f.pad(name.unwrap_or_default()),
        }
    }
}

impl Debug for RecordStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl PartialEq<&str> for RecordStatus {
    #[track_caller]
    fn eq(&self, text: &&str) -> bool {
        if self.name() == Some(text) {
            return true;
        }
        let is_status = RecordStatus::NAMED.iter().any(|(_, name)| name == text);
        let is_error = ERROR_CODES
            .iter()
            .any(|error| error.name == *text && error.name != "NONE");
        assert!(
            is_status || is_error,
            "{text:?} is no status of a record. Use ok, unacknowledged, aborted, corrupt, or the name of a Kafka error"
        );
        false
    }
}

impl Record {
    /// The value of the last header with this key, as Kafka's `Headers.lastHeader` finds it; `None` if there is none.
    pub fn header(&self, key: &str) -> Option<&Value> {
        let header = self.headers.iter().rfind(|header| header.key == key)?;
        Some(&header.value)
    }

    /// Writes the line that `kraftshark records` prints, including its line break. `docs/reference/output.md` lists the keys.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub fn write_json(&self, out: &mut impl io::Write) -> io::Result<()> {
        write_json_line(out, |serializer| self.serialize(serializer))
    }

    /// Fills in `key_decoded` and `payload_decoded`, as far as they are empty and the bytes are JSON behind a schema id.
    pub(super) fn decode_json(&mut self) {
        self.key_decoded = self.key_decoded.take().or_else(|| prefixed_json(&self.key));
        self.payload_decoded = self.payload_decoded.take().or_else(|| prefixed_json(&self.payload));
    }

    /// Adds the keys of `kcat -J`, in its order.
    pub(super) fn serialize_kcat_keys<M: SerializeMap>(&self, object: &mut M) -> Result<(), M::Error> {
        object.serialize_entry("topic", &self.topic)?;
        if let Some(id) = &self.topic_id {
            object.serialize_entry("topic_id", id)?;
        }
        object.serialize_entry("partition", &self.partition)?;
        object.serialize_entry("offset", &self.offset)?;
        if let Some((timestamp_type, millis)) = self.timestamp {
            let name = match timestamp_type {
                TimestampType::CreateTime => "create",
                TimestampType::LogAppendTime => "logappend",
            };
            object.serialize_entry("tstype", name)?;
            object.serialize_entry("ts", &millis)?;
        }
        object.serialize_entry("broker", &self.broker)?;
        self.serialize_headers(object)?;
        KEY.serialize(&self.key, object)?;
        PAYLOAD.serialize(&self.payload, object)
    }

    /// Adds the keys that say who has sent or received the record, and with which result.
    pub(super) fn serialize_origin<M: SerializeMap>(&self, object: &mut M) -> Result<(), M::Error> {
        let direction = match self.direction {
            RecordDirection::Produce => "produce",
            RecordDirection::Fetch => "fetch",
        };
        object.serialize_entry("direction", direction)?;
        object.serialize_entry("frame", &self.frame)?;
        object.serialize_entry("client_id", &self.client_id)?;
        object.serialize_entry("client_address", &self.client_address)?;
        if let Some(id) = &self.transactional_id {
            object.serialize_entry("transactional_id", id)?;
        }
        if let Some(layout) = self.layout_version {
            object.serialize_entry("layout_version", &layout)?;
        }
        object.serialize_entry("status", &format_args!("{}", self.status))
    }

    fn serialize_headers<M: SerializeMap>(&self, object: &mut M) -> Result<(), M::Error> {
        if self.headers.is_empty() {
            return Ok(());
        }
        let mut values = self.headers.iter().filter_map(|header| header.value.as_bytes());
        let is_binary = values.any(|bytes| std::str::from_utf8(bytes).is_err());
        let mut flat = Vec::with_capacity(2 * self.headers.len());
        for header in &self.headers {
            flat.push(Some(header.key.as_str().into()));
            flat.push(match header.value.as_bytes() {
                Some(bytes) if is_binary => Some(BASE64.encode(bytes).into()),
                bytes => bytes.map(String::from_utf8_lossy),
            });
        }
        object.serialize_entry(if is_binary { "headers_base64" } else { "headers" }, &flat)
    }
}

/// Parses JSON behind the prefix of a Schema Registry. Returns `None` for other bytes, and for a document that is too
/// large: its tree takes many times as much memory.
pub(super) fn prefixed_json(value: &Value) -> Option<serde_json::Value> {
    /// Twice Kafka's default for `message.max.bytes`.
    const MAX_SIZE: usize = 2 << 20;

    let bytes = value.as_bytes()?;
    let json = schema_registry::json_payload(bytes);
    if json.len() == bytes.len() || json.len() > MAX_SIZE {
        return None;
    }
    serde_json::from_slice(json).ok()
}

/// The keys under which a record's key or value may appear in JSON.
pub(super) struct JsonKeys {
    text: &'static str,
    base64: &'static str,
    hidden: &'static str,
    pub(super) decoded: &'static str,
}

/// The keys for the key of a record.
pub(super) const KEY: JsonKeys = JsonKeys {
    text: "key",
    base64: "key_base64",
    hidden: "key_hidden",
    decoded: "key_decoded",
};

/// The keys for the value of a record.
pub(super) const PAYLOAD: JsonKeys = JsonKeys {
    text: "payload",
    base64: "payload_base64",
    hidden: "payload_hidden",
    decoded: "payload_decoded",
};

impl JsonKeys {
    fn serialize<M: SerializeMap>(&self, value: &Value, object: &mut M) -> Result<(), M::Error> {
        // A secret must not look like a tombstone.
        if matches!(value, Value::Hidden) {
            return object.serialize_entry(self.hidden, &true);
        }
        let Some(bytes) = value.as_bytes() else {
            return object.serialize_entry(self.text, &());
        };
        match std::str::from_utf8(bytes) {
            Ok(text) => object.serialize_entry(self.text, text),
            Err(_) => object.serialize_entry(self.base64, &BASE64.encode(bytes)),
        }
    }
}

impl Serialize for Record {
    /// The keys of `kcat -J` in its order, and then the others.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        self.serialize_kcat_keys(&mut object)?;
        for (keys, decoded) in [(KEY, &self.key_decoded), (PAYLOAD, &self.payload_decoded)] {
            if let Some(decoded) = decoded {
                object.serialize_entry(keys.decoded, decoded)?;
            }
        }
        self.serialize_origin(&mut object)?;
        object.end()
    }
}
