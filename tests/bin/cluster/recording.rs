//! Compares the tables and the list with what Kafka's own tools have printed at the end of the recording.

use std::collections::BTreeMap;
use std::fs;

use kraft_testing::sessions::parse_lines;
use serde_json::{Value as Json, json};

use super::{ADMIN, CONTROLLER, LOG, output, table};

const OTHER_CONTROLLER: &str = "captures/cluster/controller-1.pcap.zst";
const COMPLETE_INPUTS: [&[&str]; 4] = [&[LOG], &[CONTROLLER], &[OTHER_CONTROLLER], &[CONTROLLER, ADMIN]];

fn tool_output(file: &str) -> String {
    fs::read_to_string(format!("captures/cluster/tools/{file}")).expect("the file is bundled")
}

/// The word after a label such as `Leader:`. It is empty if another label follows.
fn word_after<'a>(label: &str, line: &'a str) -> &'a str {
    let mut words = line.split_whitespace().skip_while(|word| *word != label);
    assert_eq!(words.next(), Some(label), "{line}");
    words.next().filter(|word| !word.ends_with(':')).unwrap_or_default()
}

fn numbers(list: &str) -> Vec<i64> {
    let items = list.split_terminator(',');
    items.map(|number| number.parse().expect("it is a number")).collect()
}

fn text_of(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// The facts about each partition in the output of `kafka-topics.sh --describe`.
fn described_partitions() -> BTreeMap<String, Json> {
    let text = tool_output("topics.txt");
    let mut partitions = BTreeMap::new();
    let mut topic = "";
    for line in text.lines() {
        if line.starts_with("Topic:") {
            topic = line;
            continue;
        }
        let mut configs = word_after("Configs:", topic).split(',');
        let minimum = configs.find_map(|config| config.strip_prefix("min.insync.replicas="));
        let facts = json!({
            "topic_id": word_after("TopicId:", topic),
            "leader": numbers(&word_after("Leader:", line).replace("none", "-1"))[0],
            "replicas": numbers(word_after("Replicas:", line)),
            "isr": numbers(word_after("Isr:", line)),
            "min_isr": numbers(minimum.expect("each topic has it"))[0],
            "eligible_leaders": numbers(word_after("Elr:", line)),
        });
        let name = format!("{}-{}", word_after("Topic:", line), word_after("Partition:", line));
        partitions.insert(name, facts);
    }
    partitions
}

/// The cells with these keys in each partition's row.
fn partitions_of(input: &[&str], keys: &[&str]) -> BTreeMap<String, Json> {
    let facts = |row: &Json| keys.iter().map(|key| (*key, row[key].clone())).collect();
    let name = |row: &Json| format!("{}-{}", text_of(&row["topic"]), row["partition"]);
    let rows = table("partitions", input);
    rows.iter().map(|row| (name(row), facts(row))).collect()
}

#[test]
fn the_partitions_are_those_of_kafka_topics() {
    let expected = described_partitions();
    assert_eq!(expected.len(), 26);
    let keys = ["topic_id", "leader", "replicas", "isr", "min_isr", "eligible_leaders"];
    for input in COMPLETE_INPUTS.into_iter().chain([&[ADMIN][..]]) {
        assert_eq!(partitions_of(input, &keys), expected, "{input:?}");
    }
}

/// The log has no epochs in its changes, so they are counted. The responses have them.
#[test]
fn the_leader_epochs_from_the_log_are_those_that_brokers_have_sent() {
    let [counted, sent] = [LOG, ADMIN].map(|input| partitions_of(&[input], &["leader_epoch"]));
    assert_eq!(counted, sent);
    assert_eq!(counted["orders-2"]["leader_epoch"], 1);
}

#[test]
fn the_features_are_those_of_kafka_features() {
    let text = tool_output("features.txt");
    let levels =
        |line| ["Feature:", "FinalizedVersionLevel:", "SupportedMaxVersion:"].map(|label| word_after(label, line));
    let expected = Vec::from_iter(text.lines().map(levels));
    assert_eq!(expected.len(), 7);
    for input in COMPLETE_INPUTS {
        let level = |row: &Json, key: &str| match &row[format!("{key}_release")] {
            Json::Null => row[key].to_string(),
            release => text_of(release),
        };
        let levels = |row: &Json| [text_of(&row["feature"]), level(row, "finalized"), level(row, "highest")];
        let mut rows = Vec::from_iter(table("features", input).iter().map(levels));
        rows.sort();
        assert_eq!(rows, expected, "{input:?}");
    }
}

/// Each directory in the output of `kafka-log-dirs.sh`, by its broker and its path.
fn described_directories(file: &str) -> BTreeMap<(String, String), Json> {
    let text = tool_output(file);
    let json: Json = serde_json::from_str(text.lines().last().expect("it has lines")).expect("it ends with JSON");
    let mut directories = BTreeMap::new();
    for broker in json["brokers"].as_array().expect("it is a list") {
        for directory in broker["logDirs"].as_array().expect("it is a list") {
            let key = (broker["broker"].to_string(), text_of(&directory["logDir"]));
            directories.insert(key, directory.clone());
        }
    }
    directories
}

fn sorted_texts(list: &Json, text_of: impl Fn(&Json) -> String) -> Vec<String> {
    let mut texts = Vec::from_iter(list.as_array().expect("it is a list").iter().map(text_of));
    texts.sort();
    texts
}

#[test]
fn the_directories_are_those_of_kafka_log_dirs_and_meta_properties() {
    let before_failure = described_directories("log-dirs-before-failure.txt");
    for input in COMPLETE_INPUTS {
        let rows = table("directories", input);
        assert_eq!(rows.len(), 6, "{input:?}");
        assert_eq!(rows[0]["state"], "offline");
        for (key, described) in described_directories("log-dirs.txt") {
            let (broker, path) = &key;
            let (_, disk) = path.rsplit_once('/').expect("the path is absolute");
            let properties = tool_output(&format!("b{broker}-{disk}.meta.properties"));
            let id = properties.lines().find_map(|line| line.strip_prefix("directory.id="));
            let row = rows.iter().find(|row| row["id"].as_str() == id).expect(path);

            // The tool lists no partitions in a directory that has failed.
            let (state, listed) = match described["error"] {
                Json::Null => ("online", &described),
                _ => ("offline", &before_failure[&key]),
            };
            assert_eq!(
                (&row["broker"].to_string(), row["state"].as_str()),
                (broker, Some(state))
            );
            assert_eq!(
                sorted_texts(&row["partitions"], text_of),
                sorted_texts(&listed["partitions"], |partition| text_of(&partition["partition"])),
                "{input:?}, {path}"
            );
            assert_eq!(row["path"].as_str(), input.contains(&ADMIN).then_some(path.as_str()));
        }
    }
}

/// Kafka's tool begins each key in lower case.
fn with_lower_case_keys(value: &Json) -> Json {
    match value {
        Json::Object(fields) => {
            let own = fields.iter().filter(|(key, _)| *key != "topic_name");
            own.map(|(key, value)| (key.to_lowercase(), with_lower_case_keys(value)))
                .collect()
        }
        Json::Array(items) => items.iter().map(with_lower_case_keys).collect(),
        other => other.clone(),
    }
}

/// Each record in the output of `kafka-dump-log.sh --cluster-metadata-decoder`: its offset, time and epoch, its type unless it is
/// a control record, and its fields.
fn dumped_records() -> Vec<(String, Option<String>, Json)> {
    let text = tool_output("dump-log.txt");
    let mut epoch = "";
    let mut records = Vec::new();
    for line in text.lines() {
        if line.starts_with("baseOffset:") {
            epoch = word_after("partitionLeaderEpoch:", line);
        } else if let Some(start) = line.find('{') {
            let json: Json = serde_json::from_str(&line[start..]).expect(line);
            let position = format!(
                "{} {} {epoch}",
                word_after("offset:", line),
                word_after("CreateTime:", line)
            );
            let kind = json["type"].as_str().map(|name| name.replace('_', ""));
            records.push((position, kind, with_lower_case_keys(json.get("data").unwrap_or(&json))));
        }
    }
    records
}

#[test]
fn the_list_is_that_of_kafka_dump_log_without_the_secrets() {
    for input in [LOG, CONTROLLER, OTHER_CONTROLLER] {
        let lines = parse_lines(&output(&["records", "--topic", "__cluster_metadata", input]));
        let dumped = dumped_records();
        assert_eq!((lines.len(), dumped.len()), (172, 172), "{input}");
        let mut hidden = Vec::new();
        for (line, (position, kind, mut dumped)) in lines.iter().zip(dumped) {
            assert_eq!(
                format!("{} {} {}", line["offset"], line["ts"], line["leader_epoch"]),
                position
            );
            assert!(
                kind.is_none_or(|kind| kind == text_of(&line["payload_type"]).to_uppercase()),
                "{line}"
            );
            let mut fields = with_lower_case_keys(&line["payload_decoded"]);
            fields.as_object_mut().expect("it has fields").retain(|key, _| {
                let Some(name) = key.strip_suffix("_hidden") else {
                    return true;
                };
                hidden.push(format!("{} {name}", line["offset"]));
                dumped.as_object_mut().expect("it has fields").remove(name);
                false
            });
            assert_eq!(fields, dumped, "{input}");
        }
        assert_eq!(
            hidden.join(", "),
            "8 salt, 8 storedkey, 8 serverkey, 126 value, 127 salt, 127 storedkey, 127 serverkey"
        );
    }
}

/// Broker 14 runs for only two seconds, and `kafka-features.sh` asks controller 1 with nothing but ApiVersions.
#[test]
fn each_capture_has_the_failed_disk_and_no_false_alarm() {
    let at_controller = ["log_dir_offline", "partition_offline"];
    for (capture, expected) in [
        (CONTROLLER, &at_controller[..]),
        (OTHER_CONTROLLER, &at_controller),
        (ADMIN, &["request_failed"]),
    ] {
        let report = kraft::report(capture).expect("it is a capture");
        let alarms = report.problems.iter().chain(&report.warnings);
        assert_eq!(
            Vec::from_iter(alarms.map(|entry| entry.rule.as_str())),
            expected,
            "{capture}"
        );
    }
    let both = kraft::Reader::new()
        .file(CONTROLLER)
        .file(ADMIN)
        .report()
        .expect("they are captures");
    let about_disk = |entry: &&kraft::Entry| entry.text.to_lowercase().contains("log director");
    assert_eq!(both.problems.iter().filter(about_disk).count(), 1, "{both}");
}

/// The disk has failed before the capture. Its broker starts again, so no heartbeat names the directory, and fetches a snapshot.
#[test]
fn an_outage_from_before_the_capture_is_a_problem() {
    let report = kraft::report("captures/cluster/restart-without-disk.pcap.zst").expect("it is a capture");
    assert!(
        report
            .to_string()
            .contains("Broker 2 runs without log directory VLe08SSDHAvtMnIp6DOdFQ"),
        "{report}"
    );
    let entries = report.problems.iter().flat_map(kraft::Entry::with_related);
    let mut found = Vec::from_iter(entries.map(|entry| (entry.rule.as_str(), entry.ongoing)));
    found.sort_unstable();
    assert_eq!(
        found,
        [("log_dir_offline", true), ("partition_offline", true)],
        "{report}"
    );
}
