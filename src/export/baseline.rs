//! The baseline: how the programs in a capture behave, without anything that differs from run to run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use foldhash::HashSet;

use super::stable_name::without_variable_parts;
use crate::analysis::{Analysis, Pdu, Summary};
use crate::bytes::budget::WorkBudget;
use crate::bytes::tape::{StructView, Tape};
use crate::decode::compression::Codec;
use crate::decode::records::{BatchError, RecordCursor, batch_headers};
use crate::facts::fetch::FetchConfig;
use crate::facts::group::GroupRequest;
use crate::facts::partitions::{PartitionEntry, read_partitions};
use crate::facts::produce::{acks, has_transactional_id};
use crate::facts::registration::{Registration, listener_protocols};
use crate::report::not_read::{CountedItems, describe_oversized_messages};
use crate::report::{NotRead, NotReadReason};
use crate::schema::messages::{
    API_VERSIONS_REQUEST, BROKER_REGISTRATION_REQUEST, FETCH_REQUEST, GET_TELEMETRY_SUBSCRIPTIONS_REQUEST,
    HEARTBEAT_REQUEST, LEAVE_GROUP_REQUEST, LIST_OFFSETS_REQUEST, OFFSET_FOR_LEADER_EPOCH_REQUEST, PRODUCE_REQUEST,
    PUSH_TELEMETRY_REQUEST, SASL_AUTHENTICATE_REQUEST, SASL_HANDSHAKE_REQUEST, SHARE_ACKNOWLEDGE_REQUEST,
};
use crate::schema::values::{self, SECURITY_PROTOCOLS, ValueNames};
use crate::schema::{self, Direction, MessageSpec};
use crate::state::State;
use crate::state::capture::coverage::count_with_example;
use crate::state::connection::Connection;
use crate::state::connection::fetch::is_fetch_api;
use crate::state::connection::parties::ClientRole;
use crate::state::connection::usage::is_regular_api;
use crate::util::name::{Name, NameKind};
use crate::util::pdu::PduId;

/// The maximum number of behaviors of all programs together.
const MAX_BEHAVIORS: usize = 200_000;

/// The APIs that one run of a program uses and the next does not.
const TIMING_DEPENDENT_APIS: [i16; 9] = [
    // A short test ends before these are due.
    HEARTBEAT_REQUEST.key,
    GET_TELEMETRY_SUBSCRIPTIONS_REQUEST.key,
    PUSH_TELEMETRY_REQUEST.key,
    // A client that closes does not wait for these.
    LEAVE_GROUP_REQUEST.key,
    SHARE_ACKNOWLEDGE_REQUEST.key,
    // A consumer needs one or the other, depending on whether its group has committed an offset yet.
    LIST_OFFSETS_REQUEST.key,
    OFFSET_FOR_LEADER_EPOCH_REQUEST.key,
    // The line on authentication stands for these. Java sends them without its client id.
    SASL_HANDSHAKE_REQUEST.key,
    SASL_AUTHENTICATE_REQUEST.key,
];

/// How the programs in a capture behave, as sorted lines that stay the same from run to run. `{baseline}` prints them
/// like `kraftshark baseline`, to compare them with a committed file.
///
/// ```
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
    /// [`Reader::allow_incomplete`](crate::Reader::allow_incomplete).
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

/// Something that a program does, or says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Behavior {
    Api {
        key: i16,
        version: i16,
    },
    Authentication {
        uses_tls: bool,
        mechanism: Option<Name>,
    },
    /// The client has a connection whose start was not captured.
    UnknownAuthentication,
    Acks(i16),
    Idempotence(bool),
    Transactions,
    /// `None` for an uncompressed batch.
    Codec(Option<Codec>),
    Produces(Name),
    Header {
        topic: Name,
        key: Name,
    },
    /// The client consumes a topic. Each fetch also adds `None`, which only gets a line if no topic was captured.
    Consumes(Option<Name>),
    ReadCommitted(bool),
    Group(Name),
    Listener {
        name: Name,
        protocol: i64,
    },
    Feature {
        name: Name,
        min: i16,
        max: i16,
    },
    Rack(Option<Name>),
}

/// The header of a request, and its connection.
struct SentRequest<'a> {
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
            version: self.version,
        }
    }
}

/// Collects a [`Baseline`] from the requests in a capture, and from the topics in its fetch responses.
#[derive(Debug, Default)]
pub(crate) struct BaselineBuilder {
    behaviors: HashSet<(Program, Behavior)>,
    /// Whether there are more than [`MAX_BEHAVIORS`], or more names than can be kept.
    is_overflowing: bool,
    cursor: RecordCursor,
    /// The number of requests that are cut or malformed, and the frame of the first one.
    damaged: Option<(u64, u32)>,
    /// The number of requests that exceed the limits of the decoder, and the frame of the first one.
    oversized: Option<(u64, u32)>,
}

impl BaselineBuilder {
    /// Adds the PDU that was dissected last.
    pub(crate) fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        let state = &analysis.state;
        let connection = state.connection(pdu.connection);
        let request_id = match summary.direction {
            Direction::Request => summary.id,
            Direction::Response => summary.request,
        };
        match (summary.direction, request_id, summary.api) {
            (Direction::Request, Some(id), Some((key, version))) => {
                let request = SentRequest {
                    client: client_of(id, key, connection, state),
                    key,
                    version,
                    connection,
                };
                self.add_request(&request, summary, pdu, tape, state);
            }
            // A request in a fetch session only names the partitions that have changed.
            (Direction::Response, Some(request), Some((key, _))) if is_fetch_api(key) => {
                if let Some(client) = client_of(request, key, connection, state) {
                    self.add_fetched_topics(client, summary, pdu, tape, state);
                }
            }
            _ => {}
        }
    }

    fn add_request(&mut self, request: &SentRequest, summary: &Summary, pdu: &Pdu, tape: &Tape, state: &State) {
        self.add_api(request);
        let decoded = summary.body.zip(summary.evidence(pdu.captured, tape));
        let (Some((message, body)), None) = (decoded, tape.stop()) else {
            count_with_example(&mut self.damaged, pdu.frame.frame);
            return;
        };
        if message.id == BROKER_REGISTRATION_REQUEST.id {
            let sender = request.connection.endpoints[pdu.sender as usize].host;
            self.add_registration(&body, request.api(), sender, state);
        }
        let Some(client) = request.client else { return };

        self.add_consumer(client, message, &body, state);
        self.add_fetched_topics(client, summary, pdu, tape, state);
        if message.id == PRODUCE_REQUEST.id {
            match self.add_producer(client, &body, WorkBudget::of_message(pdu.captured.len()), state) {
                Ok(()) => {}
                Err(BatchError::Malformed) => count_with_example(&mut self.damaged, pdu.frame.frame),
                Err(BatchError::TooLarge) => count_with_example(&mut self.oversized, pdu.frame.frame),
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
            self.add(client, request.api());
        }
        if request.key != API_VERSIONS_REQUEST.key {
            self.add(client, authentication_of(request.connection));
        }
    }

    /// Adds the topics in a request or a response of Fetch or ShareFetch.
    fn add_fetched_topics(&mut self, client: Program, summary: &Summary, pdu: &Pdu, tape: &Tape, state: &State) {
        let message = summary.body.filter(|message| is_fetch_api(message.key));
        let Some((message, body)) = message.zip(summary.evidence(pdu.captured, tape)) else {
            return;
        };
        self.add(client, Behavior::Consumes(None));
        for partition in read_partitions(message.id, &body) {
            let topic = partition.target(&state.names).map(|target| target.topic);
            self.add(client, Behavior::Consumes(topic));
        }
    }

    fn add(&mut self, program: Program, behavior: Behavior) {
        if self.behaviors.len() < MAX_BEHAVIORS {
            self.behaviors.insert((program, behavior));
        } else {
            self.is_overflowing |= !self.behaviors.contains(&(program, behavior));
        }
    }

    fn add_registration(&mut self, body: &StructView, api: Behavior, sender: Name, state: &State) {
        const RACK: u16 = BROKER_REGISTRATION_REQUEST.ord("Rack");
        let names = &state.names;
        let Some(registration) = Registration::read(body, sender, true, names) else {
            self.is_overflowing = true;
            return;
        };
        let broker = Program::Broker(registration.broker);
        self.add(broker, api);
        let rack = body.text(RACK).map(|rack| names.intern(NameKind::Keyword, rack));
        self.add(broker, Behavior::Rack(rack));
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

    /// Adds the group, the subscription and the isolation level in a request, if it has any.
    fn add_consumer(&mut self, client: Program, message: &MessageSpec, body: &StructView, state: &State) {
        let names = &state.names;
        if let Some(request) = GroupRequest::read(message, body) {
            self.add(client, Behavior::Group(names.intern(NameKind::Group, request.group)));
            // Which of its topics a member fetches depends on who has joined first.
            for topic in request.subscribed_topics(names).iter().flat_map(|topics| topics.iter()) {
                self.add(client, Behavior::Consumes(Some(*topic)));
            }
        }
        if let (Some(config), true) = (FetchConfig::read(message.id, body), message.id == FETCH_REQUEST.id) {
            self.add(client, Behavior::ReadCommitted(config.is_read_committed));
        }
    }

    fn add_producer(
        &mut self,
        client: Program,
        body: &StructView,
        mut budget: WorkBudget,
        state: &State,
    ) -> Result<(), BatchError> {
        self.add(client, Behavior::Acks(acks(body).ok_or(BatchError::Malformed)?));
        if has_transactional_id(body) {
            self.add(client, Behavior::Transactions);
        }
        for partition in read_partitions(PRODUCE_REQUEST.id, body) {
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
            for key in self.header_keys(batch.captured, budget, state)? {
                self.is_overflowing |= !key.is_known();
                self.add(client, Behavior::Header { topic, key });
            }
        }
        if unread_bytes > 0 {
            return Err(BatchError::Malformed);
        }
        Ok(())
    }

    /// The keys of the headers in all records of a batch.
    fn header_keys(
        &mut self,
        batch: &[u8],
        budget: &mut WorkBudget,
        state: &State,
    ) -> Result<HashSet<Name>, BatchError> {
        let mut keys = HashSet::default();
        self.cursor.open(batch, budget)?;
        while let Some(record) = self.cursor.next_record() {
            let fields = record?.fields;
            let values = 1 + fields.header_count().unwrap_or(0) as usize;
            budget.values = budget.values.checked_sub(values).ok_or(BatchError::TooLarge)?;
            let visited = fields.visit_headers(|key, _| _ = keys.insert(state.names.intern(NameKind::Keyword, key)));
            visited.ok_or(BatchError::Malformed)?;
        }
        Ok(keys)
    }

    /// Returns the baseline. `not_read` has the defects of the capture.
    pub(crate) fn finish(&self, mut not_read: Vec<NotRead>, state: &State) -> Baseline {
        let node_ids = node_client_ids(state);
        let mut by_program: BTreeMap<String, Vec<Behavior>> = BTreeMap::new();
        for &(program, behavior) in &self.behaviors {
            let label = match program {
                Program::Broker(id) => format!("broker {id}"),
                Program::Client(id) if node_ids.contains(&id) => continue,
                Program::Client(id) => format!("client {}", client_name(id, state)),
            };
            by_program.entry(label).or_default().push(behavior);
        }

        let mut lines = BTreeSet::new();
        for (label, behaviors) in &by_program {
            for behavior in stable_behaviors(behaviors) {
                lines.insert(format!("{label}: {}", behavior.describe(state)));
            }
        }
        not_read.extend(self.not_read(state));
        if lines.is_empty() && not_read.is_empty() {
            not_read.push(incomplete(
                "The capture has no identified client, and no registration of a broker",
                "Start the capture before the programs",
            ));
        }
        Baseline {
            lines: lines.into_iter().collect(),
            not_read,
        }
    }

    fn not_read(&self, state: &State) -> Vec<NotRead> {
        let damaged = CountedItems {
            count_and_frame: self.damaged,
            nouns: ["A request", "requests"],
        };
        let mut entries = Vec::from_iter(damaged.describe(
            NotReadReason::Undecoded,
            "could not be decoded completely, so lines may be missing",
            "To see why, look at that frame with kraftshark messages",
        ));
        entries.extend(describe_oversized_messages(self.oversized));
        let mut topics = self.behaviors.iter().filter_map(|(_, behavior)| behavior.topic());
        if topics.any(|topic| name_of_topic(topic, state).is_none()) {
            entries.push(incomplete(
                "The capture has only the ids of some topics, not their names",
                "Start the capture before the programs",
            ));
        }
        if self.is_overflowing {
            entries.push(NotRead {
                reason: NotReadReason::Limit,
                ..incomplete(
                    "The programs use more names than can be kept",
                    "Capture one test at a time",
                )
            });
        }
        entries
    }
}

fn incomplete(text: &str, remedy: &str) -> NotRead {
    NotRead {
        reason: NotReadReason::Undecoded,
        text: text.to_owned().into(),
        remedy: remedy.to_owned(),
        count: 1,
    }
}

/// The client that has sent a request. Returns `None` for a node, whose requests follow from elections and from the leaders
/// of partitions.
fn client_of(request: PduId, key: i16, connection: &Connection, state: &State) -> Option<Program> {
    let id = connection.client_id(request).filter(|id| !state.names.equals(*id, b""));
    // Only a later request shows who has sent ApiVersions, so `node_client_ids` decides that at the end.
    if is_regular_api(key) && connection.is_from_node_at(request) {
        return None;
    }
    Some(Program::Client(id))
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

/// Leaves out what depends on timing. A client falls back to an older version until it has learned a topic id or a
/// feature, and it may leave a small batch uncompressed. Authentication and topics are only `(not captured)` if no
/// connection of the client shows them.
fn stable_behaviors(behaviors: &[Behavior]) -> impl Iterator<Item = Behavior> {
    let mut highest_versions = BTreeMap::new();
    for behavior in behaviors {
        if let Behavior::Api { key, version } = *behavior {
            let highest = highest_versions.entry(key).or_insert(version);
            *highest = version.max(*highest);
        }
    }
    let has = |test: fn(&Behavior) -> bool| behaviors.iter().any(test);
    let compresses = has(|behavior| matches!(behavior, Behavior::Codec(Some(_))));
    let has_topics = has(|behavior| matches!(behavior, Behavior::Consumes(Some(_))));
    let has_authentication = has(|behavior| matches!(behavior, Behavior::Authentication { .. }));
    behaviors.iter().copied().filter(move |behavior| match behavior {
        Behavior::Api { key, version } => highest_versions[key] == *version,
        Behavior::Codec(None) => !compresses,
        Behavior::Consumes(None) => !has_topics,
        Behavior::UnknownAuthentication => !has_authentication,
        _ => true,
    })
}

impl Behavior {
    /// The topic that the program produces to or consumes.
    const fn topic(self) -> Option<Name> {
        match self {
            Behavior::Produces(topic) => Some(topic),
            Behavior::Consumes(topic) => topic,
            _ => None,
        }
    }

    fn describe(self, state: &State) -> String {
        let name = |name| stable_name(name, state);
        let topic = |topic| name_of_topic(topic, state).map_or_else(|| "<topic id>".to_owned(), name);
        match self {
            Behavior::Api { key, version } => match schema::api(key) {
                Some(api) => format!("API {} v{version}", api.name),
                None => format!("API {key} v{version}"),
            },
            Behavior::UnknownAuthentication => "authentication (not captured)".to_owned(),
            Behavior::Authentication { uses_tls, mechanism } => match (uses_tls, mechanism) {
                (false, None) => "authentication none".to_owned(),
                (true, None) => "authentication TLS".to_owned(),
                (false, Some(mechanism)) => format!("authentication SASL/{}", name(mechanism)),
                (true, Some(mechanism)) => format!("authentication TLS, SASL/{}", name(mechanism)),
            },
            Behavior::Acks(-1) => "acks all".to_owned(),
            Behavior::Acks(acks) => format!("acks {acks}"),
            Behavior::Idempotence(true) => "idempotence on".to_owned(),
            Behavior::Idempotence(false) => "idempotence off".to_owned(),
            Behavior::Transactions => "transactional".to_owned(),
            Behavior::Codec(codec) => format!("codec {}", codec.map_or("none", Codec::name)),
            Behavior::Produces(produced) => format!("produces {}", topic(produced)),
            Behavior::Header { topic: produced, key } => {
                format!("produces {} with header {}", topic(produced), name(key))
            }
            Behavior::Consumes(Some(consumed)) => format!("consumes {}", topic(consumed)),
            Behavior::Consumes(None) => "consumes (not captured)".to_owned(),
            Behavior::ReadCommitted(true) => "isolation read_committed".to_owned(),
            Behavior::ReadCommitted(false) => "isolation read_uncommitted".to_owned(),
            Behavior::Group(group) => format!("group {}", name(group)),
            Behavior::Listener {
                name: listener,
                protocol,
            } => {
                let known = ValueNames::Enumeration(SECURITY_PROTOCOLS).name_of(protocol);
                let protocol = known.map_or_else(|| protocol.to_string(), str::to_owned);
                format!("listener {} with protocol {protocol}", name(listener))
            }
            Behavior::Feature {
                name: feature,
                min,
                max,
            } => describe_feature(&name(feature), min, max),
            Behavior::Rack(Some(rack)) => format!("rack {}", name(rack)),
            Behavior::Rack(None) => "rack (none)".to_owned(),
        }
    }
}

/// Returns `feature kraft.version 0-1`, or `feature metadata.version 1-21 (3.0-IV1 to 3.9-IV0)`.
fn describe_feature(name: &str, min: i16, max: i16) -> String {
    let releases = [min, max].map(|level| values::metadata_version(level.into()));
    match (name, releases) {
        ("metadata.version", [Some(oldest), Some(newest)]) => {
            format!("feature {name} {min}-{max} ({oldest} to {newest})")
        }
        _ => format!("feature {name} {min}-{max}"),
    }
}

/// The name of a topic; `None` if the capture has only its id.
fn name_of_topic(topic: Name, state: &State) -> Option<Name> {
    Some(state.names.resolve_placeholder(topic)).filter(|name| name.kind() != NameKind::Id)
}

fn client_name(id: Option<Name>, state: &State) -> String {
    id.map_or_else(|| "(no id)".to_owned(), |id| stable_name(id, state))
}

fn stable_name(name: Name, state: &State) -> String {
    let mut text = String::new();
    state.names.write(name, &mut text);
    without_variable_parts(&text)
}
