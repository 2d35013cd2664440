//! The texts of a column in one buffer, because a table may have millions of short ones.

use std::ops::Index;

/// A list of texts.
#[derive(Debug, Default)]
pub(crate) struct ColumnTexts {
    joined: String,
    /// The position after each text.
    ends: Vec<usize>,
}

impl ColumnTexts {
    pub(super) fn push(&mut self, text: &str) {
        self.joined.push_str(text);
        self.ends.push(self.joined.len());
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        (0..self.ends.len()).map(|index| &self[index])
    }

    /// Replaces each text for which `replacement_of` returns another one.
    pub(super) fn replace(&mut self, mut replacement_of: impl FnMut(&str) -> Option<String>) {
        for text in std::mem::take(self).iter() {
            self.push(replacement_of(text).as_deref().unwrap_or(text));
        }
    }
}

impl Index<usize> for ColumnTexts {
    type Output = str;

    fn index(&self, index: usize) -> &str {
        let start = index.checked_sub(1).map_or(0, |previous| self.ends[previous]);
        &self.joined[start..self.ends[index]]
    }
}
