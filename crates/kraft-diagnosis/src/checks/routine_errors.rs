//! The errors that healthy clients get, for the rules that only repeat an error code.

use kraft_protocol::schema::error_codes::code;

use crate::vocabulary::rule::RoutineErrors;

/// The errors around the creation of a topic. Many applications create theirs at each start, and a new topic is unknown
/// for a moment.
pub(super) static ROUTINE_ERRORS: RoutineErrors = RoutineErrors {
    always: &[code("TOPIC_ALREADY_EXISTS")],
    if_soon_resolved: &[code("UNKNOWN_TOPIC_OR_PARTITION")],
};
