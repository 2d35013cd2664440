//! The entry points that fill the [queue](kraft_analysis::Queue). `queue.c` decides when they are used.

use std::ffi::c_int;
use std::ptr;

use super::convert::connection_id;
use super::demand::has_second_pass;
use super::panics::catch_panic;
use super::registry::{RegisteredExpert, keep_worst};
use super::session::{with_plugin, with_session};
use super::sys;

/// Whether this is `tshark -2`, which runs no taps in its first pass.
#[unsafe(no_mangle)]
extern "C" fn kraft_has_second_pass() -> c_int {
    catch_panic(has_second_pass).unwrap_or(false).into()
}

/// Whether an option such as `-z kraft,records` needs each message while the capture is read.
#[unsafe(no_mangle)]
extern "C" fn kraft_is_exporting() -> c_int {
    with_plugin(|plugin| plugin.exports.is_running()).unwrap_or(true).into()
}

/// Queues the header of a TCP segment. Returns false if the shim has to call `kraft_on_tcp_segment`.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_queue_header(packet: *const sys::kraft_ip_packet) -> c_int {
    // SAFETY: as the caller promises.
    let packet = unsafe { &*packet };
    let is_queued = with_session(|session| {
        // SAFETY: as the caller promises.
        let segment = unsafe { packet.tcp_segment() };
        segment.is_some_and(|(header, _)| session.queue.add_header(&header, packet.frame_ref()))
    });
    is_queued.unwrap_or(false).into()
}

/// Queues the bytes that TCP passes up. Returns false if the shim has to dissect them.
///
/// # Safety
/// `segment` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_queue_payload(connection: u32, segment: *const sys::kraft_segment) -> c_int {
    let is_queued = with_session(|session| {
        // SAFETY: as the caller promises.
        let segment = unsafe { (*segment).as_segment() };
        session.queue.add_payload(connection_id(connection), &segment)
    });
    is_queued.unwrap_or(false).into()
}

/// Queues the end of a frame, and runs the queue if the frame `may_be_last`. Returns the most severe expert item that the queue
/// is known to have led to since the last call, or null.
#[unsafe(no_mangle)]
extern "C" fn kraft_queue_frame_end(frame: sys::kraft_frame_time, may_be_last: c_int) -> *mut sys::expert_field {
    let worst = with_session(|session| {
        session.end_frame(frame.frame_ref(), frame.capture_start());
        if may_be_last != 0 {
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
    worst.flatten().map_or(ptr::null_mut(), RegisteredExpert::field)
}

/// Runs the queue, ends the worker, and returns how much has passed through the queue.
#[unsafe(no_mangle)]
extern "C" fn kraft_finish_queue() -> sys::kraft_batch_counts {
    let counts = with_session(|session| {
        session.finish_queue();
        sys::kraft_batch_counts {
            lent_batches: session.lent_batches,
            ..session.plugin().batch_counts
        }
    });
    counts.unwrap_or_default()
}
