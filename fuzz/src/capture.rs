//! Fuzzes whole capture files: the formats, tunnels, TCP, TLS, certificates and DNS, all rules, the tables, the
//! text report, and the export of records.

use kraft::internals::report::taps::UnfilteredTap;
use kraft::{ReadStep, Reader, Report, Style};

/// Reads the input as a capture. Nothing may panic, and the report must not depend on when old state is evicted.
pub fn run(input: &[u8]) {
    let reader = || Reader::new().stream("", input);
    let Ok(mut reading) = reader().start() else { return };
    'reading: loop {
        for _ in 0..8 {
            if reading.step() == ReadStep::End {
                break 'reading;
            }
        }
        reading.problem_updates();
    }
    let report = reading.report();
    // Each of the remaining checks takes as long as the one above, so an input only gets one of them.
    match input.len() / 4 % 4 {
        0 => check_output(&report),
        1 => {
            let messages = reader().allow_incomplete().messages();
            assert!(messages.expect("the input should be a capture").count() as u64 <= report.capture.messages);
        }
        2 => check_records(reader()),
        _ => {
            let mut run = reader()
                .observe(UnfilteredTap::default())
                .expect("the input should be a capture");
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

fn check_records(reader: Reader) {
    let mut records = reader
        .allow_incomplete()
        .records()
        .expect("the input should be a capture");
    for record in &mut records {
        let mut line = Vec::new();
        record.write_json(&mut line).expect("writing to a Vec should not fail");
        assert_eq!(line.iter().position(|byte| *byte < b' '), Some(line.len() - 1));
    }
    records.not_read();
}

fn check_output(report: &Report) {
    let mut json = Vec::new();
    let mut text = Vec::new();
    let narrow = Style {
        width: Some(40),
        ..Style::PLAIN
    };
    report.write_json(&mut json).expect("writing to a Vec should not fail");
    report
        .write_verbose_text(narrow, &mut text)
        .expect("writing to a Vec should not fail");
    for name in Report::table_names() {
        report
            .write_tables(&[name], Style::PLAIN, &mut text)
            .expect("writing to a Vec should not fail");
    }
    assert!(
        !text.iter().any(|byte| byte.is_ascii_control() && *byte != b'\n'),
        "the text contains control characters"
    );
    let parsed = Report::from_json(&json).expect("the JSON should parse");
    assert_eq!(parsed.to_string(), report.to_string());
    assert_eq!(verbose_text(&parsed), verbose_text(report));
}

fn verbose_text(report: &Report) -> String {
    let mut text = Vec::new();
    report
        .write_verbose_text(Style::PLAIN, &mut text)
        .expect("writing to a Vec should not fail");
    String::from_utf8(text).expect("the text should be UTF-8")
}
