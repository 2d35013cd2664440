//! The single entry point of the analysis.
//!
//! The Wireshark plugin and the offline reader both pass in PDUs and TCP, TLS and DNS events. Both get the same tape and
//! the same problems. This crate owns the order of the steps: decode a message, read its facts, check them, and update
//! the state.
//!
//! # Invariants
//!
//! - **Hosts only read.** They configure an [`Analysis`] with [`AnalysisOptions`], and change it only through its methods.
//!   The name table is an exception: a shared reference can intern a name and select its cluster.
//! - **Checks see the state before the message.** Where one message takes many steps, such as a response with metadata
//!   records, the update lists them as `Transition`s, which are checked afterwards.
//! - **Nobody reads a message that follows its receiver's close** (`Pdu::is_too_late`). It is no success, no error of the client
//!   and no latency, delivers no records, and shows no current offset. A late Produce response still proves an append.

#![forbid(unsafe_code)]

mod classify;
mod departed;
mod diagnose;
mod encrypted;
mod events;
mod field_sink;
mod fired;
mod generated;
mod host;
mod info;
mod options;
mod read;
mod row;
mod segment;
mod snapshot;
mod tcp;
mod violations;

pub use classify::{IncomingSegment, SegmentProtocol, may_start_kafka};
pub use events::TlsSegment;
pub use field_sink::{FieldSink, Visibility};
pub use fired::RuleWords;
pub use generated::{AnnotatedPdu, REPEATED_FIELDS, topic_ids};
pub use info::{write_info, write_info_line};
pub use kraft_state::pdu::{Dissection, Pass, Pdu};
pub use options::{AnalysisOptions, AnalysisScope};
pub use row::Row;

use std::net::IpAddr;

use foldhash::HashSet;
use kraft_diagnosis::checks::{self, BatchChecker, Verification, outstanding_request};
use kraft_diagnosis::{Engine, Evidence, ExpertItem, JudgedCapture, PduOrFrame};
use kraft_net::{DnsKind, DnsMessage, RecentDnsMessages};
use kraft_protocol::bytes::{DecompressedBatches, Tape};
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::METADATA_REQUEST;
use kraft_protocol::util::{ConnectionId, Direction, FrameRef, PduId, PduRef, TextSink, Timestamp};
use kraft_protocol::views::View;
use kraft_state::pdu::{identify, record_hosts};
use kraft_state::{LoggedImage, Occurrences, OutcomeTrace, State, may_be_sought_name};

use self::segment::CurrentSegment;

/// Everything that is known about a capture. The first pass fills it.
#[derive(Debug, Default)]
pub struct Analysis {
    state: State,
    engine: Engine,
    /// The checker of record batches, whose violations only a report shows.
    batches: BatchChecker,
    /// The memory for the decompressed records of a Produce request.
    decompressed: DecompressedBatches,
    /// The TCP segment of the current frame, in the first pass.
    segment: Option<CurrentSegment>,
    /// The last DNS messages, to recognize their duplicates.
    recent_dns: RecentDnsMessages,
    /// See [`AnalysisOptions::evicts_departed`].
    evicts_departed: bool,
    /// The [population](State::population) above which `limit_departed` next looks for departed clients and empty
    /// groups.
    population_to_check: usize,
}

impl Analysis {
    /// Creates an analysis that has seen no frames.
    pub fn new(options: AnalysisOptions) -> Analysis {
        let mut analysis = Analysis {
            evicts_departed: options.evicts_departed,
            ..Analysis::default()
        };
        analysis.set_scope(options.scope);
        analysis.batches.verification = options.verification;
        analysis.state.ledger.digester.skips_content = options.verification == Verification::Checksums;
        analysis.state.cluster.assumed_timeout = options.session_timeout;
        analysis.state.names.listed_topics = options.topic_names;
        let capture = &mut analysis.state.capture;
        capture.ports = options.ports;
        capture.coverage.frontend = options.frontend;
        capture.coverage.reassembly = options.reassembly;
        capture.coverage.session_resets = options.session_resets;
        analysis
    }

    /// Changes the scope, for a host that only learns what its user needs after it has opened the capture. Call this
    /// before the first PDU.
    pub fn set_scope(&mut self, scope: AnalysisScope) {
        self.engine.depth = scope.depth;
        self.state.latency.is_skipped = scope.skips_latency;
        self.state.groups.skips_histories = scope.skips_group_histories;
        self.state.connections.skips_idle = scope.skips_idle;
        self.state.ledger.is_skipped = !scope.depth.prepares_report() && !scope.traces_records;
        if scope.traces_records {
            self.state.ledger.trace_outcomes();
        }
    }

    /// The parts of the analysis that run.
    pub const fn scope(&self) -> AnalysisScope {
        AnalysisScope {
            depth: self.engine.depth,
            skips_latency: self.state.latency.is_skipped,
            skips_group_histories: self.state.groups.skips_histories,
            skips_idle: self.state.connections.skips_idle,
            traces_records: self.state.ledger.is_traced(),
        }
    }

    /// The state of the clusters, clients and connections.
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The episodes and findings.
    pub const fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Lets a test set up a state without the packets that lead to it. `clippy.toml` forbids any other use.
    #[doc(hidden)]
    pub const fn parts_for_tests(&mut self) -> (&mut State, &mut Engine) {
        (&mut self.state, &mut self.engine)
    }

    /// Takes over the state of a cluster that Kafka's own files show, in place of a capture. Its names must be those of
    /// this analysis.
    pub fn set_logged_image(&mut self, image: LoggedImage) {
        self.state.set_logged_image(image);
    }

    /// Dissects one PDU in three steps: places it in its conversation, decodes its bytes onto `tape`, and applies the
    /// rules. The first pass records the PDU; later passes only decode it.
    pub fn dissect(&mut self, pdu: &Pdu, pass: Pass, tape: &mut Tape) -> Dissection {
        tape.begin_message(pdu.captured.len());
        let (mut dissection, new_pdu) = identify(pdu, pass, &mut self.state);
        read::decode_pdu(&mut dissection, pdu, pass, &mut self.state, tape);
        if let Some(new_pdu) = &new_pdu {
            record_hosts(pdu, new_pdu, &mut self.state);
            self.update_cluster(&dissection, pdu, tape);
        }
        dissection.set_name_origin(pdu.connection, &self.state);
        if let Some(new_pdu) = new_pdu {
            self.diagnose(&dissection, &new_pdu, pdu, tape);
        }
        dissection
    }

    /// Like [`dissect`](Analysis::dissect) in the first pass. Also fills `batches` with the records that are decompressed to
    /// check them.
    pub fn dissect_keeping(&mut self, pdu: &Pdu, tape: &mut Tape, batches: &mut DecompressedBatches) -> Dissection {
        batches.clear();
        *self.batches.decompressed() = Some(std::mem::take(batches));
        let dissection = self.dissect(pdu, Pass::First, tape);
        *batches = self.batches.decompressed().take().unwrap_or_default();
        dissection
    }

    /// Determines the cluster of a connection at a new PDU, before any of its names is interned.
    fn update_cluster(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape) {
        let (Some(id), Some(ApiVersion { key, .. })) = (dissection.id, dissection.api) else {
            return;
        };
        if dissection.direction == Direction::Request {
            self.state.update_cluster_of(pdu.connection, id);
        } else if key == METADATA_REQUEST.key
            && let Some(body) = dissection.evidence(pdu.captured, tape).and_then(|body| body.cast())
        {
            self.state
                .record_cluster_id(pdu.connection, PduRef::new(id, pdu.frame), body);
        }
    }

    /// Ends a frame of any protocol in the first pass. `start` is the time of the first frame in the file.
    pub fn on_frame(&mut self, at: FrameRef, start: Timestamp) {
        if self.segment.as_ref().is_none_or(CurrentSegment::tells_time) {
            self.state.capture.clock.tick(at);
        }
        self.finish_tcp_segment();
        self.state.capture.coverage.frames = self.state.capture.coverage.frames.max(at.frame);
        self.state.capture.coverage.start = start;
        self.catch_up();
        self.limit_departed();
    }

    /// Ends a frame that has no time, such as a custom block of a pcapng file. The clock of the capture does not see it.
    pub fn on_untimed_frame(&mut self, frame: u32) {
        self.finish_tcp_segment();
        self.state.capture.coverage.frames = self.state.capture.coverage.frames.max(frame);
    }

    /// Resets `state.now` to the current time of the capture clock, after data from earlier frames was dissected.
    pub fn catch_up(&mut self) {
        self.state.now = self.state.capture.clock.now().unwrap_or(self.state.now);
    }

    /// Processes a segment with TLS records. Returns whether later segments of the connection could still reveal
    /// something.
    pub fn on_tls_segment(&mut self, tls: &TlsSegment) -> bool {
        events::on_tls_segment(tls, &mut self.state, &mut self.engine)
    }

    /// Processes a DNS message. `hosts` are its sender and its receiver; `None` if the network layer is not IP.
    pub fn on_dns_message(&mut self, bytes: &[u8], hosts: Option<[IpAddr; 2]>, at: FrameRef) {
        let (Some(message), Some(hosts)) = (DnsMessage::parse(bytes), hosts) else {
            return;
        };
        let [sender, receiver] = hosts;
        if self.recent_dns.is_duplicate(bytes, receiver, at.time) {
            return;
        }
        self.state.endpoints.host_names.record_answers(&message, receiver);
        if matches!(message.kind, DnsKind::Resolved | DnsKind::NxDomain) {
            events::on_dns_response(&message, hosts, at, &mut self.state, &mut self.engine);
        }
        let querier = if message.kind == DnsKind::Query {
            sender
        } else {
            receiver
        };
        if may_be_sought_name(querier, &message.name, &self.state)
            || self.state.endpoints.advertised.find_name(&message.name).is_some()
        {
            self.state.endpoints.lookups.record(&message, hosts, at);
            self.engine.mark_evidence(at.frame);
        }
    }

    /// Whether a request on the connection becomes a problem if it never gets a response. Evicting the connection now
    /// would lose that problem.
    pub fn has_outstanding_request(&self, connection: ConnectionId) -> bool {
        outstanding_request(self.state.connection(connection)).is_some()
    }

    /// Evicts the data that only a later pass would need.
    ///
    /// A caller that makes no later pass calls this now and then, between two frames. The predicate says which
    /// connections it still tracks.
    pub fn evict_history(&mut self, is_connection_active: impl Fn(ConnectionId) -> bool) {
        self.state.evict_connections(is_connection_active);

        let needed = self.needed_pdus();
        self.state.evict_pdus(&needed);
        self.engine.evict_history(&needed);
    }

    /// Removes and returns the [traced](AnalysisScope::traces_records) outcomes that are final, and the frame before which they
    /// are complete.
    pub fn take_settled_outcomes(&mut self) -> (OutcomeTrace, u32) {
        let frame = self.state.first_unsettled_frame();
        (self.state.ledger.take_outcomes_before(frame), frame)
    }

    /// The PDUs that must survive an eviction.
    fn needed_pdus(&self) -> HashSet<PduId> {
        let mut needed: HashSet<PduId> = self.state.referenced_pdus().collect();

        // The outcome of a broker's second to last registration may be the latest that is known about the broker.
        for broker in self.state.cluster.brokers.all.values() {
            let Some(attempt) = broker.last_attempt else { continue };
            let findings = self.engine.log.items_of(attempt.request);
            let retries = findings
                .iter()
                .filter(|finding| finding.rule.evidence == Evidence::RetryOf);
            needed.extend(retries.filter_map(|finding| finding.evidence()));
        }

        let pdus = &self.state.capture.pdus;
        let responses: Vec<PduId> = needed
            .iter()
            .filter(|pdu| pdus.direction(**pdu) == Some(Direction::Request))
            .filter_map(|request| pdus.counterpart_id(*request))
            .collect();
        needed.extend(responses);
        needed
    }

    /// Judges the episodes as if the capture ended now.
    pub fn judge(&self) -> JudgedCapture<'_> {
        JudgedCapture::new(checks::at_end(&self.engine, &self.state), &self.state)
    }

    /// Writes the text of a finding.
    pub fn write_finding(&self, finding: &ExpertItem, out: &mut impl TextSink) {
        match self.engine.log.get(finding.finding) {
            Some(explanation) => explanation.finding.write(&self.state.names, out),
            None => out.text().push_str(finding.rule.info.summary),
        }
    }

    /// The number of the frame that proves a finding. For a finding about a connection, this is the first event of its
    /// kind.
    ///
    /// Returns `None` if the finding has no evidence apart from its own frame.
    pub fn evidence_frame(&self, finding: &ExpertItem) -> Option<u32> {
        match finding.place() {
            PduOrFrame::Pdu(_) => self.state.capture.pdus.frame(finding.evidence()?),
            PduOrFrame::Frame(own_frame) => {
                let first_frame = self.engine.log.get(finding.finding)?.occurrences.first.frame;
                if first_frame == own_frame {
                    None
                } else {
                    Some(first_frame)
                }
            }
        }
    }

    /// The occurrences that a finding stands for, or `None` if it stands for only one.
    pub fn occurrences(&self, finding: &ExpertItem) -> Option<Occurrences> {
        if !finding.counts_repetitions {
            return None;
        }
        let occurrences = self.engine.log.get(finding.finding)?.occurrences;
        if occurrences.count > 1 { Some(occurrences) } else { None }
    }
}
