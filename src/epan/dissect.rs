//! The entry points that the C shim calls for each file, frame, segment and PDU.

use std::ffi::{CStr, c_char, c_int};
use std::ops::RangeInclusive;
use std::path::Path;

use kraft_analysis::{Analysis, AnalysisOptions, Pass};
use kraft_datum::DatumDecoder;
use kraft_diagnosis::checks::Verification;
use kraft_net::Segment;
use kraft_net::ports::Ports;
use kraft_protocol::bytes::{DecodeStop, StopReason};
use kraft_protocol::util::{Direction, PduId, TimeDelta, TopicList};
use kraft_report::{EvidenceLog, Marks, Taps};
use kraft_state::Reassembly;

use super::convert::byte_slice;
use super::frames::{Fingerprints, FrameNumbers};
use super::late_warnings::warn_of_missing_fields;
use super::panics::{catch_panic, panic_for_test};
use super::plugin::Plugin;
use super::proto_tree::{Packet, TextBuffer};
use super::registry::{INTERNAL_ERROR, registry};
use super::reordering::Reordering;
use super::request_frames::RequestFrames;
use super::session::{with_plugin, with_session};
use super::{demand, paint, sys};

/// The split of a segment that starts with a PDU.
const PLAIN_SPLIT: sys::kraft_split = sys::kraft_split {
    stray: 0,
    will_be_cut: 0,
    is_candidate: 0,
    is_deferred: 0,
};

/// Starts a new analysis with these preferences when a capture file is opened. Wireshark opens it again when they change.
///
/// # Safety
/// `controller_ports` and `tls_ports` must each be null, or point to a `range_t` of epan. `topic_names_file` must point
/// to a NUL-terminated string.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_file_opened(
    controller_ports: *const sys::range_t,
    tls_ports: *const sys::range_t,
    session_timeout_ms: u32,
    verifies_all_records: c_int,
    reassembles: c_int,
    reassembles_out_of_order: c_int,
    checks_checksums: c_int,
    topic_names_file: *const c_char,
) {
    // SAFETY: as the caller promises.
    let topic_names = catch_panic(|| read_topic_names(&unsafe { CStr::from_ptr(topic_names_file) }.to_string_lossy()));
    // TCP passes on a segment with a wrong checksum at once, so the plugin could not make that one wait.
    let reorders = reassembles != 0 && reassembles_out_of_order == 0 && checks_checksums == 0;
    let reassembly = match (reassembles != 0, reassembles_out_of_order != 0 || reorders) {
        (false, _) => Reassembly::Off,
        (true, false) => Reassembly::InOrder,
        (true, true) => Reassembly::AnyOrder,
    };
    let verification = if verifies_all_records != 0 {
        Verification::Records
    } else {
        Verification::Checksums
    };
    with_plugin(|plugin| {
        let mut ports = Ports::default();
        // SAFETY: as the caller promises.
        unsafe {
            ports.controllers = port_ranges(controller_ports);
            ports.tls.extend(port_ranges(tls_ports));
        }
        plugin.analysis = Analysis::new(AnalysisOptions {
            ports,
            topic_names: topic_names.unwrap_or_default(),
            session_timeout: Some(TimeDelta::from_millis(session_timeout_ms.into())),
            verification,
            reassembly,
            frontend: demand::frontend(),
            session_resets: demand::session_resets(),
            ..AnalysisOptions::default()
        });
        plugin.frames = FrameNumbers::default();
        plugin.fingerprints = Fingerprints::default();
        plugin.request_frames = RequestFrames::default();
        plugin.reordering = Reordering::new(reorders);
        plugin.has_later_passes = demand::has_later_passes();
        plugin.taps = Taps::default();
        plugin.evidence = EvidenceLog::default();
    });
}

/// Reads the file of the preference, unless that is empty. While the message box of an error is open, Wireshark may call
/// other entry points, so this must not run inside [`with_plugin`].
fn read_topic_names(file: &str) -> TopicList {
    let mut names = TopicList::default();
    if file.is_empty() {
        return names;
    }
    if let Err(error) = names.add_file(Path::new(file)) {
        demand::warn(&format!("{error}. See the preference kraft.topic_names."));
    }
    names
}

/// Copies the ports of a preference.
///
/// # Safety
/// `list` must be null, or point to a `range_t` of epan.
unsafe fn port_ranges(list: *const sys::range_t) -> Vec<RangeInclusive<u16>> {
    if list.is_null() {
        return Vec::new();
    }
    // SAFETY: epan allocates `nranges` elements, whatever length its header declares for the array. A raw borrow is not
    // limited to that length.
    let ranges: &[sys::range_admin_t] =
        unsafe { std::slice::from_raw_parts((&raw const (*list).ranges).cast(), (*list).nranges as usize) };
    ranges
        .iter()
        .map(|range| range.low as u16..=range.high as u16)
        .collect()
}

/// Sets the file or folder with the schemas of the open file. `path` is null if there is none.
///
/// # Safety
/// `path` must be null or point to a NUL-terminated string.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_set_schemas(path: *const c_char) {
    with_plugin(|plugin| {
        plugin.paint.decoder = DatumDecoder::default();
        if !path.is_null() {
            // SAFETY: as the caller promises.
            let path = unsafe { CStr::from_ptr(path) }.to_string_lossy();
            plugin.paint.decoder = DatumDecoder::new(Path::new(&*path));
        }
        if let Some(problem) = plugin.paint.decoder.path_problem() {
            paint::warn_of_schemas(problem, &mut plugin.paint.schema_warnings);
        }
    });
}

/// Whether a filter, column or output option needs a field that results from decoding Avro or Protobuf.
#[unsafe(no_mangle)]
extern "C" fn kraft_is_datum_referenced() -> c_int {
    let is_referenced = catch_panic(|| registry().is_some_and(|registry| registry.is_datum_referenced()));
    is_referenced.unwrap_or(false).into()
}

/// The number in the file of the frame that Wireshark shows as `shown`. `offset` is its file offset.
#[unsafe(no_mangle)]
extern "C" fn kraft_number_in_file(shown: u32, offset: i64, is_first_pass: c_int) -> u32 {
    let in_file = with_session(|session| {
        if is_first_pass != 0 {
            session.frames().visit(shown, offset)
        } else {
            session.frames().revisit(shown)
        }
    });
    in_file.unwrap_or(shown)
}

/// Records a frame of any protocol in the first pass, unless it was offered to the queue.
#[unsafe(no_mangle)]
extern "C" fn kraft_on_frame(frame: sys::kraft_frame_time) {
    with_session(|session| {
        session.queue.forget_positions();
        let analysis = &mut session.plugin().analysis;
        analysis.on_frame(frame.frame_ref(), frame.capture_start());
    });
}

/// Like [`kraft_on_frame`], for a frame without a time.
#[unsafe(no_mangle)]
extern "C" fn kraft_on_untimed_frame(frame: u32) {
    with_session(|session| {
        session.queue.forget_positions();
        session.plugin().analysis.on_untimed_frame(frame);
    });
}

/// Whether a frame has findings about its connection.
#[unsafe(no_mangle)]
extern "C" fn kraft_has_findings(frame: u32) -> c_int {
    let has_findings = with_plugin(|plugin| !plugin.analysis.engine().log.items_in(frame).is_empty());
    has_findings.unwrap_or(false).into()
}

/// Whether a connection has failed in a frame. A filter that excludes the frame excludes that failure from a report.
#[unsafe(no_mangle)]
extern "C" fn kraft_has_failure(frame: u32) -> c_int {
    let has_failure = with_plugin(|plugin| plugin.analysis.engine().has_failure_in(frame));
    has_failure.unwrap_or(false).into()
}

/// Shows the findings of a frame about its connection.
///
/// # Safety
/// `packet` must be [paintable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_paint_connection(packet: *mut sys::kraft_pdu) {
    with_plugin(|plugin| {
        // SAFETY: as the caller promises. The `Packet` is dropped within this call.
        let packet = unsafe { Packet::new(packet, &plugin.item_text) };
        paint::paint_connection(&packet, &plugin.analysis, &plugin.frames);
    });
}

/// Finds the evidence for the entries of the report, after the first pass. Returns whether any frame has a mark.
#[unsafe(no_mangle)]
extern "C" fn kraft_compute_marks() -> c_int {
    let has_marks = with_plugin(|plugin| {
        plugin.marks = Marks::new(&plugin.analysis, &mut plugin.evidence);
        !plugin.marks.is_empty()
    });
    if has_marks.is_none() {
        demand::warn(&format!(
            "Kafka problems are not marked on their packets. {}.",
            INTERNAL_ERROR.summary
        ));
    }
    has_marks.unwrap_or(false).into()
}

/// Shows for which problems and warnings a frame is evidence.
///
/// # Safety
/// `packet` must be [paintable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_paint_marks(packet: *mut sys::kraft_pdu) {
    with_plugin(|plugin| {
        // SAFETY: as the caller promises. The `Packet` is dropped within this call.
        let packet = unsafe { Packet::new(packet, &plugin.item_text) };
        paint::paint_marks(&packet, &plugin.analysis, &plugin.marks);
    });
}

/// Starts dissecting a frame in a later pass. Returns the id of its first PDU plus 1, or 0 if that is unknown.
#[unsafe(no_mangle)]
extern "C" fn kraft_revisit_frame(frame: u32) -> u32 {
    let first = with_plugin(|plugin| {
        plugin.begin_packet();
        plugin.analysis.state().capture.pdus.first_of_frame(frame)
    });
    match first.flatten() {
        Some(PduId(id)) => id + 1,
        None => 0,
    }
}

/// Whether the first pass has found Kafka PDUs in a frame.
#[unsafe(no_mangle)]
extern "C" fn kraft_frame_has_pdus(frame: u32) -> c_int {
    let first = with_plugin(|plugin| plugin.analysis.state().capture.pdus.first_of_frame(frame));
    first.flatten().is_some().into()
}

/// Determines how a segment is split into PDUs. Later passes use what the first pass has recorded.
///
/// # Safety
/// `next` and `segment` must be [readable](super#pointers-from-c). `next` must also be valid for writes, and nothing
/// else may access it during the call.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_split_segment(
    next: *mut sys::kraft_pdu,
    segment: *const sys::kraft_segment,
) -> sys::kraft_split {
    // SAFETY: as the caller promises.
    let split = with_plugin(|plugin| unsafe { split_segment(plugin, &mut *next, &(*segment).as_segment()) });
    split.unwrap_or(PLAIN_SPLIT)
}

/// Sets the sender of a PDU whose frame has no addresses, as with a user DLT. Side A is the client.
#[cold]
fn infer_sender(plugin: &mut Plugin, pdu: &mut sys::kraft_pdu, captured: &[u8]) {
    let analysis = &mut plugin.analysis;
    let direction = match pdu.pass() {
        Pass::First => Some(analysis.infer_direction(pdu.connection(), captured, &mut plugin.tape)),
        Pass::Again(id) => id.and_then(|id| analysis.state().capture.pdus.direction(id)),
    };
    pdu.sender_is_b = (direction == Some(Direction::Response)).into();
}

fn split_segment(plugin: &mut Plugin, next: &mut sys::kraft_pdu, segment: &Segment) -> sys::kraft_split {
    if next.lacks_direction != 0 {
        infer_sender(plugin, next, segment.captured);
    }
    if next.pass() == Pass::First && next.is_decrypted != 0 {
        plugin
            .analysis
            .on_decrypted(next.connection(), next.sender(), segment.length);
    }
    let stray = match next.pass() {
        Pass::First => match plugin.record_segment(next.connection(), next.sender(), next.frame, segment) {
            Some(stray) => stray,
            None => {
                return sys::kraft_split {
                    is_deferred: 1,
                    ..PLAIN_SPLIT
                };
            }
        },
        Pass::Again(Some(id)) => plugin
            .analysis
            .state()
            .capture
            .pdus
            .stray_bytes(id, next.frame, segment.length),
        Pass::Again(None) => 0,
    };
    let analysis = &plugin.analysis;
    let will_be_cut = segment
        .slice_from(stray)
        .is_some_and(|rest| analysis.state().capture.snap.will_truncate(&rest, next.frame));
    let is_candidate = next.pass() == Pass::First && analysis.has_candidate(next.connection(), next.sender());
    sys::kraft_split {
        stray,
        will_be_cut: will_be_cut.into(),
        is_candidate: is_candidate.into(),
        is_deferred: 0,
    }
}

/// Decodes and analyzes a PDU, and tells the shim which bytes are missing. Does not call epan.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c). It must also be valid for writes, and nothing else may access it
/// during the call.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_decode(packet: *mut sys::kraft_pdu) {
    // SAFETY: as the caller promises.
    let packet = unsafe { &mut *packet };
    // SAFETY: as the caller promises.
    with_plugin(|plugin| unsafe { decode(packet, plugin) });
}

/// Stores the tape and the dissection of a PDU in `plugin`. After a panic, there is no dissection.
///
/// # Safety
/// As for [`sys::kraft_pdu::as_pdu`].
unsafe fn decode(packet: &mut sys::kraft_pdu, plugin: &mut Plugin) {
    plugin.dissection = None;
    // One frame may have both a request and its response.
    if packet.lacks_direction != 0 {
        // SAFETY: as the caller promises.
        let captured = unsafe { byte_slice(packet.captured, packet.captured_length) };
        infer_sender(plugin, packet, captured);
    }
    // SAFETY: as the caller promises.
    let pdu = unsafe { packet.as_pdu() };
    if packet.pass() == Pass::First {
        plugin.frames.mark_kafka();
    }
    plugin.dissect(&pdu, packet.pass());
    if plugin.dissection.is_none() {
        return;
    }
    // SAFETY: `pinfo` is that of the packet that is being dissected.
    let last_displayed = || unsafe { sys::kraft_last_displayed_frame(packet.pinfo) };
    warn_of_missing_fields(&pdu, packet.pass(), last_displayed, plugin);

    if let Some(DecodeStop {
        at,
        reason: StopReason::NotCaptured { needs },
        ..
    }) = plugin.tape.stop()
    {
        packet.missing_at = at;
        packet.missing_length = needs;
    }
}

/// Shows the result of [`kraft_decode`].
///
/// # Safety
/// `packet` must be [paintable](super#pointers-from-c). It must be the PDU that [`kraft_decode`] has dissected last.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_paint(packet: *mut sys::kraft_pdu) {
    let result = with_plugin(|plugin| {
        // SAFETY: as the caller promises. The `Packet` is dropped within this call.
        let packet = unsafe { Packet::new(packet, &plugin.item_text) };
        // SAFETY: as the caller promises.
        let pdu = unsafe { packet.as_pdu() };
        let Some(dissection) = &plugin.dissection else {
            return paint::paint_failure(&packet);
        };
        // Without a tree, no filter selects the packet.
        if plugin.has_later_passes && !packet.tree.is_null() {
            for frame in plugin.request_frames.needed_by(dissection) {
                if let Some(shown) = plugin.frames.shown(*frame) {
                    packet.depend_on(shown);
                }
            }
        }
        let annotated = plugin.analysis.annotate(dissection, &pdu, &plugin.tape);
        paint::paint(&packet, &annotated, &plugin.frames, &mut plugin.paint);
        panic_for_test(pdu.captured, b"panic in paint");
    });
    if result.is_none() {
        let text = TextBuffer::default();
        // SAFETY: as the caller promises. The `Packet` is dropped within this call.
        catch_panic(|| paint::paint_failure(&unsafe { Packet::new(packet, &text) }));
    }
}

/// The lines of a PDU for *Follow Stream*, which are valid until the next call of an entry point.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c). It must be the PDU that [`kraft_decode`] has dissected last.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_transcript(packet: *const sys::kraft_pdu) -> *const c_char {
    let lines = with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let pdu = unsafe { (*packet).as_pdu() };
        let annotated = plugin
            .analysis
            .annotate(plugin.dissection.as_ref()?, &pdu, &plugin.tape);
        plugin.text.clear();
        paint::write_transcript(&annotated, &mut plugin.text);
        plugin.text.push('\0');
        Some(plugin.text.as_ptr().cast())
    });
    lines
        .flatten()
        .unwrap_or(c"Message on which the plugin failed\n".as_ptr())
}
