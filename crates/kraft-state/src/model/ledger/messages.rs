//! The messages that show something, in bounded memory.

use kraft_protocol::util::PduRef;

use crate::model::occurrences::Occurrences;

/// The number of messages that are listed, which is that of the frames in an entry of the report. Further ones are only counted.
const MAX_LISTED: usize = 1000;

/// A set of messages.
#[derive(Clone, Debug, Default)]
pub struct Messages {
    /// In the order of the capture.
    listed: Vec<PduRef>,
    unlisted: Option<Occurrences<PduRef>>,
}

impl Messages {
    pub(crate) fn add(&mut self, message: PduRef) {
        let Err(index) = self.listed.binary_search_by_key(&message.pdu, |known| known.pdu) else {
            return;
        };
        match &mut self.unlisted {
            _ if self.listed.len() < MAX_LISTED => self.listed.insert(index, message),
            Some(unlisted) if unlisted.last.pdu >= message.pdu => {}
            unlisted => *unlisted = Some(Occurrences::after(*unlisted, message)),
        }
    }

    pub(crate) fn merge(&mut self, other: &Messages) {
        for message in &other.listed {
            self.add(*message);
        }
        self.unlisted = self.unlisted.or(other.unlisted);
    }

    /// Whether there is no message.
    pub const fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }

    /// Each listed message by itself, and then all others together.
    pub fn iter(&self) -> impl Iterator<Item = Occurrences<PduRef>> {
        self.listed.iter().copied().map(Occurrences::once).chain(self.unlisted)
    }
}
