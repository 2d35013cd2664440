//! Runs dumpcap, the only part of `kraftshark capture` that needs privileges.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::system::{failure, one_line, send_signal};

/// How long dumpcap keeps running after the program has exited. The kernel hands packets to dumpcap in blocks, a
/// quarter of a second late. Packets that the kernel still holds at the end are lost.
const LINGER: Duration = Duration::from_secs(1);
/// The kernel's buffer in MB. The default of 2 drops packets of a single large Fetch response.
const BUFFER_MB: &str = "64";

const NOT_INSTALLED: &str = "kraftshark capture needs dumpcap, which is not in the PATH. Install the package wireshark-common (Debian, Ubuntu) or \
    wireshark-cli (Fedora, Arch)";
const NO_PERMISSION: &str = "dumpcap has no permission to capture. Run `sudo usermod -aG wireshark $USER`, and log in again. On Debian and \
    Ubuntu, first run `sudo dpkg-reconfigure wireshark-common` and answer Yes. A container needs the capability NET_RAW";

/// A dumpcap that captures on all interfaces. It writes into a pipe, so it cannot go on filling the disk if this process is killed.
pub(super) struct Dumpcap {
    process: Process,
    packets: BufReader<ChildStdout>,
}

impl Dumpcap {
    /// Starts dumpcap with a capture filter, and returns once it is capturing.
    ///
    /// # Errors
    /// If dumpcap is missing, has no permission, or rejects the filter. The error names the remedy.
    pub(super) fn start(filter: &str) -> io::Result<Dumpcap> {
        let mut command = Command::new("dumpcap");
        command.args(["-q", "-i", "any", "-B", BUFFER_MB, "-f", filter, "-w", "-"]);
        // In its own process group, dumpcap does not get Ctrl+C, and captures how the program closes its connections.
        command
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut process = Process(command.spawn().map_err(|error| match error.kind() {
            ErrorKind::NotFound => failure(NOT_INSTALLED),
            ErrorKind::PermissionDenied => failure(NO_PERMISSION),
            _ => failure(format_args!("dumpcap cannot be started: {error}")),
        })?);
        let mut packets = BufReader::new(process.0.stdout.take().expect("it is piped"));
        // dumpcap writes the header of the file when the interface is open and has its filter.
        if !packets.fill_buf()?.is_empty() {
            return Ok(Dumpcap { process, packets });
        }
        match process.wait_for_stderr()? {
            stderr if stderr.contains("permission") => Err(failure(NO_PERMISSION)),
            stderr => Err(failure(format_args!("dumpcap failed to start: {stderr}"))),
        }
    }

    /// Writes the packets to `file` while `work` runs, and then stops dumpcap. Also returns whether the capture is complete.
    pub(super) fn save_during<T>(self, mut file: File, work: impl FnOnce() -> T) -> (T, io::Result<()>) {
        let Dumpcap {
            mut process,
            mut packets,
        } = self;
        let copy = thread::spawn(move || io::copy(&mut packets, &mut file));
        let result = work();
        thread::sleep(LINGER);
        let stopped = process.stop();
        // If the file cannot be written, dumpcap fails, too, but only knows of a broken pipe.
        let copied = copy.join().expect("copying does not panic");
        (result, copied.and(stopped))
    }
}

/// The dumpcap process. It is killed when this value is dropped.
struct Process(Child);

impl Process {
    /// Lets dumpcap write its last packets. Fails if dumpcap has already exited.
    fn stop(&mut self) -> io::Result<()> {
        if let Some(status) = self.0.try_wait()? {
            return Err(failure(format_args!(
                "dumpcap exited early ({status}): {}",
                self.wait_for_stderr()?
            )));
        }
        send_signal(&self.0, Signal::SIGTERM)?;
        self.wait_for_stderr().map(drop)
    }

    /// Waits for dumpcap to exit, and returns its standard error.
    fn wait_for_stderr(&mut self) -> io::Result<String> {
        let mut stderr = Vec::new();
        self.0.stderr.as_mut().expect("it is piped").read_to_end(&mut stderr)?;
        self.0.wait()?;
        Ok(one_line(&stderr))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // If it cannot be killed, the closed pipe ends it.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
