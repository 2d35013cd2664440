//! Descriptions of fields for Wireshark's status bar. The tree already shows the name of a field, so a description says
//! more than that: what a number counts, or what a special value means.
//!
//! A suffix stands for all filters that end with it. If one of them means something else, it has an entry of its own,
//! above the general one. Fields without an entry are shown with their names, and arrays with what they count. If an
//! entry matches no filter, the build fails.

/// Suffixes of filter names, with their description. The first entry that matches a filter applies.
const DESCRIPTIONS: &[(&[&str], &str)] = &[
    // Around messages.
    (&["length"], "Number of bytes that follow"),
    (
        &["api_key"],
        "What the client wants, such as Fetch or BrokerRegistration",
    ),
    (&["api_version"], "Version of the request and of its response"),
    (&["correlation_id"], "The response has the same number as its request"),
    (&["client_id"], "Name of the client, from its configuration (client.id)"),
    (&["undecoded"], "Bytes that the plugin could not decode"),
    (&["tagged_field.tag"], "Number of the tagged field"),
    (&["tagged_field.size"], "Number of bytes in the tagged field"),
    (
        &["tagged_field.data"],
        "Content of a tagged field that the plugin does not know",
    ),
    (
        &["throttle_time_ms"],
        "How long the client must wait because it exceeded a quota; 0 if it did not",
    ),
    (&["timeout_ms"], "How long the server may take for this request"),
    (&["validate_only"], "The request is only checked, and changes nothing"),
    // Errors.
    (
        &["error_code"],
        "An error code at any depth; 0 means success. To find failures, use kraft.error",
    ),
    (
        &[
            "error_message",
            "acknowledge_error_message",
            "batch_index_error_message",
        ],
        "The server's description of the error",
    ),
    // Records of the internal topics.
    (&["consumer_offsets_record"], "Key of a record in __consumer_offsets"),
    (&["transaction_state_record"], "Key of a record in __transaction_state"),
    (&["share_group_state_record"], "Key of a record in __share_group_state"),
    (
        &[
            "consumer_offsets_record.version",
            "transaction_state_record.version",
            "share_group_state_record.version",
        ],
        "Version of the record's value",
    ),
    (
        &["group_metadata.leader"],
        "Id of the member that computes the assignment",
    ),
    (
        &["group_metadata.protocol"],
        "The assignor that the members have agreed on, such as range",
    ),
    (
        &["member.rebalance_timeout"],
        "How long the coordinator waits for the member to rejoin, in milliseconds",
    ),
    (
        &["member.session_timeout"],
        "After this many milliseconds without a heartbeat, the member is removed from the group",
    ),
    (&["metadata_hash"], "Hash of the subscribed topics and their partitions"),
    (
        &["consumer_group_regular_expression.version"],
        "Offset in the metadata log at which the regular expression was resolved",
    ),
    // Brokers and controllers.
    (
        &["broker_id"],
        "node.id of the broker. Metadata and FindCoordinator have kraft.node_id instead",
    ),
    (&["node_id"], "node.id of the broker or controller"),
    (
        &["controller_id"],
        "node.id of the controller. In KRaft mode, clients get the id of any broker",
    ),
    (
        &["broker_epoch", "replica_state.replica_epoch"],
        "Number that the controller gave the broker when it registered; -1 if unknown",
    ),
    (
        &["previous_broker_epoch"],
        "Epoch of the broker before its last clean shutdown; -1 if there was none",
    ),
    (
        &["incarnation_id"],
        "Id of the process: each start of a broker or controller has a new one",
    ),
    (
        &["cluster_id"],
        "Id of the cluster, from meta.properties. All nodes of a cluster must have the same",
    ),
    (&["controller_epoch"], "Number that increases with each new controller"),
    (
        &["rack"],
        "Where the broker runs (broker.rack), such as an availability zone",
    ),
    (
        &["rack_id"],
        "Where the client runs (client.rack), such as an availability zone",
    ),
    (
        &["current_metadata_offset"],
        "How far the broker has read the metadata log",
    ),
    (&["is_caught_up"], "The broker has read nearly all of the metadata log"),
    (
        &["is_fenced"],
        "A fenced broker is registered, but clients do not use it",
    ),
    (
        &["broker_registration_change.fenced"],
        "Whether the broker was fenced or unfenced by this record",
    ),
    (&["fenced"], "A fenced broker is registered, but clients do not use it"),
    (
        &["want_fence"],
        "The broker asks to be fenced, because it starts or stops",
    ),
    (&["want_shut_down"], "The broker asks whether it may shut down"),
    (&["should_shut_down"], "The broker may shut down now"),
    (
        &["in_controlled_shutdown"],
        "The broker is shutting down and gives away its partitions",
    ),
    (
        &["is_migrating_zk_broker"],
        "The broker still uses ZooKeeper and migrates to KRaft",
    ),
    (
        &["zk_migration_ready"],
        "All settings for the migration from ZooKeeper are there",
    ),
    (&["log_dir"], "Directory for the partitions of a broker (log.dirs)"),
    (&["offline_log_dirs"], "Number of directories that failed"),
    (
        &["cordoned_log_dirs"],
        "Number of directories that get no new partitions",
    ),
    (
        &["security_protocol"],
        "Whether connections are encrypted (SSL) and require SASL authentication",
    ),
    (
        &[
            "acl.host",
            "creation.host",
            "matching_acl.host",
            "access_control_entry.host",
        ],
        "Address of the client, or * for all",
    ),
    (
        &["access_control_entry.id", "remove_access_control_entry.id"],
        "Id of the access control entry",
    ),
    (
        &["host", "host_name", "v0_host"],
        "Host name or address, as clients use it",
    ),
    (&["port", "v0_port"], "TCP port, as clients use it"),
    // Versions and features.
    (
        &["kraft_version_feature.min_supported_version"],
        "Lowest kraft.version that the node supports",
    ),
    (
        &["kraft_version_feature.max_supported_version"],
        "Highest kraft.version that the node supports",
    ),
    (
        &["min_supported_version"],
        "Lowest level of the feature that the node supports",
    ),
    (
        &["max_supported_version"],
        "Highest level of the feature that the node supports",
    ),
    (
        &["supported_feature.min_version"],
        "Lowest level of the feature that the server supports",
    ),
    (
        &["supported_feature.max_version"],
        "Highest level of the feature that the server supports",
    ),
    (&["min_version"], "Oldest version of the API that the server supports"),
    (&["max_version"], "Newest version of the API that the server supports"),
    (
        &["feature_level", "max_version_level"],
        "Level of the feature that all nodes use; 0 means that it is off",
    ),
    (
        &["finalized_features_epoch"],
        "Increases whenever a feature gets a new level; -1 if unknown",
    ),
    (
        &["upgrade_type"],
        "Whether the level may go down, and information may be lost",
    ),
    (&["client_software_name"], "Name of the client library"),
    (&["client_software_version"], "Version of the client library"),
    // Quorum.
    (
        &["leader_id"],
        "node.id of the leader; -1 if there is none or it is unknown",
    ),
    (&["join_group.leader"], "Member that distributes the partitions"),
    (&["leader"], "node.id of the leader; -1 if there is none"),
    (
        &["current_leader_epoch"],
        "Leader epoch that the client knows; -1 if it knows none",
    ),
    (
        &["leader_epoch"],
        "Number that increases with each new leader; -1 if unknown",
    ),
    (&["replica_epoch"], "Leader epoch that the sender knows"),
    (&["voter_id"], "node.id of the controller that votes"),
    (&["candidate_id"], "node.id of the controller that wants to lead"),
    (
        &["replica_id"],
        "node.id of the broker or controller that reads; -1 for consumers",
    ),
    (&["vote_granted"], "The voter agrees that this candidate leads"),
    (
        &["pre_vote"],
        "Only a question whether the candidate would win. No epoch changes",
    ),
    (
        &["preferred_successor"],
        "node.id of a controller that should lead next",
    ),
    (
        &["last_fetched_epoch"],
        "Leader epoch of the last record that the reader has; -1 if it has none",
    ),
    (
        &["last_offset_epoch"],
        "Leader epoch of the last record that the candidate has",
    ),
    (&["last_offset"], "Offset of the last record"),
    (
        &["voter_directory_id", "replica_directory_id", "candidate_directory_id"],
        "Id of the directory with the metadata log",
    ),
    (
        &["last_fetch_timestamp"],
        "When the leader last heard from this node; -1 if unknown",
    ),
    (
        &["last_caught_up_timestamp"],
        "When this node last had all records; -1 if unknown",
    ),
    (
        &["ack_when_committed"],
        "The response comes only when the new set of voters is committed",
    ),
    // Topics and partitions.
    (&["topic"], "Name of a topic, also if the message only has its id"),
    (
        &["partition"],
        "Index of a partition in any topic of the message. For one topic, use kraft.topic_partition",
    ),
    (
        &["topic_partition"],
        "A partition with its topic, such as orders-1. An id stands for a topic whose name is unknown",
    ),
    (
        &["topic_id"],
        "Id of the topic: a topic that is deleted and recreated gets another one",
    ),
    (&["is_internal"], "Kafka itself uses the topic, for example for offsets"),
    (
        &["allow_auto_topic_creation"],
        "The broker may create topics that do not exist",
    ),
    (
        &["num_partitions"],
        "Number of partitions to create; -1 for the broker's default",
    ),
    (&["topic.count"], "Number of partitions that the topic should have"),
    (
        &["replication_factor"],
        "Number of copies of each partition; -1 for the broker's default",
    ),
    (
        &["partition_epoch"],
        "Increases whenever leader or replicas of the partition change",
    ),
    (
        &["isr", "isr_nodes", "new_isr"],
        "Number of replicas that have all records (in-sync replicas)",
    ),
    (
        &["isr_element", "isr_node", "new_isr_element"],
        "node.id of a replica that has all records (in-sync replica)",
    ),
    (
        &["eligible_leader_replicas"],
        "Number of replicas that may lead, although they are not in sync",
    ),
    (
        &["eligible_leader_replica"],
        "node.id of a replica that may lead, although it is not in sync",
    ),
    (&["last_known_elr"], "Number of replicas that could lead before"),
    (
        &["replica", "replica_node"],
        "node.id of a broker that has a copy of the partition",
    ),
    (
        &["adding_replica"],
        "node.id of a broker that gets a copy of the partition",
    ),
    (
        &["removing_replica"],
        "node.id of a broker that gives up its copy of the partition",
    ),
    (
        &["offline_replica"],
        "node.id of a broker whose copy of the partition cannot be used",
    ),
    (
        &["leader_recovery_state"],
        "Whether the leader may have lost records (unclean election)",
    ),
    (
        &["election_type"],
        "Whether a replica without all records may become the leader",
    ),
    // Offsets.
    (&["fetch_offset"], "Offset of the first record that the client wants"),
    (
        &["high_watermark"],
        "Consumers can read up to this offset: the records before it are on all in-sync replicas",
    ),
    (
        &["last_stable_offset"],
        "Transactions before this offset are finished; -1 if unknown",
    ),
    (&["log_start_offset"], "Oldest offset that still exists; -1 if unknown"),
    (
        &["log_end_offset"],
        "Offset that the next record will get; -1 if unknown",
    ),
    (&["low_watermark"], "Oldest offset that still exists"),
    (
        &["committed_offset"],
        "The offset at which the group resumes consuming; -1 if it has committed nothing",
    ),
    (
        &["committed_leader_epoch"],
        "Leader epoch of the last record that was read; -1 if unknown",
    ),
    (&["committed_metadata"], "Text that the client stores with the offset"),
    (&["offset_lag"], "How far this copy is behind"),
    (&["partition.lag"], "How far the group is behind in this partition"),
    (
        &["diverging_epoch.end_offset"],
        "From this offset on, the reader has other records than the leader",
    ),
    (
        &["snapshot_id.end_offset"],
        "The snapshot contains everything before this offset",
    ),
    (&["end_offset"], "Offset after the last one of this epoch"),
    // Fetch and Produce.
    (&["max_wait_ms"], "How long the server may wait for new records"),
    (&["min_bytes"], "The server may wait until it has this many bytes"),
    (
        &["max_bytes", "partition_max_bytes"],
        "Most bytes that the client wants",
    ),
    (
        &["isolation_level"],
        "Whether the client also gets records of unfinished transactions",
    ),
    (
        &["session_epoch"],
        "Number of the request in the session; 0 begins one, -1 ends it",
    ),
    (
        &["session_id"],
        "With a session, the client only names the partitions that have changed; 0 means none",
    ),
    (
        &["preferred_read_replica"],
        "Broker that is nearer to the client; -1 for the leader",
    ),
    (
        &["acks"],
        "How many copies must exist before the producer gets a response; 0 means no response",
    ),
    (
        &["partition_response.base_offset"],
        "Offset of the first new record; -1 after an error",
    ),
    (
        &["log_append_time_ms"],
        "When the broker stored the records; -1 if they keep the producer's time",
    ),
    (&["batch_index"], "Index of the rejected record in its batch, from 0"),
    (
        &["partition.records", "partition_produce_data.records"],
        "Records, in batches",
    ),
    (&["unaligned_records"], "A part of the snapshot"),
    // Records.
    (
        &["record_batch.base_offset"],
        "Offset of the first record; a placeholder in a Produce request",
    ),
    (
        &["record_batch.batch_length"],
        "Number of bytes that follow in this batch",
    ),
    (
        &["record_batch.partition_leader_epoch"],
        "Number of the leader that stored the batch",
    ),
    (&["magic"], "Version of the format of records"),
    (&["crc"], "Checksum of the bytes that follow"),
    (&["crc.status"], "Whether the checksum is right"),
    (
        &["last_offset_delta"],
        "Offset of the last record less that of the first",
    ),
    (&["base_timestamp"], "Time of the first record"),
    (&["record_batch.max_timestamp"], "Time of the newest record"),
    (
        &["base_sequence"],
        "Number of the first record, which shows lost and repeated batches; -1 if unused",
    ),
    (&["is_transactional"], "The records belong to a transaction"),
    (
        &["is_control_batch"],
        "The batch has no data, but the end of a transaction or a change of the quorum",
    ),
    (
        &["has_delete_horizon"],
        "The batch contains deletions that will be removed",
    ),
    (&["compression"], "How the records are compressed"),
    (
        &["timestamp_type"],
        "Whether the producer or the broker has set the time",
    ),
    (
        &["record.timestamp_delta"],
        "Time of the record less that of the first one in its batch",
    ),
    (
        &["record.offset_delta"],
        "Offset of the record less that of the first one in its batch",
    ),
    (
        &["record.offset"],
        "Offset of the record in its partition. In a Produce request, it comes from the response",
    ),
    (
        &["record_set.offset"],
        "Offset as written: a placeholder in a Produce request, and maybe relative inside a compressed message",
    ),
    (
        &["record_batch.uncompressed_size"],
        "Number of bytes of the records after decompression",
    ),
    (
        &["record.timestamp", "record_set.timestamp"],
        "When the record was produced or stored",
    ),
    (&["record_batch.compressed"], "Records that could not be decompressed"),
    (&["metadata_record.type"], "What the record changes in the cluster"),
    (
        &["metadata_record.frame_version"],
        "Version of the format of metadata records",
    ),
    // Producers and transactions.
    (
        &["producer_id", "v3_and_below_producer_id"],
        "Id that the broker gave the producer; -1 if it has none",
    ),
    (
        &["producer_epoch", "v3_and_below_producer_epoch"],
        "A producer with an older epoch is fenced; -1 if it has none",
    ),
    (
        &["transactional_id"],
        "Name of the producer for transactions (transactional.id)",
    ),
    (
        &["committed"],
        "True if the transaction was committed, false if it was aborted",
    ),
    (
        &["transaction_result"],
        "True if the transaction was committed, false if it was aborted",
    ),
    (
        &["transaction_timeout_ms"],
        "After this time, the broker aborts the transaction",
    ),
    (
        &["verify_only"],
        "Only asks whether the partition belongs to the transaction",
    ),
    // Groups.
    (&["group_id"], "Name of the group (group.id)"),
    (&["generation_id"], "Increases with each rebalance; -1 if unknown"),
    (
        &["member_epoch"],
        "State of the member: 0 joins the group, -1 leaves it",
    ),
    (
        &["group_epoch"],
        "Increases whenever the members or their topics change",
    ),
    (
        &["assignment_epoch"],
        "Group epoch for which the partitions were distributed",
    ),
    (
        &["generation_id_or_member_epoch"],
        "State of the member; -1 if it is in no group",
    ),
    (
        &["member_id"],
        "Id of the member in its group; empty if it has none yet",
    ),
    (
        &["group_instance_id", "instance_id"],
        "Fixed name of the member (group.instance.id), which it keeps after a restart",
    ),
    (
        &["session_timeout_ms"],
        "After this time without a heartbeat, the member is removed from the group",
    ),
    (
        &["rebalance_timeout_ms"],
        "How long the group waits until all members have joined again",
    ),
    (&["heartbeat_interval_ms"], "How often the member must send a heartbeat"),
    (&["reason"], "Why the member joins or leaves, in the client's words"),
    (&["protocol_type"], "What the group is for: consumer, connect or others"),
    (&["protocol_name"], "How the partitions are distributed"),
    (&["skip_assignment"], "The group leader has nothing to distribute"),
    (
        &["group_state"],
        "State of the group, such as Stable or PreparingRebalance",
    ),
    (&["require_stable"], "The broker waits for unfinished transactions"),
    (
        &["coordinator.key", "coordinator_key"],
        "Name of the group or transaction whose broker is looked for",
    ),
    (&["key_type"], "Whether the key names a group or a transaction"),
    (
        &["retention_time_ms"],
        "How long the offset is kept; -1 for the broker's default",
    ),
    // Authentication and authorization.
    (&["mechanism"], "The SASL mechanism, such as PLAIN or SCRAM-SHA-512"),
    (
        &["auth_bytes"],
        "A SASL token. It may contain a password, so it is not shown",
    ),
    (
        &["session_lifetime_ms"],
        "After this time, the client must re-authenticate; 0 means never",
    ),
    (&["iterations"], "How often the password is hashed"),
    (&["principal"], "Who gets or loses the permission, such as User:alice"),
    (&["operation"], "What is allowed or denied"),
    (&["permission_type"], "Whether the operation is allowed or denied"),
    (
        &["pattern_type", "resource_pattern_type"],
        "Whether the name is complete or only the beginning of names",
    ),
    (
        &[
            "authorized_operations",
            "cluster_authorized_operations",
            "topic_authorized_operations",
        ],
        "What the client may do here, one bit for each operation",
    ),
    (&["hmac"], "The secret part of the token, which is not shown"),
    // Configuration.
    (&["is_sensitive"], "The value is secret"),
    (&["is_default"], "Nobody has set the value"),
    (&["read_only"], "The value can only change with a restart"),
    (&["config_source", "synonym.source"], "Where the value comes from"),
    (&["config_operation"], "Whether the value is set, removed or extended"),
    // Arrays whose names do not say what they count.
    (
        &["partition_data", "partition_result", "results_by_partition"],
        "Number of partitions",
    ),
    (
        &["topic_data", "v3_and_below_topics", "results_by_topic_v3_and_below"],
        "Number of topics",
    ),
    (
        &["forgotten_topics_data"],
        "Number of topics that the client no longer reads",
    ),
    (
        &["adding_replicas"],
        "Number of brokers that get a copy of the partition",
    ),
    (
        &["removing_replicas"],
        "Number of brokers that give up their copy of the partition",
    ),
    (&["groups_names"], "Number of groups"),
    (&["dirs"], "Number of directories"),
    (&["entity"], "Number of names that identify whose quota this is"),
    (&["ops"], "Number of changes"),
    (&["source_topic_regex"], "Number of patterns for names of topics"),
    (&["states_filter"], "Number of states of groups to list; 0 for all"),
    (&["types_filter"], "Number of types of groups to list; 0 for all"),
    (&["status"], "Number of conditions that the member must know of"),
    (&["old_style_offsets"], "Number of offsets"),
    // Forwarded requests.
    (
        &["request_data"],
        "The client's request, which the broker forwards to the controller",
    ),
    (
        &["response_data"],
        "The controller's response, which the broker passes to the client",
    ),
    (&["request_principal"], "Who has sent the request to the broker"),
    (
        &["client_host_address"],
        "Address of the client that has sent the request to the broker",
    ),
];

/// The entry that describes a filter.
pub(crate) struct Description {
    /// The suffix that matched.
    pub suffix: &'static str,
    /// The text for the status bar.
    pub text: &'static str,
}

/// Finds the description of a filter, whose name is given without `kraft.`. Returns `None` if no entry matches.
pub(crate) fn find(filter: &str) -> Option<Description> {
    for (suffixes, text) in DESCRIPTIONS {
        for suffix in *suffixes {
            let Some(before) = filter.strip_suffix(suffix) else {
                continue;
            };
            if before.is_empty() || before.ends_with('.') {
                return Some(Description { suffix, text });
            }
        }
    }
    None
}

/// Iterates over the suffixes of all entries.
pub(crate) fn all_suffixes() -> impl Iterator<Item = &'static str> {
    DESCRIPTIONS.iter().flat_map(|(suffixes, _)| suffixes.iter().copied())
}
