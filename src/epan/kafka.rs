//! What is known of Wireshark's own Kafka dissector: the versions that it can read, and the names of its fields.
//!
//! Filters, columns and scripts of many people use these names. They also find the messages that this plugin decodes: the fields are
//! added as hidden items, but only while somebody asks for one of them.

use std::ffi::{CStr, c_int};
use std::sync::OnceLock;

use super::register::Hf;
use super::sys;
use crate::conversation::recognize::{Likeness, request_likeness};

/// The newest version that it knows of each API, by key. -1 stands for none. A test compares this with what it says itself.
const NEWEST: &[i8] = match sys::WIRESHARK_VERSION_MAJOR * 100 + sys::WIRESHARK_VERSION_MINOR {
    ..404 => &[
        8, 11, 5, 9, 4, 2, 6, 3, 8, 7, 3, 7, 4, 4, 5, 5, 3, 1, 3, 5, 4, 1, 3, 3, 1, 1, 1, 0, 3, 2, 2, 2, 2, 1, 1, 1, 2,
        2, 2, 2, 2, 2, 2, 2, 1, 0, 0, 0,
    ],
    404..406 => &[
        11, 16, 8, 12, 7, 4, 8, 3, 8, 9, 5, 9, 4, 5, 5, 5, 3, 1, 3, 7, 6, 1, 5, 3, 1, 1, 1, 0, 3, 2, 2, 2, 4, 1, 1, 1,
        2, 2, 2, 2, 2, 2, 2, 2, 1, 0, 0, 0, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, 1, -1, -1, -1, -1, -1, -1,
        0,
    ],
    _ => &[
        12, 17, 9, 12, 7, 4, 8, 3, 9, 9, 5, 9, 4, 5, 5, 6, 3, 1, 4, 7, 6, 1, 5, 3, 2, 2, 2, 0, 5, 2, 2, 2, 4, 1, 1, 1,
        2, 3, 2, 2, 2, 2, 2, 2, 1, 0, 0, 0, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, -1, 1, -1, -1, -1, -1, -1, -1,
        0,
    ],
};

/// Whether Wireshark's own dissector can read a request.
fn can_read(key: i16, version: i16) -> bool {
    usize::try_from(key).ok().and_then(|key| NEWEST.get(key)).is_some_and(|newest| version <= i16::from(*newest))
}

/// Whether a segment from a client contains a request that Wireshark's own dissector cannot read.
#[unsafe(no_mangle)]
extern "C" fn kraft_outgrows_kafka(segment: *const sys::kraft_segment) -> c_int {
    // SAFETY: the shim passes its own segment.
    let segment = unsafe { (*segment).view() };
    is_unknown_to_kafka_dissector(segment.captured, segment.length).into()
}

fn is_unknown_to_kafka_dissector(captured: &[u8], length: u32) -> bool {
    let mut at = 0;
    while let Some(&[s0, s1, s2, s3, k0, k1, v0, v1]) = captured.get(at..).and_then(|rest| rest.first_chunk()) {
        let size = u32::from_be_bytes([s0, s1, s2, s3]);
        let Some(end) = (at as u32).checked_add(4).and_then(|at| at.checked_add(size)) else { return false };
        if !can_read(i16::from_be_bytes([k0, k1]), i16::from_be_bytes([v0, v1])) {
            // Without a client id, the size must prove that this is a request, and not the middle of one.
            return match request_likeness(&captured[at..], size + 4) {
                Likeness::Strong => true,
                Likeness::Weak => end == length,
                Likeness::None => false,
            };
        }
        at = end as usize;
    }
    false
}

/// A field of Wireshark's own dissector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KafkaField {
    /// In requests and responses.
    ApiKey,
    /// In requests.
    RequestKey,
    /// In responses.
    ResponseKey,
    /// In requests.
    ApiVersion,
    /// In requests.
    RequestVersion,
    /// In responses.
    ResponseVersion,
    /// In both.
    CorrelationId,
    /// In both.
    Length,
    /// In requests.
    ClientId,
    /// Every error code, also 0.
    Error,
    /// A topic.
    Topic,
    /// A partition.
    PartitionId,
    /// An offset.
    Offset,
    /// A group.
    ConsumerGroup,
    /// The frame of the request, in a response.
    RequestFrame,
}

/// All of them in the order of [`KafkaField`], with their filter names and types.
const NAMES: [(KafkaField, &CStr, sys::ftenum); 15] = [
    (KafkaField::ApiKey, c"kafka.api_key", sys::FT_INT16),
    (KafkaField::RequestKey, c"kafka.request_key", sys::FT_INT16),
    (KafkaField::ResponseKey, c"kafka.response_key", sys::FT_INT16),
    (KafkaField::ApiVersion, c"kafka.api_version", sys::FT_INT16),
    (KafkaField::RequestVersion, c"kafka.request.version", sys::FT_INT16),
    (KafkaField::ResponseVersion, c"kafka.response.version", sys::FT_INT16),
    (KafkaField::CorrelationId, c"kafka.correlation_id", sys::FT_INT32),
    (KafkaField::Length, c"kafka.len", sys::FT_INT32),
    (KafkaField::ClientId, c"kafka.client_id", sys::FT_STRING),
    (KafkaField::Error, c"kafka.error", sys::FT_INT16),
    (KafkaField::Topic, c"kafka.topic_name", sys::FT_STRING),
    (KafkaField::PartitionId, c"kafka.partition_id", sys::FT_INT32),
    (KafkaField::Offset, c"kafka.offset", sys::FT_INT64),
    (KafkaField::ConsumerGroup, c"kafka.consumer_group", sys::FT_STRING),
    (KafkaField::RequestFrame, c"kafka.request_frame", sys::FT_FRAMENUM),
];

const _: () = {
    let mut place = 0;
    while place < NAMES.len() {
        assert!(NAMES[place].0 as usize == place, "NAMES has another order than Name");
        place += 1;
    }
};

/// The fields of Wireshark's own dissector that this Wireshark has.
pub struct Kafka {
    /// The protocol itself.
    pub protocol: Hf,
    /// In the order of [`NAMES`].
    fields: [Option<Hf>; NAMES.len()],
}

struct KafkaCell(OnceLock<Option<Kafka>>);

// SAFETY: epan registers and dissects in a single thread.
unsafe impl Sync for KafkaCell {}

static KAFKA: KafkaCell = KafkaCell(OnceLock::new());

/// The fields; `None` if there is no such dissector.
pub fn kafka() -> Option<&'static Kafka> {
    KAFKA.0.get()?.as_ref()
}

/// Finds the fields. A field of another type is left out, because epan would report a bug when it is used.
///
/// # Safety
/// Call this only when all dissectors have registered their fields.
pub unsafe fn find_fields() {
    KAFKA.0.get_or_init(|| {
        // SAFETY: as the caller promises.
        let protocol = unsafe { Hf::by_name(c"kafka", sys::FT_PROTOCOL) }?;
        // SAFETY: as above.
        let fields = NAMES.map(|(_, name, kind)| unsafe { Hf::by_name(name, kind) });
        Some(Kafka { protocol, fields })
    });
}

impl Kafka {
    /// Whether tshark prints one of the fields, but does not mark it as needed.
    pub fn is_printed(&self) -> bool {
        self.fields.iter().flatten().any(|hf| hf.is_printed())
    }

    /// The field and its type, if somebody asks for it.
    pub fn asked_for(&self, name: KafkaField) -> Option<(Hf, sys::ftenum)> {
        let place = name as usize;
        Some((self.fields[place].filter(|hf| hf.is_asked_for())?, NAMES[place].2))
    }
}
