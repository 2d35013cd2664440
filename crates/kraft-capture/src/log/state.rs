//! Loads the state of a cluster from a snapshot and the metadata log after it, as a controller does when it starts.

use std::io;

use kraft_protocol::util::{NameKind, NameTable, RedactableText, TextSink, Timestamp};
use kraft_report::{LogPosition, NotRead, NotReadReason};
use kraft_state::facts::image::{ChangeReader, MetadataChange};
use kraft_state::{LoggedBatch, LoggedImage};

use super::batches::{LogBatches, time_span};
use super::folder::PartitionFiles;
use super::log_file::LogFile;
use crate::file::time_selection::{TimeBounds, describe_time};

/// The state of a cluster according to its files.
pub(crate) struct LoadedImage {
    pub(crate) image: LoggedImage,
    pub(crate) position: LogPosition,
    /// The damage at which loading has stopped, and the records that could not be decoded.
    pub(crate) not_read: Vec<NotRead>,
}

/// Loads the state at the end of the only metadata log among the partitions, or at the end of the selected time.
///
/// # Errors
/// [`io::ErrorKind::InvalidInput`] if there is not exactly one metadata log, or if it lacks the history for that time.
pub(crate) fn load_image(
    partitions: &[PartitionFiles],
    times: TimeBounds,
    names: &NameTable,
) -> io::Result<LoadedImage> {
    let logs = partitions.iter().filter(|files| files.partition.is_metadata_log);
    let files = match Vec::from_iter(logs)[..] {
        [only] => only,
        [] => {
            return Err(invalid(
                "Only a metadata log has tables. Name the folder __cluster_metadata-0 of a node",
            ));
        }
        _ => return Err(invalid("These are the metadata logs of several nodes. Name only one")),
    };
    if times.since.is_some() {
        return Err(invalid(
            "The tables of a metadata log show one moment, so they take no start time. Use --until",
        ));
    }
    let until = times.in_log(|| time_span([files.listed()].into_iter()))?;
    let until = until.map(|times| times.end);

    let mut loader = Loader {
        loaded: LoadedImage {
            image: LoggedImage::default(),
            position: LogPosition {
                offset: None,
                time: None,
            },
            not_read: Vec::new(),
        },
        reader: ChangeReader::default(),
        names,
        unknown_records: None,
    };
    if let Some(snapshot) = choose_snapshot(files, until)? {
        loader.load_snapshot(snapshot);
        if snapshot.end_offset().is_none() || !loader.loaded.not_read.is_empty() {
            return Ok(loader.finish());
        }
    }
    let has_reached_time = loader.load_log(&files.segments, until);

    let next_offset = loader.loaded.image.next_offset();
    let is_intact = loader.loaded.not_read.is_empty();
    let has_later_snapshot = files.snapshots.iter().any(|file| file.end_offset() > Some(next_offset));
    match until {
        Some(until) if next_offset == 0 && is_intact => Err(invalid(format!(
            "The metadata log has no record before {}",
            describe_time(until)
        ))),
        Some(until) if has_later_snapshot && is_intact && !has_reached_time => Err(history_is_gone(files, Some(until))),
        _ => Ok(loader.finish()),
    }
}

/// The newest snapshot from before `until`; `None` if the log has to be read from its start.
fn choose_snapshot(files: &PartitionFiles, until: Option<Timestamp>) -> io::Result<Option<&LogFile>> {
    let log_start = files.segments.first().map(|segment| segment.first_offset);
    let is_usable = |file: &&LogFile| match file.end_offset() {
        // The snapshot from formatting has no record of the log, and the first leader decides what of it counts.
        Some(0) | None => {
            log_start.is_none() && (until.is_none() || file.last_time().is_some_and(|time| Some(time) < until))
        }
        Some(_) => until.is_none() || file.last_time() < until,
    };
    let snapshot = files.snapshots.iter().rfind(is_usable);
    let has_history = match snapshot {
        // Without a time, the gap is reported like any other.
        Some(snapshot) => until.is_none() || log_start <= snapshot.end_offset(),
        None => log_start == Some(0),
    };
    if has_history {
        Ok(snapshot)
    } else {
        Err(history_is_gone(files, until))
    }
}

fn history_is_gone(files: &PartitionFiles, until: Option<Timestamp>) -> io::Error {
    let log_start = files.segments.first().map(|segment| segment.first_offset);
    let mut complete = files.snapshots.iter().filter(|file| file.end_offset() >= log_start);
    let earliest = complete.find_map(LogFile::last_time);
    invalid(match (until, earliest, log_start) {
        (Some(until), Some(earliest), _) => format!(
            "The files no longer have the history up to {}. The next state that they have is that of a snapshot from {}",
            describe_time(until),
            describe_time(earliest)
        ),
        (_, _, Some(start)) => format!(
            "The metadata log begins at offset {start}, and no snapshot has the history before that. Name the whole folder, with \
             the names that Kafka has given its files"
        ),
        (_, _, None) => "The metadata log is empty".to_owned(),
    })
}

fn invalid(text: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, text.into())
}

struct Loader<'a> {
    loaded: LoadedImage,
    reader: ChangeReader,
    names: &'a NameTable,
    /// The entry for the records that could not be decoded.
    unknown_records: Option<NotRead>,
}

impl Loader<'_> {
    fn load_snapshot(&mut self, snapshot: &LogFile) {
        // Any positive offset makes the image count as complete.
        let end_offset = snapshot.end_offset().unwrap_or(0).max(1);
        let mut batches = LogBatches::new(std::slice::from_ref(snapshot), true);
        while batches.advance() {
            let batch = self.read(&batches);
            self.loaded.image.apply_snapshot_batch(end_offset, batch);
        }
        self.loaded.position = LogPosition {
            offset: snapshot.end_offset().filter(|end| *end > 0).map(|end| end - 1),
            time: snapshot.last_time(),
        };
        if let Some(damage) = &mut batches.damage {
            "To begin with an older snapshot, name all other files of the folder".clone_into(&mut damage.remedy);
            let changes = vec![(end_offset, MetadataChange::Unknown)];
            self.loaded
                .image
                .apply_snapshot_batch(end_offset, LoggedBatch { changes, frame: 0 });
        }
        self.loaded.not_read.extend(batches.damage);
    }

    /// Applies the batches after the snapshot. Returns whether it has stopped at one from `until` or later.
    fn load_log(&mut self, segments: &[LogFile], until: Option<Timestamp>) -> bool {
        let start = self.loaded.image.next_offset();
        let first = segments.partition_point(|segment| segment.first_offset <= start);
        let mut batches = LogBatches::new(&segments[first.saturating_sub(1)..], true);
        while batches.advance() {
            let header = batches.batch();
            let offsets = header.base_offset..header.next_offset;
            let time = header.max_timestamp().map(Timestamp::from_millis);
            let expected = self.loaded.image.next_offset();
            if offsets.start > expected {
                batches.stop_at_gap(expected);
            } else if offsets.end > expected {
                if until.is_some() && time >= until {
                    return true;
                }
                self.loaded.position = LogPosition {
                    offset: Some(offsets.end - 1),
                    time,
                };
                let batch = self.read(&batches);
                self.loaded.image.apply_batch(offsets, batch);
            }
        }
        self.loaded.not_read.extend(batches.damage);
        false
    }

    /// Reads the current batch, and counts the records in it that cannot be decoded.
    fn read(&mut self, batches: &LogBatches) -> LoggedBatch {
        let changes = self.reader.read(&batches.batch(), false, self.names);
        for _ in changes
            .iter()
            .filter(|(_, change)| matches!(change, MetadataChange::Unknown))
        {
            let entry = self.unknown_records.get_or_insert_with(|| {
                let place = batches.place();
                let mut text = RedactableText::from(format!("A record in the batch at byte {} of ", place.position));
                text.write_name(NameKind::File, |out| out.push_str(&place.path.to_string_lossy()));
                text.text += " could not be decoded, so the tables may lack changes";
                NotRead {
                    reason: NotReadReason::Undecoded,
                    text,
                    remedy: "It may be newer than this release. To see all such records: kraftshark records --list"
                        .to_owned(),
                    count: 0,
                }
            });
            entry.count += 1;
        }
        LoggedBatch { changes, frame: 0 }
    }

    fn finish(mut self) -> LoadedImage {
        self.loaded.not_read.extend(self.unknown_records);
        self.loaded
    }
}
