//! Summaries of ApiVersions.

use std::fmt::Write;

use super::errors::write_error;
use super::feature;
use crate::bytes::StructView;
use crate::schema::messages::{API_VERSIONS_REQUEST as REQUEST, API_VERSIONS_RESPONSE as RESPONSE};
use crate::schema::values::ValueNames;
use crate::util::text::write_text;

/// The maximum number of finalized features that are searched.
const MAX_FEATURES: usize = 64;

/// Summarizes an ApiVersions request: `, apache-kafka-java 4.4.0`.
pub(crate) fn request(request: &StructView, out: &mut String) {
    const NAME: u16 = REQUEST.ord("ClientSoftwareName");
    const VERSION: u16 = REQUEST.ord("ClientSoftwareVersion");

    if let (Some(name), Some(version)) = (request.text(NAME), request.text(VERSION)) {
        out.push_str(", ");
        write_text(name, out);
        out.push(' ');
        write_text(version, out);
    }
}

/// Labels an API in an ApiVersions response: `BrokerRegistration v0-v4`.
pub(crate) fn supported_api(api: &StructView, out: &mut String) {
    const KEY: u16 = RESPONSE.ord("ApiKeys.SupportedApi.ApiKey");
    const MIN: u16 = RESPONSE.ord("ApiKeys.SupportedApi.MinVersion");
    const MAX: u16 = RESPONSE.ord("ApiKeys.SupportedApi.MaxVersion");

    if let (Some(key), Some(min), Some(max)) = (api.int(KEY), api.int(MIN), api.int(MAX)) {
        let _ = match ValueNames::ApiKeys.name_of(key) {
            Some(name) => write!(out, "{name} v{min}-v{max}"),
            None => write!(out, "API key {key} v{min}-v{max}"),
        };
    }
}

/// Labels a supported feature: `group.version 0-1`.
pub(crate) fn supported_feature(supported: &StructView, out: &mut String) {
    const NAME: u16 = RESPONSE.ord("SupportedFeatures.SupportedFeature.Name");
    const MIN: u16 = RESPONSE.ord("SupportedFeatures.SupportedFeature.MinVersion");
    const MAX: u16 = RESPONSE.ord("SupportedFeatures.SupportedFeature.MaxVersion");

    feature::write_range(supported.text(NAME), supported.int(MIN), supported.int(MAX), out);
}

/// Labels a finalized feature: `metadata.version 21 (3.9-IV0)`.
pub(crate) fn finalized_feature(finalized: &StructView, out: &mut String) {
    const NAME: u16 = RESPONSE.ord("FinalizedFeatures.FinalizedFeature.Name");
    const MAX: u16 = RESPONSE.ord("FinalizedFeatures.FinalizedFeature.MaxVersionLevel");
    const MIN: u16 = RESPONSE.ord("FinalizedFeatures.FinalizedFeature.MinVersionLevel");

    feature::write_range(finalized.text(NAME), finalized.int(MIN), finalized.int(MAX), out);
}

/// Summarizes an ApiVersions response with the finalized `metadata.version`, which decides which brokers may register:
/// `, metadata.version 21 (3.9-IV0)`.
pub(crate) fn response(response: &StructView, out: &mut String) {
    const ERROR_CODE: u16 = RESPONSE.ord("ErrorCode");
    const FINALIZED: u16 = RESPONSE.ord("FinalizedFeatures");
    const NAME: u16 = RESPONSE.ord("FinalizedFeatures.FinalizedFeature.Name");

    if write_error(response.int(ERROR_CODE), out) {
        return;
    }
    let mut features = response.structs(FINALIZED).take(MAX_FEATURES);
    if let Some(feature) = features.find(|feature| feature.text(NAME) == Some(crate::schema::METADATA_VERSION)) {
        out.push_str(", ");
        finalized_feature(&feature, out);
    }
}
