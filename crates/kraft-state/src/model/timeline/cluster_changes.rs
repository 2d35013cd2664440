//! The changes of topics, configs, ACLs, quotas, voters, leaders and ISRs, and who has made them.
//!
//! A capture may show one change three times: in the response to an admin client, in the Envelope with which a broker
//! has forwarded the request, and in the metadata log. It is stored once.

use std::hash::BuildHasher;
use std::mem::{Discriminant, discriminant};

use foldhash::quality::FixedState;
use kraft_protocol::util::{BoundedMap, Cache, FrameRef, Name, NameTable, PduRef, Timestamp};

use super::changes::ClusterChangeId;
use crate::facts::{ChangeSubject, ChangeValue, ClientKey, ClusterChange, Facts, Subject};
use crate::thresholds::{SAME_EVENT, TRANSIT};

/// The maximum number of changes that are stored.
pub const MAX_CLUSTER_CHANGES: usize = 2_000;
/// The maximum number of folded changes that are stored.
const MAX_FOLDED: usize = 10_000;
/// The maximum number of subjects whose latest value is stored.
const MAX_SUBJECTS: usize = 5_000;
/// The maximum number of bursts that are followed at one time.
const MAX_BURSTS: usize = 100;
/// The number of changes of one kind at one time that are listed. Further ones are folded into the last.
pub const MAX_LISTED: u32 = 20;
/// Like [`MAX_LISTED`], for changes of partitions. The restart of a broker changes thousands.
const MAX_LISTED_PARTITIONS: u32 = 3;

/// The client that has requested a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Author {
    /// The host and the client id.
    pub client: ClientKey,
    /// The authenticated user.
    pub user: Option<Name>,
}

impl Author {
    /// The sender of the request of a message.
    pub(crate) const fn of(facts: &Facts) -> Author {
        Author {
            client: facts.client,
            user: facts.user,
        }
    }
}

/// A change for the timeline.
#[derive(Clone, Debug)]
pub struct RecordedChange {
    /// The part of the cluster that has changed, and its new state.
    pub change: ClusterChange,
    /// The client that has requested it; `None` if only the metadata log shows it.
    pub author: Option<Author>,
    /// The request for the change, or else the first message that shows it.
    pub at: FrameRef,
    /// The number of further changes of its kind at that time, which are not listed.
    pub similar: u32,
}

/// A new change that the timeline lists.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListedChange {
    pub(crate) id: ClusterChangeId,
    /// Whether it restores the value that its subject had before the previous change.
    pub(crate) is_revert: bool,
}

/// The latest change of a subject.
#[derive(Clone, Copy, Debug)]
struct LatestValue {
    id: ClusterChangeId,
    author: Option<Author>,
    time: Timestamp,
    /// The [`fingerprint`] of the value.
    value: u64,
    /// The fingerprint of the value before it, if that was seen.
    previous: Option<u64>,
}

impl LatestValue {
    /// Whether a message of `author` at the time `now` shows this change once more.
    fn is_shown_by(&self, value: &ChangeValue, author: Option<Author>, now: Timestamp) -> bool {
        let is_recent = now - self.time < TRANSIT;
        let is_same_change = match (self.author, author) {
            (Some(first), Some(second)) => is_recent && first.client.id == second.client.id,
            (None, Some(_)) => is_recent,
            // Secret values cannot be compared. A metadata record with a secret only counts as the same change if it
            // closely follows a client's request.
            (first, None) => *value != ChangeValue::Secret || (is_recent && first.is_some()),
        };
        is_same_change && self.value == fingerprint(value)
    }
}

/// The kind of subject, the kind of value, and the author that the changes of a [`Burst`] share.
type BurstKey = (Discriminant<ChangeSubject>, Discriminant<ChangeValue>, Option<Author>);

/// Changes of one kind within [`SAME_EVENT`].
#[derive(Clone, Copy, Debug)]
struct Burst {
    began: Timestamp,
    listed: u32,
    last: ClusterChangeId,
}

/// All changes of the cluster.
#[derive(Debug, Default)]
pub struct ClusterChanges {
    /// The timeline has the same limit, and reports the changes that it omits.
    all: BoundedMap<ClusterChangeId, RecordedChange, MAX_CLUSTER_CHANGES>,
    /// The changes that are counted in [`RecordedChange::similar`], each with its message.
    folded: BoundedMap<ClusterChangeId, (RecordedChange, PduRef), MAX_FOLDED>,
    latest: Cache<ChangeSubject, LatestValue, MAX_SUBJECTS>,
    bursts: Cache<BurstKey, Burst, MAX_BURSTS>,
    /// The number of changes with the same hidden names. Those in Envelopes are counted apart, since they may be copies.
    hidden: Cache<(Subject, bool), u32, MAX_SUBJECTS>,
    next_id: u32,
}

impl ClusterChanges {
    /// Moves the latest values of topic ids to the names that they have got.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        let keep_later = |own: &mut LatestValue, other: LatestValue| {
            if other.time > own.time {
                *own = other;
            }
        };
        self.latest.merge_keys(|subject| subject.named(names), keep_later);
    }

    /// The change with this id, or `None` if it was evicted.
    pub fn get(&self, id: ClusterChangeId) -> Option<&RecordedChange> {
        self.all.get(&id).or_else(|| Some(&self.folded.get(&id)?.0))
    }

    /// All changes that are stored, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = &RecordedChange> {
        let folded = self.folded.values().map(|(recorded, _)| recorded);
        self.all.values().chain(folded)
    }

    /// The changes that are only counted in the whole timeline, each with the message that shows it.
    pub fn folded(&self) -> impl Iterator<Item = (ClusterChangeId, PduRef)> {
        self.folded.iter().map(|(id, (_, at))| (id, *at))
    }

    /// The number of folded changes that were evicted.
    pub fn evicted_folded(&self) -> u64 {
        self.folded.evictions()
    }

    /// Records a change of `subject`, which has the name of its topic if that is known. Returns `None` if an earlier
    /// message has shown the same change, or if it is folded into another one.
    pub(crate) fn record(
        &mut self,
        subject: ChangeSubject,
        change: ClusterChange,
        author: Option<Author>,
        at: PduRef,
        requested: Option<FrameRef>,
    ) -> Option<ListedChange> {
        let value = fingerprint(&change.value);
        let latest = self.latest.get(&subject).copied();
        if let Some(same) = latest.filter(|latest| latest.is_shown_by(&change.value, author, at.time)) {
            if let Some(author) = author {
                self.add_author(same.id, author);
            }
            return None;
        }

        // A request that appends to a list or subtracts from it does not show the resulting value, so such an edit
        // cannot be recognized as a revert.
        let is_edit = change.value == ChangeValue::Edited;
        let id = self.add(change, author, at, requested);
        let previous = latest.map(|latest| latest.value);
        let new_value = LatestValue {
            id,
            author,
            time: at.time,
            value,
            previous: if is_edit { None } else { previous },
        };
        self.latest.insert(subject, new_value);

        let is_folded = self.all.get(&id).is_none();
        if is_folded {
            return None;
        }

        let is_revert =
            !is_edit && previous != Some(value) && latest.is_some_and(|latest| latest.previous == Some(value));
        Some(ListedChange { id, is_revert })
    }

    /// Counts a change whose names are hidden, and returns how many have had these names.
    pub(crate) fn count_hidden(&mut self, names: Subject, is_forwarded: bool) -> u32 {
        let count = self.hidden.get_or_insert_with((names, is_forwarded), || 0);
        *count = count.saturating_add(1);
        *count
    }

    /// Stores a change and returns its id. If its burst already has the maximum number of listed changes, it is
    /// folded into the last of those.
    fn add(
        &mut self,
        change: ClusterChange,
        author: Option<Author>,
        at: PduRef,
        requested: Option<FrameRef>,
    ) -> ClusterChangeId {
        let now = at.time;
        let id = ClusterChangeId(self.next_id);
        self.next_id = self.next_id.wrapping_add(1);
        let new_burst = Burst {
            began: now,
            listed: 0,
            last: id,
        };
        let key = (discriminant(&change.subject), discriminant(&change.value), author);
        let burst = self.bursts.get_or_insert_with(key, || new_burst);
        if now - burst.began >= SAME_EVENT {
            *burst = new_burst;
        }
        let is_of_partition = change.subject.target().is_some_and(|target| target.partition.is_some());
        let max_listed = if is_of_partition {
            MAX_LISTED_PARTITIONS
        } else {
            MAX_LISTED
        };
        let recorded = RecordedChange {
            change,
            author,
            at: requested.unwrap_or(at.frame_ref()),
            similar: 0,
        };
        if burst.listed < max_listed {
            burst.listed += 1;
            burst.last = id;
            self.all.insert(id, recorded);
        } else {
            if let Some(last) = self.all.peek_mut(&burst.last) {
                last.similar = last.similar.saturating_add(1);
            }
            self.folded.insert(id, (recorded, at));
        }
        id
    }

    /// Adds the author of a change that was first seen without it, or without its user.
    fn add_author(&mut self, id: ClusterChangeId, author: Author) {
        let folded = self.folded.peek_mut(&id).map(|(recorded, _)| recorded);
        if let Some(recorded) = self.all.peek_mut(&id).or(folded) {
            let known = recorded.author.get_or_insert(author);
            known.user = known.user.or(author.user);
        }
    }

    /// Removes the latest change of a subject, because it has turned out not to be an administrative change.
    pub(crate) fn withdraw(&mut self, subject: ChangeSubject) {
        if let Some(latest) = self.latest.remove(&subject) {
            self.all.remove(&latest.id);
            self.folded.remove(&latest.id);
        }
    }
}

/// A hash that is the same for all messages that show a change, although not all know the size of a new topic.
fn fingerprint(value: &ChangeValue) -> u64 {
    match value {
        ChangeValue::Created(_) => 0,
        value => FixedState::default().hash_one(value),
    }
}
