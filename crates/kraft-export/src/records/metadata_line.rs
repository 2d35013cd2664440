//! A record of the metadata log as a line of JSON, as a line for people, and as a [`Record`].

use std::io;

use kraft_protocol::summary::write_log_record;
use kraft_protocol::util::text::{write_number, write_text};

use super::line::{LineWriter, PAYLOAD};
use super::list::write_timestamp;
use super::metadata_log::LogLine;
use super::record::{Record, RecordStatus};
use crate::field_json::FieldWriter;
use crate::json::JsonWriter;

impl LogLine<'_> {
    /// Writes the line that the [record](LogLine::to_record) would have.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write_json(&self, lines: &mut LineWriter, out: &mut dyn io::Write) -> io::Result<()> {
        lines.write_with(self.record, self.batch, out, |json| {
            if self.content.fields.is_some() {
                self.write_fields(json.key(PAYLOAD.decoded));
            }
            if let Some(message) = self.content.message {
                json.entry(PAYLOAD.type_name, message.name());
            }
            Ok(())
        })
    }

    fn write_fields(&self, json: &mut JsonWriter) {
        let writer = FieldWriter {
            topic_name: &|id| self.names.topic_text(id),
            forwarded: None,
        };
        if let Some(fields) = &self.content.fields {
            writer.write_field(fields, json);
        }
    }

    /// The record with its type and its fields.
    pub(super) fn to_record(&self) -> Record {
        let mut text = Vec::new();
        let mut buffer = Vec::new();
        let mut json = JsonWriter::new(&mut text, &mut buffer);
        self.write_fields(&mut json);
        let decoded = json.finish().ok().and_then(|()| serde_json::from_slice(&text).ok());
        Record {
            payload_decoded: decoded,
            payload_type: self.content.message.map(|message| message.name().to_owned()),
            ..self.record.clone()
        }
    }

    /// Writes `    22  2026-12-25 12:04:51.250  epoch 1  frame 87  TopicRecord: orders, id …`. `line` is only a buffer.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write_list_line(&self, line: &mut String, out: &mut dyn io::Write) -> io::Result<()> {
        const OFFSET_WIDTH: usize = 6;

        let record = self.record;
        line.clear();
        let offset = record.offset.unwrap_or(-1);
        let digits = offset.checked_ilog10().map_or(1, |log| log as usize + 1);
        line.extend(std::iter::repeat_n(' ', OFFSET_WIDTH.saturating_sub(digits)));
        write_number(offset, line);
        line.push_str("  ");
        write_timestamp(record, line);
        line.push_str("  epoch ");
        write_number(record.leader_epoch.unwrap_or(-1), line);
        if record.file.is_none() {
            line.push_str("  frame ");
            write_number(record.frame, line);
        }
        if let (Some(cluster), true) = (&record.cluster, self.has_other_clusters) {
            line.push_str("  cluster ");
            write_text(cluster.as_bytes(), line);
        }
        line.push_str("  ");
        if record.status != RecordStatus::Ok {
            line.extend(["[", record.status.name().unwrap_or_default(), "] "]);
        }
        self.write_content(line);
        line.push('\n');
        out.write_all(line.as_bytes())
    }

    /// Writes `TopicRecord: orders, id …`.
    pub(super) fn write_content(&self, line: &mut String) {
        let Some(message) = self.content.message else {
            line.push_str("Record of an unknown type");
            return;
        };
        line.push_str(message.name());
        let end_of_type = line.len();
        line.push_str(": ");
        match self.content.fields {
            Some(fields) => write_log_record(fields.view(), self.is_control, self.names, line),
            None => line.push_str("unknown version, or malformed"),
        }
        if line.len() == end_of_type + 2 {
            line.truncate(end_of_type);
        }
    }
}
