//! The time account as bars.

use maud::{Markup, html};

use super::limits::{PageLimits, omitted_note};
use crate::report::Report;
use crate::report::rows::{Cell, Cells};

/// The maximum number of bars.
const MOST_BARS: usize = 12;

/// The shares: the name that their key begins with, the class with their color, and what they are.
const PHASES: [(&str, &str, &str); 11] = [
    (
        "client",
        "orange",
        "the client has work to do but has not sent its next request",
    ),
    ("network", "sky", "a request or response is in flight"),
    ("transfer", "blue", "a large request or response is being transferred"),
    ("retransmit", "red", "waiting for a TCP retransmission"),
    ("broker", "pink", "the broker is processing a request"),
    (
        "replication",
        "purple",
        "the broker is appending records or offsets, and waiting for replication",
    ),
    (
        "rebalance",
        "yellow",
        "the coordinator is waiting for other members to join",
    ),
    ("throttle", "black", "the client is throttled by a quota"),
    (
        "long poll",
        "green",
        "the broker holds a Fetch request until records arrive",
    ),
    ("idle", "pale", "the client has nothing to do"),
    ("not captured", "grey", "messages are missing from the capture"),
];

/// The section, with the clients that have waited longest. Brokers and nodes come last.
pub(super) fn section(report: &Report, room: PageLimits) -> Markup {
    let mut rows: Vec<&Cells> = report
        .tables
        .get("latency")
        .into_iter()
        .flatten()
        .filter(|row| shares(row).next().is_some())
        .collect();
    rows.sort_by(|one, other| waited(other).total_cmp(&waited(one)));
    rows.sort_by_key(|row| row.get("role").is_some_and(|job| *job == "cluster"));
    let shown = &rows[..rows.len().min(MOST_BARS).min(room.rows)];
    let is_used = |name: &str| shown.iter().any(|row| percent(row, name) > 0);
    html! {
        @if !shown.is_empty() {
            section {
                h2 { "Latency breakdown" }
                p { "The time of each connection, split into phases. A large share is not a problem in itself." }
                ul.legend {
                    @for (name, color, meaning) in PHASES.into_iter().filter(|(name, ..)| is_used(name)) {
                        li { i class=(color) {} b { (name) } ": " (meaning) }
                    }
                }
                @for row in shown { (bar(row, room)) }
                (omitted_note((rows.len() - shown.len()) as u64, "bar"))
            }
        }
    }
}

fn percent(row: &Cells, share: &str) -> i64 {
    if let Some(Cell::Number(percent)) = row.get(&format!("{}_percent", share.replace(' ', "_"))) {
        *percent
    } else {
        0
    }
}

/// The shares that a row has, each with its color and its percent.
fn shares(row: &Cells) -> impl Iterator<Item = (&'static str, &'static str, i64)> {
    PHASES
        .into_iter()
        .map(|(name, color, _)| (name, color, percent(row, name)))
        .filter(|(.., percent)| *percent > 0)
}

/// For how many seconds a client has had something to do.
fn waited(row: &Cells) -> f64 {
    let busy = 100.0 - percent(row, "idle") as f64 - percent(row, "long poll") as f64;
    if let Some(Cell::Seconds(time)) = row.get("time") {
        time * busy.max(0.0) / 100.0
    } else {
        0.0
    }
}

fn bar(row: &Cells, room: PageLimits) -> Markup {
    let cell = |key| {
        row.get(key)
            .map(|cell| room.truncate(&cell.to_string()))
            .unwrap_or_default()
    };
    html! {
        .breakdown {
            p {
                b { (cell("client")) } " at " (cell("broker")) " "
                span.faint { "(" (cell("role")) ", " (cell("time")) ", requests: " (cell("requests")) ")" }
            }
            .bar {
                @for (name, color, percent) in shares(row) {
                    span class=(color) style={ "flex-grow:" (percent) } title={ (name) " " (percent) " %" } {
                        @if percent >= 10 { span.wide[percent < 30] { (name) " " } span.wide[percent < 15] { (percent) " %" } }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::PHASES;
    use crate::analysis::Analysis;
    use crate::report::selection::Selection;
    use crate::report::tables::latency::LatencyTable;
    use crate::report::tables::table::Table;

    #[test]
    fn each_share_of_the_table_has_a_color() {
        let sections = LatencyTable::default().sections(&Analysis::new(), &Selection::default());
        let shares = sections[0]
            .columns
            .iter()
            .filter_map(|(name, _)| name.strip_suffix(" %"));
        let mut in_table = shares.map(str::to_lowercase).collect::<Vec<_>>();
        let mut in_bars = PHASES.map(|(name, ..)| name);
        in_table.sort_unstable();
        in_bars.sort_unstable();
        assert_eq!(in_table, in_bars);
    }
}
