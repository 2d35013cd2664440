//! The input that the rules of this folder share.

use crate::facts::group::{GroupResponse, PendingGroupRequest};
use crate::facts::message::MessageContent;
use crate::findings::check::RuleContext;

/// A response with the request that it answers.
pub(crate) fn answer<'a>(context: &RuleContext<'a>) -> Option<(&'a PendingGroupRequest, &'a GroupResponse<'a>)> {
    match (context.facts.request_info.group_request(), context.facts.content) {
        (Some(asked), MessageContent::GroupResponse(response)) => Some((asked, response)),
        _ => None,
    }
}
