//! The two sample messages on the specification page of API key 62, and their object trees on that page.

/// The smallest legal request: all numbers are zero, all strings empty, and each array has one element (79 bytes).
pub const REQUEST: &str = "0000004b 003e0004 00000000 0000 00 00000000 01 00000000000000000000000000000000 \
                       02 01 01 0000 0000 00 02 01 0000 0000 00 01 00 02 00000000000000000000000000000000 \
                       0000000000000000 00";

/// The smallest legal response (24 bytes).
pub const RESPONSE: &str = "00000014 00000000 00 00000000 0000 0000000000000000 00";

/// The object tree of [`REQUEST`], without the descriptions of its fields.
pub fn request_tree() -> String {
    without_descriptions(include_str!("specification/request.txt"))
}

/// The object tree of [`RESPONSE`], without the descriptions of its fields.
pub fn response_tree() -> String {
    without_descriptions(include_str!("specification/response.txt"))
}

/// Removes the descriptions that the page has after the offset of each field.
fn without_descriptions(page: &str) -> String {
    let end = |line: &str| line.find("B]").map_or(line.len(), |at| at + 2);
    page.lines().map(|line| format!("{}\n", &line[..end(line)])).collect()
}
