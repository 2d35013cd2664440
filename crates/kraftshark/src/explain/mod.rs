//! `kraftshark explain`: shows the smallest instance of an API or a metadata record, and its definition.

mod html;
mod list;
mod page;
mod text;

use std::io::{self, BufWriter, Write};
use std::process::ExitCode;

use serde::Serialize;

use self::list::List;
use self::page::Page;
use crate::arguments::ExplainArguments;
use crate::export::{Output, ignore_closed_pipe};

/// Prints the page or the list.
///
/// # Errors
/// If the name or the version is unknown, or the output cannot be written.
pub(crate) fn run(arguments: &ExplainArguments) -> io::Result<ExitCode> {
    let mut out = BufWriter::new(Output);
    let written = match &arguments.name {
        None if arguments.json => write_json(&List::new(), &mut out),
        None => List::new().write_text(&mut out),
        Some(name) => {
            let page = Page::new(name, arguments.api_version)?;
            if arguments.json {
                write_json(&page, &mut out)
            } else if arguments.html {
                writeln!(out, "{}", html::render(&page).into_string())
            } else {
                write!(out, "{page}")
            }
        }
    };
    ignore_closed_pipe(written.and_then(|()| out.flush()))?;
    Ok(ExitCode::SUCCESS)
}

fn write_json(value: &impl Serialize, out: &mut impl Write) -> io::Result<()> {
    writeln!(out, "{}", serde_json::to_string_pretty(value)?)
}
