//! Decodes control records: transaction markers, and the records that the KRaft quorum writes about itself (Kafka's
//! `ControlRecordType` and `ControlRecordUtils`).

use super::decoder::{BatchDecoder, LengthPrefix};
use super::fields;
use crate::bytes::{HasReader, StopReason, is_sound};
use crate::schema::MessageSpec;
use crate::schema::messages::{
    END_TXN_MARKER, KRAFT_VERSION_RECORD, LEADER_CHANGE_MESSAGE, SNAPSHOT_FOOTER_RECORD, SNAPSHOT_HEADER_RECORD,
    VOTERS_RECORD,
};

/// The messages that can be the value of a control record.
pub static CONTROL_VALUES: [&MessageSpec; 6] = [
    &END_TXN_MARKER,
    &LEADER_CHANGE_MESSAGE,
    &SNAPSHOT_HEADER_RECORD,
    &SNAPSHOT_FOOTER_RECORD,
    &KRAFT_VERSION_RECORD,
    &VOTERS_RECORD,
];

/// The message in the value of a control record of this type; `None` if the type is unknown.
pub(in crate::decode) fn control_message(control_type: i16) -> Option<&'static MessageSpec> {
    Some(match control_type {
        // ABORT and COMMIT.
        0 | 1 => &END_TXN_MARKER,
        2 => &LEADER_CHANGE_MESSAGE,
        3 => &SNAPSHOT_HEADER_RECORD,
        4 => &SNAPSHOT_FOOTER_RECORD,
        5 => &KRAFT_VERSION_RECORD,
        6 => &VOTERS_RECORD,
        _ => return None,
    })
}

impl BatchDecoder<'_, '_> {
    /// Decodes the complete key of a control record, and returns the type of the record.
    pub(super) fn decode_control_key(&mut self, key: LengthPrefix) -> Result<i16, StopReason> {
        let key_node = self.tape.open(fields::RECORD_KEY, key.at, key.size, 0);
        let control_node = self.tape.open(fields::CONTROL_RECORD, self.reader.pos(), 0, 0);
        let result = self.with_limit(key.content_len, |decoder| {
            let result = decoder.decode_control_type();
            decoder.add_rest(fields::REST);
            result
        });
        self.tape.close(control_node, self.reader.pos());
        self.tape.close(key_node, self.reader.pos());
        result
    }

    fn decode_control_type(&mut self) -> Result<i16, StopReason> {
        self.decode_int(fields::CONTROL_KEY_VERSION, i16::from_be_bytes)?;
        let control_type = self.decode_int(fields::CONTROL_TYPE, i16::from_be_bytes)?;
        Ok(control_type as i16)
    }

    /// Decodes the value of a control record. Returns false if its type, or the version of a marker, is unknown.
    pub(in crate::decode) fn decode_control_value(&mut self, control_type: i16) -> bool {
        let Some(message) = control_message(control_type) else {
            return false;
        };
        if message.id == END_TXN_MARKER.id {
            return self.decode_transaction_marker();
        }
        let version = self.detect_version(message);
        self.decode_fields(message, version);
        true
    }

    /// Decodes the marker at the end of a transaction: a version and the coordinator epoch.
    fn decode_transaction_marker(&mut self) -> bool {
        let Some(version) = self.peek_version() else {
            return false;
        };
        if !END_TXN_MARKER.versions.contains(version) {
            return false;
        }
        // Cannot fail, because the version has just been read.
        let _ = self.decode_int(fields::MARKER_VERSION, i16::from_be_bytes);
        self.decode_fields(&END_TXN_MARKER, version);
        true
    }

    /// Finds the version in which a control record decodes completely, trying the declared version first and then the
    /// others from the newest. If none fits, returns the declared version if it is known, and else the newest.
    fn detect_version(&mut self, message: &'static MessageSpec) -> i16 {
        let versions = message.versions;
        let declared = self.peek_version().unwrap_or(-1);
        let is_known = versions.contains(declared);
        if is_known && self.decodes_completely(message, declared) {
            return declared;
        }
        for version in (versions.first..=versions.last).rev() {
            if self.decodes_completely(message, version) {
                return version;
            }
        }
        if is_known { declared } else { versions.last }
    }

    /// Whether the remaining bytes are exactly one valid `message` of this version. Reader and tape are rewound.
    fn decodes_completely(&mut self, message: &'static MessageSpec, version: i16) -> bool {
        let start = self.reader;
        let first_event = self.tape.len();

        let is_decoded = self.try_decode_fields(message, version);
        let fits = is_decoded && self.reader.remaining() == 0 && is_sound(&self.tape.events()[first_event..]);

        self.reader = start;
        self.tape.rewind(first_event);
        fits
    }

    fn peek_version(&self) -> Option<i16> {
        let mut peek = self.reader;
        peek.array().map(i16::from_be_bytes).ok()
    }
}
