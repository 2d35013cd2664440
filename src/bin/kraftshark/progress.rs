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
/// A check for problem updates that is faster than this needs no backoff.
const CHEAP_CHECK: Duration = Duration::from_millis(5);
/// The backoff after a slower check, as a multiple of its duration. So checks take at most a tenth of the time.
const BACKOFF_FACTOR: u32 = 10;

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
    if arguments.options.check || !is_stdout_closed {
        read_with_progress_bar(reader);
    }
}

/// Reads the rest of the input. The bar is drawn on standard error, and only if that is a terminal.
fn read_with_progress_bar(reader: &mut IncrementalReader) {
    let started_at = Instant::now();
    let mut bar = None;
    let mut last_position = 0;
    while next_step(reader).is_some() {
        let (position, size) = reader.progress();
        if position != last_position && started_at.elapsed() > PROGRESS_BAR_DELAY {
            bar.get_or_insert_with(|| progress_bar(size)).set_position(position);
        }
        last_position = position;
    }
}

fn progress_bar(size: Option<u64>) -> ProgressBar {
    let template = match size {
        Some(_) => "Reading {wide_bar} {decimal_bytes} of {decimal_total_bytes}",
        None => "Reading: {decimal_bytes} so far. Ctrl+C prints the report",
    };
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    let bar = size.map_or_else(ProgressBar::no_length, ProgressBar::new);
    bar.with_style(style).with_finish(ProgressFinish::AndClear)
}

/// Reads the input, and prints the problem updates after each second of capture time and when the traffic pauses.
fn follow(reader: &mut IncrementalReader, style: Style, out: &mut impl Write) -> io::Result<()> {
    let mut last_checked_frame_time = Timestamp(0);
    let mut backoff_ends_at = Instant::now();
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
        if !is_due || Instant::now() < backoff_ends_at {
            continue;
        }

        let started_at = Instant::now();
        let updates = reader.problem_updates();
        backoff_ends_at = started_at + started_at.elapsed().saturating_sub(CHEAP_CHECK) * BACKOFF_FACTOR;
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
