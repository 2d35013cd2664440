//! Tests `kraftshark capture` without capture privileges and without Wireshark. Scripts stand in for dumpcap and
//! editcap.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use kraft::{Report, Verdict};
use kraft_testing::files::empty_folder;

use crate::harness::command::{Outcome, read_line, send_signal, wait_for};

const CAPTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/captures/faults/problem-duplicate-id.pcap");
const HEALTHY_CAPTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/captures/runs/checkout-2.pcapng");
const PROBLEM_TEXT: &str = "Two brokers have node.id 1";
/// A stand-in for dumpcap. Like the real one, it writes the last packets when it is stopped.
const DUMPCAP: &str =
    r#"trap 'kill $!; tail -c +101 "$CAPTURE"; exit' TERM; sleep 60 >&- 2>&- & head -c 100 "$CAPTURE"; wait"#;
const LOGS_A_KEY: &str = r#"printf 'CLIENT_RANDOM %064d %096d\n' 1 2 >>"$SSLKEYLOGFILE""#;

/// An empty directory to capture into. The PATH contains only its parent directory, which holds the stand-ins.
struct Sandbox {
    dir: PathBuf,
}

impl Sandbox {
    fn new(name: &str) -> Sandbox {
        let programs = empty_folder(&format!("record-{name}"));
        fs::create_dir_all(programs.join("a b")).expect("the test directory should be writable");
        Sandbox {
            dir: programs.join("a b"),
        }
    }

    /// Installs a shell script as `program`.
    fn with(self, program: &str, script: &str) -> Sandbox {
        // A file cannot be run while a process has it open for writing, and other tests start processes. So a shell writes it.
        let write = r#"printf '#!/bin/sh\nPATH=/usr/bin:/bin\n%s\n' "$1" >"../$0" && chmod +x "../$0""#;
        let written = Command::new("sh")
            .args(["-c", write, program, script])
            .current_dir(&self.dir)
            .status();
        assert!(written.is_ok_and(|status| status.success()));
        self
    }

    /// Starts `kraftshark capture`, which runs `app` and writes the file `out`.
    fn start(&self, options: &[&str]) -> Child {
        self.start_with_signals("--default-signal", options)
    }

    /// Like [`start`](Self::start), with an option of `env` that says which signals are ignored.
    fn start_with_signals(&self, signals: &str, options: &[&str]) -> Child {
        let mut command = Command::new("/usr/bin/env");
        command
            .args([signals, env!("CARGO_BIN_EXE_kraftshark"), "capture"])
            .args(options)
            .args(["out", "--", "app", "--json"])
            .current_dir(&self.dir)
            .env_clear();
        command
            .env("PATH", self.dir.join(".."))
            .env("TMPDIR", self.dir.join(".."))
            .env("CAPTURE", CAPTURE)
            .env("NODE_OPTIONS", "--mine");
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("cargo should have built kraftshark")
    }

    fn run(&self, options: &[&str]) -> Outcome {
        wait_for(self.start(options))
    }

    /// The names of the files in the directory. Asserts that only their owner can read them.
    fn files(&self) -> Vec<String> {
        let files = fs::read_dir(&self.dir)
            .expect("the directory should exist")
            .map(|file| file.expect("the directory should be readable"));
        let mut names = Vec::new();
        for file in files {
            assert_eq!(mode_of(&file.path()), 0o600, "{file:?}");
            names.push(file.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        names
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.dir.join(name)).expect("the file should be kept")
    }

    fn has_the_whole_capture(&self) -> bool {
        self.read("out") == fs::read(CAPTURE).expect("the bundled capture should be readable")
    }
}

fn mode_of(path: &Path) -> u32 {
    path.metadata().expect("the file should exist").permissions().mode() & 0o777
}

#[test]
fn the_program_gets_the_key_log_settings_of_each_runtime_and_the_report_follows() {
    let app = r#"printf '%s\n' "$1" "$SSLKEYLOGFILE" "$NODE_OPTIONS" "$JAVA_TOOL_OPTIONS"; exit 7"#;
    let sandbox = Sandbox::new("settings").with("dumpcap", DUMPCAP).with("app", app);
    let Outcome { status, stdout, stderr } = sandbox.run(&["--java-agent", CAPTURE]);
    let keys = stdout.lines().nth(1).unwrap_or_default().to_owned();
    assert!(keys.starts_with('/') && keys.ends_with(".keys"), "{stdout}");
    let settings = format!("--json\n{keys}\n--mine \"--tls-keylog={keys}\"\n\"-javaagent:{CAPTURE}={keys}\"\n");
    assert_eq!(
        (status, stdout),
        (
            0,
            format!(
                "{settings}{}",
                kraft::report(CAPTURE).expect("the bundled capture should be readable")
            )
        )
    );
    assert!(
        stderr.contains("status 7") && stderr.contains("Keep out secret: it contains passwords"),
        "{stderr}"
    );
    assert!(sandbox.has_the_whole_capture());
}

#[test]
fn the_output_of_the_program_stays_out_of_json() {
    let Outcome { status, stdout, stderr } = Sandbox::new("json")
        .with("dumpcap", DUMPCAP)
        .with("app", "echo hello")
        .run(&["--json", "--check"]);
    assert!(
        status == 1 && stdout.starts_with('{') && stderr.contains("hello"),
        "{stdout}{stderr}"
    );
}

#[test]
fn a_key_log_with_only_a_comment_is_reported_with_a_remedy() {
    let encrypted = concat!(env!("CARGO_MANIFEST_DIR"), "/captures/healthy/tls-healthy.pcap");
    let sandbox = Sandbox::new("empty")
        .with("dumpcap", &DUMPCAP.replace("$CAPTURE", encrypted))
        .with("app", r##"echo "# TLS secrets" >>"$SSLKEYLOGFILE""##);
    let Outcome { stdout, stderr, .. } = sandbox.run(&[]);
    assert!(
        stdout.contains("are encrypted") && stderr.contains("no TLS keys") && stderr.contains("--java-agent"),
        "{stdout}{stderr}"
    );
    assert_eq!(sandbox.files(), ["out"]);
}

#[test]
fn keys_are_not_mentioned_after_a_capture_without_tls() {
    let sandbox = Sandbox::new("plaintext").with("dumpcap", DUMPCAP).with("app", "true");
    let Outcome { stdout, stderr, .. } = sandbox.run(&[]);
    assert!(
        stdout.contains(PROBLEM_TEXT) && !stderr.contains("TLS"),
        "{stdout}{stderr}"
    );
}

#[test]
fn capture_and_keys_are_kept_if_editcap_is_missing_or_fails() {
    let failing = Sandbox::new("editcap-fails").with("editcap", "echo half; echo disk is full >&2; exit 2");
    for (sandbox, message) in [
        (Sandbox::new("no-editcap"), "editcap is not in the PATH"),
        (failing, "disk is full"),
    ] {
        let sandbox = sandbox.with("dumpcap", DUMPCAP).with("app", LOGS_A_KEY);
        let Outcome { status, stdout, stderr } = sandbox.run(&[]);
        assert!(
            status == 0 && stdout.contains(PROBLEM_TEXT) && stderr.contains(message) && stderr.contains("--keys"),
            "{stdout}{stderr}"
        );
        assert_eq!(sandbox.files(), ["out", "out.keys"]);
        assert!(
            sandbox.has_the_whole_capture()
                && sandbox.read("out.keys") == format!("CLIENT_RANDOM {:064} {:096}\n", 1, 2).as_bytes()
        );
    }
}

#[test]
fn the_capture_is_kept_if_the_program_does_not_start() {
    let sandbox = Sandbox::new("no-program").with("dumpcap", DUMPCAP);
    let Outcome { status, stderr, .. } = sandbox.run(&[]);
    assert!(
        status == 2 && stderr.contains("app cannot be started") && !stderr.contains("no TLS keys"),
        "{stderr}"
    );
    assert!(sandbox.has_the_whole_capture() && sandbox.files() == ["out"]);
}

#[test]
fn an_early_exit_of_dumpcap_is_reported_and_its_packets_are_read() {
    let dumpcap = format!(r#"echo $$ >../pid; cat "{HEALTHY_CAPTURE}"; echo interface is gone >&2"#);
    // The program runs until dumpcap has exited, which leaves a zombie until kraftshark waits for it.
    let app = r#"until grep -q '^State:.Z' "/proc/$(cat ../pid)/status"; do sleep 0.05; done"#;
    let sandbox = Sandbox::new("early").with("dumpcap", &dumpcap).with("app", app);
    let Outcome { status, stdout, stderr } = sandbox.run(&["--check", "--json"]);
    let report = Report::from_json(stdout.as_bytes()).expect("the output should be a report");
    assert_eq!((status, report.verdict), (3, Verdict::Incomplete), "{stdout}{stderr}");
    assert!(report.capture.messages > 0);
    let entry = &report.not_read[0];
    assert!(entry.text.contains("lacks the end") && entry.text.contains("interface is gone"));
    assert!(stderr.contains(&*entry.text), "{stderr}");
}

#[test]
fn a_program_that_fails_or_crashes_fails_the_check() {
    for (name, app, expected, message) in [
        ("succeeds", "exit 0", 1, "Keep out secret"),
        ("fails", "exit 7", 4, "The program exited with status 7"),
        ("crashes", "kill -KILL $$", 4, "The program was ended by SIGKILL"),
    ] {
        let sandbox = Sandbox::new(name).with("dumpcap", DUMPCAP).with("app", app);
        let Outcome { status, stdout, stderr } = sandbox.run(&["--check"]);
        assert_eq!(status, expected, "{name}: {stderr}");
        assert!(
            stdout.contains(PROBLEM_TEXT) && stderr.contains(message),
            "{stdout}{stderr}"
        );
    }
}

#[test]
fn the_first_interrupt_goes_to_the_program_and_the_second_kills_it() {
    let app = r#"trap 'echo INT' INT; trap 'echo TERM' TERM; echo ready; for i in $(seq 300); do sleep 0.1; done; echo survived"#;
    for signal in ["INT", "TERM"] {
        let sandbox = Sandbox::new(signal).with("dumpcap", DUMPCAP).with("app", app);
        let mut child = sandbox.start(&[]);
        for expected in ["ready", signal] {
            assert_eq!(read_line(&mut child).trim_end(), expected);
            std::thread::sleep(Duration::from_millis(400));
            assert!(send_signal(child.id(), signal));
        }
        let Outcome { status, stdout, .. } = wait_for(child);
        assert!(
            stdout.contains(PROBLEM_TEXT) && !stdout.contains("survived"),
            "{stdout}"
        );
        assert!(status == 0 && sandbox.has_the_whole_capture());
    }
}

#[test]
fn a_hangup_stops_dumpcap_even_if_the_program_goes_on() {
    // The program only exits after dumpcap has written its last packets.
    let app = r#"trap 'echo hung up' HUP; echo ready; for i in $(seq 100); do cmp -s out "$CAPTURE" && exit; sleep 0.1; done"#;
    let sandbox = Sandbox::new("hangup").with("dumpcap", DUMPCAP).with("app", app);
    let mut child = sandbox.start(&[]);
    assert_eq!(read_line(&mut child), "ready\n");

    assert!(send_signal(child.id(), "HUP"));
    let Outcome { status, stdout, .. } = wait_for(child);
    assert!(stdout.contains("hung up") && stdout.contains(PROBLEM_TEXT), "{stdout}");
    assert!(status == 0 && sandbox.has_the_whole_capture());
}

#[test]
fn under_nohup_a_hangup_is_ignored() {
    let app = "kill -HUP $PPID $$; echo survived";
    let sandbox = Sandbox::new("nohup").with("dumpcap", DUMPCAP).with("app", app);
    let Outcome { status, stdout, stderr } = wait_for(sandbox.start_with_signals("--ignore-signal=HUP", &[]));
    assert!(status == 0 && stdout.contains("survived"), "{stdout}{stderr}");
}

#[test]
fn others_cannot_read_a_key_log_that_a_surviving_child_creates_again() {
    let app = r#"echo "$SSLKEYLOGFILE"; umask 022
        (while [ -e "$SSLKEYLOGFILE" ]; do sleep 0.05; done; echo CLIENT_RANDOM 1 2 >>"$SSLKEYLOGFILE") &"#;
    let sandbox = Sandbox::new("survivor").with("dumpcap", DUMPCAP).with("app", app);
    // The output only ends when the child has exited.
    let Outcome { stdout, .. } = sandbox.run(&[]);

    let keys = Path::new(stdout.lines().next().unwrap_or_default());
    let directory = keys.parent().expect("the path should be absolute");
    assert_eq!((mode_of(keys), mode_of(directory)), (0o644, 0o700));
    assert_eq!(sandbox.files(), ["out"]);

    fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).expect("the directory should be ours");
    let Outcome { status, stderr, .. } = sandbox.run(&[]);
    assert!(status == 2 && stderr.contains("not a private directory"), "{stderr}");
}

#[test]
fn missing_prerequisites_are_reported_before_a_file_is_created_or_the_program_runs() {
    let failing_dumpcap =
        |name, message: &str| Sandbox::new(name).with("dumpcap", &format!("echo \"{message}\" >&2; exit 1"));
    let not_executable = Sandbox::new("not-executable");
    fs::write(not_executable.dir.join("../dumpcap"), "").expect("the test directory should be writable");
    for (sandbox, options, message) in [
        (Sandbox::new("no-dumpcap"), &[][..], "wireshark-common"),
        (
            failing_dumpcap(
                "no-rights",
                "dumpcap: You do not have permission to capture on device any",
            ),
            &[],
            "usermod -aG wireshark",
        ),
        (not_executable, &[], "usermod -aG wireshark"),
        (
            failing_dumpcap("filter", "Invalid capture filter: $*"),
            &["--capture-filter", "prot 1"],
            "-f prot 1",
        ),
        (
            Sandbox::new("no-agent").with("dumpcap", DUMPCAP),
            &["--java-agent", "a.jar"],
            "a.jar cannot be read",
        ),
        (Sandbox::new("a\"b").with("dumpcap", DUMPCAP), &[], "it contains \""),
    ] {
        let sandbox = sandbox.with("app", "echo ran");
        let Outcome { status, stdout, stderr } = sandbox.run(options);
        assert!(
            status == 2 && stdout.is_empty() && stderr.contains(message) && sandbox.files().is_empty(),
            "{message}: {stdout}{stderr}"
        );
    }
}

#[test]
fn no_file_is_overwritten() {
    for (name, message) in [
        ("out", "out exists"),
        ("out.keys", "They remain in /"),
        ("out.new", "out.new exists"),
    ] {
        let sandbox = Sandbox::new(name)
            .with("dumpcap", DUMPCAP)
            .with("editcap", "exit 2")
            .with("app", LOGS_A_KEY);
        fs::write(sandbox.dir.join(name), "mine").expect("the test directory should be writable");
        let Outcome { stderr, .. } = sandbox.run(&[]);
        assert!(stderr.contains(message) && sandbox.read(name) == b"mine", "{stderr}");
    }
    let sandbox = Sandbox::new("link").with("dumpcap", DUMPCAP).with("app", "");
    symlink("elsewhere", sandbox.dir.join("out")).expect("the test directory should be writable");
    assert!(sandbox.run(&[]).status == 2 && !sandbox.dir.join("elsewhere").exists());
}
