//! What users of the library call.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use super::feed::Watcher;
use super::host::Host;
use super::merge::{Damage, Input, Merge};
use crate::analysis::{Analysis, Pdu, Summary};
use crate::bytes::name::{NameKind, Page};
use crate::bytes::tape::Tape;
use crate::bytes::time::{Span, Timestamp};
use crate::decode::message::Wanted;
use crate::report::entry::prose;
use crate::report::listeners::Listener;
use crate::report::mask::Mask;
use crate::report::message::Message;
use crate::report::news::{Herald, News};
use crate::report::selection::CountedPdu;
use crate::report::{NotRead, Reason, Report};

/// The report of a capture file: pcap or pcapng, with or without gzip.
///
/// # Errors
/// The file cannot be opened, or is no capture. One that is cut or damaged is no error: the report has all before the fault, and
/// [`Reason::FileDamaged`].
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
    inputs: Vec<Input<'a>>,
    analysis: Analysis,
    mask: Option<Mask>,
}

impl<'a> Reader<'a> {
    /// A reader without captures, with Kafka's default ports and timeout.
    pub fn new() -> Reader<'a> {
        Reader::default()
    }

    /// Adds a file. Several captures are merged by the time of their packets, and frames are numbered in that order, as `mergecap` does.
    pub fn file(mut self, path: impl AsRef<Path>) -> Self {
        self.inputs.push(Input::Path(path.as_ref().to_owned()));
        self
    }

    /// Adds a capture from another source. Its name is for error messages.
    pub fn stream(mut self, name: &str, capture: impl Read + 'a) -> Self {
        self.inputs.push(Input::Stream(name.to_owned(), Box::new(capture)));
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
        self.analysis.state.assumed_timeout = Some(Span(timeout.as_nanos().try_into().unwrap_or(i64::MAX)));
        self
    }

    /// Masks the report and the news, for a ticket: hosts, users, clients, groups, topics and ids become `host-1`, `topic-2` and so on, the
    /// words of servers are left out, and filters name only frames. [Messages](Reader::messages) are never masked.
    pub fn mask(mut self) -> Self {
        self.mask = Some(Mask::default());
        self
    }

    /// Reads all, and says what is wrong.
    ///
    /// # Errors
    /// As for [`report`]. The text names the capture.
    pub fn report(self) -> io::Result<Report> {
        let mut reading = self.start()?;
        while reading.step() != Step::End {}
        Ok(reading.report())
    }

    /// The requests and responses.
    ///
    /// # Errors
    /// As for [`report`].
    pub fn messages(self) -> io::Result<Messages<'a>> {
        self.watch(VecDeque::new()).map(Messages)
    }

    /// Starts to read frame by frame, for a progress bar or a live capture.
    ///
    /// # Errors
    /// As for [`report`].
    pub fn start(mut self) -> io::Result<Reading<'a>> {
        Ok(Reading { mask: self.mask.take(), run: self.watch(Listener::of_all())?, herald: Herald::default() })
    }

    /// Starts to pass each PDU to a watcher.
    #[doc(hidden)]
    pub fn watch<W: Watcher>(self, watcher: W) -> io::Result<Run<'a, W>> {
        Ok(Run { merge: Merge::new(self.inputs)?, host: Host::new(self.analysis, watcher) })
    }
}

/// What has come of an attempt to read a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A frame with this time was read.
    Frame(Timestamp),
    /// A stream has nothing yet: it has failed with [`io::ErrorKind::WouldBlock`].
    Waiting,
    /// All was read.
    End,
}

/// The captures and their host.
pub struct Run<'a, W> {
    merge: Merge<'a>,
    /// The host.
    pub host: Host<W>,
}

impl<W: Watcher> Run<'_, W> {
    /// Reads the next frame.
    pub fn step(&mut self) -> Step {
        if self.host.is_full() {
            self.merge.give_up("there are more frames than can be numbered");
        }
        match self.merge.advance() {
            None => Step::Waiting,
            Some(false) => {
                self.host.finish();
                Step::End
            }
            Some(true) => {
                let packet = self.merge.packet();
                self.host.read(&packet);
                Step::Frame(packet.time)
            }
        }
    }

    /// What could not be read of the files.
    fn not_read(&self) -> impl Iterator<Item = NotRead> {
        let damaged = self.merge.damages.iter().map(|Damage { name, packets, error }| NotRead {
            reason: Reason::FileDamaged,
            text: prose(|out| {
                out.name(NameKind::File, |text| text.push_str(name));
                out.text += &match packets {
                    0 => " is cut or damaged before its first packet: ".to_owned(),
                    _ => format!(" is cut or damaged behind its packet {packets}: "),
                };
                // It may repeat the name.
                out.name(NameKind::Words, |text| text.push_str(&error.to_string()));
            }),
            remedy: "Stop the capture with Ctrl+C before you copy its file, and check that the disk is not full".into(),
            count: 1,
        });
        let unknown = self.host.unknown_links.map(|(link, count)| NotRead {
            reason: Reason::Undecoded,
            text: format!("{count} of the frames have a link type that only Wireshark reads ({})", u32::from(link))
                .into(),
            remedy: "Use the plugin: tshark -q -r FILE -z kraft,story".into(),
            count,
        });
        damaged.chain(unknown)
    }
}

/// Captures that are being read. See [`Reader::start`].
pub struct Reading<'a> {
    run: Run<'a, Listener>,
    herald: Herald,
    mask: Option<Mask>,
}

impl Reading<'_> {
    /// Reads the next frame.
    pub fn step(&mut self) -> Step {
        self.run.step()
    }

    /// The number of bytes that were read, and of all bytes unless a capture is a stream.
    pub fn progress(&self) -> (u64, Option<u64>) {
        (self.run.merge.position(), self.run.merge.size)
    }

    /// Whether a capture had secrets for TLS so far. Only Wireshark can use them.
    pub fn has_secrets(&self) -> bool {
        self.run.merge.has_secrets
    }

    /// The troubles that have begun or ended since the last call. It takes about as long as a report.
    pub fn news(&mut self) -> Vec<News> {
        let mut all = self.herald.news(&self.run.host.sink.analysis);
        self.mask.iter_mut().for_each(|mask| all.iter_mut().for_each(|news| mask.entry(&mut news.trouble)));
        all
    }

    /// The report of all that was read.
    pub fn report(mut self) -> Report {
        self.run.host.finish();
        let sink = &mut self.run.host.sink;
        let mut report = sink.watcher.report(&sink.analysis);
        self.run.not_read().for_each(|entry| report.add_not_read(entry));
        self.mask.iter_mut().for_each(|mask| mask.report(&mut report));
        report
    }
}

impl Watcher for Listener {
    const RECORDS: Wanted = Wanted::Metadata;
    const LOOKS_BACK: bool = false;

    fn see(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        CountedPdu::of(summary, pdu, tape, &analysis.state).iter().for_each(|seen| self.count(seen, analysis));
    }
}

/// The messages of captures, in the order of their frames. They are read when they are asked for.
///
/// A message may name any earlier one as evidence, so 24 bytes are kept of each. Like tshark, the iterator ends where a file is cut
/// or damaged, and leaves out what is encrypted: [`Report::not_read`] says so.
pub struct Messages<'a>(Run<'a, VecDeque<Message>>);

impl Iterator for Messages<'_> {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        while self.0.host.sink.watcher.is_empty() && self.0.step() != Step::End {}
        self.0.host.sink.watcher.pop_front()
    }
}

impl Watcher for VecDeque<Message> {
    const RECORDS: Wanted = Wanted::All;
    const LOOKS_BACK: bool = true;

    fn see(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        self.extend((!pdu.stray).then(|| Message::of(summary, pdu, tape, analysis)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a rule or a table looks up a PDU that `State::cited_pdus` does not have.
    #[test]
    fn a_report_is_the_same_if_the_past_is_forgotten_after_each_frame() {
        let captures = Path::new(env!("CARGO_MANIFEST_DIR")).join("captures");
        let files =
            ["ok", "bad", "cases"].iter().flat_map(|folder| captures.join(folder).read_dir().expect("it is there"));
        let files = files.map(|entry| entry.expect("it can be listed").path());
        let files: Vec<_> =
            files.filter(|path| path.extension().is_some_and(|it| it == "pcap" || it == "pcapng")).collect();
        assert!(files.len() > 100);
        for path in files {
            let mut reading = Reader::new().file(&path).start().expect("it is a capture");
            while reading.step() != Step::End {
                reading.run.host.forget_past();
            }
            assert_eq!(reading.report(), report(&path).expect("it is a capture"), "{}", path.display());
        }
    }
}
