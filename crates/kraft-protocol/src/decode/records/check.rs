//! Searches batches for faults. Only one batch at a time is on the tape, so there may be any number of them.

use super::decoder::BatchDecoder;
use crate::bytes::{Fault, Tape};
use crate::schema::header;

/// The size of a sample in bytes on the wire. A bug shows in the first batches, and checking the records of all would take
/// longer than the rest of the analysis.
const SAMPLE_BYTES: u32 = 256 << 10;
/// This many decompressed bytes count as one on the wire, so that batches which compress better end the sample earlier.
const DECOMPRESSED_PER_BYTE: usize = 8;

/// The batches of a connection whose records are checked. In later batches, only the header and the checksum are
/// checked.
#[derive(Clone, Copy, Debug)]
pub enum RecordSample {
    /// All batches.
    All,
    /// The batches that begin within this many bytes.
    Next(u32),
}

impl RecordSample {
    /// The sample at the start of a connection.
    pub const FIRST_BATCHES: RecordSample = RecordSample::Next(SAMPLE_BYTES);

    fn subtract(&mut self, on_wire: u32, decompressed: usize) {
        if let RecordSample::Next(left) = self {
            *left = left.saturating_sub(on_wire.max((decompressed / DECOMPRESSED_PER_BYTE) as u32));
        }
    }
}

impl BatchDecoder<'_, '_> {
    /// Returns the first fault for which Kafka or a consumer rejects a batch.
    pub(crate) fn find_rejected_fault(&mut self, sample: &mut RecordSample) -> Option<Fault> {
        let mut index = 0;
        while self.reader.remaining() > 0 {
            let start = self.reader.pos();
            let bytes_allowed = self.tape.budget.bytes;
            self.skips_records = matches!(sample, RecordSample::Next(0));
            self.decode_entry(index);
            sample.subtract(self.reader.pos() - start, bytes_allowed - self.tape.budget.bytes);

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
