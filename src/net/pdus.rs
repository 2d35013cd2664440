//! What is kept of each PDU. The first pass records it once; later passes use its [`PduId`].

use foldhash::{HashMap, HashSet};

use super::correlation::CorrelationIdPrefix;
use crate::bytes::cursor::SearchCursor;
use crate::bytes::numbered::NumberedList;
use crate::bytes::pdu::{FrameRef, PduId};
use crate::bytes::time::Timestamp;
use crate::schema::Direction;

/// The kind of data in a PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PduKind {
    /// A request or a response.
    Message,
    /// A token after SaslHandshake v0: a size prefix and the token of the SASL mechanism, without a Kafka header.
    SaslToken,
    /// Bytes after framing was lost, which cannot be assigned to a message.
    Stray,
}

/// What the header of a PDU contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PduHeader {
    /// Which way it goes.
    pub(crate) direction: Direction,
    /// The correlation id; `None` if the PDU ends before it.
    pub(crate) correlation_id: Option<i32>,
    /// API key and version. For a response, they come from its request.
    pub(crate) api: Option<(i16, i16)>,
    /// What kind of bytes they are.
    pub(crate) kind: PduKind,
    /// The first bytes of the correlation id, if a response ends within it.
    pub(crate) id_prefix: CorrelationIdPrefix,
}

/// The broker that a request names. Only a limited number of brokers is distinguished, so that the statistics stay small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamedBroker {
    /// The broker with this id.
    Id(i32),
    /// A broker beyond the limit.
    Other,
}

/// The maximum number of brokers that are distinguished.
const MAX_NAMED: usize = 1000;

const NOBODY: u32 = u32::MAX;

const NO_BROKER: u16 = u16::MAX;

/// The record of a PDU.
#[derive(Clone, Copy, Debug)]
struct PduRecord {
    time: Timestamp,
    frame: u32,
    /// The request or response that belongs to it, or `NOBODY`.
    partner: u32,
    api: (i16, i16),
    /// The index in `PduIndex::broker_ids` of the broker that a request names, or `NO_BROKER`.
    broker: u16,
    direction: Direction,
    kind: PduKind,
}

const _: () = assert!(size_of::<PduRecord>() <= 24);

/// All PDUs of a capture.
#[derive(Debug, Default)]
pub struct PduIndex {
    records: NumberedList<PduRecord>,
    /// The first PDU of each frame.
    first_in_frame: Vec<PduId>,
    /// Where the last search in `firsts` ended.
    cursor: SearchCursor,
    /// The ids of the first brokers that requests name, and the index of each.
    broker_ids: Vec<i32>,
    broker_indexes: HashMap<i32, u16>,
    /// The API key and version inside each Envelope request.
    forwarded: HashMap<PduId, (i16, i16)>,
    /// The number of stray bytes, if a PDU starts behind them in their segment. Only a host with later passes records it.
    strays: HashMap<PduId, u32>,
}

impl PduIndex {
    /// The id that the next PDU will get.
    pub fn next_id(&self) -> PduId {
        PduId(self.records.next_number())
    }

    /// Starts a new frame in the first pass.
    pub(crate) fn begin_frame(&mut self) {
        let next = self.next_id();
        // A frame without the end of a PDU has none.
        if self.first_in_frame.last() != Some(&next) {
            self.first_in_frame.push(next);
        }
    }

    /// The first PDU of a frame. If several frames had this number, it is that of the last one: frames that do not match
    /// Wireshark's read filter pass their number on to the next frame.
    pub(crate) fn first_of_frame(&self, frame: u32) -> Option<PduId> {
        let frame_of = |first: &PduId| self.get(*first).map_or(u32::MAX, |record| record.frame);
        let behind = self
            .cursor
            .partition_point(&self.first_in_frame, |first| frame_of(first) <= frame);
        self.first_in_frame
            .get(behind.checked_sub(1)?)
            .copied()
            .filter(|first| frame_of(first) == frame)
    }

    /// Records a PDU that could not be dissected, so that the PDUs after it in the same frame get the right ids. It does not
    /// count as stray, so decoding continues after it.
    pub(crate) fn record_undissected(&mut self, id: PduId, sighting: FrameRef) {
        if self.next_id() == id {
            let direction = Direction::Request;
            let nature = PduKind::Message;
            let id_beginning = CorrelationIdPrefix::default();
            self.record(
                sighting,
                &PduHeader {
                    direction,
                    correlation_id: None,
                    api: None,
                    kind: nature,
                    id_prefix: id_beginning,
                },
                None,
            );
        }
    }

    /// Records a PDU, with the request that it answers.
    pub(crate) fn record(
        &mut self,
        FrameRef { frame, time }: FrameRef,
        heading: &PduHeader,
        request: Option<PduId>,
    ) -> PduId {
        let id = self.next_id();
        let PduHeader {
            direction,
            kind: nature,
            api,
            ..
        } = *heading;
        let mut record = PduRecord {
            time,
            frame,
            partner: NOBODY,
            api: api.unwrap_or((-1, -1)),
            broker: NO_BROKER,
            direction,
            kind: nature,
        };
        if let Some((request, asked)) =
            request.and_then(|PduId(request)| Some((request, self.records.get_mut(request)?)))
        {
            asked.partner = id.0;
            record.partner = request;
            record.api = asked.api;
        }
        self.records.push(record);
        id
    }

    fn get(&self, id: PduId) -> Option<&PduRecord> {
        let record = self.records.get(id.0);
        debug_assert!(
            record.is_some() || id >= self.next_id(),
            "{id:?} is forgotten: add it to `State::cited_pdus`"
        );
        record
    }

    /// Forgets all PDUs but these.
    pub(crate) fn keep_only(&mut self, needed: &HashSet<PduId>) {
        self.records.retain(|id, _| needed.contains(&PduId(id)));
        self.forwarded.retain(|id, _| needed.contains(id));
    }

    /// Records the API key and version inside an Envelope request.
    pub(crate) fn set_forwarded_api(&mut self, envelope: PduId, api: (i16, i16)) {
        self.forwarded.insert(envelope, api);
    }

    /// The API key and version inside an Envelope request.
    pub(crate) fn forwarded_api(&self, envelope: PduId) -> Option<(i16, i16)> {
        self.forwarded.get(&envelope).copied()
    }

    /// Records that the next PDU is this number of stray bytes, and that its segment goes on behind them.
    pub(crate) fn set_next_stray_bytes(&mut self, stray: u32) {
        self.strays.insert(self.next_id(), stray);
    }

    /// The number of stray bytes at the start of a segment of this length and frame, whose first PDU would have this id.
    pub(crate) fn stray_bytes(&self, id: PduId, frame: u32, length: u32) -> u32 {
        let is_stray = self
            .get(id)
            .is_some_and(|record| record.frame == frame && record.kind == PduKind::Stray);
        if is_stray {
            self.strays.get(&id).map_or(length, |stray| length.min(*stray))
        } else {
            0
        }
    }

    /// Records the broker that a request names.
    pub(crate) fn set_named_broker(&mut self, request: PduId, broker: i32) {
        let next = self.broker_ids.len();
        let place = self.broker_indexes.get(&broker).copied().unwrap_or(next as u16);
        if usize::from(place) == next && next < MAX_NAMED {
            self.broker_ids.push(broker);
            self.broker_indexes.insert(broker, place);
        }
        self.records
            .get_mut(request.0)
            .into_iter()
            .for_each(|record| record.broker = place);
    }

    /// The broker that a request names. For a response, the one in its request.
    pub fn named_broker(&self, id: PduId) -> Option<NamedBroker> {
        let request = match self.direction(id)? {
            Direction::Request => id,
            Direction::Response => self.partner_id(id)?,
        };
        let place = self.get(request)?.broker;
        let named = self
            .broker_ids
            .get(usize::from(place))
            .map_or(NamedBroker::Other, |id| NamedBroker::Id(*id));
        (place != NO_BROKER).then_some(named)
    }

    /// The frame and time at which a PDU was complete.
    pub fn frame_ref(&self, id: PduId) -> Option<FrameRef> {
        self.get(id).map(|record| FrameRef {
            frame: record.frame,
            time: record.time,
        })
    }

    /// That frame.
    pub(crate) fn frame(&self, id: PduId) -> Option<u32> {
        Some(self.get(id)?.frame)
    }

    /// The direction of a PDU.
    pub(crate) fn direction(&self, id: PduId) -> Option<Direction> {
        Some(self.get(id)?.direction)
    }

    /// The kind of data in a PDU.
    pub(crate) fn kind(&self, id: PduId) -> Option<PduKind> {
        Some(self.get(id)?.kind)
    }

    /// The response to the request `id`, or the request of the response `id`.
    pub fn partner_id(&self, id: PduId) -> Option<PduId> {
        let partner = self.get(id)?.partner;
        (partner != NOBODY).then_some(PduId(partner))
    }

    /// API key and version of a request.
    pub(crate) fn api(&self, request: PduId) -> Option<(i16, i16)> {
        Some(self.get(request)?.api)
    }
}
