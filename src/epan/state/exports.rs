//! The options `-z kraft,records`, `kraft,messages` and `kraft,baseline`, which print the lines of these subcommands of
//! `kraftshark`.
//!
//! Only the records take a display filter. While a packet is dissected, the batches of its PDUs are stored. They are exported
//! if the packet then matches. A Produce response need not match.

use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_export::{
    BaselineBuilder, BaselineOptions, MessageExport, RecordExport, RecordFilter, RecordOptions, TransactionLog,
    Transfer,
};
use kraft_protocol::bytes::Tape;
use kraft_report::{NotRead, ResetLoss, not_read};
use kraft_state::{OutcomeTrace, State};

use crate::epan::program::command_line::Export;
use crate::epan::program::option_arguments::OptionArguments;
use crate::epan::wrappers::program::flush_stdout;

/// Whether `-z kraft,messages` prints records. The decoder asks for that while the plugin's state is borrowed.
static PRINTS_ALL_RECORDS: AtomicBool = AtomicBool::new(false);

/// Whether all records have to be decoded for an export.
pub(crate) fn needs_all_records() -> bool {
    PRINTS_ALL_RECORDS.load(Ordering::Relaxed)
}

/// The exports that tshark's options ask for.
#[derive(Default)]
pub(crate) struct Exports {
    pub(crate) records: Option<RecordPrinter>,
    messages: Option<MessageExport<BufWriter<io::Stdout>>>,
    baseline: Option<BaselineBuilder>,
    /// Whether an export has `topic=NAME`.
    pub(crate) selects_topic_by_name: bool,
    /// Whether tshark makes a second pass, which knows the names of all topic ids and the outcomes of transactions and records.
    pub(crate) has_second_pass: bool,
}

impl Exports {
    /// Starts an export, and takes its arguments.
    ///
    /// # Errors
    /// If there is a display filter, and the export takes none, or if the schemas for records cannot be used.
    pub(crate) fn start(
        &mut self,
        kind: Export,
        arguments: OptionArguments,
        schemas: Option<&Path>,
    ) -> Result<(), String> {
        let mut filter = RecordFilter {
            groups: arguments.narrowing.groups,
            direction: arguments.direction,
            ..RecordFilter::default()
        };
        for client in arguments.narrowing.clients {
            filter.clients.add(client);
        }
        for topic in arguments.narrowing.topics {
            filter.topics.add(topic);
        }
        self.selects_topic_by_name |= filter.topics.has_names();

        match kind {
            Export::Records => {
                let options = RecordOptions {
                    schemas: schemas.map(Path::to_owned),
                    ..RecordOptions::default()
                };
                let export = RecordExport::new(filter, &options).map_err(|error| error.to_string())?;
                self.records = Some(RecordPrinter::new(export));
                return Ok(());
            }
            Export::Messages => {
                let export = MessageExport::new(arguments.apis, filter, BufWriter::new(io::stdout()));
                PRINTS_ALL_RECORDS.store(export.needs_records(), Ordering::Relaxed);
                self.messages = Some(export);
            }
            Export::Baseline => {
                let options = BaselineOptions {
                    clients: filter.clients,
                    has_api_versions: arguments.has_api_versions,
                };
                self.baseline = Some(BaselineBuilder::new(options));
            }
        }
        if !arguments.filter.is_empty() {
            return Err("This option takes no display filter".to_owned());
        }
        Ok(())
    }

    /// Whether any export has started, and is not finished.
    pub(crate) const fn is_running(&self) -> bool {
        self.records.is_some() || self.messages.is_some() || self.baseline.is_some()
    }

    /// Processes the PDU that was dissected last.
    pub(crate) fn on_pdu(
        &mut self,
        dissection: &Dissection,
        pdu: &Pdu,
        is_first_pass: bool,
        tape: &Tape,
        analysis: &Analysis,
    ) {
        if let Some(printer) = &mut self.records {
            if is_first_pass && self.has_second_pass {
                printer.transactions.on_pdu(dissection, pdu, tape, analysis.state());
            }
            if !is_first_pass && printer.outcomes.is_none() {
                printer.outcomes = analysis.state().final_outcomes();
            }
            printer.on_pdu(dissection, pdu, tape, analysis);
        }
        let is_last_pass = !is_first_pass || !self.has_second_pass;
        if let (Some(export), true) = (&mut self.messages, is_last_pass) {
            flush_stdout();
            export.on_pdu(dissection, pdu, tape, analysis);
            export.flush();
        }
        if let (Some(builder), true) = (&mut self.baseline, is_first_pass) {
            builder.on_pdu(dissection, pdu, tape, analysis);
        }
    }

    /// Prints what was held back, and forgets all that refers to the `state` of the session that ends. Returns `None`
    /// if no export is running.
    pub(crate) fn for_next_session(mut self, state: &State) -> Option<Exports> {
        if let Some(printer) = &mut self.records {
            printer.end_session(state);
        }
        if let Some(export) = &mut self.messages {
            flush_stdout();
            export.end_session(state);
        }
        if let Some(builder) = &mut self.baseline {
            *builder = BaselineBuilder::new(std::mem::take(&mut builder.options));
        }
        if self.is_running() { Some(self) } else { None }
    }

    /// Prints the rest of an export, and returns the messages for standard error.
    pub(crate) fn finish(&mut self, kind: Export, analysis: &Analysis) -> Vec<String> {
        flush_stdout();
        let state = analysis.state();
        let loss = if kind == Export::Baseline {
            ResetLoss::EarlierFrames
        } else {
            ResetLoss::Context
        };
        let resets = not_read::describe_session_resets(loss, state);
        let of_capture = not_read::without_report(analysis, Vec::from_iter(resets));
        let result = match kind {
            Export::Records => self.records.take().map(|printer| printer.finish(of_capture, state)),
            Export::Messages => self.messages.take().map(|mut export| {
                export.finish(state)?;
                export.not_read(of_capture, state)
            }),
            Export::Baseline => self.baseline.take().map(|builder| {
                let baseline = builder.finish(of_capture, state)?;
                write!(io::stdout(), "{baseline}")?;
                Ok(baseline.not_read)
            }),
        };
        match result {
            Some(Ok(not_read)) => not_read.iter().map(ToString::to_string).collect(),
            // A reader that has closed the pipe does not want more.
            Some(Err(error)) if error.kind() == ErrorKind::BrokenPipe => Vec::new(),
            // A selected client or topic is not in the capture.
            Some(Err(error)) if error.kind() == ErrorKind::InvalidInput => vec![error.to_string()],
            Some(Err(error)) => vec![format!("The output cannot be written: {error}")],
            // The export is no longer running, for example because it was lost in a panic.
            None => vec!["The output may be incomplete. Use kraftshark".to_owned()],
        }
    }
}

/// The state of `-z kraft,records`.
#[derive(Debug)]
pub(crate) struct RecordPrinter {
    export: RecordExport,
    /// The batches in the packet that is being dissected.
    transfers: Vec<Transfer>,
    /// The transactions that the first of two passes has found.
    transactions: TransactionLog,
    /// The final outcomes of records; `None` until the second pass.
    outcomes: Option<OutcomeTrace>,
    /// The error that has ended the output.
    failure: Option<io::Error>,
}

impl RecordPrinter {
    fn new(export: RecordExport) -> RecordPrinter {
        RecordPrinter {
            export,
            transfers: Vec::new(),
            transactions: TransactionLog::default(),
            outcomes: None,
            failure: None,
        }
    }

    /// Processes the PDU that was dissected last.
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if self.failure.is_some() {
            return;
        }
        // An earlier packet has not matched the filter.
        if self.transfers.last().is_some_and(|last| last.frame != pdu.frame.frame) {
            self.transfers.clear();
        }
        self.transfers
            .extend(self.export.read_pdu(dissection, pdu, tape, analysis.state()));
        self.print(analysis.state());
    }

    /// Exports the batches of the current packet, which has this frame number.
    pub(crate) fn on_filter_match(&mut self, frame: u32, analysis: &Analysis) {
        for mut transfer in self.transfers.drain(..) {
            if transfer.frame == frame {
                transfer.resolve_transaction(|write| self.transactions.outcome_of(write));
                transfer.resolve_outcomes(|_| self.outcomes.as_ref());
                self.export.add(transfer, analysis.state());
            }
        }
        self.print(analysis.state());
    }

    /// Prints the records whose outcome is known.
    fn print(&mut self, state: &State) {
        if self.failure.is_none() {
            self.failure = self.try_print(state).err();
        }
    }

    fn try_print(&mut self, state: &State) -> io::Result<()> {
        if !self.export.has_records() {
            return Ok(());
        }
        flush_stdout();
        let mut out = BufWriter::new(io::stdout().lock());
        self.export.write_records(true, state, &mut out)?;
        out.flush()
    }

    /// Prints the records that still wait for a response, which the next session could not match.
    fn end_session(&mut self, state: &State) {
        self.transfers.clear();
        self.export.finish(state);
        self.print(state);
        self.export.restart();
    }

    /// Prints the remaining records, and returns `of_capture` together with what the export itself could not read.
    fn finish(mut self, of_capture: Vec<NotRead>, state: &State) -> io::Result<Vec<NotRead>> {
        self.export.finish(state);
        self.print(state);
        if let Some(error) = self.failure {
            return Err(error);
        }
        self.export.filter.clients.require_known(state)?;
        let not_read = self.export.not_read(of_capture, state);
        self.export.filter.topics.require_known(&not_read, state)?;
        Ok(not_read)
    }
}
