//! The line of a report that says how its records add up.

use kraft_state::LedgerCounts;

use crate::{NotReadReason, Report};

impl Report {
    /// `1,200 records produced: all acknowledged.` Returns `None` if no record was sent, or if the report is about a part of
    /// the capture.
    pub(crate) fn ledger_line(&self) -> Option<String> {
        use NotReadReason::{PacketsCut, PacketsMissing};

        let counts = self.capture.ledger.filter(|counts| counts.sent > 0)?;
        if self.narrowed_to.is_some() {
            return None;
        }
        let noun = if counts.sent == 1 { "record" } else { "records" };
        let records = format!("{} {noun}", grouped(counts.sent));
        let outcomes = if counts.acknowledged == counts.sent {
            format!("produced: {}acknowledged", if counts.sent == 1 { "" } else { "all " })
        } else {
            format!("sent: {}", list_outcomes(counts))
        };
        let has_gaps = self.has_not_read(&[PacketsMissing, PacketsCut]);
        let extent = if has_gaps { "In the captured packets, " } else { "" };
        Some(format!("{extent}{records} {outcomes}{}.", describe_duplicates(counts)))
    }
}

fn list_outcomes(counts: LedgerCounts) -> String {
    let outcomes = [
        (counts.acknowledged, "acknowledged"),
        (counts.lost, "lost"),
        (counts.unknown, "with an unknown outcome"),
    ];
    let present = outcomes.into_iter().filter(|(count, _)| *count > 0);
    Vec::from_iter(present.map(|(count, outcome)| format!("{} {outcome}", grouped(count)))).join(", ")
}

fn describe_duplicates(counts: LedgerCounts) -> String {
    let [proven, possible] = [counts.duplicated, counts.maybe_duplicated].map(grouped);
    match (counts.duplicated, counts.maybe_duplicated) {
        (0, 0) => String::new(),
        (_, 0) => format!("; {proven} duplicated"),
        (0, _) => format!("; {possible} may be duplicated"),
        _ => format!("; {proven} duplicated, and {possible} more may be"),
    }
}

/// `1,200`.
fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}
