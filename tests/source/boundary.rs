//! Tests that no panic can reach C.

use kraft_testing::files::in_repository;

use super::files::{rust_files, without_tests};

/// The entry points that only return a constant or call C.
const TRIVIAL: [&str; 2] = ["plugin_register", "plugin_describe"];

#[test]
fn each_function_that_c_calls_catches_panics() {
    let mut count = 0;
    for file in rust_files(&in_repository("src/epan")) {
        for rest in without_tests(&file).split("extern \"C\" fn ").skip(1) {
            let (function, _) = rest.split_once("\n}\n").expect("a function ends");
            let (name, _) = function.split_once('(').expect("a function has parameters");
            let is_guarded = ["with_plugin(", "without_running_queue(", "catch_panic("]
                .iter()
                .any(|guard| function.contains(guard));
            assert!(is_guarded || TRIVIAL.contains(&name), "{name} in {}", file.display());
            count += 1;
        }
    }
    assert!(count > 30, "only {count} entry points were found");
}
