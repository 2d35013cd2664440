//! Parses the validity period and the host names of an X.509 certificate (RFC 5280). Up to TLS 1.2, certificates are
//! sent in plaintext.
//!
//! Only three fields are needed, and no signature is verified. A library would reject certificates that Java and
//! OpenSSL accept, and it is the unusual certificate that has to be explained. So this module parses the few structures
//! on the way to those fields, and skips everything else.

use std::ops::Range;

use super::der::{DerReader, parse_time, tag};

/// The fields of an X.509 certificate that can explain a failed handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// `notBefore` to `notAfter`, in seconds since the Unix epoch.
    pub validity: Range<i64>,
    /// The first 50 DNS names among the subject alternative names.
    pub names: Vec<Box<str>>,
}

/// The maximum length of [`Certificate::names`].
const MAX_NAMES: usize = 50;

/// The object id of the `subjectAltName` extension, 2.5.29.17.
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 0x1d, 0x11];

impl Certificate {
    /// Parses a DER-encoded certificate. Returns `None` if its validity period is missing or malformed.
    pub(super) fn parse(der: &[u8]) -> Option<Certificate> {
        let mut certificate = DerReader(der).enter(tag::SEQUENCE)?;
        let mut fields = certificate.enter(tag::SEQUENCE)?;
        if fields.0.first() == Some(&tag::VERSION) {
            fields.next();
        }
        let _serial_number = fields.next()?;
        let _signature_algorithm = fields.next()?;
        let _issuer = fields.next()?;

        let mut validity = fields.enter(tag::SEQUENCE)?;
        let mut next_time = || validity.next().and_then(|time| parse_time(time.tag, time.content));
        let not_before = next_time()?;
        let not_after = next_time()?;

        let extensions = fields.find(|field| field.tag == tag::EXTENSIONS);
        let names = extensions.and_then(|extensions| parse_alt_names(extensions.content));
        Some(Certificate {
            validity: not_before..not_after,
            names: names.unwrap_or_default(),
        })
    }

    /// Whether one of the names matches `host`. A leading `*` stands for exactly one label (RFC 6125).
    pub fn matches_host(&self, host: &str) -> bool {
        self.names.iter().any(|name| match name.strip_prefix("*.") {
            Some(domain) => host
                .split_once('.')
                .is_some_and(|(_, host_domain)| host_domain.eq_ignore_ascii_case(domain)),
            None => name.eq_ignore_ascii_case(host),
        })
    }
}

/// The DNS names in the `subjectAltName` extension. Returns `None` if there is no such extension.
fn parse_alt_names(extensions: &[u8]) -> Option<Vec<Box<str>>> {
    let mut extensions = DerReader(extensions).enter(tag::SEQUENCE)?;
    let extension = extensions.find(|extension| {
        let id = DerReader(extension.content).next();
        id.is_some_and(|id| id.tag == tag::OBJECT_ID && id.content == SUBJECT_ALT_NAME)
    })?;
    let value = DerReader(extension.content).find(|field| field.tag == tag::OCTET_STRING)?;

    let names = DerReader(value.content)
        .enter(tag::SEQUENCE)?
        .filter(|name| name.tag == tag::DNS_NAME)
        .filter_map(|name| parse_host_name(name.content))
        .take(MAX_NAMES)
        .collect();
    Some(names)
}

/// Converts bytes to a host name. Returns `None` for a wrong length or for any character that a host name cannot
/// contain, because the name is shown to the user.
pub(super) fn parse_host_name(bytes: &[u8]) -> Option<Box<str>> {
    const MAX_LENGTH: usize = 253;
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_*".contains(byte);
    if bytes.is_empty() || bytes.len() > MAX_LENGTH || !bytes.iter().all(is_allowed) {
        return None;
    }
    Some(String::from_utf8_lossy(bytes).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Signed by `openssl ca` with these dates and names, and an IP address.
    const EXPIRED: &str = "MIIBKTCB3KADAgECAgEBMAUGAytlcDAMMQowCAYDVQQDDAFhMB4XDTI1MDEwMTAwMDAwMFoXDTI2MDEwMTAwMDAwMVowDDEKMAgGA1UEAwwBYT\
        AqMAUGAytlcAMhADlU/WZk8++1e8E08kP3Rlfz3Ddtsr8lPm7G0S4bGcLPo2MwYTBABgNVHREEOTA3ghljb250cm9sbGVyLTEuZXhhbXBsZS50\
        ZXN0ghQqLmthZmthLmV4YW1wbGUudGVzdIcECgAAATAdBgNVHQ4EFgQUA4aybceATcTUaIeCF4UwwW0Wc0cwBQYDK2VwA0EA2PSjN1EX+Icacg\
        7J9FtHzzn0fQIh4u40JCLuoDlQal6yiK4Tkvm+0Lh7TDvc2NJ2yVsRX0hNFj4LQ7MnwDs3Cw==";

    fn expired() -> Vec<u8> {
        data_encoding::BASE64.decode(EXPIRED.as_bytes()).expect("it is base64")
    }

    #[test]
    fn parses_validity_and_names() {
        let certificate = Certificate::parse(&expired()).expect("a certificate");
        assert_eq!(certificate.validity, 1_735_689_600..1_767_225_601);
        assert_eq!(
            certificate.names.join(" "),
            "controller-1.example.test *.kafka.example.test"
        );
        let hosts = [
            "CONTROLLER-1.example.test",
            "a.kafka.example.test",
            "kafka.example.test",
            "a.b.kafka.example.test",
        ];
        assert_eq!(
            hosts.map(|host| certificate.matches_host(host)),
            [true, true, false, false]
        );
    }

    #[test]
    fn a_damaged_certificate_is_parsed_safely() {
        let der = expired();
        for end in 0..der.len() {
            assert_eq!(Certificate::parse(&der[..end]), None);
        }
        for at in 0..der.len() {
            let mut damaged = der.clone();
            damaged[at] ^= 0xff;
            let names = Certificate::parse(&damaged)
                .map(|certificate| certificate.names)
                .unwrap_or_default();
            assert!(names.iter().all(|name| name.is_ascii()));
        }
    }

    #[test]
    fn rejects_invalid_host_names() {
        let names = [&b"b1.example.test"[..], b"", b"a b", b"a\n", &[b'a'; 254]];
        assert_eq!(
            names.map(|name| parse_host_name(name).is_some()),
            [true, false, false, false, false]
        );
    }
}
