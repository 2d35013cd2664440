//! The latency breakdown as stacked bars.

use kraft_protocol::util::OrderBy;
use maud::{Markup, html};

use super::limits::PageLimits;
use super::section::PageSection;
use crate::Report;
use crate::cell::{Cell, Cells, ColumnType};
use crate::text::lines::pluralize;

const MAX_BARS: usize = 12;
/// The share of idle time and long polls from which a bar is folded. Its other phases would be too narrow to see.
const MIN_IDLE_PERCENT: i64 = 95;

/// How a phase of the latency breakdown is drawn.
struct PhaseStyle {
    /// The name of the phase's column in the latency table, in lower case and without the percent sign.
    name: &'static str,
    /// The CSS class with the color.
    color: &'static str,
    description: &'static str,
}

const PHASES: [PhaseStyle; 11] = [
    PhaseStyle {
        name: "client",
        color: "orange",
        description: "the client has work to do but has not sent its next request",
    },
    PhaseStyle {
        name: "network",
        color: "sky",
        description: "a request or response is on the wire",
    },
    PhaseStyle {
        name: "transfer",
        color: "blue",
        description: "a large request or response is being transferred",
    },
    PhaseStyle {
        name: "retransmit",
        color: "red",
        description: "waiting for a TCP retransmission",
    },
    PhaseStyle {
        name: "broker",
        color: "pink",
        description: "the broker is processing a request",
    },
    PhaseStyle {
        name: "replication",
        color: "purple",
        description: "the broker is appending records or offsets, and waiting for replication",
    },
    PhaseStyle {
        name: "rebalance",
        color: "yellow",
        description: "the coordinator is waiting for other members to join",
    },
    PhaseStyle {
        name: "throttle",
        color: "black",
        description: "the client is throttled by a quota",
    },
    PhaseStyle {
        name: "long poll",
        color: "green",
        description: "the broker holds a Fetch request until records arrive",
    },
    PhaseStyle {
        name: "idle",
        color: "pale",
        description: "the client has nothing to do",
    },
    PhaseStyle {
        name: "not captured",
        color: "gray",
        description: "messages are missing from the capture",
    },
];

/// The section with a bar for each of the busiest clients; `None` if there are no bars. Brokers and controllers come
/// last, and idle clients are folded.
pub(super) fn section(report: &Report, limits: PageLimits) -> Option<PageSection> {
    let table = report.tables.get("latency")?;
    let has_any_phase = |row: &&Cells| PHASES.iter().any(|phase| percent(row, phase.name) > 0);
    let mut rows: Vec<&Cells> = table.iter().filter(has_any_phase).collect();
    if rows.is_empty() {
        return None;
    }
    rows.sort_by(|left, right| busy_seconds(right).total_cmp(&busy_seconds(left)));
    rows.order_by(|row| (is_idle(row), row.get("role").is_some_and(|role| *role == "cluster")));

    let shown = &rows[..rows.len().min(MAX_BARS).min(limits.rows)];
    let (busy, idle) = shown.split_at(shown.partition_point(|row| !is_idle(row)));
    let body = html! {
        p { "The time of each connection, split into phases. A large share is not a problem in itself." }
        (bars(busy, limits))
        @if !idle.is_empty() {
            details {
                summary {
                    (pluralize(idle.len() as u64, "bar")) " with at least " (MIN_IDLE_PERCENT) " % idle time or long polls"
                }
                (bars(idle, limits))
            }
        }
        @if shown.len() < rows.len() { p.faint { "The table Latency breakdown has more clients." } }
    };
    Some(PageSection {
        title: "Where the time goes",
        body,
    })
}

/// The bars for `rows`, below a legend of their phases.
fn bars(rows: &[&Cells], limits: PageLimits) -> Markup {
    let is_shown = |phase: &&PhaseStyle| rows.iter().any(|row| percent(row, phase.name) > 0);
    html! {
        ul.legend {
            @for phase in PHASES.iter().filter(is_shown) {
                li { i class=(phase.color) {} b { (phase.name) } ": " (phase.description) }
            }
        }
        @for row in rows { (bar(row, limits)) }
    }
}

/// The share of the time in which a client was idle or in a long poll.
fn idle_percent(row: &Cells) -> i64 {
    percent(row, "idle").saturating_add(percent(row, "long poll"))
}

fn is_idle(row: &Cells) -> bool {
    idle_percent(row) >= MIN_IDLE_PERCENT
}

/// The share of a phase in a row of the latency table, or 0 if it is unknown.
fn percent(row: &Cells, phase: &str) -> i64 {
    let key = format!("{}_percent", phase.replace(' ', "_"));
    match row.get(&key) {
        Some(Cell::Number(percent)) => *percent,
        _ => 0,
    }
}

/// The number of seconds in which a client was neither idle nor in a long poll.
fn busy_seconds(row: &Cells) -> f64 {
    let Some(Cell::Float(total)) = row.get("total_time") else {
        return 0.0;
    };
    let busy_percent = 100.0 - idle_percent(row) as f64;
    total * busy_percent.max(0.0) / 100.0
}

fn bar(row: &Cells, limits: PageLimits) -> Markup {
    let cell = |key| limits.cell_text(row, key, ColumnType::Text);
    let total_time = limits.cell_text(row, "total_time", ColumnType::Duration);
    html! {
        .breakdown {
            p {
                b { (cell("client")) } " at " (cell("broker")) " "
                span.faint { "(" (cell("role")) ", " (total_time) ", requests: " (cell("requests")) ")" }
            }
            .bar {
                @for phase in &PHASES { (bar_segment(phase, percent(row, phase.name))) }
            }
        }
    }
}

/// One phase in a bar. The narrower it is, the less of its label is shown.
fn bar_segment(phase: &PhaseStyle, percent: i64) -> Markup {
    html! {
        @if percent > 0 {
            span class=(phase.color) style={ "flex-grow:" (percent) } title={ (phase.name) " " (percent) " %" } {
                @if percent >= 10 {
                    span.wide[percent < 30] { (phase.name) " " }
                    span.wide[percent < 15] { (percent) " %" }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::PHASES;
    use crate::tables::layouts;

    #[test]
    fn each_phase_of_the_table_has_a_color() {
        let latency = layouts().into_iter().find(|layout| layout.section.name == "latency");
        let section = latency.expect("there is a latency table").section;
        let phases = section.columns.iter().filter_map(|(name, _)| name.strip_suffix(" %"));
        let mut in_table = phases.map(str::to_lowercase).collect::<Vec<_>>();
        let mut in_bars = PHASES.map(|phase| phase.name);
        in_table.sort_unstable();
        in_bars.sort_unstable();
        assert_eq!(in_table, in_bars);
    }
}
