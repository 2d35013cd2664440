//! Names of values as Kafka writes them: API keys, error codes, security protocols, metadata.version levels, ACLs and
//! other enumerations. `codegen/overlay.rs` assigns them to fields.
//!
//! The comment of each table names the Kafka class that it comes from.

use super::error_codes::ErrorCode;
use crate::util::text::bytes_equal;

/// The table with the names for the values of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ValueNames {
    /// The values have no names.
    None,
    /// The names of APIs, as in Kafka's `ApiKeys`.
    ApiKeys,
    /// Error codes, see `error_name`.
    ErrorCodes,
    /// Log directory ids, see [`reserved_directory`].
    DirectoryIds,
    /// Topic ids. Their names may be known from other messages of the capture.
    TopicIds,
    /// Types of records in the metadata log (`MetadataRecordType`).
    MetadataRecords,
    /// An enumeration, in which every value has a name.
    Enumeration(&'static Enumeration),
    /// Numbers of which only some have a name, such as -1 for "no node".
    Special(&'static Enumeration),
}

/// Pairs of value and name, in ascending order of the values.
pub(crate) type Enumeration = [(i64, &'static str)];

/// Kafka's `SecurityProtocol`.
pub static SECURITY_PROTOCOLS: &Enumeration = &[(0, "PLAINTEXT"), (1, "SSL"), (2, "SASL_PLAINTEXT"), (3, "SASL_SSL")];
/// Kafka's `IsolationLevel`.
pub(crate) static ISOLATION_LEVELS: &Enumeration = &[(0, "READ_UNCOMMITTED"), (1, "READ_COMMITTED")];
/// Kafka's `ResourceType`, for ACLs.
pub static RESOURCE_TYPES: &Enumeration = &[
    (0, "UNKNOWN"),
    (1, "ANY"),
    (2, "TOPIC"),
    (3, "GROUP"),
    (4, "CLUSTER"),
    (5, "TRANSACTIONAL_ID"),
    (6, "DELEGATION_TOKEN"),
    (7, "USER"),
];
/// Kafka's `PatternType`.
pub static PATTERN_TYPES: &Enumeration = &[
    (0, "UNKNOWN"),
    (1, "ANY"),
    (2, "MATCH"),
    (3, "LITERAL"),
    (4, "PREFIXED"),
];
/// Kafka's `AclPermissionType`.
pub static PERMISSION_TYPES: &Enumeration = &[(0, "UNKNOWN"), (1, "ANY"), (2, "DENY"), (3, "ALLOW")];
/// Kafka's `AclOperation`.
pub static ACL_OPERATIONS: &Enumeration = &[
    (0, "UNKNOWN"),
    (1, "ANY"),
    (2, "ALL"),
    (3, "READ"),
    (4, "WRITE"),
    (5, "CREATE"),
    (6, "DELETE"),
    (7, "ALTER"),
    (8, "DESCRIBE"),
    (9, "CLUSTER_ACTION"),
    (10, "DESCRIBE_CONFIGS"),
    (11, "ALTER_CONFIGS"),
    (12, "IDEMPOTENT_WRITE"),
    (13, "CREATE_TOKENS"),
    (14, "DESCRIBE_TOKENS"),
    (15, "TWO_PHASE_COMMIT"),
];
/// Kafka's `ConfigResource.Type`.
pub static CONFIG_RESOURCES: &Enumeration = &[
    (0, "UNKNOWN"),
    (2, "TOPIC"),
    (4, "BROKER"),
    (8, "BROKER_LOGGER"),
    (16, "CLIENT_METRICS"),
    (32, "GROUP"),
];
/// Kafka's `DescribeConfigsResponse.ConfigSource`.
pub(crate) static CONFIG_SOURCES: &Enumeration = &[
    (0, "UNKNOWN"),
    (1, "TOPIC_CONFIG"),
    (2, "DYNAMIC_BROKER_CONFIG"),
    (3, "DYNAMIC_DEFAULT_BROKER_CONFIG"),
    (4, "STATIC_BROKER_CONFIG"),
    (5, "DEFAULT_CONFIG"),
    (6, "DYNAMIC_BROKER_LOGGER_CONFIG"),
    (7, "CLIENT_METRICS_CONFIG"),
    (8, "GROUP_CONFIG"),
];
/// Kafka's `DescribeConfigsResponse.ConfigType`.
pub(crate) static CONFIG_TYPES: &Enumeration = &[
    (0, "UNKNOWN"),
    (1, "BOOLEAN"),
    (2, "STRING"),
    (3, "INT"),
    (4, "SHORT"),
    (5, "LONG"),
    (6, "DOUBLE"),
    (7, "LIST"),
    (8, "CLASS"),
    (9, "PASSWORD"),
];
/// The type of passwords in [`CONFIG_TYPES`].
pub(crate) const PASSWORD: i64 = 9;
/// Kafka's `AlterConfigOp.OpType`.
pub static CONFIG_OPERATIONS: &Enumeration = &[(0, "SET"), (1, "DELETE"), (2, "APPEND"), (3, "SUBTRACT")];
/// Kafka's `FindCoordinatorRequest.CoordinatorType`.
pub(crate) static COORDINATOR_TYPES: &Enumeration = &[(0, "GROUP"), (1, "TRANSACTION"), (2, "SHARE")];
/// Kafka's `ElectionType`.
pub(crate) static ELECTION_TYPES: &Enumeration = &[(0, "PREFERRED"), (1, "UNCLEAN")];
/// Kafka's `ProduceRequest`.
pub(crate) static ACKS: &Enumeration = &[(-1, "all"), (0, "none"), (1, "leader")];
/// Kafka's `ListOffsetsRequest`.
pub(crate) static OFFSET_TIMES: &Enumeration = &[
    (-6, "EARLIEST_PENDING_UPLOAD"),
    (-5, "LATEST_TIERED"),
    (-4, "EARLIEST_LOCAL"),
    (-3, "MAX_TIMESTAMP"),
    (-2, "EARLIEST"),
    (-1, "LATEST"),
];
/// Kafka's `FetchRequest`.
pub(crate) static REPLICAS: &Enumeration = &[
    (-3, "FUTURE_LOCAL_REPLICA"),
    (-2, "DEBUGGING_CONSUMER"),
    (-1, "CONSUMER"),
];
/// -1 as a node id stands for no node.
pub(crate) static NODES: &Enumeration = &[(-1, "none")];
/// Kafka's `LeaderAndIsr`, up to 3.9. -1: no leader; -2: the topic is being deleted.
pub(crate) static OLD_LEADERS: &Enumeration = &[(-2, "topic is being deleted"), (-1, "none")];
/// Kafka's `LeaderConstants`.
pub(crate) static CHANGED_LEADERS: &Enumeration = &[(-2, "no change"), (-1, "none")];
/// Kafka's `DescribeClientQuotasRequest`.
pub(crate) static MATCH_TYPES: &Enumeration = &[(0, "EXACT"), (1, "DEFAULT"), (2, "SPECIFIED")];
/// Kafka's `ScramMechanism`.
pub(crate) static SCRAM_MECHANISMS: &Enumeration = &[(0, "UNKNOWN"), (1, "SCRAM-SHA-256"), (2, "SCRAM-SHA-512")];
/// Kafka's `FeatureUpdate.UpgradeType`.
pub(crate) static UPGRADE_TYPES: &Enumeration = &[
    (0, "UNKNOWN"),
    (1, "UPGRADE"),
    (2, "SAFE_DOWNGRADE"),
    (3, "UNSAFE_DOWNGRADE"),
];
/// Kafka's `LeaderRecoveryState`.
pub(crate) static RECOVERY_STATES: &Enumeration = &[(-1, "NO_CHANGE"), (0, "RECOVERED"), (1, "RECOVERING")];
/// Kafka's `EndpointType`.
pub(crate) static ENDPOINT_TYPES: &Enumeration = &[(0, "UNKNOWN"), (1, "BROKER"), (2, "CONTROLLER")];
/// Kafka's `BrokerRegistrationFencingChange`.
pub(crate) static FENCING_CHANGES: &Enumeration = &[(-1, "UNFENCE"), (0, "NONE"), (1, "FENCE")];
/// Kafka's `BrokerRegistrationInControlledShutdownChange`.
pub(crate) static SHUTDOWN_CHANGES: &Enumeration = &[(0, "NONE"), (1, "IN_CONTROLLED_SHUTDOWN")];
/// Kafka's `ZkMigrationState`, up to 3.9.
pub static MIGRATION_STATES: &Enumeration = &[
    (0, "NONE"),
    (1, "MIGRATION"),
    (2, "PRE_MIGRATION"),
    (3, "POST_MIGRATION"),
    (4, "ZK"),
];
/// Kafka's `CompressionType`.
pub(crate) static COMPRESSION_TYPES: &Enumeration = &[(0, "none"), (1, "gzip"), (2, "snappy"), (3, "lz4"), (4, "zstd")];
/// Kafka's `AcknowledgeType`.
pub(crate) static ACKNOWLEDGE_TYPES: &Enumeration =
    &[(0, "GAP"), (1, "ACCEPT"), (2, "RELEASE"), (3, "REJECT"), (4, "RENEW")];
/// Kafka's `RecordState`, for share groups.
pub(crate) static DELIVERY_STATES: &Enumeration = &[
    (0, "AVAILABLE"),
    (1, "ACQUIRED"),
    (2, "ACKNOWLEDGED"),
    (3, "ARCHIVING"),
    (4, "ARCHIVED"),
];
/// Kafka's `MemberState` of consumer groups and share groups, in the group coordinator.
pub(crate) static MEMBER_STATES: &Enumeration = &[
    (0, "STABLE"),
    (1, "UNREVOKED_PARTITIONS"),
    (2, "UNRELEASED_PARTITIONS"),
    (127, "UNKNOWN"),
];
/// Kafka's `MemberState` of streams groups, in the group coordinator.
pub(crate) static STREAMS_MEMBER_STATES: &Enumeration = &[
    (1, "STABLE"),
    (2, "UNREVOKED_TASKS"),
    (3, "UNRELEASED_TASKS"),
    (127, "UNKNOWN"),
];
/// Kafka's `TransactionState`, in the transaction coordinator.
pub(crate) static TRANSACTION_STATES: &Enumeration = &[
    (0, "Empty"),
    (1, "Ongoing"),
    (2, "PrepareCommit"),
    (3, "PrepareAbort"),
    (4, "CompleteCommit"),
    (5, "CompleteAbort"),
    (6, "Dead"),
    (7, "PrepareEpochFence"),
];
/// Kafka's `ShareAcquireMode`.
pub(crate) static ACQUIRE_MODES: &Enumeration = &[(0, "BATCH_OPTIMIZED"), (1, "RECORD_LIMIT")];
/// Kafka's `ConsumerGroupDescribeResponse`.
pub(crate) static MEMBER_TYPES: &Enumeration = &[(-1, "UNKNOWN"), (0, "CLASSIC"), (1, "CONSUMER")];
/// Kafka's `StreamsGroupHeartbeatResponse.Status`.
pub(crate) static STREAMS_STATUS: &Enumeration = &[
    (0, "STALE_TOPOLOGY"),
    (1, "MISSING_SOURCE_TOPICS"),
    (2, "INCORRECTLY_PARTITIONED_TOPICS"),
    (3, "MISSING_INTERNAL_TOPICS"),
    (4, "SHUTDOWN_APPLICATION"),
    (5, "ASSIGNMENT_DELAYED"),
    (6, "MISSING_CLIENT_TAGS"),
];
/// The status of a streams group with this name, at compile time.
pub const fn streams_status(name: &str) -> i64 {
    let mut i = 0;
    while i < STREAMS_STATUS.len() {
        if bytes_equal(STREAMS_STATUS[i].1.as_bytes(), name.as_bytes()) {
            return STREAMS_STATUS[i].0;
        }
        i += 1;
    }
    panic!("no status has this name")
}
/// Kafka's `StreamsGroupTopologyDescriptionConverter`.
pub(crate) static STREAMS_NODES: &Enumeration = &[(1, "SOURCE"), (2, "PROCESSOR"), (3, "SINK")];
/// Kafka's `StreamsGroupTopologyDescriptionStatus`.
pub(crate) static DESCRIPTION_STATUS: &Enumeration =
    &[(0, "NOT_REQUESTED"), (1, "NOT_STORED"), (2, "ERROR"), (3, "AVAILABLE")];
/// Kafka's `AbstractControlRequest.Type`, up to 3.9.
pub(crate) static CONTROL_REQUEST_TYPES: &Enumeration = &[(0, "UNKNOWN"), (1, "INCREMENTAL"), (2, "FULL")];
/// Kafka's `ControlRecordType`.
pub(crate) static CONTROL_RECORDS: &Enumeration = &[
    (0, "ABORT"),
    (1, "COMMIT"),
    (2, "LEADER_CHANGE"),
    (3, "SNAPSHOT_HEADER"),
    (4, "SNAPSHOT_FOOTER"),
    (5, "KRAFT_VERSION"),
    (6, "KRAFT_VOTERS"),
];
/// The result of a checksum test, as Wireshark names it (`proto_checksum_vals`).
pub(crate) static CHECKSUMS: &Enumeration = &[(0, "Bad"), (1, "Good"), (2, "Unverified")];
/// Kafka's `TimestampType`.
pub(crate) static TIMESTAMP_TYPES: &Enumeration = &[(0, "CREATE_TIME"), (1, "LOG_APPEND_TIME")];

/// The name of a value in an enumeration, or `None` if it has none.
pub fn enum_name(names: &Enumeration, value: impl Into<i64>) -> Option<&'static str> {
    let value = value.into();
    names.iter().find(|(number, _)| *number == value).map(|(_, name)| *name)
}

/// The name of an error code (Kafka's `Errors`, -1 to 136).
pub(crate) fn error_name(code: i16) -> Option<&'static str> {
    ErrorCode::from_code(code.into()).map(|error| error.name)
}

/// Kafka's name for a reserved directory id (`DirectoryId`).
pub fn reserved_directory(id: [u8; 16]) -> Option<&'static str> {
    match u128::from_be_bytes(id) {
        0 => Some("MIGRATING"),
        1 => Some("UNASSIGNED"),
        2 => Some("LOST"),
        _ => None,
    }
}

/// The Kafka release of a metadata.version level (Kafka's `MetadataVersion`), or `None` if the level is unknown.
pub fn metadata_version(level: i64) -> Option<&'static str> {
    let index = usize::try_from(level.checked_sub(1)?).ok()?;
    METADATA_VERSIONS.get(index).copied()
}

/// The releases of the metadata.version levels, starting with level 1.
static METADATA_VERSIONS: [&str; 34] = [
    "3.0-IV1", "3.1-IV0", "3.2-IV0", "3.3-IV0", "3.3-IV1", "3.3-IV2", "3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1",
    "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2", "3.7-IV0", "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0",
    "3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0",
    "4.4-IV0", "4.4-IV1", "4.4-IV2", "4.5-IV0",
];

/// The operations in a set (`authorizedOperations`). Bit n stands for the operation with number n.
pub(crate) fn acl_operations(set: i64) -> impl Iterator<Item = &'static str> {
    ACL_OPERATIONS
        .iter()
        .filter(move |(bit, _)| (set >> bit) & 1 == 1)
        .map(|(_, name)| *name)
}

/// The directory id of a replica whose directory has failed, if its broker does not know which one it was (KIP-858).
pub const LOST_DIRECTORY: [u8; 16] = 2u128.to_be_bytes();

/// The meaning of a reserved directory id (Kafka's `DirectoryId`); `None` for the id of a real directory.
pub const fn directory_name(id: [u8; 16]) -> Option<&'static str> {
    match u128::from_be_bytes(id) {
        0 => Some("migrating"),
        1 => Some("unassigned"),
        2 => Some("lost"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_map_to_their_names() {
        assert_eq!(ValueNames::ErrorCodes.name_of(-1), Some("UNKNOWN_SERVER_ERROR"));
        assert_eq!(
            ValueNames::ErrorCodes.name_of(101),
            Some("DUPLICATE_BROKER_REGISTRATION")
        );
        assert_eq!(ValueNames::ErrorCodes.name_of(137), None);
        assert_eq!(ValueNames::ErrorCodes.name_of(-2), None);
        assert_eq!(ValueNames::ErrorCodes.name_of(i64::MAX), None);
        assert_eq!(ValueNames::ApiKeys.name_of(62), Some("BrokerRegistration"));
        assert_eq!(ValueNames::MetadataRecords.name_of(0), Some("RegisterBrokerRecord"));
        assert_eq!(ValueNames::Enumeration(SECURITY_PROTOCOLS).name_of(3), Some("SASL_SSL"));
        assert_eq!(metadata_version(17), Some("3.7-IV2"));
        assert_eq!(metadata_version(i64::MIN), None);
        assert_eq!(
            ValueNames::ErrorCodes.all().count(),
            crate::schema::error_codes::ERROR_CODES.len()
        );
        assert_eq!(ValueNames::ApiKeys.all().count(), super::super::APIS.len());
    }

    #[test]
    fn enumerations_are_those_of_kafka() {
        for (names, value, name) in [
            (ISOLATION_LEVELS, 1, "READ_COMMITTED"),
            (RESOURCE_TYPES, 5, "TRANSACTIONAL_ID"),
            (PATTERN_TYPES, 4, "PREFIXED"),
            (PERMISSION_TYPES, 3, "ALLOW"),
            (ACL_OPERATIONS, 15, "TWO_PHASE_COMMIT"),
            (CONFIG_RESOURCES, 32, "GROUP"),
            (CONFIG_SOURCES, 4, "STATIC_BROKER_CONFIG"),
            (CONFIG_TYPES, PASSWORD, "PASSWORD"),
            (CONFIG_OPERATIONS, 3, "SUBTRACT"),
            (COORDINATOR_TYPES, 2, "SHARE"),
            (ELECTION_TYPES, 1, "UNCLEAN"),
            (ACKS, -1, "all"),
            (OFFSET_TIMES, -6, "EARLIEST_PENDING_UPLOAD"),
            (REPLICAS, -2, "DEBUGGING_CONSUMER"),
            (NODES, -1, "none"),
            (OLD_LEADERS, -2, "topic is being deleted"),
            (CHANGED_LEADERS, -2, "no change"),
            (MATCH_TYPES, 1, "DEFAULT"),
            (SCRAM_MECHANISMS, 2, "SCRAM-SHA-512"),
            (UPGRADE_TYPES, 3, "UNSAFE_DOWNGRADE"),
            (RECOVERY_STATES, 1, "RECOVERING"),
            (ENDPOINT_TYPES, 2, "CONTROLLER"),
            (FENCING_CHANGES, -1, "UNFENCE"),
            (SHUTDOWN_CHANGES, 1, "IN_CONTROLLED_SHUTDOWN"),
            (MIGRATION_STATES, 1, "MIGRATION"),
            (MIGRATION_STATES, 2, "PRE_MIGRATION"),
            (COMPRESSION_TYPES, 4, "zstd"),
            (ACKNOWLEDGE_TYPES, 4, "RENEW"),
            (DELIVERY_STATES, 3, "ARCHIVING"),
            (MEMBER_STATES, 1, "UNREVOKED_PARTITIONS"),
            (STREAMS_MEMBER_STATES, 1, "STABLE"),
            (TRANSACTION_STATES, 4, "CompleteCommit"),
            (ACQUIRE_MODES, 1, "RECORD_LIMIT"),
            (MEMBER_TYPES, 1, "CONSUMER"),
            (STREAMS_STATUS, 6, "MISSING_CLIENT_TAGS"),
            (STREAMS_NODES, 3, "SINK"),
            (DESCRIPTION_STATUS, 3, "AVAILABLE"),
            (CONTROL_REQUEST_TYPES, 2, "FULL"),
            (CONTROL_RECORDS, 6, "KRAFT_VOTERS"),
            (TIMESTAMP_TYPES, 1, "LOG_APPEND_TIME"),
        ] {
            assert_eq!(ValueNames::Enumeration(names).name_of(value), Some(name));
            assert!(names.is_sorted(), "{name}");
        }
    }

    #[test]
    fn int64_fields_have_only_special_names() {
        // epan has another kind of table for 64-bit values.
        let wide = crate::schema::FIELDS
            .iter()
            .filter(|field| matches!(field.kind, crate::schema::FieldType::Int64));
        for field in wide {
            assert!(
                matches!(field.names, ValueNames::None | ValueNames::Special(_)),
                "{}",
                field.name
            );
        }
    }

    #[test]
    fn fields_have_the_names_of_their_values() {
        use crate::schema::messages::*;
        for (id, value, name) in [
            (
                SHARE_FETCH_RESPONSE.id_of("Responses.Response.Partitions.Partition.AcknowledgeErrorCode"),
                121,
                "INVALID_RECORD_STATE",
            ),
            (
                CREATE_TOPICS_RESPONSE.id_of("Topics.Topic.TopicConfigErrorCode"),
                29,
                "TOPIC_AUTHORIZATION_FAILED",
            ),
            (DESCRIBE_ACLS_REQUEST.id_of("ResourceTypeFilter"), 2, "TOPIC"),
            (
                INCREMENTAL_ALTER_CONFIGS_REQUEST.id_of("Resources.Resource.ResourceType"),
                4,
                "BROKER",
            ),
            (FETCH_REQUEST.id_of("ReplicaState.ReplicaId"), -1, "CONSUMER"),
            (
                LIST_OFFSETS_REQUEST.id_of("Topics.Topic.Partitions.Partition.Timestamp"),
                -3,
                "MAX_TIMESTAMP",
            ),
            (UPDATE_METADATA_REQUEST.id_of("Type"), 1, "INCREMENTAL"),
            (CONTROL_RECORD_TYPE_SCHEMA.id_of("Type"), 2, "LEADER_CHANGE"),
            (
                ALTER_PARTITION_REQUEST.id_of("Topics.Topic.Partitions.Partition.LeaderRecoveryState"),
                1,
                "RECOVERING",
            ),
            (
                UPDATE_FEATURES_REQUEST.id_of("FeatureUpdates.FeatureUpdate.UpgradeType"),
                1,
                "UPGRADE",
            ),
            (
                REGISTER_CONTROLLER_RECORD.id_of("EndPoints.EndPoint.SecurityProtocol"),
                1,
                "SSL",
            ),
            (PARTITION_CHANGE_RECORD.id_of("Leader"), -2, "no change"),
        ] {
            let field = crate::schema::field(id).expect("a field of the schema");
            assert_eq!(field.names.name_of(value), Some(name), "{}", field.name);
        }
    }

    #[test]
    fn timestamps_are_times_and_durations_are_not() {
        use crate::schema::FieldStyle;
        let mut times: Vec<&str> = crate::schema::FIELDS
            .iter()
            .filter(|field| field.style == FieldStyle::Time)
            .map(|field| field.name)
            .collect();
        times.sort_unstable();
        times.dedup();
        assert_eq!(
            times,
            [
                "AssignmentTimestamp",
                "BaseTimestamp",
                "CommitTimestamp",
                "CreateTimestamp",
                "CurrentStateTimestamp",
                "ExpirationTimestamp",
                "ExpireTimestamp",
                "ExpiryTimestamp",
                "ExpiryTimestampMs",
                "IssueTimestamp",
                "IssueTimestampMs",
                "LastCaughtUpTimestamp",
                "LastContainedLogTimestamp",
                "LastFetchTimestamp",
                "LastTimestamp",
                "LogAppendTimeMs",
                "MaxTimestamp",
                "MaxTimestampMs",
                "Timestamp",
                "TransactionLastUpdateTimestampMs",
                "TransactionStartTimeMs",
                "TransactionStartTimestampMs",
                "WriteTimestamp"
            ]
        );
    }

    #[test]
    fn sets_of_operations_are_read_bit_by_bit() {
        assert_eq!(acl_operations(0b1_0000_1000).collect::<Vec<_>>(), ["READ", "DESCRIBE"]);
        assert_eq!(acl_operations(i64::from(i32::MIN)).count(), 0);
    }
}
