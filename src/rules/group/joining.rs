//! Why a member does not get into its group, or gets nothing to do there.

use super::context::answer;
use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Error, Warn};
use crate::util::name::NameKind;

use crate::facts::group::{DUPLICATE_INSTANCE_ERRORS, RESPONSES};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, say};
use crate::rules::until;
use crate::rules::words::consumer;
use crate::schema::error_codes::code;

/// Rules for the responses to members that do not get in.
pub(crate) static ANSWERED: Rules = Rules::of_each(RESPONSES).checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "duplicate_instance_id",
            Error,
            Response,
            "Two consumers have the same group.instance.id",
        ),
        instance_id_twice,
    ),
    Check::new(
        Rule::new(
            "no_common_assignor",
            Error,
            Response,
            "Consumer has no assignor in common with its group",
        ),
        no_common_assignor,
    )
    .on_error(code("INCONSISTENT_GROUP_PROTOCOL")),
    Check::new(
        Rule::new(
            "source_topics_missing",
            Warn,
            Sequence,
            "Source topics of a Streams application are missing",
        )
        .mark()
        .until(until::SETTLED),
        source_topics_missing,
    ),
];

/// The number of members among which the one with the same instance id is searched: those that were heard last.
const SEARCHED: usize = 1000;

fn instance_id_twice(context: &RuleContext, report: &mut Reporter) {
    let Some((asked, response)) =
        answer(context).filter(|(_, response)| DUPLICATE_INSTANCE_ERRORS.contains(&response.error.0))
    else {
        return;
    };
    let Some(instance) = asked.instance_id else { return };
    if !report.is_new((asked.group, instance)) {
        return;
    }
    // The other one has just joined.
    let members = context
        .state
        .groups
        .get(&asked.group)
        .into_iter()
        .flat_map(|group| group.members.all().iter().rev().take(SEARCHED));
    let others = members.filter(|(id, other)| Some(*id) != asked.member && other.instance_id == Some(instance));
    let other = others.map(|(_, other)| other).max_by_key(|other| other.first_request);
    let both = match (context.client.id, other.and_then(|other| other.client.id)) {
        (Some(one), Some(other)) if one != other => {
            say!(
                "{one} and {other}",
                one = Argument::Party(one),
                other = Argument::Party(other)
            )
        }
        _ => say!("Two consumers"),
    };
    let group = asked.group;
    let id = instance;
    let cause = say!(
        "{both} have the same group.instance.id in group {group}: {id}",
        both,
        group,
        id
    );
    let remedy = "Give each its own, or the broker rejects one of them";
    report.say(response.error.1, other.map(|other| other.first_request), cause, remedy);
}

fn no_common_assignor(context: &RuleContext, report: &mut Reporter) {
    let Some((asked, response)) = answer(context) else {
        return;
    };
    let Some(assignors) = asked.assignors else { return };
    let who = consumer(context.client);
    let group = asked.group;
    let own = assignors;
    let cause = say!(
        "{who} cannot join group {group}: other members do not support its assignors ({own})",
        who,
        group,
        own
    );
    let remedy = "Set the same `partition.assignment.strategy` on all of them";
    report.find_once(asked.group, response.error.1, None, cause, remedy);
}

fn source_topics_missing(context: &RuleContext, report: &mut Reporter) {
    let Some((asked, response)) = answer(context) else {
        return;
    };
    let Some((detail, place)) = response.missing_topics(context.kind) else {
        return;
    };
    let words = context.name(NameKind::ServerMessage, detail.strip_suffix(b".").unwrap_or(detail));
    let cause = say!(
        "Streams application {group} does not start: {words}",
        group = asked.group,
        words
    );
    report.find_once(words, place, None, cause, "Create the topics, or check their names");
}
