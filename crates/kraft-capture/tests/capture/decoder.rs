//! Tests `decode` and `Decoder`, which read the bytes of messages without a capture.

use data_encoding::HEXLOWER;
use kraft_capture::{Decoder, Reader, decode};
use kraft_export::{Decoded, DecodedKind, Validity};
use kraft_testing::batches::{batch, batch_with_payload, keyed_record, record};
use kraft_testing::captured::captured_pdus;
use kraft_testing::files::in_repository;
use kraft_testing::samples::{REQUEST, RESPONSE, request_tree, response_tree};
use kraft_testing::wire::{from_hex, with_size_prefix};

fn rules(decoded: &Decoded) -> Vec<&str> {
    let diagnostics = decoded.messages.iter().flat_map(|message| &message.diagnostics);
    diagnostics.map(|diagnostic| diagnostic.rule.as_str()).collect()
}

/// A Produce v3 request without a client id.
fn produce(batch: &[u8]) -> Vec<u8> {
    let start = from_hex("0000 0003 00000001 ffff ffff 0001 00000bb8 00000001 000174 00000001 00000000");
    with_size_prefix([start, with_size_prefix(batch)].concat())
}

#[test]
fn both_sample_messages_give_the_object_tree_of_the_specification_page() {
    let decoded = decode(&[from_hex(REQUEST), from_hex(RESPONSE)].concat());
    let trees: Vec<String> = decoded.messages.iter().map(ToString::to_string).collect();
    assert_eq!(trees, [request_tree(), response_tree()]);
}

#[test]
fn without_size_prefixes_offsets_count_from_the_header() {
    let decoded = decode(&[&from_hex(REQUEST)[4..], &from_hex(RESPONSE)[4..]].concat());
    assert!(decoded.is_valid(), "{decoded}");
    assert_eq!(
        decoded.messages[0].field("BrokerId").map(|field| field.offset),
        Some(0xb)
    );
    assert_eq!(decoded.messages[1].input_offset, 75);
    assert_eq!(decoded.messages[1]["BrokerEpoch"], 0);
}

#[test]
fn a_wrong_size_or_correlation_id_is_malformed() {
    let counts_itself = decode(&from_hex(&REQUEST.replace("0000004b", "0000004f")));
    assert_eq!(rules(&counts_itself), ["missing_bytes"]);
    let little_endian = decode(&from_hex(&REQUEST.replace("0000004b", "4b000000")));
    assert_eq!(rules(&little_endian), ["frame_length"]);
    let api_versions = from_hex("0000000e 0012 0000 00000007 0004 63616665");
    let other_id = decode(&[api_versions, from_hex(RESPONSE)].concat());
    assert_eq!(rules(&other_id), ["unknown_correlation_id"]);
}

#[test]
fn batches_are_checked_and_decompressed() {
    let mut damaged = batch(0, 0, &[record(0, b"hello")]);
    damaged[17] ^= 1;
    assert!(rules(&decode(&produce(&damaged))).contains(&"wrong_crc"));

    let snappy = snap::raw::Encoder::new()
        .compress_vec(&record(0, b"hello"))
        .expect("it is small");
    let decoded = decode(&produce(&batch_with_payload(0, 2, 1, &snappy)));
    let value = decoded.messages[0].field("Value").expect("the record is decoded");
    assert!(value.value == "hello" && value.is_decompressed, "{decoded}");
    assert_eq!(
        decode(&produce(&batch_with_payload(0, 1, 1, &snappy))).validity,
        Validity::Malformed
    );
}

#[test]
fn a_password_of_kafka_connect_is_hidden_wherever_the_input_begins() {
    let config = keyed_record(b"connector-db", br#"{"properties":{"password":"hunter2"}}"#);
    let whole = produce(&batch(0, 0, &[config]));
    for at in 0..whole.len() {
        let text = decode(&whole[at..]).to_string();
        assert!(
            !text.contains("hunter2") && !text.contains(&HEXLOWER.encode(b"hunter2")),
            "{text}"
        );
    }
}

#[test]
fn passwords_are_hidden_wherever_the_input_is_cut_or_its_size_is_wrong() {
    let token = with_size_prefix(b"\0al\0hunter2hunter2");
    let authenticate = with_size_prefix([from_hex("0024 0001 00000002 0001 61"), token.clone()].concat());
    let handshake = from_hex("00000012 0011 0000 00000001 0001 61 0005 504c41494e");
    let old_style = [handshake, token.clone()].concat();
    assert_eq!(decode(&old_style).messages[1].kind, DecodedKind::SaslToken);

    for whole in [authenticate, old_style, token] {
        for at in 0..whole.len() {
            let wrong_size = [&(at as u32).to_be_bytes(), &whole[4..]].concat();
            for input in [&whole[at..], &whole[..at], &wrong_size] {
                let decoded = decode(input);
                let mut out = decoded.to_string().into_bytes();
                decoded.write_json(&mut out).expect("memory can be written");
                let out = String::from_utf8(out).expect("the output is text");
                let number = u32::from_be_bytes(*b"hunt").to_string();
                for secret in ["hunt", &HEXLOWER.encode(b"hunt"), &number] {
                    assert!(!out.contains(secret), "{decoded}");
                }
            }
        }
    }
}

#[test]
fn no_part_of_a_message_is_valid() {
    let decoder = Decoder::new()
        .size_prefix(true)
        .response_to("62", 4)
        .expect("the API exists");
    for whole in [from_hex(REQUEST), from_hex(RESPONSE)] {
        for length in 0..whole.len() {
            assert_eq!(decoder.decode(&whole[..length]).validity, Validity::Malformed);
            assert_eq!(decode(&whole[..length]).validity, Validity::Malformed);
        }
    }
}

#[test]
fn real_exchanges_are_valid_with_and_without_size_prefixes() {
    let mut checked = 0;
    for capture in [
        "captures/healthy/v4-kafka-4.4.pcap",
        "captures/healthy/healthy-clients.pcap",
    ] {
        let pdus = captured_pdus(Reader::new().file(in_repository(capture)));
        for (index, request) in pdus.iter().enumerate() {
            let mut later = pdus[index + 1..]
                .iter()
                .filter(|pdu| pdu.connection == request.connection);
            let Some(response) = later.next() else { continue };
            let is_request = request.destination.port() < request.source.port();
            if !is_request || response.source == request.source || response.bytes[4..8] != request.bytes[8..12] {
                continue;
            }
            for skipped in [0, 4] {
                let decoded = decode(&[&request.bytes[skipped..], &response.bytes[skipped..]].concat());
                assert!(decoded.is_valid() && decoded.messages.len() == 2, "{decoded}");
                // A correlation id that happens to be the right size is taken for a size prefix.
                if skipped == 4 && response.bytes[4..8] == (response.length - 8).to_be_bytes() {
                    continue;
                }
                let first = &decoded.messages[0];
                let decoder = Decoder::new().response_to(first.api.unwrap_or(""), first.api_version.unwrap_or(-1));
                let alone = decoder.expect("the API is known").decode(&response.bytes[skipped..]);
                assert!(
                    alone.is_valid() && alone.messages[0].has_size_prefix == (skipped == 0),
                    "{alone}"
                );
            }
            checked += 1;
        }
    }
    assert!(checked > 100, "only {checked} exchanges");
}

#[test]
fn a_wrong_header_version_comes_first_if_the_other_one_fits_exactly() {
    let api_versions = "0012 0003 00000001 0001 61 00 0261 0231 00";
    let offset_fetch = "0009 0003 00000001 0001 61 000167 ffffffff";
    for (messages, text) in [
        (
            &["0012 0003 00000001 0001 61 0261 0231 00"][..],
            "v1, which has no tagged fields",
        ),
        (
            &["0003 0001 00000001 0001 61 00 00000001 000174"],
            "v2, which ends with tagged fields",
        ),
        (
            &[api_versions, "00000001 00 0000 02 0003 0000 000c 00 00000000 00"],
            "needs header v0",
        ),
        (
            &[offset_fetch, "00000001 00 00000000 00000001 000174 00000000 0000"],
            "needs header v0",
        ),
    ] {
        let input: Vec<u8> = messages
            .iter()
            .flat_map(|hex| with_size_prefix(from_hex(hex)))
            .collect();
        let decoded = decode(&input);
        let first = &decoded.messages[messages.len() - 1].diagnostics[0];
        assert!(
            first.rule == "wrong_header_version" && first.text.contains(text),
            "{decoded}"
        );
        assert_eq!((decoded.validity, first.offset), (Validity::Malformed, 4));
    }
}

#[test]
fn one_byte_too_many_stays_valid_although_it_may_be_in_the_header() {
    let decoder = Decoder::new().response_to("Heartbeat", 0).expect("the API exists");
    let decoded = decoder.decode(&from_hex("00000007 00000001 0000 00"));
    assert!(decoded.is_valid(), "{decoded}");
    assert_eq!(rules(&decoded), ["wrong_header_version", "trailing_bytes"]);
    assert_eq!(
        rules(&decoder.decode(&from_hex("00000007 00000001 ffff 01"))),
        ["trailing_bytes"]
    );
}

#[test]
fn without_a_size_prefix_a_request_needs_a_whole_header() {
    let bytes = from_hex("0001 0000 0002 0006 6f72 6465");
    assert_eq!(decode(&bytes).messages[0].kind, DecodedKind::Unknown);
    assert_eq!(
        Decoder::new().only_requests().decode(&bytes).messages[0].api,
        Some("Fetch")
    );
}
