//! `kraftshark decode`: reads hex or raw bytes, and prints the messages in them.

use std::io::{self, BufWriter, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use etherparse::{SlicedPacket, TcpSlice, TransportSlice};
use kraft_capture::{Decoder, MessagePart};
use kraft_export::{Decoded, Validity};
use kraft_protocol::util::limits;

use crate::arguments::DecodeArguments;
use crate::exit_status::{EXIT_INCOMPLETE, EXIT_PROBLEMS};
use crate::export::{Output, ignore_closed_pipe};
use crate::files::is_stdin;
use crate::messages::{open, print_message};
use crate::paste::{self, Notation};

/// The first bytes of pcap files in both byte orders and resolutions, and of pcapng files.
const CAPTURE_MAGICS: [u32; 5] = [0xa1b2_c3d4, 0xd4c3_b2a1, 0xa1b2_3c4d, 0x4d3c_b2a1, 0x0a0d_0d0a];
/// The lengths of the headers before IP: none, loopback, Ethernet, Linux's cooked v1, Ethernet with a VLAN, cooked v2.
const LINK_HEADER_LENGTHS: [usize; 6] = [0, 4, 14, 16, 18, 20];

/// Decodes the input, prints the result, and returns the exit status.
///
/// # Errors
/// If the API is unknown, or the input cannot be read, is empty or is not hex.
pub(crate) fn run(arguments: &DecodeArguments) -> io::Result<ExitCode> {
    let decoder = configure_decoder(arguments)?;
    let bytes = read_inputs(&arguments.inputs, arguments.notation)?;
    if bytes.is_empty() {
        return Err(io::Error::other(
            "The input has no bytes to decode. Give hex, a file, or a pipe",
        ));
    }
    let decoded = if arguments.encodable {
        print_encodable(&decoder, &bytes)?
    } else {
        let decoded = decoder.decode(&bytes);
        ignore_closed_pipe(print(&decoded, arguments))?;
        decoded
    };
    Ok(match decoded.validity {
        Validity::Valid => ExitCode::SUCCESS,
        Validity::Incomplete => ExitCode::from(EXIT_INCOMPLETE),
        Validity::Malformed => ExitCode::from(EXIT_PROBLEMS),
    })
}

fn configure_decoder(arguments: &DecodeArguments) -> io::Result<Decoder> {
    let mut decoder = Decoder::new();
    if arguments.size_prefix || arguments.no_size_prefix {
        decoder = decoder.size_prefix(arguments.size_prefix);
    }
    if arguments.request {
        decoder = decoder.only_requests();
    }
    if let Some(part) = &arguments.part {
        decoder = decoder.part(match part.as_str() {
            "records" => MessagePart::Records,
            "subscription" => MessagePart::Subscription,
            "assignment" => MessagePart::Assignment,
            _ => MessagePart::Batches,
        });
    }
    if let (Some(api), Some(version)) = (&arguments.api, arguments.api_version) {
        decoder = decoder.response_to(api, version)?;
    }
    Ok(decoder)
}

fn print(decoded: &Decoded, arguments: &DecodeArguments) -> io::Result<()> {
    let mut out = BufWriter::new(Output);
    if arguments.json {
        decoded.write_json(&mut out)?;
    } else if arguments.verbose {
        write!(out, "{decoded:#}")?;
    } else {
        write!(out, "{decoded}")?;
    }
    out.flush()
}

/// Prints the JSON that `encode` reads, and the diagnostics on standard error.
fn print_encodable(decoder: &Decoder, bytes: &[u8]) -> io::Result<Decoded> {
    let mut json = Vec::new();
    let decoded = decoder.write_encodable(bytes, &mut json)?;
    ignore_closed_pipe(Output.write_all(&json))?;
    for message in &decoded.messages {
        for diagnostic in &message.diagnostics {
            print_message(format_args!("{}: {diagnostic}", message.title()));
        }
    }
    Ok(decoded)
}

fn read_inputs(inputs: &[PathBuf], notation: Option<Notation>) -> io::Result<Vec<u8>> {
    if inputs.is_empty() {
        return read_input(Path::new("-"), 1, notation);
    }
    let mut bytes = Vec::new();
    for (number, input) in (1..).zip(inputs) {
        bytes.extend(read_input(input, number, notation)?);
    }
    Ok(bytes)
}

/// Reads one input argument: as a file if one with that name exists, and otherwise as hex. `number` is the position of
/// the argument, for error messages.
fn read_input(input: &Path, number: usize, notation: Option<Notation>) -> io::Result<Vec<u8>> {
    if is_stdin(input) {
        if io::stdin().is_terminal() {
            let end = if cfg!(windows) { "Ctrl+Z and Enter" } else { "Ctrl+D" };
            print_message(format_args!("Paste hex, then press {end} on an empty line"));
        }
        return read_stream("The standard input", io::stdin(), notation);
    }
    let text = input.to_string_lossy();
    if input.exists() {
        return read_stream(&text, open(input)?, notation);
    }
    if notation == Some(Notation::Raw) {
        return Err(io::Error::other(format!(
            "Argument {number} is no file, which --notation raw needs"
        )));
    }
    // The error only quotes an argument that looks like a path. Any other argument may be hex with a password in it.
    let is_like_path = text.len() < 200 && text.contains(['.', '/']) && !text.contains(char::is_whitespace);
    let name = if is_like_path {
        text.to_string()
    } else {
        format!("Argument {number}")
    };
    parse_text(&text, notation).map_err(|error| io::Error::other(format!("{name} is neither a file nor hex: {error}")))
}

fn read_stream(name: &str, stream: impl Read, notation: Option<Notation>) -> io::Result<Vec<u8>> {
    let fail = |text: String| io::Error::other(format!("{name} {text}"));
    let mut content = Vec::new();
    let result = stream.take(limits::PASTED_BYTES as u64 + 1).read_to_end(&mut content);
    result.map_err(|error| fail(format!("cannot be read: {error}")))?;
    if content.len() > limits::PASTED_BYTES {
        return Err(fail(format!(
            "has more than {} MiB. Decode it in parts",
            limits::PASTED_BYTES >> 20
        )));
    }
    if notation == Some(Notation::Raw) {
        return Ok(content);
    }
    let magic = content.first_chunk().copied().map(u32::from_be_bytes);
    if magic.is_some_and(|magic| CAPTURE_MAGICS.contains(&magic)) {
        return Err(fail(
            "is a capture. For its report, run kraftshark without decode".to_owned(),
        ));
    }

    // Text has no zero bytes. A message has them in its size or its API key, and nearly always in its correlation id.
    let (text, ..) = encoding_rs::UTF_8.decode(&content);
    if notation.is_none() && text.contains('\0') {
        return Ok(content);
    }
    parse_text(&text, notation).map_err(|error| fail(format!("is not hex: {error}")))
}

/// Converts text to bytes. Of a dump of whole packets, only the TCP payload of the first connection with data is kept.
fn parse_text(text: &str, notation: Option<Notation>) -> Result<Vec<u8>, String> {
    let paste = paste::parse(text, notation)?;
    for note in &paste.notes {
        print_message(note);
    }

    let mut bytes = Vec::new();
    let mut first_ports = None;
    let mut has_other_connections = false;
    for block in paste.blocks {
        let Some(tcp) = tcp_segment(&block) else {
            bytes.extend(&block);
            continue;
        };
        if tcp.payload().is_empty() {
            continue;
        }
        let mut ports = [tcp.source_port(), tcp.destination_port()];
        ports.sort_unstable();
        if *first_ports.get_or_insert(ports) == ports {
            bytes.extend(tcp.payload());
        } else {
            has_other_connections = true;
        }
    }

    if first_ports.is_some() {
        print_message(
            "The input has whole packets. Their headers up to TCP are skipped, and offsets do not count them",
        );
    }
    if has_other_connections {
        print_message(
            "Only the first of several connections is decoded. For all of them, use: kraftshark messages FILE",
        );
    }
    Ok(bytes)
}

/// The segment, if `bytes` are exactly one packet with TCP.
fn tcp_segment(bytes: &[u8]) -> Option<TcpSlice<'_>> {
    /// Ethernet pads shorter frames to this length.
    const MIN_FRAME_LENGTH: usize = 60;
    for link_header in LINK_HEADER_LENGTHS {
        let Ok(packet) = SlicedPacket::from_ip(bytes.get(link_header..)?) else {
            continue;
        };
        let Some(TransportSlice::Tcp(tcp)) = packet.transport else {
            continue;
        };
        let ends_with_payload = tcp.payload().as_ptr_range().end == bytes.as_ptr_range().end;
        if ends_with_payload || bytes.len() == MIN_FRAME_LENGTH {
            return Some(tcp);
        }
    }
    None
}
