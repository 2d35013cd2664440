//! Tests malicious record batches: truncated, changed, with wrong lengths, and with compression bombs in every codec and
//! framing. Each fault must be reported, its cost must be limited, and the next batch and message must not be affected.

use kraft_analysis::{Analysis, Pass, Pdu};
use kraft_net::Side;
use kraft_protocol::bytes::{BatchDefect, Fault, FieldId, Severity, Tape, TapeEvent, WorkBudget};
use kraft_protocol::decode::records::RECORD_BATCH;
use kraft_protocol::decode::{Codec, DecompressOutcome, decompress};
use kraft_protocol::schema::messages::{FETCH_SNAPSHOT_REQUEST, MESSAGE_SETS};
use kraft_protocol::util::{Direction, limits};
use kraft_testing::batches::{batch, batch_with_payload, feature_level, fence, record};
use kraft_testing::bombs::{self, FRAMINGS, Framing};
use kraft_testing::corpus::captures;
use kraft_testing::damage::damaged;
use kraft_testing::dissection::{DissectedPdu, analysis_with_connections_of, dissect_pdu, pdus_of};
use kraft_testing::fuzz::{batches, codecs, invariants};
use kraft_testing::random::Random;
use kraft_testing::staging::state_mut;
use kraft_testing::standalone::pdu;

/// The maximum decompressed size of a batch.
const SIZE: usize = 16 << 20;

fn decompressed(framing: Framing, payload: &[u8]) -> (DecompressOutcome, usize) {
    let mut out = Vec::new();
    let outcome = decompress(
        framing.codec(),
        payload,
        framing == Framing::OldLz4,
        SIZE,
        &mut WorkBudget::of_message(SIZE),
        &mut out,
    );
    (outcome, out.len())
}

#[test]
#[ignore = "slow"]
fn a_batch_decompresses_up_to_the_size_limit() {
    for framing in FRAMINGS {
        assert_eq!(
            decompressed(framing, &framing.zeros(SIZE)),
            (DecompressOutcome::Complete, SIZE),
            "{framing:?}"
        );
        let (outcome, size) = decompressed(framing, &framing.zeros(SIZE + 1));
        assert_eq!(outcome, DecompressOutcome::LimitReached, "{framing:?}");
        // A raw block is all or nothing.
        let min_size = if framing == Framing::SnappyRaw {
            0
        } else {
            SIZE - bombs::BLOCK_SIZE
        };
        assert!((min_size..=SIZE).contains(&size), "{framing:?}: {size}");
    }
}

#[test]
#[ignore = "slow"]
fn the_batches_of_a_message_share_one_budget() {
    const BOMB: usize = 1 << 20;
    let bomb = batch_with_payload(0, 4, 1, &bombs::zstd_zeros(BOMB));
    for count in [1, 30, 100] {
        let message = batches::fetch_response(b"t", &bomb.repeat(count));
        let tape = dissected(&message.bytes, message.response_to);
        let budget = limits::COMPRESSION_RATIO * message.bytes.len();
        // The last batch may not use all that is left.
        let unused = budget.checked_sub(tape.buffered_bytes());
        assert!(unused.is_some_and(|unused| unused < BOMB), "{count}: {unused:?}");
        assert!(
            faults(&tape)
                .iter()
                .any(|fault| matches!(fault, Fault::CompressionBound { .. }))
        );
    }
}

/// At its highest level, Kafka's producer asks for a window of 128 MiB, however small the batch is.
#[test]
#[ignore = "slow"]
fn a_zstd_frame_may_have_a_large_window() {
    const WINDOW_AT: usize = 5;
    let mut frame = bombs::zstd_zeros(1000);
    frame[WINDOW_AT] = (27 - 10) << 3;
    assert_eq!(decompressed(Framing::Zstd, &frame), (DecompressOutcome::Complete, 1000));
}

#[test]
#[ignore = "slow"]
fn an_overlong_zstd_block_is_corrupt_and_is_not_expanded() {
    let frame = bombs::zstd_overlong_block(2000);
    let mut result = None;
    let cost = allocation_counter::measure(|| result = Some(decompressed(Framing::Zstd, &frame)));
    assert!(matches!(result, Some((DecompressOutcome::Corrupt, 0))), "{result:?}");
    assert!(cost.bytes_max < 1 << 20, "{} bytes", cost.bytes_max);
}

#[test]
#[ignore = "slow"]
fn a_zstd_frame_that_declares_its_size_can_be_truncated() {
    let plain: Vec<u8> = (0..100_000_u32).flat_map(u32::to_be_bytes).collect();
    let frame = zstd::bulk::compress(&plain, 1).expect("writing to a Vec should not fail");
    assert_eq!(
        decompressed(Framing::Zstd, &frame),
        (DecompressOutcome::Complete, plain.len())
    );
    for end in [9, 100, frame.len() - 1] {
        let (outcome, _) = decompressed(Framing::Zstd, &frame[..end]);
        assert_eq!(outcome, DecompressOutcome::Corrupt, "{end}");
    }
}

/// Payloads that repeat the smallest possible member, frame or block. Each of those may have a fixed cost.
#[test]
#[ignore = "slow"]
fn expensive_parts_of_a_payload_are_limited_in_number() {
    const PAYLOAD: usize = 2 << 20;
    let empty_gzip = bombs::gzip(b"", flate2::Compression::best());
    let one_byte_gzip = bombs::gzip(b"a", flate2::Compression::best());
    let empty_zstd = [&bombs::ZSTD_HEADER[..], &[1, 0, 0]].concat();
    let one_byte_zstd = [0x28, 0xb5, 0x2f, 0xfd, 0x20, 1, 9, 0, 0, 7];
    let is_limited = |codec, header: &[u8], part: &[u8]| {
        let payload = [header, &part.repeat(PAYLOAD / part.len())].concat();
        let outcome = decompress(
            codec,
            &payload,
            false,
            SIZE,
            &mut WorkBudget::of_message(PAYLOAD / 4),
            &mut Vec::new(),
        );
        outcome == DecompressOutcome::LimitReached
    };

    // These parts take microseconds each, so they are counted.
    let counted: [(&str, Codec, &[u8], &[u8]); 5] = [
        ("empty members", Codec::Gzip, &[], &empty_gzip),
        ("one-byte members", Codec::Gzip, &[], &one_byte_gzip),
        ("empty frames", Codec::Zstd, &[], &empty_zstd),
        ("one-byte frames", Codec::Zstd, &[], &one_byte_zstd),
        ("empty blocks", Codec::Zstd, &bombs::ZSTD_HEADER, &[0, 0, 0]),
    ];
    for (description, codec, header, part) in counted {
        assert!(is_limited(codec, header, part), "{codec:?}, {description}");
    }

    let uncounted: [(&str, Codec, &[u8], &[u8]); 7] = [
        (
            "empty stored blocks",
            Codec::Gzip,
            &empty_gzip[..10],
            &[0, 0, 0, 0xff, 0xff],
        ),
        ("empty blocks", Codec::Snappy, &bombs::JAVA_HEADER, &[0, 0, 0, 1, 0]),
        (
            "one-byte blocks",
            Codec::Snappy,
            &bombs::JAVA_HEADER,
            &[0, 0, 0, 3, 1, 0, 0],
        ),
        ("empty stored blocks", Codec::Lz4, &lz4_header(), &[0, 0, 0, 0x80]),
        ("one-byte blocks", Codec::Lz4, &lz4_header(), &[2, 0, 0, 0, 0x10, 0]),
        ("empty blocks", Codec::Lz4, &lz4_header(), &[1, 0, 0, 0, 0]),
        ("skippable frames", Codec::Zstd, &[], &bombs::zstd_skippable_frame(0)),
    ];
    for (description, codec, header, part) in uncounted {
        assert!(!is_limited(codec, header, part), "{codec:?}, {description}");
    }
}

fn lz4_header() -> [u8; 7] {
    *Framing::Lz4
        .compress(b"a")
        .first_chunk()
        .expect("an LZ4 frame should have a header")
}

// Batches in messages.

/// The tape of a Fetch response with these batches, from an ordinary topic or from the metadata log.
fn fetched(container: u8, records: &[u8]) -> Tape {
    let topic: &[u8] = if container == batches::METADATA {
        b"__cluster_metadata"
    } else {
        b"t"
    };
    let message = batches::fetch_response(topic, records);
    dissected(&message.bytes, message.response_to)
}

/// Dissects a single message. For a response, `response_to` has the API key and version of its request.
fn dissected(bytes: &[u8], response_to: Option<[u8; 2]>) -> Tape {
    let mut analysis = Analysis::default();
    let mut tape = Tape::new();
    let sender = if response_to.is_some() { Side::B } else { Side::A };
    let pdu = pdu(bytes, state_mut(&mut analysis).add_connection(None), sender, 1);
    if let Some([key, version]) = response_to {
        let request_bytes = [&[0, 0, 0, 10, 0, key, 0, version][..], &bytes[4..8], &[0xff, 0xff]].concat();
        let request = Pdu {
            captured: &request_bytes,
            length: 14,
            sender: Side::A,
            ..pdu
        };
        analysis.dissect(&request, Pass::First, &mut tape);
    }
    analysis.dissect(&pdu, Pass::First, &mut tape);
    invariants::check_tape(&pdu, &tape);
    tape
}

fn faults(tape: &Tape) -> Vec<Fault> {
    let fault = |event: &TapeEvent| {
        if let TapeEvent::Fault { fault, .. } = event {
            Some(*fault)
        } else {
            None
        }
    };
    tape.events().iter().filter_map(fault).collect()
}

/// The events of each batch.
fn each_batch(tape: &Tape) -> Vec<&[TapeEvent]> {
    let events = tape.events();
    let batch_events = |(at, event): (usize, &TapeEvent)| match event {
        TapeEvent::Open {
            field: RECORD_BATCH,
            events: count,
            ..
        } => Some(&events[at..at + *count as usize]),
        _ => None,
    };
    events.iter().enumerate().filter_map(batch_events).collect()
}

/// Three batches of the metadata log.
fn three_batches() -> [Vec<u8>; 3] {
    let values = [feature_level("metadata.version", 25), fence(1, 7)].map(|value| record(0, &value));
    [10, 11, 12].map(|offset| batch(offset, 0, &[values[offset as usize % 2].clone()]))
}

#[test]
#[ignore = "slow"]
fn a_changed_batch_is_reported_and_does_not_affect_others() {
    let [first, second, third] = three_batches();
    let intact = fetched(batches::METADATA, &[&first[..], &second, &third].concat());
    let intact = each_batch(&intact);
    assert_eq!(faults(&fetched(batches::METADATA, &first)), []);
    // Skip the length, which determines where the next batch starts.
    let offsets = (0..second.len()).filter(|at| !(8..12).contains(at));
    for at in offsets {
        for mask in [1, 2, 0x80, 0xff] {
            let mut changed = second.clone();
            changed[at] ^= mask;
            let tape = fetched(batches::METADATA, &[&first[..], &changed, &third].concat());
            let decoded = each_batch(&tape);
            assert_eq!(decoded[0], intact[0], "byte {at}");
            let last = decoded.last().expect("the tape should have batches");
            // A higher offset in the changed batch makes the next one overlap with it.
            let is_overlap = |event: &&TapeEvent| {
                matches!(
                    event,
                    TapeEvent::Fault {
                        fault: Fault::InvalidBatch(BatchDefect::Overlap),
                        ..
                    }
                )
            };
            let is_unchanged = last[1..].iter().filter(|event| !is_overlap(event)).eq(&intact[2][1..]);
            assert!(
                matches!(last[0], TapeEvent::Open { count: 2, .. }) && is_unchanged,
                "byte {at}"
            );
            // Neither the offset nor the epoch of the leader is covered by the checksum.
            let is_covered = at >= 16;
            let is_corruption = |fault: &Fault| matches!(fault, Fault::WrongCrc { .. } | Fault::UnknownMagic { .. });
            let is_reported = faults(&tape).iter().any(is_corruption);
            assert_eq!(is_reported, is_covered, "byte {at}: {:?}", faults(&tape));
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_wrong_batch_length_does_not_affect_the_next_partition() {
    let [first, second, third] = three_batches();
    for length in [i32::MIN, -1, 0, 1, 13, 48, 49, 1000, i32::MAX] {
        let mut changed = second.clone();
        changed[8..12].copy_from_slice(&length.to_be_bytes());
        let records = [&first[..], &changed, &third].concat();
        let tape = fetched(batches::METADATA, &records);
        assert!(
            faults(&tape).iter().any(|fault| matches!(
                fault,
                Fault::BatchLength { .. } | Fault::WrongCrc { .. } | Fault::CutBatch
            )),
            "{length}: {:?}",
            faults(&tape)
        );
        assert!(
            tape.stop().is_none(),
            "{length}: the enclosing message should be decoded to its end"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_truncated_batch_is_not_an_error_wherever_it_ends() {
    for compressed in [None, Some(Framing::Gzip), Some(Framing::Zstd)] {
        let records = [record(0, b"some value"), record(1, b"some other value")].concat();
        let last = match compressed {
            None => batch_with_payload(5, 0, 2, &records),
            Some(framing) => batch_with_payload(5, framing.codec_id().into(), 2, &framing.compress(&records)),
        };
        let before = batch(4, 0, &[record(0, b"value")]);
        for cut in 1..last.len() {
            let tape = fetched(batches::FETCHED, &[&before[..], &last[..cut]].concat());
            let faults = faults(&tape);
            assert!(faults.contains(&Fault::CutBatch), "{compressed:?}, {cut}: {faults:?}");
            let worst = faults.iter().map(|fault| fault.expert_info().severity).max();
            // The truncation also causes faults in a compressed payload.
            assert!(
                worst <= Some(Severity::Note) || compressed.is_some(),
                "{compressed:?}, {cut}: {faults:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_buffers_of_a_message_are_limited() {
    // Each byte of the message allows 32 in memory, and Wireshark needs half of them for its copy.
    let max_memory = |length: usize| (32 * length).max(3 * limits::SHOWN_RECORD_BYTES);
    for framing in FRAMINGS {
        let bomb = match framing {
            Framing::OldLz4 => continue,
            Framing::Gzip => framing.compress(&vec![0; SIZE]),
            framing => framing.zeros(SIZE),
        };
        let one = batch_with_payload(0, framing.codec_id().into(), 1, &bomb);
        let records = one.repeat(26);
        let mut tape = Tape::new();
        let cost = allocation_counter::measure(|| tape = fetched(batches::FETCHED, &records));
        assert!(tape.buffered_bytes() <= max_memory(records.len()) / 2, "{framing:?}");
        assert!(
            cost.bytes_max < max_memory(records.len()) as u64,
            "{framing:?}: {} bytes",
            cost.bytes_max
        );
        assert!(tape.is_limited(), "{framing:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_load_test_is_decoded_whole_up_to_the_limit() {
    const VALUE: usize = 1_000_000;
    let count = limits::SHOWN_RECORD_BYTES / VALUE;
    let plain = Vec::from_iter((0..count).flat_map(|delta| record(delta as i32, &vec![b'x'; VALUE])));
    let compressed = bombs::gzip(&plain, flate2::Compression::default());
    assert!(plain.len() > 1000 * compressed.len(), "{}", compressed.len());
    let tape = fetched(batches::FETCHED, &batch_with_payload(0, 1, count as i32, &compressed));
    assert_eq!((tape.buffered_bytes(), faults(&tape)), (plain.len(), vec![]));
}

/// The codecs make room for the largest possible output of a block, which may be far more than the actual one.
#[test]
#[ignore = "slow"]
fn a_batch_keeps_only_the_memory_that_its_records_need() {
    let mut random = Random::new();
    let incompressible: Vec<u8> = (0..300).map(|_| random.below(256) as u8).collect();
    for framing in [Framing::Lz4, Framing::Zstd] {
        let payload = framing.compress(&record(0, &incompressible));
        let records = batch_with_payload(0, framing.codec_id().into(), 1, &payload).repeat(1000);
        let cost = allocation_counter::measure(|| drop(fetched(batches::FETCHED, &records)));
        assert!(cost.bytes_max < 16 << 20, "{framing:?}: {} bytes", cost.bytes_max);
    }
}

#[test]
#[ignore = "slow"]
fn the_zstd_frames_of_a_message_are_limited() {
    const FRAMES: usize = 100;
    let frames = [&bombs::ZSTD_HEADER[..], &[1, 0, 0]].concat().repeat(FRAMES);
    let message = batches::fetch_response(b"t", &batch_with_payload(0, 4, 0, &frames).repeat(70));
    let tape = dissected(&message.bytes, message.response_to);
    let bounded = faults(&tape)
        .iter()
        .filter(|fault| matches!(fault, Fault::CompressionBound { .. }))
        .count();
    // A frame and its block are two parts.
    assert_eq!(bounded, 70 - message.bytes.len() / 16 / (2 * FRAMES));
}

#[test]
#[ignore = "slow"]
fn random_compressed_data_keeps_all_invariants() {
    let mut random = Random::new();
    for framing in FRAMINGS {
        let whole = framing.compress(&record(0, b"to be, or not to be, to be, or not to be").repeat(20));
        for round in 0..1500 {
            let mut payload: Vec<u8> = (0..random.below(300)).map(|_| random.below(256) as u8).collect();
            if round % 3 > 0 {
                // Start with a valid prefix.
                payload.splice(0..0, whole[..random.below(whole.len())].iter().copied());
            }
            let magic_1 = random.below(2) as u8 * codecs::MAGIC_1;
            let legacy = if round % 2 == 0 { codecs::LEGACY | magic_1 } else { 0 };
            let metadata = random.below(2) as u8 * codecs::METADATA;
            codecs::run(
                &[&[(framing.codec_id() - 1) | legacy | metadata], &payload[..]].concat(),
                round % 50 == 0,
            );
        }
    }
}

/// A message of magic 0 or 1.
fn message(magic: u8, codec: u8, value: &[u8]) -> Vec<u8> {
    let time: &[u8] = if magic == 0 { &[] } else { &[0; 8] };
    let length = (value.len() as u32).to_be_bytes();
    let covered = [&[magic, codec], time, &[0xff; 4], &length, value].concat();
    let size = (covered.len() as u32 + 4).to_be_bytes();
    [&[0; 8], &size[..], &crc32fast::hash(&covered).to_be_bytes(), &covered].concat()
}

#[test]
#[ignore = "slow"]
fn nested_legacy_messages_are_only_decompressed_once() {
    const SET: FieldId = MESSAGE_SETS.id_of("RecordSet");
    let sets = |tape: &Tape| {
        tape.events()
            .iter()
            .filter(|event| matches!(event, TapeEvent::Open { field: SET, .. }))
            .count()
    };
    for (magic, framing) in [0, 1]
        .into_iter()
        .flat_map(|magic| FRAMINGS.map(|framing| (magic, framing)))
    {
        if framing == Framing::Zstd || framing == Framing::Lz4 {
            continue;
        }
        let number = framing.codec_id();
        let mut nested = message(magic, 0, b"value");
        let tape = fetched(batches::FETCHED, &message(magic, number, &framing.compress(&nested)));
        assert_eq!((sets(&tape), faults(&tape)), (2, vec![]), "{magic}, {framing:?}");
        for _ in 0..20 {
            nested = message(magic, number, &framing.compress(&nested));
        }
        let tape = fetched(batches::FETCHED, &nested);
        assert_eq!((sets(&tape), tape.buffer(1)), (2, &[][..]), "{magic}, {framing:?}");
    }
}

/// The number of damaged copies of each message with batches.
const COPIES: usize = 4;

#[test]
#[ignore = "slow"]
fn damaged_batches_do_not_affect_the_next_message() {
    let mut random = Random::new();
    let mut copies = 0;
    let mut followed_by_pair = 0;
    for capture in captures() {
        let pdus = pdus_of(&capture);
        let with_batches = (0..pdus.len()).filter(|number| !each_batch(&pdus[*number].tape).is_empty());
        for number in with_batches.take(60) {
            let next = next_pair(pdus, number);
            for _ in 0..COPIES {
                let mut analysis = analysis_with_connections_of(pdus.iter().map(|pdu| &pdu.captured));
                let mut tape = Tape::new();
                if let Some(request) = request_of(pdus, &pdus[number]) {
                    dissect_pdu(&request.captured, Pass::First, &mut analysis, &mut tape);
                }
                let mut changed = pdus[number].captured.clone();
                (changed.bytes, changed.length) = damaged(&changed.bytes, &pdus[number].tape, &mut random);
                dissect_pdu(&changed, Pass::First, &mut analysis, &mut tape);
                for next in &next {
                    dissect_pdu(&next.captured, Pass::First, &mut analysis, &mut tape);
                    assert_eq!(
                        invariants::without_assigned_offsets(tape.events()),
                        invariants::without_assigned_offsets(next.tape.events()),
                        "{}, frame {}",
                        capture.display(),
                        next.captured.frame
                    );
                }
                copies += 1;
                followed_by_pair += next.len() / 2;
            }
        }
    }
    println!("{copies} copies, {followed_by_pair} of them followed by a request and its response");
    assert!(
        copies > 1000 && followed_by_pair > 1000,
        "only {copies}, {followed_by_pair}"
    );
}

fn request_of<'a>(pdus: &'a [DissectedPdu], response: &DissectedPdu) -> Option<&'a DissectedPdu> {
    let request = response.dissection.request?;
    pdus.iter().find(|pdu| pdu.dissection.id == Some(request))
}

/// The next request on the same connection, and its response if there is one. FetchSnapshot is skipped, because a chunk
/// depends on the previous ones.
fn next_pair(pdus: &[DissectedPdu], number: usize) -> Vec<&DissectedPdu> {
    let later = || {
        pdus[number + 1..]
            .iter()
            .filter(|next| next.captured.connection == pdus[number].captured.connection)
    };
    let is_request = |next: &&DissectedPdu| {
        next.dissection.direction == Direction::Request
            && next
                .dissection
                .api
                .is_some_and(|api| api.key != FETCH_SNAPSHOT_REQUEST.key)
    };
    let Some(request) = later().find(is_request) else {
        return Vec::new();
    };
    match later().find(|next| next.dissection.request == request.dissection.id) {
        Some(response) => vec![request, response],
        None => vec![request],
    }
}
