//! Summaries of IncrementalAlterConfigs and AlterConfigs.

use super::errors::write_errors;
use super::phrases;
use crate::bytes::StructView;
use crate::schema::messages::*;
use crate::schema::values::{CONFIG_OPERATIONS, CONFIG_RESOURCES, ValueNames};

/// Summarizes an IncrementalAlterConfigs request: `, BROKER 3: SET log.retention.ms and 2 more configs, validate only`.
/// The values are shown only in the protocol tree, which hides passwords.
pub(crate) fn alter_request(request: &StructView, out: &mut String) {
    const RESOURCES: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources");
    const TYPE: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.ResourceType");
    const NAME: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.ResourceName");
    const CONFIGS: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.Configs");
    const CONFIG: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.Configs.Config.Name");
    const OPERATION: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.Configs.Config.ConfigOperation");
    const VALIDATE_ONLY: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("ValidateOnly");

    let Some(first) = request.structs(RESOURCES).next() else {
        return;
    };
    out.push_str(", ");
    write_resource(first.int(TYPE), first.text(NAME), out);
    if let Some(config) = first.structs(CONFIGS).next() {
        out.push_str(": ");
        if let Some(operation) = config
            .int(OPERATION)
            .and_then(|n| ValueNames::Enumeration(CONFIG_OPERATIONS).name_of(n))
        {
            out.extend([operation, " "]);
        }
        phrases::write_short(config.text(CONFIG).unwrap_or_default(), out);
    }
    phrases::write_and_more(phrases::array_length(&first, CONFIGS), "config", "configs", out);
    phrases::write_and_more(phrases::array_length(request, RESOURCES), "resource", "resources", out);
    phrases::write_flag(request, VALIDATE_ONLY, "validate only", out);
}

/// Summarizes an IncrementalAlterConfigs response: `, BROKER 3 and 2 more resources`, after the first error.
pub(crate) fn alter_response(response: &StructView, out: &mut String) {
    const RESOURCES: u16 = INCREMENTAL_ALTER_CONFIGS_RESPONSE.ord("Responses");
    const TYPE: u16 = INCREMENTAL_ALTER_CONFIGS_RESPONSE.ord("Responses.Response.ResourceType");
    const NAME: u16 = INCREMENTAL_ALTER_CONFIGS_RESPONSE.ord("Responses.Response.ResourceName");

    write_errors(&INCREMENTAL_ALTER_CONFIGS_RESPONSE, response, out);
    let Some(first) = response.structs(RESOURCES).next() else {
        return;
    };
    out.push_str(", ");
    write_resource(first.int(TYPE), first.text(NAME), out);
    phrases::write_and_more(phrases::array_length(response, RESOURCES), "resource", "resources", out);
}

/// Writes a config resource: `BROKER 3`, `BROKER default`.
fn write_resource(kind: Option<i64>, name: Option<&[u8]>, out: &mut String) {
    if let Some(kind) = kind.and_then(|kind| ValueNames::Enumeration(CONFIG_RESOURCES).name_of(kind)) {
        out.extend([kind, " "]);
    }
    phrases::write_short(name.filter(|name| !name.is_empty()).unwrap_or(b"default"), out);
}
