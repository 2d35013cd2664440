//! Replaces the names in a report, so that it can go into a ticket. Each text knows where its names are, so nothing is searched.

use foldhash::HashMap;

use super::Report;
use super::entry::Entry;
use super::rows::{Cell, Cells};
use crate::bytes::name::{NameKind, RedactableText};

/// What stands for the words of a server. They may contain any name.
const LEFT_OUT: &str = "(left out)";
/// The topics of Kafka itself.
const OWN_TOPICS: [&str; 4] = [
    "__consumer_offsets",
    "__transaction_state",
    "__share_group_state",
    "__cluster_metadata",
];
/// The mechanisms, assignors, features, listeners and libraries that are the same at all sites. Any other one may tell the site.
const COMMON_TERMS: &str = "PLAIN SCRAM-SHA-256 SCRAM-SHA-512 GSSAPI OAUTHBEARER AWS_MSK_IAM \
    range roundrobin sticky cooperative-sticky stream uniform \
    metadata.version kraft.version group.version transaction.version share.version streams.version eligible.leader.replicas.version \
    PLAINTEXT SSL SASL_PLAINTEXT SASL_SSL CONTROLLER BROKER INTERNAL EXTERNAL \
    apache-kafka-java librdkafka confluent-kafka-python confluent-kafka-go confluent-kafka-dotnet kafka-python aiokafka sarama kgo";
/// How a filter begins that names only frames.
const OF_FRAMES: &str = "frame.number ";

/// The number that each name has got.
#[derive(Debug, Default)]
pub(crate) struct NameMasker {
    numbers: HashMap<&'static str, HashMap<String, usize>>,
}

impl NameMasker {
    /// Masks a report. What the story has comes first, so that its names have the same numbers with and without the rest.
    pub(crate) fn mask_report(&mut self, report: &mut Report) {
        // A new field must be added here, or this does not compile.
        let Report {
            format: _,
            version: _,
            verdict: _,
            masked,
            capture: _,
            problems,
            resolved,
            notes,
            not_read,
            events,
            tables,
            timeline,
        } = report;
        *masked = true;
        let mut entries: Vec<&mut Entry> = problems.iter_mut().chain(resolved).chain(notes).collect();
        entries.iter_mut().for_each(|entry| self.mask_entry(entry));
        not_read.iter_mut().for_each(|it| self.prose(&mut it.text));
        events.iter_mut().for_each(|it| self.prose(&mut it.text));
        for exhibit in entries.into_iter().flat_map(|entry| &mut entry.proof) {
            [&mut exhibit.client, &mut exhibit.server, &mut exhibit.text]
                .into_iter()
                .for_each(|it| self.prose(it));
        }
        timeline.lanes.iter_mut().for_each(|lane| self.prose(&mut lane.name));
        timeline.lags.iter_mut().for_each(|it| self.prose(&mut it.group));
        tables.values_mut().flatten().for_each(|row| self.cells(row));
    }

    /// Masks an entry, but not its proof.
    pub(crate) fn mask_entry(&mut self, entry: &mut Entry) {
        [&mut entry.text, &mut entry.remedy]
            .into_iter()
            .chain(&mut entry.who)
            .for_each(|it| self.prose(it));
        self.cells(&mut entry.values);
        if !entry.filter.starts_with(OF_FRAMES) {
            entry.filter = match (entry.first_frame, entry.last_frame) {
                (first, last) if first == last => format!("{OF_FRAMES}== {first}"),
                (first, last) => format!("{OF_FRAMES}in {{{first}, {last}}}"),
            };
        }
    }

    fn cells(&mut self, cells: &mut Cells) {
        for (key, cell) in cells.iter_mut() {
            match cell {
                Cell::Text(filter) if key == "filter" && !filter.starts_with(OF_FRAMES) => *cell = Cell::Unknown,
                Cell::Text(text) => self.prose(text),
                Cell::Unknown | Cell::Number(_) | Cell::Seconds(_) => {}
            }
        }
    }

    fn prose(&mut self, prose: &mut RedactableText) {
        let mut masked = String::new();
        let mut end = 0;
        for (bytes, kind) in &prose.names {
            masked += &prose.text[end..bytes.start];
            masked += &self.name(&prose.text[bytes.clone()], *kind);
            end = bytes.end;
        }
        *prose = (masked + &prose.text[end..]).into();
    }

    fn name(&mut self, name: &str, kind: NameKind) -> String {
        let prefix = match kind {
            _ if name.is_empty() => return String::new(),
            NameKind::ServerMessage => return LEFT_OUT.to_owned(),
            NameKind::Topic if OWN_TOPICS.contains(&name) => return name.to_owned(),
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
        };
        let numbers = self.numbers.entry(prefix).or_default();
        let next = numbers.len() + 1;
        format!("{prefix}-{}", numbers.entry(name.to_owned()).or_insert(next))
    }
}

/// Whether a word is a common term or a version. With four numbers, it may be an address.
fn is_common(word: &str) -> bool {
    let is_version = word.split('.').count() <= 3 && word.split('.').all(|part| part.parse::<u8>().is_ok());
    word.is_empty() || is_version || COMMON_TERMS.split(' ').any(|term| term == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_stays_only_if_all_sites_have_it() {
        let terms = [
            "apache-kafka-java 4.1.0",
            "range, sticky",
            "range, acme",
            "librdkafka 10.0.0.7",
            "range, acme",
        ];
        let mut mask = NameMasker::default();
        let masked = terms.map(|term| mask.name(term, NameKind::Keyword));
        assert_eq!(
            masked,
            ["apache-kafka-java 4.1.0", "range, sticky", "name-1", "name-2", "name-1"]
        );
    }
}
