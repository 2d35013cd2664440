//! The program around the plugin: how it loads the plugin, when it opens and closes files, and how it shows messages.

use std::ffi::{CStr, c_int};

use super::exception::{Exception, NOT_THROWN};
use super::sys;
use super::text::{borrow, c_string, copy, is_set};
use super::threads::assert_epan_thread;
use super::turn::{Stateless, Turn, enter};

/// The version of the plugin in Wireshark's list of plugins.
#[unsafe(no_mangle)]
static plugin_version: [u8; env!("CARGO_PKG_VERSION").len() + 1] = c_array(concat!(env!("CARGO_PKG_VERSION"), "\0"));

/// The major version of Wireshark that this plugin was built for.
#[unsafe(no_mangle)]
static plugin_want_major: c_int = sys::WIRESHARK_VERSION_MAJOR as c_int;

/// The minor version of Wireshark that this plugin was built for. Other minor versions do not load it.
#[unsafe(no_mangle)]
static plugin_want_minor: c_int = sys::WIRESHARK_VERSION_MINOR as c_int;

const fn c_array<const N: usize>(text: &str) -> [u8; N] {
    *text.as_bytes().first_chunk().expect("the text has N bytes")
}

/// The type of the plugin (`WS_PLUGIN_DESC_DISSECTOR`). Wireshark 4.4 and later read it.
#[unsafe(no_mangle)]
extern "C" fn plugin_describe() -> u32 {
    1
}

/// Lets epan call these functions in its two phases of registration: first for protocols, and then for the ways to them.
pub(crate) fn register_plugin<P, H>(_protocol: P, _handoff: H)
where
    P: Fn(&mut Turn) -> Result<(), Exception> + Stateless,
    H: Fn(&mut Turn) -> Result<(), Exception> + Stateless,
{
    extern "C" fn phase<F: Fn(&mut Turn) -> Result<(), Exception> + Stateless>() -> sys::kraft_exception {
        enter(F::conjure())
            .and_then(Result::err)
            .map_or(NOT_THROWN, |exception| exception.0)
    }
    // SAFETY: Wireshark has initialized epan's registration before it loads plugins.
    unsafe { sys::kraft_register_plugin(Some(phase::<P>), Some(phase::<H>)) };
}

/// A moment at which epan can call the plugin.
#[derive(Clone, Copy)]
pub(crate) enum Moment {
    /// All plugins have registered their ports.
    AfterRegistration,
    /// A file is about to be read, or to be dissected anew.
    FileOpened,
    /// The first pass over a file or a live capture has ended. epan does not announce that of a redissection.
    FirstPassDone,
    /// The file is closed, or is about to be dissected anew.
    FileClosed,
    /// The plugin is about to be unloaded.
    Shutdown,
}

/// Lets epan call a function each time that a moment comes.
pub(crate) fn call_at<F: Fn(&mut Turn) + Stateless>(moment: Moment, _: F) {
    extern "C" fn routine<F: Fn(&mut Turn) + Stateless>() {
        enter(F::conjure());
    }
    let register = match moment {
        Moment::AfterRegistration => sys::register_final_registration_routine,
        Moment::FileOpened => sys::register_init_routine,
        Moment::FirstPassDone => sys::register_postseq_cleanup_routine,
        Moment::FileClosed => sys::register_cleanup_routine,
        Moment::Shutdown => sys::register_shutdown_routine,
    };
    // SAFETY: each function only adds the routine to a list.
    unsafe { register(Some(routine::<F>)) };
}

/// Each Wireshark program sets a fixed name, so this also works if the executable was renamed.
pub(crate) fn is_tshark() -> bool {
    // SAFETY: the name is null, or lives as long as the program.
    unsafe { borrow(sys::g_get_prgname()) == c"tshark" }
}

/// The name of the current configuration profile; `None` for the default one.
pub(crate) fn profile_name() -> Option<String> {
    // SAFETY: the functions only read the name, which ends with NUL.
    unsafe { (!is_set(sys::is_default_profile())).then(|| copy(sys::get_profile_name())) }
}

/// Prints a line on standard error, or opens a message box in Wireshark, which handles events meanwhile.
pub(crate) fn warn(_: &mut Turn, message: &str) {
    report(sys::report_warning, message);
}

/// Prints a line on standard error if this process is tshark.
pub(crate) fn warn_in_tshark(message: &str) {
    if is_tshark() {
        report(sys::report_warning, message);
    }
}

/// Like [`warn`], for an error.
pub(super) fn report_failure(_: &mut Turn, message: &str) {
    report(sys::report_failure, message);
}

fn report(function: unsafe extern "C" fn(*const std::ffi::c_char, ...), message: &str) {
    assert_epan_thread();
    let text = c_string(&message.replace(char::is_control, "\u{fffd}"));
    // SAFETY: the format takes one text, and no program's handler throws.
    unsafe { function(c"%s".as_ptr(), text.as_ptr()) };
}

/// Adds a line to Wireshark's log, at the level `info`.
pub(crate) fn log(domain: &CStr, message: &str) {
    let text = c_string(message);
    // SAFETY: the format takes one text.
    unsafe { sys::ws_log(domain.as_ptr(), sys::LOG_LEVEL_INFO, c"%s".as_ptr(), text.as_ptr()) };
}

/// Writes what tshark has printed so far, so that a line from Rust does not land in the middle of one of its lines.
pub(crate) fn flush_stdout() {
    // SAFETY: the function only flushes a stream of the C library.
    unsafe { sys::kraft_flush_stdout() };
}
