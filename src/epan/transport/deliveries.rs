//! Passes segments to Wireshark's TCP reassembly in the order that [`Reordering`](crate::epan::state::reordering::Reordering) has decided on.
//!
//! TCP dissects the header of each segment as usual. If the payload has to wait, is late or is repeated, TCP is kept from reassembling it.
//! Afterwards, it gets the bytes that have become readable, as it does from the dissector of a proxy. The first pass records
//! these deliveries, and later passes repeat them.

use foldhash::HashMap;

use crate::epan::dissect::segment::IS_DELIVERING;
use crate::epan::program::demand::has_later_passes;
use crate::epan::program::preferences::SETTINGS;
use crate::epan::state::reordering::{Delivery, Disorder};
use crate::epan::state::session::{frame_of, with_plugin};
use crate::epan::wrappers::{Buffer, Call, Conversation, Dissector, Exception, Global, Outcome, PacketInfo, Turn};

/// The layer numbers that are reserved for each delivery.
const LAYERS_PER_DELIVERY: u8 = 16;
/// Further deliveries leave no layers in their frame. epan gives up at 500 (preference `gui.max_tree_depth`).
const MAX_LAYERS: u32 = 100;

/// What the first pass has done with a segment.
struct ReorderedSegment {
    /// This tells it from other segments in a tunnel.
    sequence: u32,
    replaces_payload: bool,
    /// Their frames have the numbers that epan shows.
    deliveries: Vec<Delivery>,
}

/// By their frames. It stays empty without later passes.
static SEGMENTS: Global<HashMap<u32, ReorderedSegment>> = Global::per_file();
static IS_WITHHOLDING: Global<bool> = Global::new();

/// Whether TCP is dissecting a segment whose payload belongs to a delivery. If the snap length has cut it, TCP bypasses its
/// reassembly and passes it on anyway.
#[inline]
pub(super) fn is_withholding(turn: &Turn) -> bool {
    *IS_WITHHOLDING.get(turn)
}

/// The ports of the source and the destination in a TCP header, and its sequence number.
pub(super) fn ports_and_sequence(header: &[u8]) -> Option<([u32; 2], u32)> {
    let [s0, s1, d0, d1, sequence @ ..] = *header.first_chunk::<8>()?;
    Some((
        [[s0, s1], [d0, d1]].map(|port| u16::from_be_bytes(port).into()),
        u32::from_be_bytes(sequence),
    ))
}

/// Calls TCP, whose dissector is `owner`, for a segment. There is no `disorder` in later passes.
#[inline]
pub(super) async fn call_tcp(call: &mut Call<'_>, owner: Dissector, disorder: Disorder) -> Outcome {
    if disorder == Disorder::default() && SEGMENTS.get(&call.turn).is_empty() {
        return Ok(call.pass_to(owner).await);
    }
    let accepted = match begin_segment(call, disorder) {
        Some((header, replaces_payload)) => dissect_reordered(call, owner, header, replaces_payload).await?,
        None => call.pass_to(owner).await,
    };
    add_indirect_dependencies(call);
    Ok(accepted)
}

/// Whether the first pass has withheld the segment of a frame, or added deliveries to it.
#[inline]
pub(super) fn is_reordered(turn: &Turn, frame: u32) -> bool {
    SEGMENTS.get(turn).contains_key(&frame)
}

/// A frame that needs one with deliveries also needs the frames that have waited for that one.
pub(super) fn add_indirect_dependencies(call: &Call) {
    let segments = SEGMENTS.get(&call.turn);
    if segments.is_empty() {
        return;
    }
    for frame in call.packet.unfollowed_dependencies() {
        if frame != call.packet.number()
            && let Some(segment) = segments.get(&frame)
        {
            for delivery in &segment.deliveries {
                add_dependencies(call.packet, delivery);
            }
        }
    }
}

/// Begins the record of a segment, or finds it in a later pass. Returns its ports and its sequence number, and whether its
/// payload is replaced. Returns `None` if the segment is in order.
fn begin_segment(call: &Call, disorder: Disorder) -> Option<(([u32; 2], u32), bool)> {
    let frame = match call.packet.is_read_ahead() {
        true if disorder == Disorder::default() => return None,
        // Asking the plugin would end the run. There is no read filter, so the numbers are the same.
        true => call.packet.number(),
        false => frame_of(&call.turn, call.packet),
    };
    let header @ (_, sequence) = ports_and_sequence(call.bytes.captured())?;
    let mut segments = SEGMENTS.get(&call.turn);
    if disorder == Disorder::default() {
        let recorded = segments
            .get(&frame)
            .filter(|segment| !call.packet.is_first_pass() && segment.sequence == sequence)?;
        return Some((header, recorded.replaces_payload));
    }
    let replaces_payload = disorder.replaces_payload;
    if has_later_passes() {
        let segment = ReorderedSegment {
            sequence,
            replaces_payload,
            deliveries: Vec::new(),
        };
        segments.insert(frame, segment);
    }
    Some((header, replaces_payload))
}

async fn dissect_reordered(
    call: &mut Call<'_>,
    owner: Dissector,
    (ports, sequence): ([u32; 2], u32),
    replaces_payload: bool,
) -> Outcome {
    let conversation = Conversation::of_tcp(call.packet, ports);
    let tcp = conversation.and_then(Conversation::tcp);
    if replaces_payload && let Some(tcp) = tcp {
        // TCP has not determined the direction yet.
        let sequences = tcp
            .first_sequences()
            .map(|first| SETTINGS.get(&call.turn).tcp.sequence_in_flow(sequence, first));
        *IS_WITHHOLDING.get(&call.turn) = true;
        let result = call.try_dissect_header(owner, tcp, sequences).await;
        *IS_WITHHOLDING.get(&call.turn) = false;
        result?;
    } else {
        call.pass_to(owner).await;
    }
    // A frame with deliveries is never read ahead.
    if let Some((conversation, _)) = conversation.zip(tcp)
        && !call.packet.is_read_ahead()
    {
        for index in 0.. {
            let Some(delivery) = next_delivery(call, index) else {
                break;
            };
            dissect_delivery(call, conversation, delivery).await?;
        }
    }
    Ok(call.bytes.captured_length())
}

/// A delivery as a data source of the current packet.
#[derive(Clone, Copy)]
struct DeliverySource<'p> {
    bytes: Buffer<'p>,
    sequence: u32,
    is_reversed: bool,
}

fn add_dependencies(packet: PacketInfo, delivery: &Delivery) {
    for frame in delivery.frames.iter().filter(|frame| **frame != packet.number()) {
        packet.depend_on(*frame);
    }
}

fn add_source<'p>(call: &Call<'p>, delivery: &Delivery) -> DeliverySource<'p> {
    let bytes = call.bytes.new_child(call.packet, &delivery.bytes, delivery.length);
    bytes.show_as_data_source(call.packet, c"Reordered TCP");
    add_dependencies(call.packet, delivery);
    DeliverySource {
        bytes,
        sequence: delivery.sequence,
        is_reversed: delivery.is_reversed,
    }
}

/// The delivery with this index in the current frame. The first pass must ask for each in turn, until there is none.
fn next_delivery<'p>(call: &Call<'p>, index: usize) -> Option<DeliverySource<'p>> {
    let (frame, mut segments) = (frame_of(&call.turn, call.packet), SEGMENTS.get(&call.turn));
    if !call.packet.is_first_pass() {
        return Some(add_source(call, segments.get(&frame)?.deliveries.get(index)?));
    }
    let delivery = with_plugin(&call.turn, |plugin| {
        let next = plugin.reordering.advance(&mut plugin.analysis);
        plugin.request_frames.is_reordered = next.is_some();
        let mut delivery = next?.clone();
        delivery.frames = Vec::from_iter(delivery.frames.iter().filter_map(|frame| plugin.frames.shown(*frame)));
        Some(delivery)
    })??;
    let source = add_source(call, &delivery);
    if let Some(segment) = segments.get_mut(&frame) {
        segment.deliveries.push(delivery);
    }
    Some(source)
}

/// An exception is shown, so that the next delivery is not lost.
async fn dissect_delivery<'p>(
    call: &mut Call<'p>,
    conversation: Conversation<'p>,
    delivery: DeliverySource<'p>,
) -> Result<(), Exception> {
    let DeliverySource {
        bytes,
        sequence,
        is_reversed,
    } = delivery;
    let packet = call.packet;
    let ([layer, _], kept_layers) = (packet.layer_numbers(), packet.layer_count().max(MAX_LAYERS));
    if is_reversed {
        packet.reverse_direction();
    }
    if let Some(tcp) = conversation.tcp_for(packet) {
        let sequence = SETTINGS
            .get(&call.turn)
            .tcp
            .sequence_in_flow(sequence, tcp.first_sequence_of_sender());
        // As TCP sets it: epan lowers it once on the way to the next dissector, and a truncated segment is not reassembled.
        packet.allow_reassembly(if bytes.is_whole() { 2 } else { 0 });
        *IS_DELIVERING.get(&call.turn) = true;
        let result = call.try_dissect_payload(tcp, bytes, sequence).await;
        *IS_DELIVERING.get(&call.turn) = false;
        if let Err(exception) = result {
            call.try_show(exception, bytes, call.tree).await?;
        }
    }
    if is_reversed {
        packet.reverse_direction();
    }
    // TCP finds a reassembled PDU by the number of its layer, and an incomplete PDU adds a layer only in the first pass.
    packet.set_layer_numbers([layer.wrapping_add(LAYERS_PER_DELIVERY), packet.layer_numbers()[1]]);
    packet.truncate_layers(kept_layers);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_a_header_has_its_ports_and_its_sequence_number() {
        let header = [0xc3, 0x50, 0x23, 0x84, 0, 0, 1, 2];
        assert_eq!(ports_and_sequence(&header), Some(([50_000, 9092], 258)));
        assert_eq!(ports_and_sequence(&header[..7]), None);
    }
}
