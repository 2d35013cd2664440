//! The most important columns of each table, and the order of its rows. The text shows only these columns. JSON, HTML
//! and Wireshark's windows have all.

use std::cmp::Reverse;

use kraft_protocol::util::OrderBy;

use crate::cell::Cells;
use crate::rows::json_key;

/// The part of a section that the text shows.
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
        main: &["Client", "Status", "Address", "Bytes in", "Bytes out"],
        further: &["Connections", "Max open", "Throttled", "User", "Software"],
        verbose: &["Authentication", "Idempotent", "Compression ratio", "Records/batch", "Requests", "Requests by API"],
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
        further: &["Lag partitions", "Partitions", "Members", "Rebalances", "Protocol", "Assignor"],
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
        sorted_by: Some("Bytes sent"),
        main: &["Topic", "Cluster", "Status", "Bytes sent"],
        further: &["Records produced", "Records consumed", "Errors", "Offline", "Partitions", "Replicas"],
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
        main: &["Client", "Broker", "Role", "Requests"],
        further: &["Main phases", "Service time", "Queue time", "RTT"],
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

    /// The rows in the order of the text. Those with an unknown number come last.
    pub(crate) fn sorted<'a>(&self, rows: &'a [Cells]) -> Vec<&'a Cells> {
        let mut rows = Vec::from_iter(rows);
        if let Some(key) = self.sorted_by.map(json_key) {
            rows.order_by(|row| Reverse(row.number(&key)));
        }
        rows
    }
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
