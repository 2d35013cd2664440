//! A row: one record with its origin, as the payload of a frame that `kraftshark records -w` writes.
//!
//! `docs/reference/output.md` specifies the format. The value comes last, so that a cut takes as little else as possible.

use super::schema_registry::MessageNumbering;
use crate::bytes::ByteReader;

/// The name of the dissector that the frame of a row asks for.
pub const DISSECTOR: &str = "kraft_record";
/// The first byte of a row.
pub(crate) const VERSION: u8 = 1;

/// Where a record comes from, and what has become of it. `None` stands for what is unknown or does not apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowOrigin<'a> {
    /// Whether the key is a secret, and is therefore left out.
    pub hides_key: bool,
    /// The same for the value.
    pub hides_value: bool,
    /// Whether the value is a record of the metadata log, with its secrets overwritten.
    pub is_metadata: bool,
    /// Whether that is a control record, whose key has its type.
    pub is_control: bool,
    /// Whether the record was sent before.
    pub is_resent: bool,
    /// How its producer numbers the messages of a Protobuf schema.
    pub numbering: Option<MessageNumbering>,

    /// The frame in the original capture.
    pub frame: Option<i64>,
    /// The position of the batch in one of Kafka's files, in bytes.
    pub position: Option<i64>,
    /// The index of the partition.
    pub partition: Option<i64>,
    /// The offset in the log.
    pub offset: Option<i64>,
    /// The timestamp in milliseconds since the Unix epoch.
    pub timestamp: Option<i64>,
    /// The node id of the broker.
    pub broker: Option<i64>,
    /// For the metadata log: the epoch of the controller that has written the record.
    pub leader_epoch: Option<i64>,
    /// The error code with which the broker has rejected the record.
    pub error: Option<i64>,

    /// The name of the original capture or file.
    pub source: Option<&'a [u8]>,
    /// `produce` or `fetch`.
    pub direction: Option<&'a [u8]>,
    /// The name of the topic.
    pub topic: Option<&'a [u8]>,
    /// The topic id in Kafka's form, if the name is unknown.
    pub topic_id: Option<&'a [u8]>,
    /// The `client.id`.
    pub client_id: Option<&'a [u8]>,
    /// The `transactional.id`.
    pub transactional_id: Option<&'a [u8]>,
    /// For the metadata log: the id of the cluster.
    pub cluster: Option<&'a [u8]>,
    /// The result of this attempt.
    pub status: Option<&'a [u8]>,
    /// The result of all attempts.
    pub outcome: Option<&'a [u8]>,
    /// How the transaction has ended.
    pub transaction: Option<&'a [u8]>,
    /// For the metadata log: the record in words, with the names that only earlier records have.
    pub summary: Option<&'a [u8]>,
}

/// Why the bytes of a frame are no row that this release can read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowError {
    /// The row has another version.
    UnknownVersion,
    /// The bytes end in the origin.
    Incomplete,
}

impl<'a> RowOrigin<'a> {
    /// The flags, in their order in a row.
    pub(crate) const fn flags(&mut self) -> [&mut bool; 5] {
        [
            &mut self.hides_key,
            &mut self.hides_value,
            &mut self.is_metadata,
            &mut self.is_control,
            &mut self.is_resent,
        ]
    }

    /// The numbers, in their order in a row.
    pub(crate) const fn numbers(&mut self) -> [&mut Option<i64>; 8] {
        [
            &mut self.frame,
            &mut self.position,
            &mut self.partition,
            &mut self.offset,
            &mut self.timestamp,
            &mut self.broker,
            &mut self.leader_epoch,
            &mut self.error,
        ]
    }

    /// The texts, in their order in a row.
    pub(crate) const fn texts(&mut self) -> [&mut Option<&'a [u8]>; 11] {
        [
            &mut self.source,
            &mut self.direction,
            &mut self.topic,
            &mut self.topic_id,
            &mut self.client_id,
            &mut self.transactional_id,
            &mut self.cluster,
            &mut self.status,
            &mut self.outcome,
            &mut self.transaction,
            &mut self.summary,
        ]
    }

    /// Reads the start of a row, and leaves `reader` at its content.
    ///
    /// # Errors
    /// If the bytes do not begin with an origin.
    pub fn read(reader: &mut ByteReader<'a>) -> Result<RowOrigin<'a>, RowError> {
        if reader.rest().first().is_some_and(|version| *version != VERSION) {
            return Err(RowError::UnknownVersion);
        }
        RowOrigin::read_fields(reader).ok_or(RowError::Incomplete)
    }

    fn read_fields(reader: &mut ByteReader<'a>) -> Option<RowOrigin<'a>> {
        let [_version, flags, numbering, present] = reader.array().ok()?;
        let mut origin = RowOrigin {
            numbering: match numbering {
                1 => Some(MessageNumbering::Written),
                2 => Some(MessageNumbering::WithMapEntries),
                _ => None,
            },
            ..RowOrigin::default()
        };
        for (bit, flag) in origin.flags().into_iter().enumerate() {
            *flag = flags & (1 << bit) != 0;
        }
        for (bit, number) in origin.numbers().into_iter().enumerate() {
            if present & (1 << bit) != 0 {
                *number = Some(reader.varlong().ok()?);
            }
        }
        for text in origin.texts() {
            if let Ok(length) = u64::try_from(reader.varlong().ok()?) {
                *text = Some(reader.bytes(length).ok()?);
            }
        }
        Some(origin)
    }
}
