//! Finds the files that are missing from a ring buffer.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use kraft_protocol::util::{TimeDelta, Timestamp};

/// A shorter pause between two files is never taken for a missing file.
const MIN_PAUSE: TimeDelta = TimeDelta::from_secs(1);

/// A time between two files that no file covers.
#[derive(Clone, Debug)]
pub(crate) struct RingGap {
    /// The name of the file before the gap.
    pub(crate) before: String,
    /// The name of the file after the gap.
    pub(crate) after: String,
    /// The time from the last packet of one file to the first packet of the other.
    pub(crate) duration: TimeDelta,
    /// The time of that first packet.
    pub(crate) end: Timestamp,
}

/// The place of a file in one of dumpcap's ring buffers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RingPosition {
    /// The path without the number and the time.
    ring: String,
    number: u32,
}

/// A file that has no more packets.
#[derive(Debug)]
struct EndedFile {
    name: String,
    /// The time of its last packet.
    last_time: Timestamp,
}

/// The first packet of a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileStart<'a> {
    pub(crate) name: &'a str,
    /// Whether no other file is being read at that time.
    pub(crate) is_alone: bool,
}

/// Follows the packets of files that continue each other.
#[derive(Debug, Default)]
pub(crate) struct RingWatcher {
    /// The numbered files that were given, including those without packets.
    given: BTreeSet<RingPosition>,
    /// The numbered files that have ended.
    ended_in_ring: BTreeMap<RingPosition, EndedFile>,
    /// The last of the other files that have ended.
    ended: Option<EndedFile>,
    /// The time of the last packet.
    last_time: Option<Timestamp>,
    /// The longest time without a packet so far, apart from the gaps.
    longest_pause: TimeDelta,
    /// The gaps so far.
    pub(crate) gaps: Vec<RingGap>,
}

impl RingWatcher {
    /// Records that a file is part of the input.
    pub(crate) fn add_file(&mut self, name: &str) {
        self.given.extend(RingPosition::of(name));
    }

    /// Records that the last packet was the last one of its file.
    pub(crate) fn on_file_end(&mut self, name: &str) {
        let Some(last_time) = self.last_time else { return };
        let file = EndedFile {
            name: name.to_owned(),
            last_time,
        };
        match RingPosition::of(name) {
            Some(position) => {
                self.ended_in_ring.insert(position, file);
            }
            None => self.ended = Some(file),
        }
    }

    /// Records a packet, and returns whether a file seems to be missing before it. `start` is `None` unless it is the
    /// first packet of its file.
    pub(crate) fn on_packet(&mut self, time: Timestamp, start: Option<FileStart>) -> bool {
        let pause = time - self.last_time.replace(time).unwrap_or(time);
        let Some(gap) = start.and_then(|start| self.gap_before(start, time, pause)) else {
            self.longest_pause = self.longest_pause.max(pause);
            return false;
        };
        self.gaps.push(gap);
        true
    }

    /// dumpcap numbers its files. For other names, only a `pause` that is unlike all earlier ones shows a gap.
    fn gap_before(&self, start: FileStart, time: Timestamp, pause: TimeDelta) -> Option<RingGap> {
        let before = match RingPosition::of(start.name) {
            Some(position) => self.file_before_missing_number(&position)?,
            None if start.is_alone && pause > MIN_PAUSE.max(self.longest_pause * 2) => self.ended.as_ref()?,
            None => return None,
        };
        Some(RingGap {
            before: before.name.clone(),
            after: start.name.to_owned(),
            duration: time - before.last_time,
            end: time,
        })
    }

    /// The previous file of a ring that had packets. Returns `None` unless a number between the two was not given.
    fn file_before_missing_number(&self, position: &RingPosition) -> Option<&EndedFile> {
        let (previous, file) = self.ended_in_ring.range(..position).next_back()?;
        let given = self.given.range(previous..position).count();
        if previous.ring == position.ring && given < (position.number - previous.number) as usize {
            Some(file)
        } else {
            None
        }
    }
}

impl RingPosition {
    /// Parses a name like `kafka_00007_20261225120410.pcapng`. Since Wireshark 4.4, the option `-b nametimenum` puts the
    /// time before the number. Returns `None` for other names.
    fn of(path: &str) -> Option<RingPosition> {
        const NUMBER_DIGITS: usize = 5;
        const TIME_DIGITS: usize = 14;

        let path = Path::new(path);
        let parts: Vec<&str> = path.file_name()?.to_str()?.split(['_', '.']).collect();
        let has_digits = |part: &str, count| part.len() == count && part.bytes().all(|byte| byte.is_ascii_digit());
        for (index, pair) in parts.windows(2).enumerate() {
            for (number, time) in [(pair[0], pair[1]), (pair[1], pair[0])] {
                if has_digits(number, NUMBER_DIGITS) && has_digits(time, TIME_DIGITS) {
                    let prefix = parts[..index].join("_");
                    return Some(RingPosition {
                        ring: path.with_file_name(prefix).display().to_string(),
                        number: number.parse().ok()?,
                    });
                }
            }
        }
        None
    }
}
