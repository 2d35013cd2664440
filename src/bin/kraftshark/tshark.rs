//! Gets the report or an export of an encrypted capture from tshark, because this command cannot decrypt TLS itself.
//!
//! Two reports cannot be merged, so one of them is printed. That of tshark is only taken if it loses nothing. An export
//! comes from the same source as the report.

use std::ffi::OsString;
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;

use kraft::{Narrowing, NotRead, NotReadReason, Report, Verdict};

use crate::arguments::ReportArguments;

/// The paths to try for tshark. The installers for Windows and macOS do not add it to `PATH`.
const TSHARK_PATHS: &[&str] = &[
    "tshark",
    #[cfg(windows)]
    r"C:\Program Files\Wireshark\tshark.exe",
    #[cfg(target_os = "macos")]
    "/Applications/Wireshark.app/Contents/MacOS/tshark",
];

const NOT_INSTALLED: &str = "Decryption needs tshark. Install it with the plugin, as described in docs/install.md";
/// The remedy if a capture with keys comes from a pipe.
pub const NEEDS_FILE: &str = "Decryption needs tshark, which needs a file. Save the capture, and read that";
/// The remedy if one of several captures has keys.
pub const NEEDS_ONE_FILE: &str =
    "Decryption needs tshark, which reads one file. Merge them: mergecap -w all.pcapng FILE...";
const WRONG_SECRETS: &str =
    "The secrets do not match. They must be from the same run, and the capture must contain the handshakes";
const OTHER_MESSAGES: &str = "tshark reads more messages, but does not report any as decrypted. Install the plugin of this \
                              version, or see its report: tshark -q -r FILE -z kraft,report";
const NO_KAFKA_INSIDE: &str = "With the given secrets, tshark has found no Kafka messages in the encrypted traffic";

/// A report, and its source.
pub struct ChosenReport {
    pub report: Report,
    /// The options with which tshark has made it; `None` if this command has.
    pub tshark_options: Option<Vec<OsString>>,
    /// The entries under *Not read* that this command has added to the report of tshark.
    pub own_entries: Vec<NotRead>,
}

impl ChosenReport {
    /// A report of this command.
    pub fn own(report: Report) -> ChosenReport {
        ChosenReport {
            report,
            tshark_options: None,
            own_entries: Vec::new(),
        }
    }
}

/// Returns the report of the decrypted capture. If tshark cannot provide one, or if it misses something that this command
/// has read, returns `undecrypted` with the reason. `detected_ports` are those on which this command has found Kafka.
pub fn decrypt(undecrypted: Report, detected_ports: &[u16], arguments: &ReportArguments) -> ChosenReport {
    let result = match &arguments.files[..] {
        [file] if file.is_file() => most_complete_report(file, &undecrypted, detected_ports, arguments),
        [_] => Err(NEEDS_FILE.to_owned()),
        _ => Err(NEEDS_ONE_FILE.to_owned()),
    };
    let (decrypted, options) = match result {
        Ok(report_and_options) => report_and_options,
        Err(remedy) => return ChosenReport::own(explain_failure(undecrypted, remedy, arguments)),
    };

    let loss = describe_loss(&decrypted, &undecrypted);
    if loss.is_none() && adds_something(&decrypted, &undecrypted) {
        return complete(decrypted, undecrypted, options);
    }
    ChosenReport::own(match loss {
        Some(loss) if decrypted.capture.messages_decrypted > 0 => explain_rejection(undecrypted, &decrypted, &loss),
        Some(loss) if decrypted.capture.frames < undecrypted.capture.frames => {
            explain_failure(undecrypted, format!("Decryption needs tshark, which {loss}"), arguments)
        }
        _ if decrypted.capture.messages > undecrypted.capture.messages => with_remedy(undecrypted, OTHER_MESSAGES),
        _ if decrypted.not_read.iter().any(is_encrypted) => with_remedy(undecrypted, WRONG_SECRETS),
        _ => with_remedy(undecrypted, NO_KAFKA_INSIDE),
    })
}

/// Runs tshark, and returns its report with the options that gave it.
///
/// If tshark misses unencrypted messages, it runs again with Decode As for `detected_ports`: Wireshark gives a port such as
/// 8080 to another dissector. Decode As is not the first choice, because it also takes all other traffic.
fn most_complete_report(
    file: &Path,
    undecrypted: &Report,
    detected_ports: &[u16],
    arguments: &ReportArguments,
) -> Result<(Report, Vec<OsString>), String> {
    let options = tshark_options(file, &[], arguments);
    let first = report_from_tshark(&options, &Narrowing::default(), arguments)?;
    let misses_messages = unencrypted_messages(&first) < undecrypted.capture.messages;
    if !misses_messages || first.capture.messages_decrypted == 0 || detected_ports.is_empty() {
        return Ok((first, options));
    }
    let with_decode_as = tshark_options(file, detected_ports, arguments);
    let Ok(second) = report_from_tshark(&with_decode_as, &Narrowing::default(), arguments) else {
        return Ok((first, options));
    };
    // More messages than expected are those of another protocol on the same port.
    let has_expected_messages = unencrypted_messages(&second) == undecrypted.capture.messages;
    let decrypts_as_much = second.capture.messages_decrypted >= first.capture.messages_decrypted;
    Ok(if has_expected_messages && decrypts_as_much {
        (second, with_decode_as)
    } else {
        (first, options)
    })
}

fn unencrypted_messages(report: &Report) -> u64 {
    report
        .capture
        .messages
        .saturating_sub(report.capture.messages_decrypted)
}

/// Whether an entry is about traffic that was not decrypted.
pub fn is_encrypted(entry: &NotRead) -> bool {
    entry.reason == NotReadReason::Encrypted
}

/// Says what tshark has missed, in words that follow its name. Returns `None` if it has read as much as this command.
fn describe_loss(decrypted: &Report, undecrypted: &Report) -> Option<String> {
    let frames = decrypted.capture.frames;
    let all_frames = undecrypted.capture.frames;
    if frames < all_frames {
        return Some(format!("reads only {frames} of the {all_frames} frames"));
    }
    let messages = unencrypted_messages(decrypted);
    let all_messages = undecrypted.capture.messages;
    if messages < all_messages {
        return Some(format!(
            "reads only {messages} of the {all_messages} unencrypted messages"
        ));
    }
    None
}

/// Whether tshark's report has more messages, or a problem that it may know better: TLS 1.3 encrypts its alerts.
fn adds_something(decrypted: &Report, undecrypted: &Report) -> bool {
    if decrypted.capture.messages > undecrypted.capture.messages {
        // An older plugin does not count decrypted messages, so these could hide that unencrypted ones are missing.
        return decrypted.capture.messages_decrypted > 0 || undecrypted.capture.messages == 0;
    }
    !decrypted.problems.is_empty() && decrypted.problems.len() >= undecrypted.problems.len()
}

/// Adds to tshark's report what the plugin cannot know: that there were secrets, and the defects of files and packets.
fn complete(decrypted: Report, undecrypted: Report, options: Vec<OsString>) -> ChosenReport {
    // tshark may know a link type or a tunnel that this command does not. Then it has found traffic that is new here.
    let saw_nothing = undecrypted.capture.messages == 0 && !undecrypted.not_read.iter().any(is_encrypted);
    let has_new_traffic = saw_nothing || unencrypted_messages(&decrypted) > undecrypted.capture.messages;
    let known_reasons: Vec<NotReadReason> = decrypted.not_read.iter().map(|entry| entry.reason).collect();

    let mut report = with_remedy(decrypted, WRONG_SECRETS);
    let mut own_entries = Vec::new();
    for entry in undecrypted.not_read {
        let applies_to_tshark = match entry.reason {
            NotReadReason::Encrypted | NotReadReason::Limit => false,
            NotReadReason::Undecoded => !has_new_traffic,
            _ => true,
        };
        if applies_to_tshark && !known_reasons.contains(&entry.reason) {
            report.add_not_read(entry.clone());
            own_entries.push(entry);
        }
    }
    ChosenReport {
        report,
        tshark_options: Some(options),
        own_entries,
    }
}

/// Replaces the remedy for the encrypted connections of a report, if it has any.
fn with_remedy(mut report: Report, remedy: &str) -> Report {
    for entry in &mut report.not_read {
        if is_encrypted(entry) {
            remedy.clone_into(&mut entry.remedy);
        }
    }
    report
}

/// Adds to a report that it lacks the messages that tshark has decrypted, and how to see them.
fn explain_rejection(mut report: Report, decrypted: &Report, loss: &str) -> Report {
    let remedy = format!(
        "tshark decrypts Kafka messages, but {loss}, so its result was not used. \
         To see it: tshark -q -r FILE -z kraft,report (or kraft,records), with -o tls.keylog_file:KEYLOG if the keys are not in the file"
    );
    if report.not_read.iter().any(is_encrypted) {
        return with_remedy(report, &remedy);
    }
    let count = decrypted.capture.messages_decrypted;
    report.add_not_read(NotRead {
        reason: NotReadReason::Encrypted,
        text: format!("This result lacks {count} of the messages, which are encrypted").into(),
        remedy,
        count,
    });
    report
}

/// Adds to a report why its encrypted traffic was not decrypted.
fn explain_failure(mut report: Report, remedy: String, arguments: &ReportArguments) -> Report {
    if report.not_read.iter().any(is_encrypted) {
        return with_remedy(report, &remedy);
    }
    // TLS on another port may be Kafka's, or that of a browser on the same machine.
    let has_tls_beside_broker = report.notes.iter().any(|note| note.rule == "unknown_tls");
    if report.verdict == Verdict::NoKafka || has_tls_beside_broker || arguments.keys.is_some() {
        report.add_not_read(unused_secrets(remedy));
    }
    report
}

/// The entry for a capture whose secrets could not be tried.
pub fn unused_secrets(remedy: String) -> NotRead {
    NotRead {
        reason: NotReadReason::Encrypted,
        text: "There are secrets for TLS, but nothing was decrypted".to_owned().into(),
        remedy,
        count: 1,
    }
}

/// Runs tshark and parses its report.
///
/// # Errors
/// If there is no report. The error tells the user how to get one.
pub fn report_from_tshark(
    options: &[OsString],
    narrowing: &Narrowing,
    arguments: &ReportArguments,
) -> Result<Report, String> {
    let mut statistic = "kraft,json".to_owned();
    // JSON does not mark the names in its texts, so the plugin has to mask them.
    if arguments.options.mask {
        statistic += ",mask";
    }
    statistic += &arguments_of("client", &narrowing.clients);
    statistic += &arguments_of("group", &narrowing.groups);
    statistic += &arguments_of("topic", &narrowing.topics);
    let output = start_tshark(&statistic, options).and_then(Child::wait_with_output);
    let output = output.map_err(|error| match error.kind() {
        ErrorKind::NotFound => NOT_INSTALLED.to_owned(),
        _ => format!("Decryption needs tshark, which cannot be started: {error}"),
    })?;

    // The exit status is ignored: for a truncated file, tshark fails after it has printed the report.
    Report::from_json(&output.stdout).map_err(|error| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        if let Some(message) = stderr
            .lines()
            .find_map(|line| line.strip_prefix("tshark: -z kraft,json: "))
        {
            return message.to_owned();
        }
        match stderr.lines().find(|line| line.starts_with("tshark:")) {
            Some(line) if line.contains("kraft") => {
                format!("{NOT_INSTALLED}. The tshark on this machine does not load the plugin")
            }
            Some(_) if arguments.options.mask => {
                "Decryption needs tshark, which failed. To see why, run without --mask".to_owned()
            }
            Some(line) => format!("Decryption needs tshark, which failed. {line}"),
            None => format!(
                "Decryption needs tshark, whose report cannot be read ({}): {error}",
                output.status
            ),
        }
    })
}

/// The result of an export.
pub struct ExportSummary {
    /// Whether any line was written.
    pub has_lines: bool,
    /// A sentence for each part of the capture that was not read.
    pub not_read: Vec<String>,
}

/// The way to ask tshark for an export.
pub struct TsharkExport {
    /// The name of the subcommand, which is also that of the option `-z kraft,NAME`.
    pub name: &'static str,
    /// The text after the name of the option: `,topic=orders`.
    pub arguments: String,
    /// Further options.
    pub options: Vec<OsString>,
}

/// Lets tshark write an export to `out`. `options` are those with which it has made the [`ChosenReport`].
///
/// # Errors
/// If `out` cannot be written, or tshark cannot be started.
pub fn write_export(export: &TsharkExport, options: &[OsString], out: &mut impl Write) -> io::Result<ExportSummary> {
    let statistic = format!("kraft,{}{}", export.name, export.arguments);
    let mut tshark = start_tshark(&statistic, &[options, &export.options].concat())?;
    let mut lines = tshark.stdout.take().expect("the output is a pipe");
    let mut messages = tshark.stderr.take().expect("standard error is a pipe");
    // tshark would stop at a full pipe.
    let listener = thread::spawn(move || {
        let mut bytes = Vec::new();
        messages.read_to_end(&mut bytes).map(|_| bytes)
    });
    let written = io::copy(&mut lines, out);
    if written.is_err() {
        let _ = tshark.kill();
    }
    let status = tshark.wait()?;
    let has_lines = written? > 0;

    let stderr = listener.join().expect("reading does not panic")?;
    let stderr = String::from_utf8_lossy(&stderr);
    let mut not_read = Vec::new();
    let mut failure = "";
    for line in stderr.lines().filter(|line| line.starts_with("tshark:")) {
        match line.strip_prefix(&format!("tshark: -z kraft,{}: ", export.name)) {
            Some(message) => not_read.push(message.to_owned()),
            None => failure = line,
        }
    }
    if !status.success() {
        not_read.push(format!(
            "Lines may be missing, because tshark has failed ({status}). {failure}"
        ));
    }
    Ok(ExportSummary { has_lines, not_read })
}

/// Returns `,topic=a,topic=b` for an option `-z`.
pub fn arguments_of(key: &str, values: &[String]) -> String {
    let arguments = values
        .iter()
        .map(|value| format!(",{key}={}", value.replace('%', "%25").replace(',', "%2C")));
    arguments.collect()
}

/// Starts the first of [`TSHARK_PATHS`] that exists, with pipes for its output.
fn start_tshark(statistic: &str, options: &[OsString]) -> io::Result<Child> {
    for path in TSHARK_PATHS {
        let result = Command::new(path)
            .args(["-n", "-q", "-z", statistic])
            .args(options)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        match result {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            result => return result,
        }
    }
    Err(ErrorKind::NotFound.into())
}

/// Translates the user's options into those of tshark. `more_ports` are decoded as Kafka, like those of `--port`.
fn tshark_options(file: &Path, more_ports: &[u16], arguments: &ReportArguments) -> Vec<OsString> {
    let options = &arguments.options.analysis;
    let mut words = Vec::new();
    let mut add = |option: &str, value: OsString| words.extend([option.into(), value]);

    add("-r", file.into());
    for port in options.port.iter().chain(more_ports) {
        add("-d", format!("tcp.port=={port},kraft").into());
    }
    if !options.controller_port.is_empty() {
        let ports: String = options.controller_port.iter().map(|port| format!(",{port}")).collect();
        add("-o", format!("kraft.tcp.port:9093{ports}").into());
    }
    if let Some(millis) = options.session_timeout {
        add("-o", format!("kraft.session_timeout:{millis}").into());
    }
    if options.verify {
        add("-o", "kraft.verify:TRUE".into());
    }
    if let Some(keys) = &arguments.keys {
        let mut preference = OsString::from("tls.keylog_file:");
        preference.push(keys);
        add("-o", preference);
    }
    words
}
