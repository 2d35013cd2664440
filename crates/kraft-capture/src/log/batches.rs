//! Reads the batches of a partition's files in their order, up to the first damage.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use kraft_export::FilePlace;
use kraft_protocol::decode::records::BatchHeader;
use kraft_protocol::util::{NameKind, RedactableText, TextSink, Timestamp};
use kraft_report::{NotRead, NotReadReason};

use super::log_file::{FileBatches, LogFile, SnapshotMark};

/// A cursor over the batches of some files.
pub(super) struct LogBatches {
    /// The files that are not finished, with the current one at the end.
    remaining: Vec<LogFile>,
    current: Option<FileBatches>,
    /// Whether each batch has to begin where the previous one has ended. Compaction leaves gaps in other logs.
    is_metadata_log: bool,
    next_offset: Option<i64>,
    has_footer: bool,
    /// The size of the finished files, in bytes.
    bytes_finished: u64,
    /// Why reading has stopped early.
    pub(super) damage: Option<NotRead>,
}

impl LogBatches {
    pub(super) fn new(files: &[LogFile], is_metadata_log: bool) -> LogBatches {
        LogBatches {
            remaining: files.iter().rev().cloned().collect(),
            current: None,
            is_metadata_log,
            next_offset: None,
            has_footer: false,
            bytes_finished: 0,
            damage: None,
        }
    }

    /// Moves to the next batch. Returns false after the last one, and at damage.
    pub(super) fn advance(&mut self) -> bool {
        while let (Some(file), None) = (self.remaining.last(), &self.damage) {
            let is_snapshot = file.snapshot.is_some();
            let result = match &mut self.current {
                Some(current) => current.advance(),
                None => FileBatches::open(&file.path).and_then(|opened| self.current.insert(opened).advance()),
            };
            match result {
                Ok(true) => return self.check_batch(is_snapshot),
                Ok(false) if is_snapshot && !self.has_footer => {
                    self.stop("is missing, because the snapshot is cut off");
                }
                Ok(false) => {
                    self.bytes_finished += file.size;
                    self.remaining.pop();
                    self.current = None;
                    self.has_footer = false;
                }
                Err(error) if error.kind() == io::ErrorKind::InvalidData => self.stop(&error.to_string()),
                Err(error) => self.stop(&format!("cannot be read: {error}")),
            }
        }
        false
    }

    /// Checks that the current batch follows the previous one. Its checksum does not cover its offset.
    fn check_batch(&mut self, is_snapshot: bool) -> bool {
        let batch = self.batch();
        let offsets = batch.base_offset..batch.next_offset;
        if is_snapshot {
            self.has_footer = SnapshotMark::of(&batch) == SnapshotMark::Footer;
        } else if let (Some(expected), true) = (self.next_offset.replace(offsets.end), self.is_metadata_log)
            && expected != offsets.start
        {
            self.stop_at_gap(expected);
        }
        self.damage.is_none()
    }

    /// Stops at the current batch, which does not begin at the `expected` offset.
    pub(super) fn stop_at_gap(&mut self, expected: i64) {
        let offset = self.batch().base_offset;
        let consequence = if offset > expected {
            "so the log has a gap"
        } else {
            "so the files overlap, or are from several nodes"
        };
        self.stop(&format!("has offset {offset} instead of {expected}, {consequence}"));
    }

    fn stop(&mut self, predicate: &str) {
        let place = self.place();
        let mut text = RedactableText::from(format!("The batch at byte {} of ", place.position));
        text.write_name(NameKind::File, |out| out.push_str(&place.path.to_string_lossy()));
        text.text += &format!(" {predicate}. Only the records before it were read");
        let is_in_later_file = place.position == 0 && self.bytes_finished > 0;
        let remedy = if self.remaining.len() > 1 || is_in_later_file {
            "To list the later files, name only those"
        } else {
            ""
        };
        self.damage = Some(NotRead {
            reason: NotReadReason::FileDamaged,
            text,
            remedy: remedy.to_owned(),
            count: 1,
        });
    }

    /// The batch that [`advance`](LogBatches::advance) has moved to.
    pub(super) fn batch(&self) -> BatchHeader<'_> {
        self.current.as_ref().expect("there is a current batch").batch()
    }

    /// The place of that batch.
    pub(super) fn place(&self) -> FilePlace {
        FilePlace {
            path: Arc::clone(&self.remaining.last().expect("there is a current file").path),
            position: self.position(),
        }
    }

    fn position(&self) -> u64 {
        self.current.as_ref().map_or(0, |current| current.position)
    }

    /// The number of bytes that were read.
    pub(super) fn bytes_read(&self) -> u64 {
        self.bytes_finished + self.position()
    }
}

/// The times of the first and the last record in some files; `None` if no record has a time.
pub(super) fn time_span<'a>(files: impl Iterator<Item = &'a [LogFile]>) -> Option<RangeInclusive<Timestamp>> {
    let mut span: Option<(i64, i64)> = None;
    for files in files {
        let mut batches = LogBatches::new(files, false);
        while batches.advance() {
            let batch = batches.batch();
            for millis in [batch.base_timestamp(), batch.max_timestamp()] {
                if let Some(millis @ 1..) = millis {
                    span = Some(span.map_or((millis, millis), |(first, last)| (first.min(millis), last.max(millis))));
                }
            }
        }
    }
    span.map(|(first, last)| Timestamp::from_millis(first)..=Timestamp::from_millis(last))
}
