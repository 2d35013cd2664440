//! Compares the report of an extract with that of its source.

use std::collections::BTreeMap;

use kraft_protocol::util::RedactableText;
use kraft_report::{Entry, Report};

/// The reports of a capture and of its extract.
pub(super) struct Comparison<'a> {
    pub(super) source: &'a Report,
    pub(super) written: &'a Report,
    /// The original of each name that is made up in `written`.
    pub(super) originals: &'a BTreeMap<String, String>,
}

impl Comparison<'_> {
    /// A sentence for each of the `wanted` entries that the extract lacks, and for each problem that only it has.
    pub(super) fn changed_entries(&self, wanted: &[Entry]) -> Vec<String> {
        let mut sentences = Vec::new();
        for entry in wanted {
            let (noun, shown) = if self.source.warnings.contains(entry) {
                ("warning", &self.written.warnings)
            } else {
                ("problem", &self.written.problems)
            };
            if !shown.iter().any(|new| self.is_same(entry, new)) {
                sentences.push(format!(
                    "The extract does not show this {noun} in the same way: {}.",
                    entry.text
                ));
            }
        }
        for new in &self.written.problems {
            let mut known = self.source.problems.iter().flat_map(Entry::with_related);
            if !known.any(|old| self.is_same(old, new)) {
                sentences.push(format!(
                    "Only the extract has this problem, so ignore it: {}.",
                    new.text
                ));
            }
        }
        sentences
    }

    /// A sentence for each reason why only the extract is not read completely.
    pub(super) fn new_unread_parts(&self) -> impl Iterator<Item = String> {
        let parts = self.written.not_read.iter();
        let new = parts.filter(|new| self.source.not_read.iter().all(|old| old.reason != new.reason));
        new.map(|part| format!("Only the extract has this part that is not read: {}.", part.text))
    }

    /// Whether two entries have the same cause and party, whatever their numbers are.
    fn is_same(&self, old: &Entry, new: &Entry) -> bool {
        let has_component = || {
            old.component.kind == new.component.kind && old.component.name.text == self.original(&new.component.name)
        };
        let has_party = || {
            let mut parties = new.who.iter().map(|who| self.original(who));
            parties.any(|party| old.who.iter().any(|who| who.text == party))
        };
        old.rule == new.rule && (has_component() || has_party())
    }

    fn original(&self, made_up: &RedactableText) -> String {
        let mut text = made_up.text.clone();
        for (range, _) in made_up.names.iter().rev() {
            if let Some(original) = self.originals.get(&made_up.text[range.clone()]) {
                text.replace_range(range.clone(), original);
            }
        }
        text
    }
}
