//! Tests what stays of messages and their records.

use kraft_capture::Reader;
use kraft_export::Record;
use kraft_protocol::object_tree::Value;
use kraft_protocol::schema::FieldSpec;
use kraft_protocol::util::Direction;
use kraft_report::Report;
use kraft_testing::batches::{METADATA_TOPIC, batch, batch_with_payload, record, record_with_header};
use kraft_testing::bombs::{FRAMINGS, Framing};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{all_captures, in_parallel, is_well_formed, name, sample};
use kraft_testing::encoder::encode_pdu;
use kraft_testing::extracts::{BothExtracts, producer_with_all_codecs};
use kraft_testing::recordings::{alarms, read_capture};
use kraft_testing::wire::with_size_prefix;
use kraft_testing::{produce, secret_places};

/// The records in a capture, all of which must be readable.
pub(super) fn records_in(capture: &[u8]) -> Vec<Record> {
    let records = Reader::new().stream("", capture).records();
    records.expect("it is a capture").collect()
}

/// Asserts that the same records are in both extracts, and that only the copy has their content.
pub(super) fn assert_records_overwritten(extracts: &BothExtracts) {
    assert_eq!(lost_header_names(extracts), 0);
}

/// Asserts the same, except that filler may replace the name of a header. Returns how often it does.
fn lost_header_names(extracts: &BothExtracts) -> usize {
    let mut lost = 0;
    let filler = |bytes: &[u8]| vec![b'*'; bytes.len()];
    let is_overwritten = |new: &Value, old: &Value| new.as_bytes().map(<[u8]>::to_vec) == old.as_bytes().map(filler);
    let original = |name: &str| extracts.name_map.get(name).map_or(name, String::as_str).to_owned();
    let [redacted, copied] = [&extracts.redacted, &extracts.copied].map(|capture| {
        // An extract sorts the partitions of a message.
        let mut records = records_in(capture);
        records.sort_by_key(|record| (record.time, record.topic.as_deref().map(original), record.partition));
        records
    });
    assert_eq!(redacted.len(), copied.len());
    assert!(copied.iter().any(|old| !is_overwritten(&old.payload, &old.payload)));
    for (new, old) in redacted.iter().zip(&copied) {
        assert_eq!(
            (new.topic.as_deref().map(original), new.offset, new.timestamp),
            (old.topic.clone(), old.offset, old.timestamp)
        );
        assert!(is_overwritten(&new.key, &old.key), "{new:?}");
        assert!(is_overwritten(&new.payload, &old.payload), "{new:?}");
        assert_eq!(new.headers.len(), old.headers.len());
        for (new, old) in new.headers.iter().zip(&old.headers) {
            if new.key.as_bytes() == filler(old.key.as_bytes()) {
                lost += 1;
            } else {
                assert_eq!(original(&new.key), old.key);
            }
            assert!(is_overwritten(&new.value, &old.value), "{new:?}");
        }
    }
    lost
}

/// Both extracts of a connection with these segments.
fn extracts_of(segments: &[(End, &[u8])]) -> BothExtracts {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for (sender, segment) in segments {
        writer.send(&mut connection, *sender, segment);
    }
    BothExtracts::of(&writer.finish())
}

/// Encodes a message in which the fields with these names have these values.
fn pdu(direction: Direction, api: (i16, i16), values: &[(&str, &[u8])]) -> Vec<u8> {
    let choose = |field: &FieldSpec| {
        let (_, value) = values.iter().find(|(name, _)| *name == field.name)?;
        Some(value.to_vec())
    };
    encode_pdu(direction, api, 1, &choose, b"in-unknown-tag")
}

#[test]
fn a_redacted_capture_has_the_same_problems_and_warnings() {
    let essence = |report: Report| {
        let texts = alarms(&report).map(|entry| {
            format!(
                "{} {:?} {}",
                entry.text,
                entry.cause.as_ref().map(|cause| &cause.text.text),
                entry.remedy
            )
        });
        (Vec::from_iter(texts), report.capture.frames, report.capture.messages)
    };
    let mut captures = all_captures();
    captures.retain(|capture| is_well_formed(capture));
    in_parallel(&sample(captures, 1), |capture| {
        let extracts = BothExtracts::of(&read_capture(capture));
        let [redacted, copied] =
            [extracts.redacted, extracts.copied].map(|bytes| Reader::new().stream("", &bytes[..]).mask().report());
        let [redacted, copied] = [redacted, copied].map(|report| report.expect("it is a capture"));
        assert_eq!(essence(redacted), essence(copied), "{}", name(capture));
    });
}

#[test]
fn records_keep_their_lengths_in_each_codec() {
    // In a tiny compressed batch, only filler may fit.
    assert_eq!(lost_header_names(&BothExtracts::of(&producer_with_all_codecs())), 8);
}

#[test]
fn records_that_are_too_large_to_read_are_replaced_with_as_many_others() {
    let plain = [0, 1].map(|delta| record(delta, &vec![b'~'; 9 << 20])).concat();
    for framing in FRAMINGS.into_iter().filter(|framing| *framing != Framing::OldLz4) {
        let batch = batch_with_payload(0, framing.codec_id().into(), 2, &framing.compress(&plain));
        let request = produce::request_with_batches(9, 1, "web", batch);
        let segments = Vec::from_iter(request.chunks(60_000).map(|segment| (End::Client, segment)));
        assert_eq!(records_in(&extracts_of(&segments).redacted).len(), 2, "{framing:?}");
    }
}

#[test]
fn the_names_of_headers_are_replaced_like_other_names() {
    let mut record = record_with_header(0, b"key", b"value", b"private");
    let name_at = record.len() - "header".len() - 1 - "private".len();
    record[name_at..][..6].copy_from_slice(b"x-acme");
    let request = produce::request_with_batches(9, 1, "web", batch(0, 0, &[record]));
    let extracts = extracts_of(&[(End::Client, &request)]);
    extracts.assert_overwritten("acme");
    assert_eq!(
        records_in(&extracts.redacted)[0].headers[0].key,
        extracts.made_up("x-acme")
    );
}

#[test]
fn made_up_records_have_keys_headers_and_prefixes_where_the_originals_do() {
    let with_prefix = b"\0\0\0\0\x2a{}";
    let records = [
        record_with_header(0, with_prefix, b"text", b"value"),
        record(1, with_prefix),
        record(2, &vec![b'~'; 17 << 20]),
    ];
    let batch = batch_with_payload(0, 1, 3, &Framing::Gzip.compress(&records.concat()));
    let extracts = extracts_of(&[(End::Client, &produce::request_with_batches(9, 1, "web", batch))]);
    let made_up = records_in(&extracts.redacted);
    let shapes = made_up
        .iter()
        .map(|it| (it.key.as_bytes(), it.payload.as_bytes(), it.headers.len()));
    let prefixed = Some(&b"\0\0\0\0\x01*"[..]);
    assert_eq!(
        Vec::from_iter(shapes),
        [(prefixed, Some(&b"*"[..]), 1), (None, prefixed, 0), (None, prefixed, 0)]
    );
}

#[test]
fn records_that_only_fit_at_a_high_level_stay_valid() {
    let records = Vec::from_iter((0..200).map(|delta| record(delta, b"hello"))).concat();
    let payload = zstd::bulk::compress(&records, 19).expect("it is in memory");
    let request = produce::request_with_batches(9, 1, "web", batch_with_payload(0, 4, 200, &payload));
    assert_records_overwritten(&extracts_of(&[(End::Client, &request)]));
}

#[test]
fn a_corrupt_batch_stays_corrupt_without_its_checksum() {
    let mut corrupt = batch(0, 0, &[record(0, b"a private value")]);
    corrupt[17..21].copy_from_slice(b"CRC!");
    let extracts = extracts_of(&[(End::Client, &produce::request_with_batches(9, 1, "web", corrupt))]);
    extracts.assert_overwritten("private");
    extracts.assert_overwritten("CRC!");
    let report = Reader::new().stream("", &extracts.redacted[..]).verify().report();
    let report = report.expect("it is a capture");
    assert_eq!(
        Vec::from_iter(alarms(&report).map(|entry| entry.rule.as_str())),
        ["invalid_batch_produced"]
    );
}

#[test]
fn no_field_that_the_decoder_hides_stays() {
    BothExtracts::of(&secret_places::capture()).assert_overwritten(secret_places::SECRET);
}

#[test]
fn a_config_value_only_stays_if_it_is_known_to_be_harmless() {
    const TOPIC: u8 = 2;
    const BROKER: u8 = 4;

    for (resource, name, value, stays) in [
        (TOPIC, "cleanup.policy", "compact,delete", true),
        (TOPIC, "retention.ms", "604800000", true),
        (TOPIC, "remote.limit", "12345.5", true),
        (TOPIC, "remote.id", "123456789012", false),
        (TOPIC, "remote.flag", "FALSE", true),
        (TOPIC, "remote.login", "hunter2", false),
        (TOPIC, "remote.password", "1234567", false),
        (BROKER, "listener.name.in.ssl.protocol", "TLSv1.3", true),
        (BROKER, "listener.name.in.ssl.keystore.location", "/etc/acme.p12", false),
        (BROKER, "ssl.keystore.password", "1234567", false),
        (BROKER, "remote.limit", "1234567", false),
    ] {
        let values = [
            ("ResourceType", &[resource][..]),
            ("Name", name.as_bytes()),
            ("Value", value.as_bytes()),
        ];
        let extracts = extracts_of(&[(End::Client, &pdu(Direction::Request, (44, 1), &values))]);
        extracts.assert_kept(name);
        if stays {
            extracts.assert_kept(value);
        } else {
            extracts.assert_overwritten(value);
        }
    }
}

#[test]
fn what_applications_put_into_other_fields_is_overwritten() {
    for (api, field) in [
        ((8, 8), "CommittedMetadata"),
        ((11, 9), "Metadata"),
        ((72, 0), "Metrics"),
    ] {
        let extracts = extracts_of(&[(End::Client, &pdu(Direction::Request, api, &[(field, b"private")]))]);
        extracts.assert_overwritten("private");
        extracts.assert_overwritten("in-unknown-tag");
    }
}

#[test]
fn a_sasl_token_only_has_a_made_up_user_or_its_expiry() {
    // The claims are {"sub":"alice","exp":1600000000}.
    let jwt = "n,,\x01auth=Bearer e30.eyJzdWIiOiJhbGljZSIsImV4cCI6MTYwMDAwMDAwMH0.private\x01\x01";
    for (token, kept) in [
        ("\0alice\0private", "\0alice\0***"),
        ("n,,n=alice,r=private", "n,,n=alice,r=***"),
        ("c=biws,r=nonce,p=private", "****"),
        // The claims are { "exp":1600000000 }.
        (jwt, "auth=Bearer .eyAiZXhwIjoxNjAwMDAwMDAwIH0.****"),
    ] {
        let request = pdu(Direction::Request, (36, 1), &[("AuthBytes", token.as_bytes())]);
        let extracts = extracts_of(&[(End::Client, &request)]);
        extracts.assert_overwritten("private");
        if kept.contains("alice") {
            extracts.assert_overwritten("alice");
            extracts.assert_kept(kept.replace("alice", extracts.made_up("alice")));
        } else {
            extracts.assert_kept(kept);
        }
    }
}

#[test]
fn a_password_without_a_header_is_not_taken_for_a_client_id() {
    // After a user name of this length, the first byte of the password is the length of a client id.
    let token = with_size_prefix(format!("\0charlie\0!{}", "private".repeat(9)));
    let hello = pdu(Direction::Request, (18, 0), &[]);
    extracts_of(&[(End::Client, &hello), (End::Client, &token)]).assert_overwritten("private");
}

#[test]
fn the_middle_of_a_snapshot_is_not_taken_for_a_batch() {
    // These bytes have a possible length, magic and record count.
    let mut chunk = batch(0, 0, &[record(0, b"value")]);
    chunk[27..34].copy_from_slice(b"private");
    let values = [
        ("Name", METADATA_TOPIC.as_bytes()),
        ("UnalignedRecords", &chunk),
        ("Position", &[0, 0, 0, 0, 0, 0, 9, 0]),
    ];
    let [request, response] =
        [Direction::Request, Direction::Response].map(|direction| pdu(direction, (59, 0), &values));
    extracts_of(&[(End::Client, &request), (End::Server, &response)]).assert_overwritten("private");
}
