//! Tests tshark's tables and report (`-z kraft,brokers`, `kraft,quorum`, `kraft,report`) with every capture. The golden
//! files cover their contents.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use kraft_testing::corpus::{all_captures, bundled, in_parallel, name, sample};
use kraft_testing::files::in_repository;
use serde_json::{Value, json};

use super::report::{read, tshark_report};
use crate::harness::marks::ExpertTable;
use crate::harness::pdml::is_malformed;
use crate::harness::tshark::tshark;
use crate::harness::tshark_output::{Totals, totals, two_pass_output, with_totals};

/// Recordings that are tested with filters.
const FILTERED: [&str; 2] = ["problem-duplicate-id.pcap", "failover-kafka-4.4.pcap"];

/// tshark prints the last one first.
const TABLES: [&str; 4] = ["events", "report", "brokers", "quorum"];

/// These runs are not shared with other tests, so only some captures have one.
#[test]
#[ignore = "slow"]
fn two_passes_without_protocol_trees_print_the_same_totals_as_one() {
    in_parallel(&sample(all_captures(), 1), |capture| {
        let one = totals(capture);
        let two = Totals::parse(&with_totals(capture, &["-2", "-q"]));
        assert_eq!(one.statistics, two.statistics, "{}", name(capture));
        assert_eq!(one.json, two.json, "{}", name(capture));
        let [one, two] = [one, &two].map(|totals| ExpertTable::parse(&totals.findings));
        assert_eq!(one, two.without_marks(), "{}", name(capture));
    });
}

/// Also covers the stats tree, the response times and the findings. Only the second run has protocol trees.
#[test]
#[ignore = "slow"]
fn tables_are_the_same_in_one_pass_and_two() {
    in_parallel(&all_captures(), |capture| {
        let [one, two] = [totals(capture), &two_pass_output(capture).totals];
        assert_eq!(one.statistics, two.statistics, "{}", name(capture));
        assert_eq!(one.json, two.json, "{}", name(capture));
        let [mut one, mut two] = [one, two].map(|totals| ExpertTable::parse(&totals.findings));
        // In a tree, findings are in the order of their bytes.
        one.rows.sort_unstable();
        two.rows.sort_unstable();
        assert_eq!(one, two.without_marks(), "{}", name(capture));
    });
}

#[test]
#[ignore = "slow"]
fn filtered_tables_are_the_same_in_one_pass_and_two() {
    for recording in FILTERED.map(bundled) {
        for filter in [
            "kraft.broker_id",
            "kraft.error_code",
            "kraft.api_key == 63",
            "frame.number > 60",
            "tcp.stream > 1",
        ] {
            let passes = [&[][..], &["-2"]].map(|passes| text_of_tables(&recording, passes, filter));
            assert_eq!(passes[0], passes[1], "{} {filter}", name(&recording));
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_filter_chooses_which_repetitions_are_counted() {
    let recording = bundled("problem-broker-port.pcap");
    for (filter, expected) in [
        ("", (127, 380, 900)),
        ("frame.number<=200", (127, 37, 200)),
        ("frame.number>200", (202, 343, 900)),
    ] {
        for passes in [&[][..], &["-2"]] {
            let file = tshark().readable_copy(&recording);
            let json = option("json", filter);
            let report = read(&[passes, &["-r", &file, "-z", &json]].concat());
            let is_wanted = |text: &str| text.contains("Node 2 is connected to a broker");
            let events = report.events.iter().filter(|entry| is_wanted(&entry.text));
            assert_eq!(
                events
                    .map(|entry| (entry.frame, entry.count, entry.last_frame))
                    .collect::<Vec<_>>(),
                [expected],
                "{filter}"
            );
            // The problem reflects the state at the end of the capture, regardless of the filter.
            let problems = report.problems.iter().filter(|entry| is_wanted(entry.headline()));
            assert!(
                problems
                    .map(|entry| (entry.first_frame, entry.count, entry.last_frame))
                    .eq([(127, Some(380), 900)]),
                "{report}"
            );
        }
    }
}

/// The requests of one broker id in the protocol trees of a capture.
#[derive(Default)]
struct BrokerRequests {
    /// The cluster id and the incarnation id in each registration.
    registrations: Vec<[Option<String>; 2]>,
    /// The broker epoch in each heartbeat.
    heartbeats: Vec<String>,
    /// The number of heartbeats before the last registration.
    earlier_heartbeats: usize,
    has_heartbeat_before_registration: bool,
}

fn broker_requests(capture: &Path) -> BTreeMap<String, BrokerRequests> {
    let mut brokers: BTreeMap<String, BrokerRequests> = BTreeMap::new();
    for items in two_pass_output(capture).pdus.values().flatten() {
        let value = |filter| Some(items.iter().find(|item| item.filter == filter)?.show.to_string());
        let is_diagnosed = !is_malformed(items) && value("kraft.expert.older_layout").is_none();
        let is_request = value("kraft.response_to").is_none() && is_diagnosed;
        let Some(id) = value("kraft.broker_id") else { continue };
        match value("kraft.api_key").as_deref() {
            Some("62") if is_request => {
                let broker = brokers.entry(id).or_default();
                broker.earlier_heartbeats = broker.heartbeats.len();
                broker
                    .registrations
                    .push(["kraft.cluster_id", "kraft.incarnation_id"].map(value));
            }
            Some("63") if is_request => {
                let broker = brokers.entry(id).or_default();
                broker.has_heartbeat_before_registration |= broker.registrations.is_empty();
                broker.heartbeats.extend(value("kraft.broker_epoch"));
            }
            _ => {}
        }
    }
    brokers
}

#[test]
#[ignore = "slow"]
fn the_brokers_table_agrees_with_the_protocol_tree() {
    let in_table = in_parallel(&all_captures(), |capture| {
        let in_tree = broker_requests(capture);
        let report = tshark_report(capture);
        let mut in_table: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for row in &report.tables["brokers"] {
            let count = |key: &str| row[key].to_string().parse::<usize>().expect("a count is a number");
            let counts = [count("attempts"), count("heartbeats")];
            // Leave out the brokers that appear only in the metadata log.
            if counts != [0, 0] {
                let rows = in_table.entry(row["broker"].to_string()).or_default();
                rows.push((row["broker_epoch"].to_string(), counts));
            }
        }
        assert!(in_table.keys().eq(in_tree.keys()), "{}", name(capture));

        for ((id, rows), broker) in in_table.iter().zip(in_tree.values()) {
            let context = format!("{}: broker {id}: {rows:?}", name(capture));
            let incarnations = BTreeSet::from_iter(&broker.registrations);
            if incarnations.len() + usize::from(broker.has_heartbeat_before_registration) == 1 {
                let sums = [0, 1].map(|index| rows.iter().map(|(_, counts)| counts[index]).sum::<usize>());
                assert_eq!(sums, [broker.registrations.len(), broker.heartbeats.len()], "{context}");
                continue;
            }
            // A process that was restarted has no row, but the latest one has.
            let latest = broker.registrations.last();
            let attempts = broker.registrations.iter().filter(|id| Some(*id) == latest).count();
            assert!(rows.iter().any(|(_, counts)| counts[0] == attempts), "{context}");
            // The latest process may also send a wrong epoch.
            let later = &broker.heartbeats[broker.earlier_heartbeats..];
            let with_other_epoch = later
                .iter()
                .filter(|sent| rows.iter().all(|(epoch, _)| epoch != *sent))
                .count();
            for (epoch, counts) in rows {
                let heartbeats = broker.heartbeats.iter().filter(|sent| *sent == epoch).count();
                assert!(
                    [heartbeats, heartbeats + with_other_epoch].contains(&counts[1]),
                    "{context}"
                );
            }
        }
        in_table.len()
    });
    let total: usize = in_table.into_iter().sum();
    assert!(total > 20, "only {total} brokers were seen");
}

#[test]
#[ignore = "slow"]
fn a_filter_for_requests_keeps_their_responses_in_the_table() {
    let file = tshark().readable_copy(&bundled("problem-old-broker.pcap"));
    let brokers = |filter: &str| read(&["-r", &file, "-z", &option("json", filter)]).tables["brokers"].clone();
    let keys = [
        "broker",
        "state",
        "address",
        "process",
        "registered",
        "attempts",
        "unfenced",
        "heartbeats",
        "longest_gap",
    ];
    let cells = |row: &kraft::Cells| keys.map(|key| row[key].clone());
    let all = brokers("");
    assert_eq!([all.len(), brokers("kraft.broker_id == 2").len()], [2, 1]);
    for row in &all {
        let of_requests = format!("kraft.broker_id == {} and not kraft.response_to", row["broker"]);
        for filter in [of_requests, row["filter"].to_string()] {
            let filtered = brokers(&filter)
                .into_iter()
                .find(|other| other["broker"] == row["broker"]);
            assert_eq!(filtered.as_ref().map(cells), Some(cells(row)));
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_filter_of_a_row_finds_something() {
    for recording in ["failover-kafka-4.4.pcap", "failover-kafka-3.3.pcap"].map(bundled) {
        let tables = tshark_report(&recording).tables;
        let rows = ["brokers", "quorum", "leaders", "failed_connections"]
            .iter()
            .flat_map(|name| &tables[*name]);
        let filters: BTreeSet<String> = rows.map(|row| row["filter"].to_string()).collect();
        assert!(filters.len() > 4, "{filters:?}");
        for filter in filters {
            assert!(!filter.is_empty(), "{}: a row has no filter", name(&recording));
            let found = tshark().run(&["-r", &tshark().readable_copy(&recording), "-Y", &filter]);
            assert!(!found.is_empty(), "{}: {filter}", name(&recording));
        }
    }
}

/// tshark skips the health of components unless an option needs it.
#[test]
#[ignore = "slow"]
fn a_table_is_the_same_without_a_report() {
    let recording = bundled("clients-late-poll.pcap");
    let file = tshark().readable_copy(&recording);
    let alone = tshark().run(&["-q", "-z", "kraft,consumers", "-r", &file]);
    assert_eq!(alone, super::text::table_of(&tshark_report(&recording), "consumers"));
}

#[test]
#[ignore = "slow"]
fn the_words_of_an_option_may_come_in_any_order() {
    let file = tshark().readable_copy(&bundled("clients-late-poll.pcap"));
    let table = |words: [&str; 3]| tshark().run(&["-q", "-r", &file, "-z", &option("clients", &words.join(","))]);
    let filter = r#"kraft.api_key in {0,1} or kraft.client_id == "a,topic=b,c""#;
    let text = table(["mask", "client=feeder", filter]);
    expect_test::expect![[r#"
        Clients
        Client    Address  Bytes sent  Bytes received  Connections  Max open  Software
        client-1  host-1         7960            3960            2         2  apache-kafka-java 4.2.0
        (-v, or verbose in tshark, adds: Authentication, Idempotent, Records/batch, Requests, Requests by API)
    "#]]
    .assert_eq(&text);
    assert_eq!(table([filter, "client=feeder", "mask"]), text);
    assert_eq!(table(["client=feeder", filter, "mask"]), text);
}

#[test]
#[ignore = "slow"]
fn a_mistake_in_an_option_gets_advice() {
    let file = tshark().readable_copy(&bundled("problem-old-broker.pcap"));
    for (options, advice) in [
        (&["-zkraft,report,json"][..], "Use -z kraft,json"),
        (&["-zkraft,baseline,topic=a"], "Use client=ID, api-versions"),
        (&["-zkraft,brokers", "-zkraft,brokers"], "can be given only once"),
    ] {
        let output = tshark().try_run(&[&["-q", "-r", &file], options].concat());
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(advice), "{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn tables_include_messages_whose_tree_fails() {
    let recording = bundled("v4-kafka-3.9.pcap");
    let [cut, whole] =
        [&["-o", "gui.max_tree_items:200"][..], &[]].map(|options| text_of_tables(&recording, options, "frame"));
    assert_eq!(cut, whole);
}

#[test]
#[ignore = "slow"]
fn the_tables_are_empty_without_kafka_traffic() {
    let recording = in_repository("captures/transport/http-on-9093.pcap");
    let text = text_of_tables(&recording, &[], "");
    assert!(
        text.starts_with(
            "Quorum nodes: none in this capture\nBrokers that register or send heartbeats: none in this capture\n"
        ),
        "{text}"
    );
    assert!(
        text.contains("\nNo Kafka messages found") && text.ends_with("Timeline: none in this capture\n"),
        "{text}"
    );
}

/// Returns tshark's output for the tables, the report and the events.
fn text_of_tables(capture: &Path, options: &[&str], filter: &str) -> String {
    let file = tshark().readable_copy(capture);
    let taps = TABLES.map(|table| option(table, filter));
    let taps: Vec<&str> = taps.iter().flat_map(|taps| ["-z", taps]).collect();
    tshark().run(&[options, &["-q", "-r", &file], &taps].concat())
}

fn option(name: &str, filter: &str) -> String {
    format!("kraft,{name}{}{filter}", if filter.is_empty() { "" } else { "," })
}

/// The cells of a table's window by their headings. Like the GUI, sharkd reads the whole file before it opens one.
pub(super) fn window_columns(file: &str, name: &str) -> BTreeMap<String, Vec<String>> {
    let [_, result] = tshark().sharkd([("load", json!({"file": file})), window_request(name)]);
    columns_in_window(&result)
}

/// The request with which sharkd opens the window of a table.
pub(super) fn window_request(name: &str) -> (&'static str, Value) {
    ("tap", json!({"tap0": format!("nstat:kraft,{name}")}))
}

/// The cells in the result of a [`window_request`], by their headings.
pub(super) fn columns_in_window(result: &Value) -> BTreeMap<String, Vec<String>> {
    let list = |value: &Value| value.as_array().unwrap_or_else(|| panic!("{result}")).clone();
    let text = |value: &Value| value.as_str().unwrap_or_else(|| panic!("{result}")).to_owned();
    let [section] = &list(&result["taps"][0]["tables"])[..] else {
        panic!("a window should have one kind of row: {result}");
    };
    let mut columns = BTreeMap::new();
    for (index, field) in list(&result["taps"][0]["fields"]).iter().enumerate() {
        let cells = list(&section["i"]).iter().map(|row| text(&row[index])).collect();
        columns.insert(text(&field["c"]), cells);
    }
    columns
}

#[test]
#[ignore = "slow"]
fn each_table_of_the_json_has_a_window_with_its_rows_and_its_verbose_columns() {
    let mut headings = String::new();
    let file = tshark().readable_copy(Path::new("captures/faults/report-poison-pill.pcap"));
    for (name, rows) in read(&["-r", &file, "-z", "kraft,json"]).tables {
        let columns = window_columns(&file, &name);
        assert!(columns.values().all(|cells| cells.len() == rows.len()), "{name}");
        headings += &format!("{name}: {}\n", Vec::from_iter(columns.into_keys()).join(", "));
    }
    expect_test::expect![[r#"
        brokers: Address, Attempts, Broker, Cluster, Directories, Heartbeats, Last seen (s), Listeners, Longest gap (ms), Metadata offset, Rack, State, Status
        clients: Address, Authentication, Bytes received, Bytes sent, Client, Compression ratio, Connections, Idempotent, Max open, Records/batch, Requests, Requests by API, Software, Status, Throttled (ms), Transactional, User
        consumed: Client, Cluster, Delivered, Delivered again, Log end, Partition, Position, Skipped
        consumers: Aborted, Bytes, Client, Client address, Cluster, Delivered again, Fetches, Isolation, Last fetch (s), Max wait (ms), Member of, Min bytes, Pause (ms), Received, Skipped, Status, Topic, Unfetched, With records
        directories: Address, Broker, Cluster, Count, Id, Partitions, Path, State
        errors: API, Client, Error, First (s), Forwarded by, Last (s), Message, Resource, Responses, Server, Status
        failed_connections: Address, Attempts, First seen (s), Last seen (s), Recovered, State, Status
        features: Blocked by, Cluster, Feature, Finalized, Highest, Highest release, Release, Supported (nodes)
        groups: Assignor, Cluster, Coordinator, Generation, Group, Lag, Lag known in, Members seen at end, Partitions, Protocol, Rebalances, State, Status
        latency: Broker, Client, Main phases, Queue time (ms), RTT (ms), Requests, Role, Service time (ms)
        latency_by_api: API, Max (ms), Requests, Role, p50 (ms), p99 (ms)
        leaders: Cluster, Epoch, First seen (s), Last seen (s), Node
        ledger: Acked, Again, Cluster, Delivered, Duplicated, Group, Lost, Maybe duplicated, Partition, Sent, Skipped, Status, Unknown, Visible
        members: Assignment, Client, Client address, Cluster, Group, Instance id, Last (s), Rebalance timeout (ms), Session timeout (ms), State, Status, Subscription
        offsets: Cluster, Committed, Group, Lag, Last advance (s), Last fetch (s), Log end, Owner, Partition, Position, Status
        partitions: Cluster, Directories, Eligible, Epoch, ISR, Leader, Min ISR, Partition, Replicas, State, Topic
        produced: Acked, Client, Cluster, Got error, Partition, Sent
        producers: Acked, Acks, Age at send (ms), Batch size, Bytes, Client, Client address, Cluster, Compression, Got error, Last (s), Latency (ms), Records/request, Sent, Status, Topic
        quorum: Address, Cluster, Epoch, Lag, Last seen (s), Log end, Node, State, Status, Votes requested
        rebalances: Assignment, Cluster, Duration (ms), Generation, Group, Start (s), Trigger
        replication: Follower, Furthest behind, Lag, Last fetch (s), Leader, Status
        servers: Address, Advertised by, Errors, Last response (s), Latency (ms), Max latency (ms), RTT (ms), Requests, Role, Status
        slowest_requests: API, Broker, Client, Frame, Latency (ms), Queue time (ms), Service time (ms)
        topics: Bytes consumed, Bytes in, Cluster, Consumers, Errors, Last metadata (s), Leaders, Max produce to fetch (ms), Offline, Partitions, Produce to fetch (ms), Produced/s, Producers, Records consumed, Records produced, Replicas, Status, Topic, Under-replicated
    "#]].assert_eq(&headings);
}

#[test]
#[ignore = "slow"]
fn the_timeline_window_has_the_events_of_the_report() {
    in_parallel(&sample(all_captures(), 2), |capture| {
        let columns = window_columns(&tshark().readable_copy(capture), "events");
        let events = tshark_report(capture).events;
        let texts: Vec<&str> = events.iter().map(|event| &*event.text).collect();
        assert_eq!(columns["Description"], texts, "{}", name(capture));
        let frames = columns["Frame"].iter().map(|cell| cell.trim().parse());
        assert!(
            frames.eq(events.iter().map(|event| Ok(event.frame))),
            "{}",
            name(capture)
        );
    });
}

/// A window compares the bytes of its cells.
#[test]
#[ignore = "slow"]
fn latencies_sort_as_numbers_in_a_window() {
    let file = tshark().readable_copy(Path::new("captures/healthy/healthy-clients.pcap"));
    let mut cells = window_columns(&file, "latency_by_api")["p99 (ms)"].clone();
    cells.sort();
    let millis: Vec<f64> = cells.iter().filter_map(|cell| cell.trim().parse().ok()).collect();
    assert!(millis.is_sorted(), "{cells:?}");
    assert!(millis[0] < 10.0 && millis[millis.len() - 1] > 100.0, "{cells:?}");
}

#[test]
fn the_fetches_that_a_filter_leaves_out_are_no_pause() {
    let file = tshark().readable_copy(Path::new("captures/records/shop.pcap"));
    let longest_pause = |filter| {
        let report = read(&["-r", &file, "-z", &option("json", filter)]);
        let pauses = report.tables["consumers"]
            .iter()
            .filter_map(|row| row["pause"].to_string().parse().ok());
        pauses.reduce(f64::max)
    };
    assert!(longest_pause("").is_some());
    assert_eq!(longest_pause("kraft.value"), None);
}
