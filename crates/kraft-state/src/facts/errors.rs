//! Reads the errors of a response at any depth, each with its topic, partition or group, and the throttle time.

use std::cell::LazyCell;

use foldhash::HashSet;
use kraft_protocol::bytes::{ByteRange, FieldId, FieldValue, StructView, TapeEvent};
use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::schema::errors::is_routine;
use kraft_protocol::schema::messages::CREATE_TOPICS_RESPONSE;
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{self, FilterId, MessageSpec};
use kraft_protocol::util::{Name, NameKind, NameTable, truncate_name};
use kraft_protocol::views::AnyMessage;

/// An error code that fails nothing: the topic was created, but its creator is not authorized to see its configs.
const TOPIC_CONFIG_ERROR_CODE: FieldId = CREATE_TOPICS_RESPONSE.id_of("Topics.Topic.TopicConfigErrorCode");

/// The id that stands for no topic (Kafka's `Uuid.ZERO_UUID`).
pub const NO_TOPIC_ID: [u8; 16] = [0; 16];

/// A topic, or one of its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicPartition {
    /// The name of the topic.
    pub topic: Name,
    /// The partition index; `None` for the topic as a whole.
    pub partition: Option<i32>,
}

impl std::hash::Hash for TopicPartition {
    /// One word takes half the time of the derived three.
    #[inline]
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        let index = self.partition.unwrap_or(i32::MIN).cast_unsigned();
        state.write_u64(u64::from(self.topic.to_bits()) << 32 | u64::from(index));
    }
}

impl TopicPartition {
    /// Replaces the placeholder of a topic id with the topic's name, if that is known by now.
    pub fn named(self, names: &NameTable) -> TopicPartition {
        let topic = names.resolve_placeholder(self.topic);
        TopicPartition { topic, ..self }
    }

    /// A topic as a whole.
    pub const fn topic(topic: Name) -> TopicPartition {
        TopicPartition { topic, partition: None }
    }
}

/// The type and the name of a config resource or a group.
pub(crate) type NamedResource<'a> = (&'static str, &'a [u8]);

/// One error in a response, with the resource that it is about.
#[derive(Clone, Copy, Debug)]
pub struct ResponseError<'a> {
    /// Kafka's error code.
    pub code: i64,
    /// The bytes of the error code in the PDU.
    pub range: ByteRange,
    /// The name of the topic, or its id if the capture does not have the name.
    pub topic: Option<Name>,
    /// The partition index.
    pub(crate) partition: Option<i32>,
    /// The group id.
    pub group: Option<&'a [u8]>,
    /// The name of the resource, of whatever type: the nearest string field that is not an error message.
    pub name: Option<&'a [u8]>,
    /// The type of a config resource, such as `TOPIC`.
    pub resource: Option<&'static str>,
    /// The error message of the server, from the struct of the error code. A message further out belongs to another code.
    pub message: Option<&'a [u8]>,
}

impl<'a> ResponseError<'a> {
    const NONE: ResponseError<'a> = ResponseError {
        code: 0,
        range: ByteRange::WHOLE_PDU,
        topic: None,
        partition: None,
        group: None,
        name: None,
        resource: None,
        message: None,
    };

    /// Fills in the fields that are still missing from the context of an enclosing struct, except for the message.
    fn fill_from(&mut self, outer: &ResponseError<'a>) {
        self.topic = self.topic.or(outer.topic);
        self.partition = self.partition.or(outer.partition);
        self.group = self.group.or(outer.group);
        self.name = self.name.or(outer.name);
        self.resource = self.resource.or(outer.resource);
    }

    /// The partition that the error is about, or else the topic. Returns `None` if it is about neither.
    pub fn target(&self) -> Option<TopicPartition> {
        Some(TopicPartition {
            topic: self.topic?,
            partition: self.partition,
        })
    }

    /// The config resource or the group that the error is about, if it is about one.
    pub fn named_resource(&self) -> Option<NamedResource<'a>> {
        self.resource.zip(self.name).or_else(|| Some(("GROUP", self.group?)))
    }
}

/// The errors and the throttle time of a response. Usually there are none.
#[derive(Clone, Debug, Default)]
pub struct ResponseErrors<'a> {
    /// The errors, in the order of the message. Routine error codes are left out.
    pub errors: Vec<ResponseError<'a>>,
    /// The throttle time in milliseconds and its bytes in the PDU; `None` if it is zero.
    pub throttle: Option<(i64, ByteRange)>,
}

impl<'a> ResponseErrors<'a> {
    /// Reads the errors in a response of the type `message`.
    pub fn read(message: &'static MessageSpec, view: &StructView<'a>, names: &NameTable) -> ResponseErrors<'a> {
        let mut errors = Vec::new();
        for_each_error(message, view, names, |error| errors.push(error));
        ResponseErrors {
            errors,
            throttle: read_throttle(view),
        }
    }

    /// Whether the response has neither an error nor a throttle time.
    pub fn is_empty(&self) -> bool {
        self.errors.is_empty() && self.throttle.is_none()
    }

    /// The errors that have one of `codes`.
    pub fn with_code(&self, codes: &'static [i64]) -> impl Iterator<Item = &ResponseError<'a>> {
        self.errors.iter().filter(|error| codes.contains(&error.code))
    }

    /// The config resources and groups that the response names without an error. The result is empty if an error is about
    /// something else.
    pub fn successful_resources(
        &self,
        message: &MessageSpec,
        response: &StructView<'a>,
        names: &NameTable,
    ) -> Vec<NamedResource<'a>> {
        let failed: Option<HashSet<_>> = self.errors.iter().map(ResponseError::named_resource).collect();
        let Some(failed) = failed else { return Vec::new() };
        let events = response.events();
        let structs = (0..events.len()).filter(|index| matches!(events[*index], TapeEvent::Open { prefix: 0, .. }));
        structs
            .filter_map(|index| read_context(message, &events[index..], response.pdu(), names).named_resource())
            .filter(|resource| !failed.contains(resource))
            .collect()
    }

    /// The topics and partitions that the response names without an error. A topic counts if none of its partitions has
    /// an error. The result is empty if an error is not about a topic, because such an error may affect all of them.
    pub fn successful_targets(
        &self,
        message: &MessageSpec,
        response: &StructView,
        names: &NameTable,
    ) -> Vec<TopicPartition> {
        let mut failed = HashSet::default();
        let mut topics_with_errors = HashSet::default();
        for error in &self.errors {
            let Some(target) = error.target() else {
                return Vec::new();
            };
            failed.insert(target);
            topics_with_errors.insert(target.topic);
        }

        let mut successful = Vec::new();
        let mut current_topic = None;
        for event in response.events() {
            let Some(leaf) = LeafValue::read(message, event, response.pdu()) else {
                continue;
            };
            let partition = match leaf.field.filter {
                Some(FilterId::TOPIC | FilterId::TOPIC_ID) => {
                    current_topic = leaf.topic_name(names);
                    None
                }
                Some(FilterId::PARTITION) => leaf.partition_index(),
                _ => continue,
            };
            let Some(topic) = current_topic else { continue };

            let target = TopicPartition { topic, partition };
            let has_failed = match partition {
                None => topics_with_errors.contains(&topic),
                Some(_) => failed.contains(&target) || failed.contains(&TopicPartition::topic(topic)),
            };
            if has_failed {
                continue;
            }
            successful.push(target);
        }
        successful
    }
}

/// The throttle time of a response in milliseconds, and its bytes in the PDU; `None` if it is zero.
pub(super) fn read_throttle(response: &StructView) -> Option<(i64, ByteRange)> {
    if !response.has_error_or_throttle() {
        return None;
    }
    let found = AnyMessage::from(*response).throttle_time_ms_field()?;
    let millis = found.int().filter(|millis| *millis != 0)?;
    Some((millis, found.range()))
}

/// Calls `visit` with the errors of a response of the type `message`, in their order. Routine error codes are left out.
pub(super) fn for_each_error<'a>(
    message: &MessageSpec,
    response: &StructView<'a>,
    names: &NameTable,
    mut visit: impl FnMut(ResponseError<'a>),
) {
    if response.has_error_or_throttle() {
        let no_context = || ResponseError::NONE;
        visit_errors(
            message,
            response.events(),
            response.pdu(),
            names,
            &no_context,
            &mut visit,
        );
    }
}

/// Visits the errors in the struct or array at the start of `events`. Each error takes its context from the structs around
/// it, innermost first. A context is only read if there is an error.
fn visit_errors<'a>(
    message: &MessageSpec,
    events: &[TapeEvent],
    pdu: &'a [u8],
    names: &NameTable,
    outer_context: &dyn Fn() -> ResponseError<'a>,
    visit: &mut dyn FnMut(ResponseError<'a>),
) {
    let context = LazyCell::new(|| {
        // Only structs have fields of their own. An array is recognized by its length prefix.
        let mut context = match events.first() {
            Some(TapeEvent::Open { prefix: 0, .. }) => read_context(message, events, pdu, names),
            _ => ResponseError::NONE,
        };
        context.fill_from(&outer_context());
        context
    });
    for (index, event) in children(events) {
        match *event {
            TapeEvent::Open { field, .. } if field.message == message.id => {
                visit_errors(message, &events[index..], pdu, names, &|| *context, visit);
            }
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Int(code),
            } if is_error(message, field, code) => visit(ResponseError {
                code,
                range: ByteRange { at, len },
                ..*context
            }),
            _ => {}
        }
    }
}

/// Whether an integer field of `message` with this value reports a failure.
fn is_error(message: &MessageSpec, field: FieldId, value: i64) -> bool {
    value != 0
        && field.message == message.id
        && field != TOPIC_CONFIG_ERROR_CODE
        && schema::field(field).is_some_and(|field| field.names == ValueNames::ErrorCodes)
        && !is_routine(message.key, value)
}

/// Reads the fields of the struct at the start of `events` that say what its errors are about.
fn read_context<'a>(
    message: &MessageSpec,
    events: &[TapeEvent],
    pdu: &'a [u8],
    names: &NameTable,
) -> ResponseError<'a> {
    let mut context = ResponseError::NONE;
    for (_, event) in children(events) {
        let Some(leaf) = LeafValue::read(message, event, pdu) else {
            continue;
        };
        let text = leaf.text();
        if text.is_some() && leaf.field.name.ends_with("ErrorMessage") {
            context.message = context.message.or(text);
            continue;
        }

        // Thousands of errors may inherit a name, and checks hash it for each of them.
        let text = text.map(truncate_name);
        context.name = context.name.or(text);
        match (leaf.field.filter, leaf.value) {
            (Some(FilterId::TOPIC | FilterId::TOPIC_ID), _) => {
                context.topic = context.topic.or_else(|| leaf.topic_name(names));
            }
            (Some(FilterId::PARTITION), _) => context.partition = context.partition.or(leaf.partition_index()),
            (Some(FilterId::GROUP_ID), _) => context.group = context.group.or(text),
            (_, FieldValue::Int(resource_type)) if leaf.field.name == "ResourceType" => {
                context.resource = leaf.field.names.name_of(resource_type);
            }
            _ => {}
        }
    }
    context
}

/// The events directly inside the node at the start of `events`, each with its index.
fn children(events: &[TapeEvent]) -> impl Iterator<Item = (usize, &TapeEvent)> {
    let mut next = 1;
    std::iter::from_fn(move || {
        let index = next;
        let event = events.get(index)?;
        match event {
            TapeEvent::Close => return None,
            TapeEvent::Open { events: count, .. } => next += *count as usize,
            _ => next += 1,
        }
        Some((index, event))
    })
}

/// A primitive field of a message, with its value.
struct LeafValue<'a> {
    field: &'static schema::FieldSpec,
    value: FieldValue,
    /// The bytes of the value, without a length prefix.
    bytes: &'a [u8],
}

impl<'a> LeafValue<'a> {
    /// Returns `None` unless `event` is a value of `message` itself. Records are only decoded on demand, so their fields
    /// must not affect the result.
    fn read(message: &MessageSpec, event: &TapeEvent, pdu: &'a [u8]) -> Option<LeafValue<'a>> {
        let TapeEvent::Leaf { field, at, len, value } = *event else {
            return None;
        };
        if field.message != message.id {
            return None;
        }
        let field = schema::field(field)?;
        let start = at + u32::from(value.prefix());
        let bytes = pdu.get(start as usize..(at + len) as usize)?;
        Some(LeafValue { field, value, bytes })
    }

    fn text(&self) -> Option<&'a [u8]> {
        match self.value {
            FieldValue::Text { .. } => Some(self.bytes),
            _ => None,
        }
    }

    fn partition_index(&self) -> Option<i32> {
        match self.value {
            FieldValue::Int(index) => index.try_into().ok(),
            _ => None,
        }
    }

    /// The topic that the value names, by name or by id. An id whose name is unknown stands in for the name.
    fn topic_name(&self, names: &NameTable) -> Option<Name> {
        match self.value {
            FieldValue::Text { .. } => Some(names.intern(NameKind::Topic, self.bytes)),
            FieldValue::Uuid => match self.bytes.try_into().ok()? {
                NO_TOPIC_ID => None,
                // No message gives this name together with its id.
                METADATA_TOPIC_ID => Some(names.intern(NameKind::Topic, METADATA_TOPIC)),
                id => Some(names.topic_name_or_id(id)),
            },
            _ => None,
        }
    }
}
