//! Lists the captures, and finds them by name. `captures/README.md` says which tests take which.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::{env, fs, thread};

use super::files::in_repository;

/// The folders whose captures the sweeps take. The other folders have tests of their own.
const FOLDERS: [&str; 6] = ["healthy", "faults", "malformed", "incomplete", "transport", "versions"];

/// The folders for captures with irregular messages, or with missing bytes.
const ABNORMAL_FOLDERS: [&str; 2] = ["malformed", "incomplete"];

/// All files in the folders of the sweeps, sorted by name.
pub fn files() -> Vec<PathBuf> {
    let captures = in_repository("captures");
    let mut files: Vec<PathBuf> = FOLDERS
        .iter()
        .flat_map(|folder| list_folder(&captures.join(folder)))
        .collect();
    files.sort_by(|a, b| name(a).cmp(name(b)));
    files
}

/// The path of the file with this name, in whichever folder of the sweeps it is.
pub fn bundled(file: &str) -> PathBuf {
    let captures = in_repository("captures");
    let mut paths = FOLDERS.map(|folder| captures.join(folder).join(file)).to_vec();
    paths.retain(|path| path.exists());
    assert_eq!(paths.len(), 1, "{file} should be in exactly one folder");
    paths.remove(0)
}

/// The part of [`all_captures`] whose TCP payload is Kafka. Those with `tls` or `ssl` in their name are
/// excluded. The exception is a capture in which one broker fails to connect with TLS and the
/// rest is plaintext.
pub fn captures() -> Vec<PathBuf> {
    all_captures().into_iter().filter(|path| !is_encrypted(path)).collect()
}

/// All captures with an expected result beside them, including encrypted ones. The abnormal ones come first, so that
/// each [`sample`] has its share of them.
pub fn all_captures() -> Vec<PathBuf> {
    let mut captures = files();
    captures.retain(|path| is_capture(path) && has_expected_result(path));
    captures.sort_by_key(|path| is_well_formed(path));
    captures
}

/// The uncompressed captures without an expected result beside them. Each was added for a test that names it.
pub fn regression_captures() -> Vec<PathBuf> {
    let mut captures = files();
    captures.retain(|path| is_capture(path) && !has_expected_result(path));
    captures
}

/// Both [`all_captures`] and the [`regression_captures`].
pub fn every_capture() -> Vec<PathBuf> {
    let (well_formed, abnormal) = all_captures().into_iter().partition(|path| is_well_formed(path));
    [abnormal, regression_captures(), well_formed].concat()
}

/// The captures in all folders, also the compressed ones, except for the random messages in `kafka`. They are sorted.
pub fn whole_corpus() -> Vec<PathBuf> {
    let mut folders = list_folder(&in_repository("captures"));
    folders.retain(|folder| folder.is_dir() && name(folder) != "kafka");
    let mut captures = Vec::from_iter(folders.iter().flat_map(|folder| list_folder(folder)));
    captures.retain(|path| is_capture(path) || name(path).ends_with(".pcap.zst"));
    captures.sort();
    captures
}

/// Whether one of [`all_captures`] has only valid and complete messages. A test of kraft-protocol checks that its
/// folder tells.
pub fn is_well_formed(capture: &Path) -> bool {
    !ABNORMAL_FOLDERS.contains(&capture.parent().map_or("", name))
}

/// Whether a capture has a golden file, or a description of its PDUs.
fn has_expected_result(capture: &Path) -> bool {
    let description = capture.with_file_name(format!("{}.json", name(capture)));
    capture.with_extension("txt").exists() || description.exists()
}

/// Whether a file is an uncompressed capture, by its extension.
pub fn is_capture(path: &Path) -> bool {
    path.extension()
        .is_some_and(|extension| extension == "pcap" || extension == "pcapng")
}

/// The name of a file without its folder.
pub fn name(path: &Path) -> &str {
    path.file_name()
        .and_then(|name| name.to_str())
        .expect("capture names should be UTF-8")
}

/// A value that is computed once for each capture, by the first test that needs it.
pub struct PerCapture<T: 'static>(Mutex<BTreeMap<PathBuf, &'static OnceLock<T>>>);

impl<T> Default for PerCapture<T> {
    fn default() -> PerCapture<T> {
        PerCapture::new()
    }
}

impl<T> PerCapture<T> {
    /// An empty cache, for a `static`.
    pub const fn new() -> PerCapture<T> {
        PerCapture(Mutex::new(BTreeMap::new()))
    }

    /// Returns the value for `capture`. While `make` runs, it only blocks tests that need the same capture.
    pub fn get_or_init(&self, capture: &Path, make: impl FnOnce() -> T) -> &'static T {
        let mut cells = self.0.lock().expect("the lock should not be poisoned");
        let value = *cells
            .entry(capture.to_owned())
            .or_insert_with(|| Box::leak(Box::default()));
        drop(cells);
        value.get_or_init(make)
    }
}

/// A sample of the inputs of a slow test: every sixth one, starting with number `first`. Tests that start with different
/// numbers cover more inputs together. `KRAFT_SWEEP=all` selects all inputs, as `.ci/run sweeps` does. `KRAFT_SWEEP=few` is
/// for the chroots with other versions of Wireshark.
pub fn sample<T>(inputs: Vec<T>, first: usize) -> Vec<T> {
    let step = match env::var("KRAFT_SWEEP").as_deref() {
        Ok("all") => 1,
        Ok("few") => 9,
        _ => 6,
    };
    inputs.into_iter().skip(first % step).step_by(step).collect()
}

/// All inputs of a long sweep, or a [`sample`] with `KRAFT_SWEEP=quick`, which `./install.sh --test` sets. Tests with the
/// same inputs get the same sample, so they still share their runs of tshark.
pub fn sample_if_quick<T>(inputs: Vec<T>) -> Vec<T> {
    match env::var("KRAFT_SWEEP").as_deref() {
        Ok("quick") => sample(inputs, 0),
        _ => inputs,
    }
}

/// Runs `work` on all captures, using all processors, and returns the results in the order of the captures. If it panics
/// for one capture, the others are still tested.
pub fn in_parallel<R: Send>(captures: &[PathBuf], work: impl Fn(&Path) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let run_worker = || {
        let mut results = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(capture) = captures.get(index) else {
                return results;
            };
            let result = catch_unwind(AssertUnwindSafe(|| work(capture)));
            results.push((index, result.map_err(|_| name(capture))));
        }
    };
    let results: BTreeMap<usize, Result<R, &str>> = thread::scope(|scope| {
        let workers: Vec<_> = (0..thread::available_parallelism().map_or(1, Into::into))
            .map(|_| scope.spawn(run_worker))
            .collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().expect("workers should catch all panics"))
            .collect()
    });
    let failed: Vec<_> = results.values().filter_map(|result| result.as_ref().err()).collect();
    assert!(failed.is_empty(), "failed, see above: {failed:?}");
    results.into_values().flatten().collect()
}

fn is_encrypted(path: &Path) -> bool {
    let is_plain = name(path).starts_with("problem-tls-to-plaintext");
    !is_plain && (name(path).contains("tls") || name(path).contains("ssl"))
}

/// The paths of the entries of a folder, in no particular order.
pub fn list_folder(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    entries
        .map(|entry| entry.expect("the folder should be readable").path())
        .collect()
}

/// The recordings of real clusters that `frames` can read: unencrypted pcap files with Ethernet frames.
pub fn recordings() -> Vec<PathBuf> {
    let is_recorded = |path: &PathBuf| {
        ["clients-", "cluster-", "problem-", "report-", "healthy-"]
            .iter()
            .any(|start| name(path).starts_with(start))
    };
    let has_ethernet = |path: &PathBuf| fs::read(path).is_ok_and(|file| file.get(20..24) == Some(&[1, 0, 0, 0]));
    files()
        .into_iter()
        .filter(|path| is_capture(path) && !is_encrypted(path) && is_recorded(path) && has_ethernet(path))
        .collect()
}
