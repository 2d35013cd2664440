//! Rules for what a client does once for each record, although once for many would do.

use super::breakdowns::{SHORTEST, STEADY, cause, rate};
use crate::bytes::pdu::PduRef;
use crate::bytes::time::TimeDelta;
use crate::facts::client::ClientKey;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::rules::words::{consumer, the_client};
use crate::state::State;
use crate::state::latency::breakdown::TimedResponses;
use crate::state::latency::patterns::{ClientPatterns, ProducePattern};
use crate::state::occurrences::Occurrences;

/// Finds producers that send a record only when the one before is written.
pub(crate) static EACH_RECORD: EndCheck = EndCheck {
    rule: cause("synchronous_send", "Producer sends synchronously, one record at a time"),
    look: each_record,
};
/// Finds producers with a transaction for each record.
pub(crate) static EACH_TRANSACTION: EndCheck = EndCheck {
    rule: cause("transaction_per_record", "Producer uses one transaction per record"),
    look: each_transaction,
};
/// Finds producers that hold records back for long.
pub(crate) static LINGERS: EndCheck = EndCheck {
    rule: cause("linger_delay", "Producer holds records back before it sends them"),
    look: lingers,
};
/// Finds consumers that commit each record.
pub(crate) static EACH_COMMIT: EndCheck = EndCheck {
    rule: cause("commit_per_record", "Consumer commits after each record"),
    look: each_commit,
};
/// Finds clients that ask for metadata all the time.
pub(crate) static LOOKUPS: EndCheck = EndCheck {
    rule: cause("metadata_storm", "Client requests metadata many times per second"),
    look: lookups,
};

/// What is done so often is a habit.
const OFTEN: u32 = 20;
/// A record that takes less is hardly held up.
const NOTICEABLE: TimeDelta = TimeDelta::from_millis(10);

fn senders(state: &State) -> impl Iterator<Item = (ClientKey, &ProducePattern)> {
    let all = state
        .latency
        .patterns
        .iter()
        .filter_map(|(client, habits)| Some((client, habits.produce.as_deref()?)));
    all.filter(|(_, sends)| sends.responses.duration() >= SHORTEST)
}

/// Whether hardly any of so many calls has more than one record.
fn are_single(calls: u32, sends: &ProducePattern) -> bool {
    sends.records <= u64::from(calls) + u64::from(calls / 10) + 1
}

/// Whether calls take most of the time, for a while.
fn fill(time: TimeDelta, seen: &Occurrences<PduRef>) -> bool {
    seen.duration() >= STEADY && time.percent_of(seen.duration()) >= 70
}

fn each_record(state: &State, _: &Journal) -> Vec<Conclusion> {
    let is_found = |(_, it): &(ClientKey, &ProducePattern)| {
        let calls = it.responses.count;
        it.synchronous.count >= OFTEN.max(calls / 5 * 4)
            && it.pipelined <= calls / 50
            && are_single(calls, it)
            && it.transactions < calls / 2
            && !it.cadence.may_be_timer()
    };
    let conclude = |(client, it): (ClientKey, &ProducePattern)| {
        let each = it.synchronous.mean();
        let records = rate(1, it.synchronous.mean());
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
        let remedy = "Do not flush or wait after each send: send asynchronously, or in batches";
        let is_sure = !it.cadence.is_needed;
        let cause = if is_sure {
            cause
        } else {
            say!(
                "{cause}. Or it is close to the broker and sends on a timer: capture the start of its connection to tell which",
                cause
            )
            .likely()
        };
        Conclusion::of(Who::Client(client), it.responses, cause, remedy)
            .problem_if(is_sure && each >= NOTICEABLE && fill(it.synchronous.time, &it.responses))
    };
    senders(state).filter(is_found).map(conclude).collect()
}

fn each_transaction(state: &State, _: &Journal) -> Vec<Conclusion> {
    let is_found = |(_, it): &(ClientKey, &ProducePattern)| {
        it.transactions >= OFTEN && are_single(it.transactions, it) && it.busy * 3 >= it.responses.duration()
    };
    let conclude = |(client, it): (ClientKey, &ProducePattern)| {
        let records = rate(it.transactions.into(), it.responses.duration());
        let cause = say!(
            "{who} uses one transaction per record, and commits {records} per second",
            who = the_client(client),
            records
        );
        Conclusion::of(
            Who::Client(client),
            it.responses,
            cause,
            "Produce many records in one transaction",
        )
        .problem_if(fill(it.busy, &it.responses))
    };
    senders(state).filter(is_found).map(conclude).collect()
}

fn lingers(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(client, it): (ClientKey, &ProducePattern)| {
        let who = the_client(client);
        let time = Argument::Time(it.lingering.mean());
        let conclusion = |cause, remedy| Conclusion::of(Who::Client(client), it.responses, cause, remedy);
        match it.lingering.count >= 4.max(it.responses.count / 2) {
            true if are_single(it.responses.count, it) => Some(
                conclusion(
                    say!(
                        "{who} waits for each record, and lets each linger for {time} although no other one comes",
                        who,
                        time
                    ),
                    "Do not wait after each send, or lower `linger.ms`",
                )
                .problem_if(it.responses.duration() >= STEADY && it.lingering.count >= it.responses.count / 4 * 3),
            ),
            true if it.lingering.mean() * 2 >= TimeDelta::from_secs(1) => Some(
                conclusion(
                    say!("{who} lets records linger for {time} before it sends them", who, time),
                    "If they should arrive sooner, lower `linger.ms`",
                )
                .problem_if(false),
            ),
            _ => None,
        }
    };
    senders(state).filter_map(conclude).collect()
}

/// Whether a consumer spends most of its time on a commit for each record.
pub(super) fn commits_each(habits: &ClientPatterns) -> bool {
    habits.commits.as_ref().is_some_and(|it| {
        it.single_record >= OFTEN.max(it.responses.count / 2)
            && it.responses.duration() >= SHORTEST
            && it.busy * 2 >= it.responses.duration()
    })
}

fn each_commit(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(client, habits): (ClientKey, &ClientPatterns)| {
        let it = habits.commits.as_deref().filter(|_| commits_each(habits))?;
        let records = rate(it.responses.count.into(), it.responses.duration());
        let each = Argument::Time(it.busy / i64::from(it.responses.count - 1));
        let cause = say!(
            "{who} commits after each record: {records} per second, at {each} per commit",
            who = consumer(client),
            records,
            each
        );
        let conclusion = Conclusion::of(
            Who::Client(client),
            it.responses,
            cause,
            "Commit once for each poll, or every few seconds",
        );
        Some(conclusion.problem_if(it.responses.duration() >= STEADY && it.with_backlog >= it.responses.count / 4 * 3))
    };
    state.latency.patterns.iter().filter_map(conclude).collect()
}

fn lookups(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(client, habits): (ClientKey, &ClientPatterns)| {
        let TimedResponses {
            responses: seen,
            total: busy,
        } = *habits.metadata.as_deref()?;
        (seen.count >= OFTEN
            && seen.duration() >= SHORTEST
            && seen.duration() <= TimeDelta::from_millis(200) * seen.count.into())
        .then_some(())?;
        let requests = rate(seen.count.into(), seen.duration());
        let share = Argument::Measure(busy.percent_of(seen.duration()));
        let cause = say!(
            "{who} requests metadata {requests} times per second, which takes {share} % of its time",
            who = the_client(client),
            requests,
            share
        );
        let remedy = "Does it look up the topic before each send, or create a new client for each? Keep one, and let it cache the metadata";
        Some(
            Conclusion::of(Who::Client(client), seen, cause, remedy)
                .problem_if(habits.produce.is_some() && fill(busy * 2, &seen)),
        )
    };
    state.latency.patterns.iter().filter_map(conclude).collect()
}
