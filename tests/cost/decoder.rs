//! Tests the cost of a message: decoding allocates no memory, and the number of instructions does not grow.

use std::process::Command;
use std::{env, fs};

use kraft_protocol::bytes::Tape;
use kraft_protocol::util::Direction;

use crate::support::instructions::{CountChange, TempFolder, Valgrind, classify_count, compare, rust_version};
use crate::support::work::{RegistrationLoad, decode_registration};
use crate::support::{fetch_responses, registration};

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
        load.analysis.engine.log.finding_count()
    });
    // A full log evicts an eighth of its findings at a time.
    assert!(
        counts.iter().all(|count| (9_100..=10_400).contains(count)),
        "{counts:?}"
    );
}

#[test]
fn the_decoder_needs_no_more_instructions() {
    let valgrind = Valgrind::require();
    let tests = env::current_exe().expect("the test program has a path");
    let program = tests.with_file_name("../examples/kraft-work");
    let folder = TempFolder::new();
    let messages = [
        ("request", registration::request()),
        ("response", registration::response()),
        ("fetched", fetch_responses::partitions()),
        ("log", fetch_responses::metadata_log()),
    ];
    let files = messages.map(|(name, content)| {
        let path = folder.0.join(name);
        fs::write(&path, content).expect("the temporary directory should be writable");
        path.to_string_lossy().into_owned()
    });
    let count = |(work, times): (&'static str, u64)| {
        let mut command = Command::new(&program);
        command.args([work, &times.to_string()]).args(&files);
        let instructions = valgrind.instructions_in_function("kraft_work::counted*", &command);
        (work, instructions / times)
    };
    let [(_, accepted), (_, rejected)] = [("accepted", 1000), ("rejected", 1000)].map(count);
    assert!(
        rejected <= 2 * accepted,
        "a rejected registration takes {rejected} instructions, an accepted one {accepted}"
    );
    let counts = [
        ("request", 100),
        ("response", 100),
        ("fetched", 20),
        ("log", 1),
        ("pair", 1000),
    ]
    .map(count);
    compare(&format!("rust-{}", rust_version()), &counts);
}

#[test]
fn a_count_may_grow_by_a_fifth() {
    let verdicts = [119, 121, 84, 83].map(|count| classify_count(count, Some(100)).0);
    assert!(
        verdicts
            == [
                CountChange::Same,
                CountChange::Grown,
                CountChange::Same,
                CountChange::Fallen
            ]
    );
    assert!(classify_count(100, None).0 == CountChange::Unknown);
}
