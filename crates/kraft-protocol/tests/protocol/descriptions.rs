//! Tests that each field, filter, API and metadata record has a meaning.

use kraft_protocol::schema::{APIS, FILTERS, MESSAGES, METADATA_RECORDS, description, purpose};

fn words(text: &str) -> String {
    text.to_lowercase()
        .replace(|character: char| !character.is_alphanumeric(), "")
}

#[test]
fn each_field_has_a_description_that_says_more_than_its_name() {
    let mut missing = Vec::new();
    for message in MESSAGES {
        for (ord, field) in (0..).zip(message.fields()).skip(1) {
            let text = words(description(message.field_id(ord)));
            if text.trim_start_matches("the").len() <= words(field.name).len()
                && (text.is_empty() || text.ends_with(&words(field.name)))
            {
                missing.push(format!("{}:{}", message.name(), field.name));
            }
        }
    }
    assert!(
        missing.is_empty(),
        "add these to src/schema/descriptions.txt: {missing:?}"
    );
}

#[test]
fn each_filter_has_a_description() {
    let bare = FILTERS
        .iter()
        .filter(|filter| filter.description.is_empty() || filter.description.to_bytes().ends_with(b" "));
    let names = Vec::from_iter(bare.map(|filter| filter.name));
    assert!(
        names.is_empty(),
        "their fields differ, so add these to src/schema/descriptions.txt: {names:?}"
    );
}

#[test]
fn each_api_and_each_metadata_record_has_a_purpose() {
    let records = METADATA_RECORDS.iter().flatten().map(|record| record.name());
    let missing = Vec::from_iter(
        APIS.iter()
            .map(|api| api.name)
            .chain(records)
            .filter(|name| purpose(name).is_none()),
    );
    assert!(missing.is_empty(), "add these to src/schema/purposes.txt: {missing:?}");
}
