//! Lists the captures. `captures/ok/` contains valid messages of healthy and troubled clusters, `captures/bad/` contains
//! malformed, unusual or incomplete ones.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::{env, fs, thread};

/// Every file of both folders, in order of path.
pub fn files() -> Vec<PathBuf> {
    let captures = Path::new(env!("CARGO_MANIFEST_DIR")).join("captures");
    let mut files: Vec<PathBuf> = ["ok", "bad"]
        .iter()
        .flat_map(|folder| list_folder(&captures.join(folder)))
        .collect();
    files.sort();
    files
}

/// The captures that can be read offline. One whose name says `tls` or `ssl` cannot: it takes Wireshark to decrypt it. Where
/// only a broker that finds no way in speaks TLS, all else can be read.
pub fn captures() -> Vec<PathBuf> {
    all_captures().into_iter().filter(|path| !is_encrypted(path)).collect()
}

/// All captures, also encrypted ones.
pub fn all_captures() -> Vec<PathBuf> {
    files().into_iter().filter(|path| is_capture(path)).collect()
}

/// Captures on which the plugin was once wrong. They have no golden text.
pub fn regression_captures() -> Vec<PathBuf> {
    list_folder(&Path::new(env!("CARGO_MANIFEST_DIR")).join("captures/cases"))
        .into_iter()
        .filter(|it| is_capture(it))
        .collect()
}

/// Whether a file is a capture, by its extension.
pub fn is_capture(path: &Path) -> bool {
    path.extension()
        .is_some_and(|extension| extension == "pcap" || extension == "pcapng")
}

/// The name of a file without its folder.
pub fn name(path: &Path) -> &str {
    path.file_name()
        .and_then(|name| name.to_str())
        .expect("a capture has a plain name")
}

/// Something that is made once for each capture, by the first test that needs it.
pub struct PerCapture<T: 'static>(Mutex<BTreeMap<PathBuf, &'static OnceLock<T>>>);

impl<T> PerCapture<T> {
    pub const fn new() -> PerCapture<T> {
        PerCapture(Mutex::new(BTreeMap::new()))
    }

    /// The value of a capture. While it is made, only tests that need the same capture wait.
    pub fn get_or_init(&self, capture: &Path, make: impl FnOnce() -> T) -> &'static T {
        let all = || self.0.lock().expect("nothing panics while it is locked");
        let value = *all()
            .entry(capture.to_owned())
            .or_insert_with(|| Box::leak(Box::default()));
        value.get_or_init(make)
    }
}

/// A sample of the inputs of a slow test: every sixth one, starting with number `first`. Tests that start with different
/// numbers cover more inputs together. `KRAFT_SWEEP=all` selects all inputs, as `.ci/run all` does. `KRAFT_SWEEP=few` is
/// for the chroots with other versions of Wireshark.
pub fn sample<T>(inputs: Vec<T>, first: usize) -> Vec<T> {
    let step = match env::var("KRAFT_SWEEP").as_deref() {
        Ok("all") => 1,
        Ok("few") => 9,
        _ => 6,
    };
    inputs.into_iter().skip(first % step).step_by(step).collect()
}

/// What becomes of each of them, by all processors at once. If one fails, the others are still tested.
pub fn in_parallel<R: Send>(captures: &[PathBuf], work: impl Fn(&Path) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let take = || {
        let mut done = Vec::new();
        while let Some(capture) = captures.get(next.fetch_add(1, Ordering::Relaxed)) {
            done.push(catch_unwind(AssertUnwindSafe(|| work(capture))).map_err(|_| name(capture)));
        }
        done
    };
    let done: Vec<Result<R, &str>> = thread::scope(|scope| {
        let workers: Vec<_> = (0..thread::available_parallelism().map_or(1, Into::into))
            .map(|_| scope.spawn(take))
            .collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().expect("it catches panics"))
            .collect()
    });
    let failed: Vec<_> = done.iter().filter_map(|result| result.as_ref().err()).collect();
    assert!(failed.is_empty(), "failed, see above: {failed:?}");
    done.into_iter().flatten().collect()
}

fn is_encrypted(path: &Path) -> bool {
    let is_plain = name(path).starts_with("problem-tls-to-plaintext");
    !is_plain && (name(path).contains("tls") || name(path).contains("ssl"))
}

fn list_folder(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    entries
        .map(|entry| entry.expect("a folder can be listed to its end").path())
        .collect()
}

/// The recordings of real clusters that `frames` can take apart.
pub fn recordings() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("captures");
    let is_recorded = |path: &PathBuf| {
        ["clients-", "cluster-", "problem-", "report-", "healthy-"]
            .iter()
            .any(|start| name(path).starts_with(start))
    };
    let has_ethernet = |path: &PathBuf| fs::read(path).is_ok_and(|file| file.get(20..24) == Some(&[1, 0, 0, 0]));
    let all = ["ok", "cases"]
        .into_iter()
        .flat_map(|name| list_folder(&folder.join(name)));
    all.filter(|path| is_capture(path) && !is_encrypted(path) && is_recorded(path) && has_ethernet(path))
        .collect()
}
