//! Summaries of IncrementalAlterConfigs and AlterConfigs.

use super::general::write_errors;
use super::words;
use crate::bytes::tape::View;
use crate::schema::messages::*;
use crate::schema::values::{CONFIG_OPERATIONS, CONFIG_RESOURCES, Names};

/// `, BROKER 3: SET log.retention.ms and 2 more configs, validate only`. The values are only in the protocol tree, which hides
/// passwords.
pub(crate) fn alter_request(request: &View, out: &mut String) {
    const RESOURCES: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources");
    const TYPE: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.ResourceType");
    const NAME: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.ResourceName");
    const CONFIGS: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.Configs");
    const CONFIG: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.Configs.Config.Name");
    const OPERATION: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.Configs.Config.ConfigOperation");
    const DRY: u16 = INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("ValidateOnly");
    let Some(first) = request.structs(RESOURCES).next() else { return };
    out.push_str(", ");
    resource(first.int(TYPE), first.text(NAME), out);
    if let Some(config) = first.structs(CONFIGS).next() {
        out.push_str(": ");
        if let Some(operation) = config.int(OPERATION).and_then(|n| Names::Enumeration(CONFIG_OPERATIONS).of(n)) {
            out.extend([operation, " "]);
        }
        words::write_short(config.text(CONFIG).unwrap_or_default(), out);
    }
    words::and_more(first.count(CONFIGS).map_or(0, |(n, _)| n.into()), "config", "configs", out);
    words::and_more(request.count(RESOURCES).map_or(0, |(n, _)| n.into()), "resource", "resources", out);
    words::flag(request, DRY, "validate only", out);
}

/// `, BROKER 3 and 2 more resources`, after the first error.
pub(crate) fn alter_response(response: &View, out: &mut String) {
    const RESOURCES: u16 = INCREMENTAL_ALTER_CONFIGS_RESPONSE.ord("Responses");
    const TYPE: u16 = INCREMENTAL_ALTER_CONFIGS_RESPONSE.ord("Responses.Response.ResourceType");
    const NAME: u16 = INCREMENTAL_ALTER_CONFIGS_RESPONSE.ord("Responses.Response.ResourceName");
    write_errors(&INCREMENTAL_ALTER_CONFIGS_RESPONSE, response, out);
    let Some(first) = response.structs(RESOURCES).next() else { return };
    out.push_str(", ");
    resource(first.int(TYPE), first.text(NAME), out);
    words::and_more(response.count(RESOURCES).map_or(0, |(n, _)| n.into()), "resource", "resources", out);
}

/// `BROKER 3`, `BROKER default`.
fn resource(kind: Option<i64>, name: Option<&[u8]>, out: &mut String) {
    if let Some(kind) = kind.and_then(|kind| Names::Enumeration(CONFIG_RESOURCES).of(kind)) {
        out.extend([kind, " "]);
    }
    words::write_short(name.filter(|name| !name.is_empty()).unwrap_or(b"default"), out);
}
