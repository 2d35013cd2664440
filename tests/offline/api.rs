//! Tests that the public API does not change by accident.

#[test]
fn the_library_has_these_public_names() {
    let lib = include_str!("../../src/lib.rs");
    let (lists, others): (Vec<_>, Vec<_>) = lib.split("\npub ").skip(1).partition(|item| item.starts_with("use "));
    assert!(
        others
            .iter()
            .map(|item| item.lines().next())
            .eq([Some("mod internals {")]),
        "{others:?}"
    );
    let names = lists
        .iter()
        .filter_map(|list| list.split(';').next()?.rsplit("::").next());
    let mut names: Vec<&str> = names
        .flat_map(|names| names.split([',', '{', '}']))
        .map(str::trim)
        .collect();
    names.retain(|name| !name.is_empty());
    names.sort_unstable();
    assert_eq!(
        names.join(" "),
        "Capture Cell Cells Certainty Entry Event Exhibit GroupLag Interval Lane LaneState Message Messages News NotRead Phase Prose Reader \
         Reading Reason Report Severity Span Step Style Timeline Timestamp Value Verdict messages report report_from"
    );
}
