//! Fuzzes whole capture files: the formats, tunnels, TCP, TLS, certificates and DNS, all rules, and the tables.

use kraft_capture::Reader;

/// Reads the input as a capture, in one pass, and makes one report. Nothing may panic.
pub fn run(input: &[u8]) {
    let report = Reader::new().stream("", input).allow_incomplete().report();
    // An input that is no capture gives an error.
    drop(report);
}
