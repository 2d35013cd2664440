//! Makes small changes to encoded messages.

use super::rows::{Row, rows};
use super::scenario::{HOST_1, Scenario};

/// Replaces the field at `path`, including its length prefix, with `bytes`.
pub fn replace_field(request: Vec<u8>, path: &str, bytes: &[u8]) -> Vec<u8> {
    let Row { at, len, .. } = find_field(&request, path);
    splice(request, at, len, bytes)
}

/// Replaces the length prefix of the field at `path` with `bytes`.
pub fn replace_length_prefix(request: Vec<u8>, path: &str, bytes: &[u8]) -> Vec<u8> {
    let Row { at, prefix, .. } = find_field(&request, path);
    splice(request, at, prefix.into(), bytes)
}

/// Removes the last `count` bytes of a request.
pub fn drop_last_bytes(request: Vec<u8>, count: usize) -> Vec<u8> {
    let at = request.len() - count;
    splice(request, at as u32, count as u32, &[])
}

/// The bytes of a request before the field at `path`.
pub fn bytes_before<'a>(request: &'a [u8], path: &str) -> &'a [u8] {
    &request[..find_field(request, path).at as usize]
}

/// Replaces `len` bytes at offset `at` with `bytes`, and updates the size prefix.
fn splice(mut request: Vec<u8>, at: u32, len: u32, bytes: &[u8]) -> Vec<u8> {
    request.splice(at as usize..(at + len) as usize, bytes.iter().copied());
    let size = request.len() as u32 - 4;
    request[..4].copy_from_slice(&size.to_be_bytes());
    request
}

fn find_field(request: &[u8], path: &str) -> Row {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    scenario.client_bytes(connection, request.to_vec());
    let rows = rows(&scenario.messages[0].tape, request);
    rows.into_iter()
        .find(|row| row.path == path)
        .unwrap_or_else(|| panic!("the request has no {path}"))
}
