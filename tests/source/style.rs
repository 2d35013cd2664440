//! Tests the rules of style in CONTRIBUTING.md for which clippy has no lint.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::files::{in_repository, rust_files, without_tests};

/// Words that cannot begin a doc comment, because they refer to something that the comment does not name.
const PRONOUNS: [&str; 6] = ["It ", "Its ", "They ", "Those ", "What ", "The same "];

#[test]
fn the_code_follows_the_rules_of_style() {
    let mut messages = Vec::new();
    for file in checked_files() {
        for (line, message) in violations(&without_tests(&file)) {
            messages.push(format!("{}:{line}: {message}", file.display()));
        }
    }
    assert!(messages.is_empty(), "\n{}", messages.join("\n"));
}

#[test]
fn each_rule_of_style_is_detected() {
    let code =
        "/// It is late.\n/// It was early.\nlet (a, b) = (x, y);\nlet (a, b) = pair();\nlet c = a.filter(|_| b);";
    let lines: Vec<usize> = violations(code).into_iter().map(|(line, _)| line).collect();
    assert_eq!(lines, [1, 3, 5]);
}

#[test]
fn rules_and_health_take_their_durations_from_the_thresholds() {
    let mut files = rust_files(&in_repository("src/checks"));
    files.extend(rust_files(&in_repository("src/diagnosis")));
    let has_literal = |line: &str| {
        let mut after_calls = ["from_secs(", "from_millis("]
            .iter()
            .filter_map(|call| line.split_once(&format!("TimeDelta::{call}")));
        after_calls.any(|(_, argument)| argument.starts_with(|c: char| c.is_ascii_digit()))
    };
    files.retain(|file| without_tests(file).lines().any(has_literal));
    assert!(files.is_empty(), "move the durations to src/thresholds: {files:#?}");
}

#[test]
fn each_type_name_is_defined_once() {
    let mut files_by_name: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for file in rust_files(&in_repository("src")) {
        for name in without_tests(&file).lines().filter_map(defined_type) {
            files_by_name.entry(name.to_owned()).or_default().push(file.clone());
        }
    }
    assert!(
        files_by_name.len() > 300,
        "only {} types were found",
        files_by_name.len()
    );
    files_by_name.retain(|_, files| files.len() > 1);
    assert!(files_by_name.is_empty(), "{files_by_name:#?}");
}

fn checked_files() -> Vec<PathBuf> {
    let mut files = rust_files(&in_repository("src"));
    files.extend(rust_files(&in_repository("build")));
    files
}

/// The violations in formatted code, each with its line number.
fn violations(code: &str) -> Vec<(usize, &'static str)> {
    let mut violations = Vec::new();
    let mut is_in_doc_comment = false;
    for (number, line) in (1..).zip(code.lines().map(str::trim)) {
        let doc = line
            .strip_prefix("///")
            .or(line.strip_prefix("//!"))
            .map(str::trim_start);
        let starts_with_pronoun = doc.is_some_and(|doc| PRONOUNS.iter().any(|word| doc.starts_with(word)));
        if starts_with_pronoun && !is_in_doc_comment {
            violations.push((number, "begin a doc comment with its subject"));
        }
        is_in_doc_comment = doc.is_some();

        // `let (Some(a), Some(b)) = (x, y) else` is one condition.
        let is_let_else = line.starts_with("let (Some(");
        if line.starts_with("let (") && !is_let_else && is_tuple_literal(line) {
            violations.push((number, "use one `let` for each binding"));
        }
        if line.contains(".filter(|_|") {
            violations.push((number, "use `if` for a condition that does not depend on the value"));
        }
    }
    violations
}

/// Whether the value of a `let` is a tuple, as opposed to an expression that only starts with a parenthesis.
fn is_tuple_literal(line: &str) -> bool {
    let Some((_, value)) = line.split_once(") = (") else {
        return false;
    };
    let mut depth = 0;
    for character in value.chars() {
        match character {
            '(' | '[' | '{' => depth += 1,
            ',' if depth == 0 => return true,
            ')' if depth == 0 => return false,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }
    // rustfmt has put each element on a line of its own.
    value.is_empty()
}

/// The name of the struct, enum or trait that a line defines.
fn defined_type(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace().skip_while(|word| word.starts_with("pub"));
    if !["struct", "enum", "trait"].contains(&words.next()?) {
        return None;
    }
    words.next()?.split(|c: char| !c.is_alphanumeric()).next()
}
