//! Tells a report of several files where its frames are. Its own numbers are those of the merged files, which exist nowhere.

use std::fmt::Write;
use std::ops::Range;
use std::sync::Arc;

use hashlink::LinkedHashMap;
use kraft_protocol::util::RedactableText;

use crate::Report;
use crate::data::cell::{Cell, Cells, keys};
use crate::data::entry::Entry;
use crate::data::event::Event;
use crate::data::file_frames::{FileFilter, FileFrame, file_name};
use crate::words::filter;

/// Adds the files and their own numbers to all parts of a report that refer to frames.
pub struct FrameLocator<'a>(
    /// Finds a frame of the merged files.
    pub &'a dyn Fn(u32) -> Option<FileFrame>,
);

impl FrameLocator<'_> {
    /// Locates all frames of a report. Call this before the report is masked.
    pub fn add_to_report(&self, report: &mut Report) {
        let alarms = report.problems.iter_mut().chain(&mut report.warnings);
        for entry in alarms.chain(&mut report.resolved).chain(&mut report.notes) {
            self.add_to_entry(entry);
        }
        for item in &mut report.not_read {
            self.rewrite(&mut item.text);
        }
        for event in &mut report.events {
            self.add_to_event(event);
        }
        for row in report.tables.values_mut().flatten() {
            self.add_to_row(row);
        }
    }

    /// Locates the frames of an entry and of its related entries.
    pub fn add_to_entry(&self, entry: &mut Entry) {
        entry.first_frame_in_file = self.find(entry.first_frame);
        entry.last_frame_in_file = self.find(entry.last_frame);
        entry.filter_in_files = self.split_filter(&entry.filter);
        entry.proof_filter_in_files = self.split_filter(&entry.proof_filter);
        self.rewrite(&mut entry.text);
        self.rewrite(&mut entry.remedy);
        if let Some(cause) = &mut entry.cause {
            self.rewrite(&mut cause.text);
            self.rewrite(&mut cause.statement);
        }
        for item in &mut entry.proof {
            item.frame_in_file = self.find(item.frame);
            self.rewrite(&mut item.text);
            self.rewrite(&mut item.reason);
        }
        for change in &mut entry.preceded_by {
            change.frame_in_file = self.find(change.frame);
        }
        for related in &mut entry.related {
            self.add_to_entry(related);
        }
    }

    fn find(&self, frame: u32) -> Option<Box<FileFrame>> {
        self.0(frame).map(Box::new)
    }

    fn add_to_event(&self, event: &mut Event) {
        event.frame_in_file = self.find(event.frame);
        event.last_frame_in_file = self.find(event.last_frame);
        if let Some(length) = event.summary_length {
            let mut summary = part_of(&event.text, 0..length);
            self.rewrite(&mut summary);
            event.summary_length = Some(summary.len());
        }
        self.rewrite(&mut event.text);
    }

    fn add_to_row(&self, row: &mut Cells) {
        let mut added = Vec::new();
        for (key, cell) in row.iter_mut() {
            let located = match cell {
                Cell::Number(frame) if key.ends_with("frame") => self.frame_cell(*frame),
                Cell::Text(filter) if key == "filter" => self.filter_cell(filter),
                Cell::Text(text) => {
                    self.rewrite(Arc::make_mut(text));
                    None
                }
                _ => None,
            };
            if let Some(located) = located {
                added.push((format!("{key}_in_file"), located));
            }
        }
        for (key, cell) in added {
            row.push(key, cell);
        }
    }

    fn frame_cell(&self, frame: i64) -> Option<Cell> {
        let FileFrame { file, frame } = self.0(frame.try_into().ok()?)?;
        let values = [file.into(), Cell::Number(frame.into())];
        Some(Cell::object(&keys(&["file", "frame"]), values))
    }

    /// Locates the filter of a row that is about one frame, which it may name twice.
    fn filter_cell(&self, filter: &str) -> Option<Cell> {
        let number = filter.strip_prefix("frame.number == ")?.split(' ').next()?;
        let FileFrame { file, frame } = self.0(number.parse().ok()?)?;
        let filter = RedactableText::from(filter.replace(number, &frame.to_string()));
        Some(Cell::object(&keys(&["file", "filter"]), [file.into(), filter.into()]))
    }

    /// A filter for each file that has some of the frames in `whole`, in the order of their first ones.
    fn split_filter(&self, whole: &str) -> Vec<FileFilter> {
        let (start, frames) = filter::split_off_frames(whole);
        let mut by_file: LinkedHashMap<String, Vec<u32>> = LinkedHashMap::new();
        for FileFrame { file, frame } in frames.into_iter().filter_map(self.0) {
            match by_file.get_mut(&file.text) {
                Some(frames) => frames.push(frame),
                None => _ = by_file.insert(file.text, vec![frame]),
            }
        }
        let filters = by_file.into_iter().map(|(name, frames)| FileFilter {
            file: file_name(&name),
            filter: format!("{start}{}", filter::of_frames(&frames)),
        });
        filters.collect()
    }

    /// Turns each `frame 175` in a sentence into `frame 12 of kafka.pcap3`.
    fn rewrite(&self, text: &mut RedactableText) {
        let mut rewritten = RedactableText::default();
        let mut copied = 0;
        for digits in frame_numbers_in(text) {
            let Some(found) = text[digits.clone()].parse().ok().and_then(self.0) else {
                continue;
            };
            rewritten.push(&part_of(text, copied..digits.start));
            let _ = write!(rewritten.text, "{} of ", found.frame);
            rewritten.push(&found.file);
            copied = digits.end;
        }
        if copied > 0 {
            rewritten.push(&part_of(text, copied..text.len()));
            *text = rewritten;
        }
    }
}

/// The places of the numbers that follow the word "frame", except in names.
fn frame_numbers_in(text: &RedactableText) -> Vec<Range<usize>> {
    let mut numbers = Vec::new();
    for word in ["frame ", "Frame "] {
        for (at, _) in text.match_indices(word) {
            let start = at + word.len();
            let end = start + text[start..].bytes().take_while(u8::is_ascii_digit).count();
            let is_in_name = text.names.iter().any(|(name, _)| name.start < end && at < name.end);
            if end > start && !is_in_name {
                numbers.push(start..end);
            }
        }
    }
    numbers.sort_by_key(|digits| digits.start);
    numbers
}

/// A part of a text, with the names that lie in it.
fn part_of(text: &RedactableText, part: Range<usize>) -> RedactableText {
    let mut copy = RedactableText::from(text[part.clone()].to_owned());
    for (name, kind) in &text.names {
        if part.start <= name.start && name.end <= part.end {
            copy.names.push((name.start - part.start..name.end - part.start, *kind));
        }
    }
    copy
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::{NameKind, TextSink};

    use super::*;

    const LOCATOR: FrameLocator =
        FrameLocator(&|frame| Some(FileFrame::new(["a", "b"][frame as usize % 2], frame / 2)));

    #[test]
    fn a_sentence_gets_the_files_of_its_frames_and_keeps_its_names() {
        let mut text = RedactableText::from("Frame 21 of ".to_owned());
        text.write_name(NameKind::Client, |out| out.push_str("frame 8"));
        text.text += " follows frame 4, a frame without data";
        LOCATOR.rewrite(&mut text);
        assert_eq!(
            text.text,
            "Frame 10 of b of frame 8 follows frame 2 of a, a frame without data"
        );
        let names = Vec::from_iter(text.names.iter().map(|(name, _)| &text[name.clone()]));
        assert_eq!(names, ["b", "frame 8", "a"]);
    }

    #[test]
    fn a_filter_is_split_by_its_frames() {
        let split = |filter| {
            let filters = LOCATOR.split_filter(filter).into_iter();
            Vec::from_iter(filters.map(|part| format!("{}: {}", part.file, part.filter)))
        };
        assert_eq!(
            split("kraft.broker_id == 7 or frame.number in {3, 4, 9}"),
            [
                "b: kraft.broker_id == 7 or frame.number in {1, 4}",
                "a: kraft.broker_id == 7 or frame.number in {2}"
            ]
        );
        assert!(split("kraft.group == \"frame.number in {3}\"").is_empty());
    }
}
