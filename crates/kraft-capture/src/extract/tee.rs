//! Passes a copy of a file to another thread while the file is written.

use std::io::{self, Cursor, Read, Write};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// The number of writes by which the reader may fall behind.
const MAX_PENDING_WRITES: usize = 16;

/// Returns a writer to `out`, and a reader of the same bytes. The reader ends when the writer is dropped.
pub(crate) fn tee<W: Write>(out: W) -> (TeeWriter<W>, TeeReader) {
    let (sender, receiver) = sync_channel(MAX_PENDING_WRITES);
    let reader = TeeReader {
        receiver,
        chunk: Cursor::default(),
    };
    (TeeWriter { out, sender }, reader)
}

/// Each write allocates, so put a buffer before it.
pub(crate) struct TeeWriter<W> {
    out: W,
    sender: SyncSender<Vec<u8>>,
}

impl<W: Write> Write for TeeWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.out.write(bytes)?;
        // A reader that has failed reports that itself.
        let _ = self.sender.send(bytes[..count].to_vec());
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

pub(crate) struct TeeReader {
    receiver: Receiver<Vec<u8>>,
    chunk: Cursor<Vec<u8>>,
}

impl Read for TeeReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.position() == self.chunk.get_ref().len() as u64 {
            let Ok(next) = self.receiver.recv() else {
                return Ok(0);
            };
            self.chunk = Cursor::new(next);
        }
        self.chunk.read(buffer)
    }
}
