//! The API versions that are newer than the schema, but were read because they fit its layout.

use kraft_protocol::schema;
use kraft_state::State;

/// A version of an API that is unknown here, and whose messages exactly fit an older layout.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct NewerVersion {
    /// Kafka's name of the API.
    pub api: String,
    /// The version in the capture.
    pub api_version: i16,
    /// The version whose layout was used.
    pub layout_version: i16,
    /// The number of requests and responses that were read this way.
    pub messages: u64,
    /// Whether their strings and bytes are hidden, because the API carries secrets or configs.
    pub strings_hidden: bool,
}

impl NewerVersion {
    /// All such versions in the capture, in the order of their API keys.
    pub(crate) fn all(state: &State) -> Vec<NewerVersion> {
        let counts = state.capture.coverage.older_layouts.iter();
        let versions = counts.filter_map(|(&(key, api_version), &messages)| {
            let api = schema::api(key)?;
            Some(NewerVersion {
                api: api.name.to_owned(),
                api_version,
                layout_version: api.versions().last,
                messages,
                strings_hidden: api.carries_secrets(),
            })
        });
        versions.collect()
    }
}
