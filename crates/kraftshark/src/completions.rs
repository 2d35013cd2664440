//! Generates the shell completions in `packaging`, and tests that they are up to date.
//!
//! clap_complete does not know that `report` is the default subcommand, so all scripts except that for bash are amended.

use clap::{Command, CommandFactory};
use clap_complete::Shell;
use expect_test::expect_file;

use crate::arguments::CommandLine;

fn generate(shell: Shell, mut command: Command) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "kraftshark", &mut script);
    String::from_utf8(script).expect("the script is UTF-8")
}

fn amend(script: &str, from: &str, to: &str) -> String {
    assert!(script.contains(from), "clap_complete no longer writes {from}");
    script.replace(from, to)
}

/// The names of all subcommands, including `help`.
fn subcommand_names(separator: &str) -> String {
    let mut command = CommandLine::command();
    command.build();
    let names: Vec<&str> = command.get_subcommands().map(Command::get_name).collect();
    names.join(separator)
}

#[test]
fn the_script_for_bash_matches_the_help() {
    let script = generate(Shell::Bash, CommandLine::command());
    expect_file!["../../../packaging/share/bash-completion/completions/kraftshark"].assert_eq(&script);
}

#[test]
fn the_script_for_powershell_matches_the_help() {
    // The generated script takes a file for a subcommand, and then completes no options.
    let script = amend(
        &generate(Shell::PowerShell, CommandLine::command()),
        "$element.Value.StartsWith('-')",
        &format!("$element.Value -notin @('{}')", subcommand_names("', '")),
    );
    expect_file!["../../../packaging/windows/_kraftshark.ps1"].assert_eq(&script);
}

#[test]
fn the_script_for_fish_matches_the_help() {
    // The generated condition is false after a file, and after an option whose value is being completed.
    let script = amend(
        &generate(Shell::Fish, CommandLine::command()),
        r#"-n "__fish_kraftshark_needs_command""#,
        &format!(r#"-n "not __fish_seen_subcommand_from {}""#, subcommand_names(" ")),
    );
    expect_file!["../../../packaging/share/fish/vendor_completions.d/kraftshark.fish"].assert_eq(&script);
}

#[test]
fn the_script_for_zsh_matches_the_help() {
    const START: &str = "\n_kraftshark() {\n";

    // With the arguments of the default subcommand, the script would expect a file before any subcommand.
    let subcommands_only = Command::new("kraftshark").subcommands(CommandLine::command().get_subcommands());
    let names = subcommand_names("|");
    let insert_default = format!(
        "{START}    if [[ $words[2] != ({names}) ]]; then
        if (( CURRENT == 2 )); then _kraftshark_commands; fi
        words[1]=($words[1] report)
        (( CURRENT += 1 ))
    fi
"
    );
    let script = amend(&generate(Shell::Zsh, subcommands_only), START, &insert_default);
    // With two colons, no option would be completed after a file.
    let script = amend(&script, "'*::files", "'*:files");
    expect_file!["../../../packaging/share/zsh/site-functions/_kraftshark"].assert_eq(&script);
}
