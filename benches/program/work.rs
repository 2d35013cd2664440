//! Repeats some work a given number of times, so that callgrind can count instructions (`tests/cost/decoder.rs`).
//!
//! `kraft-work WORK TIMES REQUEST RESPONSE FETCHED LOG`: the last four arguments are files with one message each.

use std::hint::black_box;
use std::ops::Range;
use std::{env, fs};

use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::Direction;
use kraft_testing::work::{RegistrationLoad, decode_fetch_response, decode_registration};

/// The number of connections that carry the request/response pairs.
const CONNECTIONS: usize = 10;

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [work_name, times, request, response, fetched, log] = &arguments[..] else {
        panic!("usage: kraft-work WORK TIMES REQUEST RESPONSE FETCHED LOG")
    };
    let read = |path| fs::read(path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let [request, response, fetched, log] = [request, response, fetched, log].map(read);
    let times = times.parse().expect("TIMES should be a number");
    match &**work_name {
        "request" => decode(Direction::Request, &request, times),
        "response" => decode(Direction::Response, &response, times),
        "fetched" => decode_fetched(&fetched, times),
        "log" => decode_fetched(&log, times),
        "pair" => dissect_pairs(&request, &response, times, 1),
        "accepted" => dissect_pairs(&request, &response, times, 0),
        "rejected" => dissect_pairs(&request, &response, times, 10),
        _ => panic!("unknown work: {work_name}"),
    }
}

/// Runs `work` twice as often as requested. The first half warms up buffers and caches; the second half is counted.
fn repeat(times: i32, mut work: impl FnMut(i32)) {
    for number in 0..times {
        work(number);
    }
    counted(times..2 * times, &mut work);
}

/// The function whose instructions are counted. Valgrind selects it by name.
#[inline(never)]
fn counted(numbers: Range<i32>, work: &mut dyn FnMut(i32)) {
    for number in numbers {
        work(number);
    }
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

fn dissect_pairs(request: &[u8], response: &[u8], times: i32, rejected_of_ten: i32) {
    let mut load = RegistrationLoad::new(CONNECTIONS, request, response);
    load.rejected_of_ten = rejected_of_ten;
    repeat(times, |number| {
        load.request(number);
        load.respond(number);
        black_box(&load.tape);
    });
}
