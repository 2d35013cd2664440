//! Reads the dates and the names of a certificate (RFC 5280), which is readable up to TLS 1.2.
//!
//! Three fields are needed, and no signature is checked. A library would reject certificates that Java and OpenSSL accept, and it
//! is the odd certificate that must be explained. So this reads the few structures on the way, and skips everything else.

use std::ops::Range;

use time::{Date, Month, Time};

/// What a certificate says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// When it is valid, in seconds since the epoch.
    pub validity: Range<i64>,
    /// The DNS names that it is for. Only the first few are kept.
    pub names: Vec<Box<str>>,
}

/// The maximum number of names.
const MAX_NAMES: usize = 50;

/// The tags of the structures that are read.
mod tag {
    pub(crate) const OCTETS: u8 = 0x04;
    pub(crate) const OBJECT_ID: u8 = 0x06;
    pub(crate) const UTC_TIME: u8 = 0x17;
    pub(crate) const GENERALIZED_TIME: u8 = 0x18;
    pub(crate) const SEQUENCE: u8 = 0x30;
    pub(crate) const VERSION: u8 = 0xa0;
    pub(crate) const EXTENSIONS: u8 = 0xa3;
    pub(crate) const DNS_NAME: u8 = 0x82;
}

/// The id of the extension *subject alternative name*, 2.5.29.17.
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 0x11];

impl Certificate {
    /// Reads a certificate. `None` if it has no dates.
    pub(crate) fn parse(der: &[u8]) -> Option<Certificate> {
        let mut body = DerReader(der).inside(tag::SEQUENCE)?.inside(tag::SEQUENCE)?;
        if body.0.first() == Some(&tag::VERSION) {
            body.next();
        }
        // The serial number, the algorithm of the signature, and the issuer.
        let mut dates = DerReader(body.nth(3).filter(|(tag, _)| *tag == tag::SEQUENCE)?.1);
        let valid = seconds(dates.next()?)?..seconds(dates.next()?)?;
        let extensions = body
            .find(|(tag, _)| *tag == tag::EXTENSIONS)
            .map(|(_, extensions)| extensions);
        let names = extensions.and_then(alternative_names).unwrap_or_default();
        Some(Certificate { validity: valid, names })
    }

    /// Whether it is for this host. Names of certificates may begin with `*`, which stands for one label (RFC 6125).
    pub(crate) fn matches_host(&self, host: &str) -> bool {
        let is_one = |name: &str| match name.strip_prefix("*.") {
            Some(domain) => host
                .split_once('.')
                .is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
            None => name.eq_ignore_ascii_case(host),
        };
        self.names.iter().any(|name| is_one(name))
    }
}

fn alternative_names(extensions: &[u8]) -> Option<Vec<Box<str>>> {
    let is_wanted = |(_, extension): &(u8, &[u8])| {
        DerReader(extension)
            .next()
            .is_some_and(|id| id == (tag::OBJECT_ID, ALTERNATIVE_NAMES))
    };
    let (_, extension) = DerReader(extensions).inside(tag::SEQUENCE)?.find(is_wanted)?;
    let (_, value) = DerReader(extension).find(|(tag, _)| *tag == tag::OCTETS)?;
    let names = DerReader(value)
        .inside(tag::SEQUENCE)?
        .filter(|(tag, _)| *tag == tag::DNS_NAME);
    Some(
        names
            .filter_map(|(_, name)| parse_host_name(name))
            .take(MAX_NAMES)
            .collect(),
    )
}

/// A host name, if these bytes can be one. It goes into texts, so nothing else may be in it.
pub(crate) fn parse_host_name(bytes: &[u8]) -> Option<Box<str>> {
    const MAX_NAME: usize = 253;
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_*".contains(byte);
    let is_name = (1..=MAX_NAME).contains(&bytes.len()) && bytes.iter().all(is_allowed);
    is_name.then(|| String::from_utf8_lossy(bytes).into())
}

/// `YYMMDDhhmmssZ`, or with all four digits of the year.
fn seconds((kind, text): (u8, &[u8])) -> Option<i64> {
    let text = std::str::from_utf8(text).ok()?;
    let (year, rest) = match kind {
        tag::UTC_TIME => {
            let year: i32 = text.get(..2)?.parse().ok()?;
            (if year < 50 { 2000 + year } else { 1900 + year }, text.get(2..)?)
        }
        tag::GENERALIZED_TIME => (text.get(..4)?.parse().ok()?, text.get(4..)?),
        _ => return None,
    };
    let part = |at: usize| rest.get(at..at + 2)?.parse::<u8>().ok();
    let date = Date::from_calendar_date(year, Month::try_from(part(0)?).ok()?, part(2)?).ok()?;
    let time = Time::from_hms(part(4)?, part(6)?, part(8)?).ok()?;
    Some(date.with_time(time).assume_utc().unix_timestamp())
}

/// The values in a structure, each with its tag (X.690).
struct DerReader<'a>(&'a [u8]);

impl<'a> DerReader<'a> {
    /// The values inside the next one, if that has this tag.
    fn inside(&mut self, tag: u8) -> Option<DerReader<'a>> {
        self.next()
            .filter(|(found, _)| *found == tag)
            .map(|(_, inside)| DerReader(inside))
    }
}

impl<'a> Iterator for DerReader<'a> {
    type Item = (u8, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        let (&[tag, first], rest) = self.0.split_first_chunk()?;
        // Up to 127, the length is in one byte. Otherwise, that byte is the number of bytes that follow.
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            0x81..=0x83 => {
                let (length, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
                (
                    length.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)),
                    rest,
                )
            }
            _ => return None,
        };
        let (value, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((tag, value))
    }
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
    fn dates_and_names_are_read() {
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
    fn a_damaged_certificate_is_no_trouble() {
        let whole = expired();
        for end in 0..whole.len() {
            assert_eq!(Certificate::parse(&whole[..end]), None);
        }
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 0xff;
            let names = Certificate::parse(&damaged)
                .map(|certificate| certificate.names)
                .unwrap_or_default();
            assert!(names.iter().all(|name| name.is_ascii()));
        }
    }

    #[test]
    fn only_host_names_are_names() {
        let names = [&b"b1.example.test"[..], b"", b"a b", b"a\n", &[b'a'; 254]];
        assert_eq!(
            names.map(|name| parse_host_name(name).is_some()),
            [true, false, false, false, false]
        );
    }
}
