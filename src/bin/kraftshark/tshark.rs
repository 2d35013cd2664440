//! Gets the report of an encrypted capture from tshark, because this command cannot decrypt TLS itself.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::{Command, Output, Stdio};

use kraft::{NotRead, NotReadReason, Report, Verdict};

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
const NEEDS_FILE: &str = "Decryption needs tshark, which needs a file. Save the capture, and read that";
const NEEDS_ONE_FILE: &str =
    "Decryption needs tshark, which reads one file. Merge them: mergecap -w all.pcapng FILE...";
const WRONG_SECRETS: &str =
    "The secrets do not match. They must be from the same run, and the capture must contain the handshakes";

/// Returns the report of the decrypted capture. If tshark cannot provide one, returns `undecrypted` with the reason.
pub fn decrypt(undecrypted: Report, arguments: &ReportArguments) -> Report {
    let result = match &arguments.files[..] {
        [file] if file.is_file() => report_from_tshark(file, arguments),
        [_] => Err(NEEDS_FILE.to_owned()),
        _ => Err(NEEDS_ONE_FILE.to_owned()),
    };
    match result {
        Ok(decrypted) => complete(decrypted, undecrypted),
        Err(remedy) => explain_failure(undecrypted, remedy, arguments),
    }
}

/// Adds to tshark's report what the plugin cannot know: that there were secrets, and that the file is damaged.
fn complete(mut decrypted: Report, undecrypted: Report) -> Report {
    for entry in &mut decrypted.not_read {
        if entry.reason == NotReadReason::Encrypted {
            WRONG_SECRETS.clone_into(&mut entry.remedy);
        }
    }
    for entry in undecrypted.not_read {
        if entry.reason == NotReadReason::FileDamaged {
            decrypted.add_not_read(entry);
        }
    }
    decrypted
}

/// Adds to a report why its encrypted traffic was not decrypted.
fn explain_failure(mut report: Report, remedy: String, arguments: &ReportArguments) -> Report {
    let is_encrypted = |entry: &&mut NotRead| entry.reason == NotReadReason::Encrypted;
    if let Some(entry) = report.not_read.iter_mut().find(is_encrypted) {
        entry.remedy = remedy;
    } else if report.verdict == Verdict::NoKafka || arguments.keys.is_some() {
        // TLS on another port may be Kafka's, or that of a browser on the same machine.
        report.add_not_read(NotRead {
            reason: NotReadReason::Encrypted,
            text: "There are secrets for TLS, but nothing was decrypted".to_owned().into(),
            remedy,
            count: 1,
        });
    }
    report
}

/// Runs tshark and parses its report. The error tells the user how to get one.
fn report_from_tshark(file: &Path, arguments: &ReportArguments) -> Result<Report, String> {
    let output = run_tshark(file, arguments).map_err(|error| match error.kind() {
        ErrorKind::NotFound => NOT_INSTALLED.to_owned(),
        _ => format!("Decryption needs tshark, which cannot be started: {error}"),
    })?;

    // The exit status is ignored: for a truncated file, tshark fails after it has printed the report.
    Report::from_json(&output.stdout).map_err(|error| {
        let stderr = String::from_utf8_lossy(&output.stderr);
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

/// Runs the first of [`TSHARK_PATHS`] that exists.
fn run_tshark(file: &Path, arguments: &ReportArguments) -> io::Result<Output> {
    // JSON does not mark the names in its texts, so the plugin has to mask them.
    let statistic = if arguments.options.mask {
        "kraft,json,mask"
    } else {
        "kraft,json"
    };
    for path in TSHARK_PATHS {
        let result = Command::new(path)
            .args(["-n", "-q", "-z", statistic, "-r"])
            .arg(file)
            .args(tshark_options(arguments))
            .stdin(Stdio::null())
            .output();
        match result {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            result => return result,
        }
    }
    Err(ErrorKind::NotFound.into())
}

/// Translates the user's options into those of tshark.
fn tshark_options(arguments: &ReportArguments) -> Vec<OsString> {
    let options = &arguments.options;
    let mut words = Vec::new();
    let mut add = |option: &str, value: OsString| words.extend([option.into(), value]);

    for port in &options.port {
        add("-d", format!("tcp.port=={port},kraft").into());
    }
    if !options.controller_port.is_empty() {
        let ports: String = options.controller_port.iter().map(|port| format!(",{port}")).collect();
        add("-o", format!("kraft.tcp.port:9093{ports}").into());
    }
    if let Some(millis) = options.session_timeout {
        add("-o", format!("kraft.session_timeout:{millis}").into());
    }
    if let Some(keys) = &arguments.keys {
        let mut preference = OsString::from("tls.keylog_file:");
        preference.push(keys);
        add("-o", preference);
    }
    words
}
