//! Tests the transcript of *Follow Stream*.

use std::path::Path;

use expect_test::expect;
use kraft_testing::batches::{batch_with_payload, keyed_record};
use kraft_testing::bombs::gzip;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;
use kraft_testing::secret_configs::{PASSWORD, alter_configs};

use crate::harness::tshark::tshark;

fn follow(file: &str, protocol: &str, stream: &str) -> String {
    tshark().run(&["-q", "-r", file, "-z", &format!("follow,{protocol},ascii,{stream}")])
}

fn first_stream(file: &str, filter: &str) -> String {
    let streams = tshark().run(&["-r", file, "-Y", filter, "-Tfields", "-etcp.stream"]);
    streams.lines().next().expect("a frame should match").to_owned()
}

#[test]
fn a_transcript_has_the_compressed_records_of_one_stream_and_no_secret_or_control_character() {
    const GZIP: i16 = 1;
    let payload = gzip(&keyed_record(b"k\n1", b"a\nb\x1b[2J"), flate2::Compression::fast());
    let mut writer = CaptureWriter::new();
    let mut other = writer.open(40_000, 9092);
    writer.send(&mut other, End::Client, &produce::request(9, 1, "other", 100));
    let mut connection = writer.open(40_001, 9092);
    let request = produce::request_with_batches(9, 1, "shop", batch_with_payload(0, GZIP, 1, &payload));
    for segment in request.chunks(50) {
        writer.send(&mut connection, End::Client, segment);
    }
    writer.send(&mut connection, End::Server, &produce::result(9, 1, 0, 7));
    writer.send(&mut connection, End::Client, &alter_configs(1));
    let file = tshark().write("follow.pcap", &writer.finish());

    assert!(follow(&file, "tcp", "1").contains(PASSWORD));
    let text = follow(&file, "kraft", "1");
    let lines = text
        .lines()
        .skip_while(|line| !line.starts_with("Produce"))
        .filter(|line| line.contains(char::is_alphabetic));
    expect![[r#"
        Produce v9 Request, orders-0, 1 record, 98 bytes, acks all
          orders-0
            Record: offset delta 0, key "k...1", 7 bytes: a\nb\x1b[2J
        Produce v9 Response, orders-0, 1 record, offset 7
        IncrementalAlterConfigs v1 Request, BROKER 3: SET log.segment.bytes and 1 more config"#]]
    .assert_eq(&Vec::from_iter(lines).join("\n"));
}

#[test]
fn a_transcript_has_no_sasl_password() {
    let file = tshark().readable_copy(Path::new("captures/faults/problem-wrong-password.pcap"));
    let stream = first_stream(&file, "tcp contains \"not-a-secret\"");
    let text = follow(&file, "kraft", &stream);
    assert!(
        text.contains("SaslAuthenticate") && !text.contains("not-a-secret"),
        "{text}"
    );
}

#[test]
fn a_transcript_has_all_decrypted_records() {
    let file = tshark().readable_copy(Path::new("captures/tls/variety.pcapng"));
    let stream = first_stream(&file, "tls and kraft.value");
    let tree = tshark().run(&["-r", &file, "-Y", &format!("tcp.stream == {stream}"), "-O", "kraft"]);
    let count = |text: &str| text.matches(" Record: offset").count();
    assert_ne!(count(&tree), 0);
    assert_eq!(count(&follow(&file, "kraft", &stream)), count(&tree));
}
