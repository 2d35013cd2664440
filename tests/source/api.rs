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
        "CaptureSummary Cell Cells Certainty Entry Event EvidenceItem GroupLag IncrementalReader Interval Lane LaneSegment \
         LaneState Message Messages NotRead NotReadReason ProblemUpdate ReadStep Reader RedactableText Report Severity \
         Style TimeDelta Timeline Timestamp Value Verdict messages report report_from"
    );
}
