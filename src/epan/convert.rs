//! Converts between the structs of the C shim (`ffi.h`) and the types of the analysis.

use std::ffi::c_int;
use std::net::IpAddr;

use etherparse::TcpSlice;
use kraft_analysis::{Pass, Pdu};
use kraft_net::{BySide, IpHeader, Route, Segment, SeqRange, Side, TcpHeader};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::schema::FilterValue;
use kraft_protocol::util::{ConnectionId, FrameRef, PduId, Timestamp};

use super::aliases::referenced_aliases;
use super::frames::FrameNumbers;
use super::panics::panic_for_test;
use super::registry::{Registry, registry};
use super::{exports, sys};

impl sys::kraft_segment {
    /// Converts the segment for the analysis.
    ///
    /// # Safety
    /// `captured` must be valid for `captured_length` bytes, which must not change while the result is used.
    pub(super) unsafe fn as_segment(&self) -> Segment<'_> {
        Segment {
            // SAFETY: as the caller promises.
            captured: unsafe { byte_slice(self.captured, self.captured_length) },
            length: self.length,
            sequence: if self.has_sequence != 0 {
                Some(SeqRange {
                    start: self.sequence,
                    end: self.next_sequence,
                })
            } else {
                None
            },
            max_size: self.max_size,
        }
    }
}

impl sys::kraft_pdu {
    /// Whether this is the first pass, and otherwise the id that the first pass gave to the PDU at this position.
    pub(super) fn pass(&self) -> Pass {
        if self.first_pass != 0 {
            return Pass::First;
        }
        let first_of_frame = self.first_id.checked_sub(1);
        Pass::Again(first_of_frame.map(|first| PduId(first + self.ordinal)))
    }

    /// Gives a link the number that Wireshark shows for its frame. Returns `None` if a read filter has dropped the frame.
    pub(super) fn renumber<'v>(&self, value: FilterValue<'v>, frames: &FrameNumbers) -> Option<FilterValue<'v>> {
        let FilterValue::Frame(frame) = value else {
            return Some(value);
        };
        let shown = frames.shown(frame).map(FilterValue::Frame);
        // Under a read filter, only the filter sees the first pass. `kraft.response_to` must match a response there,
        // although its request does not.
        if self.first_pass != 0 {
            return shown.or(Some(value));
        }
        shown
    }

    /// Returns a function that says which records are needed. Records are only decoded if somebody uses them. A tap
    /// that lists expert items only needs a scan for faults, which has lower limits. A filter on expert items must find
    /// the same faults as the full tree, so it needs all records.
    ///
    /// The records of coordinators share fields such as `kraft.group_id` with many messages. These records are decoded
    /// for any filter, so that a filter on such a field does not require decoding the records of all other topics.
    fn records_wanted(&self) -> fn() -> RecordsWanted {
        fn for_filter(needs_faults: bool) -> RecordsWanted {
            if registry().is_some_and(Registry::is_record_field_referenced) {
                return RecordsWanted::All;
            }
            let needs_metadata_log = registry().is_some_and(Registry::is_metadata_field_referenced);
            match (needs_metadata_log, needs_faults) {
                // A scan for faults decompresses all topics anyway.
                (true, true) => RecordsWanted::All,
                (true, false) => RecordsWanted::InternalTopics,
                (false, true) => RecordsWanted::FaultsAndCoordinators,
                (false, false) => RecordsWanted::Coordinators,
            }
        }

        let shows_records = self.is_visible != 0 || self.needs_transcript != 0;
        if shows_records || self.needs_payloads != 0 || self.needs_all_faults != 0 || exports::needs_all_records() {
            return || RecordsWanted::All;
        }
        if self.needs_builtin_fields != 0 && referenced_aliases(self).iter().any(|alias| alias.needs_records()) {
            return || RecordsWanted::All;
        }
        let needs_fields = self.needs_fields != 0;
        let needs_experts = self.needs_experts != 0;
        if needs_fields && needs_experts {
            || for_filter(true)
        } else if needs_fields {
            || for_filter(false)
        } else if needs_experts {
            || RecordsWanted::Faults
        } else {
            || RecordsWanted::Metadata
        }
    }

    pub(super) fn frame_ref(&self) -> FrameRef {
        FrameRef {
            frame: self.frame,
            time: Timestamp(self.time_ns),
        }
    }

    pub(super) fn connection(&self) -> ConnectionId {
        connection_id(self.connection)
    }

    pub(super) fn sender(&self) -> Side {
        sender_side(self.sender_is_b)
    }

    /// Converts the PDU for the analysis.
    ///
    /// # Safety
    /// `captured` must be valid for `captured_length` bytes, which must not change while the result is used.
    pub(super) unsafe fn as_pdu(&self) -> Pdu<'_> {
        let server = match self.server {
            0 => Some(Side::A),
            1 => Some(Side::B),
            _ => None,
        };
        Pdu {
            // SAFETY: as the caller promises.
            captured: unsafe { byte_slice(self.captured, self.captured_length) },
            length: self.length,
            frame: self.frame_ref(),
            connection: self.connection(),
            sender: self.sender(),
            server,
            is_stray: self.stray != 0,
            wanted_records: self.records_wanted(),
        }
    }

    /// Whether fields or expert items are needed. If not, Wireshark only shows the highest severity, and that is
    /// already at its maximum.
    pub(super) fn needs_items(&self) -> bool {
        self.needs_fields != 0 || self.needs_experts != 0 || self.severity < sys::PI_ERROR as c_int
    }
}

impl sys::kraft_packet {
    pub(super) fn frame_ref(&self) -> FrameRef {
        FrameRef {
            frame: self.frame,
            time: Timestamp(self.time_ns),
        }
    }

    /// The connection, or `None` if nothing has been dissected on it.
    pub(super) fn connection(&self) -> Option<ConnectionId> {
        self.connection.checked_sub(1).map(ConnectionId)
    }

    /// The addresses and ports of the packet. The analysis adds what it knows of the handshake.
    ///
    /// # Safety
    /// The address pointers must be valid for the given lengths.
    pub(super) unsafe fn route(&self) -> Route {
        // SAFETY: as the caller promises.
        let address = |side: usize| unsafe { byte_slice(self.addresses[side], self.address_length) };
        let hosts = match (ip_address(address(0)), ip_address(address(1))) {
            (Some(a), Some(b)) => Some(BySide([a, b])),
            _ => None,
        };
        Route {
            hosts,
            ports: BySide(self.ports),
            sender: sender_side(self.sender_is_b),
            server_port: None,
        }
    }
}

impl sys::kraft_frame_time {
    pub(super) fn frame_ref(&self) -> FrameRef {
        FrameRef {
            frame: self.frame,
            time: Timestamp(self.time_ns),
        }
    }

    pub(super) fn capture_start(&self) -> Timestamp {
        Timestamp(self.time_ns.saturating_sub(self.since_start_ns))
    }
}

impl sys::kraft_ip_packet {
    pub(super) fn frame_ref(&self) -> FrameRef {
        FrameRef {
            frame: self.frame,
            time: Timestamp(self.time_ns),
        }
    }

    /// Splits the segment into its header and its payload. Returns `None` if the header is invalid or was not captured completely.
    ///
    /// # Safety
    /// The pointers must be valid for the given lengths.
    pub(super) unsafe fn tcp_segment(&self) -> Option<(TcpHeader, Segment<'_>)> {
        // SAFETY: as the caller promises.
        let address = |start| ip_address(unsafe { byte_slice(start, self.address_length) });
        let ip = IpHeader {
            source: address(self.source)?,
            destination: address(self.destination)?,
            id: self.id,
        };
        // SAFETY: as the caller promises.
        let segment = unsafe { self.payload.as_segment() };
        let tcp = TcpSlice::from_slice(segment.captured).ok()?;
        let length = segment.length.checked_sub(tcp.header_len() as u32)?;
        let payload = Segment {
            captured: tcp.payload(),
            length,
            ..segment
        };
        Some((TcpHeader::new(ip, &tcp, length), payload))
    }
}

/// Converts a connection number of the shim, which counts from 1.
pub(super) fn connection_id(number: u32) -> ConnectionId {
    ConnectionId(number - 1)
}

pub(super) fn sender_side(sender_is_b: c_int) -> Side {
    if sender_is_b != 0 { Side::B } else { Side::A }
}

/// Converts a number for which C uses 0 to mean "none".
pub(super) fn nonzero<T: Default + PartialEq>(number: T) -> Option<T> {
    if number == T::default() { None } else { Some(number) }
}

/// Converts an address of 4 or 16 bytes.
fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    if let Ok(v4) = <[u8; 4]>::try_from(bytes) {
        return Some(IpAddr::from(v4));
    }
    let v6 = <[u8; 16]>::try_from(bytes).ok()?;
    Some(IpAddr::from(v6))
}

/// Converts bytes from C. A null pointer gives an empty slice.
///
/// # Safety
/// `start` must be null or valid for `len` bytes, which must not change while the result is used.
pub(super) unsafe fn byte_slice<'a>(start: *const u8, len: u32) -> &'a [u8] {
    if start.is_null() {
        return &[];
    }
    // SAFETY: as the caller promises.
    let bytes = unsafe { std::slice::from_raw_parts(start, len as usize) };
    panic_for_test(bytes, b"panic everywhere");
    bytes
}
