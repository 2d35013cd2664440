//! Views of what several messages or structs have in common, so that one function can read all of them.

/// A view of several messages or structs. The view of each member converts to it with `into`.
pub struct CommonView {
    /// The name of the generated type.
    pub name: &'static str,
    /// The messages, or structs as `Message.Field.Field`. `*` stands for all messages.
    pub members: &'static [&'static str],
    /// The fields, at any depth. A member may lack some. `A|B` is a field with two names, whose method is `a`.
    pub fields: &'static [&'static str],
}

/// All common views. The build fails if a name matches nothing, or if the members disagree on the type of a field.
pub const COMMON_VIEWS: &[CommonView] = &[
    // A request that commits offsets, in a transaction or not.
    CommonView {
        name: "AnyOffsetCommit",
        members: &["OffsetCommitRequest", "TxnOffsetCommitRequest"],
        fields: &[
            "TransactionalId",
            "GroupId",
            "GenerationIdOrMemberEpoch",
            "MemberId",
            "Topics",
            "Name",
            "TopicId",
            "Partitions",
            "PartitionIndex",
            "CommittedOffset",
        ],
    },
    // A group in an OffsetFetch request. Old versions have only one, at the top level.
    CommonView {
        name: "OffsetQueryGroup",
        members: &["OffsetFetchRequest", "OffsetFetchRequest.Groups"],
        fields: &["Topics", "Name", "TopicId"],
    },
    // A group in an OffsetFetch response. Old versions have only one, at the top level.
    CommonView {
        name: "OffsetResultGroup",
        members: &["OffsetFetchResponse", "OffsetFetchResponse.Groups"],
        fields: &[
            "GroupId",
            "Topics",
            "Name",
            "TopicId",
            "Partitions",
            "PartitionIndex",
            "CommittedOffset",
        ],
    },
    // A coordinator in a FindCoordinator response. Old versions have only one, at the top level.
    CommonView {
        name: "CoordinatorAddress",
        members: &["FindCoordinatorResponse", "FindCoordinatorResponse.Coordinators"],
        fields: &["Key", "NodeId", "Host", "Port"],
    },
    // A topic or subtopology with the partitions that a member owns or is assigned.
    CommonView {
        name: "PartitionSetEntry",
        members: &[
            "ConsumerProtocolAssignment.AssignedPartitions",
            "ConsumerProtocolSubscription.OwnedPartitions",
            "ConsumerGroupHeartbeatRequest.TopicPartitions",
            "ConsumerGroupHeartbeatResponse.Assignment.TopicPartitions",
            "ShareGroupHeartbeatResponse.Assignment.TopicPartitions",
            "StreamsGroupHeartbeatRequest.ActiveTasks",
            "StreamsGroupHeartbeatRequest.StandbyTasks",
            "StreamsGroupHeartbeatRequest.WarmupTasks",
            "StreamsGroupHeartbeatResponse.ActiveTasks",
            "StreamsGroupHeartbeatResponse.StandbyTasks",
            "StreamsGroupHeartbeatResponse.WarmupTasks",
        ],
        fields: &["Topic", "TopicId", "SubtopologyId", "Partitions"],
    },
    // A request in a share session, which may acknowledge records.
    CommonView {
        name: "ShareSessionRequest",
        members: &["ShareFetchRequest", "ShareAcknowledgeRequest"],
        fields: &[
            "GroupId",
            "MemberId",
            "ShareSessionEpoch",
            "Topics",
            "TopicId",
            "Partitions",
            "PartitionIndex",
            "AcknowledgementBatches",
            "FirstOffset",
            "LastOffset",
            "AcknowledgeTypes",
        ],
    },
    // A listener that a controller announces.
    CommonView {
        name: "ControllerListener",
        members: &[
            "ControllerRegistrationRequest.Listeners",
            "AddRaftVoterRequest.Listeners",
            "UpdateRaftVoterRequest.Listeners",
        ],
        fields: &["Name", "Host", "Port", "SecurityProtocol"],
    },
    // A member of the quorum with its addresses.
    CommonView {
        name: "QuorumNode",
        members: &["DescribeQuorumResponse.Nodes", "VotersRecord.Voters"],
        fields: &["NodeId|VoterId", "Listeners|Endpoints", "Host", "Port"],
    },
    // A voter or observer as the leader of the quorum knows it.
    CommonView {
        name: "ReplicaProgress",
        members: &[
            "DescribeQuorumResponse.Topics.Partitions.CurrentVoters",
            "DescribeQuorumResponse.Topics.Partitions.Observers",
        ],
        fields: &["ReplicaId", "LogEndOffset"],
    },
    // A topic that is to be created, or the result of that.
    CommonView {
        name: "TopicCreation",
        members: &["CreateTopicsRequest.Topics", "CreateTopicsResponse.Topics"],
        fields: &["Name", "NumPartitions", "ReplicationFactor", "ErrorCode"],
    },
    // The users, clients or addresses to which a quota applies.
    CommonView {
        name: "ClientQuotaEntry",
        members: &[
            "DescribeClientQuotasResponse.Entries",
            "AlterClientQuotasRequest.Entries",
            "AlterClientQuotasResponse.Entries",
        ],
        fields: &["Entity", "EntityType", "EntityName", "ErrorCode"],
    },
    CommonView {
        name: "AnyMessage",
        members: &["*"],
        fields: &[
            "BrokerId",
            "ErrorCode",
            "ErrorMessage",
            "GenerationId|MemberEpoch",
            "GroupId",
            "InstanceId|GroupInstanceId",
            "MemberEpoch",
            "MemberId",
            "ProtocolType",
            "RebalanceTimeoutMs",
            "SessionTimeoutMs",
            "ThrottleTimeMs",
            "TransactionalId",
            "ValidateOnly|validateOnly",
        ],
    },
];
