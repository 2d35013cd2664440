//! The one way in which text and addresses get into an extract.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;

use data_encoding::BASE64URL_NOPAD;
use foldhash::{HashMap, HashSet};
use uuid::{Uuid, Variant, Version};

use super::addresses::AddressTable;
use super::copy::{CleanCopy, FILLER};
use super::random::Random;
use super::spelling::replace_address;
use super::users::UserTable;
use super::words::{MAX_DIGITS, Vocabulary, WordTable, is_in_word};
use crate::decode::METADATA_TOPIC;
use crate::schema::CoordinatorTopic;
use crate::util::Timestamp;
use crate::util::text::kafka_uuid;

/// The length of a UUID in Kafka's form, which is base64.
const KAFKA_UUID_LENGTH: usize = 22;

/// What a string is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextKind {
    /// The name of a host, a topic, a group, a client, a header or an authenticated user.
    Name,
    /// Another name or id.
    Id,
    /// A name that a reader may know, such as that of a config, a listener or a client library.
    Keyword,
    /// A message for people, or the value of a config.
    Text,
}

/// Replaces the words and addresses of one extract, each always in the same way.
#[derive(Default)]
pub struct Pseudonyms {
    /// The time of the packet that is being cleaned. The replacement of a date depends on it.
    pub now: Timestamp,
    /// The words of names and ids.
    words: WordTable,
    /// The words of keywords and texts. A reader who knows those must learn nothing about the words in names.
    public_words: WordTable,
    addresses: AddressTable,
    users: UserTable,
    /// Whether all addresses stay, and each [`TextKind::Name`].
    keeps_names: bool,
    /// The names that stay wherever they stand whole.
    kept: HashSet<String>,
    /// The replacement of each name and id so far.
    names: HashMap<Box<[u8]>, String>,
    /// The replacement of each keyword so far.
    keywords: HashMap<Box<[u8]>, String>,
    /// The replacement of each hash.
    hashes: HashMap<Box<[u8]>, Vec<u8>>,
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
            self.public_words.reserve(name);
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
        let known = match kind {
            TextKind::Keyword => self.keywords.get(copy.source),
            TextKind::Name | TextKind::Id => self.names.get(copy.source),
            TextKind::Text => None,
        };
        if let Some(known) = known {
            return copy.put(0, known.as_bytes());
        }
        let Some(text) = as_text(copy.source) else { return };
        let mut replaced = self.replace_as(text, kind);
        if kind == TextKind::Id && replaced != text && is_kafka_uuid(text) {
            // Only four letters can end a cluster id.
            let endings = if text.ends_with(char::is_uppercase) {
                ["A", "Q"]
            } else {
                ["g", "w"]
            };
            replaced.replace_range(KAFKA_UUID_LENGTH - 1.., endings[self.random.within(0..=1) as usize]);
        }
        copy.put(0, replaced.as_bytes());
        match kind {
            TextKind::Keyword => self.keywords.insert(copy.source.into(), replaced),
            TextKind::Name | TextKind::Id => self.names.insert(copy.source.into(), replaced),
            TextKind::Text => None,
        };
    }

    /// Writes a random number for a hash. Equal hashes stay equal.
    pub(super) fn clean_hash(&mut self, copy: &mut CleanCopy) {
        let draw = || copy.source.iter().map(|_| self.random.within(0..=0xff) as u8).collect();
        let replaced = self.hashes.entry(copy.source.into()).or_insert_with(draw);
        copy.put(0, replaced);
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
                self.write_word(text, start..at, kind, &mut out);
            }
            match whole {
                Some(whole) => out += &whole,
                None => out.push(character),
            }
            at = out.len();
        }
        if let Some(start) = word_start {
            self.write_word(text, start..at, kind, &mut out);
        }
        out
    }

    /// The replacement of something at an offset that spans several words: a name that is kept, a user or another name
    /// that a text quotes, an address, or a long number.
    fn replace_whole(&mut self, text: &str, at: usize, kind: TextKind) -> Option<String> {
        if !self.kept.is_empty()
            && let Some(name) = name_at(text, at, |name| self.kept.contains(name))
        {
            return Some(name.to_owned());
        }
        if kind == TextKind::Text
            && let Some(user) = self.users.quoted_at(text, at)
        {
            return Some(user.to_owned());
        }
        if kind == TextKind::Text
            && let Some(name) = name_at(text, at, |name| self.is_replaced_name(name))
        {
            return self.names.get(name.as_bytes()).cloned();
        }
        let (before, rest) = text.split_at(at);
        let address = replace_address(before.bytes().next_back(), rest, &mut |address| self.address(address));
        if address.is_some() || before.ends_with(is_in_word) {
            return address;
        }
        let mut made_up = String::new();
        self.write_word(text, at..at + grouped_number(rest)?.len(), kind, &mut made_up);
        Some(made_up)
    }

    /// Whether a name or an id has already got a replacement that differs from it.
    fn is_replaced_name(&self, name: &str) -> bool {
        self.names.get(name.as_bytes()).is_some_and(|replaced| replaced != name)
    }

    fn write_word(&mut self, text: &str, range: Range<usize>, kind: TextKind, out: &mut String) {
        const UNITS: [&str; 2] = [" bytes", " ms"];

        let word = &text[range.clone()];
        let is_amount = word.bytes().all(|byte| byte.is_ascii_digit())
            && text[..range.start].ends_with(' ')
            && UNITS.iter().any(|unit| text[range.end..].starts_with(unit));
        let is_long_number =
            word.len() > MAX_DIGITS && word.bytes().all(|byte| !byte.is_ascii_alphabetic()) && word.is_ascii();
        match kind {
            _ if is_amount => out.push_str(word),
            // A made-up number would pass for a limit or an offset.
            TextKind::Text if is_long_number => out.extend(std::iter::repeat_n(char::from(FILLER), word.len())),
            TextKind::Text | TextKind::Keyword => self.public_words.write(word, Vocabulary::Texts, out),
            TextKind::Name | TextKind::Id => match private_word_before_number(text, range, out) {
                Some(previous) => self.words.write_number(previous, word, out),
                None => self.words.write(word, Vocabulary::Names, out),
            },
        }
    }

    /// The names and ids that stay although they are not kept, because they have only harmless words. Numbers and Kafka's own topics are left out.
    pub fn unchanged_names(&self) -> BTreeSet<String> {
        let unchanged = self.names.iter().filter(|(old, new)| ***old == *new.as_bytes());
        let names = unchanged.map(|(_, name)| name);
        let has_kept_name = |name: &str| name_at(name, 0, |name| self.kept.contains(name)).is_some();
        let is_internal_topic =
            |name: &str| name.as_bytes() == METADATA_TOPIC || CoordinatorTopic::from_name(name.as_bytes()).is_some();
        let is_telling =
            |name: &&String| name.contains(char::is_alphabetic) && !is_internal_topic(name) && !has_kept_name(name);
        names.filter(is_telling).cloned().collect()
    }

    /// Each name and address that was replaced so far, by its replacement.
    pub fn originals(&self) -> BTreeMap<String, String> {
        let names = self.keywords.iter().chain(&self.names);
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

/// Whether a text stays whole as a keyword: it has only words of the vocabulary and short numbers, and spells no address.
pub fn is_harmless(text: &str) -> bool {
    Pseudonyms::default().replace_as(text, TextKind::Keyword) == text
}

/// The name that `is_wanted`, and stands whole at an offset of a text. It may have the ending of a partition or a member id.
fn name_at(text: &str, at: usize, is_wanted: impl Fn(&str) -> bool) -> Option<&str> {
    if text[..at].ends_with(is_in_name) {
        return None;
    }
    let rest = &text[at..];
    let run = rest.split(|character| !is_in_name(character)).next()?;
    // Only the whole text can be a name with other characters, such as spaces.
    let candidates = [if at == 0 { rest } else { run }, run, run.trim_end_matches('.')];
    let mut names = candidates.into_iter().flat_map(|name| [name, without_ending(name)]);
    names.find(|name| is_wanted(name))
}

/// The word that comes directly before a short number in a name, unless it stays. Such a number is a part of what is private.
/// `replaced` is the replacement of the name up to the number.
fn private_word_before_number<'a>(name: &'a str, number: Range<usize>, replaced: &str) -> Option<&'a str> {
    if number.len() > MAX_DIGITS || !name[number.clone()].bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let before = name[..number.start].strip_suffix(['-', '_', '.'])?;
    let word = before.rsplit(|character| !is_in_word(character)).next()?;
    let is_kept = replaced.as_bytes()[..before.len()].ends_with(word.as_bytes());
    Some(word).filter(|word| !is_kept && !Vocabulary::Names.has(word))
}

fn is_kafka_uuid(text: &str) -> bool {
    text.len() == KAFKA_UUID_LENGTH && BASE64URL_NOPAD.decode(text.as_bytes()).is_ok()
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
