//! Where groups are in the partitions that they read: far behind, or at the end from the start.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::state::occurrences::Occurrences;

use crate::facts::message::MessageContent;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Depth, Rule, Tier, Until};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::{Subject, Who};

use crate::schema::messages::FETCH_RESPONSE;
use crate::state::State;
use crate::state::group::LagSample;

/// Rules for what a member of a group reads.
pub(crate) static READ: Rules = Rules::of(&FETCH_RESPONSE)
    .only_if(|case| matches!(case.content, MessageContent::Fetched(_)))
    .checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("consumer_lag_growing", Note, Sequence, "Consumer lag is growing")
            .tier(Tier::Problem)
            .until(Until::Shown(has_caught_up))
            .depth(Depth::Client)
            .symptom(),
        behind,
    ),
    Check::new(
        Rule::new(
            "starts_at_latest",
            Note,
            Sequence,
            "Group without an offset starts at the end of a partition",
        )
        .tier(Tier::Note),
        starts_at_end,
    ),
];

fn behind(case: &RuleContext, report: &mut Reporter) {
    let (MessageContent::Fetched(partitions), Some(group)) =
        (case.content, case.known_client().and_then(|client| client.group()))
    else {
        return;
    };
    let Some(known) = case.state.groups.get(&group) else {
        return;
    };
    for fetched in partitions.iter().filter(|fetched| fetched.lag() > 0) {
        let now = LagSample::of(fetched, case.now);
        let target = fetched.target;
        let pace = known
            .partitions
            .all()
            .get(&target)
            .and_then(|progress| progress.fetch_trend);
        if pace.is_some_and(|pace| now.lag >= pace.last.lag && pace.is_behind(now)) {
            let cause = say!(
                "Group {group} falls behind: its lag on partition {target} is growing",
                group,
                target
            );
            report.about(Some(target)).find_once(
                group,
                fetched.range,
                None,
                cause,
                "The latency breakdown (--table latency) shows whether the consumer, the network or the broker is slow",
            );
        }
    }
}

fn starts_at_end(case: &RuleContext, report: &mut Reporter) {
    let MessageContent::Fetched(partitions) = case.content else {
        return;
    };
    for fetched in partitions {
        let target = fetched.target;
        let resuming = case
            .state
            .consumed
            .get(&(case.client, target))
            .and_then(|reading| reading.resuming);
        let group = resuming
            .filter(|it| it.committed.is_none() && it.has_sought_end)
            .map(|it| it.group);
        if let Some((group, start)) = group.zip(fetched.log_start_offset.filter(|start| *start < fetched.fetch_offset))
        {
            let records = Argument::Measure(fetched.fetch_offset.saturating_sub(start));
            let cause = say!(
                "Group {group} has no offset for {target}, so it starts at the end and skips {records} older records",
                group,
                target,
                records
            );
            let remedy =
                "If it should consume them, let `auto.offset.reset` choose the earliest offset, and reset the group";
            report
                .about(Some(target))
                .find_once(group, fetched.range, None, cause, remedy);
        }
    }
}

/// The group reads the partition as fast as others write it.
fn has_caught_up(subject: &Subject, _: &Occurrences, state: &State) -> bool {
    let pace = || {
        let (Who::Client(client), Some(target)) = (subject.who, subject.target) else {
            return None;
        };
        let group = state.groups.get(&state.clients.get(client)?.group()?)?;
        group.partitions.all().get(&target)?.fetch_trend
    };
    pace().is_none_or(|pace| !pace.is_behind(pace.last))
}
