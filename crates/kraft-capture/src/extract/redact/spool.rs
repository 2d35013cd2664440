//! Keeps the clean bytes of all TCP streams in a temporary file, from the first pass to the second.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use foldhash::HashMap;
use kraft_net::seq_distance;

use crate::stream::observer::{FlowId, StreamPlace};

/// The last position in a flow. A position is a sequence number that does not wrap around.
#[derive(Default)]
pub(super) struct FlowCursor(i64);

impl FlowCursor {
    /// Moves to the nearest position with this sequence number, and returns it.
    pub(super) fn advance(&mut self, sequence: u32) -> i64 {
        self.0 += i64::from(seq_distance(sequence, self.0 as u32));
        self.0
    }
}

/// Consecutive clean bytes of a flow.
struct Piece {
    position: i64,
    /// The offset in the file.
    offset: u64,
    length: u32,
}

/// The clean bytes of a flow. Of two pieces with the same position, the later one counts.
#[derive(Default)]
struct SpooledFlow {
    cursor: FlowCursor,
    pieces: Vec<Piece>,
}

/// The spool in the first pass. The file never has other than clean bytes, and has no name that could outlast the process.
pub(super) struct SpoolWriter {
    file: BufWriter<File>,
    length: u64,
    flows: HashMap<FlowId, SpooledFlow>,
    /// The error of the last write that has failed.
    pub(super) error: Option<io::Error>,
}

impl SpoolWriter {
    /// Creates the file in the system's folder for temporary files.
    pub(super) fn new() -> io::Result<SpoolWriter> {
        Ok(SpoolWriter {
            file: BufWriter::with_capacity(256 << 10, tempfile::tempfile().map_err(spool_error)?),
            length: 0,
            flows: HashMap::default(),
            error: None,
        })
    }

    /// Adds the clean bytes from a place of TCP on.
    pub(super) fn add(&mut self, place: StreamPlace, clean: &[u8]) {
        if let Err(error) = self.file.write_all(clean) {
            self.error = Some(error);
        }
        let flow = self.flows.entry(place.flow).or_default();
        let position = flow.cursor.advance(place.sequence);
        if flow.pieces.last().is_some_and(|last| last.position == position) {
            flow.pieces.pop();
        }
        flow.pieces.push(Piece {
            position,
            offset: self.length,
            length: clean.len() as u32,
        });
        self.length += clean.len() as u64;
    }

    /// Ends the first pass. Fails if any bytes could not be written.
    pub(super) fn finish(mut self) -> io::Result<SpoolReader> {
        self.error
            .map_or_else(|| self.file.rewind(), Err)
            .map_err(spool_error)?;
        for flow in self.flows.values_mut() {
            flow.pieces.sort_by_key(|piece| piece.position);
            flow.cursor = FlowCursor(flow.pieces[0].position);
        }
        Ok(SpoolReader {
            file: BufReader::new(self.file.into_inner()?),
            offset: 0,
            flows: self.flows,
        })
    }
}

/// The spool in the second pass.
pub(super) struct SpoolReader {
    file: BufReader<File>,
    /// The offset of the next byte that `file` returns.
    offset: u64,
    flows: HashMap<FlowId, SpooledFlow>,
}

impl SpoolReader {
    /// Writes the clean bytes from a sequence number on into `payload`. Where there are none, it stays as it is.
    pub(super) fn read(&mut self, flow: FlowId, sequence: u32, payload: &mut [u8]) -> io::Result<()> {
        let Some(SpooledFlow { cursor, pieces }) = self.flows.get_mut(&flow) else {
            return Ok(());
        };
        let start = cursor.advance(sequence);
        let end = start + payload.len() as i64;
        let first = pieces
            .partition_point(|piece| piece.position <= start)
            .saturating_sub(1);
        for piece in pieces[first..].iter().take_while(|piece| piece.position < end) {
            let from = start.max(piece.position);
            let to = end.min(piece.position + i64::from(piece.length));
            if from < to {
                let offset = piece.offset + (from - piece.position) as u64;
                self.file.seek_relative(offset as i64 - self.offset as i64)?;
                self.file
                    .read_exact(&mut payload[(from - start) as usize..(to - start) as usize])?;
                self.offset = offset + (to - from) as u64;
            }
        }
        Ok(())
    }
}

fn spool_error(error: io::Error) -> io::Error {
    let message = format!(
        "A temporary file cannot be written in {}: {error}. It gets about as large as the Kafka traffic. To use another \
         folder, set TMPDIR, or on Windows TMP",
        std::env::temp_dir().display()
    );
    io::Error::new(error.kind(), message)
}
