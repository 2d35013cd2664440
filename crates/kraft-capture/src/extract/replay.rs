//! Reads the captures again, and passes on the selected packets.

use std::hash::BuildHasher;
use std::io::{self, ErrorKind};
use std::ops::{ControlFlow, Range};
use std::task::Poll;

use foldhash::quality::FixedState;
use kraft_protocol::util::{TimeDelta, Timestamp};
use pcap_file::DataLink;

use super::connection_map::{ConnectionMap, StreamSet};
use super::inputs::{PinnedInputs, changed};
use crate::file::merge::MergedCaptures;
use crate::file::packet::Packet;
use crate::file::progress::ReaderProgress;
use crate::file::source::sources_of;
use crate::stream::observer::FlowId;
use crate::stream::pipeline::{ProgressHandler, describe_unopened_files};

/// The frames of an extract.
#[derive(PartialEq)]
pub(super) enum FrameSelection {
    /// Those of these connections and lookups.
    Streams(StreamSet),
    /// The same, and an empty frame at each end of the capture if that is far from them. The diagnosis needs to know for how
    /// long nothing has happened.
    StreamsAndEnds(StreamSet),
    All,
}

impl FrameSelection {
    pub(super) fn contains(&self, stream: Option<u32>) -> bool {
        match self {
            FrameSelection::Streams(streams) | FrameSelection::StreamsAndEnds(streams) => {
                stream.is_some_and(|stream| streams.contains(&stream))
            }
            FrameSelection::All => true,
        }
    }
}

/// A hash by which a later pass knows that it reads the same packet.
pub(super) fn fingerprint(packet: &Packet) -> u32 {
    /// Enough for the addresses, the ports and the sequence number, also in a tunnel.
    const HEADERS_LENGTH: usize = 128;

    let headers = &packet.captured[..packet.captured.len().min(HEADERS_LENGTH)];
    FixedState::default().hash_one((packet.time.0, packet.length, headers)) as u32
}

/// The captures, and what the first pass has learned about their frames.
pub(super) struct Replay<'a, 'p> {
    pub(super) inputs: &'a PinnedInputs,
    pub(super) map: &'a ConnectionMap,
    /// One for each packet in the selected time.
    pub(super) fingerprints: &'a [u32],
    /// The selected time; `None` for all.
    pub(super) times: Option<Range<Timestamp>>,
    pub(super) on_progress: &'a mut ProgressHandler<'p>,
}

impl Replay<'_, '_> {
    /// Calls `on_packet` with each selected packet and its flow.
    ///
    /// # Errors
    /// Fails before a packet that the first pass has not seen in this place, and if `on_packet` fails.
    pub(super) fn run(
        &mut self,
        selection: &FrameSelection,
        mut on_packet: impl FnMut(Packet, Option<FlowId>) -> io::Result<()>,
    ) -> io::Result<()> {
        const MIN_SILENCE: TimeDelta = TimeDelta::from_millis(1000);

        self.inputs.require_unchanged()?;
        let mut captures = MergedCaptures::new(sources_of(&self.inputs.files))?;
        let has_ends = matches!(selection, FrameSelection::StreamsAndEnds(_));
        let mut start = None;
        let mut last_selected = None;
        let mut expected = self.fingerprints;
        let mut frame = 0_u32;
        while let Some((&next, rest)) = expected.split_first() {
            let Poll::Ready(Some(merged)) = captures.next_packet(&mut |_| {}) else {
                return Err(explain_difference(&captures));
            };
            let packet = merged.packet;
            frame = frame.saturating_add(merged.other_frames).saturating_add(1);
            if self.times.as_ref().is_some_and(|times| !times.contains(&packet.time)) {
                continue;
            }
            expected = rest;
            if fingerprint(&packet) != next {
                return Err(explain_difference(&captures));
            }

            let start = *start.get_or_insert_with(|| emptied(&packet));
            let is_last = rest.is_empty();
            let flow = self.map.flow_of(frame);
            if selection.contains(flow.map(|flow| flow.stream)) {
                if has_ends && last_selected.is_none() && packet.time - start.time >= MIN_SILENCE {
                    on_packet(start, None)?;
                }
                last_selected = Some(packet.time);
                on_packet(packet, flow)?;
            } else if has_ends && is_last && last_selected.is_some_and(|time| packet.time - time >= MIN_SILENCE) {
                on_packet(emptied(&packet), None)?;
            }
            require_unbroken((self.on_progress)(ReaderProgress::of(&captures, false).as_pass(1)))?;
        }
        Ok(())
    }
}

/// The error for a pass that does not get the packets of the first one.
fn explain_difference(captures: &MergedCaptures) -> io::Error {
    match describe_unopened_files(&captures.unopened_files) {
        Some(limit) => io::Error::other(limit.to_string()),
        None => changed("A capture"),
    }
}

/// A packet with only the time and the length of another. Its `EtherType` is the one for local experiments.
fn emptied(packet: &Packet) -> Packet<'static> {
    const HEADER: &[u8] = &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x88, 0xb5];

    Packet {
        link: DataLink::ETHERNET,
        time: packet.time,
        captured: HEADER,
        length: packet.length.max(HEADER.len() as u32),
    }
}

/// Fails if the user has stopped a pass.
pub(crate) fn require_unbroken(flow: ControlFlow<()>) -> io::Result<()> {
    if flow.is_break() {
        return Err(io::Error::new(ErrorKind::Interrupted, "The extract was interrupted"));
    }
    Ok(())
}
