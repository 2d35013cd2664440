//! The API versions that are newer than the schema, but were read because they fit its layout.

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
