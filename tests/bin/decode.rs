//! Tests `kraftshark decode` and `kraft::decode`.

use std::io::Write;
use std::path::Path;

use data_encoding::HEXLOWER;
use kraft::{DecodedKind, Decoder, Reader, Validity};
use kraft_testing::batches::{batch, batch_with_payload, keyed_record, record};
use kraft_testing::captured::captured_pdus;
use kraft_testing::samples::{REQUEST, RESPONSE, request_tree, response_tree};
use kraft_testing::wire::{from_hex, with_size_prefix};

use crate::harness::command::{Outcome, start, wait_for};

/// An ApiVersions request whose client id looks like hex in the text column of a dump.
const SMALL: &str = "0000000e 0012 0000 00000007 0004 63616665";
const AS_RESPONSE: [&str; 4] = ["--api", "BrokerRegistration", "--api-version", "4"];

fn run(arguments: &[&str], stdin: impl AsRef<[u8]>) -> Outcome {
    let mut child = start(&[&["decode"], arguments].concat());
    // The command may exit without reading.
    let _ = child.stdin.take().expect("it is piped").write_all(stdin.as_ref());
    wait_for(child)
}

fn rules(decoded: &kraft::Decoded) -> Vec<&str> {
    let diagnostics = decoded.messages.iter().flat_map(|message| &message.diagnostics);
    diagnostics.map(|diagnostic| diagnostic.rule.as_str()).collect()
}

/// A Produce v3 request without a client id.
fn produce(batch: &[u8]) -> Vec<u8> {
    let start = from_hex("0000 0003 00000001 ffff ffff 0001 00000bb8 00000001 000174 00000001 00000000");
    with_size_prefix([start, with_size_prefix(batch)].concat())
}

#[test]
fn both_sample_messages_give_the_object_tree_of_the_specification_page() {
    let decoded = kraft::decode(&[from_hex(REQUEST), from_hex(RESPONSE)].concat());
    let trees: Vec<String> = decoded.messages.iter().map(ToString::to_string).collect();
    assert_eq!(trees, [request_tree(), response_tree()]);
}

#[test]
fn the_samples_of_the_specification_print_its_trees() {
    let request = run(&[REQUEST], "");
    assert_eq!((request.status, request.stdout), (0, request_tree()));
    let response = run(&AS_RESPONSE, RESPONSE);
    assert_eq!((response.status, response.stdout), (0, response_tree()));
    assert_eq!(run(&AS_RESPONSE, REQUEST).stdout, request_tree());
    let both = format!("{}\nAt 0x004f of the input:\n{}", request_tree(), response_tree());
    assert_eq!(run(&[REQUEST, "-"], from_hex(RESPONSE)).stdout, both);
}

#[test]
fn all_forms_of_input_give_the_same_tree() {
    let expected = run(&[SMALL], "");
    assert_eq!(expected.status, 0, "{expected:?}");
    let row = "00 00 00 0e 00 12 00 00 00 00 00 07 00 04 63 61";
    let split_row = "00 00 00 0e 00 12 00 00  00 00 00 07 00 04 63 61";
    let forms = [
        "\u{feff}0000000E # size\r\n00:12:00:00 // API\r\n00000007 0004 63616665\r\n".to_owned(),
        "0000000e  00 12 00 00 00 00 00 07 00 04 63 61 66 65".to_owned(),
        format!(
            "char peer0_0[] = {{ /* Packet 4 */\n0x0, 0x{}, 0x66, 0x65 }};",
            row[3..].replace(' ', ", 0x")
        ),
        format!("b'\\x{}\\x66\\x65'", row.replace(' ', "\\x")),
        format!(
            "00000000: 0000 000e 0012 0000 0000 0007 0004 6361  ..............ca\n00000010: 6665{:37}fe",
            ""
        ),
        format!(
            "00000000  {split_row}  |..............ca|\n00000010  66 65{:45}|fe|\n00000012\n",
            ""
        ),
        format!("0000   {row}   ..............ca\n0010   66 65{:45}fe\n", ""),
        format!(
            "Follow: tcp,hex\n00000000  {split_row}  ........ ......ca\n00000010  66 65{:45}fe\n=======",
            ""
        ),
        format!("000000 {row}\n000010 66 65\n000012\n"),
        // As Python, Java, Go and Node print bytes.
        r"b'\x00\x00\x00\x0e\x00\x12\x00\x00\x00\x00\x00\x07\x00\x04cafe'".to_owned(),
        "bytearray(b'\\x00\\x00\\x00\\x0e\\x00\\x12\\x00\\x00'\n b'\\x00\\x00\\x00\\x07\\x00\\x04cafe')".to_owned(),
        "[0, 0, 0, 14, 0, 18, 0, 0, 0, 0, 0, 7, 0, 4, 99, 97, 102, 101]".to_owned(),
        r#""\x00\x00\x00\x0e\x00\x12\x00\x00\x00\x00\x00\a\x00\x04cafe""#.to_owned(),
        "[0 0 0 14 0 18 0 0 0 0 0 7 0 4 99 97 102 101]\n".to_owned(),
        format!("[]byte{{0x0, 0x{}, 0x66, 0x65}}", row[3..].replace(' ', ", 0x")),
        format!("<Buffer {row} 66 65>"),
        "Uint8Array(18) [\n  0, 0, 0, 14, 0, 18, 0, 0, 0,\n  0, 0, 7, 0, 4, 99, 97, 102, 101\n]".to_owned(),
    ];
    for form in forms {
        assert_eq!(run(&[], &form), expected, "{form}");
    }
    assert_eq!(run(&[], from_hex(SMALL)), expected);
    assert_eq!(run(&SMALL.split(' ').collect::<Vec<_>>(), ""), expected);
    let utf16 = format!("\u{feff}{SMALL}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect::<Vec<_>>();
    assert_eq!(run(&[], utf16), expected);

    let headers = "000000000000 000000000000 0800 4500003a 00004000 40060000 7f000001 7f000001 \
                   b9ea2384 00000001 00000001 50180040 00000000";
    assert_eq!(run(&[], format!("{headers} {SMALL}")).stdout, expected.stdout);
}

#[test]
fn signed_bytes_of_java_and_escapes_of_python_have_their_values() {
    let expected = run(&["0000000e 0012 0000 000000f3 0004 0d27 5c09"], "");
    for form in [
        "[0, 0, 0, 14, 0, 18, 0, 0, 0, 0, 0, -13, 0, 4, 13, 39, 92, 9]",
        r#"b"\x00\x00\x00\x0e\x00\x12\x00\x00\x00\x00\x00\xf3\x00\x04\r'\\\t""#,
    ] {
        assert_eq!(run(&[form], ""), expected, "{form}");
    }
}

#[test]
fn a_star_in_a_dump_repeats_a_row() {
    let zeros = "00 00 00 00 00 00 00 00  00 00 00 00 00 00 00 00";
    let dump = format!("00000000  00 00 00 3c 00 12 00 00  00 00 00 07 00 02 61 62\n00000010  {zeros}\n*\n");
    let outcome = run(&[], format!("{dump}00000040\n"));
    assert!(
        outcome
            .stdout
            .starts_with("ApiVersionsRequest message v0 [0x0000, 64B]"),
        "{outcome:?}"
    );
    for end in ["ffffffffffffff00", "20000000"] {
        let outcome = run(&[], format!("{dump}{end}\n"));
        assert!(
            outcome.status == 2 && outcome.stderr.contains("hexdump -C -v"),
            "{outcome:?}"
        );
    }
}

#[test]
fn a_comment_hides_nothing_after_its_end() {
    let twice = run(&[], format!("{SMALL} {SMALL}"));
    for separator in ["/* second */", "/* a # b // c\n # 00 */ /**/", "// /*\n", "# /*\n"] {
        let outcome = run(&[], format!("{SMALL} {separator} {SMALL}"));
        assert_eq!((outcome.status, &outcome.stdout), (0, &twice.stdout), "{separator}");
    }
    assert_eq!(run(&[], format!("{SMALL} /* {SMALL}")).status, 2);
}

#[test]
fn a_password_of_kafka_connect_is_hidden_wherever_the_input_begins() {
    let config = keyed_record(b"connector-db", br#"{"properties":{"password":"hunter2"}}"#);
    let whole = produce(&batch(0, 0, &[config]));
    for at in 0..whole.len() {
        let text = kraft::decode(&whole[at..]).to_string();
        assert!(
            !text.contains("hunter2") && !text.contains(&HEXLOWER.encode(b"hunter2")),
            "{text}"
        );
    }
}

#[test]
fn input_that_cannot_be_decoded_is_an_error_with_a_remedy() {
    let cases: [(&[&str], &str, &str); 12] = [
        (&[], "<Buffer 00 00 ... 12 more bytes>", "Node has left out the end"),
        (&[], "[0, 0, 256]", "number 3 of the list is no byte"),
        (&[], r"b'\x00\x00", "is cut"),
        (&[], "00\nhello", "is not hex: line 2 has the character 'h'. Give pairs"),
        (&["000"], "", "odd number of digits"),
        (&["missing.bin"], "", "missing.bin is neither a file nor hex"),
        (&[], " \n", "no bytes"),
        (
            &[],
            "00000000: 0000\n00000010: 0000",
            "line 2 has the offset 0x10, but 0x2 is next",
        ),
        (&["captures/healthy/v4-kafka-4.4.pcap"], "", "is a capture"),
        (
            &["--api", "Nothing", "--api-version", "0"],
            RESPONSE,
            "Use one of Produce, Fetch",
        ),
        (
            &["--api", "heartbeat", "--api-version", "99"],
            RESPONSE,
            "Use a version from 0",
        ),
        (&["--api", "Fetch"], RESPONSE, "--api-version"),
    ];
    for (arguments, stdin, text) in cases {
        let outcome = run(arguments, stdin);
        assert!(
            outcome.status == 2 && outcome.stdout.is_empty() && outcome.stderr.contains(text),
            "{outcome:?}"
        );
    }
}

#[test]
fn the_exit_status_tells_malformed_from_unchecked() {
    let malformed = run(&[], with_size_prefix(&from_hex(REQUEST)[4..0x28]));
    assert_eq!(malformed.status, 1);
    assert!(malformed.stdout.contains("Host string = \"\""), "{malformed:?}");
    assert!(
        malformed.stdout.contains("\nerror [0x0027, 1B] Port: needs 2 bytes"),
        "{malformed:?}"
    );

    let alone = run(&[RESPONSE], "");
    assert!(alone.status == 1 && alone.stdout.contains("--api NAME"), "{alone:?}");
    assert_eq!(run(&[&REQUEST.replace("003e0004", "003e0020")], "").status, 3);
    assert_eq!(run(&["--size-prefix"], &from_hex(REQUEST)[4..]).status, 1);
}

#[test]
fn without_size_prefixes_offsets_count_from_the_header() {
    let decoded = kraft::decode(&[&from_hex(REQUEST)[4..], &from_hex(RESPONSE)[4..]].concat());
    assert!(decoded.is_valid(), "{decoded}");
    assert_eq!(
        decoded.messages[0].field("BrokerId").map(|field| field.offset),
        Some(0xb)
    );
    assert_eq!(decoded.messages[1].input_offset, 75);
    assert_eq!(decoded.messages[1]["BrokerEpoch"], 0);
}

#[test]
fn a_wrong_size_or_correlation_id_is_malformed() {
    let counts_itself = kraft::decode(&from_hex(&REQUEST.replace("0000004b", "0000004f")));
    assert_eq!(rules(&counts_itself), ["missing_bytes"]);
    let little_endian = kraft::decode(&from_hex(&REQUEST.replace("0000004b", "4b000000")));
    assert_eq!(rules(&little_endian), ["frame_length"]);
    let other_id = kraft::decode(&[from_hex(SMALL), from_hex(RESPONSE)].concat());
    assert_eq!(rules(&other_id), ["unknown_correlation_id"]);
}

#[test]
fn batches_are_checked_and_decompressed() {
    let mut damaged = batch(0, 0, &[record(0, b"hello")]);
    damaged[17] ^= 1;
    assert!(rules(&kraft::decode(&produce(&damaged))).contains(&"wrong_crc"));

    let snappy = snap::raw::Encoder::new()
        .compress_vec(&record(0, b"hello"))
        .expect("it is small");
    let decoded = kraft::decode(&produce(&batch_with_payload(0, 2, 1, &snappy)));
    let value = decoded.messages[0].field("Value").expect("the record is decoded");
    assert!(value.value == "hello" && value.is_decompressed, "{decoded}");
    assert_eq!(
        kraft::decode(&produce(&batch_with_payload(0, 1, 1, &snappy))).validity,
        Validity::Malformed
    );
}

#[test]
fn passwords_are_hidden_wherever_the_input_is_cut_or_its_size_is_wrong() {
    let token = with_size_prefix(b"\0al\0hunter2hunter2");
    let authenticate = with_size_prefix([from_hex("0024 0001 00000002 0001 61"), token.clone()].concat());
    let handshake = from_hex("00000012 0011 0000 00000001 0001 61 0005 504c41494e");
    let old_style = [handshake, token.clone()].concat();
    assert_eq!(kraft::decode(&old_style).messages[1].kind, DecodedKind::SaslToken);

    for whole in [authenticate, old_style, token] {
        for at in 0..whole.len() {
            let wrong_size = [&(at as u32).to_be_bytes(), &whole[4..]].concat();
            for input in [&whole[at..], &whole[..at], &wrong_size] {
                let decoded = kraft::decode(input);
                let mut out = decoded.to_string().into_bytes();
                decoded.write_json(&mut out).expect("memory can be written");
                let out = String::from_utf8(out).expect("the output is text");
                let number = u32::from_be_bytes(*b"hunt").to_string();
                for secret in ["hunt", &HEXLOWER.encode(b"hunt"), &number] {
                    assert!(!out.contains(secret), "{decoded}");
                }
            }
        }
    }
}

#[test]
fn no_part_of_a_message_is_valid() {
    let decoder = Decoder::new()
        .size_prefix(true)
        .response_to("62", 4)
        .expect("the API exists");
    for whole in [from_hex(REQUEST), from_hex(RESPONSE)] {
        for length in 0..whole.len() {
            assert_eq!(decoder.decode(&whole[..length]).validity, Validity::Malformed);
            assert_eq!(kraft::decode(&whole[..length]).validity, Validity::Malformed);
        }
    }
}

#[test]
fn real_exchanges_are_valid_with_and_without_size_prefixes() {
    let mut checked = 0;
    for capture in [
        "captures/healthy/v4-kafka-4.4.pcap",
        "captures/healthy/healthy-clients.pcap",
    ] {
        let pdus = captured_pdus(Reader::new().file(Path::new(capture)));
        for (index, request) in pdus.iter().enumerate() {
            let mut later = pdus[index + 1..]
                .iter()
                .filter(|pdu| pdu.connection == request.connection);
            let Some(response) = later.next() else { continue };
            let is_request = request.destination.port() < request.source.port();
            if !is_request || response.source == request.source || response.bytes[4..8] != request.bytes[8..12] {
                continue;
            }
            for skipped in [0, 4] {
                let decoded = kraft::decode(&[&request.bytes[skipped..], &response.bytes[skipped..]].concat());
                assert!(decoded.is_valid() && decoded.messages.len() == 2, "{decoded}");
                // A correlation id that happens to be the right size is taken for a size prefix.
                if skipped == 4 && response.bytes[4..8] == (response.length - 8).to_be_bytes() {
                    continue;
                }
                let first = &decoded.messages[0];
                let decoder = Decoder::new().response_to(first.api.unwrap_or(""), first.api_version.unwrap_or(-1));
                let alone = decoder.expect("the API is known").decode(&response.bytes[skipped..]);
                assert!(
                    alone.is_valid() && alone.messages[0].has_size_prefix == (skipped == 0),
                    "{alone}"
                );
            }
            checked += 1;
        }
    }
    assert!(checked > 100, "only {checked} exchanges");
}

#[test]
fn the_json_has_the_documented_keys() {
    let outcome = run(&["--json"], with_size_prefix(&from_hex(REQUEST)[4..0x28]));
    let json: serde_json::Value = serde_json::from_str(&outcome.stdout).expect("the output is JSON");
    assert_eq!(json["validity"], "malformed");
    let message = &json["messages"][0];
    assert_eq!(message["fields"][1]["children"][0]["value_name"], "BrokerRegistration");
    for (heading, object) in [
        ("Decoded bytes", &json),
        ("messages", message),
        ("fields", &message["fields"][0]),
        ("diagnostics", &message["diagnostics"][0]),
    ] {
        let (_, rest) = include_str!("../../docs/reference/output.md")
            .split_once(&format!("# {heading}\n"))
            .expect(heading);
        let rows = rest.lines().take_while(|line| !line.starts_with('#'));
        let cells = rows.filter_map(|line| line.strip_prefix("| ")?.split(" | ").next());
        let documented: Vec<&str> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
        let keys: Vec<&String> = object.as_object().expect(heading).keys().collect();
        assert_eq!(keys, documented);
    }
}
