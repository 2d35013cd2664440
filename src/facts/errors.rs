//! Reads what a response refuses to a client: its errors at any depth with the topic, partition or group of each, and the time for
//! which the client is throttled.

use foldhash::HashSet;

use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::{ByteRange, FieldId, FieldValue, StructView, TapeEvent};
use crate::bytes::text::kafka_uuid;
use crate::schema::errors::is_routine;
use crate::schema::messages::CREATE_TOPICS_RESPONSE;
use crate::schema::subject::{FieldSubject, subject_of};
use crate::schema::values::ValueNames;
use crate::schema::{self, MessageSpec};

/// An error in a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseError<'a> {
    /// The error code.
    pub(crate) code: i64,
    /// The place of the error code.
    pub(crate) place: ByteRange,
    /// The topic that it is about: its name, or its id if the capture does not have the name.
    pub(crate) topic: Option<Name>,
    /// The number of the partition.
    pub(crate) partition: Option<i32>,
    /// The group.
    pub(crate) group: Option<&'a [u8]>,
    /// The name of what it is about, whatever that is.
    pub(crate) name: Option<&'a [u8]>,
    /// What kind of config resource it is about: `TOPIC`.
    pub(crate) resource: Option<&'static str>,
    /// What the server says about it.
    pub(crate) message: Option<&'a [u8]>,
}

impl<'a> ResponseError<'a> {
    const NONE: ResponseError<'a> = ResponseError {
        code: 0,
        place: ByteRange::WHOLE_PDU,
        topic: None,
        partition: None,
        group: None,
        name: None,
        resource: None,
        message: None,
    };

    /// Takes what it does not know yet from a struct around it.
    fn complete(&mut self, outer: &ResponseError<'a>) {
        self.topic = self.topic.or(outer.topic);
        self.partition = self.partition.or(outer.partition);
        self.group = self.group.or(outer.group);
        self.name = self.name.or(outer.name);
        self.resource = self.resource.or(outer.resource);
        self.message = self.message.or(outer.message);
    }

    /// The partition that it is about, or else the topic.
    pub(crate) fn target(&self) -> Option<TopicPartition> {
        Some(TopicPartition {
            topic: self.topic?,
            partition: self.partition,
        })
    }
}

/// What a response refuses. Usually nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResponseErrors<'a> {
    /// Its errors.
    pub(crate) errors: Vec<ResponseError<'a>>,
    /// For how many milliseconds the client must be silent, and the place of this number.
    pub(crate) throttle: Option<(i64, ByteRange)>,
}

fn partition_number(value: FieldValue) -> Option<i32> {
    if let FieldValue::Int(number) = value {
        number.try_into().ok()
    } else {
        None
    }
}

/// A topic, or one of its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The name of the topic.
    pub(crate) topic: Name,
    /// The number of the partition.
    pub(crate) partition: Option<i32>,
}

impl TopicPartition {
    /// The lowest in the order of targets.
    pub(crate) const FIRST: TopicPartition = TopicPartition::topic(Name::MIN);

    /// A topic as a whole.
    pub(crate) const fn topic(topic: Name) -> TopicPartition {
        TopicPartition { topic, partition: None }
    }
}

impl<'a> ResponseErrors<'a> {
    /// Reads a response.
    pub(crate) fn read(message: &'static MessageSpec, view: &StructView<'a>, names: &NameTable) -> ResponseErrors<'a> {
        if !view.has_error_or_throttle() {
            return ResponseErrors::default();
        }
        let mut errors = Vec::new();
        collect(message, view.events(), view.pdu(), names, &mut errors);
        let throttled = schema::throttle_time_ord(message).and_then(|ord| view.find(ord));
        let throttled = throttled
            .and_then(|time| Some((time.int()?, time.range())))
            .filter(|(ms, _)| *ms != 0);
        ResponseErrors {
            errors,
            throttle: throttled,
        }
    }

    /// Whether the response refuses nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.errors.is_empty() && self.throttle.is_none()
    }

    /// The errors with one of these codes.
    pub(crate) fn with_code(&self, codes: &'static [i64]) -> impl Iterator<Item = &ResponseError<'a>> {
        self.errors.iter().filter(|refusal| codes.contains(&refusal.code))
    }

    /// The topics and partitions that the response names without an error. A topic is served if all its partitions are.
    pub(crate) fn successful_targets(
        &self,
        message: &MessageSpec,
        response: &StructView,
        names: &NameTable,
    ) -> Vec<TopicPartition> {
        let Some(refused) = self
            .errors
            .iter()
            .map(ResponseError::target)
            .collect::<Option<HashSet<TopicPartition>>>()
        else {
            return Vec::new();
        };
        let failing: HashSet<Name> = refused.iter().map(|target| target.topic).collect();
        // A topic may have been refused before its name was known.
        let mut topic = None;
        let mut id = None;
        let mut served = Vec::new();
        for (field, value, bytes) in response
            .events()
            .iter()
            .filter_map(|event| leaf(message, event, response.pdu()))
        {
            let partition = match subject_of(field) {
                Some(FieldSubject::Topic) => {
                    (topic, id) = (topic_name(value, bytes, names), topic_id(value, bytes, names));
                    None
                }
                Some(FieldSubject::Partition) => partition_number(value),
                _ => continue,
            };
            let is_refused = |topic| match partition {
                None => failing.contains(&topic),
                Some(_) => {
                    refused.contains(&TopicPartition { topic, partition })
                        || refused.contains(&TopicPartition::topic(topic))
                }
            };
            if topic.is_some_and(|topic| !is_refused(topic)) {
                served.extend(
                    [topic, id]
                        .into_iter()
                        .flatten()
                        .map(|topic| TopicPartition { topic, partition }),
                );
            }
        }
        served
    }
}

/// It refuses nothing: the topic was created, but its creator may not see its configuration.
const NO_CONFIGS: FieldId = CREATE_TOPICS_RESPONSE.id_of("Topics.Topic.TopicConfigErrorCode");

/// Adds the errors in the struct or array at the start of `events`. Each learns from the structs around it what it is about, from the
/// inside to the outside.
fn collect<'a>(
    message: &'static MessageSpec,
    events: &[TapeEvent],
    pdu: &'a [u8],
    names: &NameTable,
    errors: &mut Vec<ResponseError<'a>>,
) {
    let first = errors.len();
    for (at, event) in children(events) {
        match *event {
            TapeEvent::Open { field, .. } if field.message == message.id => {
                collect(message, &events[at..], pdu, names, errors)
            }
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Int(code),
            } if code != 0 && field.message == message.id => {
                let is_code = field != NO_CONFIGS
                    && schema::field(field).is_some_and(|field| field.names == ValueNames::ErrorCodes);
                if is_code && !is_routine(message.key, code) {
                    errors.push(ResponseError {
                        code,
                        place: ByteRange { at, len },
                        ..ResponseError::NONE
                    });
                }
            }
            _ => {}
        }
    }
    // An array has a count before it. Only structs have values of their own.
    if errors.len() > first && matches!(events.first(), Some(TapeEvent::Open { prefix: 0, .. })) {
        let about = about(message, events, pdu, names);
        errors[first..].iter_mut().for_each(|error| error.complete(&about));
    }
}

/// What the values of the struct at the start of `events` say about its errors.
fn about<'a>(message: &MessageSpec, events: &[TapeEvent], pdu: &'a [u8], names: &NameTable) -> ResponseError<'a> {
    let mut about = ResponseError::NONE;
    for (field, value, bytes) in children(events).filter_map(|(_, event)| leaf(message, event, pdu)) {
        let text = matches!(value, FieldValue::Text { .. }).then_some(bytes);
        if text.is_some() && field.name.ends_with("ErrorMessage") {
            about.message = about.message.or(text);
            continue;
        }
        about.name = about.name.or(text);
        match (subject_of(field), value) {
            (Some(FieldSubject::Topic), _) => about.topic = about.topic.or_else(|| topic_name(value, bytes, names)),
            (Some(FieldSubject::Partition), _) => about.partition = about.partition.or(partition_number(value)),
            (Some(FieldSubject::Group), _) => about.group = about.group.or(text),
            (None, FieldValue::Int(kind)) if field.name == "ResourceType" => about.resource = field.names.name_of(kind),
            _ => {}
        }
    }
    about
}

/// The events directly inside the node at the start of `events`, each with its position.
fn children(events: &[TapeEvent]) -> impl Iterator<Item = (usize, &TapeEvent)> {
    let mut next = 1;
    std::iter::from_fn(move || {
        let at = next;
        let event = events.get(next).filter(|event| !matches!(event, TapeEvent::Close))?;
        next += if let TapeEvent::Open { events: count, .. } = event {
            *count as usize
        } else {
            1
        };
        Some((at, event))
    })
}

/// The topic that a name or an id stands for.
fn topic_name(value: FieldValue, bytes: &[u8], names: &NameTable) -> Option<Name> {
    match value {
        FieldValue::Text { .. } => Some(names.intern(NameKind::Topic, bytes)),
        FieldValue::Uuid => names
            .topic_name(bytes.try_into().ok()?)
            .map(|(name, _)| name)
            .or_else(|| topic_id(value, bytes, names)),
        _ => None,
    }
}

/// What stands for the name of a topic as long as only its id is known.
fn topic_id(value: FieldValue, bytes: &[u8], names: &NameTable) -> Option<Name> {
    let id = bytes
        .try_into()
        .ok()
        .filter(|id| value == FieldValue::Uuid && *id != [0; 16])?;
    Some(names.intern(NameKind::Id, kafka_uuid(id).as_bytes()))
}

/// The field, the value and the bytes of an event, if it is a value of the message itself. Records are only decoded if somebody looks at
/// them, and must not change the result.
fn leaf<'a>(
    message: &MessageSpec,
    event: &TapeEvent,
    pdu: &'a [u8],
) -> Option<(&'static schema::FieldSpec, FieldValue, &'a [u8])> {
    let TapeEvent::Leaf { field, at, len, value } = *event else {
        return None;
    };
    let field = (field.message == message.id).then(|| schema::field(field))??;
    Some((
        field,
        value,
        pdu.get((at + u32::from(value.prefix())) as usize..(at + len) as usize)?,
    ))
}
