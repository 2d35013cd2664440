//! The errors table: how often each client has got each error, for which topic or group, and from which server.

use std::fmt::Write;

use foldhash::{HashMap, HashSet};
use kraft_diagnosis::Argument;
use kraft_protocol::schema;
use kraft_protocol::schema::error_codes::ErrorCode;
use kraft_protocol::schema::messages::ENVELOPE_REQUEST;
use kraft_protocol::summary::METADATA_TOPIC;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable, limits};
use kraft_state::facts::{ClientKey, CountedError, TopicPartition};
use kraft_state::{NodeId, State};

use super::counters::Period;
use super::table::Table;
use crate::data::cell::{Cell, Cells, ColumnType};
use crate::sections::columns::{
    client, client_address, data, integer, named, report_section, status, text, timestamp, word,
};
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main, Verbose};
use crate::sections::section::{InOverview, RowRank, TableSection};
use crate::select::forwarded::{EnvelopeHop, ForwardedErrors};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

// The keys that are read back from a report.
const ERROR: &str = "error";
const RESOURCE: &str = "resource";
const RESPONSES: &str = "responses";

/// Identifies the responses that one row counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ErrorRowKey {
    /// For a forwarded request: the original sender.
    client: ClientKey,
    /// For responses in an Envelope: the broker that has forwarded the request.
    forwarded_by: Option<ClientKey>,
    server: Endpoint,
    api: i16,
    code: i16,
    /// The topic or the group.
    resource: Option<Name>,
}

impl ErrorRowKey {
    /// The key for an error in a response. Returns `None` if the API is unknown.
    fn new(response: &TappedPdu, error: &CountedError) -> Option<ErrorRowKey> {
        let (client, api) = response.original_request()?;
        Some(ErrorRowKey {
            client,
            forwarded_by: response.forwarded.and(Some(response.client)),
            server: response.server,
            api,
            code: error.code,
            resource: error.resource,
        })
    }

    /// This key with the name of its topic, if it has a topic id whose name is known by now.
    fn with_latest_name(self, names: &NameTable) -> ErrorRowKey {
        ErrorRowKey {
            resource: self.resource.map(|resource| names.resolve_placeholder(resource)),
            ..self
        }
    }
}

/// The responses with one error.
#[derive(Clone, Copy, Debug)]
struct ErrorRow {
    key: ErrorRowKey,
    /// The client, if it is a broker or a controller that sends its own request.
    node: Option<NodeId>,
    /// The broker that has forwarded any of the requests.
    forwarded_by: Option<ClientKey>,
    /// The partition index, if it is always the same one.
    partition: Option<i32>,
    /// The error message in the last response that had one.
    message: Option<Name>,
    responses: u32,
    period: Period,
}

impl Row for ErrorRow {
    const NAME: &'static str = "errors";
    const TITLE: &'static str = "Errors";
    const OVERVIEW: InOverview = InOverview::SHORT.ranked(|row| RowRank::routine_unless(!is_first_epoch_error(row)));
    const MAX_SHOWN: usize = limits::ERROR_ROWS;
    const COLUMNS: &'static [Column<ErrorRow>] = &[
        client(Main(1)),
        status(Main(2)),
        report_section(),
        word("api", "API", IfRoom(3), |row, _| Some(schema::api(row.key.api)?.name)),
        text(ERROR, "Error", Main(3), |row, _, out| {
            match ErrorCode::from_code(row.key.code.into()) {
                Some(error) => out.text.push_str(error.name),
                None => _ = write!(out.text, "error {}", row.key.code),
            }
        }),
        named(RESOURCE, "Resource", IfRoom(4), |row, _| {
            Some(Argument::Target(TopicPartition {
                topic: row.key.resource?,
                partition: row.partition,
            }))
        }),
        integer(RESPONSES, "Responses", IfRoom(1), |row: &Self, _| {
            to_integer(row.responses)
        })
        .sorts_rows(),
        timestamp("first", "First", Verbose(1), |row| Some(row.period.first)),
        timestamp("last", "Last", Verbose(2), |row| Some(row.period.last)),
        named("server", "Server", Verbose(3), |row, _| Some(row.key.server.into())),
        client_address(JsonOnly),
        named("forwarded_by", "Forwarded by", IfRoom(2), |row, _| {
            Some(row.forwarded_by?.into())
        }),
        named("message", "Message", IfRoom(5), |row: &Self, _| {
            Some(row.message?.into())
        })
        .open_ended(),
        data("filter", "Filter", JsonOnly, ColumnType::Text, ErrorRow::filter),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        let code = self.key.code.into();
        Some(match self.node {
            Some(node) => RowOwner::NodeError(node, code),
            None => RowOwner::Error(self.key.client, code),
        })
    }

    fn labels(&self, state: &State) -> Labels {
        let client = Labels::client(self.key.client);
        match self.key.resource {
            Some(group) if group.kind() == NameKind::Group => Labels::group(group).with_client(self.key.client),
            Some(topic) => client.with_topic(topic, state),
            None => client,
        }
    }

    fn activity(&self) -> i64 {
        self.responses.into()
    }
}

/// Whether an error only tells a node that has just started which epoch the quorum is in.
fn is_first_epoch_error(error: &Cells) -> bool {
    let is_fenced = error.text(ERROR) == Some("FENCED_LEADER_EPOCH");
    let is_of_log = error
        .text(RESOURCE)
        .is_some_and(|name| name.starts_with(METADATA_TOPIC));
    is_fenced && is_of_log && error.number(RESPONSES) == Some(1)
}

impl ErrorRow {
    /// Adds a later response, or a row that began later under another name of the topic.
    fn merge(&mut self, later: &ErrorRow) {
        self.partition = self.partition.filter(|partition| Some(*partition) == later.partition);
        self.forwarded_by = later.forwarded_by.or(self.forwarded_by);
        self.message = later.message.or(self.message);
        self.responses += later.responses;
        self.period = later.period.including(Some(self.period));
    }

    /// Returns a display filter for the client's responses with this error, from any server and about any resource.
    fn filter(&self, context: &TableContext) -> Cell {
        // The fields of an Envelope response name the broker and the Envelope.
        let (client, api) = match self.key.forwarded_by {
            Some(broker) => (broker, ENVELOPE_REQUEST.key),
            None => (self.key.client, self.key.api),
        };
        let code = self.key.code;
        let mut filter = context.client_filter(client);
        if !filter.is_empty() {
            filter.text.push_str(" and ");
        }
        let _ = write!(filter.text, "kraft.api_key == {api} and kraft.error == {code}");
        filter.compact().into()
    }
}

/// The table `-z kraft,errors`. Errors that are a normal step of the protocol, such as `MEMBER_ID_REQUIRED`, are left out.
#[derive(Debug, Default)]
pub(crate) struct ErrorTable {
    errors: CountedRows<ErrorRowKey, ErrorRow>,
    forwarded: ForwardedErrors,
}

impl ErrorTable {
    /// Takes back the count of an error in an Envelope, which is now counted under `key` as the broker's response.
    fn uncount_envelope(&mut self, key: ErrorRowKey, hop: EnvelopeHop) {
        let key = ErrorRowKey {
            forwarded_by: Some(hop.broker),
            server: hop.controller,
            ..key
        };
        let Some(row) = self.errors.get_mut(&key) else { return };
        row.responses -= 1;
        if row.responses == 0 {
            self.errors.remove(&key);
        }
    }
}

impl Table for ErrorTable {
    fn name(&self) -> &'static str {
        "errors"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        let now = pdu.frame_ref.time;
        let envelope = self.forwarded.add_pdu(pdu);
        for error in &pdu.traffic.errors {
            let Some(key) = ErrorRowKey::new(pdu, error) else {
                return;
            };
            if let Some(hop) = envelope {
                self.uncount_envelope(key, hop);
            }
            let response = ErrorRow {
                key,
                forwarded_by: key.forwarded_by.or(envelope.map(|hop| hop.broker)),
                node: if pdu.forwarded.is_none() {
                    pdu.node_id(state)
                } else {
                    None
                },
                partition: error.partition,
                message: error.message,
                responses: 1,
                period: Period::at(now),
            };
            let new_row = || ErrorRow {
                responses: 0,
                ..response
            };
            if let Some(row) = self.errors.get_or_insert_with(key, new_row) {
                row.merge(&response);
            }
        }
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let names = &context.state.names;
        let mut renamed = HashSet::default();
        for (key, _) in self.errors.iter() {
            let latest = key.with_latest_name(names);
            if latest != key {
                renamed.insert(latest);
            }
        }

        // There may be very many rows, so only those of the topic ids that have got their names are copied.
        let mut merged = HashMap::<ErrorRowKey, ErrorRow>::default();
        for (key, row) in self.errors.iter() {
            let key = key.with_latest_name(names);
            if renamed.contains(&key) {
                let entry = merged.entry(key).and_modify(|earlier| earlier.merge(row));
                entry.or_insert(ErrorRow { key, ..*row });
            }
        }

        // A merged row takes the place of its first part.
        let rows = self.errors.iter().filter_map(|(key, row)| {
            let key = key.with_latest_name(names);
            match merged.get(&key) {
                Some(merged) => renamed.remove(&key).then_some(merged),
                None => Some(row),
            }
        });
        vec![context.section::<ErrorRow>(rows, self.errors.omitted())]
    }
}
