//! The clients table: a row for each client id on each machine.

use std::fmt::Write;
use std::net::IpAddr;

use super::rows::{Column, Row, Rows, Section, count, text};
use super::why::{Why, severity, worst};
use super::{At, CountedPdu, Table, write_filter};
use crate::analysis::memory::Memory;
use crate::bytes::pdu::{ConnectionId, Direction, PduId};
use crate::bytes::rule::Severity;
use crate::bytes::text::write_text;
use crate::net::clients::ClientName;
use crate::net::recognize::Side;
use crate::rules::network::controllers::ConnectionFinding;
use crate::state::session::Session;
use crate::state::text::Text;

/// A client, and what is counted for it.
#[derive(Debug)]
pub struct ClientRow {
    name: ClientName,
    host: Option<IpAddr>,
    /// The last of its connections on which it has introduced itself.
    connection: ConnectionId,
    why: Why,
    requests: u32,
    errors: u32,
    bytes: u32,
}

impl Row for ClientRow {
    type Key = (ClientName, Option<IpAddr>);
    const SECTION: &'static str = "Clients";
    const COLUMNS: &'static [Column<ClientRow>] = &[
        text("Client", |row, memory, out| write_text(memory.conversations.clients.text(row.name), out)),
        text("Why", |row, memory, out| row.why.write(memory, out)),
        text("Software", |row, memory, out| row.write_known(|session| session.software, memory, out)),
        text("Address", |row, _, out| row.host.into_iter().for_each(|host| _ = write!(out, "{host}"))),
        text("User", |row, memory, out| row.write_known(|session| session.user, memory, out)),
        count("Requests", |row| row.requests),
        count("Errors", |row| row.errors),
        count("Bytes", |row| row.bytes),
        text("Filter", |row, memory, out| {
            write_filter("kraft.client_id", memory.conversations.clients.text(row.name), out);
        }),
    ];
}

impl ClientRow {
    fn write_known(&self, of: fn(&Session) -> Option<Text>, memory: &Memory, out: &mut String) {
        if let Some(known) = memory.state.session(self.connection).and_then(of) {
            write_text(&memory.state.bytes(known), out);
        }
    }
}

/// The table.
#[derive(Debug, Default)]
pub struct ClientTable {
    clients: Rows<ClientRow>,
}

impl ClientTable {
    /// The row of the client that has sent a request.
    fn row(
        &mut self,
        (connection, side): (ConnectionId, Side),
        request: PduId,
        memory: &Memory,
    ) -> Option<&mut ClientRow> {
        let name = memory.conversations.clients.of(connection, request)?;
        let host = memory.transport.ends(connection).map(|ends| ends[side as usize].ip());
        let new = || ClientRow { name, host, connection, why: Why::default(), requests: 0, errors: 0, bytes: 0 };
        self.clients.of((name, host), new)
    }
}

impl Table for ClientTable {
    fn name(&self) -> &'static str {
        "clients"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Clients"
    }

    fn sections(&mut self) -> Vec<&mut dyn Section> {
        vec![&mut self.clients]
    }

    fn count(&mut self, seen: &CountedPdu, memory: &Memory) {
        let connection = seen.connection;
        let Some(row) = self.row((connection, seen.server.other()), seen.asked(), memory) else { return };
        if memory.state.session(connection).is_some_and(|session| session.software.is_some()) {
            row.connection = connection;
        }
        row.requests += u32::from(seen.direction == Direction::Request);
        row.errors += u32::from(seen.cargo.has_error);
        row.bytes = row.bytes.saturating_add(seen.bytes);
        if memory.conversations.forwarded(seen.asked()).is_some() {
            // What a broker forwards is the trouble of its sender.
            return;
        }
        let trouble = worst(seen.id, memory).filter(|finding| severity(finding) > Severity::Note);
        trouble.into_iter().for_each(|finding| row.why.explain(finding, seen.at.frame));
    }

    /// A connection that fails before the first request does not say whose it is.
    fn count_connection(&mut self, finding: &ConnectionFinding, _: At, memory: &Memory) {
        let client = finding.client.filter(|_| finding.rule.severity > Severity::Note);
        if let Some(row) = client.and_then(|client| self.row(client, memory.conversations.next_id(), memory)) {
            row.why.explain_connection(finding);
        }
    }
}
