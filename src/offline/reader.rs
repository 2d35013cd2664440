//! The public entry points for reading capture files.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, Read};
use std::path::Path;
use std::task::Poll;
use std::time::Duration;

use super::dissect::PduObserver;
use super::link::SkippedPackets;
use super::merge::{CaptureSource, DamagedFile, MergedCaptures, MergedPacket};
use super::processor::FrameProcessor;
use super::ring::RingGap;
use crate::analysis::{Analysis, Pdu, Summary};
use crate::bytes::name::{NameKind, RedactableText, TextSink};
use crate::bytes::tape::Tape;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::decode::message::RecordsWanted;
use crate::report::mask::NameMasker;
use crate::report::message::Message;
use crate::report::selection::TappedPdu;
use crate::report::taps::Tap;
use crate::report::updates::{ProblemTracker, ProblemUpdate};
use crate::report::{NotRead, NotReadReason, Report};
use crate::state::copies::OriginalsOnly;

/// Analyzes a capture file: pcap or pcapng, optionally compressed with gzip.
///
/// # Errors
/// Fails if the file cannot be opened or is not a capture. A truncated or corrupt file is not an error: the report
/// covers everything before the damage, and lists [`NotReadReason::FileDamaged`].
pub fn report(path: impl AsRef<Path>) -> io::Result<Report> {
    Reader::new().file(path).report()
}

/// Analyzes a capture from memory, a pipe, or any other reader.
///
/// # Errors
/// Fails in the same cases as [`report`].
pub fn report_from(capture: impl Read) -> io::Result<Report> {
    Reader::new().stream("The capture", capture).report()
}

/// Iterates over the requests and responses in a capture file.
///
/// # Errors
/// Fails in the same cases as [`report`].
pub fn messages(path: impl AsRef<Path>) -> io::Result<Messages<'static>> {
    Reader::new().file(path).messages()
}

/// A builder for reading several captures as one, or for reading with other than the default settings.
///
/// ```
/// let reader = kraft::Reader::new().file("captures/ok/v4-kafka-3.9.pcap").port(19092);
/// assert_eq!(reader.report()?.capture.brokers, 2);
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Default)]
#[must_use = "it reads nothing until it is asked for a report or for messages"]
pub struct Reader<'a> {
    sources: Vec<CaptureSource<'a>>,
    analysis: Analysis,
    mask: Option<NameMasker>,
}

impl<'a> Reader<'a> {
    /// Creates a reader without captures, with Kafka's default ports and session timeout.
    pub fn new() -> Reader<'a> {
        Reader::default()
    }

    /// Adds a file. Several captures are merged by packet time, and frames are numbered in that order, as by
    /// `mergecap`.
    pub fn file(mut self, path: impl AsRef<Path>) -> Self {
        self.sources.push(CaptureSource::Path(path.as_ref().to_owned()));
        self
    }

    /// Adds a capture from any reader. `name` is used in error messages.
    pub fn stream(mut self, name: &str, capture: impl Read + 'a) -> Self {
        self.sources
            .push(CaptureSource::Stream(name.to_owned(), Box::new(capture)));
        self
    }

    /// Adds a broker port, in addition to 9092. Plaintext Kafka is detected on any port by its first request, so this
    /// is only needed for connections that start before the capture, that fail, or that use TLS.
    pub fn port(mut self, port: u16) -> Self {
        self.analysis.state.ports.brokers.push(port);
        self
    }

    /// Adds a controller port, in addition to 9093.
    pub fn controller_port(mut self, port: u16) -> Self {
        self.analysis.state.ports.controllers.push(port..=port);
        self
    }

    /// Sets the controllers' `broker.session.timeout.ms`, if it is not the default of 9 s. A value in the metadata log
    /// takes precedence.
    pub fn session_timeout(mut self, timeout: Duration) -> Self {
        self.analysis.state.assumed_timeout = Some(TimeDelta(timeout.as_nanos().try_into().unwrap_or(i64::MAX)));
        self
    }

    /// Decompresses and checks the records of every batch. By default, the header and the checksum of every batch are
    /// checked, but the records only in the first 256 KiB of each connection, and again after a producer's error.
    pub fn verify(mut self) -> Self {
        self.analysis.verify_all_records(true);
        self
    }

    /// Masks the report and the problem updates, so that they can go into a ticket. Hosts, users, clients, groups,
    /// topics and ids become `host-1`, `topic-2` and so on, error messages from servers are omitted, and filters
    /// contain only frame numbers. [Messages](Reader::messages) are never masked.
    pub fn mask(mut self) -> Self {
        self.mask = Some(NameMasker::default());
        self
    }

    /// Reads all captures to their end, and returns the diagnosis.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`]. The error message names the capture.
    pub fn report(self) -> io::Result<Report> {
        let mut reader = self.start()?;
        while reader.step() != ReadStep::End {}
        Ok(reader.report())
    }

    /// Iterates over the requests and responses in all captures.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`].
    pub fn messages(self) -> io::Result<Messages<'a>> {
        self.observe(MessageQueue::default()).map(Messages)
    }

    /// Starts reading frame by frame, for a progress bar or a live capture.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`].
    pub fn start(mut self) -> io::Result<IncrementalReader<'a>> {
        Ok(IncrementalReader {
            mask: self.mask.take(),
            pipeline: self.observe(Tap::unfiltered())?,
            tracker: ProblemTracker::default(),
        })
    }

    /// Starts reading frame by frame, and passes each PDU to `observer`.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`].
    #[doc(hidden)]
    pub fn observe<O: PduObserver>(self, observer: O) -> io::Result<Pipeline<'a, O>> {
        Ok(Pipeline {
            captures: MergedCaptures::new(self.sources)?,
            processor: FrameProcessor::new(self.analysis, observer),
        })
    }
}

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

/// Connects the merged captures to the analysis.
pub struct Pipeline<'a, O> {
    captures: MergedCaptures<'a>,
    /// The consumer of the packets.
    pub processor: FrameProcessor<O>,
}

impl<O: PduObserver> Pipeline<'_, O> {
    /// Reads the next frame.
    pub fn step(&mut self) -> ReadStep {
        if self.processor.is_full() {
            self.captures.abort("there are more frames than can be numbered");
        }
        match self.captures.next_packet() {
            Poll::Ready(Some(MergedPacket { packet, follows_gap })) => {
                if follows_gap {
                    self.processor.on_missing_file(packet.time);
                }
                self.processor.process(&packet);
                ReadStep::Frame(packet.time)
            }
            Poll::Ready(None) => {
                self.processor.finish();
                ReadStep::End
            }
            Poll::Pending => ReadStep::WouldBlock,
        }
    }

    /// Adds the damaged and the missing files, and the packets that were skipped to a report.
    fn add_not_read(&self, report: &mut Report) {
        for file in &self.captures.damaged_files {
            report.add_not_read(describe_damaged_file(file));
        }
        if let [first, ..] = self.captures.gaps() {
            report.add_not_read(describe_gaps(first, self.captures.gaps().len()));
        }
        add_skipped_packets(self.processor.parser.skipped, report);
    }
}

fn describe_damaged_file(file: &DamagedFile) -> NotRead {
    let mut text = RedactableText::default();
    text.write_name(NameKind::File, |out| out.push_str(&file.name));
    match file.packets {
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

fn add_skipped_packets(skipped: SkippedPackets, report: &mut Report) {
    let mut add = |reason, count, text: String, remedy: &str| {
        report.add_not_read(NotRead {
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

/// Reads captures one frame at a time. Created by [`Reader::start`].
pub struct IncrementalReader<'a> {
    pipeline: Pipeline<'a, Tap>,
    tracker: ProblemTracker,
    mask: Option<NameMasker>,
}

impl IncrementalReader<'_> {
    /// Reads the next frame.
    pub fn step(&mut self) -> ReadStep {
        self.pipeline.step()
    }

    /// The number of bytes that were read, and the total size in bytes. The total is `None` if a capture is a stream.
    pub fn progress(&self) -> (u64, Option<u64>) {
        (self.pipeline.captures.position(), self.pipeline.captures.size)
    }

    /// Whether a capture has contained TLS keys so far. Only Wireshark can use them.
    pub fn has_secrets(&self) -> bool {
        self.pipeline.captures.has_secrets
    }

    /// The ports on which servers have responded to unencrypted requests so far, except for the default and the
    /// configured ones, in ascending order. Wireshark needs *Decode As* if such a port belongs to another protocol.
    pub fn detected_ports(&self) -> Vec<u16> {
        let state = &self.pipeline.processor.sink.analysis.state;
        let mut ports = BTreeSet::new();
        for (address, server) in state.servers.all.iter() {
            if server.is_plaintext && !state.ports.is_server_port(address.port) {
                ports.insert(address.port);
            }
        }
        ports.into_iter().collect()
    }

    /// The problems that have started or were resolved since the last call. This takes about as long as a report.
    pub fn problem_updates(&mut self) -> Vec<ProblemUpdate> {
        let mut updates = self.tracker.updates(&self.pipeline.processor.sink.analysis);
        if let Some(mask) = &mut self.mask {
            for update in &mut updates {
                mask.mask_entry(&mut update.problem);
            }
        }
        updates
    }

    /// Stops reading, and returns the report for the frames that were read.
    pub fn report(mut self) -> Report {
        self.pipeline.processor.finish();
        let sink = &mut self.pipeline.processor.sink;
        let mut report = sink.observer.report(&sink.analysis);
        self.pipeline.add_not_read(&mut report);
        if let Some(mask) = &mut self.mask {
            mask.mask_report(&mut report);
        }
        report
    }
}

impl PduObserver for Tap {
    const RECORDS: RecordsWanted = RecordsWanted::Metadata;
    const NEEDS_HISTORY: bool = false;

    fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if let Some(tapped) = TappedPdu::new(summary, pdu, tape, &analysis.state) {
            self.add_pdu(&tapped, analysis);
        }
    }
}

/// A lazy iterator over the messages of captures, in frame order.
///
/// A message may refer to any earlier one as evidence, so 24 bytes are kept for each. Like tshark, the iterator ends
/// where a file is truncated or corrupt, and skips encrypted data. [`Report::not_read`] lists both.
///
/// A message that was captured twice, as on both sides of a NAT or a TCP proxy, is returned once. One that merely looks
/// like such a copy at first is returned when that is refuted.
pub struct Messages<'a>(Pipeline<'a, MessageQueue>);

impl Iterator for Messages<'_> {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        let pipeline = &mut self.0;
        while pipeline.processor.sink.observer.ready.is_empty() {
            if pipeline.step() == ReadStep::End {
                let sink = &mut pipeline.processor.sink;
                let undecided = sink.observer.originals.release_all(&sink.analysis.state.copies);
                sink.observer.ready.extend(undecided);
                break;
            }
        }
        pipeline.processor.sink.observer.ready.pop_front()
    }
}

/// The messages that were dissected, but not returned yet.
#[derive(Default)]
struct MessageQueue {
    ready: VecDeque<Message>,
    originals: OriginalsOnly<Message>,
}

impl PduObserver for MessageQueue {
    const RECORDS: RecordsWanted = RecordsWanted::All;
    const NEEDS_HISTORY: bool = true;

    fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        let copies = &analysis.state.copies;
        while let Some(released) = self.originals.next_released(copies) {
            self.ready.push_back(released);
        }
        let (Some(id), false) = (summary.id, pdu.is_stray) else {
            return;
        };
        let to_message = || Message::from_pdu(summary, pdu, tape, analysis);
        if self.originals.admits(id, copies, to_message) {
            self.ready.push_back(to_message());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a rule or a table looks up a PDU that `State::referenced_pdus` does not have.
    #[test]
    fn evicting_after_each_frame_does_not_change_the_report() {
        let captures = Path::new(env!("CARGO_MANIFEST_DIR")).join("captures");
        let mut files = Vec::new();
        for folder in ["ok", "bad", "cases"] {
            for entry in captures.join(folder).read_dir().expect("the folder exists") {
                let path = entry.expect("the folder can be listed").path();
                if path
                    .extension()
                    .is_some_and(|extension| extension == "pcap" || extension == "pcapng")
                {
                    files.push(path);
                }
            }
        }
        assert!(files.len() > 100);

        for path in files {
            let mut reader = Reader::new().file(&path).start().expect("it is a capture");
            while reader.step() != ReadStep::End {
                reader.pipeline.processor.evict_old_state();
            }
            assert_eq!(
                reader.report(),
                report(&path).expect("it is a capture"),
                "{}",
                path.display()
            );
        }
    }
}
