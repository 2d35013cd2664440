//! The section for connections that failed, with a row for each server and cause. Several tables have it.
//!
//! A client that was rejected before its first request has no id, so these rows have none.

use std::fmt::Write;
use std::net::SocketAddr;

use super::rows::{Column, Row, Rows, seconds, text};
use super::why::{severity, worst};
use super::{At, CountedPdu};
use crate::analysis::memory::Memory;
use crate::bytes::rule::Severity;
use crate::findings::finding::Finding;
use crate::findings::wording::Wording;
use crate::net::tcp::{ClientTrouble, TcpTrouble};
use crate::rules::network::controllers::{ConnectionFinding, FailedAttempts};
use crate::rules::security::tls;

/// A server and why connections to it fail.
#[derive(Clone, Copy, Debug)]
pub struct FailureRow {
    server: SocketAddr,
    at: At,
    reason: Reason,
}

#[derive(Clone, Copy, Debug)]
enum Reason {
    /// TCP or TLS shows it. The text is the result of the connections.
    Connection(ConnectionFinding, &'static str),
    /// A response rejects the client.
    Response(Finding),
}

/// What distinguishes the reasons of a server. All findings about connections count as one.
pub type FailureCause = Option<(&'static str, Wording)>;

impl Row for FailureRow {
    type Key = (SocketAddr, FailureCause);
    const SECTION: &'static str = "Connections that failed";
    const COLUMNS: &'static [Column<FailureRow>] = &[
        text("Address", |row, _, out| _ = write!(out, "{}", row.server)),
        text("State", |row, _, out| out.push_str(row.state())),
        text("Why", FailureRow::write_why),
        seconds("Last seen", |row| row.at.seconds()),
        text("Filter", |row, _, out| _ = write!(out, "tcp.port == {}", row.server.port())),
    ];
}

impl Rows<FailureRow> {
    /// Adds a finding about a connection.
    pub fn add_connection(&mut self, finding: ConnectionFinding, at: At, memory: &Memory) {
        let failed = match finding.about {
            FailedAttempts::Connections(id) => {
                memory.transport.series(id).map(|series| (series.server, state(series.trouble)))
            }
            FailedAttempts::Handshakes(_) if *finding.rule == tls::UNREADABLE => None,
            FailedAttempts::Handshakes(id) => {
                memory.transport.handshakes.repetition(id).map(|repetition| (repetition.server, "TLS failed"))
            }
        };
        if let Some((server, state)) = failed {
            self.add(FailureRow { server, at, reason: Reason::Connection(finding, state) });
        }
    }

    /// Adds a response that rejects a client without an id.
    pub fn add_response(&mut self, seen: &CountedPdu, memory: &Memory) {
        let finding = worst(seen.id, memory).filter(|finding| severity(finding) > Severity::Note);
        if let Some((finding, ends)) = finding.zip(memory.transport.ends(seen.connection)) {
            let server = ends[seen.server as usize];
            self.add(FailureRow { server, at: seen.at, reason: Reason::Response(finding) });
        }
    }

    /// Adds a failure, or replaces an earlier one with the same cause, unless that is more serious.
    fn add(&mut self, failure: FailureRow) {
        let cause = match failure.reason {
            Reason::Connection(..) => None,
            Reason::Response(finding) => Some((finding.rule.name, finding.wording)),
        };
        if let Some(known) = self.of((failure.server, cause), || failure) {
            if known.severity() <= failure.severity() {
                *known = failure;
            }
        }
    }
}

const fn state(trouble: TcpTrouble) -> &'static str {
    use ClientTrouble::{Dropped, Hangs, Lost, NoBroker, NoLogin, OnlySmall, TooLarge, TooOld, UsedOnce};
    match trouble {
        TcpTrouble::Refused | TcpTrouble::OfClient(ClientTrouble::Refused) => "refused",
        TcpTrouble::Unanswered | TcpTrouble::Silent | TcpTrouble::LoginSilent => "no answer",
        TcpTrouble::OfClient(ClientTrouble::Unanswered | Hangs | Lost | OnlySmall | NoBroker) => "no answer",
        TcpTrouble::Closes
        | TcpTrouble::ClosesAtOnce
        | TcpTrouble::Tls
        | TcpTrouble::LoginCut
        | TcpTrouble::LoginLeft => "closed",
        TcpTrouble::OfClient(TooOld | TooLarge | NoLogin | Dropped | UsedOnce) => "closed",
    }
}

impl FailureRow {
    fn severity(&self) -> Severity {
        match &self.reason {
            Reason::Connection(finding, _) => finding.rule.severity,
            Reason::Response(finding) => severity(finding),
        }
    }

    /// The result of the connections.
    const fn state(&self) -> &'static str {
        match self.reason {
            Reason::Connection(_, state) => state,
            Reason::Response(_) => "refused",
        }
    }

    fn write_why(&self, memory: &Memory, out: &mut String) {
        match &self.reason {
            Reason::Connection(finding, _) => out.push_str(memory.text(finding.rule, finding.wording)),
            Reason::Response(finding) => memory.write(finding, out),
        }
        let _ = write!(out, " (frame {})", self.at.frame);
    }
}
