//! Tests that `tests/slow.txt` follows the names of the tests.

use std::env;
use std::process::Command;

#[test]
fn each_line_names_a_test_or_a_module() {
    let program = env::current_exe().expect("the test program has a path");
    let listing = Command::new(program)
        .arg("--list")
        .output()
        .expect("the test program should start");
    let tests = String::from_utf8_lossy(&listing.stdout);
    for name in include_str!("../slow.txt").lines() {
        let needs_plugin = name.starts_with("epan::") || name.starts_with("docs::pages::");
        let is_built = cfg!(feature = "plugin") || !needs_plugin;
        if is_built && !name.starts_with('#') {
            assert!(tests.lines().any(|test| test.starts_with(name)), "there is no {name}");
        }
    }
}
