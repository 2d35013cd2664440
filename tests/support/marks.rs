//! Removes the marks of problems and warnings from the output of a second pass, to compare it with a first pass.

/// Whether a text starts with `Problem 1` or `Warning 2`.
pub fn starts_with_mark(text: &str) -> bool {
    let number = text.strip_prefix("Problem ").or_else(|| text.strip_prefix("Warning "));
    number.is_some_and(|number| number.starts_with(|c: char| c.is_ascii_digit()))
}

/// A line of `-T fields` without the marks at the start of Info, and those at the end of `_ws.expert.message`.
pub fn fields_without_marks(line: &str) -> String {
    let fields: Vec<&str> = line.split('\t').map(field_without_marks).collect();
    fields.join("\t")
}

fn field_without_marks(field: &str) -> &str {
    if field.strip_prefix('[').is_some_and(starts_with_mark) {
        return field.split_once("] ").expect("a mark ends").1;
    }
    if starts_with_mark(field) {
        return "";
    }
    let mut commas = field.match_indices(',').map(|(at, _)| at);
    let end = commas.find(|at| starts_with_mark(&field[at + 1..]));
    &field[..end.unwrap_or(field.len())]
}

/// The rows of `-z expert` that are no marks, each after the name of its severity.
pub fn findings_without_marks(printed: &str) -> Vec<(&str, &str)> {
    let mut severity = "";
    let mut rows = Vec::new();
    for line in printed.lines() {
        let is_mark = line
            .split_once("KRaft  ")
            .is_some_and(|(_, text)| starts_with_mark(text));
        if line.starts_with(char::is_alphabetic) {
            severity = line.split(' ').next().unwrap_or_default();
        } else if line.trim_start().starts_with(char::is_numeric) && !is_mark {
            rows.push((severity, line));
        }
    }
    rows
}
