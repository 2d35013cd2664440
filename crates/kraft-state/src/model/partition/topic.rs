//! The sizes of topics, the topics that consumers have fetched, those that clients cannot use, and the names that are inferred.

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::{BoundedMap, Name, NameTable, Overflow, PduId, PduRef, Timestamp, limits};
use smallvec::SmallVec;

use crate::facts::{ClientKey, TopicPartition};

/// The maximum number of topics that are stored.
const MAX_TOPICS: usize = limits::PARTICIPANTS;

/// The error for a topic that does not exist.
pub const UNKNOWN_TOPIC: i64 = code("UNKNOWN_TOPIC_OR_PARTITION");
/// The error for a partition that has no leader.
pub const LEADER_NOT_AVAILABLE: i64 = code("LEADER_NOT_AVAILABLE");
/// The errors that a client gets when its topic is deleted.
pub(crate) const DELETED_TOPIC_ERRORS: &[i64] =
    &[UNKNOWN_TOPIC, code("UNKNOWN_TOPIC_ID"), code("INCONSISTENT_TOPIC_ID")];
/// The errors in Metadata responses that describe a lasting state of a topic.
pub const PERSISTENT_ERRORS: &[i64] = &[UNKNOWN_TOPIC, LEADER_NOT_AVAILABLE];

/// The topics that any consumer has fetched.
pub(crate) type ConsumedTopics = BoundedMap<Name, (), MAX_TOPICS>;

/// For each topic and each of its [`PERSISTENT_ERRORS`]: the time and the PDU of the first response with that error.
pub(crate) type FailingTopics = BoundedMap<(Name, i64), (Timestamp, PduId), MAX_TOPICS>;

/// The size of each topic.
pub(crate) type TopicSizes = BoundedMap<Name, TopicSize, MAX_TOPICS>;

/// The size of a topic, according to Metadata responses.
#[derive(Clone, Copy, Debug)]
pub struct TopicSize {
    /// The number of partitions.
    pub partitions: i32,
    /// The first response with that number.
    pub since: PduRef,
    /// The number before that response.
    pub before: Option<i32>,
    /// Whether no partition had a follower in the last response.
    pub has_single_replicas: bool,
}

impl TopicSize {
    /// The partitions from an index on, each with the response since which it is known.
    pub fn partitions_from(self, first: i32, topic: Name) -> impl Iterator<Item = (TopicPartition, PduRef)> {
        (first..self.partitions).map(move |index| {
            let partition = Some(index);
            (TopicPartition { topic, partition }, self.since)
        })
    }
}

/// The maximum number of topic ids without a name that are compared with the commits of one client.
const MAX_UNNAMED_IDS: usize = 8;
/// The maximum number of pairs of a name and an id that are followed for one client.
const MAX_PAIRINGS: usize = 64;
/// The number of advancing commits that have to match before a name is inferred.
const REQUIRED_MATCHES: u32 = 3;

/// A name in the commits of a client, and a topic id in its fetches that may be the same topic.
#[derive(Clone, Copy, Debug)]
struct Pairing {
    name: Name,
    id: Name,
    /// The number of advancing commits in a row whose offsets the client had fetched under that id.
    matches: u32,
}

#[derive(Debug, Default)]
struct UnnamedFetches {
    ids: SmallVec<Name, 2>,
    pairings: Vec<Pairing>,
}

/// Infers the names that no message gives to topic ids. Consumers fetch by id and commit by name, so in a capture without a
/// Metadata response, only the offsets show which belong together.
#[derive(Debug, Default)]
pub struct InferredTopics {
    clients: BoundedMap<ClientKey, UnnamedFetches, MAX_TOPICS>,
}

impl InferredTopics {
    /// The number of entries that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.clients.overflow()
    }

    /// Forgets the clients for which `stays` is false.
    pub(crate) fn retain_clients(&mut self, stays: impl Fn(ClientKey) -> bool) {
        self.clients.retain(|client, _| stays(client));
    }

    /// Stops looking for the names of the ids that have got one.
    pub(crate) fn forget_named(&mut self, names: &NameTable) {
        for fetches in self.clients.peek_all_mut() {
            for id in fetches.ids.clone() {
                let name = names.resolve_placeholder(id);
                if name != id {
                    fetches.forget(id, name);
                }
            }
        }
    }

    /// The topic ids that a client has fetched, and that have no name.
    pub fn unnamed_ids_of(&self, client: ClientKey) -> &[Name] {
        self.clients.get(&client).map_or(&[], |fetches| &fetches.ids)
    }

    /// Records that a client fetches a topic whose name is unknown.
    pub(crate) fn record_unnamed(&mut self, client: ClientKey, id: Name) {
        let ids = &mut self.clients.entry(client).ids;
        if ids.len() < MAX_UNNAMED_IDS && !ids.contains(&id) {
            ids.push(id);
        }
    }

    /// Compares the offsets that a commit has advanced with those that its client has fetched. `has_fetched` says
    /// whether the client has had an offset of a partition, and returns `None` if it does not fetch that partition.
    pub(crate) fn on_commit(
        &mut self,
        client: ClientKey,
        advanced: &[(TopicPartition, i64)],
        names: &mut NameTable,
        has_fetched: impl Fn(TopicPartition, i64) -> Option<bool>,
    ) {
        let Some(fetches) = self.clients.get_mut(&client) else {
            return;
        };
        for offsets in advanced.chunk_by(|(one, _), (other, _)| one.topic == other.topic) {
            let (first, offset) = offsets[0];
            if has_fetched(first, offset).is_some() {
                continue;
            }
            for id in fetches.ids.clone() {
                let mut results = offsets
                    .iter()
                    .filter_map(|&(target, offset)| has_fetched(TopicPartition { topic: id, ..target }, offset))
                    .peekable();
                if results.peek().is_some() {
                    fetches.record(first.topic, id, results.all(|is_match| is_match));
                }
            }
        }
        while let Some(Pairing { name, id, .. }) = fetches.unambiguous() {
            // A message may already have named this id, with the merge of its state still pending. Do not overwrite
            // that name.
            if names.resolve_placeholder(id) == id {
                names.name_placeholder(id, name);
            }
            fetches.forget(id, name);
        }
    }
}

impl UnnamedFetches {
    /// Removes an id and its name, which no other id can have.
    fn forget(&mut self, id: Name, name: Name) {
        self.ids.retain(|other| *other != id);
        self.pairings.retain(|other| other.id != id && other.name != name);
    }

    fn record(&mut self, name: Name, id: Name, is_match: bool) {
        let index = self
            .pairings
            .iter()
            .position(|pairing| pairing.name == name && pairing.id == id);
        match index {
            Some(index) if is_match => self.pairings[index].matches = self.pairings[index].matches.saturating_add(1),
            Some(index) => _ = self.pairings.remove(index),
            None if is_match && self.pairings.len() < MAX_PAIRINGS => {
                self.pairings.push(Pairing { name, id, matches: 1 });
            }
            None => {}
        }
    }

    /// A pairing that has matched often enough, and whose name and id match nothing else.
    fn unambiguous(&self) -> Option<Pairing> {
        let is_alone = |pairing: &Pairing| {
            let sharing = self
                .pairings
                .iter()
                .filter(|other| other.name == pairing.name || other.id == pairing.id);
            sharing.count() == 1
        };
        let mut pairings = self.pairings.iter().copied();
        pairings.find(|pairing| pairing.matches >= REQUIRED_MATCHES && is_alone(pairing))
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::NameKind;

    use super::*;

    /// The names that are inferred for two topic ids, if a client has fetched `fetched(id, round)` records of each and
    /// commits them under the names `a` and `b`.
    fn infer(fetched: impl Fn(usize, i64) -> std::ops::RangeInclusive<i64>) -> [bool; 2] {
        let mut names = NameTable::default();
        let partition = |kind, name: &[u8]| TopicPartition {
            topic: names.intern(kind, name),
            partition: Some(0),
        };
        let ids = [partition(NameKind::Id, b"1"), partition(NameKind::Id, b"2")];
        let topics = [partition(NameKind::Topic, b"a"), partition(NameKind::Topic, b"b")];
        let client = ClientKey {
            host: Name::MIN,
            id: None,
        };

        let mut inferred = InferredTopics::default();
        for id in ids {
            inferred.record_unnamed(client, id.topic);
        }
        for round in 1..10 {
            let commits = [0, 1].map(|index| (topics[index], *fetched(index, round).end()));
            inferred.on_commit(client, &commits, &mut names, |target, offset| {
                let index = ids.iter().position(|id| *id == target)?;
                Some(fetched(index, round).contains(&offset))
            });
        }
        [0, 1].map(|index| ids[index].named(&names) == topics[index])
    }

    #[test]
    fn topics_with_different_offsets_get_their_names() {
        assert_eq!(
            infer(|index, round| [0..=round, 500..=500 + round][index].clone()),
            [true, true]
        );
    }

    #[test]
    fn topics_that_advance_in_lockstep_get_no_names() {
        assert_eq!(infer(|_, round| 0..=round), [false, false]);
    }
}
