//! Replaces the UUIDs and addresses in names, because programs get new ones at each start.

use std::net::{Ipv4Addr, SocketAddrV4};

use data_encoding::BASE64URL_NOPAD;
use uuid::{Uuid, Variant, Version};

/// The lengths of a UUID with hyphens or underscores, in plain hex, and in Kafka's form.
const UUID_LENGTHS: [usize; 3] = [36, 32, 22];

/// Replaces each UUID and IPv4 address that is not a part of a longer word: `billing-<uuid>-StreamThread-1`,
/// `connect-<address>`.
pub(super) fn without_variable_parts(name: &str) -> String {
    let mut stable = String::new();
    let mut rest = name;
    while let Some(first) = rest.chars().next() {
        let begins_word = !stable.ends_with(|c: char| c.is_ascii_alphanumeric());
        if let Some(after) = strip_uuid(rest, begins_word) {
            stable.push_str("<uuid>");
            rest = after;
        } else if let Some(after) = strip_address(rest, begins_word) {
            stable.push_str("<address>");
            rest = after;
        } else {
            stable.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    stable
}

/// The rest of a text that begins with a UUID.
fn strip_uuid(text: &str, begins_word: bool) -> Option<&str> {
    UUID_LENGTHS.into_iter().find_map(|length| {
        let (word, after) = text.split_at_checked(length)?;
        // With hyphens, a UUID is also recognized directly after a prefix.
        let is_word = (begins_word || length == UUID_LENGTHS[0]) && !continues_word(after);
        if is_word && is_uuid(word) { Some(after) } else { None }
    })
}

/// The rest of a text that begins with an address, which may have a port.
fn strip_address(text: &str, begins_word: bool) -> Option<&str> {
    const MAX_LENGTH: usize = "255.255.255.255:65535".len();

    let characters = text.bytes().take(MAX_LENGTH);
    let length = characters.take_while(|byte| b"0123456789.:".contains(byte)).count();
    let word = text[..length].trim_end_matches(['.', ':']);
    let after = &text[word.len()..];
    let is_address = word.parse::<Ipv4Addr>().is_ok() || word.parse::<SocketAddrV4>().is_ok();
    if begins_word && is_address && !continues_word(after) {
        Some(after)
    } else {
        None
    }
}

fn continues_word(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
}

fn is_uuid(word: &str) -> bool {
    Uuid::try_parse(&word.replace('_', "-")).is_ok() || is_random_kafka_uuid(word)
}

/// Whether a word is the base64 of a random UUID, as from Kafka's `Uuid.randomUuid`. Any name of 22 letters is base64, so
/// the fixed bits have to be right, too, and the letters must have both cases.
fn is_random_kafka_uuid(word: &str) -> bool {
    let Ok(bytes) = BASE64URL_NOPAD.decode(word.as_bytes()) else {
        return false;
    };
    let has_both_cases = word.contains(char::is_uppercase) && word.contains(char::is_lowercase);
    let is_random = |id: Uuid| id.get_version() == Some(Version::Random) && id.get_variant() == Variant::RFC4122;
    has_both_cases && Uuid::from_slice(&bytes).is_ok_and(is_random)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_uuids_of_all_forms_are_replaced() {
        for (name, expected) in [
            (
                "app-3f2b8c1e-9d4a-4c6b-8e2f-1a2b3c4d5e6f-StreamThread-1",
                "app-<uuid>-StreamThread-1",
            ),
            ("test3F2B8C1E-9D4A-4C6B-8E2F-1A2B3C4D5E6F", "test<uuid>"),
            ("t_3f2b8c1e_9d4a_4c6b_8e2f_1a2b3c4d5e6f", "t_<uuid>"),
            ("prüfung.3f2b8c1e9d4a4c6b8e2f1a2b3c4d5e6f", "prüfung.<uuid>"),
            ("connect-10.77.0.2:8083", "connect-<address>"),
            ("app@10.0.0.7.", "app@<address>."),
            ("share-FG7wh_aHR3--sFBlvgMVSw", "share-<uuid>"),
        ] {
            assert_eq!(without_variable_parts(name), expected);
        }
    }

    #[test]
    fn other_names_stay() {
        let sha1 = "3f2b8c1e9d4a4c6b8e2f1a2b3c4d5e6f01234567";
        for name in [
            "consumer-billing-sink-1",
            "OrderServiceProducerAB",
            "app-1.2.3",
            "v1.2.3.4",
            "",
            sha1,
        ] {
            assert_eq!(without_variable_parts(name), name);
        }
    }
}
