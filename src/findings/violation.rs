//! A violation of Kafka's protocol, as a check returns it.

use super::rule::Rule;
use super::sentence::Sentence;
use super::subject::Goal;
use crate::bytes::tape::ByteRange;
use crate::facts::errors::TopicPartition;
use crate::util::pdu::PduId;

/// A message that Kafka or its Java client rejects, or that loses data.
#[derive(Clone, Debug)]
pub(crate) struct Violation {
    /// The rule, which has a [`ViolationKind`](super::rule::ViolationKind).
    pub(crate) rule: &'static Rule,
    /// The offending bytes.
    pub(crate) range: ByteRange,
    /// The partition that the bytes are about.
    pub(crate) target: Option<TopicPartition>,
    /// The sender, the API and the mistake.
    pub(crate) cause: Sentence,
    /// The reaction of a real peer, and the way to avoid it.
    pub(crate) remedy: Sentence,
    /// The earlier message that the offending one contradicts.
    pub(crate) evidence: Option<PduId>,
    /// The success that shows that the peer tolerates the message after all.
    pub(crate) refuted_by: Option<Goal>,
}

impl Violation {
    /// Creates a violation that is not about a partition.
    pub(crate) fn new(
        rule: &'static Rule,
        range: ByteRange,
        cause: Sentence,
        remedy: impl Into<Sentence>,
    ) -> Violation {
        Violation {
            rule,
            range,
            target: None,
            cause,
            remedy: remedy.into(),
            evidence: None,
            refuted_by: None,
        }
    }

    /// Sets the success that shows that the peer tolerates the message after all.
    pub(crate) const fn unless(mut self, goal: Goal) -> Violation {
        self.refuted_by = Some(goal);
        self
    }

    /// Sets the earlier message that the offending one contradicts.
    pub(crate) const fn citing(mut self, evidence: PduId) -> Violation {
        self.evidence = Some(evidence);
        self
    }

    /// Sets the partition that the violation is about.
    pub(crate) const fn about(mut self, target: Option<TopicPartition>) -> Violation {
        self.target = target;
        self
    }
}
