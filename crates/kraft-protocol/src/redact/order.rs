//! Sorts the lists of topics, partitions and groups. Kafka and its clients fill most of them from hash maps, so their order
//! would confirm a guess of a name.

use std::borrow::Cow;
use std::ops::Range;

use super::copy::CleanCopy;
use crate::bytes::{FieldNode, Tape, TapeNodes};
use crate::schema::header::TAGGED_FIELDS;
use crate::schema::messages::{
    CREATE_ACLS_REQUEST, FETCH_REQUEST, FETCH_RESPONSE, STREAMS_GROUP_DESCRIBE_RESPONSE,
    STREAMS_GROUP_HEARTBEAT_REQUEST,
};
use crate::schema::{FieldSpec, FieldType, FilterId};

/// The fields by which the elements of a list are sorted.
const KEYS: [FilterId; 8] = [
    FilterId::TOPIC,
    FilterId::TOPIC_ID,
    FilterId::PARTITION,
    FilterId::GROUP_ID,
    FilterId::TRANSACTIONAL_ID,
    FilterId::named("kraft.coordinator_key"),
    FilterId::named("kraft.coordinator.key"),
    FilterId::named("kraft.resource_name"),
];

/// The messages whose elements are referred to by their positions: by the results of new ACLs, and within a topology.
const POSITIONAL_MESSAGES: [u16; 3] = [
    CREATE_ACLS_REQUEST.id,
    STREAMS_GROUP_HEARTBEAT_REQUEST.id,
    STREAMS_GROUP_DESCRIBE_RESPONSE.id,
];

/// An element of a list.
struct Element {
    /// Its position in the message.
    range: Range<usize>,
    /// The position of its key.
    key: Range<usize>,
    /// The positions of the elements of its last sorted list, such as the partitions of a topic.
    parts: Vec<Range<usize>>,
    /// Whether the count of that list takes one byte.
    has_short_count: bool,
}

/// Sorts the lists in the clean copy of the message that was decoded onto `tape`. Call this last, because the positions on the
/// tape no longer fit the copy afterward.
pub fn sort_lists(copy: &mut CleanCopy, tape: &Tape) {
    let decoded_end = tape.stop().map_or(usize::MAX, |stop| stop.at as usize);
    sort_inside(copy, tape.nodes(copy.source), decoded_end);
}

/// Sorts the lists among `nodes` and below them. Returns the new positions of the elements of the last one among `nodes`.
fn sort_inside(copy: &mut CleanCopy, nodes: TapeNodes, decoded_end: usize) -> Vec<Range<usize>> {
    let mut positions = Vec::new();
    for field in nodes.fields().filter(|field| field.value.is_none()) {
        let is_sortable = range_of(&field).end < decoded_end && !POSITIONAL_MESSAGES.contains(&field.id.message);
        match field.spec().kind {
            FieldType::Records => {}
            FieldType::Array(element) if is_sortable && (is_key(element) || element.children().iter().any(is_key)) => {
                positions = sort_list(copy, &field, decoded_end);
            }
            _ => drop(sort_inside(copy, field.children(), decoded_end)),
        }
    }
    positions
}

fn is_key(field: &FieldSpec) -> bool {
    field.filter.is_some_and(|filter| KEYS.contains(&filter))
}

fn range_of(field: &FieldNode) -> Range<usize> {
    let start = field.range.at as usize;
    start..start + field.range.len as usize
}

/// Returns the new positions of the elements.
fn sort_list(copy: &mut CleanCopy, list: &FieldNode, decoded_end: usize) -> Vec<Range<usize>> {
    let mut elements = Vec::from_iter(list.children().fields().map(|node| {
        let key = node.children().fields().find(|field| is_key(field.spec()));
        Element {
            range: range_of(&node),
            key: range_of(&key.unwrap_or(node)),
            parts: sort_inside(copy, node.children(), decoded_end),
            has_short_count: node
                .children()
                .fields()
                .any(|field| field.value.is_none() && field.prefix == 1 && field.id != TAGGED_FIELDS),
        }
    }));
    if elements.len() < 2 {
        return Vec::from_iter(elements.into_iter().map(|element| element.range));
    }

    let start = elements[0].range.start;
    let clean = &*copy.clean;
    elements.sort_by_key(|element| {
        (
            &clean[element.key.clone()],
            element.parts.len(),
            &clean[element.range.clone()],
        )
    });
    let sorted = if [FETCH_REQUEST.id, FETCH_RESPONSE.id].contains(&list.id.message) {
        merge_topics(&elements, clean)
    } else {
        Vec::from_iter(elements.iter().map(|element| Cow::from(&clean[element.range.clone()])))
    };

    let mut end = start;
    let positions = Vec::from_iter(sorted.iter().map(|bytes| {
        end += bytes.len();
        end - bytes.len()..end
    }));
    let bytes = sorted.concat();
    copy.put(start, &bytes);
    positions
}

/// A Fetch lists a topic again whenever another one came between two of its partitions. So this moves the partitions of a
/// topic into as few of its sorted `entries` as possible. The empty ones keep the size of the message, and name the first topic.
fn merge_topics<'c>(entries: &[Element], clean: &'c [u8]) -> Vec<Cow<'c, [u8]>> {
    /// A higher count would take another byte.
    const MAX_SHORT_COUNT: usize = 126;

    let key_of = |entry: &Element| &clean[entry.key.clone()];
    let first_key = key_of(&entries[0]);
    let mut merged = Vec::new();
    let mut emptied = Vec::new();
    for run in entries.chunk_by(|one, other| key_of(one) == key_of(other)) {
        let mut parts = Vec::from_iter(
            run.iter()
                .flat_map(|entry| &entry.parts)
                .map(|part| &clean[part.clone()]),
        );
        parts.sort_unstable();
        let mut parts = parts.into_iter();
        let movable = run.iter().filter(|entry| entry.has_short_count);
        let mut movable: usize = movable.map(|entry| entry.parts.len()).sum();
        for entry in run {
            let (Some(first), Some(last), 2..) = (entry.parts.first(), entry.parts.last(), run.len()) else {
                merged.push(clean[entry.range.clone()].into());
                continue;
            };
            let mut bytes = clean[entry.range.start..first.start].to_vec();
            let mut count = entry.parts.len();
            if let (true, Some(count_byte)) = (entry.has_short_count, bytes.last_mut()) {
                count = movable.min(MAX_SHORT_COUNT);
                movable -= count;
                *count_byte = count as u8 + 1;
            }
            bytes.extend(parts.by_ref().take(count).flatten());
            bytes.extend_from_slice(&clean[last.end..entry.range.end]);
            if count == 0 && entry.key.len() == first_key.len() {
                bytes[entry.key.start - entry.range.start..][..first_key.len()].copy_from_slice(first_key);
            }
            let list = if count == 0 { &mut emptied } else { &mut merged };
            list.push(bytes.into());
        }
    }
    merged.extend(emptied);
    merged
}
