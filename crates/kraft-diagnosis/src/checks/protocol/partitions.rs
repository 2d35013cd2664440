//! Checks the partitions in Produce and Fetch: Kafka's `ProduceRequest` and `KafkaApis` for requests, and the Java
//! client's `Sender`, `FetchSessionHandler` and `CompletedFetch` for responses.

use foldhash::HashSet;
use kraft_protocol::bytes::{FieldValue, StructView};
use kraft_protocol::decode::records::batch_headers;
use kraft_protocol::schema::messages::FETCH_RESPONSE;
use kraft_protocol::views::{FetchRequest, ProduceRequest};
use kraft_state::RequestedPartitions;
use kraft_state::facts::{Library, PartitionEntry, PartitionKey, TopicPartition, produce};

use super::context::CheckedPdu;
use super::values;
use crate::PeerReaction::{Disconnects, RespondsWith, Stalls};
use crate::{Argument, Finding, rules, say};

rules! {
    /// Fires when the records field of a partition in a Produce request is null instead of holding a record batch.
    problem NULL_PRODUCED = "null_records_produced", Error, Protocol,
        "Produce request has null records", violation(Disconnects);
    /// Fires when a partition in a Produce request of v3 or later has a records field of length zero. It is reported as
    /// a problem only if the server reacts, as Kafka does with INVALID_RECORD.
    problem EMPTY_PRODUCED = "empty_records_produced", Error, Protocol,
        "Produce request has a partition without a batch",
        violation(RespondsWith(&[values::INVALID_RECORD])), if_peer_reacts;
    /// Fires when a Fetch response to a client identified as librdkafka has null records, rather than empty ones, for a
    /// partition without an error.
    warning NULL_FETCHED = "null_records_fetched", Error, Protocol,
        "Fetch response has null records, which librdkafka cannot parse", violation(Stalls);
    /// Fires when the response to a Produce request, or to a consumer's full (not incremental) Fetch request, lacks a
    /// requested partition or has one that was not requested. An empty Fetch response with a top-level error or a
    /// throttle time does not count.
    problem MISMATCH = "partitions_mismatch", Error, Protocol,
        "Partitions in the response do not match the request", violation(Stalls);
    /// Fires when a Fetch response has record batches for a partition, but all of them end before the requested offset.
    /// It is only checked if the connection has no other request in flight and no gap in the capture.
    problem BEFORE_FETCH_OFFSET = "batches_before_fetch_offset", Error, Protocol,
        "Fetched batches end before the fetch offset", violation(Stalls);
}

/// Checks the partitions of a Produce request, and adds them to `requested`.
pub fn check_produce_request(
    request: &CheckedPdu,
    view: ProduceRequest,
    partitions: &[PartitionEntry],
    requested: &mut RequestedPartitions,
) -> Option<Finding> {
    requested.extend(partitions.iter().map(PartitionEntry::key));
    partitions
        .iter()
        .find_map(|partition| check_produced_partition(request, view, partition))
}

fn check_produced_partition(request: &CheckedPdu, view: ProduceRequest, partition: &PartitionEntry) -> Option<Finding> {
    if let Some(violation) = values::check_topic_id(request, partition.topic) {
        return Some(violation);
    }
    let batches = partition.batches();
    let target = || partition.target(&request.state.names);
    if !batches.is_empty() {
        if !batch_headers(batches).next()?.is_transactional || produce::has_transactional_id(view) {
            return None;
        }
        let mistake = say!("a transactional batch, but no transactional id");
        return Some(values::invalid(
            request,
            view.transactional_id_field()?,
            mistake,
            values::NO_TRANSACTIONAL_ID,
        ));
    }

    let records = partition.undecoded_records()?;
    if records.value == FieldValue::Null {
        let cause = say!(
            "{sent} with null records for {target}",
            sent = request.sent(),
            target = target()?
        );
        let remedy =
            "Kafka fails with a NullPointerException, and never responds. Send one batch, or leave the partition out";
        return Some(NULL_PRODUCED.at(records.range(), cause, remedy).about(target()));
    }
    // Before v3, the records are a message set, which may be empty.
    if request.version() < 3 {
        return None;
    }
    let cause = say!(
        "{sent} with empty records for {target}",
        sent = request.sent(),
        target = target()?
    );
    let remedy = "Kafka responds with INVALID_RECORD (87). Send exactly one batch, or leave the partition out";
    Some(EMPTY_PRODUCED.at(records.range(), cause, remedy).about(target()))
}

/// Checks the topics of a Fetch request. If it is a consumer's full fetch (KIP-227), adds its partitions to `requested`.
pub fn check_fetch_request(
    request: &CheckedPdu,
    view: FetchRequest,
    partitions: &[PartitionEntry],
    requested: &mut RequestedPartitions,
) -> Option<Finding> {
    if request.connection.fetch.config.replica_id.is_some() {
        return None;
    }
    if view.session_epoch().is_none_or(|epoch| epoch <= 0) {
        requested.extend(partitions.iter().map(PartitionEntry::key));
    }
    partitions
        .iter()
        .find_map(|partition| values::check_topic_id(request, partition.topic))
}

/// Checks that a Produce or Fetch response has exactly the `requested` partitions.
pub fn check_same_partitions(
    response: &CheckedPdu,
    view: StructView,
    partitions: &[PartitionEntry],
    requested: &[PartitionKey],
) -> Option<Finding> {
    if requested.is_empty() || partitions.iter().map(PartitionEntry::key).eq(requested.iter().copied()) {
        return None;
    }
    // A Fetch response has no partitions if it fails as a whole, or if it throttles the client (KIP-219).
    if view.message() == FETCH_RESPONSE.id && view.has_error_or_throttle() && partitions.is_empty() {
        return None;
    }

    let names = &response.state.names;
    let sent = response.sent();
    let remedy = if view.message() == FETCH_RESPONSE.id {
        "The Java client drops the whole response, and consumes nothing. A full fetch must get exactly its partitions"
    } else {
        "The Java client needs one result for each partition of the request, or its records never complete"
    };
    let wanted: HashSet<PartitionKey> = requested.iter().copied().collect();
    if let Some(extra) = partitions.iter().find(|partition| !wanted.contains(&partition.key())) {
        let cause = say!(
            "{sent} with partition {target}, which was not requested",
            sent,
            target = extra.target(names)?
        );
        return Some(MISMATCH.at(extra.view.range(), cause, remedy).once());
    }

    let present: HashSet<PartitionKey> = partitions.iter().map(PartitionEntry::key).collect();
    let &(topic, index) = requested.iter().find(|key| !present.contains(key))?;
    // Only a hash of the topic is kept, so its name has to come from the response.
    let sibling = partitions.iter().find(|partition| partition.key().0 == topic);
    let target = sibling
        .and_then(|sibling| sibling.target(names))
        .map(|sibling| TopicPartition {
            partition: index.try_into().ok(),
            ..sibling
        });
    let cause = match target {
        Some(target) => say!("{sent} that lacks the requested partition {target}", sent, target),
        None => say!("{sent} that lacks all partitions of a requested topic", sent),
    };
    Some(MISMATCH.says(cause, remedy).once().about(target))
}

/// Checks the records of each partition without an error in a Fetch response.
pub fn check_fetched_records(response: &CheckedPdu, partitions: &[PartitionEntry]) -> Option<Finding> {
    partitions.iter().find_map(|partition| {
        if partition.batches().is_empty() {
            check_null_records(response, partition)
        } else {
            check_fetch_offset(response, partition)
        }
    })
}

fn check_null_records(response: &CheckedPdu, partition: &PartitionEntry) -> Option<Finding> {
    let records = partition.undecoded_records()?;
    if records.value != FieldValue::Null || partition.has_error() {
        return None;
    }
    if response.state.library_of(response.client) != Library::Librdkafka {
        return None;
    }
    let target = partition.target(&response.state.names)?;
    let cause = say!("{sent} with null records for {target}", sent = response.sent(), target);
    let remedy = "librdkafka drops the response with \"invalid MessageSetSize -1\". Send records of length 0 instead";
    Some(NULL_FETCHED.at(records.range(), cause, remedy).once().about(target))
}

fn check_fetch_offset(response: &CheckedPdu, partition: &PartitionEntry) -> Option<Finding> {
    // If responses are out of order, the connection may have the offsets of another request.
    let connection = response.connection;
    if !connection.exchanges.is_empty() || connection.transport.gaps.has_holes() {
        return None;
    }
    let fetch_offset = *connection.fetch.offsets.get(&partition.key())?;
    let mut end = None;
    for batch in batch_headers(partition.batches()) {
        if batch.next_offset > fetch_offset || batch.is_corrupt() {
            return None;
        }
        end = end.max(Some(batch.next_offset));
    }

    let target = partition.target(&response.state.names)?;
    let cause = say!(
        "{sent} whose batches for {target} end at offset {last}, before the fetch offset {offset}",
        sent = response.sent(),
        target,
        last = Argument::Measure(end?.saturating_sub(1)),
        offset = Argument::Measure(fetch_offset)
    );
    let remedy = "The Java client keeps fetching the same offset. A server must set the base offset of each batch that it stores";
    Some(
        BEFORE_FETCH_OFFSET
            .at(partition.view.range(), cause, remedy)
            .once()
            .about(target),
    )
}
