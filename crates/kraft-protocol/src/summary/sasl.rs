//! Summaries of SaslHandshake and SaslAuthenticate: the mechanism, the user and the server's error.

use std::fmt::Write;

use super::errors::write_error;
use crate::decode::sasl::{TokenInfo, token_info};
use crate::util::text::write_text;
use crate::views::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse};

/// The maximum number of mechanisms that are listed.
const MAX_MECHANISMS: usize = 8;

/// Summarizes a SaslHandshake request: `, mechanism SCRAM-SHA-512`.
pub(crate) fn handshake_request(request: SaslHandshakeRequest, out: &mut String) {
    if let Some(mechanism) = request.mechanism() {
        out.push_str(", mechanism ");
        write_text(mechanism, out);
    }
}

/// Summarizes a SaslHandshake response: `, UNSUPPORTED_SASL_MECHANISM (33), server has PLAIN, SCRAM-SHA-512`.
pub(crate) fn handshake_response(response: SaslHandshakeResponse, out: &mut String) {
    if !write_error(response.error_code(), out) {
        return;
    }
    let mut separator = ", server has ";
    for mechanism in response.mechanisms().fields().take(MAX_MECHANISMS) {
        out.push_str(separator);
        write_text(mechanism.text().unwrap_or_default(), out);
        separator = ", ";
    }
}

/// Summarizes a SaslAuthenticate request: `, user alice`.
pub(crate) fn authenticate_request(request: SaslAuthenticateRequest, out: &mut String) {
    if let Some(token) = request.auth_bytes() {
        write_token_claims(token.bytes_even_if_hidden(), out);
    }
}

/// Summarizes a SaslAuthenticate response: `, SASL_AUTHENTICATION_FAILED (58): Authentication failed: Invalid username
/// or password`.
pub(crate) fn authenticate_response(response: SaslAuthenticateResponse, out: &mut String) {
    let failed = write_error(response.error_code(), out);
    if let Some(text) = response.error_message().filter(|text| failed && !text.is_empty()) {
        out.push_str(": ");
        write_text(text, out);
    }
    if let Some(token) = response.auth_bytes() {
        write_token_claims(token.bytes_even_if_hidden(), out);
    }
    if let Some(ms) = response.session_lifetime_ms().filter(|ms| *ms > 0) {
        let _ = write!(out, ", session {ms} ms");
    }
}

/// Writes the user name or the error in a SASL token. Secrets are never written.
pub fn write_token_claims(token: &[u8], out: &mut String) {
    let (prefix, text) = match token_info(token) {
        Some(TokenInfo::User(name)) => (", user ", name),
        Some(TokenInfo::Error(error)) => (", error ", error),
        None => return,
    };
    out.push_str(prefix);
    write_text(text, out);
}
