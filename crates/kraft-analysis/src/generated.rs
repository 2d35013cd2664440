//! Generated fields: values that are shown with a message, but are not in its bytes. This lists all that
//! Wireshark's protocol tree and the messages of the library share.

use kraft_diagnosis::{Evidence, ExpertItem};
use kraft_net::{NamedBroker, PduKind};
use kraft_protocol::bytes::{ExpertInfo, FieldId, FieldNode, FieldValue, FoundValue, Tape, payload};
use kraft_protocol::decode::records::{RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE};
use kraft_protocol::decode::schema_registry::MessageNumbering;
use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID, sasl};
use kraft_protocol::schema::FilterValue::{Bytes, Duration, Frame, Int, Present, Text, Uuid};
use kraft_protocol::schema::messages::ENVELOPE_REQUEST;
use kraft_protocol::schema::messages::FIND_COORDINATOR_REQUEST;
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{
    self, ErrorCodeSet, FilterId, FilterValue, MessageSpec, generated, header, values_outside_records,
};
use kraft_protocol::util::text::kafka_uuid;
use kraft_protocol::util::{Direction, Name, NameKind, NameTable, truncate_name};
use kraft_state::Timing;
use kraft_state::facts::HIGH_WATERMARK;
use kraft_state::pdu::{Dissection, Pdu};
use smallvec::SmallVec;
use textwrap::{Options, WordSplitter};

use super::Analysis;
use super::field_sink::FieldSink;
use super::field_sink::Visibility::{ByName, Hidden, Shown};
use super::info::write_info_line;
use super::row::Row;

/// The bytes that remain of a label (`ITEM_LABEL_LENGTH`) after `Expert Info (Warning/Sequence): `.
const MAX_EXPERT_TEXT_LEN: usize = 207;
/// The number of columns in a line of a remedy.
const REMEDY_WIDTH: usize = 100;

const CLIENT_ID: FilterId = FilterId::of(header::CLIENT_ID);

/// A decoded PDU, and all that the rest of the capture adds to it: generated fields, findings and topic names.
pub struct AnnotatedPdu<'a> {
    /// The result of [`Analysis::dissect`].
    pub dissection: &'a Dissection,
    /// The PDU with its bytes.
    pub pdu: &'a Pdu<'a>,
    /// The fields and faults in those bytes.
    pub tape: &'a Tape,
    /// The analysis that has decoded the PDU.
    pub analysis: &'a Analysis,
    /// `None` for a message. A row is part of no conversation, so its `dissection` says nothing.
    pub row: Option<&'a Row<'a>>,
}

/// The value of `kraft.topic_partition`. Any name that Kafka accepts fits without an allocation.
type PartitionName = SmallVec<u8, 512>;

/// Numbers that keep their own filter, but have another name in all other messages. Each is repeated under that name.
pub const REPEATED_FIELDS: [(FieldId, FilterId); 6] = {
    use kraft_protocol::schema::messages::*;
    const fn repeat(message: &MessageSpec, field: &str, filter: &str) -> (FieldId, FilterId) {
        (message.id_of(field), FilterId::named(filter))
    }
    [
        repeat(
            &ADD_PARTITIONS_TO_TXN_REQUEST,
            "V3AndBelowProducerId",
            "kraft.producer_id",
        ),
        repeat(
            &ADD_PARTITIONS_TO_TXN_REQUEST,
            "V3AndBelowProducerEpoch",
            "kraft.producer_epoch",
        ),
        repeat(
            &OFFSET_COMMIT_REQUEST,
            "GenerationIdOrMemberEpoch",
            "kraft.generation_id",
        ),
        repeat(
            &TXN_OFFSET_COMMIT_REQUEST,
            "GenerationIdOrMemberEpoch",
            "kraft.generation_id",
        ),
        repeat(&PARTITION_RECORD, "Leader", "kraft.leader_id"),
        repeat(&PARTITION_CHANGE_RECORD, "Leader", "kraft.leader_id"),
    ]
};

impl<'a> AnnotatedPdu<'a> {
    /// Writes the text of the Info column.
    pub fn write_line(&self, out: &mut String) {
        match self.row {
            Some(row) => row.write_line(self.tape.nodes(self.pdu.captured), self.names(), out),
            None => write_info_line(self.dissection, self.pdu.captured, self.tape, self.analysis, out),
        }
    }

    /// How the records of a topic in this PDU number the messages of a Protobuf schema; `None` if the capture does not tell.
    pub fn message_numbering(&self, topic: &[u8]) -> Option<MessageNumbering> {
        match self.row {
            Some(row) => row.origin.numbering,
            None => self.dissection.message_numbering(self.pdu, topic, &self.analysis.state),
        }
    }

    /// The names of topic ids, for labels.
    pub fn names(&self) -> &'a NameTable {
        &self.analysis.state.names
    }

    /// Calls `read` with a string, or with the name of a topic id. Returns `None` for any other value or an unknown id.
    pub fn read_name<T>(&self, value: FilterValue, read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        match value {
            Text(name) => Some(read(name)),
            Uuid(id) => self.analysis.read_topic_name(id, read),
            _ => None,
        }
    }

    /// The findings about the PDU.
    #[inline]
    pub fn findings(&self) -> &'a [ExpertItem] {
        self.dissection
            .id
            .map_or(&[], |id| self.analysis.engine.log.items_of(id))
    }

    /// The kinds of the PDU's faults and findings.
    pub fn expert_infos(&self) -> impl Iterator<Item = &'static ExpertInfo> {
        let faults = self.tape.faults().map(|located| located.fault.expert_info());
        faults.chain(self.findings().iter().map(|finding| &finding.rule.info))
    }

    /// Lists the fields that go with a value on the tape.
    #[inline]
    pub fn list_value_fields(&self, node: &FieldNode, sink: &mut impl FieldSink) {
        match (node.id, node.value) {
            (HIGH_WATERMARK, _) => {
                let lags = &self.analysis.state.partitions.lags;
                sink.offer(generated::FETCH_LAG, Shown, || {
                    lags.get(self.dissection.id?, node.range.at).map(Int)
                });
            }
            (id, Some(FieldValue::Int(number))) => {
                if let Some((_, filter)) = REPEATED_FIELDS.iter().find(|(field, _)| *field == id) {
                    sink.offer(*filter, Hidden, || Some(Int(number)));
                }
            }
            (_, Some(FieldValue::Uuid | FieldValue::Bytes { .. } | FieldValue::Hidden { .. })) => {
                self.list_fields_of_bytes(node, sink);
            }
            _ => {}
        }
    }

    fn list_fields_of_bytes(&self, node: &FieldNode, sink: &mut impl FieldSink) {
        match (node.id, node.filter_value()) {
            // The messages of magic 0 and 1 also get the filter names of the current record format.
            (SET_KEY, key @ Bytes(_)) => sink.offer(FilterId::of(RECORD_KEY), Hidden, || Some(key)),
            (SET_VALUE, value @ Bytes(_)) => sink.offer(FilterId::of(RECORD_VALUE), Hidden, || Some(value)),
            (_, Uuid(id)) => {
                if sink.wants(generated::UUID, Hidden) {
                    sink.add(generated::UUID, Hidden, Text(kafka_uuid(id).as_bytes()));
                }
                if node.spec().names == ValueNames::TopicIds {
                    if sink.wants(FilterId::TOPIC, Shown) {
                        self.analysis
                            .read_topic_name(id, |name| sink.add(FilterId::TOPIC, Shown, Text(name)));
                    }
                    sink.offer(generated::EVIDENCE, Shown, || {
                        let (_, source) = self.names().topic_name(id)?;
                        self.analysis.state.capture.pdus.frame(source).map(Frame)
                    });
                }
            }
            (id, _) if self.dissection.sasl_token_field() == Some(id) => {
                if let Some((filter, text)) = sasl::token_info(node.payload()).map(sasl::TokenInfo::field) {
                    sink.offer(filter, Shown, || Some(Text(text)));
                }
            }
            _ => {}
        }
    }

    /// The partitions whose indexes are direct children of a node, each as `orders-1`. `topic` is the name or the id of their
    /// topic. A struct whose own filter is `kraft.topic_partition` has one, unless it is cut off.
    pub fn partitions_in(&self, node: &FieldNode, topic: Option<FoundValue>) -> impl Iterator<Item = PartitionName> {
        let indexes = node
            .children()
            .fields()
            .filter(|child| child.spec().filter == Some(FilterId::PARTITION));
        indexes.filter_map(move |child| match child.value? {
            FieldValue::Int(index) => Some(self.partition_name(topic?, index)),
            _ => None,
        })
    }

    fn partition_name(&self, topic: FoundValue, index: i64) -> PartitionName {
        let mut name = match topic.uuid() {
            Some(id) => self
                .analysis
                .read_topic_name(id, |name| PartitionName::from(name))
                .unwrap_or_else(|| kafka_uuid(id).as_bytes().into()),
            // A name may have 32 kB, and would be copied for each partition. Kafka allows 249 bytes.
            None => truncate_name(topic.payload()).into(),
        };
        name.push(b'-');
        name.extend(itoa::Buffer::new().format(index).as_bytes());
        name
    }

    /// Lists the [partitions in a node](Self::partitions_in) that have no struct of their own, as in an array of indexes.
    pub fn list_partitions(&self, node: &FieldNode, topic: Option<FoundValue>, sink: &mut impl FieldSink) {
        let may_have_indexes =
            !header::is_framing(node.id.message) && node.spec().filter != Some(FilterId::TOPIC_PARTITION);
        if may_have_indexes && sink.wants(FilterId::TOPIC_PARTITION, Hidden) {
            for name in self.partitions_in(node, topic) {
                sink.add(FilterId::TOPIC_PARTITION, Hidden, Text(&name));
            }
        }
    }

    /// Lists the fields about a message as a whole.
    pub fn list_message_fields(&self, sink: &mut impl FieldSink) {
        let AnnotatedPdu {
            dissection, analysis, ..
        } = *self;
        if sink.wants(generated::ERROR, Shown) {
            self.list_errors(sink);
        }
        if sink.wants(FilterId::GROUP_ID, Shown) || sink.wants(FilterId::TRANSACTIONAL_ID, Shown) {
            self.list_implied_ids(sink);
        }
        sink.offer(generated::IDLE, Shown, || {
            analysis.state.is_idle(dissection.id?).then_some(Present)
        });

        let (direction, link) = match dissection.direction {
            Direction::Request => (generated::REQUEST, generated::RESPONSE_IN),
            Direction::Response => (generated::RESPONSE, generated::RESPONSE_TO),
        };
        sink.offer(generated::MALFORMED, ByName, || {
            dissection.is_malformed.then_some(Present)
        });
        sink.offer(direction, ByName, || {
            (dissection.kind == PduKind::Message).then_some(Present)
        });
        if dissection.direction == Direction::Response {
            self.list_request_fields(sink);
        }
        if sink.wants(CLIENT_ID, Shown) {
            self.list_implied_client_id(sink);
        }
        sink.offer(generated::COPY, Shown, || {
            let status = analysis.state.connections.copies.status(dissection.id?);
            status.is_copy().then_some(Present)
        });
        if sink.wants(generated::PROXIED_CLIENT, Shown)
            && let Some(client) = analysis.state.connection(self.pdu.connection).proxied_client()
        {
            sink.add(generated::PROXIED_CLIENT, Shown, Text(&self.names().bytes(client.host)));
        }
        sink.offer(link, Shown, || Some(Frame(dissection.counterpart?.frame)));

        if let Some(time) = dissection.response_time {
            sink.offer(generated::TIME, Shown, || Some(Duration(time)));
            sink.offer(generated::TIME_MS, ByName, || Some(Int(time.rounded_millis().into())));
            let parts = || analysis.timing_of(dissection)?.queue_and_service;
            sink.offer(generated::QUEUE_TIME, Shown, || {
                parts().map(|(queue, _)| Duration(queue))
            });
            sink.offer(generated::SERVICE_TIME, Shown, || {
                parts().map(|(_, service)| Duration(service))
            });
        }
        for finding in self.findings() {
            let link = match finding.rule.evidence {
                Evidence::RetryOf => generated::RETRY_OF,
                Evidence::PreviousRegistration => generated::PREVIOUS_REGISTRATION,
                Evidence::Cause => continue,
            };
            sink.offer(link, Shown, || analysis.evidence_frame(finding).map(Frame));
        }
    }

    /// Lists each error code of the message once, and success not at all.
    fn list_errors(&self, sink: &mut impl FieldSink) {
        let mut seen = ErrorCodeSet::default();
        for (id, _, _, value) in values_outside_records(self.tape.events()) {
            let FieldValue::Int(code) = value else { continue };
            if schema::field(id).is_some_and(|field| field.filter == Some(FilterId::ERROR_CODE)) && seen.insert(code) {
                sink.add(generated::ERROR, Shown, Int(code));
            }
        }
    }

    fn list_implied_ids(&self, sink: &mut impl FieldSink) {
        /// A group id and a transactional id. Only FindCoordinator has more, and possibly thousands.
        const MAX_SHOWN: usize = 2;
        for (index, (filter, id)) in self.analysis.implied_ids(self.dissection).enumerate() {
            let id = self.names().bytes(id);
            let visibility = if index < MAX_SHOWN { Shown } else { Hidden };
            sink.offer(filter, visibility, || Some(Text(&id)));
        }
    }

    /// Repeats the API and the broker id of a request in its response.
    fn list_request_fields(&self, sink: &mut impl FieldSink) {
        const API_KEY: FilterId = FilterId::of(header::API_KEY);
        const API_VERSION: FilterId = FilterId::of(header::API_VERSION);
        const BROKER_ID: FilterId = FilterId::named("kraft.broker_id");
        let dissection = self.dissection;
        let state = &self.analysis.state;
        if let Some(api) = dissection.api {
            sink.offer(API_KEY, Shown, || Some(Int(api.key.into())));
            sink.offer(API_VERSION, Shown, || Some(Int(api.version.into())));
            // The request has both headers, so the same filter must find its response, even if the Envelope was rejected.
            if api.key == ENVELOPE_REQUEST.key
                && let Some(forwarded) = dissection
                    .request
                    .and_then(|request| state.capture.pdus.forwarded_api(request))
            {
                sink.offer(API_KEY, Hidden, || Some(Int(forwarded.key.into())));
                sink.offer(API_VERSION, Hidden, || Some(Int(forwarded.version.into())));
            }
            sink.offer(BROKER_ID, Shown, || {
                match state.capture.pdus.named_broker(dissection.id?)? {
                    NamedBroker::Id(broker) => Some(Int(broker.into())),
                    _ => None,
                }
            });
        }
    }

    /// Gives a response the client id of its request, and a request with a null id that of its connection (KIP-1313).
    fn list_implied_client_id(&self, sink: &mut impl FieldSink) {
        let state = &self.analysis.state;
        let request = match self.dissection.direction {
            Direction::Response => self.dissection.request,
            Direction::Request if self.has_null_client_id() => self.dissection.id,
            Direction::Request => None,
        };
        if let Some(client) = request.and_then(|request| state.connection(self.pdu.connection).client_id(request)) {
            sink.add(CLIENT_ID, Shown, Text(&state.names.bytes(client)));
        }
    }

    fn has_null_client_id(&self) -> bool {
        values_outside_records(self.tape.events())
            .find(|(id, ..)| *id == header::CLIENT_ID || !header::is_framing(id.message))
            .is_some_and(|(id, _, _, value)| id == header::CLIENT_ID && value == FieldValue::Null)
    }
}

impl Analysis {
    /// The PDU that [`Analysis::dissect`] has just decoded, with its generated fields.
    #[inline]
    pub fn annotate<'a>(&'a self, dissection: &'a Dissection, pdu: &'a Pdu<'a>, tape: &'a Tape) -> AnnotatedPdu<'a> {
        AnnotatedPdu {
            dissection,
            pdu,
            tape,
            analysis: self,
            row: None,
        }
    }

    /// The same for a row, whose bytes are those of `pdu`.
    pub const fn annotate_row<'a>(&'a self, row: &'a Row<'a>, pdu: &'a Pdu<'a>, tape: &'a Tape) -> AnnotatedPdu<'a> {
        const OF_NO_MESSAGE: Dissection = Dissection {
            id: None,
            direction: Direction::Request,
            kind: PduKind::Stray,
            api: None,
            body: None,
            body_version: 0,
            has_older_layout: false,
            is_malformed: false,
            is_overwritten: false,
            is_in_place_of_token: false,
            inner: None,
            undecoded_inner: None,
            request: None,
            counterpart: None,
            response_time: None,
        };
        AnnotatedPdu {
            dissection: &OF_NO_MESSAGE,
            pdu,
            tape,
            analysis: self,
            row: Some(row),
        }
    }

    /// Writes the text of a finding for Wireshark. A remedy that would be cut off there is left out, and
    /// [`list_finding_fields`](Analysis::list_finding_fields) shows it instead. Returns whether the text is complete.
    pub fn write_expert_item(&self, finding: &ExpertItem, out: &mut String) -> bool {
        let start = out.len();
        self.write_finding(finding, out);
        let fits = out.len() - start <= MAX_EXPERT_TEXT_LEN;
        if let (Some(logged), false) = (self.engine.log.get(finding.finding), fits) {
            out.truncate(start);
            logged.finding.text.write(&self.state.names, out);
        }
        fits
    }

    fn list_remedy(&self, finding: &ExpertItem, sink: &mut impl FieldSink) {
        let Some(logged) = self.engine.log.get(finding.finding) else {
            return;
        };
        let is_in_item = self.write_expert_item(finding, &mut String::new());
        let visibility = if is_in_item { ByName } else { Shown };
        let mut remedy = String::new();
        logged.finding.remedy.write(&self.state.names, &mut remedy);
        if remedy.is_empty() || !sink.wants(generated::REMEDY, visibility) {
            return;
        }
        let options = Options::new(REMEDY_WIDTH).word_splitter(WordSplitter::NoHyphenation);
        for line in textwrap::wrap(&remedy, options) {
            sink.add(generated::REMEDY, visibility, Text(line.as_bytes()));
        }
    }

    /// Lists the remedy, the evidence and the occurrences of a finding.
    pub fn list_finding_fields(&self, finding: &ExpertItem, sink: &mut impl FieldSink) {
        if sink.wants(generated::REMEDY, Shown) {
            self.list_remedy(finding, sink);
        }
        // The other kinds of evidence are fields of the message.
        if finding.rule.evidence == Evidence::Cause {
            sink.offer(generated::EVIDENCE, Shown, || self.evidence_frame(finding).map(Frame));
        }
        if let Some(occurrences) = self.occurrences(finding) {
            sink.offer(generated::OCCURRENCES, Shown, || Some(Int(occurrences.count.into())));
            sink.offer(generated::LAST_OCCURRENCE, Shown, || {
                Some(Frame(occurrences.last.frame))
            });
        }
    }

    /// The group ids and transactional ids that a message is about, but does not have under their common filter names.
    /// These are the ids in the request of a response, and the keys of a FindCoordinator request.
    pub fn implied_ids(&self, dissection: &Dissection) -> impl Iterator<Item = (FilterId, Name)> {
        let is_lookup = dissection
            .body
            .is_some_and(|body| body.id == FIND_COORDINATOR_REQUEST.id);
        let request = if is_lookup { dissection.id } else { dissection.request };
        let ids = request
            .into_iter()
            .flat_map(|request| self.state.connections.request_ids.of_request(request));
        ids.map(|id| match id.kind() {
            NameKind::Group => (FilterId::GROUP_ID, id),
            _ => (FilterId::TRANSACTIONAL_ID, id),
        })
    }

    /// For a response: the timing of its exchange. Returns `None` for a request, or if the request was not captured.
    pub fn timing_of(&self, response: &Dissection) -> Option<Timing> {
        let (Some(id), Some(_)) = (response.id, response.request) else {
            return None;
        };
        self.state.latency.timings.get(id)
    }

    /// Calls `read` with the name of a topic id. This takes a closure because the name is borrowed from the name table.
    /// Returns `None` if the name is unknown.
    pub fn read_topic_name<T>(&self, id: [u8; 16], read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        match self.state.topic_names().topic_text(id) {
            Some(name) => Some(read(&name)),
            None if id == METADATA_TOPIC_ID => Some(read(METADATA_TOPIC)),
            None => None,
        }
    }
}

/// The topic ids in a message, outside of its records. The zero id stands for none.
pub fn topic_ids<'a>(pdu: &Pdu<'a>, tape: &'a Tape) -> impl Iterator<Item = [u8; 16]> + use<'a> {
    let bytes = pdu.captured;
    values_outside_records(tape.events()).filter_map(move |(field, at, len, value)| {
        if value != FieldValue::Uuid || schema::field(field)?.names != ValueNames::TopicIds {
            return None;
        }
        payload(bytes, at, len, 0).try_into().ok().filter(|id| *id != [0; 16])
    })
}
