//! A consumer of the partition `orders-0` in the group `billing`, step by step.

use std::ops::Range;

use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use kafka_protocol::messages::offset_fetch_response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};
use kraft_net::Side;

use super::batches::fetch_response;
use super::scenario::{ConnectionHandle, HOST_1, Scenario};
use super::scenes::progress::records;

/// The name of the topic that the consumer reads.
pub fn orders() -> TopicName {
    TopicName("orders".into())
}

/// The group of the consumer.
pub fn billing() -> GroupId {
    GroupId("billing".into())
}

/// Encodes a message of the consumer protocol in version 0, with its version prefix.
pub fn versioned(message: &impl Encodable) -> bytes::Bytes {
    let mut bytes = vec![0, 0];
    message.encode(&mut bytes, 0).expect("version 0 exists");
    bytes.into()
}

/// An OffsetCommit request of `member`, and a response with the error code `error`.
pub fn offset_commit(member: &'static str, offset: i64, error: i16) -> (OffsetCommitRequest, OffsetCommitResponse) {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(orders())
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(billing())
        .with_generation_id_or_member_epoch(if member.is_empty() { -1 } else { 1 })
        .with_member_id(member.into());
    let partition = OffsetCommitResponsePartition::default().with_error_code(error);
    let response_topic = OffsetCommitResponseTopic::default()
        .with_name(orders())
        .with_partitions(vec![partition]);
    (
        request.with_topics(vec![topic]),
        OffsetCommitResponse::default().with_topics(vec![response_topic]),
    )
}

/// The consumer `worker`, with one connection.
pub struct Consumer<'t> {
    /// The scenario that the consumer's messages are added to.
    pub scenario: &'t mut Scenario,
    /// The connection for all its requests.
    pub connection: ConnectionHandle,
    generation: i32,
    /// Whether the consumer has `isolation.level=read_committed`.
    pub is_read_committed: bool,
    /// The last stable offset in Fetch responses, if a transaction is open.
    pub last_stable_offset: Option<i64>,
}

impl<'t> Consumer<'t> {
    /// Connects and joins the group as its only member. The consumer is assigned `partitions` partitions of the topic.
    pub fn join(scenario: &'t mut Scenario, partitions: i32) -> Consumer<'t> {
        scenario.client_id = "worker";
        let connection = scenario.connect(HOST_1);
        let mut consumer = Consumer {
            scenario,
            connection,
            generation: 0,
            is_read_committed: false,
            last_stable_offset: None,
        };
        consumer.rejoin(partitions);
        consumer
    }

    fn exchange<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        response: &(impl Encodable + HeaderVersion),
    ) -> &mut Self {
        self.scenario.client_id = "worker";
        self.scenario.request(self.connection, version, request);
        self.scenario.respond(self.connection, response);
        self
    }

    /// Sends a JoinGroup request without a response.
    pub fn send_join_request(&mut self) -> &mut Self {
        let subscription = versioned(&ConsumerProtocolSubscription::default().with_topics(vec![orders().0]));
        let protocol = JoinGroupRequestProtocol::default()
            .with_name("range".into())
            .with_metadata(subscription);
        let request = JoinGroupRequest::default()
            .with_group_id(billing())
            .with_member_id("a".into());
        let request = request
            .with_session_timeout_ms(45_000)
            .with_protocol_type("consumer".into());
        self.scenario
            .request(self.connection, 5, &request.with_protocols(vec![protocol]));
        self
    }

    /// Completes a rebalance (JoinGroup and SyncGroup) that assigns `partitions` partitions.
    pub fn rejoin(&mut self, partitions: i32) -> &mut Self {
        self.generation += 1;
        self.send_join_request();
        self.scenario.respond(
            self.connection,
            &JoinGroupResponse::default()
                .with_member_id("a".into())
                .with_generation_id(self.generation),
        );
        let topic = TopicPartition::default()
            .with_topic(orders())
            .with_partitions((0..partitions).collect());
        let bytes = versioned(&ConsumerProtocolAssignment::default().with_assigned_partitions(vec![topic]));
        let assignment = SyncGroupRequestAssignment::default()
            .with_member_id("a".into())
            .with_assignment(bytes.clone());
        let request = SyncGroupRequest::default()
            .with_group_id(billing())
            .with_member_id("a".into());
        self.exchange(
            3,
            &request.with_assignments(vec![assignment]),
            &SyncGroupResponse::default().with_assignment(bytes),
        )
    }

    /// Requests metadata. The response lists `brokers` brokers.
    pub fn discover_brokers(&mut self, brokers: i32) -> &mut Self {
        let broker = |id| {
            MetadataResponseBroker::default()
                .with_node_id(BrokerId(id))
                .with_host("kafka".into())
                .with_port(id)
        };
        self.exchange(
            9,
            &MetadataRequest::default(),
            &MetadataResponse::default().with_brokers((1..=brokers).map(broker).collect()),
        )
    }

    /// Requests the committed offset of the group with OffsetFetch.
    pub fn fetch_committed_offset(&mut self, committed: Option<i64>) -> &mut Self {
        let partition = OffsetFetchResponsePartition::default().with_committed_offset(committed.unwrap_or(-1));
        let topic = OffsetFetchResponseTopic::default()
            .with_name(orders())
            .with_partitions(vec![partition]);
        self.exchange(
            7,
            &OffsetFetchRequest::default().with_group_id(billing()),
            &OffsetFetchResponse::default().with_topics(vec![topic]),
        )
    }

    /// Requests the latest offset of the partition with ListOffsets.
    pub fn seek_to_end(&mut self) -> &mut Self {
        let partition = ListOffsetsPartition::default().with_timestamp(-1);
        let topic = ListOffsetsTopic::default()
            .with_name(orders())
            .with_partitions(vec![partition]);
        self.exchange(
            7,
            &ListOffsetsRequest::default().with_topics(vec![topic]),
            &ListOffsetsResponse::default(),
        )
    }

    /// Fetches at `offset`. The response has `batches` and the high watermark `end`.
    pub fn fetch(&mut self, offset: i64, batches: Vec<u8>, end: i64) -> &mut Self {
        self.fetch_with_log_start(0, offset, batches, end)
    }

    /// Like [`Self::fetch`], for a partition whose log start offset is `start`.
    pub fn fetch_with_log_start(&mut self, start: i64, offset: i64, batches: Vec<u8>, end: i64) -> &mut Self {
        let topic = FetchTopic::default()
            .with_topic(orders())
            .with_partitions(vec![FetchPartition::default().with_fetch_offset(offset)]);
        let request = FetchRequest::default()
            .with_isolation_level(self.is_read_committed.into())
            .with_topics(vec![topic]);
        let mut response = fetch_response("orders", batches);
        let partition = &mut response.responses[0].partitions[0];
        partition.log_start_offset = start;
        partition.high_watermark = end;
        partition.last_stable_offset = self.last_stable_offset.unwrap_or(end);
        self.exchange(12, &request, &response)
    }

    /// Fetches the record at `offset`, which is the last one.
    pub fn fetch_record(&mut self, offset: i64) -> &mut Self {
        self.fetch(offset, records(offset..offset + 1), offset + 1)
    }

    /// Works as it should: every 5 s, it sends a heartbeat, fetches one of these records, and commits it.
    pub fn consume(&mut self, offsets: Range<i64>) -> &mut Self {
        for offset in offsets {
            self.heartbeat_after(5).fetch_record(offset).commit(offset + 1);
        }
        self
    }

    /// Commits an offset successfully.
    pub fn commit(&mut self, offset: i64) -> &mut Self {
        let (request, response) = offset_commit("a", offset, 0);
        self.exchange(8, &request, &response)
    }

    /// Sends a heartbeat that gets this error code.
    pub fn fail_heartbeat(&mut self, error: i16) -> &mut Self {
        let heartbeat = HeartbeatRequest::default()
            .with_group_id(billing())
            .with_member_id("a".into());
        self.exchange(4, &heartbeat, &HeartbeatResponse::default().with_error_code(error))
    }

    /// Fetches at `offset`, and gets this error code and this preferred read replica.
    pub fn fetch_in_vain(&mut self, offset: i64, error: i16, replica: i32) -> &mut Self {
        let topic = FetchTopic::default()
            .with_topic(orders())
            .with_partitions(vec![FetchPartition::default().with_fetch_offset(offset)]);
        let mut response = fetch_response("orders", Vec::new());
        let partition = &mut response.responses[0].partitions[0];
        partition.error_code = error;
        partition.preferred_read_replica = BrokerId(replica);
        partition.high_watermark = offset;
        self.exchange(12, &FetchRequest::default().with_topics(vec![topic]), &response)
    }

    /// Closes the connection from the given side.
    pub fn close(&mut self, side: Side) -> &mut Self {
        self.scenario.close(self.connection, side);
        self
    }

    /// Goes on with a new connection, as after a restart.
    pub fn reconnect(&mut self) -> &mut Self {
        self.close(Side::A);
        self.connection = self.scenario.connect(HOST_1);
        self
    }

    /// Waits for `seconds`, then sends a heartbeat.
    pub fn heartbeat_after(&mut self, seconds: i64) -> &mut Self {
        self.scenario.pause(seconds * 1000);
        let heartbeat = HeartbeatRequest::default()
            .with_group_id(billing())
            .with_member_id("a".into());
        self.exchange(4, &heartbeat, &HeartbeatResponse::default())
    }

    /// Runs `action` with the iteration number `times` times, each time after a pause of `seconds` and a heartbeat.
    pub fn repeat(&mut self, times: i64, seconds: i64, action: impl Fn(&mut Self, i64) -> &mut Self) -> &mut Self {
        for iteration in 0..times {
            action(self.heartbeat_after(seconds), iteration);
        }
        self
    }
}
