//! Tests the statistics of a real tshark (`-z kraft,tree`, `-z kraft,srt`). Some recordings have golden tables. For every
//! capture, the numbers are compared with the protocol tree.
//!
//! `UPDATE_EXPECT=1 cargo test golden` updates the golden tables. Review the changes before you commit them.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use expect_test::expect_file;
use kraft_protocol::schema;
use kraft_testing::corpus::{all_captures, bundled, in_parallel, name};
use kraft_testing::expert_items::connection_rules;
use kraft_testing::files::in_repository;

use crate::harness::pdml::Item;
use crate::harness::tshark::tshark;
use crate::harness::tshark_output::{totals, two_pass_output};

/// Recordings whose tables are in `tests/epan/statistics/`.
const GOLDEN: [&str; 4] = [
    "problem-old-broker.pcap",
    "problem-duplicate-id.pcap",
    "v4-kafka-3.9.pcap",
    "request-without-response.pcap",
];

#[test]
fn recordings_give_their_golden_tables() {
    for recording in GOLDEN {
        let golden = in_repository("tests/epan/statistics").join(recording);
        let text = indented(&tree(&totals(&bundled(recording)).statistics));
        expect_file![golden.with_extension("txt")].assert_eq(&text);
    }
}

#[test]
#[ignore = "slow"]
fn statistics_agree_with_the_protocol_tree() {
    in_parallel(&all_captures(), |capture| {
        let shown = shown(capture);
        let printed = &totals(capture).statistics;
        let (mut expected, without_api) = expected(&shown);
        let mut counted: BTreeMap<String, u32> = tree(printed).into_iter().collect();
        // The protocol tree does not show the direction of a PDU without an API key.
        let kinds = [
            "Messages/Requests with an unreadable header",
            "Messages/Responses without request",
            "Other data",
        ];
        let kinds_counted = kinds.map(|kind| counted.remove(kind).unwrap_or(0));
        assert_eq!(
            kinds_counted.iter().sum::<u32>(),
            without_api,
            "{}: {counted:?}",
            name(capture)
        );
        *expected.entry("Messages".to_owned()).or_default() += kinds_counted[0] + kinds_counted[1];
        let differ = differing(&counted, &expected);
        assert!(differ.is_empty(), "{}: {differ:?}", name(capture));
        assert_times_match(&response_times(printed), &long_polls(printed), &shown, name(capture));
    });
}

#[test]
#[ignore = "slow"]
fn filtered_statistics_are_the_same_in_one_pass_and_two() {
    for recording in ["problem-duplicate-id.pcap", "request-without-response.pcap"].map(bundled) {
        for filter in [
            "kraft.broker_id",
            "kraft.error_code",
            "kraft.api_key == 62",
            "frame.number < 30",
        ] {
            let passes = [&[][..], &["-2"]].map(|passes| statistics(&recording, passes, filter));
            assert_eq!(passes[0], passes[1], "{} {filter}", name(&recording));
        }
    }
}

#[test]
fn trees_and_tables_with_filters_of_their_own_do_not_disturb_each_other() {
    let recording = bundled("problem-old-broker.pcap");
    let file = tshark().readable_copy(&recording);
    let arguments = [
        "-q",
        "-z",
        "kraft,tree,kraft.broker_id == 2",
        "-z",
        "kraft,tree",
        "-z",
        "kraft,srt",
        "-r",
        &file,
    ];
    let printed = tshark().run(&arguments);
    let tables: Vec<&str> = printed.split("Kafka KRaft:").skip(1).collect();
    let of_one = |filter| tree(&statistics(&recording, &[], filter));
    let mut wanted = [of_one(""), of_one("kraft.broker_id == 2")];
    let mut actual = tables.into_iter().map(tree).collect::<Vec<_>>();
    wanted.sort();
    actual.sort();
    assert_eq!(actual, wanted);
    let only = tshark().run(&["-q", "-z", "kraft,srt,kraft.api_key == 63", "-r", &file]);
    let times = response_times(&only);
    assert_eq!(times.keys().collect::<Vec<_>>(), [&63]);
    assert_eq!(times[&63].count, response_times(&printed)[&63].count);
}

#[test]
fn the_protocol_hierarchy_includes_the_plugin() {
    let file = tshark().readable_copy(&bundled("v4-kafka-3.9.pcap"));
    let of_frames = tshark().run(&["-r", &file, "-Y", "kraft", "-T", "fields", "-e", "frame.number"]);
    let frames = of_frames.lines().count();
    for passes in [&[][..], &["-2"]] {
        let arguments = [passes, &["-q", "-r", &file, "-z", "io,phs"]].concat();
        let hierarchy = tshark().run(&arguments);
        let row = hierarchy
            .lines()
            .find(|line| line.trim_start().starts_with("kraft "))
            .unwrap_or_default();
        assert!(
            frames > 0 && row.contains(&format!("frames:{frames} ")),
            "{frames} frames: {hierarchy}"
        );
    }
}

#[test]
fn statistics_include_messages_whose_tree_fails() {
    let recording = bundled("v4-kafka-3.9.pcap");
    // The filter makes tshark build trees, and the limit aborts them inside the plugin.
    let cut = statistics(&recording, &["-o", "gui.max_tree_items:200"], "frame");
    let shown = tshark().run(&[
        "-o",
        "gui.max_tree_items:200",
        "-r",
        &tshark().readable_copy(&recording),
        "-V",
    ]);
    assert!(
        shown.contains("protocol KRaft: Adding kraft."),
        "the limit was not met in a tree of ours"
    );
    assert_eq!(tree(&cut), tree(&statistics(&recording, &[], "")));
}

/// Returns the rows that differ, each with its counted and its expected value.
fn differing<'a>(
    counted: &'a BTreeMap<String, u32>,
    expected: &'a BTreeMap<String, u32>,
) -> BTreeMap<&'a str, [Option<&'a u32>; 2]> {
    let both = counted
        .keys()
        .chain(expected.keys())
        .map(|path| (&path[..], [counted.get(path), expected.get(path)]));
    both.filter(|(_, [counted, expected])| counted != expected).collect()
}

/// Returns tshark's stats tree for the frames that match `filter`, and the unfiltered response time table.
fn statistics(capture: &Path, options: &[&str], filter: &str) -> String {
    let file = tshark().readable_copy(capture);
    let tree = if filter.is_empty() {
        "kraft,tree".to_owned()
    } else {
        format!("kraft,tree,{filter}")
    };
    tshark().run(&[options, &["-q", "-z", &tree, "-z", "kraft,srt", "-r", &file]].concat())
}

/// Returns the path and count of each row of the first stats tree in tshark's output.
fn tree(printed: &str) -> Vec<(String, u32)> {
    let mut lines = printed.lines().skip_while(|line| !line.starts_with("Topic / Item"));
    let column = lines
        .next()
        .and_then(|head| head.find("Count"))
        .expect("a tree of counters has a column of counts");
    let mut above: Vec<&str> = Vec::new();
    let rows = lines.skip(1).take_while(|line| line.len() > column).map(|line| {
        // If all names are short, tshark prints the numbers further left than their heading.
        let (name, numbers) = line.split_at(column - 1);
        above.truncate(name.len() - name.trim_start().len());
        above.push(name.trim());
        let count = numbers.split_whitespace().next().expect("a row has a count");
        (above.join("/"), count.parse().expect("a count is a number"))
    });
    rows.collect()
}

fn indented(rows: &[(String, u32)]) -> String {
    let mut out = String::new();
    for (path, count) in rows {
        let (above, name) = path
            .rsplit_once('/')
            .map_or((0, &path[..]), |(above, name)| (above.split('/').count(), name));
        let _ = writeln!(out, "{:above$}{name}: {count}", "");
    }
    out
}

/// A row of the table of service response times.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct SrtRow {
    count: u32,
    min: f64,
    max: f64,
    average: f64,
}

/// The second table, with the time that requests have waited for records.
fn long_polls(printed: &str) -> BTreeMap<i16, SrtRow> {
    let (_, after_first_head) = printed.split_once("\nIndex").expect("there is a first table");
    response_times(after_first_head)
}

/// Parses the first table of service response times in tshark's output, by API key.
fn response_times(printed: &str) -> BTreeMap<i16, SrtRow> {
    let mut lines = printed.lines().skip_while(|line| !line.starts_with("Index"));
    let head = lines.next().expect("there is a table of service response times");
    let numbers = if head.contains("Sum SRT") { 5 } else { 4 };
    let rows = lines.take_while(|line| line.starts_with(' ')).map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (title, numbers) = words.split_at(words.len() - numbers);
        let key = title[0].parse().expect("a row begins with its API key");
        assert_eq!(title[1..].join(" "), api(key), "{line}");
        let seconds = |word: &str| word.parse::<f64>().expect("a time is a number");
        let [min, max, average] = [1, 2, 3].map(|column| seconds(numbers[column]));
        (
            key,
            SrtRow {
                count: numbers[0].parse().expect("the count should be a number"),
                min,
                max,
                average,
            },
        )
    });
    rows.collect()
}

/// Compares the table, which has six decimals, with `kraft.time` of all PDUs. The long polls of an API are added.
fn assert_times_match(times: &BTreeMap<i16, SrtRow>, long_polls: &BTreeMap<i16, SrtRow>, shown: &[Pdu], capture: &str) {
    let mut expected: BTreeMap<i16, Vec<f64>> = BTreeMap::new();
    for pdu in shown {
        if let (Some(key), Some(time)) = (pdu.number("kraft.api_key"), pdu.value("kraft.time")) {
            expected
                .entry(key)
                .or_default()
                .push(time.parse().expect("a time is a number"));
        }
    }
    assert!(
        times.keys().eq(expected.keys()),
        "{capture}: {times:?}, not {expected:?}"
    );
    for key in long_polls.keys() {
        assert!(
            matches!(api(*key), "Fetch" | "ShareFetch") && times.contains_key(key),
            "{capture}: {key}"
        );
    }
    for (key, all) in expected {
        let SrtRow {
            count,
            min,
            max,
            average,
        } = times[&key];
        // The table counts from the first byte of a request, and `kraft.time` from its last.
        let is_large = |pdu: &Pdu| {
            pdu.number("kraft.api_key") == Some(key)
                && pdu.value("kraft.time").is_none()
                && pdu.value("kraft.length").is_some_and(|length| length.len() > 3)
        };
        let has_segments = api(key) == "Produce"
            || ["tcp-", "seg-", "seen-on-", "pcap-"]
                .iter()
                .any(|start| capture.starts_with(start))
            || shown.iter().any(is_large);
        assert_eq!(count as usize, all.len(), "{capture}: API key {key}");
        if let Some(waits) = long_polls.get(&key) {
            let sum = average * f64::from(count) + waits.average * f64::from(waits.count);
            let error = (sum - all.iter().sum::<f64>()).abs();
            assert!(error < 1.5e-6 * f64::from(count + waits.count), "{capture}: {error}");
            continue;
        }
        let mean = all.iter().sum::<f64>() / all.len() as f64;
        let fastest = all.iter().copied().fold(f64::MAX, f64::min);
        let slowest = all.iter().copied().fold(f64::MIN, f64::max);
        for (actual, wanted) in [(min, fastest), (max, slowest), (average, mean)] {
            let is_right = (actual - wanted).abs() < 1.5e-6 || (has_segments && actual > wanted);
            assert!(is_right, "{capture}: API key {key}: {actual}, not {wanted}");
        }
    }
}

/// The protocol tree items of one PDU.
struct Pdu {
    items: &'static [Item],
}

impl Pdu {
    fn value(&self, filter: &str) -> Option<&str> {
        self.items
            .iter()
            .find(|item| item.filter == filter)
            .map(|item| &*item.show)
    }

    fn number<T: std::str::FromStr>(&self, filter: &str) -> Option<T> {
        self.value(filter)?.parse().ok()
    }

    /// Returns the names of the rules with an expert item on this PDU.
    fn rules(&self) -> impl Iterator<Item = &str> {
        self.items
            .iter()
            .filter_map(|item| item.filter.strip_prefix("kraft.expert."))
    }
}

/// Returns all PDUs of a capture after two passes, so that requests link to their responses.
fn shown(capture: &Path) -> Vec<Pdu> {
    let frames = two_pass_output(capture).pdus.values();
    let pdus = frames.flatten().map(|items| Pdu { items });
    // Connection findings are in frames without messages. Only a response in another protocol counts as a PDU.
    let rules = connection_rules();
    let connection_rules: Vec<&str> = rules.map(|rule| rule.info.name).collect();
    // A cause that is found with and without TLS may also be shown at a response.
    let is_message = |pdu: &Pdu| pdu.value("kraft.correlation_id").is_some();
    pdus.filter(|pdu| is_message(pdu) || !pdu.rules().any(|rule| connection_rules.contains(&rule)))
        .collect()
}

fn api(key: i16) -> &'static str {
    schema::api(key).map_or("unknown API key", |api| api.name)
}

/// Returns the expected counts by path, and the number of PDUs without an API key.
fn expected(shown: &[Pdu]) -> (BTreeMap<String, u32>, u32) {
    let mut counts = BTreeMap::new();
    let mut without_api = 0;
    for pdu in shown {
        let (Some(key), Some(version)) = (pdu.number("kraft.api_key"), pdu.number("kraft.api_version")) else {
            without_api += 1;
            continue;
        };
        let is_known = schema::api(key).is_some_and(|api| api.versions().contains(version));
        let version = if is_known {
            &format!("v{version}")
        } else {
            "unknown version"
        };
        let direction = if pdu.value("kraft.response_to").is_some() {
            "Responses"
        } else {
            "Requests"
        };
        let path = ["Messages", api(key), version, direction];
        for depth in 1..=path.len() {
            *counts.entry(path[..depth].join("/")).or_default() += 1;
        }
    }
    (counts, without_api)
}
