//! The words for the symptoms of consumer groups.

use super::{Description, STUCK_REMEDY, counted, how_long, how_often, measured, place, seconds, words};
use crate::diagnosis::status::Judgment;
use crate::diagnosis::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::rules::words::consumer;
use crate::util::name::Name;

/// `Group billing is stuck at offset 3 of orders-0, while 64 records wait`.
fn stuck(group: Name, target: TopicPartition, offset: i64, end: Option<i64>, judgment: &Judgment) -> Sentence {
    let backlog = match end.map_or(0, |end| end.saturating_sub(offset)) {
        ..=0 => None,
        1 => Some(say!(", while a record waits")),
        records => Some(say!(", while {records} records wait", records = measured(records))),
    };
    say!(
        "Group {group} {is} at {place}{backlog}",
        group,
        is = if judgment.failure.is_uncertain {
            "has stayed"
        } else {
            "is stuck"
        },
        place = place(target, offset),
        backlog
    )
}

/// Describes a committed offset that does not advance. Returns `None` for other symptoms.
pub(super) fn of_commits(
    group: Name,
    target: TopicPartition,
    client: ClientKey,
    judgment: &Judgment,
) -> Option<Description> {
    let seconds = seconds(judgment.length);
    let often = how_often(judgment);
    Some(match judgment.failure.symptom {
        Symptom::GroupStuck { offset, end } => words(
            say!(
                "{stuck}: {client} has kept committing this offset for {seconds} s",
                stuck = stuck(group, target, offset, end, judgment),
                client,
                seconds
            ),
            STUCK_REMEDY,
        ),
        Symptom::CommitsStopped { offset, end } => words(
            say!(
                "{stuck}: {client} fetches, but has not committed for {seconds} s",
                stuck = stuck(group, target, offset, end, judgment),
                client,
                seconds
            ),
            STUCK_REMEDY,
        ),
        Symptom::RestartLoop { offset, end } => words(
            say!(
                "{stuck}: its consumers keep restarting there ({often}), and commit nothing beyond it",
                stuck = stuck(group, target, offset, end, judgment),
                often
            ),
            STUCK_REMEDY,
        ),
        Symptom::CommitWentBack => words(
            say!(
                "Group {group} has committed a lower offset of {target} than before {often}, so records may be consumed twice",
                group,
                target,
                often
            ),
            "Unless somebody has reset it: do several consumers assign this partition themselves, or commit out of order?",
        ),
        Symptom::ReadAgain { records } => words(
            say!(
                "Group {group} has no committed offset for {target}, so a new consumer has read {records} again",
                group,
                target,
                records = counted(records, "record")
            ),
            "Check whether its commits fail, and whether its offsets were deleted",
        ),
        Symptom::LastRecordReadAgain { offset } => words(
            say!(
                "A new consumer of group {group} started at {place}, so it got the last record of its predecessor again",
                group,
                place = place(target, offset)
            ),
            "Check which offsets the application commits",
        ),
        _ => return None,
    })
}

/// Describes a partition that nobody fetches. Returns `None` for other symptoms.
pub(super) fn of_ownership(
    group: Name,
    target: TopicPartition,
    client: ClientKey,
    judgment: &Judgment,
) -> Option<Description> {
    let seconds = seconds(judgment.length);
    Some(match judgment.failure.symptom {
        Symptom::PartitionNotFetched => words(
            say!(
                "{who} in group {group} has not fetched {target} for {seconds} s, while it fetches other partitions",
                who = consumer(client),
                group,
                target,
                seconds
            ),
            "If it has paused this partition, check what should resume it",
        ),
        Symptom::PartitionUnassigned { is_topic_assigned } => {
            let text = say!(
                "Partition {target} is not assigned to any member of group {group}, so its records have not been consumed for {seconds} s",
                target,
                group,
                seconds
            );
            if is_topic_assigned {
                words(
                    text,
                    "Was it added later? The group leader has to refresh its metadata: restart a consumer",
                )
            } else {
                words(
                    text,
                    "Do the members subscribe to different topics? Some libraries only assign those of the leader: use a group for each application",
                )
            }
        }
        _ => return None,
    })
}

/// Describes rebalances that last or recur. Returns `None` for other symptoms.
pub(super) fn of_rebalances(group: Name, client: ClientKey, judgment: &Judgment) -> Option<Description> {
    let often = how_often(judgment);
    Some(match judgment.failure.symptom {
        Symptom::RebalanceStuck { is_waiting } => {
            let text = if judgment.past.is_some() {
                say!(
                    "{who} waited for a rebalance of group {group} {long}",
                    who = consumer(client),
                    group,
                    long = how_long(judgment)
                )
            } else {
                say!(
                    "Group {group} has not completed a rebalance in {seconds} s, so {client} gets no partitions",
                    group,
                    seconds = seconds(judgment.length),
                    client
                )
            };
            if is_waiting {
                words(
                    text,
                    "The coordinator waits for a member that does not join again: one that is busy (up to `max.poll.interval.ms`) or dead (up to `session.timeout.ms`)",
                )
            } else {
                words(
                    text,
                    "No member gets an assignment. Check in their logs whether the leader fails while it assigns the partitions, or whether they exit before that",
                )
            }
        }
        Symptom::JoinRejected { code } => join_rejected(group, client, code),
        Symptom::RebalanceStorm => words(
            if judgment.failure.is_uncertain {
                say!("Group {group} has rebalanced {often}", group, often)
            } else {
                say!(
                    "Group {group} does not become stable: it keeps rebalancing, {often}",
                    group,
                    often
                )
            },
            "Unless its consumers are being deployed, look for one that keeps restarting or timing out, or that changes its subscription",
        ),
        Symptom::UnpromptedRejoin => words(
            say!(
                "{who} rejoined group {group} unprompted {often}",
                who = consumer(client),
                group,
                often
            ),
            "Each time, the group rebalances. See in its log why it ends its session or changes its subscription",
        ),
        _ => return None,
    })
}

fn join_rejected(group: Name, client: ClientKey, code: i64) -> Description {
    let text = say!(
        "{who} cannot join group {group}: its last JoinGroup request got {error}",
        who = consumer(client),
        group,
        error = Argument::Error(code)
    );
    words(text, "See the logs of the consumer and of the group's coordinator")
}

/// Describes members that are lost or idle. Returns `None` for other symptoms.
pub(super) fn of_members(group: Name, client: ClientKey, judgment: &Judgment) -> Option<Description> {
    let who = consumer(client);
    Some(match judgment.failure.symptom {
        Symptom::MemberDropped => words(
            say!(
                "Group {group} lost a member without a LeaveGroup request {often}, most recently {client}",
                group,
                often = how_often(judgment),
                client
            ),
            "See in the consumer logs whether they crash, are killed, or time out",
        ),
        Symptom::MemberTimedOut { .. } => words(
            say!(
                "{who} lost its membership in group {group} {often}",
                who,
                group,
                often = how_often(judgment)
            ),
            "See in its log whether it has exceeded `max.poll.interval.ms` or `session.timeout.ms`",
        ),
        Symptom::MemberIdle => words(
            say!(
                "{who} sends heartbeats to group {group}, but the capture has no Fetch of it for the last {seconds} s",
                who,
                group,
                seconds = seconds(judgment.length)
            ),
            "Has it paused its partitions, or does it hang on a record? See its log, and what its threads wait for",
        ),
        Symptom::MemberWithoutPartition => words(
            say!(
                "{who} had no partition in group {group} {long}, so it gets no records",
                who,
                group,
                long = how_long(judgment)
            ),
            "That is so if the group has more members than partitions, or if no topic matches the subscription",
        ),
        Symptom::GroupAbandoned { target } => words(
            say!(
                "Group {group} has no consumer any more: {client} exited without leaving {seconds} s ago, while records are produced to {target}",
                group,
                client,
                seconds = seconds(judgment.length),
                target
            ),
            "See its log, and start it again",
        ),
        _ => return None,
    })
}
