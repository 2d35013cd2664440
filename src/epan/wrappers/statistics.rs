//! epan's statistics trees and service response times. Their counters abort on errors, and never throw.

use std::ffi::{CStr, c_int, c_void};
use std::ptr;

use kraft_protocol::util::TimeDelta;

use super::packet::PacketInfo;
use super::protocol::Protocol;
use super::sys;
use super::taps::{Tap, status};
use super::text::{c_string, to_nstime};
use super::turn::{Stateless, Turn, enter};

/// A tree of counters, during one callback.
pub(crate) struct StatisticsTree(*mut sys::stats_tree);

impl StatisticsTree {
    /// Increases the count of each row on a path from the root, and adds the rows that are new.
    pub(crate) fn count(&mut self, path: &[impl AsRef<str>], increment: i32) {
        let mut parent: c_int = 0;
        for name in path {
            let name = c_string(name.as_ref());
            // All rows are created as possible parents: epan would search for other rows by name in the whole tree.
            // SAFETY: the parent is the root or a row of this tree, and epan copies the name.
            parent = unsafe {
                sys::stats_tree_manip_node_int(sys::MN_INCREASE, self.0, name.as_ptr(), parent, true.into(), increment)
            };
        }
    }
}

/// Registers a tree that counts the data of a tap. `begin` starts or resets it.
pub(crate) fn register_tree<T: Copy, B, C>(tap: &Tap<T>, title: &'static CStr, _begin: B, _count: C)
where
    B: Fn(&mut StatisticsTree) + Stateless,
    C: Fn(&mut StatisticsTree, T) + Stateless,
{
    /// # Safety
    /// `tree` must be a tree of epan.
    unsafe extern "C" fn begin<B: Fn(&mut StatisticsTree) + Stateless>(tree: *mut sys::stats_tree) {
        enter(|_| B::conjure()(&mut StatisticsTree(tree)));
    }

    /// # Safety
    /// `tree` must be a tree of epan, and `data` must point to a `T`.
    unsafe extern "C" fn count<T: Copy, C: Fn(&mut StatisticsTree, T) + Stateless>(
        tree: *mut sys::stats_tree,
        _: *mut sys::packet_info,
        _: *mut sys::epan_dissect_t,
        data: *const c_void,
        _: sys::tap_flags_t,
    ) -> sys::tap_packet_status {
        // SAFETY: as the caller promises.
        enter(|_| C::conjure()(&mut StatisticsTree(tree), unsafe { *data.cast() }));
        sys::TAP_PACKET_REDRAW
    }

    const { assert!(size_of::<T>() > 0) };
    let name = tap.name.as_ptr();
    // SAFETY: the texts are static, and the tap only passes a `T`.
    unsafe {
        sys::stats_tree_register_plugin(
            name,
            name,
            title.as_ptr(),
            sys::TL_REQUIRES_NOTHING,
            Some(count::<T, C>),
            Some(begin::<B>),
            None,
        );
    };
}

/// The number of tables of service response times.
const TABLES: usize = 2;

/// The description of those tables, which have the same rows. epan hides rows without values.
pub(crate) struct ResponseTimes {
    /// The title of each, its short title, and the heading of its first column. tshark only prints the heading.
    pub(crate) titles: [[&'static CStr; 3]; TABLES],
    /// The field whose value is the index of a row.
    pub(crate) field: &'static CStr,
    pub(crate) rows: Vec<String>,
}

/// Registers the service response times of the plugin. `times` returns the row of each table that some data of the tap adds a
/// time to, and must only name rows that `describe` has.
pub(crate) fn register_response_times<T: Copy, D, R>(tap: &Tap<T>, _describe: D, _times: R)
where
    D: Fn(&mut Turn) -> ResponseTimes + Stateless,
    R: Fn(T) -> [Option<(u8, TimeDelta)>; TABLES] + Stateless,
{
    const { assert!(size_of::<T>() > 0) };
    // SAFETY: the name is static, and the tap only passes a `T`.
    unsafe {
        sys::register_srt_table(
            Protocol::own().0,
            tap.name.as_ptr(),
            TABLES as c_int,
            Some(add_times::<T, R>),
            Some(add_tables::<D>),
            None,
        );
    };
}

/// # Safety
/// `tables` must be epan's array of tables.
unsafe extern "C" fn add_tables<D: Fn(&mut Turn) -> ResponseTimes + Stateless>(
    _: *mut sys::register_srt,
    tables: *mut sys::GArray,
) {
    enter(|turn| {
        let ResponseTimes { titles, field, rows } = D::conjure()(turn);
        for [title, short_title, heading] in titles {
            let [title, short_title, heading, field] = [title, short_title, heading, field].map(CStr::as_ptr);
            // SAFETY: as the caller promises. The texts are static, except for the names of rows, which epan copies.
            unsafe {
                let count = rows.len() as c_int;
                let table = sys::init_srt_table(title, short_title, tables, count, heading, field, ptr::null_mut());
                for (index, name) in (0..).zip(&rows) {
                    sys::init_srt_table_row(table, index, c_string(name).as_ptr());
                }
            }
        }
    });
}

/// # Safety
/// `tables` must point to an `srt_data_t` whose tables are from [`add_tables`], `packet` must be the current packet, and
/// `data` must point to a `T`.
unsafe extern "C" fn add_times<T: Copy, R: Fn(T) -> [Option<(u8, TimeDelta)>; TABLES] + Stateless>(
    tables: *mut c_void,
    packet: *mut sys::packet_info,
    _: *mut sys::epan_dissect_t,
    data: *const c_void,
    _: sys::tap_flags_t,
) -> sys::tap_packet_status {
    // SAFETY: as the caller promises. epan aborts for a row that the table lacks.
    status(enter(|_| unsafe {
        let array = (*tables.cast::<sys::srt_data_t>()).srt_array;
        let tables: [*mut sys::srt_stat_table; TABLES] = *(*array).data.cast();
        let times = R::conjure()(*data.cast());
        for (table, entry) in tables.into_iter().zip(times) {
            let Some((row, time)) = entry else { continue };
            // epan measures from a given start to the time of the packet.
            let start = to_nstime(PacketInfo::new(packet).time().0 - time.0);
            sys::add_srt_table_data(table, row.into(), &start, packet);
        }
        times.iter().any(Option::is_some)
    }))
}
