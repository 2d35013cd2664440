//! Searches batches for faults. Only one batch at a time is on the tape, so there may be any number of them.

use super::decoder::BatchDecoder;
use crate::bytes::{Fault, Tape};
use crate::schema::header;

impl BatchDecoder<'_, '_> {
    /// Returns the first fault for which Kafka or a consumer rejects a batch.
    pub(crate) fn find_rejected_fault(&mut self) -> Option<Fault> {
        let mut index = 0;
        while self.reader.remaining() > 0 {
            self.decode_entry(index);
            let fault = first_rejected_fault(self.tape);
            self.tape.discard_content();
            if fault.is_some() {
                return fault;
            }
            index += 1;
        }
        None
    }
}

/// The first fault on a tape for which Kafka or a consumer rejects the batch. The content of a control record does not
/// count: it may be newer than the schema.
fn first_rejected_fault(tape: &Tape) -> Option<Fault> {
    tape.faults()
        .find(|located| header::is_record_structure(located.field.message) && located.fault.is_rejected())
        .map(|located| located.fault)
}
