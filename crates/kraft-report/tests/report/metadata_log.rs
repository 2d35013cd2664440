//! Tests which records of the metadata log count for the tables and for the list, when followers fetch them in any order.

use kafka_protocol::messages::FetchResponse;
use kafka_protocol::messages::fetch_response::EpochEndOffset;
use kraft_analysis::Analysis;
use kraft_capture::Reader;
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::messages::{
    ABORT_TRANSACTION_RECORD, BEGIN_TRANSACTION_RECORD, END_TRANSACTION_RECORD, NO_OP_RECORD, PARTITION_CHANGE_RECORD,
    PARTITION_RECORD, REGISTER_BROKER_RECORD, TOPIC_RECORD,
};
use kraft_protocol::util::limits;
use kraft_report::{LogPosition, NotReadReason, Report, Style};
use kraft_state::facts::image::{MetadataChange, TransactionMark};
use kraft_state::{LoggedBatch, LoggedImage};
use kraft_testing::batches::{METADATA_TOPIC, batch, feature_level, fence, metadata_record, record, unregister};
use kraft_testing::capture_writer::End;
use kraft_testing::encoder::encode_json;
use kraft_testing::produce::framed;
use kraft_testing::reports::{verbose, written};
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response};
use kraft_testing::sessions::{Export, Session, TOPIC_ID};
use serde_json::{Value as Json, json};

const VERSION: i16 = 12;

fn batch_in_epoch(epoch: i32, offset: i64, values: &[Vec<u8>]) -> Vec<u8> {
    let records = Vec::from_iter((0..).zip(values).map(|(delta, value)| record(delta, value)));
    let mut batch = batch(offset, 0, &records);
    batch[12..16].copy_from_slice(&epoch.to_be_bytes());
    batch
}

/// A batch that sets `metadata.version`.
fn level(epoch: i32, offset: i64, level: i16) -> Vec<u8> {
    batch_in_epoch(epoch, offset, &[feature_level("metadata.version", level)])
}

fn record_of(message: &'static MessageSpec, fields: &Json) -> Vec<u8> {
    metadata_record(message.key as u8, 0, &[&encode_json(message, 0, fields)])
}

/// A response of node 1 as the leader of `epoch`.
fn served(epoch: i32, high_watermark: i64, batches: Vec<u8>) -> FetchResponse {
    log_fetch_response(0, (1, epoch), high_watermark, batches)
}

/// A capture in which each response goes to another follower. Their ids begin with 2.
fn capture_of(responses: &[FetchResponse]) -> Vec<u8> {
    let mut session = Session::new();
    for (replica, response) in (2..).zip(responses) {
        session.connection = session.capture.open(40_000 + replica, 9093);
        let request = log_fetch_request(replica.into(), 0);
        let request = framed(&session.next_header(1, VERSION), &request, VERSION);
        session.send(End::Client, &request);
        session.send(End::Server, &framed(&session.response_header(), response, VERSION));
    }
    session.capture.finish()
}

fn report_of(capture: &[u8]) -> Report {
    Reader::new().stream("", capture).report().expect("it is a capture")
}

/// The offset, the epoch and the status of each record, and then the finalized level.
fn list_and_level(responses: &[FetchResponse]) -> (Vec<String>, String) {
    let capture = capture_of(responses);
    let records = Export::of(Reader::new().stream("", &capture[..]).topic(METADATA_TOPIC)).records;
    let lines = records.iter().map(|record| {
        format!(
            "{} {} {}",
            json!(record.offset),
            json!(record.leader_epoch),
            record.status
        )
    });
    (
        lines.collect(),
        report_of(&capture).tables["features"][0]["finalized"].to_string(),
    )
}

#[test]
fn a_record_that_several_followers_fetch_is_listed_once_and_only_on_request() {
    let both = [level(7, 0, 20), level(7, 1, 21)].concat();
    let responses = [
        served(7, 0, level(7, 0, 20)),
        served(7, 1, both.clone()),
        served(7, 2, both),
    ];
    let (lines, level) = list_and_level(&responses);
    assert_eq!((lines.join(", "), &*level), ("0 7 ok, 1 7 ok".to_owned(), "21"));
    assert_eq!(
        Export::of(Reader::new().stream("", &capture_of(&responses)[..])).lines(),
        [""; 0]
    );
}

#[test]
fn a_record_that_a_later_leader_has_replaced_is_marked_and_changes_no_table() {
    let other = batch_in_epoch(8, 1, &[unregister(5, 1)]);
    let first = [level(7, 0, 20), level(7, 1, 21), level(7, 2, 22)].concat();
    let (lines, level) = list_and_level(&[served(7, 1, first), served(8, 2, other)]);
    assert_eq!(lines, ["0 7 ok", "1 7 replaced", "1 8 ok", "2 7 replaced"]);
    assert_eq!(level, "20");
}

#[test]
fn a_diverging_epoch_replaces_the_records_after_its_end() {
    let mut diverging = served(8, 1, Vec::new());
    diverging.responses[0].partitions[0].diverging_epoch = EpochEndOffset::default().with_epoch(7).with_end_offset(1);
    let (lines, level) = list_and_level(&[served(7, 1, [level(7, 0, 20), level(7, 1, 21)].concat()), diverging]);
    assert_eq!((lines.join(", "), &*level), ("0 7 ok, 1 7 replaced".to_owned(), "20"));
}

#[test]
fn a_record_above_the_last_high_watermark_is_uncommitted() {
    let (lines, level) = list_and_level(&[served(7, 1, [level(7, 0, 20), level(7, 1, 21)].concat())]);
    assert_eq!(
        (lines.join(", "), &*level),
        ("0 7 ok, 1 7 uncommitted".to_owned(), "20")
    );
}

/// A fencing, a level, a new topic, and an unclean election.
fn eventful_records() -> Vec<Vec<u8>> {
    let id = TOPIC_ID.to_string();
    let election = json!({"TopicId": id, "PartitionId": 0, "Leader": 6, "Isr": [6], "LeaderRecoveryState": 1});
    vec![
        fence(5, 1),
        feature_level("metadata.version", 21),
        record_of(&TOPIC_RECORD, &json!({"Name": "orders", "TopicId": id})),
        record_of(&PARTITION_CHANGE_RECORD, &election),
    ]
}

/// The frames of the events that those records cause, the number of problems about them, and the number of brokers.
fn traces_of_records(responses: &[FetchResponse]) -> (Vec<u32>, usize, usize) {
    let report = report_of(&capture_of(responses));
    let is_of_record = |text: &str| ["fenced", "finalized", "orders"].iter().any(|word| text.contains(word));
    let events = report.events.iter().filter(|event| is_of_record(&event.text));
    let problems = report
        .problems
        .iter()
        .filter(|problem| problem.rule == "unclean_election");
    let brokers = report.tables["brokers"].iter().filter(|row| row["broker"] == 5);
    (
        events.map(|event| event.frame).collect(),
        problems.count(),
        brokers.count(),
    )
}

#[test]
fn the_timeline_and_the_diagnosis_wait_for_the_commit_and_cite_the_frame_with_the_record() {
    let fetched = served(7, 0, batch_in_epoch(7, 0, &eventful_records()));
    assert_eq!(traces_of_records(std::slice::from_ref(&fetched)), (vec![], 0, 0));
    let last_frame = report_of(&capture_of(std::slice::from_ref(&fetched))).capture.frames;
    let committed = traces_of_records(&[fetched, served(7, 4, Vec::new())]);
    assert_eq!(committed, (vec![last_frame; 5], 1, 1));
}

#[test]
fn records_of_one_response_that_are_committed_one_by_one_each_get_their_own_event() {
    let batches = [
        batch_in_epoch(7, 0, &[fence(5, 1)]),
        batch_in_epoch(7, 1, &[unregister(5, 1)]),
    ];
    let responses = [
        served(7, 0, batches.concat()),
        served(7, 1, Vec::new()),
        served(7, 2, Vec::new()),
    ];
    let events = report_of(&capture_of(&responses)).events;
    let count = |word: &str| events.iter().filter(|event| event.text.contains(word)).count();
    assert_eq!((count("fenced"), count("unregistered")), (1, 1));
}

#[test]
fn replaced_and_aborted_records_leave_no_trace_in_the_timeline_and_the_diagnosis() {
    let other = batch_in_epoch(8, 0, &[metadata_record(NO_OP_RECORD.key as u8, 0, &[&[0]])]);
    let replaced = [
        served(7, 0, batch_in_epoch(7, 0, &eventful_records())),
        served(8, 4, other),
    ];
    assert_eq!(traces_of_records(&replaced), (vec![], 0, 0));

    let with_end = |end: &'static MessageSpec| {
        let mark = |mark, offset| batch_in_epoch(7, offset, &[record_of(mark, &json!({}))]);
        let begun = [
            mark(&BEGIN_TRANSACTION_RECORD, 0),
            batch_in_epoch(7, 1, &eventful_records()),
        ]
        .concat();
        traces_of_records(&[
            served(7, 0, begun),
            served(7, 5, Vec::new()),
            served(7, 6, mark(end, 5)),
        ])
    };
    assert_eq!(with_end(&ABORT_TRANSACTION_RECORD), (vec![], 0, 0));
    assert!(matches!(with_end(&END_TRANSACTION_RECORD), (events, 1, 1) if events.len() == 5));
}

#[test]
fn the_list_and_the_tables_agree_on_an_abort_after_a_gap_in_a_transaction() {
    let mark = |mark, offset| batch_in_epoch(7, offset, &[record_of(mark, &json!({}))]);
    let before_gap = [level(7, 0, 20), mark(&BEGIN_TRANSACTION_RECORD, 1), level(7, 2, 21)];
    let after_gap = [
        mark(&BEGIN_TRANSACTION_RECORD, 10),
        level(7, 11, 22),
        mark(&ABORT_TRANSACTION_RECORD, 12),
    ];
    let (lines, level) = list_and_level(&[served(7, 3, before_gap.concat()), served(7, 13, after_gap.concat())]);
    assert_eq!(
        (&*lines.join(", "), &*level),
        (
            "0 7 ok, 1 7 uncommitted, 2 7 uncommitted, 10 7 aborted, 11 7 aborted, 12 7 aborted",
            "20"
        )
    );
}

#[test]
fn a_batch_that_cannot_wait_for_its_commit_changes_no_table_and_counts_as_not_read() {
    let waiting = (1..=limits::WAITING_LOG_BATCHES as i64 + 1).flat_map(|offset| level(7, offset, 21));
    let responses = [served(7, 1, level(7, 0, 20)), served(7, 1, waiting.collect())];
    let (lines, level) = list_and_level(&responses);
    assert_eq!((&*lines[1], &*level), ("1 7 uncommitted", "20"));
    assert_eq!(
        limits_of(&report_of(&capture_of(&responses))),
        [
            "More than the limit of 1000 batches or 64 MiB of the metadata log were waiting for their commit, so 1 record was \
             not applied"
        ]
    );
}

#[test]
#[ignore = "slow"]
fn a_transaction_that_is_too_large_counts_as_not_read_with_its_own_limit() {
    const BATCH: i64 = 100_000;
    let mut image = LoggedImage::default();
    let mut append = |change: MetadataChange, count: i64| {
        let offsets = image.next_offset()..image.next_offset() + count;
        let changes = offsets.clone().map(|offset| (offset, change.clone())).collect();
        image.apply_batch(offsets, LoggedBatch { changes, frame: 0 });
    };
    append(MetadataChange::Transaction(TransactionMark::Begin), 1);
    for _ in 0..54 {
        append(MetadataChange::EligibleCleared(None), BATCH);
    }
    append(MetadataChange::Transaction(TransactionMark::End), 1);
    assert!(!image.is_complete());

    let mut analysis = Analysis::default();
    analysis.set_logged_image(image);
    let position = LogPosition {
        offset: None,
        time: None,
    };
    let report = Report::of_log(&analysis, &["partitions"], &[], position).expect("no topic is selected");
    assert_eq!(
        limits_of(&report),
        [
            "A transaction in the metadata log needs more than the limit of 1 GiB of memory, so 5368710 records were not applied"
        ]
    );
    assert!(report.rows_omitted.is_empty(), "{:?}", report.rows_omitted);
}

/// The texts of the entries about limits under *Not read*.
fn limits_of(report: &Report) -> Vec<&str> {
    let entries = report
        .not_read
        .iter()
        .filter(|entry| entry.reason == NotReadReason::Limit);
    entries.map(|entry| entry.text.text.as_str()).collect()
}

#[test]
fn history_that_a_new_node_fetches_later_does_not_undo_newer_records() {
    let history = [level(7, 0, 20), level(7, 1, 21)].concat();
    let (lines, level) = list_and_level(&[served(7, 3, level(7, 2, 22)), served(7, 3, history)]);
    assert_eq!((lines.join(", "), &*level), ("2 7 ok, 0 7 ok, 1 7 ok".to_owned(), "22"));
}

#[test]
fn the_brokers_with_the_lowest_maximum_block_an_upgrade_until_they_are_unregistered() {
    let register = |broker: i32, maximum: i16| {
        let feature = json!({"Name": "metadata.version", "MinSupportedVersion": 1, "MaxSupportedVersion": maximum});
        record_of(
            &REGISTER_BROKER_RECORD,
            &json!({"BrokerId": broker, "BrokerEpoch": broker, "Features": [feature], "Rack": null}),
        )
    };
    let mut records = vec![
        feature_level("metadata.version", 19),
        register(11, 25),
        register(12, 19),
        register(13, 21),
    ];
    let mut results = Vec::new();
    for _ in 0..2 {
        let report = report_of(&capture_of(&[served(
            7,
            records.len() as i64,
            batch_in_epoch(7, 0, &records),
        )]));
        let row = &report.tables["features"][0];
        results.push(format!(
            "{} ({}) {}",
            row["highest"], row["highest_release"], row["blocked_by"]
        ));
        records.push(unregister(12, 12));
    }
    assert_eq!(results, ["19 (3.7-IV4) [12]", "21 (3.9-IV0) [13]"]);
}

#[test]
fn a_report_keeps_the_offline_partition_within_its_limit_and_the_table_has_all() {
    let count = limits::ROWS + 5;
    let id = TOPIC_ID.to_string();
    let partition = |index: usize| {
        let leader = if index == count - 1 { -1 } else { 1 };
        let fields = json!({"TopicId": id, "PartitionId": index, "Replicas": [1], "Isr": [1], "Leader": leader});
        record_of(&PARTITION_RECORD, &fields)
    };
    let mut records = vec![record_of(&TOPIC_RECORD, &json!({"Name": "orders", "TopicId": id}))];
    records.extend((0..count).map(partition));
    let capture = capture_of(&[served(7, records.len() as i64, batch_in_epoch(7, 0, &records))]);

    let report = report_of(&capture);
    let rows = &report.tables["partitions"];
    assert_eq!((rows.len(), report.rows_omitted["partitions"]), (limits::ROWS, 5));
    assert!(rows[0]["partition"] == count as i64 - 1 && rows[0]["state"] == "offline");

    let reader = Reader::new().stream("", &capture[..]).all_partitions();
    let report = reader.report().expect("it is a capture");
    let text = written(|out| report.write_tables(&["partitions"], Style::PLAIN, out));
    assert_eq!(text.lines().filter(|line| line.starts_with("orders ")).count(), count);
}

#[test]
fn the_quorum_in_the_overview_has_its_leader_however_many_followers_there_are() {
    let response = log_fetch_response(0, (3000, 7), 0, Vec::new());
    let text = verbose(&report_of(&capture_of(&vec![response; 40])));
    assert!(text.contains("more rows: --table quorum"), "{text}");
    let is_leader = |line: &str| line.trim_start().starts_with("3000 ") && line.contains("leader");
    assert!(text.lines().any(is_leader), "{text}");
}
