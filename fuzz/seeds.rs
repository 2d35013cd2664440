//! Creates the initial inputs of the fuzz targets from the captures in this repository: `fuzz/corpus/<target>/<capture>-<n>`.

use std::fs;
use std::path::{Path, PathBuf};

use kraft_analysis::Pass;
use kraft_capture::Reader;
use kraft_net::exported::ExportedPdu;
use kraft_protocol::bytes::{FieldId, FieldValue, Tape, TapeEvent};
use kraft_protocol::decode::records::SET_VALUE;
use kraft_protocol::schema::messages::{BATCHES, MESSAGE_SETS};
use kraft_protocol::schema::{self, COORDINATOR_RECORDS, FieldType};
use kraft_protocol::util::Direction;
use kraft_testing::captured::{as_pdu, first_pass};
use kraft_testing::fuzz::schema_files::{PROTO_SEEDS, RESPONSE_SEEDS};
use kraft_testing::fuzz::{self, batches, codecs, connection, pdu};
use kraft_testing::{avro, avro_generator, payloads, random};
// This program shares the instrumented build of the targets, whose callbacks are in libFuzzer.
use libfuzzer_sys as _;
use pcap_file::pcapng::{Block, PcapNgReader};
use serde_json::{Value as Json, json};

/// The number of PDUs in one input of the target `connection`.
const PDUS_PER_INPUT: usize = 12;

fn main() {
    let fuzz_dir = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    for folder in [
        "healthy",
        "faults",
        "malformed",
        "incomplete",
        "transport",
        "versions",
        "records",
    ] {
        let entries = fs::read_dir(fuzz_dir.join("../captures").join(folder)).expect("the captures should exist");
        for path in entries.map(|entry| entry.expect("a folder can be listed").path()) {
            if path.extension().is_some_and(|end| end == "pcap" || end == "pcapng") {
                seed(fuzz_dir, &path);
                // The time of a run grows with the size of its input, and `capture` is the fast one of the two.
                seed_files(fuzz_dir, &path, "capture", 4096);
                seed_files(fuzz_dir, &path, "outputs", 12_000);
            }
        }
    }
    seed_avro(fuzz_dir);
    seed_protobuf(fuzz_dir);
    seed_schema_files(fuzz_dir);
    seed_tls(fuzz_dir);
    seed_other_inputs(fuzz_dir);
}

/// Writes inputs for the targets `row`, `segment` and `encode`, from the stored files and the recorded logs.
fn seed_other_inputs(fuzz_dir: &Path) {
    let read = |path: &str| fs::read(fuzz_dir.join("..").join(path)).expect("the file is bundled");
    for name in ["records", "metadata-records"] {
        let file = read(&format!("tests/stored/0.9.0/{name}.pcapng"));
        let mut blocks = PcapNgReader::new(&file[..]).expect("it is pcapng");
        let mut number = 0;
        while let Some(Ok((block, _))) = blocks.next_block() {
            if let Block::EnhancedPacket(packet) = block {
                let pdu = ExportedPdu::parse(&packet.data).expect("a row has tags");
                write(fuzz_dir, "row", name, number, pdu.payload);
                number += 1;
            }
        }
    }
    for (name, path) in [
        (
            "metadata",
            "captures/cluster/__cluster_metadata-0/00000000000000000000.log",
        ),
        ("transactions", "captures/cluster/transactions.log"),
    ] {
        let file = read(path);
        write(fuzz_dir, "segment", name, 0, &file[..file.len().min(8192)]);
    }
    for (number, line) in read("tests/stored/0.9.0/encode.jsonl")
        .split(|byte| *byte == b'\n')
        .enumerate()
    {
        write(fuzz_dir, "encode", "stored", number, line);
    }
}

/// Writes inputs for the targets `proto_file`, `responses` and `framings`.
fn seed_schema_files(fuzz_dir: &Path) {
    for (target, seeds) in [("proto_file", PROTO_SEEDS), ("responses", RESPONSE_SEEDS)] {
        for (number, seed) in seeds.iter().enumerate() {
            write(fuzz_dir, target, "typed", number, seed);
        }
    }
    for (number, (_, order)) in payloads::framed_orders().iter().enumerate() {
        write(fuzz_dir, "framings", "order", number, &fuzz::framings::input(order));
    }
}

/// Writes inputs for the target `protobuf`: the values in the recording.
fn seed_protobuf(fuzz_dir: &Path) {
    for (number, value) in fuzz::protobuf::recorded_values().iter().enumerate() {
        write(fuzz_dir, "protobuf", "recorded", number, value);
    }
}

/// Writes inputs for the target `tls`: each connection without damage, for both the export and the report.
fn seed_tls(fuzz_dir: &Path) {
    for connection in 0..fuzz::tls::connection_count() {
        write(fuzz_dir, "tls", "records", connection, &[connection as u8, 0]);
        write(fuzz_dir, "tls", "report", connection, &[connection as u8, 1]);
    }
}

/// Writes inputs for the target `avro`: generated schemas with values, two versions of one type, and each logical type.
fn seed_avro(fuzz_dir: &Path) {
    let write_seed = |name: &str, number: usize, files: &[Json], datum: &[u8]| {
        let texts: Vec<String> = files.iter().map(Json::to_string).collect();
        let schemas: Vec<&[u8]> = texts.iter().map(String::as_bytes).collect();
        write(fuzz_dir, "avro", name, number, &fuzz::avro::input(&schemas, datum));
    };

    let mut random = random::Random::new();
    for number in 0..300 {
        let sample = avro_generator::sample(&mut random);
        write_seed("generated", number, &sample.files, &sample.datum);
    }

    let version = |kind: &str| avro::record("R", &[("a", json!(kind))]);
    let versions = [version("int"), version("long"), json!({"type": "array", "items": "R"})];
    write_seed("versions", 0, &versions, &[2, 2, 0]);

    let logical_types = [
        ("int", "date", avro::long(20_000)),
        ("int", "time-millis", avro::long(1)),
        ("long", "time-micros", avro::long(1)),
        ("long", "timestamp-millis", avro::long(1 << 40)),
        ("long", "local-timestamp-nanos", avro::long(1 << 60)),
        ("bytes", "big-decimal", avro::bytes([2, 7, 4])),
        ("fixed", "decimal", vec![0xff; 12]),
        ("fixed", "duration", vec![1; 12]),
        ("fixed", "uuid", vec![1; 16]),
    ];
    for (kind, logical, datum) in logical_types {
        let schema = json!({"type": kind, "logicalType": logical, "name": "F", "size": datum.len(), "precision": 9});
        write_seed(logical, 0, &[schema], &datum);
    }
}

/// Writes files of up to `size` bytes for a target: the start of a capture and, for a pcap file, also later packets.
fn seed_files(fuzz_dir: &Path, capture: &Path, target: &str, size: usize) {
    let name = capture.file_stem().expect("a capture has a name").to_string_lossy();
    let write_seed = |number: usize, file: &[u8]| write(fuzz_dir, target, &name, number, &file[..file.len().min(size)]);
    let bytes = fs::read(capture).expect("the capture should be readable");
    write_seed(0, &bytes);
    let Ok((mut rest, parser)) = pcap_file::pcap::PcapParser::new(&bytes) else {
        return;
    };
    let header = &bytes[..bytes.len() - rest.len()];
    let mut last = rest.len();
    while let Ok((after, _)) = parser.next_raw_packet(rest) {
        if last - rest.len() > size.max(bytes.len() / 8) {
            last = rest.len();
            write_seed(last, &[header, rest].concat());
        }
        rest = after;
    }
}

fn seed(fuzz_dir: &Path, capture: &Path) {
    let name = capture
        .file_stem()
        .expect("a capture has a name")
        .to_string_lossy()
        .into_owned();
    let (pdus, mut analysis) = first_pass(Reader::new().file(capture));
    let mut tape = Tape::new();
    let mut segments = Vec::new();
    for (i, (captured, id)) in pdus.iter().enumerate() {
        let dissection = analysis.dissect(&as_pdu(captured), Pass::Again(*id), &mut tape);
        let (key, version) = dissection.api.map_or((62, 4), |api| (api.key, api.version));
        let flags = if dissection.direction == Direction::Response {
            pdu::RESPONSE
        } else {
            0
        };
        let bytes = captured.bytes.get(4..).unwrap_or_default();
        write(
            fuzz_dir,
            "pdu",
            &name,
            i,
            &[&[key as u8, version as u8, flags], bytes].concat(),
        );
        for (j, seed) in batch_seeds(&captured.bytes, tape.events()).iter().enumerate() {
            write(fuzz_dir, "batches", &format!("{name}-{j}"), i, seed);
        }
        for (j, seed) in codec_seeds(&captured.bytes, tape.events()).iter().enumerate() {
            write(fuzz_dir, "codecs", &format!("{name}-{j}"), i, seed);
        }
        write(fuzz_dir, "opening", &name, i, &[&[0, 0], &captured.bytes[..]].concat());

        let mut segment_flags = 0;
        if dissection.direction == Direction::Response {
            segment_flags |= connection::FROM_SERVER;
        }
        if captured.connection.0 % 2 == 1 {
            segment_flags |= connection::OTHER_CONNECTION;
        }
        if (captured.bytes.len() as u32) < captured.length {
            segment_flags |= connection::TRUNCATED;
        }
        segments.push((segment_flags, &captured.bytes[..]));
    }
    for (i, chunk) in segments.chunks(PDUS_PER_INPUT).enumerate() {
        write(
            fuzz_dir,
            "connection",
            &name,
            i,
            &connection::input(chunk.iter().copied()),
        );
    }
}

/// Inputs for the target `batches`, from the records fields of a PDU.
fn batch_seeds(pdu: &[u8], events: &[TapeEvent]) -> Vec<Vec<u8>> {
    let is_coordinator_key = |id: FieldId| COORDINATOR_RECORDS.iter().any(|record| record.key.id == id.message);
    let has_coordinator_records = events
        .iter()
        .any(|event| matches!(event, TapeEvent::Open { field, .. } if is_coordinator_key(*field)));
    let seeds_of = |event: &TapeEvent| match *event {
        TapeEvent::Open {
            field, at, len, prefix, ..
        } if matches!(schema::field(field)?.kind, FieldType::Records) => {
            let records = pdu.get(at as usize + usize::from(prefix)..(at + len) as usize)?;
            let is_metadata = pdu.windows(18).any(|text| text == b"__cluster_metadata");
            let container = if is_metadata {
                batches::METADATA
            } else {
                batches::PRODUCED
            };
            let snapshot = [&[batches::SNAPSHOT, 64], records].concat();
            let mut seeds = vec![[&[container, 0], records].concat(), snapshot];
            if has_coordinator_records {
                let topics = 0..batches::COORDINATOR_TOPICS.len() as u8;
                seeds.extend(topics.map(|topic| [&[batches::COORDINATOR, topic], records].concat()));
            }
            Some(seeds)
        }
        _ => None,
    };
    events.iter().filter_map(seeds_of).flatten().collect()
}

/// Inputs for the target `codecs`, from the compressed payloads of a PDU.
fn codec_seeds(pdu: &[u8], events: &[TapeEvent]) -> Vec<Vec<u8>> {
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
            && CODECS.contains(&field)
        {
            codec = number as u8;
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
        let flags = match outer {
            RECORDS_OF_BATCH => codec.saturating_sub(1),
            SET_VALUE => codec.saturating_sub(1) | codecs::LEGACY | codecs::MAGIC_1,
            _ => continue,
        };
        if let Some(payload) = pdu.get(at as usize + usize::from(prefix)..(at + len) as usize) {
            seeds.push([&[flags], payload].concat());
        }
    }
    seeds
}

fn write(fuzz_dir: &Path, target: &str, name: &str, number: usize, input: &[u8]) {
    let folder: PathBuf = fuzz_dir.join("corpus").join(target);
    fs::create_dir_all(&folder).expect("the corpus can be written");
    fs::write(folder.join(format!("{name}-{number}")), input).expect("the corpus can be written");
}
