//! A client does something once for each record, although once for many would do.

use kraft_protocol::util::{PduRef, TimeDelta};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::{
    LONG_LINGER, METADATA_STORM_INTERVAL, MIN_SUSTAINED_TIME, OFTEN, SHORTEST_BREAKDOWN, SLOW_RECORD,
};
use kraft_state::{ClientPatterns, CommitPattern, Occurrences, ProducePattern, TimedResponses};

use super::breakdowns::{Assessment, Bottleneck, Measurements, ROUND_TRIPS, rate};
use crate::checks::words::{consumer, the_client};
use crate::{Argument, Failure, Finding, rules, say};

rules! {
    /// Fires when a producer sends many Produce requests with about one record each, most of them right after the
    /// previous response and almost none pipelined. This is intended if the application needs each record acknowledged
    /// before it sends the next.
    note SYNCHRONOUS_SEND = "synchronous_send", "Producer sends synchronously, one record at a time";
    /// Fires when a producer ends many transactions, has produced no more than about one record per transaction, and
    /// spends a substantial share of its time waiting for responses. This is intended if each record has to be
    /// committed on its own.
    note TRANSACTION_PER_RECORD = "transaction_per_record", "Producer uses one transaction per record";
    /// Fires when record timestamps show that, in about half or more of a producer's requests, the first record was
    /// created right after the previous response but sent after a steady delay. A short delay that yields batches
    /// does not count. A high `linger.ms` may be intended.
    note LINGER_DELAY = "linger_delay", "Producer holds records back before it sends them";
    /// Fires when a consumer commits many times, most commits advance its offsets by exactly one record, and it has a
    /// commit in flight most of the time. This may be intended, to limit reprocessing after a crash.
    note COMMIT_PER_RECORD = "commit_per_record", "Consumer commits after each record";
    /// Fires when a client gets many successful Metadata responses, averaging several per second across all brokers
    /// from the first to the last. The requests may also come from many processes that share a host and a client id.
    note METADATA_STORM = "metadata_storm", "Client requests metadata many times per second";
}

/// The share of its time, in percent, from which a client does little else than wait.
const SATURATED: i64 = 70;

const LINGER: Bottleneck = Bottleneck {
    activity: "holding records back",
    remedy: "Check `linger.ms`",
    may_be_intended: true,
};

/// Adds the clients that show such a pattern. It only holds them up if they have more to do.
pub(super) fn assess(measured: &Measurements, found: &mut Vec<Assessment>) {
    for &(client, patterns) in &measured.patterns {
        if let Some(sends) = patterns.produce.as_deref() {
            assess_sends(client, sends, found);
        }
        if let (Some(commits), true) = (patterns.commits.as_deref(), commits_each(patterns)) {
            let seen = commits.responses;
            let has_backlog = commits.with_backlog >= seen.count / 4 * 3;
            let held_up = if has_backlog {
                waiting(client, &ROUND_TRIPS, commits.busy, seen, SATURATED / 2)
            } else {
                None
            };
            found.extend(Assessment::new(
                client,
                seen,
                Some(each_commit(client, commits)),
                held_up,
            ));
        }
        if let Some(storm) = metadata_storm(patterns) {
            let seen = storm.responses;
            let is_producer = patterns.produce.is_some();
            let held_up = if is_producer {
                waiting(client, &ROUND_TRIPS, storm.total, seen, SATURATED / 2)
            } else {
                None
            };
            found.extend(Assessment::new(client, seen, Some(lookups(client, storm)), held_up));
        }
    }
}

fn assess_sends(client: ClientKey, sends: &ProducePattern, found: &mut Vec<Assessment>) {
    let seen = sends.responses;
    if seen.duration() < SHORTEST_BREAKDOWN {
        return;
    }
    let mut held_up = None;
    let mut cause = None;
    if is_synchronous(sends) {
        cause = Some(each_record(client, sends));
        if sends.synchronous.mean() >= SLOW_RECORD && !sends.cadence.is_needed {
            held_up = waiting(client, &ROUND_TRIPS, sends.synchronous.time, seen, SATURATED);
        }
    } else if has_transaction_per_record(sends) {
        cause = Some(each_transaction(client, sends));
        held_up = waiting(client, &ROUND_TRIPS, sends.busy, seen, SATURATED);
    }

    let is_lingering =
        lingering(sends) == Some(Lingering::SingleRecords) && sends.lingering.count >= seen.count / 4 * 3;
    let held_back = if held_up.is_none() && is_lingering {
        waiting(client, &LINGER, sends.lingering.time, seen, 0)
    } else {
        None
    };
    found.extend(Assessment::new(client, seen, cause, held_up));
    found.extend(Assessment::new(client, seen, lingers(client, sends), held_back));
}

/// The failure of a client that has waited for `waited` in all, if that is at least `min_percent` of the duration of
/// `seen`, and this duration is at least `MIN_SUSTAINED_TIME`.
fn waiting(
    client: ClientKey,
    by: &Bottleneck,
    waited: TimeDelta,
    seen: Occurrences<PduRef>,
    min_percent: i64,
) -> Option<Failure> {
    let percent = waited.percent_of(seen.duration());
    (seen.duration() >= MIN_SUSTAINED_TIME && percent >= min_percent).then(|| by.failure(client, None, percent, seen))
}

/// Whether the producer has sent about one record per request or transaction. `calls` is the number of these.
fn are_single(calls: u32, sends: &ProducePattern) -> bool {
    sends.records <= u64::from(calls) + u64::from(calls / 10) + 1
}

/// Whether a producer sends single records, each only when the one before is acknowledged.
fn is_synchronous(sends: &ProducePattern) -> bool {
    let calls = sends.responses.count;
    sends.synchronous.count >= OFTEN.max(calls / 5 * 4)
        && sends.pipelined <= calls / 50
        && are_single(calls, sends)
        && sends.transactions < calls / 2
        && !sends.cadence.may_be_timer()
}

/// Whether a producer is busy with a transaction for each record.
fn has_transaction_per_record(sends: &ProducePattern) -> bool {
    sends.transactions >= OFTEN && are_single(sends.transactions, sends) && sends.busy * 3 >= sends.responses.duration()
}

/// The ways in which a producer can hold most of its records back before it sends them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lingering {
    /// Each record waits for the same time, although no other one comes.
    SingleRecords,
    /// Batches fill for the same time.
    Batches,
}

/// How a producer holds records back, or `None` if it mostly does not.
fn lingering(sends: &ProducePattern) -> Option<Lingering> {
    if sends.lingering.count < 4.max(sends.responses.count / 2) {
        return None;
    }
    let is_steady = sends.shortest_linger? * 3 >= sends.lingering.mean() * 2;
    match (is_steady, are_single(sends.responses.count, sends)) {
        // The age of a record is not always a linger. Kafka Streams gives it the timestamp of its input.
        (false, _) => None,
        (true, true) => Some(Lingering::SingleRecords),
        (true, false) => Some(Lingering::Batches),
    }
}

/// The Metadata requests of a client, if it sends several per second.
fn metadata_storm(patterns: &ClientPatterns) -> Option<TimedResponses> {
    let lookups = *patterns.metadata.as_deref()?;
    let seen = lookups.responses;
    let is_frequent = seen.duration() <= METADATA_STORM_INTERVAL * seen.count.into();
    if seen.count >= OFTEN && seen.duration() >= SHORTEST_BREAKDOWN && is_frequent {
        Some(lookups)
    } else {
        None
    }
}

fn each_record(client: ClientKey, it: &ProducePattern) -> Finding {
    let each = it.synchronous.mean();
    let records = rate(1, each);
    let why = match it.round_trip.filter(|time| *time * 2 >= each) {
        Some(time) => say!("at a round trip of {round_trip}", round_trip = Argument::Time(time)),
        None => say!("because each takes {each}", each = Argument::Time(each)),
    };
    let cause = say!(
        "{who} sends synchronously, one record at a time: {records} per second {why}",
        who = the_client(client),
        records,
        why
    );
    let remedy = "Unless each record has to be acknowledged before the next, send asynchronously or in batches. \
        Still check each result, and flush before the program exits";
    let is_sure = !it.cadence.is_needed;
    let cause = if is_sure {
        cause
    } else {
        say!(
                "{cause}. It may instead be near the broker and send on a timer: capture the start of its connection to tell which",
                cause
            )
            .likely()
    };
    SYNCHRONOUS_SEND.says(cause, remedy)
}

fn each_transaction(client: ClientKey, it: &ProducePattern) -> Finding {
    let records = rate(it.transactions.into(), it.responses.duration());
    let cause = say!(
        "{who} uses one transaction per record, and ends {records} per second",
        who = the_client(client),
        records
    );
    TRANSACTION_PER_RECORD.says(cause, "Produce many records in one transaction")
}

fn lingers(client: ClientKey, it: &ProducePattern) -> Option<Finding> {
    let who = the_client(client);
    let time = Argument::Time(it.lingering.mean());
    let (cause, remedy) = match lingering(it)? {
        Lingering::SingleRecords => (
            say!(
                "{who} waits after each send, so each record lingers for {time} although no other one arrives",
                who,
                time
            ),
            "Do not wait after each send, or lower `linger.ms`",
        ),
        Lingering::Batches if it.lingering.mean() >= LONG_LINGER => (
            say!("{who} lets records linger for {time} before it sends them", who, time),
            "To reduce latency, lower `linger.ms`",
        ),
        Lingering::Batches => return None,
    };
    Some(LINGER_DELAY.says(cause, remedy))
}

/// Whether a consumer spends most of its time on a commit for each record.
pub(crate) fn commits_each(habits: &ClientPatterns) -> bool {
    habits.commits.as_ref().is_some_and(|it| {
        it.single_record >= OFTEN.max(it.responses.count / 2)
            && it.responses.duration() >= SHORTEST_BREAKDOWN
            && it.busy * 2 >= it.responses.duration()
    })
}

fn each_commit(client: ClientKey, it: &CommitPattern) -> Finding {
    let records = rate(it.responses.count.into(), it.responses.duration());
    let each = Argument::Time(it.busy / i64::from(it.responses.count - 1));
    let cause = say!(
        "{who} commits after each record: {records} per second, at {each} per commit",
        who = consumer(client),
        records,
        each
    );
    let remedy = "Commit once per poll, or every few seconds. After a crash, more records are then consumed again";
    COMMIT_PER_RECORD.says(cause, remedy)
}

fn lookups(client: ClientKey, storm: TimedResponses) -> Finding {
    let seen = storm.responses;
    let requests = rate(seen.count.into(), seen.duration());
    let each = Argument::Time(storm.total / seen.count.into());
    let cause = say!(
        "{who} requests metadata {requests} times per second, at {each} per request",
        who = the_client(client),
        requests,
        each
    );
    let remedy = "Find the code that requests the metadata. A long-lived client caches it";
    METADATA_STORM.says(cause, remedy)
}
