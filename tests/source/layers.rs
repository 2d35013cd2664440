//! Tests that the imports in `src` go one way.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::files::{in_repository, rust_files, without_tests};

/// A path in the crate, without `crate::`: `["net", "tcp", "TcpEvent"]`.
type ModulePath = Vec<String>;

#[test]
fn a_folder_imports_only_lower_layers() {
    let layers = layers();
    let entries = fs::read_dir(in_repository("src")).expect("the folder exists").count();
    assert_eq!(layers.len(), entries - 1, "lib.rs lists every folder of src");

    for (index, layer) in layers.iter().enumerate() {
        let higher_layers = &layers[index + 1..];
        for file in rust_files(&in_repository("src").join(layer)) {
            for path in imported_paths(&file) {
                assert!(
                    !higher_layers.contains(&path[0].as_str()),
                    "{} imports {path:?}",
                    file.display()
                );
            }
        }
    }
}

#[test]
fn files_do_not_import_each_other_in_a_cycle() {
    // A folder's `mod.rs` lists its files, and they use its types. The command is a crate of its own.
    let mut files = rust_files(&in_repository("src"));
    files.retain(|file| !file.ends_with("mod.rs") && !file.ends_with("lib.rs") && module_of(file)[0] != "bin");

    let mut remaining: BTreeMap<&PathBuf, BTreeSet<&PathBuf>> = BTreeMap::new();
    for file in &files {
        let imports = remaining.entry(file).or_default();
        for path in imported_paths(file) {
            imports.extend(files.iter().find(|other| path.starts_with(&module_of(other))));
        }
        imports.remove(file);
    }
    let import_count: usize = remaining.values().map(BTreeSet::len).sum();
    assert!(import_count > 300, "only {import_count} imports were found");

    // Remove the files that import none of the remaining ones, until only cycles and their users are left.
    loop {
        let is_leaf = |file: &&PathBuf| remaining[file].iter().all(|import| !remaining.contains_key(import));
        let Some(leaf) = remaining.keys().copied().find(is_leaf) else {
            break;
        };
        remaining.remove(leaf);
    }
    assert!(
        remaining.is_empty(),
        "these are in a cycle, or import one: {:#?}",
        remaining.keys()
    );
}

#[test]
fn a_subject_of_the_checks_uses_only_the_rules_of_another() {
    let mut shared_rules = 0;
    for file in rust_files(&in_repository("src/checks")) {
        let own = module_of(&file);
        for path in imported_paths(&file)
            .iter()
            .filter(|path| path.len() > 2 && path[0] == "checks")
        {
            let is_subject = in_repository("src/checks").join(&path[1]).is_dir();
            if is_subject && own.get(1).is_some_and(|subject| *subject != path[1]) {
                let item = &path[path.len() - 1];
                assert_eq!(*item, item.to_uppercase(), "{} imports {path:?}", file.display());
                shared_rules += 1;
            }
        }
    }
    assert!(shared_rules > 5, "only {shared_rules} imports were found");
}

/// The folders of `src` in the order that `lib.rs` documents, lowest layer first.
fn layers() -> Vec<&'static str> {
    let lib = include_str!("../../src/lib.rs");
    let (_, rest) = lib.split_once("modules to its left:").expect("lib.rs lists the layers");
    let (list, _) = rest.split_once('.').expect("the sentence ends");
    list.split('`').skip(1).step_by(2).collect()
}

/// The module that a file defines.
fn module_of(file: &Path) -> ModulePath {
    let relative = file.strip_prefix(in_repository("src")).expect("the file is in src");
    let relative = relative.with_extension("");
    let parts = relative.iter().map(|part| part.to_string_lossy().into_owned());
    parts.filter(|part| part != "mod").collect()
}

/// The paths that a file names with `crate::` or `super::`, outside of comments and tests.
fn imported_paths(file: &Path) -> Vec<ModulePath> {
    let text = without_tests(file);
    let code: String = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    let mut parent = module_of(file);
    parent.pop();

    let mut paths = Vec::new();
    for (prefix, base) in [("crate::", Vec::new()), ("super::", parent)] {
        for rest in code.split(prefix).skip(1) {
            let length = rest.find(|c: char| !c.is_alphanumeric() && !"_:".contains(c));
            let (start, rest) = rest.split_at(length.unwrap_or(0));
            // `a::{b, c}` may name the files `b` and `c`.
            let group = rest.strip_prefix('{').and_then(|group| group.split('}').next());
            for end in group.unwrap_or("").split(',') {
                let mut path = base.clone();
                path.extend(format!("{start}{}", end.trim()).split("::").map(str::to_owned));
                paths.push(path);
            }
        }
    }
    paths
}
