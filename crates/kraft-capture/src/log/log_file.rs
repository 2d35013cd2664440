//! Recognizes a log segment or a snapshot, and reads its batches.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;
use std::sync::Arc;

use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::records::{BatchHeader, RecordCursor, batch_magic, batch_size, has_wrong_checksum};
use kraft_protocol::decode::{decode_log_record, is_metadata_batch, visit_log_records};
use kraft_protocol::util::Timestamp;
use kraft_protocol::views::Body;

/// The bytes of a batch that tell its size: its offset, its length, and up to its magic byte.
const PREFIX_SIZE: usize = 17;
pub(super) const BUFFER_SIZE: usize = 256 << 10;

/// What only a snapshot has.
#[derive(Clone, Copy, Debug)]
pub(super) struct SnapshotInfo {
    /// The offset after the last record that it covers. Only its file name has that.
    pub(super) end_offset: Option<i64>,
    /// The time of that record.
    pub(super) last_time: Option<Timestamp>,
}

/// A log segment or a snapshot that is not empty.
#[derive(Clone, Debug)]
pub(super) struct LogFile {
    pub(super) path: Arc<Path>,
    pub(super) size: u64,
    /// The offset of the first batch, or else the one in the name of a segment.
    pub(super) first_offset: i64,
    /// `None` for a segment.
    pub(super) snapshot: Option<SnapshotInfo>,
    /// Whether its records are those of the metadata log.
    pub(super) has_metadata: bool,
}

impl LogFile {
    /// The [end offset](SnapshotInfo::end_offset) of a snapshot.
    pub(super) fn end_offset(&self) -> Option<i64> {
        self.snapshot?.end_offset
    }

    /// The [last time](SnapshotInfo::last_time) of a snapshot.
    pub(super) fn last_time(&self) -> Option<Timestamp> {
        self.snapshot?.last_time
    }

    /// Looks at the first batches of a file. Returns `None` if it is empty, or has only zeros.
    pub(super) fn inspect(path: &Path) -> io::Result<Option<LogFile>> {
        /// The first ones may only have records that are newer than this release.
        const INSPECTED_BATCHES: usize = 8;

        let mut reader = FileBatches::open(path)?;
        let offset_in_name = offset_in_name(path);
        let is_checkpoint = path.extension().is_some_and(|extension| extension == "checkpoint");
        let mut file = LogFile {
            path: path.into(),
            size: path.metadata()?.len(),
            first_offset: offset_in_name.unwrap_or(0),
            snapshot: is_checkpoint.then_some(SnapshotInfo {
                end_offset: offset_in_name,
                last_time: None,
            }),
            has_metadata: is_checkpoint,
        };
        for index in 0..INSPECTED_BATCHES {
            let batch = match reader.advance() {
                Ok(true) => reader.batch(),
                Ok(false) if index == 0 => return Ok(None),
                // Damage is reported when the records before it have been read.
                Ok(false) | Err(_) => break,
            };
            if index == 0 {
                file.first_offset = batch.base_offset;
                if let SnapshotMark::Header(last_time) = SnapshotMark::of(&batch) {
                    file.snapshot = Some(SnapshotInfo {
                        end_offset: offset_in_name,
                        last_time,
                    });
                }
            }
            if is_metadata_batch(&batch) {
                file.has_metadata = true;
                break;
            }
        }
        Ok(Some(file))
    }
}

/// The number of 20 digits with which Kafka begins the names of segments and snapshots.
pub(super) fn offset_in_name(path: &Path) -> Option<i64> {
    const DIGITS: usize = 20;
    let digits = path.file_name()?.to_str()?.split(['.', '-']).next()?;
    if digits.len() == DIGITS {
        digits.parse().ok()
    } else {
        None
    }
}

/// The control records around the content of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotMark {
    /// The first, with the time of the last record that the snapshot covers.
    Header(Option<Timestamp>),
    Footer,
    Neither,
}

impl SnapshotMark {
    pub(super) fn of(batch: &BatchHeader) -> SnapshotMark {
        let mut mark = SnapshotMark::Neither;
        if batch.is_control {
            let mut tape = Tape::new();
            visit_log_records(batch, &mut RecordCursor::default(), |_, record| {
                let fields = decode_log_record(record, true, &mut tape).fields;
                match fields.map(|fields| Body::new(fields.view())) {
                    Some(Body::SnapshotHeaderRecord(header)) => {
                        let millis = header.last_contained_log_timestamp().filter(|millis| *millis > 0);
                        mark = SnapshotMark::Header(millis.map(Timestamp::from_millis));
                    }
                    Some(Body::SnapshotFooterRecord(_)) => mark = SnapshotMark::Footer,
                    _ => {}
                }
            });
        }
        mark
    }
}

/// A cursor over the batches of one file.
pub(super) struct FileBatches {
    file: BufReader<File>,
    batch: Vec<u8>,
    /// The position of the current batch in bytes, or of the one that could not be read.
    pub(super) position: u64,
}

impl FileBatches {
    pub(super) fn open(path: &Path) -> io::Result<FileBatches> {
        Ok(FileBatches {
            file: BufReader::with_capacity(BUFFER_SIZE, File::open(path)?),
            batch: Vec::new(),
            position: 0,
        })
    }

    /// Moves to the next batch. Returns false at the end of the file, or of its content if zeros fill the rest.
    ///
    /// # Errors
    /// If the batch is cut off or damaged. The text of the error continues a sentence about the batch.
    pub(super) fn advance(&mut self) -> io::Result<bool> {
        let damage = |text: &str| Err(io::Error::new(ErrorKind::InvalidData, text));
        self.position += self.batch.len() as u64;
        self.batch.clear();
        self.fill_to(PREFIX_SIZE)?;
        // With `log.preallocate`, and after a crash of the machine, a file is longer than its content.
        if self.batch.iter().all(|byte| *byte == 0) {
            self.batch.clear();
            return if self.has_only_zeros()? {
                Ok(false)
            } else {
                damage("is overwritten with zeros")
            };
        }
        if self.batch.len() < PREFIX_SIZE {
            return damage("is cut off");
        }
        let size = batch_size(&self.batch).filter(|size| *size <= RecordCursor::MAX_BATCH_SIZE);
        let (Some(size), Some(0..=2)) = (size, batch_magic(&self.batch)) else {
            return damage("has an invalid header");
        };
        self.fill_to(size)?;
        if self.batch.len() < size {
            return damage("is cut off");
        }
        if has_wrong_checksum(&self.batch) {
            return damage("has a wrong checksum");
        }
        Ok(true)
    }

    /// The batch that [`advance`](FileBatches::advance) has moved to.
    pub(super) fn batch(&self) -> BatchHeader<'_> {
        BatchHeader::parse(&self.batch).expect("a whole batch has a header")
    }

    /// Reads until the batch has `size` bytes, or the file ends. Memory is only taken for bytes that exist.
    fn fill_to(&mut self, size: usize) -> io::Result<()> {
        let missing = size.saturating_sub(self.batch.len());
        self.file.by_ref().take(missing as u64).read_to_end(&mut self.batch)?;
        Ok(())
    }

    fn has_only_zeros(&mut self) -> io::Result<bool> {
        loop {
            let bytes = self.file.fill_buf()?;
            if bytes.is_empty() || bytes.iter().any(|byte| *byte != 0) {
                return Ok(bytes.is_empty());
            }
            let count = bytes.len();
            self.file.consume(count);
        }
    }
}
