//! Starts tshark with stored preferences, a stored profile and stored rows.

use std::fs;

use kraft_testing::files::in_repository;
use kraft_testing::sessions::parse_lines;

use super::read;
use crate::epan::rows::assert_rows_match;
use crate::harness::tshark::tshark;

/// Creates a configuration profile with these files of a release.
fn install_profile(profile: &str, release: &str, files: &[&str]) {
    let folder = tshark().folder(&format!(".config/wireshark/profiles/{profile}"));
    for file in files {
        let name = file.trim_start_matches("profile/");
        fs::write(folder.join(name), read(&format!("{release}/{file}"))).expect("the home folder can be written");
    }
}

/// The given column of each row in one of Wireshark's user tables.
fn column_of(table: &str, column: usize) -> Vec<String> {
    let mut cells = Vec::new();
    for row in table.lines().filter(|line| line.starts_with('"')) {
        let cell = row.split("\",\"").nth(column).expect("each row has the column");
        cells.push(cell.replace("\\x22", "\""));
    }
    cells
}

#[test]
fn each_preference_keeps_its_value() {
    assert_preferences_are_kept("0.7.0", 8);
    assert_preferences_are_kept("0.9.0", 9);
}

fn assert_preferences_are_kept(release: &str, count: usize) {
    let profile = format!("stored-preferences-{release}");
    install_profile(&profile, release, &["preferences"]);
    let (current, stderr) = tshark().output(&["-G", "currentprefs", "-C", &profile]);
    assert_eq!(stderr, "");

    let stored = read(&format!("{release}/preferences"));
    let settings = Vec::from_iter(stored.lines().filter(|line| line.starts_with("kraft.")));
    assert_eq!(settings.len(), count);
    for setting in settings {
        // tshark prints a value that equals the default as a comment.
        let is_set = current.lines().any(|line| line.trim_start_matches('#') == setting);
        assert!(is_set, "{setting} is lost");
    }
}

#[test]
fn the_profile_has_its_columns_and_only_valid_filters() {
    assert_profile_works("0.7.0", 38);
    assert_profile_works("0.9.0", 40);
}

/// Wireshark disables a rule, a button or a graph whose filter it rejects, and leaves a column with an unknown field empty.
fn assert_profile_works(release: &str, filter_count: usize) {
    let profile = format!("stored-profile-{release}");
    let file = |name| read(&format!("{release}/profile/{name}"));
    install_profile(
        &profile,
        release,
        &[
            "profile/colorfilters",
            "profile/dfilter_buttons",
            "profile/io_graphs",
            "profile/preferences",
            "profile/recent",
        ],
    );
    let mut filters = [
        column_of(&file("dfilter_buttons"), 2),
        column_of(&file("io_graphs"), 2),
        column_of(&file("io_graphs"), 6),
    ]
    .concat();
    for rule in file("colorfilters").lines() {
        filters.extend(rule.split('@').nth(2).map(str::to_owned));
    }
    for column in file("preferences").split("%Cus:").skip(1) {
        filters.extend(column.split(':').next().map(str::to_owned));
    }
    filters.retain(|filter| !filter.is_empty());
    assert_eq!(filters.len(), filter_count);

    // tshark fails if any part of this filter is invalid.
    let filter = format!("frame.number == 67 and (({}))", filters.join(") or ("));
    let capture = tshark().readable_copy(&in_repository("captures/faults/report-poison-pill.pcap"));
    let options = ["-C", &profile, "-o", "gui.column.hidden:", "-2", "-Ttabs"];
    let (row, stderr) = tshark().output(&[&options[..], &["-r", &capture, "-Y", &filter]].concat());
    assert_eq!(stderr, "");
    assert!(row.contains("\tconsumer-pill-1\tpill\tpill\t"), "{row}");
}

#[test]
fn the_rows_have_all_their_records() {
    let file = tshark().readable_copy(&in_repository("tests/stored/0.9.0/records.pcapng"));
    assert_rows_match(&file, &parse_lines(&read("0.9.0/records.jsonl")));

    let file = tshark().readable_copy(&in_repository("tests/stored/0.9.0/metadata-records.pcapng"));
    let topics = tshark().run(&[
        "-r",
        &file,
        "-Y",
        "kraft.topic_id and not _ws.expert",
        "-Tfields",
        "-ekraft.topic",
    ]);
    assert!(
        topics.lines().any(|names| names == "__cluster_metadata,payments"),
        "{topics}"
    );
}
