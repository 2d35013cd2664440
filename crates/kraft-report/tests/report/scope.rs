//! Tests that `--client`, `--group` and `--topic` select from the whole report, and that the overview fits a screen.

use kraft_capture::{Reader, report_from};
use kraft_report::{Cells, Entry, Event, Narrowing, Report, Verdict};
use kraft_state::thresholds::SAME_EVENT;
use kraft_testing::corpus::{all_captures, in_parallel, name, regression_captures, sample};
use kraft_testing::files::in_repository;
use kraft_testing::reports::verbose;
use kraft_testing::scenes::producers::{TOPIC_AUTHORIZATION_FAILED, producers, three_producers};

fn of_client(capture: &[u8], client: &str) -> std::io::Result<Report> {
    let mut narrowing = Narrowing::default();
    narrowing.clients.push(client.to_owned());
    Reader::new().stream("The capture", capture).narrowed_report(&narrowing)
}

/// Whether an entry has nothing that the `whole` one lacks: no other party, time, occurrence or consequence.
fn is_part_of(entry: &Entry, whole: &Entry) -> bool {
    let has_whole = |related: &Entry| whole.related.iter().any(|other| is_part_of(related, other));
    entry.who.iter().all(|who| whole.who.contains(who))
        && whole.first_time <= entry.first_time
        && entry.last_time <= whole.last_time
        && entry.count.zip(whole.count).is_none_or(|(own, all)| own <= all)
        && entry.related.iter().all(has_whole)
}

/// Whether a narrowed entry lacks a party, an occurrence, an error or a consequence of the `whole` one.
fn has_lost_members(entry: &Entry, whole: &Entry) -> bool {
    let mut related = entry.related.iter().zip(&whole.related);
    entry.who != whole.who
        || entry.count != whole.count
        || entry.errors != whole.errors
        || entry.related.len() < whole.related.len()
        || related.any(|(own, other)| has_lost_members(own, other))
}

fn column(rows: &[Cells], key: &str) -> Vec<String> {
    rows.iter().map(|row| row[key].to_string()).collect()
}

/// Whether an event of the whole timeline is the `single` one, or counts the further changes of its burst.
fn stands_for(event: &Event, single: &Event) -> bool {
    let is_in_burst = event.text.contains(", plus ")
        && single.importance == event.importance
        && single.frame >= event.frame
        && single.time - event.time < SAME_EVENT;
    event.text == single.text || is_in_burst
}

/// One narrowing for each of the first clients, groups and topics of a report, with the table and the row that it names.
fn narrowings(report: &Report) -> Vec<(Narrowing, &'static str, &Cells)> {
    let mut all = Vec::new();
    for (table, key) in [("clients", "client"), ("groups", "group"), ("topics", "topic")] {
        for row in report.tables[table].iter().take(4) {
            let name = row[key].to_string();
            let mut narrowing = Narrowing::default();
            match table {
                _ if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_graphic()) => continue,
                "clients" => narrowing.clients.push(name),
                "groups" => narrowing.groups.push(name),
                _ => narrowing.topics.push(name),
            }
            all.push((narrowing, table, row));
        }
    }
    all
}

#[test]
fn narrowing_adds_nothing_and_keeps_the_problems_of_what_it_names() {
    in_parallel(
        &sample([all_captures(), regression_captures()].concat(), 0),
        |capture| {
            let whole = kraft_capture::report(capture).expect("it is a capture");
            let mut reader = Reader::new().file(capture).start().expect("it is a capture");
            while reader.step() != kraft_capture::ReadStep::End {}
            for (narrowing, table, row) in narrowings(&whole) {
                let context = format!("{}, {narrowing:?}", name(capture));
                let narrowed = reader.narrowed_report(&narrowing).expect(&context);
                assert!(narrowed.tables[table].contains(row), "{context}");
                assert_eq!(narrowed.capture, whole.capture, "{context}");
                assert_eq!(narrowed.problems.len() + narrowed.hidden.problems, whole.problems.len());
                assert!(row["status"] != "problem" || !narrowed.problems.is_empty(), "{context}");
                for (list, of_whole) in narrowed.lists().iter().zip(whole.lists()) {
                    for entry in list.entries {
                        let same = of_whole.entries.iter().find(|other| other.number == entry.number);
                        let same = same.unwrap_or_else(|| panic!("{context}: {entry}"));
                        assert!(is_part_of(entry, same), "{context}: {entry}");
                        assert!(entry == same || has_lost_members(entry, same), "{context}: {entry}");
                    }
                }
                for (name, rows) in &narrowed.tables {
                    assert!(rows.iter().all(|row| whole.tables[name].contains(row)), "{context}");
                }
                for event in &narrowed.events {
                    assert!(
                        whole.events.iter().any(|other| stands_for(other, event)),
                        "{context}: {event:?}"
                    );
                }
            }
        },
    );
}

#[test]
fn a_narrowed_report_keeps_the_numbers_of_its_problems_and_says_what_it_hides() {
    let capture = three_producers();
    let whole = report_from(&capture[..]).expect("it is a capture");
    assert_eq!(whole.problems.len(), 2, "{whole}");
    for (client, problem) in ["web", "shop"].into_iter().zip(&whole.problems) {
        let narrowed = of_client(&capture, client).expect("the client exists");
        assert_eq!(narrowed.problems, std::slice::from_ref(problem));
        let text = narrowed.to_string();
        let number = problem.number.expect("a problem has a number");
        assert!(text.starts_with(&format!(
            "1 problem.\nNarrowed to client {client}, which hides 1 problem.\n"
        )));
        assert!(text.contains(&format!("\nProblem {number}, ")), "{text}");
    }
}

#[test]
fn a_merged_entry_has_the_words_and_the_evidence_of_the_named_client() {
    let capture = producers(&[
        ("web", TOPIC_AUTHORIZATION_FAILED),
        ("shop", TOPIC_AUTHORIZATION_FAILED),
    ]);
    let whole = report_from(&capture[..]).expect("it is a capture");
    assert!(
        matches!(&whole.problems[..], [merged] if merged.count == Some(40)),
        "{whole}"
    );
    for (client, other) in [("web", "shop"), ("shop", "web")] {
        let narrowed = of_client(&capture, client).expect("the client exists");
        let [entry] = &narrowed.problems[..] else {
            panic!("{narrowed}")
        };
        assert_eq!((entry.number, entry.count), (Some(1), Some(20)), "{narrowed}");
        assert!(
            entry.headline().contains(client) && !entry.proof.is_empty(),
            "{narrowed}"
        );
        assert!(!format!("{entry:?}").contains(other), "{entry:?}");
    }
}

#[test]
fn the_text_has_the_totals_of_the_named_client() {
    let capture = producers(&[("web", TOPIC_AUTHORIZATION_FAILED), ("shop", 0), ("mail", 0)]);
    for (client, produced) in [("web", 0), ("shop", 20)] {
        let text = of_client(&capture, client).expect("the client exists").to_string();
        let totals = format!(" UTC: 1 client, {produced} records produced, 0 consumed\n");
        assert!(text.contains(&totals), "{text}");
    }
}

#[test]
fn clients_with_one_id_are_told_apart_by_their_addresses() {
    let capture = three_producers();
    let both = of_client(&capture, "shop").expect("the client exists");
    assert!(
        both.problems[0].to_string().contains("Affected: shop (10.20.0.11)"),
        "{both}"
    );
    assert!(both.to_string().contains("\n  shop@10.20.0.12  "), "{both}");
    assert_eq!(
        column(&both.tables["producers"], "filter"),
        ["10.20.0.11", "10.20.0.12"].map(|host| format!(r#"kraft.client_id == "shop" and ip.addr == {host}"#))
    );

    for client in ["shop@10.20.0.12", "10.20.0.12"] {
        let healthy = of_client(&capture, client).expect("the client exists");
        assert_eq!(healthy.verdict, Verdict::Ok);
        assert_eq!(column(&healthy.tables["clients"], "address"), ["10.20.0.12"]);
        assert_eq!(healthy.hidden.problems, 2);
        assert!(healthy.to_string().contains("Seen working: 1 producer."), "{healthy}");
    }
}

#[test]
fn a_group_has_its_members_and_their_topics_but_not_the_producers() {
    let mut narrowing = Narrowing::default();
    narrowing.groups.push("pill".to_owned());
    let reader = Reader::new().file(in_repository("captures/faults/report-poison-pill.pcap"));
    let report = reader
        .file(in_repository("captures/records/shop.pcap"))
        .narrowed_report(&narrowing);
    let report = report.expect("the group exists");
    assert_eq!(column(&report.tables["clients"], "client"), ["consumer-pill-1"]);
    assert_eq!(column(&report.tables["topics"], "topic"), ["pill"]);
    assert_eq!(report.tables["producers"], []);
}

#[test]
fn with_a_problem_the_overview_has_its_rows_first_and_then_the_others() {
    let mut clients = vec![("healthy", 0); 30];
    clients.push(("web", TOPIC_AUTHORIZATION_FAILED));
    let text = verbose(&report_from(&producers(&clients)[..]).expect("it is a capture"));
    let clients = text.lines().skip_while(|line| *line != "Clients").skip(2);
    let names = Vec::from_iter(clients.take(2).filter_map(|line| line.split_whitespace().next()));
    assert_eq!(names, ["web", "healthy"], "{text}");
    let rows_of_web = text
        .lines()
        .filter(|line| line.starts_with("  web ") && line.contains(" Problem 1 "));
    assert_eq!(rows_of_web.count(), 3, "{text}");
    assert!(text.contains("23 more rows: --table clients"), "{text}");
}

#[test]
fn a_long_name_is_never_cut_and_leaves_room_for_the_main_numbers() {
    let table = |length| {
        let client: &str = "x".repeat(length).leak();
        let report = report_from(&producers(&[(client, 0), ("web", TOPIC_AUTHORIZATION_FAILED)])[..]);
        let mut text = Vec::new();
        let written = report.and_then(|report| report.write_tables(&["all"], kraft_report::Style::PLAIN, &mut text));
        written.expect("it is a capture");
        String::from_utf8(text).expect("it is UTF-8")
    };
    let text = table(60);
    let (tables, _) = text.split_once("\nTimeline").expect("the error is an event");
    assert!(tables.lines().all(|line| line.len() <= 120), "{text}");
    expect_test::expect![[r#"
        Clients
        Client                                                        Status     Address     Bytes sent  Bytes received
        xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx  -          10.20.0.10        3540            1140
        web                                                           Problem 1  10.20.0.11        2400            1140
        (-v, or verbose in tshark, adds: Connections, Max open, Idempotent, Records/batch, Requests, Requests by API)
        Errors
        Client  Status     Error                       Responses  API      Resource
        web     Problem 1  TOPIC_AUTHORIZATION_FAILED         20  Produce  orders-0
        (-v, or verbose in tshark, adds: First, Last, Server)
        Producers
        Client                                                        Status     Topic   Sent  Compression  Batch size
        xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx  -          orders    20  none                 78
        web                                                           Problem 1  orders    20  none                 78
        (-v, or verbose in tshark, adds: Got error, Acks, Acked, Age at send, Latency, Bytes, Records/request, Last, Client
        address)"#]].assert_eq(&Vec::from_iter(tables.split("\n\n").take(3)).join("\n"));
    assert_eq!(
        table(200).matches(&"x".repeat(200)).count(),
        text.matches(&"x".repeat(60)).count()
    );
}

#[test]
fn requests_alone_show_who_consumes_a_topic() {
    let reader = || {
        Reader::new().file(kraft_testing::files::in_repository(
            "captures/verdicts/only-requests.pcap.zst",
        ))
    };
    let whole = reader().report().expect("it is a capture");
    let mut consumers = column(&whole.tables["consumers"], "client");
    consumers.sort();
    assert_eq!(consumers, ["billing", "funnel"]);
    assert_eq!(column(&whole.tables["consumers"], "received"), ["", ""]);

    let narrowing = Narrowing {
        topics: vec!["clicks".into()],
        ..Narrowing::default()
    };
    let narrowed = reader().narrowed_report(&narrowing).expect("the topic exists");
    let mut clients = column(&narrowed.tables["clients"], "client");
    clients.sort();
    assert_eq!(clients, ["funnel", "rdkafka"]);
}
