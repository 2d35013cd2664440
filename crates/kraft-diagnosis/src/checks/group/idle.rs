//! A group member has no partitions, or does not fetch the partitions that it has.

use std::cell::LazyCell;

use kraft_net::Exchange;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::{FETCH_REQUEST, HEARTBEAT_REQUEST, LIST_OFFSETS_REQUEST};
use kraft_protocol::util::{Name, NameKind, PduRef, TimeDelta};
use kraft_state::facts::group::GroupProtocol;
use kraft_state::facts::{GroupResponse, PendingGroupRequest, TopicPartition};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, STALE};
use kraft_state::{
    CapturedPeers, Client, Connection, ConsumerGroup, FetchHistory, GroupMember, MemberFetches, State, is_fetch_api,
};

use super::leaving::is_settled;
use crate::checks::context::Context;
use crate::checks::words::consumer;
use crate::{
    Circumstance, Component, Detail, Extent, Failure, FailureSink, Finalizer, LIKELY, Persistence, Recorder, Sentence,
    any_of, rules, say,
};

rules! {
    /// Fires when a consumer keeps getting successful responses from its group coordinator for a sustained period while
    /// its assignment is empty. Kafka Connect workers do not count. It is only a note for a standby consumer, whose topics
    /// go to other members. A share group has no such members.
    problem MEMBER_WITHOUT_PARTITION = "member_without_partition", "Consumer has no partition", state;
    /// Fires when a member of a stable group has partitions and keeps sending heartbeats, but has neither fetched nor
    /// advanced a committed offset for an unusually long time. The consumer may just have paused its partitions, or be
    /// working through a slow batch. A share group has no standby members, so there it also fires if the assignment was not
    /// captured.
    problem MEMBER_IDLE = "member_idle", "Consumer sends heartbeats but does not fetch", state;
    /// Fires when a StreamsGroupHeartbeat response has the status MISSING_SOURCE_TOPICS. This can happen briefly if the
    /// application is started just before its source topics are created.
    problem SOURCE_TOPICS_MISSING = "source_topics_missing", Warn, Sequence,
        "Source topics of a Streams application are missing", can_end;
    /// Fires when a consumer sends Heartbeat v0 to a Kafka 4 broker and has sent ListOffsets v1, both typical of Kafka
    /// 0.10 clients, but still no Fetch some time later. It may just have paused its partitions.
    note NO_COMMON_VERSION = "no_common_version", Warn, Sequence,
        "Consumer likely supports no version of Fetch that Kafka 4 accepts";
}

/// The remedy for a member of a share group that may have no partition. Members share partitions, so their number is no reason.
const CHECK_SHARE_STATE: &str = "Check that its topics exist, and that __share_group_state does: with fewer than three brokers, \
    that needs a lower share.coordinator.state.topic.replication.factor and share.coordinator.state.topic.min.isr";

fn is_share_group(group: &ConsumerGroup) -> bool {
    group.protocol == Some(GroupProtocol::Share)
}

/// Checks whether a member has a partition after a successful response.
pub(super) fn on_success(
    context: &Context,
    request: &PendingGroupRequest,
    response: &GroupResponse,
    out: &mut Recorder,
) {
    let facts = context.facts;
    let group = request.group;
    let Some(member) = context.state.member(group, request.member) else {
        return;
    };
    let Some(known) = context.state.groups.all.get(&group).filter(|known| !known.has_workers) else {
        return;
    };
    if !facts.is_complete {
        return;
    }
    let assigned = response.assigned_partitions(&context.state.names);
    let new_count = assigned.map(|partitions| partitions.len() as u32);
    if new_count > Some(0) {
        out.recovery(Component::Group(group), Detail::Whole, |failure| {
            *failure.symptom == MEMBER_WITHOUT_PARTITION && failure.attributes.client == Some(facts.client)
        });
    } else if new_count.or(member.assigned.map(|(count, _)| count)) == Some(0) {
        let text = say!(
            "{who} in group {group} had no partition {long}, so it gets no records{subscription}",
            subscription = describe_subscription(member),
            who = consumer(facts.client),
            group,
            long = Extent::HowLong
        );
        let is_standby = is_standby(member, known, context.state);
        let remedy = if is_share_group(known) {
            CHECK_SHARE_STATE
        } else if is_standby || known.members.is_any_live_except(request.member, facts.now) {
            "Compare the number of members with the number of partitions that they subscribe to"
        } else {
            "Check that the subscription matches an existing topic, and whether other members have all its partitions"
        };

        let failure = Failure::new(&MEMBER_WITHOUT_PARTITION, facts.pdu_ref())
            .saying(text, remedy)
            .of_client(facts.client)
            .separate_for(is_standby)
            .given_if(is_standby, Circumstance::MakesProgress);
        // A share group only assigns a partition after it has initialized its state, which takes a few heartbeats.
        let grace = if is_share_group(known) { MIN_OUTAGE_TIME } else { STALE };
        out.failure(
            Component::Group(group),
            failure.normal_for(grace).given(Circumstance::MayBeIntended),
        );
    }
}

/// Whether a member has no partition because its group gives the partitions of all its topics to other members.
fn is_standby(member: &GroupMember, group: &ConsumerGroup, state: &State) -> bool {
    /// The number of topics that are looked up, which bounds the cost of a heartbeat.
    const SAMPLE_SIZE: usize = 16;

    if is_share_group(group) {
        return false;
    }
    let members = || group.members.recent().map(|(_, other)| other);
    if member.pattern.is_some() {
        let has_partitions = |other: &GroupMember| other.assigned.is_some_and(|(count, _)| count > 0);
        return members().any(|other| other.pattern == member.pattern && has_partitions(other));
    }

    let goes_to_others = |&topic: &Name| {
        let first = TopicPartition {
            topic,
            partition: Some(0),
        };
        if let Some(assignment) = &group.assignment {
            return assignment.partitions.contains(&first);
        }
        let mut assignments = members().filter_map(|other| other.partitions.as_deref());
        if assignments.any(|partitions| partitions.binary_search(&first).is_ok()) {
            return true;
        }
        // The other members may be outside the capture. The leader of a classic group cannot assign a topic that appears later.
        let Some(size) = state.partitions.topic_sizes.get(&topic) else {
            return false;
        };
        group.protocol == Some(GroupProtocol::Consumer)
            || member
                .assigned
                .is_none_or(|(_, response)| size.since.pdu < response.pdu)
    };
    let topics = member.subscription.as_deref().unwrap_or_default();
    !topics.is_empty() && topics.iter().take(SAMPLE_SIZE).all(goes_to_others)
}

/// A sentence to append to another one. Returns `None` if the subscription was not captured.
fn describe_subscription(member: &GroupMember) -> Option<Sentence> {
    if let Some(pattern) = member.pattern {
        return Some(say!(". It subscribes to the pattern {pattern}", pattern));
    }
    Some(match *member.subscription.as_deref()? {
        [] => say!(". Its subscription is empty, as with a pattern that matches no topic"),
        [topic] => say!(". It subscribes to {topic}", topic),
        [topic, ref others @ ..] => say!(
            ". It subscribes to {topic} and {count} more",
            topic,
            count = others.len()
        ),
    })
}

/// Adds the first idle member of each stable group.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.resolve(&[&SOURCE_TOPICS_MISSING], is_settled);
    let peers = LazyCell::new(|| CapturedPeers::of(state));
    for (name, group) in state.groups.current().filter(|(_, group)| group.rebalance.is_none()) {
        // A share consumer sends no other request that would tell where the capture was taken.
        let shows_host = |member: &GroupMember| {
            let host = member.client.host;
            let is_partial = |server| peers.is_at_one_broker(host, server) || peers.lacks_listed_brokers(host, server);
            is_share_group(group) && !state.connection(member.connection).server().is_none_or(is_partial)
        };
        for member in group.live_members(state.now) {
            if let Some(failure) = idle_member(name, member, shows_host, state) {
                record_idle(name, member, failure, state, out);
                break;
            }
        }
    }
}

/// Checks a member of a stable group. Its work ends its own idle time, and that of a member which it has replaced.
pub(super) fn follow_member(group: Name, member: &GroupMember, state: &State, out: &mut Recorder) {
    out.recovery(Component::Group(group), Detail::Whole, |idle| {
        if *idle.symptom != MEMBER_IDLE {
            return false;
        }
        let is_later = |response: PduRef| response.frame > idle.last.at.frame;
        let fetches = state.fetches_of(member).history;
        let has_worked = fetches.is_some_and(|it| is_later(it.last)) || member.last_advance.is_some_and(is_later);
        let has_taken_over = member.assigned.is_some_and(|(_, response)| is_later(response));
        let is_same_client = idle.attributes.client == Some(member.client);
        has_worked && (has_taken_over || (is_same_client && !has_idle_twin(group, member, state)))
    });
    if let Some(failure) = idle_member(group, member, |_| false, state) {
        record_idle(group, member, failure, state, out);
    }
}

/// Whether another live member of a group has the same client as `member`, and is idle.
fn has_idle_twin(name: Name, member: &GroupMember, state: &State) -> bool {
    let Some(group) = state.groups.all.get(&name) else {
        return false;
    };
    group.members.recent().any(|(_, other)| {
        let is_twin = other.client == member.client && other.first_request != member.first_request;
        is_twin && !other.is_session_expired(state.now) && idle_member(name, other, |_| false, state).is_some()
    })
}

fn record_idle(group: Name, member: &GroupMember, failure: Failure, state: &State, out: &mut impl FailureSink) {
    let failure = failure.after_last_gap(member.client, state);
    if let Some(mut episode) = failure.and_then(|failure| out.stall(Component::Group(group), failure)) {
        let heartbeats = Component::Client(member.client, Some(HEARTBEAT_REQUEST.key));
        episode.inherit(heartbeats, Detail::Whole, any_of(&[&NO_COMMON_VERSION]));
    }
}

/// The failure of a member that has partitions, but has neither fetched nor advanced its commits for unusually long.
/// `shows_host` tells whether the capture has all requests of the member's host, in case its own requests leave that open.
fn idle_member(
    group: Name,
    member: &GroupMember,
    shows_host: impl Fn(&GroupMember) -> bool,
    state: &State,
) -> Option<Failure> {
    let is_shared = state.groups.all.get(&group).is_some_and(is_share_group);
    let client = state.clients.get(member.client)?;
    let fetches = state.fetches_of(member);
    let since = last_sign_of_work(member, &fetches, is_shared)?;
    let pause = member.last_request.time - since.time;
    // Some consumers take long for each batch.
    let is_usual = pause < STALE
        || fetches
            .history
            .is_some_and(|history| pause < history.usual_pause.longest * 2);
    if is_usual {
        return None;
    }
    let has_partitions = match member.assigned {
        Some((count, _)) => count > 0,
        None => is_shared || member.last_advance.is_some() || (client.group().is_some() && client.fetches.is_some()),
    };
    if !has_partitions || may_be_waiting(member, client, &fetches, since, state) {
        return None;
    }

    let has_stayed = has_stayed(fetches.history, member, state);
    // After a redirect or a reconnect, any other connection of the client may be that of this member.
    if fetches.is_separate() && !has_stayed {
        return None;
    }
    let is_visible = has_stayed || would_show_fetches(client, member, state) || shows_host(member);
    let coordinator = state.connection(member.connection).server();
    if !is_visible && coordinator.is_none_or(|server| state.endpoints.cluster_view(server).has_traffic) {
        return None;
    }
    let (start, remedy) = describe_start(member, since, is_shared);
    let failure = Failure::new(&MEMBER_IDLE, member.last_request)
        .shown_by(since, start)
        .shown_by(
            member.last_request,
            "The consumer is still a member, but has not fetched since",
        )
        .saying(describe_idle(group, member, &fetches, is_shared), remedy)
        .since(since)
        .normal_for(if is_shared { MIN_OUTAGE_TIME } else { TimeDelta::ZERO })
        .of_client(member.client)
        .lasting(Persistence::Final)
        .given(Circumstance::MayBeIntended)
        .given_if(!is_visible, Circumstance::PartialView)
        .given_if(
            pause < MAX_NORMAL_WAIT && client.fetches.is_some(),
            Circumstance::Inconclusive,
        );
    Some(failure)
}

/// The last fetch, assignment or advancing commit of a member. Each member of a share group should fetch, so one without
/// any of these is idle from its first captured message.
fn last_sign_of_work(member: &GroupMember, fetches: &MemberFetches, is_shared: bool) -> Option<PduRef> {
    let signs = [
        fetches.history.map(|history| history.last),
        member.assigned.map(|(_, response)| response),
        member.last_advance,
        is_shared.then_some(member.first_message),
    ];
    signs.into_iter().flatten().max_by_key(|sign| sign.pdu)
}

/// The words for the message `since` which a member is idle, and the remedy.
fn describe_start(member: &GroupMember, since: PduRef, is_shared: bool) -> (&'static str, &'static str) {
    if is_shared && since == member.first_message && member.assigned.is_none() {
        (
            "First heartbeat of the consumer, which may have no partition",
            CHECK_SHARE_STATE,
        )
    } else {
        (
            "Last fetch, commit or assignment of the consumer",
            "Check the consumer log, and take a thread dump",
        )
    }
}

fn describe_idle(group: Name, member: &GroupMember, fetches: &MemberFetches, is_shared: bool) -> Sentence {
    let which = match member.partitions.as_deref() {
        Some(&[target, ..]) if fetches.is_separate() => Some(say!(
            ". Of the consumers with this client id, it is the one with {target}",
            target
        )),
        _ => None,
    };
    say!(
        "{who} sends heartbeats to group {group}, but the capture has no {api} from it {long}{which}",
        api = if is_shared { "ShareFetch" } else { "Fetch" },
        which,
        who = consumer(member.client),
        group,
        long = Extent::HowLong
    )
}

/// Whether a member may be waiting for a broker, instead of not asking. `since` is its last sign of work.
fn may_be_waiting(
    member: &GroupMember,
    client: &Client,
    fetches: &MemberFetches,
    since: PduRef,
    state: &State,
) -> bool {
    let mut connections = state.connections_of(member.client).filter(|it| fetches.includes(it));
    let may_be_fetching = connections.any(|connection| {
        let is_fetch = |request: &Exchange<_>| is_fetch_api(request.api.key);
        let has_open_fetch = connection.exchanges.next_expected().is_some_and(is_fetch);
        if connection.is_closed() {
            // A client that has just given up on a Fetch request needs time to connect again.
            return has_open_fetch
                && state
                    .last_frame_of(connection)
                    .is_some_and(|last| state.now - last.time < STALE);
        }
        has_open_fetch || connection.transport.gaps.may_hide_response()
    });
    // A client may give up each request before its response.
    let has_asked = state
        .activity_of(client)
        .filter(|(connection, _)| fetches.includes(connection))
        .any(|(_, work)| is_fetch_api(work.api.key) && work.last_request_at - since.time >= STALE);
    may_be_fetching || has_asked || state.awaited_by(member.client, state.now - STALE).is_some()
}

/// Whether a member was served on a connection since its assignment, and has kept that connection open.
fn has_stayed(fetches: Option<FetchHistory>, member: &GroupMember, state: &State) -> bool {
    let is_of_assignment = |response: PduRef| member.assigned.is_none_or(|(_, assigned)| assigned.pdu < response.pdu);
    let last_connection = fetches
        .filter(|fetches| is_of_assignment(fetches.last))
        .and_then(|fetches| fetches.connection);
    last_connection.is_some_and(|id| !state.connection(id).is_closed())
}

/// Whether the capture would have the Fetch requests of a member. A capture taken on one broker lacks the requests to
/// other brokers.
fn would_show_fetches(client: &Client, member: &GroupMember, state: &State) -> bool {
    let mut servers = state.connections_of(member.client).filter_map(Connection::server);
    let has_several_brokers = servers.next().is_some_and(|first| servers.any(|other| other != first));
    // Only the leader of a partition is asked for its offsets.
    let is_at_leader = state
        .activity_of(client)
        .any(|(connection, work)| work.api.key == LIST_OFFSETS_REQUEST.key && !connection.is_closed());
    is_at_leader || has_several_brokers || client.brokers.as_ref().is_some_and(|brokers| brokers.count == 1)
}

/// A consumer fetches as soon as it knows its offsets. If it has no version in common with the broker, it only stays in its group.
pub(super) fn no_common_version(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    // This is the version of Kafka 0.10.
    if facts.kind.id != HEARTBEAT_REQUEST.id || facts.version != 0 {
        return;
    }
    let offer = context.session.api_versions.as_ref();
    let Some(offer) = offer.filter(|offer| offer.is_kafka_4) else {
        return;
    };
    let work = || {
        context
            .known_client()
            .into_iter()
            .flat_map(|client| context.state.activity_of(client))
    };
    let has_stopped = work().any(|(connection, work)| {
        let is_idle =
            context.state.silence_since(work.last_request_at) >= MIN_SUSTAINED_TIME && !connection.is_closed();
        work.api == ApiVersion::new(LIST_OFFSETS_REQUEST.key, 1) && is_idle
    });
    let never_fetches = || {
        work()
            .all(|(it, work)| work.api.key != FETCH_REQUEST.key && it.is_complete() && it.transport.gaps.missing() == 0)
    };
    if has_stopped && never_fetches() {
        let cause = say!(
            "{client} is {LIKELY}too old for {server}: it never fetches records",
            LIKELY,
            client = facts.client,
            server = facts.server
        )
        .likely();
        let remedy = "Upgrade its Kafka library: it sends Kafka 0.10 requests, and Kafka 4 accepts Fetch v4 and higher";
        let finding = NO_COMMON_VERSION
            .says(cause, remedy)
            .citing(offer.response)
            .once_per(facts.server);
        out.report(finding);
    }
}

/// Checks whether a Streams application waits for its topics.
pub(super) fn source_topics_missing(context: &Context, group: Name, response: &GroupResponse, out: &mut Recorder) {
    let Some((detail, place)) = response.missing_topics() else {
        return;
    };
    let words = context.name(NameKind::ServerMessage, detail.strip_suffix(b".").unwrap_or(detail));
    let cause = say!("Streams application {group} does not start: {words}", group, words);
    let remedy = "Create the topics, or check their names";
    out.report(SOURCE_TOPICS_MISSING.at(place, cause, remedy).once_per(words));
}
