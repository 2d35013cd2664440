//! Checks the record batches in Produce requests and Fetch responses for a report.
//!
//! The decoder knows the faults of a batch, but only finds them if the records are decoded. So the batches are decoded
//! once more, here, and the result does not depend on what a host displays.

use kraft_protocol::bytes::{BatchDefect, DecompressedBatches, Fault, Tape};
use kraft_protocol::decode::check_batches;
use kraft_protocol::decode::records::{BatchHeader, BatchOrigin, batch_headers};
use kraft_protocol::schema::error_codes::code;
use kraft_state::facts::PartitionEntry;

use super::context::CheckedPdu;
use super::values::{INVALID_RECORD, SERVER_ERROR};
use crate::PeerReaction::{RespondsWith, Stalls};
use crate::{Argument, Finding, Sentence, rules, say};

rules! {
    /// Fires when a record batch in a Produce request is malformed or breaks Kafka's rules for producers, for example
    /// with a wrong CRC, undecodable compression, wrong offset deltas or a second batch for one partition.
    problem PRODUCED = "invalid_batch_produced", "Producer sends an invalid record batch",
        violation(RespondsWith(&[INVALID_RECORD, CORRUPT_MESSAGE, SERVER_ERROR, UNSUPPORTED_CODEC]));
    /// Fires when a fetched record batch is invalid, for example because of a wrong CRC, undecodable compression,
    /// malformed records or offsets that overlap the previous batch.
    problem FETCHED = "invalid_batch_fetched", "Server sends an invalid record batch", violation(Stalls);
}

const CORRUPT_MESSAGE: i64 = code("CORRUPT_MESSAGE");
const UNSUPPORTED_CODEC: i64 = code("UNSUPPORTED_COMPRESSION_TYPE");

/// How far a report checks record batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verification {
    /// Only the header and the checksum of each batch.
    Checksums,
    /// Also its records, as far as the budget of the message goes. The padding that load tests send exceeds that budget,
    /// which must not make them fail. So beyond it, a produced batch counts as valid if a response accepts it.
    #[default]
    Records,
    /// Like `Records`, but a message that exceeds its budget makes the report incomplete.
    AllRecords,
}

/// The settings and the scratch space for checking batches.
#[derive(Debug, Default)]
pub struct BatchChecker {
    /// How far batches are checked.
    pub verification: Verification,
    /// Whether only headers and checksums count in the current message.
    skips_records: bool,
    tape: Tape,
}

/// The result of checking the batches of one partition.
#[derive(Debug, Default)]
pub struct BatchVerdict {
    /// The first violation.
    pub violation: Option<Finding>,
    /// Whether Kafka drops produced records without a response that says so.
    pub is_dropped_silently: bool,
    /// Whether produced records exceed the budget, so that only the broker's response can show that they are valid.
    pub needs_acceptance: bool,
}

impl BatchChecker {
    /// Starts a message of `length` bytes, whose partitions share one budget. `decoded` has its fields.
    pub fn begin_message(&mut self, length: usize, decoded: &Tape) {
        // The metadata log has been decoded already. If it exceeds its stricter limits, the report lists it as not read.
        self.skips_records = self.verification == Verification::Checksums || decoded.lacks_metadata_records;
        self.tape.begin_message(length);
    }

    /// The place for the records that are decompressed for the check. They are only kept once it is set.
    pub const fn decompressed(&mut self) -> &mut Option<DecompressedBatches> {
        &mut self.tape.decompressed
    }

    /// Whether all records of the current message should have been checked, but some exceed its budget.
    pub fn has_skipped_records(&self) -> bool {
        self.verification == Verification::AllRecords && self.tape.is_limited()
    }

    /// Checks the batches of a partition.
    pub fn check(&mut self, pdu: &CheckedPdu, origin: BatchOrigin, partition: &PartitionEntry) -> BatchVerdict {
        let fault = check_batches(partition.batches(), origin, self.skips_records, &mut self.tape);
        let is_produced = matches!(origin, BatchOrigin::Producer(_));
        let mut verdict = BatchVerdict {
            needs_acceptance: is_produced && self.verification == Verification::Records && self.tape.is_limited(),
            ..BatchVerdict::default()
        };
        let (Some(fault), Some(target)) = (fault, fault.and_then(|_| partition.target(&pdu.state.names))) else {
            return verdict;
        };

        let (rule, remedy) = match origin {
            BatchOrigin::Producer(_) if is_stored(fault, partition) => (
                &PRODUCED,
                say!(
                    "Kafka stores such a batch unchanged, and the Java consumer then skips records whose offset it has already seen"
                ),
            ),
            BatchOrigin::Producer(_) if pdu.connection.usage.is_one_way => {
                verdict.is_dropped_silently = true;
                (
                    &PRODUCED,
                    say!("With acks=0, Kafka drops the records and closes the connection"),
                )
            }
            BatchOrigin::Producer(_) => (
                &PRODUCED,
                say!(
                    "Kafka rejects the batch with {error}",
                    error = Argument::Error(error_for(fault))
                ),
            ),
            BatchOrigin::Log | BatchOrigin::Wrapper => (&FETCHED, remedy_for_fetched(fault)),
        };
        let cause = say!(
            "{sent} with an invalid batch for {target}: {mistake}",
            sent = pdu.sent(),
            target,
            mistake = describe(fault, origin, partition)
        );
        verdict.violation = Some(rule.at(partition.view.range(), cause, remedy).about(target));
        verdict
    }
}

/// Whether Kafka appends a produced batch despite its fault. It only looks at the offset deltas of compressed records.
fn is_stored(fault: Fault, partition: &PartitionEntry) -> bool {
    let is_compressed = batch_headers(partition.batches()).any(|batch| batch.codec().is_some());
    matches!(fault, Fault::InvalidBatch(BatchDefect::OffsetDelta { .. })) && !is_compressed
}

/// The error code with which Kafka 4.2 rejects a produced batch.
const fn error_for(fault: Fault) -> i64 {
    match fault {
        Fault::WrongCrc { .. } | Fault::WrongCrcAlgorithm | Fault::BatchLength { .. } | Fault::UnknownMagic { .. } => {
            CORRUPT_MESSAGE
        }
        Fault::InvalidBatch(BatchDefect::ZstdTooEarly) => UNSUPPORTED_CODEC,
        Fault::Compression { .. }
        | Fault::InvalidBatch(BatchDefect::LinkedLz4Blocks | BatchDefect::OffsetDelta { .. }) => SERVER_ERROR,
        _ => INVALID_RECORD,
    }
}

fn remedy_for_fetched(fault: Fault) -> Sentence {
    match fault {
        Fault::InvalidBatch(BatchDefect::Overlap) => {
            say!(
                "The Java client skips records whose offset it has already seen. A server must set the base offset of each batch that it stores"
            )
        }
        _ => say!(
            "The Java client and Kafka's followers cannot get past it. If the server is Kafka and kafka-dump-log.sh \
             shows the same damage in its log, check its disks, and move leadership to another in-sync replica"
        ),
    }
}

/// A fault as a clause. The texts of the faults that any field can have lack a subject.
fn describe(fault: Fault, origin: BatchOrigin, partition: &PartitionEntry) -> Sentence {
    match fault {
        Fault::WrongCrc { .. } => match batch_headers(partition.batches()).find(BatchHeader::is_corrupt) {
            Some(batch) if origin == BatchOrigin::Log => {
                say!(
                    "the batch at offset {offset} has a wrong checksum (CRC)",
                    offset = Argument::Measure(batch.base_offset)
                )
            }
            _ => say!("its checksum (CRC) is wrong"),
        },
        Fault::Truncated { .. } | Fault::CountTooLarge { .. } | Fault::VarintTooLong | Fault::VarlongTooLong => {
            say!("its records are malformed, a field {fault}", fault)
        }
        _ => say!("{fault}", fault),
    }
}
