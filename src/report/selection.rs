//! What passes a display filter. It chooses the rows of tables and what is counted in them, and which troubles and events are told. What a
//! broker or a trouble is at the end does not depend on it.

use std::collections::VecDeque;

use foldhash::HashSet;

use crate::analysis::{Pdu, Summary};
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::{ConnectionId, FrameRef, PduId};
use crate::bytes::tape::{StructView, Tape};
use crate::bytes::time::TimeDelta;
use crate::facts::client::ClientKey;
use crate::facts::group::is_member_api;
use crate::facts::traffic::{MessageTraffic, TopicTraffic, TopicUse};
use crate::findings::journal::Journal;
use crate::findings::problem::{Finding, Problem, ProblemId, Site};
use crate::net::pdus::PduKind;
use crate::schema::Direction;
use crate::schema::messages::FETCH_REQUEST;
use crate::state::State;
use crate::state::changes::Change;
use crate::state::connection::Requester;
use crate::state::latency::tracker::Timing;
use crate::state::process::ProcessId;
use crate::state::quorum_node::QuorumNodeId;

/// A PDU that is counted.
#[derive(Clone, Debug)]
pub struct TappedPdu {
    /// The PDU.
    pub(crate) id: PduId,
    /// The request, if the PDU is a response.
    pub(crate) request: Option<PduId>,
    /// API key and version.
    pub(crate) api: Option<(i16, i16)>,
    /// Its direction.
    pub(crate) direction: Direction,
    /// Its connection.
    pub(crate) connection: ConnectionId,
    /// Who sends the request.
    pub(crate) client: ClientKey,
    /// Who answers it.
    pub(crate) server: Endpoint,
    /// Whether the client is a broker or node that copies partitions.
    pub(crate) is_replica: bool,
    /// Its position.
    pub frame_ref: FrameRef,
    /// For a response: the time from the first byte of the request, and its parts.
    pub(crate) timing: Option<(TimeDelta, Timing)>,
    /// Its size.
    pub(crate) bytes: u32,
    /// What it carries.
    pub(crate) traffic: MessageTraffic,
    /// Whether its bytes are part of no known message.
    pub(crate) is_stray: bool,
}

impl TappedPdu {
    /// The PDU that was dissected last; `None` if it has no id.
    pub fn new(summary: &Summary, pdu: &Pdu, tape: &Tape, state: &State) -> Option<TappedPdu> {
        let id = summary.id?;
        let connection = state.connection(pdu.connection);
        let cargo = summary.body.map(|message| {
            MessageTraffic::read(
                message,
                &StructView::new(tape.body(), pdu.captured, message.id),
                &state.names,
            )
        });
        let side = if summary.direction == Direction::Request {
            pdu.sender
        } else {
            pdu.sender.other()
        };
        let client = connection.client_key(side, summary.request.unwrap_or(id));
        Some(TappedPdu {
            id,
            request: summary.request,
            api: summary.api,
            direction: summary.direction,
            connection: pdu.connection,
            client,
            server: connection.endpoints[side.other() as usize],
            is_replica: connection.fetch_config.replica_id.is_some() || connection.requesters.at(id).is_some(),
            frame_ref: pdu.frame,
            timing: summary.response_time.and_then(|time| {
                state
                    .latency
                    .timings
                    .get(id)
                    .map(|timing| (time + timing.sending, timing))
            }),
            bytes: pdu.length,
            is_stray: summary.kind == PduKind::Stray,
            traffic: cargo.unwrap_or_default(),
        })
    }

    /// The request: this PDU, or the one that it answers.
    pub(crate) fn request_id(&self) -> PduId {
        self.request.unwrap_or(self.id)
    }

    /// The time of the call that this response ends, without the wait that its request has asked for.
    pub(crate) fn latency(&self) -> Option<TimeDelta> {
        self.timing
            .map(|(whole, timing)| (whole - timing.long_poll).max(TimeDelta::ZERO))
    }

    /// Whether it belongs to the Fetch request of a broker or a node.
    pub(crate) fn is_replication(&self) -> bool {
        self.is_replica && self.api.is_some_and(|(key, _)| key == FETCH_REQUEST.key)
    }

    /// The broker or node that sends the request, if one does.
    pub(crate) fn requester(&self, state: &State) -> Option<Requester> {
        state.connection(self.connection).requesters.at(self.request_id())
    }

    /// The node that sends the request, and the one that answers it.
    pub(crate) fn nodes(&self, state: &State) -> [Option<QuorumNodeId>; 2] {
        let client = if let Some(Requester::Node(node)) = self.requester(state) {
            Some(node)
        } else {
            None
        };
        [client, state.connection(self.connection).nodes.at(self.id)]
    }

    /// The process of the broker that sends the request. Before a broker registers, it reads the metadata log.
    pub(crate) fn process(&self, state: &State) -> Option<ProcessId> {
        match self.requester(state)? {
            Requester::Broker(process) => Some(process),
            Requester::Node(node) => self.process_of(state.quorum_nodes.get(node)?.node, state),
        }
    }

    /// The process that a broker in the cluster of this PDU has at its time.
    pub(crate) fn process_of(&self, broker: i32, state: &State) -> Option<ProcessId> {
        let cluster = self.requester(state).and_then(|client| state.cluster_of_client(client));
        state.processes.of_broker(cluster, broker, self.id)
    }

    /// The process that a change in this PDU is about: its own, or another one that the metadata log names.
    pub(crate) fn changed_process(&self, change: Change, state: &State) -> Option<ProcessId> {
        change
            .logged_broker()
            .map_or_else(|| self.process(state), |broker| self.process_of(broker, state))
    }

    /// The group that it is about. What else than records a member asks for is not about its group.
    pub(crate) fn group(&self, state: &State) -> Option<Name> {
        let is_about = |(key, _)| key == FETCH_REQUEST.key || is_member_api(key);
        let of_client = || {
            self.api
                .filter(|api| is_about(*api))
                .and_then(|_| state.clients.get(self.client)?.group())
        };
        self.traffic
            .group
            .or_else(of_client)
            .filter(|group| state.groups.get(group).is_some())
    }

    /// Whether this is a request of an API.
    pub(crate) fn is_request_of(&self, key: i16) -> bool {
        self.direction == Direction::Request && self.api.is_some_and(|(of, _)| of == key)
    }
}

/// The records in the last Produce requests. They count as written until a response refuses them.
#[derive(Debug, Default)]
pub(crate) struct RecentProduces(VecDeque<(PduId, Option<Name>, i32, u32)>);

impl RecentProduces {
    /// The number of partitions of requests that are kept.
    const MOST: usize = 50_000;

    /// By how much a request or a response changes the number of records that were written to a topic.
    pub(crate) fn produced_delta(&mut self, seen: &TappedPdu, load: &TopicTraffic) -> i64 {
        let Some(request) = seen.request else {
            self.0.extend(
                load.partitions
                    .iter()
                    .map(|(partition, records)| (seen.id, load.topic, *partition, *records)),
            );
            self.0.drain(..self.0.len().saturating_sub(RecentProduces::MOST));
            return load.records.into();
        };
        let refused: HashSet<i32> = load.failed_partitions.iter().copied().collect();
        let of_request = self
            .0
            .range(self.0.partition_point(|(id, ..)| *id < request)..)
            .take_while(|(id, ..)| *id == request);
        let lost = of_request.filter(|(_, topic, partition, _)| *topic == load.topic && refused.contains(partition));
        -lost.map(|(.., records)| i64::from(*records)).sum::<i64>()
    }
}

/// The PDUs and frames that have passed.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// Whether there is no filter, and each PDU comes once. Then nothing has to be kept of each.
    is_all: bool,
    /// A bit for each PDU.
    pdus: Vec<u64>,
    /// The frames with findings about connections.
    frames: HashSet<u32>,
    sent: RecentProduces,
    /// The number of PDUs, without stray bytes.
    pub(crate) messages: u64,
    /// The number of records that producers have sent, without those that were refused.
    pub(crate) records_produced: u64,
    /// The number of records that consumers have got.
    pub(crate) records_consumed: u64,
}

impl Selection {
    /// Everything passes, in a single pass.
    pub(crate) fn all() -> Selection {
        Selection {
            is_all: true,
            ..Selection::default()
        }
    }

    /// Adds a PDU. Returns whether it is new.
    pub(crate) fn add(&mut self, seen: &TappedPdu) -> bool {
        if !self.is_all {
            if self.contains(seen.id) {
                return false;
            }
            let word = seen.id.0 as usize / 64;
            self.pdus.resize(self.pdus.len().max(word + 1), 0);
            self.pdus[word] |= 1 << (seen.id.0 % 64);
        }
        self.messages += u64::from(!seen.is_stray);
        for load in &seen.traffic.topics {
            match load.usage {
                TopicUse::Produce => {
                    self.records_produced = self
                        .records_produced
                        .saturating_add_signed(self.sent.produced_delta(seen, load))
                }
                TopicUse::Consume if seen.is_replica => {}
                TopicUse::Consume => self.records_consumed += u64::from(load.records),
            }
        }
        true
    }

    /// Adds a frame with findings about its connection.
    pub(crate) fn add_frame(&mut self, frame: u32) {
        self.frames.insert(frame);
    }

    /// Whether a PDU has passed.
    pub(crate) fn contains(&self, pdu: PduId) -> bool {
        self.is_all
            || self
                .pdus
                .get(pdu.0 as usize / 64)
                .is_some_and(|word| word >> (pdu.0 % 64) & 1 == 1)
    }

    /// The findings about connections in the frames that have passed.
    pub(crate) fn connection_findings<'a>(&self, journal: &'a Journal) -> impl Iterator<Item = &'a Finding> {
        journal
            .connection_findings()
            .iter()
            .filter(|finding| self.is_all || matches!(finding.site, Site::Frame(frame) if self.frames.contains(&frame)))
    }

    /// The troubles that were found in anything that has passed, in the order in which they have opened.
    pub(crate) fn problems<'a>(&self, journal: &'a Journal) -> Vec<&'a Problem> {
        let all = journal.problems().into_iter();
        if self.is_all {
            return all.map(|(_, trouble)| trouble).collect();
        }
        let in_pdus = journal
            .occurrences()
            .filter(|(pdu, _)| self.contains(*pdu))
            .map(|(_, trouble)| trouble);
        let ids: HashSet<ProblemId> = in_pdus
            .chain(self.connection_findings(journal).map(|finding| finding.problem))
            .collect();
        all.filter(|(id, _)| ids.contains(id))
            .map(|(_, trouble)| trouble)
            .collect()
    }
}
