//! Dissects the frames of a file of records, each of which is a [row].

use kraft_analysis::{Pdu, Row};
use kraft_net::Side;
use kraft_protocol::decode::row::{self, RowError};
use kraft_protocol::decode::{RecordsWanted, decode_row};
use kraft_protocol::util::{ConnectionId, FrameRef};
use kraft_state::Frontend;

use super::needs::needs_of;
use super::subdissectors;
use crate::epan::fields::registry;
use crate::epan::paint::{self, Packet};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::{frame_ref_of, with_plugin};
use crate::epan::wrappers::{Buffer, Call, DissectorFunction, Outcome, Painting, Protocol};

pub(crate) fn register() {
    DissectorFunction::new(dissect_row).register_as(row::DISSECTOR, Protocol::own());
}

async fn dissect_row(call: &mut Call<'_>) -> Outcome {
    let (bytes, needs) = (call.bytes, &needs_of(call, false));
    let frame = frame_ref_of(&call.turn, call.packet);
    let is_first_pass = call.packet.is_first_pass();
    let subcalls = Painting::run(call, bytes, |painting| {
        let packet = &Packet {
            painting,
            needs,
            registry: registry(),
            frame: frame.frame,
            ordinal: 0,
            captured_length: bytes.captured_length(),
        };
        let painted = with_plugin(&call.turn, |plugin| {
            decode_and_paint(packet, bytes, frame, is_first_pass, plugin);
        });
        if painted.is_none() {
            paint::paint_failure(packet);
        }
    })?;
    if !subcalls.is_empty() {
        subdissectors::call_all(call, subcalls).await?;
    }
    Ok(bytes.captured_length())
}

fn decode_and_paint(packet: &Packet, bytes: Buffer, frame: FrameRef, is_first_pass: bool, plugin: &mut Plugin) {
    plugin.begin_packet();
    plugin.dissection = None;
    let origin = decode_row(bytes.captured(), !bytes.is_whole(), &mut plugin.tape);
    plugin.analysis.on_row(origin.ok().and_then(|origin| origin.source));
    let origin = match origin {
        Ok(origin) => origin,
        Err(RowError::UnknownVersion) => {
            return paint::paint_remark(packet, "record that needs a newer wireshark-kraft");
        }
        Err(RowError::Incomplete) => return paint::paint_remark(packet, "record whose frame is damaged"),
    };
    let state = plugin.analysis.state();
    if is_first_pass && state.capture.coverage.frontend == Frontend::Gui {
        plugin.counts.add_row(&origin, &state.names);
    }
    let row = Row {
        origin,
        missing_bytes: bytes.length() - bytes.captured_length(),
    };
    let pdu = Pdu {
        captured: bytes.captured(),
        length: bytes.length(),
        frame,
        connection: ConnectionId(u32::MAX),
        sender: Side::A,
        server: None,
        is_stray: true,
        wanted_records: || RecordsWanted::All,
    };
    let annotated = plugin.analysis.annotate_row(&row, &pdu, &plugin.tape);
    paint::paint(packet, &annotated, &plugin.frames, &mut plugin.paint);
    plugin.paint.warnings.print();
}
