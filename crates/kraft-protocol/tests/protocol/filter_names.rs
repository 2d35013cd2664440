//! Filter names must not change, because people use them in scripts, buttons and coloring rules. `src/schema/filter_names.txt`
//! contains every name with its type. The test fails if a name is gone or has another type.
//!
//! `UPDATE_EXPECT=1 cargo test filter_names` adds new names. It never removes any.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{env, fs};

use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{FILTERS, FilterType, generated};

#[test]
fn every_name_keeps_its_type() {
    let published = published();
    let should_update = env::var_os("UPDATE_EXPECT").is_some();
    let current = names();
    for (name, filter_type) in &published {
        match current.get(name) {
            Some(current_type) => assert_eq!(
                current_type, filter_type,
                "{name} has another type, which breaks filters"
            ),
            None => panic!("{name} is gone, which breaks filters"),
        }
    }
    let new: Vec<&String> = current.keys().filter(|name| !published.contains_key(*name)).collect();
    if should_update && !new.is_empty() {
        assert!(env::var_os("CI").is_none(), "CI must not update the filter names");
        let lines: String = current
            .iter()
            .map(|(name, filter_type)| format!("{name}\t{filter_type}\n"))
            .collect();
        return fs::write(file(), lines).expect("the list should be writable");
    }
    assert!(
        new.is_empty(),
        "new names, to be added with UPDATE_EXPECT=1 once they are right: {new:?}"
    );
}

/// The published filter names and their types.
fn published() -> BTreeMap<String, String> {
    let text = fs::read_to_string(file()).expect("the list should be readable");
    let mut lines = Vec::new();
    for line in text.lines() {
        let (name, filter_type) = line
            .split_once('\t')
            .expect("a line should have a name, a tab and a type");
        lines.push((name.to_owned(), filter_type.to_owned()));
    }
    assert!(
        lines.is_sorted_by(|(a, _), (b, _)| a < b),
        "the list should be sorted and have no duplicates"
    );
    lines.into_iter().collect()
}

/// The current filter names and their types. A name may be registered several times with different value names, but
/// always with the same type.
fn names() -> BTreeMap<String, String> {
    let mut names = BTreeMap::new();
    for filter in &FILTERS {
        let name = filter.name.to_str().expect("a name is ASCII");
        let filter_type = type_of(filter.filter_type);
        let previous = names.insert(name.to_owned(), filter_type.clone());
        assert!(
            previous.is_none_or(|previous| previous == filter_type),
            "{name} has two types"
        );
    }
    names
}

/// A type as filters see it. The width of an integer up to 32 bits does not matter to them, and may grow with a Kafka
/// release.
fn type_of(filter_type: FilterType) -> String {
    match filter_type {
        FilterType::Int8 | FilterType::Int16 | FilterType::Int32 => "Int".to_owned(),
        FilterType::Uint16 | FilterType::Uint32 => "Uint".to_owned(),
        filter_type => format!("{filter_type:?}"),
    }
}

fn file() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/schema/filter_names.txt")
}

#[test]
fn no_plain_name_misses_a_nested_field_with_its_name_and_type() {
    const OF_MESSAGE_OR_RECORD: [&str; 7] = ["length", "api_key", "client_id", "version", "key", "value", "offset"];
    let names = names();
    for (name, filter_type) in &names {
        let (prefix, word) = name.rsplit_once('.').expect("each name begins with the protocol");
        let is_found_by_alias = generated::aliases()
            .any(|(alias, original)| alias.name() == format!("kraft.{word}") && original.name() == name.as_str());
        if prefix != "kraft" && !OF_MESSAGE_OR_RECORD.contains(&word) && !is_found_by_alias {
            assert_ne!(names.get(&format!("kraft.{word}")), Some(filter_type), "{name}");
        }
    }
}

/// Wireshark resolves a name such as `"BROKER"` with only one of the fields that share a filter name.
#[test]
fn no_filter_name_has_two_enumerations() {
    for filter in FILTERS
        .iter()
        .filter(|filter| !matches!(filter.names, ValueNames::None | ValueNames::Special(_)))
    {
        let namesakes = FILTERS.iter().filter(|other| other.name == filter.name);
        assert_eq!(namesakes.count(), 1, "{:?}", filter.name);
    }
}
