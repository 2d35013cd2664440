//! What tells the episodes of one component and symptom apart.

use kraft_protocol::util::{Endpoint, Name};
use kraft_state::facts::{ClientKey, TopicPartition};

use crate::vocabulary::finding::{Finding, FindingKey};

/// The part of a component that fails. Only a success of the same part ends the episode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Detail {
    /// The component as a whole.
    Whole,
    /// The requests to one server.
    Server(Endpoint),
    /// One of its clients.
    Client(ClientKey),
    /// The requests with this API key.
    Api(i16),
    /// The requests with this API key that are meant for one voter.
    Voter(i16, i32),
    /// The requests with this API version.
    Version(i16),
    /// The requests for a group or a transactional id.
    Key(Name),
    /// A partition while its topic has this id.
    TopicId([u8; 16]),
    /// The admin requests for a config resource, a group or a [subject](kraft_state::facts::Subject), by its hash.
    Resource(u64),
    /// The requests for a topic or a partition. This and `Resource` must sort last.
    Target(TopicPartition),
}

impl Detail {
    /// The topic or partition that a finding is about, or else the whole component.
    pub(crate) fn of(finding: &Finding) -> Detail {
        finding.target.map_or(Detail::Whole, Detail::Target)
    }
}

/// The part of an episode's key that only the store needs. Unlike the [`Detail`], it has no say in which success ends it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StoreKey {
    /// Tells apart the episodes that the same success ends.
    pub(crate) variant: FindingKey,
    /// Set once no later episode may be merged into this past one. The value is the episode's number.
    pub(super) closed_as: Option<u32>,
    /// Whether the cluster is part of the key. That is only so if another cluster has had a failure with the same key
    /// first, so that an episode goes on when its cluster is identified.
    pub(super) is_kept_apart: bool,
}
