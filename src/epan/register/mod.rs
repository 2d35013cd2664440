//! Registers the plugin with epan: the protocol, and all fields, subtrees and expert items.

mod experts;
mod fields;

use std::ffi::c_int;

use kraft_report::MARK_EXPERT_INFOS;

use self::experts::{register_experts, register_mark_rows};
use self::fields::{build_registry, register_fields, register_subtrees};
use super::panics::catch_panic;
use super::registry::{Registry, registry, set_registry};
use super::sys;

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

/// Registers the fields, subtrees and expert items of the protocol.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_items() {
    // SAFETY: the shim calls this during registration, after it has registered the protocol.
    catch_panic(|| unsafe {
        let fields = register_fields();
        let subtrees = register_subtrees();
        // Of the items with one name, the preferences find the one that was registered last.
        let mark_rows = MARK_EXPERT_INFOS.each_ref().map(|info| register_mark_rows(info));
        let experts = register_experts();
        set_registry(build_registry(fields, subtrees, experts, mark_rows));
    });
}

/// Expands the subtrees that lead to the content of a message. Call this once, after registration.
#[unsafe(no_mangle)]
extern "C" fn kraft_expand_content() {
    catch_panic(|| {
        for subtree in registry().into_iter().flat_map(Registry::expanded_subtrees) {
            // SAFETY: the subtree is registered, and epan has allocated its flag at the end of registration.
            unsafe { sys::kraft_set_expanded(*subtree) };
        }
    });
}
