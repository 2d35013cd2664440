//! Registers the plugin with epan: the protocol, and all fields, subtrees and expert items.

mod experts;
mod fields;

use std::ffi::c_int;

use self::experts::register_experts;
use self::fields::{build_registry, register_fields, register_subtrees};
use super::registry::set_registry;
use super::{builtin, sys, tables};

/// The version of the plugin in Wireshark's list of plugins.
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_version: [u8; env!("CARGO_PKG_VERSION").len() + 1] = c_array(concat!(env!("CARGO_PKG_VERSION"), "\0"));

/// The major version of Wireshark that this plugin was built for.
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_want_major: c_int = sys::WIRESHARK_VERSION_MAJOR as c_int;

/// The minor version of Wireshark that this plugin was built for. Other minor versions do not load it.
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_want_minor: c_int = sys::WIRESHARK_VERSION_MINOR as c_int;

const fn c_array<const N: usize>(text: &str) -> [u8; N] {
    *text.as_bytes().first_chunk().expect("the text has N bytes")
}

/// Wireshark calls this after loading the plugin.
#[unsafe(no_mangle)]
extern "C" fn plugin_register() {
    // SAFETY: Wireshark has initialized epan's registration before it loads plugins.
    unsafe { sys::kraft_register_plugin() };
}

/// The type of the plugin (`WS_PLUGIN_DESC_DISSECTOR`). Wireshark 4.4 and later read it.
#[unsafe(no_mangle)]
extern "C" fn plugin_describe() -> u32 {
    1
}

/// Registers the protocol. This is the first of two calls from Wireshark.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_protocol() {
    // SAFETY: epan calls this during registration, and everything that is passed to it is never freed.
    unsafe {
        let protocol =
            sys::proto_register_protocol(c"Apache Kafka (KRaft)".as_ptr(), c"KRaft".as_ptr(), c"kraft".as_ptr());
        sys::proto_kraft = protocol;

        let fields = register_fields(protocol);
        let subtrees = register_subtrees();
        let experts = register_experts(protocol);
        set_registry(build_registry(fields, subtrees, experts));

        sys::kraft_register_gate();
        sys::kraft_register_topics();
        sys::kraft_register_preferences(sys::prefs_register_protocol(protocol, None));
        sys::kraft_register_tap();
        sys::kraft_register_window();
    }
    tables::register();
}

/// Registers the ports and heuristics that lead to the dissector. This is the second call from Wireshark.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_handoff() {
    // SAFETY: epan calls this during registration, after all protocols have registered their fields.
    unsafe {
        sys::kraft_register_dissectors();
        sys::kraft_register_statistics();
        builtin::find_fields();
    }
}
