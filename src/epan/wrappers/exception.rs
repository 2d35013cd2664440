//! The exceptions of epan, as values.

use super::sys;

/// An exception that C has caught. If an entry point returns it, C throws it again.
#[derive(Clone, Copy)]
pub(crate) struct Exception(pub(super) sys::kraft_exception);

/// The value that stands for no exception in C.
pub(super) const NOT_THROWN: sys::kraft_exception = sys::kraft_exception {
    code: 0,
    is_fatal: false,
};

impl Exception {
    /// Whether it ends the dissection of the whole frame, as missing bytes do, and not only that of a malformed message.
    pub(crate) const fn is_fatal(self) -> bool {
        self.0.is_fatal
    }

    #[inline]
    pub(super) const fn check(caught: sys::kraft_exception) -> Result<(), Exception> {
        if caught.code == 0 {
            Ok(())
        } else {
            Err(Exception(caught))
        }
    }
}

/// Calls a C function that stores its exception.
#[inline]
pub(super) fn catching<T>(call: impl FnOnce(*mut sys::kraft_exception) -> T) -> Result<T, Exception> {
    let mut caught = NOT_THROWN;
    let result = call(&raw mut caught);
    Exception::check(caught).map(|()| result)
}
