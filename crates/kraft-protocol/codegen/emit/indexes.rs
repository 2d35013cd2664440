//! Generates the tables that find a message by its API key or its record type.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::code::{message_reference, versions_code, write_table};
use super::titles::capitalize;
use crate::definitions::MessageDef;
use crate::overlay;
use crate::types::MessageKind;

/// Writes the tables `APIS`, `METADATA_RECORDS` and `COORDINATOR_RECORDS`.
pub(super) fn write_indexes(out: &mut String, messages: &[MessageDef]) {
    write_table(out, "All APIs, by their keys.", "APIS", "Api", &api_rows(messages));
    write_table(
        out,
        "All records of the metadata log, by their numbers.",
        "METADATA_RECORDS",
        "Option<&MessageSpec>",
        &metadata_record_rows(messages),
    );
    write_coordinator_tables(out, messages);
}

/// The rows of the table `APIS`, which is indexed by API key.
fn api_rows(messages: &[MessageDef]) -> Vec<String> {
    let requests: BTreeMap<i16, &MessageDef> = messages
        .iter()
        .filter(|message| message.kind == MessageKind::Request)
        .filter_map(|message| Some((message.key?, message)))
        .collect();

    let mut rows = Vec::new();
    for (key, request) in requests {
        let Some(name) = request.name.strip_suffix("Request") else {
            panic!("{} is not the name of a request", request.name);
        };
        assert_eq!(rows.len() as i16, key, "{name}: the API keys have a gap");
        let Some(response) = find_message(messages, MessageKind::Response, key) else {
            panic!("{name} has no response");
        };
        assert_eq!(
            request.flexible, response.flexible,
            "{name}: request and response are flexible in different versions"
        );

        let on_controllers = request.listeners.iter().any(|listener| listener == "controller");
        let quirks = match overlay::QUIRKS.iter().find(|(api, _)| *api == name) {
            Some((_, fields)) => format!("ApiQuirks {{ {fields}, ..ApiQuirks::NONE }}"),
            None => "ApiQuirks::NONE".to_owned(),
        };
        let lowest = request.lowest_in_kafka_4.unwrap_or(0);
        let with_header_v3 = versions_code(request.with_header_v3);
        let request = message_reference(request);
        let response = message_reference(response);
        rows.push(format!(
            "Api {{ name: {name:?}, request: {request}, response: {response}, on_controllers: {on_controllers}, \
             lowest_in_kafka_4: {lowest}, with_header_v3: {with_header_v3}, quirks: {quirks} }}"
        ));
    }
    rows
}

/// The rows of the table `METADATA_RECORDS`, which is indexed by record type. Some numbers were never used.
fn metadata_record_rows(messages: &[MessageDef]) -> Vec<String> {
    let records = messages.iter().filter(|message| message.kind == MessageKind::Metadata);
    let last = records.filter_map(|message| message.key).max().unwrap_or(-1);
    (0..=last)
        .map(|number| match find_message(messages, MessageKind::Metadata, number) {
            Some(message) => format!("Some({})", message_reference(message)),
            None => "None".to_owned(),
        })
        .collect()
}

/// Writes the table `COORDINATOR_RECORDS`, and for each topic an enumeration with the names of its record types.
fn write_coordinator_tables(out: &mut String, messages: &[MessageDef]) {
    let mut rows = Vec::new();
    let mut names_by_topic: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for key in messages
        .iter()
        .filter(|message| message.kind == MessageKind::CoordinatorKey)
    {
        let (Some(name), Some(topic), Some(number)) = (key.name.strip_suffix("Key"), &key.topic, key.key) else {
            panic!("{} is not the name of a key, or has no topic or number", key.name);
        };
        let is_its_value = |message: &&MessageDef| {
            message.kind == MessageKind::CoordinatorValue && message.topic == key.topic && message.key == key.key
        };
        let Some(value) = messages.iter().find(is_its_value) else {
            panic!("{name} has no value");
        };
        assert_eq!(key.versions, Some((0, 0)), "{name}: a key cannot have versions");

        let topic = topic.trim_start_matches('_');
        let variant: String = topic.split('_').map(capitalize).collect();
        let key = message_reference(key);
        let value = message_reference(value);
        rows.push(format!(
            "CoordinatorRecordType {{ name: {name:?}, topic: CoordinatorTopic::{variant}, key: {key}, value: {value} }}"
        ));
        names_by_topic
            .entry(topic)
            .or_default()
            .push(format!("({number}, {name:?})"));
    }

    let doc = "All records of the coordinators' topics.";
    write_table(out, doc, "COORDINATOR_RECORDS", "CoordinatorRecordType", &rows);
    for (topic, names) in names_by_topic {
        let constant = topic.to_uppercase();
        let names = names.join(", ");
        let _ = writeln!(out, "static {constant}_TYPES: &values::Enumeration = &[{names}];");
    }
}

fn find_message(messages: &[MessageDef], kind: MessageKind, key: i16) -> Option<&MessageDef> {
    messages
        .iter()
        .find(|message| message.kind == kind && message.key == Some(key))
}
