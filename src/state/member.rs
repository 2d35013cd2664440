//! The nodes that read the metadata log, and what each of them is at the end of the capture.
//!
//! Usually, a node is what has one node.id in a cluster. But a second process may have the same node.id. No message says so, but
//! - it asks the server that is known to have this node.id, and no controller asks itself, or
//! - it opens a connection while another process reads the log. Each process counts its requests over all connections, so the numbers
//!   show which of them it is.

use foldhash::HashMap;

use super::State;
use super::quorum::{LogFetch, Node, Role};
use super::text::Text;

/// The maximum number of nodes in all clusters: controllers, and brokers as observers.
const MAX_MEMBERS: usize = 100_000;

/// The number of a member, in the order in which the capture shows them. It stays the same when the cluster gets its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MemberNumber(pub u32);

/// A node of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    /// Its cluster. The text is empty as long as no cluster id is known.
    pub cluster: Text,
    /// Its `node.id`.
    pub node: i32,
    /// Whether this is the second process with this `node.id`.
    pub is_second: bool,
}

/// How far a second process has read the metadata log.
#[derive(Clone, Copy, Debug)]
struct SecondProgress {
    epoch: i32,
    offset: i64,
    /// The end of the log at that time.
    end: Option<i64>,
}

/// All members.
#[derive(Debug, Default)]
pub struct Members {
    all: Vec<Member>,
    numbers: HashMap<Member, MemberNumber>,
    /// Second processes are refused, so little is known about them.
    seconds: HashMap<MemberNumber, SecondProgress>,
    /// The last request of each process for records.
    fetches: HashMap<MemberNumber, LogFetch>,
}

/// What a member is at the end of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberState {
    /// Its role.
    pub role: Role,
    /// The last epoch that it knows.
    pub epoch: Option<i32>,
    /// The end of its log.
    pub end: Option<i64>,
    /// The number of records that it had not read yet when it last fetched. A leader does not fetch.
    pub lag: Option<i64>,
}

impl Members {
    /// The number of a member, which is added if it is new.
    pub fn number(&mut self, member: Member) -> Option<MemberNumber> {
        if let Some(number) = self.numbers.get(&member) {
            return Some(*number);
        }
        if self.all.len() >= MAX_MEMBERS || member.cluster == Text::FORGOTTEN {
            return None;
        }
        let number = MemberNumber(self.all.len() as u32);
        self.all.push(member);
        self.numbers.insert(member, number);
        Some(number)
    }

    /// The member with this number.
    pub fn get(&self, number: MemberNumber) -> Option<Member> {
        self.all.get(number.0 as usize).copied()
    }

    /// The number of a node, if it is known.
    pub fn find(&self, cluster: Text, node: i32) -> Option<MemberNumber> {
        self.numbers.get(&Member { cluster, node, is_second: false }).copied()
    }

    /// The first cluster id becomes known. All members belong to this cluster.
    pub fn name_cluster(&mut self, cluster: Text) {
        self.all.iter_mut().for_each(|member| member.cluster = cluster);
        self.numbers = (0..).zip(&self.all).map(|(number, member)| (*member, MemberNumber(number))).collect();
    }

    /// A process requests records.
    pub fn record_fetch(&mut self, number: MemberNumber, fetch: LogFetch) {
        self.fetches.insert(number, fetch);
    }

    /// The last request for records of a node, or of the second process with its `node.id`.
    pub fn last_fetch(&self, member: Member) -> Option<LogFetch> {
        self.fetches.get(self.numbers.get(&member)?).copied()
    }

    /// A second process requests records. `end` is the end of the log at this time.
    pub fn second_fetches(&mut self, number: MemberNumber, epoch: i32, offset: i64, end: Option<i64>) {
        self.seconds.insert(number, SecondProgress { epoch, offset, end });
    }
}

impl State {
    /// What a member is at the end of the capture.
    pub fn member_state(&self, number: MemberNumber) -> MemberState {
        if let Some(SecondProgress { epoch, offset, end }) = self.members.seconds.get(&number) {
            let lag = end.map(|end| end.saturating_sub(*offset).max(0));
            return MemberState { role: Role::Duplicate, epoch: Some(*epoch), end: Some(*offset), lag };
        }
        let Some(Member { cluster, node, .. }) = self.members.get(number) else {
            return MemberState { role: Role::Replica, epoch: None, end: None, lag: None };
        };
        let (role, known) = (self.quorums.role(cluster, node), self.quorums.node(cluster, node));
        let fetches = !matches!(role, Role::Leader | Role::Resigned);
        MemberState {
            role,
            epoch: known.map(|known| known.epoch).filter(|epoch| *epoch >= 0),
            end: known.and_then(|known| known.end),
            lag: known.and_then(Node::lag).filter(|_| fetches),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_keeps_its_number_when_its_cluster_gets_a_name() {
        let (mut members, unnamed, cluster) = (Members::default(), Text(0), Text(7));
        let of = |cluster, node| Member { cluster, node, is_second: false };
        let numbers = [1, 2].map(|node| members.number(of(unnamed, node)));
        members.name_cluster(cluster);
        assert_eq!([1, 2].map(|node| members.number(of(cluster, node))), numbers);
        assert_eq!([members.find(cluster, 2), members.find(unnamed, 2)], [numbers[1], None]);
    }

    #[test]
    fn members_have_a_limit() {
        let mut members = Members::default();
        let added = (0..MAX_MEMBERS as i32 + 5)
            .filter(|node| members.number(Member { cluster: Text(0), node: *node, is_second: false }).is_some());
        assert_eq!(added.count(), MAX_MEMBERS);
    }
}
