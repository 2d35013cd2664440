//! Fuzzes the inputs that are not traffic: the rows of `records -w`, Kafka's log segments, and the lines for `encode`.

use std::io::{self, Write};

use kraft_analysis::{Analysis, Pdu, Row};
use kraft_capture::{EncodeFormat, Encoder, ReadStep, Reader};
use kraft_net::Side;
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::records::batch_size;
use kraft_protocol::decode::{RecordsWanted, decode_row};
use kraft_protocol::util::{ConnectionId, FrameRef, Timestamp};

/// Decodes the input as a whole row and as a cut one, and writes its line.
///
/// # Panics
/// If the line has a control character.
pub fn row(input: &[u8]) {
    let (analysis, mut tape) = (Analysis::default(), Tape::new());
    for missing_bytes in [0, 1] {
        let Ok(origin) = decode_row(input, missing_bytes > 0, &mut tape) else {
            return;
        };
        let pdu = Pdu {
            captured: input,
            length: input.len() as u32,
            frame: FrameRef {
                frame: 1,
                time: Timestamp(0),
            },
            connection: ConnectionId(0),
            sender: Side::A,
            server: None,
            is_stray: true,
            wanted_records: || RecordsWanted::All,
        };
        let mut line = String::new();
        let row = Row { origin, missing_bytes };
        analysis.annotate_row(&row, &pdu, &tape).write_line(&mut line);
        assert!(!line.contains(char::is_control), "{line:?}");
    }
}

/// Reads the input as a segment, with its checksums corrected: as lines, as a list, as rows, and for the tables.
///
/// # Panics
/// If no temporary file can be written.
pub fn segment(input: &[u8]) {
    let mut file = tempfile::NamedTempFile::with_suffix(".log").expect("a temporary file can be created");
    file.write_all(&with_right_checksums(input)).expect("it can be written");
    let reader = || Reader::new().file(file.path());
    for reader in [reader(), reader().list(), reader().rows()] {
        let Ok(mut records) = reader.start_records() else {
            return;
        };
        while records.step() != ReadStep::End {}
        records.write_records(&mut io::sink()).expect("the sink takes all");
        records.not_read();
    }
    // Any other log than the metadata log gives an error.
    drop(reader().log_tables(&["all"], &[]));
}

fn with_right_checksums(input: &[u8]) -> Vec<u8> {
    const CRC_AT: usize = 17;

    let mut bytes = input.to_vec();
    let mut rest = &mut bytes[..];
    while let Some((batch, after)) = batch_size(rest).and_then(|size| rest.split_at_mut_checked(size)) {
        if let Some((checksum, checked)) = batch.get_mut(CRC_AT..).and_then(<[u8]>::split_first_chunk_mut) {
            *checksum = crc32c::crc32c(checked).to_be_bytes();
        }
        rest = after;
    }
    bytes
}

/// Encodes the input as a capture, which must then be readable.
///
/// # Panics
/// If it is not.
pub fn encode(input: &[u8]) {
    let mut capture = Vec::new();
    let mut encoder = Encoder::new(EncodeFormat::Capture, &mut capture).expect("a Vec can be written");
    if encoder.add("input", input).is_ok() && encoder.finish().is_ok() {
        let reader = Reader::new().stream("", &capture[..]).allow_incomplete();
        reader.report().expect("the output is a capture");
    }
}
