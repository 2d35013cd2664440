//! What users of the library call.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use super::dissect::PduObserver;
use super::merge::{CaptureSource, DamagedFile, MergedCaptures};
use super::processor::FrameProcessor;
use crate::analysis::{Analysis, Pdu, Summary};
use crate::bytes::name::{NameKind, TextSink};
use crate::bytes::tape::Tape;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::decode::message::RecordsWanted;
use crate::report::entry::build_text;
use crate::report::mask::NameMasker;
use crate::report::message::Message;
use crate::report::selection::TappedPdu;
use crate::report::taps::Tap;
use crate::report::updates::{ProblemTracker, ProblemUpdate};
use crate::report::{NotRead, NotReadReason, Report};

/// The report of a capture file: pcap or pcapng, with or without gzip.
///
/// # Errors
/// The file cannot be opened, or is no capture. One that is cut or damaged is no error: the report has all before the fault, and
/// [`NotReadReason::FileDamaged`].
pub fn report(path: impl AsRef<Path>) -> io::Result<Report> {
    Reader::new().file(path).report()
}

/// The same for a capture in memory, in a pipe, or anywhere else.
///
/// # Errors
/// As for [`report`].
pub fn report_from(capture: impl Read) -> io::Result<Report> {
    Reader::new().stream("The capture", capture).report()
}

/// The requests and responses in a capture file.
///
/// # Errors
/// As for [`report`].
pub fn messages(path: impl AsRef<Path>) -> io::Result<Messages<'static>> {
    Reader::new().file(path).messages()
}

/// Reads several captures as one, or one with unusual settings.
///
/// ```
/// let reader = kraft::Reader::new().file("captures/ok/v4-kafka-3.9.pcap").port(19092);
/// assert_eq!(reader.report()?.capture.brokers, 2);
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Default)]
#[must_use = "it reads nothing until it is asked for a report or for messages"]
pub struct Reader<'a> {
    inputs: Vec<CaptureSource<'a>>,
    analysis: Analysis,
    mask: Option<NameMasker>,
}

impl<'a> Reader<'a> {
    /// A reader without captures, with Kafka's default ports and timeout.
    pub fn new() -> Reader<'a> {
        Reader::default()
    }

    /// Adds a file. Several captures are merged by the time of their packets, and frames are numbered in that order, as `mergecap` does.
    pub fn file(mut self, path: impl AsRef<Path>) -> Self {
        self.inputs.push(CaptureSource::Path(path.as_ref().to_owned()));
        self
    }

    /// Adds a capture from another source. Its name is for error messages.
    pub fn stream(mut self, name: &str, capture: impl Read + 'a) -> Self {
        self.inputs
            .push(CaptureSource::Stream(name.to_owned(), Box::new(capture)));
        self
    }

    /// Says that brokers listen at a port, besides 9092. Kafka in clear text is found at any port by its first request. This is for
    /// connections that begin before the capture, that fail, or that use TLS.
    pub fn port(mut self, port: u16) -> Self {
        self.analysis.state.ports.brokers.push(port);
        self
    }

    /// Says that controllers listen at a port, besides 9093.
    pub fn controller_port(mut self, port: u16) -> Self {
        self.analysis.state.ports.controllers.push(port..=port);
        self
    }

    /// Sets `broker.session.timeout.ms` of the controllers, if it is not 9 s. If the metadata log shows another one, that is used.
    pub fn session_timeout(mut self, timeout: Duration) -> Self {
        self.analysis.state.assumed_timeout = Some(TimeDelta(timeout.as_nanos().try_into().unwrap_or(i64::MAX)));
        self
    }

    /// Masks the report and the news, for a ticket: hosts, users, clients, groups, topics and ids become `host-1`, `topic-2` and so on, the
    /// words of servers are left out, and filters name only frames. [Messages](Reader::messages) are never masked.
    pub fn mask(mut self) -> Self {
        self.mask = Some(NameMasker::default());
        self
    }

    /// Reads all, and says what is wrong.
    ///
    /// # Errors
    /// As for [`report`]. The text names the capture.
    pub fn report(self) -> io::Result<Report> {
        let mut reading = self.start()?;
        while reading.step() != ReadStep::End {}
        Ok(reading.report())
    }

    /// The requests and responses.
    ///
    /// # Errors
    /// As for [`report`].
    pub fn messages(self) -> io::Result<Messages<'a>> {
        self.observe(VecDeque::new()).map(Messages)
    }

    /// Starts to read frame by frame, for a progress bar or a live capture.
    ///
    /// # Errors
    /// As for [`report`].
    pub fn start(mut self) -> io::Result<IncrementalReader<'a>> {
        Ok(IncrementalReader {
            mask: self.mask.take(),
            pipeline: self.observe(Tap::unfiltered())?,
            tracker: ProblemTracker::default(),
        })
    }

    /// Starts to pass each PDU to a watcher.
    #[doc(hidden)]
    pub fn observe<W: PduObserver>(self, watcher: W) -> io::Result<Pipeline<'a, W>> {
        Ok(Pipeline {
            captures: MergedCaptures::new(self.inputs)?,
            processor: FrameProcessor::new(self.analysis, watcher),
        })
    }
}

/// What has come of an attempt to read a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadStep {
    /// A frame with this time was read.
    Frame(Timestamp),
    /// A stream has nothing yet: it has failed with [`io::ErrorKind::WouldBlock`].
    WouldBlock,
    /// All was read.
    End,
}

/// The captures and their host.
pub struct Pipeline<'a, W> {
    captures: MergedCaptures<'a>,
    /// The host.
    pub processor: FrameProcessor<W>,
}

impl<W: PduObserver> Pipeline<'_, W> {
    /// Reads the next frame.
    pub fn step(&mut self) -> ReadStep {
        if self.processor.is_full() {
            self.captures.abort("there are more frames than can be numbered");
        }
        match self.captures.advance() {
            None => ReadStep::WouldBlock,
            Some(false) => {
                self.processor.finish();
                ReadStep::End
            }
            Some(true) => {
                let packet = self.captures.packet();
                self.processor.read(&packet);
                ReadStep::Frame(packet.time)
            }
        }
    }

    /// What could not be read of the files.
    fn not_read(&self) -> impl Iterator<Item = NotRead> {
        let damaged = self
            .captures
            .damaged_files
            .iter()
            .map(|DamagedFile { name, packets, error }| NotRead {
                reason: NotReadReason::FileDamaged,
                text: build_text(|out| {
                    out.write_name(NameKind::File, |text| text.push_str(name));
                    out.text += &match packets {
                        0 => " is truncated or corrupt before its first packet: ".to_owned(),
                        _ => format!(" is truncated or corrupt after packet {packets}: "),
                    };
                    // It may repeat the name.
                    out.write_name(NameKind::ServerMessage, |text| text.push_str(&error.to_string()));
                }),
                remedy: "Stop the capture with Ctrl+C before you copy its file, and check that the disk is not full"
                    .into(),
                count: 1,
            });
        let unknown = self.processor.unknown_links.map(|(link, count)| NotRead {
            reason: NotReadReason::Undecoded,
            text: format!(
                "{count} of the frames have a link type that only Wireshark reads ({})",
                u32::from(link)
            )
            .into(),
            remedy: "Use the plugin: tshark -q -r FILE -z kraft,report".into(),
            count,
        });
        damaged.chain(unknown)
    }
}

/// Captures that are being read. See [`Reader::start`].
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

    /// The number of bytes that were read, and of all bytes unless a capture is a stream.
    pub fn progress(&self) -> (u64, Option<u64>) {
        (self.pipeline.captures.position(), self.pipeline.captures.size)
    }

    /// Whether a capture had secrets for TLS so far. Only Wireshark can use them.
    pub fn has_secrets(&self) -> bool {
        self.pipeline.captures.has_secrets
    }

    /// The troubles that have begun or ended since the last call. It takes about as long as a report.
    pub fn problem_updates(&mut self) -> Vec<ProblemUpdate> {
        let mut all = self.tracker.updates(&self.pipeline.processor.sink.analysis);
        self.mask
            .iter_mut()
            .for_each(|mask| all.iter_mut().for_each(|news| mask.mask_entry(&mut news.problem)));
        all
    }

    /// The report of all that was read.
    pub fn report(mut self) -> Report {
        self.pipeline.processor.finish();
        let sink = &mut self.pipeline.processor.sink;
        let mut report = sink.observer.report(&sink.analysis);
        self.pipeline.not_read().for_each(|entry| report.add_not_read(entry));
        self.mask.iter_mut().for_each(|mask| mask.mask_report(&mut report));
        report
    }
}

impl PduObserver for Tap {
    const RECORDS: RecordsWanted = RecordsWanted::Metadata;
    const NEEDS_HISTORY: bool = false;

    fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        TappedPdu::new(summary, pdu, tape, &analysis.state)
            .iter()
            .for_each(|seen| self.add_pdu(seen, analysis));
    }
}

/// The messages of captures, in the order of their frames. They are read when they are asked for.
///
/// A message may name any earlier one as evidence, so 24 bytes are kept of each. Like tshark, the iterator ends where a file is cut
/// or damaged, and leaves out what is encrypted: [`Report::not_read`] says so.
pub struct Messages<'a>(Pipeline<'a, VecDeque<Message>>);

impl Iterator for Messages<'_> {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        while self.0.processor.sink.observer.is_empty() && self.0.step() != ReadStep::End {}
        self.0.processor.sink.observer.pop_front()
    }
}

impl PduObserver for VecDeque<Message> {
    const RECORDS: RecordsWanted = RecordsWanted::All;
    const NEEDS_HISTORY: bool = true;

    fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        self.extend((!pdu.is_stray).then(|| Message::from_pdu(summary, pdu, tape, analysis)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a rule or a table looks up a PDU that `State::referenced_pdus` does not have.
    #[test]
    fn a_report_is_the_same_if_the_past_is_forgotten_after_each_frame() {
        let captures = Path::new(env!("CARGO_MANIFEST_DIR")).join("captures");
        let files = ["ok", "bad", "cases"]
            .iter()
            .flat_map(|folder| captures.join(folder).read_dir().expect("it is there"));
        let files = files.map(|entry| entry.expect("it can be listed").path());
        let files: Vec<_> = files
            .filter(|path| path.extension().is_some_and(|it| it == "pcap" || it == "pcapng"))
            .collect();
        assert!(files.len() > 100);
        for path in files {
            let mut reading = Reader::new().file(&path).start().expect("it is a capture");
            while reading.step() != ReadStep::End {
                reading.pipeline.processor.evict_old_state();
            }
            assert_eq!(
                reading.report(),
                report(&path).expect("it is a capture"),
                "{}",
                path.display()
            );
        }
    }
}
