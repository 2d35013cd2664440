//! Tests how the command decrypts TLS, and which secrets it puts into an extract.

use expect_test::expect;
use kraft_testing::files::{empty_folder, write_file};
use kraft_testing::recordings::read_capture;
use kraft_testing::secrets_capture::{ON_OTHER_PORT, SecretsCapture, VARIETY, VARIETY_RECORDS, parts_of, report_of};

use crate::harness::command::{run, run_with_input, without_outcomes};

#[test]
fn all_sources_of_secrets_give_all_records() {
    for (path, count) in [(VARIETY, VARIETY_RECORDS), (ON_OTHER_PORT, 100)] {
        let expected = run(&["records", path]);
        assert_eq!(
            (expected.status, expected.stdout.lines().count(), &*expected.stderr),
            (0, count, "")
        );

        let mut capture = parts_of(path);
        let keys = write_file("sources.keys", capture.key_log.trim_end().replace('\n', "\r\n"));
        let bare = write_file("bare.pcapng", capture.without_secrets());
        assert_eq!(run(&["records", "--keys", &keys, &bare]), expected);
        for piped in [
            run_with_input(&["records", "--keys", &keys, "-"], &capture.without_secrets()),
            run_with_input(&["records", "-"], &read_capture(path)),
        ] {
            assert_eq!(
                (piped.status, piped.stdout, &*piped.stderr),
                (0, without_outcomes(&expected.stdout), "")
            );
        }

        // The secrets are at the end of the second file.
        let later = capture.packets.split_off(capture.packets.len() / 2);
        let first = write_file("first.pcapng", capture.without_secrets());
        capture.packets = later;
        let second = write_file("second.pcapng", capture.with_secrets_after(capture.packets.len()));
        assert!(run(&["records", &first, &second]).stdout == expected.stdout);
    }
}

#[test]
fn another_cipher_suite_is_named_with_the_command_that_reads_it() {
    let outcome = run(&["records", "captures/tls/cbc.pcapng"]);
    assert_eq!(outcome.status, 3);
    expect![[r#"
        kraftshark: 2 of 2 connections have the cipher suite TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA384, which kraftshark does not decrypt. The first one goes to 10.87.0.1:9094. Use the plugin: tshark -q -r FILE -z kraft,report. If the keys are not in the file, add -o tls.keylog_file:KEYLOG
    "#]].assert_eq(&outcome.stderr);
}

#[test]
fn an_extract_with_payloads_has_only_the_secrets_of_its_connections() {
    let out = empty_folder("tls-extract").join("out.pcapng");
    let path = out.to_str().expect("the path is UTF-8");
    let outcome = run(&[
        "extract",
        "--keep-payloads",
        "--client",
        "hello-retry",
        VARIETY,
        "-w",
        path,
    ]);
    assert!(
        outcome.stderr.contains("The file has the TLS secrets of"),
        "{outcome:?}"
    );
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        assert_eq!(
            out.metadata().expect("it was written").permissions().mode() & 0o777,
            0o600
        );
    }
    assert_eq!(kraft::records(path).expect("it is a capture").count(), 9);

    let with_those_keys = SecretsCapture {
        key_log: parts_of(path).key_log,
        ..parts_of(VARIETY)
    };
    let extracted = report_of(&parts_of(path));
    assert_eq!(report_of(&with_those_keys).capture.messages, extracted.capture.messages);
}
