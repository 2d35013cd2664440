//! The extent of a capture, and the parts of it that could not be analyzed.

use std::collections::BTreeMap;

use foldhash::HashSet;
use kraft_net::tls::DecryptionFailure;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::{Endpoint, Name, Timestamp};

/// The extent of a capture, and counters for everything that could not be analyzed.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// The time of the first frame, whatever its protocol.
    pub start: Timestamp,
    /// The number of frames.
    pub frames: u32,
    /// Whether any request has had a readable header.
    pub has_requests: bool,
    /// The bytes whose category is final: the bytes of the messages that were read, and all bytes of evicted streams.
    pub(crate) settled: ByteAccount,
    /// The number of times that tshark has discarded the analysis of earlier frames (`-b` or `-M`).
    pub session_resets: u64,
    /// The last frame that Wireshark has read, if it has stopped there although the plugin had read ahead.
    pub stopped_at: Option<u32>,
    /// The frame in which Wireshark has found something else than the plugin had read ahead.
    pub mispredicted_frame: Option<u32>,
    /// If the capture is a file of records: the name of the file that the first one comes from.
    pub source_of_rows: Option<String>,
    /// The kind of program that reads the capture.
    pub frontend: Frontend,
    /// How that program reassembles messages.
    pub reassembly: Reassembly,
    /// The messages of which the analysis lacks a part because of a limit.
    pub oversized_messages: Option<Sightings>,
    /// The BrokerRegistration requests with more entries than are checked.
    pub oversized_registrations: Option<Sightings>,

    /// The number of messages that were read with an older layout, for each API key and version. Few such versions can fit.
    pub older_layouts: BTreeMap<ApiVersion, u64>,
    /// The changes that may be reverts, but whose names and values are hidden.
    pub repeated_hidden_changes: Option<Sightings>,

    /// The segments that were captured after their acknowledgment.
    pub late_segments: Option<Sightings>,

    /// The number of connections that were evicted while they were in use, or while a request was in flight.
    pub evicted_connections: u64,
    /// The number of requests that were evicted before their response could arrive.
    pub evicted_requests: u64,
}

/// How often something was seen, and where first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sightings {
    /// The number of times, which is at least 1.
    pub count: u64,
    /// The frame of the first one.
    pub first_frame: u32,
}

/// Adds a sighting in this frame. A counter is `None` until its first one.
pub fn count_sighting(counter: &mut Option<Sightings>, frame: u32) {
    counter
        .get_or_insert(Sightings {
            count: 0,
            first_frame: frame,
        })
        .count += 1;
}

/// Adds sightings that are later than those of the counter.
pub fn add_sightings(counter: &mut Option<Sightings>, later: Option<Sightings>) {
    match (counter, later) {
        (Some(earlier), Some(later)) => earlier.count += later.count,
        (counter, later) => *counter = counter.or(later),
    }
}

/// How the user operates the program. Advice names either options or menus.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Frontend {
    /// tshark, `kraftshark` or the library.
    #[default]
    CommandLine,
    /// Wireshark.
    Gui,
}

/// How the host reassembles messages from TCP segments. In Wireshark, this depends on preferences.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reassembly {
    /// The user has turned it off.
    Off,
    /// Only segments that were captured in order are reassembled. This is Wireshark's default.
    InOrder,
    /// Segments are put in order first. The offline reader does that, once it has recognized a connection.
    #[default]
    AnyOrder,
}

/// The reason why bytes were not read. Each one says what its [`UnreadBytes::count`] counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnreadReason {
    /// Connections use TLS, and were not decrypted.
    Encrypted,
    /// Connections use TLS, and the offline reader could not decrypt them with the secrets that it has.
    NotDecrypted(DecryptionFailure),
    /// TLS records could not be decrypted, although other records on the same connections could.
    FailedRecords,
    /// Connections were decrypted, but only up to a gap.
    DecryptionStopped,
    /// Connections were captured in one direction only.
    OneDirection,
    /// Connections have packets that a snap length has cut.
    Truncated,
    /// Places in TCP streams were acknowledged, but not captured.
    Missing,
    /// Connections have parts of messages, but no TCP headers to reassemble them by.
    NotReassembled,
    /// Connections went to Wireshark's built-in Kafka dissector.
    BuiltinDissector,
    /// Connections have data that belongs to no request, or to no response with a known request.
    Unrecognized,
    /// Connections have unrecognized data, and also out-of-order segments that the host [does not
    /// reassemble](Reassembly::InOrder).
    OutOfOrder,
    /// Messages were never completed.
    Incomplete,
    /// Messages have an unknown API key or version, and were not decoded.
    UnknownApi,
    /// Messages are malformed or invalid, perhaps only because earlier bytes are missing.
    Doubtful,
    /// Messages were evicted before their reassembly was complete.
    Evicted,
}

/// The place of some unread bytes.
#[derive(Clone, Copy, Debug)]
pub struct UnreadExample {
    /// The client of the connection.
    pub client: Endpoint,
    /// The server of the connection.
    pub server: Endpoint,
    /// The frame, if the bytes are those of one message.
    pub frame: Option<u32>,
    /// The API key and version of that message, if they are known.
    pub api: Option<ApiVersion>,
}

/// The bytes that were not read for one reason.
#[derive(Clone, Copy, Debug)]
pub struct UnreadBytes {
    /// The number of bytes. It may be 0, because the capture does not always show how much it lacks.
    pub bytes: u64,
    /// The number of connections, places or messages.
    pub count: u64,
    /// The first of them.
    pub first: UnreadExample,
}

/// The TCP payload of a capture, in bytes. Each byte is in exactly one category, however often it was
/// retransmitted or captured on its connection.
#[derive(Clone, Debug, Default)]
pub struct ByteAccount {
    /// Messages, also malformed ones, and what carries them: PROXY headers, TLS handshakes and record headers.
    pub decoded: u64,
    /// Traffic that was captured a second time, on the other side of a NAT or a TCP proxy.
    pub copies: u64,
    /// Messages in transit at the start or end of the capture, and responses to requests from before its start.
    pub cut_off: u64,
    /// Messages in transit when a working connection was closed. Their receivers have not read them either.
    pub aborted: u64,
    /// Connections to servers that are not known to be Kafka's.
    pub foreign: u64,
    /// All other bytes.
    pub unread: BTreeMap<UnreadReason, UnreadBytes>,
    /// The number of connections that carry messages.
    pub connections: u64,
    /// The number of those without TCP headers.
    pub without_tcp: u64,
    /// The number of those with a TCP handshake or an empty ACK.
    pub with_control_segments: u64,
    /// The number of those that must have had such segments during the capture, which has none.
    pub filtered: u64,
    /// The number of TLS connections with data, decrypted or not.
    pub tls_connections: u64,
    /// The hosts of the connections with messages that were captured in both directions.
    pub two_way_hosts: HashSet<Name>,
    /// The hosts of the connections with messages that were captured in only one direction.
    pub one_way_hosts: HashSet<Name>,
}

impl ByteAccount {
    /// Adds `count` occurrences of a reason, with this many bytes in total.
    pub(crate) fn add_unread(&mut self, reason: UnreadReason, count: u64, bytes: u64, first: UnreadExample) {
        let unread = self.unread.entry(reason).or_insert(UnreadBytes {
            bytes: 0,
            count: 0,
            first,
        });
        unread.bytes += bytes;
        unread.count += count;
    }

    /// Whether the capture lacks packets, parts of them, or one direction of a connection.
    pub fn has_gaps(&self) -> bool {
        let reasons = [
            UnreadReason::Missing,
            UnreadReason::Truncated,
            UnreadReason::OneDirection,
        ];
        reasons.iter().any(|reason| self.unread.contains_key(reason))
    }
}

/// The progress of reading one direction of a connection.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadProgress {
    /// The number of bytes that are in [`Coverage::settled`].
    pub(crate) settled: u64,
    /// The number of bytes before the first request or matched response. `None` until there is one.
    pub before_first_message: Option<u32>,
    /// The number of later bytes that were passed to the decoder, but are neither a request nor a matched response.
    pub unidentified: u32,
    /// The number of messages that were evicted before their reassembly was complete.
    pub evicted_messages: u32,
    /// The time at which the last message began.
    pub message_started_at: Timestamp,
}

impl Coverage {
    /// Counts a segment that was captured after its acknowledgment.
    pub fn count_late_segment(&mut self, frame: u32) {
        count_sighting(&mut self.late_segments, frame);
    }
}
