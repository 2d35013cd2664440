//! The entry points for *Export Objects*. `list` is always the `export_object_list_t` that epan has passed to the shim.

use std::ffi::{CString, c_void};

use super::plugin::Plugin;
use super::session::with_plugin;
use super::{demand, sys};

/// Stores the batches of the PDU that `kraft_decode` has dissected last.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_objects_pdu(packet: *const sys::kraft_pdu) {
    // SAFETY: as the caller promises.
    let packet = unsafe { &*packet };
    with_plugin(|plugin| {
        let Some(dissection) = &plugin.dissection else { return };
        // SAFETY: as the caller promises.
        let pdu = unsafe { packet.as_pdu() };
        plugin.objects.on_pdu(dissection, &pdu, &plugin.tape, &plugin.analysis);
    });
}

/// Lists the records whose outcome is known after this frame.
///
/// # Safety
/// `list` must point to the `export_object_list_t` of an export that is still open.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_objects_packet(list: *mut c_void, frame: u32) {
    let warning = with_plugin(|plugin| {
        plugin.objects.on_tapped_frame(frame, &plugin.analysis);
        // SAFETY: as the caller promises.
        unsafe { add_objects(list, plugin) }
    });
    if let Some(warning) = warning.flatten() {
        demand::warn(&warning);
    }
}

/// Lists the remaining records. In tshark, also reports what could not be read.
///
/// # Safety
/// `list` must point to the `export_object_list_t` of an export that is still open. It may be null only if
/// [`kraft_objects_packet`] has not been called.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_objects_finish(list: *mut c_void) {
    let warning = with_plugin(|plugin| {
        plugin.objects.finish(&plugin.analysis);
        // SAFETY: as the caller promises. If `list` is null, no frame was tapped, so there are no rows.
        let warning = unsafe { add_objects(list, plugin) };
        for message in plugin.objects.not_read(&plugin.analysis) {
            demand::warn_in_tshark(&format!("--export-objects: {message}"));
        }
        warning
    });
    if let Some(warning) = warning.flatten() {
        demand::warn(&warning);
    }
}

/// Adds the new rows to a list. Returns a message if this reaches a limit.
///
/// # Safety
/// `list` must point to the `export_object_list_t` of an export that is still open. It may be null if there are no new
/// rows.
unsafe fn add_objects(list: *mut c_void, plugin: &mut Plugin) -> Option<String> {
    plugin.objects.drain(&plugin.analysis, |frame, file| {
        let shown = plugin.frames.shown(frame).unwrap_or(frame);
        let [topic, content_type, name] =
            [&file.topic, file.content_type, &file.name].map(|text| CString::new(text).unwrap_or_default());
        // SAFETY: as the caller promises. The shim copies the texts and the bytes.
        unsafe {
            sys::kraft_add_object(
                list,
                shown,
                topic.as_ptr(),
                content_type.as_ptr(),
                name.as_ptr(),
                file.bytes.as_ptr(),
                file.bytes.len(),
            );
        }
    })
}
