//! Who has a trouble, and whether it lasts until the end of the capture.

use std::fmt::{self, Display};
use std::hash::{Hash, Hasher};

use super::finding::Finding;
use super::refused::{Refused, RequestKey};
use super::wording::Named;
use crate::bytes::rule::Until;
use crate::rules::client::topics::is_failing;
use crate::state::State;
use crate::state::quorum::LONG_NS;
use crate::state::standing::Standing;
use crate::state::text::Text;

/// Who a finding is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// A broker, with its cluster.
    Broker(Text, i32),
    /// A node of the quorum, with its cluster.
    Node(Text, i32),
    /// Another client, by its client id or else by its address.
    Client(Text),
}

impl Hash for Who {
    /// One word is hashed much faster than three values. It does no harm that a broker and its node have the same one.
    #[inline]
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let (Who::Broker(Text(name), _) | Who::Node(Text(name), _) | Who::Client(Text(name))) = *self;
        hasher.write_u64((u64::from(name) << 32) | u64::from(self.id().unwrap_or_default() as u32));
    }
}

impl Who {
    /// A client with this name. Kafka's nodes call themselves after their id when they ask the controllers.
    pub fn named(name: Text, cluster: Text, state: &State) -> Who {
        let node = || std::str::from_utf8(state.bytes(name).strip_prefix(b"raft-client-")?).ok()?.parse().ok();
        node().map_or(Who::Client(name), |node| Who::Node(cluster, node))
    }

    /// The id of the broker or node.
    pub const fn id(self) -> Option<i32> {
        match self {
            Who::Broker(_, id) | Who::Node(_, id) => Some(id),
            Who::Client(_) => None,
        }
    }

    /// Its name: `broker 1`.
    pub const fn shown(self, state: &State) -> WhoText<'_> {
        WhoText(self, state)
    }
}

/// See [`Who::shown`].
#[derive(Clone, Copy)]
pub struct WhoText<'a>(Who, &'a State);

impl Display for WhoText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Who::Broker(_, id) => write!(f, "broker {id}"),
            Who::Node(_, id) => write!(f, "node {id}"),
            Who::Client(name) => write!(f, "{}", Named(name, self.1)),
        }
    }
}

/// Whether the trouble in a finding lasts until the end of the capture. It was last found at `found_ns`. See [`Until`].
pub fn lasts(finding: &Finding, found_ns: i64, state: &State, refused: &Refused) -> bool {
    let Some(who) = finding.who else { return finding.rule.until != Until::Decided };
    let node = || match who {
        Who::Node(cluster, id) => state.quorums.node(cluster, id),
        _ => None,
    };
    let quorum = || match who {
        Who::Node(cluster, _) => state.quorums.of(cluster),
        _ => state.quorums.only().and_then(|cluster| state.quorums.of(cluster)),
    };
    let request = RequestKey { api: finding.api, who, target: finding.target };
    match (finding.rule.until, who) {
        // It was accepted in between, and now has another trouble. Of clients, that is unknown: many share a name.
        (Until::Succeeds, Who::Broker(..)) if refused.since_ns(request) > Some(found_ns) => false,
        (Until::Succeeds, _) => !refused.is_over(request),
        (Until::Unfenced, Who::Broker(cluster, id)) => {
            let standing = state.broker(cluster, id).map_or(Standing::Unknown, |broker| broker.standing);
            matches!(standing, Standing::Fenced | Standing::CatchingUp | Standing::Unknown)
        }
        (Until::Led, _) => quorum().is_none_or(|quorum| quorum.leaderless().is_some()),
        (Until::Reads, _) => node().is_none_or(|node| node.stalled_ns(state.now_ns).is_some_and(|ns| ns >= LONG_NS)),
        (Until::Settled, Who::Client(name)) => !state.groups.is_settled(name, state.now_ns),
        (Until::Usable, _) => finding.target.is_none_or(|target| is_failing(target.topic, state)),
        (Until::Registers, _) => {
            /// A broker gives up a minute after its start (`initial.broker.registration.timeout.ms`).
            const PATIENCE_NS: i64 = 45_000_000_000;
            let reader = who.id().and_then(|node| state.reader(node));
            reader.is_some_and(|reader| state.now_ns - reader.since_ns >= PATIENCE_NS)
        }
        (Until::Decided, Who::Broker(cluster, id)) => {
            state.retrying_since(cluster, id).is_some_and(|since_ns| since_ns <= found_ns)
        }
        (Until::Decided, _) => false,
        (Until::CatchesUp, Who::Client(name)) => {
            let reading = finding.target.and_then(|target| state.groups.reading(name, target));
            reading.is_some_and(|reading| reading.is_behind(reading.last))
        }
        (Until::Unfenced | Until::Settled | Until::CatchesUp | Until::Never, _) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everybody_has_a_name() {
        let state = State::default();
        let text = state.text(b"worker-2");
        let all = [Who::Broker(text, 1), Who::Node(text, 3000), Who::Client(text)];
        assert_eq!(all.map(|who| who.shown(&state).to_string()), ["broker 1", "node 3000", "worker-2"]);
    }
}
