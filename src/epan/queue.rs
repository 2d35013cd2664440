//! The entry points that fill the [queue](kraft_analysis::Queue). `queue.c` decides when they are used.

use std::ffi::c_int;
use std::ptr;

use super::convert::connection_id;
use super::demand::has_second_pass;
use super::panics::catch_panic;
use super::plugin::{with_plugin, without_running_queue};
use super::registry::RegisteredExpert;
use super::sys;

/// Whether this is `tshark -2`, which runs no taps in its first pass.
#[unsafe(no_mangle)]
extern "C" fn kraft_has_second_pass() -> c_int {
    catch_panic(has_second_pass).unwrap_or(false).into()
}

/// Queues the header of a TCP segment. Returns false if the shim has to call `kraft_on_tcp_segment`.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_queue_header(packet: *const sys::kraft_ip_packet) -> c_int {
    // SAFETY: as the caller promises.
    let packet = unsafe { &*packet };
    let is_queued = without_running_queue(|plugin| {
        // SAFETY: as the caller promises.
        let segment = unsafe { packet.tcp_segment() };
        segment.is_some_and(|(header, _)| plugin.queue.add_header(&header, packet.frame_ref(), &plugin.analysis))
    });
    is_queued.unwrap_or(false).into()
}

/// Queues the bytes that TCP passes up. Returns false if the shim has to dissect them.
///
/// # Safety
/// `segment` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_queue_payload(connection: u32, segment: *const sys::kraft_segment) -> c_int {
    let is_queued = without_running_queue(|plugin| {
        // SAFETY: as the caller promises.
        let segment = unsafe { (*segment).as_segment() };
        plugin
            .queue
            .add_payload(connection_id(connection), &segment, &plugin.analysis)
    });
    is_queued.unwrap_or(false).into()
}

/// Queues the end of a frame, and runs the queue if it is full or if the frame `may_be_last`. Returns the most severe expert
/// item that the queue has led to since the last call, or null.
#[unsafe(no_mangle)]
extern "C" fn kraft_queue_frame_end(frame: sys::kraft_frame_time, may_be_last: c_int) -> *mut sys::expert_field {
    let is_full = without_running_queue(|plugin| {
        plugin.queue.add_frame_end(frame.frame_ref(), frame.capture_start());
        plugin.queue.is_full()
    });
    let worst = if is_full == Some(true) || may_be_last != 0 {
        with_plugin(|plugin| plugin.worst_queued_expert.take())
    } else {
        without_running_queue(|plugin| plugin.worst_queued_expert.take())
    };
    worst.flatten().map_or(ptr::null_mut(), RegisteredExpert::field)
}

/// Runs the queue, and returns how much has passed through it.
#[unsafe(no_mangle)]
extern "C" fn kraft_finish_queue() -> sys::kraft_batch_counts {
    with_plugin(|plugin| plugin.batch_counts).unwrap_or_default()
}
