//! Tests that the folders of `tests` mirror those of `src`.

use std::collections::BTreeSet;
use std::fs;

use super::files::{in_repository, rust_files};
use crate::support::corpus::name;

#[test]
fn the_tests_of_a_layer_are_in_a_folder_with_its_name() {
    let layers = modules_in("src");
    let mut others = modules_in("tests");
    others.retain(|folder| !layers.contains(folder));
    assert_eq!(
        Vec::from_iter(others),
        ["cost", "docs", "packaging", "source", "support"]
    );
}

#[test]
fn each_subject_of_the_checks_has_a_folder_of_tests() {
    assert_eq!(modules_in("tests/checks"), modules_in("src/checks"));
}

/// The names of the subfolders that contain Rust code.
fn modules_in(folder: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(in_repository(folder)).expect("the folder exists") {
        let path = entry.expect("the folder can be listed").path();
        if path.is_dir() && !rust_files(&path).is_empty() {
            names.insert(name(&path).to_owned());
        }
    }
    names
}
