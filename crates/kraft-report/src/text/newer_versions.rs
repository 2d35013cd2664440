//! The line of a report that lists the versions that were read with an older layout.

use crate::{NewerVersion, Report};

impl Report {
    /// `Newer versions were read with the last known layout: Fetch v19, CreateTopics v8 (names and texts hidden).`
    pub(crate) fn newer_versions_line(&self) -> Option<String> {
        if self.newer_versions.is_empty() {
            return None;
        }
        let describe = |newer: &NewerVersion| {
            let limit = if newer.strings_hidden {
                " (names and texts hidden)"
            } else {
                ""
            };
            format!("{} v{}{limit}", newer.api, newer.api_version)
        };
        let versions = Vec::from_iter(self.newer_versions.iter().map(describe)).join(", ");
        Some(format!(
            "Newer versions were read with the last known layout: {versions}."
        ))
    }
}
