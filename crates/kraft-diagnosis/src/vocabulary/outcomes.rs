//! The ways in which a failed connection ends, and their counts in an episode.

use kraft_net::IcmpError;
use kraft_state::Occurrences;

/// How a failed connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ConnectionOutcome {
    /// The DNS lookup of the server fails.
    NotResolved,
    /// An ICMP error says that the server cannot be reached.
    Unreachable(IcmpError),
    /// The SYN gets a reset.
    Refused,
    /// The client does not complete the TCP handshake.
    Incomplete,
    /// The TLS handshake fails.
    TlsFailed,
    /// The connection fails because of its client's settings. Other clients on its host may succeed.
    Rejected,
    /// The connection is closed or reset.
    Closed,
    /// The server is silent.
    NoResponse,
}

impl ConnectionOutcome {
    /// The words in the table of failed connections.
    pub const fn name(self) -> &'static str {
        match self {
            ConnectionOutcome::NotResolved => "not resolved",
            ConnectionOutcome::Unreachable(error) => error.name(),
            ConnectionOutcome::Refused => "refused",
            ConnectionOutcome::Incomplete => "incomplete",
            ConnectionOutcome::TlsFailed => "TLS failed",
            ConnectionOutcome::Rejected => "rejected",
            ConnectionOutcome::Closed => "closed",
            ConnectionOutcome::NoResponse => "no response",
        }
    }
}

/// The failed connections of an episode. A host that restarts is first silent and then refuses connections, so one episode
/// can have several outcomes.
#[derive(Clone, Debug, Default)]
pub struct OutcomeCounts(Vec<(ConnectionOutcome, Occurrences)>);

impl OutcomeCounts {
    /// Adds `attempts` with their outcome. Does nothing if they have none.
    pub(crate) fn add(&mut self, outcome: Option<ConnectionOutcome>, attempts: Occurrences) {
        let Some(outcome) = outcome else { return };
        let Some((_, known)) = self.0.iter_mut().find(|(known, _)| *known == outcome) else {
            self.0.reserve_exact(1);
            return self.0.push((outcome, attempts));
        };
        *known = Occurrences::new(
            std::cmp::min_by_key(known.first, attempts.first, |at| at.frame),
            std::cmp::max_by_key(known.last, attempts.last, |at| at.frame),
            known.count.saturating_add(attempts.count),
        );
    }

    /// Each outcome with its attempts, in the order in which they first occurred.
    pub fn iter(&self) -> impl Iterator<Item = (ConnectionOutcome, Occurrences)> {
        self.0.iter().copied()
    }
}
