//! Puts the cells of `kraftshark records --list` into columns, and adds the delays.

use std::io;

use kraft_protocol::util::TimeDelta;
use kraft_report::format_duration;

use super::first_sends::FirstSends;
use super::list::ListCells;

/// A longer cell does not widen its column.
const MAX_COLUMN_WIDTH: usize = 40;
/// The narrowest widths of all columns but the value. They suit most offsets, sizes and delays, so that few lines shift.
const MIN_WIDTHS: [usize; 9] = [0, 0, 0, 0, 9, 5, 0, 8, 0];
const DELAY_COLUMN: usize = 7;
/// A record from a file has no client, no direction and no delay.
const CAPTURE_COLUMNS: [usize; 3] = [1, 2, DELAY_COLUMN];

/// Writes lines whose columns are as wide as their widest cell so far.
#[derive(Debug, Default)]
pub(super) struct ListLayout {
    first_sends: FirstSends,
    widths: [usize; MIN_WIDTHS.len()],
    line: String,
}

impl ListLayout {
    /// Writes the lines for the next records.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write(&mut self, cells: &ListCells, out: &mut dyn io::Write) -> io::Result<()> {
        let mut ends = cells.ends.iter();
        let mut start = 0;
        let mut next_cell = || {
            let end = *ends.next().expect("a record has all its cells");
            &cells.text[std::mem::replace(&mut start, end)..end]
        };
        for record in &cells.records {
            let delay = record.send.and_then(|send| self.first_sends.delay_of(send));
            if !record.has_cells {
                continue;
            }
            self.line.clear();
            for column in 0..MIN_WIDTHS.len() {
                match (column, delay) {
                    _ if record.send.is_none() && CAPTURE_COLUMNS.contains(&column) => {}
                    (DELAY_COLUMN, Some(delay)) => self.add_cell(column, &delay_text(delay)),
                    (DELAY_COLUMN, None) => self.add_cell(column, "-"),
                    _ => self.add_cell(column, next_cell()),
                }
            }
            self.line.extend([next_cell(), "\n"]);
            out.write_all(self.line.as_bytes())?;
        }
        Ok(())
    }

    fn add_cell(&mut self, column: usize, cell: &str) {
        const GAP: usize = 2;
        const SPACES: &str = "                                          ";

        let length = if cell.is_ascii() {
            cell.len()
        } else {
            cell.chars().count()
        };
        let width = &mut self.widths[column];
        if length <= MAX_COLUMN_WIDTH {
            *width = length.max(*width);
        }
        let padding = MIN_WIDTHS[column].max(*width).saturating_sub(length) + GAP;
        const { assert!(SPACES.len() == MAX_COLUMN_WIDTH + GAP) };
        self.line.extend([cell, &SPACES[..padding]]);
    }
}

fn delay_text(delay: TimeDelta) -> String {
    let mut text = format_duration(delay.as_secs_f64());
    // The clocks of merged captures may differ.
    if delay >= TimeDelta::ZERO {
        text.insert(0, '+');
    }
    text
}
