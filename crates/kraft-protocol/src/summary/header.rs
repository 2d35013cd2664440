//! The label of a request or response header.

use super::phrases;
use crate::bytes::StructView;
use crate::schema;
use crate::schema::ApiVersion;
use crate::util::text::write_number;
use crate::views::Body;

/// Writes an API key and its version: `BrokerRegistration v4`, or `API key 200 v1`.
pub fn write_api(ApiVersion { key, version }: ApiVersion, out: &mut String) {
    if let Some(api) = schema::api(key) {
        out.push_str(api.name);
    } else {
        out.push_str("API key ");
        write_number(key, out);
    }
    out.push_str(" v");
    write_number(version, out);
}

/// Writes `Request Header: BrokerRegistration v4, correlation ID 1, client ID kafka-3`, as far as that is known. A
/// response has the API key and version of its request, `requested`.
pub fn write_header(view: StructView, requested: Option<ApiVersion>, out: &mut String) {
    let (title, api, correlation_id, client_id) = match Body::new(view) {
        Body::RequestHeader(header) => {
            let api = header.request_api_key().zip(header.request_api_version());
            let api = api.map(|(key, version)| ApiVersion { key, version });
            ("Request Header", api, header.correlation_id(), header.client_id())
        }
        Body::ResponseHeader(header) => ("Response Header", requested, header.correlation_id(), None),
        _ => return,
    };
    out.push_str(title);
    let mut separator = ": ";
    if let Some(api) = api {
        out.push_str(separator);
        write_api(api, out);
        separator = ", ";
    }
    if let Some(id) = correlation_id {
        out.extend([separator, "correlation ID "]);
        write_number(id, out);
    }
    phrases::write_named("client ID", client_id, out);
}
