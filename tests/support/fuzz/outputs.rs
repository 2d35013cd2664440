//! Fuzzes what is made of a capture file: the updates of `--follow`, each form of the report, the mask, and the exports.
//! It reads each input several times, so it is slower than [`capture`](super::capture).

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_capture::{ExtractTarget, PduObserver, ReadStep, Reader};
use kraft_export::Message;
use kraft_protocol::bytes::Tape;
use kraft_report::{Narrowing, Report, Style, UnfilteredTap};

use super::mutator::CANARY;

const IS_CAPTURE: &str = "the input should be a capture";
const IN_MEMORY: &str = "writing to a Vec should not fail";

/// Reads the input as a capture. Nothing may panic, and the report must not depend on when old state is evicted.
pub fn run(input: &[u8]) {
    let reader = || Reader::new().stream("", input).allow_incomplete();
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
    match crc32c::crc32c(input) % 10 {
        0 => check_output(&report),
        1 => check_messages(reader, &report),
        2 => check_records(reader()),
        3 => assert_printable(reader().baseline().expect(IS_CAPTURE).to_string().as_bytes()),
        4 => check_html(&report),
        5 => check_narrowing(reader(), &report),
        6 => check_extract(input),
        7 => check_eviction(reader(), report),
        _ => check_mask(reader()),
    }
}

/// Asserts that an output has nothing that a terminal would execute, or that would reverse its text.
fn assert_printable(output: &[u8]) {
    for line in std::str::from_utf8(output)
        .expect("the output should be UTF-8")
        .split('\n')
    {
        assert!(
            !line.contains(char::is_control) && !line.contains('\u{202e}'),
            "{line:?}"
        );
    }
}

fn assert_lacks(output: &[u8], forbidden: &str) {
    let text = String::from_utf8_lossy(output);
    assert_eq!(text.lines().find(|line| line.contains(forbidden)), None, "{forbidden}");
}

/// Compares the report of a capture with the one after an eviction at each step.
pub fn check_eviction(reader: Reader, report: Report) {
    let mut run = reader.observe(UnfilteredTap::default()).expect(IS_CAPTURE);
    while run.step() != ReadStep::End {
        run.processor.evict_old_state();
    }
    let other = run.processor.sink.observer.report(&run.processor.sink.analysis);
    let mut expected = report;
    expected.verdict = other.verdict;
    expected.not_read = other.not_read.clone();
    assert_eq!(other, expected);
}

/// Counts the PDUs on all connections, whether they are copies or not.
struct PduCount(u64);

impl PduObserver for PduCount {
    fn on_pdu(&mut self, _: &Dissection, pdu: &Pdu, _: &Tape, _: &Analysis) {
        self.0 += u64::from(!pdu.is_stray);
    }
}

/// Compares the exported messages with the report of the same capture.
pub fn check_messages<'a>(reader: impl Fn() -> Reader<'a>, report: &Report) {
    const ALL_APIS: &[&str] = &[];

    // The export has both legs of a proxy, and the report counts each message once.
    let messages = reader().messages().expect(IS_CAPTURE);
    let (forwarded, originals): (Vec<_>, Vec<_>) = messages.partition(Message::is_forwarded);
    assert!(originals.len() as u64 <= report.capture.messages);
    let mut pipeline = reader().observe(PduCount(0)).expect(IS_CAPTURE);
    while pipeline.step() != ReadStep::End {}
    assert!((originals.len() + forwarded.len()) as u64 <= pipeline.processor.sink.observer.0);
    let mut lines = Vec::new();
    reader().write_messages(ALL_APIS, &mut lines).expect(IS_CAPTURE);
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        serde_json::from_slice::<serde_json::Value>(line).expect("each line should be JSON");
    }
    assert_printable(&lines);
}

fn check_html(report: &Report) {
    let mut page = Vec::new();
    report.write_html(&mut page).expect(IN_MEMORY);
    assert_lacks(&page, &format!("<{CANARY}"));
    assert_lacks(&page, &format!("\"'{CANARY}"));
}

fn check_mask(reader: Reader) {
    let mut json = Vec::new();
    let report = reader.verify().mask().report().expect(IS_CAPTURE);
    report.write_json(&mut json).expect(IN_MEMORY);
    assert_lacks(&json, CANARY);
}

/// Narrows the report to its first client, group and topic in turn.
fn check_narrowing(reader: Reader, report: &Report) {
    let first = |table: &str, column: &str| {
        let rows = report.tables[table].iter().take(1);
        rows.map(|row| row[column].to_string()).collect()
    };
    let mut narrowings: [Narrowing; 3] = Default::default();
    narrowings[0].clients = first("clients", "client");
    narrowings[1].groups = first("groups", "group");
    narrowings[2].topics = first("topics", "topic");

    let mut reading = reader.start().expect(IS_CAPTURE);
    while reading.step() != ReadStep::End {}
    for narrowing in &narrowings {
        // A name that the table has sanitized may match nothing.
        if let Ok(narrowed) = reading.narrowed_report(narrowing) {
            assert_printable(narrowed.to_string().as_bytes());
        }
    }
}

/// Extracts the first problem, if there is one. That reads the capture twice, so it needs a file.
fn check_extract(input: &[u8]) {
    let file = tempfile::NamedTempFile::new().expect("a temporary file can be made");
    std::fs::write(&file, input).expect("a temporary file can be written");
    let mut written = Vec::new();
    if let Ok(extract) = Reader::new()
        .file(&file)
        .extract(&ExtractTarget::Problem(1), &mut written)
    {
        extract.differences(&kraft_capture::report_from(&written[..]).expect("an extract should be a capture"));
    }
}

fn check_records(reader: Reader) {
    let mut records = reader.records().expect(IS_CAPTURE);
    for record in &mut records {
        let mut line = Vec::new();
        record.write_json(&mut line).expect(IN_MEMORY);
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
    report.write_json(&mut json).expect(IN_MEMORY);
    report.write_verbose_text(narrow, &mut text).expect(IN_MEMORY);
    for name in Report::table_names() {
        report.write_tables(&[name], Style::PLAIN, &mut text).expect(IN_MEMORY);
    }
    assert_printable(&text);
    let parsed = Report::from_json(&json).expect("the JSON should parse");
    assert_eq!(parsed.to_string(), report.to_string());
    assert_eq!(verbose_text(&parsed), verbose_text(report));
}

fn verbose_text(report: &Report) -> String {
    let mut text = Vec::new();
    report.write_verbose_text(Style::PLAIN, &mut text).expect(IN_MEMORY);
    String::from_utf8(text).expect("the text should be UTF-8")
}
