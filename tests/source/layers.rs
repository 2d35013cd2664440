//! Tests that the imports within a crate go one way. Between crates, cargo ensures that.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use kraft_testing::corpus::list_folder;
use kraft_testing::files::in_repository;

use super::files::without_tests;
use super::imports::{Import, ModulePath, imports_of_crate, imports_of_files};

/// The layers of `src/epan`, from the lowest.
const PLUGIN_LAYERS: [&str; 10] = [
    "wrappers",
    "program",
    "fields",
    "state",
    "paint",
    "ui",
    "dissect",
    "ahead",
    "transport",
    "register",
];

/// The crates with several layers, and those layers from the lowest. All other modules of a crate are at the place of `*`.
const LAYERS: [(&str, &[&str]); 5] = [
    ("kraft-protocol", &["util", "bytes", "views", "schema", "decode", "*"]),
    (
        "kraft-state",
        &["thresholds", "facts", "model", "state", "query", "update"],
    ),
    ("kraft-diagnosis", &["*", "vocabulary", "engine", "judge", "checks"]),
    (
        "kraft-report",
        &[
            "data", "words", "select", "sections", "tables", "collect", "build", "summary", "text", "html",
        ],
    ),
    (
        "kraft-capture",
        &["file", "log", "network", "stream", "pasted", "encode", "extract", "api"],
    ),
];

#[test]
fn a_layer_imports_only_lower_layers() {
    for (name, layers) in LAYERS {
        let imports = imports_of_crate(&in_repository("crates").join(name).join("src"));
        assert_imports_go_down(name, &imports, layers, 0);
    }
}

#[test]
fn a_layer_of_the_plugin_imports_only_lower_layers() {
    let is_in_plugin = |path: &ModulePath| path.first().is_some_and(|module| module == "epan");
    let mut imports = imports_of_crate(&in_repository("src"));
    imports.retain(|import| is_in_plugin(&import.user) && is_in_plugin(&import.provider));
    assert_imports_go_down("src/epan", &imports, &PLUGIN_LAYERS, 1);
}

/// The layer of a module is the part of its path at `depth`.
fn assert_imports_go_down(name: &str, imports: &[Import], layers: &[&str], depth: usize) {
    for layer in layers.iter().filter(|layer| **layer != "*") {
        let is_in_layer = |path: &ModulePath| path.get(depth).is_some_and(|module| module == layer);
        let is_found = |import: &Import| is_in_layer(&import.user) || is_in_layer(&import.provider);
        assert!(imports.iter().any(is_found), "{name} has no layer {layer}");
    }
    let position = |module: &str| layers.iter().position(|layer| *layer == module);
    let level = |path: &ModulePath| {
        let own_position = path.get(depth).and_then(|module| position(module));
        own_position.or(position("*")).unwrap_or(layers.len())
    };
    let goes_up = |import: &&Import| level(&import.provider) > level(&import.user);
    let wrong_imports: Vec<String> = imports.iter().filter(goes_up).map(describe).collect();
    assert!(wrong_imports.is_empty(), "{name}:\n{}", wrong_imports.join("\n"));
}

#[test]
fn files_and_folders_do_not_import_each_other_in_a_cycle() {
    let mut packages = list_folder(&in_repository("crates"));
    packages.push(in_repository(""));
    let mut import_count = 0;
    let mut cycles = Vec::new();
    for package in packages {
        let imports = imports_of_crate(&package.join("src"));
        import_count += imports.len();
        for import in imports_in_cycles(&imports) {
            cycles.push(format!("{}: {import}", package.display()));
        }
    }
    assert!(import_count > 3000, "only {import_count} imports were found");
    assert!(cycles.is_empty(), "these imports form cycles:\n{}", cycles.join("\n"));
}

#[test]
fn a_cycle_through_the_crate_root_is_found() {
    let cycles_with = |second_file: &str| {
        imports_in_cycles(&imports_of_files(&[
            ("lib.rs", "mod a; mod b; pub use a::A; pub use b::{B as Other};"),
            ("a.rs", "use crate::Other; pub struct A(Other);"),
            ("b.rs", second_file),
        ]))
    };
    assert_eq!(cycles_with("pub struct B(crate::A);"), ["a uses b::B", "b uses a::A"]);
    assert_eq!(cycles_with("// crate::A\npub const B: &str = \"crate::A\";"), [""; 0]);
}

#[test]
fn a_cycle_between_a_mod_rs_and_its_file_is_found() {
    let imports = imports_of_files(&[
        ("lib.rs", "mod a;"),
        ("a/mod.rs", "mod b; pub use b::B; pub struct A(B);"),
        ("a/b.rs", "use super::A; pub struct B(Box<A>);"),
    ]);
    assert_eq!(imports_in_cycles(&imports), ["a uses a::b::B", "a::b uses a::A"]);
}

#[test]
fn a_cycle_between_folders_is_found_although_their_files_have_none() {
    let imports = imports_of_files(&[
        ("lib.rs", "mod a; mod b;"),
        ("a/mod.rs", "mod low; mod high; pub use low::Low;"),
        ("a/low.rs", "pub struct Low;"),
        (
            "a/high.rs",
            "use crate::{a::Low, b::{self}}; fn run(_: Low) { b::inner::run() }",
        ),
        ("b/mod.rs", "pub mod inner;"),
        ("b/inner.rs", "use crate::a; pub fn run() -> a::Low { a::Low }"),
    ]);
    let expected = ["a::high uses b::inner::run", "b::inner uses a::low::Low"];
    assert_eq!(imports_in_cycles(&imports), expected);
}

#[test]
fn a_subject_of_the_checks_uses_only_the_rules_of_another() {
    let src = in_repository("crates/kraft-diagnosis/src");
    let subject_of = |path: &ModulePath| match path.as_slice() {
        [checks, subject, ..] if checks == "checks" => Some(subject.clone()),
        _ => None,
    };
    let mut shared_rules = 0;
    for import in imports_of_crate(&src) {
        let (Some(own), Some(other)) = (subject_of(&import.user), subject_of(&import.provider)) else {
            continue;
        };
        if own != other && src.join("checks").join(other).is_dir() {
            assert_eq!(import.item, import.item.to_uppercase(), "{}", describe(&import));
            shared_rules += 1;
        }
    }
    assert!(shared_rules > 5, "only {shared_rules} imports were found");
}

/// Somebody who changes recognition, framing or matching must not have to know the facts of the diagnosis.
#[test]
fn the_dissector_uses_no_state_of_the_diagnosis() {
    const DISSECTOR: [&str; 4] = [
        "kraft-state/src/update/pdu/conversation.rs",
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

/// Describes the imports by which the files and subfolders of a folder use each other in a cycle.
fn imports_in_cycles(imports: &[Import]) -> Vec<String> {
    let mut graph: BTreeMap<ModulePath, BTreeSet<ModulePath>> = BTreeMap::new();
    for import in imports {
        let (user, provider) = siblings_of(import);
        graph.entry(user).or_default().insert(provider);
    }
    let is_in_cycle = |import: &&Import| {
        let (user, provider) = siblings_of(import);
        let mut reached = BTreeSet::new();
        let mut pending = vec![provider];
        while let Some(module) = pending.pop() {
            if reached.insert(module.clone()) {
                pending.extend(graph.get(&module).into_iter().flatten().cloned());
            }
        }
        reached.contains(&user)
    };
    imports.iter().filter(is_in_cycle).map(describe).collect()
}

/// The two entries of one folder that contain the user and the provider of an import. A `mod.rs` is an entry like any other file.
fn siblings_of(import: &Import) -> (ModulePath, ModulePath) {
    let pairs = import.user.iter().zip(&import.provider);
    let depth = pairs.take_while(|(user, provider)| user == provider).count();
    let entry = |path: &ModulePath| {
        let name = path.get(depth).map_or("mod", String::as_str);
        [&path[..depth], &[name.to_owned()]].concat()
    };
    (entry(&import.user), entry(&import.provider))
}

fn describe(import: &Import) -> String {
    let name = |path: &ModulePath| {
        if path.is_empty() {
            "crate".to_owned()
        } else {
            path.join("::")
        }
    };
    format!(
        "{} uses {}::{}",
        name(&import.user),
        name(&import.provider),
        import.item
    )
}

/// The text of a file without its comments and tests.
fn code_of(file: &Path) -> String {
    let text = without_tests(file);
    text.lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect()
}
