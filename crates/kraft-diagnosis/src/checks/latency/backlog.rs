//! The lag of a consumer grows.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Name, OrderBy, PduRef};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::thresholds::{EPISODE_GAP, MIN_SUSTAINED_TIME, REPEATED, STALE, WINDOW};
use kraft_state::{
    CommitTrend, ConnectionRole, ConsumedPartition, CurrentOffsets, GroupMember, GroupProgress, LagSample, LagTrend,
    Occurrences, Phase, ReaderId, State,
};

use super::breakdowns::{AssessedBreakdown, Measurements};
use super::patterns::commits_each;
use super::requests::where_time_goes;
use crate::checks::delivery::reader::FETCH_STALLED;
use crate::checks::delivery::standstill::OFFSET_STANDSTILL;
use crate::checks::delivery::stuck::{GROUP_STUCK, REFETCH_LOOP};
use crate::checks::words::{SEE_BREAKDOWN, SEE_BROKER, consumer};
use crate::{
    Argument, Citation, Component, Detail, Engine, Failure, FailureSink, Finalizer, Finding, Persistence, Recorder,
    Sentence, measured, rules, say,
};

rules! {
    /// Fires when a consumer's lag in a partition, measured from its fetch or committed offsets, has grown and is not
    /// shrinking, and records wait for seconds to be consumed. It may be harmless during a burst of records that the
    /// consumer later catches up with.
    problem BACKLOG_GROWING = "backlog_growing", "Consumer falls behind its producers", state,
        consequence, restated_by(&[&OFFSET_STANDSTILL, &GROUP_STUCK]);
    /// Fires when a consumer's lag grows in a partition that gets most of the new records in its topic's captured
    /// partitions, far above an even share. The consumer must also spend most of its time between fetches, or lag only
    /// in its commits. Partitions outside the capture may be just as busy.
    cause HOT_PARTITION = "hot_partition", "One partition gets most records";
    /// Fires when a consumer spends most of its time with a broker pausing between Fetch requests despite having
    /// records to handle, and either its lag grows or most responses leave records waiting. The consumer may just be
    /// catching up, or limit its rate on purpose.
    note CONSUMER_SLOW = "consumer_slow", "Consumer is the bottleneck";
}

/// Records that a consumer falls behind, so that this is still known when it has caught up.
pub(super) fn on_growth(client: ClientKey, target: TopicPartition, state: &State, out: &mut Recorder) {
    let Some(backlog) = Backlog::find(client, target, state) else {
        return;
    };
    // A lag may have been at its lowest hours ago. The problem has only lasted since it was first found.
    let earlier = out.engine().open_stall(backlog.component(), Detail::Client(client));
    let start = match earlier {
        Some(earlier) if state.now - earlier.failure.last.at.time <= EPISODE_GAP => earlier.failure.first,
        _ => backlog.seen.last.into(),
    };
    out.stall(backlog.component(), failure(&backlog, None, None).since(start));
}

/// Adds the consumers that fall behind, and notes those that are slow while records wait.
pub(super) fn at_end(totals: &Measurements, state: &State, out: &mut Finalizer) {
    // Of the lags that still grow, only the largest one of each consumer is reported.
    out.drop_if(&[&BACKLOG_GROWING], |episode, _| {
        let attributes = episode.failure.attributes.with(episode.component);
        let reader = attributes.client.zip(attributes.target);
        episode.is_open() && reader.is_some_and(|(client, target)| Backlog::find(client, target, state).is_some())
    });
    let backlogs = growing(state);
    let hot = if backlogs.is_empty() {
        HashMap::default()
    } else {
        hot(state)
    };
    // A consumer that gets no new records has none to process, so its pauses explain nothing.
    let stalled = stalled_consumers(out.engine());
    let mut slow = HashMap::default();
    for it in self_made(totals, state) {
        if stalled.contains(&it.key.client) {
            continue;
        }
        let has_records_waiting = match backlogs.get(&it.key.client) {
            Some(backlog) => !hot.contains_key(&backlog.target),
            None => it.account.fetches.with_backlog >= (it.account.load.requests / 2).max(1),
        };
        let is_lag_growing = backlogs.contains_key(&it.key.client);
        let cause = has_records_waiting.then(|| slow_consumer(it, is_lag_growing).shown_by(longest_pause(it)));
        slow.insert(
            it.key.client,
            cause.map(|cause| out.conclude(it.component(), it.account.exchanges, cause)),
        );
    }

    let mut consumers: Vec<_> = totals
        .breakdowns
        .iter()
        .copied()
        .filter(|it| it.key.role == ConnectionRole::Consumer && !stalled.contains(&it.key.client))
        .collect();
    consumers.order_by(|it| it.account.fetches.with_backlog);
    let busiest: HashMap<_, _> = consumers.into_iter().map(|it| (it.key.client, it)).collect();
    let mut members = MembersByGroup::default();
    for (client, backlog) in backlogs {
        let failure = failure(&backlog, busiest.get(&client), backlog.current_lag(state, &mut members));
        let mut episode = out.failure(backlog.component(), failure);
        episode.explained_by(slow.get(&client).copied().flatten());
        let is_application_slow = backlog.is_fetched || slow.contains_key(&client);
        if let (Some(&(share, partitions)), true) = (hot.get(&backlog.target), is_application_slow) {
            episode.because(hot_partition(&backlog, share, partitions));
        }
    }
}

/// The consumers that keep fetching a partition without getting new records.
fn stalled_consumers(engine: &Engine) -> HashSet<ClientKey> {
    let stalls = engine.open.iter().filter(|episode| {
        let attempts = episode.failure.seen();
        [&FETCH_STALLED, &REFETCH_LOOP].contains(&episode.failure.symptom)
            && attempts.count >= REPEATED
            && attempts.duration() >= STALE
    });
    stalls.filter_map(|episode| episode.component.client()).collect()
}

/// The member of each client, for the groups that have been looked at.
type MembersByGroup<'a> = HashMap<Name, HashMap<ClientKey, &'a GroupMember>>;

/// `busiest` is the breakdown in which the consumer is behind most often.
fn failure(backlog: &Backlog, busiest: Option<&AssessedBreakdown>, current_lag: Option<i64>) -> Failure {
    let client = consumer(backlog.client);
    let who = backlog
        .group
        .map_or(client.clone(), |group| say!("Group {group}", group));
    let (place, remedy) = match busiest.and_then(|it| where_time_goes(&it.account.phases, it.key.server)) {
        _ if backlog.is_fetched => (
            Some(say!(
                ". {client} fetches the records in time, but its commits are further and further behind",
                client
            )),
            PROCESS_FASTER,
        ),
        Some(share) if share.phase == Phase::Client => (Some(share.text), PROCESS_FASTER),
        Some(share) => (Some(share.text), share.remedy.unwrap_or(SEE_BROKER)),
        None => (None, SEE_BREAKDOWN),
    };
    let text = say!(
        "{who} is falling behind on {target}: its lag has grown {growth} records{place}",
        who,
        target = backlog.target,
        growth = backlog.growth(current_lag),
        place
    );
    Failure::new(&BACKLOG_GROWING, backlog.seen.last)
        .shown_by(backlog.pace.best.response, backlog.describe(backlog.pace.best))
        .shown_by(backlog.pace.last.response, backlog.describe(backlog.pace.last))
        .saying(text, remedy)
        .since(backlog.seen.first)
        .of(Detail::Client(backlog.client))
        .lasting(Persistence::Final)
}

/// A consumer falls behind in a partition.
#[derive(Clone, Copy, Debug)]
struct Backlog {
    /// The consumer.
    client: ClientKey,
    /// The partition.
    target: TopicPartition,
    /// Whether it fetches in time, and only its commits fall behind. librdkafka fetches ahead of its application.
    is_fetched: bool,
    /// The group of the consumer.
    group: Option<Name>,
    /// The lowest and the last lag.
    pace: LagTrend,
    /// The responses or commits that show the lag.
    seen: Occurrences<PduRef>,
}

/// For each consumer, the largest of its growing backlogs.
fn growing(state: &State) -> BTreeMap<ClientKey, Backlog> {
    let mut all: Vec<Backlog> = state
        .partitions
        .consumed
        .iter()
        .filter_map(|(key, reading)| Backlog::of(key, reading, state))
        .collect();
    all.order_by(|backlog| backlog.pace.last.lag);
    all.into_iter().map(|backlog| (backlog.client, backlog)).collect()
}

impl Backlog {
    const fn component(&self) -> Component {
        match self.group {
            Some(group) => Component::GroupPartition(group, self.target),
            None => Component::Reader(ReaderId::Consumer(self.client), self.target),
        }
    }

    /// The text with which the response that shows `sample` is cited.
    fn describe(&self, sample: LagSample) -> Sentence {
        say!(
            "{target} has a backlog of {lag} from offset {offset} on",
            offset = sample.offset,
            target = self.target,
            lag = sample.lag
        )
    }

    /// The growth of the lag: `from 12 to 101`. If the table of offsets shows a higher `current_lag`, the text only has
    /// that number.
    fn growth(&self, current_lag: Option<i64>) -> Sentence {
        let last = self.pace.last.lag;
        match current_lag {
            Some(lag) if lag > last => say!("to {to}", to = measured(lag)),
            _ => say!(
                "from {from} to {to}",
                from = measured(self.pace.best.lag),
                to = measured(last)
            ),
        }
    }

    fn current_lag<'a>(&self, state: &'a State, known: &mut MembersByGroup<'a>) -> Option<i64> {
        let group = state.groups.all.get(&self.group?)?;
        let progress = group.partitions.all().get(&self.target)?;
        let members = known.entry(self.group?).or_insert_with(|| group.members.by_client());
        let is_commit_current = state.is_commit_current(group, progress, members);
        CurrentOffsets::new(self.target, progress, is_commit_current, state).lag()
    }

    fn find(client: ClientKey, target: TopicPartition, state: &State) -> Option<Backlog> {
        let key = (client, target);
        Backlog::of(key, state.partitions.consumed.get(&key)?, state)
    }

    fn of(
        (client, target): (ClientKey, TopicPartition),
        reading: &ConsumedPartition,
        state: &State,
    ) -> Option<Backlog> {
        let last = reading.last?.response;
        let group = state.group_of_consumer(client, target);
        let progress = group.and_then(|group| state.groups.all.get(&group)?.partitions.all().get(&target));
        let own = reading
            .backlog_trend
            .as_deref()
            .filter(|backlog| backlog.is_falling_behind());
        // Another member may have taken the partition over.
        let of_group = progress
            .and_then(GroupProgress::fetch_trend)
            .filter(|pace| pace.last.response.time == last.time && pace.is_falling_behind());
        if let Some(pace) = of_group.or(own.map(|backlog| backlog.trend)) {
            // A slow consumer rarely fetches, so the growth is found late. It began at the lowest lag, unless that is long ago.
            let lowest = Some(pace.best.response).filter(|lowest| last.time - lowest.time < WINDOW);
            return Some(Backlog {
                client,
                target,
                is_fetched: false,
                group,
                pace,
                seen: lowest.map_or(Occurrences::once(last), |lowest| Occurrences::new(lowest, last, 2)),
            });
        }
        let CommitTrend {
            trend: pace,
            commits: seen,
        } = **progress?.commit_trend.as_ref()?;
        let (by, _) = progress?.committed?.by?;
        if by != client || seen.count < REPEATED || !pace.is_falling_behind() {
            return None;
        }
        Some(Backlog {
            client,
            target,
            is_fetched: reading.last?.next_offset >= reading.last?.end_offset,
            group,
            pace,
            seen,
        })
    }
}

/// The latency breakdowns in which at least half of the time is spent in the consumer itself. For each consumer, only
/// the breakdown with the most such time is returned.
fn self_made<'a>(totals: &Measurements<'a>, state: &State) -> Vec<AssessedBreakdown<'a>> {
    let is_slow = |it: &AssessedBreakdown| {
        let is_steady = it.account.fetches.pauses >= REPEATED || it.account.phases[Phase::Client] >= MIN_SUSTAINED_TIME;
        it.account.phases.percent(&[Phase::Client]) >= 50
            && is_steady
            && !state.latency.patterns.get(&it.key.client).is_some_and(commits_each)
    };
    let mut all: Vec<AssessedBreakdown> = totals.unhindered(ConnectionRole::Consumer).filter(is_slow).collect();
    let mut known = HashSet::default();
    all.order_by(|it| std::cmp::Reverse(it.account.phases[Phase::Client]));
    all.retain(|it| known.insert(it.key.client));
    all
}

/// The hot partitions, which get most of the new records of their topic. Each comes with its share in percent, and the
/// number of captured partitions of the topic.
fn hot(state: &State) -> HashMap<TopicPartition, (i64, usize)> {
    let read = state
        .partitions
        .consumed
        .iter()
        .filter_map(|((_, target), it)| Some((target, it.last?.end_offset.saturating_sub(it.first_end_offset))));
    let mut added: HashMap<TopicPartition, i64> = HashMap::default();
    for (target, records) in read.chain(
        state
            .partitions
            .produced
            .iter()
            .map(|((_, target), it)| (target, it.last.offset.saturating_sub(it.first_offset))),
    ) {
        let known = added.entry(target).or_default();
        *known = records.max(*known);
    }
    let mut topics: HashMap<Name, (i64, usize)> = HashMap::default();
    for (target, records) in &added {
        let (sum, partitions) = topics.entry(target.topic).or_default();
        *sum = sum.saturating_add(*records);
        *partitions += 1;
    }
    let share = |(target, records): (TopicPartition, i64)| {
        let (sum, partitions) = topics[&target.topic];
        let percent = records.saturating_mul(100).checked_div(sum)?;
        let is_hot = percent >= 60.max(200 / partitions as i64 + 1);
        if is_hot {
            Some((target, (percent, partitions)))
        } else {
            None
        }
    };
    added.into_iter().filter_map(share).collect()
}

fn hot_partition(backlog: &Backlog, share: i64, partitions: usize) -> Finding {
    let target = backlog.target;
    let cause = say!(
        "{target} gets {share} % of the records in the {partitions} captured partitions of its topic",
        target,
        partitions,
        share = Argument::Measure(share)
    );
    let remedy =
        "Check the keys and the partitioner. More consumers will not help: only one in a group reads each partition";
    let reason = say!("This partition gets {share} % of the new records", share);
    HOT_PARTITION
        .says(cause, remedy)
        .about(target)
        .shown_by(Some(Citation::new(backlog.pace.last.response, reason)))
}

fn longest_pause(it: AssessedBreakdown) -> Option<Citation> {
    let (pause, response) = it.account.fetches.longest_pause?;
    let reason = say!(
        "The consumer paused for {pause} before this Fetch",
        pause = Argument::Time(pause)
    );
    Some(Citation::new(response, reason))
}

/// The remedy for a consumer whose application is slow.
const PROCESS_FASTER: &str =
    "Process records faster. More consumers only help if the load is spread over at least as many partitions";

/// A consumer whose lag does not grow may be catching up, so it need not be slower than its producers.
fn slow_consumer(it: AssessedBreakdown, is_lag_growing: bool) -> Finding {
    let who = consumer(it.key.client);
    let share = it.percent(&[Phase::Client]);
    if it.account.fetches.backoffs >= REPEATED.max(it.account.fetches.pauses / 5 * 4) {
        let cause = say!(
            "{who} pauses for a second between fetches although records are waiting, {share} % of the time",
            who,
            share
        );
        let remedy = "librdkafka does that when its queue is full: lower fetch.queue.backoff.ms. Otherwise profile the application";
        return CONSUMER_SLOW.says(cause, remedy);
    }
    let cause = if is_lag_growing {
        say!("{who} consumes records more slowly than they arrive", who)
    } else {
        say!(
            "{who} is behind, and spends {share} % of its time between fetches",
            who,
            share
        )
    };
    CONSUMER_SLOW.says(cause, PROCESS_FASTER)
}
