//! Summaries of client quotas: `user alice, client-id default`.

use super::errors::write_error;
use super::generic::write_entity;
use crate::bytes::StructView;
use crate::schema::messages::*;

/// Writes the entities of an entry, given the ordinals of their array, type and name.
fn write_entities([array, kind, name]: [u16; 3], entry: &StructView, out: &mut String) {
    for (i, entity) in entry.structs(array).enumerate() {
        if i > 0 {
            out.push_str(", ");
        }
        write_entity(entity.text(kind).unwrap_or_default(), None, entity.text(name), out);
    }
}

/// Labels an entry of a DescribeClientQuotas response.
pub(crate) fn describe_response_entry(entry: &StructView, out: &mut String) {
    const ENTITY: [u16; 3] = [
        DESCRIBE_CLIENT_QUOTAS_RESPONSE.ord("Entries.Entry.Entity"),
        DESCRIBE_CLIENT_QUOTAS_RESPONSE.ord("Entries.Entry.Entity.EntityData.EntityType"),
        DESCRIBE_CLIENT_QUOTAS_RESPONSE.ord("Entries.Entry.Entity.EntityData.EntityName"),
    ];
    write_entities(ENTITY, entry, out);
}

/// Labels an entry of an AlterClientQuotas request.
pub(crate) fn alter_request_entry(entry: &StructView, out: &mut String) {
    const ENTITY: [u16; 3] = [
        ALTER_CLIENT_QUOTAS_REQUEST.ord("Entries.Entry.Entity"),
        ALTER_CLIENT_QUOTAS_REQUEST.ord("Entries.Entry.Entity.EntityData.EntityType"),
        ALTER_CLIENT_QUOTAS_REQUEST.ord("Entries.Entry.Entity.EntityData.EntityName"),
    ];
    write_entities(ENTITY, entry, out);
}

/// Labels an entry of an AlterClientQuotas response, including its error.
pub(crate) fn alter_response_entry(entry: &StructView, out: &mut String) {
    const ERROR: u16 = ALTER_CLIENT_QUOTAS_RESPONSE.ord("Entries.Entry.ErrorCode");
    const ENTITY: [u16; 3] = [
        ALTER_CLIENT_QUOTAS_RESPONSE.ord("Entries.Entry.Entity"),
        ALTER_CLIENT_QUOTAS_RESPONSE.ord("Entries.Entry.Entity.EntityData.EntityType"),
        ALTER_CLIENT_QUOTAS_RESPONSE.ord("Entries.Entry.Entity.EntityData.EntityName"),
    ];
    write_entities(ENTITY, entry, out);
    write_error(entry.int(ERROR), out);
}
