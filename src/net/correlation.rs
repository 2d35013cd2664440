//! Requests that wait for their response.
//!
//! On each connection, Kafka identifies a response only by its correlation id. A server answers in order. If several requests
//! with the same id wait, the response belongs to the first of them that was not skipped.

use std::collections::BTreeMap;

use crate::bytes::pdu::PduId;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::schema::messages::{JOIN_GROUP_REQUEST, SYNC_GROUP_REQUEST};

/// The first bytes of an incomplete correlation id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CorrelationIdPrefix {
    bytes: [u8; 3],
    len: u8,
}

impl CorrelationIdPrefix {
    /// Takes the bytes of an incomplete correlation id. The result is empty if the id is complete.
    pub(crate) fn new(bytes: &[u8]) -> CorrelationIdPrefix {
        let mut beginning = CorrelationIdPrefix::default();
        if let Some(there) = beginning.bytes.get_mut(..bytes.len()) {
            there.copy_from_slice(bytes);
            beginning.len = bytes.len() as u8;
        }
        beginning
    }

    /// Whether this correlation id starts with these bytes.
    fn matches(self, correlation_id: i32) -> bool {
        self.len > 0
            && correlation_id
                .to_be_bytes()
                .starts_with(&self.bytes[..usize::from(self.len)])
    }
}

/// A request that waits for its response.
#[derive(Clone, Debug)]
pub(crate) struct Exchange<F> {
    /// The request.
    pub(crate) request: PduId,
    /// API key and version.
    pub(crate) api: (i16, i16),
    /// When it was sent.
    pub(crate) sent_at: Timestamp,
    /// Its size in bytes.
    pub(crate) length: u32,
    /// What it asks for, as far as the response does not repeat it.
    pub(crate) fact: F,
}

impl<F> Exchange<F> {
    /// Whether a coordinator answers it only when all members of a group have come.
    pub(crate) fn waits_for_group(&self) -> bool {
        [JOIN_GROUP_REQUEST.key, SYNC_GROUP_REQUEST.key].contains(&self.api.0)
    }
}

/// The last call of a connection that was answered.
#[derive(Clone, Copy, Debug)]
struct LastResponse {
    correlation_id: i32,
    /// The newest request that was answered, and the last response.
    request: PduId,
    response: PduId,
    time: Timestamp,
}

/// The calls of a connection.
#[derive(Debug)]
pub(crate) struct InFlightRequests<F> {
    /// By correlation id, then in the order of the capture.
    pending: BTreeMap<(i32, PduId), Exchange<F>>,
    last_response: Option<LastResponse>,
}

impl<F> Default for InFlightRequests<F> {
    fn default() -> Self {
        InFlightRequests {
            pending: BTreeMap::new(),
            last_response: None,
        }
    }
}

impl<F> InFlightRequests<F> {
    /// Adds a request.
    pub(crate) fn add_request(&mut self, correlation_id: i32, call: Exchange<F>) {
        self.pending.insert((correlation_id, call.request), call);
    }

    /// The requests with this correlation id, from a request on.
    fn with_id(&self, id: i32, from: PduId) -> impl DoubleEndedIterator<Item = PduId> {
        self.pending
            .range((id, from)..=(id, PduId(u32::MAX)))
            .map(|((_, request), _)| *request)
    }

    /// Whether a request with this correlation id waits.
    pub(crate) fn contains(&self, correlation_id: i32) -> bool {
        self.with_id(correlation_id, PduId(0)).next().is_some()
    }

    /// Removes the call that a response answers.
    pub(crate) fn match_response(
        &mut self,
        correlation_id: i32,
        response: PduId,
        time: Timestamp,
    ) -> Option<Exchange<F>> {
        let last = self.last_response.map_or(PduId(0), |last| last.request);
        let is_next = |(id, request): &(i32, PduId)| *id == correlation_id && *request >= last;
        let call = match self.pending.first_entry().filter(|first| is_next(first.key())) {
            Some(first) => first.remove(),
            None => {
                // A server answers in order, so requests before the last answered one get no response any more.
                let skipped = || self.with_id(correlation_id, PduId(0)).next_back();
                let request = self.with_id(correlation_id, last).next().or_else(skipped)?;
                self.pending.remove(&(correlation_id, request))?
            }
        };
        self.last_response = Some(LastResponse {
            correlation_id,
            request: last.max(call.request),
            response,
            time,
        });
        Some(call)
    }

    /// The request of a response that ends within its correlation id: the only one that waits, if its id starts with the same bytes.
    /// It keeps waiting, because the complete response may still follow.
    pub(crate) fn match_partial_response(&self, beginning: CorrelationIdPrefix) -> Option<PduId> {
        let ((id, request), _) = self.pending.first_key_value().filter(|_| self.len() == 1)?;
        beginning.matches(*id).then_some(*request)
    }

    /// The call that the server has to answer next. Clients count their correlation ids upwards.
    pub(crate) fn next_expected(&self) -> Option<&Exchange<F>> {
        let Some(last) = self.last_response else {
            return self.pending.values().next();
        };
        let later = self.pending.range((last.correlation_id, PduId(u32::MAX))..).next();
        // A capture of several interfaces may have copies of requests that were answered.
        let again = || {
            self.pending
                .last_key_value()
                .filter(|((_, request), _)| *request > last.response)
        };
        later
            .or_else(again)
            .map(|(_, call)| call)
            .filter(|call| call.request >= last.request)
    }

    /// How long the connection was silent before a call; no time if nothing was answered before.
    pub(crate) fn idle_time_before(&self, call: &Exchange<F>) -> TimeDelta {
        self.last_response
            .map_or(TimeDelta::ZERO, |last| (call.sent_at - last.time).max(TimeDelta::ZERO))
    }

    /// Whether any call was answered.
    pub(crate) fn has_seen_response(&self) -> bool {
        self.last_response.is_some()
    }

    /// The number of calls that wait.
    pub(crate) fn len(&self) -> usize {
        self.pending.len()
    }

    /// Whether none waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// The requests that wait.
    pub(crate) fn requests(&self) -> impl Iterator<Item = PduId> {
        self.pending.keys().map(|(_, request)| *request)
    }

    /// Keeps only the [next](Calls::next) call and the `most` newest ones. Returns the number of others that could still be answered.
    pub(crate) fn evict_oldest(&mut self, most: usize) -> usize {
        let Some(surplus) = self.len().checked_sub(most).filter(|surplus| *surplus > 0) else {
            return 0;
        };
        let mut requests: Vec<PduId> = self.requests().collect();
        let (older, oldest_kept, _) = requests.select_nth_unstable(surplus);
        let next = self.next_expected().map(|call| call.request);
        self.pending
            .retain(|(_, request), _| request >= oldest_kept || Some(*request) == next);
        older
            .iter()
            .filter(|request| next.is_some_and(|next| **request > next))
            .count()
    }

    /// Frees what an empty list keeps for the next call.
    pub(crate) fn shrink(&mut self) {
        if self.is_empty() {
            self.pending = BTreeMap::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays requests (positive ids) and responses (negative ids). Returns the place of the request of each response, and of the call
    /// that is next.
    fn paired(ids: &[i32]) -> (Vec<Option<u32>>, Option<u32>) {
        let mut calls = InFlightRequests::default();
        let mut paired = Vec::new();
        let time = Timestamp(0);
        for (pdu, id) in (0..).map(PduId).zip(ids) {
            match *id > 0 {
                true => calls.add_request(
                    *id,
                    Exchange {
                        request: pdu,
                        api: (0, 0),
                        sent_at: time,
                        length: 0,
                        fact: (),
                    },
                ),
                false => paired.push(calls.match_response(-id, pdu, time).map(|call| call.request.0)),
            }
        }
        (paired, calls.next_expected().map(|call| call.request.0))
    }

    #[test]
    fn a_response_belongs_to_the_request_with_its_id() {
        assert_eq!(
            paired(&[1, 2, -2, -1, -1, -3]),
            (vec![Some(1), Some(0), None, None], None)
        );
    }

    #[test]
    fn an_id_that_is_outstanding_twice_is_answered_in_order() {
        assert_eq!(paired(&[7, 7, -7, -7, -7]).0, [Some(0), Some(1), None]);
    }

    #[test]
    fn a_request_that_was_skipped_does_not_take_a_later_response() {
        assert_eq!(paired(&[7, 8, -8, 7, -7]), (vec![Some(1), Some(3)], None));
    }

    #[test]
    fn the_next_call_is_neither_skipped_nor_a_copy() {
        assert_eq!(paired(&[1, 2, 3, 4, -2]).1, Some(2));
        assert_eq!(paired(&[1, 1, -1]).1, None);
        assert_eq!(paired(&[1, -1, 1]).1, Some(2));
    }
}
