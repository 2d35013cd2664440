//! epan's conversations, and the state that its TCP dissector keeps in them.

use std::marker::PhantomData;
use std::ptr::{self, NonNull};

use super::packet::PacketInfo;
use super::protocol::Protocol;
use super::sys;
use super::turn::Registered;

/// The number of TCP connections that epan has seen.
#[inline]
pub(crate) fn tcp_stream_count() -> u32 {
    // SAFETY: the function only reads a counter.
    unsafe { sys::get_tcp_stream_count() }
}

/// The packets between two endpoints. epan keeps it until the file is closed, which is never during a packet.
#[derive(Clone, Copy)]
pub(crate) struct Conversation<'p>(pub(super) NonNull<sys::conversation_t>, PhantomData<&'p ()>);

impl<'p> Conversation<'p> {
    fn new(raw: *mut sys::conversation_t) -> Option<Conversation<'p>> {
        Some(Conversation(NonNull::new(raw)?, PhantomData))
    }

    /// The conversation of a packet, if there is one.
    pub(crate) fn find(packet: PacketInfo<'p>) -> Option<Conversation<'p>> {
        // SAFETY: the function only asserts that its options are valid.
        Conversation::new(unsafe { sys::find_conversation_pinfo(packet.raw, 0) })
    }

    /// The conversation of a packet, which is created if necessary.
    pub(crate) fn of(packet: PacketInfo<'p>) -> Conversation<'p> {
        // SAFETY: the function only asserts that its options are valid.
        Conversation::new(unsafe { sys::find_or_create_conversation(packet.raw) }).expect("epan creates a conversation")
    }

    /// Like [`of`](Self::of), by the packet's own addresses and not by those in a PROXY header.
    pub(crate) fn of_own_addresses(packet: PacketInfo<'p>) -> Conversation<'p> {
        if !packet.is_behind_proxy_header() {
            return Conversation::of(packet);
        }
        // SAFETY: the member is a flag, and is restored.
        let set_redirected = |is_set: bool| unsafe { (*packet.raw).use_conv_addr_port_endpoints = is_set.into() };
        set_redirected(false);
        let conversation = Conversation::of(packet);
        set_redirected(true);
        conversation
    }

    /// The conversation by which TCP finds the next dissector, before it has read these ports of the source and the destination.
    pub(crate) fn with_ports(packet: PacketInfo<'p>, [from, to]: [u32; 2]) -> Option<Conversation<'p>> {
        let frame = packet.number();
        let [source, destination] = packet.raw_addresses();
        // SAFETY: the function only reads the addresses, and asserts that its options are valid.
        let raw = unsafe { sys::find_conversation(frame, source, destination, sys::CONVERSATION_TCP, from, to, 0) };
        Conversation::new(raw)
    }

    /// The one in which TCP keeps its state. With the preference `protocols.conversation_deinterlacing_key`, that is another.
    pub(crate) fn of_tcp(packet: PacketInfo<'p>, ports: [u32; 2]) -> Option<Conversation<'p>> {
        cfg_select! {
            // SAFETY: the function only reads the packet, and asserts that its options are valid.
            since_4_6 => Conversation::new(unsafe {
                let [source, destination] = packet.raw_addresses();
                sys::find_conversation_strat_xtd(packet.raw, packet.number(), source, destination, sys::CONVERSATION_TCP, ports[0], ports[1], 0)
            }),
            // SAFETY: the function only reads the packet, and asserts that its options are valid.
            since_4_4 => Conversation::new(unsafe {
                let with_ports = sys::packet_info { srcport: ports[0], destport: ports[1], ..packet.raw.read() };
                sys::find_conversation_strat(&with_ports, sys::CONVERSATION_TCP, 0)
            }),
            _ => Conversation::with_ports(packet, ports),
        }
    }

    /// Begins a TCP conversation at this packet. Its first endpoint is the source, unless it `is_reversed`.
    pub(crate) fn begin(packet: PacketInfo<'p>, mut ports: [u32; 2], is_reversed: bool) -> Conversation<'p> {
        let frame = packet.number();
        let mut hosts = packet.raw_addresses();
        if is_reversed {
            hosts.reverse();
            ports.reverse();
        }
        // SAFETY: the function copies the addresses, and only asserts that its options are valid.
        let raw =
            unsafe { sys::conversation_new(frame, hosts[0], hosts[1], sys::CONVERSATION_TCP, ports[0], ports[1], 0) };
        Conversation::new(raw).expect("epan creates a conversation")
    }

    /// A number that no other conversation of this file has.
    pub(crate) fn id(self) -> usize {
        self.0.addr().get()
    }

    /// The index that the plugin has attached.
    pub(crate) fn index(self) -> Option<usize> {
        // SAFETY: the function only throws for null.
        unsafe { sys::conversation_get_proto_data(self.0.as_ptr(), Protocol::own().0) }
            .addr()
            .checked_sub(1)
    }

    pub(crate) fn set_index(self, index: usize) {
        let data = ptr::without_provenance_mut(index + 1);
        // SAFETY: the function only throws for null, and epan never reads through the pointer.
        unsafe { sys::conversation_add_proto_data(self.0.as_ptr(), Protocol::own().0, data) };
    }

    /// What TCP knows of the conversation, if anything.
    pub(crate) fn tcp(self) -> Option<TcpState<'p>> {
        static TCP: Registered<Option<Protocol>> = Registered::new();
        let tcp = (*TCP.get_or_init(|| Protocol::find(c"tcp")))?;
        // SAFETY: the function only throws for null.
        TcpState::new(unsafe { sys::conversation_get_proto_data(self.0.as_ptr(), tcp.0) }.cast())
    }

    /// Like [`tcp`](Self::tcp), after TCP has determined the direction of a packet.
    pub(crate) fn tcp_for(self, packet: PacketInfo<'p>) -> Option<TcpState<'p>> {
        // SAFETY: the function does not throw for a conversation.
        TcpState::new(unsafe { sys::get_tcp_conversation_data(self.0.as_ptr(), packet.raw) })
    }
}

/// The state of a connection in Wireshark's TCP dissector. It has two flows, one for each direction.
#[derive(Clone, Copy)]
pub(crate) struct TcpState<'p>(pub(super) NonNull<sys::tcp_analysis>, PhantomData<&'p ()>);

impl<'p> TcpState<'p> {
    fn new(raw: *mut sys::tcp_analysis) -> Option<TcpState<'p>> {
        Some(TcpState(NonNull::new(raw)?, PhantomData))
    }

    pub(super) fn flows(self) -> [*mut sys::tcp_flow_t; 2] {
        let raw = self.0.as_ptr();
        // SAFETY: the state lives as long as its conversation.
        unsafe { [&raw mut (*raw).flow1, &raw mut (*raw).flow2] }
    }

    /// The sequence number of each flow from which TCP counts its relative ones.
    pub(crate) fn first_sequences(self) -> [u32; 2] {
        // SAFETY: the flows are part of the state.
        self.flows().map(|flow| unsafe { (*flow).base_seq })
    }

    /// That of the flow of the last packet.
    pub(crate) fn first_sequence_of_sender(self) -> u32 {
        // SAFETY: the pointer is null, or leads to one of the flows.
        unsafe { (*self.0.as_ptr()).fwd.as_ref() }.map_or(0, |flow| flow.base_seq)
    }

    /// The sequence number that TCP expects in each flow; `None` if the preference `tcp.analyze_sequence_numbers` is off.
    pub(crate) fn expected_sequences(self) -> Option<[u32; 2]> {
        // SAFETY: each pointer is null, or lives as long as the state.
        let [first, second] = self
            .flows()
            .map(|flow| unsafe { (*flow).tcp_analyze_seq_info.as_ref() });
        Some([first?.nextseq, second?.nextseq])
    }

    pub(crate) fn set_expected_sequences(self, sequences: [u32; 2]) {
        for (flow, sequence) in self.flows().into_iter().zip(sequences) {
            // SAFETY: the pointer is null, or lives as long as the state.
            if let Some(analysis) = unsafe { (*flow).tcp_analyze_seq_info.as_mut() } {
                analysis.nextseq = sequence;
            }
        }
    }

    /// Cancels the reassemblies that another dissector has requested in both flows.
    pub(crate) fn cancel_reassemblies(self) {
        for flow in self.flows() {
            // SAFETY: the flow is part of the state.
            unsafe { cancel_reassembly(flow) };
        }
    }

    /// Cancels the one in the flow from the receiver of the last packet.
    pub(crate) fn cancel_reassembly_of_receiver(self) {
        // SAFETY: the pointer is null, or leads to one of the flows.
        unsafe { cancel_reassembly((*self.0.as_ptr()).rev) };
    }
}

/// # Safety
/// `flow` must be null, or a flow of TCP.
unsafe fn cancel_reassembly(flow: *const sys::tcp_flow_t) {
    // SAFETY: as the caller promises. The tree of a flow has its reassemblies, by their sequence numbers.
    let last: Option<&mut sys::tcp_multisegment_pdu> = unsafe {
        let Some(flow) = flow.as_ref().filter(|flow| !flow.multisegment_pdus.is_null()) else {
            return;
        };
        sys::wmem_tree_lookup32_le(flow.multisegment_pdus, u32::MAX)
            .cast::<sys::tcp_multisegment_pdu>()
            .as_mut()
    };
    if let Some(last) = last.filter(|last| last.flags & sys::MSP_FLAGS_GOT_ALL_SEGMENTS == 0) {
        last.nxtpdu = last.seq;
    }
}
