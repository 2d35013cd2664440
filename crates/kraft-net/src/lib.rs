//! The transport layer: TCP streams and their order, PDU framing, the recognition of Kafka, the matching of responses to requests, and what
//! TLS records and DNS reveal about a connection.
//!
//! This crate only observes. `kraft-state` keeps its trackers for each connection, and `kraft-diagnosis` judges what they see.

#![forbid(unsafe_code)]

mod clock;
mod correlation;
mod dns;
pub mod dns_record;
pub mod exported;
mod framing;
mod gaps;
mod half_stream;
mod icmp;
mod icmp_error;
mod other_protocols;
mod payload;
mod pdus;
pub mod ports;
pub mod proxy;
mod recent;
mod recognize;
mod relay;
mod reorder;
mod route;
mod sequence;
mod side;
mod snapshots;
mod streams;
mod tcp;
mod tcp_timing;
mod tcp_tracker;
pub mod thresholds;
pub mod tls;

pub use clock::{CaptureClock, MAX_DISORDER};
pub use correlation::{CorrelationIdPrefix, Exchange, InFlightRequests, api_waits_for_group};
pub use dns::{DnsKind, DnsMessage, RecentDnsMessages, without_search_domains};
pub use framing::{
    ExpectedPdus, Framer, MAX_API_KEY, MAX_SIZE, PduLength, PduProgress, SIZE_PREFIX_LENGTH, Segment, SnapLength,
    is_request_fragment, length_by_prefix, may_start_request, pdu_length,
};
pub use gaps::{CaptureGaps, StreamGaps};
pub use icmp::QuotedSegment;
pub use icmp_error::IcmpError;
pub use other_protocols::{ForeignProtocol, detect_foreign_protocol, starts_with_http_request};
pub use payload::SentPayload;
pub use pdus::{ForwardedHeader, NamedBroker, PduHeader, PduIndex, PduKind};
pub use recognize::{
    HEADER_TO_CLIENT_ID, RequestLikelihood, SenderRole, client_id_likelihood, direction, find_produce,
    is_anonymous_request, is_kafka_connection, is_kerberos_token, request_likelihood,
};
pub use relay::{MessageHash, ProxyHost, RelayOutcome, RelayedRequests, WatchedRequest};
pub use reorder::{OwnedChunk, ReorderBuffer, StreamChunk};
pub use route::Route;
pub use sequence::{MAX_RETRANSMISSION_DISTANCE, SeqRange, seq_distance};
pub use side::{BySide, Side};
pub use snapshots::{ChunkBeginning, SnapshotChunk, SnapshotKey, SnapshotReassembler, bytes_to_complete_batch};
pub use streams::{StreamKey, TcpStream, TcpStreams, TrackedSegment};
pub use tcp::{
    IDLE_THRESHOLD, IpHeader, LARGE_SEGMENT, LOSS_TIMEOUT, TcpEvent, TcpFrame, TcpHeader, WindowScale, seen,
};
pub use tcp_timing::{RttEstimator, SegmentStats, StallCause, StallFrames, TcpStall, TcpTiming, TimedSegment};
