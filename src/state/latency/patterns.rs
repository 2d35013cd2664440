//! How a client goes about its work, at all brokers together. A producer that waits for each record takes turns between its brokers, and
//! commits have a connection of their own.

use crate::bytes::pdu::PduRef;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::state::occurrences::Occurrences;

/// Calls of one kind, and a time that belongs to them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TimeSum {
    /// Their number.
    pub(crate) count: u32,
    /// The sum of their times.
    pub(crate) time: TimeDelta,
}

impl TimeSum {
    /// Adds a call.
    pub(crate) fn add(&mut self, time: TimeDelta) {
        *self = TimeSum {
            count: self.count.saturating_add(1),
            time: self.time + time,
        };
    }

    /// The mean time.
    pub(crate) fn mean(&self) -> TimeDelta {
        self.time / self.count.into()
    }
}

/// What is counted of a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientPatterns {
    /// How it sends.
    pub(crate) produce: Option<Box<ProducePattern>>,
    /// How it commits.
    pub(crate) commits: Option<Box<CommitPattern>>,
    /// Its Metadata responses without an error, and the time that it has waited for them.
    pub(crate) metadata: Option<Box<(Occurrences<PduRef>, TimeDelta)>>,
}

/// The Produce requests of a client that were answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProducePattern {
    /// Their responses.
    pub(crate) responses: Occurrences<PduRef>,
    /// The number of their records.
    pub(crate) records: u64,
    /// The number of those that were sent before the response to the one before.
    pub(crate) pipelined: u32,
    /// Those that were sent right after that, each with the time from response to response.
    pub(crate) synchronous: TimeSum,
    /// Those whose first record was written right after that but was sent much later, each with the time between.
    pub(crate) lingering: TimeSum,
    /// What decides when it sends.
    pub(crate) cadence: SendCadence,
    /// The round trip of the last one.
    pub(crate) round_trip: Option<TimeDelta>,
    /// The number of transactions that were ended since the first one.
    pub(crate) transactions: u32,
    /// The time that all calls of the client have taken since then.
    pub(crate) busy: TimeDelta,
}

/// Tells a producer far away that waits for each response from one nearby that sends by a timer. In the middle of a connection, both only
/// acknowledge with their next request. But the first has steady pauses after responses, and the second steady times between requests.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SendCadence {
    /// The last request, the pause before it, and the time since the request before.
    last: Option<(Timestamp, TimeDelta, TimeDelta)>,
    /// By how much these two have changed from request to request, in all.
    changes: (TimeDelta, TimeDelta),
    /// Whether the pauses are mostly a delay that is not sure.
    pub(crate) is_needed: bool,
}

impl SendCadence {
    fn add(&mut self, began: Timestamp, pause: TimeDelta) {
        // A single hiccup must not decide.
        let change =
            |now: TimeDelta, before: TimeDelta| (now - before).max(before - now).min(TimeDelta::from_millis(5));
        let period = self.last.map_or(pause, |(before, ..)| began - before);
        if let Some((_, last_pause, last_period)) = self.last.replace((began, pause, period)) {
            self.changes = (
                self.changes.0 + change(pause, last_pause),
                self.changes.1 + change(period, last_period),
            );
        }
    }

    /// Whether requests that seem to follow responses at once may as well follow a timer.
    pub(crate) fn may_be_timer(&self) -> bool {
        self.is_needed && self.changes.0 * 10 >= self.changes.1 * 9
    }
}

/// A Produce request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceSample {
    /// Its first byte.
    pub(crate) began: Timestamp,
    /// The time from the capture point to the client and back.
    pub(crate) delay: TimeDelta,
    /// Whether that is sure.
    pub(crate) is_delay_sure: bool,
    /// The number of its records.
    pub(crate) records: u32,
    /// The age of its first record then, by the clock of the client.
    pub(crate) age: Option<TimeDelta>,
    /// The round trip.
    pub(crate) round_trip: Option<TimeDelta>,
}

/// Whether the first record of a request was written when a pause began. Clocks differ, so an age only counts if it fits so well.
pub(crate) fn has_lingered(age: Option<TimeDelta>, pause: TimeDelta) -> bool {
    let tolerance = TimeDelta::from_millis(2).max(pause / 10);
    pause > tolerance && age.is_some_and(|age| (pause - tolerance..=pause + tolerance).contains(&age))
}

impl ClientPatterns {
    /// Counts a Produce request with its response.
    pub(crate) fn record_produce(
        &mut self,
        ProduceSample {
            began,
            delay,
            is_delay_sure,
            records,
            age,
            round_trip,
        }: ProduceSample,
        seen: PduRef,
    ) {
        /// Clients linger for 5 ms by default.
        const AT_ONCE: TimeDelta = TimeDelta::from_millis(10);
        const LINGERS: TimeDelta = TimeDelta::from_millis(50);
        let Some(sends) = self.produce.as_deref_mut() else {
            let in_turn = TimeSum::default();
            let lingering = TimeSum::default();
            let seen = Occurrences::once(seen);
            let first = ProducePattern {
                responses: seen,
                records: records.into(),
                pipelined: 0,
                synchronous: in_turn,
                lingering,
                cadence: SendCadence::default(),
                round_trip,
                transactions: 0,
                busy: TimeDelta::ZERO,
            };
            return self.produce = Some(Box::new(first));
        };
        let pause = began - delay - sends.responses.last.time;
        let call = seen.time - began + delay;
        sends.cadence.add(began, began - sends.responses.last.time);
        sends.cadence.is_needed = !is_delay_sure && delay * 4 >= call;
        if pause + call / 10 < TimeDelta::ZERO {
            sends.pipelined = sends.pipelined.saturating_add(1);
        } else if pause * 2 <= call && pause <= AT_ONCE.max(call / 8) {
            sends.synchronous.add(pause + call);
        } else if pause >= LINGERS && has_lingered(age, pause) {
            sends.lingering.add(pause);
        }
        sends.responses = Occurrences::after(Some(sends.responses), seen);
        sends.round_trip = round_trip;
        sends.records = sends.records.saturating_add(records.into());
    }

    /// Counts a commit that has kept its connection busy for this time.
    pub(crate) fn record_commit(&mut self, step: CommitProgress, busy: TimeDelta, seen: PduRef) {
        let before = self.commits.as_deref().copied();
        let (single, while_waiting, time) = before.map_or((0, 0, TimeDelta::ZERO), |it| {
            (it.single_record, it.with_backlog, it.busy + busy)
        });
        let now = CommitPattern {
            responses: Occurrences::after(before.map(|it| it.responses), seen),
            single_record: single.saturating_add((step.records == 1).into()),
            with_backlog: while_waiting.saturating_add(step.has_records.into()),
            busy: time,
        };
        **self.commits.get_or_insert_with(|| Box::new(now)) = now;
    }

    /// Counts a Metadata request that has kept its connection busy for this time.
    pub(crate) fn record_metadata(&mut self, busy: TimeDelta, seen: PduRef) {
        let before = self.metadata.as_deref().copied();
        let now = (
            Occurrences::after(before.map(|(seen, _)| seen), seen),
            before.map_or(TimeDelta::ZERO, |(_, time)| time + busy),
        );
        **self.metadata.get_or_insert_with(|| Box::new(now)) = now;
    }
}

/// How far a commit brings a group.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CommitProgress {
    /// The number of records since the commit before, in all partitions.
    pub(crate) records: i64,
    /// Whether more records wait.
    pub(crate) has_records: bool,
}

/// The commits of a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommitPattern {
    /// Their responses.
    pub(crate) responses: Occurrences<PduRef>,
    /// The number of those for one record.
    pub(crate) single_record: u32,
    /// The number of those while more records waited.
    pub(crate) with_backlog: u32,
    /// The time that they have taken since the first one.
    pub(crate) busy: TimeDelta,
}
