//! Follows a group from one coordinator to the next, as far as the capture does.

use kraft_protocol::util::{Endpoint, Name, Timestamp};

use super::{ConsumerGroup, GroupMembers, GroupProgress, Groups};
use crate::thresholds::STALE;

/// The broker that coordinates a group.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Coordinator {
    /// No member has had a response.
    #[default]
    Unseen,
    /// The server that has last responded to a member.
    At(Endpoint),
    /// That server has responded with NOT_COORDINATOR, or FindCoordinator has named another, and no other one was seen
    /// taking over. Nothing that is stored of the members and their commits is known to hold after this time.
    Moved(Timestamp),
}

impl Groups {
    /// The groups whose state is known, because they have not [moved](Coordinator::Moved).
    pub fn current(&self) -> impl Iterator<Item = (Name, &ConsumerGroup)> {
        self.all.iter().filter(|(_, group)| !group.has_moved())
    }
}

impl ConsumerGroup {
    /// The address of the coordinator, if the capture shows the current one.
    pub const fn coordinator(&self) -> Option<Endpoint> {
        match self.coordinator {
            Coordinator::At(server) => Some(server),
            Coordinator::Unseen | Coordinator::Moved(_) => None,
        }
    }

    /// Whether the group has moved to a coordinator outside the capture.
    pub const fn has_moved(&self) -> bool {
        matches!(self.coordinator, Coordinator::Moved(_))
    }

    /// Whether the group has moved to a coordinator outside the capture after `time`.
    pub fn has_moved_since(&self, time: Timestamp) -> bool {
        matches!(self.coordinator, Coordinator::Moved(moved_at) if moved_at > time)
    }

    /// Records that a server does not coordinate the group. The other members may have found the next one already.
    pub(crate) fn record_former_coordinator(&mut self, server: Endpoint, now: Timestamp) {
        let was_coordinator = match self.coordinator {
            Coordinator::Unseen => true,
            Coordinator::At(coordinator) => coordinator == server,
            Coordinator::Moved(_) => false,
        };
        if was_coordinator {
            self.coordinator = Coordinator::Moved(now);
            self.description = None;
        }
    }

    /// Forgets the members and commits of a group that comes back from a coordinator outside the capture. If the capture
    /// follows the members to the next one, nothing is lost.
    pub(crate) fn forget_if_outdated(&mut self, now: Timestamp) {
        let Coordinator::Moved(moved_at) = self.coordinator else {
            return;
        };
        if now - moved_at < STALE {
            return;
        }
        self.coordinator = Coordinator::Moved(now);
        self.members = GroupMembers::default();
        self.rebalance = None;
        self.assignment = None;
        let targets: Vec<_> = self.partitions.all().iter().map(|(target, _)| target).collect();
        for target in targets {
            self.partitions.update(target, GroupProgress::forget_commits);
        }
    }
}
