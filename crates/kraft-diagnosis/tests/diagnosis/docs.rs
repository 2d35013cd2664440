//! Generates the reference in `docs/reference/rules.md` from the declarations of the rules and their test cases.
//!
//! `UPDATE_EXPECT=1 cargo test -p kraft-diagnosis docs` updates the page. Review the changes before you commit them.

use std::fmt::Write;
use std::path::Path;
use std::{env, fs, iter};

use kraft_analysis::RuleWords;
use kraft_diagnosis::checks::{SUBJECTS, Subject, all_rules};
use kraft_diagnosis::{Rule, RuleRole};
use kraft_protocol::bytes::Severity;
use kraft_report::{Entry, RuleName};
use kraft_testing::corpus::{PerCapture, name};
use kraft_testing::expert_items::{filter, other_expert_items};
use kraft_testing::files::in_repository;
use kraft_testing::recordings::read_capture;
use kraft_testing::scenes::protocol::report_of;

use crate::checks::example::{Example, ExampleSource};
use crate::checks::{examples, pairs};

const PAGE: &str = "docs/reference/rules.md";
/// The end of the introduction, which is written by hand.
const MARKER: &str = "<!-- crates/kraft-diagnosis/tests/diagnosis/docs.rs generates the rest of this page -->\n";

#[test]
fn the_reference_has_the_words_of_each_rule() {
    let page = fs::read_to_string(in_repository(PAGE)).expect("the page should be readable");
    let (introduction, _) = page.split_once(MARKER).expect("the page should have the marker");

    let mut regenerated = format!("{introduction}{MARKER}");
    write_contents(&mut regenerated);
    for subject in SUBJECTS {
        write_subject(subject, &mut regenerated);
    }
    write_other_expert_items(&mut regenerated);

    if env::var_os("UPDATE_EXPECT").is_some() {
        assert!(env::var_os("CI").is_none(), "CI must not update the documentation");
        fs::write(in_repository(PAGE), regenerated).expect("the page should be writable");
        return;
    }
    let difference = iter::zip(page.lines(), regenerated.lines()).find(|(documented, actual)| documented != actual);
    assert!(
        page == regenerated,
        "{PAGE} is out of date. Run UPDATE_EXPECT=1 cargo test -p kraft-diagnosis docs. The first difference: {difference:#?}"
    );
}

/// A cause or a note can give a problem its name, so only lints are exempt.
#[test]
fn each_rule_that_a_report_can_name_says_when_it_fires() {
    for rule in all_rules().filter(|rule| rule.role != RuleRole::Lint) {
        assert!(
            rule.condition.starts_with("Fires when "),
            "{} needs a doc comment in rules! that begins with \"Fires when\"",
            rule.info.name
        );
    }
}

fn write_contents(out: &mut String) {
    out.push_str("\nThe rules by subject:\n\n");
    for subject in SUBJECTS {
        let _ = writeln!(
            out,
            "- [{}](#{}): {}",
            title(subject),
            subject.name,
            description(subject)
        );
    }
}

/// The first paragraph in the documentation of a subject's module.
fn description(subject: &Subject) -> String {
    let module = &in_repository("crates/kraft-diagnosis/src/checks").join(subject.name);
    let file = if module.is_dir() {
        module.join("mod.rs")
    } else {
        module.with_extension("rs")
    };
    let code = fs::read_to_string(file).expect("the subject should have the name of its module");
    let lines: Vec<&str> = code.lines().map_while(|line| line.strip_prefix("//! ")).collect();
    lines.join(" ")
}

fn title(subject: &Subject) -> String {
    let (initial, rest) = subject.name.split_at(1);
    initial.to_uppercase() + rest
}

fn write_subject(subject: &Subject, out: &mut String) {
    let mut rules: Vec<&Rule> = subject.rules().collect();
    rules.sort_by_key(|rule| rule.info.name);

    let _ = writeln!(out, "\n## {}", title(subject));
    for rule in rules {
        write_rule(rule, out);
    }
}

fn write_rule(rule: &Rule, out: &mut String) {
    let _ = writeln!(out, "\n### `{}`\n", rule.info.name);
    let _ = writeln!(out, "{}", sentence(rule.info.summary));
    if !rule.condition.is_empty() {
        let _ = writeln!(out, "\n{}", rule.condition);
    }

    let example = examples().find(|example| example.rule == rule.info.name);
    let Some(words) = words_of(rule, example) else {
        panic!(
            "{} fires in no test case. The tests in checks::rules say what to add",
            rule.info.name
        );
    };
    let _ = writeln!(out, "\n> {}", sentence(&words.text));
    if !words.remedy.is_empty() {
        let _ = writeln!(out, ">\n> {}", sentence(&words.remedy));
    }

    let mut details = Vec::new();
    if rule.role == RuleRole::Lint {
        details.push("This is never a problem or a warning.".to_owned());
    }
    if rule.expert_item.is_some() {
        details.push(format!("Filter: `{}`.", filter(&rule.info)));
    }
    if let Some(ExampleSource::Capture(path)) = example.map(|example| &example.source) {
        details.push(format!("Capture: [{}](../../{path}).", name(Path::new(path))));
        if let Some(other) = reported_under(rule, path) {
            details.push(format!("Its report has this under [`{other}`](#{other})."));
        }
    }
    if !details.is_empty() {
        let _ = writeln!(out, "\n{}", details.join(" "));
    }
}

/// The rule of the entry that has `rule` as its symptom, or as related. Returns `None` if `rule` has an entry of its own, or
/// is in none.
fn reported_under(rule: &Rule, capture: &str) -> Option<&'static RuleName> {
    static ENTRIES: PerCapture<Vec<Entry>> = PerCapture::new();

    let entries = ENTRIES.get_or_init(Path::new(capture), || {
        let report = report_of(&read_capture(capture));
        [report.problems, report.warnings, report.resolved, report.notes].concat()
    });
    if entries.iter().any(|entry| entry.rule == rule.info.name) {
        return None;
    }
    let has_rule = |entry: &Entry| entry.rule == rule.info.name || entry.symptom == rule.info.name;
    let entry = entries.iter().find(|entry| entry.with_related().any(has_rule))?;
    Some(&entry.rule)
}

/// The words of a rule in its example, or else in its first pair.
fn words_of(rule: &Rule, example: Option<&Example>) -> Option<RuleWords> {
    if let Some(example) = example {
        return example.fired_rules().remove(rule.info.name);
    }
    let pair = pairs().find(|pair| pair.rule == rule.info.name)?;
    pair.triggering_scenario().analysis.fired_rules().remove(rule.info.name)
}

fn write_other_expert_items(out: &mut String) {
    out.push_str("\n## Other expert items\n\n| filter | severity | meaning |\n| --- | --- | --- |\n");
    for item in other_expert_items() {
        let severity = severity_name(item.severity);
        let _ = writeln!(out, "| `{}` | {severity} | {} |", filter(item), item.summary);
    }
}

/// The name of a severity in Wireshark.
const fn severity_name(severity: Severity) -> &'static str {
    match severity {
        Severity::Error => "Error",
        Severity::Warn => "Warning",
        Severity::Note => "Note",
        Severity::Chat => "Chat",
    }
}

/// Ends a text with a period, and escapes what Markdown would take for markup.
fn sentence(text: &str) -> String {
    let escaped = text.replace('*', "\\*").replace('<', "\\<").replace("__", "\\_\\_");
    if escaped.ends_with(['.', '?']) {
        escaped
    } else {
        escaped + "."
    }
}
