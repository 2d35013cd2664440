//! Summaries of BrokerRegistration for the Info column.

use super::errors::write_error;
use super::{endpoint, feature};
use crate::bytes::StructView;
use crate::schema::messages::{BROKER_REGISTRATION_REQUEST as REQUEST, BROKER_REGISTRATION_RESPONSE as RESPONSE};
use crate::util::text::{write_number, write_text};

const BROKER_ID: u16 = REQUEST.ord("BrokerId");
const CLUSTER_ID: u16 = REQUEST.ord("ClusterId");

/// Summarizes a BrokerRegistration request: `, broker 3, cluster 3iGUV1m1HTdSD1vw6s_3qA`.
pub(crate) fn request(request: &StructView, out: &mut String) {
    if let Some(broker) = request.int(BROKER_ID) {
        out.push_str(", broker ");
        write_number(broker, out);
    }
    if let Some(cluster) = request.text(CLUSTER_ID) {
        out.push_str(", cluster ");
        write_text(cluster, out);
    }
}

/// Labels a listener as in `advertised.listeners`: `EXTERNAL://host:9092 (SASL_SSL)`.
pub(crate) fn listener(listener: &StructView, out: &mut String) {
    const NAME: u16 = REQUEST.ord("Listeners.Listener.Name");
    const HOST: u16 = REQUEST.ord("Listeners.Listener.Host");
    const PORT: u16 = REQUEST.ord("Listeners.Listener.Port");
    const SECURITY_PROTOCOL: u16 = REQUEST.ord("Listeners.Listener.SecurityProtocol");

    if let (Some(name), Some(host), Some(port)) = (listener.text(NAME), listener.text(HOST), listener.int(PORT)) {
        endpoint::write(name, host, port, listener.int(SECURITY_PROTOCOL), out);
    }
}

/// Labels a feature that the broker supports: `metadata.version 1-25 (3.0-IV1 to 4.0-IV3)`.
pub(crate) fn supported_feature(feature: &StructView, out: &mut String) {
    const NAME: u16 = REQUEST.ord("Features.Feature.Name");
    const MIN: u16 = REQUEST.ord("Features.Feature.MinSupportedVersion");
    const MAX: u16 = REQUEST.ord("Features.Feature.MaxSupportedVersion");

    feature::write_range(feature.text(NAME), feature.int(MIN), feature.int(MAX), out);
}

/// Summarizes a BrokerRegistration response: the broker epoch, or the error if the registration was rejected.
pub(crate) fn response(response: &StructView, out: &mut String) {
    const ERROR_CODE: u16 = RESPONSE.ord("ErrorCode");
    const BROKER_EPOCH: u16 = RESPONSE.ord("BrokerEpoch");

    if write_error(response.int(ERROR_CODE), out) {
        return;
    }
    if let Some(epoch) = response.int(BROKER_EPOCH) {
        out.push_str(", epoch ");
        write_number(epoch, out);
    }
}
