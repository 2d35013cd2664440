//! The baseline: how the programs in a capture behave, without anything that differs from run to run.

mod behavior;
mod settings;
mod shapes;
mod stable_name;
mod start_offsets;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::io;

use foldhash::{HashMap, HashSet};
use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_protocol::bytes::{StructView, Tape, WorkBudget};
use kraft_protocol::decode::records::{BatchError, RecordCursor, batch_headers};
use kraft_protocol::schema::messages::{
    ADD_OFFSETS_TO_TXN_REQUEST, ADD_PARTITIONS_TO_TXN_REQUEST, API_VERSIONS_REQUEST,
    GET_TELEMETRY_SUBSCRIPTIONS_REQUEST, HEARTBEAT_REQUEST, LEAVE_GROUP_REQUEST, LIST_OFFSETS_REQUEST,
    OFFSET_FOR_LEADER_EPOCH_REQUEST, PRODUCE_REQUEST, PUSH_TELEMETRY_REQUEST, SASL_AUTHENTICATE_REQUEST,
    SASL_HANDSHAKE_REQUEST, SHARE_ACKNOWLEDGE_REQUEST,
};
use kraft_protocol::schema::{ApiVersion, MessageSpec};
use kraft_protocol::util::{Direction, Name, NameKind, PduId, limits};
use kraft_protocol::views::{Body, BrokerRegistrationRequest, OffsetFetchRequest, View};
use kraft_report::not_read::{describe_once, describe_oversized_messages, describe_undecoded};
use kraft_report::{ClientFilter, NotRead, NotReadReason};
use kraft_state::facts::group::{is_member_api, protocol_of};
use kraft_state::facts::offsets::committed_offsets;
use kraft_state::facts::{
    ClientKey, GroupRequest, MemberAction, PartitionEntry, Registration, listener_protocols, read_partitions,
};
use kraft_state::{ClientRole, Connection, Sightings, State, count_sighting, is_fetch_api, is_regular_api};

use self::behavior::{Behavior, ProgramBehaviors, client_name, name_of_topic};
use self::settings::SettingSource;
use self::shapes::{BatchShape, ShapeCounts};
use self::start_offsets::{ConsumerStart, StartTracker};

/// The APIs that one run of a program uses and the next does not.
const TIMING_DEPENDENT_APIS: [i16; 9] = [
    // A short test ends before these are due.
    HEARTBEAT_REQUEST.key,
    GET_TELEMETRY_SUBSCRIPTIONS_REQUEST.key,
    PUSH_TELEMETRY_REQUEST.key,
    // The line `leaves group` covers this API, and is the same in all group protocols.
    LEAVE_GROUP_REQUEST.key,
    // A client that closes does not wait for this.
    SHARE_ACKNOWLEDGE_REQUEST.key,
    // A consumer needs one or the other, depending on whether its group has committed an offset yet.
    LIST_OFFSETS_REQUEST.key,
    OFFSET_FOR_LEADER_EPOCH_REQUEST.key,
    // The line `authentication` covers these APIs. Java sends them without its client id.
    SASL_HANDSHAKE_REQUEST.key,
    SASL_AUTHENTICATE_REQUEST.key,
];

/// The APIs that newer versions of Produce and TxnOffsetCommit replace (KIP-890). They are only listed with versions.
const VERSION_DEPENDENT_APIS: [i16; 2] = [ADD_PARTITIONS_TO_TXN_REQUEST.key, ADD_OFFSETS_TO_TXN_REQUEST.key];

/// How the programs in a capture behave, as sorted lines that stay the same from run to run. `{baseline}` prints them
/// like `kraftshark baseline`, to compare them with a committed file.
///
/// ```
/// # use kraft_capture as kraft;
/// # std::env::set_current_dir("../..")?;
/// let baseline = kraft::baseline("captures/records/shop.pcap")?;
/// assert!(baseline.lines.iter().any(|line| line.ends_with(": produces orders")), "{baseline}");
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Baseline {
    /// The lines without their line breaks, such as `client shop: acks all`.
    pub lines: Vec<String>,
    /// The parts of the capture that could not be read, so that lines may be missing. This is empty without
    /// `Reader::allow_incomplete`.
    pub not_read: Vec<NotRead>,
}

impl Display for Baseline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "{line}")?;
        }
        Ok(())
    }
}

/// A client by its id, whatever its host is, or a broker by its `node.id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Program {
    Client(Option<Name>),
    Broker(i32),
}

/// The header of a request, and its connection.
struct SentRequest<'a> {
    id: PduId,
    sender: ClientKey,
    /// `None` if a broker or a controller has sent it.
    client: Option<Program>,
    key: i16,
    version: i16,
    connection: &'a Connection,
}

impl SentRequest<'_> {
    const fn api(&self) -> Behavior {
        Behavior::Api {
            key: self.key,
            version: Some(self.version),
        }
    }
}

/// The choices of the user about the content of a [`Baseline`].
#[derive(Debug, Default)]
pub struct BaselineOptions {
    /// The clients that the baseline describes.
    pub clients: ClientFilter,
    /// Whether the APIs of clients are listed with their versions.
    pub has_api_versions: bool,
}

/// Collects a [`Baseline`] from the requests in a capture, and from the topics and offsets in its responses.
#[derive(Debug, Default)]
pub struct BaselineBuilder {
    /// The user's choices, which must be set before the first message.
    pub options: BaselineOptions,
    /// Each behavior, with the produced records that show it.
    behaviors: HashMap<(Program, Behavior), ShapeCounts>,
    starts: StartTracker,
    /// The number of times that the state had named topic ids when `starts` last did.
    topic_merges: u32,
    /// Where each group starts. Timing decides which member shows that, so it is listed for all of them. The number of
    /// group names is bounded.
    group_starts: HashMap<Name, HashSet<ConsumerStart>>,
    /// Whether there are more than [`limits::BEHAVIORS`], or more names than can be kept.
    is_overflowing: bool,
    cursor: RecordCursor,
    /// The requests that are cut or malformed.
    damaged: Option<Sightings>,
    /// The requests that exceed the limits of the decoder.
    oversized: Option<Sightings>,
}

impl BaselineBuilder {
    /// Creates a builder that has seen no message.
    pub fn new(options: BaselineOptions) -> BaselineBuilder {
        BaselineBuilder {
            options,
            ..BaselineBuilder::default()
        }
    }

    /// Adds the PDU that was dissected last.
    pub fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        let state = analysis.state();
        self.add_starts_of_named_topics(state);
        let connection = state.connection(pdu.connection);
        let request_id = match dissection.direction {
            Direction::Request => dissection.id,
            Direction::Response => dissection.request,
        };
        let (Some(id), Some(ApiVersion { key, version })) = (request_id, dissection.api) else {
            return;
        };
        let request = SentRequest {
            id,
            sender: connection.client_key(dissection.client_side(pdu.sender), id),
            client: client_of(id, key, connection),
            key,
            version,
            connection,
        };
        // A client that is not selected may show where the group of a selected one starts.
        if let (Some(_), Some(body)) = (request.client, dissection.evidence(pdu.captured, tape)) {
            self.track_starts(&request, dissection, &body, analysis);
        }
        if !self.options.clients.selects(request.sender, state) {
            return;
        }
        match (dissection.direction, request.client) {
            (Direction::Request, _) => self.add_request(&request, dissection, pdu, tape, state),
            // A request in a fetch session only names the partitions that have changed.
            (Direction::Response, Some(client)) => self.add_fetched_topics(client, dissection, pdu, tape, state),
            (Direction::Response, None) => {}
        }
    }

    /// Passes the offsets in a client's request, or in its response, to the [`StartTracker`].
    fn track_starts(&mut self, request: &SentRequest, dissection: &Dissection, body: &StructView, analysis: &Analysis) {
        let names = &analysis.state().names;
        match Body::new(*body) {
            Body::ListOffsetsRequest(lookup) => self.starts.on_lookup(request.id, lookup, names),
            Body::ListOffsetsResponse(response) => self.starts.on_listed(request.sender, request.id, response, names),
            Body::OffsetFetchResponse(response) => {
                let requested = analysis.implied_ids(dissection).next().map(|(_, group)| group);
                for (group, offsets) in committed_offsets(response, requested, names) {
                    for (partition, offset) in offsets {
                        self.starts.on_committed(request.sender, group, partition, offset);
                    }
                }
            }
            Body::FetchRequest(_) => self.add_starts(request, body, analysis.state()),
            _ => {}
        }
    }

    /// Adds the starts that a Fetch request shows.
    fn add_starts(&mut self, request: &SentRequest, body: &StructView, state: &State) {
        // On a connection that is older than the capture, this need not be the first fetch.
        let connection = request.connection;
        let may_be_first = !connection.transport.gaps.lacks_start || connection.session.has_sent_api_versions;
        for entry in read_partitions(*body) {
            let Some(partition) = entry.target(&state.names) else {
                continue;
            };
            if let Some(start) = self
                .starts
                .on_fetch(request.sender, partition, entry.offset, may_be_first)
            {
                self.add_start(request.sender, start, state);
            }
        }
    }

    /// Adds the starts in the topics whose ids have just got their names.
    fn add_starts_of_named_topics(&mut self, state: &State) {
        if self.topic_merges == state.partitions.topic_merges {
            return;
        }
        self.topic_merges = state.partitions.topic_merges;
        for (client, start) in self.starts.name_topics(&state.names) {
            self.add_start(client, start, state);
        }
    }

    fn add_start(&mut self, client: ClientKey, start: ConsumerStart, state: &State) {
        if let Some(group) = start.group {
            self.group_starts.entry(group).or_default().insert(start);
        } else if self.options.clients.selects(client, state) {
            self.add(Program::Client(client.id), Behavior::Starts(start));
        }
    }

    fn add_request(&mut self, request: &SentRequest, dissection: &Dissection, pdu: &Pdu, tape: &Tape, state: &State) {
        self.add_api(request);
        let decoded = dissection.body.zip(dissection.evidence(pdu.captured, tape));
        let (Some((message, body)), None) = (decoded, tape.stop()) else {
            count_sighting(&mut self.damaged, pdu.frame.frame);
            return;
        };
        if let Some(registration) = body.cast() {
            self.add_registration(registration, request.api(), request.sender.host, state);
        }
        let Some(client) = request.client else { return };

        let settings = SettingSource {
            message,
            body: &body,
            has_software_name: request.connection.session.software.is_some(),
            names: &state.names,
        };
        settings.read(|setting| self.add(client, Behavior::Setting(setting)));
        self.add_groups(client, message, &body, state);
        self.add_fetched_topics(client, dissection, pdu, tape, state);
        if message.id == PRODUCE_REQUEST.id {
            match self.add_producer(client, &body, WorkBudget::of_message(pdu.captured.len()), state) {
                Ok(()) => {}
                Err(BatchError::Malformed) => count_sighting(&mut self.damaged, pdu.frame.frame),
                Err(BatchError::TooLarge) => count_sighting(&mut self.oversized, pdu.frame.frame),
            }
        }
    }

    /// Adds what the header and the connection of a request show.
    fn add_api(&mut self, request: &SentRequest) {
        let Some(client) = request.client else { return };
        // Java authenticates without its client id.
        if client == Program::Client(None) && !is_regular_api(request.key) {
            return;
        }
        if !TIMING_DEPENDENT_APIS.contains(&request.key) {
            if self.options.has_api_versions {
                self.add(client, request.api());
            } else if !VERSION_DEPENDENT_APIS.contains(&request.key) {
                let key = request.key;
                self.add(client, Behavior::Api { key, version: None });
            }
        }
        if request.key != API_VERSIONS_REQUEST.key {
            self.add(client, authentication_of(request.connection));
        }
    }

    /// Adds the topics in a request or a response of Fetch or ShareFetch.
    fn add_fetched_topics(&mut self, client: Program, dissection: &Dissection, pdu: &Pdu, tape: &Tape, state: &State) {
        if !dissection.body.is_some_and(|message| is_fetch_api(message.key)) {
            return;
        }
        let Some(body) = dissection.evidence(pdu.captured, tape) else {
            return;
        };
        self.add(client, Behavior::Consumes(None));
        for partition in read_partitions(body) {
            let topic = partition.target(&state.names).map(|target| target.topic);
            self.add(client, Behavior::Consumes(topic));
        }
    }

    fn add(&mut self, program: Program, behavior: Behavior) {
        self.add_records(program, behavior, ShapeCounts::default());
    }

    /// Adds a behavior together with the produced records that show it.
    fn add_records(&mut self, program: Program, behavior: Behavior, counts: ShapeCounts) {
        let key = (program, behavior);
        if self.behaviors.len() < limits::BEHAVIORS || self.behaviors.contains_key(&key) {
            self.behaviors.entry(key).or_default().add(counts);
        } else {
            self.is_overflowing = true;
        }
    }

    fn add_registration(&mut self, body: BrokerRegistrationRequest, api: Behavior, sender: Name, state: &State) {
        let names = &state.names;
        let Some(registration) = Registration::read(body, sender, true, names) else {
            self.is_overflowing = true;
            return;
        };
        let broker = Program::Broker(registration.broker);
        self.add(broker, api);
        let rack = body.rack().map(|rack| names.intern(NameKind::Keyword, rack));
        self.add(broker, Behavior::Rack(rack));
        if let count @ 2.. = body.log_dirs().count() {
            self.add(broker, Behavior::Directories(count));
        }
        for (name, protocol) in listener_protocols(body) {
            let name = names.intern(NameKind::Keyword, name);
            self.add(broker, Behavior::Listener { name, protocol });
        }
        for feature in registration.features.iter() {
            let behavior = Behavior::Feature {
                name: feature.name,
                min: feature.min,
                max: feature.max,
            };
            self.add(broker, behavior);
        }
    }

    /// Adds the groups, the membership and the subscription in a request, if it has any.
    fn add_groups(&mut self, client: Program, message: &MessageSpec, body: &StructView, state: &State) {
        let names = &state.names;
        // Version 8 has moved the group id into a list.
        if let Some(request) = body.cast::<OffsetFetchRequest>() {
            for group in request.groups().filter_map(|group| group.group_id()) {
                self.add(client, Behavior::Group(names.intern(NameKind::Group, group)));
            }
        }
        let Some(request) = GroupRequest::read(*body) else {
            return;
        };
        let group = names.intern(NameKind::Group, request.group);
        self.add(client, Behavior::Group(group));
        // Which of its topics a member fetches depends on who has joined first.
        for topic in request.subscribed_topics(names).iter().flat_map(|topics| topics.iter()) {
            self.add(client, Behavior::Consumes(Some(*topic)));
        }

        let (Some(protocol), true) = (protocol_of(message), is_member_api(message.key)) else {
            return;
        };
        if request.action != MemberAction::Leave {
            self.add(client, Behavior::GroupProtocol(protocol));
            self.add(client, Behavior::Member(group));
        } else if !request.is_temporary_leave() {
            self.add(client, Behavior::Leaves(group));
        }
    }

    fn add_producer(
        &mut self,
        client: Program,
        body: &StructView,
        mut budget: WorkBudget,
        state: &State,
    ) -> Result<(), BatchError> {
        for partition in read_partitions(*body) {
            self.add_batches(client, &partition, &mut budget, state)?;
        }
        Ok(())
    }

    fn add_batches(
        &mut self,
        client: Program,
        partition: &PartitionEntry,
        budget: &mut WorkBudget,
        state: &State,
    ) -> Result<(), BatchError> {
        let topic = partition.target(&state.names).ok_or(BatchError::Malformed)?.topic;
        self.add(client, Behavior::Produces(topic));

        let mut unread_bytes = partition.batches().len();
        for batch in batch_headers(partition.batches()) {
            unread_bytes -= batch.captured.len();
            self.add(client, Behavior::Idempotence(batch.producer_id().is_some()));
            self.add(client, Behavior::Codec(batch.codec_of_any_format()));
            self.cursor.open(batch.captured, budget)?;
            let shape = BatchShape::read(&mut self.cursor, budget, &state.names)?;
            self.add_records(client, Behavior::Produces(topic), shape.counts);
            for (key, counts) in shape.headers {
                self.is_overflowing |= !key.is_known();
                self.add_records(client, Behavior::Header { topic, key }, counts);
            }
        }
        if unread_bytes > 0 {
            return Err(BatchError::Malformed);
        }
        Ok(())
    }

    /// Returns the baseline. `not_read` has the defects of the capture.
    ///
    /// # Errors
    /// If a selected client is not in the capture.
    pub fn finish(&self, mut not_read: Vec<NotRead>, state: &State) -> io::Result<Baseline> {
        self.options.clients.require_known(state)?;
        let node_ids = node_client_ids(state);
        let mut by_program: BTreeMap<String, ProgramBehaviors> = BTreeMap::new();
        for (&(program, behavior), &counts) in &self.behaviors {
            let label = match program {
                Program::Broker(id) => format!("broker {id}"),
                Program::Client(id) if node_ids.contains(&id) => continue,
                Program::Client(id) => format!("client {}", client_name(id, state)),
            };
            let behaviors = by_program.entry(label).or_default();
            behaviors.add(behavior, counts, state);
            if let Behavior::Group(group) = behavior {
                for start in self.group_starts.get(&group).into_iter().flatten() {
                    behaviors.add(Behavior::Starts(*start), ShapeCounts::default(), state);
                }
            }
        }

        let mut lines = BTreeSet::new();
        for (label, behaviors) in by_program {
            for line in behaviors.lines(state) {
                lines.insert(format!("{label}: {line}"));
            }
        }
        not_read.extend(self.not_read(state));
        if lines.is_empty() && not_read.is_empty() && self.options.clients.is_empty() {
            not_read.push(describe_once(
                NotReadReason::Undecoded,
                "The capture has no identified client, and no registration of a broker",
                "Start the capture before the programs",
            ));
        }
        Ok(Baseline {
            lines: lines.into_iter().collect(),
            not_read,
        })
    }

    fn not_read(&self, state: &State) -> Vec<NotRead> {
        let mut entries = Vec::from_iter(describe_undecoded(
            self.damaged,
            ["A request", "requests"],
            "could not be decoded completely, so lines may be missing",
            "To see why, look at that frame with kraftshark messages",
        ));
        entries.extend(describe_oversized_messages(self.oversized));
        let mut topics = self.behaviors.keys().filter_map(|(_, behavior)| behavior.topic());
        if topics.any(|topic| name_of_topic(topic, state).is_none()) {
            entries.push(describe_once(
                NotReadReason::Undecoded,
                "The capture has only the ids of some topics, not their names",
                "Start the capture before the programs",
            ));
        }
        if self.is_overflowing || self.starts.has_evicted() {
            entries.push(describe_once(
                NotReadReason::Limit,
                "The programs use more names than can be kept",
                "Capture one test at a time",
            ));
        }
        entries
    }
}

/// The client that has sent a request. Returns `None` for a broker or controller, because its requests depend on
/// elections and on partition leadership.
fn client_of(request: PduId, key: i16, connection: &Connection) -> Option<Program> {
    // Only a later request shows who has sent ApiVersions, so `node_client_ids` decides that at the end.
    if is_regular_api(key) && connection.is_from_node_at(request) {
        return None;
    }
    Some(Program::Client(connection.client_name(request)))
}

/// The client ids that nodes use, and no application.
fn node_client_ids(state: &State) -> HashSet<Option<Name>> {
    let clients = state.clients.all.iter().map(|(client, _)| client);
    let mut ids: HashSet<_> = clients.clone().map(|client| client.id).collect();
    for application in clients.filter(|client| state.role_of(*client) == ClientRole::Application) {
        ids.remove(&application.id);
    }
    ids
}

fn authentication_of(connection: &Connection) -> Behavior {
    let uses_tls = connection.tls.is_decrypted;
    let mechanism = connection.session.mechanism;
    let has_start = connection.session.has_sent_api_versions || connection.is_captured_whole();
    if uses_tls || mechanism.is_some() || has_start {
        Behavior::Authentication { uses_tls, mechanism }
    } else {
        Behavior::UnknownAuthentication
    }
}
