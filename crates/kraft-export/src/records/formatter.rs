//! Turns batches into output: on the reading thread, or in the jobs of a pool.

use std::io;
use std::sync::{Arc, Mutex};

use kraft_state::count_sighting;

use super::datum::{DatumExport, Undecoded};
use super::line::LineWriter;
use super::list::ListCells;
use super::list_layout::ListLayout;
use super::queue::RecordQueue;
use super::reserve::DecompressionReserve;
use super::row::RowWriter;
use super::search::RecordSearch;
use super::transfer::Transfer;
use super::unread::UnreadRecords;
use crate::pool::{JobOutput, JobTurn, PIECE_BYTES, PoolWork};

/// How records are written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RecordFormat {
    /// A line of JSON for each.
    #[default]
    Json,
    /// A line for people, in the order of time.
    List,
    /// A capture with a frame for each. The text is the name of the capture that they come from.
    Rows(Arc<str>),
}

/// What formats records in one of these ways.
#[derive(Debug)]
pub(super) enum RecordWriter {
    Json(LineWriter),
    List,
    Rows(Box<RowWriter>),
}

impl Default for RecordWriter {
    fn default() -> RecordWriter {
        RecordWriter::new(&RecordFormat::Json)
    }
}

impl RecordWriter {
    pub(super) fn new(format: &RecordFormat) -> RecordWriter {
        match format {
            RecordFormat::Json => RecordWriter::Json(LineWriter::default()),
            RecordFormat::List => RecordWriter::List,
            RecordFormat::Rows(source) => RecordWriter::Rows(Box::new(RowWriter::new(Arc::clone(source)))),
        }
    }
}

/// Reads, selects, decodes and formats the records in its queue.
#[derive(Debug, Default)]
pub(super) struct RecordFormatter {
    pub(super) writer: RecordWriter,
    pub(super) queue: RecordQueue,
    pub(super) decoder: DatumExport,
    pub(super) unread: UnreadRecords,
    /// The cells of a list that have no layout yet.
    pub(super) cells: ListCells,
    /// The number of records that were formatted since this was last taken.
    pub(super) count: u64,
}

impl RecordFormatter {
    /// Formats the next record, if it is selected. Returns false if there is none.
    ///
    /// # Errors
    /// If `out` cannot be written.
    #[inline]
    fn format_next(&mut self, search: &RecordSearch, out: &mut dyn io::Write) -> io::Result<bool> {
        let Some((record, transfer)) = self.queue.read_next(&mut self.unread) else {
            return Ok(false);
        };
        let decoder = &mut self.decoder;
        if search.selects(record, decoder, &mut transfer.discard_budget) {
            match &mut self.writer {
                RecordWriter::Json(lines) => lines.write(record, transfer, decoder, out)?,
                RecordWriter::List => self.cells.add(record, transfer, decoder).map_err(io::Error::other)?,
                RecordWriter::Rows(rows) => {
                    if !rows.write(record, out)? {
                        count_sighting(&mut self.unread.cut_rows, transfer.frame);
                    }
                }
            }
            self.count += u64::from(transfer.is_selected);
        }
        Ok(true)
    }

    /// Writes all records in the queue.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write_all(
        &mut self,
        search: &RecordSearch,
        layout: &mut ListLayout,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        while !self.queue.is_empty() {
            while self.cells.size() < PIECE_BYTES && self.format_next(search, out)? {}
            layout.write(&self.cells, out)?;
            self.cells.clear();
        }
        // The next job may need the reserve.
        self.queue.reserve.settle();
        Ok(())
    }

    /// Takes over the results of a job, as if this had formatted its records.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn append(
        &mut self,
        results: FormatResults,
        layout: &mut ListLayout,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        self.count += results.count;
        self.unread.append_batches(&results.unread);
        self.decoder.undecoded.append(results.undecoded);
        if results.repayment > 0 {
            self.queue.reserve.repayment += results.repayment;
            self.queue.reserve.settle();
        }
        layout.write(&results.cells, out)
    }

    fn take_results(&mut self) -> FormatResults {
        FormatResults {
            cells: std::mem::take(&mut self.cells),
            count: std::mem::take(&mut self.count),
            unread: std::mem::take(&mut self.unread),
            undecoded: std::mem::take(&mut self.decoder.undecoded),
            repayment: 0,
        }
    }
}

/// What a job has found besides its text.
pub(super) struct FormatResults {
    cells: ListCells,
    count: u64,
    unread: UnreadRecords,
    undecoded: Undecoded,
    /// It is only in the last results of a job, which may use the reserve until then.
    repayment: usize,
}

/// What the jobs of an export share.
pub(super) struct FormatWork {
    format: RecordFormat,
    search: RecordSearch,
    reserve: Mutex<DecompressionReserve>,
    /// The decoders that no job is using. The first one is only forked.
    decoders: Mutex<Vec<DatumExport>>,
}

impl FormatWork {
    /// Prepares jobs that have the same results as `formatter`.
    pub(super) fn like(formatter: &RecordFormatter, format: &RecordFormat, search: &RecordSearch) -> FormatWork {
        FormatWork {
            format: format.clone(),
            search: search.clone(),
            reserve: formatter.queue.reserve.shared(None).into(),
            decoders: vec![formatter.decoder.fork()].into(),
        }
    }

    fn take_decoder(&self) -> DatumExport {
        let mut decoders = self.decoders.lock().expect(NOT_POISONED);
        match decoders.len() {
            1 => decoders[0].fork(),
            length => decoders.swap_remove(length - 1),
        }
    }
}

const NOT_POISONED: &str = "no job panics with a lock";

impl PoolWork for FormatWork {
    type Item = Transfer;
    type Message = FormatResults;

    fn run(&self, transfers: Vec<Transfer>, turn: JobTurn, output: &mut JobOutput<FormatResults>) -> io::Result<()> {
        let reserve = self.reserve.lock().expect(NOT_POISONED).shared(Some(turn));
        let mut formatter = RecordFormatter {
            writer: RecordWriter::new(&self.format),
            queue: RecordQueue::new(transfers, reserve),
            decoder: self.take_decoder(),
            unread: UnreadRecords::default(),
            cells: ListCells::default(),
            count: 0,
        };
        while formatter.format_next(&self.search, output)? {
            // Only the reading thread knows which causes are listed.
            if formatter.cells.size() >= PIECE_BYTES || formatter.decoder.undecoded.is_nearly_full() {
                output.send(formatter.take_results())?;
            }
        }
        let results = FormatResults {
            repayment: formatter.queue.reserve.repayment,
            ..formatter.take_results()
        };
        self.decoders.lock().expect(NOT_POISONED).push(formatter.decoder);
        output.send(results)
    }
}
