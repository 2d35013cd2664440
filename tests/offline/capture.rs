//! Tests `kraftshark capture` without rights to capture and without Wireshark: scripts stand in for dumpcap and editcap.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::command::end;

const CAPTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/captures/ok/problem-duplicate-id.pcap");
const STORY: &str = "Two brokers have node.id 1";
/// Like the real one, it writes the last packets when it is stopped.
const DUMPCAP: &str =
    r#"trap 'kill $!; tail -c +101 "$CAPTURE"; exit' TERM; sleep 60 >&- 2>&- & head -c 100 "$CAPTURE"; wait"#;
const LOGS_A_KEY: &str = r#"echo CLIENT_RANDOM 1 2 >>"$SSLKEYLOGFILE""#;

/// An empty folder to record in. The only programs in the PATH are the stand-ins, in the folder above it.
struct Scene(PathBuf);

impl Scene {
    fn new(name: &str) -> Scene {
        let programs = Path::new(env!("CARGO_TARGET_TMPDIR")).join("record").join(name);
        let _ = fs::remove_dir_all(&programs);
        fs::create_dir_all(programs.join("a b")).expect("the folder is ours");
        Scene(programs.join("a b"))
    }

    fn with(self, program: &str, script: &str) -> Scene {
        // A file cannot be run while a process has it open for writing, and other tests start processes. So a shell writes it.
        let write = r#"printf '#!/bin/sh\nPATH=/usr/bin:/bin\n%s\n' "$1" >"../$0" && chmod +x "../$0""#;
        let written = Command::new("sh")
            .args(["-c", write, program, script])
            .current_dir(&self.0)
            .status();
        assert!(written.is_ok_and(|status| status.success()));
        self
    }

    /// Records `app` into `out`.
    fn start(&self, options: &[&str]) -> Child {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kraftshark"));
        command
            .arg("capture")
            .args(options)
            .args(["out", "--", "app", "--json"])
            .current_dir(&self.0)
            .env_clear();
        command
            .env("PATH", self.0.join(".."))
            .env("CAPTURE", CAPTURE)
            .env("NODE_OPTIONS", "--mine");
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("cargo has built it")
    }

    fn run(&self, options: &[&str]) -> (i32, String, String) {
        end(self.start(options))
    }

    /// The names of the files that are left. Only their owner can read them.
    fn files(&self) -> Vec<String> {
        let files = fs::read_dir(&self.0)
            .expect("it was made")
            .map(|file| file.expect("it can be listed"));
        let mut names = Vec::new();
        for file in files {
            assert_eq!(
                file.metadata().expect("it is there").permissions().mode() & 0o777,
                0o600,
                "{file:?}"
            );
            names.push(file.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        names
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.0.join(name)).expect("it is kept")
    }

    fn has_the_whole_capture(&self) -> bool {
        self.read("out") == fs::read(CAPTURE).expect("it is bundled")
    }
}

#[test]
fn the_program_gets_the_settings_of_each_runtime_and_the_story_follows() {
    let app = r#"printf '%s\n' "$1" "$SSLKEYLOGFILE" "$NODE_OPTIONS" "$JAVA_TOOL_OPTIONS"; exit 7"#;
    let scene = Scene::new("settings").with("dumpcap", DUMPCAP).with("app", app);
    let (status, out, error) = scene.run(&["--java-agent", CAPTURE]);
    let keys = scene
        .0
        .canonicalize()
        .expect("it was made")
        .join("out.keys")
        .display()
        .to_string();
    let settings = format!("--json\n{keys}\n--mine \"--tls-keylog={keys}\"\n\"-javaagent:{CAPTURE}={keys}\"\n");
    assert_eq!(
        (status, out),
        (
            0,
            format!("{settings}{}", kraft::report(CAPTURE).expect("it is bundled"))
        )
    );
    assert!(
        error.contains("status 7") && error.contains("Keep out secret: it contains passwords"),
        "{error}"
    );
    assert!(scene.has_the_whole_capture());
}

#[test]
fn the_output_of_the_program_stays_out_of_json() {
    let (status, out, error) = Scene::new("json")
        .with("dumpcap", DUMPCAP)
        .with("app", "echo hello")
        .run(&["--json", "--check"]);
    assert!(
        status == 1 && out.starts_with('{') && error.contains("hello"),
        "{out}{error}"
    );
}

#[test]
fn a_key_log_with_only_a_comment_gets_the_remedy() {
    let scene = Scene::new("empty")
        .with("dumpcap", DUMPCAP)
        .with("app", r##"echo "# TLS secrets" >>"$SSLKEYLOGFILE""##);
    let (_, out, error) = scene.run(&[]);
    assert!(
        out.contains(STORY) && error.contains("no TLS keys") && error.contains("--java-agent"),
        "{out}{error}"
    );
    assert_eq!(scene.files(), ["out"]);
}

#[test]
fn capture_and_keys_are_kept_if_editcap_is_missing_or_fails() {
    let failing = Scene::new("editcap-fails").with("editcap", "echo half; echo disk is full >&2; exit 2");
    for (scene, words) in [
        (Scene::new("no-editcap"), "editcap is not in the PATH"),
        (failing, "disk is full"),
    ] {
        let scene = scene.with("dumpcap", DUMPCAP).with("app", LOGS_A_KEY);
        let (status, out, error) = scene.run(&[]);
        assert!(
            status == 0 && out.contains(STORY) && error.contains(words) && error.contains("--keys"),
            "{out}{error}"
        );
        assert_eq!(scene.files(), ["out", "out.keys"]);
        assert!(scene.has_the_whole_capture() && scene.read("out.keys") == b"CLIENT_RANDOM 1 2\n");
    }
}

#[test]
fn the_capture_is_kept_if_the_program_does_not_start() {
    let scene = Scene::new("no-program").with("dumpcap", DUMPCAP);
    let (status, _, error) = scene.run(&[]);
    assert!(
        status == 2 && error.contains("app cannot be started") && !error.contains("no TLS keys"),
        "{error}"
    );
    assert!(scene.has_the_whole_capture() && scene.files() == ["out"]);
}

#[test]
fn a_dumpcap_that_ends_early_is_told_and_its_packets_are_read() {
    let scene = Scene::new("early")
        .with("dumpcap", r#"cat "$CAPTURE"; echo interface is gone >&2"#)
        .with("app", "sleep 1");
    let (_, out, error) = scene.run(&[]);
    assert!(
        out.contains(STORY) && error.contains("lacks the end") && error.contains("interface is gone"),
        "{out}{error}"
    );
}

#[test]
fn the_first_interrupt_goes_to_the_program_and_the_second_kills_it() {
    let app = r#"trap 'echo INT' INT; trap 'echo TERM' TERM; echo ready; for i in $(seq 300); do sleep 0.1; done; echo survived"#;
    for signal in ["INT", "TERM"] {
        let scene = Scene::new(signal).with("dumpcap", DUMPCAP).with("app", app);
        let mut child = scene.start(&[]);
        let mut lines = BufReader::new(child.stdout.take().expect("it is piped"))
            .lines()
            .map_while(Result::ok);
        for expected in ["ready", signal] {
            assert_eq!(lines.next().as_deref(), Some(expected));
            std::thread::sleep(Duration::from_millis(400));
            let sent = Command::new("sh")
                .args(["-c", &format!("kill -{signal} {}", child.id())])
                .status();
            assert!(sent.is_ok_and(|status| status.success()));
        }
        let rest: String = lines.collect();
        assert!(rest.contains(STORY) && !rest.contains("survived"), "{rest}");
        assert!(end(child).0 == 0 && scene.has_the_whole_capture());
    }
}

#[test]
fn what_is_missing_gets_its_remedy_before_a_file_is_made_or_the_program_runs() {
    let says = |name, words: &str| Scene::new(name).with("dumpcap", &format!("echo \"{words}\" >&2; exit 1"));
    let not_executable = Scene::new("not-executable");
    fs::write(not_executable.0.join("../dumpcap"), "").expect("the folder is ours");
    for (scene, options, words) in [
        (Scene::new("no-dumpcap"), &[][..], "wireshark-common"),
        (
            says(
                "no-rights",
                "dumpcap: You do not have permission to capture on device any",
            ),
            &[],
            "usermod -aG wireshark",
        ),
        (not_executable, &[], "usermod -aG wireshark"),
        (
            says("filter", "Invalid capture filter: $*"),
            &["--capture-filter", "prot 1"],
            "-f prot 1",
        ),
        (
            Scene::new("no-agent").with("dumpcap", DUMPCAP),
            &["--java-agent", "a.jar"],
            "a.jar cannot be read",
        ),
        (Scene::new("a\"b").with("dumpcap", DUMPCAP), &[], "it contains \""),
    ] {
        let scene = scene.with("app", "echo ran");
        let (status, out, error) = scene.run(options);
        assert!(
            status == 2 && out.is_empty() && error.contains(words) && scene.files().is_empty(),
            "{words}: {out}{error}"
        );
    }
}

#[test]
fn no_file_is_overwritten() {
    for name in ["out", "out.keys", "out.new"] {
        let scene = Scene::new(name)
            .with("dumpcap", DUMPCAP)
            .with("editcap", "echo new")
            .with("app", LOGS_A_KEY);
        fs::write(scene.0.join(name), "mine").expect("the folder is ours");
        let (_, _, error) = scene.run(&[]);
        assert!(
            error.contains(&format!("{name} exists")) && scene.read(name) == b"mine",
            "{error}"
        );
    }
    let scene = Scene::new("link").with("dumpcap", DUMPCAP).with("app", "");
    symlink("elsewhere", scene.0.join("out")).expect("the folder is ours");
    assert!(scene.run(&[]).0 == 2 && !scene.0.join("elsewhere").exists());
}
