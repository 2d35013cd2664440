//! An index of all PDUs. The first pass records each PDU once, and later passes look it up by its [`PduId`].

use foldhash::{HashMap, HashSet};
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::{Direction, FrameRef, Name, NumberedList, PduId, PduRef, SearchCursor, Timestamp};

use super::correlation::CorrelationIdPrefix;

/// The header of a request that a broker forwards to the controller in an Envelope (KIP-590).
#[derive(Clone, Copy, Debug)]
pub struct ForwardedHeader {
    /// The API key and version.
    pub api: ApiVersion,
    /// The client id of the original sender.
    pub client_id: Option<Name>,
    /// The host of the original sender, according to the broker.
    pub client_host: Name,
}

/// The kind of data in a PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PduKind {
    /// A request or a response.
    Message,
    /// A token after SaslHandshake v0: a size prefix and the token of the SASL mechanism, without a Kafka header.
    SaslToken,
    /// Bytes that cannot be assigned to a message, because framing was lost.
    Stray,
}

/// The header fields of a PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PduHeader {
    /// Whether the PDU is a request or a response.
    pub direction: Direction,
    /// The correlation id. `None` if the PDU ends before it.
    pub correlation_id: Option<i32>,
    /// The API key and version. A response gets them from its request.
    pub api: Option<ApiVersion>,
    /// The kind of data in the PDU.
    pub kind: PduKind,
    /// The first bytes of the correlation id, if a response ends inside it.
    pub id_prefix: CorrelationIdPrefix,
}

/// The broker id in a request. Only a limited number of brokers is distinguished, to keep the statistics small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamedBroker {
    /// The broker with this id.
    Id(i32),
    /// A broker beyond the limit.
    Other,
}

/// The maximum number of brokers that are distinguished.
const MAX_BROKERS: usize = 1000;

/// Sentinels in place of `Option`, which would make [`PduRecord`] larger.
const NO_COUNTERPART: u32 = u32::MAX;
const NO_BROKER: u16 = u16::MAX;

/// The data that is stored for every PDU.
#[derive(Clone, Copy, Debug)]
struct PduRecord {
    time: Timestamp,
    frame: u32,
    /// The id of the matching request or response, or [`NO_COUNTERPART`].
    counterpart: u32,
    api: ApiVersion,
    /// The index in [`PduIndex::broker_ids`] of the broker that a request names, or [`NO_BROKER`].
    broker: u16,
    direction: Direction,
    kind: PduKind,
}

const _: () = assert!(size_of::<PduRecord>() <= 24);

/// All PDUs of a capture. Lookups return `None` for an id that was not recorded yet or was evicted.
#[derive(Debug, Default)]
pub struct PduIndex {
    records: NumberedList<PduRecord>,
    /// The first PDU of each frame.
    first_in_frame: Vec<PduId>,
    /// Where the last search in `first_in_frame` ended.
    cursor: SearchCursor,
    /// The first [`MAX_BROKERS`] broker ids that requests name.
    broker_ids: Vec<i32>,
    /// The index of each id in `broker_ids`.
    broker_indexes: HashMap<i32, u16>,
    /// The header inside each Envelope request.
    forwarded: HashMap<PduId, ForwardedHeader>,
    /// For each Produce request with acks=0 and invalid batches: the offsets of their partitions in the PDU.
    dropped_partitions: HashMap<PduId, Vec<u32>>,
    /// The length of each stray PDU that is followed by another PDU in its segment. Only recorded for later passes.
    strays: HashMap<PduId, u32>,
}

impl PduIndex {
    /// The id that the next PDU will get.
    pub fn next_id(&self) -> PduId {
        PduId(self.records.next_number())
    }

    /// Starts a new frame in the first pass.
    pub fn begin_frame(&mut self) {
        let next = self.next_id();
        // If no PDU ended in the previous frame, its entry is reused.
        if self.first_in_frame.last() != Some(&next) {
            self.first_in_frame.push(next);
        }
    }

    /// The first PDU of a frame, or `None` if no PDU ends in it.
    pub fn first_of_frame(&self, frame: u32) -> Option<PduId> {
        let frame_of = |id: PduId| self.get(id).map_or(u32::MAX, |record| record.frame);
        let end = self
            .cursor
            .partition_point(&self.first_in_frame, |id| frame_of(*id) <= frame);
        let first = *self.first_in_frame.get(end.checked_sub(1)?)?;
        if frame_of(first) == frame { Some(first) } else { None }
    }

    /// All PDUs that end in a frame.
    pub fn in_frame(&self, frame: u32) -> impl Iterator<Item = PduId> {
        let PduId(first) = self.first_of_frame(frame).unwrap_or(self.next_id());
        (first..)
            .map(PduId)
            .take_while(move |id| self.frame(*id) == Some(frame))
    }

    /// Records a PDU that could not be dissected, so that later PDUs in the same frame get the right ids. The PDU does
    /// not count as stray, so decoding continues after it. Does nothing if `id` was already recorded.
    pub fn record_undissected(&mut self, id: PduId, frame: FrameRef) {
        if self.next_id() != id {
            return;
        }
        let header = PduHeader {
            direction: Direction::Request,
            correlation_id: None,
            api: None,
            kind: PduKind::Message,
            id_prefix: CorrelationIdPrefix::default(),
        };
        self.record(frame, &header, None);
    }

    /// Records a PDU and returns its id. A response is linked with its `request` in both directions.
    pub fn record(&mut self, frame: FrameRef, header: &PduHeader, request: Option<PduId>) -> PduId {
        let id = self.next_id();
        let mut record = PduRecord {
            time: frame.time,
            frame: frame.frame,
            counterpart: NO_COUNTERPART,
            api: header.api.unwrap_or(ApiVersion::new(-1, -1)),
            broker: NO_BROKER,
            direction: header.direction,
            kind: header.kind,
        };
        if let Some(request) = request
            && let Some(request_record) = self.records.get_mut(request.0)
        {
            request_record.counterpart = id.0;
            record.counterpart = request.0;
            record.api = request_record.api;
        }
        self.records.push(record);
        id
    }

    fn get(&self, id: PduId) -> Option<&PduRecord> {
        let record = self.records.get(id.0);
        debug_assert!(
            record.is_some() || id >= self.next_id(),
            "{id:?} was evicted: add it to `State::referenced_pdus`"
        );
        record
    }

    /// Evicts all PDUs that are not in `needed`.
    pub fn keep_only(&mut self, needed: &HashSet<PduId>) {
        self.records.retain(|id, _| needed.contains(&PduId(id)));
        self.forwarded.retain(|id, _| needed.contains(id));
        self.dropped_partitions.clear();
    }

    /// Records that Kafka drops the records of the partition at this byte offset of a request, without a response.
    pub fn add_dropped_partition(&mut self, request: PduId, at: u32) {
        self.dropped_partitions.entry(request).or_default().push(at);
    }

    /// The byte offsets of the partitions in a request whose records Kafka drops without a response, in ascending order.
    pub fn dropped_partitions(&self, request: PduId) -> &[u32] {
        self.dropped_partitions.get(&request).map_or(&[], Vec::as_slice)
    }

    /// Records the header inside an Envelope request.
    pub fn set_forwarded_header(&mut self, envelope: PduId, header: ForwardedHeader) {
        self.forwarded.insert(envelope, header);
    }

    /// The header inside an Envelope request. Returns `None` for other PDUs.
    pub fn forwarded_header(&self, envelope: PduId) -> Option<ForwardedHeader> {
        self.forwarded.get(&envelope).copied()
    }

    /// The API key and version inside an Envelope request. Returns `None` for other PDUs.
    pub fn forwarded_api(&self, envelope: PduId) -> Option<ApiVersion> {
        Some(self.forwarded_header(envelope)?.api)
    }

    /// Records that the next PDU consists of `length` stray bytes, and that its segment continues after them.
    pub fn set_next_stray_bytes(&mut self, length: u32) {
        self.strays.insert(self.next_id(), length);
    }

    /// The number of stray bytes at the start of a segment of `segment_length` bytes, whose first PDU would be `id`.
    pub fn stray_bytes(&self, id: PduId, frame: u32, segment_length: u32) -> u32 {
        let is_stray = self
            .get(id)
            .is_some_and(|record| record.frame == frame && record.kind == PduKind::Stray);
        if !is_stray {
            return 0;
        }
        match self.strays.get(&id) {
            Some(length) => segment_length.min(*length),
            None => segment_length,
        }
    }

    /// Records the broker id that a request names.
    pub fn set_named_broker(&mut self, request: PduId, broker: i32) {
        let index = self.broker_index(broker);
        if let Some(record) = self.records.get_mut(request.0) {
            record.broker = index;
        }
    }

    /// The index of a broker in `broker_ids`, where it is added if it is new. Once that list is full, new brokers get
    /// the index after its end.
    fn broker_index(&mut self, broker: i32) -> u16 {
        if let Some(index) = self.broker_indexes.get(&broker) {
            return *index;
        }
        let index = self.broker_ids.len() as u16;
        if self.broker_ids.len() < MAX_BROKERS {
            self.broker_ids.push(broker);
            self.broker_indexes.insert(broker, index);
        }
        index
    }

    /// The broker that a request names, or that the request of a response names. Returns `None` if it names none.
    pub fn named_broker(&self, id: PduId) -> Option<NamedBroker> {
        let request = match self.direction(id)? {
            Direction::Request => id,
            Direction::Response => self.counterpart_id(id)?,
        };
        let index = self.get(request)?.broker;
        if index == NO_BROKER {
            return None;
        }
        match self.broker_ids.get(usize::from(index)) {
            Some(broker) => Some(NamedBroker::Id(*broker)),
            None => Some(NamedBroker::Other),
        }
    }

    /// The number and time of the frame that completes a PDU.
    pub fn frame_ref(&self, id: PduId) -> Option<FrameRef> {
        let record = self.get(id)?;
        Some(FrameRef {
            frame: record.frame,
            time: record.time,
        })
    }

    /// A PDU with its frame and time. Returns `None` if they were evicted.
    pub fn pdu_ref(&self, id: PduId) -> Option<PduRef> {
        Some(PduRef::new(id, self.frame_ref(id)?))
    }

    /// The number of the frame that completes a PDU.
    pub fn frame(&self, id: PduId) -> Option<u32> {
        Some(self.get(id)?.frame)
    }

    /// Whether a PDU is a request or a response.
    pub fn direction(&self, id: PduId) -> Option<Direction> {
        Some(self.get(id)?.direction)
    }

    /// The kind of data in a PDU.
    pub fn kind(&self, id: PduId) -> Option<PduKind> {
        Some(self.get(id)?.kind)
    }

    /// The response to the request `id`, or the request of the response `id`. Returns `None` if it was not captured.
    pub fn counterpart_id(&self, id: PduId) -> Option<PduId> {
        match self.get(id)?.counterpart {
            NO_COUNTERPART => None,
            counterpart => Some(PduId(counterpart)),
        }
    }

    /// The API key and version of a request. Both are -1 if its header was unreadable.
    pub fn api(&self, request: PduId) -> Option<ApiVersion> {
        Some(self.get(request)?.api)
    }
}
