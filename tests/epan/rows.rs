//! The files that `kraftshark records -w` writes, as tshark shows them.

use std::fs;
use std::path::Path;

use data_encoding::{BASE64, HEXLOWER};
use kraft_testing::batches::{batch, record_with_header};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{every_capture, in_parallel, name, sample, sample_if_quick};
use kraft_testing::files::empty_folder;
use kraft_testing::produce;
use kraft_testing::sessions::parse_lines;
use serde_json::{Value as Json, json};

use crate::harness::command::run;
use crate::harness::tshark::tshark;

const SHOP: &str = "captures/records/shop.pcap";
const LOSSES: &str = "captures/faults/retries-used-up.pcap.zst";
const METADATA_LOG: &str = "captures/cluster/__cluster_metadata-0";

/// Writes the rows of an input where tshark can read them. `label` tells the files of the tests apart.
pub(crate) fn rows_of(label: &str, arguments: &[&str]) -> String {
    let folder = tempfile::tempdir().expect("a temporary folder can be created");
    let path = folder.path().join("rows.pcapng");
    let outcome = run(&[&["records", "-w", &path.to_string_lossy()], arguments].concat());
    let bytes = fs::read(path).unwrap_or_else(|_| panic!("{arguments:?}: {}", outcome.stderr));
    tshark().write(&format!("rows-{label}.pcapng"), &bytes)
}

/// One line for each row that passes the filter.
fn fields(file: &str, filter: &str, names: &[&str]) -> Vec<String> {
    let mut arguments = vec!["-nr", file, "-Y", filter, "-Tfields"];
    arguments.extend(names.iter().flat_map(|name| ["-e", name]));
    tshark().run(&arguments).lines().map(str::to_owned).collect()
}

/// Asserts that the rows have the topic, partition, offset, outcome, key, value and headers of the lines of `records`.
pub(crate) fn assert_rows_match(file: &str, lines: &[Json]) {
    const FIELDS: [&str; 12] = [
        "kraft.topic",
        "kraft.partition",
        "kraft.record.offset",
        "kraft.record.outcome",
        "kraft.record.frame",
        "kraft.record.key",
        "kraft.record.key_length",
        "kraft.record.value",
        "kraft.record.value_length",
        "kraft.record_header.key",
        "kraft.record_header.value",
        "kraft.record_header.value_length",
    ];
    let mut arguments = vec!["-nr", file, "-Tjson", "-ekraft.record.cut"];
    arguments.extend(FIELDS.iter().flat_map(|name| ["-e", name]));
    let rows: Vec<Json> = serde_json::from_str(&tshark().run(&arguments)).expect("tshark prints JSON");
    assert_eq!(rows.len(), lines.len(), "{file}");
    for (row, line) in rows.iter().zip(lines) {
        let layers = &row["_source"]["layers"];
        if layers["kraft.record.cut"].is_null() {
            assert_eq!(
                content_of_row(layers, line["topic"].is_null()),
                content_of_line(line),
                "{file}: {line}"
            );
        }
    }
}

/// A record of Kafka itself may name topics and partitions after its own.
fn content_of_row(layers: &Json, is_unnamed: bool) -> Json {
    let all = |name: &str| Vec::from_iter(layers[name].as_array().into_iter().flatten().filter_map(Json::as_str));
    let first = |name: &str| all(name).first().copied();
    let bytes = |name: &str| all(name).concat().replace("<MISSING>", "").replace(':', "");
    json!({
        "topic": if is_unnamed { None } else { first("kraft.topic") },
        "partition": first("kraft.partition"),
        "offset": first("kraft.record.offset"),
        "outcome": first("kraft.record.outcome"),
        "frame": first("kraft.record.frame"),
        "key": [first("kraft.record.key_length"), Some(&bytes("kraft.record.key"))],
        "payload": [first("kraft.record.value_length"), Some(&bytes("kraft.record.value"))],
        "header names": all("kraft.record_header.key").concat(),
        "header lengths": all("kraft.record_header.value_length"),
        "header values": bytes("kraft.record_header.value"),
    })
}

fn content_of_line(line: &Json) -> Json {
    let number = |key: &str| line[key].as_i64().map(|number| number.to_string());
    let bytes_of = |text: &Json, is_base64: bool| {
        let bytes = text.as_str()?.as_bytes();
        Some(if is_base64 {
            BASE64.decode(bytes).expect("it is base64")
        } else {
            bytes.to_vec()
        })
    };
    let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(-1, |bytes| bytes.len() as i64).to_string();
    let payload = |key: &str| {
        let bytes = bytes_of(&line[key], false).or_else(|| bytes_of(&line[format!("{key}_base64")], true));
        let is_shown = line[format!("{key}_hidden")].is_null();
        [
            is_shown.then(|| length(&bytes)),
            Some(HEXLOWER.encode(&bytes.unwrap_or_default())),
        ]
    };
    let is_base64 = line["headers_base64"].is_array();
    let headers = line[if is_base64 { "headers_base64" } else { "headers" }].as_array();
    let (headers, _) = headers.map_or(&[][..], Vec::as_slice).as_chunks();
    let values = Vec::from_iter(headers.iter().map(|[_, value]| bytes_of(value, is_base64)));
    json!({
        "topic": line["topic"],
        "partition": number("partition"),
        "offset": number("offset"),
        "outcome": line["outcome"],
        "frame": number("frame"),
        "key": payload("key"),
        "payload": payload("payload"),
        "header names": String::from_iter(headers.iter().filter_map(|[name, _]| name.as_str())),
        "header lengths": Vec::from_iter(values.iter().map(length)),
        "header values": String::from_iter(values.iter().flatten().map(|value| HEXLOWER.encode(value))),
    })
}

#[test]
fn the_rows_are_the_lines_of_records() {
    let mut inputs = sample_if_quick(sample(every_capture(), 0));
    for input in [
        SHOP,
        LOSSES,
        "captures/records/coordinators.pcap",
        "captures/cluster/payments-0",
    ] {
        if !inputs.iter().any(|sampled| sampled.ends_with(input)) {
            inputs.push(input.into());
        }
    }
    let counts = in_parallel(&inputs, |input| {
        let path = input.to_string_lossy();
        let lines = parse_lines(&run(&["records", &path]).stdout);
        if !lines.is_empty() {
            assert_rows_match(&rows_of(name(input), &[&path]), &lines);
        }
        lines.len()
    });
    assert!(counts.iter().sum::<usize>() > 100, "{counts:?}");
}

#[test]
fn a_lost_record_stands_out_and_names_its_frame() {
    let file = rows_of("lost", &[LOSSES]);
    let lost = fields(
        &file,
        r#"kraft.record.outcome == "lost" and not kraft.record.resent"#,
        &[
            "kraft.record.source",
            "kraft.record.frame",
            "kraft.client_id",
            "_ws.col.Info",
        ],
    );
    assert_eq!(
        lost.len(),
        run(&["records", "--outcome", "lost", LOSSES]).stdout.lines().count()
    );
    assert_eq!(
        lost[0],
        "retries-used-up.pcap.zst\t80\tcheckout-node\t[Lost] produce payments-0 no offset, \
         NOT_ENOUGH_REPLICAS, frame 80, key \"n17\", 1 byte: v (client checkout-node)"
    );
    let by_usual_names = r#"kraft.topic_partition == "payments-0" and kraft.key == "n17" and kraft.error == 19"#;
    assert_eq!(fields(&file, by_usual_names, &["kraft.record.frame"])[0], "80");
}

#[test]
fn the_preference_decodes_the_rows() {
    for (format, field) in [("avro", "kraft.avro.field"), ("protobuf", "kraft.protobuf.field")] {
        let (capture, schemas) = (
            format!("captures/records/{format}.pcap"),
            format!("captures/records/{format}.schemas"),
        );
        let lines = parse_lines(&run(&["records", "--schemas", &schemas, &capture]).stdout);
        let types = Vec::from_iter(lines.iter().filter_map(|line| line["payload_type"].as_str()));
        assert!(types.len() > 5, "{format}");

        let folder = tshark().folder(&format!("rows-{format}-schemas"));
        copy_folder(Path::new(&schemas), &folder);
        let option = format!("-okraft.schemas:{}", folder.display());
        let file = rows_of(&format!("decoded-{format}"), &[&capture]);
        let printed = tshark().run(&[
            "-nr",
            &file,
            &option,
            "-Tfields",
            "-e",
            &format!("kraft.{format}"),
            "-e",
            field,
        ]);
        for (line, row) in lines.iter().zip(printed.lines()) {
            let type_name = line["payload_type"].as_str().unwrap_or_default();
            assert!(row.contains(type_name), "{row} lacks {type_name}");
        }
        assert_eq!(printed.lines().count(), lines.len());
    }
}

fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the home folder can be written");
    for entry in fs::read_dir(from).expect("the schemas are bundled") {
        let path = entry.expect("a folder can be listed").path();
        if path.is_dir() {
            copy_folder(&path, &to.join(name(&path)));
        } else {
            fs::copy(&path, to.join(name(&path))).expect("the home folder can be written");
        }
    }
}

#[test]
fn a_metadata_record_has_its_fields_and_its_names() {
    let file = rows_of("metadata", &[METADATA_LOG]);
    let listed = run(&["records", "--list", METADATA_LOG]).stdout;
    let rows = fields(&file, "kraft", &["kraft.record.offset", "_ws.col.Info"]);
    assert_eq!(rows.len(), listed.lines().count());
    for (row, line) in rows.iter().zip(listed.lines()) {
        let (_, words) = row.split_once(", ").expect("Info has the offset, and then the record");
        assert!(
            line.trim_start()
                .starts_with(row.split('\t').next().unwrap_or_default()),
            "{row}"
        );
        assert!(line.ends_with(words), "{row}");
    }
    assert_eq!(fields(&file, "_ws.expert or _ws.malformed", &["frame.number"]), [""; 0]);
    let secrets = fields(&file, "kraft.secret", &["_ws.col.Info"]);
    assert!(
        secrets.iter().any(|info| info.contains("ssl.key.password")),
        "{secrets:?}"
    );
}

/// A Produce request with these keys, values and values of the header `header`.
fn produced(records: &[[&[u8]; 3]]) -> Vec<u8> {
    let encoded = (0..)
        .zip(records)
        .map(|(index, [key, value, header])| record_with_header(index, key, value, header));
    let request = produce::request_with_batches(9, 1, "app", batch(0, 0, &Vec::from_iter(encoded)));
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    for segment in request.chunks(30_000) {
        writer.send(&mut connection, End::Client, segment);
    }
    writer.send(&mut connection, End::Server, &produce::result(9, 1, 0, 40));
    writer.finish()
}

#[test]
fn a_record_that_is_too_large_is_cut_and_says_so() {
    let large = vec![b'x'; 300_000];
    let capture = produced(&[
        [b"k0", &large, b"h"],
        [&large, b"v", b"h"],
        [b"k2", b"v", &large],
        [b"k3", b"v", b"h"],
    ]);
    let capture = tshark().write("large-records.pcap", &capture);
    let rows = empty_folder("rows-cut").join("rows.pcapng");
    let outcome = run(&["records", &capture, "-w", &rows.to_string_lossy()]);
    assert!(
        outcome.status == 3 && outcome.stderr.contains("3 records, the first one in frame "),
        "{outcome:?}"
    );

    let file = rows_of("cut", &[&capture]);
    let names = [
        "kraft.record.offset",
        "kraft.record.key_length",
        "kraft.record.value_length",
        "frame.cap_len",
    ];
    assert_eq!(
        fields(&file, "kraft.record.cut == frame.len - frame.cap_len", &names),
        ["40\t2\t300000\t262144", "41\t300000\t\t262144", "42\t\t\t262144"]
    );
    let infos = fields(&file, "not _ws.expert", &["_ws.col.Info"]);
    let are_marked = Vec::from_iter(infos.iter().map(|info| info.starts_with("[Cut] ")));
    assert_eq!(are_marked, [true, true, true, false]);
}

#[test]
fn a_header_is_one_field_in_packets_and_in_rows() {
    let capture = produced(&[[b"a", b"v", b"paid"], [b"b", b"v", b"\0\xff"], [b"c", b"v", b""]]);
    let packets = tshark().write("header-pairs.pcap", &capture);
    let pairs = ["header=paid", "header=0x00ff", "header="];
    let field = "kraft.record_header.pair";
    assert_eq!(fields(&packets, field, &[field]), [pairs.join(",")]);
    let rows = rows_of("pairs", &[&packets]);
    assert_eq!(fields(&rows, field, &[field]), pairs);
    assert_eq!(
        fields(
            &rows,
            &format!("{field} == \"header=paid\""),
            &["kraft.record.key.text"]
        ),
        ["a"]
    );
}

#[test]
fn rows_get_no_verdict_in_tshark() {
    let file = rows_of("verdict", &[SHOP]);
    for option in ["kraft,report", "kraft,json", "kraft,records"] {
        let (stdout, stderr) = tshark().output(&["-qr", &file, "-z", option]);
        assert_eq!(stdout, "");
        assert!(
            stderr.contains("it has a frame for each record of shop.pcap"),
            "{stderr}"
        );
    }
}

#[test]
fn a_row_of_a_later_release_is_named_as_such() {
    let mut bytes = fs::read(rows_of("version", &[SHOP, "--key", "java-none-1"])).expect("it was written");
    // The name of the dissector, the tag with the address, and the last tag precede the version.
    let name_at = bytes.windows(12).position(|window| window == b"kraft_record");
    bytes[name_at.expect("a frame names its dissector") + 12 + 8 + 4] = 2;
    let infos = fields(&tshark().write("later-rows.pcapng", &bytes), "kraft", &["_ws.col.Info"]);
    assert_eq!(infos[0], "record that needs a newer wireshark-kraft");
}
