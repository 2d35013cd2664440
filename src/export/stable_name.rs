//! Replaces the UUIDs in names, because programs make new ones at each start.

use data_encoding::BASE64URL_NOPAD;
use uuid::{Uuid, Variant, Version};

/// The text that stands for a UUID.
const PLACEHOLDER: &str = "<uuid>";
/// The lengths of a UUID with hyphens or underscores, in plain hex, and in Kafka's form.
const LENGTHS: [usize; 3] = [36, 32, 22];

/// Replaces each UUID that is not a part of a longer word: `billing-<uuid>-StreamThread-1`.
pub(super) fn without_uuids(name: &str) -> String {
    let mut stable = String::new();
    let mut rest = name;
    while let Some(first) = rest.chars().next() {
        let begins_word = !stable.ends_with(|c: char| c.is_ascii_alphanumeric());
        let length = LENGTHS.into_iter().find(|length| match rest.split_at_checked(*length) {
            Some((_, after)) if after.starts_with(|c: char| c.is_ascii_alphanumeric()) => false,
            // With hyphens, a UUID is also recognized directly after a prefix.
            Some((word, _)) => (begins_word || *length == LENGTHS[0]) && is_uuid(word),
            None => false,
        });
        match length {
            Some(_) => stable.push_str(PLACEHOLDER),
            None => stable.push(first),
        }
        rest = &rest[length.unwrap_or(first.len_utf8())..];
    }
    stable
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
    fn uuids_of_all_forms_are_replaced() {
        for (name, expected) in [
            (
                "app-3f2b8c1e-9d4a-4c6b-8e2f-1a2b3c4d5e6f-StreamThread-1",
                "app-<uuid>-StreamThread-1",
            ),
            ("test3F2B8C1E-9D4A-4C6B-8E2F-1A2B3C4D5E6F", "test<uuid>"),
            ("t_3f2b8c1e_9d4a_4c6b_8e2f_1a2b3c4d5e6f", "t_<uuid>"),
            ("prüfung.3f2b8c1e9d4a4c6b8e2f1a2b3c4d5e6f", "prüfung.<uuid>"),
            ("share-FG7wh_aHR3--sFBlvgMVSw", "share-<uuid>"),
        ] {
            assert_eq!(without_uuids(name), expected);
        }
    }

    #[test]
    fn other_names_stay() {
        let sha1 = "3f2b8c1e9d4a4c6b8e2f1a2b3c4d5e6f01234567";
        for name in ["consumer-billing-sink-1", "OrderServiceProducerAB", "", sha1] {
            assert_eq!(without_uuids(name), name);
        }
    }
}
