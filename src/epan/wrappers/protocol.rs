//! The protocols that epan knows, among them that of the plugin.

use std::ffi::{CStr, c_int};
use std::sync::OnceLock;

use super::exception::{Exception, catching};
use super::sys;
use super::text::{copy, epan_string, is_set};

static OWN: OnceLock<Protocol> = OnceLock::new();

/// A registered protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Protocol(pub(super) c_int);

impl Protocol {
    /// Registers the protocol of the plugin.
    pub(crate) fn register_own(
        name: &'static CStr,
        short_name: &'static CStr,
        filter: &'static CStr,
    ) -> Result<(), Exception> {
        // SAFETY: the texts are static.
        let id = catching(|caught| unsafe {
            sys::kraft_try_register_protocol(name.as_ptr(), short_name.as_ptr(), filter.as_ptr(), caught)
        })?;
        OWN.get_or_init(|| Protocol(id));
        Ok(())
    }

    /// The protocol of the plugin.
    #[inline]
    pub(crate) fn own() -> Protocol {
        *OWN.get().expect("epan registers the plugin before it uses it")
    }

    /// Looks up a protocol by the name that filters use.
    pub(crate) fn find(filter: &CStr) -> Option<Protocol> {
        // SAFETY: the function only reads a table.
        let id = unsafe { sys::proto_get_id_by_filter_name(filter.as_ptr()) };
        (id >= 0).then_some(Protocol(id))
    }

    /// Registers a part of this protocol, which is enabled along with it, and adds no layer to a frame.
    pub(crate) fn register_part(self, name: &str, short_name: &str, filter: &str) -> Result<Protocol, Exception> {
        let [name, short_name, filter] = [name, short_name, filter].map(epan_string);
        // SAFETY: the texts outlive the protocol.
        catching(|caught| Protocol(unsafe { sys::kraft_try_register_part(name, short_name, filter, self.0, caught) }))
    }

    /// Whether the user has left it enabled.
    #[inline]
    pub(crate) fn is_enabled(self) -> bool {
        // SAFETY: the id is registered, so epan's assertion holds.
        is_set(unsafe { sys::proto_is_protocol_enabled(sys::find_protocol_by_id(self.0)) })
    }

    /// The name that filters use.
    pub(crate) fn filter_name(self) -> String {
        // SAFETY: the id is registered, and the name ends with NUL.
        unsafe { copy(sys::proto_get_protocol_filter_name(self.0)) }
    }
}
