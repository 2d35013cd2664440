//! The entry points for the statistics tree (`-z kraft,tree`) and service response times (`-z kraft,srt`).
//!
//! While a packet is dissected, the shim queues a `kraft_counted_message` for each PDU, if a statistics window or option needs it.
//! After the packet, epan passes them to the tap listeners whose filter matches.
//!
//! epan's counters need no wrappers in `guard.c`, because they abort on errors and never throw.

use std::ffi::{CStr, c_int, c_void};
use std::fmt::Write;

use kraft_net::PduKind;
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::Direction;
use kraft_report::not_read::describe_analysis_off;

use super::demand::warn_in_tshark;
use super::panics::catch_panic;
use super::proto_tree::nstime;
use super::session::with_plugin;
use super::sys;

/// The row above those of the APIs.
const MESSAGES: &CStr = c"Messages";

/// The id of the root of a tree.
const ROOT: c_int = 0;

/// The number of rows in the table of service response times, one per API key. There are far fewer APIs today.
const SRT_ROWS: i16 = 128;
/// The last row: the time that servers spent in long polls, waiting for new records as the clients had asked. That time
/// is not counted in the response time of Fetch.
const LONG_POLL_ROW: i16 = SRT_ROWS - 1;

/// Describes the PDU that `kraft_decode` has dissected last in `out`. Returns false if that has failed, or if it is a copy.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c). `out` must be valid for a write, and may be uninitialized.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_count_message(packet: *const sys::kraft_pdu, out: *mut sys::kraft_counted_message) -> c_int {
    let message = with_plugin(|plugin| {
        let dissection = plugin.dissection.as_ref()?;
        // epan's counters cannot be taken back, and nothing tells them that the capture ends. So a PDU that is only
        // suspected to be a copy counts, as it does for the filter `not kraft.copy`.
        if plugin
            .analysis
            .state()
            .connections
            .copies
            .status(dissection.id?)
            .is_copy()
        {
            return None;
        }
        let ApiVersion {
            key: api_key,
            version: api_version,
        } = dissection.api.unwrap_or_default();
        let timing = plugin.analysis.timing_of(dissection).unwrap_or_default();
        Some(sys::kraft_counted_message {
            is_other_data: (dissection.kind != PduKind::Message).into(),
            is_request: (dissection.direction == Direction::Request).into(),
            has_api: dissection.api.is_some().into(),
            api_key,
            api_version,
            // SAFETY: as the caller promises.
            time_ns: unsafe { (*packet).time_ns },
            response_time_ns: dissection.response_time.map_or(-1, |time| (time + timing.sending).0),
            long_poll_ns: timing.long_poll.0,
        })
    });
    let Some(message) = message.flatten() else { return 0 };
    // SAFETY: as the caller promises.
    unsafe { out.write(message) };
    1
}

/// Starts or resets a statistics tree.
///
/// # Safety
/// `tree` must point to a statistics tree that epan has created.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_tree_init(tree: *mut sys::stats_tree) {
    // SAFETY: as the caller promises.
    catch_panic(|| unsafe { sys::kraft_tree_row(tree, MESSAGES.as_ptr(), ROOT, 0) });
}

/// Counts a message in a statistics tree.
///
/// # Safety
/// `tree` must point to a statistics tree that epan has created. `message` must point to a struct that
/// [`kraft_count_message`] has filled.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_tree_packet(
    tree: *mut sys::stats_tree,
    _: *mut sys::packet_info,
    _: *mut sys::epan_dissect_t,
    message: *const c_void,
    _: sys::tap_flags_t,
) -> sys::tap_packet_status {
    with_plugin(|plugin| {
        // SAFETY: as the caller promises. Each name ends with NUL, and is copied.
        unsafe {
            let message = &*message.cast::<sys::kraft_counted_message>();
            if message.is_other_data != 0 {
                sys::kraft_tree_row(tree, c"Other data".as_ptr(), ROOT, 1);
                return;
            }
            write_path(message, &mut plugin.text);
            let mut row = sys::kraft_tree_row(tree, MESSAGES.as_ptr(), ROOT, 1);
            for name in plugin.text.split_inclusive('\0') {
                row = sys::kraft_tree_row(tree, name.as_ptr().cast(), row, 1);
            }
        }
    });
    sys::TAP_PACKET_REDRAW
}

/// Replaces `path` with the names of the rows that count a message, each followed by NUL. Unknown keys and versions are counted
/// together, so the number of rows is bounded.
fn write_path(message: &sys::kraft_counted_message, path: &mut String) {
    let (direction, without_api) = if message.is_request != 0 {
        ("Requests", "Requests with an unreadable header")
    } else {
        ("Responses", "Responses without request")
    };
    let version = message.api_version;
    path.clear();
    let _ = match schema::api(message.api_key) {
        _ if message.has_api == 0 => write!(path, "{without_api}\0"),
        Some(api) if api.versions().contains(version) => write!(path, "{}\0v{version}\0{direction}\0", api.name),
        Some(api) => write!(path, "{}\0unknown version\0{direction}\0", api.name),
        None => write!(path, "unknown API key\0unknown version\0{direction}\0"),
    };
}

/// Starts a table of service response times. epan hides rows without values.
///
/// # Safety
/// `tables` must point to epan's array of `srt_stat_table` pointers.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_srt_init(_: *mut sys::register_srt, tables: *mut sys::GArray) {
    with_plugin(|plugin| {
        if !plugin.analysis.engine().depth.diagnoses() {
            warn_in_tshark(&describe_analysis_off("the response times include long polls").to_string());
        }
        // SAFETY: as the caller promises.
        unsafe { add_srt_table(tables, &mut plugin.text) }
    });
}

/// Adds the table with its rows to epan's array `tables`. `text` is a scratch buffer.
///
/// # Safety
/// `tables` must point to epan's array of `srt_stat_table` pointers.
unsafe fn add_srt_table(tables: *mut sys::GArray, text: &mut String) {
    let name = c"Kafka KRaft";
    let short_name = c"KRaft";
    let column = c"API";
    let filter = c"kraft.api_key";
    // SAFETY: as the caller promises. The texts are static.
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
///
/// # Safety
/// `data` must point to an `srt_data_t` whose first table is from [`kraft_srt_init`], and `pinfo` to the current
/// packet. `message` must point to a struct that [`kraft_count_message`] has filled.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_srt_packet(
    data: *mut c_void,
    pinfo: *mut sys::packet_info,
    _: *mut sys::epan_dissect_t,
    message: *const c_void,
    _: sys::tap_flags_t,
) -> sys::tap_packet_status {
    // SAFETY: as the caller promises.
    let message = unsafe { &*message.cast() };
    // SAFETY: as the caller promises.
    let status = catch_panic(|| unsafe { add_response_time(data.cast(), pinfo, message) });
    status.unwrap_or(sys::TAP_PACKET_DONT_REDRAW)
}

/// Adds the response time of a PDU, if it is a response.
///
/// # Safety
/// `data` must point to an `srt_data_t` whose first table is from [`add_srt_table`], and `pinfo` to the current packet.
unsafe fn add_response_time(
    data: *mut sys::srt_data_t,
    pinfo: *mut sys::packet_info,
    message: &sys::kraft_counted_message,
) -> sys::tap_packet_status {
    let key = message.api_key;
    if message.has_api == 0 || message.response_time_ns < 0 || !(0..LONG_POLL_ROW).contains(&key) {
        return sys::TAP_PACKET_DONT_REDRAW;
    }

    // epan measures from a given start to the time of the packet, so the start is shifted to get each duration.
    let long_poll_ns = message.long_poll_ns;
    let request_ns = message.time_ns - message.response_time_ns;
    // SAFETY: as the caller promises, the table has these rows.
    unsafe {
        let tables = (*data).srt_array;
        let table = *(*tables).data.cast::<*mut sys::srt_stat_table>();
        sys::add_srt_table_data(table, key.into(), &nstime(request_ns + long_poll_ns), pinfo);
        if long_poll_ns > 0 {
            sys::add_srt_table_data(
                table,
                LONG_POLL_ROW.into(),
                &nstime(message.time_ns - long_poll_ns),
                pinfo,
            );
        }
    }
    sys::TAP_PACKET_REDRAW
}
