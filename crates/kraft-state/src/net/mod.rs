//! The transport layer: PDU framing, matching of responses to requests, and what TCP, TLS and DNS reveal about a
//! connection. These modules only observe. The diagnosis is in `kraft-diagnosis`.

mod certificate;
mod clock;
mod correlation;
mod decryption;
mod dns;
mod framing;
mod gaps;
mod half_stream;
mod payload;
mod pdus;
pub mod ports;
pub mod proxy;
mod recent;
mod recognize;
mod relay;
mod route;
mod sequence;
mod snapshots;
mod streams;
mod tcp;
mod tcp_timing;
mod tcp_tracker;
pub mod tls;
mod tls_probe;
mod tls_session;

pub use certificate::Certificate;
pub use clock::{CaptureClock, MAX_DISORDER};
pub use correlation::{CorrelationIdPrefix, Exchange, api_waits_for_group};
pub use decryption::{DecryptionFailure, DecryptionOutcome};
pub use dns::{DnsKind, DnsMessage, RecentDnsMessages};
pub use framing::{
    ForeignProtocol, Framer, MAX_SIZE, PduLength, PduProgress, SIZE_PREFIX_LENGTH, Segment, SnapLength,
    detect_foreign_protocol, may_start_request, pdu_length, starts_with_http_request,
};
pub use gaps::StreamGaps;
pub use pdus::{ForwardedHeader, NamedBroker, PduHeader, PduKind};
pub use recognize::{
    HEADER_TO_CLIENT_ID, RequestLikelihood, SenderRole, Side, client_id_likelihood, direction, find_produce,
    is_anonymous_request, is_kafka_connection, is_kerberos_token, request_likelihood,
};
pub use relay::{MessageHash, ProxyHost, RelayOutcome, WatchedRequest};
pub use route::Route;
pub use sequence::{MAX_RETRANSMISSION_DISTANCE, SeqRange, seq_distance};
pub use snapshots::{ChunkBeginning, SnapshotChunk, SnapshotKey, bytes_to_complete_batch};
pub use streams::{StreamKey, TcpStream, TcpStreams, TrackedSegment};
pub use tcp::{
    IDLE_THRESHOLD, IpHeader, LARGE_SEGMENT, LOSS_TIMEOUT, TcpEvent, TcpFrame, TcpHeader, WindowScale, seen,
};
pub use tcp_timing::{SegmentStats, StallFrames, TimedSegment};
pub use tls_session::{MAX_SHORT_RECORD, TlsSession};

pub(crate) use correlation::InFlightRequests;
pub(crate) use dns::without_search_domains;
pub(crate) use framing::{ExpectedPdus, MAX_API_KEY};
pub(crate) use gaps::CaptureGaps;
pub(crate) use payload::SentPayload;
pub(crate) use pdus::PduIndex;
pub(crate) use relay::RelayedRequests;
pub(crate) use snapshots::SnapshotReassembler;
pub(crate) use tcp_timing::{RttEstimator, StallCause, TcpStall, TcpTiming};
pub(crate) use tls_probe::TlsProbe;
pub(crate) use tls_session::DecryptionStatus;
