//! Collects the clean bytes of PDUs and TLS records in the first pass.

use std::collections::VecDeque;
use std::io;

use foldhash::HashMap;
use kraft_analysis::{Dissection, Pdu};
use kraft_net::tls::{RECORD_HEADER_LENGTH, starts_with_application_data};
use kraft_net::{HEADER_TO_CLIENT_ID, RequestLikelihood, SIZE_PREFIX_LENGTH, is_kerberos_token, request_likelihood};
use kraft_protocol::bytes::Tape;
use kraft_protocol::redact::{CleanCopy, FILLER, MessageCleaner, has_long_tail, sort_lists};
use kraft_protocol::schema::ApiVersion;

use super::frame::FrameCleaner;
use super::handshake;
use super::handshake::UnfinishedMessage;
use super::signatures;
use super::spool::{FlowCursor, SpoolWriter};
use crate::stream::observer::{FlowId, StreamBytes, StreamPlace};
use crate::stream::tls::Seal;

/// A TLS record with application data. It is encrypted again once all messages in it are clean.
struct WaitingRecord {
    place: StreamPlace,
    seal: Seal,
    /// The position of its content in the decrypted data.
    start: i64,
    /// The position after its content.
    end: i64,
    /// The start of its clean content. The rest is filler.
    clean: Vec<u8>,
}

impl WaitingRecord {
    /// Copies the part of `bytes` that belongs to this record. They start at `position`, which is before its end.
    fn write(&mut self, position: i64, bytes: &[u8]) {
        let from = position.max(self.start);
        let to = self.end.min(position + bytes.len() as i64);
        if from < to {
            self.clean.resize((to - self.start) as usize, FILLER);
            let part = &bytes[(from - position) as usize..(to - position) as usize];
            self.clean[(from - self.start) as usize..].copy_from_slice(part);
        }
    }

    fn encrypt(mut self, spool: &mut SpoolWriter) {
        self.clean.resize((self.end - self.start) as usize, FILLER);
        spool.add(self.place, &self.seal.encrypt(self.clean));
    }
}

/// The decrypted data of a flow.
#[derive(Default)]
struct DecryptedFlow {
    cursor: FlowCursor,
    records: VecDeque<WaitingRecord>,
}

/// Collects the clean bytes of all connections.
pub(super) struct Redactor {
    spool: SpoolWriter,
    pub(super) messages: MessageCleaner,
    decrypted: HashMap<FlowId, DecryptedFlow>,
    /// The handshake messages that continue in the record at a place.
    continued: HashMap<StreamPlace, UnfinishedMessage>,
    /// The clean bytes that were made last.
    buffer: Vec<u8>,
}

impl Redactor {
    /// Keeps what is harmless of the bytes that begin at a place.
    pub(super) fn on_bytes(&mut self, place: StreamPlace, bytes: StreamBytes) {
        match bytes {
            StreamBytes::Pdu(dissection, pdu, tape) => self.add_pdu(place, dissection, pdu, tape),
            StreamBytes::PduStart(start) => self.add_size_prefix(place, start),
            StreamBytes::OtherProtocol(data) => self.add_other_protocol(place, data),
            StreamBytes::TlsRecord(record) => self.add_record(place, record),
            StreamBytes::OpenedRecord {
                seal,
                content,
                data_sequence,
            } => self.add_opened(place, seal, content, data_sequence),
        }
    }

    /// Fails if no temporary file can be created.
    pub(super) fn new(messages: MessageCleaner) -> io::Result<Redactor> {
        Ok(Redactor {
            spool: SpoolWriter::new()?,
            messages,
            decrypted: HashMap::default(),
            continued: HashMap::default(),
            buffer: Vec::new(),
        })
    }

    /// Keeps the harmless bytes of a PDU.
    fn add_pdu(&mut self, place: StreamPlace, dissection: &Dissection, pdu: &Pdu, tape: &Tape) {
        /// The size prefix, the tag and the length of the token, and the id of its mechanism.
        const KERBEROS_START: usize = 19;

        let mut copy = CleanCopy::new(pdu.captured, &mut self.buffer);
        if is_kerberos_token(pdu.captured) {
            copy.keep(0..KERBEROS_START);
        } else if let Some(ApiVersion { version: 256.., .. }) = dissection.api {
            // No API has such a version, but a password without a Kafka header does.
            copy.keep(0..SIZE_PREFIX_LENGTH as usize);
        } else if dissection.api.is_none() && request_likelihood(pdu.captured, pdu.length) == RequestLikelihood::Strong
        {
            // The header shows that the invalid size before it is a size.
            copy.keep(0..HEADER_TO_CLIENT_ID as usize);
        } else {
            // Other bytes hardly ever end with valid tagged fields, so those confirm the layout even before a long tail.
            let is_flexible = dissection
                .body
                .is_some_and(|body| body.flexible.contains(dissection.body_version));
            let is_misread = dissection.is_malformed || (!is_flexible && has_long_tail(tape));
            self.messages
                .clean(&mut copy, tape, dissection.sasl_token_field(), is_misread);
            if let (Some(ApiVersion { key: api, .. }), false) = (dissection.api, is_misread) {
                self.messages.partitions.renumber(&mut copy, tape, api);
                sort_lists(&mut copy, tape);
            }
            signatures::keep(&mut copy, &mut self.messages.pseudonyms);
        }
        self.store(place, pdu.length);
    }

    /// Keeps the size of a PDU that may never be completed. As a size, filler would announce 707 MB.
    fn add_size_prefix(&mut self, place: StreamPlace, start: &[u8]) {
        self.buffer.clear();
        self.buffer.extend(start.iter().take(SIZE_PREFIX_LENGTH as usize));
        self.store(place, 0);
    }

    /// Keeps the signature of decrypted data that is not Kafka.
    fn add_other_protocol(&mut self, place: StreamPlace, data: &[u8]) {
        signatures::keep(
            &mut CleanCopy::new(data, &mut self.buffer),
            &mut self.messages.pseudonyms,
        );
        self.store(place, data.len() as u32);
    }

    /// Keeps the harmless bytes of a reassembled TLS record, as far as they are not encrypted.
    fn add_record(&mut self, place: StreamPlace, record: &[u8]) {
        if starts_with_application_data(record) {
            return self.spool.add(place, &record[..RECORD_HEADER_LENGTH]);
        }
        let previous = self.continued.remove(&place).unwrap_or_default();
        let mut copy = CleanCopy::new(record, &mut self.buffer);
        let rest = handshake::clean_record(&mut copy, &previous, &mut self.messages.pseudonyms);
        self.continue_after(place, record.len(), rest);
        self.spool.add(place, &self.buffer);
    }

    /// Encrypts a record again that was opened. `data_sequence` is the sequence number of its content, if that is application
    /// data. Such a record waits for the messages in it.
    fn add_opened(&mut self, place: StreamPlace, seal: Seal, content: &[u8], data_sequence: Option<u32>) {
        if let Some(sequence) = data_sequence {
            let flow = self.decrypted.entry(place.flow).or_default();
            let start = flow.cursor.advance(sequence);
            flow.records.push_back(WaitingRecord {
                place,
                seal,
                start,
                end: start + content.len() as i64,
                clean: Vec::new(),
            });
            return;
        }
        let mut clean = Vec::new();
        let previous = self.continued.remove(&place).unwrap_or_default();
        let mut copy = CleanCopy::new(content, &mut clean);
        let pseudonyms = &mut self.messages.pseudonyms;
        let rest = handshake::clean_content(seal.content_type, content.len(), &mut copy, &previous, pseudonyms);
        let record = seal.encrypt(clean);
        self.continue_after(place, record.len(), rest);
        self.spool.add(place, &record);
    }

    /// Notes the message that continues after a record of `length` bytes. After a gap, the next record has another one.
    fn continue_after(&mut self, mut place: StreamPlace, length: usize, rest: UnfinishedMessage) {
        if !rest.is_empty() {
            place.sequence = place.sequence.wrapping_add(length as u32);
            self.continued.insert(place, rest);
        }
    }

    /// Stores the buffer. The first `final_length` bytes from `place` on, and all before them, will not change again.
    fn store(&mut self, place: StreamPlace, final_length: u32) {
        if !place.is_decrypted {
            return self.spool.add(place, &self.buffer);
        }
        let DecryptedFlow { cursor, records } = self.decrypted.entry(place.flow).or_default();
        let position = cursor.advance(place.sequence);
        for record in records.iter_mut().rev().take_while(|record| record.end > position) {
            record.write(position, &self.buffer);
        }
        let complete = records.partition_point(|record| record.end <= position + i64::from(final_length));
        for record in records.drain(..complete) {
            record.encrypt(&mut self.spool);
        }
    }

    /// Whether [`finish`](Redactor::finish) is going to fail, so that further input is of no use.
    pub(super) const fn has_failed(&self) -> bool {
        self.spool.error.is_some()
    }

    /// Ends the first pass. Fails if the temporary file could not be written.
    pub(super) fn finish(mut self) -> io::Result<FrameCleaner> {
        for record in self.decrypted.into_values().flat_map(|flow| flow.records) {
            record.encrypt(&mut self.spool);
        }
        Ok(FrameCleaner::new(self.spool.finish()?, self.messages.pseudonyms))
    }
}
