//! The fields of an ACL in each message and record that has one.

use super::messages::{ACCESS_CONTROL_ENTRY_RECORD, ACCESS_CONTROL_RECORD, CREATE_ACLS_REQUEST, DELETE_ACLS_RESPONSE};

/// The ordinals of a struct that describes an ACL.
#[derive(Clone, Copy)]
pub struct AclFields {
    /// The type of the resource, such as a topic or a group.
    pub resource_type: u16,
    /// The name or prefix of the resource.
    pub resource_name: u16,
    /// Whether the name is literal or a prefix (KIP-290).
    pub pattern_type: u16,
    /// The principal to whom the ACL applies.
    pub principal: u16,
    /// The host from which the principal connects.
    pub host: u16,
    /// The operation, such as READ.
    pub operation: u16,
    /// Whether the operation is allowed or denied.
    pub permission: u16,
}

/// Builds the [`AclFields`] of a message from the common prefix of their paths, and its name for the pattern type.
macro_rules! acl_fields {
    ($message:ident, $prefix:literal, $pattern_type:literal) => {
        AclFields {
            resource_type: $message.ord(concat!($prefix, "ResourceType")),
            resource_name: $message.ord(concat!($prefix, "ResourceName")),
            pattern_type: $message.ord(concat!($prefix, $pattern_type)),
            principal: $message.ord(concat!($prefix, "Principal")),
            host: $message.ord(concat!($prefix, "Host")),
            operation: $message.ord(concat!($prefix, "Operation")),
            permission: $message.ord(concat!($prefix, "PermissionType")),
        }
    };
}

impl AclFields {
    /// The ACL in an AccessControlEntryRecord.
    pub const OF_ENTRY_RECORD: AclFields = acl_fields!(ACCESS_CONTROL_ENTRY_RECORD, "", "PatternType");
    /// The ACL in the older AccessControlRecord.
    pub(crate) const OF_OLD_RECORD: AclFields = acl_fields!(ACCESS_CONTROL_RECORD, "", "PatternType");
    /// An ACL that a CreateAcls request creates.
    pub const OF_CREATION: AclFields = acl_fields!(CREATE_ACLS_REQUEST, "Creations.Creation.", "ResourcePatternType");
    /// An ACL that matches a filter, in a DeleteAcls response.
    pub const OF_DELETION: AclFields = acl_fields!(
        DELETE_ACLS_RESPONSE,
        "FilterResults.FilterResult.MatchingAcls.MatchingAcl.",
        "PatternType"
    );
}
