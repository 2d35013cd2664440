//! What epan knows about the packet that it dissects: its `packet_info`, and its tree.

use std::cell::Cell;
use std::ffi::{CStr, c_int};
use std::marker::PhantomData;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{iter, ptr, slice};

use kraft_protocol::util::{TimeDelta, Timestamp};

use super::protocol::Protocol;
use super::sys;
use super::text::{borrow, c_string, is_set, to_nanos};

/// An address of any network layer. Addresses are ordered as in epan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address<'p> {
    pub(crate) kind: c_int,
    length: usize,
    pub(crate) bytes: &'p [u8],
}

impl<'p> Address<'p> {
    pub(crate) const fn new(kind: c_int, bytes: &'p [u8]) -> Address<'p> {
        Address {
            kind,
            length: bytes.len(),
            bytes,
        }
    }

    /// # Safety
    /// The bytes of the address must live for `'p`.
    #[inline]
    unsafe fn of(address: sys::address) -> Address<'p> {
        if address.len <= 0 || address.data.is_null() {
            return Address::new(address.type_, &[]);
        }
        // SAFETY: as the caller promises.
        Address::new(address.type_, unsafe {
            slice::from_raw_parts(address.data.cast(), address.len as usize)
        })
    }

    /// Returns `None` unless it is of IPv4 or IPv6.
    #[inline]
    pub(crate) fn ip(self) -> Option<IpAddr> {
        match self.kind as sys::address_type {
            sys::AT_IPv4 => Some(<[u8; 4]>::try_from(self.bytes).ok()?.into()),
            sys::AT_IPv6 => Some(<[u8; 16]>::try_from(self.bytes).ok()?.into()),
            _ => None,
        }
    }

    /// Returns `None` unless both are of IPv4, or both of IPv6.
    #[inline]
    pub(crate) fn ips([first, second]: [Address; 2]) -> Option<[IpAddr; 2]> {
        if first.kind != second.kind {
            return None;
        }
        Some([first.ip()?, second.ip()?])
    }
}

static READ_AHEAD_UNTIL: AtomicU32 = AtomicU32::new(0);

/// The packet that epan is dissecting.
#[derive(Clone, Copy)]
pub(crate) struct PacketInfo<'p> {
    pub(super) raw: *mut sys::packet_info,
    is_visited: bool,
    is_first_pass: bool,
    lifetime: PhantomData<&'p ()>,
}

/// Reads a member of the `packet_info`. epan changes that, so there is never a reference to it.
macro_rules! member {
    ($packet:expr, $name:ident) => {
        // SAFETY: the packet lives as long as its wrapper, and the member is no bit field.
        unsafe { (*$packet.raw).$name }
    };
}

impl<'p> PacketInfo<'p> {
    /// # Safety
    /// `raw` must be a packet that epan keeps for `'p`.
    #[inline]
    pub(super) unsafe fn new(raw: *mut sys::packet_info) -> PacketInfo<'p> {
        // SAFETY: as the caller promises.
        let (is_visited, number) = unsafe { (sys::kraft_is_visited(raw), (*raw).num) };
        PacketInfo {
            raw,
            is_visited,
            is_first_pass: !is_visited && number > READ_AHEAD_UNTIL.load(Ordering::Relaxed),
            lifetime: PhantomData,
        }
    }

    /// Sets the last frame that the analysis has seen before epan.
    pub(crate) fn set_read_ahead_until(frame: u32) {
        READ_AHEAD_UNTIL.store(frame, Ordering::Relaxed);
    }

    /// The number of the frame as Wireshark shows it. Under a read filter, it is not unique.
    #[inline]
    pub(crate) fn number(self) -> u32 {
        member!(self, num)
    }

    /// Whether the frame is new, both to epan and to the analysis.
    #[inline]
    pub(crate) const fn is_first_pass(self) -> bool {
        self.is_first_pass
    }

    /// Whether epan has dissected the frame before.
    #[inline]
    pub(crate) const fn is_visited(self) -> bool {
        self.is_visited
    }

    /// Whether the frame is only new to epan.
    #[inline]
    pub(crate) const fn is_read_ahead(self) -> bool {
        !self.is_visited && !self.is_first_pass
    }

    /// The position of the frame in its file.
    #[inline]
    pub(crate) fn file_offset(self) -> i64 {
        // SAFETY: each packet has a frame.
        unsafe { sys::kraft_file_offset((*self.raw).fd) }
    }

    /// The last frame before this one that has passed the display filter; 0 if there is none.
    pub(crate) fn last_displayed_frame(self) -> u32 {
        // SAFETY: each packet has a frame.
        unsafe { sys::kraft_last_displayed_frame((*self.raw).fd) }
    }

    /// Whether the frame counts as displayed.
    #[inline]
    pub(crate) fn has_passed_filter(self) -> bool {
        // SAFETY: each packet has a frame.
        unsafe { sys::kraft_has_passed_filter((*self.raw).fd) }
    }

    pub(crate) fn clear_passed_filter(self) {
        // SAFETY: each packet has a frame.
        unsafe { sys::kraft_clear_passed_filter((*self.raw).fd) };
    }

    /// Some frames have no time, such as the custom blocks of a pcapng file.
    #[inline]
    pub(crate) fn has_time(self) -> bool {
        member!(self, presence_flags) & sys::PINFO_HAS_TS != 0
    }

    #[inline]
    pub(crate) fn time(self) -> Timestamp {
        Timestamp(to_nanos(member!(self, abs_ts)))
    }

    /// The time since the first frame.
    #[inline]
    pub(crate) fn relative_time(self) -> TimeDelta {
        TimeDelta(to_nanos(member!(self, rel_ts)))
    }

    /// Whether an ICMP error quotes the bytes that are being dissected.
    #[inline]
    pub(crate) fn is_quoted(self) -> bool {
        // SAFETY: the function only reads a flag.
        unsafe { sys::kraft_is_in_error_packet(self.raw) }
    }

    /// Whether they are a fragment that was not reassembled.
    #[inline]
    pub(crate) fn is_fragment(self) -> bool {
        is_set(member!(self, fragmented))
    }

    /// The source and the destination.
    #[inline]
    pub(crate) fn addresses(self) -> [Address<'p>; 2] {
        // SAFETY: an address points into a buffer or into the pool of its packet.
        unsafe { [Address::of((*self.raw).src), Address::of((*self.raw).dst)] }
    }

    /// Those two, for the functions of epan.
    pub(super) fn raw_addresses(self) -> [*const sys::address; 2] {
        // SAFETY: the packet lives as long as its wrapper.
        unsafe { [&raw const (*self.raw).src, &raw const (*self.raw).dst] }
    }

    /// Those of the network layer, whatever a higher one says.
    pub(crate) fn network_addresses(self) -> [Address<'p>; 2] {
        // SAFETY: an address points into a buffer or into the pool of its packet.
        unsafe { [Address::of((*self.raw).net_src), Address::of((*self.raw).net_dst)] }
    }

    /// The ports of the source and the destination.
    #[inline]
    pub(crate) fn ports(self) -> [u32; 2] {
        [member!(self, srcport), member!(self, destport)]
    }

    /// Sets those, as TCP does.
    #[inline]
    pub(crate) fn set_tcp_ports(self, [source, destination]: [u32; 2]) {
        // SAFETY: the members are numbers.
        unsafe { ((*self.raw).ptype, (*self.raw).srcport, (*self.raw).destport) = (sys::PT_TCP, source, destination) };
    }

    /// The port or the number of the protocol by which a table has selected the current dissector.
    #[inline]
    pub(crate) fn matched_number(self) -> u32 {
        member!(self, match_uint)
    }

    /// Whether the dissector of the PROXY protocol has the connection, and passes its data on with the ports in its header.
    #[inline]
    pub(crate) fn is_behind_proxy_header(self) -> bool {
        cfg!(since_4_4) && is_set(member!(self, use_conv_addr_port_endpoints))
    }

    /// Swaps the source and the destination.
    pub(crate) fn reverse_direction(self) {
        // SAFETY: nothing else refers to the packet during this call.
        let packet = unsafe { &mut *self.raw };
        std::mem::swap(&mut packet.src, &mut packet.dst);
        std::mem::swap(&mut packet.net_src, &mut packet.net_dst);
        std::mem::swap(&mut packet.srcport, &mut packet.destport);
    }

    /// Sets the protocol that lists of expert items show.
    pub(crate) fn set_current_protocol(self, name: &'static CStr) {
        // SAFETY: the name is static.
        unsafe { (*self.raw).current_proto = name.as_ptr() };
    }

    /// Sets for how many further calls of dissectors they may ask for more bytes.
    pub(crate) fn allow_reassembly(self, calls: u16) {
        // SAFETY: the member is a number.
        unsafe { (*self.raw).can_desegment = calls };
    }

    /// epan accepts requests for more bytes only from the dissector directly above TCP. This makes the next one count as that.
    #[inline]
    pub(crate) fn pass_on_reassembly(self) {
        self.allow_reassembly(member!(self, saved_can_desegment));
    }

    /// The offset of the incomplete PDU for which a dissector has asked for more bytes, if there is one.
    #[inline]
    pub(crate) fn reassembly_start(self) -> Option<u32> {
        (member!(self, desegment_len) > 0).then(|| member!(self, desegment_offset) as u32)
    }

    pub(crate) fn set_reassembly_start(self, offset: u32) {
        // SAFETY: the member is a number, which TCP checks.
        unsafe { (*self.raw).desegment_offset = offset as _ };
    }

    /// Asks for the next segment, however long the PDU is.
    pub(crate) fn request_next_segment(self) {
        // SAFETY: the member is a number.
        unsafe { (*self.raw).desegment_len = sys::DESEGMENT_ONE_MORE_SEGMENT };
    }

    /// The protocols of the frame so far, from the last to the first.
    #[inline]
    pub(super) fn protocols(self) -> impl Iterator<Item = Protocol> {
        // SAFETY: the list does not change while `caller.rs` reads it. Its entries are the ids of protocols.
        unsafe {
            let mut next = sys::wmem_list_tail((*self.raw).layers);
            iter::from_fn(move || {
                let id = (!next.is_null()).then(|| sys::wmem_list_frame_data(next))?;
                next = sys::wmem_list_frame_prev(next);
                Some(Protocol(id.addr() as c_int))
            })
        }
    }

    /// The number of protocols in the frame so far.
    pub(crate) fn layer_count(self) -> u32 {
        // SAFETY: each packet has this list.
        unsafe { sys::wmem_list_count((*self.raw).layers) }
    }

    /// Removes the protocols after the first `count`.
    pub(crate) fn truncate_layers(self, count: u32) {
        let layers = member!(self, layers);
        for _ in count..self.layer_count() {
            // SAFETY: the list is not empty.
            unsafe { sys::wmem_list_remove_frame(layers, sys::wmem_list_tail(layers)) };
        }
    }

    /// The number of the current layer in the frame, and among those of its protocol.
    pub(crate) fn layer_numbers(self) -> [u8; 2] {
        [member!(self, curr_layer_num), member!(self, curr_proto_layer_num)]
    }

    pub(crate) fn set_layer_numbers(self, [in_frame, in_protocol]: [u8; 2]) {
        // SAFETY: the members are numbers, which dissectors use as keys.
        unsafe { ((*self.raw).curr_layer_num, (*self.raw).curr_proto_layer_num) = (in_frame, in_protocol) };
    }

    /// Makes Wireshark save an earlier frame together with this one. `frame` is the number that it shows.
    pub(crate) fn depend_on(self, frame: u32) {
        // SAFETY: the function only adds the number to a list.
        unsafe { sys::kraft_depend_on(self.raw, frame) };
    }

    /// The frames that this one depends on, unless Wireshark follows their dependencies itself, as it does from 4.2 on.
    pub(crate) fn unfollowed_dependencies(self) -> Vec<u32> {
        #[cfg(since_4_2)]
        let first: *mut sys::GSList = ptr::null_mut();
        #[cfg(not(since_4_2))]
        let first = member!(self, dependent_frames);
        // SAFETY: each entry of the list is valid, and has a number in place of a pointer.
        let entries = unsafe { iter::successors(first.as_ref(), |entry| entry.next.as_ref()) };
        entries.map(|entry| entry.data.addr() as u32).collect()
    }

    /// Whether somebody reads any column.
    #[inline]
    pub(crate) fn has_columns(self) -> bool {
        !member!(self, cinfo).is_null()
    }

    /// Whether somebody reads the Info column, and the current dissector may write it.
    #[inline]
    pub(crate) fn has_writable_info(self) -> bool {
        // SAFETY: the function only reads a flag.
        self.has_columns() && is_set(unsafe { sys::col_get_writable((*self.raw).cinfo, sys::COL_INFO as c_int) })
    }

    /// Whether a column shows the severity of expert items.
    #[inline]
    pub(crate) fn has_expert_column(self) -> bool {
        // SAFETY: the array has an entry for each kind of column.
        self.has_columns() && unsafe { *(*(*self.raw).cinfo).col_first.add(sys::COL_EXPERT as usize) } >= 0
    }

    /// Sets whether dissectors may write any column. Returns whether they could.
    pub(crate) fn set_columns_writable(self, is_writable: bool) -> bool {
        const ALL_COLUMNS: c_int = -1;
        let columns = member!(self, cinfo);
        // SAFETY: the functions accept null.
        unsafe {
            let was_writable = is_set(sys::col_get_writable(columns, ALL_COLUMNS));
            sys::col_set_writable(columns, ALL_COLUMNS, is_writable.into());
            was_writable
        }
    }

    /// Lets the next text replace all of Info, including what earlier dissectors have protected.
    pub(crate) fn clear_info_fence(self) {
        let columns = member!(self, cinfo);
        // SAFETY: the function accepts null.
        unsafe { sys::col_clear_fence(columns, sys::COL_INFO as c_int) };
    }

    /// Sets the Protocol column, and adds a remark to Info, for a frame in which nothing is painted.
    pub(crate) fn add_remark(self, protocol: &'static CStr, remark: &CStr) {
        let columns = member!(self, cinfo);
        // SAFETY: the functions accept null. epan only keeps the pointer that is static.
        unsafe {
            sys::col_set_str(columns, sys::COL_PROTOCOL as c_int, protocol.as_ptr());
            sys::col_append_sep_str(columns, sys::COL_INFO as c_int, c" ".as_ptr(), remark.as_ptr());
        }
    }

    /// Whether another plugin has called `epan_set_always_visible`, as a Lua postdissector does to read all fields. There is no
    /// getter, but a new tree is then visible even if it was not asked to be.
    pub(crate) fn is_any_tree_visible(self) -> bool {
        // SAFETY: the probe has a tree, dissects nothing, and is freed.
        unsafe {
            let probe = sys::epan_dissect_new((*self.raw).epan.cast(), true.into(), false.into());
            let is_visible = Tree::new((*probe).tree).is_some_and(Tree::is_visible);
            sys::epan_dissect_free(probe);
            is_visible
        }
    }

    /// A copy that lives as long as the packet.
    pub(super) fn copy_to_pool<T: Copy>(self, values: &[T]) -> *mut T {
        const { assert!(align_of::<T>() <= align_of::<usize>()) };
        // SAFETY: the pool aligns its blocks for any pointer. It would return null for no bytes.
        unsafe {
            let copy: *mut T = sys::wmem_alloc((*self.raw).pool, size_of_val(values).max(1)).cast();
            copy.copy_from_nonoverlapping(values.as_ptr(), values.len());
            copy
        }
    }
}

/// Data that the plugin attaches to one dissection of a packet. The address of the slot is its key, so it must be a `static`.
pub(crate) struct PacketSlot<T>(u8, PhantomData<fn() -> T>);

impl<T: Copy> PacketSlot<T> {
    pub(crate) const fn new() -> PacketSlot<T> {
        PacketSlot(0, PhantomData)
    }

    /// The statics of the plugin are less than 4 GB apart.
    fn key(&'static self) -> u32 {
        ptr::from_ref(&self.0).addr() as u32
    }

    pub(crate) fn get<'p>(&'static self, packet: PacketInfo<'p>) -> Option<&'p Cell<T>> {
        // SAFETY: only `insert` stores data with this key, and that lives as long as the packet.
        unsafe {
            let data = sys::p_get_proto_data((*packet.raw).pool, packet.raw, Protocol::own().0, self.key());
            data.cast::<Cell<T>>().as_ref()
        }
    }

    /// Stores a value, which hides any earlier one.
    pub(crate) fn insert<'p>(&'static self, packet: PacketInfo<'p>, value: T) -> &'p Cell<T> {
        let data = packet.copy_to_pool(&[value]);
        let own = Protocol::own().0;
        // SAFETY: the data lives as long as the packet, and a cell has the layout of its value.
        unsafe {
            sys::p_add_proto_data((*packet.raw).pool, packet.raw, own, self.key(), data.cast());
            &*data.cast()
        }
    }
}

/// A [`PacketSlot`] for a text.
pub(crate) struct TextSlot(PacketSlot<*const u8>);

impl TextSlot {
    pub(crate) const fn new() -> TextSlot {
        TextSlot(PacketSlot::new())
    }

    pub(crate) fn get<'p>(&'static self, packet: PacketInfo<'p>) -> Option<&'p CStr> {
        // SAFETY: `set` has copied the text with its NUL to the pool of this packet.
        Some(unsafe { borrow(self.0.get(packet)?.get().cast()) })
    }

    pub(crate) fn set(&'static self, packet: PacketInfo, text: &str) {
        let copy = packet.copy_to_pool(c_string(text).as_bytes_with_nul());
        self.0.insert(packet, copy);
    }
}

/// The protocol tree of the current packet, or a part of it.
#[derive(Clone, Copy)]
pub(crate) struct Tree<'p>(pub(super) ptr::NonNull<sys::proto_tree>, PhantomData<&'p ()>);

impl<'p> Tree<'p> {
    /// # Safety
    /// `raw` must be null, or a tree that epan keeps for `'p`.
    #[inline]
    pub(super) unsafe fn new(raw: *mut sys::proto_tree) -> Option<Tree<'p>> {
        Some(Tree(ptr::NonNull::new(raw)?, PhantomData))
    }

    #[inline]
    pub(super) fn raw(tree: Option<Tree>) -> *mut sys::proto_tree {
        tree.map_or(ptr::null_mut(), |tree| tree.0.as_ptr())
    }

    /// Whether all items are needed, with their labels.
    #[inline]
    pub(crate) fn is_visible(self) -> bool {
        // SAFETY: each node points to the data of its tree.
        is_set(unsafe { (*self.0.as_ref().tree_data).visible })
    }

    /// Whether the items of all protocols are needed, as for the protocol hierarchy statistics.
    #[inline]
    pub(crate) fn needs_protocols(self) -> bool {
        // SAFETY: each node points to the data of its tree.
        !is_set(unsafe { (*self.0.as_ref().tree_data).fake_protocols })
    }
}
