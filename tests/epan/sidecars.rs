//! Tests captures from pods whose connections are redirected to a sidecar.

use std::time::Duration;

use kraft::Verdict;
use kraft_testing::accidents::addresses;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::frames::{ETHERNET_HEADER_LEN, frames_in, pcap};
use kraft_testing::produce;
use kraft_testing::recordings::{only_alarm, recording};

use super::report::of_both_hosts;
use crate::harness::tshark::tshark;

#[test]
fn each_record_counts_once() {
    for (name, produced, consumed) in [
        ("sidecar-plain", 100, 100),
        ("sidecar-plain-at-broker", 100, 100),
        ("sidecar-high-port", 100, 100),
    ] {
        let report = of_both_hosts(name, &recording(name));
        assert_eq!(
            (
                report.verdict,
                report.capture.records_produced,
                report.capture.records_consumed
            ),
            (Verdict::Ok, Some(produced), consumed),
            "{name}"
        );
        assert_eq!(report.notes, [], "{name}");
    }
}

/// Nothing tells the server of the first request until its response, so only a second pass knows it.
#[test]
fn without_the_handshake_one_pass_differs_only_in_the_server_of_the_first_request() {
    let file = tshark().write("sidecar-midstream.pcap", &recording("sidecar-midstream"));
    let offline = kraft::report(&file).expect("the capture should be readable");
    let [mut one_pass, mut two_passes] =
        ["-n", "-2"].map(|passes| super::report::read(&[passes, "-r", &file, "-z", "kraft,json"]));
    assert_eq!(one_pass.to_string(), offline.to_string());
    assert_eq!(
        (
            offline.verdict,
            offline.capture.records_produced,
            offline.capture.records_consumed
        ),
        (Verdict::Ok, Some(67), 66)
    );
    assert_eq!(offline.notes, []);

    let requests = [&mut one_pass, &mut two_passes].map(|report| {
        let servers = report.tables.remove("servers").unwrap_or_default();
        Vec::from_iter(servers.iter().map(|row| row["requests"].to_string())).join(" + ")
    });
    assert_eq!(requests, ["1 + 133", "134"]);
    assert_eq!(one_pass, two_passes);
}

#[test]
fn mutual_tls_between_sidecars_hides_nothing() {
    let capture = recording("sidecar-mtls");
    assert_eq!(of_both_hosts("sidecar-mtls", &capture).verdict, Verdict::Ok);
    let file = tshark().write("sidecar-responses.pcap", &capture);
    for passes in ["-n", "-2"] {
        assert_eq!(
            tshark()
                .run(&[passes, "-r", &file, "-Ykraft.response_to"])
                .lines()
                .count(),
            154
        );
    }
}

#[test]
fn the_server_is_not_blamed_for_what_the_sidecar_does() {
    let down = of_both_hosts("sidecar-down", &recording("sidecar-down"));
    assert_eq!(
        down.notes[0].text,
        "127.0.0.1:15001 refused a connection from 10.84.0.2 (12 times in 11 s)"
    );

    let text = of_both_hosts("sidecar-closes", &recording("sidecar-mtls-no-listener")).to_string();
    assert!(
        text.contains("The sidecar at 127.0.0.1:15001 closed the connection to") && !text.contains("SASL"),
        "{text}"
    );
}

#[test]
fn a_sidecar_that_accepts_connections_does_not_hide_that_the_server_refuses_them() {
    let mut writer = CaptureWriter::new();
    for attempt in 0..40 {
        let mut inner = writer.open(40_000 + attempt, 9092);
        writer.send(&mut inner, End::Client, &produce::request(9, 1, "web", 10));
        writer.refuse(50_000 + attempt, 9092);
        writer.close(&inner, End::Server);
        writer.pause(Duration::from_secs(1));
    }
    let mut frames = frames_in(&writer.finish());
    for frame in &mut frames {
        if addresses(frame).is_some_and(|[source, _]| (40_000..50_000).contains(&source.port())) {
            let packet = &mut frame.1[ETHERNET_HEADER_LEN..];
            packet[16..20].copy_from_slice(&[127, 0, 0, 1]);
            packet[22..24].copy_from_slice(&15_001_u16.to_be_bytes());
        }
    }
    let report = of_both_hosts("sidecar-refused", &pcap(&frames));
    assert_eq!(
        only_alarm(&report).text,
        "10.20.0.2:9092 refused a connection from 10.20.0.1 (40 times in 39 s)"
    );
}
