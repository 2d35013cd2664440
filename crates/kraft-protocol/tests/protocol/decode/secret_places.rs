//! No secret is shown in any field that can hold one, according to the schema. Each message is sent intact and damaged,
//! and all output is searched for the secret.

use data_encoding::HEXLOWER;
use kraft_analysis::{Analysis, Pass, Pdu, write_info_line};
use kraft_export::{DecodedMessage, Message};
use kraft_net::Side;
use kraft_protocol::bytes::{FieldValue, StructView, Tape, TapeEvent, contains_hidden, node_events};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::schema::{self, FieldType};
use kraft_protocol::summary;
use kraft_protocol::util::ConnectionId;
use kraft_testing::expert_items::pdu_expert_items;
use kraft_testing::secret_places::{SECRET, SecretCase, all_cases, find_leak};
use kraft_testing::staging::state_mut;
use kraft_testing::standalone;

/// The first connection of a capture.
const CONNECTION: ConnectionId = ConnectionId(0);

fn pdu(bytes: &[u8], length: usize, sender: Side, frame: u32, records: fn() -> RecordsWanted) -> Pdu<'_> {
    Pdu {
        length: length as u32,
        wanted_records: records,
        ..standalone::pdu(bytes, CONNECTION, sender, frame)
    }
}

/// All output for a message: the object tree, the Info column, the labels and values in the tree, the findings, and the
/// library's `Message`.
fn all_output(case: &SecretCase, captured: usize, records: fn() -> RecordsWanted) -> String {
    let mut analysis = Analysis::default();
    let mut tape = Tape::new();
    let mut out = String::new();
    assert_eq!(state_mut(&mut analysis).add_connection(None), CONNECTION);
    state_mut(&mut analysis).connection_mut(CONNECTION).expected_client = Some(Side::A);
    if let Some(request) = &case.request {
        analysis.dissect(
            &pdu(request, request.len(), Side::A, 1, records),
            Pass::First,
            &mut tape,
        );
    }
    let pdu = pdu(&case.bytes[..captured], case.bytes.len(), case.sender, 2, records);
    let dissection = analysis.dissect(&pdu, Pass::First, &mut tape);
    out.push_str(&DecodedMessage::from_pdu(&dissection, &pdu, &tape).to_string());
    write_info_line(&dissection, pdu.captured, &tape, &analysis, &mut out);
    write_items(&tape, pdu.captured, &analysis, &mut out);
    if let Some(id) = dissection.id {
        for item in pdu_expert_items(&analysis, id) {
            out.push_str(&item.text);
        }
    }
    out += &format!("\n{:#}", Message::from_pdu(&dissection, &pdu, &tape, &analysis));
    out
}

/// Writes the labels of all structs, and the bytes of all values that are not hidden.
fn write_items(tape: &Tape, pdu: &[u8], analysis: &Analysis, out: &mut String) {
    let mut bytes = vec![pdu];
    let hex = |bytes: &[u8], at: u32, len: u32| HEXLOWER.encode(&bytes[at as usize..(at + len) as usize]);
    for (i, event) in tape.events().iter().enumerate() {
        match *event {
            TapeEvent::Open { field, at, len, .. } => {
                let source = *bytes.last().expect("the PDU is open");
                let view = StructView::new(node_events(&tape.events()[i..]), source, field.message);
                if !summary::records::write_item(field, &view, false, &analysis.state().names, out) {
                    summary::write_label(field, &view, None, &analysis.state().names, out);
                }
                out.push('\n');
                let is_value =
                    schema::field(field).is_some_and(|spec| matches!(spec.kind, FieldType::Bytes | FieldType::Records));
                if is_value && !contains_hidden(&tape.events()[i..]) {
                    out.push_str(&hex(source, at, len));
                }
                bytes.push(source);
            }
            TapeEvent::Buffer { number, .. } => *bytes.last_mut().expect("the PDU is open") = tape.buffer(number),
            TapeEvent::Close => drop(bytes.pop()),
            TapeEvent::Leaf {
                at,
                len,
                value: FieldValue::Text { .. } | FieldValue::Bytes { .. },
                ..
            } => {
                out.push_str(&hex(bytes.last().expect("the PDU is open"), at, len));
                out.push('\n');
            }
            TapeEvent::Leaf { .. } | TapeEvent::Fault { .. } => {}
        }
    }
}

#[test]
fn no_text_contains_a_secret() {
    for case in all_cases() {
        let whole = case.bytes.len();
        // With all records decoded, without any, and with a part of the message that was not captured.
        let variants: [(usize, fn() -> RecordsWanted); 4] = [
            (whole, || RecordsWanted::All),
            (whole, || RecordsWanted::Nothing),
            (whole - 1, || RecordsWanted::All),
            (whole / 2, || RecordsWanted::All),
        ];
        for (captured, records) in variants {
            let text = all_output(&case, captured, records);
            assert!(
                find_leak(&text).is_none(),
                "{}, {captured} bytes: {:?}\n{text}",
                case.description,
                find_leak(&text)
            );
        }
    }
}

/// If they were not, the other tests would prove nothing.
#[test]
fn whole_messages_are_decoded_to_their_end() {
    for case in all_cases()
        .iter()
        .filter(|case| case.description.ends_with("whole") && !case.description.contains("Fetch"))
    {
        let text = all_output(case, case.bytes.len(), || RecordsWanted::All);
        assert!(
            !text.contains("! ") && !text.contains("undecoded"),
            "{}\n{text}",
            case.description
        );
        assert!(
            text.contains(&format!("{} bytes, not shown", SECRET.len())),
            "{}\n{text}",
            case.description
        );
    }
}
