//! The counters that several tables have.

use std::collections::BTreeMap;

use kraft_protocol::util::{Name, TimeDelta, Timestamp};
use kraft_state::State;
use kraft_state::facts::{ClientKey, TopicTraffic};

use crate::sections::rows::CountedRows;
use crate::select::selection::TappedPdu;

/// The footnote of tables with record counts. Without it, the counts could be mistaken for all traffic of a topic, and
/// some partitions would look unused.
pub(super) const PARTIAL_COUNTS: &str =
    "(A capture on one broker lacks the records of the partitions that other brokers lead.)";

/// The times of the first and the last of some messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    /// The time of the first message.
    pub(super) first: Timestamp,
    /// The time of the last message.
    pub(super) last: Timestamp,
}

impl Period {
    /// The period of one message.
    pub(super) const fn at(time: Timestamp) -> Period {
        Period {
            first: time,
            last: time,
        }
    }

    /// The period that covers this one and `other`, if there is one.
    pub(super) fn including(self, other: Option<Period>) -> Period {
        let other = other.unwrap_or(self);
        Period {
            first: self.first.min(other.first),
            last: self.last.max(other.last),
        }
    }
}

/// The mean and the maximum of some durations.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Durations {
    count: u32,
    sum: TimeDelta,
    /// The longest duration; `None` if there is none.
    pub(crate) max: Option<TimeDelta>,
}

impl Durations {
    pub(crate) fn add(&mut self, duration: TimeDelta) {
        self.merge(Durations {
            count: 1,
            sum: duration,
            max: Some(duration),
        });
    }

    /// Adds other durations.
    pub(crate) fn merge(&mut self, other: Durations) {
        self.count = self.count.saturating_add(other.count);
        self.sum = self.sum + other.sum;
        self.max = self.max.max(other.max);
    }

    /// The mean duration, or `None` if there is none.
    pub(crate) fn mean(&self) -> Option<TimeDelta> {
        self.max?;
        Some(self.sum / self.count.into())
    }
}

/// The records that a client has produced to a topic, or consumed from it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopicCounters {
    /// The number of messages with records.
    pub(super) messages: u64,
    /// The number of records.
    pub(super) records: u64,
    /// The size of their batches on the wire, in bytes.
    pub(super) bytes: u64,
    /// The first and the last message with records.
    pub(super) period: Option<Period>,
}

impl TopicCounters {
    fn add(&mut self, other: TopicCounters) {
        self.messages += other.messages;
        self.records += other.records;
        self.bytes += other.bytes;
        self.period = other.period.map(|period| period.including(self.period)).or(self.period);
    }

    /// The mean number of records in a message, or `None` if there is no message.
    pub(super) fn records_per_message(&self) -> Option<i64> {
        let rounded = (self.records + self.messages / 2).checked_div(self.messages)?;
        rounded.try_into().ok()
    }
}

/// The [`TopicCounters`] of each client and topic.
#[derive(Debug, Default)]
pub(super) struct TopicsByClient(CountedRows<(ClientKey, Name), TopicCounters>);

impl TopicsByClient {
    /// Counts the records of one topic in a message.
    pub(super) fn add(&mut self, pdu: &TappedPdu, traffic: &TopicTraffic) {
        let Some(topic) = traffic.topic else { return };
        let Some(counters) = self.0.get_or_insert_with((pdu.client, topic), TopicCounters::default) else {
            return;
        };
        if traffic.bytes > 0 {
            counters.add(TopicCounters {
                messages: 1,
                records: traffic.records.into(),
                bytes: traffic.bytes.into(),
                period: Some(Period::at(pdu.frame_ref.time)),
            });
        }
    }

    /// The counters under the latest name of each topic. Those that were counted under its id are added to them.
    pub(super) fn by_latest_name(&self, state: &State) -> BTreeMap<(ClientKey, Name), TopicCounters> {
        let mut merged = BTreeMap::<_, TopicCounters>::new();
        for ((client, topic), counters) in self.0.iter() {
            let topic = state.names.resolve_placeholder(topic);
            merged.entry((client, topic)).or_default().add(*counters);
        }
        merged
    }

    /// Omits the clients that the state has evicted.
    pub(super) fn omit_evicted(&mut self, state: &State) {
        self.0.omit(|(client, _), _| state.was_evicted(client));
    }

    /// Whether the records of a client in a topic were not counted.
    pub(super) fn is_omitted(&self, client: ClientKey, topic: Name) -> bool {
        self.0.is_omitted(&(client, topic))
    }

    /// The number of pairs of a client and a topic that were not counted.
    pub(super) fn omitted(&self) -> u64 {
        self.0.omitted()
    }
}

/// The sum of some counts. It is unknown if any of them is, or if there is none.
pub(super) fn sum_of(counts: impl Iterator<Item = Option<u64>>) -> Option<i64> {
    let mut total = None;
    for count in counts {
        total = Some(count?.saturating_add(total.unwrap_or(0)));
    }
    total?.try_into().ok()
}
