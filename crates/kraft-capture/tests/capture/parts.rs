//! Tests `decode` and `Decoder` with parts of messages: batches, records, subscriptions and assignments.

use data_encoding::HEXLOWER;
use kraft_capture::{Decoder, MessagePart, decode};
use kraft_export::{Decoded, DecodedKind, Validity};
use kraft_testing::batches::{
    batch, batch_with_payload, control_batch, fence, keyed_record, legacy_message, metadata_record, record,
};
use kraft_testing::random::Random;
use kraft_testing::wire::{from_hex, with_size_prefix};

const PARTS: [MessagePart; 4] = [
    MessagePart::Batches,
    MessagePart::Records,
    MessagePart::Subscription,
    MessagePart::Assignment,
];
/// An array with the topic `orders`.
const TOPICS: &str = "00000001 0006 6f7264657273";

fn kinds(decoded: &Decoded) -> Vec<DecodedKind> {
    decoded.messages.iter().map(|message| message.kind).collect()
}

fn rules(decoded: &Decoded) -> Vec<&str> {
    let diagnostics = decoded.messages.iter().flat_map(|message| &message.diagnostics);
    diagnostics.map(|diagnostic| diagnostic.rule.as_str()).collect()
}

fn snappy(bytes: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(bytes).expect("it is small")
}

/// The bytes alone, after an int32 length, and after a compact length.
fn with_each_prefix(bytes: &[u8]) -> [Vec<u8>; 3] {
    let compact = match bytes.len() + 1 {
        length @ ..0x80 => vec![length as u8],
        length => vec![length as u8 | 0x80, (length >> 7) as u8],
    };
    [bytes.to_vec(), with_size_prefix(bytes), [&compact, bytes].concat()]
}

#[test]
fn each_batch_of_a_segment_is_decoded_with_or_without_the_length_of_its_field() {
    let segment = [
        legacy_message(0, b"k", b"old"),
        legacy_message(2, b"", &snappy(&legacy_message(0, b"k", b"wrapped"))),
        batch(2, 0, &[record(0, b"plain")]),
        batch_with_payload(3, 2, 1, &snappy(&record(0, b"packed"))),
        control_batch(4, 1, &[0; 6]),
    ];
    for (index, input) in with_each_prefix(&segment.concat()).iter().enumerate() {
        let decoded = decode(input);
        assert!(decoded.is_valid() && rules(&decoded).is_empty(), "{decoded}");
        assert_eq!(
            kinds(&decoded)[..2],
            [DecodedKind::MessageSet, DecodedKind::RecordBatch]
        );
        assert_eq!(decoded.messages[0].has_size_prefix, index > 0);
        assert!(decoded.messages[0].to_string().contains("wrapped"), "{decoded}");
        assert_eq!(decoded.messages[1]["Value"], "plain");
        assert_eq!(decoded.messages[2]["Value"], "packed");
        assert_eq!(decoded.messages[3]["IsControlBatch"], true);
        assert_eq!(decoded.messages[3].input_offset, input.len() - segment[4].len());
    }
}

#[test]
fn a_wrong_checksum_is_malformed_and_is_reported_at_its_offset() {
    for (mut bytes, at) in [
        (batch(0, 0, &[record(0, b"a")]), 17),
        (legacy_message(0, b"k", b"v"), 12),
    ] {
        bytes[at] ^= 1;
        let decoded = decode(&bytes);
        assert_eq!(
            (decoded.validity, rules(&decoded)),
            (Validity::Malformed, vec!["wrong_crc"])
        );
        assert_eq!(decoded.messages[0].diagnostics[0].offset, at as u32);
    }
}

#[test]
fn the_bytes_after_the_last_whole_batch_are_accounted_for() {
    let whole = batch(0, 0, &[record(0, b"hello")]);
    for length in 1..whole.len() {
        let decoded = decode(&[&whole, &whole[..length]].concat());
        assert_eq!(
            (decoded.validity, rules(&decoded)),
            (Validity::Incomplete, vec!["cut_batch"])
        );
    }
    assert_eq!(rules(&decode(&whole[..whole.len() - 3])), ["cut_batch"]);
    let preallocated = decode(&[whole.clone(), vec![0; 100]].concat());
    assert!(preallocated.is_valid() && rules(&preallocated) == ["trailing_bytes"]);
    assert_eq!(
        rules(&decode(&[&whole[..], b"other bytes"].concat())),
        ["not_a_message"]
    );
    assert_eq!(
        rules(&decode(&[with_size_prefix(&whole), vec![0; 3]].concat())),
        ["limit"]
    );
    let too_long = [&[0, 0, 1, 0], &whole[..]].concat();
    assert_eq!(rules(&decode(&too_long)), ["missing_bytes"]);
}

#[test]
fn records_are_decoded_without_their_batch() {
    let decoded = decode(&[record(0, b"first"), record(1, b"second")].concat());
    assert!(
        decoded.is_valid() && kinds(&decoded) == [DecodedKind::Record; 2],
        "{decoded}"
    );
    assert_eq!(decoded.messages[1]["Value"], "second");
    assert!(decoded.messages[1].field("Timestamp").is_none());
    let cut = Decoder::new()
        .part(MessagePart::Records)
        .decode(&record(0, b"first")[..8]);
    assert_eq!(cut.validity, Validity::Malformed);
}

#[test]
fn each_version_of_a_subscription_and_an_assignment_is_recognized() {
    let owned = format!("{TOPICS} 00000001 00000002");
    let additions = ["ffffffff", &owned, "00000005", "0001 61"];
    for version in 0..=3 {
        let subscription = format!("{version:04x} {TOPICS} {}", additions[..=version].join(" "));
        let assignment = format!("{version:04x} {owned} 00000000");
        for (hex, kind) in [
            (subscription, DecodedKind::Subscription),
            (assignment, DecodedKind::Assignment),
        ] {
            for input in with_each_prefix(&from_hex(&hex)) {
                let decoded = decode(&input);
                assert!(kinds(&decoded) == [kind] && rules(&decoded).is_empty(), "{decoded}");
                assert_eq!(decoded.messages[0]["version"], version as i64);
            }
        }
    }
}

#[test]
fn an_assignment_that_also_fits_a_subscription_is_taken_for_an_assignment() {
    let of_two_partitions = format!("0003 {TOPICS} 00000002 00000000 00000001 ffffffff");
    for hex in ["0000 00000000 ffffffff", "0003 00000000 ffffffff", &of_two_partitions] {
        for input in with_each_prefix(&from_hex(hex)) {
            let decoded = decode(&input);
            assert!(
                decoded.is_valid() && kinds(&decoded) == [DecodedKind::Assignment],
                "{decoded}"
            );
        }
    }
}

#[test]
fn a_subscription_that_deviates_says_how() {
    for (version, end, validity, expected) in [
        (1, "ffffffff", Validity::Valid, &["consumer_protocol"][..]),
        (
            4,
            "ffffffff 00000000 00000005 ffff",
            Validity::Incomplete,
            &["older_layout"],
        ),
        (0, "ffffffff 01", Validity::Valid, &["trailing_bytes", "ambiguous_part"]),
        (0, "0000", Validity::Malformed, &["truncated", "ambiguous_part"]),
    ] {
        let decoded = decode(&from_hex(&format!("{version:04x} {TOPICS} {end}")));
        assert_eq!(kinds(&decoded), [DecodedKind::Subscription], "{decoded}");
        assert_eq!((decoded.validity, rules(&decoded)), (validity, expected.to_vec()));
    }
}

#[test]
fn an_option_settles_what_fits_two_parts() {
    let both = from_hex(&format!("0001 {TOPICS} 00000000 00000000"));
    assert!(decode(&both).to_string().contains("--part assignment"));
    let named = Decoder::new().part(MessagePart::Assignment).decode(&both);
    assert!(
        kinds(&named) == [DecodedKind::Assignment] && rules(&named).is_empty(),
        "{named}"
    );
    let expects_message = Decoder::new().size_prefix(true).decode(&both);
    assert_eq!(expects_message.validity, Validity::Malformed);
}

#[test]
fn secrets_in_parts_are_hidden_wherever_the_input_is_cut() {
    let config = metadata_record(4, 0, &[b"\x04\x021\x11ssl.key.password\x0fhunter2hunter2\0"]);
    let connector = keyed_record(b"connector-db", br#"{"properties":{"password":"hunter2"}}"#);
    let token = with_size_prefix(b"\0al\0hunter2hunter2");
    let metadata = batch(0, 0, &[record(0, &fence(1, 2)), record(1, &config)]);
    assert_eq!(decode(&metadata).messages[0]["Name"], "ssl.key.password");
    for whole in [
        metadata,
        batch(0, 0, &[record(0, &config)]),
        batch_with_payload(0, 2, 1, &snappy(&record(0, &config))),
        record(0, &config),
        batch(0, 0, std::slice::from_ref(&connector)),
        connector,
        with_size_prefix([from_hex("0024 0001 00000002 0001 61"), token.clone()].concat()),
        [from_hex("0001 00000001 0001 61"), token.clone()].concat(),
        token,
    ] {
        for length in 0..=whole.len() {
            for decoder in PARTS
                .map(|part| Decoder::new().part(part))
                .iter()
                .chain([&Decoder::new()])
            {
                let decoded = decoder.decode(&whole[..length]);
                let mut out = decoded.to_string().into_bytes();
                decoded.write_json(&mut out).expect("memory can be written");
                let out = String::from_utf8(out).expect("the output is text");
                assert!(
                    !out.contains("hunt") && !out.contains(&HEXLOWER.encode(b"hunt")),
                    "{decoded}"
                );
            }
        }
    }
}

#[test]
fn damaged_parts_are_covered_by_their_messages_or_by_a_diagnostic() {
    let samples = [
        [batch(0, 0, &[record(0, b"a")]), legacy_message(0, b"k", b"v")].concat(),
        record(0, b"hello"),
        from_hex(&format!("0001 {TOPICS} 00000001 00000002 ffffffff")),
    ];
    let mut random = Random::new();
    for _ in 0..3000 {
        let mut input = with_each_prefix(&samples[random.below(3)])[random.below(3)].clone();
        let at = random.below(input.len());
        input[at] = [0, 1, 0x7f, 0x80, 0xff][random.below(5)];
        input.truncate(1 + random.below(2 * input.len()));
        let named = Decoder::new().part(PARTS[random.below(4)]);
        for decoder in [Decoder::new(), named, named.size_prefix(true)] {
            let decoded = decoder.decode(&input);
            let covered: usize = decoded.messages.iter().map(|message| message.size as usize).sum();
            let has_rest = decoded
                .messages
                .iter()
                .flat_map(|message| &message.diagnostics)
                .any(|diagnostic| {
                    diagnostic.text.contains("bytes after this") || diagnostic.text.contains("zero bytes follow")
                });
            assert!(covered == input.len() || has_rest, "{decoded}");
        }
    }
}
