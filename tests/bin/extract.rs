//! Tests `kraftshark extract`.

use std::fs;
use std::time::Duration;

use kafka_protocol::messages::{RequestHeader, ResponseHeader, SaslAuthenticateRequest, SaslAuthenticateResponse};
use kraft::ExtractTarget;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::extracts::{extract, of_client};
use kraft_testing::files::empty_folder;
use kraft_testing::frames::{frames, pcap};
use kraft_testing::produce;
use kraft_testing::scenes::producers::{TOPIC_AUTHORIZATION_FAILED, three_producers};

use crate::harness::command::{run, run_with_input};

const SHOP: &str = "captures/records/shop.pcap";

#[test]
fn a_connection_that_names_the_topic_ids_of_a_client_is_kept() {
    // A follower never asks for the names.
    let (_, bytes, written) = extract(SHOP, &of_client("broker-1-fetcher-0"));
    let lines = run_with_input(&["messages", "--api", "Fetch", "-"], &bytes).stdout;
    assert!(lines.contains(r#""topic_name":"stock""#), "{lines}");
    assert!(written.problems.is_empty() && written.not_read.is_empty(), "{written}");
}

#[test]
fn the_command_overwrites_nothing_and_leaves_no_file_after_an_error() {
    let folder = empty_folder("extract-command");
    let out = folder.join("out.pcapng");
    let out = out.to_str().expect("the path is UTF-8");
    let files = || fs::read_dir(&folder).expect("the folder can be listed").count();
    for (arguments, message) in [
        (["--problem", "9", SHOP], "the report has only problem 1"),
        (["--warning", "9", SHOP], "the report has only warning 1"),
        (["--group", "biling", SHOP], "Similar: billing"),
        (["--problem", "1", "missing.pcap"], "missing.pcap"),
        (["--problem", "1", "-"], "read only once"),
    ] {
        let outcome = run_with_input(&[&["extract", "-w", out], &arguments[..]].concat(), &three_producers());
        assert!(outcome.status == 2 && outcome.stderr.contains(message), "{outcome:?}");
        assert_eq!(files(), 0, "{arguments:?}");
    }

    let outcome = run(&["extract", "--problem", "1", SHOP, "-w", out]);
    assert!(
        outcome.status == 0 && outcome.stderr.contains("is not masked"),
        "{outcome:?}"
    );
    let written = fs::read(out).expect("the file was written");
    let again = run(&["extract", "--topic", "jobs", SHOP, "-w", out]);
    assert!(again.status == 2 && again.stderr.contains("exists"), "{again:?}");
    assert_eq!((files(), fs::read(out).ok()), (1, Some(written)));
}

/// Four users on one host. Only ann gets errors, bob shares her client id, and dan only authenticates, without an id.
fn users_on_one_host() -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let users = [
        ("bob", Some("rdkafka"), 0),
        ("cyd", Some("shop"), 0),
        ("dan", None, 0),
        ("ann", Some("rdkafka"), TOPIC_AUTHORIZATION_FAILED),
    ];
    for (port, (user, client, error)) in (40_000..).zip(users) {
        let mut connection = writer.open(port, 9092);
        let header = RequestHeader::default()
            .with_request_api_key(36)
            .with_client_id(client.map(Into::into));
        let token = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0{user}\0password-of-{user}").into());
        let accepted = produce::framed(&ResponseHeader::default(), &SaslAuthenticateResponse::default(), 0);
        writer.send(&mut connection, End::Client, &produce::framed(&header, &token, 0));
        writer.send(&mut connection, End::Server, &accepted);
        let Some(client) = client else { continue };
        for id in 1..20 {
            writer.send(&mut connection, End::Client, &produce::request(9, id, client, 10));
            writer.send(
                &mut connection,
                End::Server,
                &produce::result(9, id, error, i64::from(port) * 20 + i64::from(id)),
            );
            writer.pause(Duration::from_secs(1));
        }
    }
    writer.finish()
}

#[test]
fn an_extract_has_only_its_own_passwords_and_lists_their_users() {
    for (option, value, user) in [("--problem", "1", "ann"), ("--client", "shop", "cyd")] {
        let folder = empty_folder("extract-users");
        let [input, out] = ["in.pcap", "out.pcapng"].map(|name| folder.join(name).display().to_string());
        fs::write(&input, users_on_one_host()).expect("the folder is writable");

        let stderr = run(&["extract", option, value, &input, "-w", &out]).stderr;

        assert!(
            stderr.contains(&format!("the SASL exchanges of user \"{user}\".\n")),
            "{stderr}"
        );
        assert!(
            stderr.contains("Left out 1 of") && !stderr.contains("does not show"),
            "{stderr}"
        );
        let written = fs::read(&out).expect("the file was written");
        assert_eq!(String::from_utf8_lossy(&written).matches("password-of-").count(), 1);
    }
}

#[test]
fn an_extract_has_no_lookups_of_other_names() {
    let mut all = Vec::new();
    for (time, mut bytes) in frames("captures/faults/clients-unknown-name.pcap") {
        all.push((time, bytes.clone()));
        if let Some(at) = bytes.windows(9).position(|label| label == b"\x07kafka-1\x08") {
            bytes[at + 1..at + 8].copy_from_slice(b"private");
            all.push((time, bytes));
        }
    }
    let input = pcap(&all);
    let path = empty_folder("extract-lookups").join("in.pcap");
    fs::write(&path, &input).expect("the folder is writable");

    let (extract, bytes, written) = extract(&path, &ExtractTarget::Problem(1));

    assert_eq!(extract.differences(&written), [""; 0]);
    assert_eq!(
        [input, bytes].map(|file| String::from_utf8_lossy(&file).contains("private")),
        [true, false]
    );
}
