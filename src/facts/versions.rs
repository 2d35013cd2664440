//! Reads ApiVersions: the software of a client, and what a server supports.

use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::pdu::PduId;
use crate::bytes::tape::StructView;
use crate::schema::messages::{
    API_VERSIONS_REQUEST as REQUEST, API_VERSIONS_RESPONSE as RESPONSE, BROKER_REGISTRATION_REQUEST, FETCH_REQUEST,
    METADATA_REQUEST,
};

/// The maximum number of APIs that are read. Kafka has about ninety.
const MOST_APIS: usize = 200;
/// The maximum number of finalized features per cluster. Each registration is compared with all of them. Kafka has seven.
pub(crate) const MAX_FEATURES: usize = 64;

/// The APIs that a server supports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ApiVersions {
    /// The ApiVersions response.
    pub(crate) response: PduId,
    /// The API keys, as bits.
    pub(crate) keys: u128,
    /// Whether old versions are missing that Kafka 4 has dropped.
    pub(crate) is_kafka_4: bool,
}

impl ApiVersions {
    /// Whether the server supports an API.
    pub(crate) fn supports(&self, key: i16) -> bool {
        u32::try_from(key)
            .ok()
            .and_then(|key| self.keys.checked_shr(key))
            .is_some_and(|keys| keys & 1 == 1)
    }

    /// Whether they are those of a controller's listener.
    pub(crate) fn is_controller_listener(&self) -> bool {
        self.supports(BROKER_REGISTRATION_REQUEST.key) && !self.supports(METADATA_REQUEST.key)
    }
}

/// A release of Kafka: `3.7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release(pub(crate) u8, pub(crate) u8);

impl Release {
    /// The release in a version such as `3.7.1` or `3.7-IV4`.
    pub(crate) fn parse(version: &[u8]) -> Option<Release> {
        let mut numbers = version
            .split(|byte| !byte.is_ascii_digit())
            .map(|digits| std::str::from_utf8(digits).ok()?.parse().ok());
        Some(Release(numbers.next()??, numbers.next()??))
    }
}

impl ApiVersions {
    /// Reads the response `seen`.
    pub(crate) fn read(view: &StructView, seen: PduId) -> ApiVersions {
        const APIS: u16 = RESPONSE.ord("ApiKeys");
        const KEY: u16 = RESPONSE.ord("ApiKeys.SupportedApi.ApiKey");
        const MIN: u16 = RESPONSE.ord("ApiKeys.SupportedApi.MinVersion");
        let mut offer = ApiVersions {
            response: seen,
            keys: 0,
            is_kafka_4: false,
        };
        for api in view.structs(APIS).take(MOST_APIS) {
            let Some(key) = api.int(KEY).and_then(|key| u32::try_from(key).ok()) else {
                continue;
            };
            offer.keys |= 1_u128.checked_shl(key).unwrap_or(0);
            // Kafka 4 supports Fetch only from v4 on (KIP-896).
            offer.is_kafka_4 |= key == FETCH_REQUEST.key as u32 && api.int(MIN) >= Some(4);
        }
        offer
    }
}

/// The finalized features in a response, with their levels. `None` if the controller has not read the metadata log yet.
pub(crate) fn finalized_features(view: &StructView, names: &NameTable) -> Option<Vec<(Name, i16)>> {
    const NAME: u16 = RESPONSE.ord("FinalizedFeatures.FinalizedFeature.Name");
    const LEVEL: u16 = RESPONSE.ord("FinalizedFeatures.FinalizedFeature.MaxVersionLevel");
    view.int(const { RESPONSE.ord("FinalizedFeaturesEpoch") })
        .filter(|epoch| *epoch >= 0)?;
    let features = view
        .structs(const { RESPONSE.ord("FinalizedFeatures") })
        .take(MAX_FEATURES);
    let level = |feature: StructView| {
        Some((
            names.intern(NameKind::Keyword, feature.text(NAME)?),
            feature.int(LEVEL)?.try_into().ok()?,
        ))
    };
    Some(features.filter_map(level).collect())
}

/// The software of a client and its version: `librdkafka 2.6.0`. If that is Kafka's own client, also the release.
pub(crate) fn client_software(view: &StructView, names: &NameTable) -> Option<(Name, Option<Release>)> {
    let name = view.text(const { REQUEST.ord("ClientSoftwareName") })?;
    let version = view.text(const { REQUEST.ord("ClientSoftwareVersion") })?;
    let release = Release::parse(version).filter(|_| name == b"apache-kafka-java");
    Some((
        names.intern(NameKind::Keyword, &[name, b" ", version].concat()),
        release,
    ))
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_their_numbers() {
        let of = |version: &str| Release::parse(version.as_bytes());
        assert!(of("3.9.1") < of("3.10-IV0") && of("3.7-IV4") == of("3.7.1") && of("4.0.0") > of("3.9"));
        assert!(["", "x", "3", "300.1"].iter().all(|version| of(version).is_none()));
    }
}
