//! Tests that no panic can reach C, and that entry points say what they require of pointers from C.

use kraft_testing::files::in_repository;

use super::files::{rust_files, without_tests};

/// The entry points that only return a constant or their argument.
const TRIVIAL: [&str; 2] = ["plugin_describe", "same_file"];

#[test]
fn each_function_that_c_calls_catches_panics() {
    let mut count = 0;
    for file in rust_files(&in_repository("src/epan")) {
        let code = without_tests(&file);
        for (at, keywords) in code.match_indices("extern \"C\" fn ") {
            let line = code[..at].rsplit('\n').next().unwrap_or_default();
            let indentation = &line[..line.len() - line.trim_start().len()];
            let (function, _) = code[at + keywords.len()..]
                .split_once(&format!("\n{indentation}}}\n"))
                .expect("a function ends");
            let (name, _) = function.split_once(['(', '<']).expect("a function has parameters");
            let is_guarded = ["enter(", "store_and_run(", "catch_panic("]
                .iter()
                .any(|guard| function.contains(guard));
            assert!(is_guarded || TRIVIAL.contains(&name), "{name} in {}", file.display());
            count += 1;
        }
    }
    assert!(count > 30, "only {count} entry points were found");
}

/// Clippy checks this only for public functions, and the entry points are private.
#[test]
fn each_function_that_gets_a_pointer_from_c_is_unsafe_and_has_a_safety_section() {
    let mut count = 0;
    for file in rust_files(&in_repository("src/epan")) {
        for paragraph in without_tests(&file).split("\n\n") {
            let Some((head, rest)) = paragraph.split_once("extern \"C\" fn ") else {
                continue;
            };
            let (signature, _) = rest.split_once('{').expect("a function has a body");
            if signature.contains('*') {
                assert!(head.ends_with("unsafe "), "{signature} is not unsafe");
                assert!(head.contains("/// # Safety\n"), "{signature} has no Safety section");
                count += 1;
            }
        }
    }
    assert!(count > 20, "only {count} entry points with pointers were found");
}
