//! Recognizes the protocols that are found where Kafka is expected.

/// A protocol other than Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ForeignProtocol {
    /// A TLS record of any type.
    Tls,
    /// An HTTP response, or the HTML page without headers that a web server sends for a request it cannot parse.
    Http,
}

/// Detects the protocols that Kafka clients run into when they are misconfigured. Their first bytes are never a
/// plausible size prefix. Returns `None` for anything else.
pub fn detect_foreign_protocol(bytes: &[u8]) -> Option<ForeignProtocol> {
    match bytes {
        // Content type 20 to 23, major version 3 (RFC 8446, section 5.1).
        [20..=23, 3, ..] => Some(ForeignProtocol::Tls),
        [b'H', b'T', b'T', b'P', b'/', ..] => Some(ForeignProtocol::Http),
        [b'<', tag @ ..] if is_first_html_tag(tag) => Some(ForeignProtocol::Http),
        _ => None,
    }
}

/// Whether `bytes` start with an HTTP request, or with the preface of HTTP/2. As a size prefix, each would exceed 1 GB.
pub fn starts_with_http_request(bytes: &[u8]) -> bool {
    const STARTS: [&str; 8] = [
        "GET /", "POST /", "PUT /", "HEAD /", "DELETE /", "PATCH /", "OPTIONS ", "PRI * ",
    ];
    STARTS.iter().any(|start| bytes.starts_with(start.as_bytes()))
}

/// Whether the bytes after a `<` are the first tag of a web page.
fn is_first_html_tag(tag: &[u8]) -> bool {
    let starts_with = |name: &[u8]| {
        tag.get(..name.len())
            .is_some_and(|start| start.eq_ignore_ascii_case(name))
    };
    starts_with(b"html") || starts_with(b"!doctype")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_without_headers_counts_as_http() {
        for page in [
            &b"HTTP/1.1 400"[..],
            b"<html>\r\n<head>",
            b"<!DOCTYPE HTML PUBLIC",
            b"<HTML><BODY>",
        ] {
            assert_eq!(detect_foreign_protocol(page), Some(ForeignProtocol::Http));
        }
        assert_eq!(detect_foreign_protocol(b"<h"), None);
        assert_eq!(detect_foreign_protocol(b"<xml>"), None);
    }
}
