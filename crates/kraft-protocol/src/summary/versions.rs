//! Summaries of ApiVersions.

use std::fmt::Write;

use super::errors::write_error;
use super::feature;
use crate::schema::values::ValueNames;
use crate::util::text::write_text;
use crate::views::{ApiVersionsRequest, ApiVersionsResponse, api_versions_response};

/// The maximum number of finalized features that are searched.
const MAX_FEATURES: usize = 64;

/// Summarizes an ApiVersions request: `, apache-kafka-java 4.4.0`.
pub(crate) fn request(request: ApiVersionsRequest, out: &mut String) {
    if let (Some(name), Some(version)) = (request.client_software_name(), request.client_software_version()) {
        out.push_str(", ");
        write_text(name, out);
        out.push(' ');
        write_text(version, out);
    }
}

/// Labels an API in an ApiVersions response: `BrokerRegistration v0-v4`.
pub(crate) fn supported_api(api: api_versions_response::SupportedApi, out: &mut String) {
    if let (Some(key), Some(min), Some(max)) = (api.api_key(), api.min_version(), api.max_version()) {
        let _ = match ValueNames::ApiKeys.name_of(key.into()) {
            Some(name) => write!(out, "{name} v{min}-v{max}"),
            None => write!(out, "API key {key} v{min}-v{max}"),
        };
    }
}

/// Labels a supported feature: `group.version 0-1`.
pub(crate) fn supported_feature(supported: api_versions_response::SupportedFeature, out: &mut String) {
    feature::write_range(supported.name(), supported.min_version(), supported.max_version(), out);
}

/// Labels a finalized feature: `metadata.version 21 (3.9-IV0)`.
pub(crate) fn finalized_feature(finalized: api_versions_response::FinalizedFeature, out: &mut String) {
    feature::write_range(
        finalized.name(),
        finalized.min_version_level(),
        finalized.max_version_level(),
        out,
    );
}

/// Summarizes an ApiVersions response with the finalized `metadata.version`, which decides which brokers may register:
/// `, metadata.version 21 (3.9-IV0)`.
pub(crate) fn response(response: ApiVersionsResponse, out: &mut String) {
    if write_error(response.error_code(), out) {
        return;
    }
    let mut features = response.finalized_features().take(MAX_FEATURES);
    if let Some(feature) = features.find(|feature| feature.name() == Some(crate::schema::METADATA_VERSION)) {
        out.push_str(", ");
        finalized_feature(feature, out);
    }
}
