//! Reads ApiVersions messages: the software of a client, and the APIs and features of a server.

use kraft_protocol::schema::messages::{
    API_VERSIONS_REQUEST as REQUEST, BROKER_REGISTRATION_REQUEST, FETCH_REQUEST, METADATA_REQUEST,
};
use kraft_protocol::schema::{ApiVersion, Versions, removed_in_kafka_4};
use kraft_protocol::util::{Name, NameKind, NameTable, PduId};
use kraft_protocol::views::{ApiVersionsRequest, ApiVersionsResponse, api_versions_response};

/// The maximum number of APIs that are read from a response. Kafka has about ninety.
const MAX_APIS: usize = 200;
/// The maximum number of finalized features per cluster. Each registration is compared with all of them. Kafka has
/// seven.
pub(crate) const MAX_FEATURES: usize = 64;

/// The APIs that a server supports.
#[derive(Clone, Debug)]
pub struct ApiVersions {
    /// The ApiVersions response.
    pub response: PduId,
    /// The supported API keys in ascending order, each with its versions.
    apis: Box<[(i16, Versions)]>,
    /// Whether the server lacks the old versions that Kafka 4 has removed.
    pub is_kafka_4: bool,
    /// Whether the server is so old that it supports an API only in versions that Kafka 4 has removed.
    pub(crate) forces_removed_versions: bool,
}

impl ApiVersions {
    /// Reads the ApiVersions response in the PDU `response`.
    pub fn read(view: ApiVersionsResponse, response: PduId) -> ApiVersions {
        let mut versions = ApiVersions {
            response,
            apis: Box::default(),
            is_kafka_4: false,
            forces_removed_versions: false,
        };
        let mut apis = Vec::new();
        for api in view.api_keys().take(MAX_APIS) {
            let (Some(key), Some(min), Some(max)) = (api.api_key(), api.min_version(), api.max_version()) else {
                continue;
            };
            apis.push((key, Versions::range(min, max)));
            let is_removed = |version| removed_in_kafka_4(ApiVersion::new(key, version)).is_some();
            versions.forces_removed_versions |= is_removed(max);
            // Test Fetch and not Produce: Kafka 4 still lists Produce v0, because some clients need to see it there.
            if key == FETCH_REQUEST.key && !is_removed(min) {
                versions.is_kafka_4 = true;
            }
        }
        apis.sort_unstable_by_key(|(key, _)| *key);
        versions.apis = apis.into();
        versions
    }

    /// Whether the server supports the API with this key.
    pub fn supports(&self, key: i16) -> bool {
        self.versions_of(key).is_some()
    }

    /// The supported versions of the API with this key, or `None` if the server does not list it.
    pub fn versions_of(&self, key: i16) -> Option<Versions> {
        let index = self.apis.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        let (_, versions) = self.apis[index];
        Some(versions)
    }

    /// Whether the server has said that it does not accept a request with this API key and version. It accepts
    /// ApiVersions in any version.
    pub fn rules_out(&self, ApiVersion { key, version }: ApiVersion) -> bool {
        let is_offered = self.versions_of(key).is_some_and(|versions| versions.contains(version));
        // A list that does not even have ApiVersions is not complete.
        !is_offered && key != REQUEST.key && self.supports(REQUEST.key) && self.apis.len() < MAX_APIS
    }

    /// Whether these are the APIs of a controller listener.
    pub fn is_controller_listener(&self) -> bool {
        self.supports(BROKER_REGISTRATION_REQUEST.key) && !self.supports(METADATA_REQUEST.key)
    }
}

/// A Kafka release, as its major and minor version: `3.7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub u8, pub u8);

impl Release {
    /// Parses the start of a version such as `3.7.1` or `3.7-IV4`. Returns `None` unless it starts with two numbers.
    pub fn parse(version: &[u8]) -> Option<Release> {
        let number = |digits: &[u8]| std::str::from_utf8(digits).ok()?.parse().ok();
        let mut parts = version.split(|byte| !byte.is_ascii_digit());
        let major = number(parts.next()?)?;
        let minor = number(parts.next()?)?;
        Some(Release(major, minor))
    }
}

/// The finalized features in an ApiVersions response (KIP-584), each with its level.
///
/// Returns `None` if the server has not read the metadata log yet.
pub(crate) fn finalized_features(response: ApiVersionsResponse, names: &NameTable) -> Option<Vec<(Name, i16)>> {
    if response.finalized_features_epoch()? < 0 {
        return None;
    }

    let read_feature = |feature: api_versions_response::FinalizedFeature| {
        let name = names.intern(NameKind::Keyword, feature.name()?);
        let level = feature.max_version_level()?;
        Some((name, level))
    };
    Some(
        response
            .finalized_features()
            .take(MAX_FEATURES)
            .filter_map(read_feature)
            .collect(),
    )
}

/// The software that a client names in its ApiVersions request (KIP-511).
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientSoftware {
    /// The name and the version, such as `librdkafka 2.6.0`.
    pub(crate) name: Name,
    /// The Kafka release, if the software is Apache Kafka's Java client.
    pub(crate) release: Option<Release>,
}

/// Reads the software in an ApiVersions request. Returns `None` for versions of the request that do not name it.
pub(crate) fn client_software(request: ApiVersionsRequest, names: &NameTable) -> Option<ClientSoftware> {
    let name = request.client_software_name()?;
    let version = request.client_software_version()?;
    Some(ClientSoftware {
        name: names.intern(NameKind::Keyword, &[name, b" ", version].concat()),
        release: if name == b"apache-kafka-java" {
            Release::parse(version)
        } else {
            None
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_their_numbers() {
        let release = |version: &str| Release::parse(version.as_bytes());
        assert!(release("3.9.1") < release("3.10-IV0"));
        assert!(release("4.0.0") > release("3.9"));
        assert_eq!(release("3.7-IV4"), release("3.7.1"));
        for invalid in ["", "x", "3", "300.1"] {
            assert_eq!(release(invalid), None);
        }
    }
}
