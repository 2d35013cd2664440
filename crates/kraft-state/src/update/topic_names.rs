//! Moves what is known about a topic id to its name, once it has one.
//!
//! Until then, a placeholder stands for the topic. A response, the metadata log or an inference gives the name to the
//! name table, and from then on, messages with that id are read as if they had the name.

use kraft_protocol::bytes::StructView;
use kraft_protocol::util::{NameKind, PduId, PduRef};
use kraft_protocol::views::{TopicNamingResponse, View};

use crate::facts::TopicPartition;
use crate::model::partition::consumed::ConsumedPartition;
use crate::model::partition::produced::ProducedPartition;
use crate::model::partition::producer_account::ProducerAccount;
use crate::model::partition::reader_account::ReaderAccount;
use crate::state::{State, Transition};

/// The number of merges that are always done immediately. Each merge visits all partitions, so further merges are
/// rate-limited by `PDUS_PER_MERGE`.
const PROMPT_MERGES: u32 = 1000;
/// The number of PDUs that allow one further merge.
const PDUS_PER_MERGE: u32 = 1000;

/// Records the names that a message gives to topic ids, if it has any.
pub(super) fn record_topic_names(message: StructView, at: PduRef, state: &mut State) {
    let Some(response) = message.cast::<TopicNamingResponse>() else {
        return;
    };
    for topic in response.topics() {
        let (Some(name), Some(id)) = (topic.name(), topic.topic_id()) else {
            continue;
        };
        let topic = state.names.intern(NameKind::Topic, name);
        if id == [0; 16] {
            continue;
        }
        state.names.record_topic_name(id, topic, at.pdu);
        state.record_topic_id(topic, id, at);
    }
}

/// Moves the state that is stored under the placeholders of newly named topic ids to the topic names, and drops that of
/// re-created topics. The merge is postponed if there have been too many merges for the number of PDUs up to `current`.
#[inline]
pub(super) fn merge_named_topics(current: PduId, state: &mut State) {
    let is_due = state.names.has_newly_named_topics || !state.partitions.lifetimes.recreated.is_empty();
    if !is_due || state.partitions.topic_merges >= PROMPT_MERGES + current.0 / PDUS_PER_MERGE {
        return;
    }
    state.names.has_newly_named_topics = false;
    state.partitions.topic_merges += 1;

    merge_partitions(state);
    state.ledger.name_topics(&state.names);
    state.groups.name_topics(&state.names);
    state.timeline.cluster_changes.name_topics(&state.names);
    state.forget_recreated_topics();
    state.transitions.push(Transition::TopicsNamed);
}

#[cold]
fn merge_partitions(state: &mut State) {
    let names = &state.names;
    let of_client = |(client, target): (_, TopicPartition)| (client, target.named(names));
    let of_reader = |(reader, target): (_, TopicPartition)| (reader, target.named(names));
    let of_topic = |topic| names.resolve_placeholder(topic);

    let all = &mut state.partitions;
    all.consumed.merge_keys(of_client, ConsumedPartition::merge);
    all.produced.merge_keys(of_client, ProducedPartition::merge);
    all.producer_accounts.merge_keys(of_client, ProducerAccount::merge);
    all.reader_accounts.merge_keys(of_reader, ReaderAccount::merge);
    all.consumed_topics.merge_keys(of_topic, |(), ()| {});
    all.log_ends.name_topics(names);
    all.replicas.name_topics(names);
    all.inferred_topics.forget_named(names);
}
