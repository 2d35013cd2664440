//! Tests the collection of captures: `ok/` has only valid messages, and in `bad/` something is wrong with each capture.

use std::path::{Path, PathBuf};

use kraft::internals::bytes::expert::Severity;
use kraft::internals::bytes::tape::{Tape, TapeEvent};
use kraft::internals::schema::Direction;

use crate::support::corpus::{captures, files, is_capture, name};
use crate::support::dissection::{DissectedPdu, pdus_of};

#[test]
fn every_other_file_belongs_to_a_capture() {
    let files = files();
    let orphans: Vec<&PathBuf> = files
        .iter()
        .filter(|file| !is_capture(file) && !has_capture(file, &files))
        .collect();
    assert!(orphans.is_empty(), "no capture for {orphans:?}");
}

#[test]
fn ok_captures_have_only_valid_messages() {
    for capture in captures().iter().filter(|capture| folder(capture) == "ok") {
        for said in pdus_of(capture) {
            let worst = worst_note(&said.tape);
            assert!(
                worst <= Some(Severity::Note),
                "{}: frame {}: {worst:?}",
                name(capture),
                said.captured.frame
            );
            assert_eq!(
                said.tape.stop(),
                None,
                "{}: frame {}",
                name(capture),
                said.captured.frame
            );
        }
    }
}

#[test]
fn bad_captures_have_something_wrong() {
    for capture in captures().iter().filter(|capture| folder(capture) == "bad") {
        let scenario = pdus_of(capture);
        assert!(
            scenario.iter().any(is_odd),
            "{} belongs into captures/ok",
            name(capture)
        );
    }
}

fn folder(path: &Path) -> &str {
    path.parent().map_or("", name)
}

/// A capture has files beside it: NAME.txt, NAME.log.json, and NAME.pcap.json or NAME.pcapng.json.
fn has_capture(file: &Path, files: &[PathBuf]) -> bool {
    let whole = file.with_extension("");
    let stem = if whole.extension().is_some_and(|end| end == "log" || end == "dump") {
        whole.with_extension("")
    } else {
        whole.clone()
    };
    let beside = |capture: &&PathBuf| **capture == whole || capture.with_extension("") == stem;
    files
        .iter()
        .filter(|file| is_capture(file))
        .any(|capture| beside(&capture))
}

fn worst_note(tape: &Tape) -> Option<Severity> {
    tape.events().iter().filter_map(severity).max()
}

fn severity(event: &TapeEvent) -> Option<Severity> {
    match event {
        TapeEvent::Fault { fault, .. } => Some(fault.expert_info().severity),
        _ => None,
    }
}

fn is_odd(said: &DissectedPdu) -> bool {
    let is_orphan = said.summary.direction == Direction::Response && said.summary.partner.is_none();
    worst_note(&said.tape).is_some() || said.tape.stop().is_some() || is_orphan
}
