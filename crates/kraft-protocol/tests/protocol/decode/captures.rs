//! Tests the collection of captures: each sidecar file has its capture, and the folder tells whether all messages are valid.

use std::path::{Path, PathBuf};

use kraft_protocol::bytes::{Severity, Tape, TapeEvent};
use kraft_protocol::util::Direction;
use kraft_testing::corpus::{all_captures, captures, files, is_capture, is_well_formed, name};
use kraft_testing::dissection::{DissectedPdu, pdus_of};

#[test]
fn every_sidecar_file_belongs_to_a_capture() {
    let files = files();
    let orphans: Vec<&PathBuf> = files
        .iter()
        .filter(|file| !is_capture(file) && !name(file).ends_with(".pcap.zst") && !has_capture(file, &files))
        .collect();
    assert!(orphans.is_empty(), "no capture for {orphans:?}");
}

/// A capture is in the sweeps because of a file beside it, so losing that file would fail no other test.
#[test]
fn no_capture_leaves_the_sweeps_unnoticed() {
    assert_eq!(
        all_captures().len(),
        171,
        "if you have added or removed a golden file on purpose, update this number"
    );
}

#[test]
fn well_formed_captures_have_only_valid_messages() {
    for capture in captures().iter().filter(|capture| is_well_formed(capture)) {
        for pdu in pdus_of(capture) {
            let worst = worst_severity(&pdu.tape);
            assert!(
                worst <= Some(Severity::Note),
                "{}: frame {}: {worst:?}",
                name(capture),
                pdu.captured.frame
            );
            assert_eq!(pdu.tape.stop(), None, "{}: frame {}", name(capture), pdu.captured.frame);
        }
    }
}

#[test]
fn every_other_capture_has_an_abnormal_message() {
    for capture in captures().iter().filter(|capture| !is_well_formed(capture)) {
        let pdus = pdus_of(capture);
        assert!(
            pdus.iter().any(is_abnormal),
            "{} belongs in another folder",
            name(capture)
        );
    }
}

/// Whether `file` belongs to a capture: as NAME.txt, NAME.dump.txt, NAME.log.json, NAME.assignments.json,
/// NAME.pcap.json or NAME.pcapng.json.
fn has_capture(file: &Path, files: &[PathBuf]) -> bool {
    let without_extension = file.with_extension("");
    let stem = if without_extension
        .extension()
        .is_some_and(|end| end == "log" || end == "dump" || end == "assignments")
    {
        without_extension.with_extension("")
    } else {
        without_extension.clone()
    };
    let mut captures = files.iter().filter(|file| is_capture(file));
    captures.any(|capture| *capture == without_extension || capture.with_extension("") == stem)
}

fn worst_severity(tape: &Tape) -> Option<Severity> {
    tape.events().iter().filter_map(severity).max()
}

fn severity(event: &TapeEvent) -> Option<Severity> {
    match event {
        TapeEvent::Fault { fault, .. } => Some(fault.expert_info().severity),
        _ => None,
    }
}

fn is_abnormal(pdu: &DissectedPdu) -> bool {
    let is_orphan = pdu.dissection.direction == Direction::Response && pdu.dissection.counterpart.is_none();
    worst_severity(&pdu.tape).is_some() || pdu.tape.stop().is_some() || is_orphan
}
