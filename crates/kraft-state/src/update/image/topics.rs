//! Follows the topics and partitions in the responses to clients.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::schema::values::{CONFIG_RESOURCES, enum_name};
use kraft_protocol::util::{Name, NameKind};
use kraft_protocol::views::{
    CreateTopicsResponse, DescribeConfigsResponse, PartitionPlacement, TopicDescriptions, View,
};

use crate::facts::image::{MIN_ISR, Placement, parse_min_isr};
use crate::facts::{ChangeSubject, ChangeValue, Facts, admin};
use crate::model::image::observed::ObservedImage;
use crate::model::partition::topic::UNKNOWN_TOPIC;
use crate::state::State;

/// A hash of some bytes of a message. Clients get the same descriptions again and again, which then need not be read.
pub(super) fn digest_of(message: StructView, range: ByteRange) -> u64 {
    let bytes = message.pdu().get(range.at as usize..).unwrap_or_default();
    FixedState::default().hash_one(bytes.get(..range.len as usize))
}

/// Applies a Metadata or DescribeTopicPartitions response.
pub(super) fn on_descriptions(facts: &Facts, response: TopicDescriptions, state: &mut State) {
    let (observed, names) = state.observed_mut(facts);
    for topic in response.topics() {
        let name = topic.name().map(|name| names.intern(NameKind::Topic, name));
        let Some(name) = name.filter(|name| name.is_known()) else {
            continue;
        };
        if topic.error_code().map(i64::from) == Some(UNKNOWN_TOPIC) {
            observed.remove_topic(name);
        }
        if topic.partitions().next().is_none() {
            continue;
        }
        let id = topic.topic_id().filter(|id| *id != [0; 16]);
        let digest = digest_of(facts.message, topic.untyped().range());
        if !record_topic(observed, name, id, digest, facts.frame) {
            continue;
        }
        for partition in topic.partitions().filter_map(View::cast::<PartitionPlacement>) {
            if let Some(index) = partition.partition_index() {
                observed.record_partition(name, index, Placement::read(partition), facts.frame);
            }
        }
    }
}

/// Records a topic in a response. Returns whether its description differs from the previous one.
fn record_topic(observed: &mut ObservedImage, name: Name, id: Option<[u8; 16]>, digest: u64, frame: u32) -> bool {
    let known_id = observed.topics.get(name).and_then(|topic| topic.id);
    if id.is_some() && known_id.is_some() && id != known_id {
        observed.remove_topic(name);
    }
    let Some(topic) = observed.topics.topic(name) else {
        return false;
    };
    topic.name = Some(name);
    topic.id = id.or(topic.id);
    topic.frame = frame;
    std::mem::replace(&mut topic.digest, digest) != digest
}

/// Records the minimum ISR of the topics in a DescribeConfigs response.
pub(super) fn on_configs(facts: &Facts, response: DescribeConfigsResponse, state: &mut State) {
    let (observed, names) = state.observed_mut(facts);
    for result in response.results() {
        let resource_type = result.resource_type().map(i64::from);
        if resource_type.and_then(|code| enum_name(CONFIG_RESOURCES, code)) == Some("TOPIC")
            && let Some(config) = result.configs().find(|config| config.name() == Some(MIN_ISR))
            && let Some(topic) = result.resource_name()
        {
            let value = config.value().and_then(parse_min_isr);
            let topic = names.intern(NameKind::Topic, topic);
            observed.min_isr.insert(topic, (value, facts.frame));
        }
    }
}

/// Records the minimum ISR of new topics.
pub(super) fn on_creations(facts: &Facts, response: CreateTopicsResponse, state: &mut State) {
    if facts.request_info.admin().is_none_or(|request| request.is_validation) {
        return;
    }
    let (observed, names) = state.observed_mut(facts);
    for topic in response.topics().filter(|topic| topic.error_code() == Some(0)) {
        if let Some(config) = topic.configs().find(|config| config.name() == Some(MIN_ISR))
            && let Some(name) = topic.name()
        {
            let value = config.value().and_then(parse_min_isr);
            let topic = names.intern(NameKind::Topic, name);
            observed.min_isr.insert(topic, (value, facts.frame));
        }
    }
}

/// Applies the deletions of topics and the changes of their minimum ISR that a response confirms.
pub(super) fn on_admin_response(facts: &Facts, state: &mut State) {
    let Some(request) = facts.request_info.admin() else {
        return;
    };
    let (observed, names) = state.observed_mut(facts);
    for change in admin::confirmed(facts.message, &request.changes, names) {
        match (change.subject, change.value) {
            (ChangeSubject::Topic(topic), ChangeValue::Deleted) => {
                observed.remove_topic(topic);
                observed.deleted.insert(topic, facts.frame);
            }
            (ChangeSubject::Config(key), value) if names.equals(key.name, MIN_ISR) => {
                let value = match value {
                    ChangeValue::Number(number) => number.try_into().ok(),
                    _ => None,
                };
                match change.subject.target() {
                    Some(target) => drop(observed.min_isr.insert(target.topic, (value, facts.frame))),
                    // The responses have not said which topics use the default.
                    None => observed.min_isr.clear(),
                }
            }
            _ => {}
        }
    }
}
