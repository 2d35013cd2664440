//! Counts the nodes, groups and clients for the first lines of a report. It only reads the [`Report`], so it says what the
//! JSON says.

use std::hash::Hash;

use foldhash::{HashMap, HashSet};
use kraft_diagnosis::{ComponentKind, Status};
use kraft_state::QuorumRole;
use kraft_state::facts::ProducedRecords;

use crate::sections::reported_rows::{ClientName, ReportedRow};
use crate::sections::rows::Row;
use crate::tables::brokers::ReportedBroker;
use crate::tables::clients::{LastOutcome, ReportedClient, is_node};
use crate::tables::consumers::ReportedConsumer;
use crate::tables::groups::{GroupRow, ReportedGroup};
use crate::tables::members::ReportedMember;
use crate::tables::producers::ReportedProducer;
use crate::tables::quorum::ReportedQuorumNode;
use crate::{CaptureSummary, Report};

/// The number of things of one kind that were last seen working.
pub(crate) struct WorkingCount {
    pub(crate) count: u64,
    /// Whether there may be more, because their table lacks rows.
    pub(crate) is_partial: bool,
}

/// The numbers of clients, groups and records in what a report covers.
pub(crate) struct Totals {
    pub(crate) counts: CaptureSummary,
    /// Whether there may be more, because a table lacks rows.
    pub(crate) is_partial: bool,
}

impl Report {
    /// The totals of the capture, or those of the rows if the report is narrowed.
    pub(crate) fn totals(&self) -> Totals {
        let mut counts = self.capture;
        if self.narrowed_to.is_none() {
            return Totals {
                counts,
                is_partial: false,
            };
        }

        let clients = self.rows_of(ReportedClient::SECTION).iter();
        counts.clients = clients.filter(|client| !is_node(client)).count();
        counts.groups = self.rows_of(GroupRow::NAME).len();
        let mut produced = ProducedRecords::default();
        for producer in self.rows::<ReportedProducer>() {
            produced.add(producer.records);
        }
        counts.records_produced = produced.count();
        counts.records_consumed = self.rows().map(|consumer: ReportedConsumer| consumer.records).sum();
        let sections = [
            ReportedClient::SECTION,
            GroupRow::NAME,
            ReportedProducer::SECTION,
            ReportedConsumer::SECTION,
        ];
        Totals {
            counts,
            is_partial: sections.iter().any(|section| self.omitted_rows_of(section) > 0),
        }
    }

    /// The numbers of brokers and of controllers in their tables, each with its noun. A combined node counts as both.
    /// If several processes claim one id, only the ids can be counted.
    pub(crate) fn count_nodes(&self) -> [(usize, &'static str); 2] {
        let brokers = HashSet::from_iter(self.rows().map(|broker: ReportedBroker| (broker.id, broker.cluster)));
        let noun = if brokers.len() < self.rows_of(ReportedBroker::SECTION).len() {
            "broker id"
        } else {
            "broker"
        };

        let mut controllers = HashSet::default();
        for node in self.rows::<ReportedQuorumNode>() {
            let may_be_broker = matches!(
                node.role,
                Some(QuorumRole::Observer | QuorumRole::Replica | QuorumRole::Duplicate)
            );
            if !may_be_broker {
                controllers.insert((node.id, node.cluster));
            }
        }
        [(brokers.len(), noun), (controllers.len(), "controller")]
    }

    /// Counts the components of one kind that work and have not gone. A group, a producer or a consumer must have moved
    /// records: heartbeats and empty responses look the same for one that is stuck.
    pub(crate) fn count_working(&self, kind: ComponentKind) -> WorkingCount {
        let statuses = self.components.get(&kind).into_iter().flatten();
        let working = statuses.filter(|(status, _)| **status >= Status::Resolved);
        let components: u64 = working.map(|(_, count)| count).sum();
        match kind {
            ComponentKind::Group => WorkingCount {
                count: components.min(self.count_active_groups()),
                is_partial: self.omitted_rows_of(ReportedGroup::SECTION) > 0,
            },
            // A producer or consumer has one component for each partition, so cap the count at the number of clients.
            ComponentKind::Producer => WorkingCount {
                count: components.min(self.count_successful(&self.active_producers())),
                is_partial: self.omitted_rows_of(ReportedProducer::SECTION) > 0,
            },
            ComponentKind::Reader => WorkingCount {
                count: components.min(self.count_successful(&self.active_consumers())),
                is_partial: self.omitted_rows_of(ReportedConsumer::SECTION) > 0,
            },
            _ => WorkingCount {
                count: components,
                is_partial: false,
            },
        }
    }

    /// The number of groups that have received records and have no open entry, unless their members have all gone without
    /// leaving.
    fn count_active_groups(&self) -> u64 {
        let members = self.presence(|member| (member.group, member.cluster));
        let is_active = |group: &ReportedGroup| {
            let is_present = members.get(&(group.group, group.cluster)).copied().unwrap_or(true);
            is_present && group.has_received && group.status >= Status::Resolved
        };
        self.rows().filter(is_active).count() as u64
    }

    /// The producers that have not gone, and that have acknowledged records.
    fn active_producers(&self) -> HashSet<ClientName<'_>> {
        let members = self.presence(|member| member.client);
        let mut clients = HashSet::default();
        for producer in self.rows::<ReportedProducer>() {
            let is_present = members.get(&producer.client).copied().unwrap_or(true);
            if is_present && producer.has_records {
                clients.insert(producer.client);
            }
        }
        clients
    }

    /// The consumers that have not gone, and that have received records.
    fn active_consumers(&self) -> HashSet<ClientName<'_>> {
        let members = self.presence(|member| member.client);
        let mut clients = HashSet::default();
        for consumer in self.rows::<ReportedConsumer>() {
            // A member that its group has dropped has no row.
            let is_present = members.get(&consumer.client).copied().unwrap_or(!consumer.has_joined);
            if is_present && consumer.records > 0 {
                clients.insert(consumer.client);
            }
        }
        clients
    }

    /// The number of these clients whose last request has succeeded.
    fn count_successful(&self, names: &HashSet<ClientName>) -> u64 {
        let is_successful =
            |client: &ReportedClient| client.last_outcome == Some(LastOutcome::Ok) && names.contains(&client.name());
        self.rows().filter(is_successful).count() as u64
    }

    /// For each group or client that `key_of` takes from the members table, whether one of its members is still there.
    fn presence<'a, K: Eq + Hash>(&'a self, key_of: impl Fn(&ReportedMember<'a>) -> K) -> HashMap<K, bool> {
        let mut is_present = HashMap::default();
        for member in self.rows() {
            *is_present.entry(key_of(&member)).or_default() |= !member.has_gone;
        }
        is_present
    }
}
