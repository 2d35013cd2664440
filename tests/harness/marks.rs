//! Removes the marks of problems and warnings from the output of a second pass, to compare it with a first pass.

use std::collections::BTreeMap;

/// Whether a text starts with `Problem 1` or `Warning 2`.
pub(crate) fn starts_with_mark(text: &str) -> bool {
    let number = text.strip_prefix("Problem ").or_else(|| text.strip_prefix("Warning "));
    number.is_some_and(|number| number.starts_with(|c: char| c.is_ascii_digit()))
}

/// A line of `-T fields` without the marks at the start of Info, and those at the end of `_ws.expert.message`.
pub(crate) fn fields_without_marks(line: &str) -> String {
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

/// The output of `-z expert` as the total in each heading, and the rows, each after the name of its severity.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct ExpertTable<'a> {
    pub totals: BTreeMap<&'a str, u32>,
    pub rows: Vec<(&'a str, &'a str)>,
}

impl ExpertTable<'_> {
    /// Parses the table.
    pub(crate) fn parse(printed: &str) -> ExpertTable<'_> {
        let mut table = ExpertTable::default();
        let mut severity = "";
        for line in printed.lines() {
            if let Some((name, total)) = line.strip_suffix(')').and_then(|line| line.split_once(" ("))
                && line.starts_with(char::is_alphabetic)
            {
                severity = name;
                table.totals.insert(name, total.parse().expect("a heading has a total"));
            }
            if line.trim_start().starts_with(char::is_numeric) {
                table.rows.push((severity, line));
            }
        }
        table
    }

    /// The table without the rows of marks, and without their share of the totals.
    pub(crate) fn without_marks(mut self) -> Self {
        self.rows.retain(|(severity, row)| {
            let is_mark = row
                .split_once("KRaft  ")
                .is_some_and(|(_, text)| starts_with_mark(text));
            if is_mark {
                let frequency = row.split_whitespace().next().and_then(|word| word.parse::<u32>().ok());
                *self.totals.entry(severity).or_default() -= frequency.expect("a row begins with its frequency");
            }
            !is_mark
        });
        self.totals.retain(|_, total| *total > 0);
        self
    }
}
