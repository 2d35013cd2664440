//! Tests that Wireshark reads the captures of `encode` without any complaint.

use kraft::{EncodeFormat, Encoder, Reader};
use serde_json::json;

use crate::harness::tshark::tshark;

#[test]
fn an_encoded_capture_has_all_its_messages_and_no_tcp_warning() {
    let mut lines = Vec::new();
    let written = Reader::new()
        .file("captures/healthy/v4-kafka-4.4.pcap")
        .write_messages(&[""; 0], &mut lines);
    let count = written.expect("it is a capture").count;
    let batch = json!({"Records": [{"Value": "x".repeat(300_000)}]});
    let body = json!({"Acks": 0, "TopicData": [{"PartitionData": [{"Records": [batch]}]}]});
    let large = json!({"api": "Produce", "source": "[fd00::1]:4000", "destination": "[fd00::2]:9092", "body": body});
    lines.extend(large.to_string().repeat(3).bytes());

    let mut encoder = Encoder::new(EncodeFormat::Capture, Vec::new()).expect("memory can be written");
    encoder.add("lines", &lines[..]).expect("all can be encoded");
    let file = tshark().write("encoded.pcap", &encoder.finish().expect("memory can be written"));
    let count_frames = |filter| {
        let checks = ["-o", "tcp.check_checksum:TRUE", "-o", "ip.check_checksum:TRUE"];
        tshark()
            .run(&[&["-2", "-r", &file, "-Y", filter], &checks[..]].concat())
            .lines()
            .count() as u64
    };
    assert_eq!(count_frames("kraft.correlation_id"), count + 3);
    assert_eq!(
        count_frames("tcp.analysis.flags or tcp.checksum.status != 1 or ip.checksum.status != 1 or _ws.malformed"),
        0
    );
    // A handshake, data, and a close by FIN.
    assert_eq!(count_frames("tcp.completeness != 31"), 0);
}
