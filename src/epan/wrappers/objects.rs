//! *File > Export Objects*, and tshark's `--export-objects`.

use std::ffi::{CStr, c_void};
use std::marker::PhantomData;
use std::ptr::{self, NonNull};

use kraft_export::RecordFile;

use super::packet::PacketInfo;
use super::program::is_tshark;
use super::protocol::Protocol;
use super::sys;
use super::taps::Tap;
use super::text::glib_string;
use super::turn::{Global, Stateless, Turn, enter};

/// The only list of tshark, which it keeps until it ends. Wireshark frees a list when its window is closed.
static LIST_OF_TSHARK: Global<Option<NonNull<sys::export_object_list_t>>> = Global::new();

/// The list of an export that is open.
#[derive(Clone, Copy)]
pub(crate) struct ObjectSink<'a>(NonNull<sys::export_object_list_t>, PhantomData<&'a ()>);

impl ObjectSink<'_> {
    /// Returns `None` in other programs, and before the first packet.
    pub(crate) fn of_tshark(turn: &Turn) -> Option<ObjectSink<'static>> {
        Some(ObjectSink((*LIST_OF_TSHARK.get(turn))?, PhantomData))
    }

    /// Adds a row. `frame` is the number that Wireshark shows.
    pub(crate) fn add(self, frame: u32, file: &RecordFile) {
        // SAFETY: the list is open. It frees the entry and all that this points to with `g_free`.
        unsafe {
            let entry: *mut sys::export_object_entry_t =
                sys::g_malloc0(size_of::<sys::export_object_entry_t>() as _).cast();
            (*entry).pkt_num = frame;
            (*entry).hostname = glib_string(&file.topic);
            (*entry).content_type = glib_string(file.content_type);
            (*entry).filename = glib_string(&file.name);
            (*entry).payload_len = file.bytes.len() as _;
            (*entry).payload_data =
                sys::wmem_memdup(ptr::null_mut(), file.bytes.as_ptr().cast(), file.bytes.len()).cast();
            let list = self.0.as_ref();
            list.add_entry.expect("a list takes entries")(list.gui_data, entry);
        }
    }
}

/// Registers the export, and returns its tap, which epan gives this name. `on_packet` is called for each packet on that tap.
pub(crate) fn register_export_objects<F>(tap_name: &'static CStr, _on_packet: F) -> Tap<()>
where
    F: Fn(&mut Turn, ObjectSink, PacketInfo) + Stateless,
{
    /// # Safety
    /// `list` must be the list of an open export, and `packet` the current packet.
    unsafe extern "C" fn on_packet<F: Fn(&mut Turn, ObjectSink, PacketInfo) + Stateless>(
        list: *mut c_void,
        packet: *mut sys::packet_info,
        _: *mut sys::epan_dissect_t,
        _: *const c_void,
        _: sys::tap_flags_t,
    ) -> sys::tap_packet_status {
        enter(|turn| {
            let list = NonNull::new(list.cast())?;
            *LIST_OF_TSHARK.get(turn) = is_tshark().then_some(list);
            // SAFETY: as the caller promises.
            F::conjure()(turn, ObjectSink(list, PhantomData), unsafe { PacketInfo::new(packet) });
            Some(())
        });
        sys::TAP_PACKET_REDRAW
    }

    // SAFETY: the function only asserts that it gets a callback.
    let id = unsafe { sys::register_export_object(Protocol::own().0, Some(on_packet::<F>), None) };
    Tap::new(id, tap_name)
}
