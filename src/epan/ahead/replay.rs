//! Paints a frame that was read ahead with the steps that were recorded for it, once its bytes have turned out to be the same.

use std::cell::Cell;
use std::ops::Range;

use kraft_net::length_by_prefix;

use super::chunk::Digest;
use super::pass::CURSOR;
use crate::epan::dissect::bytes::is_one_pdu;
use crate::epan::dissect::{simple_frames, subdissectors};
use crate::epan::program::preferences::preferences;
use crate::epan::program::protocol::SHORT_NAME;
use crate::epan::ui::{objects, tables};
use crate::epan::wrappers::program::warn_in_tshark;
use crate::epan::wrappers::{Call, Caller, Exception, Outcome, PduReader, TcpInfo};

/// Paints the bytes that TCP has passed on. Returns false if they are not the predicted ones.
#[inline]
pub(crate) async fn play_payload(call: &mut Call<'_>, caller: &Caller) -> Result<bool, Exception> {
    let needs_loop = call.tree.is_some() || !is_one_pdu(call.bytes);
    call.restore_tree();
    let Some(paintings) = take_paintings(call, caller) else {
        return Ok(false);
    };
    let reader = &RecordedPdus {
        next: paintings.start.into(),
    };
    if needs_loop {
        call.dissect_pdus(call.bytes, true, reader).await;
    } else if let Err(exception) = reader.read(call).await {
        call.try_show(exception, call.bytes, call.tree).await?;
    }
    Ok(true)
}

/// Compares the bytes of a call with the next payload of the frame, and returns its paintings.
#[inline]
fn take_paintings(call: &Call, caller: &Caller) -> Option<Range<usize>> {
    let mut cursor = CURSOR.get(&call.turn);
    let cursor = cursor.as_mut()?;
    let frame = cursor.frame()?;
    let digest = Digest::of_payload(caller.tcp.as_ref().map(TcpInfo::sequence), call.bytes.captured());
    let next = cursor.chunk.payloads[..frame.payloads_end].get(cursor.next_payload);
    let Some(payload) = next.filter(|payload| payload.digest == digest && caller.is_direct) else {
        cursor.is_mispredicted = true;
        return None;
    };
    if frame.is_simple && payload.paintings.len() == 1 {
        simple_frames::record(&call.turn, frame.at.frame, call.bytes.length(), payload.sender);
    }
    if !payload.paintings.is_empty() {
        objects::count_frame(&call.turn, frame.at.frame);
    }
    cursor.next_payload += 1;
    Some(payload.paintings.clone())
}

/// The PDUs of a payload. TCP finds the same ones as the predictor, because both follow the same size prefixes.
struct RecordedPdus {
    /// The index of the next painting.
    next: Cell<usize>,
}

impl PduReader for RecordedPdus {
    fn length_of(&self, size_prefix: u32, remaining: u32) -> u32 {
        length_by_prefix(size_prefix, remaining, preferences().max_message_size.get())
    }

    async fn read(&self, call: &mut Call<'_>) -> Outcome {
        let index = self.next.replace(self.next.get() + 1);
        let subcalls = match &mut *CURSOR.get(&call.turn) {
            Some(cursor) => cursor.chunk.script.play(index, call, call.bytes)?,
            None => Vec::new(),
        };
        if !subcalls.is_empty() {
            subdissectors::call_all(call, subcalls).await?;
        }
        Ok(call.bytes.captured_length())
    }
}

/// For the postdissector: ends a frame that was read ahead.
#[inline]
pub(crate) fn play_frame_end(call: &Call) -> Result<(), Exception> {
    let Some(cursor) = &mut *CURSOR.get(&call.turn) else {
        return Ok(());
    };
    cursor.check_frame(call);
    let Some(frame) = cursor.frame() else { return Ok(()) };
    let (number, findings) = (frame.at.frame, frame.findings);
    if frame.is_counted {
        tables::count_frame(&call.turn, number);
    }
    for (_, text) in cursor.chunk.warnings.iter().filter(|(frame, _)| *frame == number) {
        warn_in_tshark(text);
    }
    if let Some(painting) = findings {
        call.packet.set_current_protocol(SHORT_NAME);
        cursor.chunk.script.play(painting, call, call.bytes)?;
    }
    Ok(())
}
