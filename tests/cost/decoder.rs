//! Tests the cost of a message: decoding allocates no memory, and the number of instructions does not grow.

use std::process::Command;
use std::{env, fs};

use kraft::internals::bytes::tape::Tape;
use kraft::internals::schema::Direction;

use crate::support::instructions::{CountChange, TempFolder, Valgrind, classify_count, compare, rust_version};
use crate::support::work::{RegistrationLoad, decode_registration};
use crate::support::{fetch_responses, registration};

/// Pairs of request and response after which everything that grows has been big enough, and as many again.
const PAIRS: i32 = 20_000;
/// Allocations of so many pairs: buffers that grow to the double, and no more.
const GROWTH: u64 = 100;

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
fn a_conversation_allocates_only_as_it_grows_and_for_a_registration_that_waits() {
    let mut exchange = RegistrationLoad::new(10, &registration::request(), &registration::response());
    exchange.shares_directories = false;
    exchange.rejected_of_ten = 0;
    let mut converse = |numbers: std::ops::Range<i32>| {
        numbers.for_each(|number| {
            exchange.request(number);
            exchange.respond(number);
        });
    };
    converse(0..PAIRS);
    let info = allocation_counter::measure(|| converse(PAIRS..2 * PAIRS));
    assert!(
        info.count_total <= PAIRS as u64 + GROWTH,
        "{} allocations of {PAIRS} pairs",
        info.count_total
    );
}

/// What is remembered of a capture: every PDU, its partner, and the findings about it. Here each broker has its own log
/// directories. If all share them, troubles open and end all the time, and a PDU needs twice as much as this test allows.
#[test]
fn a_pdu_needs_no_more_than_110_bytes() {
    // So many records fill their list without reserve.
    const PAIRS: i32 = 1 << 16;
    let request = registration::request();
    let response = registration::response();
    let mut exchange = None;
    let info = allocation_counter::measure(|| {
        let exchange = exchange.insert(RegistrationLoad::new(10, &request, &response));
        exchange.shares_directories = false;
        (0..PAIRS).for_each(|number| {
            exchange.request(number);
            exchange.respond(number);
        });
    });
    let per_pdu = info.bytes_current / (2 * i64::from(PAIRS));
    assert!((1..=110).contains(&per_pdu), "{per_pdu} bytes");
}

#[test]
fn troubles_that_open_and_end_all_the_time_have_a_limit() {
    let mut exchange = RegistrationLoad::new(10, &registration::request(), &registration::response());
    let counts = [0..PAIRS, PAIRS..2 * PAIRS].map(|numbers| {
        numbers.for_each(|number| {
            exchange.request(number);
            exchange.respond(number);
        });
        exchange.analysis.journal.problems().len()
    });
    assert!(counts[0] > 10_000 && counts[1] == counts[0], "{counts:?}");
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
        fs::write(&path, content).expect("a folder of ours");
        path.to_string_lossy().into_owned()
    });
    let count = |(work, times): (&'static str, u64)| {
        let mut command = Command::new(&program);
        (
            work,
            valgrind.instructions_in_function(
                "kraft_work::counted*",
                command.args([work, &times.to_string()]).args(&files),
            ) / times,
        )
    };
    let [(_, healthy), (_, trouble)] = [("healthy", 1000), ("trouble", 1000)].map(count);
    assert!(
        trouble <= 2 * healthy,
        "a refused registration takes {trouble} instructions, an accepted one {healthy}"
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
