//! Finds the requests that a TCP proxy forwards, in a capture that has both of its legs.
//!
//! ```text
//! client ── inbound request ──► proxy ── outbound request ──► broker
//!        ◄─ response ──────────       ◄─ response ──────────
//! ```
//!
//! The two legs have different sequence numbers, so only the messages can show that they belong together. An outbound
//! exchange is a copy of an inbound one if the requests have the same bytes, the responses have the same bytes, it
//! starts at the host at which the inbound one ends, and it is nested within the inbound one in time. A proxy that knows
//! Kafka may change the correlation id, so a request can also be watched [without it](WatchedRequest::unnumbered).
//!
//! A loopback address does not say which other addresses its host has. So any host may forward a request to such an
//! address, as `docker-proxy` does from a published port on localhost to a container.

use std::hash::{BuildHasher, Hash};

use foldhash::fast::FixedState;
use kraft_protocol::util::{BoundedMap, ConnectionId, Endpoint, FrameRef, Name, NameTable, PduId, is_loopback, limits};
use smallvec::SmallVec;

/// The maximum number of different requests that wait for their copy or for their response. Both legs are watched, most of them twice.
const MAX_REQUESTS: usize = 4 * limits::PROXIED_REQUESTS;
/// The maximum number of identical requests that are told apart. Clients of one kind start with the same request.
const MAX_IDENTICAL: usize = 64;

/// A hash of the parts of a message that a proxy does not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MessageHash(u64);

impl MessageHash {
    /// Hashes these parts.
    pub fn of(parts: impl Hash) -> MessageHash {
        MessageHash(FixedState::default().hash_one(parts))
    }

    /// Hashes the captured bytes of a request, which start with its size, apart from the correlation id.
    pub fn of_request(captured: &[u8]) -> MessageHash {
        MessageHash::of((captured.get(..8), captured.get(12..)))
    }

    /// Hashes the captured bytes of a response, which start with its size, apart from the correlation id.
    pub fn of_response(captured: &[u8]) -> MessageHash {
        MessageHash::of((captured.get(..4), captured.get(8..)))
    }
}

/// A host that may be a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProxyHost {
    /// The host of the capture, by any of its loopback addresses.
    Loopback,
    /// The host with this address.
    Address(Name),
}

impl ProxyHost {
    /// The host that has an address.
    pub fn of(address: Name, names: &NameTable) -> ProxyHost {
        if is_loopback(&names.bytes(address)) {
            ProxyHost::Loopback
        } else {
            ProxyHost::Address(address)
        }
    }

    /// The host of a client of `server`. From a loopback address, such as Istio's 127.0.0.6, it only reaches its own host.
    pub fn of_client(client: Name, server: Endpoint, names: &NameTable) -> ProxyHost {
        match ProxyHost::of(client, names) {
            ProxyHost::Loopback => ProxyHost::of(server.host, names),
            host @ ProxyHost::Address(_) => host,
        }
    }
}

/// A request, and the connection on which it was sent.
#[derive(Clone, Copy, Debug)]
pub struct WatchedRequest {
    /// The PDU of the request.
    pub id: PduId,
    /// The frame that completes it.
    pub frame: FrameRef,
    /// The hash of its bytes.
    pub hash: MessageHash,
    /// The correlation id that its copy must have; `None` for any.
    pub correlation_id: Option<i32>,
    /// The connection on which it was sent.
    pub connection: ConnectionId,
    /// The host that has sent it.
    pub sender: ProxyHost,
    /// The host that has received it.
    pub receiver: ProxyHost,
    /// The address to which it was sent.
    pub server: Endpoint,
}

impl WatchedRequest {
    /// The request as a proxy that renumbers it would have to forward it.
    pub const fn unnumbered(self) -> WatchedRequest {
        WatchedRequest {
            correlation_id: None,
            ..self
        }
    }

    const fn key_at(&self, proxy: ProxyHost) -> RequestKey {
        (proxy, self.hash, self.correlation_id)
    }

    /// The hosts at which the original may have arrived, if this request is a copy.
    fn possible_proxies(&self) -> impl Iterator<Item = ProxyHost> {
        let hosts = [self.sender, ProxyHost::Loopback];
        // A request that stays on its host does not go to a container.
        let count = if self.is_local() { 1 } else { 2 };
        hosts.into_iter().take(count)
    }

    /// Whether the request stays on its host.
    pub fn is_local(&self) -> bool {
        self.sender == self.receiver
    }
}

/// The conclusion about an outbound request from the response to an inbound one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayOutcome {
    /// An outbound exchange from this host to this server was nested in the inbound one, and had the same bytes.
    Nested(ProxyHost, Endpoint),
    /// The inbound exchange has ended while the one on this connection has no response, at least not in the capture.
    Unconfirmed(ConnectionId),
    /// The exchange on this connection has got another response, so it only looked like a copy.
    Refuted(ConnectionId),
}

/// A request that may be the copy of an inbound one.
#[derive(Clone, Copy, Debug)]
struct OutboundRequest {
    id: PduId,
    connection: ConnectionId,
    sender: ProxyHost,
    server: Endpoint,
    /// The hash of the response, once it was captured.
    response: Option<MessageHash>,
}

/// The identical requests to and from one host. Any outbound one may belong to any inbound one.
#[derive(Debug, Default)]
struct IdenticalRequests {
    inbound: SmallVec<WatchedRequest, 1>,
    outbound: SmallVec<OutboundRequest, 1>,
}

/// The host that may be a proxy, and the hash and the correlation id of a request.
type RequestKey = (ProxyHost, MessageHash, Option<i32>);

/// The requests that a proxy may be forwarding.
#[derive(Debug, Default)]
pub struct RelayedRequests {
    requests: BoundedMap<RequestKey, IdenticalRequests, MAX_REQUESTS>,
    /// Whether there were ever too many identical requests.
    has_overflowed: bool,
}

impl RelayedRequests {
    /// Records a request that its server may forward. Identical ones that a close has left without a response are evicted.
    pub fn add_inbound(&mut self, request: WatchedRequest, is_open: impl Fn(ConnectionId) -> bool) {
        let identical = self.requests.entry(request.key_at(request.receiver));
        identical.inbound.retain(|inbound| is_open(inbound.connection));
        identical.outbound.retain(|outbound| is_open(outbound.connection));
        if identical.inbound.len() < MAX_IDENTICAL {
            identical.inbound.push(request);
        } else {
            self.has_overflowed = true;
        }
    }

    /// Whether a limit has kept out a request that was [added](Self::add_inbound), and has no response yet.
    pub fn has_dropped(&self, request: &WatchedRequest) -> bool {
        if !self.has_overflowed && self.requests.evictions() == 0 {
            return false;
        }
        let identical = self.requests.get(&request.key_at(request.receiver));
        identical.is_none_or(|identical| identical.inbound.iter().all(|inbound| inbound.id != request.id))
    }

    /// The inbound request of which `request` may be the copy: its sender has received the same bytes, and has neither
    /// forwarded them nor responded. Returns `None` if there is no such request that `is_plausible`.
    pub fn find_inbound(
        &self,
        request: &WatchedRequest,
        is_plausible: impl Fn(&WatchedRequest) -> bool,
    ) -> Option<WatchedRequest> {
        // Two requests to the same server come from two clients, unless a sidecar on its host passes one on.
        let is_candidate = |inbound: &&WatchedRequest| {
            let is_other_leg = inbound.server != request.server || (request.is_local() && !inbound.is_local());
            is_other_leg && is_plausible(inbound)
        };
        request.possible_proxies().find_map(|proxy| {
            let identical = self.requests.get(&request.key_at(proxy))?;
            let mut candidates = identical.inbound.iter().filter(is_candidate);
            candidates.nth(identical.outbound.len()).copied()
        })
    }

    /// Records a request for which [`find_inbound`](Self::find_inbound) has found `inbound`.
    pub fn add_outbound(&mut self, inbound: &WatchedRequest, request: &WatchedRequest) {
        let identical = self.requests.entry(inbound.key_at(inbound.receiver));
        identical.outbound.push(OutboundRequest {
            id: request.id,
            connection: request.connection,
            sender: request.sender,
            server: request.server,
            response: None,
        });
    }

    /// Processes the response to a watched request. Returns `None` if it shows nothing about any outbound request.
    pub fn on_response(
        &mut self,
        request: &WatchedRequest,
        response: impl Fn() -> MessageHash,
    ) -> Option<RelayOutcome> {
        for proxy in request.possible_proxies() {
            let Some(identical) = self.requests.get_mut(&request.key_at(proxy)) else {
                continue;
            };
            if let Some(outbound) = identical.outbound.iter_mut().find(|outbound| outbound.id == request.id) {
                outbound.response = Some(response());
            }
        }

        let key = request.key_at(request.receiver);
        let identical = self.requests.get_mut(&key)?;
        let outcome = identical.complete_inbound(request.id, response);
        if identical.inbound.is_empty() && identical.outbound.is_empty() {
            self.requests.remove(&key);
        }
        outcome
    }
}

impl IdenticalRequests {
    /// Removes an inbound request that has got its response. If that settles whether an outbound request is a copy,
    /// also removes the outbound request and returns the outcome.
    fn complete_inbound(&mut self, request: PduId, response: impl Fn() -> MessageHash) -> Option<RelayOutcome> {
        self.inbound.retain(|inbound| inbound.id != request);
        if self.outbound.is_empty() {
            return None;
        }

        let response = Some(response());
        let is_nested = |outbound: &OutboundRequest| outbound.id > request && outbound.response == response;
        if let Some(index) = self.outbound.iter().position(is_nested) {
            let outbound = self.outbound.remove(index);
            return Some(RelayOutcome::Nested(outbound.sender, outbound.server));
        }
        if self.outbound.len() <= self.inbound.len() {
            return None;
        }
        let surplus = self.outbound.pop()?;
        if surplus.response.is_none() || surplus.response == response {
            Some(RelayOutcome::Unconfirmed(surplus.connection))
        } else {
            Some(RelayOutcome::Refuted(surplus.connection))
        }
    }
}
