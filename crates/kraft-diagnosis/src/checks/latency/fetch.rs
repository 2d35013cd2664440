//! A consumer gets its records late, or too few at a time.

use kraft_state::facts::FetchLimits;
use kraft_state::thresholds::{BUSY_POLLING_RATE, MIN_SUSTAINED_TIME, REPEATED};
use kraft_state::{ConnectionRole, Phase, TimedResponses};

use super::breakdowns::{AssessedBreakdown, Assessment, Measurements, ROUND_TRIPS, rate};
use crate::checks::words::consumer;
use crate::{Argument, Finding, measured, rules, say};

rules! {
    /// Fires when a client's other requests repeatedly wait for a noticeable time behind one of its fetches on the same
    /// connection. It is harmless if the application does not depend on the latency of those requests.
    note BEHIND_LONG_POLL = "behind_long_poll", "Requests wait behind a long poll";
    /// Fires when a broker repeatedly holds a consumer's Fetch request for most of a long `fetch.max.wait.ms`, and then
    /// returns some records, but less than `fetch.min.bytes`. This may be an intended trade of latency for larger
    /// fetches.
    note FETCH_MIN_BYTES_DELAY = "fetch_min_bytes_delay", "Broker delays records until fetch.min.bytes is reached";
    /// Fires when a consumer gets many Fetch responses per second with neither records nor errors from one broker,
    /// averaged over the captured time of its connections. A very low `fetch.max.wait.ms` has this effect on an idle
    /// topic.
    note BUSY_POLLING = "busy_polling", "Consumer gets many empty Fetch responses per second";
    /// Fires when nearly all Fetch responses leave a consumer behind, it spends most of its time waiting for the
    /// network and the broker, and the responses are small but fill much of a low `max.partition.fetch.bytes` or
    /// `fetch.max.bytes`. The limit may be intended to save memory.
    note FETCHES_TOO_SMALL = "fetches_too_small", "Consumer's fetches are small although it is behind";
}

/// Adds the consumers that their own Fetch requests hold up.
pub(super) fn assess(measured: &Measurements, found: &mut Vec<Assessment>) {
    for &it in &measured.breakdowns {
        let queued = it.account.behind_fetch.as_deref();
        if let Some(queued) = queued.filter(|queued| queued.responses.count >= 5) {
            let finding = behind_fetch(it, *queued);
            found.extend(Assessment::new(it.key.client, queued.responses, Some(finding), None));
        }
        found.extend(it.assess(min_bytes(it), None));
        found.extend(it.assess(busy_polling(it), None));

        let is_held_up = it.small_response_size().is_some() && it.account.phases.captured() >= MIN_SUSTAINED_TIME;
        let held_up = is_held_up.then(|| it.held_up(&ROUND_TRIPS, &[Phase::Network, Phase::Broker]));
        found.extend(it.assess(small(it), held_up));
    }
}

fn behind_fetch(it: AssessedBreakdown, queued: TimedResponses) -> Finding {
    let client = it.key.client;
    let queue = Argument::Time(queued.total / queued.responses.count.into());
    let cause = say!(
        "Other requests from {client} wait for {queue} behind its Fetch requests, because they share a connection",
        client,
        queue
    );
    BEHIND_LONG_POLL.says(cause, "To speed them up, lower `fetch.max.wait.ms`")
}

fn min_bytes(it: AssessedBreakdown) -> Option<Finding> {
    if it.account.fetches.held_back < REPEATED {
        return None;
    }
    let client = it.key.client;
    let wait = Argument::Time(it.account.fetches.held_max_wait);
    let bytes = Argument::Size(it.account.fetches.held_min_bytes.into());
    let cause = say!(
        "Records reach {client} up to {wait} late, because it asks the broker to wait for {bytes}",
        client,
        wait,
        bytes
    );
    Some(FETCH_MIN_BYTES_DELAY.says(
        cause,
        "To reduce latency, lower `fetch.min.bytes` or `fetch.max.wait.ms`",
    ))
}

fn busy_polling(it: AssessedBreakdown) -> Option<Finding> {
    let count = it.account.fetches.empty;
    let time = it.account.phases.captured();
    if f64::from(count) < f64::from(BUSY_POLLING_RATE) * time.as_secs_f64() {
        return None;
    }
    let text = say!(
        "{who} gets {rate} empty Fetch responses per second from {server}, {count} in total",
        who = consumer(it.key.client),
        rate = rate(count.into(), time),
        server = it.key.server,
        count = measured(count)
    );
    let remedy = "A broker only waits for records if `fetch.max.wait.ms` and `fetch.min.bytes` allow it: check both";
    Some(BUSY_POLLING.says(text.symptom(), remedy))
}

fn small(it: AssessedBreakdown) -> Option<Finding> {
    if !it.is_unhindered(ConnectionRole::Consumer) {
        return None;
    }
    let FetchLimits {
        per_partition: of_partition,
        total: of_all,
    } = it.account.fetches.limits;
    let (limit, setting) = if (1..=of_all).contains(&of_partition) {
        (of_partition, "`max.partition.fetch.bytes`")
    } else {
        (of_all, "`fetch.max.bytes`")
    };
    let bytes = it
        .small_response_size()
        .filter(|bytes| limit <= 64 << 10 && bytes * 2 >= limit.into())?;
    let bytes = Argument::Size(bytes as i64);
    let each = Argument::Time(it.account.phases.captured() / it.account.load.requests.into());
    let cause = say!(
        "{who} is behind, but fetches only {bytes} at a time, once every {each}",
        who = consumer(it.key.client),
        bytes,
        each
    );
    Some(FETCHES_TOO_SMALL.says(cause, say!("Raise {setting}, currently {limit}", setting, limit)))
}
