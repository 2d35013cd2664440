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
};
use kraft_protocol::bytes::Tape;
use kraft_report::{ResetLoss, not_read};
use kraft_state::State;

use super::record_printer::{Destination, RecordPrinter};
use crate::epan::program::command_line::Export;
use crate::epan::program::option_arguments::OptionArguments;
use crate::epan::wrappers::program::flush_stdout;

/// Whether `-z kraft,messages` prints records. The decoder asks for that while the plugin's state is borrowed.
static PRINTS_ALL_RECORDS: AtomicBool = AtomicBool::new(false);

/// Whether all records have to be decoded for an export.
pub(crate) fn needs_all_records() -> bool {
    PRINTS_ALL_RECORDS.load(Ordering::Relaxed)
}

/// The exports that tshark's options ask for, or *Kafka > Records*.
#[derive(Default)]
pub(crate) struct Exports {
    pub(crate) records: Option<RecordPrinter>,
    /// The transactions that the first pass has found, if a later one may export records.
    pub(super) transactions: TransactionLog,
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
                self.records = Some(RecordPrinter::new(export, Destination::Stdout));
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

    /// Forgets the batches of the last packet, which has not matched the filter or was only dissected to be shown.
    #[inline]
    pub(crate) fn begin_packet(&mut self) {
        if let Some(printer) = &mut self.records {
            printer.begin_packet();
        }
    }

    /// Exports the records of the current packet, which has this frame number.
    pub(crate) fn on_filter_match(&mut self, frame: u32, analysis: &Analysis) {
        if let Some(printer) = &mut self.records {
            printer.on_filter_match(frame, &self.transactions, analysis.state());
        }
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
            printer.on_pdu(dissection, pdu, is_first_pass, tape, analysis.state());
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
        // The frames of a window's export are gone.
        self.records.take_if(|printer| printer.is_for_window());
        self.transactions = TransactionLog::default();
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
