//! The records that do not add up in the ledger, by producer and topic, as the checks of losses and duplicates need them.

use std::collections::BTreeMap;

use kraft_protocol::util::{Name, PduRef};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::{Balance, Imbalance, Occurrences, Remainder};

use super::words::{counted, listed};
use crate::{Component, Failure, FailureSink, Finalizer, Finding, Persistence, Rule, Sentence, measured, say};

/// The maximum number of episodes that one check adds for remainders. A report has no room for more entries.
pub(super) const MAX_ADDED: usize = 1000;

/// The records of one producer for one topic to which the same has happened.
pub(super) struct TopicRemainder<'a> {
    pub(super) client: ClientKey,
    /// The SASL user. Programs that share a client id may have different users.
    pub(super) user: Option<Name>,
    pub(super) topic: Name,
    pub(super) imbalance: Imbalance,
    /// The partitions, in order. Never empty.
    pub(super) parts: Vec<(TopicPartition, &'a Remainder)>,
}

impl<'a> TopicRemainder<'a> {
    /// All remainders of a balance that messages show, in the order of their producers and topics.
    pub(super) fn all(balance: &'a Balance) -> Vec<TopicRemainder<'a>> {
        let mut by_topic = BTreeMap::<_, Vec<_>>::new();
        for (key, remainder) in balance.remainders.iter() {
            if !remainder.messages.is_empty() {
                let topic_key = (key.client, key.target.topic, key.imbalance, key.user);
                by_topic.entry(topic_key).or_default().push((key.target, remainder));
            }
        }
        let mut all = Vec::with_capacity(by_topic.len());
        for ((client, topic, imbalance, user), mut parts) in by_topic {
            parts.sort_unstable_by_key(|(target, _)| *target);
            all.push(TopicRemainder {
                client,
                user,
                topic,
                imbalance,
                parts,
            });
        }
        all
    }

    /// The number of records.
    pub(super) fn count(&self) -> u64 {
        self.parts.iter().map(|(_, remainder)| remainder.records).sum()
    }

    /// `3 records`.
    pub(super) fn records(&self) -> Sentence {
        counted(self.count(), "record").example()
    }

    /// `orders-0 (among offsets 5 to 9) and orders-2`.
    pub(super) fn partitions(&self) -> Sentence {
        let describe = |(partition, remainder): &(TopicPartition, &Remainder)| {
            let offsets = remainder.offsets.as_ref();
            let offsets = offsets.map(|all| {
                let place = if all.start() == all.end() { "at" } else { "among" };
                say!(
                    " ({place} {offsets})",
                    place,
                    offsets = offset_span(*all.start(), *all.end())
                )
            });
            say!("{partition}{offsets}", partition = *partition, offsets)
        };
        listed(&Vec::from_iter(self.parts.iter().map(describe))).example()
    }

    /// The messages that show the remainder in any partition, in the order of the capture.
    pub(super) fn messages(&self) -> Vec<Occurrences<PduRef>> {
        let mut messages = Vec::from_iter(self.parts.iter().flat_map(|(_, remainder)| remainder.messages.iter()));
        messages.sort_by_key(|seen| seen.first.pdu);
        messages.dedup();
        messages
    }

    /// Records an episode for each partition, with a failure for each message, so that it has their frames and periods.
    /// `complete` adds the words to such a failure.
    pub(super) fn record(
        &self,
        symptom: &'static Rule,
        complete: impl Fn(Failure) -> Failure,
        cause: Option<&Finding>,
        out: &mut Finalizer,
    ) {
        for &(target, remainder) in self.parts.iter().take(MAX_ADDED) {
            let mut messages = remainder.messages.iter().peekable();
            while let Some(seen) = messages.next() {
                let mut failure = Failure::repeated(symptom, seen)
                    .since(remainder.since)
                    .separate_for((self.imbalance, self.user))
                    .lasting(Persistence::Damage);
                failure.attributes.server = Some(remainder.server);
                let mut open = out.failure(Component::Producer(self.client, target), complete(failure));
                if messages.peek().is_none() {
                    open.because(cause.map(|cause| cause.clone().about(target)));
                }
            }
        }
    }
}

/// `offset 5`, or `offsets 5 to 9`.
pub(super) fn offset_span(first: i64, last: i64) -> Sentence {
    let span = if first == last {
        say!("offset {first_offset}", first_offset = measured(first))
    } else {
        say!(
            "offsets {first_offset} to {last_offset}",
            first_offset = measured(first),
            last_offset = measured(last)
        )
    };
    span.example()
}
