//! Captures of up to 1 MB that are designed to be expensive. Each one fills some state of the plugin, or makes it
//! search, compare or decompress as much as possible.

use std::time::Duration;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchRequest, FetchResponse, TopicName};
use kafka_protocol::protocol::{Encodable, StrBytes};

use super::batches::{self, METADATA_TOPIC, batch, batch_with_payload, feature_level, fence, keyed_record, record};
use super::bombs::{self, Framing};
use super::capture_writer::{CaptureWriter, Connection, End};
use super::frames::frames_in;

/// A worst-case capture.
pub struct WorstCase {
    /// A description for failure messages.
    pub description: &'static str,
    /// Writes the traffic.
    pub write: fn(&mut TrafficWriter),
}

const fn worst_case(description: &'static str, write: fn(&mut TrafficWriter)) -> WorstCase {
    WorstCase { description, write }
}

/// The size of each capture in bytes.
pub const SIZE: usize = 1_000_000;

/// A worst case for Wireshark's dialogs, which get their rows after the last frame.
pub const FULL_LAST_FRAME: WorstCase = worst_case("9,600 problems, then 2,000 messages in the last frame", |traffic| {
    for first in (0..9600).step_by(16) {
        let denied = |i: u32| {
            [
                &[0, 29][..],
                &compact_string(format!("{i:x}").as_bytes()),
                &[0, 1, 0, 0, 0, 0, 0],
            ]
            .concat()
        };
        let topics: Vec<u8> = (first..first + 16).flat_map(denied).collect();
        traffic.request(3, 9, vec![1, 0, 0, 0, 0]);
        traffic.respond(&[&[0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 17][..], &topics, &[0; 5]].concat());
    }
    for _ in 0..2000 {
        traffic.request(3, 9, vec![1, 0, 0, 0, 0]);
    }
});

/// A worst case for a zstd library that expands a block before it checks its size.
pub const OVERLONG_ZSTD_BLOCKS: WorstCase = worst_case("zstd blocks that would become 16 MiB each", |traffic| {
    let bombs = batch_with_payload(0, 4, 1, &bombs::zstd_overlong_block(128)).repeat(100);
    traffic.repeat(|traffic, _| traffic.fetch(METADATA_TOPIC, &bombs));
});

/// A worst case for a deflate library that builds the tables of the fixed Huffman codes for each block.
pub const EMPTY_DEFLATE_BLOCKS: WorstCase = worst_case("as many empty deflate blocks as fit", |traffic| {
    let blocks = bombs::gzip_empty_blocks(790_000);
    traffic.fetch(METADATA_TOPIC, &batch_with_payload(0, 1, 1, &blocks));
});

/// The worst cases for the analysis.
pub const ALL: &[WorstCase] = &[
    worst_case(
        "registrations without responses, after 2,000 finalized features",
        |traffic| {
            let levels: Vec<Vec<u8>> = (0..2_000)
                .map(|i| record(i, &feature_level(&format!("{i:x}"), 3)))
                .collect();
            traffic.fetch(METADATA_TOPIC, &batch(0, 0, &levels));
            traffic.repeat(|traffic, id| traffic.request(62, 4, registration(id, b"", &[])));
        },
    ),
    worst_case("compressed metadata batches of empty records", |traffic| {
        let empty = [12, 0, 0, 0, 1, 1, 0].repeat(33_000);
        let empty = batch_with_payload(0, 1, 33_000, &bombs::gzip(&empty, flate2::Compression::best()));
        traffic.repeat(|traffic, _| traffic.fetch(METADATA_TOPIC, &empty));
    }),
    worst_case("metadata batches that become a MiB of zeros each", |traffic| {
        let bombs = batch_with_payload(0, 4, 1, &bombs::zstd_zeros(1 << 20)).repeat(64);
        traffic.repeat(|traffic, _| traffic.fetch(METADATA_TOPIC, &bombs));
    }),
    worst_case(
        "compressed metadata batches with as many empty members as fit",
        |traffic| {
            let members = bombs::gzip(&[], flate2::Compression::best()).repeat(2000);
            traffic.repeat(|traffic, _| traffic.fetch(METADATA_TOPIC, &batch_with_payload(0, 1, 1, &members)));
        },
    ),
    worst_case("compressed metadata batches, as many as fit", |traffic| {
        let batches = batch_with_payload(0, 4, 1, &bombs::zstd_zeros(0)).repeat(500);
        traffic.repeat(|traffic, _| traffic.fetch(METADATA_TOPIC, &batches));
    }),
    OVERLONG_ZSTD_BLOCKS,
    EMPTY_DEFLATE_BLOCKS,
    worst_case("the end of a large batch of a snapshot, repeated", |traffic| {
        let whole = batch(0, 0, &vec![record(0, &fence(1, 7)); 20_000]);
        let (beginning, end) = whole.split_at(whole.len() - 1);
        traffic.fetch_snapshot(0, beginning, whole.len());
        traffic.repeat(|traffic, _| traffic.fetch_snapshot(beginning.len(), end, whole.len()));
    }),
    worst_case("metadata records that rules read", |traffic| {
        let fences: Vec<Vec<u8>> = (0..38_000).map(|i| record(i, &fence(i, 7))).collect();
        traffic.fetch(METADATA_TOPIC, &batch(0, 0, &fences));
    }),
    worst_case(
        "rejected JoinGroup requests, after 3,000 members have stopped sending heartbeats",
        |traffic| {
            for member in 0..3000 {
                traffic.request(
                    12,
                    4,
                    [
                        &compact_string(b"g")[..],
                        &[0, 0, 0, 1],
                        &compact_string(format!("{member:x}").as_bytes()),
                        &[0, 0],
                    ]
                    .concat(),
                );
                traffic.respond(&[0; 7]);
            }
            traffic.flush();
            traffic.pause(60_000);
            let response = [
                &[0, 0, 0, 0, 0, 27, 0, 0, 0, 1, 1, 1, 1, 2][..],
                &compact_string(b"z"),
                &[0, 1, 0, 0],
            ]
            .concat();
            traffic.repeat(|traffic, _| {
                traffic.request(11, 6, [&compact_string(b"g")[..], &[0; 8], &[1, 0, 1, 1, 0]].concat());
                traffic.respond(&response);
            });
        },
    ),
    worst_case("2,000 topics with an error, after one long error message", |traffic| {
        let topic = |name: [u8; 4]| [&compact_string(&name)[..], &[2, 0, 0, 0, 0, 0, 39, 0, 0, 0]].concat();
        let message = compact_string(&b"word ".repeat(6000));
        traffic.request(45, 0, vec![0, 0, 0, 1, 1, 0]);
        traffic.respond(&[&[0; 6][..], &message, &distinct_elements(2000, topic), &[0]].concat());
    }),
    worst_case("clients with long ids that write to 8,000 topics", |traffic| {
        let topic = |i: u32| {
            [
                &compact_string(format!("{i:x}").as_bytes())[..],
                &[2, 0, 0, 0, 0, 2, 0, 0, 0],
            ]
            .concat()
        };
        let body = [vec![0; 7], varint(8001), (0..8000).flat_map(topic).collect(), vec![0]].concat();
        traffic.repeat(|traffic, client| {
            let header = [
                &[0, 0, 0, 9, 0, 0, 0, 1, 0x7d, 0][..],
                &[b'0' + client as u8],
                &[0xff; 0x7cff],
                &[0],
            ]
            .concat();
            traffic.send(End::Client, &sized(&[&header[..], &body].concat()));
        });
    }),
    FULL_LAST_FRAME,
    worst_case("70,000 topics that are denied to a client with a long id", |traffic| {
        let header = [&[0, 3, 0, 1, 0, 0, 0, 1, 0, 250][..], &[b'c'; 250]].concat();
        traffic.send(End::Client, &sized(&[&header[..], &[0xff; 4]].concat()));
        const TOPICS: u32 = 70_000;
        let denied = |number: u32| [&[0, 29, 0, 5][..], format!("{number:05x}").as_bytes(), &[0; 5]].concat();
        let before_topics = [&[0, 0, 0, 1][..], &[0; 8], &TOPICS.to_be_bytes()].concat();
        let topics: Vec<u8> = (0..TOPICS).flat_map(denied).collect();
        traffic.send(End::Server, &sized(&[before_topics, topics].concat()));
    }),
    worst_case("a message of nothing but nulls", |traffic| {
        traffic.request(62, 4, registration(1, b"x", &[0; 7].repeat(140_000)));
    }),
    worst_case("size prefixes without messages", |traffic| {
        traffic.request(63, 0, heartbeat(1));
        traffic.repeat(|traffic, _| traffic.send(End::Client, &[0; 4]));
    }),
    worst_case("heartbeats of as many brokers as fit", |traffic| {
        traffic.repeat(|traffic, id| traffic.request(63, 0, heartbeat(id)));
    }),
    worst_case("registrations in as many clusters as fit", |traffic| {
        traffic.repeat(|traffic, id| {
            traffic.request(62, 4, registration(id, format!("{id:x}").as_bytes(), &[]));
            traffic.respond(&[&[0; 4][..], &[0, 0], &[7; 8], &[0]].concat());
        });
    }),
    worst_case("descriptions of a quorum with as many observers as fit", |traffic| {
        traffic.repeat(|traffic, id| {
            traffic.request(
                55,
                0,
                [
                    &[2][..],
                    &compact_string(METADATA_TOPIC.as_bytes()),
                    &[2, 0, 0, 0, 0, 0, 0, 0],
                ]
                .concat(),
            );
            traffic.respond(&quorum_response((0..1000).map(|node| 1000 * id + node), &[1]));
        });
    }),
    worst_case("votes in as many clusters as fit", |traffic| {
        traffic.repeat(|traffic, id| {
            let partition = [
                &[0; 4][..],
                &id.to_be_bytes(),
                &id.to_be_bytes(),
                &[0; 4],
                &[0; 8],
                &[0],
            ]
            .concat();
            let topic = [
                &[2][..],
                &compact_string(METADATA_TOPIC.as_bytes()),
                &[2],
                &partition,
                &[0, 0],
            ]
            .concat();
            traffic.request(
                52,
                0,
                [&compact_string(format!("{id:x}").as_bytes())[..], &topic].concat(),
            );
        });
    }),
    worst_case("registrations with 100 findings each", |traffic| {
        traffic.repeat(|traffic, id| {
            traffic.request(62, 4, registration(id, b"x", &[2, b'P', 1, 0, 0, 0, 0, 0].repeat(100)));
        });
    }),
    worst_case(
        "registrations whose listeners have names with the same ends, and hosts that others cannot reach",
        |traffic| {
            let listener = |i| {
                [
                    &compact_string(format!("same end{i:03}same end").as_bytes())[..],
                    &compact_string(b"::1"),
                    &[0, 1, 0, 0, 0],
                ]
                .concat()
            };
            let listeners: Vec<u8> = (0..250).flat_map(listener).collect();
            traffic.repeat(|traffic, id| traffic.request(62, 4, registration(id, b"x", &listeners)));
        },
    ),
    worst_case("a registration with 65,536 different listeners", |traffic| {
        let listeners = distinct_elements(1 << 16, |name| [&[5][..], &name, &[1, 0, 0, 0, 0, 0]].concat());
        traffic.request(62, 4, registration_with([&listeners, &[1], &[1]]));
    }),
    worst_case("a registration with 65,536 different features", |traffic| {
        let features = distinct_elements(1 << 16, |name| [&[5][..], &name, &[0, 1, 0, 0, 0]].concat());
        traffic.request(62, 4, registration_with([&[1], &features, &[1]]));
    }),
    worst_case("a registration with 60,000 different log directories", |traffic| {
        let directories = distinct_elements(60_000, |name| name.repeat(4));
        traffic.request(62, 4, registration_with([&[1], &[1], &directories]));
    }),
    worst_case("connections with one request each", |traffic| {
        traffic.repeat(|traffic, id| {
            traffic.switch_connection(10_000 + id as u16);
            traffic.request(63, 0, heartbeat(id));
            traffic.flush();
        });
    }),
    worst_case(
        "refused connections, after quorums of as many clusters as fit into one half",
        |traffic| {
            traffic.repeat_until(SIZE / 2, |traffic, id| {
                traffic.switch_connection(10_000 + id as u16);
                let cluster = format!("{id:x}");
                let tag = compact_string(cluster.as_bytes());
                traffic.request(1, 12, fetch_request(&[&[1, 0, tag.len() as u8][..], &tag].concat()));
                traffic.request(
                    55,
                    0,
                    [
                        &[2][..],
                        &compact_string(METADATA_TOPIC.as_bytes()),
                        &[2, 0, 0, 0, 0, 0, 0, 0],
                    ]
                    .concat(),
                );
                traffic.respond(&quorum_response(0..0, &(1..=64).collect::<Vec<_>>()));
            });
            traffic.request(63, 0, heartbeat(1));
            traffic.respond(&[0; 10]);
            traffic.repeat(|traffic, id| traffic.refuse(id as u16, 9094));
        },
    ),
    worst_case("heartbeats, while the controller of 4,000 brokers is down", |traffic| {
        for id in 0..4_000 {
            traffic.request(63, 0, heartbeat(id));
            traffic.respond(&[0; 10]);
        }
        traffic.flush();
        traffic.pause(1_000);
        for port in 0..10 {
            traffic.refuse(port, 9093);
        }
        for _ in 0..200 {
            traffic.pause(1_100);
            traffic.request(63, 0, heartbeat(1));
            traffic.flush();
        }
    }),
    worst_case("heartbeats, after those of 100 brokers were rejected", |traffic| {
        for id in 0..100 {
            traffic.request(63, 0, heartbeat(id + 10));
            traffic.respond(&[0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0]);
        }
        traffic.repeat(|traffic, _| {
            traffic.request(63, 0, heartbeat(1));
            traffic.respond(&[0; 10]);
        });
    }),
];

/// The worst cases for protocol trees: few tree items for much decompressed data.
pub const TREES: &[WorstCase] = &[
    worst_case("batches that become a MiB of zeros", |traffic| {
        let bomb = batch_with_payload(0, 4, 1, &bombs::zstd_zeros(1 << 20));
        traffic.repeat(|traffic, _| traffic.fetch("t", &bomb));
    }),
    worst_case("many such batches in each response", |traffic| {
        let bombs = batch_with_payload(0, 4, 1, &bombs::zstd_zeros(1 << 20)).repeat(400);
        traffic.repeat(|traffic, _| traffic.fetch("t", &bombs));
    }),
    LONG_TOPIC_NAME,
];

/// An OffsetFetch request, in which a partition has only 4 bytes. Each gets an item with the name of its topic.
pub const LONG_TOPIC_NAME: WorstCase = worst_case("many partitions of a topic with a name of 32 kB", |traffic| {
    let name = compact_string(&[b't'; 32_000]);
    let partitions = distinct_elements(16_000, |index| index.to_vec());
    traffic.request(
        9,
        6,
        [&compact_string(b"g")[..], &[2], &name, &partitions, &[0, 0]].concat(),
    );
});

/// The worst cases for those who read all records. No record is exported, because the consumer asks for later offsets.
pub const RECORDS: &[WorstCase] = &[
    worst_case("small responses of empty records", |traffic| {
        let bomb = repeated_record(&record(0, b""), 4000);
        traffic.repeat(|traffic, _| traffic.consume("t", 1, &bomb));
    }),
    worst_case("partitions of empty records", |traffic| {
        traffic.consume_from_many_partitions("t", &repeated_record(&record(0, b""), 100_000));
    }),
    worst_case("partitions of one record with a million headers", |traffic| {
        const HEADERS: usize = 1_000_000;
        let body = [
            &[0, 0, 0, 1, 1][..],
            &batches::varint(HEADERS as i32),
            &[0; 2 * HEADERS],
        ]
        .concat();
        let record = [batches::varint(body.len() as i32), body].concat();
        traffic.consume_from_many_partitions("t", &repeated_record(&record, 1));
    }),
    worst_case("small responses of committed offsets", |traffic| {
        let commit = keyed_record(b"\0\x01\0\x01g\0\x01t\0\0\0\0", &[&[0, 3][..], &[0; 22]].concat());
        let bomb = repeated_record(&commit, 1000);
        traffic.repeat(|traffic, _| traffic.consume("__consumer_offsets", 1, &bomb));
    }),
    worst_case("partitions that become 16 MB of zeros each", |traffic| {
        traffic.consume_from_many_partitions("t", &batch_with_payload(0, 4, 1, &bombs::zstd_zeros(16_000_000)));
    }),
    worst_case("partitions that become 300 MB of zeros each", |traffic| {
        traffic.consume_from_many_partitions("t", &batch_with_payload(0, 4, 1, &bombs::zstd_zeros(300_000_000)));
    }),
    worst_case("zstd frames that need room for 16 MiB, and are empty", |traffic| {
        let frame = [&bombs::ZSTD_HEADER[..], &[0; 3 * 127], &[1, 0, 0]].concat();
        traffic.consume_from_many_partitions("t", &batch_with_payload(0, 4, 0, &frame));
    }),
    worst_case("partitions of a topic with a name of 32 kB", |traffic| {
        traffic.consume_from_many_partitions(&"t".repeat(32_000), &[0]);
    }),
];

/// A filter on values needs more memory for text than for bytes, because Wireshark gets the text as a further copy.
pub const COMPRESSIBLE_TEXT: WorstCase = worst_case("partitions that become 16 MB of text each", |traffic| {
    traffic.consume_from_many_partitions("t", &repeated_record(&record(0, &vec![b'a'; 1_000_000]), 16));
});

/// A batch in zstd that has the same record `count` times.
fn repeated_record(record: &[u8], count: usize) -> Vec<u8> {
    batch_with_payload(0, 4, count as i32, &Framing::Zstd.compress(&record.repeat(count)))
}

/// Traffic in which two things grow together, so that work for each pair of them is quadratic.
pub struct GrowingCase {
    /// A description for failure messages.
    pub description: &'static str,
    /// Writes the traffic. Its size is proportional to the number, which is at most 10,000.
    pub write: fn(&mut TrafficWriter, usize),
}

/// The cases whose cost must be proportional to their size.
pub const GROWING: &[GrowingCase] = &[
    GrowingCase {
        description: "LeaveGroup requests, after many members have fallen silent",
        write: |traffic, count| {
            let group = compact_string(b"g");
            for member in 0..count {
                let id = compact_string(format!("{member:x}").as_bytes());
                traffic.request(12, 4, [&group[..], &[0, 0, 0, 1], &id, &[0, 0]].concat());
            }
            traffic.flush();
            traffic.pause(3_600_000);
            for _ in 0..count {
                traffic.request(13, 4, [&group[..], &[1, 0]].concat());
            }
        },
    },
    GrowingCase {
        description: "commits of a group with many partitions, whose fetches are not in the capture",
        write: |traffic, count| {
            traffic.commit(2 * count);
            for _ in 0..count / 2 {
                traffic.commit(1);
            }
        },
    },
    GrowingCase {
        description: "partitions with an error, in a topic with a long name",
        write: |traffic, count| {
            let partitions = distinct_elements(count, |index| [&index[..], &[0, 39, 0, 0]].concat());
            let name = compact_string(&vec![b't'; 100 * count]);
            traffic.request(45, 0, vec![0, 0, 0, 1, 1, 0]);
            traffic.respond(&[&[0, 0, 0, 0, 0, 0, 0, 2][..], &name, &partitions, &[0, 0]].concat());
        },
    },
    GrowingCase {
        description: "a response that rejects each topic of a Produce request",
        write: |traffic, count| {
            let records = compact_string(&batch(0, 0, &[record(0, b"")]));
            let sent = |name: [u8; 4]| [&compact_string(&name)[..], &[2, 0, 0, 0, 0], &records, &[0, 0]].concat();
            let not_leader = [&[2, 0, 0, 0, 0, 0, 6][..], &[0; 24], &[1, 0, 0, 0]].concat();
            let rejected = |name: [u8; 4]| [&compact_string(&name)[..], &not_leader].concat();
            let acks_and_timeout = [0, 0, 1, 0, 0, 0, 1];
            traffic.request(
                0,
                9,
                [&acks_and_timeout[..], &distinct_elements(2 * count, sent), &[0]].concat(),
            );
            traffic.respond(&[&distinct_elements(2 * count, rejected)[..], &[0; 5]].concat());
        },
    },
];

/// Writes the traffic of a client and a server until the capture has [`SIZE`] bytes.
pub struct TrafficWriter {
    writer: CaptureWriter,
    connection: Connection,
    /// The size that the file may reach, in bytes.
    size: usize,
    /// The size of the file so far in bytes, without `pending`.
    written: usize,
    /// Consecutive messages of one end, which are sent together by the next flush.
    pending: Vec<u8>,
    pending_sender: End,
    /// The correlation id of the last request.
    correlation_id: i32,
}

/// The bytes before the payload of a packet: the pcap record header and the Ethernet, IP and TCP headers.
const HEADERS: usize = 16 + 14 + 20 + 20;
/// The maximum payload of a packet in bytes.
const MAX_PAYLOAD: usize = 60_000;

impl TrafficWriter {
    /// Returns a capture with the traffic that `write` generates.
    pub fn capture(write: impl FnOnce(&mut TrafficWriter)) -> Vec<u8> {
        TrafficWriter::capture_of_size(SIZE, write)
    }

    /// Like [`capture`](TrafficWriter::capture), but repetitions end at `size` bytes.
    pub fn capture_of_size(size: usize, write: impl FnOnce(&mut TrafficWriter)) -> Vec<u8> {
        let mut writer = CaptureWriter::new();
        let connection = writer.open(9_999, 9093);
        let mut traffic = TrafficWriter {
            writer,
            connection,
            size,
            written: 3 * HEADERS,
            pending: Vec::new(),
            pending_sender: End::Client,
            correlation_id: 0,
        };
        write(&mut traffic);
        traffic.flush();
        traffic.writer.finish()
    }

    /// Calls `step` with increasing numbers until the capture is full.
    fn repeat(&mut self, step: impl FnMut(&mut TrafficWriter, i32)) {
        self.repeat_until(self.size, step);
    }

    fn repeat_until(&mut self, size: usize, mut step: impl FnMut(&mut TrafficWriter, i32)) {
        let mut number = 0;
        let mut largest_step = 0;
        while self.length() + largest_step <= size {
            let length_before = self.length();
            step(self, number);
            largest_step = largest_step.max(self.length() - length_before);
            number += 1;
        }
    }

    fn length(&self) -> usize {
        self.written + self.pending.len() + HEADERS
    }

    fn request(&mut self, key: i16, version: i16, body: Vec<u8>) {
        self.correlation_id += 1;
        let header = [
            &key.to_be_bytes()[..],
            &version.to_be_bytes(),
            &self.correlation_id.to_be_bytes(),
            &[0, 1, b'k', 0],
        ]
        .concat();
        self.send(End::Client, &sized(&[header, body].concat()));
    }

    /// Sends the response to the last request.
    fn respond(&mut self, body: &[u8]) {
        self.send(
            End::Server,
            &sized(&[&self.correlation_id.to_be_bytes()[..], &[0], body].concat()),
        );
    }

    fn send(&mut self, from: End, bytes: &[u8]) {
        if self.pending_sender != from || self.pending.len() + bytes.len() > MAX_PAYLOAD {
            self.flush();
            self.pending_sender = from;
        }
        self.pending.extend(bytes);
    }

    fn flush(&mut self) {
        let from = self.pending_sender;
        let bytes = std::mem::take(&mut self.pending);
        for part in bytes.chunks(MAX_PAYLOAD) {
            self.writer.send(&mut self.connection, from, part);
            self.written += HEADERS + part.len();
        }
    }

    /// Sends subsequent messages on a connection from the port `client`.
    fn switch_connection(&mut self, client: u16) {
        self.flush();
        self.connection = Connection::midstream(client, 9093);
    }

    fn refuse(&mut self, client: u16, server: u16) {
        self.flush();
        self.writer.refuse(client, server);
        self.written += 2 * HEADERS;
    }

    fn pause(&mut self, milliseconds: u64) {
        self.writer.pause(Duration::from_millis(milliseconds));
    }

    /// Writes a Fetch request and a response with `records` for `topic`.
    pub fn fetch(&mut self, topic: &str, records: &[u8]) {
        self.request(1, 12, fetch_request(&[0]));
        let partition = [
            &[0; 6][..],
            &[0; 24],
            &[0],
            &[0xff; 4],
            &varint(records.len() + 1),
            records,
            &[0],
        ]
        .concat();
        self.respond(
            &[
                &[0; 10][..],
                &[2],
                &compact_string(topic.as_bytes()),
                &[2],
                &partition,
                &[0, 0],
            ]
            .concat(),
        );
    }

    /// Writes a Fetch request for the offset 1,000,000 of this many partitions, and a response with `records` for each.
    pub fn consume(&mut self, topic: &str, partitions: usize, records: &[u8]) {
        let name = TopicName(StrBytes::from_string(topic.to_owned()));
        let indexes = 0..partitions as i32;
        let requested = indexes.clone().map(|index| {
            FetchPartition::default()
                .with_partition(index)
                .with_fetch_offset(1_000_000)
        });
        let topic = FetchTopic::default().with_topic(name.clone());
        let request = FetchRequest::default().with_topics(vec![topic.with_partitions(requested.collect())]);
        self.request(1, 12, encoded(&request));

        let with_records = PartitionData::default().with_records(Some(records.to_vec().into()));
        let sent = indexes.map(|index| with_records.clone().with_partition_index(index));
        let topic = FetchableTopicResponse::default().with_topic(name);
        let response = FetchResponse::default().with_responses(vec![topic.with_partitions(sent.collect())]);
        self.respond(&encoded(&response));
    }

    /// Fills the capture with one exchange, in which each partition has `records`.
    fn consume_from_many_partitions(&mut self, topic: &str, records: &[u8]) {
        /// The fields of a partition in the request and in the response.
        const PARTITION_BYTES: usize = 75;
        let room = self.size - self.size / 100 - 2 * topic.len();
        self.consume(topic, room / (PARTITION_BYTES + records.len()), records);
    }

    /// Writes an OffsetCommit request for this many partitions, and a response without errors.
    fn commit(&mut self, partitions: usize) {
        let offsets = distinct_elements(partitions, |index| [&index[..], &[0; 12], &[0, 0]].concat());
        let no_member = [0xff, 0xff, 0xff, 0xff, 1, 0];
        let topics = [&[2][..], &compact_string(b"t"), &offsets, &[0]].concat();
        self.request(8, 8, [&compact_string(b"g")[..], &no_member, &topics, &[0]].concat());
        self.respond(&[0, 0, 0, 0, 1, 0]);
    }

    /// Writes a FetchSnapshot request and a response with one chunk of a snapshot of `size` bytes.
    fn fetch_snapshot(&mut self, position: usize, chunk: &[u8], size: usize) {
        let [position, size] = [position, size].map(|bytes| (bytes as u64).to_be_bytes());
        let id = [&[0; 7][..], &[9], &[0; 4], &[0]].concat();
        let requested = [&[0; 8][..], &id, &position, &[0]].concat();
        let header = [&[2][..], &compact_string(METADATA_TOPIC.as_bytes()), &[2]].concat();
        self.request(
            59,
            0,
            [&[0, 0, 0, 1, 0, 1, 0, 0][..], &header, &requested, &[0, 0]].concat(),
        );
        let sent = [
            &[0; 6][..],
            &id,
            &size,
            &position,
            &varint(chunk.len() + 1),
            chunk,
            &[0],
        ]
        .concat();
        self.respond(&[&[0; 6][..], &header, &sent, &[0, 0]].concat());
    }
}

/// The body of a Fetch request or response in version 12.
fn encoded(message: &impl Encodable) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes, 12).expect("version 12 has these fields");
    bytes
}

fn sized(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], body].concat()
}

fn varint(value: usize) -> Vec<u8> {
    super::encoder::varint(value as u32)
}

fn compact_string(bytes: &[u8]) -> Vec<u8> {
    [&varint(bytes.len() + 1)[..], bytes].concat()
}

/// BrokerHeartbeat v0.
fn heartbeat(broker: i32) -> Vec<u8> {
    [&broker.to_be_bytes()[..], &[0; 7], &[7], &[0; 8], &[0; 3]].concat()
}

/// BrokerRegistration v4 with these listeners, and without features and log directories.
fn registration(broker: i32, cluster: &[u8], listeners: &[u8]) -> Vec<u8> {
    let beginning = [&broker.to_be_bytes()[..], &compact_string(cluster), &[1; 16]].concat();
    let end = [&[1, 0, 0, 1][..], &[0xff; 8], &[0]].concat();
    [
        beginning,
        varint(listener_count(listeners) + 1),
        listeners.to_vec(),
        end,
    ]
    .concat()
}

/// BrokerRegistration v4 with these encoded arrays.
fn registration_with([listeners, features, directories]: [&[u8]; 3]) -> Vec<u8> {
    let ids = [&1_i32.to_be_bytes()[..], &compact_string(b""), &[1; 16]].concat();
    let no_rack_no_migration = [0, 0];
    [
        &ids[..],
        listeners,
        features,
        &no_rack_no_migration,
        directories,
        &[0xff; 8],
        &[0],
    ]
    .concat()
}

/// A compact array of up to 65,536 elements. Each is made from four letters that no other element has, so that the
/// rules that look for duplicates have the most work.
fn distinct_elements(count: usize, element: impl Fn([u8; 4]) -> Vec<u8>) -> Vec<u8> {
    let mut array = varint(count + 1);
    for number in 0..count {
        let name = [12, 8, 4, 0].map(|shift| b'a' + (number >> shift & 15) as u8);
        array.extend(element(name));
    }
    array
}

/// Counts encoded listeners. Each has two strings, a port, a protocol and no tagged fields. A null string takes one
/// byte.
fn listener_count(mut elements: &[u8]) -> usize {
    let mut count = 0;
    while !elements.is_empty() {
        for _ in 0..2 {
            elements = &elements[usize::from(elements[0].max(1))..];
        }
        elements = &elements[5..];
        count += 1;
    }
    count
}

/// Fetch v12 of the metadata log, with these tagged fields.
fn fetch_request(tags: &[u8]) -> Vec<u8> {
    let partition = [
        &[0; 4][..],
        &[0, 0, 0, 1],
        &[0; 8],
        &[0xff; 4],
        &[0; 8],
        &[0, 16, 0, 0],
        &[0],
    ]
    .concat();
    let topic = [
        &[2][..],
        &compact_string(METADATA_TOPIC.as_bytes()),
        &[2],
        &partition,
        &[0],
    ]
    .concat();
    [
        &[0, 0, 0, 1][..],
        &[0; 8],
        &[0, 16, 0, 0],
        &[0],
        &[0; 4],
        &[0xff; 4],
        &topic,
        &[1, 1],
        tags,
    ]
    .concat()
}

/// A DescribeQuorum response v0 with these observers and voters.
fn quorum_response(observers: impl Iterator<Item = i32>, voters: &[i32]) -> Vec<u8> {
    let replica_states = |nodes: Vec<i32>| {
        let mut array = varint(nodes.len() + 1);
        for node in nodes {
            array.extend(node.to_be_bytes());
            array.extend([0; 9]);
        }
        array
    };
    let partition = [
        &[0; 6][..],
        &[0, 0, 0, 1, 0, 0, 0, 1],
        &[0; 8],
        &replica_states(voters.to_vec()),
        &replica_states(observers.collect()),
    ]
    .concat();
    [
        &[0, 0, 2][..],
        &compact_string(METADATA_TOPIC.as_bytes()),
        &[2],
        &partition,
        &[0, 0, 0],
    ]
    .concat()
}

/// The TCP payload of all frames of a [`TrafficWriter`].
pub fn payload_of(capture: &[u8]) -> Vec<u8> {
    const HEADERS: usize = 14 + 20 + 20;
    let frames = frames_in(capture);
    let payloads = frames.iter().map(|(_, frame)| &frame[HEADERS..]);
    payloads.collect::<Vec<_>>().concat()
}
