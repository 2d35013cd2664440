//! The PDUs that are copies of others, from the far side of a NAT or of a TCP proxy. A copy is decoded like any other
//! PDU, but it is neither counted nor diagnosed.

use std::collections::{BTreeMap, VecDeque};

use foldhash::{HashMap, HashSet};
use kraft_net::{ProxyHost, RelayedRequests};
use kraft_protocol::util::{Cache, ConnectionId, Endpoint, FrameRef, Name, PduId, limits};

use crate::facts::ClientKey;

/// The maximum number of proxies that are remembered. One that was evicted has to be proven again.
const MAX_PROXIES: usize = 1024;

/// A connection is no longer compared with others after this many exchanges that were not forwarded. A proxy forwards
/// all of them, so only the start of the capture can hide the first few.
const MAX_UNRELATED_EXCHANGES: u8 = 16;

/// Whether a PDU is an original, which is counted and diagnosed, or a copy of another PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStatus {
    /// The PDU counts.
    Original,
    /// The PDU looks like one that a proxy has forwarded. The response on the other leg will decide.
    Suspected,
    /// The PDU is on the far leg of a proxy. That on the client's leg counts in its place.
    Forwarded,
    /// The packets of the PDU were captured twice, and the others count.
    Duplicate,
}

impl CopyStatus {
    /// Whether another PDU counts in the place of this one.
    pub const fn is_copy(self) -> bool {
        matches!(self, CopyStatus::Forwarded | CopyStatus::Duplicate)
    }
}

/// The ways in which the messages of a connection may be in the capture twice.
#[derive(Debug, Default)]
pub struct CopyRelation {
    /// Whether another connection has the same packets, and counts in its place.
    pub is_duplicate: bool,
    /// The separate connection on which retransmitted or duplicate bytes of this connection are decoded. `None` until
    /// Wireshark passes such bytes to the dissector.
    pub(crate) repeats: Option<ConnectionId>,
    /// The local proxy to which the connection is redirected. Its endpoints have the original server.
    pub sidecar: Option<Endpoint>,
    /// The role of the connection as a leg of a TCP proxy.
    pub proxy: ProxyLeg,
}

/// The role of a connection as a leg of a TCP proxy.
#[derive(Debug, Default)]
pub struct ProxyLeg {
    /// Whether a proxy has ever forwarded a request from this connection, or to it.
    pub(crate) is_proven: bool,
    /// Whether the connection comes from a proxy, and the last request on it was a copy.
    pub is_outbound: bool,
    /// Whether a request has looked like a copy, but has got another response than its supposed original.
    pub is_refuted: bool,
    /// The number of completed exchanges, up to 255.
    pub exchanges: u8,
}

impl ProxyLeg {
    /// Whether the requests on the connection are worth comparing with those on others.
    pub(crate) const fn is_watched(&self) -> bool {
        self.is_proven || self.exchanges < MAX_UNRELATED_EXCHANGES
    }
}

/// A PDU with the status [`CopyStatus::Suspected`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SuspectedPdu {
    /// The number of the PDU in the capture.
    pub id: PduId,
    /// The connection that carries the PDU.
    pub connection: ConnectionId,
    /// The client of that connection, which may be a proxy.
    pub client: ClientKey,
    /// The host that the packets come from. With a PROXY header, that is not the client's.
    pub(crate) sender: ProxyHost,
    /// The server of that connection.
    pub server: Endpoint,
}

/// The status of all PDUs.
#[derive(Debug, Default)]
pub struct Copies {
    /// The requests that a proxy may be forwarding.
    pub(crate) relayed: RelayedRequests,
    /// The hosts that are proven to forward requests, each with the address from which it has last done so.
    pub proxies: Cache<ProxyHost, ProxyHost, MAX_PROXIES>,
    /// The servers that are proven to renumber the requests that they forward, each with the server that gets them.
    pub(crate) renumbering_routes: Cache<(Endpoint, Endpoint), (), MAX_PROXIES>,
    /// The hosts whose sidecars get requests in plaintext, each with the server of those requests.
    pub(crate) plaintext_sidecars: Cache<(Name, Endpoint), (), MAX_PROXIES>,
    /// The PDUs that are copies, or were ever suspected.
    statuses: HashMap<PduId, CopyStatus>,
    /// The frame of the client's request, for each request that is forwarded or was ever suspected.
    pub(crate) original_frames: HashMap<PduId, FrameRef>,
    /// The PDUs that are suspected now, by their connections.
    suspects: HashMap<ConnectionId, Vec<SuspectedPdu>>,
    suspect_count: usize,
    /// Those connections, by the senders of their suspects.
    suspect_connections: HashMap<ProxyHost, HashSet<ConnectionId>>,
    /// The suspects that were decided last, with the latest at the end.
    latest_decided: VecDeque<PduId>,
    /// The number of all suspects that were decided.
    decisions: u64,
    /// The number of requests that a limit has kept from being compared, by their servers, which are not proven to be proxies.
    dropped_at: Cache<ProxyHost, u64, MAX_PROXIES>,
    /// The number of requests that may count twice because of a limit.
    pub uncompared: u64,
}

impl Copies {
    /// Whether a PDU counts, as far as is known.
    #[inline]
    pub fn status(&self, pdu: PduId) -> CopyStatus {
        self.statuses.get(&pdu).copied().unwrap_or(CopyStatus::Original)
    }

    /// The frame of the client's request, if this `request` is forwarded or suspected, and that one was captured.
    pub fn original_frame(&self, request: PduId) -> Option<FrameRef> {
        self.original_frames.get(&request).copied()
    }

    /// Whether there is room for another suspected request.
    pub(crate) const fn can_suspect(&self) -> bool {
        self.suspect_count < limits::PROXIED_REQUESTS
    }

    /// Counts a request to `server` that a limit has kept from being compared. That only matters if the server is a proxy.
    pub(crate) fn add_dropped(&mut self, server: ProxyHost) {
        if self.proxies.get(&server).is_some() {
            self.uncompared += 1;
        } else {
            *self.dropped_at.entry(server) += 1;
        }
    }

    /// Records that `host` is a proxy that connects from `sender`. Returns the suspects from there, which are now copies.
    pub(crate) fn add_proxy(&mut self, host: ProxyHost, sender: ProxyHost) -> Vec<SuspectedPdu> {
        self.proxies.insert(host, sender);
        self.uncompared += self.dropped_at.remove(&host).unwrap_or(0);
        let mut connections = Vec::from_iter(self.suspect_connections.remove(&sender).unwrap_or_default());
        connections.sort_unstable_by_key(|connection| connection.0);
        let decide = |connection| self.decide(connection, CopyStatus::Forwarded);
        connections.into_iter().flat_map(decide).collect()
    }

    /// Records that a new PDU is a copy.
    pub(crate) fn add_copy(&mut self, pdu: PduId, status: CopyStatus) {
        self.statuses.insert(pdu, status);
    }

    /// Records that a new PDU may be a copy.
    pub(crate) fn add_suspect(&mut self, suspect: SuspectedPdu) {
        self.statuses.insert(suspect.id, CopyStatus::Suspected);
        self.suspects.entry(suspect.connection).or_default().push(suspect);
        self.suspect_count += 1;
        let of_sender = self.suspect_connections.entry(suspect.sender).or_default();
        of_sender.insert(suspect.connection);
    }

    /// Gives the suspected PDUs of a connection their final status, and returns them.
    pub(crate) fn decide(&mut self, connection: ConnectionId, status: CopyStatus) -> Vec<SuspectedPdu> {
        let decided = self.suspects.remove(&connection).unwrap_or_default();
        self.suspect_count -= decided.len();
        self.decisions += decided.len() as u64;
        for suspect in &decided {
            self.statuses.insert(suspect.id, status);
            if let Some(of_sender) = self.suspect_connections.get_mut(&suspect.sender)
                && of_sender.remove(&connection)
                && of_sender.is_empty()
            {
                self.suspect_connections.remove(&suspect.sender);
            }
            if self.latest_decided.len() == limits::PROXIED_REQUESTS {
                self.latest_decided.pop_front();
            }
            self.latest_decided.push_back(suspect.id);
        }
        decided
    }

    /// The suspects that were decided after this number of [decisions](Self::decisions); `None` if not all are remembered.
    fn decided_after(&self, decisions: u64) -> Option<Vec<PduId>> {
        let count = usize::try_from(self.decisions.checked_sub(decisions)?).ok()?;
        let start = self.latest_decided.len().checked_sub(count)?;
        Some(self.latest_decided.range(start..).copied().collect())
    }

    /// The PDUs that are suspected now.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = PduId> {
        self.suspects.values().flatten().map(|suspect| suspect.id)
    }

    /// Evicts the status of all PDUs except `needed`.
    pub(crate) fn keep_only(&mut self, needed: &HashSet<PduId>) {
        self.statuses.retain(|pdu, _| needed.contains(pdu));
        self.original_frames.retain(|pdu, _| needed.contains(pdu));
    }
}

/// Holds something for each suspected PDU until that is decided.
#[derive(Debug)]
pub struct HeldSuspects<T> {
    suspected: BTreeMap<PduId, T>,
    /// The value of [`Copies::decisions`] when `suspected` was last checked.
    decisions: u64,
}

impl<T> Default for HeldSuspects<T> {
    fn default() -> Self {
        HeldSuspects {
            suspected: BTreeMap::new(),
            decisions: 0,
        }
    }
}

impl<T> HeldSuspects<T> {
    /// Adds a PDU that is suspected now.
    pub fn push(&mut self, pdu: PduId, value: T) {
        self.suspected.insert(pdu, value);
    }

    /// Removes the PDUs that were decided since the last call, in capture order. Each comes with whether it is a copy.
    #[inline]
    pub fn take_decided(&mut self, copies: &Copies) -> Vec<(T, bool)> {
        let since = std::mem::replace(&mut self.decisions, copies.decisions);
        if since == copies.decisions || self.suspected.is_empty() {
            return Vec::new();
        }
        let all = || self.suspected.keys().copied().collect();
        let mut candidates = copies.decided_after(since).unwrap_or_else(all);
        candidates.retain(|pdu| copies.status(*pdu) != CopyStatus::Suspected);
        candidates.sort_unstable();
        let take = |pdu| Some((self.suspected.remove(&pdu)?, copies.status(pdu).is_copy()));
        candidates.into_iter().filter_map(take).collect()
    }

    /// Like [`take_decided`](Self::take_decided), but removes all PDUs. In doubt, a PDU is no copy.
    pub fn take_all(&mut self, copies: &Copies) -> Vec<(T, bool)> {
        let all = std::mem::take(&mut self.suspected).into_iter();
        all.map(|(pdu, value)| (value, copies.status(pdu).is_copy())).collect()
    }
}

/// A filter for something that counts PDUs: it drops the copies, and holds suspected PDUs back until they are decided.
#[derive(Debug)]
pub struct OriginalsOnly<T> {
    suspects: HeldSuspects<T>,
    /// The PDUs that have turned out to be originals, in capture order.
    released: VecDeque<T>,
}

impl<T> Default for OriginalsOnly<T> {
    fn default() -> Self {
        OriginalsOnly {
            suspects: HeldSuspects::default(),
            released: VecDeque::new(),
        }
    }
}

impl<T> OriginalsOnly<T> {
    /// Whether a PDU counts now. If it is suspected, the result of `to_owned` is held back.
    pub fn admits(&mut self, pdu: PduId, copies: &Copies, to_owned: impl FnOnce() -> T) -> bool {
        let status = copies.status(pdu);
        if status == CopyStatus::Suspected {
            self.suspects.push(pdu, to_owned());
        }
        status == CopyStatus::Original
    }

    /// Adds a PDU for [`next_released`](Self::next_released), unless it is a copy. A suspected one is held back.
    pub fn push(&mut self, pdu: PduId, copies: &Copies, value: T) {
        match copies.status(pdu) {
            CopyStatus::Original => self.released.push_back(value),
            CopyStatus::Suspected => self.suspects.push(pdu, value),
            CopyStatus::Forwarded | CopyStatus::Duplicate => {}
        }
    }

    /// Removes the next PDU that was held back and has turned out to be an original. Returns `None` if there is none.
    pub fn next_released(&mut self, copies: &Copies) -> Option<T> {
        let decided = self.suspects.take_decided(copies);
        self.release_originals(decided);
        self.released.pop_front()
    }

    /// Removes all PDUs that were held back and are not known to be copies. In doubt, a PDU counts.
    pub fn release_all(&mut self, copies: &Copies) -> Vec<T> {
        let all = self.suspects.take_all(copies);
        self.release_originals(all);
        std::mem::take(&mut self.released).into()
    }

    fn release_originals(&mut self, decided: Vec<(T, bool)>) {
        for (value, is_copy) in decided {
            if !is_copy {
                self.released.push_back(value);
            }
        }
    }
}
