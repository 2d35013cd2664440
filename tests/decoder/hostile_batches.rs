//! Tests malicious record batches: truncated, changed, with wrong lengths, and with compression bombs in every codec and
//! framing. Each fault must be reported, its cost must be limited, and the next batch and message must not be affected.

use kraft::internals::analysis::{Analysis, Pass, Pdu};
use kraft::internals::bytes::expert::Severity;
use kraft::internals::bytes::fault::Fault;
use kraft::internals::bytes::tape::BASE_EVENT_LIMIT;
use kraft::internals::bytes::tape::{FieldId, Tape, TapeEvent};
use kraft::internals::decode::compression::{
    Codec, DecompressLimits, DecompressOutcome, LimitKind, MAX_ZSTD_WINDOW, decompress,
};
use kraft::internals::decode::records::RECORD_BATCH;
use kraft::internals::net::recognize::Side;
use kraft::internals::schema::Direction;
use kraft::internals::schema::messages::{FETCH_SNAPSHOT_REQUEST, MESSAGE_SETS};

use crate::support::batches::{batch, batch_with_payload, feature_level, fence, record};
use crate::support::bombs::{self, FRAMINGS, Framing};
use crate::support::corpus::captures;
use crate::support::damage::damaged;
use crate::support::dissection::{DissectedPdu, analysis_with_connections_of, dissect_pdu, pdus_of};
use crate::support::fuzz::{batches, codecs, invariants};
use crate::support::random::Random;
use crate::support::standalone::pdu;

/// What comes out of one batch at most.
const SIZE: usize = 16 << 20;

fn decompressed(form: Framing, payload: &[u8]) -> (DecompressOutcome, usize) {
    let mut out = Vec::new();
    let outcome = decompress(
        form.codec(),
        payload,
        form == Framing::OldLz4,
        &mut DecompressLimits::default(),
        &mut out,
    );
    (outcome, out.len())
}

#[test]
fn a_batch_becomes_as_large_as_the_bound_and_no_larger() {
    for form in FRAMINGS {
        assert_eq!(
            decompressed(form, &form.zeros(SIZE)),
            (DecompressOutcome::Complete, SIZE),
            "{form:?}"
        );
        let (outcome, size) = decompressed(form, &form.zeros(SIZE + 1));
        assert_eq!(outcome, DecompressOutcome::LimitReached(LimitKind::Size), "{form:?}");
        // A raw block is all or nothing.
        let least = if form == Framing::SnappyRaw {
            0
        } else {
            SIZE - bombs::BLOCK_SIZE
        };
        assert!((least..=SIZE).contains(&size), "{form:?}: {size}");
    }
}

#[test]
fn a_byte_becomes_256_and_no_more_above_one_mib() {
    const FREE: usize = DecompressLimits::DEFAULT_RATIO_EXEMPT;
    assert_eq!(
        decompressed(Framing::Zstd, &bombs::zstd_zeros(FREE)),
        (DecompressOutcome::Complete, FREE)
    );
    assert_eq!(
        decompressed(Framing::Zstd, &bombs::zstd_zeros(FREE + 1)),
        (DecompressOutcome::LimitReached(LimitKind::Ratio), FREE)
    );
    let best = |zeros| bombs::gzip(&vec![0; zeros], flate2::Compression::best());
    assert_eq!(
        decompressed(Framing::Gzip, &best(FREE)),
        (DecompressOutcome::Complete, FREE)
    );
    assert_eq!(
        decompressed(Framing::Gzip, &best(FREE + 1)),
        (DecompressOutcome::LimitReached(LimitKind::Ratio), FREE)
    );
    let of = |len: usize| {
        let frame = bombs::zstd_zeros(2 * FREE);
        [bombs::zstd_skippable_frame(len - frame.len() - 8), frame].concat()
    };
    assert_eq!(
        decompressed(Framing::Zstd, &of(2 * FREE / 256)),
        (DecompressOutcome::Complete, 2 * FREE)
    );
    assert_eq!(
        decompressed(Framing::Zstd, &of(2 * FREE / 256 - 1)),
        (DecompressOutcome::LimitReached(LimitKind::Ratio), 2 * FREE - 256)
    );
}

#[test]
fn zstd_windows_are_limited_to_8_mib() {
    let of = |window: u8| {
        let mut frame = bombs::zstd_zeros(1000);
        frame[5] = window;
        decompressed(Framing::Zstd, &frame)
    };
    assert_eq!(MAX_ZSTD_WINDOW, 8 << 20);
    assert_eq!(of(13 << 3), (DecompressOutcome::Complete, 1000));
    for larger in [13 << 3 | 1, 14 << 3, 0xff] {
        assert_eq!(of(larger), (DecompressOutcome::LimitReached(LimitKind::Window), 0));
    }
    // A frame that is its own window says its size in eight bytes.
    for (size, outcome) in [
        (1000, DecompressOutcome::Complete),
        (MAX_ZSTD_WINDOW + 1, DecompressOutcome::LimitReached(LimitKind::Window)),
    ] {
        let blocks = &bombs::zstd_zeros(1000)[6..];
        let frame = [&[0x28, 0xb5, 0x2f, 0xfd, 0xe0][..], &size.to_le_bytes(), blocks].concat();
        assert_eq!(decompressed(Framing::Zstd, &frame).0, outcome, "{size}");
    }
}

/// The smallest parts that a payload can be made of, again and again: each may have a cost of its own.
#[test]
fn no_payload_of_the_smallest_parts_takes_long() {
    const PAYLOAD: usize = 2 << 20;
    let empty_gzip = bombs::gzip(b"", flate2::Compression::best());
    let one_gzip = bombs::gzip(b"a", flate2::Compression::best());
    let parts: [(&str, Codec, &[u8], &[u8]); 12] = [
        ("members of nothing", Codec::Gzip, &[], &empty_gzip),
        ("members of a byte", Codec::Gzip, &[], &one_gzip),
        (
            "stored blocks of nothing",
            Codec::Gzip,
            &empty_gzip[..10],
            &[0, 0, 0, 0xff, 0xff],
        ),
        (
            "blocks of nothing",
            Codec::Snappy,
            &bombs::JAVA_HEADER,
            &[0, 0, 0, 1, 0],
        ),
        (
            "blocks of a byte",
            Codec::Snappy,
            &bombs::JAVA_HEADER,
            &[0, 0, 0, 3, 1, 0, 0],
        ),
        ("stored blocks of nothing", Codec::Lz4, &lz4_header(), &[0, 0, 0, 0x80]),
        ("blocks of a byte", Codec::Lz4, &lz4_header(), &[2, 0, 0, 0, 0x10, 0]),
        ("blocks of nothing", Codec::Lz4, &lz4_header(), &[1, 0, 0, 0, 0]),
        (
            "frames that are skipped",
            Codec::Zstd,
            &[],
            &bombs::zstd_skippable_frame(0),
        ),
        (
            "frames of nothing",
            Codec::Zstd,
            &[],
            &bombs::zstd_zeros(0)[..6]
                .iter()
                .copied()
                .chain([1, 0, 0])
                .collect::<Vec<_>>(),
        ),
        (
            "frames of a byte",
            Codec::Zstd,
            &[],
            &[0x28, 0xb5, 0x2f, 0xfd, 0x20, 1, 9, 0, 0, 7],
        ),
        ("blocks of nothing", Codec::Zstd, &bombs::ZSTD_HEADER, &[0, 0, 0]),
    ];
    for (what, codec, beginning, part) in parts {
        let payload = [beginning, &part.repeat(PAYLOAD / part.len())].concat();
        let mut out = Vec::new();
        let outcome = decompress(codec, &payload, false, &mut DecompressLimits::default(), &mut out);
        // Those that take microseconds each are counted.
        let is_counted = matches!((codec, what), (Codec::Gzip, "members of nothing" | "members of a byte"))
            || (codec == Codec::Zstd && what != "frames that are skipped");
        assert_eq!(
            outcome == DecompressOutcome::LimitReached(LimitKind::Parts),
            is_counted,
            "{codec:?}, {what}"
        );
    }
}

fn lz4_header() -> [u8; 7] {
    *Framing::Lz4.compress(b"a").first_chunk().expect("a header")
}

// In messages.

/// What is read of a Fetch response with these batches, alone or as a chunk of the metadata log.
fn fetched(holder: u8, records: &[u8]) -> Tape {
    let message = batches::fetch_response(
        if holder == batches::METADATA {
            b"__cluster_metadata"
        } else {
            b"t"
        },
        records,
    );
    dissected(&message.bytes, message.response_to)
}

/// A message, read on its own.
fn dissected(bytes: &[u8], answers: Option<[u8; 2]>) -> Tape {
    let mut analysis = Analysis::new();
    let mut tape = Tape::new();
    let pdu = pdu(
        bytes,
        analysis.state.add_connection(None),
        if answers.is_some() { Side::B } else { Side::A },
        1,
    );
    if let Some([key, version]) = answers {
        let asked = [&[0, 0, 0, 10, 0, key, 0, version][..], &bytes[4..8], &[0xff, 0xff]].concat();
        analysis.dissect(
            &Pdu {
                captured: &asked,
                length: 14,
                sender: Side::A,
                ..pdu
            },
            Pass::First,
            &mut tape,
        );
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
    let of = |(at, event): (usize, &TapeEvent)| match event {
        TapeEvent::Open {
            field: RECORD_BATCH,
            events: count,
            ..
        } => Some(&events[at..at + *count as usize]),
        _ => None,
    };
    events.iter().enumerate().filter_map(of).collect()
}

/// Three batches of the metadata log.
fn three() -> [Vec<u8>; 3] {
    let values = [feature_level("metadata.version", 25), fence(1, 7)].map(|value| record(0, &value));
    [10, 11, 12].map(|offset| batch(offset, 0, &[values[offset as usize % 2].clone()]))
}

#[test]
fn a_changed_batch_is_reported_and_does_not_affect_others() {
    let [first, second, third] = three();
    let sound = fetched(batches::METADATA, &[&first[..], &second, &third].concat());
    let sound = each_batch(&sound);
    assert_eq!(faults(&fetched(batches::METADATA, &first)), []);
    // Not the length, which says where the next one begins.
    let places = (0..second.len()).filter(|at| !(8..12).contains(at));
    for at in places {
        for mask in [1, 2, 0x80, 0xff] {
            let mut changed = second.clone();
            changed[at] ^= mask;
            let tape = fetched(batches::METADATA, &[&first[..], &changed, &third].concat());
            let shown = each_batch(&tape);
            assert_eq!(shown[0], sound[0], "byte {at}");
            let last = shown.last().expect("batches");
            assert!(
                matches!(last[0], TapeEvent::Open { count: 2, .. }) && last[1..] == sound[2][1..],
                "byte {at}"
            );
            // Neither the offset nor the epoch of the leader is covered by the checksum.
            let is_covered = at >= 16;
            let says = |fault: &Fault| matches!(fault, Fault::WrongCrc { .. } | Fault::UnknownMagic { .. });
            let is_said = faults(&tape).iter().any(says);
            assert_eq!(is_said, is_covered, "byte {at}: {:?}", faults(&tape));
        }
    }
}

#[test]
fn a_wrong_batch_length_does_not_affect_the_next_partition() {
    let [first, second, third] = three();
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
        assert!(tape.stop().is_none(), "{length}: the message around it is read on");
    }
}

#[test]
fn a_cut_batch_is_no_error_wherever_it_is_cut() {
    for compressed in [None, Some(Framing::Gzip), Some(Framing::Zstd)] {
        let records = [record(0, b"some value"), record(1, b"some other value")].concat();
        let last = match compressed {
            None => batch_with_payload(5, 0, 2, &records),
            Some(form) => batch_with_payload(5, form.codec_id().into(), 2, &form.compress(&records)),
        };
        let before = batch(4, 0, &[record(0, b"value")]);
        for cut in 1..last.len() {
            let tape = fetched(batches::FETCHED, &[&before[..], &last[..cut]].concat());
            let faults = faults(&tape);
            assert!(faults.contains(&Fault::CutBatch), "{compressed:?}, {cut}: {faults:?}");
            let worst = faults.iter().map(|fault| fault.expert_info().severity).max();
            // What of a compressed payload is missing is missing because of the cut.
            assert!(
                worst <= Some(Severity::Note) || compressed.is_some(),
                "{compressed:?}, {cut}: {faults:?}"
            );
        }
    }
}

#[test]
fn compression_bombs_are_limited_and_do_not_affect_the_next_message() {
    for form in FRAMINGS {
        let bomb = match form {
            Framing::OldLz4 => continue,
            form => form.zeros(SIZE),
        };
        let one = batch_with_payload(0, form.codec_id().into(), 1, &bomb);
        // Four of them are all that a message may become.
        let records = [
            one.repeat(4),
            batch_with_payload(0, form.codec_id().into(), 1, &form.compress(&record(0, b"v"))),
        ]
        .concat();
        let mut tape = Tape::new();
        let mut peak = 0;
        let cost = allocation_counter::measure(|| {
            tape = fetched(batches::FETCHED, &records);
            peak = tape.buffered_bytes();
        });
        assert_eq!(peak, 4 * SIZE, "{form:?}");
        let last = *each_batch(&tape).last().expect("batches");
        let bound = last.iter().any(|event| {
            matches!(
                event,
                TapeEvent::Fault {
                    fault: Fault::CompressionBound { bytes: 0 },
                    ..
                }
            )
        });
        assert!(bound, "{form:?}: {last:?}");
        // The buffers, as they grow to twice their size, and the events.
        let most = (2 * 4 * SIZE + 3 * BASE_EVENT_LIMIT * size_of::<TapeEvent>()) as u64 + 2 * records.len() as u64;
        assert!(cost.bytes_max < most, "{form:?}: {} bytes", cost.bytes_max);
    }
}

#[test]
fn one_message_reads_only_so_many_members() {
    let member = bombs::gzip(b"", flate2::Compression::best()).repeat(1000);
    let records = batch_with_payload(0, 1, 1, &member).repeat(70);
    let tape = fetched(batches::FETCHED, &records);
    let bounded = faults(&tape)
        .iter()
        .filter(|fault| matches!(fault, Fault::CompressionBound { .. }))
        .count();
    assert_eq!(bounded, 70 - (1 << 15) / 1000, "of the others all was read");
}

#[test]
fn random_compressed_data_does_no_harm() {
    let mut random = Random::new();
    for form in FRAMINGS {
        let whole = form.compress(&record(0, b"to be, or not to be, to be, or not to be").repeat(20));
        for round in 0..1500 {
            let mut payload: Vec<u8> = (0..random.below(300)).map(|_| random.below(256) as u8).collect();
            if round % 3 > 0 {
                // Behind a sound beginning.
                payload.splice(0..0, whole[..random.below(whole.len())].iter().copied());
            }
            let magic_1 = random.below(2) as u8 * codecs::MAGIC_1;
            let legacy = if round % 2 == 0 { codecs::LEGACY | magic_1 } else { 0 };
            let metadata = random.below(2) as u8 * codecs::METADATA;
            codecs::run(
                &[&[(form.codec_id() - 1) | legacy | metadata], &payload[..]].concat(),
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
fn compressed_messages_hold_messages_that_are_not_decompressed_again() {
    const SET: FieldId = MESSAGE_SETS.id_of("RecordSet");
    let sets = |tape: &Tape| {
        tape.events()
            .iter()
            .filter(|event| matches!(event, TapeEvent::Open { field: SET, .. }))
            .count()
    };
    for (magic, form) in [0, 1].into_iter().flat_map(|magic| FRAMINGS.map(|form| (magic, form))) {
        if form == Framing::Zstd || form == Framing::Lz4 {
            continue;
        }
        let number = form.codec_id();
        let mut nested = message(magic, 0, b"value");
        let tape = fetched(batches::FETCHED, &message(magic, number, &form.compress(&nested)));
        assert_eq!((sets(&tape), faults(&tape)), (2, vec![]), "{magic}, {form:?}");
        for _ in 0..20 {
            nested = message(magic, number, &form.compress(&nested));
        }
        let tape = fetched(batches::FETCHED, &nested);
        assert_eq!((sets(&tape), tape.buffer(1)), (2, &[][..]), "{magic}, {form:?}");
    }
}

/// Damaged copies of each message with batches that is tried.
const COPIES: usize = 4;

#[test]
fn damaged_batches_do_not_affect_the_next_message() {
    let mut random = Random::new();
    let mut copies = 0;
    let mut answers = 0;
    for capture in captures() {
        let scenario = pdus_of(&capture);
        for number in (0..scenario.len())
            .filter(|number| !each_batch(&scenario[*number].tape).is_empty())
            .take(60)
        {
            let next = next_pair(scenario, number);
            for _ in 0..COPIES {
                let mut analysis = analysis_with_connections_of(scenario.iter().map(|said| &said.captured));
                let mut tape = Tape::new();
                if let Some(asked) = request_of(scenario, &scenario[number]) {
                    dissect_pdu(&asked.captured, Pass::First, &mut analysis, &mut tape);
                }
                let mut changed = scenario[number].captured.clone();
                (changed.bytes, changed.length) = damaged(&changed.bytes, &scenario[number].tape, &mut random);
                dissect_pdu(&changed, Pass::First, &mut analysis, &mut tape);
                for next in &next {
                    dissect_pdu(&next.captured, Pass::First, &mut analysis, &mut tape);
                    assert_eq!(
                        tape.events(),
                        next.tape.events(),
                        "{}, frame {}",
                        capture.display(),
                        next.captured.frame
                    );
                }
                copies += 1;
                answers += next.len() / 2;
            }
        }
    }
    println!("{copies} copies, behind {answers} of them a pair");
    assert!(copies > 1000 && answers > 1000, "only {copies}, {answers}");
}

fn request_of<'a>(scenario: &'a [DissectedPdu], answer: &DissectedPdu) -> Option<&'a DissectedPdu> {
    let request = answer.summary.request?;
    scenario.iter().find(|asked| asked.summary.id == Some(request))
}

/// The next request of the same connection, and its answer if that comes. A chunk of a snapshot needs those before it.
fn next_pair(scenario: &[DissectedPdu], number: usize) -> Vec<&DissectedPdu> {
    let later = || {
        scenario[number + 1..]
            .iter()
            .filter(|next| next.captured.connection == scenario[number].captured.connection)
    };
    let is_request = |next: &&DissectedPdu| {
        next.summary.direction == Direction::Request
            && next
                .summary
                .api
                .is_some_and(|(key, _)| key != FETCH_SNAPSHOT_REQUEST.key)
    };
    let request = later().find(is_request);
    let answer = later().find(|next| request.is_some_and(|asked| next.summary.request == asked.summary.id));
    request.into_iter().chain(answer).collect()
}

// In tshark.
