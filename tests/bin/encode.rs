//! Tests the inputs and outputs of `kraftshark encode`. The tests of kraft-capture cover the JSON.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};

use kraft_testing::corpus::list_folder;
use kraft_testing::files::{empty_folder, write_file};
use kraft_testing::samples::{REQUEST, RESPONSE};

use crate::harness::command::{Outcome, run, start, wait_for, with_timeout};

const HELLO: &str = r#"{"api": "ApiVersions", "api_version": 0, "client_id": "app"}"#;
const HELLO_HEX: &str = "0000000d00120000000000000003617070\n";

#[test]
fn the_json_of_decode_gives_the_same_hex() {
    let json = write_file(
        "encodable.json",
        run(&["decode", "--encodable", REQUEST, RESPONSE]).stdout,
    );
    let expected = format!("{REQUEST}\n{RESPONSE}\n").replace(' ', "") + HELLO_HEX;
    assert_eq!(run(&["encode", &json, HELLO]).stdout, expected);
}

#[test]
fn a_message_from_a_pipe_is_written_before_the_next_one_comes() {
    for (arguments, expected) in [
        (&["encode"][..], HELLO_HEX.as_bytes()),
        (&["encode", "--raw"], b"\0\0\0\x0d\0\x12\0\0\0\0\0\0\0\x03app"),
    ] {
        let mut child = start(arguments);
        let mut stdin = child.stdin.take().expect("it is piped");
        let mut stdout = BufReader::new(child.stdout.take().expect("it is piped"));
        writeln!(stdin, "{HELLO}").expect("the command reads");
        let mut bytes = vec![0; expected.len()];
        let (bytes, mut stdout) = with_timeout(child.id(), move || {
            stdout.read_exact(&mut bytes).map(|()| (bytes, stdout))
        })
        .expect("it writes");
        assert_eq!(bytes, expected);
        drop(stdin);
        assert!(stdout.fill_buf().expect("it ends").is_empty());
        assert_eq!(wait_for(child).status, 0);
    }
}

#[test]
fn a_capture_is_only_written_if_all_messages_are_valid_and_its_name_is_free() {
    let folder = empty_folder("encode-capture");
    let path = folder.join("out.pcap").to_string_lossy().into_owned();
    let input = write_file(
        "encode-typo.jsonl",
        format!("{HELLO}\n").repeat(2000) + r#"{"api": "Heartbeat", "body": {"Group": "g"}}"#,
    );
    let failed = run(&["encode", "-w", &path, &input]);
    assert_eq!(failed.status, 2);
    assert!(
        failed
            .stderr
            .contains("encode-typo.jsonl, line 2001: body.Group: is unknown. Did you mean GroupId"),
        "{failed:?}"
    );
    assert!(list_folder(&folder).is_empty());

    assert_eq!(run(&["encode", "-w", &path, HELLO]), Outcome::silent(0));
    let written = fs::read(&path).expect("it was written");
    assert!(
        run(&["messages", "--list", &path])
            .stdout
            .contains("ApiVersions v0 Request")
    );
    let again = run(&["encode", "-w", &path, r#"{"api": "Heartbeat"}"#]);
    assert!(again.status == 2 && again.stderr.contains("exists"), "{again:?}");
    assert_eq!(fs::read(&path).expect("it is still there"), written);
}
