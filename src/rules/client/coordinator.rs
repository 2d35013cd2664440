//! Rules for clients that a coordinator cannot or will not serve.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Error;
use crate::facts::message::RequestInfo;
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::rules::stages::{has_lasted, still_refused};
use crate::rules::words::the_client;
use crate::schema::error_codes::code;
use crate::schema::messages::FIND_COORDINATOR_RESPONSE;
use crate::util::name::NameKind;

/// Finds clusters that have too few brokers for the topics of their coordinators.
pub(crate) const NO_TOPIC: Check = Check::new(TOO_FEW_BROKERS, no_topic);
/// Finds the same where a broker asks the controller for such a topic.
pub(crate) const NOT_CREATED: Check = Check::new(TOO_FEW_BROKERS, not_created);
/// Finds commits from outside of a group that has members.
pub(crate) const NO_MEMBER: Check = Check::new(
    Rule::new(
        "commit_by_non_member",
        Error,
        Response,
        "Client commits offsets of a group without being a member",
    ),
    no_member,
);

const TOO_FEW_BROKERS: Rule = Rule::new(
    "too_few_brokers",
    Error,
    Response,
    "Cluster has too few brokers for the topic of a coordinator",
);

const UNAVAILABLE: &[i64] = &[code("COORDINATOR_NOT_AVAILABLE")];
const TOO_MANY: &[i64] = &[code("INVALID_REPLICATION_FACTOR")];
const UNKNOWN: &[i64] = &[code("UNKNOWN_MEMBER_ID")];

/// Kafka's default replication factor of `__consumer_offsets` and `__transaction_state`.
const REPLICAS: usize = 3;
/// The topics of the coordinators of groups and of transactions, and their settings.
const TOPICS: [(&str, &str); 2] = [
    ("__consumer_offsets", "offsets.topic.replication.factor"),
    (
        "__transaction_state",
        "transaction.state.log.replication.factor and transaction.state.log.min.isr",
    ),
];

/// The first client that needs the topic lets it be created, and gets this error until that is done.
fn no_topic(context: &RuleContext, report: &mut Reporter) {
    if context.kind.id != FIND_COORDINATOR_RESPONSE.id {
        return;
    }
    let rejection = context.errors.with_code(UNAVAILABLE).next();
    let brokers = context
        .known_client()
        .and_then(|client| Some(client.brokers.as_ref()?.count));
    let (Some(rejection), Some(name), Some(count @ 1..REPLICAS)) = (rejection, context.group_or_transaction(), brokers)
    else {
        return;
    };
    let is_group = name.kind() == NameKind::Group;
    // If anybody has found a coordinator, the topic exists.
    let clients = &context.state.clients;
    let has_coordinator = if is_group {
        clients.has_group_coordinator
    } else {
        clients.has_transaction_coordinator
    };
    // A Metadata response only lists the brokers that are running and have the client's listener. If there are others, the
    // topic may just as well exist, and one of them be the coordinator.
    let has_other_brokers = clients.max_replicas > count || clients.has_unlisted_broker;
    if has_coordinator || has_other_brokers || !has_lasted(&report.tally((), still_refused(context))) {
        return;
    }
    let (topic, settings) = TOPICS[usize::from(!is_group)];
    let who = the_client(context.client);
    let brokers = if count == 1 { "broker" } else { "brokers" };
    let cause = say!(
        "{who} finds no coordinator: {topic} likely cannot be created on {count} {brokers}",
        who,
        topic,
        count,
        brokers
    );
    let remedy = say!(
        "Set {settings} to {count} on the brokers, or start those that are missing",
        settings,
        count
    );
    report.raise_at(&TOO_FEW_BROKERS, rejection.range, || (cause.likely(), remedy));
}

fn not_created(context: &RuleContext, report: &mut Reporter) {
    for rejection in context.errors.with_code(TOO_MANY) {
        if let Some(&(topic, settings)) = TOPICS
            .iter()
            .find(|(topic, _)| rejection.name == Some(topic.as_bytes()))
        {
            let cause = say!(
                "Clients get no coordinator: the cluster has too few brokers to create {topic}",
                topic
            );
            let remedy = say!(
                "Lower {settings} on the brokers, or start those that are missing",
                settings
            );
            report
                .about(rejection.target())
                .find_once(topic, rejection.range, None, cause, remedy);
        }
    }
}

fn no_member(context: &RuleContext, report: &mut Reporter) {
    let (Some(rejection), RequestInfo::Commit(commit)) =
        (context.errors.with_code(UNKNOWN).next(), context.request_info)
    else {
        return;
    };
    // A member that has lost its id commits like a stranger, too.
    let was_member = context
        .known_client()
        .and_then(|client| client.membership)
        .is_some_and(|it| it.join_count > 0);
    if let Some(asked) = commit
        .member
        .as_ref()
        .filter(|asked| asked.member.is_none() && !was_member)
    {
        let who = the_client(context.client);
        let group = asked.group;
        let cause = say!(
            "{who} cannot commit offsets of group {group}: it is not a member, and the group has active members",
            who,
            group
        );
        let remedy =
            "Stop the members first. A consumer that assigns its partitions itself needs a group id of its own";
        report.find_once(group, rejection.range, context.request, cause, remedy);
    }
}
