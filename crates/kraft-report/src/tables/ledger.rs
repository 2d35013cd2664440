//! The ledger table: what has become of the records in each partition, and what each group has got of them.

use std::cmp::Reverse;

use foldhash::HashSet;
use kraft_protocol::util::{Name, OrderBy};
use kraft_state::facts::TopicPartition;
use kraft_state::{DeliveryCounts, LedgerCounts, State};

use super::table::Table;
use crate::sections::columns::{cluster, integer, named, report_section, status};
use crate::sections::menu::Submenu;
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, MAX_ROWS, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, Main};
use crate::sections::section::{InOverview, TableSection};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

/// The records that were sent to a partition, or those that a group has got from it.
struct LedgerRow {
    target: TopicPartition,
    side: LedgerSide,
}

enum LedgerSide {
    Sent(LedgerCounts),
    Delivered(Name, DeliveryCounts),
}

impl LedgerRow {
    const fn group(&self) -> Option<Name> {
        match self.side {
            LedgerSide::Sent(_) => None,
            LedgerSide::Delivered(group, _) => Some(group),
        }
    }

    const fn sent(&self) -> Option<LedgerCounts> {
        match self.side {
            LedgerSide::Sent(counts) => Some(counts),
            LedgerSide::Delivered(..) => None,
        }
    }

    const fn deliveries(&self) -> Option<DeliveryCounts> {
        match self.side {
            LedgerSide::Sent(_) => None,
            LedgerSide::Delivered(_, deliveries) => Some(deliveries),
        }
    }

    /// The number of acknowledged records that are known to be below the high watermark.
    fn visible(&self, state: &State) -> Option<u64> {
        let beyond = state.ledger.partitions.get(&self.target)?.beyond_watermark()?;
        Some(self.sent()?.acknowledged.saturating_sub(beyond))
    }

    /// Ranks the rows of which there are too many: first by the records that do not add up, and then by all.
    const fn weight(&self) -> (u64, u64) {
        match self.side {
            LedgerSide::Sent(counts) => (counts.lost + counts.duplicated, counts.sent),
            LedgerSide::Delivered(_, deliveries) => (deliveries.skipped, deliveries.delivered),
        }
    }
}

impl Row for LedgerRow {
    const NAME: &'static str = "ledger";
    const TITLE: &'static str = "Ledger";
    const SUBMENU: Option<Submenu> = Some(Submenu::Producers);
    const OVERVIEW: InOverview = InOverview::NEVER;
    const COLUMNS: &'static [Column<LedgerRow>] = &[
        named("partition", "Partition", Main(1), |row, _| Some(row.target.into())),
        named("group", "Group", Main(3), |row: &Self, _| Some(row.group()?.into())).optional(),
        status(Main(4)),
        report_section(),
        integer("sent", "Sent", Main(5), |row: &Self, _| to_integer(row.sent()?.sent)).optional(),
        integer("acknowledged", "Acked", Main(6), |row: &Self, _| {
            to_integer(row.sent()?.acknowledged)
        })
        .optional(),
        integer("lost", "Lost", Main(7), |row: &Self, _| to_integer(row.sent()?.lost)).optional(),
        integer("unknown", "Unknown", Main(8), |row: &Self, _| {
            to_integer(row.sent()?.unknown)
        })
        .optional(),
        integer("duplicated", "Duplicated", Main(9), |row: &Self, _| {
            to_integer(row.sent()?.duplicated)
        })
        .optional(),
        integer("maybe_duplicated", "Maybe duplicated", IfRoom(3), |row: &Self, _| {
            to_integer(row.sent()?.maybe_duplicated)
        })
        .rare(),
        integer("visible", "Visible", IfRoom(4), |row, state| {
            to_integer(row.visible(state)?)
        }),
        integer("delivered", "Delivered", Main(10), |row: &Self, _| {
            to_integer(row.deliveries()?.delivered)
        })
        .optional(),
        integer("delivered_again", "Again", IfRoom(2), |row: &Self, _| {
            to_integer(row.deliveries()?.again)
        })
        .rare(),
        integer("skipped", "Skipped", IfRoom(1), |row: &Self, _| {
            to_integer(row.deliveries()?.skipped)
        })
        .rare(),
        cluster(Main(2)),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(match self.group() {
            Some(group) => RowOwner::GroupPartition(group, self.target),
            None => RowOwner::Partition(self.target),
        })
    }

    fn labels(&self, state: &State) -> Labels {
        let labels = self.group().map_or(Labels::default(), Labels::group);
        labels.with_topic(self.target.topic, state)
    }
}

/// The table `-z kraft,ledger`. It has the topics of the messages that pass the filter, with all their records.
#[derive(Debug, Default)]
pub(crate) struct LedgerTable {
    topics: CountedRows<Name, ()>,
    /// The topic that was added last, which most messages repeat.
    last_topic: Option<Name>,
}

impl Table for LedgerTable {
    fn name(&self) -> &'static str {
        "ledger"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &State) {
        for traffic in &pdu.traffic.topics {
            if let Some(topic) = traffic.topic
                && self.last_topic.replace(topic) != Some(topic)
            {
                self.topics.get_or_insert_with(topic, || ());
            }
        }
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let topics = self.topics.iter();
        let topics = HashSet::from_iter(topics.map(|(topic, ())| state.names.resolve_placeholder(topic)));

        let balance = state.balance();
        let partitions = balance.counts(state).filter(|(_, counts)| counts.sent > 0);
        let partitions = partitions.map(|(target, counts)| LedgerRow {
            target,
            side: LedgerSide::Sent(counts),
        });
        let groups = state.deliveries().map(|(group, target, counts)| LedgerRow {
            target,
            side: LedgerSide::Delivered(group, counts),
        });
        let is_wanted = |row: &LedgerRow| {
            let is_selected = context.selection.is_unfiltered || topics.contains(&row.target.topic);
            is_selected && context.selects(row.labels(state))
        };

        let (mut rows, omitted) = heaviest(partitions.chain(groups).filter(is_wanted));
        rows.order_by(|row| (row.target, row.group()));
        vec![context.section::<LedgerRow>(rows, omitted)]
    }
}

/// The rows that a section has room for, and the number of the others. Those of a million partitions are never all in memory.
fn heaviest(all: impl Iterator<Item = LedgerRow>) -> (Vec<LedgerRow>, u64) {
    let cut = |rows: &mut Vec<LedgerRow>| {
        if rows.len() > MAX_ROWS {
            rows.select_nth_unstable_by_key(MAX_ROWS, |row| (Reverse(row.weight()), row.target, row.group()));
            rows.truncate(MAX_ROWS);
        }
    };
    let mut rows = Vec::new();
    let mut count = 0;
    for row in all {
        count += 1;
        rows.push(row);
        if rows.len() == 2 * MAX_ROWS {
            cut(&mut rows);
        }
    }
    cut(&mut rows);
    let omitted = count - rows.len() as u64;
    (rows, omitted)
}
