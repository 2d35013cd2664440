//! Views of what several messages or structs have in common, so that one function can read all of them.

/// A view of several messages or structs. The view of each member converts to it with `into`.
pub struct CommonView {
    /// The name of the generated type.
    pub name: &'static str,
    /// The messages, or structs as `Message.Field.Field`. `*` stands for all messages.
    pub members: &'static [&'static str],
    /// The fields, at any depth. A member may lack some. `A|B` is a field with two names, whose method is `a`.
    pub fields: &'static [&'static str],
}

/// All common views. The build fails if a name matches nothing, or if the members disagree on the type of a field.
pub const COMMON_VIEWS: &[CommonView] = &[CommonView {
    name: "AnyMessage",
    members: &["*"],
    fields: &[
        "BrokerId",
        "ErrorCode",
        "ErrorMessage",
        "GenerationId|MemberEpoch",
        "GroupId",
        "InstanceId|GroupInstanceId",
        "MemberEpoch",
        "MemberId",
        "ProtocolType",
        "RebalanceTimeoutMs",
        "SessionTimeoutMs",
        "ThrottleTimeMs",
        "TransactionalId",
        "ValidateOnly|validateOnly",
    ],
}];
