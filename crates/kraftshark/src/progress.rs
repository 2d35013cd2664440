//! Reads the frames, and meanwhile shows a progress bar or, with `--follow`, the problems as they begin and end.

use std::io::{self, ErrorKind, Write};

use kraft_capture::{IncrementalReader, ReadStep};
use kraft_protocol::util::Timestamp;
use kraft_report::Style;

use crate::arguments::ReportArguments;
use crate::pipe::should_stop;
use crate::progress_bar::{self, BarFeed};

/// The text after the position in a pipe.
const HINT: &str = "Ctrl+C prints the report";
/// The capture time between two checks for problem updates, in nanoseconds.
const UPDATE_INTERVAL_NANOS: u64 = 1_000_000_000;
/// The credit that each frame adds to the token bucket, in units of the [cost](IncrementalReader::update_cost) of a
/// check.
const CREDIT_PER_FRAME: u64 = 4;
/// The credit that is added for each second of capture time that has frames. It is enough to check a few dozen clients
/// every second.
const CREDIT_PER_SECOND: u64 = 200;
/// The initial credit, and the most that is carried over after a check. It is enough to check a small capture after
/// every second of capture time.
const MAX_CREDIT: u64 = 1_000_000;

/// Decides when to check for problem updates, like a token bucket. Checks have to be rationed: each one scans the whole
/// state, and one second of reading a file can cover a hundred thousand seconds of capture time.
///
/// Only the frames and their times count, so a file gives the same updates on each run and on each machine.
struct CheckSchedule {
    credit: u64,
    /// The time of the frame with which the current second has begun.
    second_began: Timestamp,
}

impl CheckSchedule {
    const fn new() -> CheckSchedule {
        CheckSchedule {
            credit: MAX_CREDIT,
            second_began: Timestamp(0),
        }
    }

    /// Counts a frame, and returns whether a check with this cost is due after it.
    fn is_due_after(&mut self, frame_time: Timestamp, cost: u64) -> bool {
        self.credit += CREDIT_PER_FRAME;
        if frame_time.0.abs_diff(self.second_began.0) < UPDATE_INTERVAL_NANOS {
            return false;
        }
        self.second_began = frame_time;
        self.credit += CREDIT_PER_SECOND;
        let Some(rest) = self.credit.checked_sub(cost) else {
            return false;
        };
        self.credit = rest.min(MAX_CREDIT);
        true
    }
}

/// Reads to the end of the input, or until the user presses Ctrl+C.
pub(crate) fn read_all(reader: &mut IncrementalReader, arguments: &ReportArguments) {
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
    let mut bar = BarFeed::new(HINT);
    while next_step(reader).is_some() {
        bar.update(reader.progress());
    }
}

/// Reads the input, and prints the problem updates after each second of capture time and when a pipe has no data.
fn follow(reader: &mut IncrementalReader, style: Style, out: &mut impl Write) -> io::Result<()> {
    let mut schedule = CheckSchedule::new();
    let mut has_unchecked_frames = false;
    let mut has_printed = false;
    let mut bar = BarFeed::new(HINT);

    while let Some(step) = next_step(reader) {
        bar.update(reader.progress());
        let is_due = match step {
            ReadStep::Frame(time) => schedule.is_due_after(time, reader.update_cost()),
            _ => has_unchecked_frames,
        };
        if step != ReadStep::WouldBlock {
            has_unchecked_frames = true;
        }
        if !is_due {
            continue;
        }

        has_unchecked_frames = false;
        for update in reader.problem_updates() {
            progress_bar::clear();
            update.write_text(style, out)?;
            has_printed = true;
        }
    }

    progress_bar::clear();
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

    /// The number of checks with this cost in a day that has ten frames per second.
    fn checks_in_a_day(cost: u64) -> usize {
        let mut schedule = CheckSchedule::new();
        let times = (1..=864_000).map(|frame| Timestamp(frame * 100_000_000));
        times.filter(|time| schedule.is_due_after(*time, cost)).count()
    }

    #[test]
    fn expensive_checks_are_rare_but_go_on() {
        assert_eq!([100_000, 2 * MAX_CREDIT].map(checks_in_a_day), [217, 10]);
    }

    #[test]
    fn a_few_clients_are_checked_after_each_second() {
        assert_eq!(checks_in_a_day(200), 86_400);
    }
}
