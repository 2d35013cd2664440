//! Why a member does not get into its group, or gets nothing to do there.

use super::{answer, consumer};
use crate::bytes::rule::Group::{Response, Sequence};
use crate::bytes::rule::Severity::{Error, Warn};
use crate::bytes::rule::{Rule, Until};
use crate::bytes::text::{beginning, write_text};
use crate::facts::group::TWICE;
use crate::findings::case::{Case, Check, Report};
use crate::schema::values::code;

/// Rules for responses.
pub const ANSWERED: &[Check] = &[
    Check::new(
        Rule::new("instance_id_twice", Error, Response, "Two consumers have the same group.instance.id"),
        instance_id_twice,
    ),
    Check::new(
        Rule::new("no_common_assignor", Error, Response, "Consumer has no assignor in common with its group"),
        no_common_assignor,
    )
    .of_error(code("INCONSISTENT_GROUP_PROTOCOL")),
    Check::new(
        Rule::new("source_topics_missing", Warn, Sequence, "Streams application lacks its source topics")
            .until(Until::Settled),
        source_topics_missing,
    ),
];

fn instance_id_twice(case: &Case, report: &mut Report) {
    let Some((asked, response)) = answer(case).filter(|(_, response)| TWICE.contains(&response.error.0)) else {
        return;
    };
    let Some(instance) = asked.instance else { return };
    let members = case.state.groups.get(asked.group).map(|group| group.members.iter());
    let others = members
        .into_iter()
        .flatten()
        .filter(|(id, other)| Some(**id) != asked.member && other.instance == Some(instance));
    let other = others.map(|(_, other)| other).max_by_key(|other| other.seen);
    let both = match (asked.client, other.and_then(|other| other.client)) {
        (Some(one), Some(other)) if one != other => format!("{} and {}", case.name(one), case.name(other)),
        _ => "Two consumers".to_owned(),
    };
    let (group, id) = (case.name(asked.group), case.name(instance));
    let cause = format!("{both} have the same group.instance.id in group {group}: {id}");
    let remedy = "Give each its own, or the broker refuses one of them";
    report.find_once((asked.group, instance), response.error.1, other.map(|other| other.seen), cause, remedy);
}

fn no_common_assignor(case: &Case, report: &mut Report) {
    let Some((asked, response)) = answer(case) else { return };
    let Some(assignors) = asked.assignors else { return };
    let (who, group, own) = (consumer(asked.client, case), case.name(asked.group), case.name(assignors));
    let cause = format!("{who} cannot join group {group}: other members do not support its assignors ({own})");
    let remedy = "Set the same partition.assignment.strategy on all of them";
    report.find_once((asked.group, asked.client), response.error.1, None, cause, remedy);
}

/// The maximum length of the server's words in a text.
const MOST_WORDS: usize = 100;

fn source_topics_missing(case: &Case, report: &mut Report) {
    let Some((asked, response)) = answer(case) else { return };
    let Some((detail, place)) = response.missing_topics(case.kind) else { return };
    let mut words = String::new();
    write_text(beginning(detail.strip_suffix(b".").unwrap_or(detail), MOST_WORDS), &mut words);
    let cause = format!("Streams application {} does not start: {words}", case.name(asked.group));
    report.find_once(&words, place, None, cause, "Create the topics, or check their names");
}
