//! Fuzzes record batches. An input consists of two bytes, which select the surrounding message, and the bytes of the batches.

use kraft_analysis::{Analysis, Dissection, Pass, Pdu};
use kraft_export::coordinator_json;
use kraft_net::Side;
use kraft_protocol::bytes::{FieldId, StructView, Tape, TapeEvent, node_events, payload};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::schema::messages::BATCHES;
use kraft_protocol::summary::records::write_item;
use kraft_protocol::util::{FrameRef, Timestamp};

use super::invariants::{check_tape, render};
use crate::staging::state_mut;

/// Selects a Produce request.
pub const PRODUCED: u8 = 0;
/// Selects a Fetch response.
pub const FETCHED: u8 = 1;
/// Selects a Fetch response for the metadata log.
pub const METADATA: u8 = 2;
/// Selects FetchSnapshot responses, which carry the batches in chunks.
pub const SNAPSHOT: u8 = 3;
/// Selects a Fetch response for a coordinator's topic. The second byte is the index in [`COORDINATOR_TOPICS`].
pub const COORDINATOR: u8 = 4;

/// The topics of the coordinators. `None` is a topic of which only the id is known.
pub const COORDINATOR_TOPICS: [Option<&[u8]>; 4] = [
    Some(b"__consumer_offsets"),
    Some(b"__transaction_state"),
    Some(b"__share_group_state"),
    None,
];

/// The topic of batches that are not from the metadata log.
const TOPIC: &[u8] = b"t";
const METADATA_TOPIC: &[u8] = b"__cluster_metadata";
/// The maximum number of chunks of a snapshot.
const MAX_CHUNKS: usize = 8;

/// An encoded request or response.
pub struct Message {
    /// The message, including its size prefix.
    pub bytes: Vec<u8>,
    /// For a response, the API key and version of its request.
    pub response_to: Option<[u8; 2]>,
}

/// The result of the first pass for a message.
struct FirstPass<'a> {
    pdu: Pdu<'a>,
    dissection: Dissection,
    events: Vec<TapeEvent>,
}

/// Dissects the messages that hold the batches, then dissects them again in reverse order. With `should_render`, also
/// renders them in all formats.
///
/// # Panics
/// If an invariant is violated.
pub fn run(input: &[u8], should_render: bool) {
    let Some((&[container, size], records)) = input.split_first_chunk() else {
        return;
    };
    let container = container % 5;
    let messages = messages_around(records, container, size);
    let mut analysis = Analysis::default();
    let mut tape = Tape::new();
    let mut text = String::new();
    let connection = state_mut(&mut analysis).add_connection(None);
    let mut first_passes = Vec::new();
    for (number, message) in messages.iter().enumerate() {
        let Message { bytes, response_to } = message;
        let frame = 2 * number as u32 + 2;
        let pdu = Pdu {
            captured: bytes,
            length: bytes.len() as u32,
            frame: FrameRef {
                frame,
                time: Timestamp(frame.into()),
            },
            connection,
            sender: if response_to.is_some() { Side::B } else { Side::A },
            server: Some(Side::B),
            is_stray: false,
            wanted_records: || RecordsWanted::All,
        };
        if let Some([key, version]) = response_to {
            let request = [&[0, 0, 0, 10, 0, *key, 0, *version][..], &bytes[4..8], &[0xff, 0xff]].concat();
            let request = Pdu {
                captured: &request,
                length: 14,
                sender: Side::A,
                ..pdu
            };
            analysis.dissect(&request, Pass::First, &mut tape);
        }
        let dissection = analysis.dissect(&pdu, Pass::First, &mut tape);
        check_tape(&pdu, &tape);
        if container == COORDINATOR && tape.buffered_bytes() == 0 {
            convert_records(coordinator_topic(size), bytes, tape.events(), &analysis);
        }
        first_passes.push(FirstPass {
            pdu,
            dissection,
            events: tape.events().to_vec(),
        });
    }
    for FirstPass {
        pdu,
        dissection,
        events,
    } in first_passes.iter().rev()
    {
        let second = analysis.dissect(pdu, Pass::Again(dissection.id), &mut tape);
        assert_eq!(tape.events(), events, "the second pass decodes other events");
        if should_render {
            render(pdu, &tape, &second, &analysis, &mut text);
        }
    }
}

/// The messages that the first two bytes of an input select.
fn messages_around(records: &[u8], container: u8, size: u8) -> Vec<Message> {
    match (container, coordinator_topic(size)) {
        (PRODUCED, _) => vec![produce_request(records)],
        (FETCHED, _) => vec![fetch_response(TOPIC, records)],
        (METADATA, _) => vec![fetch_response(METADATA_TOPIC, records)],
        (SNAPSHOT, _) => snapshot_chunks(records, usize::from(size) + 1),
        (_, Some(topic)) => vec![fetch_response(topic, records)],
        (_, None) => vec![fetch_response_by_id(records)],
    }
}

fn coordinator_topic(index: u8) -> Option<&'static [u8]> {
    COORDINATOR_TOPICS[usize::from(index) % COORDINATOR_TOPICS.len()]
}

/// Summarizes each record of a coordinator's topic, and converts it to JSON. The events must refer to `pdu`.
fn convert_records(topic: Option<&[u8]>, pdu: &[u8], events: &[TapeEvent], analysis: &Analysis) {
    const RECORD: FieldId = BATCHES.id_of("RecordBatch.Records.Record");
    const KEY: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Key");
    const VALUE: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Value");

    let mut key: &[u8] = &[];
    for (position, event) in events.iter().enumerate() {
        let (field, bytes) = match *event {
            TapeEvent::Open {
                field, at, len, prefix, ..
            } => (field, payload(pdu, at, len, prefix)),
            TapeEvent::Leaf { field, at, len, value } => (field, payload(pdu, at, len, value.prefix())),
            _ => continue,
        };
        match field {
            RECORD => {
                let view = StructView::new(node_events(&events[position..]), pdu, RECORD.message);
                write_item(RECORD, &view, false, &analysis.state().names, &mut String::new());
            }
            KEY => key = bytes,
            VALUE => drop(coordinator_json(topic, key, Some(bytes))),
            _ => {}
        }
    }
}

/// A Produce request, version 3.
fn produce_request(records: &[u8]) -> Message {
    let parts: &[&[u8]] = &[
        &[0, 0, 0, 3, 0, 0, 0, 1, 0xff, 0xff],
        &[0xff, 0xff, 0xff, 0xff, 0, 0, 0x75, 0x30],
        &[0, 0, 0, 1, 0, TOPIC.len() as u8],
        TOPIC,
        &[0, 0, 0, 1, 0, 0, 0, 0],
        &(records.len() as u32).to_be_bytes(),
        records,
    ];
    Message {
        bytes: sized(parts),
        response_to: None,
    }
}

/// A Fetch response, version 4.
pub fn fetch_response(topic: &[u8], records: &[u8]) -> Message {
    let parts: &[&[u8]] = &[
        &[0, 0, 0, 1, 0, 0, 0, 0],
        &[0, 0, 0, 1, 0, topic.len() as u8],
        topic,
        &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0],
        &[0; 16],
        &[0xff; 4],
        &(records.len() as u32).to_be_bytes(),
        records,
    ];
    Message {
        bytes: sized(parts),
        response_to: Some([1, 4]),
    }
}

/// A Fetch response, version 13, which has only the id of the topic.
pub fn fetch_response_by_id(records: &[u8]) -> Message {
    let parts: &[&[u8]] = &[
        &[0, 0, 0, 1, 0],
        // Throttle time, error and session.
        &[0; 10],
        &[2],
        &[7; 16],
        // The partition: index, error, three offsets, aborted transactions, preferred read replica.
        &[2],
        &[0; 30],
        &[0, 0xff, 0xff, 0xff, 0xff],
        &varint(records.len() + 1),
        records,
        &[0; 3],
    ];
    Message {
        bytes: sized(parts),
        response_to: Some([1, 13]),
    }
}

/// FetchSnapshot responses, version 0. All chunks but the last have at least `size` bytes.
fn snapshot_chunks(records: &[u8], size: usize) -> Vec<Message> {
    let size = size.max(records.len().div_ceil(MAX_CHUNKS));
    let response = |(number, chunk): (usize, &[u8])| {
        let parts: &[&[u8]] = &[
            &[0, 0, 0, number as u8, 0],
            &[0, 0, 0, 0, 0, 0],
            &[2, METADATA_TOPIC.len() as u8 + 1],
            METADATA_TOPIC,
            // The partition: index, error, offset and epoch of the snapshot, its size, the position in it.
            &[2, 0, 0, 0, 0, 0, 0],
            &100u64.to_be_bytes(),
            &[0, 0, 0, 7, 0],
            &(records.len() as u64).to_be_bytes(),
            &((number * size) as u64).to_be_bytes(),
            &varint(chunk.len() + 1),
            chunk,
            &[0; 3],
        ];
        Message {
            bytes: sized(parts),
            response_to: Some([59, 0]),
        }
    };
    records.chunks(size).enumerate().map(response).collect()
}

fn varint(mut value: usize) -> Vec<u8> {
    let mut out = Vec::new();
    while value > 0x7f {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
    out
}

fn sized(parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&(body.len() as u32).to_be_bytes()[..], &body].concat()
}
