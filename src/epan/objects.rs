//! The entry points for *Export Objects*. `list` is always the `export_object_list_t` that epan has passed to the shim.

use std::ffi::{CString, c_void};

use super::plugin::{Plugin, with_plugin};
use super::{demand, sys};

/// Stores the batches of the PDU that `kraft_decode` has dissected last.
#[unsafe(no_mangle)]
extern "C" fn kraft_objects_pdu(packet: *const sys::kraft_pdu) {
    // SAFETY: the shim passes its own struct.
    let packet = unsafe { &*packet };
    with_plugin(|plugin| {
        let Some(dissection) = &plugin.dissection else { return };
        // SAFETY: the bytes are epan's for this packet.
        let pdu = unsafe { packet.as_pdu() };
        plugin.objects.on_pdu(dissection, &pdu, &plugin.tape, &plugin.analysis);
    });
}

/// Lists the records whose outcome is known after this frame.
#[unsafe(no_mangle)]
extern "C" fn kraft_objects_packet(list: *mut c_void, frame: u32) {
    let warning = with_plugin(|plugin| {
        plugin.objects.on_tapped_frame(frame, &plugin.analysis);
        // SAFETY: the list exists while its listener is called.
        unsafe { add_objects(list, plugin) }
    });
    if let Some(warning) = warning.flatten() {
        demand::warn(&warning);
    }
}

/// Lists the remaining records. In tshark, also reports what could not be read. `list` is null if no frame was tapped.
#[unsafe(no_mangle)]
extern "C" fn kraft_objects_finish(list: *mut c_void) {
    let warning = with_plugin(|plugin| {
        plugin.objects.finish(&plugin.analysis);
        // SAFETY: the list exists while its listener is called, and tshark never frees it. Without a tapped frame,
        // there is nothing to add.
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

/// Adds the new rows to a list that exists. Returns a message if this reaches a limit.
unsafe fn add_objects(list: *mut c_void, plugin: &mut Plugin) -> Option<String> {
    plugin.objects.drain(|frame, file| {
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
