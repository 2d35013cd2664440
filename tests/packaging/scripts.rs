//! Tests install.sh and the scripts that it calls. Each test stubs the functions that inspect the machine, and runs one step.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::{Command, Output};

use kraft_testing::files::{empty_folder, in_repository};

/// A directory or maintainer name with characters that need quoting.
const AWKWARD_NAME: &str = r#"O'Neil / R&D \1 "[x]" = ü"#;

#[test]
fn without_root_the_required_commands_are_printed() {
    let no_root = "package_manager() { echo apt; }; may_be_root() { false; }; PATH=/usr/bin:/bin";

    let output = install_error(&format!("{no_root}; has_lists() {{ false; }}; install_needs cargo"));
    assert!(
        output.contains("\n    apt-get update ") && !output.contains("rustup"),
        "{output}"
    );

    let output = install_error(&format!(
        "{no_root}; has_lists() {{ :; }}; install_needs cargo certificates"
    ));
    assert!(
        output.contains("    env ") && output.contains(" cargo ca-certificates\n"),
        "{output}"
    );
}

/// Stubs for a machine without Wireshark, on which each step that would change something only prints its arguments.
const DRY_RUN: &str = r#"
    has_tshark() { false; }; has_headers() { false; }; refresh_lists() { :; }; check_global_copy() { :; }
    install_needs() { echo "PACKAGES $*"; }; run_cargo() { echo "CARGO ${*:2}"; }; check_command_is_ours() { :; }
    put_command() { echo "COMMAND $1"; }; show_next_steps() { :; }; show_report() { echo REPORT; }
"#;
/// The last steps of such a run if it installs only the command.
const ONLY_COMMAND: &str = "--no-default-features --features cli\nCOMMAND target/release/kraftshark\nREPORT\n";

#[test]
fn without_a_fitting_wireshark_only_the_command_is_installed() {
    let cases = [
        (
            "apt",
            "apt-cache() { echo '  Candidate: 3.6.2-2'; }",
            "this distribution offers 3.6.2.",
        ),
        (
            "apt",
            "apt-cache() { echo '  Candidate: (none)'; }",
            "Update these lists as root",
        ),
        (
            "dnf",
            "dnf() { printf '3.4.10\\n\\n3.4.9\\n'; }",
            "this distribution offers 3.4.10.",
        ),
        (
            "dnf",
            "dnf() { [[ $* == *-devel ]] || echo 4.4.2; }",
            "of Wireshark 4.4.2, but none are",
        ),
        (
            "pacman",
            "pacman() { echo 'Version    : 3.6.8-1'; }",
            "this distribution offers 3.6.8.",
        ),
        ("", ":", "only with apt, dnf and pacman"),
    ];
    for (manager, offer, reason) in cases {
        let run = in_script(
            "install.sh",
            &format!("{DRY_RUN} package_manager() {{ echo {manager}; }}; {offer}; main"),
        );
        let stdout = String::from_utf8_lossy(&run.stdout);
        assert!(run.status.success() && stdout.ends_with(ONLY_COMMAND), "{run:?}");
        assert!(!stdout.contains("PACKAGES"), "{stdout}");
        assert!(String::from_utf8_lossy(&run.stderr).contains(reason), "{run:?}");
    }
}

#[test]
fn nothing_is_installed_if_the_distribution_has_an_old_rust() {
    let no_rust = "has_cargo() { false; }; has_rustup() { false; }";
    let cases = [
        (
            "apt",
            "apt-cache() { echo '  Candidate: 1.85.1+dfsg1-1'; }",
            "offers 1.85.1.",
        ),
        ("dnf", "dnf() { echo 1.99.0; }", "offers 1.99.0."),
        (
            "pacman",
            "pacman() { echo 'Version    : 1:1.99.1-1'; }",
            "offers 1.99.1.",
        ),
        ("", ":", "or newer.\n"),
    ];
    for (manager, offer, reason) in cases {
        for option in ["", "--no-plugin", "--test"] {
            let stubs = format!("{DRY_RUN} {no_rust}; package_manager() {{ echo {manager}; }}; {offer}");
            let run = in_script("install.sh", &format!("{stubs}; main {option}"));

            let stderr = String::from_utf8_lossy(&run.stderr);
            assert_eq!(run.status.code(), Some(1), "{run:?}");
            assert!(stderr.contains(reason), "{stderr}");
            assert_eq!(stderr.matches("https://rustup.rs").count(), 1, "{stderr}");
            assert!(!String::from_utf8_lossy(&run.stdout).contains("PACKAGES"), "{run:?}");
        }
    }
}

#[test]
fn a_new_enough_rust_of_the_distribution_is_accepted() {
    let stubs = "has_cargo() { false; }; has_rustup() { false; }; package_manager() { echo dnf; }";
    let offer = concat!("dnf() { echo 1.99.0; echo ", env!("CARGO_PKG_RUST_VERSION"), ".0; }");
    let run = in_script("install.sh", &format!("{stubs}; {offer}; require_obtainable cargo"));
    assert!(run.status.success(), "{run:?}");
}

#[test]
fn a_user_of_rustup_is_told_to_update_an_old_rust() {
    let stubs = "version_of() { echo 1.99.0; }; has_rustup() { :; }";
    let output = install_error(&format!("{DRY_RUN} {stubs}; main"));
    assert!(output.contains("'rustup update stable'"), "{output}");
}

#[test]
fn no_plugin_does_not_look_for_wireshark() {
    let run = in_script(
        "install.sh",
        &format!("{DRY_RUN} find_obstacle() {{ exit 9; }}; main --no-plugin"),
    );
    assert!(
        run.status.success() && run.stdout.ends_with(ONLY_COMMAND.as_bytes()),
        "{run:?}"
    );
}

#[test]
fn the_command_is_installed_even_if_the_plugin_fails() {
    let stubs = "package_manager() { echo apt; }; offered_by_apt() { echo 5.0.0; }; plugin_folder() { :; }";
    let run = in_script(
        "install.sh",
        &format!("{DRY_RUN} {stubs}; put_plugin() {{ die no; }}; main"),
    );
    let stdout = String::from_utf8_lossy(&run.stdout);
    assert!(
        stdout.contains("PACKAGES tshark") && stdout.ends_with(ONLY_COMMAND),
        "{run:?}"
    );
    assert_eq!(run.status.code(), Some(1));
}

#[test]
fn the_command_is_installed_even_if_the_packages_for_the_plugin_are_refused() {
    let stubs = "package_manager() { echo apt; }; offered_by_apt() { echo 4.4.0; }; install_needs() { false; }";
    let run = in_script("install.sh", &format!("{DRY_RUN} {stubs}; main"));
    let stdout = String::from_utf8_lossy(&run.stdout);
    assert!(
        !stdout.contains("Building the plugin") && stdout.ends_with(ONLY_COMMAND),
        "{run:?}"
    );
}

#[test]
fn on_macos_the_installer_points_to_the_steps() {
    let output = install_error("uname() { echo Darwin; }; export -f uname; bash install.sh --help");
    assert!(output.contains("docs/install.md, under \"macOS\""), "{output}");
    assert!(include_str!("../../docs/install.md").contains("\n## macOS\n"));
}

#[test]
fn a_plugin_that_does_not_load_does_not_replace_the_old_one() {
    let folder = empty_folder("plugin");
    let plugin = folder.join("epan/kraft.so");
    let built = folder.join("built");
    fs::write(&built, "new").expect("a file can be written");
    let put = format!("put_plugin '{}' '{}'", built.display(), plugin.display());
    let loads = format!(
        "tshark() {{ printf 'kraft.so \\t0.1.0\\tdissector\\t%s\\n' '{}'; }}",
        plugin.display()
    );

    // The first installation, then an upgrade.
    for old in [None, Some("old")] {
        if let Some(old) = old {
            fs::write(&plugin, old).expect("a file can be written");
        }
        let output = install_error(&format!("tshark() {{ :; }}; {put}"));
        assert!(output.contains("tshark does not load the new plugin"), "{output}");
        assert_eq!(fs::read_to_string(&plugin).ok().as_deref(), old);
    }
    let run = in_script("install.sh", &format!("{loads}; {put}"));
    assert!(run.status.success(), "{run:?}");
    assert_eq!(fs::read_to_string(&plugin).expect("the plugin is installed"), "new");
    assert_eq!(
        fs::read_dir(folder.join("epan"))
            .expect("the directory should exist")
            .count(),
        1,
        "nothing else is left"
    );
}

#[test]
fn a_command_that_does_not_run_does_not_replace_the_old_one() {
    let prefix = empty_folder("command");
    let put = |built: &str| format!("put_command {built} '{}'", prefix.display());

    let run = in_script("install.sh", &put("/bin/true"));
    assert!(run.status.success(), "{run:?}");
    assert_eq!(mode(&prefix.join("bin/kraftshark")), 0o755);
    assert_eq!(mode(&prefix.join("share/man/man1/kraftshark.1")), 0o644);

    let output = install_error(&put("/bin/false"));
    assert!(output.contains("The new kraftshark does not run"), "{output}");
    assert!(
        Command::new(prefix.join("bin/kraftshark"))
            .status()
            .expect("the old one is there")
            .success()
    );
    assert_eq!(
        fs::read_dir(prefix.join("bin"))
            .expect("the directory should exist")
            .count(),
        1,
        "nothing else is left"
    );
}

#[test]
fn a_folder_with_the_name_of_the_command_is_left_alone() {
    let prefix = empty_folder("command-is-folder");
    fs::create_dir_all(prefix.join("bin/kraftshark")).expect("a folder can be made");

    let output = install_error(&format!("put_command /bin/true '{}'", prefix.display()));
    assert!(output.contains("is a folder"), "{output}");

    let list = format!("prefix() {{ echo '{}'; }}; command_files", prefix.display());
    let run = in_script("install.sh", &list);
    assert!(run.status.success() && run.stdout.is_empty(), "{run:?}");
}

#[test]
fn the_installed_bash_completion_offers_commands_options_and_tables() {
    let prefix = empty_folder("completion");
    let cases = [
        ("kraftshark rec", "records"),
        ("kraftshark records --sch", "--schemas"),
        ("kraftshark --table lat", "latency"),
    ];
    for (line, expected) in cases {
        let commands = format!(
            r#"put_command /bin/true '{0}' >/dev/null
            source '{0}/share/bash-completion/completions/kraftshark'
            COMP_WORDS=({line})
            COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
            _kraftshark kraftshark "${{COMP_WORDS[-1]}}" "${{COMP_WORDS[-2]}}"
            printf %s "${{COMPREPLY[*]}}""#,
            prefix.display()
        );
        let run = in_script("install.sh", &commands);
        assert_eq!(String::from_utf8_lossy(&run.stdout), expected, "{run:?}");
    }
}

#[test]
fn the_command_of_a_package_is_neither_replaced_nor_removed() {
    let prefix = empty_folder("owned").canonicalize().expect("a folder has a path");
    fs::create_dir(prefix.join("packaged")).expect("a folder can be made");
    std::os::unix::fs::symlink("packaged", prefix.join("bin")).expect("a link can be made");
    fs::write(prefix.join("bin/kraftshark"), "").expect("a file can be written");
    let stubs = format!(
        "prefix() {{ echo '{0}'; }}; copies() {{ :; }}; package_of() {{ [[ $1 != '{0}/packaged/kraftshark' ]] || echo theirs; }}",
        prefix.display()
    );

    let output = install_error(&format!("{stubs}; check_command_is_ours \"$(prefix)\""));
    assert!(output.contains("belongs to the package theirs"), "{output}");

    let run = in_script("install.sh", &format!("{stubs}; remove_programs"));
    assert!(
        run.status.success() && prefix.join("bin/kraftshark").exists(),
        "{run:?}"
    );
}

#[test]
fn uninstalling_removes_the_command_and_keeps_its_folders() {
    let prefix = empty_folder("uninstall");
    let stubs = format!("prefix() {{ echo '{}'/\"$1\"; }}; copies() {{ :; }}", prefix.display());

    let run = in_script(
        "install.sh",
        &format!("{stubs}; put_command /bin/true \"$(prefix Personal)\"; remove_programs"),
    );

    assert!(run.status.success(), "{run:?}");
    for folder in [
        "Personal/bin",
        "Personal/share/man/man1",
        "Personal/share/bash-completion/completions",
        "Personal/share/fish/vendor_completions.d",
        "Personal/share/zsh/site-functions",
    ] {
        assert_eq!(
            fs::read_dir(prefix.join(folder)).expect("the folder stays").count(),
            0,
            "{folder}"
        );
    }
}

#[test]
fn a_warning_is_printed_if_the_new_command_is_not_first_in_path() {
    let folder = empty_folder("path");
    let warning = |path: &str| {
        let put = "put_command /bin/true \"$FOLDER/new\"; put_command /bin/true \"$FOLDER/old\"";
        let commands = format!("{put}; PATH=\"{path}\" warn_of_path \"$FOLDER/new/bin/kraftshark\"");
        let run = script(&in_repository(""), "install.sh", &commands)
            .env("FOLDER", &folder)
            .output()
            .expect("bash runs");
        String::from_utf8(run.stderr).expect("install.sh writes UTF-8")
    };

    assert!(warning("$FOLDER").contains("new/bin is not in PATH"));
    assert!(warning("$FOLDER/old/bin:$FOLDER/new/bin").contains("finds another kraftshark"));
    assert_eq!(warning("$FOLDER/new/bin:$FOLDER/old/bin"), "");
}

#[test]
fn all_users_can_read_the_profile_of_a_root_with_umask_077() {
    let clone = empty_folder("umask");
    let copied = Command::new("sh")
        .args([
            "-c",
            r#"umask 077 && cp -R .python-version Cargo.toml install.sh tools packaging "$0""#,
        ])
        .arg(&clone)
        .current_dir(in_repository(""))
        .status();
    assert!(copied.expect("sh runs").success());
    assert_eq!(mode(&clone.join("packaging/profile/KRaft/preferences")), 0o600);

    let run = run_in(&clone, "install.sh", "put_profile installed/profiles/KRaft");

    assert!(run.status.success(), "{run:?}");
    assert_eq!(mode(&clone.join("installed/profiles/KRaft")), 0o755);
    assert_eq!(mode(&clone.join("installed/profiles/KRaft/preferences")), 0o644);
}

#[test]
fn uninstalling_keeps_a_profile_that_its_user_changed() {
    let folder = empty_folder("profiles").join("KRaft");
    let remove = format!("profile_folders() {{ echo '{}'; }}; remove_profiles", folder.display());
    // Wireshark itself writes `recent`.
    let cases = [
        ("recent", false),
        ("dfilter_buttons", true),
        ("new", true),
        (".hidden", true),
    ];
    for (changed, is_kept) in cases {
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("a folder can be made");
        for file in ["preferences", "colorfilters", "dfilter_buttons", "io_graphs", "recent"] {
            fs::copy(in_repository("packaging/profile/KRaft").join(file), folder.join(file))
                .expect("a file can be copied");
        }
        fs::write(folder.join(changed), "changed").expect("a file can be written");
        let run = in_script("install.sh", &remove);
        let output = String::from_utf8_lossy(&run.stdout);
        assert!(
            run.status.success() && output.contains(if is_kept { "kept " } else { "removed " }),
            "{run:?}"
        );
        assert_eq!(folder.exists(), is_kept, "{changed}");
    }
}

#[test]
fn uninstalling_keeps_a_changed_profile_if_a_tool_is_missing() {
    let folder = empty_folder("profile-without-tools");
    fs::write(folder.join("preferences"), "mine").expect("a file can be written");
    let remove = format!("profile_folders() {{ echo '{}'; }}; remove_profiles", folder.display());
    let kept = format!("kept {}, because it is not as installed", folder.display());

    // With any tool that a comparison might use, two empty outputs must not count as equal.
    for tool in ["grep", "cksum", "cmp", "cat"] {
        let run = in_script("install.sh", &format!("{tool}() {{ return 127; }}; {remove}"));

        assert!(String::from_utf8_lossy(&run.stdout).contains(&kept), "{run:?}");
        assert!(folder.join("preferences").exists(), "{tool}");
    }
}

#[test]
fn uninstalling_removes_only_empty_folders_of_wireshark() {
    let home = empty_folder("home");
    let folder = home.join("lib/wireshark/plugins/4.0/epan");
    fs::create_dir_all(&folder).expect("a folder can be made");
    fs::write(folder.join("kraft.so"), "").expect("a file can be written");

    let run = in_script("install.sh", &format!("remove '{}'", folder.join("kraft.so").display()));

    assert!(run.status.success(), "{run:?}");
    assert!(home.join("lib").exists() && !home.join("lib/wireshark").exists());
}

#[test]
fn uninstalling_removes_only_files_with_the_name_of_the_plugin() {
    let home = empty_folder("near-misses");
    let plugins = home.join("wireshark/plugins");
    let removed = ["4.0/epan/kraft.so".to_owned(), "two\nlines/epan/kraft.so".to_owned()];
    let kept = [
        "4.0/epan/kraft.so.0.5-backup".to_owned(),
        "4.0/epan/kraft.source/notes".to_owned(),
        "4.2/epan/kraft.so/notes".to_owned(),
        // Read line by line, this path would name the home folder.
        format!("4.4/epan/kraft.so\n{}\n/notes", home.display()),
    ];
    for name in removed.iter().chain(&kept) {
        let file = plugins.join(name);
        fs::create_dir_all(file.parent().expect("a file has a folder")).expect("a folder can be made");
        fs::write(file, "").expect("a file can be written");
    }
    let stubs = format!(
        "plugin_folder() {{ echo '{}'/\"$1\"/epan; }}; command_files() {{ :; }}",
        plugins.display()
    );

    let run = in_script("install.sh", &format!("{stubs}; remove_programs"));

    assert!(run.status.success(), "{run:?}");
    assert_eq!(removed.map(|name| plugins.join(name).exists()), [false; 2]);
    assert_eq!(kept.map(|name| plugins.join(name).exists()), [true; 4]);
}

#[test]
fn a_profile_that_is_a_link_is_neither_replaced_nor_removed() {
    let folder = empty_folder("linked-profile");
    let (link, disk) = (folder.join("KRaft"), folder.join("disk"));
    symlink(&disk, &link).expect("a link can be made");
    let stubs = format!("profile_folders() {{ echo '{}'; }}", link.display());

    let run = in_script("install.sh", &format!("put_profile '{}'", link.display()));
    assert!(run.status.success() && link.is_symlink(), "{run:?}");

    let run = in_script(
        "install.sh",
        &format!("{stubs}; put_profile '{}'; remove_profiles", disk.display()),
    );
    assert!(run.status.success() && link.join("preferences").exists(), "{run:?}");
}

#[test]
fn an_untested_wireshark_is_named_even_if_the_build_fails() {
    let stubs = "find_obstacle() { obstacle=; }; missing_of() { :; }; headers_version() { :; }";
    let failing_build = "run_cargo() { [[ $* == *--no-default-features* ]] || die no; }";
    for (version, is_named) in [("4.6.10", false), ("5.0.1", false), ("5.1.4", true), ("5.2.0", true)] {
        let tshark = format!("tshark() {{ echo 'TShark (Wireshark) {version} (Git)'; }}");
        let error = install_error(&format!("{DRY_RUN} {stubs}; {failing_build}; {tshark}; main"));

        let line = format!("The plugin has not been tested with Wireshark {version}, only up to 5.0.\n\nerror: Only");
        assert_eq!(error.contains(&line), is_named, "{error}");
        assert_eq!(error.contains("not been tested"), is_named, "{error}");
    }
}

#[test]
fn the_headers_of_both_layouts_of_the_source_are_arranged_as_installed() {
    let layouts = [
        ("4.6.0", "cfile.h epan/plugin_if.h", "cfile.h epan/plugin_if.h"),
        (
            "5.0.0",
            "epan/cfile.h ui/plugins/include/plugin_if.h",
            "epan/cfile.h uiqt/plugin_if.h",
        ),
    ];
    for (version, in_source, installed) in layouts {
        let folder = empty_folder("header-layouts");
        let commands = format!(
            r#"cd '{folder}'
            for file in {in_source} include/wireshark.h epan/packet.h wiretap/wtap.h wsutil/plugins.h ws_version.h.in; do
                install -D /dev/null "wireshark-{version}/$file"
            done
            curl() {{ tar -c -f "$5" wireshark-{version}; }}
            main headers {version}
            cd headers/* && ls {installed} wireshark.h ws_version.h"#,
            folder = folder.display()
        );
        let run = in_script("packaging/headers", &commands);
        assert!(run.status.success(), "{run:?}");
    }
}

#[test]
fn an_exported_symbol_is_found_behind_other_attributes() {
    let folder = empty_folder("exported-symbols");
    let header = "WS_DLL_PUBLIC int first(void);\nWS_WARN_UNUSED WS_DLL_PUBLIC\nvoid *\nsecond(int size);\n\
                  //WS_DLL_PUBLIC int removed;\nWS_DLL_LOCAL int internal(void);\n";
    fs::write(folder.join("api.h"), header).expect("a file can be written");
    let run = in_script("packaging/release", &format!("exported_symbols '{}'", folder.display()));
    assert_eq!(String::from_utf8_lossy(&run.stdout), "first\nsecond\n", "{run:?}");
}

#[test]
fn the_scripts_refuse_folders_with_other_files() {
    let folder = empty_folder("release-folder");
    let file = folder.join("plugins");
    fs::write(&file, "mine").expect("a file can be written");
    let run = |script, command: &str| in_script(script, &format!("named='{}'; {command}", folder.display()));

    for (script, command) in [
        ("packaging/headers", r#"main "$named""#),
        (".ci/matrix", "KRAFT_CHROOTS=$named open_folder"),
    ] {
        let run = run(script, command);
        let error = String::from_utf8_lossy(&run.stderr);
        assert!(
            !run.status.success() && error.contains("is not an empty folder"),
            "{run:?}"
        );
        assert!(file.is_file());
    }
    // The second run finds the chroots of the first.
    for _ in 0..2 {
        let run = run(".ci/matrix", "KRAFT_CHROOTS=$named/chroots open_folder");
        assert!(run.status.success(), "{run:?}");
    }
}

#[test]
fn a_release_checks_its_headers_before_it_builds() {
    let folder = empty_folder("release-headers");
    let version = "#define WIRESHARK_VERSION_MAJOR 4\n#define WIRESHARK_VERSION_MINOR 2\n";
    fs::write(folder.join("ws_version.h"), version).expect("a file can be written");
    let stubs = format!(
        "provide() {{ :; }}; version_of() {{ echo 4.0.17; }}; named='{}'",
        folder.display()
    );
    for (command, reason) in [
        (r#"read_headers "$named/epan""#, "has no ws_version.h"),
        (r#"read_headers "$named" "$named""#, "are both for Wireshark 4.2"),
        (
            r#"read_headers "$named"; build_linux"#,
            "needs the headers of Wireshark 4.0",
        ),
    ] {
        let run = in_script("packaging/release", &format!("{stubs}; {command}"));
        assert!(
            !run.status.success() && String::from_utf8_lossy(&run.stderr).contains(reason),
            "{run:?}"
        );
    }
}

#[test]
fn a_package_has_the_maintainer_name_verbatim() {
    let run = in_script("packaging/package", "control 4.0");
    let control = String::from_utf8(run.stdout).expect("a description is UTF-8");
    assert!(
        control.contains(&format!("\nMaintainer: {AWKWARD_NAME} <kraft@example.org>\n")),
        "{control}"
    );
    assert!(
        control.contains("wireshark-common (>= 4.0~), wireshark-common (<< 4.1~)"),
        "{control}"
    );
}

#[test]
fn a_package_can_be_built_in_any_folder_and_does_not_name_it() {
    let folder = empty_folder("folder").join(AWKWARD_NAME.replace('/', "-"));
    let file = |name: &str, text: &str| {
        fs::create_dir_all(folder.join("src")).expect("a folder can be made");
        fs::write(folder.join(name), text).expect("a file can be written");
    };
    file(
        "Cargo.toml",
        "[package]\nname = \"place\"\nversion = \"0.0.0\"\n[workspace]\n",
    );
    file(
        "Cargo.lock",
        "version = 3\n[[package]]\nname = \"place\"\nversion = \"0.0.0\"\n",
    );
    file(
        "src/main.rs",
        r#"include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/place.rs"));"#,
    );
    file("src/place.rs", "fn main() { print!(\"{}\", file!()) }");

    let build = format!(
        "cd \"$FOLDER\"; cargo='{}'; build_reproducibly target/package >&2; target/package/release/place",
        env!("CARGO")
    );
    let run = script(&in_repository(""), "packaging/package", &build)
        .env("FOLDER", &folder)
        .output()
        .expect("bash runs");

    assert_eq!(
        String::from_utf8_lossy(&run.stdout),
        "./src/place.rs",
        "{}",
        String::from_utf8_lossy(&run.stderr)
    );
}

/// Runs commands in install.sh, asserts that it fails, and returns its stderr.
fn install_error(commands: &str) -> String {
    let run = in_script("install.sh", commands);
    assert_eq!(run.status.code(), Some(1), "{commands}: {run:?}");
    String::from_utf8(run.stderr).expect("install.sh writes UTF-8")
}

fn in_script(name: &str, commands: &str) -> Output {
    run_in(&in_repository(""), name, commands)
}

fn run_in(checkout: &Path, name: &str, commands: &str) -> Output {
    script(checkout, name, commands).output().expect("bash runs")
}

/// Runs commands instead of the `main` of a script, so that they can replace its functions.
fn script(checkout: &Path, name: &str, commands: &str) -> Command {
    let text = fs::read_to_string(checkout.join(name)).expect("a script can be read");
    let functions = text.strip_suffix("main \"$@\"\n").expect("the last line calls main");
    let mut bash = Command::new("bash");
    bash.arg("-c")
        .arg(format!("umask 077\n{functions}{commands}"))
        .arg(name)
        .current_dir(checkout);
    bash.env("DEBFULLNAME", AWKWARD_NAME)
        .env("DEBEMAIL", "kraft@example.org");
    bash
}

/// Returns the permission bits of a file.
fn mode(path: &Path) -> u32 {
    fs::metadata(path)
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()))
        .permissions()
        .mode()
        & 0o777
}
