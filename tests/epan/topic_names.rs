//! Tests the preference with the names of topic ids.

use std::path::Path;

use crate::harness::tshark::tshark;

/// The topic, the partition and the Info column of the first Produce request, and the warnings.
fn first_request(capture: &str, names: &str) -> (String, String) {
    let file = tshark().readable_copy(&Path::new("captures/questions").join(capture));
    let preference = format!("kraft.topic_names:{}", tshark().readable_copy(Path::new(names)));
    let fields = ["-Tfields", "-ekraft.topic", "-ekraft.topic_partition", "-e_ws.col.Info"];
    let (lines, warnings) =
        tshark().output(&[&["-2", "-r", &file, "-o", &preference, "-Ykraft.acks"][..], &fields].concat());
    (lines.lines().next().expect("there is a request").to_owned(), warnings)
}

#[test]
fn the_file_names_a_topic_id_unless_the_capture_does() {
    for (capture, name) in [("live.pcap", "listed"), ("late-name.pcap", "live")] {
        let (line, warnings) = first_request(capture, "captures/questions/live.topics.txt");
        assert!(
            line.starts_with(&format!("{name}\t{name}-0\t")) && line.contains(&format!(", {name}-0")),
            "{line}"
        );
        assert_eq!(warnings, "");
    }
}

#[test]
fn a_file_without_ids_is_reported() {
    let (line, warnings) = first_request("live.pcap", "LICENSE");
    assert!(line.starts_with("\tM3roiEhLSQC90c6lhtv0nA-0\t"), "{line}");
    assert_eq!(warnings.matches("LICENSE: it has no topic id").count(), 1, "{warnings}");
}
