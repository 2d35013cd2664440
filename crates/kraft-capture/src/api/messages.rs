//! Iterates over the messages of captures, each linked to its request or response.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use foldhash::HashMap;
use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_export::{Message, ProxyLink};
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::{ConnectionId, Direction, PduId, Timestamp, limits};
use kraft_report::NotRead;
use kraft_report::not_read::describe_oversized_messages;
use kraft_state::facts::produce::expects_response;
use kraft_state::{CopyStatus, HeldSuspects, Sightings, State, count_sighting};

use crate::stream::observer::PduObserver;
use crate::stream::pipeline::{Pipeline, ReadStep, assert_complete, require_complete};

/// A lazy iterator over the messages of captures, in frame order. It reads ahead to the response of each request.
///
/// A message may refer to any earlier one as evidence, so 24 bytes are kept for each.
///
/// A message whose packets were captured twice, as on both sides of a NAT, is returned once. Both legs of a proxy are
/// returned, and the far one is [forwarded](Message::is_forwarded). A message is held back as long as it only seems to be.
///
/// # Panics
/// After the last message, if a part of the captures could not be read. Otherwise, a test that no response has an error
/// would pass on an encrypted capture. [`Reader::allow_incomplete`](crate::Reader::allow_incomplete) turns this off.
pub struct Messages<'a> {
    pipeline: Pipeline<'a, MessageQueue>,
    is_finished: bool,
    allows_incomplete: bool,
}

impl<'a> Messages<'a> {
    /// Reads up to the first message.
    pub(crate) fn new(pipeline: Pipeline<'a, MessageQueue>, allows_incomplete: bool) -> io::Result<Messages<'a>> {
        let mut messages = Messages {
            pipeline,
            is_finished: false,
            allows_incomplete,
        };
        if !messages.read_ahead() {
            messages.pipeline.require_traffic()?;
            if !allows_incomplete {
                require_complete(&messages.not_read())?;
            }
        }
        Ok(messages)
    }

    /// The parts of the captures that could not be read. The list is complete after the last message.
    pub fn not_read(&self) -> Vec<NotRead> {
        let mut entries = self.pipeline.not_read();
        entries.extend(describe_oversized_messages(
            self.pipeline.processor.sink.observer.oversized_messages,
        ));
        entries
    }

    /// Reads until the next message can be returned. Returns false if there is none.
    fn read_ahead(&mut self) -> bool {
        while !self.is_finished && !self.pipeline.processor.sink.observer.is_ready() {
            self.is_finished = self.pipeline.step() == ReadStep::End;
            if self.pipeline.captures.size.is_none() {
                let sink = &mut self.pipeline.processor.sink;
                sink.observer.release_skipped(sink.analysis.state());
            }
        }
        let sink = &mut self.pipeline.processor.sink;
        if self.is_finished {
            let undecided = sink
                .observer
                .suspects
                .take_all(&sink.analysis.state().connections.copies);
            sink.observer.push_decided(undecided);
        }
        !sink.observer.queued.is_empty()
    }
}

impl Iterator for Messages<'_> {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        if !self.read_ahead() && !self.allows_incomplete {
            assert_complete(&self.not_read());
        }
        let sink = &mut self.pipeline.processor.sink;
        sink.observer.pop(self.is_finished, sink.analysis.state())
    }
}

/// A message that was not returned yet.
struct QueuedMessage {
    message: Message,
    id: PduId,
    connection: ConnectionId,
    /// For a response: its request, if that was captured.
    request: Option<PduId>,
    /// Whether this is a request whose response may still come.
    awaits_response: bool,
    /// False outside of the selected time, where a message is only needed as the counterpart of another.
    is_selected: bool,
    /// The link that the message has if a proxy has forwarded it.
    proxy: Option<ProxyLink>,
}

/// A request without a response so far.
struct OpenRequest {
    message: Message,
    /// The number of messages that were queued before it; `None` if it is not selected.
    number: Option<usize>,
}

/// The messages that were dissected, but not returned yet.
#[derive(Default)]
pub(crate) struct MessageQueue {
    /// The selected time; `None` for all.
    times: Option<Range<Timestamp>>,
    suspects: HeldSuspects<QueuedMessage>,
    queued: VecDeque<QueuedMessage>,
    /// The memory that the messages in `queued` take.
    queued_bytes: usize,
    /// The number of messages that were returned.
    returned: usize,
    open_requests: HashMap<PduId, OpenRequest>,
    /// The messages that exceed the limits of the decoder.
    oversized_messages: Option<Sightings>,
}

impl MessageQueue {
    fn push_decided(&mut self, decided: Vec<(QueuedMessage, bool)>) {
        for (queued, is_forwarded) in decided {
            self.push(queued, is_forwarded);
        }
    }

    /// Adds a message. A response is linked to its request.
    fn push(&mut self, mut queued: QueuedMessage, is_forwarded: bool) {
        if let (Some(link), true) = (queued.proxy, is_forwarded) {
            queued.message.set_forwarded(link);
        }
        if queued.awaits_response {
            let request = OpenRequest {
                message: queued.message.clone(),
                number: queued.is_selected.then_some(self.returned + self.queued.len()),
            };
            self.open_requests.insert(queued.id, request);
        }
        if let Some(request) = queued.request.and_then(|request| self.open_requests.remove(&request)) {
            queued.message.link_to(&request.message);
            if let Some(index) = request.number.and_then(|number| number.checked_sub(self.returned)) {
                self.queued[index].message.link_to(&queued.message);
                self.queued[index].awaits_response = false;
            }
        }
        if queued.is_selected {
            self.queued_bytes += queued.message.memory_usage();
            self.queued.push_back(queued);
        }
    }

    /// Ends the wait of the first message if a later request has been answered, so that a live capture goes on.
    fn release_skipped(&mut self, state: &State) {
        if let Some(first) = self.queued.front_mut()
            && state.connection(first.connection).exchanges.has_passed(first.id)
        {
            first.awaits_response = false;
        }
    }

    /// Whether the first message has nothing to wait for, or cannot wait any longer.
    fn is_ready(&self) -> bool {
        self.queued_bytes > limits::QUEUED_MESSAGE_BYTES
            || self.queued.front().is_some_and(|first| !first.awaits_response)
    }

    /// Removes the first message. `is_finished` says that no more messages will be added.
    fn pop(&mut self, is_finished: bool, state: &State) -> Option<Message> {
        let mut first = self.queued.pop_front()?;
        self.returned += 1;
        self.queued_bytes -= first.message.memory_usage();
        if first.awaits_response && !is_finished && !state.connection(first.connection).is_closed() {
            first.message.give_up_response();
        }
        Some(first.message)
    }
}

impl PduObserver for MessageQueue {
    fn shows_topics(&self, _: &Dissection, _: &Pdu, _: &Analysis) -> bool {
        true
    }

    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || RecordsWanted::All
    }

    fn needs_history(&self) -> bool {
        true
    }

    fn select_time(&mut self, times: Range<Timestamp>) -> bool {
        self.times = Some(times);
        true
    }

    fn awaits_response(&self) -> bool {
        self.queued.front().is_some_and(|first| first.awaits_response)
    }

    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        let copies = &analysis.state().connections.copies;
        let decided = self.suspects.take_decided(copies);
        self.push_decided(decided);
        let (Some(id), false) = (dissection.id, pdu.is_stray) else {
            return;
        };
        let status = copies.status(id);
        if status == CopyStatus::Duplicate {
            return;
        }
        let is_selected = self.times.as_ref().is_none_or(|times| times.contains(&pdu.frame.time));
        if is_selected && tape.is_limited() {
            count_sighting(&mut self.oversized_messages, pdu.frame.frame);
        }
        let body = dissection.evidence(pdu.captured, tape);
        let is_one_way = body.is_some_and(|view| !expects_response(view));
        let queued = QueuedMessage {
            message: Message::from_pdu(dissection, pdu, tape, analysis),
            id,
            connection: pdu.connection,
            request: dissection.request,
            awaits_response: dissection.direction == Direction::Request && dissection.api.is_some() && !is_one_way,
            is_selected,
            proxy: (status != CopyStatus::Original).then(|| ProxyLink::of(dissection, pdu, analysis.state())),
        };
        if status == CopyStatus::Suspected {
            self.suspects.push(id, queued);
        } else {
            self.push(queued, status.is_copy());
        }
    }
}
