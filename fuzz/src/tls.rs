//! Fuzzes decryption. Random bytes never have a valid tag, so the input says how to damage a real capture and its key log.

use std::sync::LazyLock;

use crate::secrets_capture::SecretsCapture;

/// All supported cipher suites, KeyUpdate, HelloRetryRequest, and a client certificate.
static ORIGINAL: LazyLock<SecretsCapture> =
    LazyLock::new(|| SecretsCapture::parse(include_bytes!("../../captures/tls/variety.pcapng")));

static VALUES: LazyLock<Vec<kraft::Value>> = LazyLock::new(|| ORIGINAL.read_values().0);

/// Applies one damage for each five bytes of the input. Nothing may panic, and no record may be invented.
pub fn run(input: &[u8]) {
    const MAX_DAMAGES: usize = 100;
    const IN_KEY_LOG: u8 = 0xe0;

    let mut capture = ORIGINAL.clone();
    for step in input.chunks_exact(5).take(MAX_DAMAGES) {
        let place = usize::from(u16::from_le_bytes([step[1], step[2]]));
        let byte = usize::from(u16::from_le_bytes([step[3], step[4]]));
        if step[0] >= IN_KEY_LOG {
            let place = place % capture.key_log.len();
            capture
                .key_log
                .replace_range(place..=place, &char::from(step[3] % 128).to_string());
        } else {
            capture.damage(step[0].into(), place, byte);
        }
    }
    let (values, _) = capture.read_values();
    assert!(values.iter().all(|value| VALUES.contains(value)));

    let late = capture.with_secrets_after(input.len() % capture.packets.len());
    kraft::report_from(&late[..]).expect("the file should be a capture");
}
