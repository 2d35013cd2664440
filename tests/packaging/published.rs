//! Tests the published files: Wireshark rejects a plugin for another version with a clear message, and the package names the authors
//! of all libraries in it.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use kraft_testing::corpus::{list_folder, name};
use kraft_testing::files::in_repository;
use object::{Object, ObjectSection, ObjectSymbol};

use crate::harness::tshark::{Tshark, minor_version, plugin, stdout_and_stderr, tshark};

/// The exported symbols that hold the Wireshark version for which the plugin was compiled.
const VERSION_SYMBOLS: [&str; 2] = ["plugin_want_major", "plugin_want_minor"];

#[test]
fn wireshark_rejects_a_plugin_for_another_version() {
    let [major, minor] = version();
    for other in [
        [major, minor + 2],
        [major, minor + 1],
        [major + 1, minor],
        [major - 1, minor],
    ] {
        let wanted = format!("{}.{}", other[0], other[1]);
        let tshark = Tshark::with_plugin(&wanted, &compiled_for(other));
        let capture = tshark.readable_copy(&in_repository("captures/healthy/v4-kafka-3.9.pcap"));

        let (frames, stderr) = tshark.output(&["-r", &capture, "-T", "fields", "-e", "frame.number"]);

        let message = format!("The plugin 'kraft.so' was compiled for Wireshark version {wanted}");
        assert_eq!(
            stderr.lines().filter(|line| line.contains("kraft")).count(),
            1,
            "{stderr}"
        );
        assert!(stderr.contains(&message), "{stderr}");
        assert_eq!(frames.lines().next(), Some("1"), "tshark goes on");
        assert!(
            !tshark.run(&["-G", "plugins"]).contains("kraft.so"),
            "{wanted} is loaded"
        );
    }
}

/// tshark 5.0 does not have these functions.
#[test]
fn the_plugin_imports_no_function_of_the_gui() {
    let bytes = plugin();
    let file = object::File::parse(&bytes[..]).expect("the plugin is a library");
    let mut names: Vec<&str> = file.dynamic_symbols().filter_map(|symbol| symbol.name().ok()).collect();
    assert!(names.contains(&"proto_register_protocol"));
    names.retain(|name| {
        ["plugin_if_", "ext_menubar_", "ext_toolbar_"]
            .iter()
            .any(|start| name.starts_with(start))
    });
    assert!(names.is_empty(), "{names:?}");
}

#[test]
fn the_package_names_the_authors_of_all_libraries() {
    let copyright = read("packaging/debian/copyright");
    let libraries = libraries(&["--edges=normal", "--depth=1", "--no-dedupe"]);
    let names: Vec<&str> = libraries.iter().filter_map(|line| line.split(' ').next()).collect();
    assert!(names.contains(&"zstd") && names.contains(&"clap"), "{names:?}");
    for name in names {
        assert!(
            copyright.lines().any(|line| line == format!("Files: {name}")),
            "packaging/debian/copyright lacks {name}"
        );
    }
}

/// Otherwise, `./install.sh --test` builds the plugin and the command again, and tests other files than the installed ones.
#[test]
fn the_dev_dependencies_change_no_feature_of_a_library() {
    let installed = libraries(&["--edges=normal,build"]);
    let tested = libraries(&["--edges=normal,build,dev"]);
    assert!(tested.len() > installed.len());
    let changed: Vec<_> = installed.difference(&tested).collect();
    assert!(
        changed.is_empty(),
        "enable the tests' features of these in Cargo.toml: {changed:#?}"
    );
}

/// Otherwise, `cargo test -p CRATE` builds that library again after `cargo test`, and all our crates that use it.
#[test]
fn each_crate_alone_has_the_features_of_the_workspace() {
    const EDGES: &str = "--edges=normal,build,dev";

    let in_workspace = libraries(&[EDGES]);
    let folders = list_folder(&in_repository("crates"));
    let crates = folders.iter().map(|folder| name(folder));
    for package in crates.chain([env!("CARGO_PKG_NAME")]) {
        let alone = libraries(&[EDGES, "--package", package]);
        let changed: Vec<_> = alone.difference(&in_workspace).collect();
        assert!(
            changed.is_empty(),
            "{package}: enable the other features of these in tests/support/Cargo.toml: {changed:#?}"
        );
    }
}

/// The libraries that `cargo tree` lists with these options, each with its version and its features.
fn libraries(options: &[&str]) -> BTreeSet<String> {
    let tree = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--color=never", "--prefix=none", "--format={p} {f}"])
        // Without a target, cargo omits the features for build scripts if one of our crates is used by both a build script and a test.
        .args(["--target", &host_target()])
        .args(options)
        .output()
        .expect("cargo should start");
    let (packages, _) = stdout_and_stderr(tree, options);
    // Our own crates have their paths.
    let is_library = |line: &&str| !line.is_empty() && !line.contains(env!("CARGO_MANIFEST_DIR"));
    // Cargo marks a library that it has listed before.
    let without_mark = |line: &str| line.trim_end_matches(" (*)").to_owned();
    packages.lines().filter(is_library).map(without_mark).collect()
}

/// The target triple of this machine.
fn host_target() -> String {
    let output = Command::new(env!("CARGO")).arg("-vV").output();
    let (text, _) = stdout_and_stderr(output.expect("cargo should start"), &["cargo", "-vV"]);
    let host = text.lines().find_map(|line| line.strip_prefix("host: "));
    host.expect("cargo should name its host").to_owned()
}

/// Returns the plugin, patched as if it had been compiled for another Wireshark version.
fn compiled_for(version: [u32; 2]) -> Vec<u8> {
    let mut bytes = plugin();
    for (name, number) in VERSION_SYMBOLS.into_iter().zip(version) {
        let at = symbol_offset(&bytes, name);
        bytes[at..at + 4].copy_from_slice(&number.to_ne_bytes());
    }
    bytes
}

/// Returns the file offset of an exported variable in a shared library.
fn symbol_offset(library: &[u8], name: &str) -> usize {
    let file = object::File::parse(library).expect("the plugin is a library");
    let symbol = file
        .dynamic_symbols()
        .find(|symbol| symbol.name() == Ok(name))
        .expect("the plugin should export the symbol");
    let section = symbol
        .section_index()
        .and_then(|index| file.section_by_index(index).ok())
        .expect("the symbol should have a section");
    let (start, _) = section.file_range().expect("the section should be in the file");
    (start + symbol.address() - section.address()) as usize
}

/// Returns the major and minor version of the installed Wireshark.
fn version() -> [u32; 2] {
    let version = minor_version(&tshark().run(&["--version"]));
    let (major, minor) = version.split_once('.').expect("a version has two numbers");
    [major, minor].map(|number| number.parse().expect("the value should be a number"))
}

fn read(path: &str) -> String {
    fs::read_to_string(in_repository(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}
