//! Reads the file that the user has named, or the files in a folder and below it.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use walkdir::{DirEntry, WalkDir};

use kraft_protocol::util::limits;

use super::index::Sources;
use crate::problem::SchemaFormat;

/// Reads the schemas at a path. The error is a clause that says why there are none.
pub(crate) fn read_schemas(path: &Path) -> Result<Sources, String> {
    let describe = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => "does not exist".to_owned(),
        _ => format!("cannot be read ({error})"),
    };
    let mut sources = Sources::default();
    if path.is_dir() {
        fs::read_dir(path).map_err(describe)?;
        add_folder(path, &mut sources);
    } else {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        sources.add_only_file(without_text_extension(&name), &read_text(path).map_err(describe)?)?;
    }
    Ok(sources)
}

fn add_folder(folder: &Path, sources: &mut Sources) {
    // Hidden files are those of Git, of editors, and of macOS in archives.
    let is_visible = |entry: &DirEntry| !entry.file_name().as_encoded_bytes().starts_with(b".");
    // The order makes the results the same on all machines, and lets the limit hit subfolders first.
    let walk = WalkDir::new(folder).min_depth(1).follow_links(true);
    let walk = walk.sort_by_key(|entry| (entry.file_type().is_dir(), entry.file_name().to_owned()));
    let relative = |path: &Path| {
        path.strip_prefix(folder)
            .unwrap_or(path)
            .to_string_lossy()
            .replace('\\', "/")
    };
    for (count, entry) in walk.into_iter().filter_entry(is_visible).enumerate() {
        if count == limits::SCHEMA_FOLDER_ENTRIES {
            return sources.note_unread(format!(
                "Only the first {} files of the folder were read",
                limits::SCHEMA_FOLDER_ENTRIES
            ));
        }
        match entry {
            Ok(entry) => add_entry(&relative(entry.path()), &entry, sources),
            Err(error) => {
                if let (Some(path), Some(cause)) = (error.path(), error.io_error()) {
                    sources.note_unread(format!("{} cannot be read ({cause})", relative(path)));
                }
            }
        }
    }
}

fn add_entry(path: &str, entry: &DirEntry, sources: &mut Sources) {
    let path = without_text_extension(path);
    if SchemaFormat::of_file(path).is_none() {
        let name = entry.file_name().to_string_lossy();
        if entry.file_type().is_file() && name.split('.').next().is_some_and(|stem| stem.parse::<u64>().is_ok()) {
            sources.note_unread(format!("{path} was skipped because of its extension"));
        }
        return;
    }
    // Opening a named pipe would block.
    let text = if entry.file_type().is_file() {
        read_text(entry.path())
    } else {
        Err(io::Error::other("not a regular file"))
    };
    match text {
        Ok(text) => sources.add_file(path, Ok(&text)),
        Err(error) => sources.add_file(path, Err(format!("it cannot be read ({error})"))),
    }
}

/// `1.proto` for `1.proto.txt`. Notepad adds that extension, and Windows hides it.
fn without_text_extension(path: &str) -> &str {
    let rest = path.strip_suffix(".txt");
    rest.filter(|rest| SchemaFormat::of_file(rest).is_some())
        .unwrap_or(path)
}

fn read_text(path: &Path) -> io::Result<String> {
    let too_large = || io::Error::other(format!("larger than {} GiB", limits::SCHEMA_FILE_BYTES >> 30));
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    if size > limits::SCHEMA_FILE_BYTES {
        return Err(too_large());
    }
    // A pipe has no size.
    let mut bytes = Vec::with_capacity(size as usize);
    if file.take(limits::SCHEMA_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > limits::SCHEMA_FILE_BYTES {
        return Err(too_large());
    }
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}
