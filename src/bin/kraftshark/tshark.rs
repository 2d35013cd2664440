//! Gets the report of an encrypted capture from tshark. Only Wireshark decrypts.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::{Command, Output, Stdio};

use kraft::{NotRead, NotReadReason, Report, Verdict};

use crate::arguments::Arguments;

/// Where tshark may be. The installers for Windows and macOS do not add it to the path.
const PROGRAMS: &[&str] = &[
    "tshark",
    #[cfg(windows)]
    r"C:\Program Files\Wireshark\tshark.exe",
    #[cfg(target_os = "macos")]
    "/Applications/Wireshark.app/Contents/MacOS/tshark",
];

/// The report with secrets. `own` is the one without them; it is the answer if tshark cannot help, and then says why.
pub fn decrypt(mut own: Report, arguments: &Arguments) -> Report {
    let result = match &arguments.files[..] {
        [file] if file.is_file() => ask(file, arguments),
        [_] => Err("Only tshark decrypts, and it needs a file. Save the capture, and read that".into()),
        _ => Err("Only tshark decrypts, and it reads one file. Merge them: mergecap -w all.pcapng FILE...".into()),
    };
    match result {
        Ok(mut report) => {
            for entry in report
                .not_read
                .iter_mut()
                .filter(|it| it.reason == NotReadReason::Encrypted)
            {
                entry.remedy =
                    "The secrets do not fit. They must be of the same run, and the capture must have the handshakes"
                        .into();
            }
            let damaged = own
                .not_read
                .into_iter()
                .filter(|it| it.reason == NotReadReason::FileDamaged);
            damaged.for_each(|it| report.add_not_read(it));
            return report;
        }
        Err(remedy) => match own.not_read.iter_mut().find(|it| it.reason == NotReadReason::Encrypted) {
            Some(entry) => entry.remedy = remedy,
            // TLS at another port may be Kafka's, or that of a browser beside it.
            None if own.verdict == Verdict::NoKafka || arguments.keys.is_some() => {
                let text = "There are secrets for TLS, but nothing was decrypted".to_owned().into();
                own.add_not_read(NotRead {
                    reason: NotReadReason::Encrypted,
                    text,
                    remedy,
                    count: 1,
                });
            }
            None => {}
        },
    }
    own
}

/// The report of tshark, or what to do to get one.
fn ask(file: &Path, arguments: &Arguments) -> Result<Report, String> {
    const INSTALL: &str = "Only tshark decrypts. Install it with the plugin, as docs/install.md says";
    let output = run(file, arguments).map_err(|error| match error.kind() {
        ErrorKind::NotFound => INSTALL.to_owned(),
        _ => format!("Only tshark decrypts, and it cannot be started: {error}"),
    })?;
    // For a file that is cut, tshark fails after it has printed the report.
    Report::from_json(&output.stdout).map_err(|error| {
        let said = String::from_utf8_lossy(&output.stderr);
        match said.lines().find(|line| line.starts_with("tshark:")) {
            Some(line) if line.contains("kraft") => {
                format!("{INSTALL}. The tshark on this machine does not load the plugin")
            }
            Some(_) if arguments.mask => "Only tshark decrypts, and it fails. To see why, leave out --mask".to_owned(),
            Some(line) => format!("Only tshark decrypts, and it fails. {line}"),
            None => format!(
                "Only tshark decrypts, and its report cannot be read ({}): {error}",
                output.status
            ),
        }
    })
}

fn run(file: &Path, arguments: &Arguments) -> io::Result<Output> {
    let start = |program: &&str| {
        let mut tshark = Command::new(program);
        // JSON does not tell where names are, so the plugin has to mask them.
        let report = if arguments.mask {
            "kraft,json,mask"
        } else {
            "kraft,json"
        };
        tshark
            .args(["-n", "-q", "-z", report, "-r"])
            .arg(file)
            .args(options(arguments));
        tshark.stdin(Stdio::null()).output()
    };
    let is_found =
        |result: &io::Result<Output>| !result.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound);
    PROGRAMS
        .iter()
        .map(start)
        .find(is_found)
        .unwrap_or(Err(ErrorKind::NotFound.into()))
}

/// The same settings, as tshark takes them.
fn options(arguments: &Arguments) -> Vec<OsString> {
    let mut options = Vec::new();
    let mut add = |option: &str, value: OsString| options.extend([option.into(), value]);
    arguments
        .port
        .iter()
        .for_each(|port| add("-d", format!("tcp.port=={port},kraft").into()));
    if !arguments.controller_port.is_empty() {
        let ports: String = arguments
            .controller_port
            .iter()
            .map(|port| format!(",{port}"))
            .collect();
        add("-o", format!("kraft.tcp.port:9093{ports}").into());
    }
    arguments
        .session_timeout
        .iter()
        .for_each(|millis| add("-o", format!("kraft.session_timeout:{millis}").into()));
    arguments.keys.iter().for_each(|keys| {
        add(
            "-o",
            OsString::from_iter(["tls.keylog_file:".as_ref(), keys.as_os_str()]),
        )
    });
    options
}
