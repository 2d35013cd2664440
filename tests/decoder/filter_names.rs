//! Filter names must not change, because people use them in scripts, buttons and coloring rules. `src/schema/filter_names.txt`
//! contains every name with its type. The test fails if a name is gone or has another type.
//!
//! `UPDATE_EXPECT=1 cargo test filter_names` adds new names. It never removes any.

use std::collections::BTreeMap;
use std::env;
use std::fs;
use std::path::PathBuf;

use kraft::internals::schema::{FILTERS, FilterType};

#[test]
fn every_name_keeps_its_type() {
    let promised = promised();
    let is_bless = env::var_os("UPDATE_EXPECT").is_some();
    let now = names();
    for (name, class) in &promised {
        match now.get(name) {
            Some(now) => assert_eq!(now, class, "{name} has another type: people's filters break"),
            None => panic!("{name} is gone: people's filters break"),
        }
    }
    let new: Vec<&String> = now.keys().filter(|name| !promised.contains_key(*name)).collect();
    if is_bless && !new.is_empty() {
        assert!(env::var_os("CI").is_none(), "names are blessed by people, not by CI");
        let lines: String = now.iter().map(|(name, class)| format!("{name}\t{class}\n")).collect();
        return fs::write(file(), lines).expect("the list can be written");
    }
    assert!(
        new.is_empty(),
        "new names, to be added with UPDATE_EXPECT=1 once they are right: {new:?}"
    );
}

/// The names that were promised, and their types.
fn promised() -> BTreeMap<String, String> {
    let text = fs::read_to_string(file()).expect("the list can be read");
    let line = |line: &str| {
        line.split_once('\t')
            .map(|(name, class)| (name.to_owned(), class.to_owned()))
    };
    let lines: Vec<(String, String)> = text
        .lines()
        .map(|each| line(each).expect("a name, a tab, a type"))
        .collect();
    assert!(
        lines.is_sorted_by(|(a, _), (b, _)| a < b),
        "the list is sorted, and has no name twice"
    );
    lines.into_iter().collect()
}

/// The names that there are. One may be registered several times, with other names of values; its type is the same.
fn names() -> BTreeMap<String, String> {
    let mut names = BTreeMap::new();
    for filter in &FILTERS {
        let name = filter.name.to_str().expect("a name is ASCII");
        let class = type_of(filter.filter_type);
        let before = names.insert(name.to_owned(), class.clone());
        assert!(before.is_none_or(|before| before == class), "{name} has two types");
    }
    names
}

/// A type as filters see it, to which the width of a number up to 32 bits is nothing: that grows with a release of Kafka.
fn type_of(class: FilterType) -> String {
    match class {
        FilterType::Int8 | FilterType::Int16 | FilterType::Int32 => "Int".to_owned(),
        FilterType::Uint16 | FilterType::Uint32 => "Uint".to_owned(),
        class => format!("{class:?}"),
    }
}

fn file() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/schema/filter_names.txt")
}
