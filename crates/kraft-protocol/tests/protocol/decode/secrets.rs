//! Passwords in configs must not be shown anywhere: not in texts, and not in Wireshark's tree, columns or exports.

use kraft_analysis::{Analysis, Pass, Pdu};
use kraft_export::DecodedMessage;
use kraft_net::Side;
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::ConnectionId;
use kraft_testing::secret_configs::{PASSWORD, SIZE, alter_configs, create_topics, with_unknown_version};
use kraft_testing::staging::state_mut;
use kraft_testing::standalone;

/// A PDU that the client sends.
fn pdu(bytes: &[u8]) -> Pdu<'_> {
    standalone::pdu(bytes, ConnectionId(0), Side::A, 1)
}

fn dumped(pdu: &Pdu) -> String {
    let mut analysis = Analysis::default();
    let mut tape = Tape::new();
    let mut out = String::new();
    state_mut(&mut analysis).add_connection(None);
    let dissection = analysis.dissect(pdu, Pass::First, &mut tape);
    out.push_str(&DecodedMessage::from_pdu(&dissection, pdu, &tape).to_string());
    out
}

#[test]
fn the_text_of_a_message_has_no_password() {
    for bytes in [alter_configs(0), alter_configs(1), create_topics()] {
        let text = dumped(&pdu(&bytes));
        assert!(text.contains(SIZE) && text.contains("17 bytes, not shown"), "{text}");
        assert!(!text.contains(PASSWORD), "{text}");
    }
    let raw = dumped(&pdu(&with_unknown_version()));
    assert!(
        raw.contains("bytes, not shown") && !raw.contains(&hex(PASSWORD)),
        "{raw}"
    );
}

/// Covers the end of a message whose start was lost, bytes after an impossible size, and a response to an unknown
/// request.
#[test]
fn bytes_of_no_known_message_are_not_shown() {
    let with_password = |prefix: &[u8]| [prefix, PASSWORD.as_bytes()].concat();
    let stray = with_password(b"r\0");
    let unframed = with_password(&[0x7f; 8]);
    let response = with_password(&[0, 0, 0, 4 + PASSWORD.len() as u8, 0, 0, 0, 1]);
    for pdu in [
        Pdu {
            is_stray: true,
            ..pdu(&stray)
        },
        pdu(&unframed),
        Pdu {
            sender: Side::B,
            ..pdu(&response)
        },
    ] {
        let text = dumped(&pdu);
        assert!(
            text.contains("bytes, not shown") && !text.contains(&hex(PASSWORD)),
            "{text}"
        );
    }
}

fn hex(text: &str) -> String {
    text.bytes().map(|byte| format!("{byte:02x}")).collect()
}
