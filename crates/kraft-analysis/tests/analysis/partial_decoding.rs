//! Tests that findings do not depend on which records are decoded. For the packet list, the plugin decodes only the
//! records that rules read; for a protocol tree, all of them; for the expert info table, those with faults.

use kraft_analysis::{Analysis, Pass, Pdu, write_info_line};
use kraft_diagnosis::ExpertItem;
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_testing::captured::as_pdu;
use kraft_testing::corpus::{captures, name};
use kraft_testing::dissection::{analysis_with_connections_of, pdus_of};
use kraft_testing::files::in_repository;

#[test]
fn info_column_and_findings_do_not_depend_on_the_decoded_records() {
    let mut skipped_events = 0;
    let mut paths = captures();
    paths.push(in_repository("captures/records/coordinators.pcap"));
    for path in paths {
        let pdus = || pdus_of(&path).iter().map(|pdu| &pdu.captured);
        let modes: [fn() -> RecordsWanted; 3] = [
            || RecordsWanted::All,
            || RecordsWanted::Faults,
            || RecordsWanted::Metadata,
        ];
        let mut analyses = modes.map(|_| analysis_with_connections_of(pdus()));

        for captured in pdus() {
            let mut results = Vec::new();
            for (wanted_records, analysis) in modes.into_iter().zip(&mut analyses) {
                let pdu = Pdu {
                    wanted_records,
                    ..as_pdu(captured)
                };
                results.push(dissect(&pdu, analysis));
            }

            let full = &results[0];
            for partial in &results[1..] {
                assert_eq!(
                    (&partial.info, &partial.findings),
                    (&full.info, &full.findings),
                    "{}, frame {}",
                    name(&path),
                    captured.frame
                );
                skipped_events += full.event_count - partial.event_count;
            }
        }
    }
    assert!(skipped_events > 50_000, "only {skipped_events} events were skipped");
}

/// The result of dissecting one PDU.
struct Dissected {
    /// The text of the Info column.
    info: String,
    findings: Vec<ExpertItem>,
    /// The number of events on the tape.
    event_count: usize,
}

fn dissect(pdu: &Pdu, analysis: &mut Analysis) -> Dissected {
    let mut tape = Tape::new();
    let mut info = String::new();
    let dissection = analysis.dissect(pdu, Pass::First, &mut tape);
    write_info_line(&dissection, pdu.captured, &tape, analysis, &mut info);
    let findings = match dissection.id {
        Some(id) => analysis.engine().log.items_of(id).to_vec(),
        None => Vec::new(),
    };
    Dissected {
        info,
        findings,
        event_count: tape.len(),
    }
}
