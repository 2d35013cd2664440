//! Dissects one PDU. Wireshark and the offline tests use the same function and get the same tape.

mod info;
mod judge;
pub mod memory;
mod pdu;
mod place;
mod read;
mod snapshot;

use judge::judge;
pub use pdu::{Pass, Pdu, Summary};
use place::place;
use read::read;

use crate::analysis::memory::Memory;
use crate::bytes::tape::{Tape, View};
use crate::net::batches::LargestBatches;
use crate::net::recognize::is_one_way;

/// Dissects one PDU in three steps: finds its place in the conversation, decodes its bytes onto the tape, and applies the
/// rules. The first look records the PDU in `memory`; later looks only read from there.
pub fn dissect(pdu: &Pdu, look: Pass, memory: &mut Memory, tape: &mut Tape) -> Summary {
    tape.clear();
    let mut summary = place(pdu, look, memory);
    read(&mut summary, pdu, look, memory, tape);
    if look == Pass::First {
        learn(&summary, pdu, memory, tape);
        judge(&summary, pdu, memory, tape);
    }
    summary
}

/// Learns from the body of a message what concerns the conversation: offsets, sizes, and whether the request gets a response.
fn learn(summary: &Summary, pdu: &Pdu, memory: &mut Memory, tape: &Tape) {
    let (Some(message), Some(id)) = (summary.body, summary.id) else { return };
    let view = || View::new(tape.body(), pdu.captured, message.id);
    memory.offsets.read(message, pdu.connection, id, view);
    if LargestBatches::may_matter(message.id, pdu.length) {
        memory.conversations.batches.read(pdu.connection, id, &view());
    }
    if let (Some(correlation_id), true) = (pdu.correlation_id(), is_one_way(message, view)) {
        memory.conversations.expect_no_answer(pdu.connection, correlation_id, id);
    }
}
