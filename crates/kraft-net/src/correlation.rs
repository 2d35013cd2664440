//! Matches responses to requests.
//!
//! Within a connection, Kafka identifies a response only by its correlation id, and a server responds in request order.
//! If several pending requests have the same id, the response belongs to the first one that the server has not skipped.

use std::collections::BTreeMap;

use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::{JOIN_GROUP_REQUEST, SYNC_GROUP_REQUEST};
use kraft_protocol::util::{PduId, TimeDelta, Timestamp};

/// The first bytes of a correlation id, from a response that ends inside the id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CorrelationIdPrefix {
    bytes: [u8; 3],
    len: u8,
}

impl CorrelationIdPrefix {
    /// Stores up to three bytes. With four or more the id is complete, and the prefix is empty.
    pub fn new(bytes: &[u8]) -> CorrelationIdPrefix {
        let mut prefix = CorrelationIdPrefix::default();
        if let Some(destination) = prefix.bytes.get_mut(..bytes.len()) {
            destination.copy_from_slice(bytes);
            prefix.len = bytes.len() as u8;
        }
        prefix
    }

    /// Whether `correlation_id` starts with this prefix. An empty prefix matches nothing.
    fn matches(self, correlation_id: i32) -> bool {
        let prefix = &self.bytes[..usize::from(self.len)];
        !prefix.is_empty() && correlation_id.to_be_bytes().starts_with(prefix)
    }
}

/// A request and the data that is needed to interpret its response.
#[derive(Clone, Debug, Default)]
pub struct Exchange<F> {
    /// The PDU of the request.
    pub request: PduId,
    /// The API key and version.
    pub api: ApiVersion,
    /// When the request was sent.
    pub sent_at: Timestamp,
    /// The size of the request in bytes.
    pub length: u32,
    /// The content of the request, as far as the response does not repeat it.
    pub fact: F,
}

impl<F> Exchange<F> {
    /// Whether the group coordinator delays the response until all members have joined (JoinGroup, SyncGroup).
    pub fn waits_for_group(&self) -> bool {
        let key = self.api.key;
        api_waits_for_group(key)
    }
}

/// Whether a request with this API key waits for the other members of its group.
pub fn api_waits_for_group(key: i16) -> bool {
    key == JOIN_GROUP_REQUEST.key || key == SYNC_GROUP_REQUEST.key
}

/// The last response on a connection that matched a request.
#[derive(Clone, Copy, Debug)]
struct LastResponse {
    correlation_id: i32,
    /// The newest request that has a response. After an out-of-order response, that is not the request of `response`.
    newest_request: PduId,
    response: PduId,
    time: Timestamp,
}

/// The requests on one connection that have no response yet.
#[derive(Debug)]
pub struct InFlightRequests<F> {
    /// Sorted by correlation id, then in capture order. The values are boxed, because a `BTreeMap` node allocates room
    /// for eleven values, and most connections have only one pending request.
    pending: BTreeMap<(i32, PduId), Box<Exchange<F>>>,
    /// The allocation of the last completed request, which is reused for the next request.
    spare: Option<Box<Exchange<F>>>,
    last_response: Option<LastResponse>,
}

impl<F> Default for InFlightRequests<F> {
    fn default() -> Self {
        InFlightRequests {
            pending: BTreeMap::new(),
            spare: None,
            last_response: None,
        }
    }
}

impl<F: Default> InFlightRequests<F> {
    /// Adds a request that expects a response.
    pub fn add_request(&mut self, correlation_id: i32, exchange: Exchange<F>) {
        let mut stored = self.spare.take().unwrap_or_default();
        *stored = exchange;
        self.pending.insert((correlation_id, stored.request), stored);
    }

    /// The pending requests with this correlation id, in capture order, starting at `first`.
    fn with_id(&self, correlation_id: i32, first: PduId) -> impl DoubleEndedIterator<Item = PduId> {
        let keys = (correlation_id, first)..=(correlation_id, PduId(u32::MAX));
        self.pending.range(keys).map(|((_, request), _)| *request)
    }

    /// Whether a request with this correlation id is pending.
    pub fn contains(&self, correlation_id: i32) -> bool {
        self.first_with_id(correlation_id).is_some()
    }

    /// The API key and version of the oldest pending request with this correlation id.
    pub fn api_of(&self, correlation_id: i32) -> Option<ApiVersion> {
        let request = self.first_with_id(correlation_id)?;
        Some(self.pending.get(&(correlation_id, request))?.api)
    }

    /// The oldest pending request with this correlation id.
    pub fn first_with_id(&self, correlation_id: i32) -> Option<PduId> {
        self.with_id(correlation_id, PduId(0)).next()
    }

    /// Removes and returns the request that a response belongs to. Returns `None` if no pending request has its id.
    pub fn match_response(&mut self, correlation_id: i32, response: PduId, time: Timestamp) -> Option<Exchange<F>> {
        let newest_request = self.last_response.map_or(PduId(0), |last| last.newest_request);
        let mut stored = self.remove_request(correlation_id, newest_request)?;
        let exchange = std::mem::take(&mut *stored);
        self.spare = Some(stored);
        self.last_response = Some(LastResponse {
            correlation_id,
            newest_request: newest_request.max(exchange.request),
            response,
            time,
        });
        Some(exchange)
    }

    /// Removes the first request with this correlation id from `first` on, or else the last one before `first`.
    fn remove_request(&mut self, correlation_id: i32, first: PduId) -> Option<Box<Exchange<F>>> {
        // Fast path: nearly always, the response belongs to the first entry.
        let entry = self.pending.first_entry()?;
        let (entry_id, entry_request) = *entry.key();
        if entry_id == correlation_id && entry_request >= first {
            return Some(entry.remove());
        }

        // A server responds in order, so the requests before `first` normally get no response any more.
        let request = match self.with_id(correlation_id, first).next() {
            Some(request) => request,
            None => self.with_id(correlation_id, PduId(0)).next_back()?,
        };
        self.pending.remove(&(correlation_id, request))
    }

    /// The request of a response that ends inside its correlation id. Returns `None` unless exactly one request is
    /// pending and its id starts with `prefix`. The request stays pending, because the complete response may follow.
    pub fn match_partial_response(&self, prefix: CorrelationIdPrefix) -> Option<PduId> {
        let (&(correlation_id, request), _) = self.pending.first_key_value()?;
        if self.len() == 1 && prefix.matches(correlation_id) {
            Some(request)
        } else {
            None
        }
    }

    /// The request that the server has to respond to next, given that clients count correlation ids upwards. Returns
    /// `None` if no request is pending, apart from skipped ones and those with a repeated id.
    pub fn next_expected(&self) -> Option<&Exchange<F>> {
        let Some(last) = self.last_response else {
            return self.first();
        };

        let mut higher_ids = self.pending.range((last.correlation_id, PduId(u32::MAX))..);
        let next = match higher_ids.next() {
            Some((_, exchange)) => exchange,
            None => {
                // If a client has used an id twice, the last response may have been meant for either request.
                let (_, exchange) = self.pending.last_key_value()?;
                if exchange.request <= last.response {
                    return None;
                }
                exchange
            }
        };
        if next.request >= last.newest_request {
            Some(next)
        } else {
            None
        }
    }

    /// The time from the last response to the request of `exchange`. Zero if there was no response before it.
    pub fn idle_time_before(&self, exchange: &Exchange<F>) -> TimeDelta {
        match self.last_response {
            Some(last) => (exchange.sent_at - last.time).max(TimeDelta::ZERO),
            None => TimeDelta::ZERO,
        }
    }

    /// The pending request with the lowest correlation id. Clients count upwards, so it is usually the oldest one.
    pub fn first(&self) -> Option<&Exchange<F>> {
        self.pending.values().next().map(Box::as_ref)
    }

    /// The correlation id of the last response that matched a request, if there was one.
    pub fn last_correlation_id(&self) -> Option<i32> {
        self.last_response.map(|last| last.correlation_id)
    }

    /// Whether a later request than this one has got its response. A server responds in order, so this one gets none any more.
    pub fn has_passed(&self, request: PduId) -> bool {
        self.last_response.is_some_and(|last| last.newest_request > request)
    }

    /// Whether any response has matched a request.
    pub fn has_seen_response(&self) -> bool {
        self.last_response.is_some()
    }

    /// The number of pending requests.
    pub fn len(&self) -> usize {
        self.pending.len()
    }

    /// Whether no request is pending.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// The pending requests, sorted by correlation id.
    pub fn iter(&self) -> impl Iterator<Item = &Exchange<F>> {
        self.pending.values().map(Box::as_ref)
    }

    /// What was kept of each pending request, for updating.
    pub fn facts_mut(&mut self) -> impl Iterator<Item = &mut F> {
        self.pending.values_mut().map(|exchange| &mut exchange.fact)
    }

    /// The PDUs of the pending requests, sorted by correlation id.
    pub fn requests(&self) -> impl Iterator<Item = PduId> {
        self.pending.keys().map(|(_, request)| *request)
    }

    /// Evicts all but the `keep` newest requests and the [next expected](InFlightRequests::next_expected) one. Returns
    /// the number of evicted requests that could still have received a response.
    pub fn evict_oldest(&mut self, keep: usize) -> usize {
        if self.len() <= keep {
            return 0;
        }
        let surplus = self.len() - keep;
        let mut requests: Vec<PduId> = self.requests().collect();
        let (older, oldest_kept, _) = requests.select_nth_unstable(surplus);

        let next = self.next_expected().map(|exchange| exchange.request);
        self.pending
            .retain(|(_, request), _| request >= oldest_kept || Some(*request) == next);
        match next {
            Some(next) => older.iter().filter(|request| **request > next).count(),
            None => 0,
        }
    }

    /// Frees the memory that is kept for the next request.
    pub fn shrink(&mut self) {
        self.spare = None;
        if self.is_empty() {
            self.pending = BTreeMap::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::schema::messages::PRODUCE_REQUEST;

    use super::*;

    struct Matches {
        /// For each response, the index of its request.
        requests: Vec<Option<u32>>,
        /// The index of the request whose response is expected next.
        next_expected: Option<u32>,
    }

    /// Replays requests (positive correlation ids) and responses (negated ids).
    fn replay(ids: &[i32]) -> Matches {
        let mut in_flight = InFlightRequests::default();
        let mut requests = Vec::new();
        let time = Timestamp(0);
        for (index, &id) in ids.iter().enumerate() {
            let pdu = PduId(index as u32);
            if id > 0 {
                in_flight.add_request(
                    id,
                    Exchange {
                        request: pdu,
                        api: ApiVersion::new(PRODUCE_REQUEST.key, 0),
                        sent_at: time,
                        length: 0,
                        fact: (),
                    },
                );
            } else {
                let exchange = in_flight.match_response(-id, pdu, time);
                requests.push(exchange.map(|exchange| exchange.request.0));
            }
        }
        let next_expected = in_flight.next_expected().map(|exchange| exchange.request.0);
        Matches {
            requests,
            next_expected,
        }
    }

    #[test]
    fn a_response_matches_the_request_with_its_id() {
        let matches = replay(&[1, 2, -2, -1, -1, -3]);
        assert_eq!(matches.requests, [Some(1), Some(0), None, None]);
        assert_eq!(matches.next_expected, None);
    }

    #[test]
    fn requests_with_the_same_id_match_in_order() {
        assert_eq!(replay(&[7, 7, -7, -7, -7]).requests, [Some(0), Some(1), None]);
    }

    #[test]
    fn a_skipped_request_does_not_match_a_later_response() {
        let matches = replay(&[7, 8, -8, 7, -7]);
        assert_eq!(matches.requests, [Some(1), Some(3)]);
        assert_eq!(matches.next_expected, None);
    }

    #[test]
    fn the_next_expected_request_is_neither_skipped_nor_a_duplicate() {
        assert_eq!(replay(&[1, 2, 3, 4, -2]).next_expected, Some(2));
        assert_eq!(replay(&[1, 1, -1]).next_expected, None);
        assert_eq!(replay(&[1, -1, 1]).next_expected, Some(2));
    }
}
