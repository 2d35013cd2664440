//! Runs the command `kraftshark`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// A command that keeps a test waiting for this long hangs.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn start(arguments: &[&str]) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftshark"));
    command.args(arguments).env("PATH", "/nowhere");
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("cargo should have built kraftshark")
}

/// The result of running the command.
#[derive(Debug, PartialEq)]
pub(crate) struct Outcome {
    pub status: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Outcome {
    /// An exit with `status` and without any output.
    pub(crate) fn silent(status: i32) -> Outcome {
        Outcome {
            status,
            stdout: String::new(),
            stderr: String::new(),
        }
    }
}

/// Sends a signal, such as `INT`, to a process. Returns whether that has succeeded.
#[must_use]
pub(crate) fn send_signal(process_id: u32, signal: &str) -> bool {
    let sent = Command::new("sh")
        .args(["-c", &format!("kill -{signal} {process_id}")])
        .status();
    sent.is_ok_and(|status| status.success())
}

/// Runs a function that waits for a process. After [`TIMEOUT`], kills the process and fails the test.
pub(crate) fn with_timeout<T: Send + 'static>(process_id: u32, wait: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || sender.send(wait()));
    let Ok(result) = receiver.recv_timeout(TIMEOUT) else {
        let _ = send_signal(process_id, "KILL");
        panic!("the command should not hang for {TIMEOUT:?}");
    };
    result
}

/// Waits for the next line of the command's standard output, and returns it with its line feed.
pub(crate) fn read_line(child: &mut Child) -> String {
    let mut stdout = child.stdout.take().expect("the stream should be piped");
    let (stdout, line) = with_timeout(child.id(), move || {
        let mut line = String::new();
        // A larger buffer would take later lines out of the pipe.
        let result = BufReader::with_capacity(1, &mut stdout).read_line(&mut line);
        (stdout, result.map(|_| line))
    });
    child.stdout = Some(stdout);
    line.expect("stdout should be UTF-8")
}

/// Waits for the command to exit, and collects its output.
pub(crate) fn wait_for(child: Child) -> Outcome {
    let output = with_timeout(child.id(), || child.wait_with_output()).expect("the command should be running");
    Outcome {
        status: output
            .status
            .code()
            .expect("the command should not be killed by a signal"),
        stdout: String::from_utf8(output.stdout).expect("stdout should be UTF-8"),
        stderr: String::from_utf8(output.stderr).expect("stderr should be UTF-8"),
    }
}

pub(crate) fn run(arguments: &[&str]) -> Outcome {
    wait_for(start(arguments))
}

/// Runs the command with a capture on its standard input.
pub(crate) fn run_with_input(arguments: &[&str], capture: &[u8]) -> Outcome {
    let mut child = start(arguments);
    let mut stdin = child.stdin.take().expect("the stream should be piped");
    thread::scope(|scope| {
        // After wrong usage, the command exits without reading.
        scope.spawn(move || stdin.write_all(capture));
        wait_for(child)
    })
}

/// The lines of `records` for a file, as they are for a pipe: without the key `outcome`.
pub(crate) fn without_outcomes(lines: &str) -> String {
    let without = |line: &str| match line.rsplit_once(r#","outcome":""#) {
        Some((before, rest)) => [before, rest.split_once('"').expect("the string ends").1].concat(),
        None => line.to_owned(),
    };
    lines.split_inclusive('\n').map(without).collect()
}
