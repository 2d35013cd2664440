//! The entry points that the C shim calls for each file, frame, segment and PDU.

use std::env;
use std::ffi::c_int;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

use super::frames::{Fingerprints, FrameNumbers};
use super::plugin::{drop_plugin, plugin};
use super::stats_tree::StatsTrees;
use super::{paint, sys};
use crate::analysis::{Analysis, Pass};
use crate::bytes::fault::StopReason;
use crate::bytes::pdu::{FrameRef, PduId};
use crate::bytes::tape::DecodeStop;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::net::framing::Segment;
use crate::report::taps::Taps;

/// Resets the state when a capture file is opened. The `count` ranges are the controller ports from the preference.
#[unsafe(no_mangle)]
extern "C" fn kraft_file_opened(ranges: *const sys::range_admin_t, count: u32) {
    // SAFETY: epan calls this between dissections.
    let plugin = unsafe { plugin() };
    plugin.analysis = Analysis::new();
    plugin.frames = FrameNumbers::default();
    plugin.fingerprints = Fingerprints::default();
    plugin.trees = StatsTrees::default();
    plugin.taps = Taps::default();

    // SAFETY: the shim passes the ranges of the preference.
    let ranges = (0..count as usize).map(|index| unsafe { &*ranges.add(index) });
    plugin.analysis.state.ports.controllers = ranges.map(|range| range.low as u16..=range.high as u16).collect();
}

/// Frees the state when the capture file is closed.
#[unsafe(no_mangle)]
extern "C" fn kraft_file_closed() {
    // SAFETY: epan calls this between dissections, so there are no references.
    unsafe { drop_plugin() };
}

/// The number in the file of the frame that Wireshark shows as `shown`. `offset` is its file offset.
#[unsafe(no_mangle)]
extern "C" fn kraft_number_in_file(shown: u32, offset: i64, is_first_pass: c_int) -> u32 {
    // SAFETY: the shim calls this while no other entry point is running.
    let frames = unsafe { &mut plugin().frames };
    if is_first_pass != 0 {
        frames.visit(shown, offset)
    } else {
        frames.revisit(shown)
    }
}

/// Records a frame of any protocol in the first pass. Both times are in nanoseconds: since the Unix epoch, and since
/// the first frame.
#[unsafe(no_mangle)]
extern "C" fn kraft_on_frame(frame: u32, time_ns: i64, since_start_ns: i64) {
    // SAFETY: the shim calls this while no other entry point is running.
    let plugin = unsafe { plugin() };
    let capture_start = Timestamp(time_ns.saturating_sub(since_start_ns));
    plugin.analysis.on_frame(
        FrameRef {
            frame,
            time: Timestamp(time_ns),
        },
        capture_start,
    );
}

/// Whether a frame has findings about its connection.
#[unsafe(no_mangle)]
extern "C" fn kraft_has_findings(frame: u32) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    let plugin = unsafe { plugin() };
    let findings = plugin.analysis.journal.findings_in(frame);
    c_int::from(!findings.is_empty())
}

/// Shows the findings of a frame about its connection. Runs inside the exception guard.
#[unsafe(no_mangle)]
extern "C" fn kraft_paint_connection(packet: *mut sys::kraft_pdu) {
    // SAFETY: the shim passes its own struct.
    let packet = unsafe { &*packet };
    // SAFETY: no other entry point is running. If an epan exception leaves this function with longjmp, it owns nothing.
    let plugin = unsafe { plugin() };
    // A panic is a bug in the plugin. It only affects what is shown of this packet.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        // SAFETY: the pointers in `packet` come from epan and are valid for this packet.
        unsafe { paint::paint_connection(packet, plugin) };
    }));
}

/// Starts dissecting a frame in the first pass.
#[unsafe(no_mangle)]
extern "C" fn kraft_begin_frame() {
    // SAFETY: the shim calls this while no other entry point is running.
    let plugin = unsafe { plugin() };
    plugin.taps.begin_packet();
    plugin.analysis.state.pdus.begin_frame();
}

/// Starts dissecting a frame in a later pass. Returns the id of its first PDU plus 1, or 0 if that is unknown.
#[unsafe(no_mangle)]
extern "C" fn kraft_revisit_frame(frame: u32) -> u32 {
    // SAFETY: the shim calls this while no other entry point is running.
    let plugin = unsafe { plugin() };
    plugin.taps.begin_packet();
    match plugin.analysis.state.pdus.first_of_frame(frame) {
        Some(PduId(id)) => id + 1,
        None => 0,
    }
}

/// Whether the first pass has found Kafka PDUs in a frame.
#[unsafe(no_mangle)]
extern "C" fn kraft_frame_has_pdus(frame: u32) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    let plugin = unsafe { plugin() };
    plugin.analysis.state.pdus.first_of_frame(frame).is_some().into()
}

/// Determines how a segment is split into PDUs. Later passes use what the first pass has recorded.
#[unsafe(no_mangle)]
extern "C" fn kraft_split_segment(next: *const sys::kraft_pdu, segment: *const sys::kraft_segment) -> sys::kraft_split {
    // SAFETY: the shim passes its own struct.
    let next = unsafe { &*next };
    // SAFETY: the shim passes its own struct with the bytes of this packet.
    let segment = unsafe { (*segment).as_segment() };
    // SAFETY: no other entry point is running.
    let analysis = unsafe { &mut plugin().analysis };

    let stray = match next.pass() {
        Pass::First => record_segment(analysis, next, &segment),
        Pass::Again(Some(id)) => analysis.state.pdus.stray_bytes(id, next.frame, segment.length),
        Pass::Again(None) => 0,
    };
    let will_be_cut = segment
        .slice_from(stray)
        .is_some_and(|rest| analysis.snap.will_truncate(&rest, next.frame));
    sys::kraft_split {
        stray,
        will_be_cut: will_be_cut.into(),
    }
}

/// Records a segment in the first pass. Returns the number of bytes before the first PDU that starts in it.
fn record_segment(analysis: &mut Analysis, next: &sys::kraft_pdu, segment: &Segment) -> u32 {
    analysis.on_segment(next.connection(), segment);
    let stray = catch_unwind(AssertUnwindSafe(|| {
        analysis.stray_bytes(next.connection(), next.sender(), segment)
    }));
    let stray = stray.unwrap_or(0);
    if 0 < stray && stray < segment.length {
        analysis.state.pdus.set_next_stray_bytes(stray);
    }
    analysis.snap.observe(segment, next.frame);
    stray
}

/// Decodes and analyzes a PDU, and tells the shim which bytes are missing. Does not call epan.
#[unsafe(no_mangle)]
extern "C" fn kraft_decode(packet: *mut sys::kraft_pdu) {
    // SAFETY: the shim passes its own struct, which nobody else uses.
    let packet = unsafe { &mut *packet };
    // SAFETY: `captured` is epan's memory for this packet.
    let pdu = unsafe { packet.as_pdu() };
    // SAFETY: no other entry point is running.
    let plugin = unsafe { plugin() };

    let analysis = &mut plugin.analysis;
    let id = analysis.state.pdus.next_id();
    let pass = match packet.pass() {
        Pass::First => {
            plugin.frames.mark_kafka();
            plugin.fingerprints.record(id, &pdu);
            Pass::First
        }
        Pass::Again(expected) => Pass::Again(expected.filter(|id| plugin.fingerprints.matches(*id, &pdu))),
    };
    analysis.state.assumed_timeout = Some(TimeDelta::from_millis(packet.session_timeout_ms.into()));
    analysis.is_reassembly_off = packet.is_reassembly_off != 0;

    // A panic is a bug in the plugin. It only affects this PDU. The state may be incomplete afterwards, but it is still
    // valid.
    let result = catch_unwind(AssertUnwindSafe(|| {
        panic_for_test(pdu.captured, b"panic at once");
        let summary = analysis.dissect(&pdu, pass, &mut plugin.tape);
        panic_for_test(pdu.captured, b"panic in dissect");
        summary
    }));
    plugin.summary = result.ok();

    if plugin.summary.is_none() {
        if pass == Pass::First {
            analysis.state.pdus.record_undissected(id, pdu.frame);
        }
        return;
    }
    if let Some(DecodeStop {
        at,
        reason: StopReason::NotCaptured { needs },
    }) = plugin.tape.stop()
    {
        packet.missing_at = at;
        packet.missing_length = needs;
    }
}

/// Shows the result of [`kraft_decode`]. Runs inside the exception guard.
#[unsafe(no_mangle)]
extern "C" fn kraft_paint(packet: *mut sys::kraft_pdu) {
    // SAFETY: the shim passes its own struct.
    let packet = unsafe { &*packet };
    // SAFETY: no other entry point is running. If an epan exception leaves this function with longjmp, it owns nothing.
    let plugin = unsafe { plugin() };

    let result = catch_unwind(AssertUnwindSafe(|| {
        // SAFETY: `captured` is epan's memory for this packet.
        let pdu = unsafe { packet.as_pdu() };
        // SAFETY: the pointers in `packet` come from epan and are valid for this packet.
        unsafe { paint::paint(packet, &pdu, plugin) };
        panic_for_test(pdu.captured, b"panic in paint");
    }));
    if result.is_err() {
        // SAFETY: as above.
        unsafe { paint::paint_failure(packet) };
    }
}

/// For one test: panics in a debug build if `KRAFT_TEST_PANIC` is set and the PDU contains `trigger`.
fn panic_for_test(captured: &[u8], trigger: &[u8]) {
    static IS_ENABLED: LazyLock<bool> = LazyLock::new(|| env::var_os("KRAFT_TEST_PANIC").is_some());
    if cfg!(debug_assertions) && *IS_ENABLED {
        let is_triggered = captured.windows(trigger.len()).any(|window| window == trigger);
        assert!(!is_triggered, "as asked");
    }
}
