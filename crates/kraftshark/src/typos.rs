//! Advice for mistakes that clap does not recognize, because any word may be the name of a file.

use std::path::{Path, PathBuf};

use clap::{Command, CommandFactory};
use kraft_protocol::util::similar_names;
use kraft_report::Report;

use crate::arguments::CommandLine;

/// Returns the advice for a likely mistake in a command line. `words` follow the name of the program.
pub(crate) fn advice(words: &[String]) -> Option<String> {
    let words: Vec<&str> = words
        .iter()
        .map(String::as_str)
        .take_while(|word| *word != "--")
        .collect();
    if words.contains(&"-r") {
        return Some("There is no option -r. Give the capture as an argument: kraftshark FILE".to_owned());
    }
    for pair in words.windows(2) {
        if let ["--check", level @ ("strict" | "problems")] = pair {
            return Some(format!("Write the level with an equals sign: --check={level}"));
        }
    }

    let definition = CommandLine::command();
    let commands: Vec<&str> = definition.get_subcommands().map(Command::get_name).collect();
    // Without a command, clap takes the first word that is no option for a file.
    let matches = definition
        .clone()
        .ignore_errors(true)
        .no_binary_name(true)
        .try_get_matches_from(&words)
        .ok()?;
    let file = matches
        .get_one::<PathBuf>("files")
        .map_or(words.first().copied(), |file| file.to_str())?;
    if matches.subcommand().is_some() || file == "help" || file.contains(['.', '/', '-']) || Path::new(file).exists() {
        return None;
    }
    if commands.contains(&file) {
        return Some(format!(
            "Put options after the command: kraftshark {file} [OPTIONS] ..."
        ));
    }
    let mut known: Vec<&str> = Report::table_names().collect();
    known.extend(&commands);
    let meant = *similar_names(file, &known).first()?;
    let option = if commands.contains(&meant) { "" } else { "--table " };
    Some(format!(
        "{file} is neither a file nor a command. Did you mean kraftshark {option}{meant}?"
    ))
}
