//! Replaces the names in a report with pseudonyms, so that it can go into a ticket. Each text knows where its names
//! are, so nothing is searched for.

use std::sync::Arc;

use foldhash::HashMap;
use kraft_protocol::util::{NameKind, RedactableText};

use crate::Report;
use crate::data::cell::{Cell, Cells};
use crate::data::entry::Entry;
use crate::data::event::Event;
use crate::data::file_frames::FileFrame;

/// The replacement for a server's error message, which may contain any name.
const OMITTED_MESSAGE: &str = "(left out)";
/// Kafka's internal topics, which are not masked.
const INTERNAL_TOPICS: [&str; 4] = [
    "__consumer_offsets",
    "__transaction_state",
    "__share_group_state",
    "__cluster_metadata",
];
/// The SASL mechanisms, assignors, features, listeners and libraries that are the same at every site. Any other one
/// could identify the site. The vocabulary of extracts is too wide here: a site can make a name from its words.
const COMMON_KEYWORDS: &str = "PLAIN SCRAM-SHA-256 SCRAM-SHA-512 GSSAPI OAUTHBEARER AWS_MSK_IAM \
    range roundrobin sticky cooperative-sticky stream uniform \
    metadata.version kraft.version group.version transaction.version share.version streams.version eligible.leader.replicas.version \
    PLAINTEXT SSL SASL_PLAINTEXT SASL_SSL CONTROLLER BROKER INTERNAL EXTERNAL \
    apache-kafka-java librdkafka confluent-kafka-python confluent-kafka-go confluent-kafka-dotnet kafka-python aiokafka sarama kgo";
/// The start of a display filter that contains only frame numbers.
const FRAME_FILTER_PREFIX: &str = "frame.number ";

/// Replaces names with pseudonyms such as `host-1`. A name always gets the same pseudonym.
#[derive(Debug, Default)]
pub struct NameMasker {
    /// For each prefix, the number of each name.
    numbers: HashMap<&'static str, HashMap<String, usize>>,
}

impl NameMasker {
    /// Gives a file the next number, so that the numbers follow the order in which the user has named the files.
    #[doc(hidden)]
    pub fn add_file(&mut self, name: &str) {
        self.pseudonym(name, NameKind::File);
    }

    /// Masks all names in a report.
    pub fn mask_report(&mut self, report: &mut Report) {
        // The pattern is exhaustive, so that a new field cannot be forgotten.
        let Report {
            format: _,
            version: _,
            verdict: _,
            masked,
            narrowed_to,
            hidden: _,
            capture: _,
            problems,
            warnings,
            components: _,
            resolved,
            notes,
            not_read,
            newer_versions: _,
            events,
            tables,
            rows_omitted: _,
            log_position: _,
            timeline,
        } = report;
        *masked = true;

        if let Some(names) = narrowed_to {
            self.mask_text(names);
        }
        // The parts of the text report come first, so that their names get the same numbers with and without the rest.
        let mut entries: Vec<&mut Entry> = problems
            .iter_mut()
            .chain(warnings)
            .chain(resolved)
            .chain(notes)
            .collect();
        for entry in &mut entries {
            self.mask_entry(entry);
        }
        for item in not_read {
            self.mask_text(&mut item.text);
        }
        for event in events {
            self.mask_event(event);
        }

        for row in tables.values_mut().flatten() {
            self.mask_cells(row);
        }

        for item in entries.into_iter().flat_map(|entry| &mut entry.proof) {
            for party in item.client.iter_mut().chain(&mut item.server) {
                self.mask_text(party);
            }
            self.mask_text(&mut item.reason);
            self.mask_text(&mut item.text);
            self.mask_file(item.frame_in_file.as_deref_mut());
        }
        for lane in &mut timeline.lanes {
            self.mask_text(&mut lane.name);
        }
        for lag in &mut timeline.lags {
            self.mask_text(&mut lag.group);
        }
    }

    /// Masks an entry, except for its evidence.
    pub fn mask_entry(&mut self, entry: &mut Entry) {
        self.mask_text(&mut entry.text);
        if let Some(cause) = &mut entry.cause {
            self.mask_text(&mut cause.text);
            self.mask_text(&mut cause.statement);
        }
        self.mask_text(&mut entry.affected);
        self.mask_text(&mut entry.remedy);
        for change in &mut entry.preceded_by {
            self.mask_text(&mut change.text);
            self.mask_file(change.frame_in_file.as_deref_mut());
        }
        for related in &mut entry.related {
            self.mask_entry(related);
        }
        self.mask_text(&mut entry.component.name);
        for who in &mut entry.who {
            self.mask_text(who);
        }
        self.mask_cells(&mut entry.values);

        // A filter may contain names.
        if !entry.filter.starts_with(FRAME_FILTER_PREFIX) {
            entry.filter.clone_from(&entry.proof_filter);
            entry.filter_in_files.clone_from(&entry.proof_filter_in_files);
        }
        for filter in entry.filter_in_files.iter_mut().chain(&mut entry.proof_filter_in_files) {
            self.mask_text(&mut filter.file);
        }
        self.mask_file(entry.first_frame_in_file.as_deref_mut());
        self.mask_file(entry.last_frame_in_file.as_deref_mut());
    }

    fn mask_file(&mut self, frame: Option<&mut FileFrame>) {
        if let Some(frame) = frame {
            self.mask_text(&mut frame.file);
        }
    }

    /// Masks the text of an event, which changes the length of its summary.
    fn mask_event(&mut self, event: &mut Event) {
        if let Some(summary) = event.summary_length.and_then(|length| event.text.get(..length)) {
            let mut names = event.text.names.clone();
            names.retain(|(range, _)| range.end <= summary.len());
            let mut summary = RedactableText::from(summary.to_owned());
            summary.names = names;
            self.mask_text(&mut summary);
            event.summary_length = Some(summary.len());
        }
        self.mask_text(&mut event.text);
        self.mask_file(event.frame_in_file.as_deref_mut());
        self.mask_file(event.last_frame_in_file.as_deref_mut());
    }

    fn mask_cells(&mut self, cells: &mut Cells) {
        for (key, cell) in cells.iter_mut() {
            match cell {
                Cell::Text(filter) if key == "filter" && !filter.starts_with(FRAME_FILTER_PREFIX) => {
                    *cell = Cell::Unknown;
                }
                _ => self.mask_cell(cell),
            }
        }
    }

    fn mask_cell(&mut self, cell: &mut Cell) {
        match cell {
            Cell::Text(text) => self.mask_text(Arc::make_mut(text)),
            Cell::List(items) => {
                for item in Arc::make_mut(items) {
                    self.mask_cell(item);
                }
            }
            Cell::Object(cells) => self.mask_cells(cells),
            Cell::Unknown | Cell::Bool(_) | Cell::Number(_) | Cell::Float(_) => {}
        }
    }

    fn mask_text(&mut self, original: &mut RedactableText) {
        let mut masked = String::new();
        let mut copied = 0;
        for (range, kind) in &original.names {
            masked += &original.text[copied..range.start];
            masked += &self.pseudonym(&original.text[range.clone()], *kind);
            copied = range.end;
        }
        masked += &original.text[copied..];
        *original = masked.into();
    }

    fn pseudonym(&mut self, name: &str, kind: NameKind) -> String {
        if name.is_empty() {
            return String::new();
        }
        let prefix = match kind {
            NameKind::ServerMessage => return OMITTED_MESSAGE.to_owned(),
            NameKind::Topic if INTERNAL_TOPICS.contains(&name) => return name.to_owned(),
            NameKind::Keyword if name.split([' ', ',']).all(is_common) => return name.to_owned(),
            NameKind::Host => "host",
            NameKind::User => "user",
            NameKind::Client => "client",
            NameKind::Group => "group",
            NameKind::Topic => "topic",
            NameKind::Cluster => "cluster",
            NameKind::Id => "id",
            NameKind::Keyword => "name",
            NameKind::File => "file",
            NameKind::Rack => "rack",
            NameKind::Path => "path",
        };
        let numbers = self.numbers.entry(prefix).or_default();
        let next = numbers.len() + 1;
        let number = numbers.entry(name.to_owned()).or_insert(next);
        format!("{prefix}-{number}")
    }
}

/// Whether a word is a common keyword or a version number. A word of four numbers may be an IP address instead.
fn is_common(word: &str) -> bool {
    let is_version = word.split('.').count() <= 3 && word.split('.').all(|part| part.parse::<u8>().is_ok());
    word.is_empty() || is_version || COMMON_KEYWORDS.split(' ').any(|term| term == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_common_keywords_stay_unmasked() {
        let terms = [
            "apache-kafka-java 4.1.0",
            "range, sticky",
            "range, acme",
            "librdkafka 10.0.0.7",
            "range, acme",
        ];
        let mut mask = NameMasker::default();
        let masked = terms.map(|term| mask.pseudonym(term, NameKind::Keyword));
        assert_eq!(
            masked,
            ["apache-kafka-java 4.1.0", "range, sticky", "name-1", "name-2", "name-1"]
        );
    }
}
