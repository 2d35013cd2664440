//! The progress bar, which appears whenever the command reads for long without printing. It is drawn on standard error, and only if
//! that is a terminal.
//!
//! There is only one, so that the main pass and the searches ahead of it share a line, and whoever prints can remove it.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// The bar appears after this much silence, so that small files never show one.
const DELAY: Duration = Duration::from_millis(300);

#[derive(Default)]
struct SharedBar {
    /// The time of the first update since anything was printed.
    silent_since: Option<Instant>,
    bar: Option<ProgressBar>,
}

thread_local! {
    static SHARED: RefCell<SharedBar> = RefCell::default();
}

/// Removes the bar, so that something can be printed, and starts its delay again.
pub(crate) fn clear() {
    SHARED.take();
}

/// Moves the bar along with one reader, and removes it when that is done.
pub(crate) struct BarFeed {
    /// The text after the position in a pipe.
    hint: &'static str,
    last_position: u64,
    updates: u64,
}

impl BarFeed {
    /// `hint` says how to end the reading of a pipe.
    pub(crate) const fn new(hint: &'static str) -> BarFeed {
        BarFeed {
            hint,
            last_position: 0,
            updates: 0,
        }
    }

    /// Shows the number of bytes that were read, and the total if it is known.
    pub(crate) fn update(&mut self, (position, size): (u64, Option<u64>)) {
        /// The bar is also updated after this many calls. The position only changes once per read buffer, and the
        /// frames of one buffer may take long during a search for TLS keys.
        const UPDATES_PER_TICK: u64 = 64;

        self.updates += 1;
        if position == self.last_position && !self.updates.is_multiple_of(UPDATES_PER_TICK) {
            return;
        }
        self.last_position = position;
        SHARED.with_borrow_mut(|shared| {
            if shared.silent_since.get_or_insert_with(Instant::now).elapsed() <= DELAY {
                return;
            }
            let bar = shared.bar.get_or_insert_with(|| new_bar(size, self.hint));
            if let Some(size) = size {
                bar.set_length(size);
            }
            bar.set_position(position);
        });
    }
}

impl Drop for BarFeed {
    fn drop(&mut self) {
        clear();
    }
}

fn new_bar(size: Option<u64>, hint: &'static str) -> ProgressBar {
    let template = match size {
        Some(_) => "Reading {wide_bar} {decimal_bytes} of {decimal_total_bytes}, {elapsed}",
        None => "Reading: {decimal_bytes} so far. {msg}",
    };
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    let bar = size.map_or_else(ProgressBar::no_length, ProgressBar::new);
    bar.with_style(style)
        .with_message(hint)
        .with_finish(ProgressFinish::AndClear)
}
