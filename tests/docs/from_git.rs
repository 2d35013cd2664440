//! Follows the instructions for getting the command and the library from a git URL.

use std::path::Path;
use std::process::{Command, Output};
use std::{env, fs};

use kraft_testing::files::in_repository;
use tempfile::TempDir;

/// What the pages write in place of the address of the repository.
const PLACEHOLDER: &str = "URL";

/// The first line of a page that has the placeholder and this start, with `url` in place of the placeholder.
fn documented(page: &str, start: &str, url: &str) -> String {
    let text = fs::read_to_string(in_repository(page)).expect("the page exists");
    let line = text
        .lines()
        .find(|line| line.starts_with(start) && line.contains(PLACEHOLDER));
    line.expect("the page has the line").replace(PLACEHOLDER, url)
}

#[track_caller]
fn succeed(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {stdout}{stderr}");
    stdout.into_owned()
}

/// A user who has a git URL of the source as it is now, and has never run cargo.
struct User {
    home: TempDir,
    url: String,
}

impl User {
    fn new() -> User {
        let home = TempDir::new().expect("a temporary folder can be created");
        let repository = home.path().join("wireshark-kraft.git");
        commit_source(&repository);

        // The configuration may name a mirror of the registry.
        let cargo_home = home.path().join(".cargo");
        fs::create_dir(&cargo_home).expect("the folder is writable");
        if let Some(real_home) = env::var_os("CARGO_HOME") {
            let configuration = Path::new(&real_home).join("config.toml");
            if configuration.exists() {
                fs::copy(configuration, cargo_home.join("config.toml")).expect("the folder is writable");
            }
        }
        let url = format!("file://{}", repository.display());
        User { home, url }
    }

    fn cargo(&self) -> Command {
        let home = self.home.path();
        let mut cargo = Command::new(env!("CARGO"));
        cargo
            .current_dir(home)
            .env("CARGO_HOME", home.join(".cargo"))
            .env("CARGO_INSTALL_ROOT", home.join("installed"))
            .env("CARGO_TARGET_DIR", home.join("target"))
            // Optimization and debug information would only take time.
            .env("CARGO_PROFILE_DEV_OPT_LEVEL", "0")
            .env("CARGO_PROFILE_DEV_DEBUG", "false");
        cargo
    }

    /// The command from the guide to installation.
    fn install(&self) -> Command {
        let line = documented("docs/install.md", "cargo install ", &self.url);
        let mut cargo = self.cargo();
        cargo.args(line.split(' ').skip(1)).arg("--debug");
        cargo
    }
}

/// Creates a repository with the files of this checkout, committed or not. The captures are left out, because they are large.
fn commit_source(repository: &Path) {
    let git = || {
        let mut git = Command::new("git");
        // Neither the user's configuration nor the variables of a hook apply to this repository.
        git.env_clear()
            .env("PATH", env::var_os("PATH").unwrap_or_default())
            .env("GIT_DIR", repository)
            .env("GIT_WORK_TREE", in_repository(""))
            .current_dir(in_repository(""))
            .args(["-c", "user.name=Test", "-c", "user.email=test@example.com"]);
        git
    };
    succeed(git().arg("init"));
    succeed(git().args(["add", "--", ".", ":!captures"]));
    succeed(git().args(["commit", "--message=The source"]));
}

/// Cargo searches the whole repository, and fails if it finds several packages with executables. It checks the destination after
/// that search and before the build, so a file that is in the way shows what it would install.
#[test]
fn cargo_finds_only_kraftshark_to_install() {
    let user = User::new();
    let folder = user.home.path().join("installed/bin");
    fs::create_dir_all(&folder).expect("the folder is writable");
    fs::write(folder.join(format!("kraftshark{}", env::consts::EXE_SUFFIX)), "").expect("the folder is writable");

    let Output { stderr, .. } = user.install().output().expect("cargo should start");
    let stderr = String::from_utf8_lossy(&stderr);
    assert!(
        stderr.contains("binary `kraftshark") && stderr.contains("already exists"),
        "{stderr}"
    );
}

/// These download and compile all dependencies.
mod exhaustive {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn cargo_installs_a_kraftshark_that_works() {
        let user = User::new();
        succeed(&mut user.install());
        let mut kraftshark = Command::new(user.home.path().join("installed/bin/kraftshark"));
        let report = succeed(kraftshark.arg(in_repository("captures/faults/problem-duplicate-id.pcap")));
        assert!(report.contains("Two brokers have node.id 1"), "{report}");
    }

    #[test]
    #[ignore = "slow"]
    fn the_rust_example_passes_with_the_library_as_a_git_dependency() {
        const CAPTURE: &str = "captures/runs/checkout-2.pcapng";

        let user = User::new();
        let dependency = documented("docs/testing.md", "wireshark-kraft = ", &user.url);
        let manifest = format!("[package]\nname = \"shop\"\nedition = \"2024\"\n\n[dev-dependencies]\n{dependency}\n");
        let package = user.home.path().join("shop");
        for folder in ["tests", "captures/runs"] {
            fs::create_dir_all(package.join(folder)).expect("the folder is writable");
        }
        fs::write(package.join("Cargo.toml"), manifest).expect("the folder is writable");
        fs::write(package.join("tests/example.rs"), include_str!("example.rs")).expect("the folder is writable");
        fs::copy(in_repository(CAPTURE), package.join(CAPTURE)).expect("the capture is bundled");

        let results = succeed(user.cargo().current_dir(&package).arg("test"));
        assert!(results.contains("test result: ok. 2 passed"), "{results}");
    }
}
