//! Messages of 100 MiB that claim to contain as many values as possible.

use super::capture_writer::{CaptureWriter, End};
use super::wire::{from_hex, with_size_prefix};

/// The largest request that Kafka accepts by default (`socket.request.max.bytes`).
pub const SIZE: usize = 100 << 20;
/// A message of 100 MiB.
pub struct Flood {
    /// A description for failure messages.
    pub description: &'static str,
    /// For a response, the API key and version of its request.
    pub response_to: Option<[u8; 2]>,
    /// The first bytes after the size prefix, in hex.
    pub prefix: &'static str,
    /// The bytes that are repeated to fill the message, in hex.
    pub pattern: &'static str,
}

impl Flood {
    /// A capture with this message, shortened to `size` bytes. A response follows its request.
    pub fn capture(&self, size: usize) -> Vec<u8> {
        const SEGMENT_SIZE: usize = 60_000;
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(50_000, 9093);
        let mut sender = End::Client;
        if let Some([key, version]) = self.response_to {
            let request = with_size_prefix(vec![0, key, 0, version, 0, 0, 0, 1, 0, 0]);
            writer.send(&mut connection, End::Client, &request);
            sender = End::Server;
        }
        for segment in flood(self.prefix, self.pattern, size).chunks(SEGMENT_SIZE) {
            writer.send(&mut connection, sender, segment);
        }
        writer.finish()
    }
}

const fn request(description: &'static str, prefix: &'static str, pattern: &'static str) -> Flood {
    Flood {
        description,
        response_to: None,
        prefix,
        pattern,
    }
}

const fn response(
    description: &'static str,
    key: u8,
    version: u8,
    prefix: &'static str,
    pattern: &'static str,
) -> Flood {
    Flood {
        description,
        response_to: Some([key, version]),
        prefix,
        pattern,
    }
}

/// All floods.
pub const FLOODS: &[Flood] = &[
    request("tags of a header", "003e0004 00000001 0000 ffffffff0f", "0000"),
    request(
        "tags of a header in order, of a byte each",
        "003e0004 00000001 0000 ffffffff0f",
        "0001ff",
    ),
    request(
        "tags of a header whose sizes are padded",
        "003e0004 00000001 0000 ffffffff0f",
        "8080808000 8080808000",
    ),
    request(
        "tags whose varints have too many bits",
        "003e0004 00000001 0000 ffffffff0f",
        "8080808010 8080808010",
    ),
    request("listeners of nulls", BEFORE_LISTENERS_V4, "00 00 0000 0000 00"),
    request(
        "listeners without a byte of text",
        BEFORE_LISTENERS_V4,
        "01 01 0000 0000 00",
    ),
    request(
        "listeners that all have one name",
        BEFORE_LISTENERS_V4,
        "0241 0241 0000 0000 00",
    ),
    request(
        "listeners with tags",
        BEFORE_LISTENERS_V4,
        "01 01 0000 0000 02 00 00 01 00",
    ),
    request(
        "listeners whose lengths are padded",
        BEFORE_LISTENERS_V4,
        "8180808000 8180808000 0000 0000 8080808000",
    ),
    request(
        "listeners with invalid UTF-8",
        BEFORE_LISTENERS_V4,
        "02ff 02fe 0000 0000 00",
    ),
    request(
        "features that all have one name",
        BEFORE_FEATURES_V4,
        "0241 0001 0000 00",
    ),
    request("features of nulls", BEFORE_FEATURES_V4, "00 0001 0000 00"),
    request(
        "directories that are all the same",
        BEFORE_DIRECTORIES_V4,
        "00000000000000000000000000000064",
    ),
    request("tags of a registration", BEFORE_TAGS_V4, "0000"),
    request("a size of 2^32 - 1 in a tag", BEFORE_TAGS_V4, "00 ffffffff0f"),
    request("directories of a heartbeat", BEFORE_OFFLINE_V1, "00"),
    request(
        "known tags of a heartbeat, repeated",
        BEFORE_HEARTBEAT_TAGS_V1,
        "00 01 01",
    ),
    request(
        "known tags of a heartbeat that are null",
        BEFORE_HEARTBEAT_TAGS_V1,
        "00 01 00",
    ),
    request(
        "known tags of a heartbeat with bytes left",
        BEFORE_HEARTBEAT_TAGS_V1,
        "00 02 01 ff",
    ),
    request(
        "known tags of a heartbeat, null, with bytes left",
        BEFORE_HEARTBEAT_TAGS_V1,
        "00 02 00 ff",
    ),
    request("a count of 2^31 - 1 listeners", COUNT_OF_2_31_LESS_1, "00"),
    request("a count of 2^31 listeners", COUNT_OF_2_31, "00"),
    request("a count of 2^32 - 2 listeners", COUNT_OF_2_32_LESS_2, "00"),
    request(
        "a string of 2^31 - 1 bytes",
        "003e0004 00000001 0000 00 00000001 8080808008",
        "41",
    ),
    request(
        "a string of 2^32 - 2 bytes",
        "003e0004 00000001 0000 00 00000001 ffffffff0f",
        "41",
    ),
    request(
        "a client id of 2^15 - 1 bytes, in a header alone",
        "003e0004 00000001 7fff",
        "00",
    ),
    request("a client id that is shorter than null", "003e0004 00000001 8000", "00"),
    response("tags of the header of a response", 62, 4, "00000001 ffffffff0f", "0000"),
    response(
        "tags of a response to a registration",
        62,
        4,
        "00000001 00 00000000 0000 0000000000000001 ffffffff0f",
        "0000",
    ),
    response(
        "tags of a response to a heartbeat",
        63,
        2,
        "00000001 00 00000000 0000 00 01 00 ffffffff0f",
        "0001ff",
    ),
    response(
        "17 million supported APIs",
        18,
        0,
        "00000001 0000 01000000",
        "0012 0000 0005",
    ),
    response(
        "as many supported APIs with a varint count",
        18,
        3,
        "00000001 0000 8080800 7",
        "0012 0000 0005 00",
    ),
    response("a count of 2^31 - 1 APIs", 18, 0, "00000001 0000 7fffffff", "00"),
    response("a count of -2^31 APIs", 18, 0, "00000001 0000 80000000", "00"),
    response("a count of -2^31 APIs, in v1", 18, 1, "00000001 0000 80000000", "00"),
    response("features in tags, repeated", 18, 3, BEFORE_FEATURE_TAGS_V3, "00 01 01"),
    response("features of one tag", 18, 3, SUPPORTED_FEATURES_V3, "0241 0001 0002 00"),
    response(
        "finalized features that are all null",
        18,
        4,
        FINALIZED_FEATURES_V3,
        "00 0001 0002 00",
    ),
    response("a response of an unknown API", 99, 0, "00000001", "00"),
];

/// A BrokerHeartbeat request up to its offline log directories, of which it claims 6 million.
pub const BEFORE_OFFLINE_V1: &str =
    "003f0001 00000001 0000 00 00000001 0000000000000000 0000000000000000 00 00 01 00 80808030 8192f401";
/// A BrokerHeartbeat request up to its tagged fields, of which it claims the maximum number.
pub const BEFORE_HEARTBEAT_TAGS_V1: &str =
    "003f0001 00000001 0000 00 00000001 0000000000000000 0000000000000000 00 00 ffffffff0f";
/// An ApiVersions response without APIs, up to its tagged fields.
pub const BEFORE_FEATURE_TAGS_V3: &str = "00000001 0000 01 00000000 ffffffff0f";
/// An ApiVersions response up to its supported features, of which it claims about 14 million to fill the message.
pub const SUPPORTED_FEATURES_V3: &str = "00000001 0000 01 00000000 01 00 8080802f 81c0d606";
/// Like [`SUPPORTED_FEATURES_V3`], for the finalized features.
pub const FINALIZED_FEATURES_V3: &str = "00000001 0000 01 00000000 01 02 8080802f 81c0d606";

/// A BrokerRegistration request up to its listeners, of which it claims about 60 million.
pub const BEFORE_LISTENERS_V4: &str = "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000001 8080801e";
/// BrokerRegistration requests up to their listeners, with counts at or beyond the limit of an `i32`.
pub const COUNT_OF_2_31_LESS_1: &str =
    "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000000 8080808008";
/// The start of a BrokerRegistration request in hex, without the size prefix, that claims 2^31 listeners.
pub const COUNT_OF_2_31: &str = "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000000 8180808008";
/// Like [`COUNT_OF_2_31`], with the largest count that a compact array can have.
pub const COUNT_OF_2_32_LESS_2: &str =
    "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000000 ffffffff0f";
/// A BrokerRegistration request up to its features.
pub const BEFORE_FEATURES_V4: &str =
    "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000001 01 8080801e";
/// A BrokerRegistration request up to its log directories, of which it claims 6 million.
pub const BEFORE_DIRECTORIES_V4: &str =
    "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000001 01 01 00 00 81c0ee02";

/// A BrokerRegistration request up to its tagged fields, of which it claims the maximum number.
pub const BEFORE_TAGS_V4: &str = "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000001 01 01 00 00 01 \
    0000000000000001 ffffffff0f";

/// A message of at most `size` bytes: `prefix`, followed by repetitions of `pattern`. Both are in hex.
pub fn flood(prefix: &str, pattern: &str, size: usize) -> Vec<u8> {
    let mut message = Vec::new();
    write_flood(prefix, pattern, size, &mut message);
    message
}

/// Like `flood`, but reuses a buffer, because allocating the memory takes longer than decoding it.
pub fn write_flood(prefix: &str, pattern: &str, size: usize, message: &mut Vec<u8>) {
    let prefix = from_hex(prefix);
    let pattern = from_hex(pattern);
    let size = size - (size - prefix.len()) % pattern.len();
    let start = 4 + prefix.len();
    let end = 4 + size;
    message.clear();
    message.extend([&(size as u32).to_be_bytes()[..], &prefix, &pattern].concat());
    while message.len() < end {
        message.extend_from_within(start..message.len().min(start + end - message.len()));
    }
}
