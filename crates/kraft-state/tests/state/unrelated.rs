//! Traffic between unrelated hosts changes no entry of a report, and neither does the form of a client id.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{
    ListOffsetsRequest, ListOffsetsResponse, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader,
    TopicName,
};
use kafka_protocol::protocol::Request;
use kraft_capture::{Reader, report_from};
use kraft_protocol::util::Timestamp;
use kraft_report::Report;
use kraft_testing::accidents::addresses;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{PerCapture, bundled, files, in_parallel, is_capture, name, sample};
use kraft_testing::files::in_repository;
use kraft_testing::frames::{ETHERNET_HEADER_LEN, Frame, frames_in, pcap};
use kraft_testing::produce::framed;
use kraft_testing::recordings::{alarms, read_capture};
use kraft_testing::sections::listed_entries;

#[test]
#[ignore = "slow"]
fn a_client_of_another_cluster_at_the_start_changes_no_entry() {
    let bystander = bystander();
    sweep("bystander first", &recordings(), |capture, report| {
        entries_with(capture, &all_at(report.capture.start, &bystander))
    });
}

#[test]
#[ignore = "slow"]
fn a_client_of_another_cluster_at_the_end_changes_no_entry() {
    let bystander = bystander();
    sweep("bystander last", &recordings(), |capture, report| {
        entries_with(capture, &all_at(report.capture.end, &bystander))
    });
}

#[test]
#[ignore = "slow"]
fn an_exporter_with_many_partitions_changes_no_entry() {
    let exporter = exporter();
    let mut captures = sample(recordings(), 0);
    // Only the log end offsets show the stuck consumer in this one.
    captures.push(bundled("crowd.pcap.zst"));
    sweep("exporter", &captures, |capture, report| {
        entries_with(capture, &all_at(report.capture.end, &exporter))
    });
}

#[test]
#[ignore = "slow"]
fn the_consumers_of_another_cluster_change_no_entry() {
    let other = in_other_cluster("rebalance-classic.pcap", "cmVjb3Jkcy1sYWItMDAwMQ");
    sweep("consumers", &recordings(), |capture, report| {
        entries_beside(capture, report, &other)
    });
}

#[test]
#[ignore = "slow"]
fn the_nodes_of_another_cluster_change_no_entry() {
    let other = in_other_cluster("controllers-kafka-4.4.pcap", "hRyvexcGRw6ysUDWiXlp9A");
    sweep("nodes", &recordings(), |capture, report| {
        entries_beside(capture, report, &other)
    });
}

#[test]
#[ignore = "slow"]
fn client_ids_of_digits_change_no_entry() {
    sweep("digits", &recordings(), |capture, report| {
        let ids = numbers_for_applications(report);
        let mut capture = capture.to_vec();
        for (id, number) in &ids {
            rename_client(&mut capture, id, number);
        }
        let renamed = report_from(&capture[..]).expect("the capture should be valid");
        let mut entries = entries_of(&renamed);
        for entry in &mut entries {
            for (id, number) in &ids {
                *entry = entry.replace(number, id);
            }
        }
        entries.sort();
        entries
    });
}

/// Compares the entries of each capture that has a problem or a warning with those after a change.
fn sweep(change: &str, captures: &[PathBuf], entries_after: impl Fn(&[u8], &Report) -> Vec<String> + Sync) {
    static REPORTS: PerCapture<Option<Report>> = PerCapture::new();
    let compared = in_parallel(captures, |path| {
        let capture = read_capture(path);
        let with_alarm = || {
            report_from(&capture[..])
                .ok()
                .filter(|report| alarms(report).count() > 0)
        };
        let Some(report) = REPORTS.get_or_init(path, with_alarm) else {
            return false;
        };
        let mut before = entries_of(report);
        // The added requests may come from the machine that has this capture's loopback address, so its note must go.
        if change != "digits" && name(path) == "sidecar-without-backend.pcap.zst" {
            before.retain(|entry| !entry.contains("No Kafka messages from these hosts could be read"));
        }
        let after = entries_after(&capture, report);
        assert_eq!(before, after, "{change}: {}", name(path));
        true
    });
    assert!(compared.contains(&true));
}

/// The bundled captures, including the compressed ones and those of the grid.
fn recordings() -> Vec<PathBuf> {
    let grid = fs::read_dir(in_repository("captures/grid")).expect("the folder should exist");
    let mut paths = files();
    paths.extend(grid.map(|entry| entry.expect("the folder should be readable").path()));
    paths.retain(|path| is_capture(path) || name(path).ends_with(".pcap.zst"));
    paths.sort();
    paths
}

/// The section, the rule and the words of each entry, with the rule of the one that it is listed under. They are sorted.
fn entries_of(report: &Report) -> Vec<String> {
    let mut lines = Vec::new();
    for (section, listed) in listed_entries(report) {
        // The broker of the other cluster shuts down at its end, and rightly gets this note.
        for entry in listed.with_related().filter(|entry| entry.rule != "broker_shut_down") {
            let [headline, text] = [entry.headline(), &entry.text].map(|text| without_addresses(text));
            let affected = entry.who.len();
            lines.push(format!(
                "{section:?} {}/{}, {affected}: {headline} | {text}",
                listed.rule, entry.rule
            ));
        }
    }
    lines.sort();
    lines
}

/// A text without the cluster id and the addresses of its clients. It gets those if others have the same names.
fn without_addresses(text: &str) -> &str {
    let qualifiers = [". Affected: ", ". In cluster "].into_iter();
    let end = qualifiers.filter_map(|qualifier| text.find(qualifier)).min();
    &text[..end.unwrap_or(text.len())]
}

/// The entries of a capture into which other frames are merged.
fn entries_with(capture: &[u8], frames: &[Frame]) -> Vec<String> {
    let other = pcap(frames);
    let reader = Reader::new().stream("capture", capture).stream("other", &other[..]);
    entries_of(&reader.report().expect("the captures should be valid"))
}

/// The entries of a capture beside a healthy recording. Both end together, and the recording is cut if it is longer.
fn entries_beside(capture: &[u8], report: &Report, other: &[Frame]) -> Vec<String> {
    let start = since_epoch(report.capture.start);
    let end = since_epoch(report.capture.end);
    let (other_start, _) = other[0];
    let (other_end, _) = other[other.len() - 1];
    // Its hosts must not fall silent before the end.
    let start = start.max(end.saturating_sub(other_end - other_start));
    let moved = other
        .iter()
        .map(|(time, bytes)| (start + *time - other_start, bytes.clone()));
    let moved: Vec<Frame> = moved.take_while(|(time, _)| *time <= end).collect();
    entries_with(capture, &moved)
}

fn since_epoch(time: Option<Timestamp>) -> Duration {
    Duration::from_nanos(time.expect("the capture should have frames").0 as u64)
}

/// Moves all frames to one time, so that they do not make a capture longer.
fn all_at(time: Option<Timestamp>, frames: &[Frame]) -> Vec<Frame> {
    frames
        .iter()
        .map(|(_, bytes)| (since_epoch(time), bytes.clone()))
        .collect()
}

/// A recording with another cluster id, and with addresses that begin with 11.
fn in_other_cluster(file: &str, cluster: &str) -> Vec<Frame> {
    let mut capture = read_capture(bundled(file));
    // The advertised addresses follow their length. Those of the clients are in batches, which have a CRC.
    for (old, new) in [
        (cluster, "AnotherClusterAAAAAAAA"),
        ("\x0a10.73.0.", "\x0a11.73.0."),
        ("\x0910.73.0.", "\x0911.73.0."),
    ] {
        for at in positions(&capture, old.as_bytes()) {
            capture[at..at + old.len()].copy_from_slice(new.as_bytes());
        }
    }
    let mut frames = frames_in(&capture);
    frames.retain(|frame| addresses(frame).is_some());
    for (_, bytes) in &mut frames {
        bytes[ETHERNET_HEADER_LEN + 12] = 11;
        bytes[ETHERNET_HEADER_LEN + 16] = 11;
    }
    frames
}

/// The offsets at which `part` occurs.
fn positions(bytes: &[u8], part: &[u8]) -> Vec<usize> {
    memchr::memmem::find_iter(bytes, part).collect()
}

/// The client ids of the applications that get beyond ApiVersions and SASL, each with a number of the same length. The
/// longest come first. A short number could not be told from others in a text.
fn numbers_for_applications(report: &Report) -> Vec<(String, String)> {
    let mut ids = Vec::new();
    for row in &report.tables["clients"] {
        let cell = |key| row.get(key).expect("the column should exist").to_string();
        let apis = cell("requests_by_api");
        let is_connected = !apis.contains("ApiVersions") && !apis.contains("Sasl");
        if cell("role") != "cluster" && is_connected && cell("client").len() >= 4 {
            ids.push(cell("client"));
        }
    }
    // In a message, a topic with the same name can look like the end of a request header.
    for topic in report.tables["topics"].iter().filter_map(|row| row.get("topic")) {
        ids.retain(|id| *id != topic.to_string());
    }
    ids.sort_by_key(|id| (id.len(), id.clone()));
    ids.dedup();
    let with_number = |(index, id): (usize, String)| {
        let number = format!("{:7>1$}", index + 100, id.len());
        (id, number)
    };
    ids.into_iter().rev().enumerate().map(with_number).collect()
}

/// Replaces a client id in the request headers.
fn rename_client(capture: &mut [u8], id: &str, new: &str) {
    let with_length = [&(id.len() as u16).to_be_bytes(), id.as_bytes()].concat();
    for at in positions(capture, &with_length) {
        // The API key, the version and the correlation id come first.
        if matches!(capture[at - 8..at], [0, _, 0, _, 0 | 0x7f, ..]) {
            capture[at + 2..at + with_length.len()].copy_from_slice(new.as_bytes());
        }
    }
}

/// One Metadata exchange with another cluster.
fn bystander() -> Vec<Frame> {
    let broker = MetadataResponseBroker::default()
        .with_node_id(77.into())
        .with_host("10.20.0.202".into())
        .with_port(9092);
    let response = MetadataResponse::default()
        .with_brokers(vec![broker])
        .with_cluster_id(Some("AnotherClusterAAAAAAAA".into()));
    exchange(4, &MetadataRequest::default(), &response)
}

/// One ListOffsets exchange for 20,000 partitions.
fn exporter() -> Vec<Frame> {
    let name = TopicName("unrelated".into());
    let mut asked = ListOffsetsTopic::default().with_name(name.clone());
    let mut listed = ListOffsetsTopicResponse::default().with_name(name);
    for index in 0..20_000 {
        let partition = ListOffsetsPartition::default().with_partition_index(index);
        asked.partitions.push(partition.with_timestamp(-1));
        let partition = ListOffsetsPartitionResponse::default().with_partition_index(index);
        listed.partitions.push(partition.with_offset(5));
    }
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![asked]);
    exchange(2, &request, &ListOffsetsResponse::default().with_topics(vec![listed]))
}

/// A whole connection with one exchange, between two hosts that no bundled capture has.
fn exchange<R: Request>(version: i16, request: &R, response: &R::Response) -> Vec<Frame> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_client_id(Some("bystander".into()));
    let request = framed(&header, request, version);
    let response = framed(&ResponseHeader::default(), response, version);

    let mut writer = CaptureWriter::new();
    let mut connection = writer.open_between([201, 202], 40_000, 9092);
    for (sender, message) in [(End::Client, request), (End::Server, response)] {
        for segment in message.chunks(30_000) {
            writer.send(&mut connection, sender, segment);
        }
    }
    writer.close(&connection, End::Client);
    writer.close(&connection, End::Server);
    frames_in(&writer.finish())
}
