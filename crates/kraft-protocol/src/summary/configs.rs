//! Summaries of IncrementalAlterConfigs.

use super::errors::write_errors;
use super::phrases;
use crate::schema::values::{CONFIG_OPERATIONS, CONFIG_RESOURCES, enum_name};
use crate::views::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, View};

/// Summarizes an IncrementalAlterConfigs request: `, BROKER 3: SET log.retention.ms and 2 more configs, validate only`.
/// The values are shown only in the protocol tree, which hides passwords.
pub(crate) fn alter_request(request: IncrementalAlterConfigsRequest, out: &mut String) {
    let Some(first) = request.resources().next() else {
        return;
    };
    out.push_str(", ");
    write_resource(first.resource_type(), first.resource_name(), out);
    if let Some(config) = first.configs().next() {
        out.push_str(": ");
        if let Some(operation) = config.config_operation().and_then(|n| enum_name(CONFIG_OPERATIONS, n)) {
            out.extend([operation, " "]);
        }
        phrases::write_short(config.name().unwrap_or_default(), out);
    }
    phrases::write_and_more(phrases::array_length(first.configs()), "config", "configs", out);
    phrases::write_and_more(phrases::array_length(request.resources()), "resource", "resources", out);
    phrases::write_flag(request.validate_only(), "validate only", out);
}

/// Summarizes an IncrementalAlterConfigs response: `, BROKER 3 and 2 more resources`, after the first error.
pub(crate) fn alter_response(response: IncrementalAlterConfigsResponse, out: &mut String) {
    write_errors(response.untyped(), out);
    let Some(first) = response.responses().next() else {
        return;
    };
    out.push_str(", ");
    write_resource(first.resource_type(), first.resource_name(), out);
    let resources = phrases::array_length(response.responses());
    phrases::write_and_more(resources, "resource", "resources", out);
}

/// Writes a config resource: `BROKER 3`, `BROKER default`.
fn write_resource(kind: Option<i8>, name: Option<&[u8]>, out: &mut String) {
    if let Some(kind) = kind.and_then(|kind| enum_name(CONFIG_RESOURCES, kind)) {
        out.extend([kind, " "]);
    }
    phrases::write_short(name.filter(|name| !name.is_empty()).unwrap_or(b"default"), out);
}
