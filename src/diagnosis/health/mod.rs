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
pub(crate) mod producer;
mod quorum;
mod ranges;
pub(crate) mod reader;
mod transactions;

use std::collections::BTreeMap;

use super::component::Component;
use super::marks::{Failure, Marks, Symptoms};
use crate::bytes::tape::StructView;
use crate::facts::client::ClientKey;
use crate::facts::errors::{ResponseErrors, TopicPartition};
use crate::findings::check::{EventContext, RuleContext};
use crate::findings::subject::Who;
use crate::net::correlation::Exchange;
use crate::rules::protocol::batches::BatchChecker;
use crate::schema::MessageSpec;
use crate::schema::messages::{FETCH_RESPONSE, METADATA_RESPONSE, PRODUCE_RESPONSE, SHARE_FETCH_RESPONSE};
use crate::state::State;
use crate::state::connection::PendingRequest;
use crate::util::name::{Endpoint, Name};
use crate::util::pdu::{ConnectionId, FrameRef, PduId, PduRef};

pub(super) use broker::component as broker_component;
pub(crate) use client::outstanding_request;

/// A decoded message and its parties. Unlike [`Facts`](crate::facts::message::Facts), it is cheap enough for every message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeenMessage<'a> {
    /// The type of the message.
    pub(crate) kind: &'static MessageSpec,
    /// The fields of the message.
    pub(crate) view: &'a StructView<'a>,
    /// Whether the message was decoded completely.
    pub(crate) is_complete: bool,
    /// Whether the message is inside an Envelope.
    pub(crate) is_forwarded: bool,
    /// The PDU.
    pub(crate) at: PduRef,
    /// The connection.
    pub(crate) connection: ConnectionId,
    /// The sender of the request.
    pub(crate) client: ClientKey,
    /// The sender of the response.
    pub(crate) server: Endpoint,
}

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
    /// The delivery account of each producer.
    pub(crate) producers: producer::Producers,
    /// The delivery account of each reader.
    pub(crate) readers: reader::Readers,
    groups: group::GroupWatcher,
    brokers: broker::BrokerWatcher,
    /// The leaders and the ISR of each partition.
    pub(super) partitions: partition::PartitionWatcher,
    /// The commits of each group.
    pub(super) commits: commit_habits::CommitHabits,
    log: quorum::LogPositions,
}

impl Health {
    /// Processes a Produce request.
    pub(crate) fn on_produce_request(&mut self, request: &SeenMessage, state: &State) {
        if !self.is_skipped {
            self.producers.on_request(request, &mut self.marks, state);
        }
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
            id if id == PRODUCE_RESPONSE.id => self.producers.on_response(response, exchange.request, marks, state),
            id if id == FETCH_RESPONSE.id => {
                self.readers.on_fetch_response(response, marks, state);
                self.partitions.on_fetch_response(response, marks, state);
            }
            id if id == SHARE_FETCH_RESPONSE.id => self.readers.on_share_fetch_response(response, marks, state),
            id if id == METADATA_RESPONSE.id => self.groups.on_metadata_response(response, state),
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
        self.groups.on_message(facts, marks, state);
        self.commits.on_message(facts, marks, state);
        self.brokers.on_message(facts, marks, state);
        quorum::on_message(facts, marks, state);
        if let Some(news) = self.log.advance(facts) {
            self.brokers.on_log_records(facts, news, marks, state);
            self.partitions.on_log_records(facts, news, marks, state);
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

    /// The number of partitions of a topic, or `None` unless a Metadata response has listed them.
    pub(crate) fn partition_count(&self, topic: Name) -> Option<i32> {
        self.groups.partition_count(topic)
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
        self.producers.at_end(&mut end);
        reader::at_end(&mut end);
        self.groups.at_end(&mut end);
        commits::at_end(&mut end, &self.readers);
        self.brokers.at_end(&mut end);
        self.partitions.at_end(&mut end);
        end.symptoms
    }
}

/// The partition under the topic id by which it was known before a message named it. Returns `None` if it never was.
fn before_it_was_named(target: TopicPartition, state: &State) -> Option<TopicPartition> {
    let topic = state.names.topic_alias(target.topic)?;
    Some(TopicPartition { topic, ..target })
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
