//! Additions to Kafka's definitions: names and meaning of values, secrets, units of arrays, and quirks of APIs. If a
//! rule matches no field, the build fails.

/// The names of values: fields, and the Rust expression of their names. A field is given as `Field` or `Message.Field`,
/// where the message includes its suffix (Request, Response, Record, Key, Value). The first matching rule applies.
pub(crate) const NAMES: &[(&[&str], &str)] = &[
    (&["*ErrorCode"], "ValueNames::ErrorCodes"),
    (
        &["ApiVersionsResponse.ApiKey", "RequestHeader.RequestApiKey"],
        "ValueNames::ApiKeys",
    ),
    (
        &[
            "LogDirs",
            "OfflineLogDirs",
            "CordonedLogDirs",
            "Directories",
            "AssignReplicasToDirsRequest.Id",
            "AssignReplicasToDirsResponse.Id",
        ],
        "ValueNames::DirectoryIds",
    ),
    (&["TopicId"], "ValueNames::TopicIds"),
    (
        &["SecurityProtocol"],
        "ValueNames::Enumeration(values::SECURITY_PROTOCOLS)",
    ),
    (&["IsolationLevel"], "ValueNames::Enumeration(values::ISOLATION_LEVELS)"),
    (
        &[
            "ConfigRecord.ResourceType",
            "DescribeConfigsRequest.ResourceType",
            "DescribeConfigsResponse.ResourceType",
            "AlterConfigsRequest.ResourceType",
            "AlterConfigsResponse.ResourceType",
            "IncrementalAlterConfigsRequest.ResourceType",
            "IncrementalAlterConfigsResponse.ResourceType",
            "ListConfigResourcesResponse.ResourceType",
            "ListConfigResourcesRequest.ResourceTypes",
        ],
        "ValueNames::Enumeration(values::CONFIG_RESOURCES)",
    ),
    (
        &["ResourceType", "ResourceTypeFilter"],
        "ValueNames::Enumeration(values::RESOURCE_TYPES)",
    ),
    (
        &["PatternType", "PatternTypeFilter", "ResourcePatternType"],
        "ValueNames::Enumeration(values::PATTERN_TYPES)",
    ),
    (&["PermissionType"], "ValueNames::Enumeration(values::PERMISSION_TYPES)"),
    (&["Operation"], "ValueNames::Enumeration(values::ACL_OPERATIONS)"),
    (
        &["ConfigSource", "DescribeConfigsResponse.Source"],
        "ValueNames::Enumeration(values::CONFIG_SOURCES)",
    ),
    (&["ConfigType"], "ValueNames::Enumeration(values::CONFIG_TYPES)"),
    (
        &["ConfigOperation"],
        "ValueNames::Enumeration(values::CONFIG_OPERATIONS)",
    ),
    (&["KeyType"], "ValueNames::Enumeration(values::COORDINATOR_TYPES)"),
    (&["ElectionType"], "ValueNames::Enumeration(values::ELECTION_TYPES)"),
    (&["Acks"], "ValueNames::Enumeration(values::ACKS)"),
    (
        &["ListOffsetsRequest.Timestamp"],
        "ValueNames::Special(values::OFFSET_TIMES)",
    ),
    (
        &[
            "FetchRequest.ReplicaId",
            "ListOffsetsRequest.ReplicaId",
            "OffsetForLeaderEpochRequest.ReplicaId",
            "FetchSnapshotRequest.ReplicaId",
        ],
        "ValueNames::Special(values::REPLICAS)",
    ),
    (
        &[
            "LeaderId",
            "PartitionRecord.Leader",
            "PreferredReadReplica",
            "MetadataResponse.ControllerId",
            "DescribeClusterResponse.ControllerId",
        ],
        "ValueNames::Special(values::NODES)",
    ),
    (&["MatchType"], "ValueNames::Enumeration(values::MATCH_TYPES)"),
    (
        &[
            "AlterUserScramCredentialsRequest.Mechanism",
            "DescribeUserScramCredentialsResponse.Mechanism",
            "UserScramCredentialRecord.Mechanism",
            "RemoveUserScramCredentialRecord.Mechanism",
        ],
        "ValueNames::Enumeration(values::SCRAM_MECHANISMS)",
    ),
    (&["UpgradeType"], "ValueNames::Enumeration(values::UPGRADE_TYPES)"),
    (
        &["LeaderRecoveryState"],
        "ValueNames::Enumeration(values::RECOVERY_STATES)",
    ),
    (&["EndpointType"], "ValueNames::Enumeration(values::ENDPOINT_TYPES)"),
    (
        &["BrokerRegistrationChangeRecord.Fenced"],
        "ValueNames::Enumeration(values::FENCING_CHANGES)",
    ),
    (
        &["BrokerRegistrationChangeRecord.InControlledShutdown"],
        "ValueNames::Enumeration(values::SHUTDOWN_CHANGES)",
    ),
    (
        &["ZkMigrationState"],
        "ValueNames::Enumeration(values::MIGRATION_STATES)",
    ),
    (
        &[
            "CompressionType",
            "AcceptedCompressionTypes",
            "Batches.Compression",
            "MessageSets.Compression",
        ],
        "ValueNames::Enumeration(values::COMPRESSION_TYPES)",
    ),
    (
        &["AcknowledgeTypes"],
        "ValueNames::Enumeration(values::ACKNOWLEDGE_TYPES)",
    ),
    (&["DeliveryState"], "ValueNames::Enumeration(values::DELIVERY_STATES)"),
    (&["ShareAcquireMode"], "ValueNames::Enumeration(values::ACQUIRE_MODES)"),
    (&["MemberType"], "ValueNames::Enumeration(values::MEMBER_TYPES)"),
    (&["StatusCode"], "ValueNames::Enumeration(values::STREAMS_STATUS)"),
    (
        &["LeaderAndIsrRequest.Type", "UpdateMetadataRequest.Type"],
        "ValueNames::Enumeration(values::CONTROL_REQUEST_TYPES)",
    ),
    (&["NodeType"], "ValueNames::Enumeration(values::STREAMS_NODES)"),
    (
        &["TopologyDescriptionStatus"],
        "ValueNames::Enumeration(values::DESCRIPTION_STATUS)",
    ),
    (
        &["LeaderAndIsrRequest.Leader", "UpdateMetadataRequest.Leader"],
        "ValueNames::Special(values::OLD_LEADERS)",
    ),
    (
        &["PartitionChangeRecord.Leader"],
        "ValueNames::Special(values::CHANGED_LEADERS)",
    ),
    (&["MetadataRecords.Type"], "ValueNames::MetadataRecords"),
    (
        &["ConsumerOffsetsRecords.Type"],
        "ValueNames::Enumeration(CONSUMER_OFFSETS_TYPES)",
    ),
    (
        &["TransactionStateRecords.Type"],
        "ValueNames::Enumeration(TRANSACTION_STATE_TYPES)",
    ),
    (
        &["ShareGroupStateRecords.Type"],
        "ValueNames::Enumeration(SHARE_GROUP_STATE_TYPES)",
    ),
    (
        &[
            "ConsumerGroupCurrentMemberAssignmentValue.State",
            "ShareGroupCurrentMemberAssignmentValue.State",
        ],
        "ValueNames::Enumeration(values::MEMBER_STATES)",
    ),
    (
        &["StreamsGroupCurrentMemberAssignmentValue.State"],
        "ValueNames::Enumeration(values::STREAMS_MEMBER_STATES)",
    ),
    (
        &["TransactionLogValue.TransactionStatus"],
        "ValueNames::Enumeration(values::TRANSACTION_STATES)",
    ),
    (
        &["ControlRecordTypeSchema.Type", "ControlRecords.Type"],
        "ValueNames::Enumeration(values::CONTROL_RECORDS)",
    ),
    (&["CrcStatus"], "ValueNames::Enumeration(values::CHECKSUMS)"),
    (
        &["Batches.TimestampType"],
        "ValueNames::Enumeration(values::TIMESTAMP_TYPES)",
    ),
];

/// Fields whose values are never shown.
pub(crate) const SECRETS: &[&str] = &[
    "SaslAuthenticateRequest.AuthBytes",
    "SaslAuthenticateResponse.AuthBytes",
    "RenewDelegationTokenRequest.Hmac",
    "ExpireDelegationTokenRequest.Hmac",
    "CreateDelegationTokenResponse.Hmac",
    "DescribeDelegationTokenResponse.Hmac",
    "AlterUserScramCredentialsRequest.Salt",
    "AlterUserScramCredentialsRequest.SaltedPassword",
    "UserScramCredentialRecord.Salt",
    "UserScramCredentialRecord.StoredKey",
    "UserScramCredentialRecord.ServerKey",
];

/// Fields whose names suggest a secret, but that are not secret. The build fails if such a field is neither here nor in
/// [`SECRETS`]. See [`looks_secret`].
pub(crate) const HARMLESS: &[&str] = &[
    "TokenId",
    "TokenAuthenticated",
    "TokenRequesterPrincipalType",
    "TokenRequesterPrincipalName",
];

/// Records that may belong to the metadata log, which contains passwords and keys.
pub(crate) const LOGS: &[&str] = &["FetchResponse.Records", "FetchSnapshotResponse.UnalignedRecords"];

/// Values of configs. They are not shown if the name of the config is sensitive (`schema::configs`), or if the message
/// marks it as sensitive (`decode::secrets`).
pub(crate) const CONFIG_VALUES: &[&str] = &[
    "CreateTopicsRequest.Value",
    "CreateTopicsResponse.Value",
    "AlterConfigsRequest.Value",
    "IncrementalAlterConfigsRequest.Value",
    "DescribeConfigsResponse.Value",
    "ConfigRecord.Value",
    // The configs of internal topics, and `client.tag.*`.
    "StreamsGroupHeartbeatRequest.Value",
    "StreamsGroupDescribeResponse.Value",
    "StreamsGroupTopologyValue.Value",
    "StreamsGroupMemberMetadataValue.Value",
];

/// int64 fields that contain times, in milliseconds since 1970.
pub(crate) const TIMES: &[&str] = &[
    "*Timestamp",
    "*TimestampMs",
    "LogAppendTimeMs",
    "TransactionStartTimeMs",
];

/// Sets of ACL operations.
pub(crate) const OPERATIONS: &[&str] = &["*AuthorizedOperations"];

/// The content of fields, each as a variant of `FieldContent`.
pub(crate) const CONTENTS: &[(&[&str], &str)] = &[
    (
        &[
            "FetchResponse.Topic",
            "FetchSnapshotResponse.Name",
            "ProduceRequest.Name",
        ],
        "TopicName",
    ),
    (
        &[
            "FetchResponse.TopicId",
            "ProduceRequest.TopicId",
            "ShareFetchResponse.TopicId",
        ],
        "TopicId",
    ),
    (&["EnvelopeRequest.RequestData"], "Request"),
    (&["EnvelopeResponse.ResponseData"], "Response"),
    (
        &["EnvelopeRequest.RequestPrincipal"],
        "Versioned(&messages::DEFAULT_PRINCIPAL_DATA)",
    ),
    (&["ProtocolType"], "ProtocolType"),
    (
        &[
            "JoinGroupRequest.Metadata",
            "JoinGroupResponse.Metadata",
            "DescribeGroupsResponse.MemberMetadata",
            "GroupMetadataValue.Subscription",
            "ConsumerGroupMemberMetadataValue.Metadata",
        ],
        "OfConsumer(&messages::CONSUMER_PROTOCOL_SUBSCRIPTION)",
    ),
    (
        &[
            "SyncGroupRequest.Assignment",
            "SyncGroupResponse.Assignment",
            "DescribeGroupsResponse.MemberAssignment",
            "GroupMetadataValue.Assignment",
        ],
        "OfConsumer(&messages::CONSUMER_PROTOCOL_ASSIGNMENT)",
    ),
];

/// Aspects of the previous value: some of its bits, or the result of a check. They have no bytes of their own.
pub(crate) const ASPECTS: &[&str] = &[
    "CrcStatus",
    "Batches.Compression",
    "MessageSets.Compression",
    "Batches.TimestampType",
    "Batches.IsTransactional",
    "Batches.IsControlBatch",
    "Batches.HasDeleteHorizon",
];

/// Values that are derived from others. They have no bytes of their own.
pub(crate) const DERIVED: &[&str] = &[
    "Batches.Offset",
    "Batches.UncompressedSize",
    "MessageSets.RecordOffset",
    "MessageSets.UncompressedSize",
    "MetadataRecords.MetadataRecord",
    "ConsumerOffsetsRecords.ConsumerOffsetsRecord",
    "TransactionStateRecords.TransactionStateRecord",
    "ShareGroupStateRecords.ShareGroupStateRecord",
    "ControlRecords.ControlRecord",
];

/// Singular and plural of what an array counts.
pub(crate) const UNITS: &[(&[&str], &str, &str)] = &[(
    &["LogDirs", "OfflineLogDirs", "CordonedLogDirs", "Directories"],
    "directory",
    "directories",
)];

/// Filter names that do not follow the general rule, without `kraft.`.
pub(crate) const FILTERS: &[(&str, &str)] = &[
    ("RequestHeader.RequestApiKey", "api_key"),
    ("RequestHeader.RequestApiVersion", "api_version"),
    // Everywhere else, `resource.resource_type` has the numbers of config resources.
    (
        "DescribeAclsResponse.ResourceType",
        "describe_acls.resource.resource_type",
    ),
    // All newer records call this field `GroupId`.
    ("LegacyOffsetCommitKey.Group", "group_id"),
    ("OffsetCommitKey.Group", "group_id"),
    ("GroupMetadataKey.Group", "group_id"),
];

/// The APIs that differ from the others on the wire, each with its fields of `ApiQuirks`.
pub(crate) const QUIRKS: &[(&str, &str)] = &[
    ("Fetch", "response_has_log: true"),
    ("FetchSnapshot", "response_has_log: true"),
    ("ControlledShutdown", "header_without_client_id: Versions::range(0, 0)"),
    ("SaslHandshake", "raw_tokens_follow: Versions::range(0, 0)"),
    (
        "ApiVersions",
        "always_response_header_v0: true, error_response_in_v0: true",
    ),
];

/// Whether the name of a field suggests that its value is secret. A key only counts if it consists of bytes.
pub(crate) fn looks_secret(field: &str, kind: &str) -> bool {
    const SECRET_WORDS: [&str; 6] = ["password", "secret", "salt", "hmac", "token", "authbytes"];
    let name = field.to_lowercase();
    let is_binary_key = kind.ends_with("bytes") && name.contains("key");
    is_binary_key || SECRET_WORDS.iter().any(|word| name.contains(word))
}

/// Whether a rule matches a field. A rule is `Field`, `*Suffix` or `Message.Field`.
pub(crate) fn rule_matches(rule: &str, message: &str, field: &str) -> bool {
    if let Some(suffix) = rule.strip_prefix('*') {
        return field.ends_with(suffix);
    }
    match rule.split_once('.') {
        Some((rule_message, rule_field)) => rule_message == message && rule_field == field,
        None => rule == field,
    }
}
