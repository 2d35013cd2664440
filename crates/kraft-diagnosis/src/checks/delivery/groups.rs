//! A group skips records, or two of its consumers keep getting the same ones.

use kraft_protocol::util::Name;
use kraft_state::facts::TopicPartition;
use kraft_state::{GroupReader, ReaderId, SharedReads, SkippedAtStart, State};

use super::reader::OFFSETS_SKIPPED;
use crate::checks::remainders::{MAX_ADDED, offset_span};
use crate::checks::words::{counted, listed};
use crate::{Circumstance, Component, Extent, Failure, FailureSink, Finalizer, Persistence, rules, say};

rules! {
    /// Fires when two connections of one group take turns in getting the same offsets of a partition for a sustained
    /// period, and both commit or have started at the group's offset. Reading again after a rebalance, a restart or a seek
    /// does not count. Consumers that assign partitions themselves may share a group id on purpose.
    warning READ_TWICE = "read_twice", "Two consumers of one group keep reading the same records";
}

/// Adds the records that groups have skipped or have got twice.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    // Without a group, nothing says that a consumer should get all records.
    out.qualify(&[&OFFSETS_SKIPPED], Circumstance::Inconclusive, |episode, _| {
        let Component::Reader(ReaderId::Consumer(client), target) = episode.component else {
            return false;
        };
        state.group_of_consumer(client, target).is_none()
    });

    let limit = out.engine().episode_count() + MAX_ADDED;
    for (name, group) in state.groups.all.iter() {
        for (target, progress) in group.partitions.all().iter() {
            let Some(ledger) = &progress.ledger else { continue };
            let skip = ledger
                .skipped_at_start
                .as_ref()
                .and_then(|it| skipped(name, target, it, state));
            let sharing = ledger
                .shared
                .as_ref()
                .and_then(|it| read_twice(name, target, it, state));
            for failure in skip.into_iter().chain(sharing.into_iter().flatten()) {
                if out.engine().episode_count() < limit {
                    let failure = failure.lasting(Persistence::Damage).remainder();
                    out.failure(Component::GroupPartition(name, target), failure);
                }
            }
        }
    }
}

fn skipped(group: Name, target: TopicPartition, skip: &SkippedAtStart, state: &State) -> Option<Failure> {
    if !state.is_only_group_of(group, skip.client) {
        return None;
    }
    let text = say!(
        "Group {group} skipped {offsets} of {target}: {client} started at the end of the partition, after {span}{reason}",
        group,
        offsets = counted(skip.count, "offset").example(),
        target,
        client = skip.client,
        span = offset_span(skip.offsets.start, skip.offsets.end - 1),
        reason = if skip.has_commit {
            ", although the group had a committed offset"
        } else {
            ", because the group had no committed offset there"
        }
    );
    let remedy = if skip.has_commit {
        "Unless it seeks on purpose, check how the application chooses its first offset. To consume the records, reset the \
         offsets of the group, which overwrites its position"
    } else {
        "Set `auto.offset.reset` to the earliest offset. To consume the records, reset the offsets of the group, which \
         overwrites its position"
    };
    let failure = Failure::repeated(&OFFSETS_SKIPPED, skip.responses)
        .shown_by(skip.responses.last, "The first fetch is at the end of the partition")
        .saying(text, remedy);
    Some(failure.of_client(skip.client).given(Circumstance::MayBeIntended))
}

/// A failure for each consumer, so that the entry names all.
fn read_twice(group: Name, target: TopicPartition, shared: &SharedReads, state: &State) -> Option<Vec<Failure>> {
    let mut clients = Vec::from_iter(shared.readers.iter().map(|reader| reader.client));
    clients.sort_unstable();
    clients.dedup();
    // Programs that share a client id may be in different groups, so only their commits tell.
    let is_in_group = |reader: &GroupReader| reader.has_resumed && state.is_only_group_of(group, reader.client);
    let are_in_group = shared.has_two_committers || (clients.len() > 1 && shared.readers.iter().all(is_in_group));
    if !shared.is_lasting() || !are_in_group {
        return None;
    }
    let names = Vec::from_iter(clients.iter().map(|client| say!("{client}", client = *client)));
    let text = say!(
        "Group {group} got {records} of {target} twice in {seconds} s: two or more of its consumers ({names}) read {offsets} \
         at the same time",
        group,
        records = counted(shared.records, "record").example(),
        target,
        seconds = Extent::Span,
        names = listed(&names).example(),
        offsets = offset_span(shared.offsets.start, shared.offsets.end - 1)
    );
    let remedy = "Check whether they assign the partition themselves instead of subscribing. If each should get all \
        records, give each its own group id";
    let mut turns = shared.turns;
    let failure_of = |client| {
        let failure = Failure::repeated(&READ_TWICE, turns).saying(text.clone(), remedy);
        // The turns of all count once.
        turns.count = 0;
        failure.of_client(client)
    };
    Some(clients.into_iter().map(failure_of).collect())
}
