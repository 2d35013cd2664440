//! Names from the wire. Each is stored once, and knows what kind of thing it names.

use std::cell::RefCell;
use std::fmt::{self, Display, Write};
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::ops::{Deref, Range};
use std::rc::Rc;

use foldhash::{HashMap, HashSet};

use super::bounded::BoundedMap;
use super::pdu::PduId;
use super::text::{kafka_uuid, truncate_utf8, write_text};

/// What a name is the name of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NameKind {
    /// A machine, by its host name or its IP address.
    Host,
    /// A SASL user.
    User,
    /// A client id.
    Client,
    /// A group of consumers.
    Group,
    /// A topic.
    Topic,
    /// A cluster id.
    Cluster,
    /// Another id: of a transaction, a static member, a process or a directory.
    Id,
    /// What a server says in its own words.
    ServerMessage,
    /// What is mostly the same at all sites: a feature, a mechanism, an assignor, a library, the name of a listener.
    Keyword,
    /// A capture file.
    File,
}

impl NameKind {
    const ALL: [NameKind; 10] = {
        use NameKind::*;
        [
            Host,
            User,
            Client,
            Group,
            Topic,
            Cluster,
            Id,
            ServerMessage,
            Keyword,
            File,
        ]
    };
}

/// The maximum number of names of each kind. Many topics leave room for clients.
const MAX_NAMES: usize = 200_000;
/// The maximum size of all names of a kind. Only client ids and words can be so long.
const MAX_BYTES: usize = MAX_NAMES * MAX_LENGTH;
/// The maximum length of a name, in bytes. Client ids are kept whole, because responses repeat them for filters. So are the words of a
/// server, whose end may be what matters.
const MAX_LENGTH: usize = 256;
/// How much of a client id is shown in a text.
const MAX_CLIENT_ID_SHOWN: usize = 64;

/// A name in a [`NameTable`]: its kind in the upper byte, and its number among those of this kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(NonZeroU32);

impl Name {
    /// The lowest in the order of names.
    pub(crate) const MIN: Name = Name(NonZeroU32::MIN);

    const fn new(kind: NameKind, number: usize) -> Name {
        Name(NonZeroU32::MIN.saturating_add((kind as u32) << 24 | number as u32))
    }

    const fn number(self) -> usize {
        (self.0.get() as usize - 1) & 0xff_ffff
    }

    /// Its kind.
    pub(crate) const fn kind(self) -> NameKind {
        NameKind::ALL[self.0.get() as usize >> 24]
    }

    /// Whether there was room for it. All others of its kind are the same name.
    pub const fn is_known(self) -> bool {
        self.number() < MAX_NAMES
    }
}

/// How people know a machine: `broker-1:9092` or `10.0.0.5`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    /// Its host name or IP address.
    pub(crate) host: Name,
    /// The port of its listener; 0 if only the host matters.
    pub(crate) port: u16,
}

impl Endpoint {
    /// A machine whose address was not captured.
    pub(crate) const UNKNOWN: Endpoint = Endpoint::host_only(Name::new(NameKind::Host, MAX_NAMES));

    /// A host, whatever its ports are.
    pub(crate) const fn host_only(host: Name) -> Endpoint {
        Endpoint { host, port: 0 }
    }

    /// Whether its address is known.
    pub(crate) const fn is_known(self) -> bool {
        self.host.is_known()
    }
}

/// Whether a host is reachable only from the same machine.
pub(crate) fn is_loopback(host: &[u8]) -> bool {
    matches!(host, b"localhost" | b"::1") || host.starts_with(b"127.")
}

/// All names of a capture. Adding one does not need a mutable reference, because rules only read the state.
#[derive(Debug, Default)]
pub struct NameTable {
    interners: RefCell<[Interner; NameKind::ALL.len()]>,
    addresses: RefCell<HashMap<IpAddr, Name>>,
    /// The topic ids that have stood for a name.
    topic_placeholders: RefCell<HashMap<u128, Name>>,
    /// The name of each topic id, and the PDU that said it first.
    topics: BoundedMap<u128, (Name, PduId), MAX_NAMES>,
}

/// The names of one kind. None is ever removed, because everything refers to them.
#[derive(Debug, Default)]
struct Interner {
    names: Vec<Rc<[u8]>>,
    numbers: HashMap<Rc<[u8]>, usize>,
    /// The last one that was searched for. Often the next one is the same.
    last: usize,
    /// The bytes of all.
    total_bytes: usize,
    /// How often there was no room.
    overflows: u64,
}

impl Interner {
    fn intern(&mut self, bytes: &[u8]) -> usize {
        if self.names.get(self.last).is_some_and(|last| **last == *bytes) {
            return self.last;
        }
        let next = if self.total_bytes + bytes.len() > MAX_BYTES {
            MAX_NAMES
        } else {
            self.names.len()
        };
        self.last = self.numbers.get(bytes).copied().unwrap_or(next);
        if self.last == MAX_NAMES {
            self.overflows += 1;
        } else if self.last == self.names.len() {
            self.total_bytes += bytes.len();
            self.names.push(bytes.into());
            self.numbers.insert(Rc::clone(&self.names[self.last]), self.last);
        }
        self.last
    }
}

impl NameTable {
    /// A name, which is added if it is new.
    pub fn intern(&self, kind: NameKind, bytes: &[u8]) -> Name {
        let is_whole = matches!(kind, NameKind::Client | NameKind::ServerMessage);
        let bytes = if is_whole || bytes.len() <= MAX_LENGTH {
            bytes
        } else {
            truncate_utf8(bytes, MAX_LENGTH)
        };
        Name::new(kind, self.interners.borrow_mut()[kind as usize].intern(bytes))
    }

    /// The host with this IP address.
    pub fn host(&self, address: IpAddr) -> Name {
        self.known_host(address).unwrap_or_else(|| {
            let host = self.intern(NameKind::Host, address.to_string().as_bytes());
            self.addresses
                .borrow_mut()
                .extend(host.is_known().then_some((address, host)));
            host
        })
    }

    /// The same, if it was asked for before.
    pub(crate) fn known_host(&self, address: IpAddr) -> Option<Name> {
        self.addresses.borrow().get(&address).copied()
    }

    /// The machine with this IP address and port.
    pub fn endpoint(&self, address: SocketAddr) -> Endpoint {
        Endpoint {
            host: self.host(address.ip()),
            port: address.port(),
        }
    }

    /// The bytes of a name.
    pub fn bytes(&self, name: Name) -> Rc<[u8]> {
        self.with_bytes(name, |bytes| bytes.cloned().unwrap_or_default())
    }

    /// Whether a name is these bytes.
    pub(crate) fn equals(&self, name: Name, bytes: &[u8]) -> bool {
        self.with_bytes(name, |known| known.is_some_and(|known| **known == *bytes))
    }

    fn with_bytes<T>(&self, name: Name, read: impl FnOnce(Option<&Rc<[u8]>>) -> T) -> T {
        read(self.interners.borrow()[name.kind() as usize].names.get(name.number()))
    }

    /// The name of a topic id, and the PDU that said it first.
    pub fn topic_name(&self, id: [u8; 16]) -> Option<(Name, PduId)> {
        self.topics.get(&u128::from_be_bytes(id)).copied()
    }

    /// The name of a topic id. As long as that is unknown, the id stands for it.
    pub(crate) fn topic_name_or_id(&self, id: [u8; 16]) -> Name {
        let stand_in = || {
            let key = u128::from_be_bytes(id);
            let known = self.topic_placeholders.borrow().get(&u128::from_be_bytes(id)).copied();
            known.unwrap_or_else(|| {
                let name = self.intern(NameKind::Id, kafka_uuid(id).as_bytes());
                self.topic_placeholders
                    .borrow_mut()
                    .extend(name.is_known().then_some((key, name)));
                name
            })
        };
        self.topic_name(id).map_or_else(stand_in, |(name, _)| name)
    }

    /// The ids that stand for topics whose names are still unknown.
    pub(crate) fn unnamed_topics(&self) -> HashSet<Name> {
        self.topic_placeholders
            .borrow()
            .iter()
            .filter(|(id, _)| self.topics.get(id).is_none())
            .map(|(_, name)| *name)
            .collect()
    }

    /// Whether the name of any topic id is known.
    pub(crate) fn has_topic_names(&self) -> bool {
        !self.topics.is_empty()
    }

    /// Records the name of a topic id. The zero id is ignored.
    pub(crate) fn record_topic_name(&mut self, id: [u8; 16], name: Name, seen: PduId) {
        if id != [0; 16] && name.is_known() {
            self.topics.get_or_insert_with(u128::from_be_bytes(id), || (name, seen));
        }
    }

    /// How often there was no room for a name.
    pub(crate) fn evictions(&self) -> u64 {
        self.interners.borrow().iter().map(|shelf| shelf.overflows).sum::<u64>() + self.topics.evictions()
    }

    /// Writes a name for people.
    pub(crate) fn write(&self, name: Name, out: &mut impl TextSink) {
        let most = match name.kind() {
            NameKind::Client => MAX_CLIENT_ID_SHOWN,
            NameKind::ServerMessage => usize::MAX,
            _ => MAX_LENGTH,
        };
        self.with_bytes(name, |bytes| match bytes {
            Some(bytes) => out.write_name(name.kind(), |text| {
                write_text(truncate_utf8(bytes, most), text);
                text.push_str(if bytes.len() > most { "..." } else { "" });
            }),
            None => out.text().push_str("(unknown)"),
        });
    }

    /// Writes the address of a machine.
    pub(crate) fn write_endpoint(&self, machine: Endpoint, out: &mut impl TextSink) {
        let Endpoint { host, port } = machine;
        if !machine.is_known() {
            return out.text().push_str("an unknown address");
        }
        let has_brackets = port > 0 && self.bytes(host).contains(&b':');
        out.text().extend(has_brackets.then_some('['));
        self.write(host, out);
        out.text().extend(has_brackets.then_some(']'));
        if port > 0 {
            let _ = write!(out.text(), ":{port}");
        }
    }
}

/// What texts are written to.
pub trait TextSink {
    /// The text so far.
    fn text(&mut self) -> &mut String;

    /// Begins the next sentence. Returns where the last one has ended.
    fn end_sentence(&mut self) -> usize {
        let end = self.text().len();
        let is_question = self.text().ends_with('?');
        self.text().push_str(if is_question { " " } else { ". " });
        end
    }

    /// Adds a name of this kind.
    fn write_name(&mut self, _: NameKind, write: impl FnOnce(&mut String)) {
        write(self.text());
    }
}

impl TextSink for String {
    fn text(&mut self) -> &mut String {
        self
    }
}

/// A text that knows where its names are, so that nobody has to search for them. It reads like a `str`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RedactableText {
    /// The text.
    pub text: String,
    /// The bytes of each name in it, from left to right. JSON does not keep them.
    pub(crate) names: Vec<(Range<usize>, NameKind)>,
}

impl RedactableText {
    /// The same without spare memory, for a report that keeps thousands.
    pub(crate) fn compact(self) -> RedactableText {
        RedactableText {
            text: self.text.as_str().into(),
            names: self.names.as_slice().into(),
        }
    }

    /// Adds another text.
    pub(crate) fn push(&mut self, other: &RedactableText) {
        let start = self.text.len();
        self.text.push_str(&other.text);
        self.names.extend(
            other
                .names
                .iter()
                .map(|(bytes, kind)| (start + bytes.start..start + bytes.end, *kind)),
        );
    }
}

impl From<String> for RedactableText {
    /// A text without names.
    fn from(text: String) -> RedactableText {
        RedactableText {
            text,
            names: Vec::new(),
        }
    }
}

impl TextSink for RedactableText {
    fn text(&mut self) -> &mut String {
        &mut self.text
    }

    fn write_name(&mut self, kind: NameKind, write: impl FnOnce(&mut String)) {
        let start = self.text.len();
        write(&mut self.text);
        self.names.push((start..self.text.len(), kind));
    }
}

impl Deref for RedactableText {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl Display for RedactableText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl PartialEq<&str> for RedactableText {
    fn eq(&self, other: &&str) -> bool {
        self.text == *other
    }
}

impl<'de> serde::Deserialize<'de> for RedactableText {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<RedactableText, D::Error> {
        String::deserialize(deserializer).map(RedactableText::from)
    }
}

impl serde::Serialize for RedactableText {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

#[cfg(test)]
impl Name {
    /// The cluster with this number, for tests without a dictionary.
    pub(crate) const fn cluster(number: usize) -> Name {
        Name::new(NameKind::Cluster, number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_topics_leave_room_for_other_names() {
        let names = NameTable::default();
        let known = (0..MAX_NAMES + 2).filter(|i| names.intern(NameKind::Topic, &i.to_be_bytes()).is_known());
        assert_eq!((known.count(), names.evictions()), (MAX_NAMES, 2));
        let client = names.intern(NameKind::Client, b"shop");
        assert_eq!((client.kind(), &*names.bytes(client)), (NameKind::Client, &b"shop"[..]));
    }

    #[test]
    fn a_text_knows_where_its_names_are() {
        let names = NameTable::default();
        let mut prose = RedactableText::default();
        names.write_endpoint(names.endpoint("[::1]:9092".parse().unwrap()), &mut prose);
        assert_eq!(
            (&*prose.text, &prose.names[..]),
            ("[::1]:9092", &[(1..4, NameKind::Host)][..])
        );
    }
}
