//! Creates the initial inputs of the fuzz targets from the captures in this repository: `fuzz/corpus/<target>/<capture>-<n>`.

use std::fs;
use std::path::{Path, PathBuf};

use captured::{as_pdu, first_pass};
use kraft::Reader;
use kraft::internals::analysis::Pass;
use kraft::internals::bytes::tape::{FieldId, FieldValue, Tape, TapeEvent};
use kraft::internals::decode::records::SET_VALUE;
use kraft::internals::schema::messages::{BATCHES, MESSAGE_SETS};
use kraft::internals::schema::{self, Direction, FieldType};
use kraft_fuzz::{batches, codecs, connection, pdu};

#[path = "../../tests/support/captured.rs"]
#[allow(dead_code, reason = "the tests need more of it")]
mod captured;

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
    let Ok((mut rest, parser)) = pcap_file::pcap::PcapParser::new(&bytes) else {
        return;
    };
    let header = &bytes[..bytes.len() - rest.len()];
    let mut last = rest.len();
    while let Ok((behind, _)) = parser.next_raw_packet(rest) {
        if last - rest.len() > SIZE.max(bytes.len() / 8) {
            last = rest.len();
            write(
                here,
                "capture",
                &name,
                last,
                &[header, &rest[..last.min(SIZE)]].concat(),
            );
        }
        rest = behind;
    }
}

fn seed(here: &Path, capture: &Path) {
    let name = capture
        .file_stem()
        .expect("a capture has a name")
        .to_string_lossy()
        .into_owned();
    let (pdus, mut analysis) = first_pass(Reader::new().file(capture));
    let mut tape = Tape::new();
    let mut segments = Vec::new();
    for (i, (read, id)) in pdus.iter().enumerate() {
        let summary = analysis.dissect(&as_pdu(read), Pass::Again(*id), &mut tape);
        let (key, version) = summary.api.unwrap_or((62, 4));
        let flags = if summary.direction == Direction::Response {
            pdu::RESPONSE
        } else {
            0
        };
        let bytes = read.bytes.get(4..).unwrap_or_default();
        write(
            here,
            "pdu",
            &name,
            i,
            &[&[key as u8, version as u8, flags], bytes].concat(),
        );
        for (j, seed) in of_batches(&read.bytes, tape.events()).iter().enumerate() {
            write(here, "batches", &format!("{name}-{j}"), i, seed);
        }
        for (j, seed) in of_codecs(&read.bytes, tape.events()).iter().enumerate() {
            write(here, "codecs", &format!("{name}-{j}"), i, seed);
        }
        write(here, "opening", &name, i, &[&[0, 0], &read.bytes[..]].concat());
        let from_server = if summary.direction == Direction::Response {
            connection::FROM_SERVER
        } else {
            0
        };
        let other = if read.connection.0 % 2 == 1 {
            connection::OTHER_CONNECTION
        } else {
            0
        };
        let cut = if (read.bytes.len() as u32) < read.length {
            connection::TRUNCATED
        } else {
            0
        };
        segments.push((from_server | other | cut, &read.bytes[..]));
    }
    for (i, talk) in segments.chunks(TALK).enumerate() {
        write(here, "connection", &name, i, &connection::input(talk.iter().copied()));
    }
}

/// What stands in fields of records.
fn of_batches(pdu: &[u8], events: &[TapeEvent]) -> Vec<Vec<u8>> {
    let of = |event: &TapeEvent| match *event {
        TapeEvent::Open {
            field, at, len, prefix, ..
        } if matches!(schema::field(field)?.kind, FieldType::Records) => {
            let records = pdu.get(at as usize + usize::from(prefix)..(at + len) as usize)?;
            let is_metadata = pdu.windows(18).any(|text| text == b"__cluster_metadata");
            let holder = if is_metadata {
                batches::METADATA
            } else {
                batches::PRODUCED
            };
            let snapshot = [&[batches::SNAPSHOT, 64], records].concat();
            Some(vec![[&[holder, 0], records].concat(), snapshot])
        }
        _ => None,
    };
    events.iter().filter_map(of).flatten().collect()
}

/// What is decompressed.
fn of_codecs(pdu: &[u8], events: &[TapeEvent]) -> Vec<Vec<u8>> {
    const RECORDS_OF_BATCH: FieldId = BATCHES.id_of("RecordBatch.Records");
    const CODECS: [FieldId; 2] = [
        BATCHES.id_of("RecordBatch.Compression"),
        MESSAGE_SETS.id_of("RecordSet.Compression"),
    ];
    let mut seeds = Vec::new();
    let mut codec = 0;
    for pair in events.windows(2) {
        if let TapeEvent::Leaf {
            field,
            value: FieldValue::Int(number),
            ..
        } = pair[0]
        {
            if CODECS.contains(&field) {
                codec = number as u8;
            }
        }
        let [
            TapeEvent::Open {
                field: outer,
                at,
                len,
                prefix,
                ..
            },
            TapeEvent::Buffer { .. },
        ] = *pair
        else {
            continue;
        };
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
