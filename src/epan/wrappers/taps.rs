//! Taps, through which a dissector passes data to listeners after each packet, and the options `-z` of tshark.

use std::any::Any;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::marker::PhantomData;
use std::ptr;
use std::rc::Rc;

use super::buffer::Buffer;
use super::packet::PacketInfo;
use super::program::report_failure;
use super::program::{Moment, call_at};
use super::protocol::Protocol;
use super::sys;
use super::text::{borrow, c_string, copy, is_set, leak};
use super::turn::{Global, Turn, enter};

/// A tap of any protocol.
#[derive(Clone, Copy)]
pub(crate) struct TapId(pub(super) c_int);

impl TapId {
    /// epan registers some taps after all dissectors. One that does not exist has no listeners.
    pub(crate) fn find(name: &CStr) -> TapId {
        // SAFETY: the function only reads a list.
        TapId(unsafe { sys::find_tap_id(name.as_ptr()) })
    }

    #[inline]
    pub(crate) fn has_listeners(self) -> bool {
        // SAFETY: the function only reads a list.
        is_set(unsafe { sys::have_tap_listener(self.0) })
    }
}

/// A tap of the plugin, whose listeners get a `T`.
pub(crate) struct Tap<T> {
    pub(crate) id: TapId,
    pub(crate) name: &'static CStr,
    data: PhantomData<T>,
}

impl<T: Copy> Tap<T> {
    pub(crate) fn register(name: &'static CStr) -> Tap<T> {
        // SAFETY: the name is static.
        Tap::new(unsafe { sys::register_tap(name.as_ptr()) }, name)
    }

    pub(super) const fn new(id: c_int, name: &'static CStr) -> Tap<T> {
        Tap {
            id: TapId(id),
            name,
            data: PhantomData,
        }
    }

    /// Passes data to each listener whose filter matches the packet. epan has room for 5000 entries per packet, for all taps.
    pub(crate) fn queue(&self, packet: PacketInfo, data: T) {
        let data = if size_of::<T>() == 0 {
            ptr::null_mut()
        } else {
            packet.copy_to_pool(&[data])
        };
        // SAFETY: the data lives as long as the packet.
        unsafe { sys::tap_queue_packet(self.id.0, packet.raw, data.cast()) };
    }
}

/// The tap of *Follow Stream*, whose streams are those of TCP.
pub(crate) struct FollowTap(pub(crate) TapId);

impl FollowTap {
    /// Wireshark's menu has an entry for it from 4.2 on.
    pub(crate) fn register(name: &'static CStr) -> FollowTap {
        // SAFETY: TCP has registered its follower before any plugin, so no function is null, which is all that epan asserts.
        unsafe {
            let id = sys::register_tap(name.as_ptr());
            let tcp = sys::get_follow_by_name(c"TCP".as_ptr());
            sys::register_follow_stream(
                Protocol::own().0,
                name.as_ptr(),
                sys::get_follow_conv_func(tcp),
                sys::get_follow_index_func(tcp),
                sys::get_follow_address_func(tcp),
                Some(sys::tcp_port_to_display),
                Some(sys::follow_tvb_tap_listener),
                #[cfg(since_4_2)]
                Some(sys::get_tcp_stream_count),
                #[cfg(since_4_2)]
                None,
            );
            FollowTap(TapId(id))
        }
    }

    /// Passes on a text, which counts as the bytes of the stream in place of `bytes`.
    pub(crate) fn queue<'p>(&self, packet: PacketInfo<'p>, bytes: Buffer<'p>, text: &str) {
        let text = bytes.new_child(packet, text.as_bytes(), text.len() as u32);
        // SAFETY: the listener takes a buffer, and this one lives as long as the packet.
        unsafe { sys::tap_queue_packet(self.0.0, packet.raw, text.raw.cast()) };
    }
}

/// Whether any listener needs packets to be dissected.
#[inline]
pub(crate) fn is_dissection_required() -> bool {
    // SAFETY: the function only reads a list.
    is_set(unsafe { sys::tap_listeners_require_dissection() })
}

/// Whether any listener reads the tree.
#[inline]
pub(crate) fn is_tree_required() -> bool {
    // SAFETY: the function only reads a list.
    let flags = unsafe { sys::union_of_tap_listener_flags() };
    flags & sys::TL_REQUIRES_PROTO_TREE != 0
}

/// A listener of any tap. It does not get the tap's data.
pub(crate) trait Listener: 'static {
    /// The packets are about to be read from the start.
    fn on_reset(&self, _: &mut Turn) {}

    /// Returns whether there is something new to draw.
    fn on_packet(&self, _: &mut Turn, _: PacketInfo) -> bool {
        false
    }

    /// tshark calls this at the end. Wireshark also does every few seconds while it reads.
    fn on_draw(&self, _: &mut Turn) {}
}

pub(super) const fn status(has_news: Option<bool>) -> sys::tap_packet_status {
    match has_news {
        Some(true) => sys::TAP_PACKET_REDRAW,
        _ => sys::TAP_PACKET_DONT_REDRAW,
    }
}

/// Adds a listener to a tap. Fails with epan's message if there is no such tap, or if the display filter is invalid.
pub(crate) fn listen<L: Listener>(
    turn: &Turn,
    tap: &CStr,
    listener: L,
    filter: Option<&str>,
) -> Result<Subscription, String> {
    /// # Safety
    /// `listener` must point to an `L`.
    unsafe extern "C" fn reset<L: Listener>(listener: *mut c_void) {
        // SAFETY: as the caller promises.
        enter(|turn| unsafe { &*listener.cast::<L>() }.on_reset(turn));
    }

    /// # Safety
    /// `listener` must point to an `L`, and `packet` must be the current packet.
    unsafe extern "C" fn packet<L: Listener>(
        listener: *mut c_void,
        packet: *mut sys::packet_info,
        _: *mut sys::epan_dissect_t,
        _: *const c_void,
        _: sys::tap_flags_t,
    ) -> sys::tap_packet_status {
        // SAFETY: as the caller promises.
        status(enter(|turn| unsafe {
            (*listener.cast::<L>()).on_packet(turn, PacketInfo::new(packet))
        }))
    }

    /// # Safety
    /// `listener` must point to an `L`.
    unsafe extern "C" fn draw<L: Listener>(listener: *mut c_void) {
        // SAFETY: as the caller promises.
        enter(|turn| unsafe { &*listener.cast::<L>() }.on_draw(turn));
    }

    let listener = keep_until_shutdown(turn, listener);
    let filter = filter.map(c_string);
    // SAFETY: the listener outlives all taps, and epan copies the filter and catches its exceptions. The message is ours to free.
    unsafe {
        let error = sys::register_tap_listener(
            tap.as_ptr(),
            listener,
            filter.as_deref().map_or(ptr::null(), CStr::as_ptr),
            sys::TL_REQUIRES_NOTHING,
            Some(reset::<L>),
            Some(packet::<L>),
            Some(draw::<L>),
            None,
        );
        if error.is_null() {
            return Ok(Subscription(listener));
        }
        let message = copy((*error).str_);
        sys::g_string_free(error, true.into());
        Err(message)
    }
}

/// Returns the address that identifies a listener. It may be running when it is removed, so it is not freed then.
fn keep_until_shutdown<L: Listener>(turn: &Turn, listener: L) -> *mut c_void {
    // Unlike a box, an `Rc` has an address of its own even for a type without a size.
    static LISTENERS: Global<Vec<Rc<dyn Any>>> = Global::new();

    let mut all = LISTENERS.get(turn);
    if all.is_empty() {
        call_at(Moment::Shutdown, |turn| drop(LISTENERS.take(turn)));
    }
    Rc::as_ptr(all.push_mut(Rc::new(listener))).cast_mut().cast()
}

/// A listener that was added. It stays unless it is [canceled](Subscription::cancel).
pub(crate) struct Subscription(*mut c_void);

impl Subscription {
    pub(crate) fn cancel(self) {
        // SAFETY: the function only compares the pointer with those of its listeners.
        unsafe { sys::remove_tap_listener(self.0) };
    }
}

/// Registers an option `-z NAME` of tshark. `on_start` is called after tshark has opened the file, and before it reads a frame.
/// Its argument begins with the name. Its error is the message with which tshark ends.
pub(crate) fn register_option<F: Fn(&mut Turn, &[u8]) -> Result<(), String> + 'static>(name: &str, on_start: F) {
    /// What the function that starts an option returns.
    #[cfg(since_4_6)]
    type Started = bool;
    #[cfg(not(since_4_6))]
    type Started = ();

    /// # Safety
    /// `argument` must end with NUL, and `on_start` must point to an `F` that is never freed.
    unsafe extern "C" fn start<F>(argument: *const c_char, on_start: *mut c_void) -> Started
    where
        F: Fn(&mut Turn, &[u8]) -> Result<(), String>,
    {
        let has_started = enter(|turn| {
            // SAFETY: as the caller promises.
            let result = unsafe { (*on_start.cast::<F>())(turn, borrow(argument).to_bytes()) };
            result.inspect_err(|message| report_failure(turn, message)).is_ok()
        });
        #[cfg(since_4_6)]
        return has_started == Some(true);
        // This is what tshark's own statistics do.
        #[cfg(not(since_4_6))]
        if has_started != Some(true) {
            std::process::exit(1);
        }
    }

    let description = Box::new(sys::stat_tap_ui {
        group: sys::REGISTER_PACKET_STAT_GROUP_UNSORTED,
        cli_string: leak(name),
        tap_init_cb: Some(start::<F>),
        ..Default::default()
    });
    // SAFETY: all is leaked.
    unsafe { sys::register_stat_tap_ui(Box::into_raw(description), Box::into_raw(Box::new(on_start)).cast()) };
}
