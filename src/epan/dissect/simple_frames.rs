//! Remembers the frames whose TCP payload is exactly one PDU. A later pass can dissect them without TCP.

use kraft_net::Side;
use kraft_protocol::util::ConnectionId;

use crate::epan::program::demand::has_later_passes;
use crate::epan::state::flows::Sender;
use crate::epan::wrappers::{Global, Turn};

#[derive(Clone, Copy)]
struct SimpleFrame {
    connection: ConnectionId,
    side: Side,
    /// That of the payload. It tells the segment from another one in a tunnel.
    length: u16,
}

/// By the number of the frame in the file.
static FRAMES: Global<Vec<Option<SimpleFrame>>> = Global::per_file();

/// Call this in the first pass.
#[inline]
pub(crate) fn record(turn: &Turn, frame: u32, length: u32, Sender { connection, side }: Sender) {
    if let (true, Ok(length)) = (has_later_passes(), u16::try_from(length)) {
        let mut frames = FRAMES.get(turn);
        if frames.len() <= frame as usize {
            frames.resize(frame as usize + 1, None);
        }
        frames[frame as usize] = Some(SimpleFrame {
            connection,
            side,
            length,
        });
    }
}

/// The sender of a payload of this length. Returns `None` unless it was recorded.
#[inline]
pub(crate) fn sender_in(turn: &Turn, frame: u32, length: u32) -> Option<Sender> {
    let recorded = (*FRAMES.get(turn).get(frame as usize)?)?;
    (u32::from(recorded.length) == length).then_some(Sender {
        connection: recorded.connection,
        side: recorded.side,
    })
}
