//! Reads a pipe without ever waiting long, so that news are told and Ctrl+C is heard while a capture is silent.

use std::io::{self, Cursor, ErrorKind, Read};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};
use std::{process, thread};

/// How long a read waits. It is also how long tcpdump may be silent after Ctrl+C before it has written its last packets.
const WAIT: Duration = Duration::from_millis(200);
/// How long after Ctrl+C a capture is read that goes on.
const GRACE: Duration = Duration::from_secs(1);

static INTERRUPTED: OnceLock<Instant> = OnceLock::new();
/// How long reads have waited since then, in microseconds. Who waits much keeps up with the capture.
static WAITED: AtomicU64 = AtomicU64::new(0);

/// From now on, Ctrl+C and SIGTERM only end the reading. A second one ends the program.
pub fn catch_interrupts() -> io::Result<()> {
    let handler = || INTERRUPTED.set(Instant::now()).unwrap_or_else(|_| process::exit(130));
    ctrlc::set_handler(handler).map_err(io::Error::other)
}

/// Whether the user wants the report now. `is_silent` tells whether the last read has brought nothing.
pub fn is_time_to_stop(is_silent: bool) -> bool {
    INTERRUPTED
        .get()
        .is_some_and(|at| at.elapsed() > if is_silent { WAIT } else { GRACE })
}

/// Whether the user has ended the reading while there was more to read.
pub fn has_left_input() -> bool {
    is_time_to_stop(false) && Duration::from_micros(WAITED.load(Ordering::Relaxed)) < GRACE / 3
}

/// A pipe that a thread reads. A read fails with [`ErrorKind::WouldBlock`] if nothing comes for a while.
pub struct Pipe {
    chunks: Receiver<io::Result<Vec<u8>>>,
    chunk: Cursor<Vec<u8>>,
}

impl Pipe {
    /// Starts to read.
    pub fn new(mut source: impl Read + Send + 'static) -> Pipe {
        let (sender, chunks) = sync_channel(16);
        let mut buffer = vec![0; 256 << 10];
        let read = move || {
            loop {
                let chunk = match source.read(&mut buffer) {
                    Ok(0) => return,
                    chunk => chunk.map(|count| buffer[..count].to_vec()),
                };
                if sender.send(chunk).is_err() {
                    return;
                }
            }
        };
        thread::spawn(read);
        Pipe {
            chunks,
            chunk: Cursor::default(),
        }
    }
}

impl Read for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk.position() == self.chunk.get_ref().len() as u64 {
            // Ctrl+C also ends the writer, maybe in the middle of a packet. That is the end of a capture, and no damage.
            let is_dying = INTERRUPTED.get().is_some_and(|at| at.elapsed() <= GRACE);
            let began = Instant::now();
            let next = self.chunks.recv_timeout(WAIT);
            if let Some(at) = INTERRUPTED.get() {
                WAITED.fetch_add(began.max(*at).elapsed().as_micros() as u64, Ordering::Relaxed);
            }
            self.chunk = match next {
                Ok(chunk) => Cursor::new(chunk?),
                Err(RecvTimeoutError::Disconnected) if !is_dying => return Ok(0),
                // The reader of files waits for the header as long as it takes.
                Err(RecvTimeoutError::Timeout) if INTERRUPTED.get().is_some() && self.chunk.position() == 0 => {
                    return Ok(0);
                }
                Err(_) => return Err(ErrorKind::WouldBlock.into()),
            };
        }
        self.chunk.read(buffer)
    }
}
