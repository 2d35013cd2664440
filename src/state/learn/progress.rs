//! Updates the state from what consumers fetch and commit, and from what producers write.

use foldhash::HashSet;

use crate::bytes::name::{Machine, Name};
use crate::bytes::pdu::{PduId, Witness};
use crate::bytes::tape::View;
use crate::bytes::time::Span;
use crate::facts::client::ClientKey;
use crate::facts::errors::{Refusal, Target};
use crate::facts::fetch::Fetched;
use crate::facts::group::MemberAsks;
use crate::facts::message::{Asked, Facts};
use crate::facts::offsets::{self, Commit};
use crate::facts::produce::{self, Sending};
use crate::state::State;
use crate::state::client::Fetches;
use crate::state::group::{Committed, GroupProgress, Position, record_lag};
use crate::state::reading::{Resuming, Truncation, Writing};
use crate::state::repeats::SameOffset;
use crate::state::time::account::LONG;
use crate::state::time::clock::Haul;
use crate::state::time::habits::Step;

/// A consumer gets the response to a Fetch request.
pub(super) fn fetched(facts: &Facts, partitions: &[Fetched], state: &mut State) {
    let (seen, client) = (facts.witness(), state.clients.all.entry(facts.client));
    let longest_pause =
        client.fetches.map_or(Span::ZERO, |before| before.longest_pause.max(seen.time - before.last.time));
    client.fetches =
        Some(Fetches { last: seen, on: facts.refusals.errors.is_empty().then_some(facts.connection), longest_pause });
    let own_group = client.group().filter(|_| facts.client.id.is_some());
    let clock = &mut state.connection_mut(facts.connection).clock;
    clock.outcome.haul = facts.is_whole.then(|| Haul::of(partitions));
    let has_paused = clock.booked.is_some_and(|answered| clock.last_asked - answered >= LONG);
    let mut read_for = None;
    for fetched in partitions {
        let reading = state.readings.entry((facts.client, fetched.target));
        let resuming = reading.resuming;
        match reading.last {
            None => _ = state.read_topics.insert(fetched.target.topic, ()),
            Some(last) if last.seen.time > state.topic_gone_at && last.is_taken_back_by(fetched) => {
                state.truncations.get_or(fetched.target, || Truncation {
                    client: facts.client,
                    from: last.next,
                    to: fetched.end,
                    seen,
                });
            }
            Some(_) => {}
        }
        reading.gets(fetched, facts.connection, seen);
        reading.keeps_pace(fetched, facts.now, has_paused);
        if let Some(group) = reading.group.or(own_group) {
            let has_ended = |client| {
                state
                    .clients
                    .get(client)
                    .is_none_or(|it| it.connections.iter().all(|id| state.connection(*id).is_closed()))
            };
            let before =
                resuming.and_then(|_| state.groups.get(&group)?.partitions.get(&fetched.target)?.starts.as_deref());
            // Instances that run side by side have not failed.
            let before =
                before.filter(|(_, client)| *client == facts.client || has_ended(*client)).map(|(starts, _)| *starts);
            let progress = state.groups.entry(group).partitions.entry(fetched.target);
            progress.fetches(Position::of(fetched, facts.now));
            resuming.into_iter().for_each(|resuming| starts(facts, fetched, (resuming, before), progress));
            progress.brings(fetched.data_end, facts.client, seen);
            read_for = Some(group);
        }
    }
    read_for.into_iter().for_each(|group| record_lag(&mut state.groups, group, facts.now));
}

/// A consumer fetches for the first time since it has asked where its group stands. `before` are the starts that it repeats.
fn starts(
    facts: &Facts,
    fetched: &Fetched,
    (resuming, before): (Resuming, Option<SameOffset>),
    progress: &mut GroupProgress,
) {
    if let Some(offset) =
        resuming.committed.filter(|offset| progress.committed.is_none_or(|known| known.offset != *offset))
    {
        (progress.committed, progress.stands) = (Some(Committed { offset, by: None }), None);
    }
    // An application may keep its offsets elsewhere.
    let is_at_offset = resuming.committed.is_none_or(|offset| offset == fetched.asked);
    progress.waits = None;
    progress.starts = (is_at_offset && fetched.data_end.is_some())
        .then(|| Box::new((SameOffset::after(before, fetched.asked, facts.witness()), facts.client)));
}

/// A client learns where a group stands.
pub(super) fn resumes(facts: &Facts, state: &mut State) {
    let (Asked::About(group), true) = (facts.asked, facts.refusals.errors.is_empty()) else { return };
    for (target, offset) in offsets::committed(&facts.message, &state.names) {
        let resuming = Resuming { group: *group, committed: (offset >= 0).then_some(offset), has_sought_end: false };
        state.readings.entry((facts.client, target)).resuming = Some(resuming);
    }
}

/// A client asks for the start or the end of partitions. If it then goes back, it wants to.
pub(super) fn seeks(facts: &Facts, state: &mut State) {
    for (target, is_end) in offsets::listed(&facts.message, &state.names) {
        if let Some(reading) = state.readings.get_mut(&(facts.client, target)) {
            reading.rewinds = None;
            reading.resuming.iter_mut().for_each(|resuming| resuming.has_sought_end = is_end);
        }
    }
}

/// A coordinator answers a commit.
pub(super) fn committed(facts: &Facts, (commit, member): &(Commit, Option<MemberAsks>), state: &mut State) {
    let refused: HashSet<Option<Target>> = facts.refusals.errors.iter().map(Refusal::target).collect();
    let by = (!commit.is_transactional).then_some((facts.client, facts.server));
    let (seen, group) = (facts.witness(), state.groups.entry(commit.group));
    let (mut has_advanced, mut step) = (false, Step::default());
    for &(target, offset) in
        commit.offsets.iter().filter(|(target, offset)| *offset >= 0 && !refused.contains(&Some(*target)))
    {
        let mut reading = state.readings.get_mut(&(facts.client, target));
        reading.iter_mut().for_each(|reading| reading.commits(offset));
        let has_records = reading.is_some_and(|reading| reading.has_records_from(offset));
        let progress = group.partitions.entry(target);
        let records = progress.committed.map_or(0, |before| offset.saturating_sub(before.offset).max(0));
        step = Step { records: step.records.saturating_add(records), has_records: step.has_records || has_records };
        has_advanced |= progress.commits(Committed { offset, by }, has_records, seen);
    }
    if has_advanced {
        group.advanced_at = Some(seen.time);
        let member = member.and_then(|member| group.members.get_mut(&member.member?));
        member.into_iter().for_each(|member| member.advanced = Some(seen));
    }
    record_lag(&mut state.groups, commit.group, facts.now);
    state.connection_mut(facts.connection).clock.outcome.step = Some(step);
}

/// A Produce response says where records have gone. It is the most common message, so nothing else is read of it.
pub(crate) fn written(
    view: &View,
    seen: Witness,
    (client, server): (ClientKey, Machine),
    sending: Option<&Sending>,
    state: &mut State,
) {
    let State { names, writings, clients, servers, truncations, topic_gone_at, .. } = state;
    let stale_time = sending.and_then(|sending| sending.stale_time);
    produce::each_written(view, names, |target, offset, start| {
        let writing = writings.get_or((client, target), || Writing {
            first: offset,
            seen,
            stale_time,
            last: (offset, server, seen.time),
            start: None,
            transaction: None,
        });
        if writing.last.2 > *topic_gone_at && writing.is_taken_back_by(offset, server, seen.time) {
            truncations.get_or(target, || Truncation {
                client,
                from: writing.last.0.saturating_add(1),
                to: offset,
                seen,
            });
        }
        (writing.last, writing.start) = ((offset, server, seen.time), start);
        if let Some(name) = sending.and_then(|sending| sending.transaction) {
            let ended = clients.get(client).map(|client| client.transaction_end).unwrap_or_default();
            let is_open = |(known, _, seen): &(Name, i64, PduId)| *known == name && *seen > ended;
            writing.transaction = writing.transaction.filter(is_open).or(Some((name, offset, seen.pdu)));
        }
        if clients.has_two_clusters {
            let cluster = servers.get(server).broker_of;
            clients.all.get_mut(&client).into_iter().for_each(|client| client.writes(target.topic, cluster));
        }
    });
}
