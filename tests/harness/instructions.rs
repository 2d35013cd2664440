//! Counts instructions with valgrind, and compares them with `tests/instructions.txt`.
//!
//! Times are unreliable on a busy machine. The numbers are those of the profile `checked`, which needs up to a tenth more
//! instructions than a release build. A test fails if a message needs 20 % more instructions than before. Each compiler and
//! Wireshark version has its own numbers.

use std::collections::BTreeMap;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::{env, fs};

use tempfile::TempDir;

/// A count that exceeds the recorded one by this factor is a regression. If it is lower by this factor, the recorded
/// count is out of date.
const TOLERANCE: f64 = 1.2;
/// The file with the recorded counts.
const COUNTS_FILE: &str = "tests/instructions.txt";
/// The command that updates the recorded counts.
const UPDATE: &str = "UPDATE_EXPECT=1 ./install.sh --test --checked needs_no_more_instructions";

/// Compares counts with those in the file, or writes them if `UPDATE_EXPECT` is set.
pub(crate) fn compare(environment: &str, counts: &[(&str, u64)]) {
    let environment = format!("{}-{environment}", env::consts::ARCH);
    let is_ci = env::var_os("CI").is_some();
    if env::var_os("UPDATE_EXPECT").is_some() {
        assert!(!is_ci, "CI must not update the instruction counts");
        return update_counts(&environment, counts);
    }

    let recorded = read_counts();
    let mut grown = String::new();
    let mut fallen = String::new();
    let mut unknown = String::new();
    for &(work, count) in counts {
        let previous = recorded.get(&(environment.clone(), work.to_owned())).copied();
        let (change, explanation) = classify_count(count, previous);
        let line = format!("{environment} {work} {count}: {explanation}\n");
        match change {
            CountChange::Same => {}
            CountChange::Grown => grown.push_str(&line),
            CountChange::Fallen => fallen.push_str(&line),
            CountChange::Unknown => unknown.push_str(&line),
        }
    }
    print_uncaptured(&format!("{fallen}{unknown}"));
    assert!(
        grown.is_empty(),
        "\n{grown}Find the cause. If the increase is justified, run {UPDATE}"
    );
    assert!(unknown.is_empty() || !is_ci, "\n{unknown}{UPDATE} updates the file");
}

/// How a count compares with the recorded one.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum CountChange {
    Same,
    Grown,
    Fallen,
    Unknown,
}

/// Compares a count with the recorded one. Also returns an explanation for the test output.
pub(crate) fn classify_count(count: u64, recorded: Option<u64>) -> (CountChange, String) {
    let Some(recorded) = recorded else {
        return (
            CountChange::Unknown,
            format!("NOT COMPARED, because {COUNTS_FILE} has no such line"),
        );
    };
    let ratio = count as f64 / recorded as f64;
    let explanation = format!("{ratio:.2} times the {recorded} instructions of {COUNTS_FILE}");
    if ratio > TOLERANCE {
        (CountChange::Grown, explanation)
    } else if ratio < 1.0 / TOLERANCE {
        (
            CountChange::Fallen,
            format!("{explanation}; well done, {UPDATE} updates the file"),
        )
    } else {
        (CountChange::Same, explanation)
    }
}

/// Serializes updates of [`COUNTS_FILE`].
static WRITING: Mutex<()> = Mutex::new(());

fn update_counts(environment: &str, counts: &[(&str, u64)]) {
    let _writing = WRITING.lock();
    let mut recorded = read_counts();
    for &(work, count) in counts {
        recorded.insert((environment.to_owned(), work.to_owned()), count);
    }
    let mut lines = format!(
        "# Instructions per message, as the tests in tests/cost count them: where, what, how many.\n\
         # {UPDATE} updates them.\n\
         # Lines of other compilers and other versions of Wireshark stay.\n"
    );
    for ((environment, work), count) in &recorded {
        lines.push_str(&format!("{environment} {work} {count}\n"));
    }
    fs::write(COUNTS_FILE, lines).unwrap_or_else(|error| panic!("{COUNTS_FILE}: {error}"));
}

/// Reads the recorded counts, keyed by environment and work.
fn read_counts() -> BTreeMap<(String, String), u64> {
    let text = fs::read_to_string(COUNTS_FILE).unwrap_or_default();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let parse = |line: &str| {
        let [environment, work, count] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{COUNTS_FILE}: {line}")
        };
        (
            (environment.to_owned(), work.to_owned()),
            count.parse().unwrap_or_else(|_| panic!("{COUNTS_FILE}: {line}")),
        )
    };
    lines.map(parse).collect()
}

/// Writes to stderr directly, because the test harness hides the output of passing tests.
fn print_uncaptured(text: &str) {
    let _ = std::io::stderr().write_all(text.as_bytes());
}

/// The command that runs a program and counts all its instructions. [`instructions_in`] reads the result.
pub(crate) const INSTRUCTION_COUNTER: [&str; 4] = [
    "valgrind",
    "--tool=cachegrind",
    "--cache-sim=no",
    "--cachegrind-out-file=/dev/null",
];

/// Fails the test unless valgrind is installed, and this is the build for which the counts and bounds were measured.
pub(crate) fn require_instruction_counter() {
    let is_checked = Path::new(env!("CARGO_BIN_EXE_kraftshark")).ends_with("checked/kraftshark");
    assert!(
        is_checked,
        "instructions are counted in the profile `checked`. Run ./install.sh --test --checked NAME"
    );
    require_valgrind();
}

/// Fails the test if valgrind is not installed.
pub(crate) fn require_valgrind() {
    let output = Command::new("valgrind").arg("--version").output();
    assert!(
        output.is_ok_and(|output| output.status.success()),
        "this test needs valgrind. ./install.sh --test --checked NAME installs it"
    );
}

/// Reads the number of instructions from the standard error of [`INSTRUCTION_COUNTER`]: `==7== I   refs:  1,234`.
pub(crate) fn instructions_in(stderr: &str) -> u64 {
    let Some((_, rest)) = stderr.rsplit_once("refs:") else {
        panic!("valgrind has counted nothing:\n{stderr}");
    };
    let number = rest.split_whitespace().next().unwrap_or_default();
    number.replace(',', "").parse().expect("a number should follow `refs:`")
}

/// A valgrind that counts instructions, and the folder for its files.
pub(crate) struct Valgrind {
    folder: TempDir,
}

impl Valgrind {
    /// Fails the test like [`require_instruction_counter`].
    pub(crate) fn require() -> Valgrind {
        require_instruction_counter();
        let folder = TempDir::new().expect("the temporary folder should be writable");
        // tshark may run as another user.
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o777)).expect("permissions should be changeable");
        Valgrind { folder }
    }

    /// The command prefix that runs a program under callgrind.
    pub(crate) fn callgrind(&self) -> [String; 3] {
        [
            "valgrind".into(),
            "--tool=callgrind".into(),
            format!("--callgrind-out-file={}", self.file().display()),
        ]
    }

    fn file(&self) -> PathBuf {
        self.folder.path().join("callgrind.out")
    }

    /// The number of instructions in one function of a program, including the functions that it calls.
    pub(crate) fn instructions_in_function(&self, function: &str, program: &Command) -> u64 {
        let [valgrind, options @ ..] = self.callgrind();
        let mut command = Command::new(valgrind);
        command.args(options).arg(format!("--toggle-collect={function}"));
        let output = command
            .arg(program.get_program())
            .args(program.get_args())
            .output()
            .expect("valgrind should start");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{stderr}");
        let total = stderr
            .lines()
            .find_map(|line| line.split_once("Collected :")?.1.trim().parse().ok());
        total
            .filter(|total| *total > 0)
            .unwrap_or_else(|| panic!("valgrind has counted nothing:\n{stderr}"))
    }

    /// The number of instructions of each function in the process that has ended last, including the functions that it calls.
    #[cfg(feature = "plugin")]
    pub(crate) fn instructions_by_function(&self) -> impl Fn(&str) -> u64 {
        let listing = Command::new("callgrind_annotate")
            .args(["--auto=no", "--inclusive=yes", "--threshold=100"])
            .arg(self.file())
            .output();
        let listing = String::from_utf8_lossy(
            &listing
                .expect("callgrind_annotate should be installed with valgrind")
                .stdout,
        )
        .into_owned();
        // Remove the file, so that it cannot be mistaken for that of the next process.
        fs::remove_file(self.file()).expect("valgrind should have written its counts");
        move |function| {
            // `1,234 (5.67%)  file.c:function [library]`
            let name = format!(":{function}");
            let mentions_function = |line: &&str| line.split_whitespace().any(|word| word.ends_with(&name));
            let counts = listing
                .lines()
                .filter(mentions_function)
                .filter_map(|line| line.split_whitespace().next()?.replace(',', "").parse().ok());
            counts
                .max()
                .unwrap_or_else(|| panic!("valgrind has not seen {function}:\n{listing}"))
        }
    }
}

/// The major and minor version of rustc, such as `1.100`.
pub(crate) fn rust_version() -> String {
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(rustc)
        .arg("--version")
        .output()
        .expect("rustc should be installed");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let version = text.split_whitespace().nth(1).expect("rustc should print its version");
    version.split('.').take(2).collect::<Vec<_>>().join(".")
}
