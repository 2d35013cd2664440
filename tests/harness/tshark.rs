//! Runs a real tshark with the plugin of this build, as a user that can load personal plugins.

use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::OnceLock;
use std::{env, fs, process};

use kraft_report::{EVENTS_TAP, Tap};
use kraft_testing::corpus::list_folder;
use serde_json::{Value, json};

/// The id of the user `nobody`. Debian's Wireshark, like others, does not load personal plugins for root.
const NOBODY: &str = "65534";

const NO_TSHARK: &str = "tshark cannot be run. Install it: ./install.sh, or the package tshark (wireshark-cli)";
const NO_SHARKD: &str = "sharkd cannot be run. Install it: ./install.sh --test, or the package wireshark-common";

/// A part of the warning that a frame differs from what was read ahead.
pub(crate) const MISPREDICTION: &str = "is not what the KRaft plugin had read ahead";

/// The prefix of a home folder's name. The process id and the name of the instance follow.
const HOME_PREFIX: &str = "kraft-tshark-";

/// The variables that locate other plugins, extcap programs and the dictionaries of other protocols. Without those,
/// tshark starts in less than half the time.
const UNUSED_FOLDERS: [&str; 3] = ["WIRESHARK_PLUGIN_DIR", "WIRESHARK_EXTCAP_DIR", "WIRESHARK_DATA_DIR"];
/// The folder in the home folder that these variables name instead.
const REPLACEMENT_FOLDER: &str = "almost-empty";

/// A tshark, with a home folder of its own that holds the plugin.
pub(crate) struct Tshark {
    home: PathBuf,
    as_nobody: bool,
    commands: OnceLock<PathBuf>,
}

/// What sharkd is asked about one file.
pub(crate) struct FileRequests {
    /// A path that tshark's user can read.
    pub file: String,
    /// Each method with its parameters.
    pub requests: Vec<(&'static str, Value)>,
}

/// The tshark of this test run.
///
/// # Panics
/// If tshark is not installed or does not load the plugin. A test that cannot run must fail.
pub(crate) fn tshark() -> &'static Tshark {
    static TSHARK: OnceLock<Tshark> = OnceLock::new();
    TSHARK.get_or_init(|| {
        let tshark = Tshark::with_plugin("ours", &plugin());
        let (plugins, stderr) = tshark.output(&["-G", "plugins"]);
        let is_loaded = plugins
            .lines()
            .any(|line| line.ends_with("/kraft.so") && line.contains(HOME_PREFIX));
        assert!(is_loaded, "tshark does not load the plugin:\n{plugins}{stderr}");
        tshark
    })
}

/// The tshark arguments for all statistics of the plugin. tshark prints them in reverse order, so the report and the
/// events come last.
pub(crate) fn statistics() -> Vec<String> {
    let tables = (0..EVENTS_TAP).map(|number| Tap::new(number).name());
    let names = ["events", "report"].into_iter().chain(tables).chain(["tree", "srt"]);
    names
        .flat_map(|name| ["-z".to_owned(), format!("kraft,{name}")])
        .collect()
}

impl Tshark {
    /// Creates a home folder named `name` and installs `plugin` there, whether or not tshark can load it.
    pub(crate) fn with_plugin(name: &str, plugin: &[u8]) -> Tshark {
        let tshark = Tshark {
            home: home(name),
            as_nobody: is_root(),
            commands: OnceLock::new(),
        };
        static VERSION: OnceLock<String> = OnceLock::new();
        let version = VERSION.get_or_init(|| minor_version(&tshark.run(&["--version"])));
        let folder = tshark.home.join(format!(".local/lib/wireshark/plugins/{version}/epan"));
        fs::create_dir_all(&folder).expect("the home folder can be written");
        fs::write(folder.join("kraft.so"), plugin).expect("the home folder can be written");
        // Wireshark 5.0 installs this dictionary, and prints a line if it is missing.
        let folder = tshark.home.join(REPLACEMENT_FOLDER).join("json");
        fs::create_dir_all(&folder).expect("the home folder can be written");
        fs::write(folder.join("jsonmain.xml"), "<json-dictionary/>").expect("the home folder can be written");
        // It also complains about this folder when it applies the preferences of a profile.
        fs::create_dir_all(folder.with_file_name("trdp")).expect("the home folder can be written");
        tshark
    }

    /// Runs tshark and returns its standard output.
    ///
    /// # Panics
    /// If tshark fails.
    pub(crate) fn run(&self, arguments: &[&str]) -> String {
        self.output(arguments).0
    }

    /// A folder with a copy of `kraftshark` that tshark's user can run.
    pub(crate) fn commands(&self) -> &Path {
        self.commands.get_or_init(|| {
            // A file cannot be run while a process has it open for writing, and other tests start processes. So `cp` writes it.
            let folder = self.folder("bin");
            let copied = Command::new("cp")
                .arg(env!("CARGO_BIN_EXE_kraftshark"))
                .arg(&folder)
                .status();
            assert!(
                copied.is_ok_and(|status| status.success()),
                "the command cannot be copied"
            );
            folder
        })
    }

    /// Runs `kraftshark` as tshark's user and returns its standard output.
    ///
    /// # Panics
    /// If the command fails.
    pub(crate) fn run_command(&self, arguments: &[&str]) -> String {
        stdout_and_stderr(self.try_run_command(arguments), arguments).0
    }

    /// Runs `kraftshark` as tshark's user without checking its exit status.
    pub(crate) fn try_run_command(&self, arguments: &[&str]) -> Output {
        let program = self.commands().join("kraftshark");
        let output = self
            .with_home(&[&[&*program.to_string_lossy()], arguments].concat())
            .output();
        output.expect("kraftshark should start")
    }

    /// Runs tshark without checking its exit status.
    pub(crate) fn try_run(&self, arguments: &[&str]) -> Output {
        self.try_run_under(&[], arguments)
    }

    /// Copies a file to where tshark's user can read it, and returns the new path.
    pub(crate) fn readable_copy(&self, path: &Path) -> String {
        let name = path.file_name().expect("a capture has a name");
        self.write(
            &name.to_string_lossy(),
            &fs::read(path).unwrap_or_else(|e| panic!("{}: {e}", path.display())),
        )
    }

    /// Writes a file that tshark can read, and returns its path.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> String {
        let path = self.home.join(name);
        // A file that is already there may be in use by another test with the same content.
        if fs::read(&path).ok().as_deref() != Some(content) {
            let temporary = self.home.join(format!("{name}.{:?}", std::thread::current().id()));
            fs::write(&temporary, content).expect("the home folder can be written");
            fs::set_permissions(&temporary, fs::Permissions::from_mode(0o644))
                .expect("permissions should be changeable");
            fs::rename(&temporary, &path).expect("the home folder should be writable");
        }
        path.to_string_lossy().into_owned()
    }

    /// Creates a folder in the home folder that tshark's user can write to.
    pub(crate) fn folder(&self, name: &str) -> PathBuf {
        let folder = self.home.join(name);
        fs::create_dir_all(&folder).expect("the home folder can be written");
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o777)).expect("permissions should be changeable");
        folder
    }

    /// Runs tshark and returns its standard output and standard error.
    ///
    /// # Panics
    /// If tshark fails.
    pub(crate) fn output(&self, arguments: &[&str]) -> (String, String) {
        self.output_under(&[], arguments)
    }

    /// Like [`Self::output`], but runs tshark under another program such as valgrind.
    ///
    /// # Panics
    /// If the program fails.
    pub(crate) fn output_under(&self, program: &[&str], arguments: &[&str]) -> (String, String) {
        stdout_and_stderr(
            self.try_run_under(program, arguments),
            &[program, &["tshark"], arguments].concat(),
        )
    }

    /// Like [`Self::output_under`], without checking the exit status.
    ///
    /// # Panics
    /// If a frame differs from what the plugin has read ahead.
    pub(crate) fn try_run_under(&self, program: &[&str], arguments: &[&str]) -> Output {
        let mut command = self.command(program, arguments);
        let output = command.output().unwrap_or_else(|error| panic!("{NO_TSHARK} ({error})"));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(!errors.contains(MISPREDICTION), "{arguments:?}: {errors}");
        output
    }

    /// Like [`Self::output_under`], for the only run in which a misprediction is no failure.
    pub(crate) fn output_with_misprediction(&self, program: &[&str], arguments: &[&str]) -> (String, String) {
        let output = self.command(program, arguments).output();
        stdout_and_stderr(output.expect(NO_TSHARK), arguments)
    }

    /// The command that runs tshark under a program, which may be empty.
    pub(crate) fn command(&self, program: &[&str], arguments: &[&str]) -> Command {
        self.with_home(&[program, &["tshark"], arguments].concat())
    }

    /// The maximum resident set size of tshark with these arguments, in KiB.
    ///
    /// # Panics
    /// If tshark fails, or GNU time is not installed.
    pub(crate) fn peak_memory(&self, arguments: &[&str]) -> u64 {
        let (_, stderr) = self.output_under(&["time", "--format=\n%M"], arguments);
        let last_line = stderr.lines().last().unwrap_or_default();
        last_line
            .parse()
            .unwrap_or_else(|_| panic!("GNU time printed:\n{stderr}"))
    }

    /// The results of sharkd, Wireshark's server, for these methods with their parameters.
    ///
    /// # Panics
    /// If sharkd is not installed, or rejects a request.
    pub(crate) fn sharkd<const N: usize>(&self, requests: [(&str, Value); N]) -> [Value; N] {
        self.sharkd_under(&[], requests).0
    }

    /// Like [`sharkd`](Tshark::sharkd), for several files with the requests for each. Returns the results for each file.
    ///
    /// One sharkd loads the files in turn, because starting it takes longer than reading most captures.
    pub(crate) fn sharkd_on_files(&self, files: &[FileRequests]) -> Vec<Vec<Value>> {
        let mut all_requests = Vec::new();
        for (number, FileRequests { file, requests }) in files.iter().enumerate() {
            all_requests.push(("load", json!({"file": file})));
            for (method, mut params) in requests.iter().cloned() {
                // sharkd caches the frames of a filter by its text, and keeps them when it loads another file.
                if let Some(Value::String(filter)) = params.get_mut("filter") {
                    filter.push_str(&" ".repeat(number));
                }
                all_requests.push((method, params));
            }
        }

        let mut results = self.sharkd_results(&[], &all_requests).0.into_iter();
        let mut results_by_file = Vec::new();
        for FileRequests { file, requests } in files {
            assert_eq!(results.next(), Some(json!({"status": "OK"})), "loading {file}");
            results_by_file.push(results.by_ref().take(requests.len()).collect());
        }
        results_by_file
    }

    /// Like [`sharkd`](Tshark::sharkd), but run by another program such as valgrind. Also returns the standard error.
    pub(crate) fn sharkd_under<const N: usize>(
        &self,
        program: &[&str],
        requests: [(&str, Value); N],
    ) -> ([Value; N], String) {
        let (results, stderr) = self.sharkd_results(program, &requests);
        (results.try_into().expect("each request has a result"), stderr)
    }

    /// Like [`sharkd_under`](Tshark::sharkd_under), for any number of requests.
    fn sharkd_results(&self, program: &[&str], requests: &[(&str, Value)]) -> (Vec<Value>, String) {
        let mut command = self.with_home(&[program, &["sharkd", "-"]].concat());
        let started = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let mut sharkd = started.unwrap_or_else(|error| panic!("{NO_SHARKD} ({error})"));
        let mut input = sharkd.stdin.take().expect("stdin should be piped");
        // Many requests do not fit into the pipe, and sharkd stops reading while nobody reads its responses.
        let output = std::thread::scope(|scope| {
            scope.spawn(move || {
                for (method, params) in requests {
                    let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
                    writeln!(input, "{request}").expect(NO_SHARKD);
                }
            });
            sharkd.wait_with_output().expect("sharkd should finish")
        });
        let (responses, stderr) = stdout_and_stderr(output, &["sharkd"]);
        let responses: Vec<Value> = responses
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect();
        let results: Vec<Value> = responses
            .iter()
            .filter_map(|response| response.get("result").cloned())
            .collect();
        assert_eq!(results.len(), requests.len(), "sharkd returned {responses:?}\n{stderr}");
        (results, stderr)
    }

    /// Builds a command that runs as the user whose home folder has the plugin.
    fn with_home(&self, command_line: &[&str]) -> Command {
        let user = format!("--reuid={NOBODY}");
        let group = format!("--regid={NOBODY}");
        let as_nobody: &[&str] = if self.as_nobody {
            &["setpriv", &user, &group, "--clear-groups"]
        } else {
            &[]
        };
        let command_line = [as_nobody, command_line].concat();
        let mut command = Command::new(command_line[0]);
        command
            .args(&command_line[1..])
            .env("HOME", &self.home)
            .env("XDG_CONFIG_HOME", self.home.join(".config"));
        command
            .envs(UNUSED_FOLDERS.map(|variable| (variable, self.home.join(REPLACEMENT_FOLDER))))
            .stdin(Stdio::null());
        command
    }
}

/// The standard output and standard error of a finished command. `command_line` is for the failure message.
///
/// # Panics
/// If the command has failed.
pub(crate) fn stdout_and_stderr(output: Output, command_line: &[&str]) -> (String, String) {
    let text =
        |bytes| String::from_utf8(bytes).unwrap_or_else(|other| String::from_utf8_lossy(other.as_bytes()).into());
    let stderr = text(output.stderr);
    assert!(output.status.success(), "{command_line:?}: {}\n{stderr}", output.status);
    (text(output.stdout), stderr)
}

/// The bytes of the plugin that cargo has built for the test program.
///
/// Cargo does not tell a test where that is. Each build of this package has a folder `HASH/out`, and the right one has used the
/// same output of the build script as the tests. If there are several, the newest cannot be out of date.
pub(crate) fn plugin() -> Vec<u8> {
    let of_build_script = env!("OUT_DIR");
    let builds = Path::new(of_build_script).ancestors().nth(2);
    let folders = list_folder(builds.expect("OUT_DIR ends with HASH/out"));
    let plugins = folders.iter().map(|folder| folder.join("out/libkraft.so"));
    let is_of_this_build = |plugin: &PathBuf| {
        fs::read_to_string(plugin.with_file_name("kraft.d")).is_ok_and(|inputs| inputs.contains(of_build_script))
    };
    let newest = plugins
        .filter(is_of_this_build)
        .max_by_key(|plugin| plugin.metadata().and_then(|file| file.modified()).ok());
    fs::read(newest.expect("cargo should have built the plugin")).expect("the plugin should be readable")
}

/// Creates a new world-readable home folder for this test program. Also removes those of programs that have exited.
fn home(name: &str) -> PathBuf {
    for entry in fs::read_dir(env::temp_dir()).into_iter().flatten().flatten() {
        let folder = entry.file_name();
        let owner = folder
            .to_str()
            .and_then(|folder| folder.strip_prefix(HOME_PREFIX)?.split('-').next());
        if owner.is_some_and(|pid| !Path::new("/proc").join(pid).exists()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
    let home = env::temp_dir().join(format!("{HOME_PREFIX}{}-{name}", process::id()));
    let _ = fs::remove_dir_all(&home);
    fs::create_dir_all(&home).expect("the temporary folder should be writable");
    fs::set_permissions(&home, fs::Permissions::from_mode(0o755)).expect("permissions should be changeable");
    home
}

fn is_root() -> bool {
    fs::metadata("/proc/self").is_ok_and(|this| this.uid() == 0)
}

/// Extracts `4.0` from `TShark (Wireshark) 4.0.17 ...`.
pub(crate) fn minor_version(text: &str) -> String {
    let version = text
        .split_whitespace()
        .find(|word| word.starts_with(|c: char| c.is_ascii_digit()));
    let parts: Vec<&str> = version
        .expect("tshark should print its version")
        .split('.')
        .take(2)
        .collect();
    parts.join(".")
}
