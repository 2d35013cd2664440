//! *File > Export Objects*, and tshark's `--export-objects`.
//!
//! A produced record is listed with its response, which has the offset. Records without a response are listed at the end of the
//! capture, which epan does not announce. In tshark, a further listener is asked to draw then. In the GUI, the end is the last
//! frame with a PDU.

use std::sync::Once;

use kraft_analysis::Pdu;

use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::{frame_of, with_plugin};
use crate::epan::wrappers::program::{is_tshark, warn, warn_in_tshark};
use crate::epan::wrappers::taps::{self, Listener, Tap};
use crate::epan::wrappers::{Global, ObjectSink, PacketInfo, Registered, Turn, register_export_objects};

pub(crate) static TAP: Registered<Tap<()>> = Registered::new();
/// The last frame with a PDU.
static LAST_FRAME: Global<u32> = Global::new();

pub(super) fn register() {
    TAP.set(register_export_objects(c"kraft_eo", on_packet));
}

/// Whether tshark has the option `--export-objects` for this protocol.
pub(super) fn is_exported_by_tshark() -> bool {
    is_tshark() && TAP.get().id.has_listeners()
}

/// Records a frame with a PDU in the first pass.
#[inline]
pub(crate) fn count_frame(turn: &Turn, frame: u32) {
    *LAST_FRAME.get(turn) = frame;
}

/// Stores the batches of the PDU that was dissected last, if an export is open.
#[inline]
pub(crate) fn feed(turn: &Turn, packet: PacketInfo, pdu: &Pdu, ordinal: u32) {
    if !packet.is_visited() {
        count_frame(turn, pdu.frame.frame);
    }
    if !TAP.get().id.has_listeners() {
        return;
    }
    with_plugin(turn, |plugin| {
        if let Some(dissection) = &plugin.dissection {
            plugin.objects.on_pdu(dissection, pdu, &plugin.tape, &plugin.analysis);
        }
    });
    if ordinal == 0 {
        TAP.get().queue(packet, ());
    }
}

/// Lists the records whose outcome is known after a packet.
fn on_packet(turn: &mut Turn, list: ObjectSink, packet: PacketInfo) {
    let frame = frame_of(turn, packet);
    list_objects(turn, Some(list), |plugin| {
        plugin.objects.on_tapped_frame(frame, &plugin.analysis);
    });
    if !is_tshark() && packet.is_visited() && frame == *LAST_FRAME.get(turn) {
        list_objects(turn, Some(list), |plugin| plugin.objects.finish(&plugin.analysis));
    }
}

/// Adds the rows that are new after `update`, and warns if that reaches a limit. There are none before there is a `list`.
fn list_objects(turn: &mut Turn, list: Option<ObjectSink>, update: impl FnOnce(&mut Plugin)) {
    let warning = with_plugin(turn, |plugin| {
        update(plugin);
        let list = list?;
        plugin.objects.drain(&plugin.analysis, |frame, file| {
            list.add(plugin.frames.shown(frame).unwrap_or(frame), &file);
        })
    });
    if let Some(warning) = warning.flatten() {
        warn(turn, &warning);
    }
}

/// Waits for the end of tshark's capture.
struct EndListener;

impl Listener for EndListener {
    fn on_draw(&self, turn: &mut Turn) {
        list_objects(turn, ObjectSink::of_tshark(turn), |plugin| {
            plugin.objects.finish(&plugin.analysis);
        });
        let not_read = with_plugin(turn, |plugin| plugin.objects.not_read(&plugin.analysis));
        for message in not_read.unwrap_or_default() {
            warn_in_tshark(&format!("--export-objects: {message}"));
        }
    }
}

/// tshark starts its export before it opens the file. What was not read is reported even if no packet is tapped.
pub(super) fn on_file_opened(turn: &Turn) {
    static LISTENING: Once = Once::new();
    if is_exported_by_tshark() {
        LISTENING
            .call_once(|| _ = taps::listen(turn, TAP.get().name, EndListener, None).expect("the tap is registered"));
    }
}
