//! Tests that a packet or a message counts once, however often it was captured, and that two similar ones count twice.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use kafka_protocol::messages::{
    FetchRequest, FetchResponse, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader,
};
use kraft_capture::{Messages, ReadStep, Reader, report_from};
use kraft_report::{NotReadReason, Report, UnfilteredTap, Verdict};
use kraft_testing::accidents::{
    addresses, latency_shares, later, on_localhost, substance, through_local_proxy, through_nat, translated, twice,
};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::corpus::bundled;
use kraft_testing::files::in_repository;
use kraft_testing::frames::{Frame, frames, frames_in, pcap};
use kraft_testing::produce::framed;
use kraft_testing::produce_v3::{request, response};

/// Real recordings: a slow link, a group that is stuck, a full window, and one that begins in the middle.
const RECORDINGS: [&str; 4] = [
    "slow-sync-send",
    "report-poison-pill",
    "slow-receive-buffer",
    "busy-client",
];

fn case(name: &str) -> Vec<Frame> {
    frames(bundled(&format!("{name}.pcap")))
}

fn report_of(frames: &[Frame]) -> Report {
    report_from(&pcap(frames)[..]).expect("the capture should be valid")
}

fn count_once(messages: Messages) -> u64 {
    messages.filter(|message| !message.is_forwarded()).count() as u64
}

fn report_of_case(name: &str) -> Report {
    kraft_capture::report(bundled(name)).expect("the bundled capture should be readable")
}

#[test]
fn packets_on_two_interfaces_or_on_both_sides_of_a_nat_count_once() {
    for name in RECORDINGS {
        let once = case(name);
        let expected = substance(&report_of(&once));
        let variants = [
            ("twice", twice(&once)),
            ("DNAT", through_nat(&once, End::Server)),
            ("SNAT", through_nat(&once, End::Client)),
            ("twice on each side of a NAT", twice(&through_nat(&once, End::Client))),
        ];
        for (variant, frames) in variants {
            assert_eq!(substance(&report_of(&frames)), expected, "{name}, {variant}");
        }
    }
}

#[test]
fn a_real_docker_host_gives_the_numbers_of_its_client() {
    for name in ["docker-dnat-far", "docker-hairpin"] {
        let on_host = report_of_case(&format!("{name}.pcap"));
        let at_client = report_of_case(&format!("{name}-once.pcap"));
        assert_eq!(on_host.verdict, Verdict::Ok, "{on_host}");
        let capture = on_host.capture;
        assert_eq!(
            (capture.records_produced, capture.records_consumed, capture.clients),
            (Some(20), 20, 2)
        );
        assert_eq!(capture.messages, at_client.capture.messages);

        // The two captures have different timestamps, so a share may be rounded differently.
        let [on_host, at_client] = [on_host, at_client].map(|report| latency_shares(&report));
        assert_eq!(on_host.len(), at_client.len());
        for ((row, shares), (expected_row, expected_shares)) in on_host.iter().zip(&at_client) {
            let is_close = shares
                .iter()
                .zip(expected_shares)
                .all(|(one, other)| one.abs_diff(*other) <= 1);
            assert!(row == expected_row && is_close, "{name}: {on_host:?} != {at_client:?}");
        }
    }
}

#[test]
fn three_legs_count_once_wherever_the_capture_begins() {
    let all = case("docker-hairpin");
    for start in 100..200 {
        let capture = report_of(&all[start..]).capture;
        let records = capture.records_produced.unwrap_or(0).max(capture.records_consumed);
        assert!(records <= 20, "from frame {start}: {capture:?}");
    }
}

#[test]
fn copies_of_a_packet_do_not_raise_the_count_of_an_entry() {
    let counts = |frames: &[Frame]| {
        let report = report_of(frames);
        let entries = report.problems.iter().chain(&report.warnings);
        entries.map(|entry| entry.count).collect::<Vec<_>>()
    };
    for name in ["symptom-reads-aborted", "report-oauth-audience"] {
        let once = case(name);
        let expected = counts(&once);
        assert!(expected.iter().any(|count| *count > Some(1)), "{name}: {expected:?}");
        assert_eq!(counts(&twice(&once)), expected, "{name}");
        assert_eq!(counts(&through_nat(&once, End::Client)), expected, "{name}");
    }
}

#[test]
fn the_two_sides_of_a_nat_may_be_written_in_batches() {
    let capture = report_of_case("docker-two-interfaces.pcapng").capture;
    assert_eq!(
        (capture.messages, capture.records_produced, capture.records_consumed),
        (138, Some(20), 20)
    );
}

#[test]
fn the_far_side_of_a_nat_counts_when_the_near_side_ends() {
    let once = case("slow-sync-send");
    let mut both_sides = through_nat(&once[..once.len() / 4], End::Server);
    both_sides.extend(
        once[once.len() / 4..]
            .iter()
            .map(|frame| translated(frame, End::Server)),
    );

    let all = report_of(&once)
        .capture
        .records_produced
        .expect("records are acknowledged");
    let report = report_of(&both_sides);
    assert_eq!(report.not_read[0].reason, NotReadReason::PacketsMissing, "{report}");
    let counted = report.capture.records_produced.expect("records are acknowledged");
    assert!((all * 3 / 4..=all).contains(&counted), "{counted} of {all}");
}

#[test]
fn retransmissions_are_not_taken_for_duplicates() {
    let once = case("slow-packet-loss");
    let texts = |report: Report| Vec::from_iter(report.problems.iter().map(|entry| entry.headline().text.clone()));
    let expected = texts(report_of(&once));
    assert!(expected[0].contains("are retransmissions"), "{expected:?}");
    assert_eq!(texts(report_of(&twice(&once))), expected);
}

#[test]
fn the_files_of_two_machines_count_once() {
    let once = case("slow-sync-send");
    let [one, other] = [pcap(&once), pcap(&later(&once, Duration::from_millis(2)))];
    let merged = Reader::new().stream("one", &one[..]).stream("other", &other[..]);
    let merged = merged.report().expect("the captures should be valid");
    assert_eq!(substance(&merged), substance(&report_of(&once)));
}

#[test]
fn two_identical_real_clients_stay_two() {
    let capture = report_of_case("docker-twins.pcap").capture;
    assert_eq!(
        (capture.messages, capture.records_produced, capture.clients),
        (96, Some(40), 2)
    );
}

#[test]
fn both_legs_of_a_real_proxy_give_the_report_of_the_clients_leg() {
    const PROXY: Ipv4Addr = Ipv4Addr::new(10, 72, 0, 60);
    let both_legs = case("haproxy-both-legs");
    let is_outbound = |frame: &Frame| {
        let is_proxy_as_client = |address: &SocketAddrV4| *address.ip() == PROXY && address.port() > 32_000;
        addresses(frame).is_some_and(|ends| ends.iter().any(is_proxy_as_client))
    };
    let (outbound, inbound): (Vec<Frame>, Vec<Frame>) = both_legs.iter().cloned().partition(is_outbound);
    let expected = report_of(&inbound);
    assert!(expected.capture.records_produced > Some(10) && report_of(&outbound).capture.records_produced > Some(10));

    assert_eq!(substance(&report_of(&both_legs)), substance(&expected));
    let file = pcap(&both_legs);
    let messages = Reader::new().stream("", &file[..]).messages();
    assert_eq!(
        count_once(messages.expect("the capture should be valid")),
        expected.capture.messages
    );

    // The capture may also begin with a Produce or a Fetch request.
    let (start, _) = both_legs[both_legs.len() * 3 / 4];
    let rest = |frames: &[Frame]| Vec::from_iter(frames.iter().filter(|(time, _)| *time >= start).cloned());
    let [late, expected] = [both_legs, inbound].map(|frames| report_of(&rest(&frames)));
    assert_eq!(late.capture.records_produced, expected.capture.records_produced);
    assert_eq!(
        (late.capture.clients, late.verdict),
        (expected.capture.clients, expected.verdict)
    );
}

#[test]
fn a_published_port_of_docker_counts_once() {
    let report = report_of_case("docker-published-port.pcap");
    let capture = &report.capture;
    assert_eq!(report.verdict, Verdict::Ok, "{report}");
    assert_eq!(
        (capture.records_produced, capture.records_consumed, capture.clients),
        (Some(15), 15, 2)
    );
    assert_eq!(report.tables["clients"].len(), 2);
    assert_eq!(report.tables["servers"].len(), 1);
}

#[test]
fn a_client_that_fails_behind_a_published_port_has_one_entry() {
    for name in [
        "report-poison-pill",
        "clients-no-sasl-kafkajs",
        "tls-expired-certificate",
    ] {
        let once = case(name);
        let expected = report_of(&Vec::from_iter(once.iter().map(on_localhost)));
        let report = report_of(&through_local_proxy(&once));
        assert_eq!(report.problems.len() + report.warnings.len(), 1, "{name}: {report}");
        assert_eq!(substance(&report), substance(&expected), "{name}");
    }
}

#[test]
fn a_client_on_localhost_is_only_forwarded_if_the_capture_proves_it() {
    let messages = |legs: TwoLegs| {
        let mut frames = frames_in(&legs.writer.finish());
        for frame in &mut frames {
            if addresses(frame).is_some_and(|ends| ends.iter().any(|end| end.port() == 40_000)) {
                *frame = on_localhost(frame);
            }
        }
        report_of(&frames).capture.messages
    };
    let legs = || TwoLegs::with_requests(4, 3);
    assert_eq!(messages(legs().inner_response(0).outer_response()), 2);
    assert_eq!(messages(legs().outer_response().inner_response(0)), 4, "not nested");
    assert_eq!(messages(legs().inner_response(6).outer_response()), 4, "other response");
    let within_one_host = TwoLegs::with_requests(3, 3);
    assert_eq!(messages(within_one_host.inner_response(0).outer_response()), 4);
}

/// A program that generates captures gives all clients the same port and the same sequence numbers.
#[test]
fn generated_clients_with_the_same_headers_stay_two() {
    let mut writer = CaptureWriter::new();
    for host in [1, 3] {
        let mut connection = writer.open_between([host, 2], 40_000, 9092);
        writer.send(&mut connection, End::Client, &request(1));
        writer.send(&mut connection, End::Server, &response(1, 0));
    }
    let mut frames = frames_in(&writer.finish());
    for (index, (time, _)) in (0..).zip(&mut frames) {
        *time = Duration::from_micros(10 * index);
    }
    assert_eq!(report_of(&frames).capture.messages, 4);
    assert_eq!(
        report_of(&through_nat(&later(&frames, Duration::from_secs(1)), End::Server))
            .capture
            .messages,
        4
    );
}

/// Two connections that carry the same Produce request.
struct TwoLegs {
    writer: CaptureWriter,
    outer: Connection,
    inner: Connection,
}

impl TwoLegs {
    /// Host 1 sends the request to port 9092 of host 2. Then the host `client` sends it to that port of `server`.
    fn with_requests(client: u8, server: u8) -> TwoLegs {
        let mut writer = CaptureWriter::new();
        let mut outer = writer.open_between([1, 2], 40_000, 9092);
        let mut inner = writer.open_between([client, server], 40_001, 9092);
        writer.send(&mut outer, End::Client, &request(1));
        writer.send(&mut inner, End::Client, &request(1));
        TwoLegs { writer, outer, inner }
    }

    fn inner_response(mut self, error: u8) -> TwoLegs {
        self.writer.send(&mut self.inner, End::Server, &response(1, error));
        self
    }

    fn outer_response(mut self) -> TwoLegs {
        self.writer.send(&mut self.outer, End::Server, &response(1, 0));
        self
    }

    /// The number of messages and of clients in the report. The library must return as many that are not forwarded.
    fn counts(self) -> (u64, usize) {
        let file = self.writer.finish();
        let report = report_from(&file[..]).expect("the capture should be valid");
        let messages = Reader::new().stream("", &file[..]).messages();
        assert_eq!(
            count_once(messages.expect("the capture should be valid")),
            report.capture.messages
        );
        (report.capture.messages, report.tables["clients"].len())
    }
}

#[test]
fn an_exchange_is_only_a_copy_if_the_capture_proves_it() {
    let nested = |legs: TwoLegs| legs.inner_response(0).outer_response().counts();
    assert_eq!(nested(TwoLegs::with_requests(2, 3)), (2, 1), "host 2 is a proxy");
    assert_eq!(
        nested(TwoLegs::with_requests(4, 3)),
        (4, 2),
        "the legs have no host in common"
    );
    assert_eq!(
        nested(TwoLegs::with_requests(4, 2)),
        (4, 2),
        "two hosts use the same server"
    );
    assert_eq!(nested(TwoLegs::with_requests(2, 2)), (2, 1), "the server has a sidecar");

    let legs = || TwoLegs::with_requests(2, 3);
    assert_eq!(
        legs().outer_response().inner_response(0).counts(),
        (4, 2),
        "they are not nested"
    );
    assert_eq!(
        legs().inner_response(6).outer_response().counts(),
        (4, 2),
        "the responses differ"
    );
    assert_eq!(legs().inner_response(0).counts(), (3, 2), "the proof is missing");
}

#[test]
fn a_real_proxy_that_rewrites_addresses_or_renumbers_requests_counts_once() {
    for name in ["proxy-same-ids", "proxy-new-ids"] {
        let report = kraft_capture::report(in_repository(format!("tests/captures/{name}.pcap.gz")))
            .expect("the capture should be readable");
        let capture = &report.capture;
        assert_eq!(report.verdict, Verdict::Ok, "{report}");
        assert_eq!(
            (capture.records_produced, capture.records_consumed),
            (Some(20), 20),
            "{name}"
        );
        assert_eq!((capture.messages, capture.clients), (88, 3), "{name}");
    }
}

/// The number of messages that count, if an exchange between the `inner` hosts is nested in one between the `outer` ones. Only their
/// correlation ids differ.
fn renumbered_messages(outer: [u8; 2], inner: [u8; 2], exchange: impl Fn(i32) -> [Vec<u8>; 2]) -> u64 {
    let mut writer = CaptureWriter::new();
    let mut outer = writer.open_between(outer, 40_000, 9092);
    let mut inner = writer.open_between(inner, 40_001, 9094);
    let [outer_request, outer_response] = exchange(1);
    let [inner_request, inner_response] = exchange(1001);
    writer.send(&mut outer, End::Client, &outer_request);
    writer.send(&mut inner, End::Client, &inner_request);
    writer.send(&mut inner, End::Server, &inner_response);
    writer.send(&mut outer, End::Server, &outer_response);
    let report = report_from(&writer.finish()[..]).expect("the capture should be valid");
    report.capture.messages
}

#[test]
fn a_request_with_another_number_is_a_copy_if_its_content_or_its_path_proves_it() {
    let produce = |id: i32| [request(id as u32), response(id as u32, 0)];
    let fetch = |id| {
        let header = RequestHeader::default()
            .with_request_api_key(1)
            .with_request_api_version(12)
            .with_correlation_id(id);
        [
            framed(&header, &FetchRequest::default(), 12),
            framed(
                &ResponseHeader::default().with_correlation_id(id),
                &FetchResponse::default(),
                12,
            ),
        ]
    };
    assert_eq!(renumbered_messages([1, 2], [2, 3], produce), 2);
    assert_eq!(renumbered_messages([1, 2], [2, 3], fetch), 2);
    assert_eq!(renumbered_messages([1, 2], [2, 2], produce), 2);
    assert_eq!(
        renumbered_messages([1, 2], [2, 2], fetch),
        4,
        "a second consumer runs on the broker's host"
    );
    assert_eq!(renumbered_messages([1, 2], [4, 3], produce), 4);
}

/// Two clients that write the same records to two new clusters may look like a proxy, until the clusters disagree.
#[test]
fn a_supposed_proxy_loses_its_proof_if_the_responses_differ() {
    const ACCESS_DENIED: u8 = 29;
    let TwoLegs {
        mut writer,
        mut outer,
        mut inner,
    } = TwoLegs::with_requests(2, 3).inner_response(0).outer_response();
    for id in 2..10 {
        writer.pause(Duration::from_secs(1));
        writer.send(&mut outer, End::Client, &request(id));
        writer.send(&mut inner, End::Client, &request(id));
        writer.send(&mut inner, End::Server, &response(id, ACCESS_DENIED));
        writer.send(&mut outer, End::Server, &response(id, 0));
    }
    let report = report_from(&writer.finish()[..]).expect("the capture should be valid");
    assert!(
        report.problems.iter().any(|entry| entry.rule == "access_denied"),
        "{report}"
    );
}

/// The number of Produce messages that count, if a host has nested exchanges with two of its own ports. Before that,
/// the servers name these `clusters`.
fn produce_messages_on_one_host(clusters: &[&'static str]) -> u64 {
    let mut writer = CaptureWriter::new();
    let mut legs = [9092, 9094].map(|port| writer.open_between([1, 1], 40_000, port));
    for (leg, cluster) in legs.iter_mut().zip(clusters) {
        let header = RequestHeader::default()
            .with_request_api_key(3)
            .with_request_api_version(12)
            .with_client_id(Some("app".into()));
        let metadata = MetadataResponse::default().with_cluster_id(Some((*cluster).into()));
        writer.send(leg, End::Client, &framed(&header, &MetadataRequest::default(), 12));
        writer.send(leg, End::Server, &framed(&ResponseHeader::default(), &metadata, 12));
    }
    for leg in &mut legs {
        writer.send(leg, End::Client, &request(1));
    }
    for leg in legs.iter_mut().rev() {
        writer.send(leg, End::Server, &response(1, 0));
    }
    let report = report_from(&writer.finish()[..]).expect("the capture should be valid");
    report.capture.messages - 2 * clusters.len() as u64
}

#[test]
fn a_program_that_writes_to_two_clusters_on_its_host_is_no_proxy() {
    assert_eq!(produce_messages_on_one_host(&[]), 4);
    assert_eq!(produce_messages_on_one_host(&["old", "new"]), 4);
    assert_eq!(produce_messages_on_one_host(&["same", "same"]), 2, "this is a proxy");
}

/// While they start, controllers send each other the same ApiVersions request for SASL, and some are nested by chance.
#[test]
fn a_node_that_is_both_server_and_client_is_no_proxy() {
    let report = kraft_capture::report(in_repository("captures/faults/cluster-scram-restart.pcap"))
        .expect("the capture should be readable");
    assert_eq!(report.capture.messages, 314);
}

/// A tap holds a message back while it may be the copy of a proxy, so its problems must survive until it is counted.
#[test]
fn an_eviction_does_not_remove_the_event_of_a_suspected_copy() {
    let capture = &include_bytes!("../../../../fuzz/regressions/suspected-malformed-response.pcap")[..];
    let reader = Reader::new().stream("", capture);
    let mut run = reader.observe(UnfilteredTap::default()).expect("the file is a capture");
    while run.step() != ReadStep::End {
        run.processor.evict_old_state();
    }

    let sink = &mut run.processor.sink;
    let events = sink.observer.report(&sink.analysis).events;
    assert_eq!(events.len(), 1);
    assert_eq!(events, report_from(capture).expect("the file is a capture").events);
}

/// The report of this many clients whose requests all wait at a proxy before the first response. Both legs are captured.
fn report_of_waiting_requests(clients: u16, correlation_id: fn(u16) -> u32) -> Report {
    let mut writer = CaptureWriter::new();
    let mut legs = Vec::new();
    for client in 0..clients {
        let mut pair = [[1, 2], [2, 3]].map(|hosts| writer.open_between(hosts, 10_000 + client, 9092));
        for leg in &mut pair {
            writer.send(leg, End::Client, &request(correlation_id(client)));
        }
        legs.push(pair);
    }
    for (client, pair) in (0..).zip(&mut legs) {
        for leg in pair.iter_mut().rev() {
            writer.send(leg, End::Server, &response(correlation_id(client), 0));
        }
    }
    report_from(&writer.finish()[..]).expect("the capture should be valid")
}

#[test]
fn thousands_of_requests_may_wait_at_a_proxy() {
    let report = report_of_waiting_requests(11_000, u32::from);
    assert_eq!((report.capture.messages, &report.not_read[..]), (22_000, &[][..]));
}

#[test]
fn requests_that_a_limit_lets_count_twice_are_listed_as_not_read() {
    let beyond_limit = kraft_protocol::util::limits::PROXIED_REQUESTS as u16 + 100;
    let numbered: fn(u16) -> u32 = u32::from;
    let counts = [(beyond_limit, numbered), (100, |_| 1)].map(|(clients, correlation_id)| {
        let report = report_of_waiting_requests(clients, correlation_id);
        let entry = report.not_read.iter().find(|entry| entry.text.contains("proxy"));
        let twice = report.capture.messages / 2 - u64::from(clients);
        (twice, entry.map_or(0, |entry| entry.count))
    });
    let [(twice, listed), identical] = counts;
    assert!((1..=listed).contains(&twice), "{counts:?}");
    assert_eq!(identical, (0, 0));
}
