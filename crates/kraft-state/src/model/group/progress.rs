//! The progress of a group in one partition: its fetches, its commits, and the records that wait for a commit.

use kraft_protocol::util::{ConnectionId, Endpoint, PduId, PduRef, TimeDelta, Timestamp};

use crate::facts::{ClientKey, PartitionKey};
use crate::model::ledger::groups::GroupLedger;
use crate::model::occurrences::{ClientOccurrences, Occurrences, RepeatedOffset, UsualDelay};
use crate::model::partition::lag_trend::{LagSample, LagTrend};
use crate::model::partition::log_end::LogEnd;
use crate::thresholds::{MAX_NORMAL_WAIT, MIN_OUTAGE_TIME, MISSED_COMMITS, STALE, WINDOW};

/// The last offset that a group has committed in a partition.
#[derive(Clone, Copy, Debug)]
pub struct CommittedOffset {
    /// The committed offset, which is that of the next record to consume.
    pub offset: i64,
    /// The committing client and its coordinator; `None` if the commit was not captured or is transactional.
    pub by: Option<(ClientKey, Endpoint)>,
    /// The last OffsetCommit or OffsetFetch response with this offset.
    pub response: PduRef,
}

impl CommittedOffset {
    /// Whether both commits are known to have gone to one coordinator. Groups in two clusters may share a name.
    fn has_same_coordinator(&self, other: &CommittedOffset) -> bool {
        match (self.by, other.by) {
            (Some((_, coordinator)), Some((_, other_coordinator))) => coordinator == other_coordinator,
            _ => false,
        }
    }
}

/// A period in which the committed offset has not changed, although the log was longer.
#[derive(Clone, Copy, Debug)]
pub struct Standstill {
    /// The first response from which on records are known to have waited.
    pub since: PduRef,
    /// An earlier response with the same committed offset.
    pub offset_seen_in: PduRef,
    /// The end of the log as it was known at `since`.
    pub first_end: i64,
    /// Whether the group has committed the same offset again in this period.
    pub is_committed_again: bool,
}

/// The development of consumer lag, measured at the commits.
#[derive(Clone, Copy, Debug)]
pub struct CommitTrend {
    /// The lag behind the committed offset.
    pub trend: LagTrend,
    /// The commits since the lag was at its lowest.
    pub commits: Occurrences<PduRef>,
}

/// A run of commits that have moved an offset backward.
#[derive(Clone, Copy, Debug)]
pub struct BackwardCommits {
    /// The number of these commits, with the first and the last one.
    pub commits: Occurrences<PduRef>,
    /// The higher offset before the latest of them.
    pub from: CommittedOffset,
    /// The offset in the latest of them.
    pub to: i64,
}

/// Consumers that have started at the same offset and received records, without committing beyond it.
#[derive(Clone, Copy, Debug)]
pub struct Restarts {
    /// The offset, and the first Fetch response of each start.
    pub starts: RepeatedOffset,
    /// The consumer that started last.
    pub client: ClientKey,
}

/// The last Fetch response with a partition to a member of a group. A later group may use the same client id, so the
/// state of the client does not tell this.
#[derive(Clone, Copy, Debug)]
pub struct GroupFetch {
    /// The consumer.
    pub client: ClientKey,
    /// The connection of the response.
    pub(crate) connection: ConnectionId,
    /// The key of the partition on that connection.
    pub(crate) key: PartitionKey,
    /// The high watermark, which includes the records of open transactions.
    pub(crate) high_watermark: i64,
}

/// The start of a group at the end of a partition (`auto.offset.reset=latest`).
#[derive(Clone, Copy, Debug)]
pub struct StartAtEnd {
    /// The first Fetch response.
    pub response: PduRef,
    /// The number of offsets before the start.
    pub skipped: u64,
}

/// The number of records from a `committed` offset to `log_end`. Returns `None` without a commit, unless the partition
/// has never had records.
pub(crate) fn consumer_lag(log_end: i64, committed: Option<i64>) -> Option<i64> {
    match committed {
        Some(offset) => Some(log_end.saturating_sub(offset).max(0)),
        None if log_end == 0 => Some(0),
        None => None,
    }
}

/// The progress of a group in one partition.
#[derive(Clone, Debug, Default)]
pub struct GroupProgress {
    /// The records that the group has got and skipped; `None` until it fetches the partition, and unless there is a report.
    pub ledger: Option<Box<GroupLedger>>,
    /// The lag behind the fetch position. It is boxed, because a partition that is only monitored has none.
    fetch_trend: Option<Box<LagTrend>>,
    /// The response that has given `fetch_trend` its last sample.
    pub last_fetch: Option<GroupFetch>,
    /// The time of the first commit, or of the last one that advanced the offset.
    pub advanced_at: Option<Timestamp>,
    /// The last committed offset.
    pub committed: Option<CommittedOffset>,
    /// Set if the same committed offset was seen again while ListOffsets or Produce responses showed records beyond it.
    pub standstill: Option<Box<Standstill>>,
    /// The commits of that same offset while records were waiting.
    pub stalled_commits: Option<Box<Occurrences<PduRef>>>,
    /// The Fetch responses since a consumer received records beyond the committed offset.
    pub uncommitted_backlog: Option<Box<ClientOccurrences>>,
    /// The number of commits that advanced the offset.
    pub advance_count: u32,
    /// The time that fetched records wait for such a commit.
    pub(crate) usual_commit_delay: UsualDelay,
    /// The shortest time between two such commits. A commit timer cannot have a longer interval.
    shortest_commit_interval: Option<TimeDelta>,
    /// The lag behind the committed offset.
    pub commit_trend: Option<Box<CommitTrend>>,
    /// The latest run of commits that moved the offset backward, without long pauses.
    pub backward_commits: Option<Box<BackwardCommits>>,
    /// The consumers that have started at an offset beyond which nothing was committed yet.
    pub restarts: Option<Box<Restarts>>,
    /// Set if the group had no committed offset, and has started after existing records.
    pub start_at_end: Option<Box<StartAtEnd>>,
    /// Whether the committed offset was that of the last delivered record, instead of the next one.
    pub(crate) is_commit_short: bool,
    /// The number of offsets that were committed like that.
    pub(super) short_commits: u8,
}

impl GroupProgress {
    /// How long records may wait for a commit before that is unusual for this group.
    pub fn commit_patience(&self) -> TimeDelta {
        MAX_NORMAL_WAIT.max(self.usual_commit_delay.longest * MISSED_COMMITS.into())
    }

    /// The response since which the group has had records beyond its committed offset, if it has any.
    pub fn uncommitted_since(&self) -> Option<PduRef> {
        let position = self.fetch_trend()?.last.offset;
        if self.committed.is_some_and(|committed| committed.offset >= position) {
            return None;
        }
        let start = self.restarts.as_ref().map(|restarts| restarts.starts.occurrences.last);
        self.uncommitted_backlog
            .as_ref()
            .map(|backlog| backlog.occurrences.first)
            .or(start)
    }

    /// Whether a commit timer could explain this wait. If records are rare, their earlier waits were short by chance.
    pub fn may_await_timer(&self, waited: TimeDelta) -> bool {
        self.shortest_commit_interval
            .is_some_and(|interval| waited < WINDOW.min(interval + STALE))
    }

    /// Whether records have waited for a commit so long that the checks have to look at the partition.
    pub(crate) fn has_long_wait(&self, now: Timestamp) -> bool {
        let starts = [
            self.standstill.as_ref().map(|standstill| standstill.since),
            self.stalled_commits.as_ref().map(|commits| commits.first),
            self.uncommitted_backlog
                .as_ref()
                .map(|backlog| backlog.occurrences.first),
            self.restarts.as_ref().map(|restarts| restarts.starts.occurrences.first),
        ];
        starts
            .into_iter()
            .flatten()
            .any(|start| now - start.time >= MIN_OUTAGE_TIME)
    }

    /// Whether a new committed `offset` ends a long time without progress.
    pub(crate) fn is_resumed_by(&self, offset: i64, now: Timestamp) -> bool {
        self.committed.is_none_or(|committed| committed.offset < offset)
            && self.advanced_at.is_none_or(|at| now - at >= MIN_OUTAGE_TIME)
    }

    /// Compares the `offset` that was just committed with that of the last record that the consumer has received.
    pub(crate) fn compare_commit(&mut self, offset: i64, last_record: i64) {
        if offset == last_record && !self.is_commit_short {
            self.is_commit_short = true;
            self.short_commits = self.short_commits.saturating_add(1);
        }
    }

    /// Forgets the position and the log end, because the consumer was sent to another broker.
    pub(crate) fn forget_fetches(&mut self) {
        self.fetch_trend = None;
        self.last_fetch = None;
        self.commit_trend = None;
    }

    /// Forgets the committed offset and all that waits for a commit, because the capture lacks the latest commits.
    pub(super) fn forget_commits(&mut self) {
        self.committed = None;
        self.standstill = None;
        self.stalled_commits = None;
        self.uncommitted_backlog = None;
        self.commit_trend = None;
        self.restarts = None;
    }

    /// Merges the progress that was stored under the topic id with the progress under the topic name. Fetches, commits
    /// and monitoring tools may each use either the id or the name.
    pub(super) fn merge(&mut self, mut other: GroupProgress) {
        let offset_seen_in = |progress: &GroupProgress| progress.committed.map(|committed| committed.response.pdu);
        let fetched_at = |progress: &GroupProgress| progress.fetch_trend().map(|trend| trend.last.response.time);
        // Keep the entry with the group's own commits, which tell more than OffsetFetch responses. If both entries only
        // have offsets from OffsetFetch, keep the earlier entry and apply the later offset to it.
        let is_other_later = offset_seen_in(&other) > offset_seen_in(self);
        let takes_other = match (self.advance_count, other.advance_count) {
            (0, 0) if self.committed.is_some() && other.committed.is_some() => !is_other_later,
            (0, 1..) => true,
            (1.., 0) => false,
            _ => is_other_later,
        };
        if takes_other {
            std::mem::swap(self, &mut other);
        }
        if let Some(later) = other.committed
            && Some(later.response.pdu) > offset_seen_in(self)
        {
            self.record_fetched_offset(later.offset, LogEnd::default(), later.response);
        }
        if fetched_at(&other) > fetched_at(self) {
            self.fetch_trend = other.fetch_trend;
            self.last_fetch = other.last_fetch;
            std::mem::swap(&mut self.ledger, &mut other.ledger);
        }
        if let Some(earlier) = other.ledger {
            self.ledger.get_or_insert_default().merge(*earlier);
        }
    }

    /// Records how far the group has fetched.
    pub(crate) fn record_fetch_position(&mut self, sample: LagSample) {
        let trend = LagTrend::after(self.fetch_trend(), sample);
        match &mut self.fetch_trend {
            Some(stored) => **stored = trend,
            None => self.fetch_trend = Some(Box::new(trend)),
        }
    }

    /// The lag behind the fetch position. `None` if no Fetch response was captured.
    pub fn fetch_trend(&self) -> Option<LagTrend> {
        self.fetch_trend.as_deref().copied()
    }

    /// Records a successful commit. `has_backlog` is true if there are records from the committed offset on.
    ///
    /// Returns whether the commit is the first one or advances the offset.
    pub(crate) fn record_commit(&mut self, commit: CommittedOffset, has_backlog: bool, log_end: LogEnd) -> bool {
        let response = commit.response;
        let previous = self.replace_committed(commit, log_end);
        if let Some(standstill) = &mut self.standstill {
            standstill.is_committed_again = true;
        }
        if has_backlog && commit.by.is_some() {
            let earlier = self.stalled_commits.as_deref().copied();
            self.stalled_commits = Some(Box::new(Occurrences::after(earlier, response)));
        } else {
            self.stalled_commits = None;
        }

        let is_higher =
            |previous: &CommittedOffset| previous.has_same_coordinator(&commit) && previous.offset > commit.offset;
        if let Some(higher) = previous.filter(is_higher) {
            self.record_backward_commit(higher, commit.offset, response);
        }

        let has_advanced = previous.is_none_or(|previous| previous.offset < commit.offset);
        if has_advanced {
            self.record_advance(has_backlog, response);
            self.update_commit_trend(commit.offset, response);
        }
        has_advanced
    }

    /// Records the offset in an OffsetFetch response. Returns whether a commit outside the capture has advanced it.
    pub(crate) fn record_fetched_offset(&mut self, offset: i64, log_end: LogEnd, response: PduRef) -> bool {
        let mut by = None;
        if let Some(known) = self.committed {
            // Ignore a lower offset shortly after a higher one. An OffsetCommit response may overtake the OffsetFetch
            // response, which also lacks the offsets of an open transaction.
            if offset < known.offset && response.time - known.response.time < STALE {
                return false;
            }
            if offset == known.offset {
                by = known.by;
            }
        }
        let previous = self.replace_committed(CommittedOffset { offset, by, response }, log_end);
        let has_advanced = previous.is_some_and(|previous| previous.offset < offset);
        if has_advanced {
            self.advanced_at = Some(response.time);
            self.uncommitted_backlog = None;
        }
        has_advanced
    }

    /// Sets the committed offset, and returns the previous one.
    fn replace_committed(&mut self, committed: CommittedOffset, log_end: LogEnd) -> Option<CommittedOffset> {
        let previous = self.committed.replace(committed);
        self.restarts
            .take_if(|restarts| restarts.starts.offset < committed.offset);

        let Some(same) = previous.filter(|previous| previous.offset == committed.offset) else {
            self.is_commit_short = false;
            self.stalled_commits = None;
            self.standstill = None;
            return previous;
        };
        if let (None, Some(end)) = (&self.standstill, log_end.first_beyond(committed.offset)) {
            self.standstill = Some(Box::new(Standstill {
                since: std::cmp::max_by_key(same.response, end.response, |response| response.pdu),
                offset_seen_in: same.response,
                first_end: end.offset,
                is_committed_again: false,
            }));
        }
        previous
    }

    /// Whether the capture shows the group at work in the partition. A committed offset alone does not show that,
    /// because it may be from long ago.
    pub const fn is_consumed(&self) -> bool {
        self.last_fetch.is_some() || self.advanced_at.is_some() || self.stalled_commits.is_some()
    }

    fn record_backward_commit(&mut self, from: CommittedOffset, to: i64, response: PduRef) {
        const MAX_GAP: TimeDelta = TimeDelta::from_secs(60);
        let earlier = self.backward_commits.as_deref().map(|run| run.commits);
        let recent = earlier.filter(|commits| response.time - commits.last.time <= MAX_GAP);
        let commits = Occurrences::after(recent, response);
        self.backward_commits = Some(Box::new(BackwardCommits { commits, from, to }));
    }

    /// Counts a commit that advances the offset, and restarts the wait of the records that are still uncommitted.
    fn record_advance(&mut self, has_backlog: bool, response: PduRef) {
        /// After this many commits, the usual commit delay is known. A far longer delay is then a stall. It is not
        /// recorded as usual, because that would hide the next stall.
        const KNOWN_PACE: u32 = 10;

        self.advance_count = self.advance_count.saturating_add(1);
        if let Some(previous) = self.advanced_at.replace(response.time) {
            let interval = response.time - previous;
            self.shortest_commit_interval = Some(interval.min(self.shortest_commit_interval.unwrap_or(interval)));
        }

        let Some(mut backlog) = self.uncommitted_backlog.take() else {
            return;
        };
        let delay = response.time - backlog.occurrences.first.time;
        if self.advance_count <= KNOWN_PACE || delay < self.commit_patience() || self.may_await_timer(delay) {
            self.usual_commit_delay.record(delay, response.time);
        }
        if has_backlog {
            backlog.occurrences = Occurrences::once(response);
            self.uncommitted_backlog = Some(backlog);
        }
    }

    fn update_commit_trend(&mut self, offset: i64, response: PduRef) {
        let Some(lag) = self.lag() else { return };
        let previous = self.commit_trend.as_deref();
        let sample = LagSample { response, offset, lag };
        let trend = LagTrend::after(previous.map(|previous| previous.trend), sample);

        let commits_since_best = match previous {
            Some(previous) if trend.best.response.time < response.time => Some(previous.commits),
            _ => None,
        };
        let commits = Occurrences::after(commits_since_best, response);
        self.commit_trend = Some(Box::new(CommitTrend { trend, commits }));
    }

    /// Forgets the records that have waited for a commit since before their group
    /// [reconnected](crate::ConsumerGroup::reconnected_at).
    pub(crate) fn forget_backlog_before(&mut self, reconnected_at: Option<PduId>) {
        self.uncommitted_backlog
            .take_if(|backlog| Some(backlog.occurrences.first.pdu) < reconnected_at);
    }

    /// Records a Fetch response that contains the partition. `data_end` is the offset after its records, if it has any.
    pub(crate) fn record_fetch_response(&mut self, data_end: Option<i64>, fetch: GroupFetch, response: PduRef) {
        let client = fetch.client;
        self.last_fetch = Some(fetch);
        if let Some(backlog) = &mut self.uncommitted_backlog {
            backlog.occurrences.record(response);
            backlog.client = client;
        } else if self
            .committed
            .is_some_and(|committed| data_end > Some(committed.offset))
        {
            self.uncommitted_backlog = Some(Box::new(ClientOccurrences::after(None, client, response)));
        }
    }

    /// The offset up to which the group may read, according to its last Fetch response. `None` if none was captured.
    fn log_end(&self) -> Option<i64> {
        Some(self.fetch_trend()?.last.end_offset())
    }

    /// The consumer lag in records as of the last Fetch response: from the committed offset to the end of the partition.
    ///
    /// Returns `None` if no Fetch response was captured, or no commit although the partition has had records. A consumer
    /// may fetch far ahead of its application, so its position does not show the lag.
    pub(crate) fn lag(&self) -> Option<i64> {
        consumer_lag(self.log_end()?, self.committed.map(|committed| committed.offset))
    }
}
