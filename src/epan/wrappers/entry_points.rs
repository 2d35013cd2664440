//! Registers functions of the plugin as dissectors and heuristics.

use std::ffi::CStr;

use super::call::{Call, Outcome, begin_entry};
use super::dissectors::{Dissector, Heuristic};
use super::protocol::Protocol;
use super::sys;
use super::text::epan_string;
use super::turn::Stateless;

/// An entry point of the plugin, as a function that epan can call.
#[derive(Clone, Copy)]
pub(crate) struct DissectorFunction(sys::dissector_t);

impl DissectorFunction {
    pub(crate) fn new<F: AsyncFnOnce(&mut Call<'_>) -> Outcome + Stateless>(_: F) -> DissectorFunction {
        // SAFETY: C calls the function as it requires.
        let function = unsafe { sys::kraft_new_dissector(Some(begin_entry::<F>)) };
        assert!(function.is_some(), "entries.c needs more entries");
        DissectorFunction(function)
    }

    /// Makes it a dissector of a protocol.
    pub(crate) fn register(self, protocol: Protocol) -> Dissector {
        // SAFETY: the protocol is registered.
        Dissector::new(unsafe { sys::create_dissector_handle(self.0, protocol.0) }).expect("epan creates a handle")
    }

    /// Makes it a dissector that scripts, Decode As and exported PDUs can name.
    pub(crate) fn register_as(self, name: &str, protocol: Protocol) -> Dissector {
        // SAFETY: the protocol is registered, and the name outlives the dissector.
        Dissector::new(unsafe { sys::register_dissector(epan_string(name), self.0, protocol.0) })
            .expect("epan creates a handle")
    }
}

impl Heuristic {
    /// Registers an entry point as a heuristic of the protocol `parent`.
    pub(crate) fn register<F>(parent: &CStr, title: &'static CStr, name: &'static CStr, _: F)
    where
        F: AsyncFnOnce(&mut Call<'_>) -> Outcome + Stateless,
    {
        // SAFETY: C calls the function as it requires, and the texts that epan keeps are static.
        unsafe {
            let function = sys::kraft_new_heuristic(Some(begin_entry::<F>));
            assert!(function.is_some(), "entries.c needs more entries");
            sys::heur_dissector_add(
                parent.as_ptr(),
                function,
                title.as_ptr(),
                name.as_ptr(),
                Protocol::own().0,
                sys::HEURISTIC_ENABLE,
            );
        }
    }
}
