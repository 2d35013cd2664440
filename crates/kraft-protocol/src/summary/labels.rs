//! Chooses the function that writes the label of a struct.

use super::{generic, groups, quorum, quotas, registration, topics, transactions, versions};
use crate::bytes::{FieldId, FoundValue, StructView};
use crate::util::NameTable;
use crate::views::{self, View};

/// Writes the label of a struct after its title: `: orders-3`. Writes nothing if the label is empty. `topic` is the
/// one that the struct is about (see [`generic::topic_inside`]). `names` has the names of topic ids.
pub fn write_label(id: FieldId, view: &StructView, topic: Option<FoundValue>, names: &NameTable, out: &mut String) {
    let original_length = out.len();
    out.push_str(": ");
    let label_start = out.len();
    write_struct_summary(id, view, topic, names, out);
    if out.len() == label_start {
        out.truncate(original_length);
    }
}

/// Writes the label of a struct, without a separator.
pub(super) fn write_struct_summary(
    id: FieldId,
    view: &StructView,
    topic: Option<FoundValue>,
    names: &NameTable,
    out: &mut String,
) {
    if let Some(api) = view.cast::<views::api_versions_response::SupportedApi>() {
        versions::supported_api(api, out);
    } else if let Some(feature) = view.cast::<views::api_versions_response::SupportedFeature>() {
        versions::supported_feature(feature, out);
    } else if let Some(feature) = view.cast::<views::api_versions_response::FinalizedFeature>() {
        versions::finalized_feature(feature, out);
    } else if let Some(listener) = view.cast::<views::broker_registration_request::Listener>() {
        registration::listener(listener, out);
    } else if let Some(feature) = view.cast::<views::broker_registration_request::Feature>() {
        registration::supported_feature(feature, out);
    } else if let Some(node) = view.cast::<views::QuorumNode>() {
        quorum::node(node, out);
    } else if let Some(replica) = view.cast::<views::ReplicaProgress>() {
        quorum::replica(replica, out);
    } else if let Some(marker) = view.cast::<views::write_txn_markers_request::Marker>() {
        transactions::marker(marker, out);
    } else if let Some(topic) = view.cast::<views::TopicCreation>() {
        topics::creation(topic, out);
    } else if let Some(entry) = view.cast::<views::ClientQuotaEntry>() {
        quotas::entry(entry, out);
    } else if let Some(member) = view.cast::<views::join_group_response::Member>() {
        groups::joined_member(member, names, out);
    } else if let Some(member) = view.cast::<views::sync_group_request::Assignment>() {
        groups::member_assignment(member, names, out);
    } else {
        generic::write_struct(id, view, topic, names, out);
    }
}
