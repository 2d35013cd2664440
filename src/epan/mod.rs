//! The plugin: the interface to Wireshark's dissection library, epan.
//!
//! Each folder only uses those below it:
//!
//! ```text
//! register.rs   calls the others when Wireshark loads the plugin, and opens or closes a file
//! transport     finds the Kafka connections: ports, heuristics, and the gates in front of TCP, TLS and DNS
//! ahead         reads the file before epan does, and records what to paint
//! dissect       splits a segment into PDUs, and has each one decoded, counted and painted
//! ui            the menu, the windows, the tables, the statistics, and the options of tshark
//! paint         shows a decoded PDU as items, columns and expert items
//! state         what lasts as long as the file: the analysis, and the order of TCP's segments
//! fields        the registered fields, and which of them are needed
//! program       the protocol, its preferences, and what the command line asks for
//! wrappers      safe types for those of epan. Only this folder may be `unsafe`
//! c             the calls into epan that may throw an exception
//! ```
//!
//! `docs/development/wireshark-versions.md` lists the places that depend on epan's internals.

#[forbid(unsafe_code)]
mod ahead;
#[forbid(unsafe_code)]
mod dissect;
#[forbid(unsafe_code)]
mod fields;
#[forbid(unsafe_code)]
mod paint;
#[forbid(unsafe_code)]
mod program;
#[forbid(unsafe_code)]
mod register;
#[forbid(unsafe_code)]
mod state;
#[forbid(unsafe_code)]
mod transport;
#[forbid(unsafe_code)]
mod ui;
#[allow(unsafe_code)]
mod wrappers;

/// Wireshark calls this after loading the plugin.
#[expect(unsafe_code, reason = "Wireshark finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn plugin_register() {
    wrappers::catch_panic(register::register_plugin);
}
