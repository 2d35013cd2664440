//! Summaries of requests to the active controller: controller registrations, partitions, producer ids and features.

use std::fmt::Write;

use super::context::SummaryContext;
use super::errors::write_errors;
use super::{endpoint, feature, partitions, phrases};
use crate::schema::METADATA_VERSION;
use crate::schema::values::{UPGRADE_TYPES, enum_name};
use crate::util::text::write_text;
use crate::views::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterPartitionRequest, AlterPartitionResponse,
    ControllerRegistrationRequest, UpdateFeaturesRequest, UpdateFeaturesResponse, View,
};

/// Summarizes a ControllerRegistration request: `, controller 2, CONTROLLER://host:9093 (PLAINTEXT)`.
pub(crate) fn controller_registration_request(request: ControllerRegistrationRequest, out: &mut String) {
    phrases::write_number("controller", request.controller_id(), out);
    if let Some(first) = request.listeners().next() {
        endpoint::write_controller_listener(first.into(), out);
    }
}

/// Summarizes an AlterPartition request: `, broker 3, orders-3 ISR 1, 2 and 4 more partitions`.
pub(crate) fn alter_partition_request(request: AlterPartitionRequest, context: &SummaryContext, out: &mut String) {
    phrases::write_number("broker", request.broker_id(), out);
    let Some(first) = partitions::write_first(request.topics(), context.names, out) else {
        return;
    };
    out.push_str(" ISR ");
    let brokers_with_epochs = first.new_isr_with_epochs().filter_map(|state| state.broker_id());
    phrases::write_list(first.new_isr().chain(brokers_with_epochs), out);
    partitions::write_more(request.topics(), out);
}

/// Summarizes an AlterPartition response: `, orders-3 ISR 1, 2, leader 1 in epoch 7`, or the first error.
pub(crate) fn alter_partition_response(response: AlterPartitionResponse, context: &SummaryContext, out: &mut String) {
    let failed = write_errors(response.untyped(), out);
    if failed && partitions::count(response.topics()) != 1 {
        return;
    }
    let Some(first) = partitions::write_first(response.topics(), context.names, out) else {
        return;
    };
    if !failed {
        out.push_str(" ISR ");
        phrases::write_list(first.isr(), out);
        phrases::write_leader(first.leader_id(), first.leader_epoch(), out);
    }
    partitions::write_more(response.topics(), out);
}

/// Summarizes an AllocateProducerIds request: `, broker 3, epoch 6001`.
pub(crate) fn allocate_producer_ids_request(request: AllocateProducerIdsRequest, out: &mut String) {
    phrases::write_number("broker", request.broker_id(), out);
    phrases::write_number("epoch", request.broker_epoch(), out);
}

/// Summarizes an AllocateProducerIds response: `, producer ids 1000-1999`.
pub(crate) fn allocate_producer_ids_response(response: AllocateProducerIdsResponse, out: &mut String) {
    if write_errors(response.untyped(), out) {
        return;
    }
    if let (Some(start), Some(len @ 1..)) = (response.producer_id_start(), response.producer_id_len()) {
        let last = start.saturating_add(i64::from(len) - 1);
        let _ = write!(out, ", producer ids {start}-{last}");
    }
}

/// Summarizes an UpdateFeatures request: `, metadata.version 25 (4.0-IV3), UPGRADE, validate only`.
pub(crate) fn update_features_request(request: UpdateFeaturesRequest, out: &mut String) {
    // A release upgrade lists all features, in no particular order.
    let of_release = request
        .feature_updates()
        .find(|update| update.feature() == Some(METADATA_VERSION));
    let Some(first) = of_release.or_else(|| request.feature_updates().next()) else {
        return;
    };
    out.push_str(", ");
    let level = first.max_version_level();
    feature::write_range(first.feature(), level, level, out);
    if let Some(upgrade_type) = first
        .upgrade_type()
        .and_then(|upgrade_type| enum_name(UPGRADE_TYPES, upgrade_type))
    {
        out.extend([", ", upgrade_type]);
    } else if first.allow_downgrade() == Some(true) {
        out.push_str(", downgrade allowed");
    }
    let features = phrases::array_length(request.feature_updates());
    phrases::write_and_more(features, "feature", "features", out);
    phrases::write_flag(request.validate_only(), "validate only", out);
}

/// Summarizes an UpdateFeatures response: the first error, and the first feature that has one.
pub(crate) fn update_features_response(response: UpdateFeaturesResponse, out: &mut String) {
    write_errors(response.untyped(), out);
    let failed = response
        .results()
        .find(|result| result.error_code().is_some_and(|code| code != 0));
    if let Some(name) = failed.and_then(|result| result.feature()) {
        out.push_str(", ");
        write_text(name, out);
    }
}
