//! Lists and reads the Rust files of this repository.

use std::fs;
use std::path::{Path, PathBuf};

/// All Rust files in a folder and its subfolders.
pub(super) fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).expect("the folder exists") {
        let path = entry.expect("the folder can be listed").path();
        if path.is_dir() {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

/// The text of a file up to its unit tests.
pub(super) fn without_tests(file: &Path) -> String {
    let text = fs::read_to_string(file).expect("the file can be read");
    match text.split_once("\nmod tests {") {
        Some((code, _)) => code.to_owned(),
        None => text,
    }
}
