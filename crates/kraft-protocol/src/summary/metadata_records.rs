//! Summaries of the records in the metadata log, by their type.

use std::fmt::Write;

use super::phrases::{self, write_short};
use super::{feature, generic};
use crate::bytes::{FieldValue, FoundValue, StructView};
use crate::schema::values::{self, enum_name};
use crate::util::NameTable;
use crate::util::text::{kafka_uuid, write_number};
use crate::views::{
    AclEntry, Array, Body, BrokerRegistrationChangeRecord, ClientQuotaRecord, ConfigRecord, PartitionChangeRecord,
    PartitionRecord, RegisterBrokerRecord,
};

/// The `Leader` of a PartitionChangeRecord that keeps the leader.
const NO_LEADER_CHANGE: i32 = -2;

/// Writes the summary of a metadata record. Most summaries start with a comma.
pub(super) fn write(view: StructView, names: &NameTable, out: &mut String) {
    match Body::new(view) {
        Body::RegisterBrokerRecord(record) => write_register_broker(record, out),
        Body::RegisterControllerRecord(record) => {
            phrases::write_number("controller", record.controller_id(), out);
            write_uuid(", incarnation ", record.incarnation_id(), out);
        }
        Body::UnregisterControllerRecord(record) => phrases::write_number("controller", record.controller_id(), out),
        Body::UnregisterBrokerRecord(record) => write_broker(record.broker_id(), record.broker_epoch(), out),
        Body::FenceBrokerRecord(record) => write_broker(record.id(), record.epoch(), out),
        Body::UnfenceBrokerRecord(record) => write_broker(record.id(), record.epoch(), out),
        Body::BrokerRegistrationChangeRecord(record) => write_registration_change(record, out),
        Body::FeatureLevelRecord(record) => {
            let level = record.feature_level();
            feature::write_range(record.name(), level, level, out);
        }
        Body::TopicRecord(record) => {
            write_string(", ", record.name(), out);
            write_uuid(", id ", record.topic_id(), out);
        }
        Body::RemoveTopicRecord(record) => {
            out.push_str(", ");
            write_topic(record.topic_id_field(), names, out);
        }
        Body::ClearElrRecord(record) => write_string(", ", record.topic_name(), out),
        Body::PartitionRecord(record) => write_partition(record, names, out),
        Body::PartitionChangeRecord(record) => write_partition_change(record, names, out),
        Body::ConfigRecord(record) => write_config(record, out),
        Body::ClientQuotaRecord(record) => write_quota(record, out),
        Body::ProducerIdsRecord(record) => {
            write_broker(record.broker_id(), record.broker_epoch(), out);
            phrases::write_number("next producer id", record.next_producer_id(), out);
        }
        Body::AccessControlEntryRecord(record) => write_acl(record.into(), out),
        Body::AccessControlRecord(record) => write_acl(record.into(), out),
        Body::RemoveAccessControlEntryRecord(record) => write_uuid(", id ", record.id(), out),
        Body::UserScramCredentialRecord(record) => write_credential(record.name(), record.mechanism(), out),
        Body::RemoveUserScramCredentialRecord(record) => write_credential(record.name(), record.mechanism(), out),
        Body::DelegationTokenRecord(record) => {
            write_string(", owner ", record.owner(), out);
            write_string(", token ", record.token_id(), out);
        }
        Body::RemoveDelegationTokenRecord(record) => write_string(", token ", record.token_id(), out),
        Body::BeginTransactionRecord(record) => write_string(", ", record.name(), out),
        Body::AbortTransactionRecord(record) => write_string(", ", record.reason(), out),
        Body::ZkMigrationStateRecord(record) => {
            write_enum(", ", values::MIGRATION_STATES, record.zk_migration_state(), out);
        }
        _ => generic::write_struct(view.id(), &view, None, names, out),
    }
}

/// Writes `, broker 3, epoch 6001`.
fn write_broker(id: Option<i32>, epoch: Option<i64>, out: &mut String) {
    phrases::write_number("broker", id, out);
    phrases::write_number("epoch", epoch, out);
}

fn write_register_broker(record: RegisterBrokerRecord, out: &mut String) {
    write_broker(record.broker_id(), record.broker_epoch(), out);
    write_uuid(", incarnation ", record.incarnation_id(), out);
    phrases::write_flag(record.fenced(), "fenced", out);
    phrases::write_flag(record.in_controlled_shutdown(), "in controlled shutdown", out);
}

/// Writes a BrokerRegistrationChangeRecord. It contains only changes: -1 ends a state, and 1 starts it.
fn write_registration_change(record: BrokerRegistrationChangeRecord, out: &mut String) {
    write_broker(record.broker_id(), record.broker_epoch(), out);
    match record.fenced() {
        Some(1) => out.push_str(", fenced"),
        Some(-1) => out.push_str(", unfenced"),
        _ => {}
    }
    if record.in_controlled_shutdown() == Some(1) {
        out.push_str(", in controlled shutdown");
    }
    if let Some(count) = record.log_dirs().declared_len() {
        out.push_str(", ");
        phrases::write_count(count.into(), "log directory", "log directories", out);
    }
}

/// Writes `orders-3, leader 2 in epoch 7, replicas [2, 3], isr [2, 3]`.
fn write_partition(record: PartitionRecord, names: &NameTable, out: &mut String) {
    write_topic(record.topic_id_field(), names, out);
    out.push('-');
    write_number(record.partition_id().unwrap_or(-1), out);
    phrases::write_leader(record.leader(), record.leader_epoch(), out);
    write_list("replicas", record.replicas(), out);
    write_list("isr", record.isr(), out);
}

/// Writes `orders-3, leader 2, isr [2, 3]`. The record contains only changes.
fn write_partition_change(record: PartitionChangeRecord, names: &NameTable, out: &mut String) {
    write_topic(record.topic_id_field(), names, out);
    out.push('-');
    write_number(record.partition_id().unwrap_or(-1), out);
    if record.leader() != Some(NO_LEADER_CHANGE) {
        phrases::write_leader(record.leader(), None, out);
    }
    write_list("isr", record.isr(), out);
    write_list("replicas", record.replicas(), out);
    write_list("removing", record.removing_replicas(), out);
    write_list("adding", record.adding_replicas(), out);
    write_list("eligible leaders", record.eligible_leader_replicas(), out);
    write_list("last known eligible leaders", record.last_known_elr(), out);
    write_enum(
        ", recovery ",
        values::RECOVERY_STATES,
        record.leader_recovery_state(),
        out,
    );
}

/// Writes `TOPIC orders, retention.ms = 1000`. Passwords are not shown. A null value removes the config.
fn write_config(record: ConfigRecord, out: &mut String) {
    write_enum(", ", values::CONFIG_RESOURCES, record.resource_type(), out);
    match record.resource_name() {
        Some(b"") => out.push_str(" (default)"),
        name => write_string(" ", name, out),
    }
    write_string(", ", record.name(), out);
    match record.value_field().map(|value| (value.value, value.text())) {
        Some((FieldValue::Null, _)) => out.push_str(" removed"),
        Some((_, Some(value))) => {
            out.push_str(" = ");
            write_short(value, out);
        }
        _ => out.push_str(", value not shown"),
    }
}

/// Writes `user alice, producer_byte_rate = 1000`.
fn write_quota(record: ClientQuotaRecord, out: &mut String) {
    for entity in record.entity().take(3) {
        out.push_str(", ");
        write_short(entity.entity_type().unwrap_or_default(), out);
        out.push(' ');
        match entity.entity_name() {
            Some(name) => write_short(name, out),
            None => out.push_str("(default)"),
        }
    }
    write_string(", ", record.key(), out);
    if record.remove() == Some(true) {
        out.push_str(" removed");
    } else if let Some(bits) = record.value().and_then(|value| value.int()) {
        let _ = write!(out, " = {}", f64::from_bits(bits as u64));
    }
}

/// Writes `ALLOW User:alice READ on TOPIC LITERAL orders from *`.
fn write_acl(acl: AclEntry, out: &mut String) {
    write_enum(", ", values::PERMISSION_TYPES, acl.permission_type(), out);
    write_string(" ", acl.principal(), out);
    write_enum(" ", values::ACL_OPERATIONS, acl.operation(), out);
    write_enum(" on ", values::RESOURCE_TYPES, acl.resource_type(), out);
    write_enum(" ", values::PATTERN_TYPES, acl.pattern_type(), out);
    write_string(" ", acl.resource_name(), out);
    write_string(" from ", acl.host(), out);
}

/// Writes the user and the mechanism of a SCRAM credential.
fn write_credential(user: Option<&[u8]>, mechanism: Option<i8>, out: &mut String) {
    write_string(", user ", user, out);
    write_enum(", ", values::SCRAM_MECHANISMS, mechanism, out);
}

fn write_string(prefix: &str, text: Option<&[u8]>, out: &mut String) {
    let Some(text) = text else { return };
    out.push_str(prefix);
    write_short(text, out);
}

fn write_uuid(prefix: &str, id: Option<[u8; 16]>, out: &mut String) {
    let Some(id) = id else { return };
    out.push_str(prefix);
    out.push_str(&kafka_uuid(id));
}

/// Writes a prefix and the name of an enumeration value, or its number if it is unknown.
fn write_enum(prefix: &str, names: &'static [(i64, &'static str)], number: Option<i8>, out: &mut String) {
    let Some(number) = number.map(i64::from) else { return };
    out.push_str(prefix);
    match enum_name(names, number) {
        Some(name) => out.push_str(name),
        None => write_number(number, out),
    }
}

fn write_list(label: &str, brokers: Array<i32>, out: &mut String) {
    if brokers.declared_len().is_some() {
        out.extend([", ", label, " ["]);
        phrases::write_list(brokers, out);
        out.push(']');
    }
}

/// Writes the name of a topic, or its id if the capture has not revealed the name.
fn write_topic(topic: Option<FoundValue>, names: &NameTable, out: &mut String) {
    if let Some(topic) = topic {
        phrases::write_topic(&topic, names, out);
    }
}
