//! Reads the frames, and shows meanwhile how far it has got, or what has happened.

use std::io::{self, ErrorKind, Write};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use kraft::{IncrementalReader, ReadStep, Style, Timestamp};

use crate::arguments::Arguments;
use crate::pipe::is_time_to_stop;

/// What takes less time needs no progress bar.
const BRIEF: Duration = Duration::from_millis(300);
/// A look for news that takes less time needs no rest after it.
const CHEAP: Duration = Duration::from_millis(5);
/// How much of a capture is read between two looks for news, in nanoseconds.
const BETWEEN_NEWS: u64 = 1_000_000_000;

/// Reads to the end, or until the user has had enough.
pub fn read(reading: &mut IncrementalReader, arguments: &Arguments) {
    if !arguments.follow {
        return with_progress(reading);
    }
    let is_apart = arguments.prints_only_report();
    let told = match is_apart {
        true => follow(reading, Style::PLAIN, &mut io::stderr()),
        false => follow(reading, Style::of_stdout(), &mut io::stdout()),
    };
    let Err(error) = told else { return };
    // A verdict is about the whole capture, also without news. Only if nobody will get one, as after `| head`, the reading ends here.
    let has_reader_left = !is_apart && error.kind() == ErrorKind::BrokenPipe;
    if arguments.check || !has_reader_left {
        with_progress(reading);
    }
}

/// The bar is on standard error, and only if that is a terminal.
fn with_progress(reading: &mut IncrementalReader) {
    let began = Instant::now();
    let mut bar = None;
    let mut shown = 0;
    while next(reading).is_some() {
        let (position, size) = reading.progress();
        if position != std::mem::replace(&mut shown, position) && began.elapsed() > BRIEF {
            bar.get_or_insert_with(|| progress_bar(size)).set_position(position);
        }
    }
}

fn progress_bar(size: Option<u64>) -> ProgressBar {
    let (bar, template) = match size {
        Some(size) => (
            ProgressBar::new(size),
            "Reading {wide_bar} {decimal_bytes} of {decimal_total_bytes}",
        ),
        None => (
            ProgressBar::no_length(),
            "Reading: {decimal_bytes} so far. Ctrl+C prints the report",
        ),
    };
    bar.with_style(ProgressStyle::with_template(template).expect("it is valid"))
        .with_finish(ProgressFinish::AndClear)
}

/// Looks for news after each second of the capture, and when it falls silent. If that is dear, it takes a tenth of the time at most.
fn follow(reading: &mut IncrementalReader, style: Style, out: &mut impl Write) -> io::Result<()> {
    let mut looked_at = Timestamp(0);
    let mut rests_until = Instant::now();
    let mut has_read = false;
    let mut has_told = false;
    loop {
        let step = next(reading);
        let is_due = match step {
            Some(ReadStep::Frame(time)) => time.0.abs_diff(looked_at.0) >= BETWEEN_NEWS,
            _ => has_read,
        };
        has_read |= step != Some(ReadStep::WouldBlock);
        if step.is_none() || (is_due && Instant::now() >= rests_until) {
            let began = Instant::now();
            let news = reading.problem_updates();
            rests_until = began + began.elapsed().saturating_sub(CHEAP) * 10;
            has_read = false;
            has_told = has_told || !news.is_empty();
            looked_at = if let Some(ReadStep::Frame(time)) = step {
                time
            } else {
                looked_at
            };
            news.iter().try_for_each(|news| news.write_text(style, out))?;
        }
        if step.is_none() {
            return if has_told { writeln!(out) } else { Ok(()) };
        }
    }
}

/// The next step, unless it is the last one.
fn next(reading: &mut IncrementalReader) -> Option<ReadStep> {
    Some(reading.step()).filter(|step| *step != ReadStep::End && !is_time_to_stop(*step == ReadStep::WouldBlock))
}
