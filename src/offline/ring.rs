//! Finds the files that are missing from a ring buffer.

use std::path::Path;

use crate::bytes::time::{TimeDelta, Timestamp};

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
}

/// Follows the packets of files that continue each other.
#[derive(Debug, Default)]
pub(super) struct RingWatcher {
    /// The time of the last packet.
    last_time: Option<Timestamp>,
    /// The longest time without a packet so far, apart from the gaps.
    longest_pause: TimeDelta,
    /// The name of the file that has ended last.
    ended: Option<String>,
    /// The gaps so far.
    pub(super) gaps: Vec<RingGap>,
}

impl RingWatcher {
    /// Records that a file has no more packets.
    pub(super) fn on_file_end(&mut self, name: String) {
        self.ended = Some(name);
    }

    /// Records a packet, and returns whether a file seems to be missing before it. `new_file` is the name of its file if
    /// that starts with this packet, while no other file is being read.
    pub(super) fn on_packet(&mut self, time: Timestamp, new_file: Option<&str>) -> bool {
        let pause = time - self.last_time.replace(time).unwrap_or(time);
        if let (Some(before), Some(after)) = (&self.ended, new_file) {
            if self.is_gap(before, after, pause) {
                self.gaps.push(RingGap {
                    before: before.clone(),
                    after: after.to_owned(),
                    duration: pause,
                });
                return true;
            }
        }
        self.longest_pause = self.longest_pause.max(pause);
        false
    }

    /// dumpcap numbers its files. For other names, only a pause that is unlike all earlier ones shows a gap.
    fn is_gap(&self, before: &str, after: &str, pause: TimeDelta) -> bool {
        match (dumpcap_number(before), dumpcap_number(after)) {
            (Some(before), Some(after)) if after > before => after - before > 1,
            _ => pause > MIN_PAUSE.max(self.longest_pause * 2),
        }
    }
}

/// The number in a name like `kafka_00007_20261225120410.pcapng`. Since Wireshark 4.4, the option `-b nametimenum` puts
/// the time before the number.
fn dumpcap_number(path: &str) -> Option<u32> {
    const NUMBER_DIGITS: usize = 5;
    const TIME_DIGITS: usize = 14;

    let name = Path::new(path).file_name()?.to_str()?;
    let parts: Vec<&str> = name.split(['_', '.']).collect();
    let has_digits = |part: &str, count| part.len() == count && part.bytes().all(|byte| byte.is_ascii_digit());
    for pair in parts.windows(2) {
        for (number, time) in [(pair[0], pair[1]), (pair[1], pair[0])] {
            if has_digits(number, NUMBER_DIGITS) && has_digits(time, TIME_DIGITS) {
                return number.parse().ok();
            }
        }
    }
    None
}
