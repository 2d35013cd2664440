//! How far groups are behind the end of the partitions that they read.

use crate::bytes::expert::Group::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::bytes::time::Timestamp;
use crate::facts::errors::Target;
use crate::facts::message::Content;
use crate::findings::check::{Case, Check, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::say;
use crate::findings::subject::{Subject, Who};
use crate::schema::messages::FETCH_RESPONSE;
use crate::state::State;
use crate::state::group::Position;

/// Rules for what a member of a group reads.
pub(crate) static READ: Rules =
    Rules::of(&FETCH_RESPONSE).only_if(|case| matches!(case.content, Content::Lags(_))).checks(CHECKS);

const CHECKS: &[Check] = &[Check::new(
    Rule::new("group_falls_behind", Note, Sequence, "Group reads more slowly than others write")
        .tier(Tier::Trouble)
        .until(Until::Shown(has_caught_up))
        .symptom(),
    behind,
)];

fn behind(case: &Case, report: &mut Reporter) {
    let Content::Lags(lags) = case.content else { return };
    for lag in lags {
        let known = case.state.groups.get(&lag.group).and_then(|group| group.partitions.get(&lag.partition));
        if known.is_some_and(|known| lag.lag >= known.last.lag && known.is_behind(Position::of(lag, case.now))) {
            let (group, (topic, partition)) = (lag.group, lag.partition);
            let cause = say!(
                "Group {group} falls behind: it reads partition {topic}-{partition} more slowly than others write",
                group,
                topic,
                partition
            );
            report.about(Some(Target { topic, partition: partition.try_into().ok() }));
            report.find_once(group, lag.place, None, cause, "Add consumers, or handle records faster");
        }
    }
}

/// The group reads the partition as fast as others write it.
fn has_caught_up(subject: &Subject, _: Timestamp, state: &State) -> bool {
    let reading = || {
        let (Who::Client(client), Some(target)) = (subject.who, subject.target) else { return None };
        let group = state.groups.get(&state.clients.get(client)?.group()?)?;
        group.partitions.get(&(target.topic, target.partition?.into()))
    };
    reading().is_none_or(|reading| !reading.is_behind(reading.last))
}
