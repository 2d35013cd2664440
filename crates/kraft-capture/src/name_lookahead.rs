//! Gives an export the names of topic ids that only later frames have.
//!
//! At an id without a name, a second reader searches the same files until it has that name. Clients ask for metadata every
//! few minutes, so it seldom has to read a large capture to its end.

use kraft_analysis::{Analysis, Pdu, topic_ids};
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::METADATA_TOPIC_ID;
use kraft_protocol::util::NameTable;

/// The names that the second reader has found so far.
pub(crate) struct FoundNames {
    pub(crate) table: Box<NameTable>,
    /// The last frame that it has read. `None` if it has read all.
    pub(crate) last_frame: Option<u32>,
}

/// A function that gets a topic id without a name and its frame, and reads on until that id has one. It returns `None` if the
/// captures cannot be read again.
pub(crate) type NameSearch = Box<dyn FnMut([u8; 16], u32) -> Option<FoundNames>>;

/// Decides when to search, and whose names an export uses.
#[derive(Default)]
pub(crate) struct NameLookahead {
    /// `None` if there is nothing more to find.
    search: Option<NameSearch>,
    /// The last frame of the search, as long as it has paused ahead of the export.
    paused_at: Option<u32>,
}

impl NameLookahead {
    pub(crate) fn new(search: NameSearch) -> NameLookahead {
        NameLookahead {
            search: Some(search),
            paused_at: None,
        }
    }

    /// Whether a search may still find names.
    pub(crate) const fn can_search(&self) -> bool {
        self.search.is_some()
    }

    /// Looks for the names of the topic ids in a PDU that is about to be exported.
    pub(crate) fn name_topics(&mut self, pdu: &Pdu, tape: &Tape, analysis: &mut Analysis) {
        let frame = pdu.frame.frame;
        // From here on, the export knows more than the search.
        if self.paused_at.take_if(|last| *last < frame).is_some() {
            analysis.set_names_ahead(None);
        }
        for id in topic_ids(pdu, tape) {
            // A later message also overrules a name that the user has listed.
            if id == METADATA_TOPIC_ID || analysis.state().topic_names().topic_name(id).is_some() {
                continue;
            }
            let Some(search) = &mut self.search else { return };
            let found = search(id, frame);
            self.paused_at = found.as_ref().and_then(|found| found.last_frame);
            if self.paused_at.is_none() {
                self.search = None;
            }
            analysis.set_names_ahead(found.map(|found| found.table));
        }
    }
}
