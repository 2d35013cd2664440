//! The tags before the payload of an exported PDU, which is a frame of Wireshark's link type 252.
//!
//! Source: `wsutil/exported_pdu_tlvs.h`.

use std::net::{IpAddr, SocketAddr};

/// The tags that matter here, by their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExportTag {
    /// The payload follows.
    End = 0,
    /// The name of the dissector for the payload.
    Dissector = 12,
    /// The name of a heuristic for it.
    Heuristic = 13,
    /// The sender.
    Ipv4Source = 20,
    /// The receiver.
    Ipv4Destination = 21,
    /// The sender.
    Ipv6Source = 22,
    /// The receiver.
    Ipv6Destination = 23,
    /// The transport protocol.
    PortType = 24,
    /// The port of the sender.
    SourcePort = 25,
    /// The port of the receiver.
    DestinationPort = 26,
    /// What TCP has passed on with the payload.
    TcpInfo = 34,
}

/// The value of [`ExportTag::PortType`] for TCP.
const TCP: u32 = 2;

/// Appends a tag. The length of `value` must be a multiple of four.
pub fn write_tag(tag: ExportTag, value: &[u8], out: &mut Vec<u8>) {
    debug_assert!(value.len().is_multiple_of(4));
    out.extend((tag as u16).to_be_bytes());
    out.extend((value.len() as u16).to_be_bytes());
    out.extend_from_slice(value);
}

/// A frame of exported PDUs.
#[derive(Clone, Copy, Debug)]
pub struct ExportedPdu<'a> {
    tags: &'a [u8],
    /// The captured bytes after the tags.
    pub payload: &'a [u8],
}

impl<'a> ExportedPdu<'a> {
    /// Returns `None` if the frame ends in its tags.
    pub fn parse(frame: &'a [u8]) -> Option<ExportedPdu<'a>> {
        let mut payload = frame;
        while take_tag(&mut payload)?.0 != ExportTag::End as u16 {}
        Some(ExportedPdu {
            tags: &frame[..frame.len() - payload.len()],
            payload,
        })
    }

    fn value(&self, tag: ExportTag) -> Option<&'a [u8]> {
        let mut rest = self.tags;
        let (_, value) = std::iter::from_fn(|| take_tag(&mut rest)).find(|(number, _)| *number == tag as u16)?;
        Some(value)
    }

    fn number(&self, tag: ExportTag) -> Option<u32> {
        Some(u32::from_be_bytes(*self.value(tag)?.first_chunk()?))
    }

    /// The name of the dissector or the heuristic that has got the payload; empty if there is none.
    pub fn dissector(&self) -> &'a [u8] {
        let name = self.value(ExportTag::Dissector).or(self.value(ExportTag::Heuristic));
        name.and_then(|name| name.split(|byte| *byte == 0).next())
            .unwrap_or_default()
    }

    /// Whether the payload is from another transport protocol than TCP.
    pub fn is_of_other_transport(&self) -> bool {
        self.number(ExportTag::PortType)
            .is_some_and(|kind| kind != 0 && kind != TCP)
    }

    /// The sender and the receiver; `None` unless both have an IP address and a port.
    pub fn endpoints(&self) -> Option<[SocketAddr; 2]> {
        let endpoint = |ipv4, ipv6, port| {
            let ip = match self.value(ipv4) {
                Some(bytes) => IpAddr::from(*bytes.first_chunk::<4>()?),
                None => IpAddr::from(*self.value(ipv6)?.first_chunk::<16>()?),
            };
            Some(SocketAddr::new(ip, self.number(port)?.try_into().ok()?))
        };
        Some([
            endpoint(ExportTag::Ipv4Source, ExportTag::Ipv6Source, ExportTag::SourcePort)?,
            endpoint(
                ExportTag::Ipv4Destination,
                ExportTag::Ipv6Destination,
                ExportTag::DestinationPort,
            )?,
        ])
    }

    /// The sequence number of the payload. Returns `None` unless it comes straight from TCP.
    pub fn sequence(&self) -> Option<u32> {
        let after_version = self.value(ExportTag::TcpInfo)?.get(2..)?;
        Some(u32::from_be_bytes(*after_version.first_chunk()?))
    }
}

/// Removes the first tag, and returns its number and its value.
fn take_tag<'a>(bytes: &mut &'a [u8]) -> Option<(u16, &'a [u8])> {
    let (&[a, b, c, d], rest) = bytes.split_first_chunk()?;
    let (value, rest) = rest.split_at_checked(u16::from_be_bytes([c, d]).into())?;
    *bytes = rest;
    Some((u16::from_be_bytes([a, b]), value))
}
