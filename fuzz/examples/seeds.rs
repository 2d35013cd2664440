//! Creates the initial inputs of the fuzz targets from the captures in this repository: `fuzz/corpus/<target>/<capture>-<n>`.

use std::fs;
use std::path::{Path, PathBuf};

use kraft::analysis::{Analysis, Pass, Pdu};
use kraft::bytes::pdu::{ConnectionId, Sighting};
use kraft::bytes::tape::{Event, FieldId, Tape, Value};
use kraft::bytes::time::Timestamp;
use kraft::decode::records::{RECORDS_OF_BATCH, SET_VALUE};
use kraft::net::recognize::Side;
use kraft::schema::messages::{BATCHES, MESSAGE_SETS};
use kraft::schema::{self, Direction, Kind};
use kraft_fuzz::{batches, codecs, connection, pdu};

#[path = "../../tests/support/reader/mod.rs"]
mod reader;

/// Controllers and brokers.
const SERVERS: [u16; 5] = [9093, 9094, 9095, 19092, 19093];
/// PDUs of one input of a connection.
const TALK: usize = 12;

fn main() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    for folder in ["ok", "bad", "cases"] {
        let entries = fs::read_dir(here.join("../captures").join(folder)).expect("the captures are there");
        for path in entries.map(|entry| entry.expect("a folder can be listed").path()) {
            if path.extension().is_some_and(|end| end == "pcap" || end == "pcapng") {
                seed(here, &path);
                seed_files(here, &path);
            }
        }
    }
}

/// Small files for the target `capture`: the beginning of a capture, and of a pcap file also later packets.
fn seed_files(here: &Path, capture: &Path) {
    const SIZE: usize = 12_000;
    let name = capture.file_stem().expect("a capture has a name").to_string_lossy();
    let bytes = fs::read(capture).expect("it can be read");
    write(here, "capture", &name, 0, &bytes[..bytes.len().min(SIZE)]);
    let Ok((mut rest, parser)) = pcap_file::pcap::PcapParser::new(&bytes) else { return };
    let (header, mut last) = (&bytes[..bytes.len() - rest.len()], rest.len());
    while let Ok((behind, _)) = parser.next_raw_packet(rest) {
        if last - rest.len() > SIZE.max(bytes.len() / 8) {
            last = rest.len();
            write(here, "capture", &name, last, &[header, &rest[..last.min(SIZE)]].concat());
        }
        rest = behind;
    }
}

fn seed(here: &Path, capture: &Path) {
    let name = capture.file_stem().expect("a capture has a name").to_string_lossy().into_owned();
    let Ok(capture) = reader::read(capture, &SERVERS) else { return };
    let (mut analysis, mut tape) = (Analysis::new(), Tape::new());
    let streams = capture.pdus.iter().map(|pdu| pdu.stream + 1).max().unwrap_or(0);
    let connections: Vec<ConnectionId> = (0..streams).map(|_| analysis.state.connect(None)).collect();
    for (i, read) in capture.pdus.iter().enumerate() {
        let from_server = SERVERS.contains(&read.source.port());
        let about = Pdu {
            captured: &read.bytes,
            length: read.length,
            sighting: Sighting { frame: read.frame, time: Timestamp(read.time_ns) },
            connection: connections[read.stream as usize],
            sender: if from_server { Side::B } else { Side::A },
            server: Some(Side::B),
            stray: false,
            records: || kraft::decode::message::Wanted::All,
        };
        let summary = analysis.dissect(&about, Pass::First, &mut tape);
        let (key, version) = summary.api.unwrap_or((62, 4));
        let flags = if summary.direction == Direction::Response { pdu::RESPONSE } else { 0 };
        let bytes = read.bytes.get(4..).unwrap_or_default();
        write(here, "pdu", &name, i, &[&[key as u8, version as u8, flags], bytes].concat());
        for (j, seed) in of_batches(&read.bytes, tape.events()).iter().enumerate() {
            write(here, "batches", &format!("{name}-{j}"), i, seed);
        }
        for (j, seed) in of_codecs(&read.bytes, tape.events()).iter().enumerate() {
            write(here, "codecs", &format!("{name}-{j}"), i, seed);
        }
        write(here, "opening", &name, i, &[&[0, 0], &read.bytes[..]].concat());
    }
    for (i, talk) in capture.pdus.chunks(TALK).enumerate() {
        let segments = talk.iter().map(|pdu| {
            let from_server = if SERVERS.contains(&pdu.source.port()) { connection::FROM_SERVER } else { 0 };
            let other = if pdu.stream % 2 == 1 { connection::OTHER } else { 0 };
            let cut = if (pdu.bytes.len() as u32) < pdu.length { connection::CUT } else { 0 };
            (from_server | other | cut, &pdu.bytes[..])
        });
        write(here, "connection", &name, i, &connection::input(segments));
    }
}

/// What stands in fields of records.
fn of_batches(pdu: &[u8], events: &[Event]) -> Vec<Vec<u8>> {
    let of = |event: &Event| match *event {
        Event::Open { field, at, len, prefix, .. } if matches!(schema::field(field)?.kind, Kind::Records) => {
            let records = pdu.get(at as usize + usize::from(prefix)..(at + len) as usize)?;
            let is_metadata = pdu.windows(18).any(|text| text == b"__cluster_metadata");
            let holder = if is_metadata { batches::METADATA } else { batches::PRODUCED };
            let snapshot = [&[batches::SNAPSHOT, 64], records].concat();
            Some(vec![[&[holder, 0], records].concat(), snapshot])
        }
        _ => None,
    };
    events.iter().filter_map(of).flatten().collect()
}

/// What is decompressed.
fn of_codecs(pdu: &[u8], events: &[Event]) -> Vec<Vec<u8>> {
    const CODECS: [FieldId; 2] =
        [BATCHES.id_of("RecordBatch.Compression"), MESSAGE_SETS.id_of("RecordSet.Compression")];
    let (mut seeds, mut codec) = (Vec::new(), 0);
    for pair in events.windows(2) {
        if let Event::Leaf { field, value: Value::Int(number), .. } = pair[0] {
            if CODECS.contains(&field) {
                codec = number as u8;
            }
        }
        let [Event::Open { field: outer, at, len, prefix, .. }, Event::Buffer { .. }] = *pair else { continue };
        let what = match outer {
            RECORDS_OF_BATCH => codec.saturating_sub(1),
            SET_VALUE => codec.saturating_sub(1) | codecs::LEGACY | codecs::MAGIC_1,
            _ => continue,
        };
        if let Some(payload) = pdu.get(at as usize + usize::from(prefix)..(at + len) as usize) {
            seeds.push([&[what], payload].concat());
        }
    }
    seeds
}

fn write(here: &Path, target: &str, name: &str, number: usize, input: &[u8]) {
    let folder: PathBuf = here.join("corpus").join(target);
    fs::create_dir_all(&folder).expect("the corpus can be written");
    fs::write(folder.join(format!("{name}-{number}")), input).expect("the corpus can be written");
}
