//! Decodes messages that are nested in the bytes of other messages: requests and responses in an Envelope, the principal of the
//! sender, and the data that consumers exchange when they join a group.
//!
//! A nested message is only shown if it matches the bytes completely. Otherwise, the bytes stay undecoded.

use super::context::{DecodeContext, DecodeMessageFn, ForwardedMessage};
use crate::bytes::reader::ByteReader;
use crate::bytes::tape::Tape;
use crate::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER, VERSIONED};
use crate::schema::{self, MessageSpec, header};

/// The bytes of a nested message.
pub(super) struct NestedMessage<'i, 'a> {
    pub(super) reader: &'i mut ByteReader<'a>,
    pub(super) tape: &'i mut Tape,
    pub(super) decode_message: DecodeMessageFn,
    /// Whether bytes that cannot be decoded may be secret.
    pub(super) secret: bool,
}

impl NestedMessage<'_, '_> {
    /// Decodes a structure after its version.
    pub(super) fn versioned(mut self, message: &'static MessageSpec) -> bool {
        self.version(message).is_some_and(|version| self.read(message, version))
    }

    /// The same for a consumer. kafka-go says version 1 and writes version 0. That works, because brokers only read version 0.
    pub(super) fn of_consumer(mut self, message: &'static MessageSpec) -> bool {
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
    pub(super) fn request(mut self) -> Option<ForwardedMessage> {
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
    pub(super) fn response(mut self, api: (i16, i16)) -> Option<ForwardedMessage> {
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
        (self.decode_message)(&mut context, message, version, self.reader, self.tape).is_ok()
    }
}
