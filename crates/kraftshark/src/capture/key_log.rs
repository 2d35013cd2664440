//! The file to which the program writes its TLS keys, and the settings that make it do so.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{self, Path, PathBuf};
use std::process::{self, Command};
use std::time::SystemTime;
use std::{env, fs};

use super::system::{create_private, failure, one_line, private_directory, remove};
use crate::messages::open;

/// The file to which the program logs its keys.
///
/// It is in a [`private_directory`], and not beside the capture. A child that outlives the program may create the file
/// again after it was removed, and would make it readable by all. The path is absolute, because the program may change
/// its working directory.
pub(super) struct ProgramKeyLog(PathBuf);

impl ProgramKeyLog {
    /// Names a new key log, without creating the file.
    ///
    /// # Errors
    /// If there is no private directory.
    pub(super) fn new() -> io::Result<ProgramKeyLog> {
        // In a container, each run may have the same process id.
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let name = format!("{}-{}.keys", now.as_millis(), process::id());
        Ok(ProgramKeyLog(private_directory()?.join(name)))
    }

    /// The absolute path of the key log.
    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// The environment variables for Python, Node and Java. All are set, because a script may start any of them.
    ///
    /// # Errors
    /// If the agent cannot be read, or a path has a character that these runtimes cannot quote.
    pub(super) fn environment(&self, java_agent: Option<&Path>) -> io::Result<Vec<(&'static str, OsString)>> {
        let keys = quotable(&self.0, &[])?;
        let mut variables = vec![
            ("SSLKEYLOGFILE", keys.into()),
            with_option("NODE_OPTIONS", &format!("--tls-keylog={keys}")),
        ];
        if let Some(agent) = java_agent {
            open(agent)?;
            let agent = path::absolute(agent)?;
            // Java takes everything after the first `=` as the argument of the agent.
            variables.push(with_option(
                "JAVA_TOOL_OPTIONS",
                &format!("-javaagent:{}={keys}", quotable(&agent, &['='])?),
            ));
        }
        Ok(variables)
    }

    /// Adds the keys to the capture, and returns their number.
    ///
    /// # Errors
    /// If the key log cannot be read or editcap fails. The capture is then unchanged.
    pub(super) fn inject(&self, capture: &Path) -> io::Result<usize> {
        let log = fs::read(&self.0).map_err(|error| failure(format_args!("the key log cannot be read: {error}")))?;
        // Python writes a comment before it has any key.
        let count = log
            .split(|byte| *byte == b'\n')
            .filter(|line| line.first().is_some_and(u8::is_ascii_uppercase))
            .count();
        if count > 0 {
            let new = with_suffix(capture, ".new");
            let capture = path::absolute(capture)?;
            let mut editcap = Command::new("editcap");
            editcap
                .arg("--inject-secrets")
                .arg(OsString::from_iter(["tls,".as_ref(), self.0.as_os_str()]));
            editcap.arg(&capture).arg("-").stdout(create_private(&new)?);
            run_editcap(editcap)
                .and_then(|()| fs::rename(&new, &capture))
                .inspect_err(|_| remove(&new))?;
        }
        Ok(count)
    }

    /// Moves the keys to the file `CAPTURE.keys`, and returns its path.
    ///
    /// # Errors
    /// If that file exists or cannot be written. The key log is then unchanged.
    pub(super) fn move_beside(&self, capture: &Path) -> io::Result<PathBuf> {
        let path = with_suffix(capture, ".keys");
        // The two files may be on different file systems.
        let mut log = open(&self.0)?;
        let mut copy = create_private(&path)?;
        io::copy(&mut log, &mut copy).inspect_err(|_| remove(&path))?;
        remove(&self.0);
        Ok(path)
    }
}

fn run_editcap(mut editcap: Command) -> io::Result<()> {
    match editcap.output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(failure(format_args!(
            "editcap failed ({}): {}",
            output.status,
            one_line(&output.stderr)
        ))),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err(failure("editcap is not in the PATH. It is a part of Wireshark"))
        }
        Err(error) => Err(failure(format_args!("editcap cannot be started: {error}"))),
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    OsString::from_iter([path.as_os_str(), suffix.as_ref()]).into()
}

/// Appends an option to the current value of a variable. Node and Java both take double quotes for an option with spaces.
fn with_option(variable: &'static str, option: &str) -> (&'static str, OsString) {
    let mut options = env::var_os(variable).unwrap_or_default();
    options.push(format!("{}\"{option}\"", if options.is_empty() { "" } else { " " }));
    (variable, options)
}

/// Converts a path to text for use in double quotes. Fails if it has a quote, a backslash or a `reserved` character.
fn quotable<'a>(path: &'a Path, reserved: &[char]) -> io::Result<&'a str> {
    let reject = |what: &str| {
        failure(format_args!(
            "{} cannot be passed to the program: {what}. Use another path",
            path.display()
        ))
    };
    let text = path.to_str().ok_or_else(|| reject("it is not UTF-8"))?;
    match text
        .chars()
        .find(|character| ['"', '\\'].contains(character) || reserved.contains(character))
    {
        Some(character) => Err(reject(&format!("it contains {character}"))),
        None => Ok(text),
    }
}
