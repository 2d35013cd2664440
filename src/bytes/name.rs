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
use super::text::{beginning, kafka_uuid, write_text};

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
    Words,
    /// What is mostly the same at all sites: a feature, a mechanism, an assignor, a library, the name of a listener.
    Term,
    /// A capture file.
    File,
}

impl NameKind {
    const ALL: [NameKind; 10] = {
        use NameKind::*;
        [Host, User, Client, Group, Topic, Cluster, Id, Words, Term, File]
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
const SHOWN_OF_CLIENT: usize = 64;

/// A name in a [`Dictionary`]: its kind in the upper byte, and its number among those of this kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(NonZeroU32);

impl Name {
    /// The lowest in the order of names.
    pub(crate) const FIRST: Name = Name(NonZeroU32::MIN);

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
pub struct Machine {
    /// Its host name or IP address.
    pub(crate) host: Name,
    /// The port of its listener; 0 if only the host matters.
    pub(crate) port: u16,
}

impl Machine {
    /// A machine whose address was not captured.
    pub(crate) const UNKNOWN: Machine = Machine::at(Name::new(NameKind::Host, MAX_NAMES));

    /// A host, whatever its ports are.
    pub(crate) const fn at(host: Name) -> Machine {
        Machine { host, port: 0 }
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
pub struct Dictionary {
    shelves: RefCell<[Shelf; NameKind::ALL.len()]>,
    addresses: RefCell<HashMap<IpAddr, Name>>,
    /// The topic ids that have stood for a name.
    stand_ins: RefCell<HashMap<u128, Name>>,
    /// The name of each topic id, and the PDU that said it first.
    topics: BoundedMap<u128, (Name, PduId), MAX_NAMES>,
}

/// The names of one kind. None is ever removed, because everything refers to them.
#[derive(Debug, Default)]
struct Shelf {
    by_number: Vec<Rc<[u8]>>,
    numbers: HashMap<Rc<[u8]>, usize>,
    /// The last one that was searched for. Often the next one is the same.
    last: usize,
    /// The bytes of all.
    bytes: usize,
    /// How often there was no room.
    refused: u64,
}

impl Shelf {
    fn number(&mut self, bytes: &[u8]) -> usize {
        if self.by_number.get(self.last).is_some_and(|last| **last == *bytes) {
            return self.last;
        }
        let next = if self.bytes + bytes.len() > MAX_BYTES { MAX_NAMES } else { self.by_number.len() };
        self.last = self.numbers.get(bytes).copied().unwrap_or(next);
        if self.last == MAX_NAMES {
            self.refused += 1;
        } else if self.last == self.by_number.len() {
            self.bytes += bytes.len();
            self.by_number.push(bytes.into());
            self.numbers.insert(Rc::clone(&self.by_number[self.last]), self.last);
        }
        self.last
    }
}

impl Dictionary {
    /// A name, which is added if it is new.
    pub fn of(&self, kind: NameKind, bytes: &[u8]) -> Name {
        let is_whole = matches!(kind, NameKind::Client | NameKind::Words);
        let bytes = if is_whole || bytes.len() <= MAX_LENGTH { bytes } else { beginning(bytes, MAX_LENGTH) };
        Name::new(kind, self.shelves.borrow_mut()[kind as usize].number(bytes))
    }

    /// The host with this IP address.
    pub fn host(&self, address: IpAddr) -> Name {
        self.known_host(address).unwrap_or_else(|| {
            let host = self.of(NameKind::Host, address.to_string().as_bytes());
            self.addresses.borrow_mut().extend(host.is_known().then_some((address, host)));
            host
        })
    }

    /// The same, if it was asked for before.
    pub(crate) fn known_host(&self, address: IpAddr) -> Option<Name> {
        self.addresses.borrow().get(&address).copied()
    }

    /// The machine with this IP address and port.
    pub fn machine(&self, address: SocketAddr) -> Machine {
        Machine { host: self.host(address.ip()), port: address.port() }
    }

    /// The bytes of a name.
    pub fn bytes(&self, name: Name) -> Rc<[u8]> {
        self.read(name, |bytes| bytes.cloned().unwrap_or_default())
    }

    /// Whether a name is these bytes.
    pub(crate) fn is(&self, name: Name, bytes: &[u8]) -> bool {
        self.read(name, |known| known.is_some_and(|known| **known == *bytes))
    }

    fn read<T>(&self, name: Name, read: impl FnOnce(Option<&Rc<[u8]>>) -> T) -> T {
        read(self.shelves.borrow()[name.kind() as usize].by_number.get(name.number()))
    }

    /// The name of a topic id, and the PDU that said it first.
    pub fn topic(&self, id: [u8; 16]) -> Option<(Name, PduId)> {
        self.topics.get(&u128::from_be_bytes(id)).copied()
    }

    /// The name of a topic id. As long as that is unknown, the id stands for it.
    pub(crate) fn topic_or_id(&self, id: [u8; 16]) -> Name {
        let stand_in = || {
            let (key, known) =
                (u128::from_be_bytes(id), self.stand_ins.borrow().get(&u128::from_be_bytes(id)).copied());
            known.unwrap_or_else(|| {
                let name = self.of(NameKind::Id, kafka_uuid(id).as_bytes());
                self.stand_ins.borrow_mut().extend(name.is_known().then_some((key, name)));
                name
            })
        };
        self.topic(id).map_or_else(stand_in, |(name, _)| name)
    }

    /// The ids that stand for topics whose names are still unknown.
    pub(crate) fn unnamed_topics(&self) -> HashSet<Name> {
        self.stand_ins.borrow().iter().filter(|(id, _)| self.topics.get(id).is_none()).map(|(_, name)| *name).collect()
    }

    /// Whether the name of any topic id is known.
    pub(crate) fn has_topics(&self) -> bool {
        !self.topics.is_empty()
    }

    /// Records the name of a topic id. The zero id is ignored.
    pub(crate) fn name_topic(&mut self, id: [u8; 16], name: Name, seen: PduId) {
        if id != [0; 16] && name.is_known() {
            self.topics.get_or(u128::from_be_bytes(id), || (name, seen));
        }
    }

    /// How often there was no room for a name.
    pub(crate) fn forgotten(&self) -> u64 {
        self.shelves.borrow().iter().map(|shelf| shelf.refused).sum::<u64>() + self.topics.forgotten()
    }

    /// Writes a name for people.
    pub(crate) fn write(&self, name: Name, out: &mut impl Page) {
        let most = match name.kind() {
            NameKind::Client => SHOWN_OF_CLIENT,
            NameKind::Words => usize::MAX,
            _ => MAX_LENGTH,
        };
        self.read(name, |bytes| match bytes {
            Some(bytes) => out.name(name.kind(), |text| {
                write_text(beginning(bytes, most), text);
                text.push_str(if bytes.len() > most { "..." } else { "" });
            }),
            None => out.text().push_str("(unknown)"),
        });
    }

    /// Writes the address of a machine.
    pub(crate) fn write_machine(&self, machine: Machine, out: &mut impl Page) {
        let Machine { host, port } = machine;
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
pub trait Page {
    /// The text so far.
    fn text(&mut self) -> &mut String;

    /// Begins the next sentence. Returns where the last one has ended.
    fn full_stop(&mut self) -> usize {
        let (end, is_question) = (self.text().len(), self.text().ends_with('?'));
        self.text().push_str(if is_question { " " } else { ". " });
        end
    }

    /// Adds a name of this kind.
    fn name(&mut self, _: NameKind, write: impl FnOnce(&mut String)) {
        write(self.text());
    }
}

impl Page for String {
    fn text(&mut self) -> &mut String {
        self
    }
}

/// A text that knows where its names are, so that nobody has to search for them. It reads like a `str`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prose {
    /// The text.
    pub text: String,
    /// The bytes of each name in it, from left to right. JSON does not keep them.
    pub(crate) names: Vec<(Range<usize>, NameKind)>,
}

impl Prose {
    /// The same without spare memory, for a report that keeps thousands.
    pub(crate) fn tight(self) -> Prose {
        Prose { text: self.text.as_str().into(), names: self.names.as_slice().into() }
    }

    /// Adds another text.
    pub(crate) fn push(&mut self, other: &Prose) {
        let start = self.text.len();
        self.text.push_str(&other.text);
        self.names.extend(other.names.iter().map(|(bytes, kind)| (start + bytes.start..start + bytes.end, *kind)));
    }
}

impl From<String> for Prose {
    /// A text without names.
    fn from(text: String) -> Prose {
        Prose { text, names: Vec::new() }
    }
}

impl Page for Prose {
    fn text(&mut self) -> &mut String {
        &mut self.text
    }

    fn name(&mut self, kind: NameKind, write: impl FnOnce(&mut String)) {
        let start = self.text.len();
        write(&mut self.text);
        self.names.push((start..self.text.len(), kind));
    }
}

impl Deref for Prose {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl Display for Prose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl PartialEq<&str> for Prose {
    fn eq(&self, other: &&str) -> bool {
        self.text == *other
    }
}

impl<'de> serde::Deserialize<'de> for Prose {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Prose, D::Error> {
        String::deserialize(deserializer).map(Prose::from)
    }
}

impl serde::Serialize for Prose {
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
        let names = Dictionary::default();
        let known = (0..MAX_NAMES + 2).filter(|i| names.of(NameKind::Topic, &i.to_be_bytes()).is_known());
        assert_eq!((known.count(), names.forgotten()), (MAX_NAMES, 2));
        let client = names.of(NameKind::Client, b"shop");
        assert_eq!((client.kind(), &*names.bytes(client)), (NameKind::Client, &b"shop"[..]));
    }

    #[test]
    fn a_text_knows_where_its_names_are() {
        let (names, mut prose) = (Dictionary::default(), Prose::default());
        names.write_machine(names.machine("[::1]:9092".parse().unwrap()), &mut prose);
        assert_eq!((&*prose.text, &prose.names[..]), ("[::1]:9092", &[(1..4, NameKind::Host)][..]));
    }
}
