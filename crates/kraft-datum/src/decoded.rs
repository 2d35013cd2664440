//! The input and the result of decoding a key or value.

use kraft_protocol::decode::schema_registry::{Framing, MessageNumbering, SchemaHeaders, SchemaId};

use crate::model::value::Datum;
use crate::problem::DatumProblem;
use crate::sources::TopicSchema;
use crate::window::StreamsWindow;

/// A key or value, with what else may tell its schema.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    /// The whole key or value.
    pub bytes: &'a [u8],
    /// The headers of its record.
    pub headers: SchemaHeaders<'a>,
    /// The result of [`DatumDecoder::topic_schema`](crate::DatumDecoder::topic_schema) for its topic.
    pub of_topic: Option<TopicSchema>,
    /// That of the library that has produced it; `None` if the capture does not tell.
    pub numbering: Option<MessageNumbering>,
    /// The number of values at which reading stops, if that is below [`max_values`](crate::max_values).
    pub value_limit: usize,
}

/// What a key or value contains.
#[derive(Clone, Copy, Debug)]
pub enum Content<'a> {
    /// Avro or Protobuf that matches its schema.
    Datum(Datum<'a>),
    /// What looks like Protobuf, but has no schema. Its fields have numbers instead of names, and their types are guesses.
    FieldNumbers(Datum<'a>),
    /// JSON. If the decoder has no schemas, it only starts and ends like JSON.
    Json(&'a [u8]),
}

/// All that is known about a key or value. One without a schema has the default.
#[derive(Clone, Debug, Default)]
pub struct DecodedPayload<'a> {
    /// The schema that it names, unless its bytes only happen to look so.
    pub schema: Option<(Framing, SchemaId)>,
    /// Its content, as far as that could be read.
    pub content: Option<Content<'a>>,
    /// The position of the content in the key or value; `None` if it was decompressed, or joined from blocks.
    pub offset: Option<u32>,
    /// The window after a key of Kafka Streams.
    pub window: Option<StreamsWindow>,
    /// The reason why it was not decoded with a schema. Without any schemas, that is no problem.
    pub problem: Option<DatumProblem>,
}
