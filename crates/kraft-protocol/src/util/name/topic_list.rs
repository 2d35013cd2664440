//! Reads the names of topic ids from the output of `kafka-topics.sh --describe` (Kafka's `TopicCommand`).

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use data_encoding::BASE64URL_NOPAD;
use encoding_rs::UTF_8;
use foldhash::HashMap;

/// The names of topic ids that come from a file, and not from a capture.
#[derive(Clone, Debug, Default)]
pub struct TopicList(HashMap<[u8; 16], Arc<[u8]>>);

impl TopicList {
    /// Adds the topics of a file with lines such as `Topic: orders  TopicId: 3iGUV1m1HTdSD1vw6s_3qA`. Other lines are ignored.
    ///
    /// # Errors
    /// If the file cannot be read, has an invalid name or id, or has no id. The message names the file.
    pub fn add_file(&mut self, path: &Path) -> io::Result<()> {
        let result = fs::read(path).and_then(|bytes| self.add_text(&UTF_8.decode(&bytes).0));
        result.map_err(|error| {
            let text = format!("Cannot read topic names from {}: {error}", path.display());
            io::Error::new(error.kind(), text)
        })
    }

    fn add_text(&mut self, text: &str) -> io::Result<()> {
        // Files that were joined keep their byte order marks.
        let text = text.replace('\u{feff}', " ");
        let words = Vec::from_iter(text.split_whitespace());
        let mut has_ids = false;
        for window in words.windows(4) {
            let ["Topic:", name, "TopicId:", id] = window else {
                continue;
            };
            let bytes = BASE64URL_NOPAD.decode(id.as_bytes()).unwrap_or_default();
            let Ok(id) = <[u8; 16]>::try_from(bytes) else {
                return Err(invalid(format!("{id:?} is not a topic id")));
            };
            if !name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
            {
                return Err(invalid(format!("{name:?} is not a topic name")));
            }
            // The zero id stands for none.
            if id != [0; 16] {
                self.0.insert(id, name.as_bytes().into());
                has_ids = true;
            }
        }
        if !has_ids {
            let text = "it has no topic id. Save the output of kafka-topics.sh --describe (Kafka 2.8 or later)";
            return Err(invalid(text));
        }
        Ok(())
    }

    /// Adds a topic.
    pub fn insert(&mut self, id: [u8; 16], name: &[u8]) {
        self.0.insert(id, name.into());
    }

    /// Removes a topic, if it is listed.
    pub fn remove(&mut self, id: [u8; 16]) {
        self.0.remove(&id);
    }

    /// The name of a topic id; `None` if it is not listed.
    pub fn get(&self, id: [u8; 16]) -> Option<Arc<[u8]>> {
        self.0.get(&id).cloned()
    }
}

fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}
