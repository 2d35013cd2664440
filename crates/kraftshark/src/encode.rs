//! `kraftshark encode`: reads JSON, and writes hex, raw bytes or a capture.

use std::cell::RefCell;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use kraft_capture::{EncodeFormat, Encoder};

use crate::arguments::EncodeArguments;
use crate::export::{OUTPUT_BUFFER_SIZE, Output, ignore_closed_pipe};
use crate::files::{is_pipe, is_stdin};
use crate::messages::{open, print_message};
use crate::pipe::{self, Pipe};
use crate::private_file::PrivateFile;

/// Encodes all inputs.
///
/// # Errors
/// If an input cannot be read or encoded, or the output cannot be written.
pub(crate) fn run(arguments: &EncodeArguments) -> io::Result<ExitCode> {
    if let Some(path) = &arguments.write {
        let mut file = PrivateFile::new(path)?;
        encode_all(&arguments.inputs, EncodeFormat::Capture, &mut file)?;
        file.persist()?;
    } else if !arguments.raw {
        ignore_closed_pipe(encode_all(&arguments.inputs, EncodeFormat::Hex, Output))?;
    } else if io::stdout().is_terminal() {
        return Err(io::Error::other(
            "--raw is for a file or a pipe: kraftshark encode --raw > request.bin",
        ));
    } else {
        ignore_closed_pipe(encode_all(&arguments.inputs, EncodeFormat::Raw, Output))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn encode_all(inputs: &[PathBuf], format: EncodeFormat, out: impl Write) -> io::Result<()> {
    let out = RefCell::new(BufWriter::with_capacity(OUTPUT_BUFFER_SIZE, out));
    let mut encoder = Encoder::new(format, SharedOutput(&out))?;
    let standard_input = [PathBuf::from("-")];
    let inputs = if inputs.is_empty() { &standard_input } else { inputs };
    for (number, input) in (1..).zip(inputs) {
        let (name, source) = open_input(input, number)?;
        let output = SharedOutput(&out);
        encoder.add(
            &name,
            Input {
                name: &name,
                source,
                output,
            },
        )?;
    }
    encoder.finish().map(drop)
}

/// Returns the name of an input for errors, and its content. `number` is the position of its argument.
fn open_input(input: &Path, number: usize) -> io::Result<(String, Box<dyn Read>)> {
    let text = input.to_string_lossy();
    // An error would quote the name of a file, but JSON may have a password.
    if text.contains('{') && !input.exists() {
        let json = input.as_os_str().as_encoded_bytes().to_vec();
        return Ok((format!("Argument {number}"), Box::new(io::Cursor::new(json))));
    }
    if is_stdin(input) {
        if io::stdin().is_terminal() {
            let end = if cfg!(windows) { "Ctrl+Z and Enter" } else { "Ctrl+D" };
            print_message(format_args!("Paste JSON, then press {end} on an empty line"));
        }
        return Ok(("The standard input".to_owned(), Box::new(Pipe::new(io::stdin()))));
    }
    let file = open(input)?;
    let source: Box<dyn Read> = if is_pipe(input) {
        Box::new(Pipe::new(file))
    } else {
        Box::new(file)
    };
    Ok((text.into_owned(), source))
}

/// The output, which both the encoder and the input use.
struct SharedOutput<'a, W>(&'a RefCell<W>);

impl<W: Write> Write for SharedOutput<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.borrow_mut().flush()
    }
}

/// An input that flushes the output before each read, because its writer may wait for the response to the last message.
struct Input<'a, W> {
    name: &'a str,
    source: Box<dyn Read>,
    output: SharedOutput<'a, W>,
}

impl<W: Write> Read for Input<'_, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.output.flush()?;
        loop {
            let result = self.source.read(buffer);
            if pipe::was_interrupted() {
                return Err(io::Error::other("Ctrl+C stopped the encoding, and no file was written"));
            }
            match result {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(io::Error::other(format!("{} cannot be read: {error}", self.name))),
                Ok(count) => return Ok(count),
            }
        }
    }
}
