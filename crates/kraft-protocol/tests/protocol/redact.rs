//! Tests the list of the fields that stay in a redacted capture. Whole captures are tested in kraft-capture.

use std::collections::BTreeSet;

use kraft_protocol::schema::{FieldSpec, FieldStyle, FieldType, MESSAGES};

const LIST: &str = include_str!("../../src/redact/fields.txt");

/// All string and bytes fields of the schema, each with its name in the list.
fn string_and_bytes_fields() -> Vec<(String, &'static FieldSpec)> {
    let mut fields = Vec::new();
    for message in MESSAGES {
        for field in message.fields() {
            if matches!(field.kind, FieldType::String | FieldType::Bytes | FieldType::Rest) {
                fields.push((format!("{}.{}", message.name(), field.name), *field));
            }
        }
    }
    fields
}

/// The lines of the list, each as a decision and a field.
fn decisions() -> Vec<(&'static str, &'static str)> {
    let lines = LIST.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| line.split_once(' ').expect("a line has a decision and a field"))
        .collect()
}

#[test]
fn each_string_and_bytes_field_has_a_decision() {
    let fields = string_and_bytes_fields();
    let in_schema: BTreeSet<&str> = fields.iter().map(|(name, _)| name.as_str()).collect();
    let listed: BTreeSet<&str> = decisions().iter().map(|(_, field)| *field).collect();

    let undecided = Vec::from_iter(in_schema.difference(&listed));
    assert!(
        undecided.is_empty(),
        "decide in crates/kraft-protocol/src/redact/fields.txt whether these may stay in an extract: {undecided:#?}"
    );
    assert_eq!(
        listed.difference(&in_schema).next(),
        None,
        "the schema has no such field"
    );
    assert_eq!(listed.len(), decisions().len(), "a field is listed twice");
}

#[test]
fn the_decisions_fit_what_the_schema_says_about_secrets() {
    let fields = string_and_bytes_fields();
    for (decision, name) in decisions() {
        for (_, field) in fields.iter().filter(|(other, _)| other == name) {
            let is_possible = match (field.style, field.kind) {
                (FieldStyle::Config, _) => decision == "config",
                (FieldStyle::Plain, FieldType::String) => {
                    ["name", "id", "keyword", "text", "overwrite"].contains(&decision)
                }
                _ if name == "EnvelopeRequest.ClientHostAddress" => decision == "name",
                _ => decision == "overwrite",
            };
            assert!(is_possible, "{decision} {name}");
        }
    }
}
