//! The option `-z kraft,records`, which prints the lines of `kraftshark records` while tshark reads the capture.
//!
//! While a packet is dissected, the batches of its PDUs are stored. They are exported if the packet then matches the
//! filter of the option. A Produce response need not match.

use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::Path;

use super::sys;
use crate::analysis::{Analysis, Pdu, Summary};
use crate::bytes::tape::Tape;
use crate::export::records::export::RecordExport;
use crate::export::records::transfer::{RecordFilter, Transfer};
use crate::report::not_read;

/// The state of the option.
#[derive(Debug)]
pub(super) struct RecordPrinter {
    export: RecordExport,
    /// The batches in the packet that is being dissected.
    transfers: Vec<Transfer>,
    /// The error that has ended the output.
    failure: Option<io::Error>,
}

impl RecordPrinter {
    /// Starts an export of the records that pass `filter`, which decodes Avro if there is a folder with schemas.
    pub(super) fn new(filter: RecordFilter, schema_folder: Option<&Path>) -> RecordPrinter {
        RecordPrinter {
            export: RecordExport::new(filter, schema_folder),
            transfers: Vec::new(),
            failure: None,
        }
    }

    /// Processes the PDU that was dissected last.
    pub(super) fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if self.failure.is_some() {
            return;
        }
        // An earlier packet has not matched the filter.
        if self.transfers.last().is_some_and(|last| last.frame != pdu.frame.frame) {
            self.transfers.clear();
        }
        self.transfers
            .extend(self.export.read_pdu(summary, pdu, tape, &analysis.state));
        self.print();
    }

    /// Exports the batches of the current packet, which has this frame number.
    pub(super) fn on_filter_match(&mut self, frame: u32, analysis: &Analysis) {
        for transfer in self.transfers.drain(..) {
            if transfer.frame == frame {
                self.export.add(transfer, &analysis.state);
            }
        }
        self.print();
    }

    /// Prints the records whose outcome is known.
    fn print(&mut self) {
        if self.failure.is_none() {
            self.failure = self.try_print().err();
        }
    }

    fn try_print(&mut self) -> io::Result<()> {
        if !self.export.has_records() {
            return Ok(());
        }
        // SAFETY: the function only flushes a stream of the C library.
        unsafe { sys::kraft_flush_stdout() };
        let mut out = BufWriter::new(io::stdout().lock());
        self.export.write_records(&mut out)?;
        out.flush()
    }

    /// Prints the remaining records, and returns the messages for standard error.
    pub(super) fn finish(mut self, analysis: &Analysis) -> Vec<String> {
        self.export.finish(&analysis.state);
        self.print();
        match self.failure {
            // A reader that has closed the pipe does not want more.
            Some(error) if error.kind() == ErrorKind::BrokenPipe => Vec::new(),
            Some(error) => vec![format!("The records cannot be written: {error}")],
            None => {
                let of_capture = not_read::without_report(analysis, Vec::new());
                let entries = self.export.not_read(of_capture, &analysis.state);
                entries.iter().map(ToString::to_string).collect()
            }
        }
    }
}
