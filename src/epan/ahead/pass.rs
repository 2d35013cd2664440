//! Starts and stops the reading ahead of a pass, and tells its cursor what epan finds.

use std::net::IpAddr;

use foldhash::HashMap;
use kraft_net::IpHeader;
use kraft_report::not_read::describe_misprediction;

use super::chunk::{Digest, Progress};
use super::cursor::{Cursor, number_and_time};
use crate::epan::program::preferences::preferences;
use crate::epan::state::flows::Flows;
use crate::epan::state::session::{AHEAD_OF, end_reading, with_plugin};
use crate::epan::state::tracking::Hint;
use crate::epan::wrappers::program::warn;
use crate::epan::wrappers::{Call, Global, PacketInfo, Turn};

/// `None` unless the current pass is read ahead.
pub(super) static CURSOR: Global<Option<Cursor>> = Global::new();
/// The hints for the frames that epan had not reached when the reading ahead ended.
static LEFT_OVER: Global<HashMap<u32, Hint>> = Global::per_file();
/// Whether it was decided for the open file whether it is read ahead.
static IS_DECIDED: Global<bool> = Global::per_file();

/// Decides whether the file is read ahead. Call this in the first pass for a payload of Kafka: other traffic would gain nothing.
#[inline]
pub(crate) fn start(call: &Call) {
    if !std::mem::replace(&mut *IS_DECIDED.get(&call.turn), true) && preferences().reads_ahead.get() {
        *CURSOR.get(&call.turn) = Cursor::new(call);
    }
}

/// For the gate of TCP. Returns the hint for a segment that the analysis has got already. It may hide the tree of the call.
#[inline]
pub(crate) fn on_segment(call: &mut Call, ip: IpHeader) -> Option<Hint> {
    let (hint, hides_tree) = {
        let mut cursor = CURSOR.get(&call.turn);
        let Some(cursor) = &mut *cursor else {
            return LEFT_OVER.get(&call.turn).remove(&call.packet.number());
        };
        let (hides_tree, bytes) = (cursor.hides_tree, call.bytes);
        let at = number_and_time(call.packet);
        let frame = cursor.see(Digest::of_segment(at, ip, bytes.captured(), bytes.length()))?;
        let is_simple = frame.is_simple && frame.progress == Progress::Whole;
        (frame.hint, hides_tree && is_simple)
    };
    if hides_tree {
        call.hide_tree();
    }
    Some(hint)
}

/// For the gate of DNS.
pub(crate) fn on_dns_message(call: &Call, hosts: [IpAddr; 2]) {
    if let Some(cursor) = &mut *CURSOR.get(&call.turn) {
        let at = number_and_time(call.packet);
        cursor.see(Digest::of_dns_message(at, hosts, call.bytes.captured()));
    }
}

/// For an entry point that no frame is predicted to reach.
#[inline]
pub(crate) fn on_unexpected_call(call: &Call) {
    if call.packet.is_read_ahead()
        && let Some(cursor) = &mut *CURSOR.get(&call.turn)
    {
        cursor.is_mispredicted = true;
    }
}

/// Call this at the end of each frame that is new to epan.
#[inline]
pub(crate) fn advance(call: &mut Call) {
    let (is_mispredicted, is_done) = match &mut *CURSOR.get(&call.turn) {
        Some(cursor) => {
            cursor.advance(call);
            (cursor.is_mispredicted, cursor.is_done(call.packet.number()))
        }
        None => return,
    };
    if is_mispredicted {
        give_up(&mut call.turn, call.packet.number());
    } else if is_done {
        stop(&call.turn);
    }
}

#[cold]
fn give_up(turn: &mut Turn, frame: u32) {
    *AHEAD_OF.get(turn) = Some(frame);
    stop(turn);
    with_plugin(turn, |plugin| plugin.analysis.on_misprediction(frame));
    warn(turn, &format!("{}.", describe_misprediction(frame)));
}

/// Ends the reading ahead, and the runner, whose thread must not outlive the plugin. epan does not announce the end of every first
/// pass, so this is also called when the file is closed, and before the plugin is unloaded.
///
/// epan may still come to the frames that were read ahead, as it does with a filter that is applied while a file loads. They are
/// then decoded as in a later pass, in which a PDU only gets what is known about it if its bytes are the same.
pub(crate) fn stop(turn: &Turn) {
    let Some(cursor) = CURSOR.take(turn).flatten() else {
        return;
    };
    // This takes the plugin back, so that the run ends.
    with_plugin(turn, |plugin| plugin.flows = Flows::default());
    for frame in cursor.finish() {
        LEFT_OVER.get(turn).insert(frame.at.frame, frame.hint);
        if frame.progress == Progress::Whole {
            PacketInfo::set_read_ahead_until(frame.at.frame);
        }
    }
    end_reading(turn);
}

/// Whether the frame was read ahead, and is painted with what was recorded for it.
#[inline]
pub(crate) fn is_played(call: &Call) -> bool {
    call.packet.is_read_ahead() && CURSOR.get(&call.turn).is_some()
}
