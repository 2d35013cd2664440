//! What is known about a connection.

use super::text::Text;
use crate::bytes::pdu::PduId;
use crate::net::tcp::NextInLogin;

/// The APIs that a server supports.
#[derive(Clone, Copy, Debug)]
pub struct SupportedApis {
    /// The ApiVersions response.
    pub seen: PduId,
    /// The API keys, as bits.
    pub keys: u128,
    /// Whether old versions are missing that Kafka 4 has dropped.
    pub is_kafka_4: bool,
}

impl SupportedApis {
    /// Whether the server supports an API.
    pub fn has(&self, key: i16) -> bool {
        u32::try_from(key).ok().and_then(|key| self.keys.checked_shr(key)).is_some_and(|keys| keys & 1 == 1)
    }
}

/// A release of Kafka: `3.7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(u8, u8);

impl Release {
    /// The release in a version such as `3.7.1` or `3.7-IV4`.
    pub fn of(version: &[u8]) -> Option<Release> {
        let mut numbers =
            version.split(|byte| !byte.is_ascii_digit()).map(|digits| std::str::from_utf8(digits).ok()?.parse().ok());
        Some(Release(numbers.next()??, numbers.next()??))
    }
}

impl std::fmt::Display for Release {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

/// What is known about a connection.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// The cluster of the last registration on the connection, or else of the first request with a cluster id.
    pub cluster: Option<Text>,
    /// The node that the client is connected to.
    pub node: Option<i32>,
    /// The node that reads the metadata log on the connection.
    pub replica: Option<i32>,
    /// The finalized features from the controller, and the response with them.
    pub finalized: Option<(PduId, Vec<(Text, i16)>)>,
    /// The APIs that the server supports.
    pub offer: Option<SupportedApis>,
    /// The release of the client, if it is Kafka's own.
    pub release: Option<Release>,
    /// The software of the client and its version, if it says so: `librdkafka 2.6.0`.
    pub software: Option<Text>,
    /// The SASL mechanism that the client requested.
    pub mechanism: Option<Text>,
    /// The SASL user, if the mechanism reveals it.
    pub user: Option<Text>,
    /// Who has to send the next message, if a SASL login has not ended.
    pub login: Option<NextInLogin>,
    /// For how many seconds the token of this login has been expired.
    pub token_late_s: Option<i64>,
    /// When the SASL session expires, and the response that says so.
    pub expires: Option<(i64, PduId)>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_their_numbers() {
        let of = |version: &str| Release::of(version.as_bytes());
        assert!(of("3.9.1") < of("3.10-IV0") && of("3.7-IV4") == of("3.7.1") && of("4.0.0") > of("3.9"));
        assert_eq!(of("3.7.1").map(|release| release.to_string()).as_deref(), Some("3.7"));
        assert!(["", "x", "3", "300.1"].iter().all(|version| of(version).is_none()));
    }
}
