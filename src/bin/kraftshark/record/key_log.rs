//! The file to which the program writes its TLS keys, and the settings that make it do so.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{self, Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use super::{create_private, failure, one_line, remove};

/// `FILE.keys`. Its path is absolute, because the program may change its folder.
pub struct KeyLog(PathBuf);

impl KeyLog {
    /// The key log of a capture. The file is not made yet.
    pub fn beside(capture: &Path) -> io::Result<KeyLog> {
        Ok(KeyLog(with_suffix(&path::absolute(capture)?, ".keys")))
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The variables for Python, Node and Java. All are set, because a script may start any of them.
    pub fn environment(&self, java_agent: Option<&Path>) -> io::Result<Vec<(&'static str, OsString)>> {
        let keys = quotable(&self.0, &[])?;
        let mut variables = vec![
            ("SSLKEYLOGFILE", keys.into()),
            with_option("NODE_OPTIONS", &format!("--tls-keylog={keys}")),
        ];
        if let Some(agent) = java_agent {
            crate::open(agent)?;
            let agent = path::absolute(agent)?;
            // Java takes all after the first = as the argument of the agent.
            variables.push(with_option(
                "JAVA_TOOL_OPTIONS",
                &format!("-javaagent:{}={keys}", quotable(&agent, &['='])?),
            ));
        }
        Ok(variables)
    }

    /// Puts the keys into the capture, and returns how many there are. If that fails, the capture stays as it is.
    pub fn inject(&self, capture: &Path) -> io::Result<usize> {
        let log = fs::read(&self.0).map_err(|error| failure(format_args!("the key log cannot be read: {error}")))?;
        // Python writes a comment before it has any key.
        let count = log
            .split(|byte| *byte == b'\n')
            .filter(|line| line.first().is_some_and(u8::is_ascii_uppercase))
            .count();
        if count > 0 {
            let (capture, new) = (path::absolute(capture)?, with_suffix(capture, ".new"));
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
}

fn run_editcap(mut editcap: Command) -> io::Result<()> {
    match editcap.output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(failure(format_args!(
            "editcap fails ({}): {}",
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

/// A variable with the options that the user has in it, and one more. Node and Java both take double quotes for an option with spaces.
fn with_option(variable: &'static str, option: &str) -> (&'static str, OsString) {
    let mut options = env::var_os(variable).unwrap_or_default();
    options.push(format!("{}\"{option}\"", if options.is_empty() { "" } else { " " }));
    (variable, options)
}

/// A path as text that can stand in double quotes, and that has none of the `reserved` characters.
fn quotable<'a>(path: &'a Path, reserved: &[char]) -> io::Result<&'a str> {
    let refuse = |what: &str| {
        failure(format_args!(
            "{} cannot be passed to the program: {what}. Use another path",
            path.display()
        ))
    };
    let text = path.to_str().ok_or_else(|| refuse("it is not UTF-8"))?;
    match text
        .chars()
        .find(|it| ['"', '\\'].contains(it) || reserved.contains(it))
    {
        Some(character) => Err(refuse(&format!("it contains {character}"))),
        None => Ok(text),
    }
}
