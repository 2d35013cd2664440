//! Repeats some work a given number of times, so that callgrind can count instructions (`cargo test cost`).
//!
//! `kraft-work WORK TIMES REQUEST RESPONSE FETCHED LOG`: the last four arguments are files with one message each.

#[path = "../../tests/support/work.rs"]
mod work;

use std::hint::black_box;
use std::ops::Range;
use std::{env, fs};

use kraft::internals::bytes::tape::Tape;
use kraft::internals::decode::message::RecordsWanted;
use kraft::internals::schema::Direction;
use work::{RegistrationLoad, decode_fetch_response, decode_registration};

/// Connections that pairs go over.
const CONNECTIONS: usize = 10;

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [what, times, request, response, fetched, log] = &arguments[..] else {
        panic!("usage: see the source")
    };
    let read = |path| fs::read(path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let [request, response, fetched, log] = [request, response, fetched, log].map(read);
    let times = times.parse().expect("how many times");
    match &**what {
        "request" => decode(Direction::Request, &request, times),
        "response" => decode(Direction::Response, &response, times),
        "fetched" => decode_fetched(&fetched, times),
        "log" => decode_fetched(&log, times),
        "pair" => converse(&request, &response, times, 1),
        "healthy" => converse(&request, &response, times, 0),
        "trouble" => converse(&request, &response, times, 10),
        _ => panic!("no such work"),
    }
}

/// Does the work twice as often as asked: the first half fills buffers and caches, the second one is counted.
fn repeat(times: i32, mut work: impl FnMut(i32)) {
    (0..times).for_each(&mut work);
    counted(times..2 * times, &mut work);
}

/// Valgrind knows this function by its name.
#[inline(never)]
fn counted(numbers: Range<i32>, work: &mut dyn FnMut(i32)) {
    numbers.for_each(work);
}

fn decode(direction: Direction, bytes: &[u8], times: i32) {
    let mut tape = Tape::new();
    repeat(times, |_| {
        decode_registration(direction, black_box(bytes), &mut tape);
        black_box(&tape);
    });
}

fn decode_fetched(bytes: &[u8], times: i32) {
    let mut tape = Tape::new();
    repeat(times, |_| {
        decode_fetch_response(black_box(bytes), || RecordsWanted::Metadata, &mut tape);
        black_box(&tape);
    });
}

fn converse(request: &[u8], response: &[u8], times: i32, refused_of_ten: i32) {
    let mut exchange = RegistrationLoad::new(CONNECTIONS, request, response);
    exchange.rejected_of_ten = refused_of_ten;
    repeat(times, |number| {
        exchange.request(number);
        exchange.respond(number);
        black_box(&exchange.tape);
    });
}
