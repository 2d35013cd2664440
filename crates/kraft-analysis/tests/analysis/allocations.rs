//! Tests the memory for a message: decoding allocates nothing, and the analysis keeps little.

use kraft_protocol::bytes::Tape;
use kraft_protocol::util::Direction;
use kraft_testing::registration;
use kraft_testing::work::{RegistrationLoad, decode_registration};

/// The number of exchanges that warm up all growing buffers. The same number is then measured.
const EXCHANGES: i32 = 20_000;
/// The allocations that buffers may need for doubling their capacity during [`EXCHANGES`] exchanges. Each of the 1,000
/// brokers has two findings, each with a list of its frames.
const GROWTH_ALLOCATIONS: u64 = 100 + 2 * 1000;

#[test]
fn decoding_into_a_used_tape_allocates_nothing() {
    for (direction, bytes) in [
        (Direction::Request, registration::request()),
        (Direction::Response, registration::response()),
    ] {
        let mut tape = Tape::new();
        decode_registration(direction, &bytes, &mut tape);
        let info = allocation_counter::measure(|| decode_registration(direction, &bytes, &mut tape));
        assert_eq!(info.count_total, 0, "{direction:?}");
    }
}

#[test]
fn an_exchange_allocates_only_for_growth_and_for_the_features_of_its_registration() {
    let mut load = RegistrationLoad::new(10, &registration::request(), &registration::response());
    load.shares_directories = false;
    load.rejected_of_ten = 0;
    let mut run_exchanges = |numbers: std::ops::Range<i32>| {
        for number in numbers {
            load.request(number);
            load.respond(number);
        }
    };
    run_exchanges(0..EXCHANGES);
    let info = allocation_counter::measure(|| run_exchanges(EXCHANGES..2 * EXCHANGES));
    assert!(
        info.count_total <= EXCHANGES as u64 + GROWTH_ALLOCATIONS,
        "{} allocations of {EXCHANGES} pairs",
        info.count_total
    );
}

/// The analysis keeps every PDU, its counterpart, and its findings. Here each broker has its own log directories. If all
/// share them, problems open and are resolved all the time, and a PDU needs twice as much as this test allows.
#[test]
fn a_pdu_needs_no_more_than_128_bytes() {
    // A power of two fills the list of PDUs without spare capacity.
    const EXCHANGES: i32 = 1 << 16;
    let request = registration::request();
    let response = registration::response();
    let mut load = None;
    let info = allocation_counter::measure(|| {
        let load = load.insert(RegistrationLoad::new(10, &request, &response));
        load.shares_directories = false;
        for number in 0..EXCHANGES {
            load.request(number);
            load.respond(number);
        }
    });
    let per_pdu = info.bytes_current / (2 * i64::from(EXCHANGES));
    assert!((1..=128).contains(&per_pdu), "{per_pdu} bytes");
}

#[test]
fn the_number_of_problems_is_limited_when_they_keep_opening_and_resolving() {
    let mut load = RegistrationLoad::new(10, &registration::request(), &registration::response());
    let counts = [0..EXCHANGES, EXCHANGES..2 * EXCHANGES].map(|numbers| {
        for number in numbers {
            load.request(number);
            load.respond(number);
        }
        load.analysis.engine().log.finding_count()
    });
    // A full log evicts an eighth of its findings at a time.
    assert!(
        counts.iter().all(|count| (9_100..=10_400).contains(count)),
        "{counts:?}"
    );
}
