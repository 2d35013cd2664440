//! The options `-z kraft,NAME[,WORD]...[,FILTER]` of tshark, whose output the plugin prints itself: the tables, the report as
//! text, JSON and HTML, and the exports.

use std::cell::Cell;
use std::io::{self, BufWriter, ErrorKind, Write};

use kraft_analysis::AnalysisScope;
use kraft_diagnosis::AnalysisDepth;
use kraft_protocol::bytes::Tape;
use kraft_report::not_read::describe_rows;
use kraft_report::{EVENTS_TAP, HTML_TAP, JSON_TAP, NameMasker, REPORT_TAP, Report, Scope, Style, Tap, TapId};

use super::{objects, tables};
use crate::epan::fields::INTERNAL_ERROR;
use crate::epan::program::command_line::{EXPORTS, Export};
use crate::epan::program::option_arguments::OptionArguments;
use crate::epan::program::{demand, preferences, protocol};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::{AHEAD_OF, end_reading, frame_of, with_plugin};
use crate::epan::wrappers::program::{flush_stdout, is_tshark, warn_in_tshark};
use crate::epan::wrappers::taps::{self, Listener};
use crate::epan::wrappers::{Global, PacketInfo, Turn};

/// The reports and tables that the command line has asked for, and whether each has a filter.
static REPORTS: Global<Vec<(TapId, bool)>> = Global::new();

/// What an option prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Output {
    /// The report or the table with this index among the taps of `kraft_report`.
    Report(usize),
    Export(Export),
}

/// The NAME of each option.
fn outputs() -> impl Iterator<Item = (&'static str, Output)> {
    let reports = [("report", REPORT_TAP), ("json", JSON_TAP), ("html", HTML_TAP)];
    let reports = Report::table_names().zip(0..).chain(reports);
    let exports = EXPORTS.map(|(name, export)| (name, Output::Export(export)));
    reports.map(|(name, tap)| (name, Output::Report(tap))).chain(exports)
}

pub(super) fn register() {
    for (name, output) in outputs() {
        let is_given = Cell::new(false);
        let option = PrintedOption { name, output, is_given };
        taps::register_option(&format!("{PREFIX}{name}"), move |turn, text| option.start(turn, text));
    }
}

pub(crate) fn on_shutdown(turn: &Turn) {
    REPORTS.take(turn);
}

/// What comes before the NAME.
const PREFIX: &str = "kraft,";

/// Whether a report may be needed. In a single pass, only an option can ask for one. Later passes always need the report, to
/// mark the packets that are its evidence.
#[inline]
pub(crate) fn may_ask_for_report(turn: &Turn) -> bool {
    !REPORTS.get(turn).is_empty() || demand::has_later_passes()
}

/// The taps of those options. Returns `None` unless they all count every frame.
pub(crate) fn unfiltered_reports(turn: &Turn) -> Option<Vec<TapId>> {
    REPORTS
        .get(turn)
        .iter()
        .map(|&(tap, has_filter)| (!has_filter).then_some(tap))
        .collect()
}

/// Sets the depth of the analysis for the open file, before its first frame.
pub(crate) fn set_depth(turn: &Turn) {
    let (analyzes, may_ask_for_report) = (preferences::analyzes(), may_ask_for_report(turn));
    with_plugin(turn, |plugin| {
        let depth = match (analyzes, may_ask_for_report) {
            (true, true) => AnalysisDepth::Report,
            (true, false) => AnalysisDepth::MessageRules,
            // An export needs the state: the fetch offset decides which records a consumer has received.
            (false, _) if objects::is_exported_by_tshark() || plugin.exports.is_running() => AnalysisDepth::State,
            (false, _) => AnalysisDepth::Decoding,
        };
        plugin.analysis.set_scope(AnalysisScope {
            depth,
            skips_latency: !analyzes,
            skips_group_histories: !may_ask_for_report,
            skips_idle: false,
            traces_records: if is_tshark() {
                plugin.exports.records.is_some() && plugin.exports.has_second_pass
            } else {
                analyzes
            },
        });
    });
}

struct PrintedOption {
    name: &'static str,
    output: Output,
    is_given: Cell<bool>,
}

impl PrintedOption {
    fn start(&self, turn: &Turn, argument: &[u8]) -> Result<(), String> {
        let name = self.name;
        if self.is_given.replace(true) {
            return Err(format!(
                "-z {PREFIX}{name} can be given only once. Run tshark once for each filter."
            ));
        }
        let result = match str::from_utf8(&argument[PREFIX.len() + name.len()..]) {
            Ok(text) => self.start_with(turn, text),
            Err(_) => Err("The arguments are not UTF-8".to_owned()),
        };
        result.map_err(|message| about_option(name, &message))
    }

    /// `text` follows the name of the option.
    fn start_with(&self, turn: &Turn, text: &str) -> Result<(), String> {
        let arguments = parse(text, self.output)?;
        let filter = Some(&text[arguments.filter.clone()]).filter(|filter| !filter.is_empty());
        let (name, tap_name) = (self.name, tables::TAP.get().name);
        match self.output {
            Output::Export(export) => {
                let result = with_plugin(turn, |plugin| {
                    plugin.exports.has_second_pass = demand::has_second_pass();
                    plugin.exports.start(export, arguments, plugin.paint.decoder.path())
                });
                result.ok_or(INTERNAL_ERROR.summary)??;
                taps::listen(turn, tap_name, ExportPrinter { name, export }, filter)?;
            }
            Output::Report(tap) => {
                taps::listen(turn, tap_name, ReportPrinter { name, tap, arguments }, filter)?;
                REPORTS.get(turn).push((TapId::whole(tap), filter.is_some()));
            }
        }
        set_depth(turn);
        // The report says how long the capture is, also if there is no Kafka in it.
        protocol::enable_postdissector();
        Ok(())
    }
}

fn parse(text: &str, output: Output) -> Result<OptionArguments, String> {
    let export = match output {
        Output::Export(export) => Some(export),
        Output::Report(_) => None,
    };
    let arguments = OptionArguments::parse(text, export)?;
    // `json` is a valid display filter, which would hide all of Kafka.
    match outputs().find(|(name, _)| *name == &text[arguments.filter.clone()]) {
        Some((name, _)) => Err(format!("{name} is an option of its own. Use -z {PREFIX}{name}")),
        None => Ok(arguments),
    }
}

fn about_option(name: &str, message: &str) -> String {
    format!("-z {PREFIX}{name}: {message}")
}

struct ExportPrinter {
    name: &'static str,
    export: Export,
}

impl Listener for ExportPrinter {
    fn on_packet(&self, turn: &mut Turn, packet: PacketInfo) -> bool {
        if self.export == Export::Records {
            let frame = frame_of(turn, packet);
            with_plugin(turn, |plugin| plugin.exports.on_filter_match(frame, &plugin.analysis));
        }
        true
    }

    /// Prints the rest, and reports what could not be read.
    fn on_draw(&self, turn: &mut Turn) {
        let messages = with_plugin(turn, |plugin| plugin.exports.finish(self.export, &plugin.analysis));
        for message in messages.unwrap_or_else(|| vec![INTERNAL_ERROR.summary.to_owned()]) {
            warn_in_tshark(&about_option(self.name, &message));
        }
    }
}

struct ReportPrinter {
    name: &'static str,
    tap: usize,
    arguments: OptionArguments,
}

impl Listener for ReportPrinter {
    fn on_packet(&self, turn: &mut Turn, packet: PacketInfo) -> bool {
        // If the analysis has read ahead of this frame, it has counted it, too.
        if AHEAD_OF.get(turn).is_some() {
            return true;
        }
        let (tap, frame) = (TapId::whole(self.tap), frame_of(turn, packet));
        with_plugin(turn, |plugin| plugin.taps.on_filter_match(tap, frame, &plugin.analysis));
        true
    }

    /// Prints the report, or else says why it cannot.
    fn on_draw(&self, turn: &mut Turn) {
        flush_stdout();
        end_reading(turn);
        let message = match with_plugin(turn, |plugin| self.print(&self.take_report(plugin)?)) {
            Some(Ok(())) => return,
            // A reader that has closed the pipe does not want more.
            Some(Err(error)) if error.kind() == ErrorKind::BrokenPipe => return,
            Some(Err(error)) if error.kind() == ErrorKind::InvalidInput => error.to_string(),
            Some(Err(error)) => format!("The report could not be printed: {error}"),
            None => INTERNAL_ERROR.summary.to_owned(),
        };
        warn_in_tshark(&about_option(self.name, &message));
    }
}

impl ReportPrinter {
    /// Closes the tap, and returns its report.
    fn take_report(&self, plugin: &mut Plugin) -> io::Result<Report> {
        if let Some(entry) = describe_rows(plugin.analysis.state()) {
            return Err(io::Error::new(ErrorKind::InvalidInput, entry.to_string()));
        }
        // Free the tape of the last message, so that the report can reuse its memory.
        plugin.tape = Tape::new();
        let scope = if plugin.analysis.engine().depth.diagnoses() {
            Scope::new(&self.arguments.narrowing, plugin.analysis.state())?
        } else {
            // Without the analysis, no name would match.
            Scope::default()
        };
        let mut tap = plugin
            .taps
            .close(TapId::whole(self.tap))
            .unwrap_or_else(|| Tap::new(self.tap));
        // A read filter drops frames before any tap sees them.
        tap.set_unfiltered(self.arguments.filter.is_empty() && !plugin.frames.has_drops());
        let evidence = (self.tap >= REPORT_TAP).then_some(&mut plugin.evidence);
        let mut report = tap.report_on(&scope, &plugin.analysis, evidence);
        if self.arguments.is_masked {
            NameMasker::default().mask_report(&mut report);
        }
        Ok(report)
    }

    fn print(&self, report: &Report) -> io::Result<()> {
        let mut out = BufWriter::new(io::stdout().lock());
        let style = Style::of_stdout();
        match (self.tap, self.arguments.is_verbose) {
            (REPORT_TAP, true) => report.write_verbose_text(style, &mut out)?,
            (REPORT_TAP, false) => report.write_text(style, &mut out)?,
            (..=EVENTS_TAP, true) => report.write_verbose_tables(&[self.name], style, &mut out)?,
            (..=EVENTS_TAP, false) => report.write_tables(&[self.name], style, &mut out)?,
            (HTML_TAP, _) => report.write_html(&mut out)?,
            _ => report.write_json(&mut out)?,
        }
        out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_another_option_is_no_display_filter() {
        let report = Output::Report(REPORT_TAP);
        assert_eq!(
            parse(",mask,json", report).unwrap_err(),
            "json is an option of its own. Use -z kraft,json"
        );
        assert_eq!(parse(",mask,json.key", report).unwrap().filter, 6..14);
    }

    #[test]
    fn a_table_has_the_name_of_its_option() {
        for (name, output) in outputs() {
            if let Output::Report(tap @ ..=EVENTS_TAP) = output {
                assert_eq!(Tap::new(tap).name(), name);
            }
        }
    }
}
