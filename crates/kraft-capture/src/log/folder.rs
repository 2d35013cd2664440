//! Finds Kafka's files among the paths that the user has named, and groups them by their partition.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use hashlink::LinkedHashMap;
use kraft_export::StoredPartition;
use kraft_protocol::decode::records::starts_like_batch;
use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::util::OrderBy;
use kraft_protocol::util::text::kafka_uuid;

use super::log_file::{LogFile, offset_in_name};
use crate::file::file_type::{Compression, starts_like_capture};
use crate::file::merge::cannot_read;
use crate::file::source::CaptureSource;

/// The names, or the extensions, of the other files in a partition's folder. The last five have batches, but Kafka is still
/// writing them, or no longer uses them.
const OTHER_FILES: &str = "index timeindex txnindex snapshot leader-epoch-checkpoint partition.metadata quorum-state \
    tmp deleted cleaned swap part";

/// The files of one partition.
#[derive(Debug)]
pub(crate) struct PartitionFiles {
    pub(super) partition: StoredPartition,
    /// In the order of their offsets.
    pub(super) segments: Vec<LogFile>,
    /// From the oldest to the newest.
    pub(super) snapshots: Vec<LogFile>,
}

impl PartitionFiles {
    /// The files whose records are listed. A snapshot repeats the log, so it is only listed without one.
    pub(super) fn listed(&self) -> &[LogFile] {
        if self.segments.is_empty() {
            &self.snapshots
        } else {
            &self.segments
        }
    }
}

/// What a path is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PathKind {
    /// A segment or a snapshot.
    Log,
    /// Another file of a partition's folder.
    Companion,
    Folder,
    /// Possibly a capture.
    Other,
}

/// The partitions in the sources, in their order. Returns `None` if the first source is not from Kafka.
///
/// # Errors
/// If a file cannot be read, if a later source is not from Kafka, or if there is no segment or snapshot.
pub(crate) fn find_partitions(sources: &[CaptureSource]) -> io::Result<Option<Vec<PartitionFiles>>> {
    let mut files = Vec::new();
    let mut companions = Vec::new();
    for (index, source) in sources.iter().enumerate() {
        let path = match source {
            CaptureSource::File(file) => &file.path,
            CaptureSource::Stream(..) => Path::new(""),
        };
        match kind_of(path) {
            PathKind::Log => files.push(path.to_owned()),
            PathKind::Companion => companions.push(path),
            PathKind::Folder => match list_folder(path).map_err(|error| cannot_read(&source.name(), &error))? {
                listed if listed.is_empty() && index == 0 => return Ok(None),
                listed => files.extend(listed),
            },
            PathKind::Other if index == 0 => return Ok(None),
            PathKind::Other => return Err(not_from_kafka(source, path)),
        }
    }
    // Somebody who only names a segment that Kafka has marked for deletion wants to read it.
    if files.is_empty() {
        let with_batches = companions
            .iter()
            .filter(|path| first_bytes(path).is_ok_and(|start| starts_like_batch(&start)));
        files.extend(with_batches.map(|path| path.to_path_buf()));
    }
    match companions.first() {
        None if files.is_empty() => Ok(None),
        Some(path) if files.is_empty() => {
            let name = path.display();
            let text =
                format!("{name} has no records. Name the partition's folder, or its *.log or *.checkpoint files");
            Err(io::Error::new(ErrorKind::InvalidInput, text))
        }
        _ => group(&files).map(Some),
    }
}

fn not_from_kafka(source: &CaptureSource, path: &Path) -> io::Error {
    if let (CaptureSource::File(_), Err(error)) = (source, first_bytes(path)) {
        return cannot_read(&source.name(), &error);
    }
    let name = source.name();
    let text = format!("{name} is no log segment or snapshot, so it cannot be read together with Kafka's files");
    io::Error::new(ErrorKind::InvalidInput, text)
}

fn kind_of(path: &Path) -> PathKind {
    if path.is_dir() {
        return PathKind::Folder;
    }
    // Reading a pipe would take its first bytes.
    let Some(start) = path.is_file().then(|| first_bytes(path).ok()).flatten() else {
        return PathKind::Other;
    };
    let is_one_of = |name: &OsStr| OTHER_FILES.split(' ').any(|known| name == known);
    let has_log_name = matches!(path.extension().and_then(OsStr::to_str), Some("log" | "checkpoint"));
    if starts_like_capture(&start) || Compression::of(start.get(..4).unwrap_or_default()).is_some() {
        PathKind::Other
    } else if path.file_name().is_some_and(is_one_of) || path.extension().is_some_and(is_one_of) {
        PathKind::Companion
    } else if starts_like_batch(&start)
        || (has_log_name && (offset_in_name(path).is_some() || start.first() == Some(&0)))
    {
        PathKind::Log
    } else {
        PathKind::Other
    }
}

/// Enough bytes to recognize a batch.
fn first_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    File::open(path)?.take(4096).read_to_end(&mut start)?;
    Ok(start)
}

/// The segments and snapshots in a folder that the user has named.
///
/// # Errors
/// If it cannot be read, or if it is the parent of the partitions' folders.
fn list_folder(folder: &Path) -> io::Result<Vec<PathBuf>> {
    if folder.join("meta.properties").exists() {
        let text = "it is a log directory of Kafka. Name a partition's folder in it, such as __cluster_metadata-0";
        return Err(io::Error::new(ErrorKind::InvalidInput, text));
    }
    let files = log_files_in(folder)?;
    if files.is_empty()
        && let Some(partition) = first_partition_in(folder)?
    {
        let example = partition.display();
        let text = format!("it contains the folders of partitions. Name one or more of them, such as {example}");
        return Err(io::Error::new(ErrorKind::InvalidInput, text));
    }
    Ok(files)
}

/// The first subfolder, by name, that is named after a partition and has a segment or a snapshot.
fn first_partition_in(folder: &Path) -> io::Result<Option<PathBuf>> {
    let mut paths = BTreeSet::new();
    for entry in fs::read_dir(folder)? {
        paths.insert(entry?.path());
    }
    let has_log = |path: &Path| log_files_in(path).is_ok_and(|files| !files.is_empty());
    Ok(paths
        .into_iter()
        .find(|path| partition_in_name(path).is_some() && has_log(path)))
}

/// The segments and snapshots in a folder, in the order of their names.
fn log_files_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if matches!(path.extension().and_then(OsStr::to_str), Some("log" | "checkpoint")) {
            // A file that cannot be opened must not leave a silent gap.
            let is_numbered = offset_in_name(&path).is_some();
            if is_numbered || kind_of(&path) == PathKind::Log {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}

/// Groups files by their folder. The metadata log stays apart from other files in the same one.
fn group(paths: &[PathBuf]) -> io::Result<Vec<PartitionFiles>> {
    let mut seen = BTreeSet::new();
    let mut partitions: LinkedHashMap<(PathBuf, bool), PartitionFiles> = LinkedHashMap::new();
    for path in paths {
        let with_name = |error| cannot_read(&path.to_string_lossy(), &error);
        let absolute = path.canonicalize().map_err(with_name)?;
        let file = LogFile::inspect(path).map_err(with_name)?;
        let folder = absolute.parent().unwrap_or(&absolute).to_owned();
        if !seen.insert(absolute) {
            continue;
        }
        let has_metadata_name = partition_in_name(&folder).is_some_and(|(topic, _)| topic.as_bytes() == METADATA_TOPIC);
        let is_metadata_log = has_metadata_name || file.as_ref().is_some_and(|file| file.has_metadata);
        let files = partitions
            .entry((folder.clone(), is_metadata_log))
            .or_insert_with(|| PartitionFiles {
                partition: partition_of(&folder, is_metadata_log),
                segments: Vec::new(),
                snapshots: Vec::new(),
            });
        match file {
            Some(file) if file.snapshot.is_some() => files.snapshots.push(file),
            segment => files.segments.extend(segment),
        }
    }

    let mut partitions = Vec::from_iter(partitions.into_iter().map(|(_, files)| files));
    for files in &mut partitions {
        files.segments.order_by(|file| file.first_offset);
        files.snapshots.order_by(|file| (file.end_offset(), file.last_time()));
    }
    Ok(partitions)
}

fn partition_of(folder: &Path, is_metadata_log: bool) -> StoredPartition {
    if is_metadata_log {
        return StoredPartition {
            topic: Some(String::from_utf8_lossy(METADATA_TOPIC).into_owned()),
            topic_id: Some(kafka_uuid(METADATA_TOPIC_ID).to_string()),
            index: Some(0),
            is_metadata_log,
        };
    }
    let (topic, index) = partition_in_name(folder).unzip();
    let properties = first_bytes(&folder.join("partition.metadata")).unwrap_or_default();
    let properties = String::from_utf8_lossy(&properties);
    let topic_id = properties.lines().find_map(|line| line.strip_prefix("topic_id: "));
    StoredPartition {
        topic: topic.map(str::to_owned),
        topic_id: topic_id.map(str::to_owned),
        index,
        is_metadata_log,
    }
}

/// The topic and the partition in a name such as `orders-3`, or `orders-3.ID-delete` (Kafka's `LocalLog.parseTopicPartitionName`).
fn partition_in_name(folder: &Path) -> Option<(&str, i32)> {
    let mut name = folder.file_name()?.to_str()?;
    if ["-delete", "-future", "-stray"]
        .iter()
        .any(|suffix| name.ends_with(suffix))
    {
        (name, _) = name.rsplit_once('.')?;
    }
    let (topic, digits) = name.rsplit_once('-')?;
    let index: i32 = digits.parse().ok()?;
    let is_legal = topic
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    // A folder that is named after a date has a leading zero more often than not.
    (is_legal && !topic.is_empty() && index.to_string() == digits).then_some((topic, index))
}
