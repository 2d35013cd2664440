//! The state of the clients of brokers: producers, consumers and admin tools.

pub(crate) mod encrypted;

use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::{
    BoundedMap, Cache, ConnectionId, Endpoint, Health, Name, NameTable, Overflow, PduId, PduRef, StableMap, TimeDelta,
    Timestamp, limits,
};
use smallvec::SmallVec;

use self::encrypted::EncryptedClients;
use super::connection::fetch::FetchHistory;
use super::connection::parties::ClientRole;
use super::occurrences::Occurrences;
use crate::facts::{BrokerList, ClientKey, Library, MemberId, MemberTimeouts};

/// The maximum number of clients that are stored, and of transactional ids.
const MAX_CLIENTS: usize = limits::PARTICIPANTS;
/// The maximum number of clients whose [`OutdatedRequests`] are stored.
const MAX_OUTDATED_CLIENTS: usize = 1_000;
/// The number of connections that are stored per client. The newest are kept, and open ones are preferred.
pub(crate) const MAX_CONNECTIONS: usize = 8;

/// The state of one client, which is identified by its host and its client id.
#[derive(Clone, Debug, Default)]
pub struct Client {
    /// The most recent connections, newest first.
    pub connections: SmallVec<ConnectionId, MAX_CONNECTIONS>,
    /// The role that its requests have proven. Once a client is known as a node, it never becomes an application again.
    pub(crate) role: Option<ClientRole>,
    /// The topic in the last Metadata request that named exactly one.
    pub topic: Option<Name>,
    /// The last group whose coordinator or offsets the client has requested.
    pub coordinator_group: Option<Name>,
    /// Whether it has requested those of another group before.
    pub(crate) has_sought_several_groups: bool,
    /// The latest run of Metadata requests without long pauses.
    pub bootstrap: Option<BootstrapAttempts>,
    /// The latest run of Metadata requests for a topic during which the client has done nothing else.
    pub topic_requests: Option<Box<TopicRequests>>,
    /// The group membership, if the client has sent a request to a group.
    pub membership: Option<Membership>,
    /// The client library, according to the last ApiVersions request; `None` if none was captured.
    pub library: Option<Library>,
    /// The brokers in the last Metadata response.
    pub brokers: Option<BrokerList>,
    /// The response with those brokers.
    pub brokers_seen_in: Option<PduRef>,
    /// The time at which the number of those brokers has last changed.
    pub brokers_changed_at: Option<Timestamp>,
    /// The cluster id in the first Metadata response.
    pub cluster: Option<Name>,
    /// Set if a later Metadata response had another cluster id.
    pub other_cluster: Option<Box<OtherCluster>>,
    /// Whether the client has obtained a producer id or a coordinator, and so is not just a tool that inspects the
    /// cluster.
    pub has_producer_id_or_coordinator: bool,
    /// Whether a server has responded to more than ApiVersions and SASL authentication.
    pub is_served: bool,
    /// The controller listener that has responded to the client's ApiVersions requests, and those responses.
    pub controller_contact: Option<Box<(Endpoint, Occurrences<PduRef>)>>,
    /// The Fetch or ShareFetch responses to the client.
    pub fetches: Option<FetchHistory>,
    /// The last Produce request.
    pub(crate) last_produce: Option<PduRef>,
    /// Whether the last response to a Produce or Fetch request had an error. `None` without such a response.
    pub has_transfer_error: Option<bool>,
    /// The address of a new leader in the last Produce or Fetch response that had one, and the frame of that response.
    pub leader_address: Option<(Endpoint, u32)>,
    /// The last PDU that ended a transaction of the client: an EndTxn request or an InitProducerId response.
    pub(crate) transaction_end: PduId,
    /// For a broker: the last request that it forwarded to a controller, if that was rejected.
    pub rejected_forward: Option<RejectedForward>,
}

impl Health for Client {
    fn is_healthy(&self) -> bool {
        self.has_transfer_error != Some(true) && self.other_cluster.is_none()
    }
}

impl Client {
    /// Records the cluster id in a Metadata response.
    pub(crate) fn record_cluster_id(&mut self, id: Name, response: PduRef) {
        let first_id = *self.cluster.get_or_insert(id);
        if id != first_id && self.other_cluster.is_none() {
            self.other_cluster = Some(Box::new(OtherCluster {
                id,
                first_response: response,
                last_produced: [None; 2],
                topic_in_both: None,
            }));
        }
    }

    /// The cluster id in the client's Metadata responses. Returns `None` if they have none, or several.
    pub(crate) fn only_cluster(&self) -> Option<Name> {
        if self.other_cluster.is_none() {
            self.cluster
        } else {
            None
        }
    }

    /// Records that the client has produced to `topic` on a broker of `cluster`. Only matters if it sees two clusters.
    pub(crate) fn record_produce(&mut self, topic: Name, cluster: Option<Name>) {
        let Some(other) = &mut self.other_cluster else { return };
        let index = if cluster == self.cluster {
            0
        } else if cluster == Some(other.id) {
            1
        } else {
            return;
        };
        other.last_produced[index] = Some(topic);
        if other.last_produced == [Some(topic); 2] {
            other.topic_in_both.get_or_insert(topic);
        }
    }

    /// Whether the client has sent records, or has obtained a producer id.
    pub const fn is_producer(&self) -> bool {
        self.last_produce.is_some() || (self.has_producer_id_or_coordinator && self.coordinator_group.is_none())
    }

    /// The client's group, or `None` unless it is a member of exactly one.
    /// [`State::group_on`](crate::State::group_on) finds it in a cluster.
    pub fn group(&self) -> Option<Name> {
        self.membership?.group
    }
}

/// The requests of a client in versions that Kafka 4 has removed, but that their server has accepted.
#[derive(Clone, Debug)]
pub struct OutdatedRequests {
    /// The API keys in ascending order, each with the first such version.
    pub apis: Vec<ApiVersion>,
    pub requests: Occurrences<PduRef>,
}

impl Clients {
    /// Records an accepted request of a client with an API key and a version that Kafka 4 has removed.
    pub(crate) fn record_outdated(
        &mut self,
        client: ClientKey,
        ApiVersion { key, version }: ApiVersion,
        request: PduRef,
    ) {
        let outdated = self.outdated.get_or_insert_with(client, || OutdatedRequests {
            apis: Vec::new(),
            requests: Occurrences::empty_at(request),
        });
        outdated.requests.record(request);
        if let Err(index) = outdated.apis.binary_search_by_key(&key, |known| known.key) {
            outdated.apis.insert(index, ApiVersion::new(key, version));
        }
    }
}

/// A second cluster from which a client gets Metadata responses.
#[derive(Clone, Copy, Debug)]
pub struct OtherCluster {
    /// The id of the second cluster.
    pub id: Name,
    /// The first Metadata response with that id.
    pub first_response: PduRef,
    /// The topic that the client last produced to in the first cluster, and in the second.
    pub(crate) last_produced: [Option<Name>; 2],
    /// A topic that the client has produced to in both clusters.
    pub topic_in_both: Option<Name>,
}

/// A run of Metadata requests with which a client tries to find the brokers.
#[derive(Clone, Copy, Debug)]
pub struct BootstrapAttempts {
    /// The time of the first response.
    pub began: Timestamp,
    /// The time of the last response.
    pub(crate) last_at: Timestamp,
    /// The number of responses.
    pub count: u32,
}

impl BootstrapAttempts {
    /// Whether a response at `now` continues the run. A working client refreshes its metadata less often than this.
    pub fn is_ongoing(&self, now: Timestamp) -> bool {
        now - self.last_at <= TimeDelta::from_secs(10)
    }
}

/// A run of Metadata requests that name one topic, without long pauses, errors or workload requests in between.
#[derive(Clone, Copy, Debug)]
pub struct TopicRequests {
    /// The first topic in the first request. Each request may name others, too.
    pub topic: Name,
    /// The requests.
    pub requests: Occurrences<PduRef>,
    /// Whether the last request lets the broker create the topic. Producers allow that, and most admin clients do not.
    pub allows_creation: bool,
}

/// A request that a broker has forwarded to a controller that is not the active one.
#[derive(Clone, Copy, Debug)]
pub struct RejectedForward {
    /// The Envelope request.
    pub request: PduId,
    /// The controller that rejected the request.
    pub server: Endpoint,
    /// The time of the rejection.
    pub began: Timestamp,
}

/// The number of rejoins from which a client is in a rejoin loop. A single rejoin may come from an application that
/// unsubscribes and subscribes again.
const MIN_REJOINS_OF_LOOP: u8 = 2;

/// The state of a client as a group member. Several processes on one host may count as one client.
#[derive(Clone, Copy, Debug, Default)]
pub struct Membership {
    /// The group; `None` if the client has used several.
    group: Option<Name>,
    /// The client's last request to any group.
    pub last_request: PduId,
    /// The member id in that request.
    last_member: Option<MemberId>,
    /// Whether the client has been several members at the same time, as with two processes that share a client id.
    pub(crate) has_several_members: bool,
    /// The connection on which the client left without giving a reason, after a long time as a member.
    pub leave_connection: Option<ConnectionId>,
    /// The member id with which the client has last left.
    pub(crate) left_as: Option<MemberId>,
    /// Whether the client has left, and has not asked to join since.
    pub has_left: bool,
    /// The time at which the client has last asked to join or to leave.
    pub changed_at: Option<Timestamp>,
    /// The number of times that the client has joined.
    pub join_count: u32,
    /// The number of times that the client has ever rejoined on the connection on which it had left without a reason.
    rejoin_count: u8,
    /// Whether the group lacks something that the client needs, such as the source topics of a streams application.
    is_waiting: bool,
    /// The time from which the membership counts as stable, unless something happens before.
    stable_from: Option<Timestamp>,
}

impl Membership {
    /// Returns the membership after a `request` to `group`. `previous` is `None` for the client's first such request.
    pub(crate) fn after_request(
        previous: Option<Membership>,
        group: Name,
        request: PduId,
        names: &NameTable,
    ) -> Membership {
        let Some(mut membership) = previous else {
            return Membership {
                group: Some(group),
                last_request: request,
                ..Membership::default()
            };
        };
        let original = |name| names.namespaces().original(name);
        let is_same = membership.group.map(original) == Some(original(group));
        membership.group = if is_same { Some(group) } else { None };
        membership.last_request = request;
        membership
    }

    /// Records the member id in a request. A single consumer only changes its id by joining, so a return to a known id
    /// shows that there are several.
    pub(crate) fn record_member(&mut self, id: Option<MemberId>, is_known: bool) {
        self.has_several_members |= is_known && self.last_member.is_some() && self.last_member != id;
        self.last_member = id;
    }

    /// Whether the client has repeatedly left without a reason and rejoined.
    pub const fn is_in_rejoin_loop(&self) -> bool {
        self.rejoin_count >= MIN_REJOINS_OF_LOOP
    }

    /// Whether a request to join on `connection` begins or continues a [rejoin loop](Self::is_in_rejoin_loop).
    pub fn would_rejoin_in_loop(&self, connection: ConnectionId) -> bool {
        self.leave_connection == Some(connection) && self.rejoin_count >= MIN_REJOINS_OF_LOOP - 1
    }

    /// Whether the client has left without giving a reason, after a long time as a member, and has not rejoined yet.
    pub const fn has_left_without_reason(&self) -> bool {
        self.leave_connection.is_some()
    }

    /// Records a request to join the group.
    pub(crate) fn on_join_request(&mut self, connection: ConnectionId, now: Timestamp) {
        self.has_left = false;
        self.changed_at = Some(now);
        if self.leave_connection == Some(connection) {
            self.leave_connection = None;
            self.rejoin_count = self.rejoin_count.saturating_add(1);
        }
    }

    /// Records a successful join. If the client calls `poll()` too late, that only shows after `max.poll.interval.ms`.
    pub(crate) fn on_joined(&mut self, timeouts: MemberTimeouts, now: Timestamp) {
        self.join_count = self.join_count.saturating_add(1);
        if !self.is_waiting {
            self.stable_from = Some(now + timeouts.max_poll_interval() * 2);
        }
    }

    /// Records that the client leaves the group.
    ///
    /// `unexplained_leave` is the connection of the request if the client gives no reason and was a member for long.
    /// `is_poll_timeout` is set if the client has not called `poll()` in time.
    pub(crate) fn on_leave(&mut self, unexplained_leave: Option<ConnectionId>, is_poll_timeout: bool, now: Timestamp) {
        self.has_left = true;
        self.leave_connection = unexplained_leave;
        self.changed_at = Some(now);
        if is_poll_timeout || !self.is_stable(now) {
            self.stable_from = None;
        }
    }

    /// Records that the coordinator has removed the client from the group.
    pub(crate) const fn on_removed(&mut self) {
        self.stable_from = None;
    }

    /// Records whether the group lacks something that the client needs.
    pub(crate) fn set_waiting(&mut self, is_waiting: bool, now: Timestamp) {
        if self.is_waiting != is_waiting {
            self.is_waiting = is_waiting;
            self.stable_from = if is_waiting { None } else { Some(now) };
        }
    }

    /// Whether the client has stayed in its group long enough to count as a stable member.
    pub fn is_stable(&self, now: Timestamp) -> bool {
        self.stable_from.is_some_and(|stable_from| now >= stable_from)
    }
}

/// The last producer that has initialized a transactional id.
#[derive(Clone, Copy, Debug)]
pub struct TransactionalProducer {
    pub client: ClientKey,
    /// The InitProducerId response.
    pub response: PduId,
    /// Whether the previous producer with this transactional id was the same client.
    pub is_repeated: bool,
}

/// The state of all clients.
#[derive(Debug, Default)]
pub struct Clients {
    /// The clients, by host and client id.
    pub all: StableMap<ClientKey, Client, MAX_CLIENTS>,
    /// The clients whose connections cannot be decrypted.
    pub encrypted: EncryptedClients,
    /// The transactional producers, by transactional id.
    pub producers: BoundedMap<Name, TransactionalProducer, MAX_CLIENTS>,
    /// For each client host and server, the last request that was lost on an idle connection.
    pub lost_requests: BoundedMap<(Name, Endpoint), (ConnectionId, PduId), MAX_CLIENTS>,
    /// The clients that use versions which Kafka 4 has removed.
    pub outdated: Cache<ClientKey, OutdatedRequests, MAX_OUTDATED_CLIENTS>,
    /// The users that have authenticated with SASL, each with a flag that is true if client and server were on the same
    /// host. That a node accepts its own password says nothing about other nodes.
    pub users: BoundedMap<(Name, bool), (), MAX_CLIENTS>,
}

impl Clients {
    /// The state of a client, or `None` if the client is unknown or was evicted.
    pub fn get(&self, client: ClientKey) -> Option<&Client> {
        self.all.get(&client)
    }

    /// The group membership of a client, or `None` if it has not sent a request to a group.
    pub(crate) fn membership_mut(&mut self, client: ClientKey) -> Option<&mut Membership> {
        self.all.get_mut(&client)?.membership.as_mut()
    }

    /// The number of entries that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.all.overflow()
            + self.producers.overflow()
            + self.lost_requests.overflow()
            + self.users.overflow()
            + self.encrypted.evicted()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_stable_after_two_poll_intervals() {
        let at = Timestamp::from_millis;
        let timeouts = MemberTimeouts {
            session: None,
            max_poll_interval: Some(TimeDelta::from_millis(20)),
        };
        let mut member = Membership::after_request(None, Name::MIN, PduId(0), &NameTable::default());
        member.on_joined(timeouts, at(0));
        assert!(!member.is_stable(at(39)) && member.is_stable(at(40)));
        member.on_leave(None, false, at(50));
        assert!(member.is_stable(at(51)), "a stable member may leave");
        member.on_joined(timeouts, at(60));
        member.on_leave(None, false, at(70));
        assert!(!member.is_stable(at(1000)), "the member left too soon");
        member.on_joined(timeouts, at(1000));
        member.on_leave(None, true, at(2000));
        assert!(!member.is_stable(at(3000)), "the member polled too late");
    }
}
