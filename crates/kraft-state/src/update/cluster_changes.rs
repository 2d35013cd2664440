//! Records the changes of topics, configs, ACLs, quotas, voters, leaders and ISRs for the timeline.

use kraft_protocol::util::{FrameRef, PduRef};

use crate::facts::{ChangeSubject, ChangeValue, ClusterChange, Facts, NO_LEADER, Subject};
use crate::model::capture::coverage::count_sighting;
use crate::model::partition::replicas::PartitionChange;
use crate::model::timeline::changes::Change;
use crate::model::timeline::cluster_changes::Author;
use crate::state::{State, Transition};
use crate::thresholds::REPEATED;

impl State {
    /// Records a change that the newest PDU, a `response`, confirms. It may have taken effect before that response.
    pub(super) fn record_requested_change(&mut self, change: ClusterChange, response: &Facts) {
        let requested = response
            .request
            .and_then(|request| self.capture.pdus.frame_ref(request));
        self.record_change(change, Some(Author::of(response)), response.pdu_ref(), requested);
    }

    /// Records that a `response` confirms a change whose names are hidden. If such changes repeat, they may be reverts.
    pub(super) fn record_hidden_change(&mut self, names: Subject, response: &Facts) {
        let changes = &mut self.timeline.cluster_changes;
        if changes.count_hidden(names, response.is_forwarded) >= REPEATED {
            count_sighting(&mut self.capture.coverage.repeated_hidden_changes, response.frame);
        }
    }

    /// Records a change that the newest PDU shows without its author, as the metadata log does.
    pub(super) fn record_cluster_change(&mut self, change: ClusterChange, at: PduRef) {
        self.record_change(change, None, at, None);
    }

    fn record_change(
        &mut self,
        change: ClusterChange,
        author: Option<Author>,
        at: PduRef,
        requested: Option<FrameRef>,
    ) {
        let subject = change.subject.named(&self.names);
        let changes = &mut self.timeline.cluster_changes;
        let Some(listed) = changes.record(subject, change, author, at, requested) else {
            return;
        };
        self.timeline.changes.record_at(at, Change::Cluster(listed.id));
        if listed.is_revert {
            self.transitions.push(Transition::Reverted(subject));
        }
    }

    /// Records the new replicas, leader and ISR of a partition, and hands the change to the checks.
    pub(super) fn record_partition_change(&mut self, change: PartitionChange, at: PduRef) {
        let target = change.target;
        let update = &change.update;
        let leader = update.leader.map(|leader| match leader {
            NO_LEADER => ChangeValue::Deleted,
            id => ChangeValue::Number(id.into()),
        });
        let values = [
            (
                ChangeSubject::Replicas(target),
                update.replicas.clone().map(ChangeValue::Brokers),
            ),
            (ChangeSubject::Leader(target), leader),
            (ChangeSubject::Isr(target), update.isr.clone().map(ChangeValue::Brokers)),
        ];
        for (subject, value) in values {
            if let Some(value) = value {
                self.record_cluster_change(subject.becomes(value), at);
            }
        }
        self.transitions.push(Transition::Partition(change));
    }
}
