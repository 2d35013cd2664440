//! Tests the number of instructions that the plugin needs in a real tshark.

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::instructions::{Valgrind, compare};
use crate::support::registration;
use crate::support::tshark::{minor_version, tshark};

/// What is counted: a name, the functions whose instructions count, with everything that epan does for them, and how many times
/// they do their work.
type Work = (&'static str, &'static [&'static str], u64);

/// The functions that Wireshark calls, and the arguments of tshark with the work that is counted then.
const ENTRIES: [&str; 3] = ["dissect_tcp", "kraft_register_protocol", "kraft_register_handoff"];
const RUNS: [(&[&str], &[Work]); 3] = [
    // One line for each packet.
    (&[], &[("summary", &["dissect_tcp"], PDUS), CONNECTION, START]),
    // Wireshark 4.0 builds the whole tree for one field.
    (
        &["-T", "fields", "-e", "kraft.broker_id"],
        &[("fields", &["dissect_tcp"], PDUS)],
    ),
    // A filter that finds nothing.
    (
        &["-2", "-Y", "kraft.broker_id == -5"],
        &[("filter", &["dissect_tcp"], PDUS)],
    ),
];
/// The connection of a message, and the times in the header of its frame. To look the connection up each time would cost twice as much.
const CONNECTION: Work = ("connection", &["kraft_fill_connection"], PDUS);
/// Registration, on each start of Wireshark. Most of it is epan's work for a thousand fields.
const START: Work = ("start", &["kraft_register_protocol", "kraft_register_handoff"], 1);
const PAIRS: u64 = 500;
const PDUS: u64 = 2 * PAIRS;

#[test]
fn the_plugin_needs_no_more_instructions() {
    let valgrind = Valgrind::require();
    let capture = tshark().write("cost.pcap", &capture());
    let toggles = ENTRIES.map(|function| format!("--toggle-collect={function}"));
    let words = [&valgrind.callgrind()[..], &toggles].concat();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut counts = Vec::new();
    for (arguments, works) in RUNS {
        tshark().output_under(&words, &[&["-n", "-r", &capture], arguments].concat());
        let of_function = valgrind.instructions_by_function();
        let of = |functions: &[&str]| functions.iter().map(|function| of_function(function)).sum::<u64>();
        counts.extend(
            works
                .iter()
                .map(|(name, functions, times)| (*name, of(functions) / times)),
        );
    }
    compare(
        &format!("wireshark-{}", minor_version(&tshark().run(&["--version"]))),
        &counts,
    );
}

/// Registrations over one connection, each answered before the next.
fn capture() -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9093);
    let mut request = registration::request();
    let mut response = registration::response();
    for number in 0..PAIRS as i32 {
        request[8..12].copy_from_slice(&number.to_be_bytes());
        response[4..8].copy_from_slice(&number.to_be_bytes());
        writer.send(&mut connection, End::Client, &request);
        writer.send(&mut connection, End::Server, &response);
    }
    writer.finish()
}
