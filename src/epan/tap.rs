//! The entry points for the statistics tree (`-z kraft,tree`) and service response times (`-z kraft,srt`).
//!
//! While a packet is dissected, the shim queues a [`PduStats`] for each PDU, if a statistics window or option needs it.
//! After the packet, epan passes them to the tap listeners whose filter matches.
//!
//! epan's counters need no wrappers in `guard.c`, because they abort on errors and never throw.

use std::ffi::{c_int, c_void};
use std::fmt::Write;

use kraft_protocol::schema;
use kraft_protocol::util::{TimeDelta, Timestamp};
use kraft_report::not_read::describe_analysis_off;
use kraft_report::{PduStats, ROOTS, RowLabel};
use kraft_state::CopyStatus;

use super::demand::warn_in_tshark;
use super::panics::catch_panic;
use super::plugin::with_plugin;
use super::proto_tree::nstime;
use super::stats_tree::OpenStatsTree;
use super::sys;

// The shim allocates the memory for a `PduStats`, and never drops it.
const _: () = assert!(size_of::<PduStats>() <= size_of::<sys::kraft_pdu_stats>());
const _: () = assert!(align_of::<PduStats>() <= align_of::<sys::kraft_pdu_stats>());
const _: () = assert!(!std::mem::needs_drop::<PduStats>());

/// The row of a statistics tree that explains why it has few findings.
const NOT_DIAGNOSED: RowLabel = RowLabel::Text("Not diagnosed: the preference kraft.analyze is off");

/// The number of rows in the table of service response times, one per API key. There are far fewer APIs today.
const SRT_ROWS: i16 = 128;
/// The last row: the time that servers spent in long polls, waiting for new records as the clients had asked. That time
/// is not counted in the response time of Fetch.
const LONG_POLL_ROW: i16 = SRT_ROWS - 1;

/// Writes the statistics of the PDU that `kraft_decode` has dissected last to `out`. Returns false if dissection
/// failed, or if the PDU is a copy. If the PDU is a response, its request no longer counts as unanswered in any tree.
#[unsafe(no_mangle)]
extern "C" fn kraft_collect_pdu_stats(packet: *const sys::kraft_pdu, out: *mut sys::kraft_pdu_stats) -> c_int {
    // SAFETY: the shim passes its own struct.
    let packet = unsafe { &*packet };
    let is_written = with_plugin(|plugin| {
        let Some(summary) = &plugin.summary else { return false };
        // epan's counters cannot be taken back, and nothing tells them that the capture ends. So a PDU that is only
        // suspected to be a copy counts, as it does for the filter `not kraft.copy`.
        let copies = &plugin.analysis.state.connections.copies;
        if summary.id.is_some_and(|id| copies.status(id) == CopyStatus::Copy) {
            return false;
        }
        // SAFETY: `captured` is epan's memory for this packet.
        let pdu = unsafe { packet.as_pdu() };
        let stats = PduStats::new(summary, pdu.connection, pdu.captured, &plugin.tape, &plugin.analysis);
        for OpenStatsTree { tree, unanswered } in plugin.trees.iter_mut() {
            // SAFETY: a tree is in the list from its first packet until epan removes it.
            unanswered.on_response(&stats, &mut |path, count| unsafe {
                tree.set(&mut plugin.text, path, count);
            });
        }
        // SAFETY: the shim has allocated the memory. The assertions above check its size and alignment.
        unsafe { out.cast::<PduStats>().write(stats) };
        true
    });
    is_written.unwrap_or(false).into()
}

/// Starts or resets a statistics tree.
#[unsafe(no_mangle)]
extern "C" fn kraft_tree_init(raw: *mut sys::stats_tree) {
    with_plugin(|plugin| {
        plugin.trees.remove(raw);
        let tree = &mut plugin.trees.get_or_insert(raw).tree;
        for root in ROOTS {
            // SAFETY: epan has created the tree.
            unsafe { tree.set(&mut plugin.text, &[root], 0) };
        }
    });
}

/// Removes a statistics tree.
#[unsafe(no_mangle)]
extern "C" fn kraft_tree_cleanup(raw: *mut sys::stats_tree) {
    with_plugin(|plugin| plugin.trees.remove(raw));
}

/// Counts a PDU in a statistics tree.
#[unsafe(no_mangle)]
extern "C" fn kraft_tree_packet(
    raw: *mut sys::stats_tree,
    _: *mut sys::packet_info,
    _: *mut sys::epan_dissect_t,
    stats: *const c_void,
    _: sys::tap_flags_t,
) -> sys::tap_packet_status {
    // SAFETY: epan passes what the shim has queued.
    let stats = unsafe { &*stats.cast::<PduStats>() };
    let result = with_plugin(|plugin| {
        let analysis = &plugin.analysis;
        let text = &mut plugin.text;
        let OpenStatsTree { tree, unanswered } = plugin.trees.get_or_insert(raw);
        if !analysis.engine.depth.diagnoses() {
            // SAFETY: epan passes a tree that exists.
            unsafe { tree.increment(text, &[NOT_DIAGNOSED], 1) };
        }
        // SAFETY: epan passes a tree that exists.
        stats.count(analysis, &mut |path, levels| unsafe {
            tree.increment(text, path, levels);
        });
        // SAFETY: as above.
        unanswered.on_request(stats, analysis, &mut |path, count| unsafe {
            tree.set(text, path, count);
        });
    });
    if result.is_some() {
        sys::TAP_PACKET_REDRAW
    } else {
        sys::TAP_PACKET_DONT_REDRAW
    }
}

/// Starts a table of service response times. epan hides rows without values.
#[unsafe(no_mangle)]
extern "C" fn kraft_srt_init(_: *mut sys::register_srt, tables: *mut sys::GArray) {
    with_plugin(|plugin| {
        if !plugin.analysis.engine.depth.diagnoses() {
            warn_in_tshark(&describe_analysis_off("the response times include long polls").to_string());
        }
        // SAFETY: epan has created the array.
        unsafe { add_srt_table(tables, &mut plugin.text) }
    });
}

/// Adds the table with its rows to epan's array `tables`. `text` is a scratch buffer.
unsafe fn add_srt_table(tables: *mut sys::GArray, text: &mut String) {
    let name = c"Kafka KRaft";
    let short_name = c"KRaft";
    let column = c"API";
    let filter = c"kraft.api_key";
    // SAFETY: the caller passes an array of epan, and the texts are static.
    let table = unsafe {
        sys::init_srt_table(
            name.as_ptr(),
            short_name.as_ptr(),
            tables,
            SRT_ROWS.into(),
            column.as_ptr(),
            filter.as_ptr(),
            std::ptr::null_mut(),
        )
    };

    for key in 0..SRT_ROWS {
        text.clear();
        let _ = match schema::api(key) {
            _ if key == LONG_POLL_ROW => write!(text, "Long poll\0"),
            Some(api) => write!(text, "{}\0", api.name),
            None => write!(text, "API key {key}\0"),
        };
        // SAFETY: the table has this row, and epan copies its name.
        unsafe { sys::init_srt_table_row(table, key.into(), text.as_ptr().cast()) };
    }
}

/// Adds the response time of a request to its table.
#[unsafe(no_mangle)]
extern "C" fn kraft_srt_packet(
    data: *mut c_void,
    pinfo: *mut sys::packet_info,
    _: *mut sys::epan_dissect_t,
    stats: *const c_void,
    _: sys::tap_flags_t,
) -> sys::tap_packet_status {
    // SAFETY: epan passes what the shim has queued.
    let stats = unsafe { &*stats.cast::<PduStats>() };
    // SAFETY: epan passes the data of the only table, and the current packet.
    let status = catch_panic(|| unsafe { add_response_time(data.cast(), pinfo, stats) });
    status.unwrap_or(sys::TAP_PACKET_DONT_REDRAW)
}

/// Adds the response time of a PDU, if it is a response. `data` must be that of the table from [`add_srt_table`].
unsafe fn add_response_time(
    data: *mut sys::srt_data_t,
    pinfo: *mut sys::packet_info,
    stats: &PduStats,
) -> sys::tap_packet_status {
    let Some((key, Timestamp(request_ns))) = stats.response_to() else {
        return sys::TAP_PACKET_DONT_REDRAW;
    };
    if !(0..LONG_POLL_ROW).contains(&key) {
        return sys::TAP_PACKET_DONT_REDRAW;
    }

    // epan measures from a given start to the time of the packet, so the start is shifted to get each duration.
    let TimeDelta(long_poll_ns) = stats.long_poll_time();
    // SAFETY: as the caller promises, the table has these rows.
    unsafe {
        let tables = (*data).srt_array;
        let table = *(*tables).data.cast::<*mut sys::srt_stat_table>();
        sys::add_srt_table_data(table, key.into(), &nstime(request_ns + long_poll_ns), pinfo);
        if long_poll_ns > 0 {
            let response_ns = request_ns + stats.response_time().0;
            sys::add_srt_table_data(table, LONG_POLL_ROW.into(), &nstime(response_ns - long_poll_ns), pinfo);
        }
    }
    sys::TAP_PACKET_REDRAW
}
