//! Tests `kraftshark explain`, and the meanings in `decode --verbose`.

use data_encoding::HEXLOWER;
use expect_test::{expect, expect_file};
use kraft_protocol::encode::sample_message;
use kraft_protocol::schema::{METADATA_RECORDS, find_api};
use kraft_protocol::util::Direction;
use kraft_testing::samples::{REQUEST, RESPONSE, request_tree, response_tree};
use serde_json::{Value as Json, json};

use crate::harness::command::run;

fn json_of(arguments: &[&str]) -> Json {
    let outcome = run(&[&["explain", "--json"], arguments].concat());
    serde_json::from_str(&outcome.stdout).unwrap_or_else(|_| panic!("{outcome:?}"))
}

#[test]
fn each_api_version_has_the_bytes_that_kafkas_classes_write() {
    /// The file has this in the place of a batch.
    const BATCH: &str = "eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee";
    let empty_batch = format!(
        "{:016x}{:08x}{:08x}02{:08x}{:080x}",
        0,
        49,
        0,
        kraft_protocol::decode::crc::castagnoli(&[0; 40]),
        0
    );
    let rows = Vec::from_iter(include_str!("../../captures/kafka/samples-4.4.tsv").lines());
    assert_eq!(rows.len(), 309);
    for row in rows {
        let [name, version, request, response] = Vec::from_iter(row.split('\t'))[..] else {
            panic!("{row} has other columns")
        };
        let api = find_api(name).expect("it is known");
        for (direction, expected) in [(Direction::Request, request), (Direction::Response, response)] {
            let bytes = sample_message(api, direction, version.parse().expect("it is a number")).expect("it is known");
            assert_eq!(
                HEXLOWER.encode(&bytes),
                expected.replace(BATCH, &empty_batch),
                "{name} v{version}"
            );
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
    expect_file!["../trees/explain-BrokerRegistration.txt"].assert_eq(&text);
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
    expect![[r#""#]].assert_eq(&rejection("Produce").expect("its batch is empty"));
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
    expect![[r#""#]].assert_eq(&errors.concat());
}

#[test]
fn decode_shows_the_same_meanings_with_verbose() {
    let page = run(&["explain", "BrokerRegistration", "--api-version", "4"]).stdout;
    let tree = run(&["decode", "--verbose", REQUEST]).stdout;
    assert!(page.contains(&tree) && tree.contains("node.id"), "{tree}");
}
