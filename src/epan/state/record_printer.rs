//! Writes the records of the packets that match a filter: for `-z kraft,records`, and for *Kafka > Records*.

use std::fs::File;
use std::io::{self, BufWriter, Write};

use kraft_analysis::{Dissection, Pdu};
use kraft_export::{RecordExport, TransactionLog, Transfer};
use kraft_protocol::bytes::Tape;
use kraft_report::NotRead;
use kraft_state::{OutcomeTrace, State};

use crate::epan::wrappers::program::flush_stdout;

/// Where the records go.
#[derive(Debug)]
pub(crate) enum Destination {
    Stdout,
    /// The file for another window. It ends with a frame, because a live capture goes on while it is written.
    Window {
        file: BufWriter<File>,
        last_frame: u32,
    },
}

#[derive(Debug)]
pub(crate) struct RecordPrinter {
    export: RecordExport,
    destination: Destination,
    /// The batches in the packet that is being dissected.
    transfers: Vec<Transfer>,
    /// The final outcomes of records; `None` in the first pass.
    outcomes: Option<OutcomeTrace>,
    /// The error that has ended the output.
    failure: Option<io::Error>,
}

impl RecordPrinter {
    pub(crate) const fn new(export: RecordExport, destination: Destination) -> RecordPrinter {
        RecordPrinter {
            export,
            destination,
            transfers: Vec::new(),
            outcomes: None,
            failure: None,
        }
    }

    pub(super) const fn is_for_window(&self) -> bool {
        matches!(self.destination, Destination::Window { .. })
    }

    pub(super) fn begin_packet(&mut self) {
        self.transfers.clear();
    }

    /// Processes the PDU that was dissected last.
    pub(super) fn on_pdu(
        &mut self,
        dissection: &Dissection,
        pdu: &Pdu,
        is_first_pass: bool,
        tape: &Tape,
        state: &State,
    ) {
        let is_too_new =
            matches!(self.destination, Destination::Window { last_frame, .. } if pdu.frame.frame > last_frame);
        if self.failure.is_some() || is_too_new {
            return;
        }
        if !is_first_pass && self.outcomes.is_none() {
            self.outcomes = state.final_outcomes();
        }
        self.transfers
            .extend(self.export.read_pdu(dissection, pdu, tape, state));
        self.print(state);
    }

    /// Exports the batches of the current packet, which has this frame number.
    pub(super) fn on_filter_match(&mut self, frame: u32, transactions: &TransactionLog, state: &State) {
        for mut transfer in self.transfers.drain(..) {
            if transfer.frame == frame {
                transfer.resolve_transaction(|write| transactions.outcome_of(write));
                transfer.resolve_outcomes(|_| self.outcomes.as_ref());
                self.export.add(transfer, state);
            }
        }
        self.print(state);
    }

    /// Prints the records whose outcome is known.
    fn print(&mut self, state: &State) {
        if self.failure.is_none() && self.export.has_records() {
            self.failure = self.write_records(state).err();
        }
    }

    fn write_records(&mut self, state: &State) -> io::Result<()> {
        if let Destination::Window { file, .. } = &mut self.destination {
            return self.export.write_records(true, state, file).map(drop);
        }
        flush_stdout();
        let mut out = BufWriter::new(io::stdout().lock());
        self.export.write_records(true, state, &mut out)?;
        out.flush()
    }

    /// Prints the records that still wait for a response, which the next session could not match.
    pub(super) fn end_session(&mut self, state: &State) {
        self.transfers.clear();
        self.export.finish(state);
        self.print(state);
        self.export.restart();
    }

    /// Prints the remaining records, and returns `of_capture` together with what the export itself could not read.
    pub(crate) fn finish(mut self, of_capture: Vec<NotRead>, state: &State) -> io::Result<Vec<NotRead>> {
        if let Some(error) = self.failure {
            return Err(error);
        }
        self.export.finish(state);
        self.write_records(state)?;
        if let Destination::Window { file, .. } = &mut self.destination {
            file.flush()?;
        }
        self.export.filter.clients.require_known(state)?;
        let not_read = self.export.not_read(of_capture, state);
        self.export.filter.topics.require_known(&not_read, state)?;
        Ok(not_read)
    }
}
