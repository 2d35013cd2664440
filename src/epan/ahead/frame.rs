//! Does for a frame of the file what the gates, the dissector and the postdissector would do, and records the paintings.

use kraft_analysis::{Pass, Pdu, may_start_kafka};
use kraft_capture::{InnerPayload, PacketContent};
use kraft_net::ports::is_default_port;
use kraft_net::{Segment, TrackedSegment};
use kraft_protocol::util::FrameRef;

use super::chunk::{Chunk, Digest, PredictedFrame, PredictedPayload, Progress};
use super::demand::Demand;
use crate::epan::dissect::pdu::{decode, paint_pdu};
use crate::epan::paint::{Packet, paint_connection, paint_frame};
use crate::epan::state::flows::{Sender, WireSegment};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::tracking::{Hint, split_header};
use crate::epan::wrappers::{catch_panic, panic_for_test};

/// Processes as much of a frame as is certain. Returns `None` if that is nothing.
pub(super) fn analyze_frame(
    at: FrameRef,
    content: PacketContent,
    demand: &Demand,
    chunk: &mut Chunk,
    plugin: &mut Plugin,
) -> Option<PredictedFrame> {
    let frame = PredictedFrame {
        at,
        digest: Digest::of_content(at, &content),
        hint: Hint::default(),
        progress: Progress::Whole,
        is_simple: false,
        is_counted: false,
        payloads_end: 0,
        findings: None,
    };
    let mut analysis = FrameAnalysis {
        demand,
        frame,
        pdus: 0,
        chunk,
        plugin,
    };
    match content {
        PacketContent::Tcp(segment) => analysis.frame.progress = analysis.add_segment(segment),
        PacketContent::Dns(message) => analysis.add_dns_message(message),
        PacketContent::Other => {}
    }
    match analysis.frame.progress {
        Progress::Nothing => return None,
        Progress::Header => {}
        Progress::Whole => analysis.end_frame(),
    }
    Some(PredictedFrame {
        payloads_end: analysis.chunk.payloads.len(),
        ..analysis.frame
    })
}

struct FrameAnalysis<'a> {
    demand: &'a Demand,
    frame: PredictedFrame,
    /// The number of its PDUs so far.
    pdus: u32,
    chunk: &'a mut Chunk,
    plugin: &'a mut Plugin,
}

impl FrameAnalysis<'_> {
    fn add_segment(&mut self, InnerPayload { ip, captured, length }: InnerPayload) -> Progress {
        panic_for_test(captured, b"panic everywhere");
        let segment = Segment {
            captured,
            length,
            sequence: None,
            max_size: self.demand.max_size,
        };
        let Some(segment) = split_header(ip, segment) else {
            return Progress::Nothing;
        };
        let Some((tracked, hint)) = catch_panic(|| self.plugin.track(&segment, self.frame.at)) else {
            return Progress::Header;
        };
        self.frame.hint = hint;
        if hint.drops_duplicate(&tracked) || (hint.leaves_payload_to_tcp() && self.add_payload(&segment, &tracked)) {
            Progress::Whole
        } else {
            Progress::Header
        }
    }

    /// Returns false if it is not certain what TCP passes on, and then has not changed the analysis.
    fn add_payload(&mut self, segment: &WireSegment, tracked: &TrackedSegment) -> bool {
        let WireSegment { header, payload, .. } = segment;
        if header.length == 0 && !header.is_fin {
            self.frame.is_simple = true;
            return true;
        }
        let state = self.plugin.analysis.state();
        let stream = state.connections.streams.get(tracked.stream);
        let Some(connection) = stream.and_then(|stream| stream.connection) else {
            return self.stays_with_others(segment, tracked);
        };
        if header.length == 0 {
            // A FIN can complete the message of another protocol, but not one of Kafka.
            return state.connection(connection).is_plaintext();
        }

        let mut joined = Vec::new();
        let flows = &mut self.plugin.flows;
        let Some((sender, payloads)) = flows.predict(payload, self.frame.at.frame, state, &mut joined) else {
            return false;
        };
        self.enter_frame();
        if let [None, Some(only)] = payloads {
            self.frame.is_simple = only.whole_pdus().map(<[u8]>::len).sum::<usize>() == only.captured.len();
        }
        for payload in payloads.iter().flatten() {
            self.add_pdus(sender, payload);
        }
        true
    }

    /// Whether no gate and no heuristic of the plugin will take a segment of a stream without a connection.
    fn stays_with_others(&mut self, segment: &WireSegment, tracked: &TrackedSegment) -> bool {
        let WireSegment { header, payload, .. } = segment;
        let Plugin {
            analysis, flows, tape, ..
        } = self.plugin;
        let state = analysis.state();
        let Some(stream) = state.connections.streams.get(tracked.stream) else {
            return false;
        };
        let ports = &state.capture.ports;
        let has_gate = |port| is_default_port(port) || ports.is_server_port(port) || ports.is_tls_only_port(port);
        let may_be_taken = has_gate(header.source.port())
            || has_gate(header.destination.port())
            || stream.sidecar.is_some()
            || (self.demand.has_secrets && (header.is_tls || stream.tcp.is_tls))
            || flows.is_doubtful(stream)
            || (may_start_kafka(payload.captured)
                && analysis.starts_kafka(&stream.route(tracked.sender), payload, tape));
        !may_be_taken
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

    fn add_dns_message(&mut self, InnerPayload { ip, captured, .. }: InnerPayload) {
        if self.demand.reads_dns {
            let hosts = Some([ip.source, ip.destination]);
            catch_panic(|| self.plugin.analysis.on_dns_message(captured, hosts, self.frame.at));
        }
    }

    fn end_frame(&mut self) {
        self.enter_frame();
        let (Plugin { analysis, frames, .. }, at) = (&mut *self.plugin, self.frame.at);
        catch_panic(|| analysis.on_frame(at, analysis.state().capture.coverage.start));
        let has_findings = !analysis.engine().log.items_in(at.frame).is_empty();
        if has_findings {
            self.frame.findings = Some(self.chunk.script.len());
            let Demand { needs, registry, .. } = self.demand;
            self.chunk.script.record(|painting| {
                paint_frame(painting, at.frame, needs.whole_tree, registry, |packet| {
                    catch_panic(|| paint_connection(packet, analysis, frames));
                });
            });
        }
        self.frame.is_counted = self.pdus > 0 || has_findings || analysis.engine().has_failure_in(at.frame);
        if self.frame.is_counted {
            catch_panic(|| self.demand.count_in_reports(at.frame, self.plugin));
        }
    }
}
