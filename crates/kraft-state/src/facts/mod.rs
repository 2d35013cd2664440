//! Reads decoded messages into structs with named fields, for the checks and the state.

pub mod admin;
mod client;
mod cluster_change;
mod cluster_name;
mod errors;
pub mod fetch;
pub mod group;
pub mod image;
mod library;
mod log;
mod message;
pub mod metadata;
pub mod offsets;
mod partitions;
pub mod produce;
pub mod quorum;
mod quotas;
pub mod redirects;
mod registration;
mod replicas;
pub(crate) mod retries;
mod sasl;
mod subjects;
mod traffic;
pub mod versions;

pub use admin::AdminRequest;
pub(crate) use client::ForwardedClient;
pub use client::{ClientKey, raft_node_id};
pub use cluster_change::{Acl, ChangeSubject, ChangeValue, ClusterChange, ConfigKey};
pub use cluster_name::ClusterName;
pub(crate) use errors::ResponseErrors;
pub use errors::{NO_TOPIC_ID, ResponseError, TopicPartition};
pub use fetch::{FetchConfig, FetchLimits, FetchedPartition};
pub use group::{GroupRequest, GroupResponse, MemberAction, MemberId, MemberTimeouts, PendingGroupRequest};
pub use library::Library;
pub use log::{LogBatchInfo, LogEntry, LogUpdates};
pub use message::{Facts, MessageContent, RequestInfo};
pub use metadata::{BrokerAddress, BrokerList, TopicLayout};
pub use partitions::{HIGH_WATERMARK, PartitionEntry, PartitionKey, read_partitions};
pub use produce::{Acknowledgment, ProducerSettings};
pub use quorum::{LeaderAndEpoch, PendingQuorumRequest, QuorumContent, QuorumMessage, Vote, VoterChange};
pub use quotas::{QuotaEntity, QuotaTarget};
pub use registration::{
    HeartbeatRequest, HeartbeatResponse, Registration, RegistrationOrigin, SupportedFeature, first_listeners,
    listener_protocols, offline_directories, unknown_security_protocols,
};
pub use replicas::NO_LEADER;
pub use sasl::SaslStep;
pub use subjects::{ResultId, Subject, SubjectResults, Subjects};
pub use traffic::{BatchCodecs, CountedError, MessageTraffic, ProducedRecords, TopicTraffic, TopicUse};
pub use versions::{ApiVersions, Release};

pub(crate) use client::{intern_client_id, is_node_client_id, is_replica_fetcher, node_id_in};
pub(crate) use fetch::AcquiredRecords;
pub(crate) use group::{DescribedGroup, LeavingMember};
pub(crate) use message::PendingCommit;
pub(crate) use offsets::OffsetCommit;
pub(crate) use partitions::partition_key;
pub(crate) use produce::ProduceInfo;
pub(crate) use registration::Directories;
pub(crate) use replicas::{BrokerIds, IsrUpdate};
