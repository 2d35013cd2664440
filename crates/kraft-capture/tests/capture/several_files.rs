//! Tests that frames have the numbers that Wireshark shows for the file that they are in.

use std::fs;

use kraft_capture::{ExtractTarget, Reader, TimeBound, report, report_from};
use kraft_report::{FileFrame, Report};
use kraft_testing::extracts::extract_with;
use kraft_testing::files::{empty_folder, in_repository};
use kraft_testing::frames::{Frame, frames, pcap};
use kraft_testing::pages::page;
use kraft_testing::reports::verbose;

const WITH_PROBLEM: &str = "captures/faults/problem-duplicate-id.pcap";
const CUSTOM_BLOCKS: &str = "tests/captures/custom-blocks.pcapng";

/// Writes the packets into three files. Returns a reader for them, and the place of each packet.
fn split(name: &str, file_of: impl Fn(usize) -> usize) -> (Reader<'static>, Vec<FileFrame>) {
    let folder = empty_folder(name);
    let paths = [0, 1, 2].map(|number| folder.join(format!("part{number}.pcap")).display().to_string());
    let mut parts: [Vec<Frame>; 3] = Default::default();
    let mut places = Vec::new();
    for (index, frame) in frames(WITH_PROBLEM).into_iter().enumerate() {
        let file = file_of(index);
        parts[file].push(frame);
        places.push(FileFrame::new(&paths[file], parts[file].len() as u32));
    }
    let mut reader = Reader::new();
    for (path, part) in paths.iter().zip(&parts) {
        fs::write(path, pcap(part)).expect("the target directory should be writable");
        reader = reader.file(path);
    }
    (reader, places)
}

fn ring(index: usize) -> usize {
    (index / 70).min(2)
}

#[test]
fn the_evidence_has_its_file_and_its_number_there() {
    for (reader, places) in [split("in-turn", ring), split("side-by-side", |index| index / 2 % 3)] {
        let report = reader.report().expect("they are captures");
        let place = |frame: u32| Some(&places[frame as usize - 1]);
        let problem = &report.problems[0];
        assert_eq!(problem.first_frame_in_file.as_deref(), place(problem.first_frame));
        assert_eq!(problem.last_frame_in_file.as_deref(), place(problem.last_frame));
        for item in &problem.proof {
            assert_eq!(item.frame_in_file.as_deref(), place(item.frame));
        }

        let listed = kraft_report::filter::frames_in(&problem.proof_filter);
        let mut expected = Vec::from_iter(listed.iter().map(|frame| places[*frame as usize - 1].to_string()));
        let mut found = Vec::new();
        let (text, html) = (verbose(&report), page(&report));
        for part in &problem.proof_filter_in_files {
            let line = format!("{}: {}", part.file, part.filter);
            assert!(text.contains(&line) && html.contains(&line), "{line}\n{text}");
            let frames = kraft_report::filter::frames_in(&part.filter);
            found.extend(frames.iter().map(|frame| format!("{frame} of {}", part.file)));
        }
        expected.sort();
        found.sort();
        assert_eq!(found, expected);
        assert!(html.contains(&format!("frame {}", places[problem.proof[0].frame as usize - 1])));
        assert!(
            report
                .events
                .iter()
                .all(|event| event.frame_in_file.as_deref() == place(event.frame))
        );

        let json = serde_json::to_vec(&report).expect("a report is JSON");
        assert_eq!(verbose(&Report::from_json(&json).expect("it is a report")), text);
    }
}

#[test]
fn a_mask_numbers_the_files_in_their_order() {
    let (reader, _) = split("masked-files", ring);
    let report = reader.mask().report().expect("they are captures");
    let problem = &report.problems[0];
    let last = problem.last_frame_in_file.as_ref().expect("there are several files");
    assert_eq!(
        last.file.text,
        format!("file-{}", 1 + ring(problem.last_frame as usize - 1))
    );
    let json = serde_json::to_string(&report).expect("a report is JSON");
    assert!(
        !json.contains(".pcap") && !page(&report).contains("masked-files"),
        "{json}"
    );
}

#[test]
fn a_custom_block_counts_as_a_frame() {
    let reader = || Reader::new().file(in_repository(CUSTOM_BLOCKS));
    let whole = report(in_repository(CUSTOM_BLOCKS)).expect("it is a capture");
    assert_eq!(whole.problems[0].first_frame, 133);

    let frames_of = |reader: Reader| Vec::from_iter(reader.messages().expect("it is a capture").map(|it| it.frame()));
    let all = frames_of(reader());
    let since = TimeBound::At(whole.problems[0].first_time);
    let late = frames_of(reader().since(since));
    assert!(late[0] == 133 && all.ends_with(&late), "{late:?}");

    for reader in [Reader::new(), Reader::new().since(since)] {
        let (extract, bytes, _) = extract_with(reader, CUSTOM_BLOCKS, &ExtractTarget::All);
        let written = report_from(&bytes[..]).expect("it is a capture");
        assert_eq!(written.capture.messages, extract.source.capture.messages);
        assert_eq!(extract.differences(&written), [""; 0]);
    }
}
