//! What is known of the clients of brokers.

use smallvec::SmallVec;

use super::occurrences::Occurrences;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::{ConnectionId, PduId, PduRef};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::client::ClientKey;
use crate::facts::group::MemberTimeouts;
use crate::facts::library::Library;
use crate::facts::metadata::BrokerList;

/// The maximum number of clients, and of transactional ids.
const MAX_CLIENTS: usize = 100_000;
/// The number of connections per client that are kept: the last ones, and rather those that are open.
pub(super) const MAX_CONNECTIONS: usize = 8;

/// What is known of a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Client {
    /// Its last connections, the newest first.
    pub(crate) connections: SmallVec<[ConnectionId; MAX_CONNECTIONS]>,
    /// The last topic that it asked for, if it was only one.
    pub(crate) topic: Option<Name>,
    /// The last group whose coordinator it asked for.
    pub(crate) coordinator_group: Option<Name>,
    /// Its transactional id.
    pub(crate) transactional_id: Option<Name>,
    /// Its last Metadata requests, without long pauses between them.
    pub(crate) bootstrap: Option<BootstrapAttempts>,
    /// How it fares in its group, if it is a member of one.
    pub(crate) membership: Option<Membership>,
    /// Its library, according to its last greeting.
    pub(crate) library: Library,
    /// When it has last begun to use a connection.
    pub(crate) connected_at: Timestamp,
    /// The brokers in its last Metadata response.
    pub(crate) brokers: Option<BrokerList>,
    /// The cluster in its first one.
    pub(crate) cluster: Option<Name>,
    /// Set if a later one was of another cluster.
    pub(crate) other_cluster: Option<Box<OtherCluster>>,
    /// Whether it has got a producer id or a coordinator, so that it is not just a tool that looks at the cluster.
    pub(crate) is_ready_to_work: bool,
    /// Whether a server has answered more than its greeting and its login.
    pub(crate) is_served: bool,
    /// The controller that has answered its greetings, and those responses.
    pub(crate) controller_contact: Option<Box<(Endpoint, Occurrences<PduRef>)>>,
    /// The responses to its Fetch requests.
    pub(crate) fetches: Option<FetchHistory>,
    /// The last request with which it has ended a transaction, or has begun anew.
    pub(crate) transaction_end: PduId,
    /// If it is a broker: the last request that it has forwarded, if that was refused.
    pub(crate) rejected_forward: Option<RejectedForward>,
}

impl Client {
    /// It is told of a cluster.
    pub(crate) fn record_cluster_id(&mut self, id: Name, seen: PduRef) {
        if *self.cluster.get_or_insert(id) != id {
            self.other_cluster.get_or_insert_with(|| {
                Box::new(OtherCluster {
                    id,
                    first_response: seen,
                    last_produced: [None; 2],
                    topic_in_both: None,
                })
            });
        }
    }

    /// It writes to a topic at a broker of this cluster, if that is known.
    pub(crate) fn record_produce(&mut self, topic: Name, cluster: Option<Name>) {
        let Some(other) = &mut self.other_cluster else { return };
        if let Some(place) = [self.cluster, Some(other.id)]
            .iter()
            .position(|known| *known == cluster)
        {
            other.last_produced[place] = Some(topic);
            other.topic_in_both = other
                .topic_in_both
                .or((other.last_produced == [Some(topic); 2]).then_some(topic));
        }
    }

    /// Its group, if it is a member of exactly one.
    pub(crate) fn group(&self) -> Option<Name> {
        self.membership?.group
    }
}

/// The responses to the Fetch requests of a consumer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchHistory {
    /// The last one.
    pub(crate) last: PduRef,
    /// Its connection, unless it has an error. The consumer may then go to another broker.
    pub(crate) connection: Option<ConnectionId>,
    /// The longest time between two of them.
    pub(crate) longest_pause: TimeDelta,
}

/// A client gets Metadata responses from a second cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OtherCluster {
    /// Its id.
    pub(crate) id: Name,
    /// The first such response.
    pub(crate) first_response: PduRef,
    /// The topic that the client has last written in the first cluster, and in this one.
    pub(crate) last_produced: [Option<Name>; 2],
    /// A topic that it has written in both.
    pub(crate) topic_in_both: Option<Name>,
}

/// Metadata requests with which a client searches for the brokers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BootstrapAttempts {
    /// The time of the first response.
    pub(crate) began: Timestamp,
    /// The time of the last response.
    pub(crate) last_at: Timestamp,
    /// Their number.
    pub(crate) count: u32,
}

impl BootstrapAttempts {
    /// Whether a response at this time belongs to it. A client that works asks more rarely, to learn of changes.
    pub(crate) fn is_ongoing(&self, now: Timestamp) -> bool {
        now - self.last_at <= TimeDelta::from_secs(10)
    }
}

/// A request that a broker has forwarded to a controller that does not lead.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RejectedForward {
    /// The Envelope request.
    pub(crate) request: PduId,
    /// The controller that refused it.
    pub(crate) server: Endpoint,
    /// When it was refused.
    pub(crate) began: Timestamp,
}

/// A client as a member of groups. Several processes may be one client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Membership {
    /// Its group; `None` if it has several.
    group: Option<Name>,
    /// The connection on which it has left after a long time, without a reason.
    left: Option<ConnectionId>,
    /// How often it has joined.
    pub(crate) join_count: u32,
    /// Whether it has come back on such a connection.
    has_returned: bool,
    /// Whether its group lacks something that it needs.
    is_waiting: bool,
    /// From when on it is in its group for good, if nothing happens until then.
    settles_at: Option<Timestamp>,
}

impl Membership {
    /// What is known after a request to a group.
    pub(crate) fn after_request(known: Option<Membership>, group: Name) -> Membership {
        let new = Membership {
            group: Some(group),
            left: None,
            join_count: 0,
            has_returned: false,
            is_waiting: false,
            settles_at: None,
        };
        known.map_or(new, |known| Membership {
            group: known.group.filter(|known| *known == group),
            ..known
        })
    }

    /// Whether it leaves and joins again on the same connection, and not for the first time.
    pub(crate) fn is_in_rejoin_loop(&self, connection: ConnectionId) -> bool {
        self.left == Some(connection) && self.has_returned
    }

    /// Whether it has left after a long time, without a reason, and is not back yet.
    pub(crate) const fn has_left_without_reason(&self) -> bool {
        self.left.is_some()
    }

    /// It asks to join.
    pub(crate) fn on_join_request(&mut self, connection: ConnectionId) {
        self.has_returned |= self.left.take_if(|left| *left == connection).is_some();
    }

    /// It has joined. If it calls `poll()` too late, that shows after one limit.
    pub(crate) fn on_joined(&mut self, limits: MemberTimeouts, now: Timestamp) {
        self.join_count = self.join_count.saturating_add(1);
        if !self.is_waiting {
            self.settles_at = Some(now + limits.max_poll_interval() * 2);
        }
    }

    /// It leaves. `connection` is the one on which it says so, if it has no reason and was a member for long. `is_late` is set
    /// if it has not called `poll()` in time.
    pub(crate) fn on_leave(&mut self, connection: Option<ConnectionId>, is_late: bool, now: Timestamp) {
        self.left = connection;
        if is_late || !self.is_stable(now) {
            self.on_removed();
        }
    }

    /// The group has removed it.
    pub(crate) const fn on_removed(&mut self) {
        self.settles_at = None;
    }

    /// Records whether its group lacks something that it needs.
    pub(crate) fn set_waiting(&mut self, waits: bool, now: Timestamp) {
        if self.is_waiting != waits {
            self.is_waiting = waits;
            self.settles_at = (!waits).then_some(now);
        }
    }

    /// Whether it is in its group for good.
    pub(crate) fn is_stable(&self, now: Timestamp) -> bool {
        self.settles_at.is_some_and(|settles_at| now >= settles_at)
    }
}

/// The last producer that has got a transactional id.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TransactionalProducer {
    /// The client.
    pub(crate) client: ClientKey,
    /// The response that gave it the id.
    pub(crate) response: PduId,
    /// Whether the same client has got it more than once.
    pub(crate) is_repeated: bool,
}

/// All clients.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// By host and client id.
    pub(crate) all: BoundedMap<ClientKey, Client, MAX_CLIENTS>,
    /// By transactional id.
    pub(crate) producers: BoundedMap<Name, TransactionalProducer, MAX_CLIENTS>,
    /// For each host and server, the last request that has not arrived on an idle connection.
    pub(crate) lost_requests: BoundedMap<(Name, Endpoint), (ConnectionId, PduId), MAX_CLIENTS>,
    /// The users that have logged in.
    pub(crate) users: BoundedMap<Name, (), MAX_CLIENTS>,
    /// Whether any client does more than to look for the brokers, so that it has found one.
    pub(crate) is_any_at_work: bool,
    /// When a Produce or Fetch request has last succeeded, whoever has sent it.
    pub(crate) last_traffic_at: Option<Timestamp>,
    /// Whether any client has found the coordinator of a group, and of a transactional id.
    pub(crate) has_coordinators: [bool; 2],
    /// Whether any client is told of two clusters.
    pub(crate) has_two_clusters: bool,
    /// Whether a forwarded request was ever refused.
    pub(crate) has_rejected_forwards: bool,
}

impl Clients {
    /// What is known of a client.
    pub(crate) fn get(&self, client: ClientKey) -> Option<&Client> {
        self.all.get(&client)
    }

    /// How a client fares in its group.
    pub(crate) fn membership_mut(&mut self, client: ClientKey) -> Option<&mut Membership> {
        self.all.get_mut(&client)?.membership.as_mut()
    }

    /// The number of entries that had to make room.
    pub(crate) fn evicted(&self) -> u64 {
        self.all.evictions() + self.producers.evictions() + self.lost_requests.evictions() + self.users.evictions()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_settled_when_it_has_stayed_for_longer_than_poll_may_take() {
        let at = Timestamp::from_millis;
        let limits = MemberTimeouts {
            session: None,
            max_poll_interval: Some(TimeDelta::from_millis(20)),
        };
        let mut member = Membership::after_request(None, Name::MIN);
        member.on_joined(limits, at(0));
        assert!(!member.is_stable(at(39)) && member.is_stable(at(40)));
        member.on_leave(None, false, at(50));
        assert!(member.is_stable(at(51)), "it may leave in peace");
        member.on_joined(limits, at(60));
        member.on_leave(None, false, at(70));
        assert!(!member.is_stable(at(1000)), "it has not stayed");
        member.on_joined(limits, at(1000));
        member.on_leave(None, true, at(2000));
        assert!(!member.is_stable(at(3000)), "it was late");
    }
}
