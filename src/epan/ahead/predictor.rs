//! Reads frames from the file, and makes the calls that epan would make for them. This may run on any thread.
//!
//! A *run* ends at the first frame for which it is not certain what epan will pass on. The state is then exactly that of this
//! frame, so epan's thread goes on as usual, and nothing is ever taken back.

use foldhash::HashMap;
use kraft_analysis::{Pass, Pdu, may_start_kafka};
use kraft_capture::{FrameReader, InnerPayload, PacketContent};
use kraft_net::ports::is_default_port;
use kraft_net::{Segment, TrackedSegment};
use kraft_protocol::util::FrameRef;

use super::chunk::{Chunk, Digest, PredictedFrame, PredictedPayload};
use super::demand::Demand;
use crate::epan::dissect::pdu::{decode, paint_pdu};
use crate::epan::paint::{Packet, paint_connection, paint_frame};
use crate::epan::state::flows::{Sender, WireSegment};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::tracking::{Hint, split_header};
use crate::epan::wrappers::{catch_panic, panic_for_test};

/// The size of a script in bytes at which its chunk ends.
const FULL_SCRIPT: usize = 256 << 10;
/// The size at which the run ends, too, so that only one such script waits at a time.
pub(super) const HUGE_SCRIPT: usize = 2 << 20;
/// The number of bytes in the packets of a chunk at which that ends. epan's thread may have to wait for that much work.
const FULL_INPUT: usize = 1 << 20;

pub(super) struct Predictor {
    pub(super) demand: Demand,
    reader: FrameReader,
    /// For each [path](kraft_capture::Outline::path) that epan has had: whether it has always found what the reader has.
    paths: HashMap<u64, bool>,
    /// The frame that the next chunk begins with.
    pub(super) next_frame: u32,
    /// It is 0 once the file has changed.
    pub(super) last_frame: u32,
}

impl Predictor {
    pub(super) fn new(demand: Demand, reader: FrameReader, last_frame: u32) -> Predictor {
        Predictor {
            demand,
            reader,
            paths: HashMap::default(),
            next_frame: 0,
            last_frame,
        }
    }

    /// Compares a frame that epan has dissected with that in the file. `seen` is what it has passed to the gates. Returns whether
    /// both are at the same frame.
    pub(super) fn compare(&mut self, at: FrameRef, seen: Option<Digest>) -> bool {
        let Some(frame) = self.reader.frame(at.frame) else {
            return false;
        };
        if let Some(outline) = frame.outline {
            *self.paths.entry(outline.path).or_insert(true) &=
                frame.time == at.time && seen == digest_of(&outline.content, at);
        }
        frame.time == at.time
    }

    /// Replaces the content of a chunk with up to `count` frames.
    pub(super) fn fill(&mut self, chunk: &mut Chunk, count: usize, plugin: &mut Plugin) {
        chunk.clear();
        let mut input = 0;
        let filled = catch_panic(|| {
            while chunk.frames.len() < count && input < FULL_INPUT && chunk.script.size() < FULL_SCRIPT {
                input += self.add_frame(chunk, plugin)?;
            }
            Some(())
        });
        if self.reader.has_changed() {
            self.last_frame = 0;
        }
        chunk.is_continued = filled.flatten().is_some() && chunk.script.size() < HUGE_SCRIPT && self.last_frame > 0;
    }

    /// Processes as much of the next frame as is certain, and returns its number of bytes. Returns `None` if that ends the run.
    fn add_frame(&mut self, chunk: &mut Chunk, plugin: &mut Plugin) -> Option<usize> {
        if self.next_frame > self.last_frame {
            return None;
        }
        // Secrets are in a block of their own, after which a run ends.
        self.demand.has_secrets |= self.reader.has_secrets;
        let frame = self.reader.frame(self.next_frame)?;
        let content = frame
            .outline
            .filter(|outline| self.paths.get(&outline.path) == Some(&true))?
            .content;
        let at = FrameRef {
            frame: self.next_frame,
            time: frame.time,
        };
        let mut predicted = PredictedFrame {
            at,
            digest: digest_of(&content, at),
            hint: Hint::default(),
            is_whole: true,
            is_simple: false,
            is_counted: false,
            payloads_end: 0,
            findings: None,
        };
        let mut analysis = FrameAnalysis {
            demand: &self.demand,
            frame: &mut predicted,
            pdus: 0,
            chunk,
            plugin,
        };
        let length = match content {
            PacketContent::Tcp(segment) => analysis.add_segment(segment)?,
            PacketContent::Dns(message) => analysis.add_dns_message(message),
            PacketContent::Other => 0,
        };
        if analysis.frame.is_whole {
            analysis.end_frame();
        }
        predicted.payloads_end = chunk.payloads.len();
        self.next_frame += 1;
        chunk.frames.push_mut(predicted).is_whole.then_some(length)
    }
}

#[inline]
fn digest_of(content: &PacketContent, at: FrameRef) -> Option<Digest> {
    match *content {
        PacketContent::Tcp(InnerPayload { ip, captured, length }) => Some(Digest::of_segment(at, ip, captured, length)),
        PacketContent::Dns(InnerPayload { ip, captured, .. }) => {
            Some(Digest::of_dns_message(at, [ip.source, ip.destination], captured))
        }
        PacketContent::Other => None,
    }
}

/// The analysis of one frame. Its methods do what the gates, the dissector and the postdissector do.
struct FrameAnalysis<'a> {
    demand: &'a Demand,
    frame: &'a mut PredictedFrame,
    /// The number of its PDUs so far.
    pdus: u32,
    chunk: &'a mut Chunk,
    plugin: &'a mut Plugin,
}

impl FrameAnalysis<'_> {
    /// Returns its length, or `None` if the analysis has got nothing of it.
    fn add_segment(&mut self, InnerPayload { ip, captured, length }: InnerPayload) -> Option<usize> {
        panic_for_test(captured, b"panic everywhere");
        let segment = split_header(
            ip,
            Segment {
                captured,
                length,
                sequence: None,
                max_size: self.demand.max_size,
            },
        )?;
        self.frame.is_whole = false;
        if let Some((tracked, hint)) = catch_panic(|| self.plugin.track(&segment, self.frame.at)) {
            self.frame.hint = hint;
            self.frame.is_whole = hint.leaves_payload_to_tcp() && self.add_payload(&segment, &tracked);
        }
        Some(captured.len())
    }

    /// Returns false if it is not certain what TCP passes on, and then has not changed the analysis.
    fn add_payload(&mut self, segment: &WireSegment, tracked: &TrackedSegment) -> bool {
        let WireSegment { header, payload, .. } = segment;
        let state = self.plugin.analysis.state();
        let Some(stream) = state.connections.streams.get(tracked.stream) else {
            return false;
        };
        if header.length == 0 {
            // A FIN can complete the message of another protocol, but not one of Kafka.
            self.frame.is_simple = !header.is_fin;
            return true;
        }
        if stream.connection.is_none() {
            let ports = &state.capture.ports;
            let has_gate = |port| is_default_port(port) || ports.is_server_port(port) || ports.is_tls_only_port(port);
            let may_be_passed_on = has_gate(header.source.port())
                || has_gate(header.destination.port())
                || stream.sidecar.is_some()
                || (self.demand.has_secrets && (header.is_tls || stream.tcp.is_tls))
                || self.plugin.flows.is_doubtful(stream);
            let Plugin { analysis, tape, .. } = self.plugin;
            let route = || {
                analysis
                    .state()
                    .connections
                    .streams
                    .get(tracked.stream)
                    .map(|it| it.route(tracked.sender))
            };
            let is_recognized = may_start_kafka(payload.captured)
                && route().is_some_and(|route| analysis.starts_kafka(&route, payload, tape));
            return !may_be_passed_on && !is_recognized;
        }

        let mut joined = Vec::new();
        let Some((sender, payloads)) = self
            .plugin
            .flows
            .predict(payload, self.frame.at.frame, state, &mut joined)
        else {
            return false;
        };
        self.enter_frame();
        self.frame.is_simple = matches!(payloads, [None, Some(only)] if only.whole_pdus().map(<[u8]>::len).sum::<usize>() == only.captured.len());
        for payload in payloads.iter().flatten() {
            self.add_pdus(sender, payload);
        }
        true
    }

    /// Without a read filter, the offset in the file is not needed.
    fn enter_frame(&mut self) {
        self.plugin.frames.visit(self.frame.at.frame, 0);
    }

    fn add_pdus(&mut self, sender: Sender, payload: &Segment) {
        let (Demand { needs, registry, .. }, at) = (self.demand, self.frame.at);
        let (plugin, script) = (&mut *self.plugin, &mut self.chunk.script);
        catch_panic(|| {
            let stray = plugin.record_segment(sender.connection, sender.side, at.frame, payload);
            debug_assert_eq!(stray, Some(0));
        });
        let first_painting = script.len();
        for captured in payload.whole_pdus() {
            let pdu = Pdu {
                captured,
                length: captured.len() as u32,
                frame: at,
                connection: sender.connection,
                sender: sender.side,
                server: None,
                is_stray: false,
                wanted_records: self.demand.wanted_records,
            };
            plugin.dissection = None;
            catch_panic(|| decode(&pdu, Pass::First, || 0, plugin));
            if self.demand.keeps_evidence {
                catch_panic(|| plugin.tap(&pdu, true));
            }
            script.record(|painting| {
                let packet = Packet {
                    painting,
                    needs,
                    registry,
                    frame: at.frame,
                    ordinal: self.pdus,
                    captured_length: pdu.length,
                };
                paint_pdu(&packet, &pdu, self.demand.has_tree, plugin);
            });
            self.pdus += 1;
        }
        self.chunk.payloads.push(PredictedPayload {
            digest: Digest::of_payload(payload.sequence, payload.captured),
            sender,
            paintings: first_painting..script.len(),
        });
        if !plugin.paint.warnings.pending.is_empty() {
            self.chunk
                .warnings
                .extend(plugin.paint.warnings.pending.drain(..).map(|text| (at.frame, text)));
        }
    }

    /// Returns its length.
    fn add_dns_message(&mut self, InnerPayload { ip, captured, .. }: InnerPayload) -> usize {
        if self.demand.reads_dns {
            catch_panic(|| {
                self.plugin
                    .analysis
                    .on_dns_message(captured, Some([ip.source, ip.destination]), self.frame.at);
            });
        }
        captured.len()
    }

    fn end_frame(&mut self) {
        self.enter_frame();
        let (Plugin { analysis, frames, .. }, at) = (&mut *self.plugin, self.frame.at);
        catch_panic(|| analysis.on_frame(at, analysis.state().capture.coverage.start));
        let has_findings = !analysis.engine().log.items_in(at.frame).is_empty();
        if has_findings {
            self.frame.findings = Some(self.chunk.script.len());
            self.chunk.script.record(|painting| {
                paint_frame(
                    painting,
                    at.frame,
                    self.demand.needs.whole_tree,
                    &self.demand.registry,
                    |packet| {
                        catch_panic(|| paint_connection(packet, analysis, frames));
                    },
                );
            });
        }
        self.frame.is_counted = self.pdus > 0 || has_findings || analysis.engine().has_failure_in(at.frame);
        if self.frame.is_counted {
            catch_panic(|| self.demand.count_in_reports(at.frame, self.plugin));
        }
    }
}
