//! Splits a segment of a Kafka connection into its PDUs.

use kraft_analysis::Pass;
use kraft_net::Segment;

use super::bytes::{is_one_pdu, segment_of};
use super::connections::connection_of_payload;
use super::needs::{needs_of, skip_unused_analysis};
use super::pdu::{SegmentReader, enter_frame, is_at_start_of_file};
use super::{simple_frames, warnings};
use crate::epan::paint::Needs;
use crate::epan::program::preferences::preferences;
use crate::epan::program::protocol::SHORT_NAME;
use crate::epan::state::flows::Sender;
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::{frame_ref_of, with_plugin};
use crate::epan::wrappers::{Buffer, Call, Caller, CallingLayer, Exception, Global};

/// Whether TCP is dissecting a delivery of bytes that were out of order, and not the payload of a segment.
pub(crate) static IS_DELIVERING: Global<bool> = Global::new();

/// How a segment is split into PDUs.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Split {
    /// The number of bytes before the first PDU that starts in the segment.
    stray: u32,
    /// Whether the last PDU continues in segments that the snap length cuts.
    will_be_cut: bool,
    /// Whether the size of the last PDU is a guess, which the next segment may refute.
    is_candidate: bool,
}

/// Dissects the PDUs in `bytes`, and asks TCP or TLS for the rest of the last one.
pub(crate) async fn dissect_messages<'p>(
    call: &mut Call<'p>,
    bytes: Buffer<'p>,
    caller: &Caller,
    sender: Sender,
) -> Result<(), Exception> {
    let Some(reader) = &begin_segment(call, sender) else {
        return Ok(());
    };
    let is_direct = caller.is_direct && !*IS_DELIVERING.get(&call.turn);
    let split = with_plugin(&call.turn, |plugin| {
        let segment = &segment_of(bytes, caller.tcp.as_ref());
        let split = split_segment(reader, segment, caller, plugin);
        if call.packet.is_first_pass() {
            // The first request does not yet make TCP call the dissector without asking a gate.
            let is_claimed = is_direct && plugin.analysis.is_plaintext_kafka(reader.connection);
            plugin
                .flows
                .learn(sender, segment, is_claimed && split == Some(Split::default()));
        }
        split
    });
    let Some(split) = split.unwrap_or(Some(Split::default())) else {
        call.packet.set_reassembly_start(0);
        call.packet.request_next_segment();
        return Ok(());
    };
    if split.stray > 0 {
        dissect_stray_bytes(call, bytes, split.stray, reader).await?;
    }
    if split.stray == bytes.length() {
        return Ok(());
    }

    if split.stray == 0 && is_one_pdu(bytes) {
        let is_whole_payload = is_direct && caller.tcp.is_some_and(|tcp| !tcp.is_reassembled());
        if is_whole_payload && call.packet.is_first_pass() && reader.connection == sender.connection {
            simple_frames::record(&call.turn, reader.frame.frame, bytes.length(), sender);
        }
        // TCP's loop would only add an item with the size.
        if call.tree.is_none() {
            return dissect_one_pdu(call, bytes, reader).await;
        }
    }
    // Wireshark exports the bytes of each call of a dissector, so a long message is in such a file twice: its first segment, and
    // later all of it. TCP's loop skips an incomplete PDU if it may reassemble. One that the snap length has cut is never repeated.
    let is_exported = caller.layer == CallingLayer::Export;
    if is_exported {
        call.packet.allow_reassembly(bytes.is_whole().into());
    }
    dissect_pdus(call, bytes, split, reader).await?;
    if is_exported && call.packet.reassembly_start().is_some() {
        call.packet
            .add_remark(SHORT_NAME, c"[First segment of a longer message]");
    }
    Ok(())
}

/// In a later pass: dissects the payload of one of the [`simple_frames`], in place of TCP.
pub(crate) async fn dissect_simple_payload<'p>(
    call: &mut Call<'p>,
    bytes: Buffer<'p>,
    sender: Sender,
) -> Result<(), Exception> {
    call.packet.set_current_protocol(SHORT_NAME);
    match &begin_segment(call, sender) {
        Some(reader) => dissect_one_pdu(call, bytes, reader).await,
        None => Ok(()),
    }
}

/// Does what TCP's loop does for bytes that are exactly one PDU, at a fraction of its cost.
#[inline]
async fn dissect_one_pdu<'p>(
    call: &mut Call<'p>,
    bytes: Buffer<'p>,
    reader: &SegmentReader<'p>,
) -> Result<(), Exception> {
    match reader.dissect(call, bytes).await {
        Ok(()) => Ok(()),
        Err(exception) => call.try_show(exception, bytes, call.tree).await,
    }
}

/// Returns `None` if an ICMP error quotes the segment, because its message would repeat the original.
#[inline]
fn begin_segment<'p>(call: &mut Call<'p>, Sender { mut connection, side }: Sender) -> Option<SegmentReader<'p>> {
    let packet = call.packet;
    let frame = frame_ref_of(&call.turn, packet);
    let is_delivery = call.tree.is_some() && *IS_DELIVERING.get(&call.turn);
    let needs = needs_of(call, is_delivery);
    if is_at_start_of_file(&call.turn) {
        on_first_segment(call, &needs);
    }
    if needs.builtin_fields {
        warnings::of_builtin_fields(&mut call.turn, frame.frame);
    }

    let turn = &call.turn;
    if packet.is_first_pass() {
        connection = connection_of_payload(turn, connection);
    }
    if packet.is_quoted() {
        return None;
    }
    let [source_port, destination_port] = packet.ports();
    let has_direction = source_port != destination_port || packet.addresses()[0] != packet.addresses()[1];
    Some(SegmentReader {
        needs,
        frame,
        connection,
        sender: has_direction.then_some(side),
        // With heuristics, that is no port of this packet.
        server: match packet.matched_number() {
            port if port == destination_port => Some(side.other()),
            port => (port == source_port).then_some(side),
        },
        progress: enter_frame(turn, packet, frame.frame),
        max_size: preferences().max_message_size.get(),
        is_stray: false,
    })
}

#[cold]
fn on_first_segment(call: &Call, needs: &Needs) {
    skip_unused_analysis(&call.turn, needs, call.packet.has_columns());
    warnings::of_builtin_details();
}

/// Later passes use what the first one has recorded. Returns `None` if nothing is to be shown before the next segment is added.
#[inline]
fn split_segment(reader: &SegmentReader, segment: &Segment, caller: &Caller, plugin: &mut Plugin) -> Option<Split> {
    let connection = reader.connection;
    let frame = reader.frame.frame;
    let pass = reader.next_pass();
    let sender = reader.sender_of(segment.captured, pass, plugin);
    if pass == Pass::First && caller.is_decrypted {
        plugin.analysis.on_decrypted(connection, sender, segment.length);
    }
    let stray = match pass {
        Pass::First => plugin.record_segment(connection, sender, frame, segment)?,
        Pass::Again(Some(id)) => {
            let pdus = &plugin.analysis.state().capture.pdus;
            pdus.stray_bytes(id, frame, segment.length)
        }
        Pass::Again(None) => 0,
    };
    let snap = &plugin.analysis.state().capture.snap;
    Some(Split {
        stray,
        will_be_cut: segment
            .slice_from(stray)
            .is_some_and(|rest| snap.will_truncate(&rest, frame)),
        is_candidate: pass == Pass::First && plugin.analysis.has_candidate(connection, sender),
    })
}

/// Shows the first bytes of a segment as part of no message.
async fn dissect_stray_bytes<'p>(
    call: &mut Call<'p>,
    bytes: Buffer<'p>,
    length: u32,
    reader: &SegmentReader<'p>,
) -> Result<(), Exception> {
    let stray = if length < bytes.length() {
        bytes.start(length)?
    } else {
        bytes
    };
    // epan removes a protocol from `frame.protocols` if it adds no item. For messages, TCP adds one.
    let needs = Needs {
        protocol_item: call.tree.is_some(),
        ..reader.needs
    };
    SegmentReader {
        needs,
        is_stray: true,
        ..*reader
    }
    .dissect(call, stray)
    .await
}

/// TCP never completes a PDU of which a segment is cut, so such a PDU is shown at once. Without reassembly, the segment is marked
/// as a fragment. epan then does not report missing bytes as malformed.
async fn dissect_pdus<'p>(
    call: &mut Call<'p>,
    mut bytes: Buffer<'p>,
    split: Split,
    reader: &SegmentReader<'p>,
) -> Result<(), Exception> {
    let reassembles = preferences().reassembles.get() && !split.will_be_cut;
    if split.stray > 0 || !reassembles {
        bytes = bytes.rest(split.stray)?;
    }
    if !reassembles {
        bytes.mark_as_fragment();
    }
    call.dissect_pdus(bytes, reassembles, reader).await;
    if let Some(start) = call.packet.reassembly_start() {
        call.packet.set_reassembly_start(start + split.stray);
        if split.is_candidate {
            call.packet.request_next_segment();
        }
    }
    Ok(())
}
