//! Wireshark's main window: its file, its filter, its menu and its packet list. Other programs have none of these.

use std::ffi::{CStr, c_char, c_uint, c_void};
use std::marker::PhantomData;
use std::mem;
use std::ptr::{self, NonNull};

use super::fields::HeaderField;
use super::packet::PacketInfo;
use super::program::is_tshark;
use super::protocol::Protocol;
use super::sys;
use super::text::{c_string, copy, glib_string, is_set, leak};
use super::turn::{Registered, Stateless, Turn, enter};

/// The functions of `plugin_if.h`. tshark 5.0 would reject a plugin that imports them, so they are looked up.
pub(super) fn functions() -> &'static sys::kraft_gui_functions {
    /// # Safety
    /// `F` must be an optional pointer to a function with the type of the one that has this name.
    unsafe fn find<F>(name: &CStr) -> F {
        // SAFETY: as the caller promises. Null becomes `None`.
        unsafe { mem::transmute_copy(&find_symbol(name)) }
    }

    static FUNCTIONS: Registered<sys::kraft_gui_functions> = Registered::new();
    // SAFETY: `macros.c` compares the types with the header.
    FUNCTIONS.get_or_init(|| unsafe {
        sys::kraft_gui_functions {
            get_capture_file: find(c"plugin_if_get_capture_file"),
            apply_filter: find(c"plugin_if_apply_filter"),
            goto_frame: find(c"plugin_if_goto_frame"),
            register_menu: find(c"ext_menubar_register_menu"),
            add_submenu: find(c"ext_menubar_add_submenu"),
            add_entry: find(c"ext_menubar_add_entry"),
            add_separator: find(c"ext_menubar_add_separator"),
            register_toolbar: find(c"ext_toolbar_register_toolbar"),
            add_toolbar_entry: find(c"ext_toolbar_add_entry"),
            update_toolbar_data: find(c"ext_toolbar_update_data"),
            update_toolbar_value: find(c"ext_toolbar_update_value"),
        }
    })
}

#[cfg(not(windows))]
fn find_symbol(name: &CStr) -> *mut c_void {
    // SAFETY: the function only searches the libraries that are loaded.
    unsafe { libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr()) }
}

#[cfg(windows)]
fn find_symbol(name: &CStr) -> *mut c_void {
    #[link(name = "kernel32")]
    unsafe extern "system" {
        fn GetModuleHandleA(name: *const c_char) -> *mut c_void;
        fn GetProcAddress(module: *mut c_void, name: *const c_char) -> *mut c_void;
    }

    let library = if cfg!(since_5_0) {
        c"libuiqt_plugin.dll"
    } else {
        c"libwireshark.dll"
    };
    // SAFETY: the functions only search a library that is loaded.
    unsafe {
        let module = GetModuleHandleA(library.as_ptr());
        if module.is_null() {
            module
        } else {
            GetProcAddress(module, name.as_ptr())
        }
    }
}

/// The functions that Wireshark lends to scripts; `None` in a program without them.
pub(super) fn funnel() -> Option<&'static sys::funnel_ops_t> {
    // SAFETY: the struct is null, or lives as long as the program.
    unsafe { sys::funnel_get_funnel_ops().as_ref() }
}

/// How far Wireshark has read its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadState {
    /// The first pass is running, or a live capture.
    Reading,
    Done,
    /// There is no file, or the reading was stopped.
    Other,
}

/// The file that Wireshark has open. It may be another one after any event.
#[derive(Clone, Copy)]
pub(crate) struct CaptureFile<'t>(*const sys::capture_file, PhantomData<&'t Turn>);

impl<'t> CaptureFile<'t> {
    /// Returns `None` in other programs.
    pub(crate) fn get(_: &'t Turn) -> Option<CaptureFile<'t>> {
        /// # Safety
        /// Nothing is required: the pointer is only returned.
        unsafe extern "C" fn same_file(file: *mut sys::capture_file, _: *mut c_void) -> *mut c_void {
            file.cast()
        }

        static FILE: Registered<std::cell::Cell<*mut c_void>> = Registered::new();
        // The pointer is kept, because each call leaks a few bytes.
        let file = FILE.get_or_init(Default::default);
        if file.get().is_null() && !is_tshark() {
            // SAFETY: the GUI keeps its struct as long as it runs.
            file.set(unsafe { functions().get_capture_file?(Some(same_file), ptr::null_mut()) });
        }
        (!file.get().is_null()).then_some(CaptureFile(file.get().cast(), PhantomData))
    }

    fn raw(&self) -> &sys::capture_file {
        // SAFETY: the GUI only changes the struct while it handles events, which needs the turn that this borrows.
        unsafe { &*self.0 }
    }

    pub(crate) fn frame_count(self) -> u32 {
        self.raw().count
    }

    pub(crate) fn state(self) -> ReadState {
        match self.raw().state {
            sys::FILE_READ_IN_PROGRESS => ReadState::Reading,
            sys::FILE_READ_DONE => ReadState::Done,
            _ => ReadState::Other,
        }
    }

    /// Whether all packets are being dissected anew.
    pub(crate) fn is_redissecting(self) -> bool {
        is_set(self.raw().redissecting)
    }

    /// Whether Wireshark goes through the file in one go, and does not follow a live capture.
    pub(crate) fn is_read_at_once(self) -> bool {
        is_set(self.raw().read_lock)
    }

    /// Whether the frames differ from the file, because of a read filter, ignored packets, time references or shifted times.
    pub(crate) fn has_altered_frames(self) -> bool {
        let file = self.raw();
        // A shift changes all frames, by an amount that is constant or grows with their time.
        let mut ends = [1, file.count].into_iter().filter_map(|number| self.frame(number));
        // SAFETY: the function only reads the frame.
        let is_shifted = ends.any(|frame| unsafe { sys::kraft_is_time_shifted(frame) });
        !file.rfcode.is_null() || file.ignored_count > 0 || file.ref_time_count > 0 || is_shifted
    }

    fn frame(self, number: u32) -> Option<*mut sys::frame_data> {
        let frames = NonNull::new(self.raw().provider.frames)?;
        // SAFETY: the function returns null for a frame that does not exist.
        NonNull::new(unsafe { sys::frame_data_sequence_find(frames.as_ptr(), number) }).map(NonNull::as_ptr)
    }

    /// Whether the file only holds a live capture.
    pub(crate) fn is_temporary(self) -> bool {
        is_set(self.raw().is_tempfile)
    }

    /// It is empty if there is no file.
    pub(crate) fn path(self) -> String {
        // SAFETY: the text is null, or ends with NUL.
        unsafe { copy(self.raw().filename) }
    }

    pub(crate) fn display_filter(self) -> String {
        // SAFETY: the text is null, or ends with NUL.
        unsafe { copy(self.raw().dfilter) }
    }

    /// Whether the display filter hides a frame.
    pub(crate) fn hides(self, number: u32) -> bool {
        // SAFETY: the function only reads the frame.
        self.frame(number)
            .is_some_and(|frame| !unsafe { sys::kraft_has_passed_filter(frame) })
    }

    /// The filter for the value of the first item of a field in the selected packet. Returns `None` if there is no such item, or
    /// if `packet` is not selected. The field must be a string or a number.
    pub(crate) fn filter_for(self, packet: PacketInfo, field: HeaderField) -> Option<String> {
        // SAFETY: the GUI keeps the tree of the selected packet. The array and the text are ours to free.
        unsafe {
            let selected = self
                .raw()
                .edt
                .as_ref()
                .filter(|it| !it.tree.is_null() && it.pi.num == packet.number())?;
            let items = sys::proto_find_first_finfo(selected.tree, field.id());
            let first = ((*items).len > 0).then(|| *(*items).pdata);
            sys::g_ptr_array_free(items, true.into());
            let text = sys::proto_construct_match_selected_string(first?.cast(), ptr::null_mut());
            let filter = (!text.is_null()).then(|| copy(text));
            sys::g_free(text.cast());
            filter
        }
    }
}

/// Sets a display filter, and applies it even if it is the same.
pub(crate) fn apply_filter(_: &mut Turn, filter: &str) {
    if let Some(apply) = functions().apply_filter {
        // SAFETY: the function copies the text, and the GUI catches the exceptions of what it dissects.
        unsafe { apply(c_string(filter).as_ptr(), true.into()) };
    }
}

/// Like [`apply_filter`], but Wireshark does that as soon as it is not busy.
pub(crate) fn request_filter(_: &mut Turn, filter: &str) {
    if let Some(funnel) = funnel()
        && let (Some(set), Some(apply)) = (funnel.set_filter, funnel.apply_filter)
    {
        // SAFETY: the function copies the text, and the GUI catches the exceptions of what it dissects.
        unsafe {
            set(funnel.ops_id, c_string(filter).as_ptr());
            apply(funnel.ops_id);
        }
    }
}

/// Selects a frame in the packet list.
pub(crate) fn go_to_frame(_: &mut Turn, frame: u32) {
    if let Some(go_to) = functions().goto_frame {
        // SAFETY: the GUI catches the exceptions of what it dissects.
        unsafe { go_to(frame) };
    }
}

/// Passes all packets to the listeners of taps again. Wireshark refuses that while it is busy.
pub(crate) fn retap(_: &mut Turn) {
    if let Some(funnel) = funnel()
        && let Some(retap) = funnel.retap_packets
    {
        // SAFETY: the GUI catches the exceptions of what it dissects.
        unsafe { retap(funnel.ops_id) };
    }
}

/// Dissects all packets anew, as soon as Wireshark is not busy.
pub(crate) fn redissect(_: &mut Turn) {
    if let Some(funnel) = funnel()
        && let Some(redissect) = funnel.redissect_packets
    {
        // SAFETY: the GUI catches the exceptions of what it dissects.
        unsafe { redissect(funnel.ops_id) };
    }
}

/// Does what the option `-z` does with this argument. epan has no other function that opens a statistics window.
pub(crate) fn open_statistics(_: &mut Turn, argument: &str) {
    // SAFETY: the function copies the text, and the GUI catches the exceptions of what it dissects.
    unsafe {
        if is_set(sys::process_stat_cmd_arg(c_string(argument).as_ptr())) {
            sys::start_requested_stats();
        }
    }
}

pub(crate) fn copy_to_clipboard(text: &str) {
    if let Some(copy) = funnel().and_then(|funnel| funnel.copy_to_clipboard) {
        // SAFETY: the function copies the text, which is then ours to free.
        unsafe {
            let text = sys::g_string_new(c_string(text).as_ptr());
            copy(text);
            sys::g_string_free(text, true.into());
        }
    }
}

/// Asks for a browser. Nothing says whether one opens.
pub(crate) fn open_in_browser(_: &mut Turn, path: &str) {
    let Some(open) = funnel().and_then(|funnel| funnel.browser_open_url) else {
        return;
    };
    // SAFETY: the functions copy their texts, and the URL is ours to free.
    unsafe {
        let url = sys::g_filename_to_uri(c_string(path).as_ptr(), ptr::null(), ptr::null_mut());
        if !url.is_null() {
            open(url);
        }
        sys::g_free(url.cast());
    }
}

/// Opens a dialog with one field, and calls `on_confirmed` with its text. The dialog may outlast any window.
pub(crate) fn ask<F: Fn(&mut Turn, &str) + Stateless>(
    _: &mut Turn,
    title: &CStr,
    label: &CStr,
    suggestion: &str,
    _on_confirmed: F,
) {
    /// # Safety
    /// `fields` must be a list of at least one text, which ends with null and is ours to free.
    unsafe extern "C" fn confirm<F: Fn(&mut Turn, &str) + Stateless>(fields: *mut *mut c_char, _: *mut c_void) {
        // SAFETY: as the caller promises.
        enter(|turn| unsafe {
            let text = copy(*fields);
            sys::g_strfreev(fields);
            F::conjure()(turn, &text);
        });
    }

    if let Some(funnel) = funnel()
        && let Some(open) = funnel.new_dialog
    {
        let suggestion = c_string(suggestion);
        let [mut labels, mut values] = [label, &suggestion].map(|text| [text.as_ptr(), ptr::null()]);
        // SAFETY: both lists end with null, and the dialog copies them.
        unsafe {
            open(
                funnel.ops_id,
                title.as_ptr(),
                labels.as_mut_ptr(),
                values.as_mut_ptr(),
                Some(confirm::<F>),
                ptr::null_mut(),
                None,
            );
        };
    }
}

/// A menu of the main window, or a submenu.
#[derive(Clone, Copy)]
pub(crate) struct Menu(*mut sys::kraft_menu);

impl Menu {
    /// Returns `None` in a program without menus.
    pub(crate) fn register(label: &str) -> Option<Menu> {
        // SAFETY: the label is leaked.
        Some(Menu(unsafe {
            functions().register_menu?(Protocol::own().0, leak(label), true.into())
        }))
    }

    pub(crate) fn add_submenu(self, label: &str) -> Menu {
        // SAFETY: the label is leaked.
        functions()
            .add_submenu
            .map_or(self, |add| Menu(unsafe { add(self.0, leak(label)) }))
    }

    pub(crate) fn add_separator(self) {
        if let Some(add) = functions().add_separator {
            // SAFETY: the menu is registered.
            unsafe { add(self.0) };
        }
    }

    pub(crate) fn add_entry<F: Fn(&mut Turn) + 'static>(self, label: &str, tooltip: &str, action: F) {
        /// # Safety
        /// `action` must point to an `F`.
        unsafe extern "C" fn choose<F: Fn(&mut Turn)>(_: c_uint, _: *mut c_void, action: *mut c_void) {
            // SAFETY: as the caller promises.
            enter(unsafe { &*action.cast::<F>() });
        }

        if let Some(add) = functions().add_entry {
            let action = Box::into_raw(Box::new(action)).cast();
            // SAFETY: all is leaked.
            unsafe { add(self.0, leak(label), leak(tooltip), Some(choose::<F>), action) };
        }
    }
}

/// Adds an entry to *Analyze > Conversation Filter*. `filter` returns `None` if it does not apply to the selected packet.
pub(crate) fn register_conversation_filter<F: Fn(&Turn, PacketInfo) -> Option<String> + Stateless>(
    label: &'static CStr,
    _filter: F,
) {
    /// # Safety
    /// `packet` must be the selected packet.
    unsafe extern "C" fn applies<F: Fn(&Turn, PacketInfo) -> Option<String> + Stateless>(
        packet: *mut sys::packet_info,
        #[cfg(since_4_2)] _: *mut c_void,
    ) -> sys::kraft_bool {
        // SAFETY: as the caller promises.
        enter(|turn| F::conjure()(turn, unsafe { PacketInfo::new(packet) }))
            .flatten()
            .is_some()
            .into()
    }

    /// # Safety
    /// `packet` must be the selected packet.
    unsafe extern "C" fn build<F: Fn(&Turn, PacketInfo) -> Option<String> + Stateless>(
        packet: *mut sys::packet_info,
        #[cfg(since_4_2)] _: *mut c_void,
    ) -> *mut c_char {
        // SAFETY: as the caller promises.
        let filter =
            enter(|turn| F::conjure()(turn, unsafe { PacketInfo::new(packet) }).map(|filter| glib_string(&filter)));
        filter.flatten().unwrap_or(ptr::null_mut())
    }

    // SAFETY: the texts are never freed.
    unsafe {
        sys::register_conversation_filter(
            leak(&Protocol::own().filter_name()),
            label.as_ptr(),
            Some(applies::<F>),
            Some(build::<F>),
            #[cfg(since_4_2)]
            ptr::null_mut(),
        );
    }
}
