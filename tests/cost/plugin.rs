//! Tests the number of instructions that the plugin needs in a real tshark.

use kraft_testing::batches::{batch_with_payload, record};
use kraft_testing::bombs::gzip;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::{produce, registration};

use crate::docs::pages::install_profile;
use crate::harness::instructions::{Valgrind, compare};
use crate::harness::tshark::{minor_version, tshark};

/// One instruction count.
struct Measurement {
    name: &'static str,
    /// The functions whose instructions count, including everything that epan does for them.
    functions: &'static [&'static str],
    /// How many times the functions do their work. The count is divided by this.
    times: u64,
}

impl Measurement {
    /// The cost of dissecting one PDU.
    const fn dissection(name: &'static str) -> Measurement {
        Measurement {
            name,
            functions: &[DISSECTOR],
            times: PDUS,
        }
    }
}

/// The function of `src/epan/c/entries.c` that gets the segments of TCP.
const DISSECTOR: &str = "dissector_0";
/// The functions that Wireshark calls.
const ENTRY_POINTS: [&str; 3] = [DISSECTOR, "kraft_register_protocol", "kraft_register_handoff"];
/// Makes that function decode and paint the PDUs itself.
const DIRECT: &str = "-okraft.read_ahead:FALSE";
/// The arguments of each run of tshark, with the measurements that are taken from it.
const RUNS: [(&[&str], &[Measurement]); 4] = [
    // One line for each packet.
    (&[DIRECT], &[Measurement::dissection("summary"), CONNECTION, START]),
    // The same from the steps that were recorded ahead.
    (&[], &[Measurement::dissection("replay")]),
    // Wireshark 4.0 builds the whole tree for one field.
    (
        &[DIRECT, "-T", "fields", "-e", "kraft.broker_id"],
        &[Measurement::dissection("fields")],
    ),
    // A filter that finds nothing.
    (
        &[DIRECT, "-2", "-Y", "kraft.broker_id == -5"],
        &[Measurement::dissection("filter")],
    ),
];
/// Finding the connection of a message. Looking it up in epan each time would cost more.
const CONNECTION: Measurement = Measurement {
    name: "connection",
    functions: &["connections::sender_of"],
    times: PDUS,
};
/// Registration, on each start of Wireshark. Most of it is epan's work for a thousand fields.
const START: Measurement = Measurement {
    name: "start",
    functions: &["kraft_register_protocol", "kraft_register_handoff"],
    times: 1,
};
const EXCHANGES: u64 = 500;
const PDUS: u64 = 2 * EXCHANGES;

#[test]
#[ignore = "slow"]
fn the_plugin_needs_no_more_instructions() {
    let valgrind = Valgrind::require();
    let capture = tshark().write("cost.pcap", &capture());
    let toggles = ENTRY_POINTS.map(|function| format!("--toggle-collect={function}"));
    let wrapper = [&valgrind.callgrind()[..], &toggles].concat();
    let wrapper: Vec<&str> = wrapper.iter().map(String::as_str).collect();
    let mut counts = Vec::new();
    for (arguments, measurements) in RUNS {
        tshark().output_under(&wrapper, &[&["-n", "-r", &capture], arguments].concat());
        let instructions_of = valgrind.instructions_by_function();
        for measurement in measurements {
            let instructions: u64 = measurement
                .functions
                .iter()
                .map(|function| instructions_of(function))
                .sum();
            counts.push((measurement.name, instructions / measurement.times));
        }
    }
    compare(
        &format!("wireshark-{}", minor_version(&tshark().run(&["--version"]))),
        &counts,
    );
}

#[test]
#[ignore = "slow"]
fn neither_the_profile_nor_a_filter_on_topics_and_brokers_decompresses_records() {
    const GZIP: i16 = 1;
    /// The size of the decompressed record, in KiB.
    const SIZE: u64 = 14 << 10;

    // The fastest level stays below the ratio at which the decoder gives up.
    let payload = gzip(
        &record(0, &vec![b'x'; SIZE as usize * 1024]),
        flate2::Compression::fast(),
    );
    let request = produce::request_with_batches(9, 1, "shop", batch_with_payload(0, GZIP, 1, &payload));
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for segment in request.chunks(30_000) {
        writer.send(&mut connection, End::Client, segment);
    }
    let file = tshark().write("one-large-record.pcap", &writer.finish());
    install_profile();

    let memory = |options: &[&str]| tshark().peak_memory(&[&["-n", "-r", &file], options].concat());
    let threshold = memory(&[]) + SIZE / 2;
    assert!(memory(&["-Y", "kraft.record.key"]) > threshold);
    assert!(
        memory(&[
            "-Y",
            "kraft.topic or kraft.topic_name or kraft.broker_id or kraft.fetch_lag"
        ]) < threshold
    );
    assert!(memory(&["-C", "KRaft", "--color"]) < threshold);
}

/// Registrations on one connection, each with its response before the next request.
fn capture() -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9093);
    let mut request = registration::request();
    let mut response = registration::response();
    for number in 0..EXCHANGES as i32 {
        request[8..12].copy_from_slice(&number.to_be_bytes());
        response[4..8].copy_from_slice(&number.to_be_bytes());
        writer.send(&mut connection, End::Client, &request);
        writer.send(&mut connection, End::Server, &response);
    }
    writer.finish()
}
