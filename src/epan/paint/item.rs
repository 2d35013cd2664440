//! Helpers for the labels and flags of tree items.

use kraft_protocol::util::text;

use crate::epan::sys;

/// The number of bytes of a label that Wireshark shows.
pub(super) const MAX_LABEL_LEN: usize = sys::ITEM_LABEL_LENGTH as usize;

/// The start of the label of a protocol item.
pub(super) const PROTOCOL_LABEL: &str = "Apache Kafka (KRaft), ";

/// Marks an item as generated: its value is not in the bytes, and Wireshark shows it in brackets.
pub(super) unsafe fn set_generated(item: *mut sys::proto_item) {
    // SAFETY: the item comes from epan, and NULL is allowed.
    unsafe { sys::kraft_set_generated(item) };
}

/// Sets the label of an item. `label` must end with NUL and must not have other control characters.
pub(super) unsafe fn set_label(item: *mut sys::proto_item, label: &str) {
    // SAFETY: as the caller promises.
    unsafe { set_label_with_value(item, label, 0) };
}

/// Like [`set_label`], for a label that contains the value of the field from `value_at` to the end.
pub(super) unsafe fn set_label_with_value(item: *mut sys::proto_item, label: &str, value_at: usize) {
    // SAFETY: the item comes from epan, and the shim copies the text.
    unsafe { sys::kraft_set_label(item, label.as_ptr().cast(), len_without_nul(label), value_at as u32) };
}

/// The length of a text without the NUL at its end, which must be its only control character.
pub(super) fn len_without_nul(text: &str) -> u32 {
    debug_assert!(text.find(char::is_control) == Some(text.len() - 1), "{text:?}");
    text.len() as u32 - 1
}

/// Replaces `text` with a string from the wire, unescaped, as the value of a field.
pub(super) fn set_text(bytes: &[u8], text: &mut String) {
    text.clear();
    match std::str::from_utf8(bytes) {
        Ok(valid) => text.push_str(valid),
        Err(_) => text.push_str(&String::from_utf8_lossy(bytes)),
    }
}

/// Appends the label `Title: value` to `text`, which holds the NUL-terminated value. The label has the value escaped,
/// and ends with NUL, too.
pub(super) fn append_label(title: &str, text: &mut String) {
    let value = text::truncate_utf8(&text.as_bytes()[..text.len() - 1], MAX_LABEL_LEN);
    let len = value.len();
    let mut copy = [0; MAX_LABEL_LEN];
    copy[..len].copy_from_slice(value);

    text.extend([title, ": "]);
    text::write_text(&copy[..len], text);
    text.push('\0');
}
