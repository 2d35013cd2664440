//! Reads a capture with the library, as the tests of a user do. `tools/bench/run` measures it.
//!
//! `library TASK CAPTURE [SCHEMAS]`: the task `dump` prints all messages and records, so that two builds can be
//! compared. The other tasks only print a count.

use std::env;
use std::hint::black_box;
use std::io::{self, BufWriter, Write};

use kraft::{Message, Reader};

const USAGE: &str = "usage: library report|messages|bodies|records|dump CAPTURE [SCHEMAS]";

fn main() -> io::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [task, capture, rest @ ..] = &arguments[..] else {
        panic!("{USAGE}")
    };
    let schemas = rest.first().map(String::as_str);
    let reader = || open(capture, schemas);
    let count = match task.as_str() {
        "report" => reader().report()?.problems.len(),
        "messages" => reader().messages()?.filter(has_error).count(),
        "bodies" => reader().messages()?.filter(uses_body).count(),
        "records" => reader().records()?.filter(|record| record.status == "ok").count(),
        "dump" => return dump(capture, schemas),
        _ => panic!("{USAGE}"),
    };
    writeln!(io::stdout(), "{count}")
}

fn open(capture: &str, schemas: Option<&str>) -> Reader<'static> {
    let mut reader = Reader::new().file(capture).allow_incomplete();
    if let Some(folder) = schemas {
        reader = reader.schemas(folder);
    }
    reader
}

fn has_error(message: &Message) -> bool {
    message.has("kraft.error")
}

fn uses_body(message: &Message) -> bool {
    if !message.has_body() {
        return false;
    }
    black_box(message.body());
    true
}

fn dump(capture: &str, schemas: Option<&str>) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    for message in open(capture, schemas).messages()? {
        let body = message.has_body().then(|| message.body());
        let request = message.is_response().then(|| message.request());
        let groups = Vec::from_iter(message.values("kraft.group"));
        writeln!(out, "{message:#}\n{body:?}\n{request:?} {groups:?}")?;
    }
    for record in open(capture, schemas).records()? {
        writeln!(out, "{record:?}")?;
        record.write_json(&mut out)?;
    }
    // The other tasks end with a count, too.
    writeln!(out, "0")?;
    out.flush()
}
