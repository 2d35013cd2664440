//! The call of a dissector, in which Rust decides and C acts.
//!
//! A dissector that calls another one must not be on the stack meanwhile, because that may throw. So each entry point is an
//! `async fn`. At an `.await`, it returns an action to `entries.c`, which carries it out and resumes the function. There is no
//! executor and no waiting: `async` only makes the compiler save the local variables, in a struct on the stack of C.
//!
//! If an action throws, the function is never resumed or dropped. So it must not own memory across an `.await`, unless the name
//! of the action begins with `try_`.

use std::ffi::{c_int, c_void};
use std::future::poll_fn;
use std::pin::Pin;
use std::ptr;
use std::task::{Context, Poll, Waker};

use kraft_net::IpHeader;
use kraft_protocol::bytes::ByteRange;

use super::buffer::Buffer;
use super::caller::{Caller, CallingLayer, TcpInfo};
use super::conversation::TcpState;
use super::dissectors::{Dissector, Heuristic};
use super::exception::Exception;
use super::packet::{Address, PacketInfo, PacketSlot, Tree};
use super::sys;
use super::turn::{Stateless, Turn, enter};

/// The number of bytes that a dissector has accepted, or the exception that it throws. A heuristic accepts any number but 0.
pub(crate) type Outcome = Result<u32, Exception>;

/// Reads the PDUs that TCP finds in a segment.
pub(crate) trait PduReader {
    /// The length of the PDU that begins with this size prefix, `remaining` bytes before the end of the segment.
    fn length_of(&self, size_prefix: u32, remaining: u32) -> u32;

    /// Dissects the bytes of `call`, which are one PDU.
    async fn read(&self, call: &mut Call<'_>) -> Outcome;
}

/// One call of a dissector, a gate or a heuristic.
pub(crate) struct Call<'p> {
    pub(crate) turn: Turn,
    pub(crate) bytes: Buffer<'p>,
    pub(crate) packet: PacketInfo<'p>,
    /// `None` if nobody needs any item.
    pub(crate) tree: Option<Tree<'p>>,
    data: *mut c_void,
    raw: *mut sys::kraft_call,
}

static HIDDEN_TREE: PacketSlot<*mut sys::proto_tree> = PacketSlot::new();

/// The arguments of an action.
struct Action {
    kind: sys::kraft_action,
    target: sys::kraft_call__bindgen_ty_1,
    tvb: *mut sys::tvbuff_t,
    tree: *mut sys::proto_tree,
    data: *mut c_void,
}

impl<'p> Call<'p> {
    /// # Safety
    /// `raw` must have the arguments that epan has just passed, and must live for `'p`.
    #[inline]
    unsafe fn new(raw: *mut sys::kraft_call) -> Call<'p> {
        // SAFETY: as the caller promises.
        unsafe {
            Call {
                turn: Turn::new(),
                bytes: Buffer::new((*raw).tvb),
                packet: PacketInfo::new((*raw).pinfo),
                tree: Tree::new((*raw).tree),
                data: (*raw).data,
                raw,
            }
        }
    }

    /// Who has made the call.
    #[inline]
    pub(crate) fn caller(&self) -> Caller {
        // SAFETY: this is the argument of the current dissector.
        unsafe { Caller::of(self.packet, self.data) }
    }

    /// Like [`caller`](Self::caller), for a dissector that ignores its argument `data`.
    pub(crate) fn caller_without_data(&self) -> Caller {
        // SAFETY: the function accepts null.
        unsafe { Caller::of(self.packet, ptr::null_mut()) }
    }

    /// For a dissector in the table `ip.proto`: the header of IP. Returns `None` for any other network layer.
    #[inline]
    pub(crate) fn ip_header(&self) -> Option<IpHeader> {
        let [source, destination] = Address::ips(self.packet.addresses())?;
        // SAFETY: whoever uses that table passes null or the header of IP, as TCP's own dissector assumes.
        let id = unsafe { sys::kraft_ipv4_id(self.data) };
        Some(IpHeader {
            source,
            destination,
            id,
        })
    }

    /// Keeps the tree from the dissectors that this one calls, until one of the plugin's [restores](Self::restore_tree) it.
    #[inline]
    pub(crate) fn hide_tree(&mut self) {
        if let Some(tree) = self.tree.take() {
            HIDDEN_TREE.insert(self.packet, tree.0.as_ptr());
        }
    }

    #[inline]
    pub(crate) fn restore_tree(&mut self) {
        if let Some(hidden) = HIDDEN_TREE.get(self.packet) {
            // SAFETY: it is a tree of this packet.
            self.tree = unsafe { Tree::new(hidden.get()) };
        }
    }

    /// For a heuristic that TLS has called: makes it call a dissector for the rest of the session.
    pub(crate) fn claim_tls_session(&self, dissector: Dissector) {
        if self.caller().layer != CallingLayer::Tls || self.data.is_null() {
            return;
        }
        // SAFETY: TLS passes this type to its heuristics.
        unsafe {
            #[cfg(since_4_2)]
            let slot = (*self.data.cast::<sys::tlsinfo>()).app_handle;
            #[cfg(not(since_4_2))]
            let slot = self.data.cast::<sys::dissector_handle_t>();
            if !slot.is_null() {
                slot.write(dissector.0.as_ptr());
            }
        }
    }

    /// Sets the next action. C carries it out when the result is awaited.
    #[inline]
    fn perform(&mut self, action: Action, catches: bool) -> impl Future<Output = ()> + use<> {
        let raw = self.raw;
        // SAFETY: the call outlives its function, which only writes the members that are not its own state.
        unsafe {
            ((*raw).action, (*raw).catches, (*raw).target) = (action.kind, catches, action.target);
            ((*raw).tvb, (*raw).tree, (*raw).data) = (action.tvb, action.tree, action.data);
        }
        pause()
    }

    /// An action on `bytes`, with the tree of the call.
    #[inline]
    fn action(&self, kind: sys::kraft_action, bytes: Buffer<'p>) -> Action {
        Action {
            kind,
            target: sys::kraft_call__bindgen_ty_1 { tcp: ptr::null_mut() },
            tvb: bytes.raw,
            tree: Tree::raw(self.tree),
            data: ptr::null_mut(),
        }
    }

    /// The action that calls a dissector for `bytes`, with the tree of the call.
    #[inline]
    fn call_of(&self, dissector: Dissector, bytes: Buffer<'p>, data: *mut c_void) -> Action {
        let mut action = self.action(sys::KRAFT_CALL_DISSECTOR, bytes);
        (action.target.dissector, action.data) = (dissector.0.as_ptr(), data);
        action
    }

    /// The number of bytes that the dissector of the last action has accepted.
    #[inline]
    fn accepted(&self) -> u32 {
        // SAFETY: C has set the member.
        unsafe { (*self.raw).result as u32 }
    }

    /// The exception of the last action, which was set to catch.
    fn caught(&self) -> Result<(), Exception> {
        // SAFETY: C has set the member.
        Exception::check(unsafe { (*self.raw).exception })
    }

    /// Calls a dissector with the arguments of this call, and returns the number of bytes that it has accepted.
    #[inline]
    pub(crate) async fn pass_to(&mut self, dissector: Dissector) -> u32 {
        let action = self.call_of(dissector, self.bytes, self.data);
        self.perform(action, false).await;
        self.accepted()
    }

    /// Calls a dissector as TCP would, and returns the number of bytes that it has accepted.
    pub(crate) async fn dissect(&mut self, dissector: Dissector, bytes: Buffer<'p>, tcp: Option<TcpInfo>) -> u32 {
        self.perform(self.call_of(dissector, bytes, as_data(&tcp)), false).await;
        self.accepted()
    }

    /// Calls a heuristic as TCP would, for bytes that it is known to accept.
    pub(crate) async fn call_heuristic(&mut self, heuristic: Heuristic, bytes: Buffer<'p>, tcp: Option<TcpInfo>) {
        let mut action = self.action(sys::KRAFT_CALL_HEURISTIC, bytes);
        (action.target.heuristic, action.data) = (heuristic.0.as_ptr(), as_data(&tcp));
        self.perform(action, false).await;
    }

    /// Calls a dissector for a part of a message, whose items go below `tree`.
    pub(crate) async fn try_dissect(
        &mut self,
        dissector: Dissector,
        bytes: Buffer<'p>,
        tree: Option<Tree<'p>>,
    ) -> Result<(), Exception> {
        let mut action = self.call_of(dissector, bytes, ptr::null_mut());
        action.tree = Tree::raw(tree);
        self.perform(action, true).await;
        self.caught()
    }

    /// Lets TCP split `bytes` into PDUs. If it `reassembles`, it asks for the rest of the last one.
    pub(crate) async fn dissect_pdus<R: PduReader>(&mut self, bytes: Buffer<'p>, reassembles: bool, reader: &R) {
        let mut action = self.action(sys::KRAFT_DISSECT_PDUS, bytes);
        action.target.pdus = sys::kraft_call__bindgen_ty_1__bindgen_ty_2 {
            reassembles,
            length_of: Some(pdu_length::<R>),
            begin: Some(begin_pdu::<R>),
        };
        action.data = ptr::from_ref(reader).cast_mut().cast();
        self.perform(action, false).await;
    }

    /// Lets TCP reassemble `bytes` and pass them on, as if they were the payload of the packet. `sequence` is as TCP counts it.
    pub(crate) async fn try_dissect_payload(
        &mut self,
        tcp: TcpState<'p>,
        bytes: Buffer<'p>,
        sequence: u32,
    ) -> Result<(), Exception> {
        let mut info = sys::tcpinfo {
            seq: sequence,
            nxtseq: sequence.wrapping_add(bytes.length()),
            flags: sys::TH_ACK as _,
            ..Default::default()
        };
        // SAFETY: TCP accepts null. This is the result of its sequence analysis, which calls a late segment a retransmission.
        unsafe { (*tcp.0.as_ptr()).ta = ptr::null_mut() };
        let mut action = self.action(sys::KRAFT_DISSECT_PAYLOAD, bytes);
        (action.target.tcp, action.data) = (tcp.0.as_ptr(), (&raw mut info).cast());
        self.perform(action, true).await;
        self.caught()
    }

    /// Calls TCP for the bytes of this call, and makes it believe that their payload has already begun a reassembly. It then
    /// only labels that. `sequences` has the sequence number of the segment as each flow would count it.
    pub(crate) async fn try_dissect_header(
        &mut self,
        dissector: Dissector,
        tcp: TcpState<'p>,
        sequences: [u32; 2],
    ) -> Result<(), Exception> {
        let flows = tcp.flows();
        // SAFETY: the placeholders live as long as the packet, and the real lists are back before this function returns.
        let real = [0, 1].map(|index| unsafe {
            let placeholder = self.packet.copy_to_pool(&[sys::tcp_multisegment_pdu {
                seq: sequences[index],
                nxtpdu: u32::MAX,
                first_frame: self.packet.number(),
                ..Default::default()
            }]);
            let reassemblies = sys::wmem_tree_new((*self.packet.raw).pool);
            sys::wmem_tree_insert32(reassemblies, sequences[index], placeholder.cast());
            ptr::replace(&raw mut (*flows[index]).multisegment_pdus, reassemblies)
        });
        self.perform(self.call_of(dissector, self.bytes, self.data), true).await;
        for (flow, reassemblies) in flows.into_iter().zip(real) {
            // SAFETY: the flow is part of the state.
            unsafe { (*flow).multisegment_pdus = reassemblies };
        }
        self.caught()
    }

    /// Throws unless these bytes were captured. epan tells a short snap length from a missing fragment and a malformed packet.
    pub(crate) async fn require_bytes(&mut self, bytes: Buffer<'p>, range: ByteRange) {
        let mut action = self.action(sys::KRAFT_REQUIRE_BYTES, bytes);
        action.target.range = sys::kraft_call__bindgen_ty_1__bindgen_ty_1 {
            start: range.at,
            length: range.len,
        };
        self.perform(action, false).await;
    }

    /// Shows the last exception in a tree and in the Info column, as epan does for one that nobody catches.
    pub(crate) async fn try_show(
        &mut self,
        exception: Exception,
        bytes: Buffer<'p>,
        tree: Option<Tree<'p>>,
    ) -> Result<(), Exception> {
        let mut action = self.action(sys::KRAFT_SHOW_EXCEPTION, bytes);
        action.tree = Tree::raw(tree);
        // SAFETY: the call outlives its function.
        unsafe { (*self.raw).exception = exception.0 };
        self.perform(action, true).await;
        self.caught()
    }
}

/// The argument `data` that TCP would pass. It is valid as long as `tcp`, and dissectors only read through it.
fn as_data(tcp: &Option<TcpInfo>) -> *mut c_void {
    match tcp {
        Some(TcpInfo(info)) => ptr::from_ref(info).cast_mut().cast(),
        None => ptr::null_mut(),
    }
}

/// Returns to C once.
#[inline]
fn pause() -> impl Future<Output = ()> {
    let mut has_paused = false;
    poll_fn(move |_| {
        if std::mem::replace(&mut has_paused, true) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
}

/// Begins the call of the entry point `F`.
///
/// # Safety
/// `raw` must have the arguments that epan has just passed, and must stay in place until an action ends the call.
pub(super) unsafe extern "C" fn begin_entry<F>(raw: *mut sys::kraft_call)
where
    F: AsyncFnOnce(&mut Call<'_>) -> Outcome + Stateless,
{
    // SAFETY: as the caller promises. `resume` runs the function with `enter`.
    unsafe { store_and_run(raw, async move { F::conjure()(&mut Call::new(raw)).await }) };
}

/// Begins the call for one PDU.
///
/// # Safety
/// As for [`begin_entry`]. Its `data` must point to an `R` that outlives the call.
unsafe extern "C" fn begin_pdu<R: PduReader>(raw: *mut sys::kraft_call) {
    // SAFETY: as the caller promises. `resume` runs the function with `enter`.
    unsafe {
        store_and_run(raw, async move {
            (*(*raw).data.cast::<R>()).read(&mut Call::new(raw)).await
        });
    };
}

/// # Safety
/// `reader` must point to an `R`.
unsafe extern "C" fn pdu_length<R: PduReader>(reader: *const c_void, size_prefix: u32, remaining: u32) -> u32 {
    // SAFETY: as the caller promises.
    enter(|_| unsafe { &*reader.cast::<R>() }.length_of(size_prefix, remaining)).unwrap_or(remaining)
}

/// Moves a function into its call, and runs it up to its first action.
///
/// # Safety
/// As for [`begin_entry`].
#[inline]
unsafe fn store_and_run<F: Future<Output = Outcome>>(raw: *mut sys::kraft_call, function: F) {
    const {
        let room = size_of::<sys::kraft_call>() - std::mem::offset_of!(sys::kraft_call, state);
        assert!(
            size_of::<F>() <= room && align_of::<F>() <= align_of::<u64>(),
            "enlarge `state` in ffi.h"
        );
    }
    // SAFETY: as the caller promises. The function fits.
    unsafe {
        (&raw mut (*raw).state).cast::<F>().write(function);
        (*raw).resume = Some(resume::<F>);
        resume::<F>(raw);
    }
}

/// Runs the function of a call up to its next action.
///
/// # Safety
/// The state of `raw` must be an `F` that has not ended.
unsafe extern "C" fn resume<F: Future<Output = Outcome>>(raw: *mut sys::kraft_call) {
    // SAFETY: as the caller promises. The call does not move. An exception frees it without dropping the function, which is
    // harmless, because only the call points into that.
    let function = unsafe { Pin::new_unchecked(&mut *(&raw mut (*raw).state).cast::<F>()) };
    let outcome = match enter(|_| function.poll(&mut Context::from_waker(Waker::noop()))) {
        Some(Poll::Pending) => return,
        Some(Poll::Ready(outcome)) => outcome,
        // After a panic, no other dissector gets the bytes, because it might show a password.
        // SAFETY: the buffer is that of the call, or of its last action.
        None => Ok(unsafe { sys::tvb_captured_length((*raw).tvb) }),
    };
    // SAFETY: the function has ended, and has dropped its variables.
    unsafe {
        match outcome {
            Ok(accepted) => ((*raw).action, (*raw).result) = (sys::KRAFT_RETURN, accepted as c_int),
            Err(exception) => {
                ((*raw).action, (*raw).catches, (*raw).exception) = (sys::KRAFT_THROW, false, exception.0);
            }
        }
    }
}
