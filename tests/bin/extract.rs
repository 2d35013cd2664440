//! Tests `kraftshark extract`.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use expect_test::expect;
use kafka_protocol::messages::{RequestHeader, ResponseHeader, SaslAuthenticateRequest, SaslAuthenticateResponse};
use kraft::{ExtractTarget, Reader};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::list_folder;
use kraft_testing::extracts::{extract_with, of_client};
use kraft_testing::files::empty_folder;
use kraft_testing::frames::{frames, pcap};
use kraft_testing::produce;
use kraft_testing::scenes::producers::{TOPIC_AUTHORIZATION_FAILED, three_producers};

use crate::harness::command::{run, run_with_input};
#[cfg(unix)]
use crate::harness::command::{send_signal, start, wait_for, with_timeout};

const SHOP: &str = "captures/records/shop.pcap";

#[test]
fn a_connection_that_names_the_topic_ids_of_a_client_is_kept() {
    // A follower never asks for the names.
    let (_, bytes, written) = extract_with(Reader::new().keep_names(), SHOP, &of_client("broker-1-fetcher-0"));
    let lines = run_with_input(&["messages", "--api", "Fetch", "-"], &bytes).stdout;
    assert!(lines.contains(r#""topic_name":"stock""#), "{lines}");
    assert!(written.problems.is_empty() && written.not_read.is_empty(), "{written}");
}

#[test]
fn the_new_file_is_checked_in_the_same_way_on_one_thread() {
    let [one, two] = ["1", "2"].map(|threads| {
        let out = empty_folder("extract-threads").join("out.pcapng");
        let outcome = run(&["extract", "--threads", threads, SHOP, "-w", &out.to_string_lossy()]);
        assert_eq!(outcome.status, 0, "{outcome:?}");
        outcome.stderr
    });
    assert_eq!(one, two);
}

#[test]
fn the_command_overwrites_nothing_and_leaves_no_file_after_an_error() {
    let folder = empty_folder("extract-command");
    let out = folder.join("out.pcapng");
    let out = out.to_str().expect("the path is UTF-8");
    let files = || list_folder(&folder).len();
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
        outcome.status == 0 && outcome.stderr.contains("Records and credentials are overwritten"),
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

/// Runs `extract` on [`users_on_one_host`]. Returns what it says after its first line, and the number of passwords in the file.
fn extract_users(test: &str, options: &[&str]) -> (String, usize) {
    let folder = empty_folder(test);
    let [input, out] = ["in.pcap", "out.pcapng"].map(|name| folder.join(name).display().to_string());
    fs::write(&input, users_on_one_host()).expect("the folder is writable");
    let stderr = run(&[&["extract", &input, "-w", &out], options].concat()).stderr;
    let (_, rest) = stderr.split_once('\n').expect("the command says what it has written");
    let written = fs::read(&out).expect("the file was written");
    let passwords = String::from_utf8_lossy(&written).matches("password-of-").count();
    (rest.to_owned(), passwords)
}

#[test]
fn the_command_says_what_is_left_and_lists_the_users() {
    let (stderr, passwords) = extract_users("extract-users", &[]);
    expect![[r#"
        kraftshark: Records and credentials are overwritten, and names and addresses are made up. The file still has lengths, times, ports, short numbers, punctuation, and Kafka's own words.
        kraftshark: These names have only generic words, and stay wherever they occur: "rdkafka".
    "#]]
    .assert_eq(&stderr);
    assert_eq!(passwords, 0);

    let (stderr, passwords) = extract_users("extract-users", &["--keep-names"]);
    expect![[r#"
        kraftshark: Records and credentials are overwritten. The file still has all addresses, and the names of hosts, topics, groups, clients, headers and authenticated users.
        kraftshark: SASL users in the file: "ann", "bob", "cyd", "dan".
    "#]].assert_eq(&stderr);
    assert_eq!(passwords, 0);

    let (stderr, passwords) = extract_users("extract-users", &["--keep-names", "--problem", "1"]);
    expect![[r#"
        kraftshark: Records and credentials are overwritten. The file still has all addresses, and the names of hosts, topics, groups, clients, headers and authenticated users.
        kraftshark: SASL users in the file: "ann", "bob".
    "#]].assert_eq(&stderr);
    assert_eq!(passwords, 0);

    let (stderr, passwords) = extract_users("extract-users", &["--keep-names", "--client", "shop"]);
    expect![[r#"
        kraftshark: Records and credentials are overwritten. The file still has all addresses, and the names of hosts, topics, groups, clients, headers and authenticated users.
        kraftshark: SASL users in the file: "cyd", "dan".
    "#]].assert_eq(&stderr);
    assert_eq!(passwords, 0);
}

#[test]
fn the_command_warns_of_the_payloads_that_it_keeps() {
    let (stderr, passwords) = extract_users("extract-payloads", &["--keep-payloads"]);
    expect![[r#"
        kraftshark: Warning: the file has the records and passwords of everybody on its connections.
        kraftshark: SASL users in the file: "ann", "bob", "cyd", "dan".
    "#]]
    .assert_eq(&stderr);
    assert_eq!(passwords, 4);
}

#[test]
fn the_command_says_that_malformed_messages_have_changed() {
    let out = empty_folder("extract-malformed")
        .join("out.pcapng")
        .display()
        .to_string();
    let outcome = run(&[
        "extract",
        "captures/protocol/compact-string-no-plus-one.pcap",
        "-w",
        &out,
    ]);
    assert!(
        outcome.stderr.contains("a malformed message only keeps its header"),
        "{outcome:?}"
    );
}

#[cfg(unix)]
#[test]
fn a_full_disk_is_named_and_leaves_no_file() {
    let folder = empty_folder("extract-full-disk");
    for (option, message) in [
        (
            "--verify",
            "It gets about as large as the Kafka traffic. To use another folder, set TMPDIR",
        ),
        ("--keep-payloads", "The extract cannot be written: File too large"),
    ] {
        // Beyond this limit, a write fails as it does on a full disk.
        let script = format!(r#"ulimit -f 20; exec "$0" extract {option} {SHOP} -w "$TMPDIR/out""#);
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_kraftshark")]);
        let output = shell.env("TMPDIR", &folder).output().expect("there is a shell");

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && stderr.contains(message), "{stderr}");
        assert_eq!(list_folder(&folder).len(), 0);
    }
}

/// Makes a named pipe in a new folder, and returns its path.
#[cfg(unix)]
fn new_pipe(folder: &str) -> String {
    let path = empty_folder(folder).join("pipe");
    let made = std::process::Command::new("mkfifo").arg(&path).status();
    assert!(made.expect("mkfifo is installed").success());
    path.display().to_string()
}

#[cfg(unix)]
#[test]
fn a_signal_ends_the_wait_for_a_pipe_and_leaves_no_file() {
    let keys = new_pipe("extract-interrupted-keys");
    let folder = empty_folder("extract-interrupted");
    let out = folder.join("out.pcapng").display().to_string();

    let mut child = start(&["extract", "--keys", &keys, SHOP, "-w", &out]);
    let _pipe = fs::File::create(&keys).expect("the command opens the other end");
    assert!(send_signal(child.id(), "TERM"));

    assert!(!child.wait().expect("it has started").success());
    assert_eq!(list_folder(&folder).len(), 0);
}

#[cfg(unix)]
#[test]
fn an_interrupted_command_deletes_what_it_has_written() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for id in 0..50_000 {
        writer.send(&mut connection, End::Client, &produce::request(9, id, "web", 10));
        writer.send(&mut connection, End::Server, &produce::result(9, id, 0, id.into()));
    }
    let input = empty_folder("extract-written-input").join("in.pcap");
    fs::write(&input, writer.finish()).expect("the folder is writable");

    // The command may be done before the signal arrives.
    for _ in 0..20 {
        let folder = empty_folder("extract-written");
        let out = folder.join("out.pcapng");
        let child = start(&["extract", &input.to_string_lossy(), "-w", &out.to_string_lossy()]);
        let watched = folder.clone();
        with_timeout(child.id(), move || {
            while !fs::read_dir(&watched).is_ok_and(|mut files| files.next().is_some()) {
                std::thread::sleep(Duration::from_millis(1));
            }
        });
        assert!(send_signal(child.id(), "INT"));
        let outcome = wait_for(child);
        if outcome.status == 0 {
            assert_eq!(list_folder(&folder), [out]);
            continue;
        }
        assert!(
            outcome.status == 2 && outcome.stderr.contains("interrupted"),
            "{outcome:?}"
        );
        assert_eq!(list_folder(&folder).len(), 0);
        return;
    }
    panic!("the command was never interrupted");
}

#[cfg(unix)]
#[test]
fn topic_names_may_come_from_a_pipe() {
    let pipe = new_pipe("extract-piped-names");
    let out = empty_folder("extract-piped").join("out.pcapng").display().to_string();
    let child = start(&["extract", "--topic-names", &pipe, SHOP, "-w", &out]);
    fs::write(&pipe, "Topic: orders\tTopicId: q1Sh-9_ISia_zwGINzRvyQ\n").expect("the command reads the pipe");
    assert_eq!(wait_for(child).status, 0);
}

#[test]
fn the_name_map_is_private_and_explains_the_report_of_the_extract() {
    let folder = empty_folder("extract-name-map");
    let [out, map] = ["out.pcapng", "names.json"].map(|name| folder.join(name).display().to_string());
    let capture = "captures/faults/limit-lowered.pcap.zst";
    let outcome = run(&["extract", "--name-map", &map, capture, "-w", &out]);
    assert!(outcome.stderr.contains("Do not send that file"), "{outcome:?}");

    let names: BTreeMap<String, String> =
        serde_json::from_slice(&fs::read(&map).expect("the map was written")).expect("it is JSON");
    let report = kraft::report(&out).expect("the extract is a capture");
    let (first_sentence, _) = report.problems[0].text.split_once(". ").expect("it has several");
    let words = first_sentence.split(' ');
    let words = words.map(|word| names.get(word).map_or(word, String::as_str));
    assert_eq!(
        Vec::from_iter(words).join(" "),
        "The broker rejected 32 records from basket for topic carts with MESSAGE_TOO_LARGE (10), and the capture shows no retry"
    );
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        assert_eq!(fs::metadata(&map).expect("it exists").permissions().mode() & 0o077, 0);
    }

    fs::remove_file(&out).expect("the folder is writable");
    let again = run(&["extract", "--name-map", &map, capture, "-w", &out]);
    assert!(again.status == 2 && again.stderr.contains("exists"), "{again:?}");
    assert_eq!(list_folder(&folder).len(), 1);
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

    let (extract, bytes, written) = extract_with(Reader::new().keep_names(), &path, &ExtractTarget::Problem(1));

    assert_eq!(extract.differences(&written), [""; 0]);
    assert_eq!(
        [input, bytes].map(|file| String::from_utf8_lossy(&file).contains("private")),
        [true, false]
    );
}
