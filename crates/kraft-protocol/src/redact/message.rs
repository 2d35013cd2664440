//! Keeps the numbers, ids and lengths that the decoder has found in a message, and replaces its names.

use std::ops::Range;

use super::allow_list::{Treatment, treatment_of};
use super::batches::BatchCleaner;
use super::copy::{CleanCopy, FILLER};
use super::partitions::PartitionShuffle;
use super::pseudonyms::Pseudonyms;
use super::tokens::TokenCleaner;
use crate::bytes::{
    DecodeStop, DecompressedBatches, Fault, FieldId, FieldNode, FieldValue, StopReason, Tape, TapeNode, TapeNodes,
    WorkBudget, is_sound,
};
use crate::decode::records::{RECORD_BATCH, SET_ENTRY};
use crate::schema::messages::{FETCH_SNAPSHOT_RESPONSE, RESPONSE_HEADER};
use crate::schema::{self, header};

/// The fields up to which a message stays even if it is malformed.
const HEADER_ENDS: [FieldId; 3] = [header::SIZE, header::CLIENT_ID, RESPONSE_HEADER.id_of("CorrelationId")];

/// Whether more bytes follow the last field of a message than some clients are known to send.
pub fn has_long_tail(tape: &Tape) -> bool {
    let is_long = |fault| matches!(fault, Fault::TrailingBytes { count: 8.. });
    tape.find_fault(schema::holds_records, is_long).is_some()
}

/// Cleans the messages of a capture, one after the other.
#[derive(Default)]
pub struct MessageCleaner {
    /// The replacements for all text and addresses of the capture.
    pub pseudonyms: Pseudonyms,
    /// The new numbers of the partitions in the topics of coordinators.
    pub partitions: PartitionShuffle,
    /// The records of the next message, as far as somebody has decompressed them already.
    pub decompressed: DecompressedBatches,
    /// The decompression that the current message may still cause.
    budget: WorkBudget,
    /// Whether the current message has compressed records whose clean copy did not fit.
    has_misfit: bool,
    tokens: TokenCleaner,
    /// The field of the current message that has a SASL token.
    token_field: Option<FieldId>,
    /// The end of its header, or of the last batch whose checksum proves that the fields before it were read in place.
    proven_end: usize,
    /// The number of messages so far whose structure has changed: malformed ones, and those with compressed records whose
    /// clean copy did not fit.
    pub distorted: u64,
}

impl MessageCleaner {
    /// Copies the harmless bytes of the PDU that was decoded onto `tape`. The records of the metadata log only stay
    /// if they are on the tape. `token_field` is the field with a SASL token. If the PDU `is_misread` because of a wrong
    /// API key, length or count, its numbers and names may consist of the bytes of other fields.
    pub fn clean(&mut self, copy: &mut CleanCopy, tape: &Tape, token_field: Option<FieldId>, is_misread: bool) {
        let is_size_wrong = |fault| matches!(fault, Fault::FrameLength { .. });
        if tape.find_fault(schema::holds_records, is_size_wrong).is_some() {
            return;
        }
        self.token_field = token_field;
        self.proven_end = 0;
        self.budget = WorkBudget::of_message(copy.source.len());
        self.has_misfit = false;
        self.keep_nodes(copy, tape.nodes(copy.source));

        // Decoding has to stop at the same value again.
        if let Some(DecodeStop {
            at,
            reason: StopReason::NotCaptured { .. },
            value: Some(value),
        }) = tape.stop()
        {
            let content_at = at as usize + usize::from(value.prefix);
            copy.keep(at as usize..content_at);
            self.clean_batches(copy, value.field, content_at..usize::MAX);
        }

        if is_misread {
            copy.clean[self.proven_end..].fill(FILLER);
        }
        self.distorted += u64::from(is_misread || self.has_misfit);
    }

    fn keep_nodes(&mut self, copy: &mut CleanCopy, nodes: TapeNodes) {
        let mut previous_text: &[u8] = &[];
        for node in nodes {
            match node {
                // What follows a damaged batch may be anything. `BatchCleaner` decides about both.
                TapeNode::Field(field) if matches!(field.id, RECORD_BATCH | SET_ENTRY) && !is_sound(field.events()) => {
                    break;
                }
                TapeNode::Field(field) => {
                    self.keep_field(copy, &field, previous_text);
                    if let Some(FieldValue::Text { .. }) = field.value {
                        previous_text = field.payload();
                    }
                }
                TapeNode::Fault(_) => {}
                // The remaining offsets refer to decompressed or reassembled bytes.
                TapeNode::Buffer(_) => break,
            }
        }
    }

    fn keep_field(&mut self, copy: &mut CleanCopy, field: &FieldNode, previous_text: &[u8]) {
        let start = field.range.at as usize;
        let end = start + field.range.len as usize;
        let content = start + usize::from(field.prefix)..end;
        copy.keep(start..content.start);
        match treatment_of(field, previous_text) {
            Treatment::Keep => copy.keep(content),
            Treatment::ReplaceWords(kind) => self.pseudonyms.clean_text(&mut copy.part(content), kind),
            Treatment::ReplaceAddress => self.pseudonyms.clean_address(&mut copy.part(content)),
            Treatment::ReplaceUuid => self.pseudonyms.clean_uuid(&mut copy.part(content)),
            Treatment::ReplaceHash => self.pseudonyms.clean_hash(&mut copy.part(content)),
            Treatment::Overwrite => return self.clean_inside(copy, field, content),
        }
        if HEADER_ENDS.contains(&field.id) {
            self.proven_end = end;
        }
    }

    /// Cleans the fields, the token or the batches in the `content` of a field that does not stay as a whole.
    fn clean_inside(&mut self, copy: &mut CleanCopy, field: &FieldNode, content: Range<usize>) {
        self.keep_nodes(copy, field.children());
        if self.token_field == Some(field.id) {
            self.tokens.clean(&mut copy.part(content), &mut self.pseudonyms);
        } else {
            self.clean_batches(copy, field.id, content);
        }
    }

    /// Cleans the batches in the `content` of a field, if it is one for records.
    fn clean_batches(&mut self, copy: &mut CleanCopy, field: FieldId, content: Range<usize>) {
        if !schema::holds_records(field) {
            return;
        }
        // A chunk of a snapshot starts and ends anywhere.
        let is_aligned = field.message != FETCH_SNAPSHOT_RESPONSE.id;
        let mut batches = BatchCleaner::new(&mut self.pseudonyms, &self.decompressed, &mut self.budget);
        let valid_length = batches.clean(&mut copy.part(content.clone()), is_aligned);
        self.has_misfit |= batches.has_misfit;
        if valid_length > 0 {
            self.proven_end = content.start + valid_length;
        }
    }
}
