//! The interface to Wireshark's dissection library, epan: registration, the functions that the C shim calls, and
//! painting (showing a tape in Wireshark).
//!
//! The C part consists of `shim.c` (passes PDUs to Rust), `ports.c` (finds Kafka connections), `connections.c` (state
//! of TCP), `tls.c` (failed TLS handshakes), `dns.c` (failed lookups), `topics.c` (passes keys and values to
//! subdissectors), `tables.c` (statistics tables), and `window.c` (the menu *Kafka* and its window).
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
use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

use self::register::{Registry, registry};
use self::tap::StatsTrees;
use self::window::DiagnosisWindow;
use crate::analysis::{Analysis, Pass, Pdu, Summary};
use crate::bytes::fault::StopReason;
use crate::bytes::pdu::{ConnectionId, FrameRef, PduId};
use crate::bytes::tape::{DecodeStop, Tape};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::decode::message::RecordsWanted;
use crate::net::framing::Segment;
use crate::net::recognize::Side;
use crate::net::route::Route;
use crate::net::tcp::{SeqRange, SequenceNumbers, lost_segment_size};
use crate::net::tcp_timing::{TcpHeader, WindowScale};
use crate::report::taps::Taps;

/// The state of the open capture file, and the result of the last dissection.
struct Plugin {
    analysis: Analysis,
    /// The events of the last PDU.
    tape: Tape,
    /// The summary of the last PDU; `None` after a panic in the decoder.
    summary: Option<Summary>,
    /// A buffer for texts, to avoid an allocation for each item.
    text: String,
    /// The open statistics trees.
    trees: StatsTrees,
    /// The open tables and reports.
    taps: Taps,
    /// The content of the Diagnosis window.
    window: DiagnosisWindow,
}

struct PluginCell(UnsafeCell<Option<Plugin>>);

// SAFETY: epan opens, dissects and closes files in a single thread, and the plugin starts no others.
unsafe impl Sync for PluginCell {}

static PLUGIN: PluginCell = PluginCell(UnsafeCell::new(None));

/// Returns the state of the plugin, creating it if necessary.
///
/// # Safety
/// No other reference to the state may exist. Each entry point calls this function once, and entry points are never
/// nested: the epan functions that they call do not dissect.
unsafe fn plugin() -> &'static mut Plugin {
    // SAFETY: as the caller promises.
    let state = unsafe { &mut *PLUGIN.0.get() };
    state.get_or_insert_with(|| Plugin {
        analysis: Analysis::new(),
        tape: Tape::new(),
        summary: None,
        text: String::new(),
        trees: StatsTrees::default(),
        taps: Taps::default(),
        window: DiagnosisWindow::default(),
    })
}

/// Frees the state of the plugin.
///
/// # Safety
/// No reference to the state may exist.
unsafe fn drop_plugin() {
    // SAFETY: as the caller promises.
    unsafe { *PLUGIN.0.get() = None };
}

impl sys::kraft_segment {
    /// Converts the segment for the analysis.
    ///
    /// # Safety
    /// `captured` must be valid for `captured_length` bytes, which must not change while the result is used.
    unsafe fn as_segment(&self) -> Segment<'_> {
        Segment {
            // SAFETY: as the caller promises.
            captured: unsafe { byte_slice(self.captured, self.captured_length) },
            length: self.length,
            sequence: if self.has_sequence != 0 {
                Some(SeqRange {
                    start: self.sequence,
                    end: self.next_sequence,
                })
            } else {
                None
            },
            max_size: self.max_size,
        }
    }
}

impl sys::kraft_pdu {
    /// Whether this is the first pass, and otherwise the id that the first pass gave the PDU.
    fn pass(&self) -> Pass {
        if self.first_pass != 0 {
            return Pass::First;
        }
        let first_of_frame = self.first_id.checked_sub(1);
        Pass::Again(first_of_frame.map(|first| PduId(first + self.ordinal)))
    }

    /// Returns a function that says which records are needed. Records are only decoded if somebody uses them.
    fn records_wanted(&self) -> fn() -> RecordsWanted {
        fn all_if_referenced_or(otherwise: RecordsWanted) -> RecordsWanted {
            if registry().is_some_and(Registry::is_record_field_referenced) {
                RecordsWanted::All
            } else {
                otherwise
            }
        }

        if self.is_visible != 0 || self.has_subdissectors != 0 {
            return || RecordsWanted::All;
        }
        let needs_fields = self.needs_fields != 0;
        let needs_experts = self.needs_experts != 0;
        if needs_fields && needs_experts {
            || all_if_referenced_or(RecordsWanted::Faults)
        } else if needs_fields {
            || all_if_referenced_or(RecordsWanted::Metadata)
        } else if needs_experts {
            || RecordsWanted::Faults
        } else {
            || RecordsWanted::Metadata
        }
    }

    fn connection(&self) -> ConnectionId {
        connection_id(self.connection)
    }

    fn sender(&self) -> Side {
        sender_side(self.sender_is_b)
    }

    /// Converts the PDU for the analysis.
    ///
    /// # Safety
    /// `captured` must be valid for `captured_length` bytes, which must not change while the result is used.
    unsafe fn as_pdu(&self) -> Pdu<'_> {
        let server = match self.server {
            0 => Some(Side::A),
            1 => Some(Side::B),
            _ => None,
        };
        Pdu {
            // SAFETY: as the caller promises.
            captured: unsafe { byte_slice(self.captured, self.captured_length) },
            length: self.length,
            frame: FrameRef {
                frame: self.frame,
                time: Timestamp(self.time_ns),
            },
            connection: self.connection(),
            sender: self.sender(),
            server,
            is_stray: self.stray != 0,
            wanted_records: self.records_wanted(),
        }
    }

    /// Whether fields or expert items are needed. If not, Wireshark only shows the highest severity, and that is
    /// already at its maximum.
    fn needs_items(&self) -> bool {
        self.needs_fields != 0 || self.needs_experts != 0 || self.severity < sys::PI_ERROR as c_int
    }
}

impl sys::kraft_packet {
    fn frame_ref(&self) -> FrameRef {
        FrameRef {
            frame: self.frame,
            time: Timestamp(self.time_ns),
        }
    }

    /// The connection, or `None` if nothing has been dissected on it.
    fn connection(&self) -> Option<ConnectionId> {
        self.connection.checked_sub(1).map(ConnectionId)
    }

    /// The addresses and ports of the packet.
    ///
    /// # Safety
    /// The address pointers must be valid for the given lengths.
    unsafe fn route(&self) -> Route {
        // SAFETY: as the caller promises.
        let address = |side: usize| unsafe { byte_slice(self.addresses[side], self.address_lengths[side]) };
        let hosts = match (ip_address(address(0)), ip_address(address(1))) {
            (Some(a), Some(b)) => Some([a, b]),
            _ => None,
        };
        Route {
            hosts,
            ports: self.ports,
            sender: sender_side(self.sender_is_b),
            server_port: nonzero(self.server_port),
        }
    }
}

impl sys::kraft_tcp_header {
    fn to_header(self) -> TcpHeader {
        let scale = match u8::try_from(self.scale) {
            Ok(shift) => WindowScale::Shift(shift),
            Err(_) if self.scale == -1 => WindowScale::Unknown,
            Err(_) => WindowScale::Off,
        };
        TcpHeader {
            time: Timestamp(self.time_ns),
            sender: sender_side(self.sender_is_b),
            seq_range: if self.begin == self.end {
                None
            } else {
                Some(SeqRange {
                    start: self.begin,
                    end: self.end,
                })
            },
            ack: nonzero(self.last_ack),
            window: self.window,
            scale,
        }
    }
}

impl sys::kraft_tcp_flow {
    /// Converts the sequence numbers of one direction. Wireshark's TCP analysis has 0 for a number that it does not
    /// know.
    ///
    /// # Safety
    /// `unacknowledged` must be null, or the start of a list that does not change during the call.
    unsafe fn sequence_numbers(&self) -> SequenceNumbers {
        // SAFETY: as the caller promises.
        let newest = unsafe { self.unacknowledged.as_ref() };
        // SAFETY: as the caller promises.
        let segments = std::iter::successors(newest, |segment| unsafe { segment.next.as_ref() });
        let ranges = segments.map(|segment| SeqRange {
            start: segment.seq,
            end: segment.nextseq,
        });
        SequenceNumbers {
            base: if self.has_base != 0 { Some(self.base) } else { None },
            next: nonzero(self.next),
            last_ack: nonzero(self.last_ack),
            lost_segment_size: lost_segment_size(ranges),
        }
    }
}

/// Converts a connection number of the shim, which counts from 1.
fn connection_id(number: u32) -> ConnectionId {
    ConnectionId(number - 1)
}

fn sender_side(sender_is_b: c_int) -> Side {
    if sender_is_b != 0 { Side::B } else { Side::A }
}

/// Converts a number for which C uses 0 to mean "none".
fn nonzero<T: Default + PartialEq>(number: T) -> Option<T> {
    if number == T::default() { None } else { Some(number) }
}

/// Converts nanoseconds to epan's type for times and durations.
fn nstime(nanos: i64) -> sys::nstime_t {
    const NANOS_PER_SECOND: i64 = 1_000_000_000;
    sys::nstime_t {
        secs: nanos.div_euclid(NANOS_PER_SECOND),
        nsecs: nanos.rem_euclid(NANOS_PER_SECOND) as c_int,
    }
}

/// Converts an address of 4 or 16 bytes.
fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    if let Ok(v4) = <[u8; 4]>::try_from(bytes) {
        return Some(IpAddr::from(v4));
    }
    let v6 = <[u8; 16]>::try_from(bytes).ok()?;
    Some(IpAddr::from(v6))
}

/// Converts bytes from C. A null pointer gives an empty slice.
///
/// # Safety
/// `start` must be null or valid for `len` bytes, which must not change while the result is used.
unsafe fn byte_slice<'a>(start: *const u8, len: u32) -> &'a [u8] {
    if start.is_null() {
        return &[];
    }
    // SAFETY: as the caller promises.
    unsafe { std::slice::from_raw_parts(start, len as usize) }
}

/// Resets the state when a capture file is opened. The `count` ranges are the controller ports from the preference.
#[unsafe(no_mangle)]
extern "C" fn kraft_file_opened(ranges: *const sys::range_admin_t, count: u32) {
    // SAFETY: epan calls this between dissections.
    let plugin = unsafe { plugin() };
    plugin.analysis = Analysis::new();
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
        unsafe { paint::paint_connection(packet, &plugin.analysis, &mut plugin.text) };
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
    let pass = packet.pass();
    let id = analysis.state.pdus.next_id();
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
        let summary = plugin.summary.as_ref();
        // SAFETY: the pointers in `packet` come from epan and are valid for this packet.
        unsafe { paint::paint(packet, &pdu, summary, &plugin.tape, &plugin.analysis, &mut plugin.text) };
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
