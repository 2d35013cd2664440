//! Reads the packets of all captures into the analysis, and describes the files and packets that could not be read.

use std::io;
use std::ops::ControlFlow;
use std::task::Poll;

use kraft_analysis::Analysis;
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::{NameKind, RedactableText, TextSink, Timestamp};
use kraft_report::{NotRead, NotReadReason, Report, not_read};

use super::observer::PduObserver;
use super::processor::FrameProcessor;
use crate::file::merge::{DamagedFile, MergedCaptures, MergedPacket};
use crate::file::origins::FrameOrigins;
use crate::file::progress::ReaderProgress;
use crate::file::ring::RingGap;
use crate::file::time_selection::{TimeBounds, TimePlace, TimeSelection};
use crate::network::link::SkippedPackets;

/// The result of an attempt to read a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadStep {
    /// A frame with this time was read.
    Frame(Timestamp),
    /// A stream has no data yet: it failed with [`io::ErrorKind::WouldBlock`].
    WouldBlock,
    /// All captures were read to their end.
    End,
}

/// A function that is called after each frame, and can stop the reading.
pub(crate) type ProgressHandler<'a> = dyn FnMut(ReaderProgress) -> ControlFlow<()> + 'a;

/// Connects the merged captures to the analysis.
pub struct Pipeline<'a, O> {
    pub(crate) captures: MergedCaptures<'a>,
    /// The consumer of the packets.
    pub processor: FrameProcessor<O>,
    pub(crate) times: TimeSelection,
    /// Whether the observer also gets the packets around the selected time.
    has_context: bool,
    /// The files of the frames; `None` unless a report has to name them.
    pub(crate) origins: Option<FrameOrigins>,
}

impl<'a, O: PduObserver> Pipeline<'a, O> {
    pub(crate) const fn new(captures: MergedCaptures<'a>, processor: FrameProcessor<O>, bounds: TimeBounds) -> Self {
        Pipeline {
            captures,
            processor,
            times: TimeSelection::new(bounds),
            has_context: false,
            origins: None,
        }
    }

    /// Reads the next frame.
    pub fn step(&mut self) -> ReadStep {
        if self.processor.is_full() {
            self.captures.abort("there are more frames than can be numbered");
        }
        if self.processor.has_row() {
            return self.end();
        }
        let previous = self.processor.last_frame();
        let secrets = &mut self.processor.sink.secrets;
        secrets.poll();
        match self.captures.next_packet(&mut |lines| secrets.add_block(lines)) {
            Poll::Ready(Some(MergedPacket {
                packet,
                follows_gap,
                point,
                other_frames,
                origin,
            })) => {
                self.processor.skip(other_frames);
                let time = packet.time;
                let observer = &mut self.processor.sink.observer;
                let place = self
                    .times
                    .add(time, |range| self.has_context = observer.select_time(range));
                let is_needed = match place {
                    TimePlace::Inside => true,
                    TimePlace::Around => self.has_context,
                    TimePlace::Past => observer.awaits_response(),
                };
                if !is_needed {
                    // A live capture would never end. In a file, the time may go back.
                    if place == TimePlace::Past && self.captures.size.is_none() {
                        return self.end();
                    }
                    self.processor.skip(1);
                    return ReadStep::Frame(time);
                }

                if follows_gap {
                    self.processor.on_missing_file(time);
                }
                self.processor.sink.observer.on_packet(&packet);
                self.processor.process(&packet, point);
                if let (Some(origins), Some(last)) = (&mut self.origins, self.processor.last_frame()) {
                    origins.add(last.frame, origin);
                }
                if previous.is_some_and(|previous| self.captures.points.update(previous)) {
                    self.processor.on_points_changed(&self.captures.points);
                }
                ReadStep::Frame(time)
            }
            Poll::Ready(None) => self.end(),
            Poll::Pending => ReadStep::WouldBlock,
        }
    }

    fn end(&mut self) -> ReadStep {
        self.processor.finish();
        if let Some(last) = self.processor.last_frame() {
            self.captures.points.update(last);
        }
        self.processor.on_points_changed(&self.captures.points);
        ReadStep::End
    }

    /// Reads all frames, or those until `on_progress` breaks. That function also sees the observer.
    pub(crate) fn run(
        &mut self,
        mut on_progress: impl FnMut(ReaderProgress, &mut O) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        loop {
            let step = self.step();
            if step == ReadStep::End {
                return ControlFlow::Continue(());
            }
            let progress = ReaderProgress::of(&self.captures, step == ReadStep::WouldBlock);
            if on_progress(progress, &mut self.processor.sink.observer).is_break() {
                self.processor.finish();
                return ControlFlow::Break(());
            }
        }
    }

    /// Lets the observer make its report after the last frame, and adds what only the reader of the files knows.
    pub(crate) fn report(&mut self, make: impl FnOnce(&mut O, &Analysis) -> Report) -> Report {
        let sink = &mut self.processor.sink;
        // Free the tape of the last message before the report allocates its memory.
        sink.tape = Tape::new();
        let mut report = make(&mut sink.observer, &sink.analysis);
        let all_frames = report.capture.frames.saturating_add(self.captures.other_frames);
        report.capture.frames = self.times.count().unwrap_or(all_frames);
        for entry in self.unread_packets() {
            report.add_not_read(entry);
        }
        report
    }

    /// Checks after the last packet that there is something to judge.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] for a file of records, and if no packet is in the selected time.
    pub(crate) fn require_traffic(&self) -> io::Result<()> {
        match not_read::describe_rows(self.processor.sink.analysis.state()) {
            Some(entry) => Err(io::Error::new(io::ErrorKind::InvalidInput, entry.to_string())),
            None => self.times.require_packets(),
        }
    }

    /// The number of bytes that were read, and the total size in bytes. The total is `None` if a capture is a stream.
    pub(crate) fn progress(&self) -> (u64, Option<u64>) {
        self.captures.progress()
    }

    /// Describes the damaged and the missing files in the selected time, and the packets that could not be parsed.
    fn unread_packets(&self) -> Vec<NotRead> {
        let selected = &self.times.range;
        let damaged = self.captures.damaged_files.iter();
        let damaged = damaged.filter(|file| file.last_time < Some(selected.end));
        let mut entries: Vec<NotRead> = damaged.map(describe_damaged_file).collect();
        entries.extend(describe_unopened_files(&self.captures.unopened_files));
        let is_selected = |gap: &&RingGap| gap.end > selected.start && gap.end - gap.duration < selected.end;
        let gaps = Vec::from_iter(self.captures.ring.gaps.iter().filter(is_selected));
        if let Some(first) = gaps.first() {
            entries.push(describe_gaps(first, gaps.len()));
        }
        add_skipped_packets(self.processor.parser.skipped, &mut entries);
        entries.extend(describe_exported_tls(self.processor.exported_tls()));
        entries
    }

    /// Describes all that could not be read, for a reader that makes no report.
    pub(crate) fn not_read(&self) -> Vec<NotRead> {
        not_read::without_report(&self.processor.sink.analysis, self.unread_packets())
    }
}

/// Fails unless the whole capture was read. `not_read` has the parts that were not.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`], with all parts and their remedies in the message.
pub(crate) fn require_complete(not_read: &[NotRead]) -> io::Result<()> {
    if not_read.is_empty() {
        return Ok(());
    }
    let mut text = "The capture could not be read completely:".to_owned();
    for entry in not_read {
        text += &format!("\n  {entry}");
    }
    text += "\nTo accept that, use kraft::Reader::allow_incomplete";
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}

/// Panics where [`require_complete`] fails. An iterator calls this at its end, where it cannot return an error.
pub(crate) fn assert_complete(not_read: &[NotRead]) {
    if let Err(error) = require_complete(not_read) {
        panic!("{error}");
    }
}

fn describe_damaged_file(file: &DamagedFile) -> NotRead {
    let mut text = RedactableText::default();
    text.write_name(NameKind::File, |out| out.push_str(&file.name));
    match file.packets {
        // A running ring buffer deletes its oldest file.
        0 if file.error.kind() == io::ErrorKind::NotFound => text.text += " was removed before it could be read: ",
        0 => text.text += " is truncated or corrupt before its first packet: ",
        packets => text.text += &format!(" is truncated or corrupt after packet {packets}: "),
    }
    // The error may repeat the name of the file, so it has to be masked, too.
    text.write_name(NameKind::ServerMessage, |out| out.push_str(&file.error.to_string()));
    NotRead {
        reason: NotReadReason::FileDamaged,
        text,
        remedy: "Stop the capture with Ctrl+C before you copy its file, and check that the disk is not full".into(),
        count: 1,
    }
}

/// Describes the files that the limit of open files has kept out, if there are any.
pub(crate) fn describe_unopened_files(names: &[String]) -> Option<NotRead> {
    let first = names.first()?;
    let mut text = RedactableText::from(format!(
        "More files cover the same time than can be open at once. That leaves out {} of them, first ",
        names.len()
    ));
    text.write_name(NameKind::File, |out| out.push_str(first));
    Some(NotRead {
        reason: NotReadReason::Limit,
        text,
        remedy: "Raise the limit of open files (ulimit -n), or merge some of the files with mergecap".into(),
        count: names.len() as u64,
    })
}

fn describe_gaps(first: &RingGap, count: usize) -> NotRead {
    let mut text = RedactableText::default();
    text.text += &format!("No file covers the {:.1} s between ", first.duration.as_secs_f64());
    text.write_name(NameKind::File, |out| out.push_str(&first.before));
    text.text += " and ";
    text.write_name(NameKind::File, |out| out.push_str(&first.after));
    if count > 1 {
        text.text += &format!(". The files have {count} such gaps");
    }
    NotRead {
        reason: NotReadReason::PacketsMissing,
        text,
        remedy: "If a file of the ring buffer is missing, add it. Read unrelated captures one at a time".into(),
        count: count as u64,
    }
}

fn describe_exported_tls(count: u64) -> Option<NotRead> {
    (count > 0).then(|| NotRead {
        reason: NotReadReason::Encrypted,
        text: format!("{count} of the exported PDUs are still encrypted").into(),
        remedy: "Give Wireshark the keys, and export the PDUs at OSI layer 7".into(),
        count,
    })
}

fn add_skipped_packets(skipped: SkippedPackets, entries: &mut Vec<NotRead>) {
    let mut add = |reason, count, text: String, remedy: &str| {
        entries.push(NotRead {
            reason,
            text: text.into(),
            remedy: remedy.to_owned(),
            count,
        });
    };

    if let Some((count, link)) = skipped.unknown_links {
        let link = u32::from(link);
        let text = format!("{count} of the frames have a link type that only Wireshark reads ({link})");
        let remedy = "Use the plugin: tshark -q -r FILE -z kraft,report";
        add(NotReadReason::Undecoded, count, text, remedy);
    }
    if let Some((count, frame)) = skipped.unknown_tunnels {
        let text = format!(
            "Kafka may be inside a tunnel that kraftshark does not read, in {count} of the frames, first in frame {frame}"
        );
        let remedy = "Use the plugin: tshark -q -r FILE -z kraft,report. A tunnel on an unusual port needs Decode As, \
                      such as -d udp.port==4000,vxlan";
        add(NotReadReason::Undecoded, count, text, remedy);
    }
    if let count @ 1.. = skipped.cut_headers {
        let text = format!("The headers are cut in {count} of the frames, so they were skipped");
        let remedy =
            "Capture without a snap length: tcpdump -s 0. If a switch mirrors the traffic, turn off its truncation";
        add(NotReadReason::PacketsCut, count, text, remedy);
    }
    if let count @ 1.. = skipped.incomplete_datagrams {
        let text = format!("{count} of the fragmented IP packets could not be reassembled, and may have been Kafka's");
        let remedy = "Capture with a filter for hosts, not for ports: only the first fragment of a packet has a port";
        add(NotReadReason::PacketsMissing, count, text, remedy);
    }
}
