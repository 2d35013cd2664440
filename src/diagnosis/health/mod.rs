//! Defines what working means, with a module for each kind of component. These modules only record marks.
//!
//! Most marks are recorded when a message or an event shows them. Those that depend on silence, such as a request without
//! a response, are added when a report is made, and are not kept: a live capture may still bring the response.

mod broker;
mod client;
mod commit_habits;
mod commits;
mod control;
mod endpoint;
mod group;
pub(super) mod latency;
mod partition;
mod producer;
mod quorum;
mod reader;
mod transactions;

use std::collections::BTreeMap;

use super::component::Component;
use super::marks::{Failure, Marks, Symptoms};
use crate::facts::errors::ResponseErrors;
use crate::facts::message::SeenMessage;
use crate::findings::check::{EventContext, RuleContext};
use crate::findings::subject::Who;
use crate::net::correlation::Exchange;
use crate::rules::protocol::batches::BatchChecker;
use crate::schema::messages::{FETCH_RESPONSE, PRODUCE_RESPONSE};
use crate::state::connection::PendingRequest;
use crate::state::producer_account::Duplicates;
use crate::state::reader_account::{ReaderChange, ReaderKey};
use crate::state::{State, Transition};
use crate::util::name::{Endpoint, Name};
use crate::util::pdu::{ConnectionId, FrameRef, PduId, PduRef};

pub(super) use broker::component as broker_component;
pub(crate) use client::outstanding_request;

/// The marks of all components, and what is needed to record further ones. Only reports and tables read it.
#[derive(Debug, Default)]
pub struct Health {
    /// Whether nobody will ask for a report, so that nothing is recorded.
    pub(crate) is_skipped: bool,
    /// The checker of record batches, whose violations only a report shows.
    pub(crate) batches: BatchChecker,
    pub(super) marks: Marks,
    /// The frames without a PDU in which a connection has failed, in capture order.
    failed_frames: Vec<u32>,
    errors: client::OpenErrors,
}

impl Health {
    /// Processes the records that a Produce request may write for the second time.
    pub(crate) fn on_duplicates(&mut self, duplicates: Duplicates, request: &SeenMessage, state: &State) {
        producer::on_duplicates(duplicates, request, &mut self.marks, state);
    }

    /// Processes something that a response has changed in the account of a reader.
    pub(crate) fn on_reader_change(
        &mut self,
        key: ReaderKey,
        change: ReaderChange,
        response: &SeenMessage,
        state: &State,
    ) {
        reader::on_change(key, change, response, &mut self.marks, state);
    }

    /// Processes a response whose request was captured.
    pub(crate) fn on_response(
        &mut self,
        response: &SeenMessage,
        exchange: &Exchange<PendingRequest>,
        errors: &ResponseErrors,
        state: &State,
    ) {
        if self.is_skipped {
            return;
        }
        let marks = &mut self.marks;
        if !response.is_forwarded {
            endpoint::on_response(response, marks, state);
        }
        // The broker and the quorum answer for the requests of the control plane.
        if exchange.fact.info.is_controller_request() {
            return;
        }
        client::on_response(response, exchange, errors, marks, state);
        self.errors.on_response(response, exchange, errors, marks, state);
        match response.kind.id {
            id if id == PRODUCE_RESPONSE.id => producer::on_response(response, marks, state),
            id if id == FETCH_RESPONSE.id => partition::on_fetch_response(response, marks, state),

            _ => {}
        }
    }

    /// Processes a message of a group, a broker or a quorum, before it changes the state. `requester` has sent the
    /// request of its exchange.
    pub(crate) fn on_facts(&mut self, facts: &RuleContext, requester: Who) {
        let state = facts.state;
        let marks = &mut self.marks;
        control::on_response(facts, requester, marks);
        client::on_metadata(facts, marks);
        group::on_message(facts, marks, state);
        commit_habits::on_message(facts, marks, state);
        broker::on_message(facts, marks, state);
        quorum::on_message(facts, marks, state);
    }

    /// Processes something that the message `at` has changed in the state.
    pub(crate) fn on_transition(&mut self, transition: &Transition, at: PduRef, state: &State) {
        match transition {
            _ if self.is_skipped => {}
            Transition::Broker(cluster, id, steps) => {
                let broker = broker::component(Some(*cluster), *id, state);
                broker::on_steps(broker, steps, at, &mut self.marks, state);
            }
            Transition::Partition(change) => partition::on_change(change, at, &mut self.marks, state),
        }
    }

    /// Processes an event of TCP or TLS, before it changes the state.
    pub(crate) fn on_event(&mut self, event: &EventContext) {
        if self.is_skipped {
            return;
        }
        let has_request_failed = client::on_close(event, &mut self.marks);
        if endpoint::on_event(event, &mut self.marks) || has_request_failed {
            self.failed_frames.push(event.at.frame);
        }
    }

    /// Processes a response on a TLS connection that cannot be decrypted.
    pub(crate) fn on_encrypted_response(&mut self, connection: ConnectionId, at: FrameRef, state: &State) {
        if !self.is_skipped {
            endpoint::on_encrypted_response(connection, at, &mut self.marks, state);
        }
    }

    /// Records that DNS has resolved a name that `client_host` had looked up in vain.
    pub(crate) fn on_name_resolved(&mut self, client_host: Name, name: Name, at: FrameRef, state: &State) {
        let server = Endpoint::host_only(name);
        self.marks
            .recovery(Component::Endpoint { client_host, server }, at, &state.clock, |_| true);
    }

    /// Whether a connection has failed in this frame.
    pub(crate) fn has_failure_in(&self, frame: u32) -> bool {
        self.failed_frames.binary_search(&frame).is_ok()
    }

    /// Evicts the data that only a display filter needs.
    pub(crate) fn evict_history(&mut self) {
        self.failed_frames.clear();
    }

    /// The number of components whose symptoms were evicted.
    pub(crate) fn evictions(&self) -> u64 {
        self.marks.symptoms.evictions()
    }

    /// The symptoms of all components, if the capture ends now.
    pub(super) fn symptoms_at_end(&self, state: &State) -> BTreeMap<Component, Symptoms> {
        let recorded = self.marks.symptoms.iter();
        let mut end = MarksAtEnd {
            symptoms: recorded
                .map(|(component, symptoms)| (component, symptoms.clone()))
                .collect(),
            state,
        };
        endpoint::at_end(&mut end, &self.marks);
        client::at_end(&mut end, &self.marks);
        latency::at_end(&mut end);
        transactions::at_end(&mut end);
        quorum::at_end(&mut end);
        producer::at_end(&mut end);
        reader::at_end(&mut end);
        group::at_end(&mut end);
        commits::at_end(&mut end);
        broker::at_end(&mut end);
        partition::at_end(&mut end);
        end.symptoms
    }
}

/// A PDU with its frame and time. Returns `None` if they were evicted.
fn pdu_ref(pdu: PduId, state: &State) -> Option<PduRef> {
    Some(PduRef::new(pdu, state.pdus.frame_ref(pdu)?))
}

/// A copy of the marks, to which those for the end of the capture are added.
struct MarksAtEnd<'a> {
    symptoms: BTreeMap<Component, Symptoms>,
    state: &'a State,
}

impl MarksAtEnd<'_> {
    /// Records that a component does not work.
    fn failure(&mut self, component: Component, failure: Failure) {
        let symptoms = self.symptoms.entry(component).or_default();
        symptoms.add(failure, &self.state.clock);
    }

    /// Records an episode that has ended with its last evidence.
    fn episode(&mut self, component: Component, failure: Failure) {
        self.failure(component, failure);
        self.end_episodes(component, |episode| episode.symptom == failure.symptom);
    }

    /// Ends the episodes of a component for which `is_over` holds, each with its last evidence.
    fn end_episodes(&mut self, component: Component, is_over: impl Fn(&Failure) -> bool) {
        let histories = self
            .symptoms
            .get_mut(&component)
            .into_iter()
            .flat_map(|symptoms| &mut symptoms.0);
        for history in histories {
            if let Some(episode) = history.current.filter(&is_over) {
                history.end(Some(episode.last), &self.state.clock);
            }
        }
    }
}
