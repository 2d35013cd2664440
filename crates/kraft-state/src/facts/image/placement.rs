//! Reads where a partition is: its leader, its replicas and their directories.

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::limits;
use kraft_protocol::views::{Array, PartitionPlacement};

use crate::facts::replicas::{BrokerIds, NO_LEADER};

/// The state of a partition, or a change of it. `None` stands for what is unknown, or does not change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    /// The id of the leader, or [`NO_LEADER`].
    pub leader: Option<i32>,
    /// The leader epoch.
    pub leader_epoch: Option<i32>,
    /// The replicas, with the preferred leader first.
    pub replicas: Option<BrokerIds>,
    /// The in-sync replicas.
    pub isr: Option<BrokerIds>,
    /// The eligible leader replicas (KIP-966).
    pub eligible: Option<Box<[i32]>>,
    /// The replicas that a reassignment is adding.
    pub adding: Option<Box<[i32]>>,
    /// The id of the log directory of each replica (KIP-858).
    pub directories: Option<Box<[[u8; 16]]>>,
}

impl Placement {
    /// Reads a partition of a complete response or record.
    pub(crate) fn read(partition: PartitionPlacement) -> Placement {
        // This error leaves out a leader that the client's listener cannot reach.
        let hides_leader = partition.error_code() == Some(const { code("LISTENER_NOT_FOUND") } as i16);
        Placement {
            leader: partition.leader().filter(|id| *id >= NO_LEADER && !hides_leader),
            leader_epoch: partition.leader_epoch().filter(|epoch| *epoch >= 0),
            replicas: read_list(partition.replicas()),
            isr: read_list(partition.isr()),
            eligible: read_list(partition.eligible_leader_replicas()),
            adding: read_list(partition.adding_replicas()),
            directories: read_list::<_, Box<[_]>>(partition.directories()).filter(|ids| !ids.is_empty()),
        }
    }

    /// Fills in what is unknown from an `older` state, as far as the newer facts do not make it doubtful.
    pub(crate) fn complete_from(&mut self, older: &Placement) {
        let has_same_replicas = self.replicas.is_none() || older.replicas.is_none() || self.replicas == older.replicas;
        let has_same_isr = self.isr.is_none() || self.isr == older.isr;
        self.leader = self.leader.or(older.leader);
        fill_in(&mut self.replicas, &older.replicas);
        fill_in(&mut self.isr, &older.isr);
        if has_same_isr {
            fill_in(&mut self.eligible, &older.eligible);
        }
        if has_same_replicas {
            fill_in(&mut self.adding, &older.adding);
            fill_in(&mut self.directories, &older.directories);
        }
    }

    /// The broker, if it is known, and the directory of each replica.
    pub(crate) fn assignments(&self) -> impl Iterator<Item = (Option<i32>, [u8; 16])> {
        let directories = self.directories.as_deref().unwrap_or_default();
        let replicas = self.replicas.as_deref().unwrap_or_default();
        let replicas = if replicas.len() == directories.len() {
            replicas
        } else {
            &[]
        };
        let indexed = directories.iter().enumerate();
        indexed.map(|(index, id)| (replicas.get(index).copied(), *id))
    }
}

fn fill_in<T: Clone>(value: &mut Option<T>, older: &Option<T>) {
    if value.is_none() {
        value.clone_from(older);
    }
}

/// The elements of an array with one for each replica; `None` if it is null or absent.
fn read_list<'a, T, L: FromIterator<T>>(array: Array<'a, T>) -> Option<L>
where
    Array<'a, T>: Iterator<Item = T>,
{
    let has_possible_length = array.declared_len()? as usize <= limits::BROKERS;
    has_possible_length.then(|| array.collect())
}
