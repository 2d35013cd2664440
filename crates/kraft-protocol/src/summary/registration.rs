//! Summaries of BrokerRegistration for the Info column.

use super::errors::write_error;
use super::{endpoint, feature, phrases};
use crate::util::text::{write_number, write_text};
use crate::views::{BrokerRegistrationRequest, BrokerRegistrationResponse, broker_registration_request};

/// Summarizes a BrokerRegistration request: `, broker 3, cluster 3iGUV1m1HTdSD1vw6s_3qA, INTERNAL://host:9092 (SSL)`.
/// The first listener tells apart two brokers with the same id.
pub(crate) fn request(request: BrokerRegistrationRequest, out: &mut String) {
    if let Some(broker) = request.broker_id() {
        out.push_str(", broker ");
        write_number(broker, out);
    }
    if let Some(cluster) = request.cluster_id() {
        out.push_str(", cluster ");
        write_text(cluster, out);
    }
    if let Some(first) = request.listeners().next() {
        out.push_str(", ");
        listener(first, out);
        phrases::write_and_more(phrases::array_length(request.listeners()), "listener", "listeners", out);
    }
}

/// Labels a listener as in `advertised.listeners`: `EXTERNAL://host:9092 (SASL_SSL)`.
pub(crate) fn listener(listener: broker_registration_request::Listener, out: &mut String) {
    if let (Some(name), Some(host), Some(port)) = (listener.name(), listener.host(), listener.port()) {
        let protocol = listener.security_protocol().map(i64::from);
        endpoint::write(name, host, port.into(), protocol, out);
    }
}

/// Labels a feature that the broker supports: `metadata.version 1-25 (3.0-IV1 to 4.0-IV3)`.
pub(crate) fn supported_feature(feature: broker_registration_request::Feature, out: &mut String) {
    feature::write_range(
        feature.name(),
        feature.min_supported_version(),
        feature.max_supported_version(),
        out,
    );
}

/// Summarizes a BrokerRegistration response: the broker epoch, or the error if the registration was rejected.
pub(crate) fn response(response: BrokerRegistrationResponse, out: &mut String) {
    if write_error(response.error_code(), out) {
        return;
    }
    if let Some(epoch) = response.broker_epoch() {
        out.push_str(", epoch ");
        write_number(epoch, out);
    }
}
