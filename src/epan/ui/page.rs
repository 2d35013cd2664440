//! The places for the report as a page of HTML, and for other files with private data.

use std::env;
use std::io;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// A file in `folder` that does not exist.
pub(super) fn unused_path(folder: &Path) -> PathBuf {
    let names = ["kafka.html".to_owned()]
        .into_iter()
        .chain((2..).map(|number: u64| format!("kafka-{number}.html")));
    let mut paths = names.map(|name| folder.join(name));
    paths
        .find(|path| !path.exists())
        .expect("there are more names than files")
}

/// A folder that only the user can enter, and that is deleted when it is dropped.
pub(super) fn private_folder() -> Result<TempDir, String> {
    let mut builder = tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    let message = |_: io::Error| format!("No folder can be created in {}", env::temp_dir().display());
    builder.prefix("kraft-").tempdir().map_err(message)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_suggested_file_does_not_exist_and_a_private_folder_goes_with_its_files() {
        let folder = private_folder().unwrap();
        #[cfg(unix)]
        assert_eq!(
            std::os::unix::fs::MetadataExt::mode(&folder.path().metadata().unwrap()) & 0o777,
            0o700
        );
        for name in ["kafka.html", "kafka-2.html", "kafka-3.html"] {
            let path = unused_path(folder.path());
            assert_eq!(path, folder.path().join(name));
            fs::write(path, "").unwrap();
        }
        let path = folder.path().to_owned();
        drop(folder);
        assert!(!path.exists());
    }
}
