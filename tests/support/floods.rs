//! Messages of 100 MiB that claim to contain as many values as possible.

use super::capture_writer::{CaptureWriter, End};

/// The most that Kafka accepts by default.
pub const SIZE: usize = 100 << 20;
/// A message of 100 MiB.
pub struct Flood {
    /// What is special about it.
    pub description: &'static str,
    /// Of an answer: key and version of what was asked.
    pub response_to: Option<[u8; 2]>,
    /// How it begins behind its size prefix, and what it goes on with, again and again. In hex.
    pub prefix: &'static str,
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

const fn request(what: &'static str, beginning: &'static str, pattern: &'static str) -> Flood {
    Flood {
        description: what,
        response_to: None,
        prefix: beginning,
        pattern,
    }
}

const fn response(what: &'static str, key: u8, version: u8, beginning: &'static str, pattern: &'static str) -> Flood {
    Flood {
        description: what,
        response_to: Some([key, version]),
        prefix: beginning,
        pattern,
    }
}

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
        "listeners of texts that are none",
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
        "known tags of a heartbeat, again and again",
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
    response("tags of the header of an answer", 62, 4, "00000001 ffffffff0f", "0000"),
    response(
        "tags of an answer to a registration",
        62,
        4,
        "00000001 00 00000000 0000 0000000000000001 ffffffff0f",
        "0000",
    ),
    response(
        "tags of an answer to a heartbeat",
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
        "as many, of a count in a varint",
        18,
        3,
        "00000001 0000 8080800 7",
        "0012 0000 0005 00",
    ),
    response("a count of 2^31 - 1 APIs", 18, 0, "00000001 0000 7fffffff", "00"),
    response("a count of -2^31 APIs", 18, 0, "00000001 0000 80000000", "00"),
    response("a count of -2^31 APIs, in v1", 18, 1, "00000001 0000 80000000", "00"),
    response(
        "features in tags, again and again",
        18,
        3,
        BEFORE_FEATURE_TAGS_V3,
        "00 01 01",
    ),
    response("features of one tag", 18, 3, SUPPORTED_FEATURES_V3, "0241 0001 0002 00"),
    response(
        "finalized features that are all null",
        18,
        4,
        FINALIZED_FEATURES_V3,
        "00 0001 0002 00",
    ),
    response("an answer to what is not known", 99, 0, "00000001", "00"),
];

/// A heartbeat up to its tagged field of directories, of which there are 6 million.
pub const BEFORE_OFFLINE_V1: &str =
    "003f0001 00000001 0000 00 00000001 0000000000000000 0000000000000000 00 00 01 00 80808030 8192f401";
/// A heartbeat up to its tagged fields, of which there are as many as can be.
pub const BEFORE_HEARTBEAT_TAGS_V1: &str =
    "003f0001 00000001 0000 00 00000001 0000000000000000 0000000000000000 00 00 ffffffff0f";
/// An answer to ApiVersions that offers nothing, up to its tagged fields.
pub const BEFORE_FEATURE_TAGS_V3: &str = "00000001 0000 01 00000000 ffffffff0f";
/// The same, up to the elements of its first one, which is as long as a message is: some 14 million.
pub const SUPPORTED_FEATURES_V3: &str = "00000001 0000 01 00000000 01 00 8080802f 81c0d606";
/// Likewise of the one that holds the finalized features.
pub const FINALIZED_FEATURES_V3: &str = "00000001 0000 01 00000000 01 02 8080802f 81c0d606";

/// A registration up to its listeners, of which there are some 60 million.
pub const BEFORE_LISTENERS_V4: &str = "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000001 8080801e";
/// The same with counts that no 32 bits with a sign hold, or just hold.
pub const COUNT_OF_2_31_LESS_1: &str =
    "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000000 8080808008";
pub const COUNT_OF_2_31: &str = "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000000 8180808008";
pub const COUNT_OF_2_32_LESS_2: &str =
    "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000000 ffffffff0f";
/// The same up to its features.
pub const BEFORE_FEATURES_V4: &str =
    "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000001 01 8080801e";
/// The same up to its directories, of which there are 6 million.
pub const BEFORE_DIRECTORIES_V4: &str =
    "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000001 01 01 00 00 81c0ee02";

/// The same up to its own tagged fields, of which there are as many as can be.
pub const BEFORE_TAGS_V4: &str = "003e0004 00000001 0000 00 00000001 01 00000000000000000000000000000001 01 01 00 00 01 \
    0000000000000001 ffffffff0f";

/// A message of so many bytes that begins so and goes on so.
#[cfg(feature = "plugin")]
pub fn flood(beginning: &str, pattern: &str, size: usize) -> Vec<u8> {
    let mut message = Vec::new();
    write_flood(beginning, pattern, size, &mut message);
    message
}

/// The same in a used buffer: to get new memory takes longer than to decode it.
pub fn write_flood(beginning: &str, pattern: &str, size: usize, message: &mut Vec<u8>) {
    let beginning = from_hex(beginning);
    let pattern = from_hex(pattern);
    let size = size - (size - beginning.len()) % pattern.len();
    let start = 4 + beginning.len();
    let end = 4 + size;
    message.clear();
    message.extend([&(size as u32).to_be_bytes()[..], &beginning, &pattern].concat());
    while message.len() < end {
        message.extend_from_within(start..message.len().min(start + end - message.len()));
    }
}

pub fn from_hex(hex: &str) -> Vec<u8> {
    data_encoding::HEXLOWER
        .decode(hex.replace(' ', "").as_bytes())
        .expect("bytes in hex")
}

pub fn with_size_prefix(body: Vec<u8>) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], &body].concat()
}
