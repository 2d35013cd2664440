//! Summaries of client quotas: `user alice, client-id default`.

use super::errors::write_error;
use super::generic::write_entity;
use crate::views::ClientQuotaEntry;

/// Labels an entry with its entities, and with its error if it has one.
pub(crate) fn entry(entry: ClientQuotaEntry, out: &mut String) {
    for (i, entity) in entry.entity().enumerate() {
        if i > 0 {
            out.push_str(", ");
        }
        write_entity(
            entity.entity_type().unwrap_or_default(),
            None,
            entity.entity_name(),
            out,
        );
    }
    write_error(entry.error_code(), out);
}
