//! The interface to Wireshark: registration, the functions that the C shim calls, and painting (showing a tape in Wireshark).
//!
//! The C part consists of `shim.c` (passes PDUs to Rust), `ports.c` (finds Kafka connections), `connections.c` (facts from TCP),
//! `tls.c` (failed TLS handshakes), `topics.c` (passes keys and values to other dissectors), `tables.c` (statistics tables), and
//! `window.c` (the menu *Kafka* and its window).
//!
//! A PDU is processed like this (`shim.c` gives the reasons):
//!
//! ```text
//! epan ──► dissect_tcp ──► tcp_dissect_pdus ──► dissect_pdu ──► kraft_decode   no epan calls, panics are caught
//!                                                        │       └──► kraft_paint    inside the guard, owns no memory
//!                                                        └── throws what was caught, or requests missing bytes
//! ```

#![allow(unsafe_code)]

mod builtin;
mod connections;
mod paint;
mod register;
mod sys;
mod tables;
mod tap;
mod window;

use std::cell::UnsafeCell;
use std::env;
use std::ffi::c_int;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

use crate::analysis::{Analysis, Pass, Pdu, Summary};
use crate::bytes::fault::StopReason;

use crate::bytes::pdu::{ConnectionId, FrameRef, PduId};
use crate::bytes::tape::{DecodeStop, Tape};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::decode::message::RecordsWanted;
use crate::net::framing::Segment;
use crate::net::tcp::SeqRange;

use crate::net::recognize::Side;

use crate::report::taps::Taps;

/// The state between two calls from epan: the memory of the open file, and the result of the last dissection.
struct Plugin {
    analysis: Analysis,
    tape: Tape,
    /// `None` after a panic in the decoder.
    summary: Option<Summary>,
    /// A buffer for texts, to avoid an allocation for each item.
    text: String,
    /// The open statistics trees.
    trees: tap::StatsTrees,
    /// The open tables and reports.
    listeners: Taps,
    /// What the window *What is wrong?* shows.
    window: window::DiagnosisWindow,
}

struct PluginCell(UnsafeCell<Option<Plugin>>);

// SAFETY: epan opens, dissects and closes files in a single thread, and the plugin starts no others.
unsafe impl Sync for PluginCell {}

static PLUGIN: PluginCell = PluginCell(UnsafeCell::new(None));

/// The state of the plugin.
///
/// # Safety
/// No other reference to the state may exist. Each entry point below calls this function once, and entry points are never
/// nested: the epan functions that they call do not dissect.
unsafe fn plugin() -> &'static mut Plugin {
    // SAFETY: as the caller promises.
    unsafe { &mut *PLUGIN.0.get() }.get_or_insert_with(|| Plugin {
        analysis: Analysis::new(),
        tape: Tape::new(),
        summary: None,
        text: String::new(),
        trees: tap::StatsTrees::default(),
        listeners: Taps::default(),
        window: window::DiagnosisWindow::default(),
    })
}

/// A capture file was opened. Clears the memory. The ranges are the ports of controllers.
#[unsafe(no_mangle)]
extern "C" fn kraft_file_opened(ranges: *const sys::range_admin_t, count: u32) {
    // SAFETY: epan calls this between dissections.
    let plugin = unsafe { plugin() };
    plugin.analysis = Analysis::new();
    plugin.trees = tap::StatsTrees::default();
    plugin.listeners = Taps::default();
    // SAFETY: the shim passes the ranges of the preference.
    let ranges = (0..count as usize).map(|place| unsafe { &*ranges.add(place) });
    plugin.analysis.state.ports.controllers = ranges.map(|range| range.low as u16..=range.high as u16).collect();
}

/// The capture file was closed. Frees the memory.
#[unsafe(no_mangle)]
extern "C" fn kraft_file_closed() {
    // SAFETY: epan calls this between dissections, so there are no references.
    unsafe { *PLUGIN.0.get() = None };
}

/// A frame has passed for the first time, whatever is in it. Both times are in nanoseconds: since 1970, and since the first frame.
#[unsafe(no_mangle)]
extern "C" fn kraft_on_frame(frame: u32, time_ns: i64, since_start_ns: i64) {
    // SAFETY: the shim calls this while no other entry point is running.
    let analysis = &mut unsafe { plugin() }.analysis;
    analysis.on_frame(
        FrameRef {
            frame,
            time: Timestamp(time_ns),
        },
        Timestamp(time_ns.saturating_sub(since_start_ns)),
    );
}

/// Whether there are findings about the connection in a frame.
#[unsafe(no_mangle)]
extern "C" fn kraft_has_findings(frame: u32) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    (!unsafe { plugin() }.analysis.journal.findings_in(frame).is_empty()).into()
}

/// Shows them. Runs inside the exception guard.
#[unsafe(no_mangle)]
extern "C" fn kraft_paint_connection(packet: *mut sys::kraft_pdu) {
    // SAFETY: as in `kraft_paint`.
    let (packet, Plugin { analysis, text, .. }) = unsafe { (&*packet, plugin()) };
    // SAFETY: the pointers in `packet` come from epan and are valid for this packet. A panic only affects what is shown of it.
    let _ = catch_unwind(AssertUnwindSafe(|| unsafe {
        paint::paint_connection(packet, analysis, text)
    }));
}

/// A frame is dissected for the first time.
#[unsafe(no_mangle)]
extern "C" fn kraft_begin_frame() {
    // SAFETY: the shim calls this while no other entry point is running.
    let plugin = unsafe { plugin() };
    plugin.listeners.begin_packet();
    plugin.analysis.state.pdus.begin_frame();
}

/// The id of the first PDU in a frame that was dissected before, plus 1; 0 if it is unknown.
#[unsafe(no_mangle)]
extern "C" fn kraft_revisit_frame(frame: u32) -> u32 {
    // SAFETY: the shim calls this while no other entry point is running.
    let plugin = unsafe { plugin() };
    plugin.listeners.begin_packet();
    plugin
        .analysis
        .state
        .pdus
        .first_of_frame(frame)
        .map_or(0, |PduId(id)| id + 1)
}

/// Whether a frame that was dissected before contains Kafka PDUs.
#[unsafe(no_mangle)]
extern "C" fn kraft_frame_has_pdus(frame: u32) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    unsafe { plugin() }
        .analysis
        .state
        .pdus
        .first_of_frame(frame)
        .is_some()
        .into()
}

/// How a segment is split into PDUs. In later passes, the answer comes from what the first one has recorded.
#[unsafe(no_mangle)]
extern "C" fn kraft_split_segment(next: *const sys::kraft_pdu, segment: *const sys::kraft_segment) -> sys::kraft_split {
    // SAFETY: the shim passes its own structs, and no other entry point is running.
    let (next, segment, Plugin { analysis, .. }) = unsafe { (&*next, (*segment).view(), plugin()) };
    let stray = match next.look() {
        Pass::First => {
            analysis.on_segment(next.connection(), &segment);
            let advance = || analysis.stray_bytes(next.connection(), next.sender(), &segment);
            let stray = catch_unwind(AssertUnwindSafe(advance)).unwrap_or(0);
            if 0 < stray && stray < segment.length {
                analysis.state.pdus.set_next_stray_bytes(stray);
            }
            analysis.snap.observe(&segment, next.frame);
            stray
        }
        Pass::Again(id) => id.map_or(0, |id| analysis.state.pdus.stray_bytes(id, next.frame, segment.length)),
    };
    let will_be_cut = segment
        .slice_from(stray)
        .is_some_and(|rest| analysis.snap.will_truncate(&rest, next.frame));
    sys::kraft_split {
        stray,
        will_be_cut: will_be_cut.into(),
    }
}

/// Decodes and records a PDU. Does not call epan.
#[unsafe(no_mangle)]
extern "C" fn kraft_decode(pdu: *mut sys::kraft_pdu) {
    // SAFETY: the shim passes its own PDU, which nobody else uses, and no other entry point is running.
    let (pdu, plugin) = unsafe { (&mut *pdu, plugin()) };
    // SAFETY: `captured` is epan's memory for this packet.
    let decoded = unsafe { pdu.view() };
    let look = pdu.look();
    let Plugin { analysis, tape, .. } = plugin;
    let id = analysis.state.pdus.next_id();
    analysis.state.assumed_timeout = Some(TimeDelta::from_millis(pdu.session_timeout_ms.into()));
    analysis.is_reassembly_off = pdu.is_reassembly_off != 0;
    // A panic is a bug in the plugin. It only affects this PDU. The memory may be incomplete afterwards, but it is still valid.
    let summary = catch_unwind(AssertUnwindSafe(|| {
        panic_if_asked(decoded.captured, b"panic at once");
        let summary = analysis.dissect(&decoded, look, tape);
        panic_if_asked(decoded.captured, b"panic in dissect");
        summary
    }))
    .ok();
    match &summary {
        Some(_) => pdu.tell(&plugin.tape),
        None if look == Pass::First => plugin.analysis.state.pdus.record_undissected(id, decoded.frame),
        None => {}
    }

    plugin.summary = summary;
}

/// Shows the result of [`kraft_decode`]. Runs inside the exception guard.
#[unsafe(no_mangle)]
extern "C" fn kraft_paint(pdu: *mut sys::kraft_pdu) {
    // SAFETY: as in `kraft_decode`. An epan exception leaves this function with longjmp; at that point, it owns nothing.
    let (pdu, plugin) = unsafe { (&*pdu, plugin()) };
    let painted = catch_unwind(AssertUnwindSafe(|| {
        // SAFETY: the pointers in `pdu` come from epan and are valid for this packet.
        unsafe {
            let Plugin {
                analysis,
                tape,
                summary,
                text,
                ..
            } = plugin;
            paint::paint(pdu, &pdu.view(), summary.as_ref(), tape, analysis, text);
        }
        // SAFETY: as above.
        panic_if_asked(unsafe { pdu.view() }.captured, b"panic in paint");
    }));
    if painted.is_err() {
        // SAFETY: as above.
        unsafe { paint::paint_failure(pdu) };
    }
}

/// For one test: panics in a debug build if `KRAFT_TEST_PANIC` is set and the PDU contains these words.
fn panic_if_asked(captured: &[u8], words: &[u8]) {
    static MAY_PANIC: LazyLock<bool> = LazyLock::new(|| env::var_os("KRAFT_TEST_PANIC").is_some());
    let is_asked = || *MAY_PANIC && captured.windows(words.len()).any(|here| here == words);
    assert!(!(cfg!(debug_assertions) && is_asked()), "as asked");
}

impl sys::kraft_segment {
    /// Converts the segment for the decoder.
    ///
    /// # Safety
    /// `captured` must be valid for `captured_length` bytes, which must not change while the result is used.
    unsafe fn view(&self) -> Segment<'_> {
        Segment {
            // SAFETY: as the caller promises.
            captured: unsafe { bytes(self.captured, self.captured_length) },
            length: self.length,
            sequence: (self.has_sequence != 0).then_some(SeqRange {
                start: self.sequence,
                end: self.next_sequence,
            }),
            max_size: self.max_size,
        }
    }
}

impl sys::kraft_pdu {
    fn look(&self) -> Pass {
        match (self.first_pass != 0, self.first_id.checked_sub(1)) {
            (true, _) => Pass::First,
            (false, first) => Pass::Again(first.map(|first| PduId(first + self.ordinal))),
        }
    }

    /// Returns which records are needed. Records are only decoded if somebody uses them.
    fn records(&self) -> fn() -> RecordsWanted {
        fn all_or(least: RecordsWanted) -> RecordsWanted {
            let is_asked_for = register::registry().is_some_and(|registered| registered.is_record_field_referenced());
            if is_asked_for { RecordsWanted::All } else { least }
        }
        let is_seen = self.is_visible != 0 || self.has_subdissectors != 0;
        match (is_seen, self.needs_fields != 0, self.needs_experts != 0) {
            (true, ..) => || RecordsWanted::All,
            (false, true, true) => || all_or(RecordsWanted::Faults),
            (false, true, false) => || all_or(RecordsWanted::Metadata),
            (false, false, true) => || RecordsWanted::Faults,
            (false, false, false) => || RecordsWanted::Metadata,
        }
    }

    fn connection(&self) -> ConnectionId {
        ConnectionId(self.connection - 1)
    }

    fn sender(&self) -> Side {
        side(self.sender_is_b != 0)
    }

    /// Converts the PDU for the decoder.
    ///
    /// # Safety
    /// `captured` must be valid for `captured_length` bytes, which must not change while the result is used.
    unsafe fn view(&self) -> Pdu<'_> {
        Pdu {
            // SAFETY: as the caller promises.
            captured: unsafe { bytes(self.captured, self.captured_length) },
            length: self.length,
            frame: FrameRef {
                frame: self.frame,
                time: Timestamp(self.time_ns),
            },
            connection: self.connection(),
            sender: self.sender(),
            server: (self.server >= 0).then(|| side(self.server == 1)),

            is_stray: self.stray != 0,
            wanted_records: self.records(),
        }
    }

    /// Whether fields or expert items are needed. If not, Wireshark only shows the highest severity, and that cannot get higher.
    fn needs_items(&self) -> bool {
        self.needs_fields != 0 || self.needs_experts != 0 || self.severity < sys::PI_ERROR as c_int
    }

    /// Writes the results that the shim needs.
    fn tell(&mut self, tape: &Tape) {
        if let Some(DecodeStop {
            at,
            reason: StopReason::NotCaptured { needs },
        }) = tape.stop()
        {
            self.missing_at = at;
            self.missing_length = needs;
        }
    }
}

fn side(is_b: bool) -> Side {
    if is_b { Side::B } else { Side::A }
}

/// # Safety
/// `captured` must be null or valid for `len` bytes, which must not change while the result is used.
unsafe fn bytes<'a>(captured: *const u8, len: u32) -> &'a [u8] {
    if captured.is_null() {
        return &[];
    }
    // SAFETY: as the caller promises.
    unsafe { std::slice::from_raw_parts(captured, len as usize) }
}
