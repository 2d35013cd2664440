//! Whom a finding concerns. This is all that the diagnosis and the report read from the values of a sentence.

use kraft_protocol::util::{Endpoint, Name, NameKind};
use kraft_state::facts::TopicPartition;
use smallvec::SmallVec;

use super::sentence::{Argument, Sentence};

/// The parties and the things that the text of a finding names, each list in the order of the values.
#[derive(Debug, Default)]
pub struct Concerned {
    /// The brokers and nodes that it names one by one.
    pub nodes: SmallVec<i32, 4>,
    /// The nodes in its lists, such as the voters or the replicas.
    pub listed_nodes: SmallVec<i32, 4>,
    /// The addresses. That of a host has the port 0.
    pub servers: SmallVec<Endpoint, 2>,
    /// The topics and partitions that the problem is about.
    pub targets: SmallVec<TopicPartition, 2>,
    /// The groups.
    pub groups: SmallVec<Name, 2>,
    /// The host names and IP addresses without a port.
    pub hosts: SmallVec<Name, 2>,
    /// The SASL user that it adds to the name of a client.
    pub user: Option<Name>,
    /// Whether it names the client that has the problem.
    pub names_client: bool,
}

impl Concerned {
    /// Reads the values of a sentence and of its parts.
    pub(super) fn by(text: &Sentence) -> Concerned {
        let mut concerned = Concerned::default();
        concerned.add(text);
        concerned
    }

    fn add(&mut self, text: &Sentence) {
        for value in &text.values {
            match *value {
                Argument::Part(ref part) => self.add(part),
                Argument::Node(id) => self.nodes.push(id),
                Argument::Nodes(ref ids) => self.listed_nodes.extend(ids.iter().copied()),
                Argument::Machine(server) => self.servers.push(server),
                Argument::Target(target) => self.targets.push(target),
                Argument::Name(name) if name.kind() == NameKind::Group => self.groups.push(name),
                Argument::Name(name) if name.kind() == NameKind::Host => self.hosts.push(name),
                Argument::User(user) => self.user = self.user.or(user),
                Argument::Party(_) => self.names_client = true,
                _ => {}
            }
        }
    }

    /// The first topic or partition.
    pub fn target(&self) -> Option<TopicPartition> {
        self.targets.first().copied()
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::NameTable;

    use super::*;
    use crate::{node_id, say};

    #[test]
    fn the_types_of_the_values_decide_and_not_their_placeholders() {
        let group = NameTable::default().intern(NameKind::Group, b"billing");
        let part = say!("{topic} on {server}", topic = group, server = node_id(1));
        let voters = Argument::nodes([2, 3].into_iter());
        let concerned = Concerned::by(&say!("{part} in epoch {node} of {voters}", part, node = 4_i64, voters));
        assert_eq!(concerned.nodes[..], [1]);
        assert_eq!(concerned.listed_nodes[..], [2, 3]);
        assert_eq!(concerned.groups[..], [group]);
        assert!(concerned.servers.is_empty() && concerned.targets.is_empty());
    }
}
