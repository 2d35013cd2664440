//! Statistics: the statistics tree (`-z kraft,tree`) and service response times (`-z kraft,srt`).
//!
//! While a packet is dissected, the shim queues a [`PduStats`] for each PDU, if a statistics window or option needs it. After the
//! packet, epan passes the tallies to those whose filter matches.
//!
//! This code runs outside the exception guard. It may: epan's counters abort on errors and never throw. Nevertheless, nothing
//! here owns memory while epan is called.

use std::ffi::{c_int, c_void};
use std::fmt::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};

use foldhash::HashSet;

use super::{Plugin, plugin, sys};
use crate::bytes::time::Timestamp;
use crate::report::statistics::{PduStats, ROOTS, RowLabel, UnansweredRequests};
use crate::schema;

const _: () = assert!(size_of::<PduStats>() <= size_of::<sys::kraft_pdu_stats>());
const _: () =
    assert!(align_of::<PduStats>() <= align_of::<sys::kraft_pdu_stats>() && !std::mem::needs_drop::<PduStats>());

/// The state of each statistics tree.
#[derive(Default)]
pub(crate) struct StatsTrees(Vec<(StatsTree, UnansweredRequests)>);

impl StatsTrees {
    fn of(&mut self, tree: *mut sys::stats_tree) -> &mut (StatsTree, UnansweredRequests) {
        let place = self
            .0
            .iter()
            .position(|(known, _)| known.tree == tree)
            .unwrap_or_else(|| {
                self.0.push((
                    StatsTree {
                        tree,
                        counted: HashSet::default(),
                    },
                    UnansweredRequests::default(),
                ));
                self.0.len() - 1
            });
        &mut self.0[place]
    }

    fn forget(&mut self, tree: *mut sys::stats_tree) {
        self.0.retain(|(known, _)| known.tree != tree);
    }
}

/// A statistics tree of epan. It must exist whenever one of these functions is called.
struct StatsTree {
    tree: *mut sys::stats_tree,
    /// The rows that have counted something. They stand above those with 0.
    counted: HashSet<c_int>,
}

/// Writes the tally of the PDU that [`kraft_decode`](super::kraft_decode) has dissected last. Returns false if dissection
/// failed. If the PDU is a response, its request no longer counts as unanswered in any tree.
#[unsafe(no_mangle)]
extern "C" fn kraft_collect_pdu_stats(pdu: *const sys::kraft_pdu, tally: *mut sys::kraft_pdu_stats) -> c_int {
    // SAFETY: the shim passes its own structs, and no other entry point is running.
    let (pdu, plugin) = unsafe { (&*pdu, plugin()) };
    let Plugin {
        analysis,
        tape,
        summary,
        text,
        trees,
        ..
    } = plugin;
    let Some(summary) = summary else { return 0 };
    let told = catch_unwind(AssertUnwindSafe(|| {
        // SAFETY: `captured` is epan's memory for this packet.
        let told = PduStats::new(
            summary,
            pdu.connection(),
            unsafe { pdu.view() }.captured,
            tape,
            analysis,
        );
        for (tree, unanswered) in &mut trees.0 {
            // SAFETY: a tree is in the list from its first packet until epan removes it.
            unanswered.on_response(&told, &mut |path, count| unsafe { tree.set(text, path, count) });
        }
        // SAFETY: the shim has allocated the memory. The assertion above checks its size and alignment.
        unsafe { tally.cast::<PduStats>().write(told) };
    }));
    told.is_ok().into()
}

/// Starts or resets a statistics tree.
#[unsafe(no_mangle)]
extern "C" fn kraft_tree_init(tree: *mut sys::stats_tree) {
    // SAFETY: epan calls this between dissections.
    let Plugin { trees, text, .. } = unsafe { plugin() };
    trees.forget(tree);
    let (tree, _) = trees.of(tree);
    for root in ROOTS {
        // SAFETY: epan has created the tree.
        unsafe { tree.set(text, &[root], 0) };
    }
}

/// Removes a statistics tree.
#[unsafe(no_mangle)]
extern "C" fn kraft_tree_cleanup(tree: *mut sys::stats_tree) {
    // SAFETY: epan calls this between dissections.
    unsafe { plugin() }.trees.forget(tree);
}

/// Counts a PDU in a statistics tree.
#[unsafe(no_mangle)]
extern "C" fn kraft_tree_packet(
    tree: *mut sys::stats_tree,
    _: *mut sys::packet_info,
    _: *mut sys::epan_dissect_t,
    tally: *const c_void,
    _: sys::tap_flags_t,
) -> sys::tap_packet_status {
    // SAFETY: epan passes what the shim has queued. The packet is already dissected, and no other entry point is running.
    let (tally, plugin) = unsafe { (&*tally.cast::<PduStats>(), plugin()) };
    let Plugin {
        analysis, text, trees, ..
    } = plugin;
    let counted = catch_unwind(AssertUnwindSafe(|| {
        let (tree, unanswered) = trees.of(tree);
        // SAFETY: epan passes the tree that counts.
        tally.count(analysis, &mut |path, raised| unsafe { tree.raise(text, path, raised) });
        // SAFETY: as above.
        unanswered.on_request(tally, analysis, &mut |path, count| unsafe {
            tree.set(text, path, count)
        });
    }));
    if counted.is_ok() {
        sys::TAP_PACKET_REDRAW
    } else {
        sys::TAP_PACKET_DONT_REDRAW
    }
}

impl StatsTree {
    /// Increases the last `raised` counters of a path by 1.
    ///
    /// # Safety
    /// The tree must exist. This also applies to the following functions.
    unsafe fn raise(&mut self, text: &mut String, path: &[RowLabel], raised: usize) {
        // SAFETY: as the caller promises.
        unsafe {
            let mut parent = self.find(text, &path[..path.len() - raised]);
            for label in &path[path.len() - raised..] {
                let row = self.row(text, parent, *label, sys::MN_INCREASE, 1);
                if self.counted.insert(row) {
                    sys::kraft_tree_set_sort_top(self.tree, text.as_ptr().cast(), parent, 1);
                }
                parent = row;
            }
        }
    }

    /// Sets the last counter of a path.
    unsafe fn set(&mut self, text: &mut String, path: &[RowLabel], count: u32) {
        let Some((last, above)) = path.split_last() else { return };
        // SAFETY: as the caller promises.
        unsafe {
            let parent = self.find(text, above);
            let row = self.row(text, parent, *last, sys::MN_SET, count as c_int);
            let is_changed = if count > 0 {
                self.counted.insert(row)
            } else {
                self.counted.remove(&row)
            };
            if is_changed {
                sys::kraft_tree_set_sort_top(self.tree, text.as_ptr().cast(), parent, (count > 0).into());
            }
        }
    }

    /// The id of the last row of a path, which is added if it does not exist.
    unsafe fn find(&self, text: &mut String, path: &[RowLabel]) -> c_int {
        // Without flags to set, this only finds the row.
        // SAFETY: as the caller promises.
        path.iter().fold(ROOT, |parent, label| unsafe {
            self.row(text, parent, *label, sys::MN_SET_FLAGS, 0)
        })
    }

    /// Changes a row, and returns its id. Its name is then in `text`.
    unsafe fn row(
        &self,
        text: &mut String,
        parent: c_int,
        label: RowLabel,
        mode: sys::manip_node_mode,
        value: c_int,
    ) -> c_int {
        text.clear();
        let _ = write!(text, "{label}\0");
        // SAFETY: as the caller promises; epan copies the text.
        unsafe { sys::kraft_tree_row(self.tree, text.as_ptr().cast(), parent, mode, value) }
    }
}

/// The id of the tree itself.
const ROOT: c_int = 0;

/// The number of rows in the table of service response times, one per API key. There are far fewer APIs today.
const ROWS: i16 = 128;
/// The last row: how long servers waited for new records, as the clients had asked. It is not a part of the response time of Fetch.
const WAITS: i16 = ROWS - 1;

/// Starts a table of service response times. epan hides rows without values.
#[unsafe(no_mangle)]
extern "C" fn kraft_srt_init(_: *mut sys::register_srt, tables: *mut sys::GArray) {
    // SAFETY: epan calls this between dissections.
    let text = unsafe { &mut plugin().text };
    // SAFETY: epan has created the array. It copies the names of the rows; the other texts are static.
    unsafe {
        let name = c"Kafka KRaft";
        let short = c"KRaft";
        let column = c"API";
        let filter = c"kraft.api_key";
        let table = sys::init_srt_table(
            name.as_ptr(),
            short.as_ptr(),
            tables,
            ROWS.into(),
            column.as_ptr(),
            filter.as_ptr(),
            std::ptr::null_mut(),
        );
        for key in 0..ROWS {
            text.clear();
            let _ = match schema::api(key) {
                _ if key == WAITS => write!(text, "Wait for new records\0"),
                Some(api) => write!(text, "{}\0", api.name),
                None => write!(text, "API key {key}\0"),
            };
            sys::init_srt_table_row(table, key.into(), text.as_ptr().cast());
        }
    }
}

/// Adds the response time of a request to its table.
#[unsafe(no_mangle)]
extern "C" fn kraft_srt_packet(
    data: *mut c_void,
    pinfo: *mut sys::packet_info,
    _: *mut sys::epan_dissect_t,
    tally: *const c_void,
    _: sys::tap_flags_t,
) -> sys::tap_packet_status {
    // SAFETY: epan passes what the shim has queued.
    let tally = unsafe { &*tally.cast::<PduStats>() };
    let Some((key, Timestamp(asked_ns))) = tally.response_to().filter(|(key, _)| (0..WAITS).contains(key)) else {
        return sys::TAP_PACKET_DONT_REDRAW;
    };
    // epan measures the time from a moment to the packet.
    let since = |ns: i64| sys::nstime_t {
        secs: ns.div_euclid(1_000_000_000),
        nsecs: ns.rem_euclid(1_000_000_000) as c_int,
    };
    let waited_ns = tally.long_poll_time().0;
    // SAFETY: epan passes the data of the only table, which `kraft_srt_init` has created with these rows.
    unsafe {
        let tables = (*data.cast::<sys::srt_data_t>()).srt_array;
        let table = *(*tables).data.cast::<*mut sys::srt_stat_table>();
        sys::add_srt_table_data(table, key.into(), &since(asked_ns + waited_ns), pinfo);
        if waited_ns > 0 {
            let answered_ns = asked_ns + tally.response_time().0;
            sys::add_srt_table_data(table, WAITS.into(), &since(answered_ns - waited_ns), pinfo);
        }
    }
    sys::TAP_PACKET_REDRAW
}
