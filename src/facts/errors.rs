//! Reads what a response refuses to a client: its errors at any depth with the topic, partition or group of each, and the time for
//! which the client is throttled.

use smallvec::SmallVec;

use crate::bytes::tape::{Event, Place, Value, View};
use crate::schema::errors::{ErrorCode, error_codes};
use crate::schema::subject::{Subject, subject};
use crate::schema::values::is_ordinary;
use crate::schema::{self, Message};
use crate::state::State;
use crate::state::text::Text;
use crate::state::topics::Target;

/// An error in a response.
#[derive(Clone, Copy, Debug)]
pub struct Refusal<'a> {
    /// The error code.
    pub code: i64,
    /// The place of the error code.
    pub place: Place,
    /// The topic that it is about, if it is known.
    pub topic: Option<Text>,
    /// The number of the partition.
    pub partition: Option<i32>,
    /// The group.
    pub group: Option<Text>,
    /// The name of what it is about, whatever that is.
    pub name: Option<Text>,
    /// What kind of config resource it is about: `TOPIC`.
    pub resource: Option<&'static str>,
    /// What the server says about it.
    pub message: Option<&'a [u8]>,
}

impl Refusal<'_> {
    /// The partition that it is about, or else the topic.
    pub fn target(&self) -> Option<Target> {
        Some(Target { topic: self.topic?, partition: self.partition })
    }
}

/// What a response refuses. Usually nothing.
#[derive(Clone, Debug, Default)]
pub struct Refusals<'a> {
    /// Its errors.
    pub errors: Vec<Refusal<'a>>,
    /// For how many milliseconds the client must be silent, and the place of this number.
    pub throttled: Option<(i64, Place)>,
}

/// The maximum number of errors that are read per response. A client needs the first ones.
const MOST: usize = 16;
/// The maximum depth of a struct in a response. Kafka has three levels.
const DEEPEST: usize = 8;

impl<'a> Refusals<'a> {
    /// Reads a response.
    pub fn read(message: &'static Message, view: &View<'a>, state: &State) -> Refusals<'a> {
        if !view.refuses() {
            return Refusals::default();
        }
        let errors =
            error_codes(message, view).filter(|error| error.code != 0 && !is_ordinary(message.key, error.code));
        let errors = errors.take(MOST).map(|error| refusal(&error, view, state)).collect();
        let throttled = schema::throttle_time(message).and_then(|ord| view.find(ord));
        let throttled = throttled.and_then(|time| Some((time.int()?, time.place()))).filter(|(ms, _)| *ms != 0);
        Refusals { errors, throttled }
    }

    /// Whether the response refuses nothing.
    pub fn is_empty(&self) -> bool {
        self.errors.is_empty() && self.throttled.is_none()
    }

    /// The errors with one of these codes.
    pub fn with_code(&self, codes: &'static [i64]) -> impl Iterator<Item = &Refusal<'a>> {
        self.errors.iter().filter(|refusal| codes.contains(&refusal.code))
    }

    /// The topics and partitions that the response names without an error. There are none if not all errors were read.
    pub fn served(&self, message: &Message, response: &View, state: &State) -> Vec<Target> {
        if self.errors.len() == MOST {
            return Vec::new();
        }
        let mut topic = None;
        // Records are only decoded if somebody looks at them, and must not change the result.
        let is_own = |event: &&Event| matches!(event, Event::Leaf { field, .. } if field.message == message.id);
        let leaves = response.events().iter().filter(is_own).filter_map(|event| leaf(event, response.pdu()));
        let named = leaves.filter_map(|(field, value, bytes)| match subject(field)? {
            Subject::Topic => {
                topic = topic_name(value, bytes, state);
                topic.map(Target::topic)
            }
            Subject::Partition => Some(Target { topic: topic?, partition: Some(partition_number(value)?) }),
            _ => None,
        });
        let is_refused = |target: &Target| {
            let mut of_topic = self.errors.iter().filter(|error| error.topic.is_none_or(|topic| topic == target.topic));
            of_topic.any(|error| error.partition.zip(target.partition).is_none_or(|(one, other)| one == other))
        };
        named.filter(|target| !is_refused(target)).collect()
    }
}

/// The topic that a name or an id stands for.
fn topic_name(value: Value, bytes: &[u8], state: &State) -> Option<Text> {
    match value {
        Value::Text { .. } => Some(state.text(bytes)),
        Value::Uuid => Some(state.topics.name(bytes.try_into().ok()?)?.0),
        _ => None,
    }
}

fn partition_number(value: Value) -> Option<i32> {
    if let Value::Int(number) = value { number.try_into().ok() } else { None }
}

/// An error, with what the structs around it say.
fn refusal<'a>(error: &ErrorCode, view: &View<'a>, state: &State) -> Refusal<'a> {
    let (events, pdu, ErrorCode { code, place, at, .. }) = (view.events(), view.pdu(), *error);
    let (topic, partition, group, name, resource, message) = Default::default();
    let mut refusal = Refusal { code, place, topic, partition, group, name, resource, message };
    for start in structs_around(events, at) {
        for (field, value, bytes) in values(&events[start..], pdu) {
            let text = || matches!(value, Value::Text { .. }).then(|| state.text(bytes));
            let is_message = field.name.ends_with("ErrorMessage");
            if !is_message {
                refusal.name = refusal.name.or_else(text);
            }
            match subject(field) {
                Some(Subject::Topic) if refusal.topic.is_none() => refusal.topic = topic_name(value, bytes, state),
                Some(Subject::Partition) if refusal.partition.is_none() => refusal.partition = partition_number(value),
                Some(Subject::Group) if refusal.group.is_none() => refusal.group = text(),
                None if is_message && refusal.message.is_none() && text().is_some() => refusal.message = Some(bytes),
                None if field.name == "ResourceType" => {
                    refusal.resource = if let Value::Int(kind) = value { field.names.of(kind) } else { None };
                }
                _ => {}
            }
        }
    }
    refusal
}

/// The positions of the structs around an event, from the inside to the outside.
fn structs_around(events: &[Event], at: usize) -> SmallVec<[usize; DEEPEST]> {
    let (mut starts, mut next) = (SmallVec::<[usize; DEEPEST]>::new(), 0);
    while next < at && starts.len() < DEEPEST {
        match events[next] {
            Event::Open { events: count, prefix, .. } if next + count as usize > at => {
                // An array has a count before it. Only structs have values of their own.
                if prefix == 0 {
                    starts.push(next);
                }
                next += 1;
            }
            Event::Open { events: count, .. } => next += count as usize,
            _ => next += 1,
        }
    }
    starts.reverse();
    starts
}

/// The direct values of the struct at the start of `events`: the field, the value and its bytes.
fn values<'a>(events: &[Event], pdu: &'a [u8]) -> impl Iterator<Item = (&'static schema::Field, Value, &'a [u8])> {
    let mut next = 1;
    std::iter::from_fn(move || {
        loop {
            match *events.get(next)? {
                Event::Close => return None,
                Event::Open { events: count, .. } => next += count as usize,
                event => {
                    next += 1;
                    if let Some(value) = leaf(&event, pdu) {
                        return Some(value);
                    }
                }
            }
        }
    })
}

/// The field, the value and the bytes of an event, if it is a value.
fn leaf<'a>(event: &Event, pdu: &'a [u8]) -> Option<(&'static schema::Field, Value, &'a [u8])> {
    let Event::Leaf { field, at, len, value } = *event else { return None };
    let bytes = pdu.get((at + u32::from(value.prefix())) as usize..(at + len) as usize)?;
    Some((schema::field(field)?, value, bytes))
}
