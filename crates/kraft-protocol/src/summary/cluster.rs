//! Summaries of requests to the active controller: controller registrations, partitions, producer ids and features.

use std::fmt::Write;

use super::context::SummaryContext;
use super::errors::write_errors;
use super::partitions::PartitionFields;
use super::{endpoint, feature, phrases};
use crate::bytes::StructView;
use crate::schema::messages::*;
use crate::schema::values::{UPGRADE_TYPES, ValueNames};
use crate::util::text::write_text;

/// Summarizes a ControllerRegistration request: `, controller 2, CONTROLLER://host:9093 (PLAINTEXT)`.
pub(crate) fn controller_registration_request(request: &StructView, out: &mut String) {
    const ID: u16 = CONTROLLER_REGISTRATION_REQUEST.ord("ControllerId");
    const LISTENERS: u16 = CONTROLLER_REGISTRATION_REQUEST.ord("Listeners");
    const NAME: u16 = CONTROLLER_REGISTRATION_REQUEST.ord("Listeners.Listener.Name");
    const HOST: u16 = CONTROLLER_REGISTRATION_REQUEST.ord("Listeners.Listener.Host");
    const PORT: u16 = CONTROLLER_REGISTRATION_REQUEST.ord("Listeners.Listener.Port");
    const PROTOCOL: u16 = CONTROLLER_REGISTRATION_REQUEST.ord("Listeners.Listener.SecurityProtocol");

    phrases::write_number("controller", request.int(ID), out);
    let Some(first) = request.structs(LISTENERS).next() else {
        return;
    };
    if let (Some(name), Some(host), Some(port)) = (first.text(NAME), first.text(HOST), first.int(PORT)) {
        out.push_str(", ");
        endpoint::write(name, host, port, first.int(PROTOCOL), out);
    }
}

const ALTER_REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: ALTER_PARTITION_REQUEST.ord("Topics"),
    names: &[
        ALTER_PARTITION_REQUEST.ord("Topics.Topic.TopicName"),
        ALTER_PARTITION_REQUEST.ord("Topics.Topic.TopicId"),
    ],
    partitions: ALTER_PARTITION_REQUEST.ord("Topics.Topic.Partitions"),
    index: ALTER_PARTITION_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes an AlterPartition request: `, broker 3, orders-3 ISR 1, 2 and 4 more partitions`.
pub(crate) fn alter_partition_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const BROKER: u16 = ALTER_PARTITION_REQUEST.ord("BrokerId");
    const ISR: u16 = ALTER_PARTITION_REQUEST.ord("Topics.Topic.Partitions.Partition.NewIsr");
    const ISR_WITH_EPOCHS: u16 = ALTER_PARTITION_REQUEST.ord("Topics.Topic.Partitions.Partition.NewIsrWithEpochs");
    const ISR_BROKER_ID: u16 =
        ALTER_PARTITION_REQUEST.ord("Topics.Topic.Partitions.Partition.NewIsrWithEpochs.NewIsrWithEpoch.BrokerId");

    phrases::write_number("broker", request.int(BROKER), out);
    let Some(first) = ALTER_REQUEST_PARTITIONS.write_first(request, context.names, out) else {
        return;
    };
    out.push_str(" ISR ");
    let brokers_with_epochs = first
        .structs(ISR_WITH_EPOCHS)
        .filter_map(|state| state.int(ISR_BROKER_ID));
    phrases::write_list(
        first
            .values(ISR)
            .filter_map(|found| found.int())
            .chain(brokers_with_epochs),
        out,
    );
    ALTER_REQUEST_PARTITIONS.write_more(request, out);
}

const ALTER_RESPONSE_PARTITIONS: PartitionFields = PartitionFields {
    topics: ALTER_PARTITION_RESPONSE.ord("Topics"),
    names: &[
        ALTER_PARTITION_RESPONSE.ord("Topics.Topic.TopicName"),
        ALTER_PARTITION_RESPONSE.ord("Topics.Topic.TopicId"),
    ],
    partitions: ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions"),
    index: ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes an AlterPartition response: `, orders-3 ISR 1, 2, leader 1 in epoch 7`, or the first error.
pub(crate) fn alter_partition_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const ISR: u16 = ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions.Partition.Isr");
    const LEADER: u16 = ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderId");
    const EPOCH: u16 = ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderEpoch");

    let failed = write_errors(&ALTER_PARTITION_RESPONSE, response, out);
    if failed && ALTER_RESPONSE_PARTITIONS.count(response) != 1 {
        return;
    }
    let Some(first) = ALTER_RESPONSE_PARTITIONS.write_first(response, context.names, out) else {
        return;
    };
    if !failed {
        out.push_str(" ISR ");
        phrases::write_numbers(&first, ISR, out);
        phrases::write_leader(first.int(LEADER), first.int(EPOCH), out);
    }
    ALTER_RESPONSE_PARTITIONS.write_more(response, out);
}

/// Summarizes an AllocateProducerIds request: `, broker 3, epoch 6001`.
pub(crate) fn allocate_producer_ids_request(request: &StructView, out: &mut String) {
    const BROKER: u16 = ALLOCATE_PRODUCER_IDS_REQUEST.ord("BrokerId");
    const EPOCH: u16 = ALLOCATE_PRODUCER_IDS_REQUEST.ord("BrokerEpoch");

    phrases::write_number("broker", request.int(BROKER), out);
    phrases::write_number("epoch", request.int(EPOCH), out);
}

/// Summarizes an AllocateProducerIds response: `, producer ids 1000-1999`.
pub(crate) fn allocate_producer_ids_response(response: &StructView, out: &mut String) {
    const START: u16 = ALLOCATE_PRODUCER_IDS_RESPONSE.ord("ProducerIdStart");
    const LEN: u16 = ALLOCATE_PRODUCER_IDS_RESPONSE.ord("ProducerIdLen");

    if write_errors(&ALLOCATE_PRODUCER_IDS_RESPONSE, response, out) {
        return;
    }
    if let (Some(start), Some(len @ 1..)) = (response.int(START), response.int(LEN)) {
        let _ = write!(out, ", producer ids {start}-{}", start.saturating_add(len - 1));
    }
}

/// Summarizes an UpdateFeatures request: `, metadata.version to 25 (4.0-IV3), UPGRADE, validate only`.
pub(crate) fn update_features_request(request: &StructView, out: &mut String) {
    const UPDATES: u16 = UPDATE_FEATURES_REQUEST.ord("FeatureUpdates");
    const NAME: u16 = UPDATE_FEATURES_REQUEST.ord("FeatureUpdates.FeatureUpdate.Feature");
    const LEVEL: u16 = UPDATE_FEATURES_REQUEST.ord("FeatureUpdates.FeatureUpdate.MaxVersionLevel");
    const UPGRADE: u16 = UPDATE_FEATURES_REQUEST.ord("FeatureUpdates.FeatureUpdate.UpgradeType");
    const DOWNGRADE: u16 = UPDATE_FEATURES_REQUEST.ord("FeatureUpdates.FeatureUpdate.AllowDowngrade");
    const VALIDATE_ONLY: u16 = UPDATE_FEATURES_REQUEST.ord("ValidateOnly");

    let Some(first) = request.structs(UPDATES).next() else {
        return;
    };
    out.push_str(", ");
    feature::write_range(first.text(NAME), first.int(LEVEL), first.int(LEVEL), out);
    if let Some(upgrade_type) = first
        .int(UPGRADE)
        .and_then(|upgrade_type| ValueNames::Enumeration(UPGRADE_TYPES).name_of(upgrade_type))
    {
        out.extend([", ", upgrade_type]);
    } else if first.boolean(DOWNGRADE) == Some(true) {
        out.push_str(", downgrade allowed");
    }
    phrases::write_and_more(phrases::array_length(request, UPDATES), "feature", "features", out);
    phrases::write_flag(request, VALIDATE_ONLY, "validate only", out);
}

/// Summarizes an UpdateFeatures response: the first error, and the first feature that has one.
pub(crate) fn update_features_response(response: &StructView, out: &mut String) {
    const RESULTS: u16 = UPDATE_FEATURES_RESPONSE.ord("Results");
    const NAME: u16 = UPDATE_FEATURES_RESPONSE.ord("Results.Result.Feature");
    const ERROR: u16 = UPDATE_FEATURES_RESPONSE.ord("Results.Result.ErrorCode");

    write_errors(&UPDATE_FEATURES_RESPONSE, response, out);
    let failed = response
        .structs(RESULTS)
        .find(|result| result.int(ERROR).is_some_and(|code| code != 0));
    if let Some(name) = failed.and_then(|result| result.text(NAME)) {
        out.push_str(", ");
        write_text(name, out);
    }
}
