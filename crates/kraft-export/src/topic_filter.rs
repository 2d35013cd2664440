//! Selects the topics of an export by name or by id.

use std::collections::BTreeSet;
use std::io;

use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::util::text::kafka_uuid;
use kraft_protocol::util::{Name, NameTable};
use kraft_report::not_read::describe_unnamed_topics;
use kraft_report::{Narrowing, NotRead, Scope};
use kraft_state::State;

/// The topics that the user has named. The default selects all.
#[derive(Clone, Debug, Default)]
pub struct TopicFilter {
    /// Each name or id, and whether it has selected anything.
    wanted: Vec<(String, bool)>,
}

impl TopicFilter {
    /// Adds the name of a topic, or its id in Kafka's form.
    pub fn add(&mut self, topic: String) {
        self.wanted.push((topic, false));
    }

    /// Whether all topics are selected.
    pub(crate) fn is_empty(&self) -> bool {
        self.wanted.is_empty()
    }

    /// Whether a topic is selected by something that cannot be an id.
    pub fn has_names(&self) -> bool {
        self.wanted.iter().any(|(topic, _)| !may_be_id(topic))
    }

    /// Whether the metadata log is selected by its name or its id.
    pub(crate) fn names_metadata_log(&self) -> bool {
        let id = kafka_uuid(METADATA_TOPIC_ID);
        let mut topics = self.wanted.iter();
        topics.any(|(topic, _)| topic.as_bytes() == METADATA_TOPIC || *topic == *id)
    }

    /// A name or an id that has selected nothing so far.
    pub fn first_unused(&self) -> Option<&str> {
        let (topic, _) = self.wanted.iter().find(|(_, has_selected)| !has_selected)?;
        Some(topic)
    }

    /// Whether a partition in Kafka's files is selected.
    pub fn selects_stored(&mut self, name: Option<&str>, id: Option<&str>) -> bool {
        let [by_name, by_id] = [name, id].map(|topic| topic.is_some_and(|topic| self.selects(topic.as_bytes())));
        self.is_empty() || by_name || by_id
    }

    /// Whether the topic with this name or id is selected.
    pub(crate) fn selects(&mut self, topic: &[u8]) -> bool {
        let mut is_selected = self.is_empty();
        for (wanted, has_selected) in &mut self.wanted {
            if wanted.as_bytes() == topic {
                *has_selected = true;
                is_selected = true;
            }
        }
        is_selected
    }

    /// Describes the placeholders of skipped topic ids, except for those that have turned out to belong to other topics.
    pub(crate) fn describe_skipped(&self, ids: &BTreeSet<Name>, names: &NameTable) -> Option<NotRead> {
        let may_be_wanted = |id: &Name| {
            let name = names.resolve_placeholder(*id);
            name == *id
                || self
                    .wanted
                    .iter()
                    .any(|(topic, _)| names.equals(name, topic.as_bytes()))
        };
        let ids: Vec<Name> = ids.iter().copied().filter(may_be_wanted).collect();
        describe_unnamed_topics(&ids, names)
    }

    /// Checks the names at the end of the capture. All names pass unless `not_read` is empty, because the unread parts
    /// may have had any topic.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if the capture has no such topic. The error suggests similar names.
    pub fn require_known(&self, not_read: &[NotRead], state: &State) -> io::Result<()> {
        let mut narrowing = Narrowing::default();
        for (topic, has_selected) in &self.wanted {
            if !has_selected && !may_be_id(topic) && not_read.is_empty() {
                narrowing.topics.push(topic.clone());
            }
        }
        Scope::new(&narrowing, state).map(drop)
    }
}

/// Whether a text is 16 bytes in base64. Unlike most names, practically all ids have a capital letter.
fn may_be_id(topic: &str) -> bool {
    topic.contains(char::is_uppercase)
        && data_encoding::BASE64URL_NOPAD
            .decode(topic.as_bytes())
            .is_ok_and(|bytes| bytes.len() == 16)
}
