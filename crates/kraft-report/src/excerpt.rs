//! The most important columns of each table, and the order of its rows. The text, the HTML page and
//! Wireshark's windows show only these columns. JSON has all.

use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{OrderBy, RedactableText};

use crate::cell::{Cell, Cells, ColumnType};
use crate::events::EVENTS_TABLE;
use crate::rows::{TableSection, json_key};

/// The part of a section that people see.
pub(crate) struct Excerpt {
    section: &'static str,
    /// The column whose highest number comes first. Without one, the rows stay in the order of the capture.
    sorted_by: Option<&'static str>,
    /// The first columns, which are shown even if they exceed the width of the output.
    pub(crate) main: &'static [&'static str],
    /// Further columns, from the most important one. Each is shown if it has a value, and if there is room.
    pub(crate) further: &'static [&'static str],
    /// The columns that only a verbose table has. It has no limit of width.
    pub(crate) verbose: &'static [&'static str],
}

#[rustfmt::skip]
const EXCERPTS: &[Excerpt] = &[
    Excerpt {
        section: "clients",
        sorted_by: Some("Bytes"),
        main: &["Client", "Status", "Address", "Bytes sent", "Bytes received"],
        further: &["Connections", "Max open", "Throttled", "User", "Software"],
        verbose: &["Authentication", "Idempotent", "Transactional", "Compression ratio", "Records/batch", "Requests", "Requests by API"],
    },
    Excerpt {
        section: "errors",
        sorted_by: Some("Responses"),
        main: &["Client", "Status", "Error"],
        further: &["Responses", "Forwarded by", "API", "Resource", "Message"],
        verbose: &["First", "Last", "Server"],
    },
    Excerpt {
        section: "producers",
        sorted_by: Some("Sent"),
        main: &["Client", "Status", "Topic", "Cluster", "Sent"],
        further: &["Compression", "Batch size", "Got error", "Acks", "Acked", "Age at send", "Latency"],
        verbose: &["Bytes", "Records/request", "Last", "Client address"],
    },
    Excerpt {
        section: "produced",
        sorted_by: Some("Sent"),
        main: &["Client", "Partition", "Cluster", "Sent"],
        further: &["Acked", "Got error"],
        verbose: &[],
    },
    Excerpt {
        section: "consumers",
        sorted_by: Some("Received"),
        main: &["Client", "Status", "Topic", "Cluster", "Received"],
        further: &["Delivered again", "Skipped", "Aborted", "Unfetched", "Last fetch", "Fetches", "Pause", "Isolation"],
        verbose: &["With records", "Bytes", "Min bytes", "Max wait", "Member of", "Client address"],
    },
    Excerpt {
        section: "consumed",
        sorted_by: Some("Delivered"),
        main: &["Client", "Partition", "Cluster", "Delivered"],
        further: &["Delivered again", "Skipped", "Position", "Log end"],
        verbose: &[],
    },
    Excerpt {
        section: "groups",
        sorted_by: Some("Lag"),
        main: &["Group", "Cluster", "Status", "State", "Lag"],
        further: &["Lag known in", "Partitions", "Members seen", "Rebalances", "Protocol", "Assignor"],
        verbose: &["Generation", "Coordinator"],
    },
    Excerpt {
        section: "members",
        sorted_by: None,
        main: &["Group", "Cluster", "Client", "Status"],
        further: &["State", "Last", "Assignment"],
        verbose: &["Subscription", "Session timeout", "Rebalance timeout", "Instance id", "Client address"],
    },
    Excerpt {
        section: "offsets",
        sorted_by: Some("Lag"),
        main: &["Group", "Cluster", "Status", "Partition", "Lag"],
        further: &["Committed", "Log end", "Position", "Owner", "Last fetch"],
        verbose: &["Last advance"],
    },
    Excerpt {
        section: "rebalances",
        sorted_by: None,
        main: &["Group", "Cluster", "Generation", "Start"],
        further: &["Duration", "Trigger", "Assignment"],
        verbose: &[],
    },
    Excerpt {
        section: "topics",
        sorted_by: Some("Bytes in"),
        main: &["Topic", "Cluster", "Status", "Bytes in"],
        further: &["Records produced", "Records consumed", "Errors", "Offline", "Last metadata", "Under-replicated", "Partitions", "Replicas"],
        verbose: &["Produced/s", "Bytes consumed", "Produce to fetch", "Max produce to fetch", "Leaders", "Producers", "Consumers"],
    },
    Excerpt {
        section: "brokers",
        sorted_by: None,
        main: &["Broker", "Cluster", "Status", "State"],
        further: &["Address", "Last seen", "Heartbeats", "Longest gap", "Metadata offset", "Attempts"],
        verbose: &[],
    },
    Excerpt {
        section: "quorum",
        sorted_by: Some("Log end"),
        main: &["Node", "Cluster", "Status", "Address", "State"],
        further: &["Epoch", "Log end", "Lag", "Votes requested", "Last seen"],
        verbose: &[],
    },
    Excerpt {
        section: "leaders",
        sorted_by: None,
        main: &["Epoch", "Node", "Cluster"],
        further: &["First seen", "Last seen"],
        verbose: &[],
    },
    Excerpt {
        section: "replication",
        sorted_by: Some("Lag"),
        main: &["Follower", "Status", "Leader", "Lag"],
        further: &["Furthest behind", "Last fetch"],
        verbose: &[],
    },
    Excerpt {
        section: "servers",
        sorted_by: Some("Requests"),
        main: &["Address", "Status"],
        further: &["Role", "Advertised by", "Requests", "Errors", "RTT", "Latency", "Max latency", "Last response"],
        verbose: &[],
    },
    Excerpt {
        section: "failed_connections",
        sorted_by: Some("Attempts"),
        main: &["Address", "Status", "State", "Attempts"],
        further: &["First seen", "Last seen"],
        verbose: &[],
    },
    Excerpt {
        section: "latency",
        sorted_by: Some("Requests"),
        main: &["Client", "Broker", "Role", "Requests", "Main phases"],
        further: &["Service time", "Queue time", "RTT"],
        verbose: &[],
    },
    Excerpt {
        section: "latency_by_api",
        sorted_by: Some("p99"),
        main: &["API"],
        further: &["Role", "Requests", "p50", "p99", "Max"],
        verbose: &[],
    },
    Excerpt {
        section: "slowest_requests",
        sorted_by: Some("Latency"),
        main: &["Client", "API", "Latency"],
        further: &["Frame", "Broker", "Queue time", "Service time"],
        verbose: &[],
    },
];

impl Excerpt {
    /// The excerpt of the section with this name in JSON.
    pub(crate) fn of(section: &str) -> &'static Excerpt {
        let found = EXCERPTS.iter().find(|excerpt| excerpt.section == section);
        found.expect("each section has an excerpt")
    }

    /// The names of all its columns, from left to right.
    pub(crate) fn columns(&self) -> impl Iterator<Item = &'static str> {
        self.main.iter().chain(self.further).chain(self.verbose).copied()
    }

    /// The rows in the order in which they are shown. Those with an unknown number come last.
    pub(crate) fn sorted<'a>(&self, rows: &'a [Cells]) -> Vec<&'a Cells> {
        let mut rows = Vec::from_iter(rows);
        if let Some(key) = self.sorted_by.map(json_key) {
            rows.order_by(|row| Reverse(row.number(&key)));
        }
        rows
    }
}

impl TableSection {
    /// The section with the columns and the order of the verbose text.
    #[must_use]
    pub fn into_excerpt(mut self) -> TableSection {
        if self.name == EVENTS_TABLE {
            return self;
        }
        let excerpt = Excerpt::of(self.name);
        let keys = self.keys();
        let rows: Vec<Cells> = self.rows.drain(..).map(|cells| Cells::new(&keys, cells)).collect();
        let sorted = excerpt.sorted(&rows);

        self.columns = excerpt.columns().map(|name| (name, self.column_type(name))).collect();
        self.rows = vec![Vec::new(); rows.len()];
        for name in excerpt.columns() {
            for (row, cell) in self.rows.iter_mut().zip(shown_cells(name, &sorted, &rows)) {
                row.push(cell);
            }
        }
        self
    }

    /// The type of a column that the excerpt of this section names.
    pub(crate) fn column_type(&self, name: &str) -> ColumnType {
        let found = self.columns.iter().find(|(known, _)| *known == name);
        found.expect("an excerpt only names columns of its section").1
    }
}

/// The cells of `rows` in a column. `all_rows` shows which client ids need their address.
pub(crate) fn shown_cells(column: &str, rows: &[&Cells], all_rows: &[Cells]) -> impl Iterator<Item = Cell> {
    let key = json_key(column);
    let shared_ids = shared_client_ids(&key, all_rows);
    rows.iter().map(move |row| match row.get(&key) {
        Some(Cell::Text(id)) if shared_ids.contains(&*id.text) => {
            RedactableText::from(format!("{id}@{}", row.text("client_address").unwrap_or("-"))).into()
        }
        cell => cell.cloned().unwrap_or(Cell::Unknown),
    })
}

/// The client ids under `key` that occur with several addresses. They are shown as `ID@ADDRESS`, which `--client` takes.
fn shared_client_ids<'a>(key: &str, rows: &'a [Cells]) -> HashSet<&'a str> {
    let mut shared = HashSet::default();
    if !["client", "owner"].contains(&key) {
        return shared;
    }
    let mut first_addresses = HashMap::default();
    for row in rows {
        let address = row.text("client_address");
        let id = row.text(key);
        if *first_addresses.entry(id).or_insert(address) != address {
            shared.extend(id);
        }
    }
    shared
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::layouts;

    #[test]
    fn each_section_has_an_excerpt_that_only_names_its_columns() {
        for section in layouts().into_iter().map(|layout| layout.section) {
            let excerpt = Excerpt::of(section.name);
            for name in [
                excerpt.main,
                excerpt.further,
                excerpt.verbose,
                excerpt.sorted_by.as_slice(),
            ]
            .concat()
            {
                assert!(section.keys().contains(&json_key(name)), "{}: {name}", section.name);
            }
        }
    }
}
