//! The one way in which text and addresses get into an extract.

use std::collections::BTreeMap;
use std::net::IpAddr;

use data_encoding::BASE64URL_NOPAD;
use foldhash::{HashMap, HashSet};
use uuid::{Uuid, Variant, Version};

use super::addresses::AddressTable;
use super::copy::CleanCopy;
use super::random::Random;
use super::spelling::replace_address;
use super::users::UserTable;
use super::words::{MAX_DIGITS, WordTable, is_in_word};
use crate::util::Timestamp;
use crate::util::text::kafka_uuid;

/// The length of a UUID in Kafka's form, which is base64.
const KAFKA_UUID_LENGTH: usize = 22;

/// What a string is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextKind {
    /// The name of a host, a topic, a group, a client, a header or an authenticated user.
    Name,
    /// Another name or id, or a keyword.
    Id,
    /// A message for people, or the value of a config.
    Text,
}

/// Replaces the words and addresses of one extract, each always in the same way.
#[derive(Default)]
pub struct Pseudonyms {
    /// The time of the packet that is being cleaned. The replacement of a date depends on it.
    pub now: Timestamp,
    words: WordTable,
    addresses: AddressTable,
    users: UserTable,
    /// Whether all addresses stay, and each [`TextKind::Name`].
    keeps_names: bool,
    /// The names that stay wherever they stand whole.
    kept: HashSet<String>,
    /// The replacement of each name and id so far.
    names: HashMap<Box<[u8]>, String>,
    /// The replacement of each UUID that is not random.
    uuids: HashMap<[u8; 16], [u8; 16]>,
    random: Random,
}

impl Pseudonyms {
    /// Lets all addresses stay, and each [`TextKind::Name`].
    pub fn keep_names(&mut self) {
        self.keeps_names = true;
    }

    /// Whether [`keep_names`](Pseudonyms::keep_names) was called.
    pub const fn keeps_names(&self) -> bool {
        self.keeps_names
    }

    /// Lets a name or an address stay wherever it stands whole. Call this before anything is replaced.
    pub fn keep(&mut self, name: &str) {
        if let Ok(address) = name.parse::<IpAddr>() {
            self.addresses.kept.insert(address.to_canonical());
        } else if !name.is_empty() && !self.kept.contains(name) {
            self.words.reserve(name);
            self.kept.insert(name.to_owned());
        }
    }

    /// Notes a SASL user that authenticates. Only such a name is known to be no password. Call this before anything is replaced.
    pub fn add_authenticated_user(&mut self, user: &str) {
        if self.keeps_names {
            self.keep(user);
        }
        self.users.authenticated.insert(user.to_owned());
    }

    /// Whether [`add_authenticated_user`](Pseudonyms::add_authenticated_user) was called with this user.
    pub fn is_authenticated(&self, user: &str) -> bool {
        self.users.authenticated.contains(user)
    }

    /// Whether a SASL user stays as it is.
    pub fn keeps_user(&mut self, user: &str) -> bool {
        self.is_name_of_user(user) && self.replace(user) == user
    }

    fn is_name_of_user(&self, user: &str) -> bool {
        user.is_empty() || self.is_authenticated(user) || self.kept.contains(user)
    }

    /// Writes the replacement of the user in a SASL token.
    pub(super) fn clean_user(&mut self, copy: &mut CleanCopy) {
        match as_text(copy.source) {
            Some(user) if !self.is_name_of_user(user) => copy.put(0, self.users.replace(user).as_bytes()),
            _ => self.clean_text(copy, TextKind::Id),
        }
    }

    /// Writes the replacement of a string. Bytes that are no text are left as they are in the copy.
    pub fn clean_text(&mut self, copy: &mut CleanCopy, kind: TextKind) {
        let stays = self.keeps_names && kind == TextKind::Name;
        if stays && as_text(copy.source).is_some() {
            return copy.keep(0..usize::MAX);
        }
        if let Some(known) = self.names.get(copy.source) {
            return copy.put(0, known.as_bytes());
        }
        let Some(text) = as_text(copy.source) else { return };
        let mut replaced = self.replace_as(text, kind);
        if kind == TextKind::Id && text.len() == KAFKA_UUID_LENGTH && BASE64URL_NOPAD.decode(copy.source).is_ok() {
            // Only four letters can end a cluster id.
            replaced.replace_range(KAFKA_UUID_LENGTH - 1.., &text[KAFKA_UUID_LENGTH - 1..]);
        }
        copy.put(0, replaced.as_bytes());
        if kind != TextKind::Text {
            self.names.insert(copy.source.into(), replaced);
        }
    }

    /// Writes the replacement of an address of 4 or 16 bytes. Other bytes are left as they are in the copy.
    pub fn clean_address(&mut self, copy: &mut CleanCopy) {
        let ipv4 = <[u8; 4]>::try_from(copy.source).map(IpAddr::from);
        let Ok(old) = ipv4.or_else(|_| <[u8; 16]>::try_from(copy.source).map(IpAddr::from)) else {
            return;
        };
        match self.address(old) {
            IpAddr::V4(new) => copy.put(0, &new.octets()),
            IpAddr::V6(new) => copy.put(0, &new.octets()),
        }
    }

    /// Writes a UUID, or its replacement. Those of Kafka are random or reserved, but other servers may derive one from a name.
    pub(super) fn clean_uuid(&mut self, copy: &mut CleanCopy) {
        let Ok(old) = <[u8; 16]>::try_from(copy.source) else {
            return;
        };
        let uuid = Uuid::from_bytes(old);
        let is_random = uuid.get_version() == Some(Version::Random) && uuid.get_variant() == Variant::RFC4122;
        let is_reserved = uuid.as_u128() <= u8::MAX.into();
        if is_random || is_reserved || self.keeps_names || self.kept.contains(&kafka_uuid(old).to_string()) {
            return copy.put(0, &old);
        }
        let draw = || std::array::from_fn(|_| self.random.within(0..=0xff) as u8);
        copy.put(0, self.uuids.entry(old).or_insert_with(draw));
    }

    fn address(&mut self, address: IpAddr) -> IpAddr {
        if self.keeps_names {
            address
        } else {
            self.addresses.replace(address)
        }
    }

    /// Returns a text of the same length, in which only punctuation, harmless words, and the names that are kept stay.
    pub fn replace(&mut self, text: &str) -> String {
        self.replace_as(text, TextKind::Id)
    }

    fn replace_as(&mut self, text: &str, kind: TextKind) -> String {
        let mut out = String::with_capacity(text.len());
        // The start of the word that has been passed, but not written yet.
        let mut word_start = None;
        let mut at = 0;
        while let Some(character) = text[at..].chars().next() {
            let whole = self.replace_whole(text, at, kind);
            if whole.is_none() && is_in_word(character) {
                word_start.get_or_insert(at);
                at += character.len_utf8();
                continue;
            }
            if let Some(start) = word_start.take() {
                self.write_word(text, start, at, &mut out);
            }
            match whole {
                Some(whole) => out += &whole,
                None => out.push(character),
            }
            at = out.len();
        }
        if let Some(start) = word_start {
            self.write_word(text, start, at, &mut out);
        }
        out
    }

    /// The replacement of something at an offset that spans several words: a name that is kept, a quoted user, an address, or
    /// a long number.
    fn replace_whole(&mut self, text: &str, at: usize, kind: TextKind) -> Option<String> {
        if let Some(name) = self.kept_name_at(text, at) {
            return Some(name.to_owned());
        }
        if kind == TextKind::Text
            && let Some(user) = self.users.quoted_at(text, at)
        {
            return Some(user.to_owned());
        }
        let (before, rest) = text.split_at(at);
        let address = replace_address(before.bytes().next_back(), rest, &mut |address| self.address(address));
        if address.is_some() || before.ends_with(is_in_word) {
            return address;
        }
        let mut made_up = String::new();
        self.words.write(grouped_number(rest)?, &mut made_up);
        Some(made_up)
    }

    fn write_word(&mut self, text: &str, start: usize, end: usize, out: &mut String) {
        const UNITS: [&str; 2] = [" bytes", " ms"];

        let word = &text[start..end];
        let is_amount = word.bytes().all(|byte| byte.is_ascii_digit())
            && text[..start].ends_with(' ')
            && UNITS.iter().any(|unit| text[end..].starts_with(unit));
        if is_amount {
            out.push_str(word);
        } else {
            self.words.write(word, out);
        }
    }

    /// The name that is kept and stands whole at an offset of a text. It may have the ending of a partition or a member id.
    fn kept_name_at<'t>(&self, text: &'t str, at: usize) -> Option<&'t str> {
        if self.kept.is_empty() || text[..at].ends_with(is_in_name) {
            return None;
        }
        let rest = &text[at..];
        let run = rest.split(|character| !is_in_name(character)).next()?;
        // Only the whole text can be a name with other characters, such as spaces.
        let candidates = [if at == 0 { rest } else { run }, run, run.trim_end_matches('.')];
        let mut names = candidates.into_iter().flat_map(|name| [name, without_ending(name)]);
        names.find(|name| self.kept.contains(*name))
    }

    /// Each name and address that was replaced so far, by its replacement.
    pub fn originals(&self) -> BTreeMap<String, String> {
        let names = self.names.iter();
        let names = names.map(|(old, new)| (new.clone(), String::from_utf8_lossy(old).into_owned()));
        let addresses = self.addresses.made_up.iter();
        let addresses = addresses.map(|(old, new)| (new.to_string(), old.to_string()));
        let uuids = self.uuids.iter();
        let uuids = uuids.map(|(old, new)| (kafka_uuid(*new).to_string(), kafka_uuid(*old).to_string()));
        let users = self.users.made_up.iter().map(|(old, new)| (new.clone(), old.clone()));
        names
            .chain(users)
            .chain(addresses)
            .chain(uuids)
            .filter(|(new, old)| new != old)
            .collect()
    }
}

/// Whether a text stays whole in every extract: it has only words of the vocabulary and short numbers, and spells no address.
pub fn is_harmless(text: &str) -> bool {
    Pseudonyms::default().replace(text) == text
}

/// The long number at the start of a text, if it is written in short groups, as that of a phone, a card or an account is.
fn grouped_number(text: &str) -> Option<&str> {
    /// A date has one less.
    const MIN_DIGITS: usize = 9;

    let mut end = 0;
    let mut digits = 0;
    for group in text.split_inclusive(|character| !is_in_word(character)) {
        let number = group.trim_end_matches(|character| !is_in_word(character));
        if !(2..=MAX_DIGITS).contains(&number.len()) || !number.bytes().all(|byte| byte.is_ascii_digit()) {
            break;
        }
        end += usize::from(end > 0) + number.len();
        digits += number.len();
        if !group.ends_with([' ', '-', '.', '_']) {
            break;
        }
    }
    (digits >= MIN_DIGITS).then(|| &text[..end])
}

/// Whether a character can be a part of the name of a host or a topic.
fn is_in_name(character: char) -> bool {
    is_in_word(character) || ".-_".contains(character)
}

/// A name without the UUID that makes a member id of it, or without the number of a partition.
fn without_ending(name: &str) -> &str {
    const UUID_LENGTH: usize = 36;

    let before_uuid = name
        .split_at_checked(name.len().saturating_sub(UUID_LENGTH))
        .filter(|(_, end)| Uuid::try_parse(end).is_ok())
        .and_then(|(start, _)| start.strip_suffix('-'));
    let before_number = || {
        let (start, number) = name.rsplit_once('-')?;
        number.parse::<u16>().ok().map(|_| start)
    };
    before_uuid.or_else(before_number).unwrap_or(name)
}

/// Returns bytes as text if they are UTF-8 without control characters, other than line breaks and tabs. A string with a wrong
/// length swallows the lengths of the next fields, which show as such characters.
pub(super) fn as_text(bytes: &[u8]) -> Option<&str> {
    let is_binary = |character: char| character.is_control() && !character.is_ascii_whitespace();
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains(is_binary))
}
