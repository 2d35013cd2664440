//! Recognizes the IP addresses that a text spells: as usual, with dashes as in `ip-10-0-0-5`, in a regular expression, or for a reverse lookup.

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Replaces an address with another one of the same family, whose parts have as many digits.
pub(super) type ReplaceAddress<'a> = dyn FnMut(IpAddr) -> IpAddr + 'a;

/// If `text` starts with an address, returns its replacement, which is as long as the address. `previous` is the byte before
/// the text.
pub(super) fn replace_address(previous: Option<u8>, text: &str, replace: &mut ReplaceAddress) -> Option<String> {
    let previous = previous.unwrap_or(b' ');
    if !previous.is_ascii_alphanumeric() {
        let found = replace_nibbles(text, replace)
            .or_else(|| replace_ipv6(text, ':', replace))
            .or_else(|| replace_ipv6(text, '-', replace));
        if found.is_some() {
            return found;
        }
    }
    if previous.is_ascii_digit() {
        return None;
    }
    replace_ipv4(text, replace)
}

/// The length of the start of a text whose bytes all pass a test, up to a limit.
fn run_length(text: &str, limit: usize, is_in_run: impl Fn(u8) -> bool) -> usize {
    text.bytes().take(limit).take_while(|byte| is_in_run(*byte)).count()
}

/// Replaces four numbers with the same separator between them, or a network: at least two of them, before a wildcard.
fn replace_ipv4(text: &str, replace: &mut ReplaceAddress) -> Option<String> {
    const REVERSE_DOMAIN: &str = ".in-addr.";
    /// A regular expression escapes the dot, and each further level of quotes doubles the backslash.
    const SEPARATORS: [&str; 8] = [".", "-", "_", r"\.", r"\\.", r"\\\\.", "[.]", r"\-"];
    const WILDCARDS: [&str; 7] = ["*", ".*", ".+", "[", "(", r"\d", r"\\d"];

    let digits = |text: &str| run_length(text, 4, |byte| byte.is_ascii_digit());
    let separator = SEPARATORS.into_iter().find(|it| text[digits(text)..].starts_with(it))?;
    let mut octets = [0; 4];
    let mut widths = Vec::new();
    let mut rest = text;
    for (index, octet) in octets.iter_mut().enumerate() {
        if index > 0 {
            rest = rest.strip_prefix(separator)?;
        }
        if index > 1 && WILDCARDS.iter().any(|wildcard| rest.starts_with(wildcard)) {
            break;
        }
        let (number, after) = rest.split_at(digits(rest));
        if number.len() > 3 {
            return None;
        }
        *octet = number.parse().ok()?;
        widths.push(number.len());
        rest = after;
    }

    let domain = rest.get(..REVERSE_DOMAIN.len()).unwrap_or_default();
    let in_order = |mut octets: [u8; 4]| {
        if domain.eq_ignore_ascii_case(REVERSE_DOMAIN) {
            octets.reverse();
        }
        octets
    };
    let IpAddr::V4(new) = replace(Ipv4Addr::from(in_order(octets)).into()) else {
        return None;
    };
    let numbers = in_order(new.octets()).into_iter().zip(widths);
    let numbers = Vec::from_iter(numbers.map(|(octet, width)| format!("{octet:0width$}")));
    Some(numbers.join(separator))
}

/// Replaces the groups of an IPv6 address. Java writes all eight, and may append a port without brackets.
fn replace_ipv6(text: &str, separator: char, replace: &mut ReplaceAddress) -> Option<String> {
    /// Eight groups and a port.
    const MAX_LENGTH: usize = 45;

    let length = run_length(text, MAX_LENGTH, |byte| {
        byte.is_ascii_hexdigit() || char::from(byte) == separator
    });
    let (run, rest) = text.split_at(length);
    let parse = |spelled: &str| spelled.replace(separator, ":").parse::<Ipv6Addr>().ok();
    let is_whole = !matches!(rest.as_bytes(), [b'.', b'0'..=b'9', ..] | [b'a'..=b'z' | b'A'..=b'Z', ..]);
    let (spelled, old) = match parse(run) {
        Some(address) if is_whole => (run, address),
        _ => {
            let (start, _) = run.rsplit_once(separator)?;
            // In `::ffff:10.0.0.5`, the address is that of IPv4.
            if start.eq_ignore_ascii_case("::ffff") {
                return None;
            }
            (start, parse(start)?)
        }
    };
    let IpAddr::V6(new) = replace(old.into()) else {
        return None;
    };

    // A group of 0 stays 0, so the others can be matched up in their order, however the zeros are written.
    let mut groups = new.segments().into_iter().filter(|group| *group != 0);
    let mut out = String::new();
    for piece in spelled.split_inclusive(separator) {
        let digits = piece.trim_end_matches(separator);
        let width = digits.len();
        if digits.bytes().all(|digit| digit == b'0') {
            out += digits;
        } else {
            write!(out, "{:0width$x}", groups.next()?).ok()?;
        }
        out += &piece[width..];
    }
    (out.len() == spelled.len()).then_some(out)
}

/// Replaces the 32 digits of a name in `ip6.arpa`, which has the last one first.
fn replace_nibbles(text: &str, replace: &mut ReplaceAddress) -> Option<String> {
    let pairs = text.as_bytes().get(..64)?.chunks(2);
    let mut bits = 0;
    for (index, pair) in pairs.enumerate() {
        let [digit, b'.'] = *pair else { return None };
        let digit = char::from(digit).to_digit(16)?;
        bits |= u128::from(digit) << (4 * index);
    }
    let IpAddr::V6(new) = replace(Ipv6Addr::from(bits).into()) else {
        return None;
    };
    let digits = format!("{:032x}", u128::from(new));
    Some(digits.chars().rev().flat_map(|digit| [digit, '.']).collect())
}
