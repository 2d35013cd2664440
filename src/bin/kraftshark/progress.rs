//! Reads the frames, and meanwhile shows a progress bar or, with `--follow`, the problems as they begin and end.

use std::io::{self, ErrorKind, Write};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use kraft::{IncrementalReader, ReadStep, Style, Timestamp};

use crate::arguments::ReportArguments;
use crate::pipe::should_stop;

/// The progress bar appears after this time, so that small files never show one.
const PROGRESS_BAR_DELAY: Duration = Duration::from_millis(300);
/// The capture time between two checks for problem updates, in nanoseconds.
const UPDATE_INTERVAL_NANOS: u64 = 1_000_000_000;
/// Checks for problem updates may take one part in this many of the time.
const CHECK_SHARE: u32 = 10;
/// The time that checks may take beyond their share. A small capture is so checked after each of its seconds.
const CHECK_BURST: Duration = Duration::from_millis(500);

/// Limits the time that checks for problem updates take, like a token bucket. A check looks at all that is known, and a
/// file can have a hundred thousand seconds of capture time in each second that it takes to read.
struct CheckBudget {
    /// The time at which the past checks will have taken no more than their share.
    repaid_at: Instant,
}

impl CheckBudget {
    fn allows_check(&self, now: Instant) -> bool {
        self.repaid_at <= now + CHECK_BURST * CHECK_SHARE
    }

    fn record_check(&mut self, started_at: Instant, duration: Duration) {
        self.repaid_at = self.repaid_at.max(started_at) + duration * CHECK_SHARE;
    }
}

/// Reads to the end of the input, or until the user presses Ctrl+C.
pub fn read_all(reader: &mut IncrementalReader, arguments: &ReportArguments) {
    if !arguments.follow {
        read_with_progress_bar(reader);
        return;
    }

    let uses_stderr = arguments.options.reserves_stdout();
    let result = if uses_stderr {
        follow(reader, Style::PLAIN, &mut io::stderr())
    } else {
        follow(reader, Style::of_stdout(), &mut io::stdout())
    };
    let Err(error) = result else {
        return;
    };

    // The verdict must cover the whole capture even if the updates cannot be printed. Stop early only if nobody is
    // going to see a verdict, as after `| head`.
    let is_stdout_closed = !uses_stderr && error.kind() == ErrorKind::BrokenPipe;
    if arguments.options.check.is_some() || !is_stdout_closed {
        read_with_progress_bar(reader);
    }
}

/// Reads the rest of the input.
fn read_with_progress_bar(reader: &mut IncrementalReader) {
    let mut bar = DelayedBar::new("Ctrl+C prints the report");
    while next_step(reader).is_some() {
        bar.update(reader.progress());
    }
}

/// A progress bar that appears if reading takes long. It is drawn on standard error, and only if that is a terminal.
pub struct DelayedBar {
    started_at: Instant,
    /// The text after the position in a pipe.
    hint: &'static str,
    last_position: u64,
    bar: Option<ProgressBar>,
}

impl DelayedBar {
    /// Starts the delay. `hint` says how to end the reading of a pipe.
    pub fn new(hint: &'static str) -> DelayedBar {
        DelayedBar {
            started_at: Instant::now(),
            hint,
            last_position: 0,
            bar: None,
        }
    }

    /// Shows the number of bytes that were read, and the total if it is known.
    pub fn update(&mut self, (position, size): (u64, Option<u64>)) {
        if position != self.last_position && self.started_at.elapsed() > PROGRESS_BAR_DELAY {
            let bar = self.bar.get_or_insert_with(|| progress_bar(size, self.hint));
            bar.set_position(position);
        }
        self.last_position = position;
    }
}

fn progress_bar(size: Option<u64>, hint: &'static str) -> ProgressBar {
    let template = match size {
        Some(_) => "Reading {wide_bar} {decimal_bytes} of {decimal_total_bytes}",
        None => "Reading: {decimal_bytes} so far. {msg}",
    };
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    let bar = size.map_or_else(ProgressBar::no_length, ProgressBar::new);
    bar.with_style(style)
        .with_message(hint)
        .with_finish(ProgressFinish::AndClear)
}

/// Reads the input, and prints the problem updates after each second of capture time and when the traffic pauses.
fn follow(reader: &mut IncrementalReader, style: Style, out: &mut impl Write) -> io::Result<()> {
    let mut last_checked_frame_time = Timestamp(0);
    let mut budget = CheckBudget {
        repaid_at: Instant::now(),
    };
    let mut has_unchecked_frames = false;
    let mut has_printed = false;

    while let Some(step) = next_step(reader) {
        let is_due = match step {
            ReadStep::Frame(time) => time.0.abs_diff(last_checked_frame_time.0) >= UPDATE_INTERVAL_NANOS,
            _ => has_unchecked_frames,
        };
        if step != ReadStep::WouldBlock {
            has_unchecked_frames = true;
        }
        if !is_due || !budget.allows_check(Instant::now()) {
            continue;
        }

        let started_at = Instant::now();
        let updates = reader.problem_updates();
        budget.record_check(started_at, started_at.elapsed());
        has_unchecked_frames = false;
        if let ReadStep::Frame(time) = step {
            last_checked_frame_time = time;
        }
        for update in updates {
            update.write_text(style, out)?;
            has_printed = true;
        }
    }

    for update in reader.problem_updates() {
        update.write_text(style, out)?;
        has_printed = true;
    }
    if has_printed {
        writeln!(out)?;
    }
    Ok(())
}

/// Reads one frame. Returns `None` at the end of the input, and after Ctrl+C.
fn next_step(reader: &mut IncrementalReader) -> Option<ReadStep> {
    let step = reader.step();
    if step == ReadStep::End || should_stop(step == ReadStep::WouldBlock) {
        return None;
    }
    Some(step)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The simulated time that all checks take, if one is due after each frame. `frame` and `check` are their durations.
    fn time_in_checks(frames: u32, frame: Duration, check: Duration) -> Duration {
        let mut now = Instant::now();
        let mut budget = CheckBudget { repaid_at: now };
        let mut total = Duration::ZERO;
        for _ in 0..frames {
            now += frame;
            if budget.allows_check(now) {
                budget.record_check(now, check);
                now += check;
                total += check;
            }
        }
        total
    }

    #[test]
    fn many_fast_checks_take_no_more_than_their_share() {
        let total = time_in_checks(50_000, Duration::from_micros(1), Duration::from_micros(300));
        assert!((CHECK_BURST..2 * CHECK_BURST).contains(&total), "{total:?}");
    }

    #[test]
    fn a_live_capture_is_checked_after_each_second() {
        let check = Duration::from_millis(50);
        assert_eq!(time_in_checks(1000, Duration::from_secs(1), check), check * 1000);
    }
}
