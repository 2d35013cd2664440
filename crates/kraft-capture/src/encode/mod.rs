//! Turns JSON into the bytes of messages, or into a capture.

mod conversations;
mod tcp;

use std::io::{self, ErrorKind, Read, Write};

use data_encoding::HEXLOWER;
use kraft_protocol::encode::{EncodeError, Json, MessageJson, read_each_value};

use self::conversations::{Conversations, Route};
use self::tcp::TcpWriter;

/// Encodes messages from JSON, each with its size prefix. This is the reverse of [`decode()`](crate::decode()).
///
/// The JSON has one object for each message: a line of `kraftshark messages`, or a short one, in which an omitted field has its
/// default. Sizes, counts and checksums are computed. `docs/reference/command.md` lists the keys.
///
/// ```
/// # use kraft_capture as kraft;
/// let bytes = kraft::encode(r#"
///     {"api": "BrokerRegistration", "api_version": 4, "body": {"BrokerId": 7, "Rack": "eu-west-1a"}}
///     {"direction": "response", "body": {"ErrorCode": "DUPLICATE_BROKER_REGISTRATION"}}
/// "#)?;
/// let decoded = kraft::decode(&bytes);
/// assert_eq!(decoded.messages[0]["Rack"], "eu-west-1a");
/// assert_eq!(decoded.messages[1]["ErrorCode"], 101);
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// # Errors
/// [`ErrorKind::InvalidData`] if there is no message, or one cannot be encoded. The error has its line and the path of its field.
pub fn encode(json: &str) -> io::Result<Vec<u8>> {
    let mut encoder = Encoder::new(EncodeFormat::Raw, Vec::new())?;
    encoder.add("The JSON", json.as_bytes())?;
    encoder.finish()
}

/// What an [`Encoder`] writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EncodeFormat {
    /// The bytes of the messages.
    Raw,
    /// A line of hex digits for each message.
    Hex,
    /// A pcap file with a whole TCP connection for each pair of addresses. Each response needs its request.
    Capture,
}

enum Sink<W: Write> {
    Raw(W),
    Hex(W, String),
    Capture(TcpWriter<W>),
}

/// Encodes a stream of messages as [`encode()`] does, and writes each one at once.
///
/// ```
/// # use kraft_capture as kraft;
/// let mut encoder = kraft::Encoder::new(kraft::EncodeFormat::Capture, Vec::new())?;
/// encoder.add("fixture", &br#"{"api": "Metadata"} {"direction": "response"}"#[..])?;
/// let report = kraft::report_from(&encoder.finish()?[..])?;
/// assert_eq!(report.capture.messages, 2);
/// # Ok::<(), std::io::Error>(())
/// ```
pub struct Encoder<W: Write> {
    sink: Sink<W>,
    conversations: Conversations,
    /// The bytes of the current message.
    bytes: Vec<u8>,
    has_messages: bool,
}

impl<W: Write> Encoder<W> {
    /// Creates an encoder that writes to `out`, which should be buffered.
    ///
    /// # Errors
    /// If the header of a capture cannot be written.
    pub fn new(format: EncodeFormat, out: W) -> io::Result<Encoder<W>> {
        Ok(Encoder {
            sink: match format {
                EncodeFormat::Raw => Sink::Raw(out),
                EncodeFormat::Hex => Sink::Hex(out, String::new()),
                EncodeFormat::Capture => Sink::Capture(TcpWriter::new(out)?),
            },
            conversations: Conversations::default(),
            bytes: Vec::new(),
            has_messages: false,
        })
    }

    /// Encodes all messages in `json`. Errors call it by its `name`.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidData`] if a message cannot be encoded, and any error of the input or the output.
    pub fn add(&mut self, name: &str, json: impl Read) -> io::Result<()> {
        let result = read_each_value(json, |json| match self.encode_message(json) {
            Ok(route) => self.write(&route).map(Ok),
            Err(error) => Ok(Err(error)),
        });
        result.map_err(|error| match error.kind() {
            ErrorKind::InvalidData => io::Error::new(ErrorKind::InvalidData, format!("{name}, {error}")),
            _ => error,
        })
    }

    fn encode_message(&mut self, json: &Json) -> Result<Route, EncodeError> {
        let mut message = MessageJson::read(json)?;
        let is_capture = matches!(self.sink, Sink::Capture(_));
        let route = self.conversations.place(&mut message, is_capture)?;
        self.bytes.clear();
        message.write(&mut self.bytes)?;
        Ok(route)
    }

    fn write(&mut self, route: &Route) -> io::Result<()> {
        self.has_messages = true;
        match &mut self.sink {
            Sink::Raw(out) => out.write_all(&self.bytes),
            Sink::Hex(out, line) => {
                line.clear();
                HEXLOWER.encode_append(&self.bytes, line);
                line.push('\n');
                out.write_all(line.as_bytes())
            }
            Sink::Capture(writer) => writer.send(route, &self.bytes),
        }
    }

    /// Closes the connections of a capture, flushes the output, and returns it.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidData`] if there was no message, and any error of the output.
    pub fn finish(self) -> io::Result<W> {
        if !self.has_messages {
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                "The input has no message to encode",
            ));
        }
        let mut out = match self.sink {
            Sink::Raw(out) | Sink::Hex(out, _) => out,
            Sink::Capture(writer) => writer.finish()?,
        };
        out.flush()?;
        Ok(out)
    }
}
