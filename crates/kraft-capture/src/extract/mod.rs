//! Writes a new capture: with all frames, or with the connections of one problem, or of some clients, groups or topics.
//!
//! The first pass makes the report, notes the connection of each frame and the clients on each connection, and collects the
//! [clean bytes](super::redact). The second pass writes the frames.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Write};
use std::net::IpAddr;
use std::ops::ControlFlow;
use std::task::Poll;
use std::time::Duration;

use foldhash::{HashMap, HashSet};
use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_diagnosis::{Argument, Component, Diagnosis, EntryGroup, JudgedCapture, JudgedEpisode};
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::NameKind;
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
use super::redact::{FlowId, FrameCleaner, Redactor};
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
    /// All frames.
    All,
}

/// The result of [`Reader::extract`](crate::Reader::extract).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Extract {
    /// The number of frames that were written.
    pub frames: u32,
    /// The number of TCP connections that were written.
    pub connections: usize,
    /// The number of connections whose TLS secrets were written. They are made up, unless payloads were kept.
    pub connections_with_secrets: usize,
    /// The users who authenticate with SASL on the connections that were written.
    pub sasl_users: BTreeSet<String>,
    /// Whether a SASL exchange was written whose user is unknown, as with OAUTHBEARER and GSSAPI.
    pub has_unknown_sasl_user: bool,
    /// The number of messages, in all connections of the captures, whose structure changes if they are redacted. A malformed one
    /// only keeps its header. Compressed records that do not fit into their old length are made up, or become invalid.
    pub distorted_messages: u64,
    /// The report of the whole captures.
    pub source: Report,
    /// The problems and warnings that the extract should show.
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
    /// `None` if payloads are kept.
    redactor: Option<Redactor>,
}

impl ExtractPlanner {
    /// Fails if payloads are to be overwritten, and no temporary file can be created.
    pub(crate) fn new(keeps_payloads: bool) -> io::Result<ExtractPlanner> {
        Ok(ExtractPlanner {
            redactor: (!keeps_payloads).then(Redactor::new).transpose()?,
            ..ExtractPlanner::default()
        })
    }
}

impl PduObserver for ExtractPlanner {
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        self.map.add_sasl_user(dissection, pdu, tape);
        if let Some(tapped) = TappedPdu::new(dissection, pdu, tape, analysis.state()) {
            self.tap.add_pdu(&tapped, analysis);
            self.map.add_pdu(&tapped, dissection, pdu, tape, analysis.state());
        }
    }

    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || RecordsWanted::InternalTopics
    }

    fn redactor(&mut self) -> Option<&mut Redactor> {
        self.redactor.as_mut()
    }

    fn on_frame(&mut self, frame: u32, content: FrameContent) {
        self.map.add_frame(frame, content);
    }

    fn on_dns(&mut self, frame: u32, message: &[u8], hosts: [IpAddr; 2]) {
        self.map.add_dns(frame, message, hosts);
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
    let first_pass = pipeline.run(|progress, planner| {
        if planner.redactor.as_ref().is_some_and(Redactor::has_failed) {
            return ControlFlow::Break(());
        }
        on_progress(progress.as_pass(0))
    });
    let planner = &mut pipeline.processor.sink.observer;
    planner.map.resolve_fragments();
    let mut distorted_messages = 0;
    let mut cleaner = None;
    if let Some(redactor) = planner.redactor.take() {
        distorted_messages = redactor.messages.distorted;
        cleaner = Some(redactor.finish()?);
    }
    require_unbroken(first_pass)?;

    let source = pipeline.report(|planner, analysis| planner.tap.report(analysis));
    let sink = &pipeline.processor.sink;
    let judged = sink.analysis.judge();
    let map = &sink.observer.map;
    let mut selection = StreamSelection {
        map,
        judged: &judged,
        state: sink.analysis.state(),
        streams: StreamSet::default(),
        host_names: HashSet::default(),
    };
    let problems = selection.add_target(target, &source)?;
    let mut streams = selection.streams;
    map.add_lookups(&mut streams, &selection.host_names);
    map.add_topic_namers(&mut streams);

    let mut secrets = sink.observer.secrets.clone();
    secrets.retain(|stream, _| streams.contains(stream));
    let mut writer = PacketWriter::new(out)?;
    for id in BTreeSet::from_iter(secrets.values()) {
        writer.write_secrets(&sink.secrets.lines_of(*id, cleaner.is_some()))?;
    }
    let is_selected =
        |flow: Option<FlowId>| *target == ExtractTarget::All || flow.is_some_and(|flow| streams.contains(&flow.stream));
    let frames = (1..=source.capture.frames).map(|frame| map.flow_of(frame));
    Ok(Extract {
        frames: write_frames(again, frames, is_selected, cleaner, on_progress, writer)?,
        connections_with_secrets: secrets.len(),
        distorted_messages,
        sasl_users: map.sasl_users_of(&streams).flatten().cloned().collect(),
        has_unknown_sasl_user: map.sasl_users_of(&streams).any(BTreeSet::is_empty),
        connections: map.count_connections(&streams),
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
    /// The connections that help to show the target.
    streams: StreamSet,
    /// The host names that the entries mention, in lower case.
    host_names: HashSet<Vec<u8>>,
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
            ExtractTarget::All => {
                self.map.add_all(&mut self.streams);
                return Ok([&report.problems[..], &report.warnings].concat());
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

    /// If the component is a pair of a client host and a server, adds the connections between the two.
    fn add_path(&mut self, component: Component) {
        if let Component::Endpoint { client_host, server } = component {
            self.map
                .add_path(&mut self.streams, client_host, server, &self.state.names);
        }
    }

    /// Adds the connections between the nodes if the problem's headline mentions a node, and notes its host names.
    fn add_mentioned(&mut self, problem: &JudgedEpisode) {
        let mut hosts = Vec::new();
        for (_, argument) in problem.headline.finding.text.values() {
            match *argument {
                Argument::Node(_) | Argument::Nodes(_) => self.map.add_nodes(&mut self.streams),
                Argument::Machine(server) => hosts.push(self.state.host_name_of(server).unwrap_or(server.host)),
                Argument::Name(name) if name.kind() == NameKind::Host => hosts.push(name),
                _ => {}
            }
        }
        for host in hosts {
            self.host_names
                .insert(self.state.names.bytes(host).to_ascii_lowercase());
        }
    }

    /// Adds the connections that have the evidence and the occurrences of an entry, and all others of their clients.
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

/// Writes the selected frames, and returns their number. `frames` has the flow of each frame of the first pass. Without a
/// `cleaner`, they are copied.
fn write_frames(
    sources: Vec<CaptureSource>,
    frames: impl Iterator<Item = Option<FlowId>>,
    is_selected: impl Fn(Option<FlowId>) -> bool,
    mut cleaner: Option<FrameCleaner>,
    on_progress: &mut ProgressHandler,
    mut writer: PacketWriter<impl Write>,
) -> io::Result<u32> {
    let mut captures = MergedCaptures::new(sources)?;
    let mut count = 0;
    for flow in frames {
        let Poll::Ready(Some(merged)) = captures.next_packet(&mut |_| {}) else {
            return Err(io::Error::other(
                "A capture has changed while it was read. Copy it first",
            ));
        };
        if is_selected(flow) {
            let mut packet = merged.packet;
            if let Some(cleaner) = &mut cleaner {
                packet.captured = cleaner.clean(&merged.packet, flow)?;
            }
            writer.write(&packet)?;
            count += 1;
        }
        require_unbroken(on_progress(ReaderProgress::of(&captures, false).as_pass(1)))?;
    }
    writer
        .file
        .into_inner()
        .flush()
        .map_err(|error| write_error(PcapError::IoError(error)))?;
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
        PcapError::IoError(error) => io::Error::new(error.kind(), format!("The extract cannot be written: {error}")),
        other => io::Error::other(other),
    }
}
