//! Where groups are in the partitions that they read: far behind, or at the end from the start.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::facts::message::MessageContent;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Argument, say};
use crate::schema::messages::FETCH_RESPONSE;
use crate::state::group::LagSample;

/// Rules for what a member of a group reads.
pub(crate) static READ: Rules = Rules::of(&FETCH_RESPONSE)
    .only_if(|context| matches!(context.content, MessageContent::Fetched(_)))
    .checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("consumer_lag_growing", Note, Sequence, "Consumer lag is growing").symptom(),
        behind,
    ),
    Check::new(
        Rule::new(
            "starts_at_latest",
            Note,
            Sequence,
            "Group without an offset starts at the end of a partition",
        )
        .tier(Tier::Cause),
        starts_at_end,
    ),
];

fn behind(context: &RuleContext, report: &mut Reporter) {
    let MessageContent::Fetched(partitions) = context.content else {
        return;
    };
    let Some(group) = context.known_client().and_then(|client| client.group()) else {
        return;
    };
    let Some(known) = context.state.groups.get(&group) else {
        return;
    };
    for fetched in partitions.iter().filter(|fetched| fetched.lag() > 0) {
        let now = LagSample::of(fetched, context.now);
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

fn starts_at_end(context: &RuleContext, report: &mut Reporter) {
    let MessageContent::Fetched(partitions) = context.content else {
        return;
    };
    for fetched in partitions {
        let target = fetched.target;
        let resuming = context
            .state
            .consumed
            .get(&(context.client, target))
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
