//! Summaries of CreateTopics, DeleteTopics and Metadata.

use std::fmt::Write;

use super::context::SummaryContext;
use super::errors::{write_error, write_errors};
use super::partitions::write_topics;
use super::{endpoint, phrases};
use crate::views::{
    Array, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse, MetadataRequest,
    MetadataResponse, TopicCreation, TopicView, View, metadata_response,
};

/// Summarizes a CreateTopics request: `, orders (3 partitions, replication 2) and 2 more topics, validate only`.
pub(crate) fn create_request(request: CreateTopicsRequest, out: &mut String) {
    let Some(first) = request.topics().next() else {
        return;
    };
    out.push_str(", ");
    creation(first.into(), out);
    phrases::write_and_others(phrases::array_length(request.topics()), phrases::TOPICS, out, |out| {
        if let Some(second) = request.topics().nth(1) {
            creation(second.into(), out);
        }
    });
    phrases::write_flag(request.validate_only(), "validate only", out);
}

/// Labels a topic in a CreateTopics request or response, including its error: `orders (3 partitions, replication 2)`.
pub(crate) fn creation(topic: TopicCreation, out: &mut String) {
    phrases::write_short(topic.name().unwrap_or_default(), out);
    // -1 means that the broker uses its default.
    if let Some(partitions @ 1..) = topic.num_partitions() {
        out.push_str(" (");
        phrases::write_count(partitions as u64, "partition", "partitions", out);
        if let Some(replication @ 1..) = topic.replication_factor() {
            let _ = write!(out, ", replication {replication}");
        }
        out.push(')');
    }
    write_error(topic.error_code(), out);
}

/// Summarizes a CreateTopics response: `, orders and 2 more topics`, after the first error.
pub(crate) fn create_response(response: CreateTopicsResponse, context: &SummaryContext, out: &mut String) {
    write_errors(response.untyped(), out);
    write_topics(
        response.topics(),
        |topic| [topic.name_field(), None],
        context.names,
        out,
    );
}

/// Summarizes a DeleteTopics request: `, orders and 2 more topics`.
pub(crate) fn delete_request(request: DeleteTopicsRequest, context: &SummaryContext, out: &mut String) {
    write_topics(
        request.topics(),
        |topic| [topic.name_field(), topic.topic_id_field()],
        context.names,
        out,
    );
    if let Some(first) = request.topic_names().fields().next().and_then(|found| found.text()) {
        out.push_str(", ");
        phrases::write_short(first, out);
        phrases::write_other_names(request.topic_names(), 1, out);
    }
}

/// Summarizes a DeleteTopics response: `, orders and 2 more topics`, after the first error.
pub(crate) fn delete_response(response: DeleteTopicsResponse, context: &SummaryContext, out: &mut String) {
    write_errors(response.untyped(), out);
    write_topics(
        response.responses(),
        |topic| [topic.name_field(), topic.topic_id_field()],
        context.names,
        out,
    );
}

/// Summarizes a Metadata request: `, all topics`, `, no topics`, `, orders and 2 more topics`.
pub(crate) fn metadata_request(request: MetadataRequest, context: &SummaryContext, out: &mut String) {
    match request.topics().declared_len() {
        Some(0) if request.allow_auto_topic_creation().is_none() => out.push_str(", no topics or all"),
        Some(0) => out.push_str(", no topics"),
        Some(_) => write_topics(
            request.topics(),
            |topic| [topic.name_field(), topic.topic_id_field()],
            context.names,
            out,
        ),
        None => out.push_str(", all topics"),
    }
}

/// Summarizes a Metadata response, after the first error: `, orders and 4 more topics, brokers 1 (kafka-1:9092), 2
/// (kafka-2:9092)`. Clients connect to these addresses. The controller id is omitted, because in KRaft mode it names an
/// arbitrary broker.
pub(crate) fn metadata_response(response: MetadataResponse, context: &SummaryContext, out: &mut String) {
    write_errors(response.untyped(), out);
    match response.topics().declared_len() {
        Some(0) => out.push_str(", no topics"),
        _ => write_topics(response.topics(), TopicView::name_and_id, context.names, out),
    }
    let partitions = response.topics().flat_map(|topic| topic.partitions());
    if let count @ 1.. = partitions.filter(|partition| partition.is_under_replicated()).count() {
        out.push_str(", ");
        phrases::write_count(
            count as u64,
            "under-replicated partition",
            "under-replicated partitions",
            out,
        );
    }
    match phrases::array_length(response.brokers()) {
        0 => out.push_str(", no brokers"),
        1 => out.push_str(", broker "),
        _ => out.push_str(", brokers "),
    }
    write_brokers(response.brokers(), out);
}

impl metadata_response::Partition<'_> {
    /// Whether the ISR has fewer members than the partition has replicas, which is normal during a reassignment.
    pub fn is_under_replicated(self) -> bool {
        let sizes = self.isr_nodes().declared_len().zip(self.replica_nodes().declared_len());
        sizes.is_some_and(|(isr, replicas)| isr < replicas)
    }
}

/// Writes the first brokers of a Metadata response: `1 (kafka-1:9092), 2 (kafka-2:9092)`.
fn write_brokers<'a>(brokers: Array<'a, metadata_response::Broker<'a>>, out: &mut String) {
    const MAX_BROKERS: usize = 3;

    for (i, broker) in brokers.enumerate().take(MAX_BROKERS + 1) {
        if i > 0 {
            out.push_str(", ");
        }
        if i == MAX_BROKERS {
            out.push_str("...");
            return;
        }
        let host = broker.host().unwrap_or_default();
        endpoint::write_node(broker.node_id(), host, broker.port().unwrap_or(-1).into(), out);
    }
}
