//! Preferences. epan writes their values to memory that is leaked on purpose, between two files.

use std::cell::Cell;
use std::ffi::{CStr, c_char, c_uint};
use std::ops::RangeInclusive;
use std::ptr::NonNull;
use std::slice;

use super::protocol::Protocol;
use super::sys;
use super::text::{copy, is_set};

/// The preferences of one protocol.
#[derive(Clone, Copy)]
pub(crate) struct PreferenceModule(NonNull<sys::module_t>);

/// The name of a preference, its title and its description.
pub(crate) type PreferenceTexts = [&'static CStr; 3];

fn leak_cell<T>(value: T) -> &'static Cell<T> {
    Box::leak(Box::new(Cell::new(value)))
}

impl PreferenceModule {
    /// Registers that of the plugin.
    pub(crate) fn register() -> PreferenceModule {
        // SAFETY: the protocol is registered.
        let module = unsafe { sys::prefs_register_protocol(Protocol::own().0, None) };
        PreferenceModule(NonNull::new(module).expect("epan creates the module"))
    }

    /// Looks up that of another protocol.
    pub(crate) fn find(name: &CStr) -> Option<PreferenceModule> {
        // SAFETY: the function only reads a table.
        NonNull::new(unsafe { sys::prefs_find_module(name.as_ptr()) }).map(PreferenceModule)
    }

    pub(crate) fn add_flag(self, texts: PreferenceTexts, default: bool) -> FlagPreference {
        let ([name, title, description], value) = (texts.map(CStr::as_ptr), leak_cell(default.into()));
        // SAFETY: the texts and the value are never freed.
        unsafe { sys::prefs_register_bool_preference(self.0.as_ptr(), name, title, description, value.as_ptr()) };
        FlagPreference(value)
    }

    /// Adds a line of text to the dialog.
    pub(crate) fn add_text(self, texts: PreferenceTexts) {
        let [name, title, description] = texts.map(CStr::as_ptr);
        // SAFETY: the texts are never freed.
        unsafe { sys::prefs_register_static_text_preference(self.0.as_ptr(), name, title, description) };
    }

    pub(crate) fn add_number(self, texts: PreferenceTexts, default: u32) -> NumberPreference {
        const BASE: c_uint = 10;
        let ([name, title, description], value) = (texts.map(CStr::as_ptr), leak_cell(default));
        // SAFETY: the texts and the value are never freed.
        unsafe { sys::prefs_register_uint_preference(self.0.as_ptr(), name, title, description, BASE, value.as_ptr()) };
        NumberPreference(value)
    }

    /// Adds a list of ports, which is empty by default.
    pub(crate) fn add_ports(self, texts: PreferenceTexts) -> PortsPreference {
        let [name, title, description] = texts.map(CStr::as_ptr);
        // SAFETY: the texts and the value are never freed. epan frees the list with this scope when it replaces it.
        unsafe {
            let value = leak_cell(sys::range_empty(sys::wmem_epan_scope()));
            sys::prefs_register_range_preference(
                self.0.as_ptr(),
                name,
                title,
                description,
                value.as_ptr(),
                u16::MAX.into(),
            );
            PortsPreference(value)
        }
    }

    pub(crate) fn add_folder(self, texts: PreferenceTexts) -> PathPreference {
        let ([name, title, description], value) = (texts.map(CStr::as_ptr), leak_cell(c"".as_ptr()));
        // SAFETY: the texts and the value are never freed, and epan replaces the default with a copy.
        unsafe { sys::prefs_register_directory_preference(self.0.as_ptr(), name, title, description, value.as_ptr()) };
        PathPreference(value)
    }

    /// Adds the path of a file that is read.
    pub(crate) fn add_file(self, texts: PreferenceTexts) -> PathPreference {
        let ([name, title, description], value) = (texts.map(CStr::as_ptr), leak_cell(c"".as_ptr()));
        // SAFETY: the texts and the value are never freed, and epan replaces the default with a copy.
        unsafe {
            sys::prefs_register_filename_preference(
                self.0.as_ptr(),
                name,
                title,
                description,
                value.as_ptr(),
                false.into(),
            );
        };
        PathPreference(value)
    }

    fn preference(self, name: &CStr) -> Option<*mut sys::pref_t> {
        // SAFETY: the function only reads the module.
        Some(unsafe { sys::prefs_find_preference(self.0.as_ptr(), name.as_ptr()) }).filter(|found| !found.is_null())
    }

    /// The value of a preference that is a yes or a no; `None` if this Wireshark does not have it.
    pub(crate) fn flag(self, name: &CStr) -> Option<bool> {
        // SAFETY: the preference has this type.
        Some(is_set(unsafe {
            sys::prefs_get_bool_value(self.preference(name)?, sys::pref_current)
        }))
    }

    /// Whether the user has given a preference of any type another value than its default.
    pub(crate) fn is_changed(module: &CStr, name: &CStr) -> bool {
        let preference = PreferenceModule::find(module).and_then(|module| module.preference(name));
        // SAFETY: the function only reads the preference.
        preference.is_some_and(|preference| !is_set(unsafe { sys::prefs_pref_is_default(preference) }))
    }

    /// Turns a yes or no on by default, if this Wireshark has it. The user's preferences are read later, and still apply.
    pub(crate) fn enable_by_default(self, name: &CStr) {
        let Some(preference) = self.preference(name) else {
            return;
        };
        for source in [sys::pref_default, sys::pref_current] {
            // SAFETY: the preference has this type.
            unsafe { sys::prefs_set_bool_value(preference, true.into(), source) };
        }
    }

    /// The ports in a preference that epan has created for a table of dissectors.
    pub(crate) fn ports(module: &CStr, name: &CStr) -> Vec<RangeInclusive<u16>> {
        // SAFETY: the function returns null, or a list of epan.
        unsafe { port_ranges(sys::prefs_get_range_value(module.as_ptr(), name.as_ptr())) }
    }
}

/// Whether the user has filled the table of preferences that has this title.
pub(crate) fn table_has_rows(title: &CStr) -> bool {
    // SAFETY: the function returns null, or a table that is never freed and points to its number of rows.
    unsafe {
        sys::uat_get_table_by_name(title.as_ptr())
            .as_ref()
            .is_some_and(|table| *table.nrows_p > 0)
    }
}

/// # Safety
/// `list` must be null, or a list of epan.
unsafe fn port_ranges(list: *const sys::range_t) -> Vec<RangeInclusive<u16>> {
    if list.is_null() {
        return Vec::new();
    }
    // SAFETY: epan allocates `nranges` elements, whatever length its header declares for the array. A raw borrow is not
    // limited to that length.
    let ranges: &[sys::range_admin_t] =
        unsafe { slice::from_raw_parts((&raw const (*list).ranges).cast(), (*list).nranges as usize) };
    ranges
        .iter()
        .map(|range| range.low as u16..=range.high as u16)
        .collect()
}

pub(crate) struct FlagPreference(&'static Cell<sys::kraft_bool>);

impl FlagPreference {
    #[inline]
    pub(crate) fn get(&self) -> bool {
        is_set(self.0.get())
    }
}

pub(crate) struct NumberPreference(&'static Cell<c_uint>);

impl NumberPreference {
    #[inline]
    pub(crate) fn get(&self) -> u32 {
        self.0.get()
    }
}

pub(crate) struct PortsPreference(&'static Cell<*mut sys::range_t>);

impl PortsPreference {
    pub(crate) fn get(&self) -> Vec<RangeInclusive<u16>> {
        // SAFETY: epan keeps a list there.
        unsafe { port_ranges(self.0.get()) }
    }
}

pub(crate) struct PathPreference(&'static Cell<*const c_char>);

impl PathPreference {
    /// Returns `None` if it is empty.
    pub(crate) fn get(&self) -> Option<String> {
        // SAFETY: epan keeps null or a text there.
        Some(unsafe { copy(self.0.get()) }).filter(|path| !path.is_empty())
    }
}
