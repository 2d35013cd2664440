//! Fuzzes decryption. Random bytes never have a valid tag, so the input says how to damage a real connection and its key log.

use std::sync::LazyLock;

use kraft_protocol::object_tree::Value;

use crate::secrets_capture::{SecretsCapture, VARIETY, parts_of};

/// Connections with all supported cipher suites, KeyUpdate, HelloRetryRequest, a client certificate, and resumed sessions.
const CAPTURES: [&str; 2] = [VARIETY, "captures/tls/resumed.pcapng"];

/// The connections of the [`CAPTURES`], and the values of all their records.
struct Originals {
    connections: Vec<SecretsCapture>,
    values: Vec<Value>,
}

static ORIGINALS: LazyLock<Originals> = LazyLock::new(|| {
    let captures = CAPTURES.map(parts_of);
    Originals {
        connections: captures.iter().flat_map(SecretsCapture::connections).collect(),
        values: captures.iter().flat_map(|capture| capture.read_values().0).collect(),
    }
});

/// The number of connections from which an input selects one.
pub fn connection_count() -> usize {
    ORIGINALS.connections.len()
}

/// Damages one connection, and reads it once. Nothing may panic, and no record may be invented.
///
/// The first byte selects the connection. If the second one is even, the records are exported. Otherwise, it says after which
/// packet the secrets come, and a report is made. Each five bytes after these describe one damage.
pub fn run(input: &[u8]) {
    let [connection, mode, damages @ ..] = input else {
        return;
    };
    let Originals { connections, values } = &*ORIGINALS;
    let mut capture = connections[usize::from(*connection) % connections.len()].clone();
    for damage in damages.as_chunks::<5>().0 {
        apply(damage, &mut capture);
    }

    if mode % 2 == 0 {
        let (read, _) = capture.read_values();
        assert!(read.iter().all(|value| values.contains(value)));
    } else {
        let late = capture.with_secrets_after(usize::from(mode / 2) % capture.packets.len());
        kraft_capture::report_from(&late[..]).expect("the file should be a capture");
    }
}

/// Damages a packet or the key log. The five bytes are the kind of damage, and two little-endian numbers for its place.
fn apply(damage: &[u8], capture: &mut SecretsCapture) {
    const IN_KEY_LOG: u8 = 0xe0;

    let kind = damage[0];
    let place = usize::from(u16::from_le_bytes([damage[1], damage[2]]));
    let byte = usize::from(u16::from_le_bytes([damage[3], damage[4]]));
    if kind < IN_KEY_LOG {
        capture.damage(kind.into(), place, byte);
        return;
    }
    let place = place % capture.key_log.len();
    let character = char::from(damage[3] % 128);
    capture.key_log.replace_range(place..=place, &character.to_string());
}
