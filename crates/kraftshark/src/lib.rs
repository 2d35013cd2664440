//! The command `kraftshark`, which prints the report or an export of captures, extracts connections from them, and
//! decodes, encodes and explains single messages.
//!
//! This crate owns the arguments, the exit statuses, progress and signals. It uses only what the library `kraft` exports, too.
//! The executable is `src/bin/kraftshark.rs` of the root package, which calls [`main`].

#![forbid(unsafe_code)]

mod arguments;
#[cfg(target_os = "linux")]
mod capture;
#[cfg(test)]
mod completions;
mod decode;
mod encode;
mod exit_status;
mod explain;
mod export;
mod extract;
mod files;
mod messages;
mod paste;
mod pipe;
mod private_file;
mod progress;
mod progress_bar;
mod records;
mod report;
mod typos;

use std::collections::BTreeSet;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use kraft_report::{NotReadReason, Report, RuleName, Style};

use crate::arguments::{Action, CaptureArguments, CheckLevel, CommandLine, ReportArguments};
use crate::exit_status::{EXIT_FAILURE, EXIT_INCOMPLETE, EXIT_PROBLEMS};
use crate::files::is_pipe;
use crate::messages::print_message;

/// Runs the command with the arguments of this process, and returns its exit status. Errors go to standard error.
pub fn main() -> ExitCode {
    let words = std::env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned());
    let result = match typos::advice(&Vec::from_iter(words)) {
        Some(advice) => Err(io::Error::other(advice)),
        None => run(CommandLine::parse().into_action()),
    };
    match result {
        Ok(status) => status,
        Err(error) => {
            print_message(error);
            ExitCode::from(EXIT_FAILURE)
        }
    }
}

fn run(action: Action) -> io::Result<ExitCode> {
    match action {
        Action::Report(arguments) => {
            // The process ends now, which frees a large report faster.
            let report = ManuallyDrop::new(report::build(&arguments)?);
            print_and_check(&report, &arguments)
        }
        Action::Records(arguments) => records::run(&arguments),
        Action::Messages(arguments) => export::run_messages(&arguments),
        Action::Baseline(arguments) => export::run_baseline(&arguments),
        Action::Extract(arguments) => extract::run(&arguments),
        Action::Capture(arguments) => run_capture(arguments),
        Action::Decode(arguments) => decode::run(&arguments),
        Action::Encode(arguments) => encode::run(&arguments),
        Action::Explain(arguments) => explain::run(&arguments),
    }
}

/// Prints a report, and returns the exit status for it.
fn print_and_check(report: &Report, arguments: &ReportArguments) -> io::Result<ExitCode> {
    if let Err(error) = print_report(report, arguments) {
        // A reader that closes the pipe, such as `head`, has all that it wants.
        if error.kind() != ErrorKind::BrokenPipe {
            return Err(io::Error::other(format!("The report cannot be written: {error}")));
        }
    }

    Ok(match arguments.options.check {
        Some(level) => check(report, level, &arguments.options.allow),
        None if report.log_position.is_some() && !report.not_read.is_empty() => ExitCode::from(EXIT_INCOMPLETE),
        None => ExitCode::SUCCESS,
    })
}

/// The exit status for `--check`. Entries with an `allowed` rule or symptom do not count.
fn check(report: &Report, level: CheckLevel, allowed: &[RuleName]) -> ExitCode {
    let warnings = match level {
        CheckLevel::Problems => &[],
        CheckLevel::Strict => &report.warnings[..],
    };
    let mut failing_rules = BTreeSet::new();
    for entry in report.problems.iter().chain(warnings) {
        if !allowed.contains(&entry.rule) && !allowed.contains(&entry.symptom) {
            failing_rules.insert(entry.rule.as_str());
        }
    }
    if !failing_rules.is_empty() {
        if !allowed.is_empty() {
            print_message(format_args!(
                "Not allowed: {}",
                Vec::from_iter(failing_rules).join(", ")
            ));
        }
        ExitCode::from(EXIT_PROBLEMS)
    } else if !report.not_read.is_empty() || (report.capture.messages == 0 && report.problems.is_empty()) {
        ExitCode::from(EXIT_INCOMPLETE)
    } else {
        ExitCode::SUCCESS
    }
}

/// Captures the traffic of the user's program, and prints the report of that capture.
#[cfg(target_os = "linux")]
fn run_capture(arguments: CaptureArguments) -> io::Result<ExitCode> {
    let outcome = capture::run(&arguments)?;
    let arguments = ReportArguments {
        files: vec![arguments.file],
        options: arguments.options,
        follow: false,
        threads: arguments::ThreadOption::default(),
        times: arguments::TimeOptions::default(),
        auxiliary: arguments::AuxiliaryFiles {
            topic_names: Vec::new(),
            keys: Vec::from_iter(outcome.separate_keys),
        },
    };
    let mut report = report::build(&arguments)?;
    if outcome.has_no_keys && capture::may_need_keys(&report) {
        print_message(capture::NO_KEYS);
    }
    if let Some(entry) = outcome.early_end {
        report.add_not_read(entry);
    }

    let status = print_and_check(&report, &arguments)?;
    if outcome.has_program_failed && arguments.options.check.is_some() {
        return Ok(ExitCode::from(exit_status::EXIT_PROGRAM_FAILED));
    }
    Ok(status)
}

#[cfg(not(target_os = "linux"))]
fn run_capture(_: CaptureArguments) -> io::Result<ExitCode> {
    Err(io::Error::other(
        "kraftshark capture works only on Linux. Capture with Wireshark, and log the keys as described in docs/tls.md",
    ))
}

fn print_report(report: &Report, arguments: &ReportArguments) -> io::Result<()> {
    let options = &arguments.options;
    let mut out = BufWriter::with_capacity(export::OUTPUT_BUFFER_SIZE, io::stdout().lock());
    if options.json && !options.table.is_empty() {
        report.write_tables_as_json(&options.table, &mut out)?;
    } else if options.json {
        report.write_json(&mut out)?;
    } else if options.html {
        let files = arguments.files.iter().map(PathBuf::as_path);
        let files: Vec<&Path> = files.filter(|file| !is_pipe(file)).collect();
        report.write_html_with_files(&files, &mut out)?;
    } else if !options.table.is_empty() {
        if options.verbose {
            report.write_verbose_tables(&options.table, Style::of_stdout(), &mut out)?;
        } else {
            report.write_tables(&options.table, Style::of_stdout(), &mut out)?;
        }
        // A script that filters the rows would not notice that a topic is missing, so warn on standard error, too.
        for entry in &report.not_read {
            let hides_rows = entry.reason == NotReadReason::UnnamedTopics || report.log_position.is_some();
            if hides_rows && !io::stdout().is_terminal() {
                print_message(entry);
            }
        }
    } else if options.verbose {
        report.write_verbose_text(Style::of_stdout(), &mut out)?;
    } else if options.quiet {
        report.write_verdict(Style::of_stdout(), &mut out)?;
    } else {
        report.write_text(Style::of_stdout(), &mut out)?;
    }
    out.flush()
}
