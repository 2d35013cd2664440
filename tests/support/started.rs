//! A tshark that has already started. It takes a quarter of a second to register its dissectors, and much less to read a usual
//! capture, and the tests run it a thousand times. So `started.c` stops it after the registration, and each run is a `fork` of that
//! process: it knows nothing of other runs.
//!
//! `KRAFT_START=anew` starts tshark anew for each run of [`Tshark::run`](super::tshark::Tshark::run). Tests that measure always use copies.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::{self, Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output};
use std::time::Duration;
use std::{env, iter};

/// Options that tshark reads before the registration, with their number of words. All runs of a process have the same.
/// `-r` is one, too, but its file is a link, which changes for each run.
const READ_EARLY: [(&str, usize); 6] = [("-C", 2), ("-O", 2), ("-P", 1), ("-V", 1), ("-X", 2), ("-x", 1)];
/// The number of arguments, which cannot change after the start.
const ARGUMENTS: usize = 48;
/// An argument that only repeats a default.
const FILLER: &str = "-Eheader=n";

/// The files in its folder.
const CAPTURE: &str = "capture";
const LIBRARY: &str = "./started.so";
const OUTPUTS: [&str; 2] = ["stdout", "stderr"];

/// What a run of tshark takes.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// CPU time, without the start.
    pub time: Duration,
    /// The most memory at a time, in KiB.
    pub memory: u64,
}

/// The process that waits for runs. It ends with this value, or with the test program.
pub struct Started {
    process: Child,
    socket: UnixStream,
    folder: PathBuf,
    early: Vec<String>,
}

impl Started {
    /// Whether a run with these arguments can be a copy.
    pub fn is_possible(arguments: &[&str]) -> bool {
        let is_wanted = env::var_os("KRAFT_START").is_none_or(|start| start != "anew");
        is_wanted && arguments.contains(&"-r") && arguments.len() <= ARGUMENTS
    }

    /// Starts a tshark that has no arguments yet, for runs like the given one. The folder is for it alone.
    pub fn new(mut tshark: Command, like: &[&str], folder: PathBuf) -> Started {
        let early = early(like);
        let (socket, theirs) = UnixStream::pair().expect("there is room for a socket");
        let open = |name| File::options().create(true).append(true).open(folder.join(name)).expect("a folder of ours");
        let [stdout, stderr] = OUTPUTS.map(open);
        tshark
            .args(&early)
            .arg("-r")
            .arg(folder.join(CAPTURE))
            .args(iter::repeat_n(FILLER, ARGUMENTS - early.len() - 2));
        compile(&folder.join(LIBRARY));
        // LD_PRELOAD cannot have a path with spaces.
        tshark.current_dir(&folder).env("LD_PRELOAD", LIBRARY);
        let process = tshark.stdin(OwnedFd::from(theirs)).stdout(stdout).stderr(stderr).spawn().expect("tshark runs");
        Started { process, socket, folder, early }
    }

    /// Whether it was started for such a run.
    pub fn takes(&self, arguments: &[&str]) -> bool {
        self.early == early(arguments)
    }

    /// Runs a copy with arguments that it [takes](Started::takes), and waits for its end.
    pub fn output(&mut self, arguments: &[&str]) -> Output {
        self.measure(arguments).0
    }

    /// The same, with what the run has taken.
    pub fn measure(&mut self, arguments: &[&str]) -> (Output, Cost) {
        assert!(self.takes(arguments), "{arguments:?} need another start than {:?}", self.early);
        let capture = arguments.iter().skip_while(|argument| **argument != "-r").nth(1).expect("-r names a file");
        let _ = fs::remove_file(self.folder.join(CAPTURE));
        symlink(path::absolute(capture).expect("a file has a name"), self.folder.join(CAPTURE))
            .expect("a folder of ours");
        let all = iter::repeat_n(&FILLER, ARGUMENTS - arguments.len()).chain(arguments);
        let all: String = all.flat_map(|argument| [argument, "\0"]).collect();
        let mut end = [[0; 8]; 3];
        let answer =
            self.socket.write_all(all.as_bytes()).and_then(|()| self.socket.read_exact(end.as_flattened_mut()));
        let [stdout, stderr] = OUTPUTS.map(|name| take(&self.folder.join(name)));
        let said = String::from_utf8_lossy(&stderr);
        assert!(answer.is_ok(), "tshark does not wait after its start. It says:\n{said}");
        let [status, time_us, memory] = end.map(u64::from_ne_bytes);
        let output = Output { status: ExitStatus::from_raw(status as i32), stdout, stderr };
        (output, Cost { time: Duration::from_micros(time_us), memory })
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let _ = self.socket.shutdown(std::net::Shutdown::Both);
        let _ = self.process.wait();
    }
}

/// The arguments that tshark [reads early](READ_EARLY).
fn early(arguments: &[&str]) -> Vec<String> {
    let words =
        |at: usize| READ_EARLY.iter().find(|(option, _)| *option == arguments[at]).map_or(0, |(_, words)| *words);
    (0..arguments.len()).flat_map(|at| &arguments[at..at + words(at)]).map(|word| (*word).to_owned()).collect()
}

/// Builds `started.c`.
fn compile(library: &Path) {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/started.c");
    let status = Command::new("cc").args(["-shared", "-fPIC", source, "-ldl", "-o"]).arg(library).status();
    assert!(status.is_ok_and(|status| status.success()), "cc cannot compile {source}");
}

/// Reads a file, and empties it.
fn take(file: &Path) -> Vec<u8> {
    let content = fs::read(file).expect("a file of ours");
    fs::write(file, []).expect("a file of ours");
    content
}
