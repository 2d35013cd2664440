//! Tests that the imports within a crate go one way. Between crates, cargo ensures that.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use kraft_testing::corpus::list_folder;
use kraft_testing::files::in_repository;

use super::files::{rust_files, without_tests};

/// A path in a crate, without `crate::`: `["facts", "sasl", "SaslStep"]`.
type ModulePath = Vec<String>;

/// The crates with several layers, and those layers from the lowest. All other modules of a crate are at the place of `*`.
const LAYERS: [(&str, &[&str]); 3] = [
    ("kraft-protocol", &["util", "bytes", "views", "schema", "decode", "*"]),
    ("kraft-state", &["thresholds", "facts", "*"]),
    ("kraft-diagnosis", &["*", "checks"]),
];

#[test]
fn a_layer_imports_only_lower_layers() {
    for (name, layers) in LAYERS {
        let position = |module: &str| layers.iter().position(|layer| *layer == module);
        let level = |path: &ModulePath| position(&path[0]).or(position("*"));
        for file in rust_files(&in_repository("crates").join(name).join("src")) {
            let own_level = level(&module_of(&file));
            for path in imported_paths(&file) {
                assert!(level(&path) <= own_level, "{} imports {path:?}", file.display());
            }
        }
    }
}

#[test]
fn files_do_not_import_each_other_in_a_cycle() {
    let mut remaining = imports_between_files(&in_repository("src"));
    for folder in list_folder(&in_repository("crates")) {
        remaining.extend(imports_between_files(&folder.join("src")));
    }
    let import_count: usize = remaining.values().map(BTreeSet::len).sum();
    assert!(import_count > 300, "only {import_count} imports were found");

    // Remove the files that import none of the remaining ones, until only cycles and their users are left.
    loop {
        let is_leaf = |file: &&PathBuf| remaining[*file].iter().all(|import| !remaining.contains_key(import));
        let Some(leaf) = remaining.keys().find(is_leaf).cloned() else {
            break;
        };
        remaining.remove(&leaf);
    }
    assert!(
        remaining.is_empty(),
        "these are in a cycle, or import one: {:#?}",
        remaining.keys()
    );
}

#[test]
fn a_subject_of_the_checks_uses_only_the_rules_of_another() {
    let checks = in_repository("crates/kraft-diagnosis/src/checks");
    let mut shared_rules = 0;
    for file in rust_files(&checks) {
        let own = module_of(&file);
        for path in imported_paths(&file)
            .iter()
            .filter(|path| path.len() > 2 && path[0] == "checks")
        {
            let is_subject = checks.join(&path[1]).is_dir();
            if is_subject && own.get(1).is_some_and(|subject| *subject != path[1]) {
                let item = &path[path.len() - 1];
                assert_eq!(*item, item.to_uppercase(), "{} imports {path:?}", file.display());
                shared_rules += 1;
            }
        }
    }
    assert!(shared_rules > 5, "only {shared_rules} imports were found");
}

/// Somebody who changes recognition, framing or matching must not have to know the facts of the diagnosis.
#[test]
fn the_dissector_uses_no_state_of_the_diagnosis() {
    const DISSECTOR: [&str; 4] = [
        "kraft-state/src/pdu/conversation.rs",
        "kraft-analysis/src/classify.rs",
        "kraft-analysis/src/read.rs",
        "kraft-analysis/src/snapshot.rs",
    ];
    const OWN_PARTS: [&str; 7] = [
        "names",
        "now",
        "capture",
        "connections",
        "connection",
        "connection_mut",
        "add_connection",
    ];
    /// The offsets that are shown with produced records, the servers that are known to speak Kafka, and lost segments.
    const EXCEPTIONS: [&str; 3] = ["partitions.appends", "is_known_server", "record_gap"];

    for file in DISSECTOR {
        let code: String = code_of(&in_repository("crates").join(file))
            .split_whitespace()
            .collect();
        let uses: Vec<&str> = code.split("state.").skip(1).collect();
        assert!(!uses.is_empty(), "{file} no longer uses the state");
        assert!(!code.contains("engine"), "{file} uses the engine");
        for rest in uses {
            let is_named = |part: &&str| {
                let after = rest.strip_prefix(part);
                after.is_some_and(|after| !after.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
            };
            assert!(
                OWN_PARTS.iter().chain(&EXCEPTIONS).any(is_named),
                "{file} uses state.{rest:.40}"
            );
        }
    }
}

/// For each file in the `src` of a crate, the other files that it imports.
fn imports_between_files(src: &Path) -> BTreeMap<PathBuf, BTreeSet<PathBuf>> {
    // A folder's `mod.rs` lists its files, and they use its types.
    let mut files = rust_files(src);
    files.retain(|file| !file.ends_with("mod.rs") && !file.ends_with("lib.rs"));

    let mut imports_by_file = BTreeMap::new();
    for file in &files {
        let mut imports = BTreeSet::new();
        for path in imported_paths(file) {
            imports.extend(files.iter().find(|other| path.starts_with(&module_of(other))).cloned());
        }
        imports.remove(file);
        imports_by_file.insert(file.clone(), imports);
    }
    imports_by_file
}

/// The module that a file defines.
fn module_of(file: &Path) -> ModulePath {
    let src = file
        .ancestors()
        .find(|folder| folder.ends_with("src"))
        .expect("the file is in src");
    let relative = file.strip_prefix(src).expect("an ancestor is a prefix");
    let relative = relative.with_extension("");
    let parts = relative.iter().map(|part| part.to_string_lossy().into_owned());
    parts.filter(|part| part != "mod").collect()
}

/// The text of a file without its comments and tests.
fn code_of(file: &Path) -> String {
    let text = without_tests(file);
    text.lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect()
}

/// The paths that a file names with `crate::` or `super::`, outside of comments and tests.
fn imported_paths(file: &Path) -> Vec<ModulePath> {
    let code = code_of(file);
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
