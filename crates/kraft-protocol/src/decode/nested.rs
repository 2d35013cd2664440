//! Decodes messages that are nested in the bytes of other messages: requests and responses in an Envelope, the
//! principal of the sender, and the subscriptions and assignments that consumers exchange when they join a group.
//!
//! A nested message is only shown if it matches the bytes completely. Otherwise, the bytes stay undecoded.

use super::context::{DecodeContext, DecodeMessageFn, ForwardedMessage};
use super::newer::NewerBody;
use crate::bytes::{ByteRange, ByteReader, Fault, FieldId, Tape, TapeEvent};
use crate::schema::messages::VERSIONED;
use crate::schema::{self, ApiVersion, MessageSpec, header};
use crate::util::Direction;

/// Decodes one nested message. After a failure, the caller must rewind the tape.
pub(super) struct NestedMessage<'d, 'a> {
    /// A reader that is limited to the nested message.
    pub(super) reader: &'d mut ByteReader<'a>,
    pub(super) tape: &'d mut Tape,
    pub(super) decode_message: DecodeMessageFn,
    /// Whether bytes that cannot be decoded may be secret.
    pub(super) may_contain_secrets: bool,
    /// Whether the message is inside a record. Decompressed bytes must not raise the limit of the tape.
    pub(super) is_in_record: bool,
}

impl NestedMessage<'_, '_> {
    /// Decodes an int16 version and a structure of that version. Returns whether that succeeded.
    pub(super) fn decode_versioned(mut self, message: &'static MessageSpec) -> bool {
        let Some(version) = self.decode_version(message) else {
            return false;
        };
        self.decode(message, version).is_some()
    }

    /// Decodes the versioned subscription or assignment of a consumer. Returns whether that succeeded.
    pub(super) fn decode_consumer_protocol(mut self, message: &'static MessageSpec) -> bool {
        let Some(version) = self.decode_version(message) else {
            return false;
        };
        let start = *self.reader;
        let first_event = self.tape.len();
        if self.decode(message, version).is_some() {
            return true;
        }

        // kafka-go declares version 1 and writes version 0. That works, because brokers only read version 0.
        *self.reader = start;
        self.tape.rewind(first_event);
        self.decode(message, message.versions.first).is_some()
    }

    /// Finds the field at which Kafka's `ConsumerProtocol` would fail, and leaves the tape as it is. Each version begins
    /// with the fields of version 0, and Kafka ignores what follows those that it knows.
    pub(super) fn find_consumer_protocol_fault(
        mut self,
        message: &'static MessageSpec,
    ) -> Option<(FieldId, ByteRange)> {
        let at = self.reader.pos();
        let len = self.reader.remaining().min(2);
        if !self
            .reader
            .array()
            .is_ok_and(|version| i16::from_be_bytes(version) >= 0)
        {
            return Some((const { VERSIONED.id_of("Version") }, ByteRange { at, len }));
        }

        let first_event = self.tape.len();
        self.decode(message, message.versions.first);
        let found = self.tape.events()[first_event..].iter().find_map(|event| match *event {
            TapeEvent::Fault { field, at, len, fault } if fault.is_rejected() => Some((field, ByteRange { at, len })),
            _ => None,
        });
        self.tape.rewind(first_event);
        found
    }

    /// Decodes the version before a structure. Returns `None` if it is missing or unknown.
    fn decode_version(&mut self, message: &MessageSpec) -> Option<i16> {
        let mut peek = *self.reader;
        let version = i16::from_be_bytes(peek.array().ok()?);
        // Newer versions start like the newest known one (Kafka's `ConsumerProtocol`), but they may end differently.
        if !message.versions.contains(version) {
            return None;
        }
        self.decode(&VERSIONED, 0)?;
        Some(version)
    }

    /// Decodes a header and a body. Returns `None` if its API is unknown, no layout fits its version, or decoding stops early.
    pub(super) fn decode_with_header(
        mut self,
        direction: Direction,
        ApiVersion { key, version }: ApiVersion,
    ) -> Option<ForwardedMessage> {
        let api = schema::api(key)?;
        let message = api.message(direction);
        let (header, header_version) = header::spec_and_version(direction, key, version);
        self.decode(header, header_version)?;
        if message.versions.contains(version) {
            self.decode(message, version)?;
        } else {
            let (at, len) = (self.reader.pos(), self.reader.remaining());
            let newer = NewerBody {
                api,
                message,
                version,
                decode_message: self.decode_message,
            };
            let layout = newer.decode(&mut self.context(), self.reader, self.tape)?;
            self.tape
                .add_fault(header::API_VERSION, at, len, Fault::OlderLayout { version, layout });
        }
        Some(ForwardedMessage {
            api: ApiVersion::new(key, version),
            message,
        })
    }

    /// Decodes a message, but not an Envelope inside it. Returns `None` if decoding stops early.
    fn decode(&mut self, message: &'static MessageSpec, version: i16) -> Option<()> {
        (self.decode_message)(&mut self.context(), message, version, self.reader, self.tape).ok()
    }

    fn context(&self) -> DecodeContext<'static> {
        DecodeContext {
            is_nested: true,
            is_record: self.is_in_record,
            may_contain_secrets: self.may_contain_secrets,
            ..DecodeContext::default()
        }
    }
}

/// The API key and version with which a request starts.
pub(super) fn peek_api(mut request: ByteReader) -> Option<ApiVersion> {
    let key = i16::from_be_bytes(request.array().ok()?);
    let version = i16::from_be_bytes(request.array().ok()?);
    Some(ApiVersion::new(key, version))
}
