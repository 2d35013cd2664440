//! Reads a pipe without blocking for long, so that `--follow`, `records` and Ctrl+C work while a live capture has no
//! traffic.

use std::io::{self, Cursor, ErrorKind, Read};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, LazyLock, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use kraft_report::not_read::describe_once;
use kraft_report::{NotRead, NotReadReason};
use signal_hook::{consts, flag};

/// How long a read blocks. This is also the time that tcpdump gets after Ctrl+C to write its last packets.
const READ_TIMEOUT: Duration = Duration::from_millis(200);
/// How long after Ctrl+C a pipe is read if packets keep arriving.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
/// The exit status of a process that SIGINT has ended, by the convention of shells.
const EXIT_INTERRUPTED: i32 = 130;

/// The size of one read from the pipe, in bytes.
const CHUNK_SIZE: usize = 256 << 10;
/// The number of chunks by which the reading thread may be ahead.
const MAX_QUEUED_CHUNKS: usize = 16;

/// The flag that the signal handlers set.
static IS_INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
/// How long reads have blocked since Ctrl+C, in microseconds. A reader that blocks a lot keeps up with the capture.
static BLOCKED_MICROS: AtomicU64 = AtomicU64::new(0);

/// Makes Ctrl+C and SIGTERM stop the reading instead of the program. A second signal ends the program.
///
/// # Errors
/// If the signal handler cannot be installed.
pub(crate) fn catch_interrupts() -> io::Result<()> {
    for signal in interrupts() {
        flag::register_conditional_shutdown(signal, EXIT_INTERRUPTED, Arc::clone(&IS_INTERRUPTED))?;
    }
    defer_interrupts()
}

/// Like [`catch_interrupts`], for a program that has to clean up: no signal ends it.
///
/// # Errors
/// If the signal handler cannot be installed.
pub(crate) fn defer_interrupts() -> io::Result<()> {
    for signal in interrupts() {
        flag::register(signal, Arc::clone(&IS_INTERRUPTED))?;
    }
    survive_size_limit()
}

/// Lets a write beyond `ulimit -f` fail as on a full disk.
///
/// # Errors
/// If the signal handler cannot be installed.
pub(crate) fn survive_size_limit() -> io::Result<()> {
    #[cfg(unix)]
    flag::register(consts::SIGXFSZ, Arc::default())?;
    Ok(())
}

/// The signals that count as Ctrl+C. A handler for SIGHUP would undo `nohup`, which only Linux lets us detect.
fn interrupts() -> Vec<i32> {
    #[cfg(target_os = "linux")]
    if !is_ignored(consts::SIGHUP) {
        return vec![consts::SIGINT, consts::SIGTERM, consts::SIGHUP];
    }
    vec![consts::SIGINT, consts::SIGTERM]
}

/// Whether this process ignores a signal, as it does with SIGHUP under `nohup`.
#[cfg(target_os = "linux")]
pub(crate) fn is_ignored(signal: i32) -> bool {
    // `sigaction(2)` would need unsafe code.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let Some(hex) = status.lines().find_map(|line| line.strip_prefix("SigIgn:")) else {
        return false;
    };
    u128::from_str_radix(hex.trim(), 16).is_ok_and(|mask| mask & (1 << (signal - 1)) != 0)
}

/// The time at which the first Ctrl+C was noticed.
fn interrupted_at() -> Option<Instant> {
    static TIME: OnceLock<Instant> = OnceLock::new();
    was_interrupted().then(|| *TIME.get_or_init(Instant::now))
}

/// Whether the user has pressed Ctrl+C.
pub(crate) fn was_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

/// Whether the user has pressed Ctrl+C and the grace period is over. `is_idle` means that the last read timed out.
pub(crate) fn should_stop(is_idle: bool) -> bool {
    let delay = if is_idle { READ_TIMEOUT } else { GRACE_PERIOD };
    interrupted_at().is_some_and(|time| time.elapsed() > delay)
}

/// Whether Ctrl+C stopped the reading while there was still a backlog of input.
pub(crate) fn has_unread_input() -> bool {
    let blocked = Duration::from_micros(BLOCKED_MICROS.load(Ordering::Relaxed));
    should_stop(false) && blocked < GRACE_PERIOD / 3
}

/// The entry for the input that is left if [`has_unread_input`] holds.
pub(crate) fn describe_interruption() -> NotRead {
    describe_once(
        NotReadReason::Limit,
        "Ctrl+C stopped the analysis before the end of the capture",
        "",
    )
}

/// A pipe that a thread reads. A read fails with [`ErrorKind::WouldBlock`] if nothing arrives within [`READ_TIMEOUT`].
pub(crate) struct Pipe {
    chunks: Receiver<io::Result<Vec<u8>>>,
    current: Cursor<Vec<u8>>,
}

impl Pipe {
    /// Starts a thread that reads `source`.
    pub(crate) fn new(source: impl Read + Send + 'static) -> Pipe {
        let (sender, chunks) = sync_channel(MAX_QUEUED_CHUNKS);
        thread::spawn(move || forward_chunks(source, &sender));
        Pipe {
            chunks,
            current: Cursor::default(),
        }
    }

    /// Waits for the next chunk. Returns `None` at the end of the input.
    fn next_chunk(&self) -> io::Result<Option<Vec<u8>>> {
        // Ctrl+C also ends the writer, maybe in the middle of a packet. That must not look like a truncated file.
        let is_in_grace_period = interrupted_at().is_some_and(|time| time.elapsed() <= GRACE_PERIOD);

        let started_at = Instant::now();
        let received = self.chunks.recv_timeout(READ_TIMEOUT);
        if let Some(interrupted_at) = interrupted_at() {
            let blocked = started_at.max(interrupted_at).elapsed();
            BLOCKED_MICROS.fetch_add(blocked.as_micros() as u64, Ordering::Relaxed);
        }

        let has_read_nothing = self.current.position() == 0;
        match received {
            Ok(chunk) => chunk.map(Some),
            Err(RecvTimeoutError::Disconnected) if !is_in_grace_period => Ok(None),
            // The capture reader would wait for the file header forever.
            Err(RecvTimeoutError::Timeout) if was_interrupted() && has_read_nothing => Ok(None),
            Err(_) => Err(ErrorKind::WouldBlock.into()),
        }
    }
}

impl Read for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.position() == self.current.get_ref().len() as u64 {
            let Some(chunk) = self.next_chunk()? else {
                return Ok(0);
            };
            self.current = Cursor::new(chunk);
        }
        self.current.read(buffer)
    }
}

/// Sends the content of `source` in chunks, until it ends or the receiver is dropped.
fn forward_chunks(mut source: impl Read, sender: &SyncSender<io::Result<Vec<u8>>>) {
    let mut buffer = vec![0; CHUNK_SIZE];
    loop {
        let chunk = match source.read(&mut buffer) {
            Ok(0) => return,
            Ok(length) => Ok(buffer[..length].to_vec()),
            Err(error) => Err(error),
        };
        if sender.send(chunk).is_err() {
            return;
        }
    }
}
