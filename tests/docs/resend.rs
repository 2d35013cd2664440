//! Runs the recipe that sends lost records again. A module that prints its arguments stands in for confluent-kafka.

use std::fs;

use kraft::{Reader, Record, RecordOutcome, Value};
use kraft_testing::files::{empty_folder, in_repository};
use serde_json::json;

use super::testing_page::run_in;

const PAGE: &str = include_str!("../../docs/recipes.md");

const PRODUCER: &str = r#"
import json

def as_list(content):
    return None if content is None else list(content.encode() if isinstance(content, str) else content)

class Producer(list):
    def __init__(self, config):
        pass

    def produce(self, topic, partition, key, value, headers, timestamp, on_delivery):
        headers = [[name, as_list(value)] for name, value in headers]
        print(json.dumps([topic, partition, as_list(key), as_list(value), headers, timestamp]))
        self.append(on_delivery)

    def flush(self):
        while self:
            self.pop()(None, None)
"#;

/// The first example in this language in the recipe.
fn example(language: &str) -> &'static str {
    let (_, recipe) = PAGE.split_once("### How do I send lost records again?").unwrap();
    let (_, rest) = recipe.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0
}

fn as_arguments(record: &Record) -> serde_json::Value {
    let bytes = |value: &Value| value.as_bytes().map(<[u8]>::to_vec);
    let headers = Vec::from_iter(record.headers.iter().map(|header| (&header.key, bytes(&header.value))));
    let timestamp = record.timestamp.map_or(0, |(_, millis)| millis);
    json!([
        record.topic,
        record.partition,
        bytes(&record.key),
        bytes(&record.payload),
        headers,
        timestamp
    ])
}

#[test]
fn the_recipe_sends_each_selected_record_once_with_all_its_bytes() {
    let folder = empty_folder("resend");
    fs::write(folder.join("confluent_kafka.py"), PRODUCER).unwrap();
    fs::write(folder.join("resend.py"), example("python")).unwrap();

    // The written records of the second capture have binary keys, values and headers, and tombstones.
    for (capture, outcome) in [
        ("captures/faults/retries-used-up.pcap.zst", RecordOutcome::Lost),
        ("captures/records/shop.pcap", RecordOutcome::Written),
    ] {
        let capture = in_repository(capture);
        let commands = example("sh")
            .replace("pip install confluent-kafka\n", "")
            .replace("lost kafka.pcap", &format!("{outcome} '{}'", capture.display()));
        let result = run_in(&folder, "sh", &["-ec", &commands]);
        assert_eq!(result.status, 0, "{result:?}");

        let records = Reader::new().file(&capture).outcome(outcome).records().unwrap();
        let expected = Vec::from_iter(records.map(|record| as_arguments(&record)));
        assert!(expected.len() >= 7);
        let (calls, summary) = result.stdout.trim_end().rsplit_once('\n').unwrap();
        let sent = Vec::from_iter(
            calls
                .lines()
                .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()),
        );
        assert_eq!(sent, expected);
        assert_eq!(summary, format!("{0} of {0} records were acknowledged", expected.len()));
    }
}
