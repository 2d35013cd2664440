//! Tests how the words and addresses of an extract are replaced.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use kraft_protocol::redact::{CleanCopy, Pseudonyms, TextKind};
use proptest::prelude::*;

fn replace_address(address: IpAddr, pseudonyms: &mut Pseudonyms) -> IpAddr {
    let source = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let mut clean = Vec::new();
    pseudonyms.clean_address(&mut CleanCopy::new(&source, &mut clean));
    let ipv6 = |bytes: Vec<u8>| <[u8; 16]>::try_from(bytes).expect("it is as long").into();
    <[u8; 4]>::try_from(clean).map_or_else(ipv6, IpAddr::from)
}

/// Asserts that the characters below an `^` have changed as a whole, and that the others have not.
#[track_caller]
fn assert_changes(pseudonyms: &mut Pseudonyms, text: &str, kind: TextKind, marks: &str) {
    let mut replaced = Vec::new();
    pseudonyms.clean_text(&mut CleanCopy::new(text.as_bytes(), &mut replaced), kind);
    let replaced = String::from_utf8(replaced).expect("it is text");
    let marks = format!("{marks:0$}", text.len());
    let mut at = 0;
    for run in marks.as_bytes().chunk_by(u8::eq) {
        let range = at..at + run.len();
        assert_eq!(text[range.clone()] != replaced[range], run[0] == b'^', "{replaced}");
        at += run.len();
    }
}

#[test]
fn only_kafkas_words_short_numbers_and_amounts_stay() {
    for (text, marks) in [
        ("consumer-acme-billing-1", "         ^^^^ ^^^^^^^ ^"),
        ("kafka1.acme:9092", "       ^^^^"),
        ("broker-1001-fetcher-0", ""),
        ("__consumer_offsets", ""),
        ("admin123", "^^^^^^^^"),
        ("tenant-123456789012", "^^^^^^ ^^^^^^^^^^^^"),
        ("user 4111-1111-1111-1111", "     ^^^^^^^^^^^^^^^^^^^"),
        ("retention.ms", "^^^^^^^^^ ^^"),
    ] {
        assert_changes(&mut Pseudonyms::default(), text, TextKind::Name, marks);
    }
    for (text, marks) in [
        ("The record is 2097152 bytes", ""),
        ("Invalid value 83920174 for retention.ms", "              ^^^^^^^^"),
    ] {
        assert_changes(&mut Pseudonyms::default(), text, TextKind::Keyword, marks);
    }
}

#[test]
fn a_word_has_one_replacement_in_any_case_and_another_in_the_next_extract() {
    let mut pseudonyms = Pseudonyms::default();
    let word = pseudonyms.replace("northwind");
    assert_eq!(
        pseudonyms.replace("NORTHWIND.northwind"),
        format!("{}.{word}", word.to_uppercase())
    );
    assert_ne!(Pseudonyms::default().replace("northwind"), word);
}

#[test]
fn short_words_stay_different_even_if_all_of_them_occur() {
    let letters = || 'a'..='z';
    let pairs = letters().flat_map(|first| letters().chain('0'..='9').map(move |second| format!("{first}{second}")));
    let words = Vec::from_iter(pairs.chain(letters().chain('\u{a0}'..='\u{7ff}').map(String::from)));
    let mut pseudonyms = Pseudonyms::default();
    pseudonyms.keep("xy-z");
    let replaced = BTreeSet::from_iter(words.iter().map(|word| pseudonyms.replace(word)));
    assert_eq!(replaced.len(), words.len());
}

#[test]
fn a_kept_name_only_stays_where_it_stands_whole() {
    for (text, marks) in [
        ("acme-shop", ""),
        ("acme-shop-3", ""),
        ("Topic acme-shop. Not acme.", "                     ^^^^"),
        ("acme-shop-euwest", "^^^^ ^^^^ ^^^^^^"),
        ("kafka.acme-shop", "      ^^^^ ^^^^"),
        (
            "my app-d1e2f3a4-b5c6-4d7e-8f9a-0b1c2d3e4f5a",
            "       ^^^^^^^^ ^^^^ ^^^^ ^^^^ ^^^^^^^^^^^^",
        ),
        ("10.0.0.5 10.0.0.6", "         ^^^^^^^^"),
    ] {
        let mut pseudonyms = Pseudonyms::default();
        for name in ["acme-shop", "my app", "10.0.0.5"] {
            pseudonyms.keep(name);
        }
        let kind = if text.starts_with("Topic") {
            TextKind::Text
        } else {
            TextKind::Id
        };
        assert_changes(&mut pseudonyms, text, kind, marks);
    }
}

#[test]
fn each_spelling_of_an_address_gets_the_same_replacement() {
    let of_ipv4 = |address: IpAddr| {
        let text = address.to_string();
        let reversed = Vec::from_iter(text.rsplit('.')).join(".");
        let dashed = text.replace('.', "-");
        format!("/{text}:9092 ip-{dashed}.kafka ip{dashed} {reversed}.in-addr.arpa [::ffff:{text}]")
    };
    let of_ipv6 = |address: IpAddr| {
        let IpAddr::V6(address) = address else {
            panic!("{address}")
        };
        let groups = address.segments();
        let java = groups.map(|group| format!("{group:x}")).join(":");
        let padded = groups.map(|group| format!("{group:04x}"));
        let nibbles = String::from_iter(padded.concat().chars().rev().flat_map(|digit| [digit, '.']));
        let dashed = address.to_string().replace(':', "-");
        format!(
            "[{address}]:9092 /{java}:9092 {} ip-{dashed} {nibbles}ip6.arpa",
            padded.join(":")
        )
    };
    let cases: [(&str, &dyn Fn(IpAddr) -> String); 2] = [("10.91.0.205", &of_ipv4), ("2001:db8::7:50", &of_ipv6)];
    for (address, spellings) in cases {
        let mut pseudonyms = Pseudonyms::default();
        let old = address.parse().expect("it is an address");
        let new = replace_address(old, &mut pseudonyms);
        assert_ne!(new, old);
        assert_eq!(pseudonyms.replace(&spellings(old)), spellings(new));
    }
}

#[test]
fn loopback_and_wildcard_addresses_stay() {
    let text = "127.0.0.1 127.0.1.7 0.0.0.0 [::1]:9092 /0:0:0:0:0:0:0:1 ::";
    assert_eq!(Pseudonyms::default().replace(text), text);
}

#[test]
fn all_addresses_of_a_network_stay_different_and_in_one_network() {
    let mut pseudonyms = Pseudonyms::default();
    let mut replace = |address: IpAddr| replace_address(address, &mut pseudonyms).to_string();
    let hosts = BTreeSet::from_iter((0..=255).map(|host| replace(Ipv4Addr::new(192, 168, 1, host).into())));
    let networks = BTreeSet::from_iter(hosts.iter().filter_map(|host| Some(host.rsplit_once('.')?.0)));
    assert_eq!((hosts.len(), networks.len()), (256, 1));

    let firsts = (0..=255).map(|first| IpAddr::from(Ipv4Addr::new(first, 0, 0, 1)));
    let lasts = (0..=0xffff).map(|last| IpAddr::from(Ipv6Addr::from_bits(last)));
    assert_eq!(
        BTreeSet::from_iter(firsts.chain(lasts).map(replace)).len(),
        256 + 65_536
    );
}

proptest! {
    #[test]
    fn any_text_keeps_its_length(text in "([0-9a-f]{1,4}[-:. ]{1,2}|[xÄ語_]|ffff){0,24}") {
        let mut pseudonyms = Pseudonyms::default();
        pseudonyms.keep("x");
        prop_assert_eq!(pseudonyms.replace(&text).len(), text.len());
    }
}
