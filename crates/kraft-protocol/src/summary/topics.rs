//! Summaries of CreateTopics, DeleteTopics and Metadata.

use std::fmt::Write;

use super::context::SummaryContext;
use super::errors::{write_error, write_errors};
use super::partitions::write_topics;
use super::{endpoint, phrases};
use crate::bytes::StructView;
use crate::schema::messages::*;

/// Summarizes a CreateTopics request: `, orders (3 partitions, replication 2) and 2 more topics, validate only`.
pub(crate) fn create_request(request: &StructView, out: &mut String) {
    const TOPICS: u16 = CREATE_TOPICS_REQUEST.ord("Topics");
    const VALIDATE_ONLY: u16 = CREATE_TOPICS_REQUEST.ord("validateOnly");

    let Some(first) = request.structs(TOPICS).next() else {
        return;
    };
    out.push_str(", ");
    topic_to_create(&first, out);
    phrases::write_and_more(phrases::array_length(request, TOPICS), "topic", "topics", out);
    phrases::write_flag(request, VALIDATE_ONLY, "validate only", out);
}

/// Labels a topic in a CreateTopics request: `orders (3 partitions, replication 2)`.
pub(crate) fn topic_to_create(topic: &StructView, out: &mut String) {
    const NAME: u16 = CREATE_TOPICS_REQUEST.ord("Topics.Topic.Name");
    const PARTITIONS: u16 = CREATE_TOPICS_REQUEST.ord("Topics.Topic.NumPartitions");
    const REPLICATION: u16 = CREATE_TOPICS_REQUEST.ord("Topics.Topic.ReplicationFactor");

    write_topic_settings([NAME, PARTITIONS, REPLICATION], topic, out);
}

/// Labels a topic in a CreateTopics response, including its error: `orders (3 partitions, replication 2)`.
pub(crate) fn created_topic(topic: &StructView, out: &mut String) {
    const NAME: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.Name");
    const PARTITIONS: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.NumPartitions");
    const REPLICATION: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.ReplicationFactor");
    const ERROR: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.ErrorCode");

    write_topic_settings([NAME, PARTITIONS, REPLICATION], topic, out);
    write_error(topic.int(ERROR), out);
}

fn write_topic_settings([name, partitions, replication]: [u16; 3], topic: &StructView, out: &mut String) {
    phrases::write_short(topic.text(name).unwrap_or_default(), out);
    // -1 means that the broker uses its default.
    let Some(partitions) = topic.int(partitions).filter(|n| *n > 0) else {
        return;
    };
    out.push_str(" (");
    phrases::write_count(partitions as u64, "partition", "partitions", out);
    if let Some(replication) = topic.int(replication).filter(|n| *n > 0) {
        let _ = write!(out, ", replication {replication}");
    }
    out.push(')');
}

/// Summarizes a CreateTopics response: `, orders and 2 more topics`, after the first error.
pub(crate) fn create_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const TOPICS: u16 = CREATE_TOPICS_RESPONSE.ord("Topics");
    const NAMES: [u16; 1] = [CREATE_TOPICS_RESPONSE.ord("Topics.Topic.Name")];
    write_errors(&CREATE_TOPICS_RESPONSE, response, out);
    write_topics(response, TOPICS, &NAMES, context.names, out);
}

/// Summarizes a DeleteTopics request: `, orders and 2 more topics`.
pub(crate) fn delete_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const TOPICS: u16 = DELETE_TOPICS_REQUEST.ord("Topics");
    const NAMES: [u16; 2] = [
        DELETE_TOPICS_REQUEST.ord("Topics.Topic.Name"),
        DELETE_TOPICS_REQUEST.ord("Topics.Topic.TopicId"),
    ];
    const TOPIC_NAMES: u16 = DELETE_TOPICS_REQUEST.ord("TopicNames");

    write_topics(request, TOPICS, &NAMES, context.names, out);
    if let Some(first) = request.values(TOPIC_NAMES).next().and_then(|found| found.text()) {
        out.push_str(", ");
        phrases::write_short(first, out);
        phrases::write_and_more(phrases::array_length(request, TOPIC_NAMES), "topic", "topics", out);
    }
}

/// Summarizes a DeleteTopics response: `, orders and 2 more topics`, after the first error.
pub(crate) fn delete_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const TOPICS: u16 = DELETE_TOPICS_RESPONSE.ord("Responses");
    const NAMES: [u16; 2] = [
        DELETE_TOPICS_RESPONSE.ord("Responses.Response.Name"),
        DELETE_TOPICS_RESPONSE.ord("Responses.Response.TopicId"),
    ];
    write_errors(&DELETE_TOPICS_RESPONSE, response, out);
    write_topics(response, TOPICS, &NAMES, context.names, out);
}

/// Summarizes a Metadata request: `, all topics`, `, no topics`, `, orders and 2 more topics`.
pub(crate) fn metadata_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const TOPICS: u16 = METADATA_REQUEST.ord("Topics");
    const NAMES: [u16; 2] = [
        METADATA_REQUEST.ord("Topics.Topic.Name"),
        METADATA_REQUEST.ord("Topics.Topic.TopicId"),
    ];
    const AUTO_CREATE: u16 = METADATA_REQUEST.ord("AllowAutoTopicCreation");

    match request.count(TOPICS) {
        Some((0, _)) if request.boolean(AUTO_CREATE).is_none() => out.push_str(", no topics or all"),
        Some((0, _)) => out.push_str(", no topics"),
        Some(_) => write_topics(request, TOPICS, &NAMES, context.names, out),
        None if request.find(TOPICS).is_some() => out.push_str(", all topics"),
        None => {}
    }
}

/// Summarizes a Metadata response, after the first error: `, orders and 4 more topics, brokers 1 (kafka-1:9092), 2
/// (kafka-2:9092)`. Clients connect to these addresses. The controller id is omitted, because in KRaft mode it names an
/// arbitrary broker.
pub(crate) fn metadata_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const BROKERS: u16 = METADATA_RESPONSE.ord("Brokers");
    const TOPICS: u16 = METADATA_RESPONSE.ord("Topics");
    const NAMES: [u16; 2] = [
        METADATA_RESPONSE.ord("Topics.Topic.Name"),
        METADATA_RESPONSE.ord("Topics.Topic.TopicId"),
    ];
    write_errors(&METADATA_RESPONSE, response, out);
    match response.count(TOPICS) {
        Some((0, _)) => out.push_str(", no topics"),
        _ => write_topics(response, TOPICS, &NAMES, context.names, out),
    }
    match response.count(BROKERS) {
        Some((0, _)) => out.push_str(", no brokers"),
        Some((1, _)) => out.push_str(", broker "),
        Some(_) => out.push_str(", brokers "),
        None => {}
    }
    write_brokers(response.structs(BROKERS), out);
}

/// Writes the first brokers of a Metadata response: `1 (kafka-1:9092), 2 (kafka-2:9092)`.
fn write_brokers<'a>(brokers: impl Iterator<Item = StructView<'a>>, out: &mut String) {
    const ID: u16 = METADATA_RESPONSE.ord("Brokers.Broker.NodeId");
    const HOST: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Host");
    const PORT: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Port");
    const MAX_BROKERS: usize = 3;

    for (i, broker) in brokers.enumerate().take(MAX_BROKERS + 1) {
        if i > 0 {
            out.push_str(", ");
        }
        if i == MAX_BROKERS {
            out.push_str("...");
            return;
        }
        let host = broker.text(HOST).unwrap_or_default();
        endpoint::write_node(broker.int(ID), host, broker.int(PORT).unwrap_or(-1), out);
    }
}
