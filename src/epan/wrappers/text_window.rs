//! The text window that Wireshark lends to scripts (`epan/funnel.h`). The plugin has at most one.

use std::ffi::{CStr, c_void};
use std::marker::PhantomData;
use std::ptr::{self, NonNull};

use super::gui::funnel;
use super::sys;
use super::text::{c_string, copy};
use super::turn::{Global, Stateless, Turn, enter};

static OPEN: Global<Option<NonNull<sys::funnel_text_window_t>>> = Global::new();

/// The open window. While Wireshark applies a filter or reads a file, it handles clicks, and the user may close the window. So
/// this borrows the turn.
#[derive(Clone, Copy)]
pub(crate) struct TextWindow<'t> {
    raw: *mut sys::funnel_text_window_t,
    funnel: &'static sys::funnel_ops_t,
    turn: PhantomData<&'t Turn>,
}

impl<'t> TextWindow<'t> {
    /// Returns `None` if it is closed.
    pub(crate) fn get(turn: &'t Turn) -> Option<TextWindow<'t>> {
        let raw = (*OPEN.get(turn))?.as_ptr();
        Some(TextWindow {
            raw,
            funnel: funnel()?,
            turn: PhantomData,
        })
    }

    /// Closes the window if it is open, and opens a new one, which comes to the front. A window cannot be raised.
    pub(crate) fn open<F: Fn(&mut Turn) + Stateless>(
        turn: &'t mut Turn,
        title: &CStr,
        _on_closed: F,
    ) -> Option<TextWindow<'t>> {
        /// # Safety
        /// Nothing is required: the pointer is not used.
        unsafe extern "C" fn close<F: Fn(&mut Turn) + Stateless>(_: *mut c_void) {
            enter(|turn| {
                OPEN.take(turn);
                F::conjure()(turn);
            });
        }

        let funnel = funnel()?;
        let old = *OPEN.get(turn);
        // SAFETY: the old window is open, and says at once that it is closed. The GUI copies the title.
        let new = unsafe {
            if let Some(old) = old {
                funnel.destroy_text_window?(old.as_ptr());
            }
            let new = NonNull::new(funnel.new_text_window?(funnel.ops_id, title.as_ptr()))?;
            funnel.set_close_cb?(new.as_ptr(), Some(close::<F>), ptr::null_mut());
            new
        };
        *OPEN.get(turn) = Some(new);
        TextWindow::get(turn)
    }

    /// Replaces the text, and scrolls to its top.
    pub(crate) fn set_text(self, text: &str) {
        if let Some(set) = self.funnel.set_text {
            // SAFETY: the window is open, and copies the text.
            unsafe { set(self.raw, c_string(text).as_ptr()) };
        }
    }

    /// The text as the user sees it.
    pub(crate) fn text(self) -> String {
        // SAFETY: the window is open, and its text is valid until the next call.
        self.funnel
            .get_text
            .map(|get| unsafe { copy(get(self.raw)) })
            .unwrap_or_default()
    }

    pub(crate) fn add_button<F: Fn(&mut Turn) + Stateless>(self, label: &CStr, _on_click: F) {
        /// # Safety
        /// Nothing is required: the pointers are not used.
        unsafe extern "C" fn click<F: Fn(&mut Turn) + Stateless>(
            _: *mut sys::funnel_text_window_t,
            _: *mut c_void,
        ) -> sys::kraft_bool {
            enter(F::conjure());
            true.into()
        }

        let Some(add) = self.funnel.add_button else { return };
        // SAFETY: the window is open. It copies the label, and frees the button with the function that that names.
        unsafe {
            let button: *mut sys::funnel_bt_t = sys::g_malloc0(size_of::<sys::funnel_bt_t>() as _).cast();
            (*button).tw = self.raw;
            (*button).func = Some(click::<F>);
            (*button).free_fcn = Some(sys::g_free);
            add(self.raw, button, label.as_ptr());
        }
    }
}
