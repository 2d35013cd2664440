//! Cuts the connections of one problem, or of some clients, groups or topics, out of captures.
//!
//! The first pass makes the report, and notes the connection of each frame and the clients on each connection. The
//! second pass only copies frames.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Write};
use std::ops::ControlFlow;
use std::task::Poll;
use std::time::Duration;

use foldhash::{HashMap, HashSet};
use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_diagnosis::{Argument, Component, Diagnosis, EntryGroup, JudgedCapture, JudgedEpisode};
use kraft_protocol::bytes::Tape;
use kraft_report::{Entry, Labels, Narrowing, Report, Scope, TappedPdu, UnfilteredTap};
use kraft_state::State;
use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketBlock;
use pcap_file::pcapng::blocks::interface_description::{InterfaceDescriptionBlock, InterfaceDescriptionOption};
use pcap_file::pcapng::blocks::unknown::UnknownBlock;
use pcap_file::{DataLink, Endianness, PcapError};

use super::connection_map::{ConnectionMap, StreamSet};
use super::dissect::{FrameContent, PduObserver};
use super::merge::{CaptureSource, MergedCaptures};
use super::packet::Packet;
use super::pcapng::{DECRYPTION_SECRETS_BLOCK, TLS_KEY_LOG};
use super::pipeline::{Pipeline, ProgressHandler, ReaderProgress};
use super::tls::SecretsId;

/// The part of a capture that [`Reader::extract`](crate::Reader::extract) keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExtractTarget {
    /// The problem with this [number](Entry::number).
    Problem(u32),
    /// The warning with this [number](Entry::number).
    Warning(u32),
    /// Some clients, groups or topics.
    Names(Narrowing),
}

/// The result of [`Reader::extract`](crate::Reader::extract).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Extract {
    /// The number of frames that were written.
    pub frames: u32,
    /// The number of TCP connections that were written.
    pub connections: usize,
    /// The number of connections whose TLS secrets were written.
    pub connections_with_secrets: usize,
    /// The number of topics that only have an id, because the other clients' connections that name them use SASL or TLS.
    pub unnamed_topics: usize,
    /// The report of the whole captures.
    pub source: Report,
    /// The problems, or the warning, that the extract should show.
    pub problems: Vec<Entry>,
}

impl Extract {
    /// Compares the report of the written capture with that of its source. Returns a sentence for each problem that it
    /// lacks or adds, and for each new part that is not read. The reports can differ because a diagnosis may depend on
    /// the traffic of clients that the problem does not name.
    pub fn differences(&self, written: &Report) -> Vec<String> {
        let mut sentences = Vec::new();
        for entry in &self.problems {
            let is_warning = self.source.warnings.contains(entry);
            let shown = if is_warning {
                &written.warnings
            } else {
                &written.problems
            };
            if !has_entry(shown, entry) {
                let noun = if is_warning { "warning" } else { "problem" };
                sentences.push(format!(
                    "The extract does not show this {noun} in the same way: {}.",
                    entry.text
                ));
            }
        }
        for problem in written
            .problems
            .iter()
            .filter(|problem| !has_entry(&self.source.problems, problem))
        {
            sentences.push(format!(
                "Only the extract has this problem, so ignore it: {}.",
                problem.text
            ));
        }
        for entry in &written.not_read {
            if self.source.not_read.iter().all(|known| known.reason != entry.reason) {
                sentences.push(format!(
                    "Only the extract has this part that is not read: {}.",
                    entry.text
                ));
            }
        }
        sentences
    }
}

/// Whether a list has an entry with the same cause and party, whatever its numbers are.
fn has_entry(list: &[Entry], wanted: &Entry) -> bool {
    let mut entries = list.iter().flat_map(Entry::with_related);
    entries.any(|entry| {
        let has_same_party =
            entry.component == wanted.component || entry.who.iter().any(|who| wanted.who.contains(who));
        entry.rule == wanted.rule && has_same_party
    })
}

/// The observer of the first pass.
#[derive(Default)]
pub(crate) struct ExtractPlanner {
    tap: UnfilteredTap,
    map: ConnectionMap,
    /// The TLS secrets, by the index of their TCP connection.
    secrets: HashMap<u32, SecretsId>,
}

impl PduObserver for ExtractPlanner {
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if let Some(tapped) = TappedPdu::new(dissection, pdu, tape, analysis.state()) {
            self.tap.add_pdu(&tapped, analysis);
            self.map.add_pdu(&tapped, dissection, pdu, tape, analysis.state());
        }
    }

    fn on_frame(&mut self, frame: u32, content: FrameContent) {
        self.map.add_frame(frame, content);
    }

    fn on_secrets(&mut self, stream: u32, secrets: SecretsId) {
        self.secrets.insert(stream, secrets);
    }
}

/// Runs both passes. `again` are the same captures as those of `pipeline`.
pub(crate) fn run(
    mut pipeline: Pipeline<ExtractPlanner>,
    again: Vec<CaptureSource>,
    target: &ExtractTarget,
    on_progress: &mut ProgressHandler,
    out: &mut dyn Write,
) -> io::Result<Extract> {
    let first_pass = pipeline.run(|progress, _| on_progress(progress.as_pass(0)));
    require_unbroken(first_pass)?;

    let source = pipeline.report(|planner, analysis| planner.tap.report(analysis));
    let sink = &pipeline.processor.sink;
    let judged = sink.analysis.judge();
    let mut selection = StreamSelection {
        map: &sink.observer.map,
        judged: &judged,
        state: sink.analysis.state(),
        streams: StreamSet::default(),
    };
    let problems = selection.add_target(target, &source)?;
    let unnamed_topics = sink.observer.map.add_topic_namers(&mut selection.streams);
    let connections = selection.streams.connections();
    let frames = sink.observer.map.frames_of(&selection.streams);

    let mut secrets = sink.observer.secrets.clone();
    secrets.retain(|stream, _| selection.streams.contains(*stream));
    let mut writer = PacketWriter::new(out)?;
    for id in BTreeSet::from_iter(secrets.values()) {
        writer.write_secrets(&sink.secrets.lines_of(*id))?;
    }
    Ok(Extract {
        frames: copy_frames(again, &frames, on_progress, writer)?,
        connections_with_secrets: secrets.len(),
        unnamed_topics,
        connections,
        source,
        problems,
    })
}

fn require_unbroken(flow: ControlFlow<()>) -> io::Result<()> {
    if flow.is_break() {
        return Err(io::Error::new(ErrorKind::Interrupted, "The extract was interrupted"));
    }
    Ok(())
}

/// Collects the connections of an extract.
struct StreamSelection<'a> {
    map: &'a ConnectionMap,
    judged: &'a JudgedCapture<'a>,
    state: &'a State,
    streams: StreamSet,
}

impl StreamSelection<'_> {
    /// Selects the connections for a target, and returns its problems. `report` is that of the whole capture.
    fn add_target(&mut self, target: &ExtractTarget, report: &Report) -> io::Result<Vec<Entry>> {
        let diagnosis = Diagnosis::new(self.judged, self.state);
        let mut problems = Vec::new();
        match target {
            ExtractTarget::Problem(number) => {
                problems.push(self.add_numbered("problem", *number, &diagnosis.problems, &report.problems)?);
            }
            ExtractTarget::Warning(number) => {
                problems.push(self.add_numbered("warning", *number, &diagnosis.warnings, &report.warnings)?);
            }
            ExtractTarget::Names(narrowing) => {
                let scope = Scope::new(narrowing, self.state)?;
                self.add_clients_in(&scope);
                for (group, entry) in diagnosis.problems.iter().zip(&report.problems) {
                    if self.is_own_problem(group, &scope) {
                        self.add_components(group);
                        self.add_proof(group, entry);
                        problems.push(entry.clone());
                    }
                }
            }
        }
        if self.streams.is_empty() {
            let message = "No connection matches: the capture has these names, but no client that uses them";
            return Err(io::Error::new(ErrorKind::InvalidInput, message));
        }
        Ok(problems)
    }

    /// Selects the connections for the entry with a number in one list of the report, and returns it.
    fn add_numbered(&mut self, noun: &str, number: u32, groups: &[EntryGroup], entries: &[Entry]) -> io::Result<Entry> {
        let mut numbered = groups.iter().zip(entries);
        let Some((group, entry)) = numbered.find(|(_, entry)| entry.number == Some(number)) else {
            return Err(unknown_entry(noun, number, entries.len()));
        };
        self.add_components(group);
        self.add_proof(group, entry);
        Ok(entry.clone())
    }

    /// Whether an entry is about something in the scope, as opposed to the cluster.
    fn is_own_problem(&self, group: &EntryGroup, scope: &Scope) -> bool {
        let mut labels = group
            .members
            .iter()
            .flat_map(|member| Labels::of_problem(member, self.state));
        labels.any(|labels| labels != Labels::default() && scope.contains(labels))
    }

    fn add_clients_in(&mut self, scope: &Scope) {
        self.map
            .add_clients(&mut self.streams, |client| scope.contains(Labels::client(client)));
    }

    /// Adds the connections of all clients and nodes that an entry is about.
    fn add_components(&mut self, group: &EntryGroup) {
        let mut clients = HashSet::default();
        let mut shared = HashSet::default();
        for member in &group.members {
            for labels in Labels::of_problem(member, self.state) {
                clients.extend(labels.client);
                if labels.group.is_some() || labels.client.is_none() {
                    let topic = if labels.group.is_some() { None } else { labels.topic };
                    shared.insert(Labels {
                        client: None,
                        topic,
                        ..labels
                    });
                }
            }
            self.add_path(member.component);
            self.add_mentioned(member);
        }
        self.map
            .add_clients(&mut self.streams, |client| clients.contains(&client));
        for labels in shared {
            if labels.group.is_none() {
                self.add_cluster();
            }
            if let Some(scope) = Scope::around(labels, self.state) {
                self.add_clients_in(&scope);
            }
        }
    }

    /// Adds the connections between the nodes, and all failed connections: often nothing else shows that a node is
    /// gone.
    fn add_cluster(&mut self) {
        self.map.add_nodes(&mut self.streams);
        for failed in &self.judged.failed_connections {
            self.add_path(failed.episode.component);
        }
    }

    /// If the component is a pair of a client host and a server, adds all connections between the two. They are
    /// selected by address, because most of them have no Kafka message.
    fn add_path(&mut self, component: Component) {
        if let Component::Endpoint { client_host, server } = component {
            self.map
                .add_path(&mut self.streams, client_host, server, &self.state.names);
        }
    }

    /// Adds the connections between the nodes if the problem's headline mentions a node, and the DNS messages if it
    /// mentions an address.
    fn add_mentioned(&mut self, problem: &JudgedEpisode) {
        for (_, argument) in problem.headline.finding.text.values() {
            match argument {
                Argument::Node(_) | Argument::Nodes(_) => self.map.add_nodes(&mut self.streams),
                Argument::Machine(_) => self.streams.add_dns(),
                _ => {}
            }
        }
    }

    /// Adds the connections that have the evidence and the occurrences of an entry, and all other connections of their
    /// clients. A client with only some of its connections would look as if it had stopped halfway.
    fn add_proof(&mut self, group: &EntryGroup, entry: &Entry) {
        let mut frames: Vec<u32> = entry.proof.iter().map(|item| item.frame).collect();
        for member in &group.members {
            for finding in member.symptom.iter().chain([&member.headline]) {
                frames.extend([finding.occurrences.first.frame, finding.occurrences.last.frame]);
                frames.extend(finding.frames.numbers().into_iter().flatten());
            }
        }
        self.map.add_senders(&mut self.streams, &frames);
    }
}

fn unknown_entry(noun: &str, number: u32, count: usize) -> io::Error {
    let message = match count {
        0 => format!("The report has no {noun}s"),
        1 => format!("There is no {noun} {number}: the report has only {noun} 1"),
        _ => format!("There is no {noun} {number}: the report has the {noun}s 1 to {count}"),
    };
    io::Error::new(ErrorKind::InvalidInput, message)
}

/// Writes the frames that are `true` in `is_kept`, which starts with frame 1. Returns their number.
fn copy_frames(
    sources: Vec<CaptureSource>,
    is_kept: &[bool],
    on_progress: &mut ProgressHandler,
    mut writer: PacketWriter<impl Write>,
) -> io::Result<u32> {
    let mut captures = MergedCaptures::new(sources)?;
    let mut count = 0;
    for is_kept in is_kept {
        let Poll::Ready(Some(merged)) = captures.next_packet(&mut |_| {}) else {
            return Err(io::Error::other(
                "A capture has changed while it was read. Copy it first",
            ));
        };
        if *is_kept {
            writer.write(&merged.packet)?;
            count += 1;
        }
        require_unbroken(on_progress(ReaderProgress::of(&captures, false).as_pass(1)))?;
    }
    writer.file.into_inner().flush()?;
    Ok(count)
}

/// Writes pcapng, with an interface for each link type.
struct PacketWriter<W: Write> {
    file: PcapNgWriter<W>,
    interfaces: Vec<DataLink>,
}

impl<W: Write> PacketWriter<W> {
    fn new(out: W) -> io::Result<PacketWriter<W>> {
        Ok(PacketWriter {
            file: PcapNgWriter::with_endianness(out, Endianness::Little).map_err(write_error)?,
            interfaces: Vec::new(),
        })
    }

    /// Writes a Decryption Secrets Block.
    fn write_secrets(&mut self, key_log: &str) -> io::Result<()> {
        let length = key_log.len() as u32;
        let body = [&TLS_KEY_LOG.to_le_bytes(), &length.to_le_bytes(), key_log.as_bytes()].concat();
        let block = UnknownBlock::new(DECRYPTION_SECRETS_BLOCK, body.len() as u32, &body);
        self.file.write_pcapng_block(block).map_err(write_error)?;
        Ok(())
    }

    fn write(&mut self, packet: &Packet) -> io::Result<()> {
        let block = EnhancedPacketBlock {
            interface_id: self.interface_for(packet.link)? as u32,
            // pcapng has no times before 1970.
            timestamp: Duration::from_nanos(packet.time.0.try_into().unwrap_or(0)),
            original_len: packet.length,
            data: Cow::Borrowed(packet.captured),
            options: Vec::new(),
        };
        self.file.write_pcapng_block(block).map_err(write_error)?;
        Ok(())
    }

    fn interface_for(&mut self, link: DataLink) -> io::Result<usize> {
        /// pcap-file writes times in nanoseconds, whatever the interface says.
        const NANOSECONDS: u8 = 9;

        if let Some(index) = self.interfaces.iter().position(|known| *known == link) {
            return Ok(index);
        }
        let block = InterfaceDescriptionBlock {
            linktype: link,
            snaplen: 0,
            options: vec![InterfaceDescriptionOption::IfTsResol(NANOSECONDS)],
        };
        self.file.write_pcapng_block(block).map_err(write_error)?;
        self.interfaces.push(link);
        Ok(self.interfaces.len() - 1)
    }
}

fn write_error(error: PcapError) -> io::Error {
    match error {
        PcapError::IoError(error) => error,
        other => io::Error::other(other),
    }
}
