//! Tests `kraftshark explain`, and the meanings in `decode --verbose`.

use expect_test::{expect, expect_file};
use kraft_protocol::decode::crc::castagnoli;
use kraft_protocol::encode::sample_message;
use kraft_protocol::schema::{METADATA_RECORDS, find_api};
use kraft_protocol::util::Direction;
use kraft_testing::samples::{REQUEST, RESPONSE, request_tree, response_tree};
use kraft_testing::wire::from_hex;
use serde_json::{Value as Json, json};

use crate::harness::command::run;

fn json_of(arguments: &[&str]) -> Json {
    let outcome = run(&[&["explain", "--json"], arguments].concat());
    serde_json::from_str(&outcome.stdout).unwrap_or_else(|_| panic!("{outcome:?}"))
}

#[test]
fn each_api_version_has_the_bytes_that_kafkas_classes_write() {
    // The file has other bytes in the place of a batch.
    let placeholder = [0xee; 61];
    let checksum = castagnoli(&[0; 40]).to_be_bytes();
    let empty_batch = [&[0; 11][..], &[49, 0, 0, 0, 0, 2], &checksum, &[0; 40]].concat();
    let rows = Vec::from_iter(include_str!("../../captures/kafka/samples-4.4.tsv").lines());
    assert_eq!(rows.len(), 309);
    for row in rows {
        let [name, version, request, response] = Vec::from_iter(row.split('\t'))[..] else {
            panic!("{row} has other columns")
        };
        let api = find_api(name).expect("it is known");
        for (direction, expected) in [(Direction::Request, request), (Direction::Response, response)] {
            let bytes = sample_message(api, direction, version.parse().expect("it is a number")).expect("it is known");
            let mut expected = from_hex(expected);
            if let Some(at) = expected.array_windows().position(|bytes| *bytes == placeholder) {
                expected[at..at + empty_batch.len()].copy_from_slice(&empty_batch);
            }
            assert_eq!(bytes, expected, "{name} v{version}");
        }
    }
}

#[test]
fn the_page_of_a_registration_has_the_bytes_and_the_offsets_of_the_specification() {
    let page = json_of(&["brokerregistration", "--api-version", "4"]);
    let text = run(&["explain", "62", "--api-version", "4"]).stdout;
    let mut lines = text.lines();
    for (index, (hex, size, tree)) in [(REQUEST, 79, request_tree()), (RESPONSE, 24, response_tree())]
        .into_iter()
        .enumerate()
    {
        let message = &page["messages"][index];
        assert_eq!(
            (&message["hex"], &message["size"]),
            (&json!(hex.replace(' ', "")), &json!(size))
        );
        let mut expected = tree.lines();
        let title = expected.next();
        assert!(lines.any(|line| Some(line) == title));
        for expected in expected {
            assert!(
                lines.next().is_some_and(|line| line.starts_with(expected)),
                "{expected}"
            );
        }
    }
    expect_file!["pages/BrokerRegistration.txt"].assert_eq(&text);
}

#[test]
fn the_list_has_each_api_and_each_has_a_page() {
    let list = json_of(&[]);
    assert_eq!(list["apis"][62]["name"], "BrokerRegistration");
    let text = run(&["explain"]).stdout;
    for record in METADATA_RECORDS.iter().flatten() {
        assert!(text.contains(record.name()));
        let page = json_of(&[&record.name().to_lowercase()]);
        let [value] = &page["messages"].as_array().expect("it is a list")[..] else {
            panic!("{page}")
        };
        assert_eq!(value["fields"][0]["size"], value["size"], "{page}");
        assert_eq!(value["fields"][0]["children"][3]["name"], record.name());
    }
    assert_eq!(
        json_of(&["TopicRecord"])["messages"][0]["hex"],
        format!("01020001{:034x}", 0)
    );
}

#[test]
fn one_line_says_why_kafka_would_reject_an_instance() {
    let rejection = |api| {
        run(&["explain", api])
            .stdout
            .lines()
            .find(|line| line.contains("would reject"))
            .map(str::to_owned)
    };
    assert_eq!(rejection("BrokerRegistration"), None);
    expect!["Kafka would reject this request. Records: the batch has no records"]
        .assert_eq(&rejection("Produce").expect("its batch is empty"));
}

#[test]
fn an_unknown_name_gets_the_closest_ones_and_an_unknown_version_the_range() {
    let arguments: [&[&str]; 5] = [
        &["Fetsh"],
        &["TopicRecrod"],
        &["999"],
        &["Fetch", "--api-version", "99"],
        &["TopicRecord", "--api-version", "-1"],
    ];
    let errors = arguments.map(|arguments| {
        let outcome = run(&[&["explain"], arguments].concat());
        assert_eq!((outcome.status, &*outcome.stdout), (2, ""));
        outcome.stderr
    });
    expect![[r#"
        kraftshark: There is no API "Fetsh". Did you mean Fetch?
        kraftshark: There is no API "TopicRecrod". Did you mean TopicRecord?
        kraftshark: There is no API "999". kraftshark explain lists all
        kraftshark: Fetch v99 is unknown. Use a version from 0 to 18
        kraftshark: TopicRecord v-1 is unknown. Its only version is 0
    "#]]
    .assert_eq(&errors.concat());
}

#[test]
fn decode_shows_the_same_meanings_with_verbose() {
    let page = run(&["explain", "BrokerRegistration", "--api-version", "4"]).stdout;
    let tree = run(&["decode", "--verbose", REQUEST]).stdout;
    assert!(page.contains(&tree) && tree.contains("node.id"), "{tree}");
}
