//! `--record`: captures while the user's program runs, and puts the TLS keys of that program into the capture.
//!
//! Packets and keys go to their files as they come. Whatever fails later, and even if this process is killed, both are there.

mod dumpcap;
mod key_log;
mod program;

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use self::dumpcap::Dumpcap;
use self::key_log::KeyLog;
use self::program::Interrupts;
use crate::arguments::Arguments;
use crate::say;

/// What is said of a capture that has no keys. It names the remedy for each runtime, because a script may start any of them.
const NO_KEYS: &str = "The program has logged no TLS keys. If it has connected with TLS: Java needs --java-agent, kafka-python an \
    ssl_context, and Go and librdkafka (kcat, confluent-kafka) a recipe of docs/tls.md";

/// Records into `file`. Returns the key log if its keys could not be put into the file.
pub fn record(file: &Path, arguments: &Arguments) -> io::Result<Option<PathBuf>> {
    let recording = &arguments.recording;
    let name = file.display();
    let keys = KeyLog::beside(file)?;
    let mut command = program::command(&recording.program, arguments.prints_only_report() || arguments.mask);
    command.envs(keys.environment(recording.java_agent.as_deref())?);

    // Files are only made when dumpcap works, so that the user can mend what is missing and give the same command again.
    let dumpcap = Dumpcap::start(&recording.capture_filter)?;
    let capture = create_private(file)?;
    create_private(keys.path()).inspect_err(|_| remove(file))?;
    let mut interrupts = Interrupts::catch()?;
    say(format_args!(
        "Recording into {name} until the program ends. Ctrl+C ends the program"
    ));
    let (ended, saved) = dumpcap.save_during(capture, || interrupts.run(&mut command));

    if let Err(error) = saved {
        say(format_args!("{name} lacks the end of the capture: {error}"));
    }
    if let Ok(Some(code @ 1..)) = ended.as_ref().map(ExitStatus::code) {
        say(format_args!("The program has ended with status {code}"));
    }
    let apart = put_keys_into(file, &keys, ended.is_ok());
    say(format_args!(
        "Keep {name} secret: it contains passwords and records, also of other connections of this machine"
    ));
    interrupts.release()?;
    ended.map(|_| apart)
}

/// Removes the key log, unless its keys cannot be put into the file: then it returns it. `has_run` tells whether keys were to be expected.
fn put_keys_into(file: &Path, keys: &KeyLog, has_run: bool) -> Option<PathBuf> {
    match keys.inject(file) {
        Ok(0) if has_run => say(NO_KEYS),
        Ok(_) => {}
        Err(error) => {
            let keys_name = keys.path().display();
            let name = file.display();
            say(format_args!("The keys are not in {name}, because {error}"));
            say(format_args!(
                "They stay in {keys_name}. To read the capture again: kraftshark --keys {keys_name} {name}"
            ));
            return Some(keys.path().to_owned());
        }
    }
    remove(keys.path());
    None
}

/// Makes a new file that only the user can read. It does not follow a symbolic link.
fn create_private(path: &Path) -> io::Result<File> {
    File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => failure(format_args!(
                "{} exists. Remove it, or record into another file",
                path.display()
            )),
            _ => failure(format_args!("{} cannot be written: {error}", path.display())),
        })
}

/// Removes a file that was made here. It may contain secrets, so the user learns if it stays.
fn remove(path: &Path) {
    if let Err(error) = fs::remove_file(path) {
        say(format_args!("{} cannot be removed: {error}", path.display()));
    }
}

/// Sends a signal. The child must not have been waited for, or its id may be that of another process by now.
fn send(child: &Child, signal: Signal) -> io::Result<()> {
    Ok(kill(
        Pid::from_raw(child.id().try_into().map_err(io::Error::other)?),
        signal,
    )?)
}

fn failure(text: impl Display) -> io::Error {
    io::Error::other(text.to_string())
}

/// What a tool of Wireshark has written to standard error, in one line.
fn one_line(said: &[u8]) -> String {
    String::from_utf8_lossy(said)
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}
