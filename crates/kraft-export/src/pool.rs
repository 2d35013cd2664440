//! Runs the work of an export on several threads, and passes the results on in the order of the input.
//!
//! ```text
//! items ──► held until they fill a job ──► a thread of the pool ──► the job's channel ──► the reading thread, job by job
//! ```
//!
//! A job is charged for its items, for its workspace and for its channel before it starts. A full channel blocks the job, and
//! an exhausted budget the reading thread. Jobs start in their order, so the oldest one always has a thread.

use std::any::Any;
use std::collections::VecDeque;
use std::fmt::{self, Debug};
use std::io::{self, ErrorKind, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use kraft_protocol::util::limits;
use rayon_core::{ThreadPool, ThreadPoolBuilder};

/// The size of the items that make a job. Handing one over takes some microseconds.
const JOB_BYTES: usize = 128 << 10;
/// A larger item is left to the caller, who needs no copy of it.
const MAX_ITEM_BYTES: usize = limits::POOL_BYTES / 8;
/// The workspace of a job, and its channel, each hold this many times the size of its items, up to [`MAX_ROOM`].
const ROOM_PER_BYTE: usize = 16;
const MAX_ROOM: usize = 8 << 20;
/// The size of the pieces in which text leaves a job, which is that of a pipe on Linux.
pub(crate) const PIECE_BYTES: usize = 64 << 10;
/// With this many jobs for each thread, none runs dry while the reading thread writes.
const JOBS_PER_THREAD: usize = 4;
/// If the items of a job take longer to arrive, threads gain nothing, and somebody may be waiting for the output.
const MAX_HOLD: Duration = Duration::from_millis(50);

/// What the threads of an [`OrderedPool`] do.
pub trait PoolWork: Send + Sync + 'static {
    /// The unit of input.
    type Item: Send;
    /// A result other than text. It should take no more memory than 64 KiB of text.
    type Message: Send;

    /// Processes consecutive items.
    ///
    /// # Errors
    /// If `output` fails, because the pool is gone.
    fn run(&self, items: Vec<Self::Item>, turn: JobTurn, output: &mut JobOutput<Self::Message>) -> io::Result<()>;
}

/// Lets a job use what depends on the order of the items, or needs more memory than its workspace.
#[derive(Debug)]
pub struct JobTurn {
    /// The bytes that the job may use before its turn.
    pub workspace: usize,
    signal: Receiver<()>,
}

impl JobTurn {
    /// Waits until all results of earlier jobs were received. Returns false if the pool is gone.
    pub fn wait(self) -> bool {
        self.signal.recv().is_ok()
    }
}

enum JobPiece<M> {
    Text(Vec<u8>),
    Message(M),
    Panic(Box<dyn Any + Send>),
}

/// The empty buffers for text. Otherwise, the allocator would keep giving their pages back to the kernel.
type SpareBuffers = Arc<Mutex<Vec<Vec<u8>>>>;

/// The destination for the text and the messages of a job.
pub struct JobOutput<M> {
    pieces: SyncSender<JobPiece<M>>,
    text: Vec<u8>,
    spare: SpareBuffers,
}

impl<M> JobOutput<M> {
    /// Passes a message on, after the text so far.
    ///
    /// # Errors
    /// If the pool is gone.
    pub fn send(&mut self, message: M) -> io::Result<()> {
        self.flush()?;
        self.send_piece(JobPiece::Message(message))
    }

    fn send_piece(&self, piece: JobPiece<M>) -> io::Result<()> {
        self.pieces.send(piece).map_err(|_| ErrorKind::BrokenPipe.into())
    }
}

impl<M> Write for JobOutput<M> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.text.capacity() == 0 {
            let spare = self.spare.lock().ok().and_then(|mut spare| spare.pop());
            self.text = spare.unwrap_or_else(|| Vec::with_capacity(PIECE_BYTES));
        }
        let length = bytes.len().min(PIECE_BYTES - self.text.len());
        self.text.extend_from_slice(&bytes[..length]);
        if self.text.len() == PIECE_BYTES {
            self.flush()?;
        }
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.text.is_empty() {
            return Ok(());
        }
        let text = std::mem::take(&mut self.text);
        self.send_piece(JobPiece::Text(text))
    }
}

/// A job whose results were not all received yet.
struct StartedJob<M> {
    pieces: Receiver<JobPiece<M>>,
    turn: SyncSender<()>,
    charge: usize,
}

/// Threads that process items, and whose results keep the order of the items. Dropping it ends their jobs.
pub struct OrderedPool<W: PoolWork> {
    work: Arc<W>,
    thread_count: usize,
    /// `None` until there is enough to do.
    threads: Option<ThreadPool>,
    /// The size of the items that were left to the caller since the last pause.
    declined_bytes: usize,
    held: Vec<W::Item>,
    held_bytes: usize,
    held_since: Option<Instant>,
    jobs: VecDeque<StartedJob<W::Message>>,
    charged: usize,
    spare: SpareBuffers,
}

impl<W: PoolWork> Debug for OrderedPool<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OrderedPool with {} jobs", self.jobs.len())
    }
}

impl<W: PoolWork> OrderedPool<W> {
    /// Prepares at most `thread_count` threads. With fewer than two, the pool takes no items.
    pub fn new(work: Arc<W>, thread_count: usize) -> OrderedPool<W> {
        OrderedPool {
            work,
            thread_count: thread_count.min(limits::POOL_THREADS),
            threads: None,
            declined_bytes: 0,
            held: Vec::new(),
            held_bytes: 0,
            held_since: None,
            jobs: VecDeque::new(),
            charged: 0,
            spare: SpareBuffers::default(),
        }
    }

    /// Whether to [`push`](Self::push) an item of this size. If not, the caller has to [`collect`](Self::collect) all results, and to
    /// process the item itself. So a small input starts no thread, and a slow one is not delayed.
    pub fn takes(&mut self, size: usize) -> bool {
        if self.thread_count < 2 || size > MAX_ITEM_BYTES {
            return false;
        }
        if self.declined_bytes < JOB_BYTES {
            self.declined_bytes += size;
            return false;
        }
        if self.threads.is_none() {
            self.threads = ThreadPoolBuilder::new().num_threads(self.thread_count).build().ok();
        }
        // The system may allow no further threads.
        if self.threads.is_none() {
            self.thread_count = 1;
        }
        self.threads.is_some()
    }

    /// Adds an item that the pool [takes](Self::takes). Call [`collect`](Self::collect) afterwards, which keeps the budget.
    pub fn push(&mut self, item: W::Item, size: usize) {
        self.held.push(item);
        self.held_bytes += size;
        self.held_since.get_or_insert_with(Instant::now);
        if self.held_bytes >= JOB_BYTES {
            self.start_job();
        }
    }

    /// Passes on the results that are ready: text to `out`, and messages to `receive`. Waits while too much is in flight, and with
    /// `wants_all` for the results of all items.
    ///
    /// # Errors
    /// If `out` or `receive` fails.
    #[inline]
    pub fn collect(
        &mut self,
        wants_all: bool,
        out: &mut dyn Write,
        receive: impl FnMut(W::Message, &mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        if !wants_all && self.held_since.is_none_or(|since| since.elapsed() <= MAX_HOLD) {
            return self.pass_on(self.thread_count * JOBS_PER_THREAD, out, receive);
        }
        if !self.held.is_empty() {
            self.start_job();
        }
        if !self.jobs.is_empty() {
            self.declined_bytes = 0;
        }
        self.pass_on(0, out, receive)
    }

    fn start_job(&mut self) {
        let size = std::mem::take(&mut self.held_bytes);
        let room = (size.max(JOB_BYTES) * ROOM_PER_BYTE).min(MAX_ROOM);
        let (sender, pieces) = sync_channel(room / PIECE_BYTES);
        let (turn, signal) = sync_channel(1);
        let charge = size + 2 * room;
        self.charged += charge;
        self.jobs.push_back(StartedJob { pieces, turn, charge });
        if self.jobs.len() == 1 {
            self.give_turn();
        }

        self.held_since = None;
        let items = std::mem::take(&mut self.held);
        let work = Arc::clone(&self.work);
        let turn = JobTurn {
            workspace: room,
            signal,
        };
        let mut output = JobOutput {
            pieces: sender,
            text: Vec::new(),
            spare: Arc::clone(&self.spare),
        };
        let threads = self.threads.as_ref().expect("the pool has taken the items");
        threads.spawn_fifo(move || {
            let run = || work.run(items, turn, &mut output).and_then(|()| output.flush());
            // An error only means that nobody waits for the results.
            if let Err(panic) = catch_unwind(AssertUnwindSafe(run)) {
                let _ = output.send_piece(JobPiece::Panic(panic));
            }
        });
    }

    fn give_turn(&self) {
        if let Some(first) = self.jobs.front() {
            // Most jobs never ask for their turn.
            let _ = first.turn.send(());
        }
    }

    /// Passes on results, and waits for them while more than `max_jobs` are started or the budget is exceeded.
    #[inline]
    fn pass_on(
        &mut self,
        max_jobs: usize,
        out: &mut dyn Write,
        mut receive: impl FnMut(W::Message, &mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        /// What the next job may need.
        const HEADROOM: usize = JOB_BYTES + MAX_ITEM_BYTES + 2 * MAX_ROOM;

        while let Some(first) = self.jobs.front() {
            let piece = if self.jobs.len() > max_jobs || self.charged + HEADROOM > limits::POOL_BYTES {
                first.pieces.recv().map_err(TryRecvError::from)
            } else {
                first.pieces.try_recv()
            };
            match piece {
                Ok(JobPiece::Text(mut text)) => {
                    out.write_all(&text)?;
                    text.clear();
                    if let Ok(mut spare) = self.spare.lock() {
                        spare.push(text);
                    }
                }
                Ok(JobPiece::Message(message)) => receive(message, out)?,
                Ok(JobPiece::Panic(panic)) => resume_unwind(panic),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => {
                    self.charged -= first.charge;
                    self.jobs.pop_front();
                    self.give_turn();
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Writes each item as `length` times its number, and counts the bytes.
    #[derive(Default)]
    struct Repeating {
        written: AtomicUsize,
        /// The odd numbers, each added in its job's turn.
        in_turn: Mutex<Vec<u8>>,
    }

    impl PoolWork for Repeating {
        type Item = (u8, usize);
        type Message = u8;

        fn run(&self, items: Vec<(u8, usize)>, turn: JobTurn, output: &mut JobOutput<u8>) -> io::Result<()> {
            let [(number, length)] = items[..] else {
                panic!("each item fills a job")
            };
            for _ in 0..length / 1000 {
                output.write_all(&[number; 1000])?;
                self.written.fetch_add(1000, Ordering::Relaxed);
            }
            if number % 2 == 1 && turn.wait() {
                self.in_turn.lock().unwrap().push(number);
            }
            output.send(number)
        }
    }

    fn started_pool(thread_count: usize) -> OrderedPool<Repeating> {
        let mut pool = OrderedPool::new(Arc::default(), thread_count);
        assert!(!pool.takes(JOB_BYTES) && pool.takes(JOB_BYTES));
        pool
    }

    #[test]
    fn results_and_turns_keep_the_order_of_the_items() {
        let items = Vec::from_iter((0..60).map(|number| (number, [3_000_000, 0, 1000][usize::from(number) % 3])));
        let mut expected = Vec::new();
        for &(number, length) in &items {
            expected.extend(vec![number; length]);
            expected.extend([b'#', number]);
        }
        for thread_count in [2, 16] {
            let mut pool = started_pool(thread_count);
            let mut out = Vec::new();
            let receive = |number, out: &mut dyn Write| out.write_all(&[b'#', number]);
            for &item in &items {
                pool.push(item, JOB_BYTES);
                pool.collect(false, &mut out, receive).unwrap();
            }
            pool.collect(true, &mut out, receive).unwrap();
            assert!(out == expected, "the output of {thread_count} threads differs");
            assert_eq!(*pool.work.in_turn.lock().unwrap(), Vec::from_iter((1..60).step_by(2)));
        }
    }

    #[test]
    fn the_output_in_flight_stays_within_the_budget() {
        struct Lagging(Arc<Repeating>, usize);

        impl Write for Lagging {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                assert!(self.0.written.load(Ordering::Relaxed) <= self.1 + limits::POOL_BYTES);
                self.1 += bytes.len();
                Ok(bytes.len())
            }

            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }

        let mut pool = started_pool(1000);
        let mut out = Lagging(Arc::clone(&pool.work), 0);
        for _ in 0..40 {
            pool.push((0, 20_000_000), 1 << 20);
            pool.collect(false, &mut out, |_, _| Ok(())).unwrap();
            assert!(pool.charged <= limits::POOL_BYTES);
        }
        pool.collect(true, &mut out, |_, _| Ok(())).unwrap();
        assert_eq!(out.1, 800_000_000);
    }

    #[test]
    fn one_thread_and_huge_items_are_left_to_the_caller() {
        let mut alone = OrderedPool::<Repeating>::new(Arc::default(), 1);
        assert!(!alone.takes(JOB_BYTES) && !alone.takes(JOB_BYTES));
        assert!(!started_pool(2).takes(MAX_ITEM_BYTES + 1));
    }

    #[test]
    #[should_panic = "each item fills a job"]
    fn a_panic_in_a_job_reaches_the_caller() {
        let mut pool = started_pool(2);
        pool.push((0, 0), 1);
        pool.push((1, 0), 1);
        let _ = pool.collect(true, &mut io::sink(), |_, _| Ok(()));
    }
}
