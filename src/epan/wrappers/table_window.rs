//! Wireshark's simple statistics tables, whose cells are all texts here.
//!
//! Wireshark keeps only one table of each kind, even if it is opened several times, and frees it with its last window.

use std::cell::{Cell, UnsafeCell};
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::ptr;

use super::packet::PacketInfo;
use super::sys;
use super::taps::Tap;
use super::text::{c_string, leak};
use super::turn::{Registered, Turn, enter};

static WINDOWS: Registered<Vec<&TableWindow>> = Registered::new();

/// The text of all empty cells. Most cells are empty, so they share it.
static EMPTY: &CStr = c"";

pub(crate) struct TableColumn {
    pub(crate) heading: String,
    pub(crate) is_right_aligned: bool,
}

pub(crate) struct TableDescription {
    /// The title of the window.
    pub(crate) title: String,
    /// The argument of the option `-z` that opens it.
    pub(crate) argument: String,
    /// The title of its rows.
    pub(crate) section: &'static str,
    pub(crate) columns: Vec<TableColumn>,
}

/// The functions that fill tables.
pub(crate) trait TableListener {
    /// A window is about to read all packets. `is_new` says whether it is being opened.
    fn on_reset(turn: &mut Turn, table: &TableWindow, is_new: bool);

    /// A packet on the tap has matched the filter of a table.
    fn on_packet(turn: &mut Turn, table: &TableWindow, packet: PacketInfo);
}

/// A registered kind of table.
#[repr(C)]
pub(crate) struct TableWindow {
    /// This comes first, so that a pointer to it also leads to the rest.
    ui: UnsafeCell<sys::stat_tap_table_ui>,
    /// Its position among the descriptions.
    pub(crate) index: usize,
    section_title: *const c_char,
    column_count: u32,
    /// Only valid while the table is open.
    section: Cell<*mut sys::stat_tap_table>,
    /// epan cannot remove rows, and an open window may still use them. So it is told of fewer than there are.
    allocated_rows: Cell<u32>,
}

impl TableWindow {
    /// Registers all tables of the plugin.
    pub(crate) fn register<L: TableListener>(tap: &Tap<()>, descriptions: &[TableDescription]) {
        let tables = descriptions.iter().enumerate().map(|(index, table)| {
            let window: &TableWindow = Box::leak(Box::new(TableWindow {
                ui: UnsafeCell::new(describe::<L>(tap, table)),
                index,
                section_title: leak(table.section),
                column_count: table.columns.len() as u32,
                section: Cell::new(ptr::null_mut()),
                allocated_rows: Cell::new(0),
            }));
            // SAFETY: all is leaked.
            unsafe { sys::register_stat_tap_table_ui(ptr::from_ref(window).cast_mut().cast()) };
            window
        });
        WINDOWS.set(tables.collect());
    }

    /// The tables that have a window.
    pub(crate) fn all_open() -> impl Iterator<Item = &'static TableWindow> {
        WINDOWS.get().iter().copied().filter(|window| window.is_open())
    }

    fn is_open(&self) -> bool {
        // SAFETY: the array of sections is null or valid.
        unsafe { (*self.ui.get()).tables.as_ref() }.is_some_and(|sections| sections.len > 0)
    }

    fn with_section(section: *mut sys::stat_tap_table) -> Option<&'static TableWindow> {
        TableWindow::all_open().find(|window| window.section.get() == section)
    }

    /// Replaces the rows. Does nothing unless the table is open.
    pub(crate) fn show(&self, rows: &[Vec<String>]) {
        if !self.is_open() {
            return;
        }
        let section = self.section.get();
        let row_count = self.allocated_rows.get().max(rows.len() as u32);
        // SAFETY: the section is open, and has each row before its cells are set.
        unsafe {
            (*section).num_elements = self.allocated_rows.get();
            for row in 0..row_count {
                if row >= self.allocated_rows.get() {
                    sys::stat_tap_init_table_row(section, row, 1, &sys::stat_tap_table_item_type::default());
                }
                let texts = rows.get(row as usize).map_or(&[][..], Vec::as_slice);
                for column in 0..self.column_count {
                    let text = texts.get(column as usize).map_or("", String::as_str);
                    set_cell(section, row, column, text);
                }
            }
            (*section).num_elements = rows.len() as c_uint;
        }
        self.allocated_rows.set(row_count);
    }
}

fn describe<L: TableListener>(tap: &Tap<()>, table: &TableDescription) -> sys::stat_tap_table_ui {
    let columns = table.columns.iter().map(|column| sys::stat_tap_table_item {
        type_: sys::TABLE_ITEM_STRING,
        align: if column.is_right_aligned {
            sys::TAP_ALIGN_RIGHT
        } else {
            sys::TAP_ALIGN_LEFT
        },
        column_name: leak(&column.heading),
        field_format: c"%s".as_ptr(),
    });
    let filter = sys::tap_param {
        type_: sys::PARAM_FILTER,
        name: c"filter".as_ptr(),
        title: c"Filter".as_ptr(),
        enum_vals: ptr::null(),
        optional: true.into(),
    };
    sys::stat_tap_table_ui {
        // Wireshark has no menu for this group, so the tables stay out of Statistics.
        group: sys::REGISTER_LOG_STAT_GROUP_UNSORTED,
        title: leak(&table.title),
        tap_name: tap.name.as_ptr(),
        cli_string: leak(&table.argument),
        stat_tap_init_cb: Some(open_table::<L>),
        packet_func: Some(count_packet::<L>),
        stat_tap_reset_table_cb: Some(reset_table::<L>),
        stat_tap_free_table_item_cb: Some(free_cell),
        nfields: table.columns.len(),
        fields: Vec::from_iter(columns).leak().as_mut_ptr(),
        nparams: 1,
        params: Box::into_raw(Box::new(filter)),
        ..Default::default()
    }
}

/// An empty cell gets a text, too, because a window compares the cells.
///
/// # Safety
/// The section must be open, and have this cell.
unsafe fn set_cell(section: *mut sys::stat_tap_table, row: u32, column: u32, text: &str) {
    let mut cell = sys::stat_tap_table_item_type {
        type_: sys::TABLE_ITEM_STRING,
        ..Default::default()
    };
    cell.value.string_value = if text.is_empty() {
        EMPTY.as_ptr()
    } else {
        c_string(text).into_raw()
    };
    // SAFETY: as the caller promises.
    unsafe {
        free_text(&mut *sys::stat_tap_get_field_data(section, row, column));
        sys::stat_tap_set_field_data(section, row, column, &mut cell);
    }
}

/// # Safety
/// The cell must be new, or have got its text from [`set_cell`].
unsafe fn free_text(cell: &mut sys::stat_tap_table_item_type) {
    // SAFETY: as the caller promises.
    unsafe {
        if cell.type_ == sys::TABLE_ITEM_STRING && cell.value.string_value != EMPTY.as_ptr() {
            drop(CString::from_raw(cell.value.string_value.cast_mut()));
        }
    }
    cell.type_ = sys::TABLE_ITEM_NONE;
}

/// # Safety
/// `ui` must be that of a [`TableWindow`].
unsafe extern "C" fn open_table<L: TableListener>(ui: *mut sys::stat_tap_table_ui) {
    // SAFETY: as the caller promises. The title is leaked.
    enter(|turn| unsafe {
        let window = &*ui.cast::<TableWindow>();
        if !window.is_open() {
            let section = sys::stat_tap_init_table(window.section_title, window.column_count as c_int, 0, ptr::null());
            window.section.set(section);
            window.allocated_rows.set(0);
            sys::stat_tap_add_table(ui, section);
        }
        L::on_reset(turn, window, true);
    });
}

/// # Safety
/// `section` must be a section of epan.
unsafe extern "C" fn reset_table<L: TableListener>(section: *mut sys::stat_tap_table) {
    enter(|turn| TableWindow::with_section(section).map(|window| L::on_reset(turn, window, false)));
}

/// # Safety
/// `data` must point to the `stat_data_t` of a [`TableWindow`], and `packet` must be the current packet.
unsafe extern "C" fn count_packet<L: TableListener>(
    data: *mut c_void,
    packet: *mut sys::packet_info,
    _: *mut sys::epan_dissect_t,
    _: *const c_void,
    _: sys::tap_flags_t,
) -> sys::tap_packet_status {
    // SAFETY: as the caller promises.
    enter(|turn| unsafe {
        let window = &*(*data.cast::<sys::stat_data_t>()).stat_tap_data.cast::<TableWindow>();
        L::on_packet(turn, window, PacketInfo::new(packet));
    });
    sys::TAP_PACKET_REDRAW
}

/// # Safety
/// `cell` must be the cell of `section` at this place.
unsafe extern "C" fn free_cell(
    section: *mut sys::stat_tap_table,
    row: c_uint,
    column: c_uint,
    cell: *mut sys::stat_tap_table_item_type,
) {
    // SAFETY: as the caller promises.
    enter(|_| unsafe {
        // Include the hidden rows, so that they are freed, too.
        if (row, column) == (0, 0)
            && let Some(window) = TableWindow::with_section(section)
        {
            (*section).num_elements = window.allocated_rows.get();
        }
        free_text(&mut *cell);
    });
}
