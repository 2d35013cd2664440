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

/// A function that gets a topic id without a name, and reads on until that id has one. It returns `None` if the
/// captures cannot be read again.
pub(crate) type NameSearch = Box<dyn FnMut([u8; 16]) -> Option<FoundNames>>;

/// A function that gets the first topic id without a name in a stream, and its frame.
pub(crate) type NameWarning = Box<dyn FnOnce([u8; 16], u32)>;

/// Decides when to search, and whose names an export uses.
#[derive(Default)]
pub(crate) struct NameLookahead {
    /// `None` if there is nothing more to find.
    search: Option<NameSearch>,
    /// The last frame of the search, as long as it has paused ahead of the export.
    paused_at: Option<u32>,
    warning: Option<NameWarning>,
}

impl NameLookahead {
    pub(crate) fn searching(search: NameSearch) -> NameLookahead {
        NameLookahead {
            search: Some(search),
            ..NameLookahead::default()
        }
    }

    /// For a stream, which cannot be searched.
    pub(crate) fn warning(warning: NameWarning) -> NameLookahead {
        NameLookahead {
            warning: Some(warning),
            ..NameLookahead::default()
        }
    }

    /// Whether an id without a name may still cause a search or a warning.
    pub(crate) const fn is_active(&self) -> bool {
        self.search.is_some() || self.warning.is_some()
    }

    /// Looks for the names of the topic ids in a PDU that is about to be exported, and of those `in_records`.
    pub(crate) fn name_topics(&mut self, pdu: &Pdu, tape: &Tape, in_records: Vec<[u8; 16]>, analysis: &mut Analysis) {
        let frame = pdu.frame.frame;
        // From here on, the export knows more than the search.
        if self.paused_at.take_if(|last| *last < frame).is_some() {
            analysis.set_names_ahead(None);
        }
        for id in topic_ids(pdu, tape).chain(in_records) {
            // A later message also overrules a name that the user has listed.
            if id == METADATA_TOPIC_ID || analysis.state().topic_names().topic_name(id).is_some() {
                continue;
            }
            let is_unnamed = |_: &mut NameWarning| analysis.read_topic_name(id, |_| ()).is_none();
            if let Some(warn) = self.warning.take_if(is_unnamed) {
                warn(id, frame);
            }
            let Some(search) = &mut self.search else { continue };
            let found = search(id);
            self.paused_at = found.as_ref().and_then(|found| found.last_frame);
            if self.paused_at.is_none() {
                self.search = None;
            }
            analysis.set_names_ahead(found.map(|found| found.table));
        }
    }
}
