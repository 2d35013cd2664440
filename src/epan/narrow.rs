//! Makes the latency table fit a window. A window of Wireshark shows the columns of all sections side by side, and
//! cannot hide one. So it keeps only the main columns, and lists the other cells in a last column.

use crate::report::rows::{Cell, ColumnType, FILTER_COLUMN, TableSection};
use crate::util::name::RedactableText;

/// The name of the table that is too wide.
const WIDE_TABLE: &str = "latency";
/// The columns that its window keeps. With the details, they fit into 1440 pixels.
const KEPT_COLUMNS: [&str; 10] = [
    "Client",
    "Client address",
    "Broker",
    "Role",
    "API",
    "Requests",
    "Latency",
    "p99",
    "Queue time",
    "Service time",
];
/// The name of the column that lists the other cells.
const DETAILS_COLUMN: &str = "Details";

/// Changes the sections of the table with this name to what its window shows.
pub(super) fn fit_window(table: &str, sections: &mut [TableSection]) {
    if table != WIDE_TABLE {
        return;
    }
    for section in sections {
        for row in &mut section.rows {
            *row = narrow_row(&section.columns, row);
        }
        section.columns.retain(|(name, _)| KEPT_COLUMNS.contains(name));
        section.columns.push((DETAILS_COLUMN, ColumnType::Text));
    }
}

/// The kept cells of a row, and then its details: `network 93 %, client 7 %, RTT: 60 ms`. The largest share is
/// first, and shares of 0 are left out.
fn narrow_row(columns: &[(&str, ColumnType)], row: &[Cell]) -> Vec<Cell> {
    let mut kept = Vec::new();
    let mut shares = Vec::new();
    let mut others = Vec::new();
    for (&(name, column_type), cell) in columns.iter().zip(row) {
        if KEPT_COLUMNS.contains(&name) {
            kept.push(cell.clone());
            continue;
        }
        match (name.strip_suffix(" %"), cell) {
            (_, Cell::Unknown) | (Some(_), Cell::Number(0)) => {}
            (Some(phase), Cell::Number(percent)) => shares.push((*percent, phase.to_lowercase())),
            _ if name == FILTER_COLUMN => others.push(cell.to_string()),
            _ => others.push(format!("{name}: {}", column_type.format(cell))),
        }
    }

    shares.sort_by_key(|(percent, _)| -percent);
    let mut details = Vec::new();
    for (percent, phase) in shares {
        details.push(format!("{phase} {percent} %"));
    }
    details.extend(others);
    kept.push(RedactableText::from(details.join(", ")).into());
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_lists_the_phases_of_a_row_in_one_cell_with_the_largest_first() {
        let columns = [
            ("Requests", ColumnType::Count),
            ("RTT", ColumnType::Duration),
            ("Client %", ColumnType::Number),
            ("Network %", ColumnType::Number),
            ("Idle %", ColumnType::Number),
        ];
        let row = [
            Cell::Number(5),
            Cell::Seconds(0.06),
            Cell::Number(7),
            Cell::Number(93),
            Cell::Number(0),
        ];
        let cells: Vec<String> = narrow_row(&columns, &row).iter().map(Cell::to_string).collect();
        assert_eq!(cells, ["5", "network 93 %, client 7 %, RTT: 60 ms"]);
    }
}
