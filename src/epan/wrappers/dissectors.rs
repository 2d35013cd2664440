//! Dissectors and heuristics, and the tables in which epan finds them.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr::{self, NonNull};

use super::conversation::Conversation;
use super::packet::PacketInfo;
use super::protocol::Protocol;
use super::sys;
use super::text::{borrow, c_string, copy, is_set, leak};
use super::turn::{Stateless, enter};

/// A registered dissector of any protocol.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Dissector(pub(super) NonNull<sys::dissector_handle>);

// SAFETY: a handle is never freed or changed. The thread that reads ahead only copies it into a script.
unsafe impl Send for Dissector {}

impl Dissector {
    pub(super) fn new(raw: sys::dissector_handle_t) -> Option<Dissector> {
        NonNull::new(raw).map(Dissector)
    }

    pub(crate) fn find(name: &CStr) -> Option<Dissector> {
        // SAFETY: the function only reads a table.
        Dissector::new(unsafe { sys::find_dissector(name.as_ptr()) })
    }

    /// Like [`find`](Self::find), and tells epan that the plugin calls it.
    pub(crate) fn find_as_dependency(name: &CStr) -> Option<Dissector> {
        // SAFETY: the protocol is registered.
        Dissector::new(unsafe { sys::find_dissector_add_dependency(name.as_ptr(), Protocol::own().0) })
    }

    /// The registered name, such as `json`; empty if there is none.
    pub(crate) fn name(&self) -> &CStr {
        // SAFETY: the name is null, or lives as long as the handle.
        unsafe { borrow(sys::dissector_handle_get_dissector_name(self.0.as_ptr())) }
    }

    pub(crate) fn protocol(self) -> Option<Protocol> {
        // SAFETY: the function only reads the handle.
        let id = unsafe { sys::dissector_handle_get_protocol_index(self.0.as_ptr()) };
        (id >= 0).then_some(Protocol(id))
    }

    /// The name of its protocol in the packet list.
    pub(crate) fn protocol_name(self) -> String {
        // SAFETY: the name is null, or ends with NUL.
        unsafe { copy(sys::dissector_handle_get_protocol_short_name(self.0.as_ptr())) }
    }

    /// Makes epan call it after each frame.
    pub(crate) fn add_as_postdissector(self) {
        // SAFETY: the handle is never freed.
        unsafe { sys::register_postdissector(self.0.as_ptr()) };
    }

    /// The dissector that TCP calls for a conversation in this frame, unless it asks its tables.
    pub(crate) fn of_conversation(conversation: Conversation, frame: u32) -> Option<Dissector> {
        // SAFETY: the function only reads the conversation.
        Dissector::new(unsafe { sys::conversation_get_dissector(conversation.0.as_ptr(), frame) })
    }

    /// Makes TCP call it for a conversation, from this frame on.
    pub(crate) fn claim(self, conversation: Conversation, first_frame: u32) {
        // SAFETY: the handle is never freed.
        unsafe {
            sys::conversation_set_dissector_from_frame_number(conversation.0.as_ptr(), first_frame, self.0.as_ptr());
        };
    }
}

/// A dissector that recognizes its protocol by the content.
#[derive(Clone, Copy)]
pub(crate) struct Heuristic(pub(super) NonNull<sys::heur_dtbl_entry_t>);

impl Heuristic {
    pub(crate) fn find(name: &CStr) -> Option<Heuristic> {
        // SAFETY: the function only reads a table.
        NonNull::new(unsafe { sys::find_heur_dissector_by_unique_short_name(name.as_ptr()) }).map(Heuristic)
    }

    /// Whether the user has left it enabled.
    pub(crate) fn is_enabled(self) -> bool {
        // SAFETY: the heuristics of C are never removed.
        is_set(unsafe { self.0.as_ref() }.enabled)
    }
}

/// An entry of a table of dissectors.
#[derive(Clone, Copy)]
pub(crate) struct TableEntry {
    /// For a table of numbers: the number.
    pub(crate) number: u32,
    /// The dissector that is called.
    pub(crate) current: Option<Dissector>,
    /// The one without the user's choices.
    pub(crate) initial: Option<Dissector>,
}

/// The entries of a table that exists.
fn entries_of(table: &CStr) -> Vec<TableEntry> {
    /// # Safety
    /// `entry` must be an entry of a table, and `all` must point to a `Vec<TableEntry>`.
    unsafe extern "C" fn add(_: *const c_char, _: sys::ftenum, key: *mut c_void, entry: *mut c_void, all: *mut c_void) {
        // SAFETY: as the caller promises.
        enter(|_| unsafe {
            (*all.cast::<Vec<TableEntry>>()).push(TableEntry {
                number: key.addr() as u32,
                current: Dissector::new(sys::dtbl_entry_get_handle(entry.cast())),
                initial: Dissector::new(sys::dtbl_entry_get_initial_handle(entry.cast())),
            });
        });
    }

    let mut all: Vec<TableEntry> = Vec::new();
    // SAFETY: the table exists, and epan only uses the pointer during this call.
    unsafe { sys::dissector_table_foreach(table.as_ptr(), Some(add), (&raw mut all).cast()) };
    all
}

/// A table that selects a dissector by a port or another number, such as `tcp.port`.
#[derive(Clone, Copy)]
pub(crate) struct PortTable {
    name: &'static CStr,
    raw: NonNull<sys::dissector_table>,
}

impl PortTable {
    /// The table must be one that each Wireshark has, and its keys must be numbers.
    pub(crate) fn named(name: &'static CStr) -> PortTable {
        // SAFETY: the function only reads a table.
        let raw = NonNull::new(unsafe { sys::find_dissector_table(name.as_ptr()) }).expect("Wireshark has the table");
        PortTable { name, raw }
    }

    pub(crate) fn get(self, port: u32) -> Option<Dissector> {
        // SAFETY: the function only reads the table.
        Dissector::new(unsafe { sys::dissector_get_uint_handle(self.raw.as_ptr(), port) })
    }

    /// The dissector that a port has without the user's choices.
    pub(crate) fn get_default(self, port: u32) -> Option<Dissector> {
        // SAFETY: the function only reads the table.
        Dissector::new(unsafe { sys::dissector_get_default_uint_handle(self.name.as_ptr(), port) })
    }

    /// Whether the user has given a port to a dissector, or taken it from one.
    pub(crate) fn is_chosen(self, port: u32) -> bool {
        // SAFETY: the function only reads the table.
        is_set(unsafe { sys::dissector_is_uint_changed(self.raw.as_ptr(), port) })
    }

    /// Replaces the default dissector of a port.
    pub(crate) fn set(self, port: u32, dissector: Dissector) {
        // SAFETY: the table exists, and the handle is never freed.
        unsafe { sys::dissector_add_uint(self.name.as_ptr(), port, dissector.0.as_ptr()) };
    }

    /// Gives a dissector these ports, and a preference to change them.
    pub(crate) fn set_with_preference(self, ports: &str, dissector: Dissector) {
        // SAFETY: the table exists, and neither the text nor the handle is ever freed.
        unsafe { sys::dissector_add_uint_range_with_preference(self.name.as_ptr(), leak(ports), dissector.0.as_ptr()) };
    }

    pub(crate) fn entries(self) -> Vec<TableEntry> {
        entries_of(self.name)
    }
}

/// A table of the plugin that selects a dissector by a name. Decode As and scripts can fill it.
#[derive(Clone, Copy)]
pub(crate) struct NameTable {
    name: &'static CStr,
    raw: sys::dissector_table_t,
}

impl NameTable {
    pub(crate) fn register(name: &'static CStr, title: &'static CStr) -> NameTable {
        const CASE_SENSITIVE: c_int = 0;
        // SAFETY: the texts are static.
        let raw = unsafe {
            sys::register_dissector_table(
                name.as_ptr(),
                title.as_ptr(),
                Protocol::own().0,
                sys::FT_STRING,
                CASE_SENSITIVE,
            )
        };
        NameTable { name, raw }
    }

    /// Offers the table in Decode As. `name_in` suggests a name for the selected packet, and `prompt` labels that.
    pub(crate) fn offer_in_decode_as<N, P>(self, _name_in: N, _prompt: P)
    where
        N: for<'p> Fn(PacketInfo<'p>) -> Option<&'p CStr> + Stateless,
        P: Fn(PacketInfo) -> String + Stateless,
    {
        let suggestions: &mut [sys::build_valid_func; 1] = Box::leak(Box::new([Some(suggest_name::<N>)]));
        let values = Box::new(sys::decode_as_value_t {
            label_func: Some(write_prompt::<P>),
            num_values: 1,
            build_values: suggestions.as_mut_ptr(),
        });
        let entry = Box::new(sys::decode_as_t {
            name: leak(&Protocol::own().filter_name()),
            table_name: self.name.as_ptr(),
            num_items: 1,
            values: Box::into_raw(values),
            populate_list: Some(sys::decode_as_default_populate_list),
            reset_value: Some(sys::decode_as_default_reset),
            change_value: Some(sys::decode_as_default_change),
            ..Default::default()
        });
        // SAFETY: all is leaked. The function only asserts that the table and the functions exist.
        unsafe { sys::register_decode_as(Box::into_raw(entry)) };
    }

    /// Lets the user choose a dissector in Decode As.
    pub(crate) fn offer(self, dissector: Dissector) {
        // SAFETY: the table exists, and the handle is never freed.
        unsafe { sys::dissector_add_for_decode_as(self.name.as_ptr(), dissector.0.as_ptr()) };
    }

    pub(crate) fn get(self, name: &str) -> Option<Dissector> {
        // SAFETY: a lookup in a table of strings does not throw.
        Dissector::new(unsafe { sys::dissector_get_string_handle(self.raw, c_string(name).as_ptr()) })
    }

    pub(crate) fn is_empty(self) -> bool {
        entries_of(self.name).iter().all(|entry| entry.current.is_none())
    }
}

/// # Safety
/// `packet` must be the selected packet.
unsafe extern "C" fn suggest_name<N>(packet: *mut sys::packet_info) -> *mut c_void
where
    N: for<'p> Fn(PacketInfo<'p>) -> Option<&'p CStr> + Stateless,
{
    // SAFETY: as the caller promises.
    let name = enter(|_| N::conjure()(unsafe { PacketInfo::new(packet) }));
    name.flatten()
        .map_or(ptr::null_mut(), |name| name.as_ptr().cast_mut().cast())
}

/// # Safety
/// `packet` must be the selected packet, and `out` must have room for `MAX_DECODE_AS_PROMPT_LEN` bytes.
unsafe extern "C" fn write_prompt<P: Fn(PacketInfo) -> String + Stateless>(
    packet: *mut sys::packet_info,
    out: *mut c_char,
) {
    // SAFETY: as the caller promises.
    let prompt = enter(|_| P::conjure()(unsafe { PacketInfo::new(packet) })).unwrap_or_default();
    let len = prompt.floor_char_boundary(sys::MAX_DECODE_AS_PROMPT_LEN as usize - 1);
    // SAFETY: as the caller promises.
    unsafe {
        out.copy_from_nonoverlapping(prompt.as_ptr().cast(), len);
        out.add(len).write(0);
    }
}
