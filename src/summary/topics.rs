//! Summaries of CreateTopics, DeleteTopics, Metadata and Produce.

use std::fmt::Write;

use super::generic::write_errors;
use super::partitions::{PartitionFields, write_topics};
use super::{endpoint, phrases, write_error};
use crate::bytes::tape::{FieldValue, StructView, TapeEvent};
use crate::bytes::text::{kafka_uuid, write_number};
use crate::schema;
use crate::schema::messages::*;
use crate::schema::values::{ACKS, ValueNames};
use crate::state::State;

/// In all messages with topic ids, the first one is among this many events.
const BEFORE_FIRST_ID: usize = 64;

/// Replaces the id of the first topic by the name of the topic in the summary of a message, which begins at `start`. The capture must
/// contain the name. Newer versions of Fetch and Produce send only ids.
pub(crate) fn replace_topic_id_with_name(
    events: &[TapeEvent],
    pdu: &[u8],
    state: &State,
    start: usize,
    out: &mut String,
) {
    if !state.names.has_topic_names() {
        return;
    }
    let Some(id) = first_id(events, pdu) else { return };
    let Some((name, _)) = state.names.topic_name(id) else {
        return;
    };
    let id = kafka_uuid(id);
    let Some(at) = out[start..].find(&*id) else { return };
    let mut shown = String::new();
    phrases::write_short(&state.names.bytes(name), &mut shown);
    let at = start + at;
    out.replace_range(at..at + id.len(), &shown);
}

fn first_id(events: &[TapeEvent], pdu: &[u8]) -> Option<[u8; 16]> {
    events.iter().take(BEFORE_FIRST_ID).find_map(|event| match *event {
        TapeEvent::Leaf {
            field,
            at,
            value: FieldValue::Uuid,
            ..
        } => {
            let names = schema::field(field)?.names;
            pdu.get(at as usize..)?
                .first_chunk()
                .copied()
                .filter(|_| names == ValueNames::TopicIds)
        }
        _ => None,
    })
}

/// `, orders (3 partitions, replication 2) and 2 more topics, validate only`.
pub(crate) fn create_request(request: &StructView, out: &mut String) {
    const TOPICS: u16 = CREATE_TOPICS_REQUEST.ord("Topics");
    const DRY: u16 = CREATE_TOPICS_REQUEST.ord("validateOnly");
    let Some(first) = request.structs(TOPICS).next() else {
        return;
    };
    out.push_str(", ");
    wanted(&first, out);
    phrases::and_more(
        request.count(TOPICS).map_or(0, |(n, _)| n.into()),
        "topic",
        "topics",
        out,
    );
    phrases::flag(request, DRY, "validate only", out);
}

/// `orders (3 partitions, replication 2)`: a topic in the request.
pub(crate) fn wanted(topic: &StructView, out: &mut String) {
    const NAME: u16 = CREATE_TOPICS_REQUEST.ord("Topics.Topic.Name");
    const PARTITIONS: u16 = CREATE_TOPICS_REQUEST.ord("Topics.Topic.NumPartitions");
    const REPLICATION: u16 = CREATE_TOPICS_REQUEST.ord("Topics.Topic.ReplicationFactor");
    write_created([NAME, PARTITIONS, REPLICATION], topic, out);
}

/// `orders (3 partitions, replication 2)`: a created topic, or its error.
pub(crate) fn created_topic(topic: &StructView, out: &mut String) {
    const NAME: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.Name");
    const PARTITIONS: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.NumPartitions");
    const REPLICATION: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.ReplicationFactor");
    const ERROR: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.ErrorCode");
    write_created([NAME, PARTITIONS, REPLICATION], topic, out);
    write_error(topic.int(ERROR), out);
}

fn write_created([name, partitions, replication]: [u16; 3], topic: &StructView, out: &mut String) {
    phrases::write_short(topic.text(name).unwrap_or_default(), out);
    // -1 means that the broker uses its default.
    let Some(partitions) = topic.int(partitions).filter(|n| *n > 0) else {
        return;
    };
    out.push_str(" (");
    phrases::count(partitions as u64, "partition", "partitions", out);
    if let Some(replication) = topic.int(replication).filter(|n| *n > 0) {
        let _ = write!(out, ", replication {replication}");
    }
    out.push(')');
}

/// `, orders and 2 more topics`, after the first error.
pub(crate) fn create_response(response: &StructView, out: &mut String) {
    const TOPICS: u16 = CREATE_TOPICS_RESPONSE.ord("Topics");
    const NAMES: [u16; 1] = [CREATE_TOPICS_RESPONSE.ord("Topics.Topic.Name")];
    write_errors(&CREATE_TOPICS_RESPONSE, response, out);
    write_topics(response, TOPICS, &NAMES, out);
}

/// `, orders and 2 more topics`.
pub(crate) fn delete_request(request: &StructView, out: &mut String) {
    const TOPICS: u16 = DELETE_TOPICS_REQUEST.ord("Topics");
    const NAMES: [u16; 2] = [
        DELETE_TOPICS_REQUEST.ord("Topics.Topic.Name"),
        DELETE_TOPICS_REQUEST.ord("Topics.Topic.TopicId"),
    ];
    const OLD: u16 = DELETE_TOPICS_REQUEST.ord("TopicNames");
    write_topics(request, TOPICS, &NAMES, out);
    if let Some(first) = request.values(OLD).next().and_then(|found| found.text()) {
        out.push_str(", ");
        phrases::write_short(first, out);
        phrases::and_more(request.count(OLD).map_or(0, |(n, _)| n.into()), "topic", "topics", out);
    }
}

/// `, orders and 2 more topics`, after the first error.
pub(crate) fn delete_response(response: &StructView, out: &mut String) {
    const TOPICS: u16 = DELETE_TOPICS_RESPONSE.ord("Responses");
    const NAMES: [u16; 2] = [
        DELETE_TOPICS_RESPONSE.ord("Responses.Response.Name"),
        DELETE_TOPICS_RESPONSE.ord("Responses.Response.TopicId"),
    ];
    write_errors(&DELETE_TOPICS_RESPONSE, response, out);
    write_topics(response, TOPICS, &NAMES, out);
}

/// `, all topics`, `, no topics`, `, orders and 2 more topics`.
pub(crate) fn metadata_request(request: &StructView, out: &mut String) {
    const TOPICS: u16 = METADATA_REQUEST.ord("Topics");
    const NAMES: [u16; 2] = [
        METADATA_REQUEST.ord("Topics.Topic.Name"),
        METADATA_REQUEST.ord("Topics.Topic.TopicId"),
    ];
    const CREATION: u16 = METADATA_REQUEST.ord("AllowAutoTopicCreation");
    match request.count(TOPICS) {
        Some((0, _)) if request.boolean(CREATION).is_none() => out.push_str(", no topics or all"),
        Some((0, _)) => out.push_str(", no topics"),
        Some(_) => write_topics(request, TOPICS, &NAMES, out),
        None if request.find(TOPICS).is_some() => out.push_str(", all topics"),
        None => {}
    }
}

/// `, orders and 4 more topics, brokers 1 (kafka-1:9092), 2 (kafka-2:9092)`, after the first error. Clients connect to these addresses.
/// The controller is left out: in KRaft mode, brokers name any broker.
pub(crate) fn metadata_response(response: &StructView, out: &mut String) {
    const BROKERS: u16 = METADATA_RESPONSE.ord("Brokers");
    const TOPICS: u16 = METADATA_RESPONSE.ord("Topics");
    const NAMES: [u16; 2] = [
        METADATA_RESPONSE.ord("Topics.Topic.Name"),
        METADATA_RESPONSE.ord("Topics.Topic.TopicId"),
    ];
    write_errors(&METADATA_RESPONSE, response, out);
    match response.count(TOPICS) {
        Some((0, _)) => out.push_str(", no topics"),
        _ => write_topics(response, TOPICS, &NAMES, out),
    }
    match response.count(BROKERS) {
        Some((0, _)) => out.push_str(", no brokers"),
        Some((1, _)) => out.push_str(", broker "),
        Some(_) => out.push_str(", brokers "),
        None => {}
    }
    write_brokers(response.structs(BROKERS), out);
}

/// `1 (kafka-1:9092), 2 (kafka-2:9092)`.
fn write_brokers<'a>(brokers: impl Iterator<Item = StructView<'a>>, out: &mut String) {
    const ID: u16 = METADATA_RESPONSE.ord("Brokers.Broker.NodeId");
    const HOST: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Host");
    const PORT: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Port");
    const MOST: usize = 3;
    for (i, broker) in brokers.enumerate().take(MOST + 1) {
        if i > 0 {
            out.push_str(", ");
        }
        if i == MOST {
            return out.push_str("...");
        }
        let host = broker.text(HOST).unwrap_or_default();
        endpoint::write_node(broker.int(ID), host, broker.int(PORT).unwrap_or(-1), out);
    }
}

const PRODUCED: PartitionFields = PartitionFields {
    topics: PRODUCE_REQUEST.ord("TopicData"),
    names: &[
        PRODUCE_REQUEST.ord("TopicData.TopicProduceData.Name"),
        PRODUCE_REQUEST.ord("TopicData.TopicProduceData.TopicId"),
    ],
    partitions: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData"),
    index: PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index"),
};

/// `, orders-3 and 2 more partitions, 1234 bytes, acks all`.
pub(crate) fn produce_request(request: &StructView, out: &mut String) {
    const TRANSACTION: u16 = PRODUCE_REQUEST.ord("TransactionalId");
    const ACKNOWLEDGED: u16 = PRODUCE_REQUEST.ord("Acks");
    const RECORDS: u16 = PRODUCE_REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records");
    if let Some(transaction) = request.text(TRANSACTION).filter(|name| !name.is_empty()) {
        out.push_str(", transaction ");
        phrases::write_short(transaction, out);
    }
    if PRODUCED.write_first(request, out).is_some() {
        PRODUCED.write_more(request, out);
        let partitions = request
            .structs(PRODUCED.topics)
            .flat_map(|topic| topic.structs(PRODUCED.partitions));
        let bytes: u64 = partitions.map(|partition| phrases::length(&partition, RECORDS)).sum();
        let _ = write!(out, ", {bytes} bytes");
    }
    if let Some(acks) = request.int(ACKNOWLEDGED) {
        out.push_str(", acks ");
        match ValueNames::Enumeration(ACKS).name_of(acks) {
            Some(name) => out.push_str(name),
            None => write_number(acks, out),
        }
    }
}

const STORED: PartitionFields = PartitionFields {
    topics: PRODUCE_RESPONSE.ord("Responses"),
    names: &[
        PRODUCE_RESPONSE.ord("Responses.Response.Name"),
        PRODUCE_RESPONSE.ord("Responses.Response.TopicId"),
    ],
    partitions: PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses"),
    index: PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.Index"),
};

/// `, orders-3 at 17 and 2 more partitions`, or the first error.
pub(crate) fn produce_response(response: &StructView, out: &mut String) {
    const OFFSET: u16 = PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.BaseOffset");
    const LEADER: u16 = PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader");
    const ID: u16 =
        PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader.LeaderId");
    const EPOCH: u16 =
        PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader.LeaderEpoch");
    let failed = write_errors(&PRODUCE_RESPONSE, response, out);
    if failed && STORED.count(response) != 1 {
        return;
    }
    let Some(first) = STORED.write_first(response, out) else {
        return;
    };
    if let (false, Some(offset)) = (failed, first.int(OFFSET)) {
        let _ = write!(out, " at {offset}");
    }
    if let Some(leader) = first.nested_struct(LEADER) {
        phrases::leader(leader.int(ID), leader.int(EPOCH), out);
    }
    STORED.write_more(response, out);
}
