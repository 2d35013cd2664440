//! Tests the options that narrow a report, and `--allow`.

use kraft::report_from;
use kraft_testing::recordings::read_capture;
use kraft_testing::scenes::producers::{TOPIC_AUTHORIZATION_FAILED, producers, three_producers};

use crate::harness::command::{run, run_with_input};

#[test]
fn a_name_that_matches_nothing_is_an_error_that_suggests_similar_ones() {
    let capture = three_producers();
    for (option, name, message) in [
        ("--client", "Shopp", "no client Shopp. Similar: shop"),
        (
            "--client",
            "web@10.20.0.11",
            "no client web@10.20.0.11. Similar: web@10.20.0.10, shop@10.20.0.11, shop@10.20.0.12",
        ),
        ("--topic", "order", "no topic order. Similar: orders"),
        ("--topic", "xyz", "no topic xyz. The topics table lists them"),
        ("--group", "billing", "no group billing. No group could be read at all"),
    ] {
        let outcome = run_with_input(&[option, name, "-"], &capture);
        assert_eq!((outcome.status, &*outcome.stdout), (2, ""));
        assert_eq!(outcome.stderr, format!("kraftshark: The capture has {message}\n"));
    }
}

#[test]
fn options_that_have_nothing_in_common_are_an_error() {
    let outcome = run(&[
        "--check",
        "--topic",
        "jobs",
        "--client",
        "big-java",
        "captures/records/shop.pcap",
    ]);
    assert_eq!(outcome.status, 2);
    assert_eq!(
        outcome.stderr,
        "kraftshark: Nothing in the capture matches all of client big-java, topic jobs\n"
    );
}

#[test]
fn a_problem_stays_if_the_capture_links_it_to_the_name_only_indirectly() {
    for (capture, option, name) in [
        // The group has subscribed to the topic, but has no member yet.
        ("faults/join-read-timeout.pcap.zst", "--topic", "jobs"),
        // The partition is only known by its topic id, and the topic only by its name.
        ("faults/unclean-election-by-id.pcap.zst", "--topic", "trades"),
        ("faults/unclean-election-by-id.pcap.zst", "--client", "desk-writer"),
        // A broker has forwarded the request of this client.
        (
            "faults/report-old-broker-blocks-upgrade.pcap",
            "--client",
            "adminclient-1",
        ),
    ] {
        let bytes = read_capture(format!("captures/{capture}"));
        let outcome = run_with_input(&["--check", option, name, "-"], &bytes);
        assert_eq!(outcome.status, 1, "{capture}: {outcome:?}");
    }
}

#[test]
fn the_name_in_a_masked_report_is_masked() {
    let outcome = run_with_input(&["--mask", "--client", "shop@10.20.0.11", "-"], &three_producers());
    assert!(
        outcome
            .stdout
            .starts_with("1 problem.\nNarrowed to client client-1@host-1,"),
        "{outcome:?}"
    );
    assert!(!outcome.stdout.contains("shop") && !outcome.stdout.contains("10.20.0."));
}

#[test]
fn the_check_passes_if_all_problems_are_allowed() {
    let capture = three_producers();
    let problems = report_from(&capture[..]).expect("it is a capture").problems;
    let check = |options: &[&str]| run_with_input(&[&["--check", "-"], options].concat(), &capture);

    let with_one = check(&["--allow", &problems[0].rule]);
    assert_eq!(with_one.status, 1);
    assert_eq!(
        with_one.stderr,
        format!("kraftshark: Not allowed: {}\n", problems[1].rule)
    );
    let with_both = check(&["--allow", &problems[0].rule, "--allow", &problems[1].rule]);
    assert_eq!((with_both.status, &*with_both.stdout), (0, &*with_one.stdout));
    assert_eq!(check(&["--client", "10.20.0.12"]).status, 0);

    let error_code = check(&["--allow", "MESSAGE_TOO_LARGE"]);
    assert_eq!(error_code.status, 2);
    assert!(
        error_code.stderr.contains("no such rule. That is a Kafka error code"),
        "{error_code:?}"
    );

    let misspelled = check(&["--allow", "duplicate_registraton"]);
    assert_eq!(misspelled.status, 2);
    assert!(
        misspelled
            .stderr
            .contains("no such rule. Similar: duplicate_registration"),
        "{misspelled:?}"
    );
}

#[test]
fn an_allowed_problem_does_not_excuse_a_truncated_file() {
    let capture = producers(&[("web", TOPIC_AUTHORIZATION_FAILED)]);
    let rule = report_from(&capture[..])
        .expect("it is a capture")
        .problems
        .remove(0)
        .rule;
    assert_eq!(
        run_with_input(&["--check", "--allow", &rule, "-"], &capture[..capture.len() - 3]).status,
        3
    );
}
