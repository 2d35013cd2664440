//! Decodes messages that are nested in the bytes of other messages: requests and responses in an Envelope, the principal of the
//! sender, and the data that consumers exchange when they join a group.
//!
//! A nested message is only shown if it matches the bytes completely. Otherwise, the bytes stay undecoded.

use super::message::{DecodeContext, ForwardedMessage, MessageDecoder, decode_with_context};
use super::plan::DecodeStep;
use crate::bytes::expert::Severity;
use crate::bytes::reader::ByteReader;
use crate::bytes::tape::{Tape, TapeEvent};
use crate::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER, VERSIONED};
use crate::schema::{self, FieldContent, MessageSpec, header};

impl MessageDecoder<'_, '_> {
    /// Decodes the content of the next `len` bytes. Returns false, and reads nothing, if it does not match.
    pub(super) fn holds(&mut self, step: &DecodeStep, at: u32, prefix: u8, len: u32) -> bool {
        if len == 0 || u64::from(len) > u64::from(self.reader.captured_remaining()) {
            return false;
        }
        let before = self.tape.len();
        let mut inside = self.reader.limited(len);
        let mark = self.tape.open(step.id, at, prefix, 0);
        let fits = self.inside(step.content(), &mut inside)
            && inside.remaining() == 0
            && is_sound(&self.tape.events()[before..]);
        if fits {
            self.tape.close(mark, inside.pos());
            // Cannot fail, because all bytes were captured.
            let _ = self.reader.bytes(u64::from(len));
        } else {
            self.tape.rewind(before);
        }
        fits
    }

    fn inside(&mut self, holds: FieldContent, reader: &mut ByteReader) -> bool {
        let inside = NestedMessage {
            secret: self.context.may_contain_secrets,
            reader,
            tape: self.tape,
        };
        match holds {
            FieldContent::Request | FieldContent::Response if self.context.is_nested => false,
            FieldContent::Nothing | FieldContent::ProtocolType | FieldContent::TopicName | FieldContent::TopicId => {
                false
            }
            FieldContent::Versioned(message) => inside.versioned(message),
            FieldContent::OfConsumer(message) => self.may_be_consumer && inside.of_consumer(message),
            FieldContent::Request => {
                self.context.forwarded = inside.request();
                self.context.forwarded.is_some()
            }
            FieldContent::Response => {
                self.context.forwarded = self.context.forwarded_api.and_then(|api| inside.response(api));
                self.context.forwarded.is_some()
            }
        }
    }
}

/// Whether Kafka would accept the message with these events.
pub(super) fn is_sound(events: &[TapeEvent]) -> bool {
    !events
        .iter()
        .any(|event| matches!(event, TapeEvent::Fault { fault, .. } if fault.expert_info().severity == Severity::Error))
}

/// The bytes of a nested message.
struct NestedMessage<'i, 'a> {
    reader: &'i mut ByteReader<'a>,
    tape: &'i mut Tape,
    /// Whether bytes that cannot be decoded may be secret.
    secret: bool,
}

impl NestedMessage<'_, '_> {
    /// Decodes a structure after its version.
    fn versioned(mut self, message: &'static MessageSpec) -> bool {
        self.version(message).is_some_and(|version| self.read(message, version))
    }

    /// The same for a consumer. kafka-go says version 1 and writes version 0. That works, because brokers only read version 0.
    fn of_consumer(mut self, message: &'static MessageSpec) -> bool {
        let Some(version) = self.version(message) else {
            return false;
        };
        let start = *self.reader;
        let events = self.tape.len();
        self.read(message, version) || {
            *self.reader = start;
            self.tape.rewind(events);
            self.read(message, message.versions.first)
        }
    }

    /// Decodes the version before a structure, if it is a known one.
    fn version(&mut self, message: &MessageSpec) -> Option<i16> {
        let mut peek = *self.reader;
        let version = peek.array().map(i16::from_be_bytes).ok()?;
        // Newer versions start like the newest known one (Kafka's `ConsumerProtocol`), but they may end differently.
        (message.versions.contains(version) && self.read(&VERSIONED, 0)).then_some(version)
    }

    /// Decodes a request with its header.
    fn request(mut self) -> Option<ForwardedMessage> {
        let mut peek = *self.reader;
        let [k0, k1, v0, v1] = peek.array().ok()?;
        let key = i16::from_be_bytes([k0, k1]);
        let version = i16::from_be_bytes([v0, v1]);
        let message = schema::api(key)?.request;
        let known =
            message.versions.contains(version) && self.read(&REQUEST_HEADER, header::request_version(key, version));
        (known && self.read(message, version)).then_some(ForwardedMessage {
            api: (key, version),
            message,
        })
    }

    /// Decodes the response to a request of this API and version, with its header.
    fn response(mut self, api: (i16, i16)) -> Option<ForwardedMessage> {
        let (key, version) = api;
        let message = schema::api(key)?.response;
        let known =
            message.versions.contains(version) && self.read(&RESPONSE_HEADER, header::response_version(key, version));
        (known && self.read(message, version)).then_some(ForwardedMessage { api, message })
    }

    /// Decodes a message without further nested messages.
    fn read(&mut self, message: &'static MessageSpec, version: i16) -> bool {
        let mut context = DecodeContext {
            is_nested: true,
            may_contain_secrets: self.secret,
            ..DecodeContext::default()
        };
        decode_with_context(&mut context, message, version, self.reader, self.tape).is_ok()
    }
}
