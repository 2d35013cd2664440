//! Has each PDU of a segment decoded, counted and painted.

use std::cell::Cell;

use kraft_analysis::{Pass, Pdu};
use kraft_net::{Side, length_by_prefix};
use kraft_protocol::bytes::{ByteRange, DecodeStop, StopReason};
use kraft_protocol::util::{ConnectionId, Direction, FrameRef, PduId};

use super::needs::wanted_records;
use super::{subdissectors, warnings};
use crate::epan::fields::registry;
use crate::epan::paint::{self, Needs, Packet};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::with_plugin;
use crate::epan::ui::{objects, options, statistics, tables};
use crate::epan::wrappers::{
    Buffer, Call, Exception, Global, Outcome, PacketInfo, PacketSlot, Painting, PduReader, QueuedCall, Turn,
    catch_panic, panic_for_test,
};

/// How far one dissection of a frame has come. The PDUs of a frame are always dissected in the same order, so the id of the
/// first one and the index identify each in later passes.
#[derive(Clone, Copy, Default)]
pub(super) struct FrameProgress {
    frame: u32,
    /// Only in later passes, and only if the first one has found a PDU.
    first_id: Option<PduId>,
    /// The index of the next PDU.
    next_ordinal: u32,
}

/// The first pass sees each frame once and in order, so it needs no memory for each.
static FIRST_PASS: Global<FrameProgress> = Global::per_file();
static LATER_PASS: PacketSlot<FrameProgress> = PacketSlot::new();

/// Whether the first pass has not had a segment yet.
#[inline]
pub(super) fn is_at_start_of_file(turn: &Turn) -> bool {
    FIRST_PASS.get(turn).frame == 0
}

/// Begins or continues the dissection of a frame. Returns its progress, unless this is the first pass.
#[inline]
pub(super) fn enter_frame<'p>(turn: &Turn, packet: PacketInfo<'p>, frame: u32) -> Option<&'p Cell<FrameProgress>> {
    let mut progress = FrameProgress {
        frame,
        ..FrameProgress::default()
    };
    if packet.is_first_pass() {
        let mut current = FIRST_PASS.get(turn);
        if current.frame != frame {
            *current = progress;
        }
        return None;
    }
    Some(LATER_PASS.get(packet).unwrap_or_else(|| {
        let first_id = with_plugin(turn, |plugin| {
            plugin.begin_packet();
            plugin.analysis.state().capture.pdus.first_of_frame(frame)
        });
        progress.first_id = first_id.flatten();
        LATER_PASS.insert(packet, progress)
    }))
}

/// What is the same for all PDUs in a segment.
#[derive(Clone, Copy)]
pub(super) struct SegmentReader<'p> {
    pub(super) needs: Needs,
    pub(super) frame: FrameRef,
    pub(super) connection: ConnectionId,
    /// `None` if the source and the destination are the same, as with a user DLT.
    pub(super) sender: Option<Side>,
    /// The server according to its port, if that is known.
    pub(super) server: Option<Side>,
    /// The result of [`enter_frame`].
    pub(super) progress: Option<&'p Cell<FrameProgress>>,
    pub(super) max_size: u32,
    /// Whether the bytes belong to no message.
    pub(super) is_stray: bool,
}

impl PduReader for SegmentReader<'_> {
    fn length_of(&self, size_prefix: u32, remaining: u32) -> u32 {
        length_by_prefix(size_prefix, remaining, self.max_size)
    }

    async fn read(&self, call: &mut Call<'_>) -> Outcome {
        self.dissect(call, call.bytes).await?;
        Ok(call.bytes.captured_length())
    }
}

/// What is left to do for a PDU after it is painted.
struct Remainder<'p> {
    subcalls: Vec<QueuedCall<'p>>,
    /// The bytes that are needed, but were not captured.
    missing: Option<ByteRange>,
}

impl SegmentReader<'_> {
    /// Dissects the next PDU of the frame.
    pub(super) async fn dissect<'p>(&self, call: &mut Call<'p>, bytes: Buffer<'p>) -> Result<(), Exception> {
        let Remainder { subcalls, missing } = self.decode_and_paint(call, bytes)?;
        if !subcalls.is_empty() {
            subdissectors::call_all(call, subcalls).await?;
        }
        if let Some(range) = missing {
            call.require_bytes(bytes, range).await;
        }
        Ok(())
    }

    /// The pass, with the id that the first one has given to the next PDU of the frame.
    #[inline]
    pub(super) fn next_pass(&self) -> Pass {
        match self.progress.map(Cell::get) {
            Some(progress) => Pass::Again(progress.first_id.map(|first| PduId(first.0 + progress.next_ordinal))),
            None => Pass::First,
        }
    }

    #[inline]
    fn take_ordinal(&self, turn: &Turn) -> u32 {
        let advance = |progress: FrameProgress| FrameProgress {
            next_ordinal: progress.next_ordinal + 1,
            ..progress
        };
        let before = match self.progress {
            Some(progress) => progress.replace(advance(progress.get())),
            None => {
                let progress = &mut *FIRST_PASS.get(turn);
                std::mem::replace(progress, advance(*progress))
            }
        };
        before.next_ordinal
    }

    /// The sender of the bytes that come next. Without addresses, side A is the client, and one frame may have both a request
    /// and its response.
    #[inline]
    pub(super) fn sender_of(&self, captured: &[u8], pass: Pass, plugin: &mut Plugin) -> Side {
        self.sender.unwrap_or_else(|| {
            let direction = match pass {
                Pass::First => Some(
                    plugin
                        .analysis
                        .infer_direction(self.connection, captured, &mut plugin.tape),
                ),
                Pass::Again(id) => id.and_then(|id| plugin.analysis.state().capture.pdus.direction(id)),
            };
            if direction == Some(Direction::Response) {
                Side::B
            } else {
                Side::A
            }
        })
    }

    /// Decodes the next PDU, passes it to the taps, and paints it.
    fn decode_and_paint<'p>(&self, call: &Call<'p>, bytes: Buffer<'p>) -> Result<Remainder<'p>, Exception> {
        let Call { turn, packet, .. } = call;
        let (pass, ordinal) = (self.next_pass(), self.take_ordinal(turn));
        let mut pdu = Pdu {
            captured: bytes.captured(),
            length: bytes.length(),
            frame: self.frame,
            connection: self.connection,
            sender: Side::A,
            server: self.server,
            is_stray: self.is_stray,
            wanted_records: wanted_records(&self.needs),
        };
        let missing = with_plugin(turn, |plugin| {
            plugin.dissection = None;
            pdu.sender = self.sender_of(pdu.captured, pass, plugin);
            decode(&pdu, pass, || packet.last_displayed_frame(), plugin)
        });

        // Painting may throw an exception, so the PDU is counted first.
        statistics::feed(turn, *packet, ordinal);
        feed_tables(turn, *packet, &pdu, ordinal);
        objects::feed(turn, *packet, &pdu, ordinal);
        if self.needs.transcript {
            statistics::feed_follower(turn, *packet, bytes, &pdu, ordinal);
        }

        let subcalls = Painting::run(call, bytes, |painting| {
            let packet = Packet {
                painting,
                needs: &self.needs,
                registry: registry(),
                frame: self.frame.frame,
                ordinal,
                captured_length: bytes.captured_length(),
            };
            with_plugin(turn, |plugin| {
                paint_pdu(&packet, &pdu, call.tree.is_some(), plugin);
                plugin.paint.warnings.print();
            });
        })?;
        Ok(Remainder {
            subcalls,
            missing: missing.flatten(),
        })
    }
}

/// Stores the tape and the dissection of a PDU in `plugin`. Returns the bytes that are needed, but were not captured.
#[inline]
pub(crate) fn decode(
    pdu: &Pdu,
    pass: Pass,
    last_displayed: impl Fn() -> u32,
    plugin: &mut Plugin,
) -> Option<ByteRange> {
    panic_for_test(pdu.captured, b"panic everywhere");
    if pass == Pass::First {
        plugin.frames.mark_kafka();
    }
    plugin.dissect(pdu, pass);
    plugin.dissection.as_ref()?;
    warnings::of_missing_fields(pdu, pass, last_displayed, plugin);
    match plugin.tape.stop()? {
        DecodeStop {
            at,
            reason: StopReason::NotCaptured { needs: len @ 1.. },
            ..
        } => Some(ByteRange { at, len }),
        _ => None,
    }
}

/// Passes the PDU that was dissected last to the tables and exports, if any is open, and keeps it as evidence for a report.
#[inline]
fn feed_tables(turn: &Turn, packet: PacketInfo, pdu: &Pdu, ordinal: u32) {
    let is_first_pass = packet.is_first_pass();
    if tables::has_listeners() || (is_first_pass && options::may_ask_for_report(turn)) {
        with_plugin(turn, |plugin| {
            let Some(dissection) = &plugin.dissection else { return };
            plugin
                .exports
                .on_pdu(dissection, pdu, is_first_pass, &plugin.tape, &plugin.analysis);
            plugin.tap(pdu, is_first_pass);
        });
    }
    if ordinal == 0 {
        tables::tap_frame(turn, packet);
    }
}

/// Paints the PDU that was dissected last, or else that the plugin has failed on it.
#[inline]
pub(crate) fn paint_pdu(packet: &Packet, pdu: &Pdu, has_tree: bool, plugin: &mut Plugin) {
    let painted = catch_panic(|| {
        let dissection = plugin.dissection.as_ref()?;
        // Without a tree, no filter selects the packet.
        if plugin.has_later_passes && has_tree {
            let frames = plugin.request_frames.needed_by(dissection).iter();
            for shown in frames.filter_map(|frame| plugin.frames.shown(*frame)) {
                packet.painting.depend_on(shown);
            }
        }
        let annotated = plugin.analysis.annotate(dissection, pdu, &plugin.tape);
        paint::paint(packet, &annotated, &plugin.frames, &mut plugin.paint);
        panic_for_test(pdu.captured, b"panic in paint");
        Some(())
    });
    if painted.flatten().is_none() {
        catch_panic(|| paint::paint_failure(packet));
    }
}
