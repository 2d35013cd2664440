//! A client spends much of its time waiting for one thing. This file has what the bottlenecks in the other files share.

use kraft_net::StallFrames;
use kraft_protocol::util::{Endpoint, OrderBy, PduRef, TimeDelta};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::{FAR, MIN_SUSTAINED_TIME, OFTEN, SHORTEST_BREAKDOWN};
use kraft_state::{
    BreakdownKey, ClientPatterns, ClientSums, ConnectionRole, LatencyBreakdown, Occurrences, PacketLoss, Phase,
    PhaseTimes, SlowRequests, State,
};

use crate::checks::words::{SEE_BROKER, the_client};
use crate::{
    Argument, Circumstance, Component, Detail, Failure, FailureKind, Finding, Location, Persistence, measured, rules,
    say, seconds,
};

rules! {
    /// Fires when a client spends a significant share of its time on one thing: TCP retransmissions, its own zero
    /// window, transferring large messages, waiting for the broker to handle Produce requests, round trips that carry
    /// few records, or holding records back. Large transfers, small requests and lingering may be intended.
    /// The whole capture is judged, and so is each period of at least 15 s in which the client is slow. Periods are
    /// made of windows of 10 s, so their edges are approximate, and one of less than 30 s may be missed.
    problem HELD_UP = "held_up", "Client spends much of its time on one bottleneck", state, consequence, pattern;
}

/// The thing that a slow client waits for most of the time.
pub(super) struct Bottleneck {
    /// What the client spends its time on: `holding records back`.
    pub(super) activity: &'static str,
    /// Where to look.
    pub(super) remedy: &'static str,
    /// Whether the bottleneck may be intended, as a client's batching or its use of bandwidth may be.
    pub(super) may_be_intended: bool,
}

/// The client waits for a response after each record, or after a few.
pub(super) const ROUND_TRIPS: Bottleneck = Bottleneck {
    activity: "waiting for round trips that carry few records",
    remedy: "Send, fetch or commit in larger batches",
    may_be_intended: true,
};

impl Bottleneck {
    /// The failure of a client that spends `percent` of its time like this. `server` is `None` if that holds for all its brokers.
    pub(super) fn failure(
        &self,
        client: ClientKey,
        server: Option<Endpoint>,
        percent: i64,
        seen: Occurrences<impl Into<Location>>,
    ) -> Failure {
        let failure = Failure::new(&HELD_UP, seen.last).since(seen.first);
        let text = say!(
            "{who} spent {share} % of its time{with} {activity} (over {seconds} s)",
            who = the_client(client),
            share = measured(percent.clamp(0, 100)),
            with = server.map(|server| say!(" with {server}", server)),
            activity = self.activity,
            seconds = seconds(failure.seen().duration())
        );
        failure
            .saying(text, self.remedy)
            .of(server.map_or(Detail::Whole, Detail::Server))
            .separate_for(self.activity)
            .lasting(Persistence::Final)
            .of_kind(FailureKind::Passing)
            .given_if(self.may_be_intended, Circumstance::MayBeIntended)
    }
}

/// The latency breakdown of one client with one broker.
#[derive(Clone, Copy)]
pub(crate) struct AssessedBreakdown<'a> {
    /// The client, the server and the role of the connections.
    pub(crate) key: BreakdownKey,
    /// The times and counts.
    pub(crate) account: &'a LatencyBreakdown,
}

/// The measurements that are judged together: those of the whole capture, or of one client in a part of it.
pub(super) struct Measurements<'a> {
    /// The breakdowns that can be [assessed](AssessedBreakdown::new).
    pub(super) breakdowns: Vec<AssessedBreakdown<'a>>,
    pub(super) patterns: Vec<(ClientKey, &'a ClientPatterns)>,
}

impl<'a> Measurements<'a> {
    pub(super) fn of_capture(state: &'a State) -> Measurements<'a> {
        let breakdowns = state.latency.breakdowns.iter();
        Measurements {
            breakdowns: breakdowns
                .filter_map(|(key, account)| AssessedBreakdown::new(key, account))
                .collect(),
            patterns: state.latency.patterns.iter().collect(),
        }
    }

    pub(super) fn of_client(sums: &'a ClientSums) -> Measurements<'a> {
        let breakdowns = sums.breakdowns.iter();
        Measurements {
            breakdowns: breakdowns
                .filter_map(|(key, account)| AssessedBreakdown::new(*key, account))
                .collect(),
            patterns: vec![(sums.client, &sums.patterns)],
        }
    }

    /// The breakdowns of clients with this role whose connections neither lose packets nor stall.
    pub(super) fn unhindered(&self, role: ConnectionRole) -> impl Iterator<Item = AssessedBreakdown<'a>> {
        self.breakdowns.iter().copied().filter(move |it| it.is_unhindered(role))
    }
}

/// What a check has found in the measurements of a client. It has a finding, a failure, or both.
pub(super) struct Assessment {
    pub(super) client: ClientKey,
    /// The messages that were measured.
    pub(super) seen: Occurrences<PduRef>,
    /// A note, unless it explains a failure.
    pub(super) finding: Option<Finding>,
    /// The failure, if the client is held up.
    pub(super) held_up: Option<Failure>,
    /// The server whose `slow_responses` the finding explains.
    pub(super) slow_server: Option<Endpoint>,
}

impl Assessment {
    /// Returns `None` if nothing was found.
    pub(super) fn new(
        client: ClientKey,
        seen: Occurrences<PduRef>,
        finding: Option<Finding>,
        held_up: Option<Failure>,
    ) -> Option<Assessment> {
        (finding.is_some() || held_up.is_some()).then_some(Assessment {
            client,
            seen,
            finding,
            held_up,
            slow_server: None,
        })
    }
}

impl AssessedBreakdown<'_> {
    /// Returns `None` if the breakdown is for traffic between nodes, is too short, or has much throttle time.
    /// Throttling has its own rule, and explains the other delays.
    pub(super) fn new(key: BreakdownKey, account: &LatencyBreakdown) -> Option<AssessedBreakdown<'_>> {
        let counts = key.role != ConnectionRole::Cluster
            && account.phases.captured() >= SHORTEST_BREAKDOWN
            && account.phases.percent(&[Phase::Throttle]) < 20;
        counts.then_some(AssessedBreakdown { key, account })
    }

    /// The retransmissions in both directions.
    pub(crate) fn loss(&self) -> PacketLoss {
        let mut traffic = self.account.sent;
        traffic += self.account.received;
        PacketLoss {
            traffic,
            stalled: self.account.phases[Phase::Retransmission],
            total: self.account.phases.captured(),
        }
    }

    /// Whether the client advertises a zero window for at least 20 % of the time.
    pub(crate) fn is_unread(&self) -> bool {
        self.account.phases.percent(&[Phase::ClientZeroWindow]) >= 20
    }

    /// The round trip time, if it is long and the transfer of large messages takes most of the time.
    pub(crate) fn transfer_bound_round_trip(&self) -> Option<TimeDelta> {
        self.account
            .round_trip
            .filter(|time| *time >= FAR && self.account.phases.percent(&[Phase::Transfer]) >= 50)
    }

    /// The mean size of a consumer's responses, if it is nearly always behind and yet waits for small responses most of the time.
    pub(crate) fn small_response_size(&self) -> Option<u64> {
        const MAX_SMALL: u64 = 64 << 10;
        let behind = self.account.fetches.with_backlog;
        let is_waiting = self.account.phases.percent(&[Phase::Network, Phase::Broker]) >= 50;
        if behind < OFTEN.max(self.account.load.requests / 5 * 4) || !is_waiting {
            return None;
        }
        self.account
            .fetches
            .bytes
            .checked_div(behind.into())
            .filter(|bytes| *bytes <= MAX_SMALL)
    }

    /// Whether the client spends at least 70 % of its time in the phases that count as latency (`Phase::BUSY`).
    pub(crate) fn is_saturated(&self) -> bool {
        self.account.phases.percent(&Phase::BUSY) >= 70
    }

    /// The run of requests that take seconds, if it is sustained until the end.
    pub(crate) fn current_run(&self) -> Option<&SlowRequests> {
        let run = self.account.slow.as_deref();
        run.filter(|run| {
            run.is_sustained() && self.account.exchanges.last.time - run.responses.last.time < MIN_SUSTAINED_TIME
        })
    }

    /// The percentage of the time that is spent in these phases, as a value for a sentence.
    pub(crate) fn percent(&self, owners: &[Phase]) -> Argument {
        Argument::Measure(self.account.phases.percent(owners))
    }

    /// Whether the client has this role, and its connections neither lose packets nor stall.
    pub(super) fn is_unhindered(&self, role: ConnectionRole) -> bool {
        self.key.role == role && !self.loss().is_significant() && !self.is_unread()
    }

    /// The client.
    pub(super) const fn component(&self) -> Component {
        Component::Client(self.key.client, None)
    }

    /// The assessment of the whole breakdown, if anything was found.
    pub(super) fn assess(&self, finding: Option<Finding>, held_up: Option<Failure>) -> Option<Assessment> {
        Assessment::new(self.key.client, self.account.exchanges, finding, held_up)
    }

    /// The failure of a client that spends its time with this server in some `phases`.
    pub(super) fn held_up(&self, by: &Bottleneck, phases: &[Phase]) -> Failure {
        let BreakdownKey { client, server, role } = self.key;
        let mut failure = by.failure(
            client,
            Some(server),
            self.account.phases.percent(phases),
            self.account.exchanges,
        );
        if phases == [Phase::Retransmission] {
            failure = during_loss(failure, &self.account.stall_frames);
        }
        failure.separate_for(role)
    }
}

/// Limits a failure to the time from the first retransmission to the last but one. The last one has got through, and TCP's
/// backoff may put it long after the loss. The failure keeps the PDUs by which filters select it.
pub(super) fn during_loss(mut failure: Failure, frames: &StallFrames) -> Failure {
    let mut retransmissions = Vec::from_iter(frames.retransmissions());
    retransmissions.order_by(|at| at.frame);
    if let Some(&first) = retransmissions.first() {
        failure.first.at = first;
        failure.last.at = retransmissions[retransmissions.len().saturating_sub(2)];
    }
    failure
}

/// The remedy for slow writes to `server`, if the capture does not tell whether the leader or a follower is slow.
pub(crate) fn where_to_look(phases: &PhaseTimes, server: Endpoint, state: &State) -> &'static str {
    if phases[Phase::Replication] <= phases[Phase::Broker] {
        SEE_BROKER
    } else if state.latency.follower_acks.get(&server.host).is_none() {
        "Check that broker's log and request metrics. If its partitions have followers, it also waits for them (acks=all): a capture at the broker shows that"
    } else {
        "See the logs and the replica fetcher metrics of its followers"
    }
}

/// The rate per second, as a value for a sentence.
pub(crate) fn rate(count: u64, time: TimeDelta) -> Argument {
    Argument::Measure((count as f64 / time.as_secs_f64().max(1e-9)).round() as i64)
}
