//! Decides when the analysis may run in batches: in a first pass whose results nobody reads, as when Wireshark loads a file, or
//! tshark only prints statistics. [`kraft_analysis::Queue`] explains why, and decides which input can wait.

use std::fs;

use kraft_protocol::util::{FrameRef, Timestamp};

use super::bytes::{is_one_pdu, segment_of};
use super::connections::sender_of;
use super::needs::readers;
use crate::epan::fields::keep_worst;
use crate::epan::program::demand::has_second_pass;
use crate::epan::program::preferences::preferences;
use crate::epan::program::protocol::SHORT_NAME;
use crate::epan::state::session::{frame_of, with_plugin, with_session};
use crate::epan::ui::{marks, objects, statistics, tables};
use crate::epan::wrappers::gui::CaptureFile;
use crate::epan::wrappers::program::{is_tshark, log};
use crate::epan::wrappers::taps::TapId;
use crate::epan::wrappers::{
    Call, Caller, CallingLayer, Exception, Global, Outcome, Painting, PduReader, SeverityLevel, Turn,
};

/// The number of bytes that may follow the last frame of a file, such as resolved names in pcapng.
const MAX_TRAILER: i64 = 1 << 20;

/// The conditions for queuing in the open file.
struct Conditions {
    /// The taps whose listeners get results at once. The GUI always listens to some others.
    taps: Vec<TapId>,
    /// The offset in the file from which on each frame may be the last one.
    last_frames_at: i64,
}

/// `None` while nothing is queued.
static CONDITIONS: Global<Option<Conditions>> = Global::new();

/// Call this at the first Kafka segment of a file. Other traffic gains nothing from the queue.
pub(super) fn start(turn: &Turn) {
    let mut taps = vec![readers().expert_tap, statistics::TAP.get().id, objects::TAP.get().id];
    if has_second_pass() {
        // tshark opens its listeners at the start, but they get nothing from the first of two passes.
        taps.clear();
    } else if !is_tshark() {
        // tshark prints its reports and tables at the end, so they can wait.
        taps.push(tables::TAP.get().id);
    }
    // Only the GUI shows the highest severity.
    let last_frames_at = match CaptureFile::get(turn) {
        Some(file) => fs::metadata(file.path()).map_or(0, |status| status.len() as i64 - MAX_TRAILER),
        None => i64::MAX,
    };
    // An export needs each message while the capture is read.
    let may_wait = with_plugin(turn, |plugin| !plugin.exports.is_running()) == Some(true);
    *CONDITIONS.get(turn) = may_wait.then_some(Conditions { taps, last_frames_at });
}

/// Whether nobody reads the results for this frame.
#[inline]
pub(crate) fn may_queue(call: &Call) -> bool {
    if call.tree.is_some() || call.packet.has_columns() || !call.packet.is_first_pass() {
        return false;
    }
    let is_unheard = |conditions: &Conditions| !conditions.taps.iter().any(|tap| tap.has_listeners());
    CONDITIONS.get(&call.turn).as_ref().is_some_and(is_unheard) && !marks::exist_in_first_pass(&call.turn)
}

/// Offers a segment to the queue, and returns whether that has accepted it. TCP then only has to learn how many bytes its last
/// PDU lacks.
pub(crate) async fn offer_segment(call: &mut Call<'_>, caller: &Caller) -> bool {
    let Call { bytes, packet, .. } = *call;
    if caller.layer != CallingLayer::Tcp || !packet.can_reassemble() || !preferences().reassembles.get() {
        return false;
    }
    let connection = sender_of(&call.turn, packet).connection;
    let is_queued = with_session(&call.turn, |session| {
        session
            .queue
            .add_payload(connection, &segment_of(bytes, caller.tcp.as_ref()))
    });
    if is_queued != Some(true) {
        return false;
    }
    if is_one_pdu(bytes) {
        objects::count_frame(&call.turn, frame_of(&call.turn, packet));
    } else {
        call.dissect_pdus(bytes, true, &QueuedPdus).await;
    }
    true
}

/// *Export Objects* has to know the last frame with a PDU.
struct QueuedPdus;

impl PduReader for QueuedPdus {
    fn length_of(&self, size_prefix: u32, remaining: u32) -> u32 {
        kraft_net::length_by_prefix(size_prefix, remaining, preferences().max_message_size.get())
    }

    async fn read(&self, call: &mut Call<'_>) -> Outcome {
        objects::count_frame(&call.turn, frame_of(&call.turn, call.packet));
        Ok(call.bytes.captured_length())
    }
}

/// Ends a frame that may be queued. The status bar shows the highest severity in the file, which epan only accepts together with
/// a frame. So the highest severity of a batch is added to the current frame, as an expert item that is never shown. Near the end
/// of the file, the queue runs after every frame.
pub(super) fn end_frame(call: &Call, frame: FrameRef, capture_start: Timestamp) -> Result<(), Exception> {
    let may_be_last = CONDITIONS
        .get(&call.turn)
        .as_ref()
        .is_some_and(|it| call.packet.file_offset() >= it.last_frames_at);
    let worst = with_session(&call.turn, |session| {
        session.end_frame(frame, capture_start);
        if may_be_last {
            session.plugin();
        }
        // The worker cannot compare severities: they belong to epan, because users can change them.
        let mut worst = None;
        if let Some(plugin) = session.plugin_unless_lent() {
            keep_worst(plugin.queued_experts.drain(..), &mut worst);
        }
        session.pass_on_batch();
        worst
    });
    if let Some(worst) = worst.flatten() {
        Painting::run(call, call.bytes, |painting| painting.add_severity(worst))?;
    }
    Ok(())
}

/// Runs the queue and ends the worker, whose thread must not outlive the plugin. epan does not announce the end of every first
/// pass, so this is also called when the file is closed, and before the plugin is unloaded.
pub(crate) fn stop(turn: &Turn) {
    if CONDITIONS.take(turn).flatten().is_none() {
        return;
    }
    let counts = with_session(turn, |session| {
        session.finish_queue();
        (session.plugin().batch_counts, session.lent_batches)
    });
    let (counts, lent) = counts.unwrap_or_default();
    let has_errors = if SeverityLevel::highest_in_file() == SeverityLevel::ERROR {
        "yes"
    } else {
        "no"
    };
    let message = format!(
        "{} messages were analyzed in {} batches. The worker got {lent} batches. Errors so far: {has_errors}",
        counts.messages, counts.batches
    );
    log(SHORT_NAME, &message);
}
