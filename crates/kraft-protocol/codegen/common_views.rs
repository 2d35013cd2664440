//! Views of what several messages or structs have in common, so that one function can read all of them.

/// A view of several messages or structs. The view of each member converts to it with `into`.
pub(crate) struct CommonView {
    /// The name of the generated type.
    pub name: &'static str,
    /// The messages, or structs as `Message.Field.Field`. `*` stands for all messages.
    pub members: &'static [&'static str],
    /// The fields, at any depth. A member may lack some. `A|B` is a field with two names, whose method is `a`.
    pub fields: &'static [&'static str],
}

/// All common views. The build fails if a name matches nothing, or if the members disagree on the type of a field.
pub(crate) const COMMON_VIEWS: &[CommonView] = &[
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
    // The top-level fields that many messages share.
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
    // An ACL in a request, a response or a record.
    CommonView {
        name: "AclEntry",
        members: &[
            "AccessControlEntryRecord",
            "AccessControlRecord",
            "CreateAclsRequest.Creations",
            "DeleteAclsResponse.FilterResults.MatchingAcls",
        ],
        fields: &[
            "ResourceType",
            "ResourceName",
            "PatternType|ResourcePatternType",
            "Principal",
            "Host",
            "Operation",
            "PermissionType",
        ],
    },
    // A request that changes configs.
    CommonView {
        name: "ConfigChangeRequest",
        members: &["AlterConfigsRequest", "IncrementalAlterConfigsRequest"],
        fields: &[
            "Resources",
            "ResourceType",
            "ResourceName",
            "Configs",
            "Name",
            "ConfigOperation",
            "Value",
        ],
    },
    // The response to a request that changes configs.
    CommonView {
        name: "ConfigChangeResponse",
        members: &["AlterConfigsResponse", "IncrementalAlterConfigsResponse"],
        fields: &["Responses", "ErrorCode", "ResourceType", "ResourceName"],
    },
    // The user, the client id or the address that a quota is for.
    CommonView {
        name: "QuotaEntityPart",
        members: &[
            "AlterClientQuotasRequest.Entries.Entity",
            "AlterClientQuotasResponse.Entries.Entity",
            "ClientQuotaRecord.Entity",
        ],
        fields: &["EntityType", "EntityName"],
    },
    // A message that carries, acknowledges or asks for the records of partitions.
    CommonView {
        name: "DataMessage",
        members: &[
            "ProduceRequest",
            "ProduceResponse",
            "FetchRequest",
            "FetchResponse",
            "ShareFetchResponse",
        ],
        fields: &[
            "Topics|TopicData|Responses",
            "Name|Topic",
            "TopicId",
            "Partitions|PartitionData|PartitionResponses",
            "Index|Partition|PartitionIndex",
            "ErrorCode",
            "FetchOffset",
            "HighWatermark",
            "Records",
        ],
    },
    // A response that may send its client to the new leader of a partition (KIP-951).
    CommonView {
        name: "RedirectingResponse",
        members: &["ProduceResponse", "FetchResponse"],
        fields: &[
            "Responses",
            "Partitions|PartitionResponses",
            "ErrorCode",
            "CurrentLeader",
            "LeaderId",
            "LeaderEpoch",
            "NodeEndpoints",
            "Host",
            "Port",
        ],
    },
    // A response that has both the names and the ids of topics.
    CommonView {
        name: "TopicNamingResponse",
        members: &[
            "MetadataResponse",
            "CreateTopicsResponse",
            "DeleteTopicsResponse",
            "DescribeTopicPartitionsResponse",
        ],
        fields: &["Topics|Responses", "Name", "TopicId"],
    },
    // The address that a client is given for a broker.
    CommonView {
        name: "AdvertisedBroker",
        members: &[
            "MetadataResponse.Brokers",
            "FindCoordinatorResponse",
            "FindCoordinatorResponse.Coordinators",
        ],
        fields: &["Key", "NodeId", "Host", "Port"],
    },
    // A partition with its in-sync replicas.
    CommonView {
        name: "IsrPartition",
        members: &[
            "MetadataResponse.Topics.Partitions",
            "AlterPartitionResponse.Topics.Partitions",
            "PartitionChangeRecord",
        ],
        fields: &["PartitionIndex|PartitionId", "Replicas|ReplicaNodes", "Isr|IsrNodes"],
    },
    // The partitions that are assigned to a group member.
    CommonView {
        name: "PartitionAssignment",
        members: &[
            "ConsumerProtocolAssignment",
            "ConsumerGroupHeartbeatResponse.Assignment",
            "ShareGroupHeartbeatResponse.Assignment",
            "ConsumerGroupDescribeResponse.Groups.Members.Assignment",
        ],
        fields: &["TopicPartitions|AssignedPartitions", "Topic", "TopicId", "Partitions"],
    },
    // A response that describes consumer groups and their members.
    CommonView {
        name: "GroupDescriptions",
        members: &["DescribeGroupsResponse", "ConsumerGroupDescribeResponse"],
        fields: &[
            "Groups",
            "ErrorCode",
            "GroupId",
            "GroupState",
            "Members",
            "MemberId",
            "MemberAssignment",
        ],
    },
    // The listeners with which a broker registers, or a voter is added.
    CommonView {
        name: "NodeListeners",
        members: &[
            "BrokerRegistrationRequest",
            "RegisterBrokerRecord",
            "AddRaftVoterRequest",
        ],
        fields: &["Listeners|EndPoints", "Host", "Port"],
    },
    // All that a broker or a controller registers.
    CommonView {
        name: "NodeRegistration",
        members: &[
            "BrokerRegistrationRequest",
            "RegisterBrokerRecord",
            "ControllerRegistrationRequest",
            "RegisterControllerRecord",
        ],
        fields: &[
            "IncarnationId",
            "Listeners|EndPoints",
            "Name",
            "Host",
            "Port",
            "SecurityProtocol",
            "Features",
            "MinSupportedVersion",
            "MaxSupportedVersion",
            "Rack",
            "LogDirs",
        ],
    },
    // A response that describes the partitions of topics.
    CommonView {
        name: "TopicDescriptions",
        members: &["MetadataResponse", "DescribeTopicPartitionsResponse"],
        fields: &["Topics", "ErrorCode", "Name", "TopicId", "Partitions"],
    },
    // A partition with its leader and its replicas, or with the changes of these.
    CommonView {
        name: "PartitionPlacement",
        members: &[
            "MetadataResponse.Topics.Partitions",
            "DescribeTopicPartitionsResponse.Topics.Partitions",
            "PartitionRecord",
            "PartitionChangeRecord",
        ],
        fields: &[
            "PartitionIndex|PartitionId",
            "ErrorCode",
            "Leader|LeaderId",
            "LeaderEpoch",
            "Replicas|ReplicaNodes",
            "Isr|IsrNodes",
            "EligibleLeaderReplicas",
            "AddingReplicas",
            "Directories",
        ],
    },
    // A request that changes the voters (KIP-853).
    CommonView {
        name: "VoterChangeRequest",
        members: &[
            "AddRaftVoterRequest",
            "RemoveRaftVoterRequest",
            "UpdateRaftVoterRequest",
        ],
        fields: &["ClusterId", "CurrentLeaderEpoch", "VoterId", "VoterDirectoryId"],
    },
    // A response that can have the partition of the metadata log.
    CommonView {
        name: "LogResponse",
        members: &[
            "FetchResponse",
            "FetchSnapshotResponse",
            "VoteResponse",
            "BeginQuorumEpochResponse",
            "EndQuorumEpochResponse",
            "DescribeQuorumResponse",
        ],
        fields: &[
            "ErrorCode",
            "Topics|Responses",
            "Name|Topic|TopicName",
            "TopicId",
            "Partitions",
            "Index|PartitionIndex",
            "CurrentLeader",
            "LeaderId",
            "LeaderEpoch",
            "HighWatermark",
            "VoteGranted",
            "Size",
            "Position",
            "UnalignedRecords",
            "NodeEndpoints",
            "NodeId",
            "Host",
            "Port",
        ],
    },
];
