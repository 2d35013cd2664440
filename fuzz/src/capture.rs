//! Any bytes as a capture file: the formats, tunnels, TCP, TLS, certificates and DNS, all rules, the tables, and the report as text.

use kraft::internals::report::taps::Tap;
use kraft::{ReadStep, Reader, Report, Style};

/// Reads the input as a capture. Nothing may panic, and the report must not depend on when the past is forgotten.
pub fn run(input: &[u8]) {
    let reader = || Reader::new().stream("", input);
    let Ok(mut reading) = reader().start() else { return };
    while (0..8).all(|_| reading.step() != ReadStep::End) {
        reading.problem_updates();
    }
    let report = reading.report();
    // Each of the other checks takes as long, so an input gets one of them.
    match input.len() / 4 % 3 {
        0 => check_output(&report),
        1 => assert!(reader().messages().expect("it was a capture").count() as u64 <= report.capture.messages),
        _ => {
            let mut run = reader().observe(Tap::unfiltered()).expect("it was a capture");
            while run.step() != ReadStep::End {
                run.processor.evict_old_state();
            }
            let other = run.processor.sink.observer.report(&run.processor.sink.analysis);
            assert_eq!(
                other,
                Report {
                    verdict: other.verdict,
                    not_read: other.not_read.clone(),
                    ..report
                }
            );
        }
    }
}

fn check_output(report: &Report) {
    let mut json = Vec::new();
    let mut text = Vec::new();
    let written = report
        .write_json(&mut json)
        .and_then(|()| {
            report.write_text(
                Style {
                    width: Some(40),
                    ..Style::PLAIN
                },
                &mut text,
            )
        })
        .and_then(|()| Report::table_names().try_for_each(|name| report.write_table(name, Style::PLAIN, &mut text)));
    written.expect("a vector takes all");
    assert!(
        !text.iter().any(|byte| byte.is_ascii_control() && *byte != b'\n'),
        "a terminal would execute it"
    );
    assert_eq!(
        Report::from_json(&json).expect("it can be read back").to_string(),
        report.to_string()
    );
}
