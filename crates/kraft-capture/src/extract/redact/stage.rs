//! Runs the redactor on the threads of a pool, while the analysis reads on.
//!
//! A name gets the same replacement everywhere, and a TLS record waits for the messages in it. So the jobs take turns.

use std::io;
use std::sync::{Arc, Mutex};

use kraft_analysis::{Dissection, Pdu};
use kraft_export::{JobOutput, JobTurn, OrderedPool, PoolWork};
use kraft_protocol::bytes::{DecompressedBatches, Tape};
use kraft_protocol::redact::MessageCleaner;
use kraft_protocol::util::Timestamp;

use super::frame::FrameCleaner;
use super::redactor::Redactor;
use crate::stream::observer::{ByteListener, StreamBytes, StreamPlace};
use crate::stream::tls::Seal;

/// A copy of [`StreamBytes`], and what else the redactor has to know about them.
struct HeldBytes {
    place: StreamPlace,
    now: Timestamp,
    bytes: Vec<u8>,
    kind: HeldKind,
}

/// The variants of [`StreamBytes`], without their bytes.
enum HeldKind {
    Pdu(Box<HeldPdu>),
    PduStart,
    OtherProtocol,
    TlsRecord,
    OpenedRecord(Seal, Option<u32>),
}

struct HeldPdu {
    dissection: Dissection,
    pdu: Pdu<'static>,
    tape: Tape,
    decompressed: DecompressedBatches,
}

/// The redactor, which is `None` when it has finished.
struct RedactionWork(Mutex<Option<Redactor>>);

impl RedactionWork {
    fn with_redactor<T>(&self, work: impl FnOnce(&mut Option<Redactor>) -> T) -> T {
        work(&mut self.0.lock().expect("the panic of a job ends the pass"))
    }

    /// Passes bytes to the redactor. Returns whether it has failed.
    fn redact(
        &self,
        place: StreamPlace,
        now: Timestamp,
        bytes: StreamBytes,
        batches: &mut DecompressedBatches,
    ) -> bool {
        self.with_redactor(|redactor| {
            let Some(redactor) = redactor else { return true };
            redactor.messages.pseudonyms.now = now;
            std::mem::swap(&mut redactor.messages.decompressed, batches);
            redactor.on_bytes(place, bytes);
            std::mem::swap(&mut redactor.messages.decompressed, batches);
            redactor.has_failed()
        })
    }
}

impl PoolWork for RedactionWork {
    type Item = HeldBytes;
    /// It says that the redactor has failed.
    type Message = ();

    fn run(&self, items: Vec<HeldBytes>, turn: JobTurn, output: &mut JobOutput<()>) -> io::Result<()> {
        if !turn.wait() {
            return Ok(());
        }
        for HeldBytes {
            place,
            now,
            bytes,
            kind,
        } in items
        {
            let redact = |bytes| self.redact(place, now, bytes, &mut DecompressedBatches::default());
            let has_failed = match kind {
                HeldKind::Pdu(mut held) => {
                    let pdu = Pdu {
                        captured: &bytes,
                        ..held.pdu
                    };
                    let bytes = StreamBytes::Pdu(&held.dissection, &pdu, &held.tape);
                    self.redact(place, now, bytes, &mut held.decompressed)
                }
                HeldKind::PduStart => redact(StreamBytes::PduStart(&bytes)),
                HeldKind::OtherProtocol => redact(StreamBytes::OtherProtocol(&bytes)),
                HeldKind::TlsRecord => redact(StreamBytes::TlsRecord(&bytes)),
                HeldKind::OpenedRecord(seal, data_sequence) => redact(StreamBytes::OpenedRecord {
                    seal,
                    content: &bytes,
                    data_sequence,
                }),
            };
            if has_failed {
                return output.send(());
            }
        }
        Ok(())
    }
}

/// Collects the clean bytes of all connections.
pub(crate) struct RedactionStage {
    work: Arc<RedactionWork>,
    pool: OrderedPool<RedactionWork>,
    decompressed: DecompressedBatches,
    /// The time of the current packet.
    pub(crate) now: Timestamp,
    /// Whether [`finish`](Self::finish) is going to fail, so that further input is of no use.
    pub(crate) has_failed: bool,
}

impl RedactionStage {
    /// Fails if no temporary file can be created.
    pub(crate) fn new(messages: MessageCleaner, threads: usize) -> io::Result<RedactionStage> {
        let work = Arc::new(RedactionWork(Mutex::new(Some(Redactor::new(messages)?))));
        Ok(RedactionStage {
            // Only one job runs at a time.
            pool: OrderedPool::new(Arc::clone(&work), threads.min(2)),
            work,
            decompressed: DecompressedBatches::default(),
            now: Timestamp(0),
            has_failed: false,
        })
    }

    /// Ends the first pass. Also returns the number of [distorted](MessageCleaner::distorted) messages. Fails if the temporary file
    /// could not be written.
    pub(crate) fn finish(mut self) -> io::Result<(FrameCleaner, u64)> {
        self.collect(true);
        let redactor = self.work.with_redactor(Option::take).expect("it only finishes once");
        let distorted = redactor.messages.distorted;
        Ok((redactor.finish()?, distorted))
    }

    fn collect(&mut self, wants_all: bool) {
        let fail = |(), _: &mut dyn io::Write| Err(io::ErrorKind::Other.into());
        self.has_failed |= self.pool.collect(wants_all, &mut io::sink(), fail).is_err();
    }

    fn copy(&mut self, place: StreamPlace, original: StreamBytes) -> HeldBytes {
        let bytes = original.content().to_vec();
        let kind = match original {
            StreamBytes::Pdu(dissection, pdu, tape) => {
                let mut decompressed = std::mem::take(&mut self.decompressed);
                decompressed.move_to(pdu.captured, &bytes);
                HeldKind::Pdu(Box::new(HeldPdu {
                    dissection: *dissection,
                    pdu: Pdu { captured: &[], ..*pdu },
                    tape: tape.clone(),
                    decompressed,
                }))
            }
            StreamBytes::PduStart(_) => HeldKind::PduStart,
            StreamBytes::OtherProtocol(_) => HeldKind::OtherProtocol,
            StreamBytes::TlsRecord(_) => HeldKind::TlsRecord,
            StreamBytes::OpenedRecord {
                seal, data_sequence, ..
            } => HeldKind::OpenedRecord(seal, data_sequence),
        };
        HeldBytes {
            place,
            now: self.now,
            bytes,
            kind,
        }
    }
}

impl ByteListener for RedactionStage {
    fn on_bytes(&mut self, place: StreamPlace, bytes: StreamBytes) {
        let mut size = size_of::<HeldBytes>() + bytes.content().len();
        if let StreamBytes::Pdu(_, _, tape) = bytes {
            size += tape.content_size() + self.decompressed.size();
        }
        if self.pool.takes(size) {
            let held = self.copy(place, bytes);
            self.pool.push(held, size);
            self.collect(false);
        } else {
            self.collect(true);
            self.has_failed |= self.work.redact(place, self.now, bytes, &mut self.decompressed);
        }
    }

    fn decompressed(&mut self) -> &mut DecompressedBatches {
        &mut self.decompressed
    }
}
