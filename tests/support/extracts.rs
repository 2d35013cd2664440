//! Extracts connections from a capture.

use std::path::Path;

use kraft_capture::{Extract, ExtractTarget, Reader, report_from};
use kraft_report::{Narrowing, Report};

use super::files::in_repository;

/// Extracts `target` from a capture in the repository. Returns the description of the extract, its bytes, and its report.
pub fn extract(capture: impl AsRef<Path>, target: &ExtractTarget) -> (Extract, Vec<u8>, Report) {
    let mut bytes = Vec::new();
    let extract = Reader::new().file(in_repository(capture)).extract(target, &mut bytes);
    let report = report_from(&bytes[..]).expect("the extract is a capture");
    (extract.expect("the target is in the capture"), bytes, report)
}

/// The target of `kraftshark extract --client`.
pub fn of_client(client: &str) -> ExtractTarget {
    let mut narrowing = Narrowing::default();
    narrowing.clients.push(client.to_owned());
    ExtractTarget::Names(narrowing)
}
