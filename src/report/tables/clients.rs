//! The clients table: a row for each client id on each machine.

use super::problems::RowProblems;
use super::table::Table;
use crate::analysis::Analysis;
use crate::bytes::expert::Severity;
use crate::bytes::name::{Name, RedactableText};
use crate::bytes::pdu::ConnectionId;
use crate::facts::client::ClientKey;
use crate::findings::problem::ProblemId;
use crate::findings::subject::Who;
use crate::report::rows::{Column, Row, Rows, TableSection, count, text, total, write_filter};
use crate::report::selection::{Selection, TappedPdu};
use crate::schema::Direction;
use crate::state::connection::Session;

/// A client, and what is counted for it.
#[derive(Debug)]
pub(crate) struct ClientRow {
    id: Name,
    host: Name,
    /// The last of its connections on which it has introduced itself.
    connection: ConnectionId,
    /// Its software and its user, for when that connection is forgotten.
    said: [Option<Name>; 2],
    why: RowProblems,
    requests: u32,
    errors: u32,
    bytes: i64,
}

impl Row for ClientRow {
    const SECTION: (&'static str, &'static str) = ("clients", "Clients");
    const COLUMNS: &'static [Column<ClientRow>] = &[
        text("Client", |row, analysis, out| analysis.state.names.write(row.id, out)),
        text("Problem", |row, analysis, out| row.why.write(analysis, out)),
        text("Software", |row, analysis, out| row.write_said(0, analysis, out)),
        text("Address", |row, analysis, out| {
            analysis.state.names.write(row.host, out)
        }),
        text("User", |row, analysis, out| row.write_said(1, analysis, out)),
        count("Requests", |row| row.requests),
        count("Errors", |row| row.errors),
        total("Bytes", |row, _| Some(row.bytes)),
        text("Filter", |row, analysis, out| {
            write_filter("kraft.client_id", row.id, analysis, out)
        }),
    ];
}

impl ClientRow {
    fn write_said(&self, place: usize, analysis: &Analysis, out: &mut RedactableText) {
        let name = said(self.connection, analysis)[place].or(self.said[place]);
        name.into_iter().for_each(|name| analysis.state.names.write(name, out));
    }
}

/// The software and the user of a connection.
fn said(connection: ConnectionId, analysis: &Analysis) -> [Option<Name>; 2] {
    let Session { software, user, .. } = analysis.state.connection(connection).session;
    [software, user]
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct ClientTable {
    clients: Rows<ClientKey, ClientRow>,
}

impl Table for ClientTable {
    fn names(&self) -> (&'static str, &'static str) {
        ("clients", "Kafka KRaft Clients")
    }

    fn add_pdu(&mut self, seen: &TappedPdu, analysis: &Analysis) {
        let (ClientKey { id: Some(id), host }, connection) = (seen.client, seen.connection) else {
            return;
        };
        let row = self.clients.get_or_insert_with(seen.client, || ClientRow {
            id,
            host,
            connection,
            said: [None; 2],
            why: RowProblems::default(),
            requests: 0,
            errors: 0,
            bytes: 0,
        });
        let said @ [software, _] = said(connection, analysis);
        if software.is_some() || connection == row.connection {
            row.connection = connection;
            row.said = said;
        }
        row.requests += u32::from(seen.direction == Direction::Request);
        row.errors += u32::from(seen.traffic.error.is_some());
        row.bytes += i64::from(seen.bytes);
        let findings = analysis
            .journal
            .findings_of(seen.id)
            .iter()
            .filter(|finding| finding.rule.severity > Severity::Note);
        // A broker or node is this client, too. The troubles of all others know whose they are.
        let is_of_node = |id: &ProblemId| {
            analysis
                .journal
                .problem(*id)
                .is_some_and(|it| !matches!(it.subject.who, Who::Client(_)))
        };
        findings
            .map(|finding| finding.problem)
            .filter(is_of_node)
            .for_each(|id| row.why.add(id, seen.frame_ref.frame, analysis));
    }

    fn sections(&mut self, analysis: &Analysis, _: &Selection) -> Vec<TableSection> {
        for (id, trouble) in analysis.journal.problems() {
            let Some(said) = trouble.explanation().filter(|said| said.rule.severity > Severity::Note) else {
                continue;
            };
            for who in trouble.who() {
                let Who::Client(client) = who else { continue };
                self.clients
                    .get_mut(&client)
                    .into_iter()
                    .for_each(|row| row.why.add(id, said.at.frame, analysis));
            }
        }
        vec![self.clients.section(analysis)]
    }
}
