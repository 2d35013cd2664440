//! Finds the files of the repository, and makes folders for the files of a test.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// The absolute path of a file or folder in the repository. An absolute `path` is returned unchanged.
///
/// Cargo runs a test in the folder of its package, so a relative path only works in the root package.
pub fn in_repository(path: impl AsRef<Path>) -> PathBuf {
    let this_package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let repository = this_package.ancestors().nth(2).expect("this package is tests/support");
    repository.join(path)
}

/// Creates an empty folder in cargo's build output, where it can be inspected after a failure. Each test needs its own `name`.
pub fn empty_folder(name: &str) -> PathBuf {
    let program = env::current_exe().expect("the test program has a path");
    let folder = program.with_extension("tmp").join(name);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("the build output should be writable");
    folder
}

/// Writes a file into an [`empty_folder`] of the same name, and returns its path.
pub fn write_file(name: &str, content: impl AsRef<[u8]>) -> String {
    let path = empty_folder(name).join(name);
    fs::write(&path, content).expect("the build output should be writable");
    path.display().to_string()
}
