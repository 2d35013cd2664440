//! Whether the capture would have shown a message.
//!
//! Something that was not seen only proves anything if the capture would have shown it. The engine asks this module
//! before it accepts such a claim.

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Endpoint, FrameRef, Name, PduId, TimeDelta, Timestamp};

use crate::facts::ClientKey;
use crate::model::connection::Connection;
use crate::model::ids::ClusterKey;
use crate::state::State;
use crate::thresholds::{MAX_NORMAL_WAIT, SAME_EVENT, STALE};

/// The senders whose connections a claim depends on.
#[derive(Clone, Copy, Debug)]
pub enum Senders {
    /// The clients on a host. A gap may hide the client id of a connection, so they count together.
    Host(Name),
    /// The brokers and controllers of a cluster, any of which may tell its state.
    Nodes(ClusterKey),
}

impl From<ClientKey> for Senders {
    fn from(client: ClientKey) -> Senders {
        Senders::Host(client.host)
    }
}

impl State {
    /// The frame that the capture has reached.
    pub const fn latest_frame(&self) -> FrameRef {
        FrameRef {
            frame: self.capture.coverage.frames,
            time: self.now,
        }
    }

    /// The frame that ends the last gap in the connections of some senders. An interruption of the whole capture counts, too.
    pub fn last_gap(&self, senders: Senders) -> Option<FrameRef> {
        let own = match senders {
            Senders::Host(host) => self
                .capture
                .gaps
                .by_host
                .get(&host)
                .copied()
                .or(self.capture.gaps.evicted),
            Senders::Nodes(cluster) => self.host_in(cluster).and_then(|host| self.host_facts(host).node_gap),
        };
        own.into_iter()
            .chain(self.capture.clock.resumed_at())
            .max_by_key(|gap| gap.frame)
    }

    /// The [last gap](State::last_gap), if it lies after `since`.
    pub fn gap_after(&self, senders: Senders, since: FrameRef) -> Option<FrameRef> {
        self.last_gap(senders).filter(|gap| gap.frame > since.frame)
    }

    /// Whether the capture would have each message that some senders have sent or received after `since`.
    pub fn would_show(&self, senders: Senders, since: FrameRef) -> bool {
        // Nodes keep exchanging messages, so a later segment reveals any drop on their connections. A client may have
        // exited, and then no later segment reveals that its last packets were dropped.
        let may_lack_end = match senders {
            Senders::Host(host) => self.may_lack_end_after(since) || self.is_mostly_unobserved(host, since.time),
            Senders::Nodes(_) => false,
        };
        !may_lack_end && self.gap_after(senders, since).is_none()
    }

    /// Applies [`State::would_show`] to the time after `pdu`. Returns `true` if the frame of that PDU is unknown.
    pub fn would_show_after(&self, senders: Senders, pdu: PduId) -> bool {
        let since = self.capture.pdus.frame_ref(pdu);
        since.is_none_or(|since| self.would_show(senders, since))
    }

    /// Whether the capture may have dropped the end of a connection whose last segment is `last`. Only a later segment
    /// shows a gap, so this checks whether packets of any connection were dropped shortly after `last`.
    pub fn may_lack_end_after(&self, last: FrameRef) -> bool {
        self.capture.gaps.has_drop_between(last.time, last.time + STALE)
    }

    /// The time that has passed since `time`, or since the last interruption of the capture if that is later.
    pub fn silence_since(&self, time: Timestamp) -> TimeDelta {
        self.capture.clock.observed_time(time, self.now)
    }

    /// The time up to which the capture would show the packets of a connection.
    pub fn observed_until(&self, connection: &Connection) -> Timestamp {
        let stream = connection.transport.stream;
        let end = stream.and_then(|stream| self.capture.unobserved.streams.get(&stream));
        end.map_or(self.now, |end| end.time.min(self.now))
    }

    /// Whether too much of the time after `since` lies beyond the end of the capture of a host's connections to tell
    /// that it was silent. Captures never end at quite the same time, so a short rest does not matter.
    fn is_mostly_unobserved(&self, host: Name, since: Timestamp) -> bool {
        let Some(&end) = self.capture.unobserved.hosts.get(&host) else {
            return false;
        };
        let observed = end - since;
        observed < MAX_NORMAL_WAIT && self.now - end > observed.max(SAME_EVENT)
    }
}

/// The times of the last packets on Kafka connections, which tell until when the capture would show the response to a long
/// poll.
///
/// [`State::observed_until`] is not enough for that. The capture of a consumer always ends during a long poll, and may have
/// been merged with a longer capture, so the end of the file proves nothing.
#[derive(Debug, Default)]
pub struct LastTraffic {
    /// By the host of the client and the host of the server.
    between_hosts: HashMap<(Name, Name), Timestamp>,
    by_server: HashMap<Endpoint, Timestamp>,
}

impl LastTraffic {
    /// Reads all connections, so call it once for many questions.
    pub fn of(state: &State) -> LastTraffic {
        let mut traffic = LastTraffic::default();
        for connection in state.connections() {
            let (Some(side), Some(last)) = (connection.client, state.last_frame_of(connection)) else {
                continue;
            };
            let client = connection.endpoints[side];
            let server = connection.endpoints[side.other()];
            let of_hosts = traffic.between_hosts.entry((client.host, server.host));
            let of_server = traffic.by_server.entry(server);
            for time in [of_hosts.or_insert(last.time), of_server.or_insert(last.time)] {
                *time = last.time.max(*time);
            }
        }
        traffic
    }

    /// The time of the client's last request to any server, or of the last packet between its host and that of `server`,
    /// whichever is later. `None` if there is neither.
    pub fn of_client(&self, client: ClientKey, server: Endpoint, state: &State) -> Option<Timestamp> {
        let activities = state.connections_of(client).filter_map(|other| other.usage.activity);
        let last_request = activities.map(|activity| activity.last_request_at).max();
        last_request.max(self.between_hosts.get(&(client.host, server.host)).copied())
    }

    /// The time of the last packet between a server and any client. `None` without TCP headers.
    pub fn of_server(&self, server: Endpoint) -> Option<Timestamp> {
        self.by_server.get(&server).copied()
    }
}

/// Which hosts the capture shows talking to which servers. That tells the capture of a client's host, which has its
/// requests to all brokers, from the capture of one broker.
#[derive(Debug, Default)]
pub struct CapturedPeers {
    /// The servers that have responded to each host.
    servers: HashMap<Name, HashSet<Endpoint>>,
    /// The hosts with which each host has exchanged messages, as a client or as a server.
    peers: HashMap<Name, HashSet<Name>>,
    /// For each server, the highest number of brokers that one of its clients was last told of.
    broker_counts: HashMap<Endpoint, usize>,
}

impl CapturedPeers {
    /// Reads all connections, so call it once for many questions.
    pub fn of(state: &State) -> CapturedPeers {
        let mut captured = CapturedPeers::default();
        for connection in state.connections() {
            let Some(server) = connection.server() else { continue };
            if !connection.usage.is_served || connection.is_copy() {
                continue;
            }
            let host = connection.endpoints[connection.likely_client()].host;
            captured.servers.entry(host).or_default().insert(server);
            captured.peers.entry(host).or_default().insert(server.host);
            captured.peers.entry(server.host).or_default().insert(host);
        }
        for (key, client) in state.clients.all.iter() {
            let Some(brokers) = &client.brokers else { continue };
            for server in state.connections_of(key).filter_map(Connection::server) {
                let count = captured.broker_counts.entry(server).or_default();
                *count = brokers.count.max(*count);
            }
        }
        captured
    }

    /// Whether the capture seems to be that of one of several brokers, so that it lacks what a client of that `server`
    /// on `host` sends to the others.
    pub fn is_at_one_broker(&self, host: Name, server: Endpoint) -> bool {
        let has_other_peers = self.peers.get(&server.host).is_some_and(|peers| peers.len() > 1);
        has_other_peers && !self.has_several_servers(host) && self.broker_counts.get(&server) != Some(&1)
    }

    /// Whether the cluster of `server` is known to have other brokers, and the capture shows `host` with none of them.
    pub fn lacks_listed_brokers(&self, host: Name, server: Endpoint) -> bool {
        !self.has_several_servers(host) && self.broker_counts.get(&server) > Some(&1)
    }

    fn has_several_servers(&self, host: Name) -> bool {
        self.servers.get(&host).is_some_and(|servers| servers.len() > 1)
    }
}
