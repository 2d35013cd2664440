//! `kraftshark capture`: captures while the user's program runs, and adds the program's TLS keys to the capture.
//!
//! Packets and keys are written to their files as they arrive, so both survive a later failure, even if this process
//! is killed.

mod dumpcap;
mod key_log;
mod program;
mod system;

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use kraft_report::not_read::describe_once;
use kraft_report::{NotRead, NotReadReason, Report};
use nix::sys::signal::Signal;

use self::dumpcap::Dumpcap;
use self::key_log::ProgramKeyLog;
use self::program::Interrupts;
use self::system::{create_private, remove};
use crate::arguments::CaptureArguments;
use crate::messages::print_message;

/// The message for a capture without keys. It has the remedy for each runtime, because a script may start any of them.
pub(crate) const NO_KEYS: &str = "The program logged no TLS keys. If it used TLS: Java needs --java-agent, kafka-python needs an \
    ssl_context, and Go and librdkafka (kcat, confluent-kafka) need a recipe from docs/tls.md";

/// The result of a capture, apart from its file.
pub(crate) struct Outcome {
    /// Whether the program has logged no TLS key.
    pub has_no_keys: bool,
    /// The path of the key log, if the keys could not be added to the file.
    pub separate_keys: Option<PathBuf>,
    /// The entry for the report, if dumpcap has ended before the program.
    pub early_end: Option<NotRead>,
    /// Whether the program has failed, has died of a signal, or was left running.
    pub has_program_failed: bool,
}

/// Runs the program and captures its traffic.
///
/// # Errors
/// If dumpcap or the program cannot be started, or the files cannot be created.
pub(crate) fn run(arguments: &CaptureArguments) -> io::Result<Outcome> {
    let file = &arguments.file;
    let name = file.display();
    let keys = ProgramKeyLog::new()?;
    let redirects_stdout = arguments.options.reserves_stdout() || arguments.options.mask;
    let mut command = program::command(&arguments.program, redirects_stdout);
    command.envs(keys.environment(arguments.java_agent.as_deref())?);

    // Create the files only once dumpcap works, so that the user can fix a mistake and repeat the same command.
    let dumpcap = Dumpcap::start(&arguments.capture_filter)?;
    let capture = create_private(file)?;
    create_private(keys.path()).inspect_err(|_| remove(file))?;

    let mut interrupts = Interrupts::catch()?;
    print_message(format_args!(
        "Capturing to {name} until the program exits. Ctrl+C stops the program"
    ));
    let (status, saved) = dumpcap.save_during(capture, || interrupts.run(&mut command));

    let early_end = saved.err().map(|error| describe_early_end(&error));
    if let Some(entry) = &early_end {
        print_message(entry);
    }
    if let Ok(Some(status)) = status {
        print_failure(status);
    }
    let injected = keys.inject(file);
    let separate_keys = match &injected {
        Ok(_) => {
            remove(keys.path());
            None
        }
        Err(error) => Some(keep_keys(file, &keys, error)),
    };
    print_message(format_args!(
        "Keep {name} secret: it contains passwords and records, also from other connections of this machine"
    ));

    interrupts.release()?;
    Ok(Outcome {
        has_no_keys: matches!(injected, Ok(0)),
        separate_keys,
        early_end,
        has_program_failed: !status?.is_some_and(|status| status.success()),
    })
}

fn describe_early_end(error: &io::Error) -> NotRead {
    describe_once(
        NotReadReason::PacketsMissing,
        &format!("The capture lacks the end of the run: {error}"),
        "Check the network interfaces and the free disk space, and capture again",
    )
}

/// Says how the program has ended, unless it has succeeded.
fn print_failure(status: ExitStatus) {
    if let Some(code @ 1..) = status.code() {
        print_message(format_args!("The program exited with status {code}"));
    } else if let Some(number) = status.signal() {
        match Signal::try_from(number) {
            Ok(signal) => print_message(format_args!("The program was ended by {signal}")),
            Err(_) => print_message(format_args!("The program was ended by signal {number}")),
        }
    }
}

/// Keeps the key log whose keys could not be added to the capture, says so, and returns its path.
fn keep_keys(file: &Path, keys: &ProgramKeyLog, error: &io::Error) -> PathBuf {
    let path = keys.move_beside(file).unwrap_or_else(|_| keys.path().to_owned());
    let keys_name = path.display();
    let name = file.display();
    print_message(format_args!("The keys are not in {name}, because {error}"));
    print_message(format_args!(
        "They remain in {keys_name}. To read the capture again: kraftshark --keys {keys_name} {name}"
    ));
    path
}

/// Whether TLS may hide Kafka traffic from a report. On an unknown port, such traffic is not recognized at all.
pub(crate) fn may_need_keys(report: &Report) -> bool {
    let has_found_nothing = report.capture.messages == 0 && report.problems.is_empty();
    has_found_nothing
        || report
            .not_read
            .iter()
            .any(|entry| entry.reason == NotReadReason::Encrypted)
}
