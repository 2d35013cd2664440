//! Tests that what the plugin finds does not depend on who looks. In the list of packets, only those records are decoded that rules
//! read; with a tree, all are; with the table of expert items, those with faults.

use crate::support::captured::as_pdu;
use crate::support::corpus::{captures, name};
use crate::support::dissection::{analysis_with_connections_of, pdus_of};
use kraft::internals::analysis::{Analysis, Pass, Pdu};
use kraft::internals::bytes::tape::Tape;
use kraft::internals::decode::message::RecordsWanted;
use kraft::internals::findings::problem::Finding;

#[test]
fn lines_and_findings_are_the_same_whoever_looks() {
    let mut fewer = 0;
    for path in captures() {
        let pdus = || pdus_of(&path).iter().map(|said| &said.captured);
        let looks: [fn() -> RecordsWanted; 3] = [
            || RecordsWanted::All,
            || RecordsWanted::Faults,
            || RecordsWanted::Metadata,
        ];
        let mut memories = looks.map(|_| analysis_with_connections_of(pdus()));
        for read in pdus() {
            let mut shown = Vec::new();
            for (records, analysis) in looks.into_iter().zip(&mut memories) {
                shown.push(look(
                    &Pdu {
                        wanted_records: records,
                        ..as_pdu(read)
                    },
                    analysis,
                ));
            }
            let [(line, findings, events), others @ ..] = &shown[..] else {
                unreachable!()
            };
            for (other_line, other_findings, other_events) in others {
                assert_eq!(
                    (other_line, other_findings),
                    (line, findings),
                    "{}, frame {}",
                    name(&path),
                    read.frame
                );
                fewer += events - other_events;
            }
        }
    }
    assert!(fewer > 50_000, "only {fewer} events fewer");
}

/// The text of the Info column, the findings, and the number of events.
fn look(pdu: &Pdu, analysis: &mut Analysis) -> (String, Vec<Finding>, usize) {
    let mut tape = Tape::new();
    let mut line = String::new();
    let summary = analysis.dissect(pdu, Pass::First, &mut tape);
    summary.write_line(pdu.captured, &tape, analysis, &mut line);
    let findings = summary
        .id
        .map(|id| analysis.journal.findings_of(id).to_vec())
        .unwrap_or_default();
    (line, findings, tape.len())
}
