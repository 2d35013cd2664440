//! The rule for partitions that a group has subscribed to, and that its leader has given to nobody.

use std::cmp::{max_by_key, min_by_key};
use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduRef;
use crate::facts::errors::TopicPartition;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::say;
use crate::findings::subject::Who;
use crate::rules::stages::{LASTING, NOTABLE};
use crate::state::State;
use crate::state::group::{Assignment, ConsumerGroup};
use crate::state::occurrences::Occurrences;

/// Finds them, if records are written there.
pub(crate) static UNASSIGNED: EndCheck = EndCheck {
    rule: Rule::new(
        "partition_unassigned",
        Warn,
        Sequence,
        "Partition is assigned to no member of a group",
    )
    .tier(Tier::ProblemIf(|_, streak, _| streak.duration() >= LASTING)),
    look: unassigned,
};

/// The number of partitions that are named for a topic of a group.
const MOST: usize = 10;

fn unassigned(state: &State, _: &Journal) -> Vec<Conclusion> {
    let groups = state.groups.iter().filter(|(_, group)| group.rebalance.is_none());
    let mut written = Written::default();
    for ((_, target), writing) in state.produced.iter() {
        let first = written
            .entry(target.topic)
            .or_default()
            .entry(target)
            .or_insert(writing.first_response);
        *first = min_by_key(*first, writing.first_response, |seen| seen.pdu);
    }
    groups
        .filter_map(|(name, group)| of_group(name, group, &written, state))
        .flatten()
        .collect()
}

/// For each topic, the partitions in which records were written, each with the first response that says so.
type Written = HashMap<Name, BTreeMap<TopicPartition, PduRef>>;

fn of_group(name: Name, group: &ConsumerGroup, written: &Written, state: &State) -> Option<Vec<Conclusion>> {
    let Assignment {
        by: (leader, assigned),
        partitions,
    } = group.assignment.as_deref()?;
    let heard = group
        .live_members(state.now)
        .map(|member| member.last_request)
        .max_by_key(|seen| seen.pdu)?;
    let topics: HashSet<Name> = partitions.iter().map(|target| target.topic).collect();
    let conclude = |(&target, &first_write): (&TopicPartition, &PduRef)| {
        let seen = Occurrences::spanning(max_by_key(*assigned, first_write, |seen| seen.pdu), heard);
        let cause = say!(
            "Partition {target} is not assigned to any member of group {group}, so its records are not consumed",
            group = name,
            target
        );
        let remedy = match topics.contains(&target.topic) {
            true => "Was it added later? The group leader has to refresh its metadata: restart a consumer",
            false => {
                "Do the members subscribe to different topics? Some libraries only assign those of the leader: use a group for each application"
            }
        };
        (seen.duration() >= NOTABLE).then(|| Conclusion::of(Who::Client(*leader), seen, cause, remedy).about(target))
    };
    let subscribed = group.subscribed.iter().filter_map(|(topic, _)| written.get(&topic));
    let left_out = subscribed.flat_map(|all| all.iter().filter(|(target, _)| !partitions.contains(target)).take(MOST));
    Some(left_out.filter_map(conclude).collect())
}
