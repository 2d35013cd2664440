//! Tests `kraftshark decode`.

use std::io::Write;

use kraft_testing::batches::{batch, record};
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
    let in_windows_1252 = [b"# caf\xe9\r\n", SMALL.as_bytes()].concat();
    assert_eq!(run(&[], in_windows_1252), expected);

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
            "kraftshark explain lists all",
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

#[test]
fn the_output_of_tcpdump_is_read_with_its_summary_lines() {
    let dump = "reading from file a.pcap, link-type EN10MB (Ethernet)
22:13:20.003000 IP 10.20.0.1.40000 > 10.20.0.2.9092: Flags [.], ack 1, win 64000, length 0
\t0x0000:  4500 0028 0000 4000 4006 0000 0a14 0001  E..(..@.@.......
\t0x0010:  0a14 0002 9c40 2384 0000 0001 0000 0001  .....@#.........
\t0x0020:  5010 fa00 0000 0000                      P.......
22:13:20.004000 IP (tos 0x0, ttl 64, id 0, offset 0, flags [DF], proto TCP (6), length 58)
    10.20.0.1.40000 > 10.20.0.2.9092: Flags [.], seq 1:19, ack 1, win 64000, length 18
\t0x0000:  4500 003a 0000 4000 4006 0000 0a14 0001  E..:..@.@.......
\t0x0010:  0a14 0002 9c40 2384 0000 0001 0000 0001  .....@#.........
\t0x0020:  5010 fa00 0000 0000 0000 000e 0012 0000  P...............
\t0x0030:  0000 0007 0004 6361 6665                 ......cafe
2 packets captured
";
    let outcome = run(&[], dump);
    assert_eq!((outcome.status, outcome.stdout), (0, run(&[SMALL], "").stdout));
}

#[test]
fn options_name_the_part_and_the_notation() {
    let both = "[0, 1, 0, 0, 0, 1, 0, 1, 61, 0, 0, 0, 0, 0, 0, 0, 0]";
    assert!(run(&[both], "").stderr.contains("add --notation hex"));
    let guessed = run(&["--notation", "hex", both], "");
    assert!(
        guessed.stdout.starts_with("Subscription [0x0000, 17B]\n"),
        "{guessed:?}"
    );
    assert!(guessed.stdout.contains("add --part assignment"), "{guessed:?}");

    let named = run(&["--notation", "hex", "--part", "assignment", "--json", both], "");
    let json: serde_json::Value = serde_json::from_str(&named.stdout).expect("the output is JSON");
    assert_eq!((named.status, named.stderr.as_str()), (0, ""));
    assert_eq!(json["messages"][0]["kind"], "assignment");
    assert!(run(&["--notation", "raw"], "00").stdout.contains("[0x0000, 2B]"));
}

#[test]
fn the_exit_status_of_batches_tells_damaged_from_cut() {
    let mut bytes = batch(0, 0, &[record(0, b"first order")]);
    let whole = run(&[], &bytes);
    assert!(whole.status == 0 && whole.stdout.contains("first order"), "{whole:?}");
    assert_eq!(run(&[], &bytes[..70]).status, 3);
    bytes[17] ^= 1;
    assert_eq!(run(&[], &bytes).status, 1);
}
