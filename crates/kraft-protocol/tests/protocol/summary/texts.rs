//! Tests the texts in the Info column and in the protocol tree, for messages from an independent encoder (kafka-protocol).

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft_protocol::bytes::{ByteReader, FoundValue, StructView, Tape, TapeEvent, node_events};
use kraft_protocol::decode::decode;
use kraft_protocol::schema::{self as tables, FieldType, MessageSpec, messages as schema};
use kraft_protocol::summary::{self, SummaryContext};
use kraft_protocol::util::NameTable;
use uuid::Uuid;

/// The bytes of a message and their tape.
struct Decoded {
    message: &'static MessageSpec,
    bytes: BytesMut,
    tape: Tape,
}

fn decode_body(message: &'static MessageSpec, version: i16, body: &impl Encodable) -> Decoded {
    let mut bytes = BytesMut::new();
    let mut tape = Tape::new();
    body.encode(&mut bytes, version)
        .expect("kafka-protocol should encode the message");
    let mut reader = ByteReader::from_slice(&bytes);
    assert!(
        decode(message, version, &mut reader, &mut tape).is_ok(),
        "{}",
        message.name()
    );
    assert_eq!(reader.remaining(), 0, "{} v{version}", message.name());
    Decoded { message, bytes, tape }
}

/// The text of the Info column after the API, version and direction.
fn info(message: &'static MessageSpec, version: i16, body: &impl Encodable) -> String {
    let Decoded { bytes, tape, .. } = decode_body(message, version, body);
    info_of_tape(message, &tape, &bytes)
}

fn info_of_tape(message: &'static MessageSpec, tape: &Tape, bytes: &[u8]) -> String {
    let mut out = String::new();
    let view = StructView::new(tape.events(), bytes, message.id);
    let context = SummaryContext {
        names: &NameTable::default(),
        sent: None,
    };
    summary::write_message_summary(message, &view, &context, &mut out);
    out
}

/// The labels of all structs of a message, as the tree shows them.
fn labels(message: &'static MessageSpec, version: i16, body: &impl Encodable) -> Vec<String> {
    let decoded = decode_body(message, version, body);
    let mut labels = Vec::new();
    // For each open container, the name that its children inherit.
    let mut names: Vec<Option<FoundValue>> = Vec::new();
    for (i, event) in decoded.tape.events().iter().enumerate() {
        match *event {
            TapeEvent::Open { field: id, .. } => {
                let field = tables::field(id).expect("the field should be in the schema");
                let mut name = names.last().copied().flatten();
                let view = view_of(&decoded, i);
                if matches!(field.kind, FieldType::Struct(_)) && id.ord > 0 {
                    let mut label = field.title.to_owned();
                    summary::write_label(id, &view, name, &NameTable::default(), &mut label);
                    labels.push(label);
                    name = summary::generic::topic_of(&view).or(name);
                }
                names.push(name);
            }
            TapeEvent::Close => drop(names.pop()),
            _ => {}
        }
    }
    labels
}

fn view_of(decoded: &Decoded, at: usize) -> StructView<'_> {
    StructView::new(
        node_events(&decoded.tape.events()[at..]),
        &decoded.bytes,
        decoded.message.id,
    )
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

fn topic(name: &'static str) -> TopicName {
    TopicName(text(name))
}

const METADATA: &str = "__cluster_metadata";
const METADATA_ID: Uuid = Uuid::from_u128(1);
const DIRECTORY: Uuid = Uuid::from_u128(0x92a0_94b5_35c0_4791_a1ed_528f_3032_d92d);

mod fetch {
    use fetch_request::{FetchPartition, FetchTopic, ReplicaState};
    use fetch_response::{FetchableTopicResponse, LeaderIdAndEpoch, PartitionData, SnapshotId};

    use super::*;

    fn partition_at(offset: i64) -> FetchPartition {
        FetchPartition::default()
            .with_fetch_offset(offset)
            .with_last_fetched_epoch(3)
            .with_current_leader_epoch(4)
    }

    #[test]
    fn a_request_shows_the_replica_partition_and_offset() {
        let metadata_topic = |partitions| {
            FetchTopic::default()
                .with_topic_id(METADATA_ID)
                .with_partitions(partitions)
        };
        let replica = ReplicaState::default().with_replica_id(BrokerId(2));
        let request = FetchRequest::default()
            .with_replica_state(replica)
            .with_topics(vec![metadata_topic(vec![partition_at(4000)])]);
        assert_eq!(
            info(&schema::FETCH_REQUEST, 17, &request),
            ", replica 2, __cluster_metadata-0 at 4000 (current epoch 4, last fetched epoch 3)"
        );
        let old = FetchTopic::default().with_topic(topic("orders")).with_partitions(vec![
            partition_at(7),
            partition_at(8),
            partition_at(9),
        ]);
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(vec![old]);
        let expected = ", orders-0 at 7 (current epoch 4, last fetched epoch 3) and 2 more partitions";
        assert_eq!(info(&schema::FETCH_REQUEST, 12, &request), expected);
        let request = FetchRequest::default().with_session_id(77).with_session_epoch(5);
        assert_eq!(info(&schema::FETCH_REQUEST, 13, &request), ", session 77 epoch 5");
    }

    fn partition_with_error(error: i16) -> PartitionData {
        PartitionData::default()
            .with_error_code(error)
            .with_high_watermark(4012)
            .with_records(Some(Bytes::from_static(b"records")))
    }

    fn response(partitions: Vec<PartitionData>) -> FetchResponse {
        let topic = FetchableTopicResponse::default()
            .with_topic_id(METADATA_ID)
            .with_partitions(partitions);
        FetchResponse::default().with_responses(vec![topic])
    }

    #[test]
    fn a_response_shows_the_high_watermark_or_the_error() {
        let info = |response| info(&schema::FETCH_RESPONSE, 17, &response);
        assert_eq!(
            info(response(vec![partition_with_error(0)])),
            ", __cluster_metadata-0, high watermark 4012, 7 bytes"
        );
        let empty = partition_with_error(0).with_records(None);
        assert_eq!(
            info(response(vec![empty])),
            ", __cluster_metadata-0, high watermark 4012, no records"
        );
        assert_eq!(
            info(response(vec![partition_with_error(6), partition_with_error(1)])),
            ", 2 of 2 partitions failed, first with NOT_LEADER_OR_FOLLOWER (6)"
        );
        let expected = ", 2 of 3 partitions: NOT_LEADER_OR_FOLLOWER (6)";
        assert_eq!(
            info(response(vec![
                partition_with_error(0),
                partition_with_error(6),
                partition_with_error(6)
            ])),
            expected
        );
        assert_eq!(
            info(response(vec![partition_with_error(0), partition_with_error(0)])),
            ", 2 partitions, 0 records, 14 bytes"
        );
        let leader = LeaderIdAndEpoch::default()
            .with_leader_id(BrokerId(1))
            .with_leader_epoch(7);
        let fenced = partition_with_error(74).with_current_leader(leader);
        let expected = ", FENCED_LEADER_EPOCH (74), __cluster_metadata-0, leader 1 in epoch 7";
        assert_eq!(info(response(vec![fenced])), expected);
        let snapshot = SnapshotId::default().with_end_offset(4000).with_epoch(3);
        let expected = ", __cluster_metadata-0, fetch snapshot 4000-3 first";
        assert_eq!(
            info(response(vec![partition_with_error(0).with_snapshot_id(snapshot)])),
            expected
        );
        assert_eq!(info(FetchResponse::default().with_session_id(5)), ", nothing new");
        assert_eq!(
            info(FetchResponse::default().with_error_code(70)),
            ", FETCH_SESSION_ID_NOT_FOUND (70)"
        );
    }

    #[test]
    fn a_partition_is_labeled_with_its_topic() {
        let actual = labels(&schema::FETCH_RESPONSE, 17, &response(vec![partition_with_error(6)]));
        assert_eq!(
            actual,
            [
                "Response: __cluster_metadata [0]",
                "Partition: __cluster_metadata-0, NOT_LEADER_OR_FOLLOWER (6)"
            ]
        );
        let topic = FetchableTopicResponse::default()
            .with_topic(topic("orders"))
            .with_partitions(vec![partition_with_error(0)]);
        let actual = labels(
            &schema::FETCH_RESPONSE,
            12,
            &FetchResponse::default().with_responses(vec![topic]),
        );
        assert_eq!(actual, ["Response: orders [0]", "Partition: orders-0"]);
    }
}

mod snapshots {
    use fetch_snapshot_request::{PartitionSnapshot, SnapshotId, TopicSnapshot};
    use fetch_snapshot_response as snapshot_response;

    use super::*;

    #[test]
    fn fetch_snapshot_shows_the_snapshot_and_the_byte_range() {
        let id = SnapshotId::default().with_end_offset(4000).with_epoch(3);
        let partition = PartitionSnapshot::default().with_snapshot_id(id).with_position(512);
        let topic_data = TopicSnapshot::default()
            .with_name(topic(METADATA))
            .with_partitions(vec![partition]);
        let request = FetchSnapshotRequest::default()
            .with_replica_id(BrokerId(2))
            .with_topics(vec![topic_data]);
        let expected = ", replica 2, __cluster_metadata-0 snapshot 4000-3 from byte 512";
        assert_eq!(info(&schema::FETCH_SNAPSHOT_REQUEST, 1, &request), expected);
        let id = snapshot_response::SnapshotId::default()
            .with_end_offset(4000)
            .with_epoch(3);
        let partition = snapshot_response::PartitionSnapshot::default()
            .with_snapshot_id(id)
            .with_size(5678)
            .with_unaligned_records(Bytes::from_static(b"part"));
        let response = |partition| {
            let topic_data = snapshot_response::TopicSnapshot::default()
                .with_name(topic(METADATA))
                .with_partitions(vec![partition]);
            info(
                &schema::FETCH_SNAPSHOT_RESPONSE,
                1,
                &FetchSnapshotResponse::default().with_topics(vec![topic_data]),
            )
        };
        assert_eq!(
            response(partition.clone()),
            ", __cluster_metadata-0 snapshot 4000-3, 4 of 5678 bytes from 0"
        );
        let expected = ", SNAPSHOT_NOT_FOUND (98), __cluster_metadata-0 snapshot 4000-3";
        assert_eq!(response(partition.with_error_code(98)), expected);
    }
}

mod quorum {
    use super::*;

    #[test]
    fn vote_shows_the_candidate_and_the_result() {
        use vote_request::{PartitionData, TopicData};
        let candidate = PartitionData::default()
            .with_replica_id(BrokerId(3))
            .with_replica_epoch(7)
            .with_last_offset(120)
            .with_last_offset_epoch(6)
            .with_pre_vote(true);
        let topic_data = TopicData::default()
            .with_topic_name(topic(METADATA))
            .with_partitions(vec![candidate]);
        let expected = ", candidate 3, epoch 7, log end 120 (epoch 6), pre-vote";
        assert_eq!(
            info(
                &schema::VOTE_REQUEST,
                2,
                &VoteRequest::default().with_topics(vec![topic_data])
            ),
            expected
        );
        let response = |granted, leader| {
            let vote = vote_response::PartitionData::default()
                .with_vote_granted(granted)
                .with_leader_id(BrokerId(leader))
                .with_leader_epoch(7);
            let topic_data = vote_response::TopicData::default().with_partitions(vec![vote]);
            info(
                &schema::VOTE_RESPONSE,
                2,
                &VoteResponse::default().with_topics(vec![topic_data]),
            )
        };
        assert_eq!(response(true, -1), ", granted");
        assert_eq!(response(false, 1), ", rejected, leader 1 in epoch 7");
        assert_eq!(response(false, -1), ", rejected, no leader in epoch 7");
    }

    #[test]
    fn begin_and_end_quorum_epoch_show_the_leader() {
        use begin_quorum_epoch_request as begin;
        use end_quorum_epoch_request as end;
        let leader = begin::PartitionData::default()
            .with_leader_id(BrokerId(1))
            .with_leader_epoch(7);
        let topic_data = begin::TopicData::default().with_partitions(vec![leader]);
        let request = BeginQuorumEpochRequest::default()
            .with_voter_id(BrokerId(2))
            .with_topics(vec![topic_data]);
        assert_eq!(
            info(&schema::BEGIN_QUORUM_EPOCH_REQUEST, 1, &request),
            ", leader 1 in epoch 7, to voter 2"
        );
        let response = BeginQuorumEpochResponse::default().with_error_code(104);
        assert_eq!(
            info(&schema::BEGIN_QUORUM_EPOCH_RESPONSE, 1, &response),
            ", INCONSISTENT_CLUSTER_ID (104)"
        );
        let resigning = end::PartitionData::default()
            .with_leader_id(BrokerId(1))
            .with_leader_epoch(7)
            .with_preferred_successors(vec![2, 3]);
        let topic_data = end::TopicData::default().with_partitions(vec![resigning]);
        let request = EndQuorumEpochRequest::default().with_topics(vec![topic_data]);
        let expected = ", leader 1 in epoch 7 resigns, successors 2, 3";
        assert_eq!(info(&schema::END_QUORUM_EPOCH_REQUEST, 0, &request), expected);
        let partition = end_quorum_epoch_response::PartitionData::default().with_error_code(75);
        let topic_data = end_quorum_epoch_response::TopicData::default().with_partitions(vec![partition]);
        let response = EndQuorumEpochResponse::default().with_topics(vec![topic_data]);
        let expected = ", UNKNOWN_LEADER_EPOCH (75), leader 0 in epoch 0";
        assert_eq!(info(&schema::END_QUORUM_EPOCH_RESPONSE, 1, &response), expected);
    }

    #[test]
    fn describe_quorum_counts_voters_and_observers() {
        use describe_quorum_request as quorum_request;
        use describe_quorum_response::{Listener, Node, PartitionData, ReplicaState, TopicData};
        let topic_data = quorum_request::TopicData::default()
            .with_topic_name(topic(METADATA))
            .with_partitions(vec![Default::default()]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic_data]);
        assert_eq!(
            info(&schema::DESCRIBE_QUORUM_REQUEST, 2, &request),
            ", __cluster_metadata-0"
        );
        let voter = |id| {
            ReplicaState::default()
                .with_replica_id(BrokerId(id))
                .with_log_end_offset(4012)
        };
        let partition = PartitionData::default()
            .with_leader_id(BrokerId(1))
            .with_leader_epoch(4)
            .with_high_watermark(123)
            .with_current_voters(vec![voter(1), voter(2), voter(3)])
            .with_observers(vec![voter(4), voter(5)]);
        let topic_data = TopicData::default()
            .with_topic_name(topic(METADATA))
            .with_partitions(vec![partition]);
        let listener = Listener::default()
            .with_name(text("CONTROLLER"))
            .with_host(text("host"))
            .with_port(9093);
        let node = Node::default().with_node_id(BrokerId(2)).with_listeners(vec![listener]);
        let response = DescribeQuorumResponse::default()
            .with_topics(vec![topic_data])
            .with_nodes(vec![node]);
        let expected = ", leader 1 in epoch 4, high watermark 123, 3 voters, 2 observers";
        assert_eq!(info(&schema::DESCRIBE_QUORUM_RESPONSE, 2, &response), expected);
        let labels = labels(&schema::DESCRIBE_QUORUM_RESPONSE, 2, &response);
        for label in [
            "Partition: __cluster_metadata-0",
            "Current Voter: 3, log end 4012",
            "Observer: 5, log end 4012",
            "Node: 2 (host:9093)",
            "Listener: CONTROLLER://host:9093",
        ] {
            assert!(labels.iter().any(|actual| actual == label), "{label}: {labels:?}");
        }
    }

    #[test]
    fn voter_changes_show_the_voter_and_its_directory() {
        let listener = add_raft_voter_request::Listener::default()
            .with_name(text("CONTROLLER"))
            .with_host(text("host"))
            .with_port(9093);
        let request = AddRaftVoterRequest::default()
            .with_voter_id(4)
            .with_voter_directory_id(DIRECTORY)
            .with_listeners(vec![listener]);
        let voter = ", voter 4 (directory kqCUtTXAR5Gh7VKPMDLZLQ)";
        let expected = format!("{voter}, CONTROLLER://host:9093");
        assert_eq!(info(&schema::ADD_RAFT_VOTER_REQUEST, 0, &request), expected);
        let response = AddRaftVoterResponse::default()
            .with_error_code(126)
            .with_error_message(Some(text("is a voter")));
        assert_eq!(
            info(&schema::ADD_RAFT_VOTER_RESPONSE, 0, &response),
            ", DUPLICATE_VOTER (126): is a voter"
        );
        let request = RemoveRaftVoterRequest::default()
            .with_voter_id(4)
            .with_voter_directory_id(DIRECTORY);
        assert_eq!(info(&schema::REMOVE_RAFT_VOTER_REQUEST, 0, &request), voter);
        let range = update_raft_voter_request::KRaftVersionFeature::default().with_max_supported_version(1);
        let request = UpdateRaftVoterRequest::default()
            .with_voter_id(4)
            .with_voter_directory_id(DIRECTORY)
            .with_k_raft_version_feature(range);
        let expected = format!("{voter}, kraft.version 0-1");
        assert_eq!(info(&schema::UPDATE_RAFT_VOTER_REQUEST, 0, &request), expected);
        let leader = update_raft_voter_response::CurrentLeader::default()
            .with_leader_id(BrokerId(1))
            .with_leader_epoch(7)
            .with_host(text("host"));
        let response = UpdateRaftVoterResponse::default()
            .with_error_code(41)
            .with_current_leader(leader);
        let expected = ", NOT_CONTROLLER (41), leader 1 in epoch 7";
        assert_eq!(info(&schema::UPDATE_RAFT_VOTER_RESPONSE, 0, &response), expected);
    }

    #[test]
    fn voters_in_records_show_their_id_and_endpoint() {
        use voters_record::{Endpoint, Voter};
        let endpoint = Endpoint::default()
            .with_name(text("CONTROLLER"))
            .with_host(text("host"))
            .with_port(9093);
        let voter = Voter::default()
            .with_voter_id(BrokerId(2))
            .with_endpoints(vec![endpoint]);
        let labels = labels(
            &schema::VOTERS_RECORD,
            0,
            &VotersRecord::default().with_voters(vec![voter]),
        );
        assert_eq!(
            labels[..2],
            ["Voter: 2 (host:9093)", "Endpoint: CONTROLLER://host:9093"]
        );
    }
}

mod cluster {
    use super::*;

    #[test]
    fn registrations_show_the_controller_or_broker() {
        let listener = controller_registration_request::Listener::default()
            .with_name(text("CONTROLLER"))
            .with_host(text("host"))
            .with_port(9093);
        let request = ControllerRegistrationRequest::default()
            .with_controller_id(2)
            .with_listeners(vec![listener]);
        let expected = ", controller 2, CONTROLLER://host:9093 (PLAINTEXT)";
        assert_eq!(info(&schema::CONTROLLER_REGISTRATION_REQUEST, 0, &request), expected);
        let response = ControllerRegistrationResponse::default().with_error_code(35);
        assert_eq!(
            info(&schema::CONTROLLER_REGISTRATION_RESPONSE, 0, &response),
            ", UNSUPPORTED_VERSION (35)"
        );
        let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(3));
        assert_eq!(info(&schema::UNREGISTER_BROKER_REQUEST, 0, &request), ", broker 3");
        let response = UnregisterBrokerResponse::default().with_error_code(102);
        assert_eq!(
            info(&schema::UNREGISTER_BROKER_RESPONSE, 0, &response),
            ", BROKER_ID_NOT_REGISTERED (102)"
        );
    }

    #[test]
    fn alter_partition_shows_the_isr() {
        use alter_partition_request::{BrokerState, PartitionData, TopicData};
        let isr = [1, 2].map(|id| BrokerState::default().with_broker_id(BrokerId(id)));
        let partition = PartitionData::default().with_new_isr_with_epochs(isr.to_vec());
        let topic_data = TopicData::default()
            .with_topic_id(Uuid::from_u128(7))
            .with_partitions(vec![partition.clone(), partition]);
        let request = AlterPartitionRequest::default()
            .with_broker_id(BrokerId(3))
            .with_topics(vec![topic_data]);
        let expected = ", broker 3, AAAAAAAAAAAAAAAAAAAABw-0 ISR 1, 2 and 1 more partition";
        assert_eq!(info(&schema::ALTER_PARTITION_REQUEST, 3, &request), expected);
        let partition = alter_partition_response::PartitionData::default()
            .with_isr(vec![BrokerId(1), BrokerId(2)])
            .with_leader_id(BrokerId(1))
            .with_leader_epoch(7);
        let response = |partition| {
            let topic_data = alter_partition_response::TopicData::default()
                .with_topic_id(Uuid::from_u128(7))
                .with_partitions(vec![partition]);
            info(
                &schema::ALTER_PARTITION_RESPONSE,
                3,
                &AlterPartitionResponse::default().with_topics(vec![topic_data]),
            )
        };
        let expected = ", AAAAAAAAAAAAAAAAAAAABw-0 ISR 1, 2, leader 1 in epoch 7";
        assert_eq!(response(partition.clone()), expected);
        let expected = ", INELIGIBLE_REPLICA (107), AAAAAAAAAAAAAAAAAAAABw-0";
        assert_eq!(response(partition.with_error_code(107)), expected);
    }

    #[test]
    fn allocated_producer_ids_are_shown_as_a_range() {
        let request = AllocateProducerIdsRequest::default()
            .with_broker_id(BrokerId(3))
            .with_broker_epoch(6001);
        assert_eq!(
            info(&schema::ALLOCATE_PRODUCER_IDS_REQUEST, 0, &request),
            ", broker 3, epoch 6001"
        );
        let response = AllocateProducerIdsResponse::default()
            .with_producer_id_start(ProducerId(1000))
            .with_producer_id_len(1000);
        assert_eq!(
            info(&schema::ALLOCATE_PRODUCER_IDS_RESPONSE, 0, &response),
            ", producer ids 1000-1999"
        );
        let response = AllocateProducerIdsResponse::default().with_error_code(77);
        assert_eq!(
            info(&schema::ALLOCATE_PRODUCER_IDS_RESPONSE, 0, &response),
            ", STALE_BROKER_EPOCH (77)"
        );
    }

    #[test]
    fn an_update_of_several_features_begins_with_the_metadata_version() {
        let update = |(name, level)| {
            update_features_request::FeatureUpdateKey::default()
                .with_feature(text(name))
                .with_max_version_level(level)
        };
        let updates = [("group.version", 1), ("metadata.version", 25)].map(update);
        let request = UpdateFeaturesRequest::default().with_feature_updates(updates.into());
        assert_eq!(
            info(&schema::UPDATE_FEATURES_REQUEST, 1, &request),
            ", metadata.version 25 (4.0-IV3), UPGRADE and 1 more feature"
        );
    }

    #[test]
    fn a_heartbeat_shows_its_offline_directories() {
        let request = BrokerHeartbeatRequest::default().with_offline_log_dirs(vec![uuid::Uuid::from_u128(1000)]);
        let info = info(&schema::BROKER_HEARTBEAT_REQUEST, 1, &request);
        assert!(info.ends_with(", 1 offline log directory"), "{info}");
    }

    #[test]
    fn feature_levels_show_their_kafka_release() {
        use update_features_request::FeatureUpdateKey;
        use update_features_response::UpdatableFeatureResult;
        let update = FeatureUpdateKey::default()
            .with_feature(text("metadata.version"))
            .with_max_version_level(25)
            .with_upgrade_type(1);
        let request = UpdateFeaturesRequest::default()
            .with_feature_updates(vec![update])
            .with_validate_only(true);
        let level = "metadata.version 25 (4.0-IV3), UPGRADE";
        assert_eq!(
            info(&schema::UPDATE_FEATURES_REQUEST, 1, &request),
            format!(", {level}, validate only")
        );
        assert_eq!(
            labels(&schema::UPDATE_FEATURES_REQUEST, 1, &request),
            [format!("Feature Update: {level}")]
        );
        let result = UpdatableFeatureResult::default()
            .with_feature(text("metadata.version"))
            .with_error_code(95);
        let response = UpdateFeaturesResponse::default().with_results(vec![result]);
        let expected = ", INVALID_UPDATE_VERSION (95), metadata.version";
        assert_eq!(info(&schema::UPDATE_FEATURES_RESPONSE, 1, &response), expected);
    }
}

mod topics {
    use super::*;

    #[test]
    fn create_and_delete_topics_show_the_topic_names() {
        use create_topics_request::CreatableTopic;
        use create_topics_response::CreatableTopicResult;
        let orders = CreatableTopic::default()
            .with_name(topic("orders"))
            .with_num_partitions(3)
            .with_replication_factor(2);
        let request = CreateTopicsRequest::default()
            .with_topics(vec![orders, CreatableTopic::default()])
            .with_validate_only(true);
        let expected = ", orders (3 partitions, replication 2) and 1 more topic, validate only";
        assert_eq!(info(&schema::CREATE_TOPICS_REQUEST, 7, &request), expected);
        assert_eq!(
            labels(&schema::CREATE_TOPICS_REQUEST, 7, &request)[0],
            "Topic: orders (3 partitions, replication 2)"
        );
        let info_for_error = |error| {
            let result = CreatableTopicResult::default()
                .with_name(topic("orders"))
                .with_error_code(error);
            info(
                &schema::CREATE_TOPICS_RESPONSE,
                7,
                &CreateTopicsResponse::default().with_topics(vec![result]),
            )
        };
        assert_eq!(
            [info_for_error(0), info_for_error(36)],
            [", orders", ", TOPIC_ALREADY_EXISTS (36), orders"]
        );
        let old = DeleteTopicsRequest::default().with_topic_names(vec![topic("orders"), topic("bills")]);
        assert_eq!(info(&schema::DELETE_TOPICS_REQUEST, 5, &old), ", orders and bills");
        let long = DeleteTopicsRequest::default().with_topic_names(vec![topic("orders"), topic("orders-archive")]);
        assert_eq!(
            info(&schema::DELETE_TOPICS_REQUEST, 5, &long),
            ", orders and 1 more topic"
        );
        let by_id = delete_topics_request::DeleteTopicState::default()
            .with_name(None)
            .with_topic_id(DIRECTORY);
        let request = DeleteTopicsRequest::default().with_topics(vec![by_id]);
        assert_eq!(
            info(&schema::DELETE_TOPICS_REQUEST, 6, &request),
            ", kqCUtTXAR5Gh7VKPMDLZLQ"
        );
        let deleted = delete_topics_response::DeletableTopicResult::default().with_name(Some(topic("orders")));
        let rejected = deleted.clone().with_error_code(73);
        let response = DeleteTopicsResponse::default().with_responses(vec![deleted, rejected]);
        let expected = ", 1 of 2 topics: TOPIC_DELETION_DISABLED (73), orders and orders";
        assert_eq!(info(&schema::DELETE_TOPICS_RESPONSE, 6, &response), expected);
    }

    #[test]
    fn metadata_shows_the_topics_and_brokers() {
        use metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
        let info_for = |topics| {
            info(
                &schema::METADATA_REQUEST,
                12,
                &MetadataRequest::default().with_topics(topics),
            )
        };
        let named = metadata_request::MetadataRequestTopic::default().with_name(Some(topic("orders")));
        assert_eq!(info_for(None), ", all topics");
        assert_eq!(info_for(Some(Vec::new())), ", no topics");
        assert_eq!(info_for(Some(vec![named.clone(), named])), ", orders and orders");
        let orders = MetadataResponseTopic::default().with_name(Some(topic("orders")));
        let broker = |id: i32| {
            let host = StrBytes::from_string(format!("kafka-{id}"));
            MetadataResponseBroker::default()
                .with_node_id(BrokerId(id))
                .with_host(host)
                .with_port(9092)
        };
        let brokers = vec![broker(1), broker(2)];
        let response = MetadataResponse::default()
            .with_brokers(brokers)
            .with_controller_id(BrokerId(1));
        let response_info = |topics| info(&schema::METADATA_RESPONSE, 12, &response.clone().with_topics(topics));
        assert_eq!(
            response_info(vec![orders.clone()]),
            ", orders, brokers 1 (kafka-1:9092), 2 (kafka-2:9092)"
        );
        let unknown = orders.with_error_code(3);
        assert_eq!(
            response_info(vec![unknown]),
            ", UNKNOWN_TOPIC_OR_PARTITION (3), orders, brokers 1 (kafka-1:9092), 2 (kafka-2:9092)"
        );
    }

    #[test]
    fn a_produce_response_shows_why_a_record_is_invalid() {
        use produce_response::{BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse};
        let text = StrBytes::from_static_str;
        let record = BatchIndexAndErrorMessage::default().with_batch_index_error_message(Some(text("it has no key")));
        let partition = |code| PartitionProduceResponse::default().with_error_code(code);
        let rejected = partition(87)
            .with_record_errors(vec![record])
            .with_error_message(Some(text("rejected")));
        let topics = vec![
            TopicProduceResponse::default()
                .with_name(topic("orders"))
                .with_partition_responses(vec![partition(0), rejected]),
        ];
        let response = ProduceResponse::default().with_responses(topics);
        assert_eq!(
            info(&schema::PRODUCE_RESPONSE, 9, &response),
            ", 1 of 2 partitions: INVALID_RECORD (87): it has no key"
        );
    }

    #[test]
    fn produce_shows_the_partition_size_and_offset() {
        use produce_request::{PartitionProduceData, TopicProduceData};
        use produce_response::{PartitionProduceResponse, TopicProduceResponse};
        let data = PartitionProduceData::default()
            .with_index(3)
            .with_records(Some(Bytes::from_static(b"records")));
        let topic_data = TopicProduceData::default()
            .with_name(topic("orders"))
            .with_partition_data(vec![data]);
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_topic_data(vec![topic_data]);
        assert_eq!(
            info(&schema::PRODUCE_REQUEST, 9, &request),
            ", orders-3, 0 records, 7 bytes, acks all"
        );
        let response = |error| {
            let partition = PartitionProduceResponse::default()
                .with_index(3)
                .with_base_offset(17)
                .with_error_code(error);
            let topic_data = TopicProduceResponse::default()
                .with_name(topic("orders"))
                .with_partition_responses(vec![partition]);
            info(
                &schema::PRODUCE_RESPONSE,
                9,
                &ProduceResponse::default().with_responses(vec![topic_data]),
            )
        };
        assert_eq!(
            [response(0), response(6)],
            [", orders-3 at 17", ", NOT_LEADER_OR_FOLLOWER (6), orders-3"]
        );
    }
}

mod groups {
    use super::*;

    fn group(name: &'static str) -> GroupId {
        GroupId(StrBytes::from_static_str(name))
    }

    #[test]
    fn leave_group_shows_the_reason() {
        use leave_group_request::MemberIdentity;
        let text = StrBytes::from_static_str;
        let member = MemberIdentity::default()
            .with_member_id(text("m-1"))
            .with_reason(Some(text("closing")));
        let mut request = LeaveGroupRequest::default()
            .with_group_id(group("billing"))
            .with_members(vec![member]);
        assert_eq!(
            info(&schema::LEAVE_GROUP_REQUEST, 5, &request),
            ", group billing, member m-1: closing"
        );
        request.members[0].reason = None;
        assert_eq!(
            info(&schema::LEAVE_GROUP_REQUEST, 4, &request),
            ", group billing, member m-1"
        );
    }

    #[test]
    fn join_group_shows_the_reason_without_the_member_id() {
        let request = JoinGroupRequest::default()
            .with_group_id(group("billing"))
            .with_member_id(text("a-b718adec-7e6b-4187-bc34-7afa0bc922a7"))
            .with_reason(Some(text("re-join: a-b718adec-7e6b-4187-bc34-7afa0bc922a7")));
        assert_eq!(
            info(&schema::JOIN_GROUP_REQUEST, 8, &request),
            ", group billing, member a-b718adec...: re-join"
        );
    }

    #[test]
    fn streams_group_heartbeat_shows_the_tasks_only_if_they_have_changed() {
        const NULL: &[u8] = &[0];
        const EMPTY: &[u8] = &[1];
        // The subtopology `0` with the partitions 2 and 1.
        const TASKS: &[u8] = &[2, 2, b'0', 3, 0, 0, 0, 2, 0, 0, 0, 1, 0];

        // kafka-protocol does not have this message.
        let info_for_tasks = |tasks: [&[u8]; 3]| {
            let member_and_epoch = [2, b'm', 0, 0, 0, 5];
            let bytes = [
                &[0; 7][..],
                &member_and_epoch,
                &[0; 12],
                EMPTY,
                &tasks.concat(),
                &[0; 6],
            ]
            .concat();
            let message = &schema::STREAMS_GROUP_HEARTBEAT_RESPONSE;
            let mut tape = Tape::new();
            let mut reader = ByteReader::from_slice(&bytes);
            assert!(decode(message, 0, &mut reader, &mut tape).is_ok());
            info_of_tape(message, &tape, &bytes)
        };
        assert_eq!(info_for_tasks([NULL; 3]), ", member m, epoch 5");
        assert_eq!(info_for_tasks([EMPTY; 3]), ", member m, epoch 5, assigned no tasks");
        assert_eq!(
            info_for_tasks([TASKS, TASKS, EMPTY]),
            ", member m, epoch 5, assigned active tasks 0_[1-2], standby tasks 0_[1-2]"
        );
    }

    #[test]
    fn offset_commit_shows_the_offset() {
        use offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
        let partition = |index| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(index)
                .with_committed_offset(17)
        };
        let topics = vec![
            OffsetCommitRequestTopic::default()
                .with_name(topic("orders"))
                .with_partitions(vec![partition(3), partition(4)]),
        ];
        let request = OffsetCommitRequest::default()
            .with_group_id(group("billing"))
            .with_topics(topics);
        assert_eq!(
            info(&schema::OFFSET_COMMIT_REQUEST, 8, &request),
            ", group billing, orders-3 at 17 and 1 more partition"
        );
    }

    #[test]
    fn consumer_group_heartbeat_shows_joins_and_leaves_by_member_epoch() {
        let info_for_epoch = |epoch| {
            let request = ConsumerGroupHeartbeatRequest::default()
                .with_group_id(group("billing"))
                .with_member_epoch(epoch);
            info(&schema::CONSUMER_GROUP_HEARTBEAT_REQUEST, 0, &request)
        };
        let summaries = [0, 5, -1, -2].map(info_for_epoch);
        assert_eq!(
            summaries,
            [", joins", ", epoch 5", ", leaves", ", leaves for a restart"].map(|end| format!(", group billing{end}"))
        );
    }
}

mod configs {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

    use super::*;

    fn request() -> IncrementalAlterConfigsRequest {
        let config = |name, value| AlterableConfig::default().with_name(text(name)).with_value(value);
        let broker = AlterConfigsResource::default()
            .with_resource_type(4)
            .with_resource_name(text("3"));
        IncrementalAlterConfigsRequest::default().with_resources(vec![broker.with_configs(vec![
            config("log.segment.bytes", Some(text("1073741824"))),
            config("retention.ms", None).with_config_operation(1),
            config("listener.name.internal.ssl.key.password", Some(text("hunter2"))),
        ])])
    }

    #[test]
    fn incremental_alter_configs_shows_the_resource_and_operation() {
        let expected = ", BROKER 3: SET log.segment.bytes and 2 more configs";
        assert_eq!(
            info(&schema::INCREMENTAL_ALTER_CONFIGS_REQUEST, 1, &request()),
            expected
        );
        let result = incremental_alter_configs_response::AlterConfigsResourceResponse::default()
            .with_error_code(40)
            .with_resource_type(2)
            .with_resource_name(text("orders"));
        let response = IncrementalAlterConfigsResponse::default().with_responses(vec![result]);
        let expected = ", INVALID_CONFIG (40), TOPIC orders";
        assert_eq!(
            info(&schema::INCREMENTAL_ALTER_CONFIGS_RESPONSE, 1, &response),
            expected
        );
    }

    #[test]
    fn a_config_is_labeled_with_its_value_but_never_with_a_password() {
        assert_eq!(
            labels(&schema::INCREMENTAL_ALTER_CONFIGS_REQUEST, 1, &request()),
            [
                "Resource: BROKER 3",
                "Config: SET log.segment.bytes = 1073741824",
                "Config: DELETE retention.ms = null",
                "Config: SET listener.name.internal.ssl.key.password = (not shown)",
            ]
        );
    }
}

mod security {
    use super::*;

    #[test]
    fn sasl_messages_show_mechanisms_and_session_lifetimes() {
        let request = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
        assert_eq!(info(&schema::SASL_HANDSHAKE_REQUEST, 1, &request), ", mechanism PLAIN");
        let response = SaslHandshakeResponse::default()
            .with_error_code(33)
            .with_mechanisms(vec![text("SCRAM-SHA-512")]);
        let expected = ", UNSUPPORTED_SASL_MECHANISM (33), server has SCRAM-SHA-512";
        assert_eq!(info(&schema::SASL_HANDSHAKE_RESPONSE, 1, &response), expected);
        let response = SaslAuthenticateResponse::default().with_session_lifetime_ms(3_600_000);
        assert_eq!(
            info(&schema::SASL_AUTHENTICATE_RESPONSE, 2, &response),
            ", session 3600000 ms"
        );
        let response = SaslAuthenticateResponse::default()
            .with_error_code(58)
            .with_error_message(Some(text("no such user")));
        let expected = ", SASL_AUTHENTICATION_FAILED (58): no such user";
        assert_eq!(info(&schema::SASL_AUTHENTICATE_RESPONSE, 2, &response), expected);
    }

    #[test]
    fn acls_and_quotas_show_their_principals_and_entities() {
        let acl = create_acls_request::AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(text("orders"))
            .with_resource_pattern_type(3)
            .with_principal(text("User:alice"))
            .with_operation(3)
            .with_permission_type(3);
        let request = CreateAclsRequest::default().with_creations(vec![acl]);
        let expected = "TOPIC orders LITERAL User:alice READ ALLOW";
        assert_eq!(info(&schema::CREATE_ACLS_REQUEST, 3, &request), format!(", {expected}"));
        assert_eq!(
            labels(&schema::CREATE_ACLS_REQUEST, 3, &request),
            [format!("Creation: {expected}")]
        );
        let entity = |kind, name| {
            alter_client_quotas_request::EntityData::default()
                .with_entity_type(text(kind))
                .with_entity_name(name)
        };
        let rate = alter_client_quotas_request::OpData::default()
            .with_key(text("producer_byte_rate"))
            .with_value(1024.0);
        let entry = alter_client_quotas_request::EntryData::default()
            .with_entity(vec![entity("user", Some(text("alice"))), entity("client-id", None)])
            .with_ops(vec![rate]);
        let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
        assert_eq!(
            info(&schema::ALTER_CLIENT_QUOTAS_REQUEST, 1, &request),
            ", user alice, client-id default"
        );
        assert_eq!(
            labels(&schema::ALTER_CLIENT_QUOTAS_REQUEST, 1, &request),
            [
                "Entry: user alice, client-id default",
                "Entity Data: user alice",
                "Entity Data: client-id default",
                "Op: producer_byte_rate = 1024",
            ]
        );
    }
}

mod generic {
    use super::*;

    #[test]
    fn other_messages_are_described_by_their_fields() {
        let group = |id| GroupId(text(id));
        let request = DescribeGroupsRequest::default().with_groups(vec![group("orders"), group("bills")]);
        assert_eq!(
            info(&schema::DESCRIBE_GROUPS_REQUEST, 5, &request),
            ", orders and bills"
        );
        let partition =
            |index| offset_delete_request::OffsetDeleteRequestPartition::default().with_partition_index(index);
        let orders = offset_delete_request::OffsetDeleteRequestTopic::default()
            .with_name(topic("orders"))
            .with_partitions([4, 0, 1].map(partition).to_vec());
        let request = OffsetDeleteRequest::default()
            .with_group_id(group("g"))
            .with_topics(vec![orders.clone(), orders]);
        let expected = ", group g, orders [0-1, 4] and 1 more topic";
        assert_eq!(info(&schema::OFFSET_DELETE_REQUEST, 0, &request), expected);
        let request = FindCoordinatorRequest::default()
            .with_key_type(1)
            .with_coordinator_keys(vec![text("tx")]);
        assert_eq!(info(&schema::FIND_COORDINATOR_REQUEST, 4, &request), ", transaction tx");
    }

    #[test]
    fn the_info_column_stays_short_for_long_strings() {
        let long = StrBytes::from_string("x".repeat(3000));
        let request = JoinGroupRequest::default()
            .with_group_id(GroupId(long.clone()))
            .with_protocol_type(long.clone())
            .with_member_id(StrBytes::from_static_str("m"));
        let info = info(&schema::JOIN_GROUP_REQUEST, 5, &request);
        assert!(info.len() < 150 && info.contains("xxx..."), "{info}");
    }
}
