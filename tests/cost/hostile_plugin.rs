//! Tests what a capture may cost, whatever is in it: up to 1 MB, the plugin takes 2 s and 64 MB at most, with all its tables open, in
//! one pass and in two.
//!
//! The captures are those of `support/worst.rs`. A release build is measured. Time is CPU time, since valgrind would take minutes.
//! The first capture comes close to both bounds: it takes 60 MB, and up to 1.7 s on a slow machine that is busy. So a change that makes
//! each trouble larger or slower fails there first.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::support::tshark::{Cost, Tshark, release, statistics};
use crate::support::worst::{ALL, FULL_LAST_FRAME, SIZE, TREES, Talk, Worst};

/// What the plugin may take for a capture of [`SIZE`], in addition to what tshark takes without it.
const TIME: Duration = Duration::from_secs(2);
/// The same for memory, in KiB.
const MEMORY: u64 = 64 << 10;

#[test]
fn no_capture_costs_more_than_its_size_allows() {
    let bare = Tshark::with_plugin("bare", &[]);
    let too_much: Vec<String> = ALL.iter().flat_map(|worst| measured(worst, &bare, release())).collect();
    assert!(too_much.is_empty(), "too much:\n{}", too_much.concat());
}

#[test]
fn a_window_draws_its_rows_once_however_many_messages_the_last_frame_has() {
    let tshark = release();
    let file = release().write("last-frame.pcap", &Talk::capture(FULL_LAST_FRAME.make));
    let began = Instant::now();
    let [_, story] = tshark.sharkd([
        ("load", json!({"file": file})),
        ("tap", json!({"tap0": "nstat:kraft,report"})),
    ]);
    assert_eq!(story["taps"][0]["tables"][0]["i"].as_array().map(Vec::len), Some(9600));
    assert!(began.elapsed() < 10 * TIME, "{:?}", began.elapsed());
}

/// What a line of a printed tree may take, in addition. Most lines take a tenth of that.
const LINE: Duration = Duration::from_micros(25);

#[test]
fn a_printed_tree_costs_no_more_than_its_lines() {
    let tshark = release();
    for Worst { what, make } in TREES {
        let file = tshark.write("tree.pcap", &Talk::capture(*make));
        let (_, least) = tshark.cost(&["-n", "-r", &file, "-c", "1"]);
        let (tree, Cost { time, memory }) = tshark.cost(&["-n", "-V", "-r", &file]);
        let lines = tree.lines().count() as u32;
        println!("{what}: {lines} lines take {time:?} and {} MB", memory >> 10);
        assert!(time < TIME + LINE * lines, "{what}: {lines} lines take {time:?}");
        assert!(
            memory < least.memory + MEMORY,
            "{what}: {} MB, and {} MB for nothing",
            memory >> 10,
            least.memory >> 10
        );
    }
}

/// Lets tshark read a capture without the plugin, and with it in one pass and in two. Returns what took too much.
fn measured(worst: &Worst, bare: &Tshark, tshark: &Tshark) -> Vec<String> {
    let capture = Talk::capture(worst.make);
    assert!(capture.len() <= SIZE, "{}: {} bytes", worst.what, capture.len());
    let name = "worst.pcap";
    // Without any statistics, tshark would not dissect at all.
    let (_, least) = bare.cost(&["-n", "-q", "-z", "io,stat,0", "-r", &bare.write(name, &capture)]);
    let file = tshark.write(name, &capture);
    let tables = statistics();
    let tables = || tables.iter().map(String::as_str);
    let passes = [vec!["-n", "-q", "-r", &file], vec!["-n", "-q", "-2", "-r", &file]];
    let costs = passes.map(|arguments| {
        tshark
            .cost(&arguments.into_iter().chain(tables()).collect::<Vec<_>>())
            .1
    });
    let of = |cost: &Cost| {
        (
            cost.time.saturating_sub(least.time),
            cost.memory.saturating_sub(least.memory),
        )
    };
    let says = |(time, memory): (Duration, u64)| format!("{:.2} s, {} MB; ", time.as_secs_f64(), memory >> 10);
    let all: String = costs.iter().map(|cost| says(of(cost))).collect();
    println!("{all}{} bytes: {}", capture.len(), worst.what);
    let is_too_much = costs
        .iter()
        .map(of)
        .any(|(time, memory)| time > TIME || memory > MEMORY);
    is_too_much
        .then(|| format!("{all}{}\n", worst.what))
        .into_iter()
        .collect()
}
