//! Interned names from the wire: hosts, topics, client ids and so on. Each name is stored once and carries its kind.

pub(crate) mod handle;
pub(crate) mod namespace;
pub(crate) mod topic_list;

use std::cell::{Ref, RefCell};
use std::fmt::{self, Display, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::{Deref, Range};
use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use self::handle::{Endpoint, MAX_NAMES, Name, NameKind};
use self::namespace::{NameOrigin, Namespaces};
use self::topic_list::TopicList;
use super::bounded::BoundedMap;
use super::pdu::PduId;
use super::text::{kafka_uuid, truncate_utf8, write_text};
use crate::util::Overflow;

/// The maximum total size of the names of one kind, in bytes. Only names of more than 100 bytes can reach it.
const MAX_BYTES: usize = MAX_NAMES * 100;
/// The length in bytes at which names are truncated. Client ids are kept whole, because responses repeat them for
/// display filters. So are server messages, whose end may be the important part.
const MAX_LENGTH: usize = 256;

/// Whether a host name or address refers to the loopback interface.
pub fn is_loopback(host: &[u8]) -> bool {
    matches!(host, b"localhost" | b"::1") || host.starts_with(b"127.")
}

/// The start of a name that the [`NameTable`] keeps, unless it is a client id or a server message.
pub fn truncate_name(bytes: &[u8]) -> &[u8] {
    if bytes.len() <= MAX_LENGTH {
        return bytes;
    }
    truncate_utf8(bytes, MAX_LENGTH)
}

/// All names of a capture. Interning needs only a shared reference, because rules have read-only access to the state.
#[derive(Clone, Debug, Default)]
pub struct NameTable {
    /// One interner for each [`NameKind`].
    interners: RefCell<[Interner; NameKind::ALL.len()]>,
    /// The clusters of the topics, groups and ids.
    namespaces: RefCell<Namespaces>,
    /// A cache that avoids formatting an IP address again.
    addresses: RefCell<HashMap<IpAddr, Name>>,
    /// The topic ids that were used in place of a topic name, each with its interned text form.
    topic_placeholders: RefCell<HashMap<u128, Name>>,
    /// The name of each placeholder that has got one, from a message, from the user, or by inference.
    named_placeholders: RefCell<HashMap<Name, Name>>,
    /// The user's names for topic ids. A name is only interned when its id occurs, and a message can replace it.
    pub listed_topics: TopicList,
    /// Whether a placeholder has got a name, and the state may still have something under that placeholder.
    pub has_newly_named_topics: bool,
    /// The name of each topic id, and the first PDU that contained both.
    topics: BoundedMap<u128, (Name, PduId), MAX_NAMES>,
}

/// The names of one kind. Names are never removed, because handles to them are everywhere.
#[derive(Clone, Debug, Default)]
struct Interner {
    /// The names, indexed by number.
    names: Vec<Arc<[u8]>>,
    numbers: HashMap<Arc<[u8]>, usize>,
    /// The result of the last lookup. The next lookup is often for the same name.
    last: usize,
    total_bytes: usize,
    /// How often a name did not fit.
    overflows: u64,
}

impl Interner {
    /// Returns the number of a name, adding the name if it is new. Returns [`MAX_NAMES`] if it does not fit.
    fn intern(&mut self, bytes: &[u8]) -> usize {
        if self.names.get(self.last).is_some_and(|last| **last == *bytes) {
            return self.last;
        }
        self.last = match self.numbers.get(bytes) {
            Some(&number) => number,
            None => self.add(bytes),
        };
        self.last
    }

    fn add(&mut self, bytes: &[u8]) -> usize {
        let number = self.names.len();
        if number == MAX_NAMES || self.total_bytes + bytes.len() > MAX_BYTES {
            self.overflows += 1;
            return MAX_NAMES;
        }

        let name: Arc<[u8]> = bytes.into();
        self.total_bytes += bytes.len();
        self.names.push(Arc::clone(&name));
        // If the same text is added again for another cluster, a lookup still returns its first number.
        self.numbers.entry(name).or_insert(number);
        number
    }
}

impl NameTable {
    /// Returns the handle of a name, adding the name if it is new. Long names of most kinds are truncated. If the table
    /// is full, the handle is not [known](Name::is_known).
    ///
    /// A topic, a group or an id belongs to the cluster whose message was dissected last: equal bytes in two clusters
    /// are two names.
    pub fn intern(&self, kind: NameKind, bytes: &[u8]) -> Name {
        let add = |bytes: &[u8]| self.interners.borrow_mut()[kind as usize].intern(bytes);
        let number = match kind {
            NameKind::Client => add(bytes),
            NameKind::ServerMessage => add(&super::text::without_filler(bytes)),
            _ => add(truncate_name(bytes)),
        };
        let name = Name::new(kind, number);
        if !matches!(kind, NameKind::Topic | NameKind::Group | NameKind::Id) {
            return name;
        }
        self.namespaces.borrow_mut().localize(name, || self.add_namesake(name))
    }

    /// Sets the exchange whose names are interned from now on.
    pub fn set_origin(&self, origin: NameOrigin) {
        self.namespaces.borrow_mut().origin = origin;
    }

    /// Returns the handle that the text of `name` has in a cluster, adding it if it is new.
    pub fn name_in(&self, cluster: Name, name: Name) -> Name {
        let original = self.namespaces().original(name);
        self.namespaces
            .borrow_mut()
            .claim(original, cluster, || self.add_namesake(name))
    }

    /// Adds another handle with the text of `name`.
    fn add_namesake(&self, name: Name) -> Name {
        let bytes = self.bytes(name);
        let number = self.interners.borrow_mut()[name.kind() as usize].add(&bytes);
        Name::new(name.kind(), number)
    }

    /// The clusters of the names. Nothing can be interned while they are borrowed.
    pub fn namespaces(&self) -> Ref<'_, Namespaces> {
        self.namespaces.borrow()
    }

    /// The clusters of the names, for updating.
    pub fn namespaces_mut(&mut self) -> &mut Namespaces {
        self.namespaces.get_mut()
    }

    /// Interns an IP address as a host name.
    pub fn host(&self, address: IpAddr) -> Name {
        if let Some(host) = self.known_host(address) {
            return host;
        }
        let host = self.intern(NameKind::Host, address.to_string().as_bytes());
        if host.is_known() {
            self.addresses.borrow_mut().insert(address, host);
        }
        host
    }

    /// Returns the host name of an IP address, or `None` if [`host`](Self::host) has not interned it.
    pub fn known_host(&self, address: IpAddr) -> Option<Name> {
        self.addresses.borrow().get(&address).copied()
    }

    /// Interns a socket address as an endpoint.
    pub fn endpoint(&self, address: SocketAddr) -> Endpoint {
        Endpoint {
            host: self.host(address.ip()),
            port: address.port(),
        }
    }

    /// Converts the end of a connection back to its socket address. A host that did not fit into the table is `0.0.0.0`.
    pub fn socket_address(&self, endpoint: Endpoint) -> SocketAddr {
        let ip = String::from_utf8_lossy(&self.bytes(endpoint.host)).parse();
        SocketAddr::new(ip.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), endpoint.port)
    }

    /// Returns the bytes of a name. They are empty if the name is not [known](Name::is_known).
    pub fn bytes(&self, name: Name) -> Arc<[u8]> {
        self.with_bytes(name, |bytes| bytes.cloned().unwrap_or_default())
    }

    /// All names of a kind, in the order in which they were added.
    pub fn all(&self, kind: NameKind) -> impl Iterator<Item = Name> + use<> {
        let count = self.interners.borrow()[kind as usize].names.len();
        (0..count).map(move |number| Name::new(kind, number))
    }

    /// The placeholders of all topic ids that were used before their names were known.
    pub fn topic_placeholders(&self) -> Vec<Name> {
        self.topic_placeholders.borrow().values().copied().collect()
    }

    /// The topics whose ids are known or inferred.
    pub fn topics_with_id(&self) -> HashSet<Name> {
        let stated = self.topics.values().map(|(name, _)| *name);
        stated
            .chain(self.named_placeholders.borrow().values().copied())
            .collect()
    }

    /// The topic names that are only inferred, each with its id.
    pub fn inferred_topics(&self) -> HashMap<Name, [u8; 16]> {
        let mut inferred = HashMap::default();
        for (id, placeholder) in self.topic_placeholders.borrow().iter() {
            if let (Some(name), None) = (
                self.named_placeholders.borrow().get(placeholder),
                self.topic_text(id.to_be_bytes()),
            ) {
                inferred.insert(*name, id.to_be_bytes());
            }
        }
        inferred
    }

    /// Whether `name` consists of exactly these bytes.
    pub fn equals(&self, name: Name, bytes: &[u8]) -> bool {
        self.with_bytes(name, |stored| stored.is_some_and(|stored| **stored == *bytes))
    }

    fn with_bytes<T>(&self, name: Name, read: impl FnOnce(Option<&Arc<[u8]>>) -> T) -> T {
        let interners = self.interners.borrow();
        read(interners[name.kind() as usize].names.get(name.number()))
    }

    /// Returns the name of a topic id and the first PDU that contained both, or `None` if no PDU has named the id.
    pub fn topic_name(&self, id: [u8; 16]) -> Option<(Name, PduId)> {
        self.topics.get(&u128::from_be_bytes(id)).copied()
    }

    /// Each topic id that a message has named, with that name.
    pub fn named_topics(&self) -> impl Iterator<Item = ([u8; 16], Name)> {
        self.topics.iter().map(|(id, (name, _))| (id.to_be_bytes(), *name))
    }

    /// The name that a message, or else the user, has given to a topic id.
    pub fn topic_text(&self, id: [u8; 16]) -> Option<Arc<[u8]>> {
        match self.topic_name(id) {
            Some((name, _)) => Some(self.bytes(name)),
            None => self.listed_topics.get(id),
        }
    }

    /// Returns the name of a topic id. While the name is unknown, the text form of the id is its placeholder.
    pub fn topic_name_or_id(&self, id: [u8; 16]) -> Name {
        self.resolve_placeholder(self.stated_topic_name_or_id(id))
    }

    /// Like [`topic_name_or_id`](Self::topic_name_or_id), but a name that no message has stated counts as unknown.
    pub fn stated_topic_name_or_id(&self, id: [u8; 16]) -> Name {
        if let Some((name, _)) = self.topic_name(id) {
            return self
                .namespaces
                .borrow_mut()
                .replace_mixed(name, || self.add_namesake(name));
        }
        let key = u128::from_be_bytes(id);
        if let Some(&placeholder) = self.topic_placeholders.borrow().get(&key) {
            return placeholder;
        }

        let placeholder = self.intern(NameKind::Id, kafka_uuid(id).as_bytes());
        if placeholder.is_known() {
            self.topic_placeholders.borrow_mut().insert(key, placeholder);
            if let Some(listed) = self.listed_topics.get(id) {
                let name = self.intern(NameKind::Topic, &listed);
                self.named_placeholders.borrow_mut().insert(placeholder, name);
            }
        }
        placeholder
    }

    /// Records that `pdu` gives a topic id this name. The first name wins, and the zero id is ignored.
    pub fn record_topic_name(&mut self, id: [u8; 16], name: Name, pdu: PduId) {
        if id == [0; 16] || !name.is_known() {
            return;
        }
        let key = u128::from_be_bytes(id);
        let (name, _) = *self.topics.get_or_insert_with(key, || (name, pdu));
        if let Some(&placeholder) = self.topic_placeholders.get_mut().get(&key) {
            self.name_placeholder(placeholder, name);
        }
    }

    /// Gives the placeholder of a topic id its name. This replaces one that was listed or inferred.
    pub fn name_placeholder(&mut self, placeholder: Name, name: Name) {
        self.has_newly_named_topics |= self.named_placeholders.get_mut().insert(placeholder, name).is_none();
    }

    /// The name that was learned for the placeholder of a topic id. Any other name is returned as it is.
    pub fn resolve_placeholder(&self, name: Name) -> Name {
        if name.kind() != NameKind::Id {
            return name;
        }
        self.named_placeholders.borrow().get(&name).copied().unwrap_or(name)
    }

    /// How often a name did not fit or a topic id was evicted.
    pub fn overflow(&self) -> Overflow {
        let overflows: u64 = self.interners.borrow().iter().map(|interner| interner.overflows).sum();
        Overflow::new(overflows, MAX_NAMES) + self.topics.overflow()
    }

    /// Writes a name for display: escaped, and shortened if it is very long. For the placeholder of a topic id, writes
    /// the topic's name if it is known by now.
    pub fn write(&self, name: Name, out: &mut impl TextSink) {
        let name = self.resolve_placeholder(name);
        self.with_bytes(name, |bytes| match bytes {
            Some(bytes) if name.kind() == NameKind::Client && bytes.len() > MAX_LENGTH => {
                out.write_name(name.kind(), |text| write_both_ends(bytes, text));
            }
            // A space at an end would be invisible.
            Some(bytes) if name.kind() == NameKind::Topic && (bytes.starts_with(b" ") || bytes.ends_with(b" ")) => {
                out.text().push('"');
                out.write_name(name.kind(), |text| write_text(bytes, text));
                out.text().push('"');
            }
            Some(bytes) => out.write_name(name.kind(), |text| write_text(bytes, text)),
            None => out.text().push_str("(unknown)"),
        });
    }

    /// Writes an endpoint as `host`, `host:port` or `[IPv6]:port`.
    pub fn write_endpoint(&self, endpoint: Endpoint, out: &mut impl TextSink) {
        let Endpoint { host, port } = endpoint;
        if !endpoint.is_known() {
            out.text().push_str("an unknown address");
            return;
        }
        if port == 0 {
            self.write(host, out);
            return;
        }

        let is_ipv6 = self.bytes(host).contains(&b':');
        if is_ipv6 {
            out.text().push('[');
            self.write(host, out);
            out.text().push(']');
        } else {
            self.write(host, out);
        }
        let _ = write!(out.text(), ":{port}");
    }
}

/// Writes a name that exceeds [`MAX_LENGTH`] without its middle. The ids of one application's clients differ at the end.
fn write_both_ends(name: &[u8], out: &mut String) {
    const KEPT: usize = MAX_LENGTH / 2;
    let end_starts_at = truncate_utf8(name, name.len() - KEPT).len();
    // Invalid UTF-8 may have no character boundary nearby.
    let end_starts_at = end_starts_at.max(name.len() - KEPT - size_of::<char>());
    write_text(truncate_utf8(name, KEPT), out);
    out.push_str("...");
    write_text(&name[end_starts_at..], out);
}

/// A destination for text that may contain names: a plain `String`, or a [`RedactableText`].
pub trait TextSink {
    /// The text written so far.
    fn text(&mut self) -> &mut String;

    /// Ends the current sentence, so that another can follow. Returns the length of the text before the separator.
    fn end_sentence(&mut self) -> usize {
        let text = self.text();
        let end = text.len();
        let separator = if text.ends_with('?') { " " } else { ". " };
        text.push_str(separator);
        end
    }

    /// Appends a name of the given kind, which `write` produces.
    fn write_name(&mut self, _: NameKind, write: impl FnOnce(&mut String)) {
        write(self.text());
    }
}

impl TextSink for String {
    fn text(&mut self) -> &mut String {
        self
    }
}

/// A text that records where its names are, so that they can be masked without searching. Dereferences to `str`.
#[derive(Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct RedactableText {
    /// The whole text, including the names.
    pub text: String,
    /// The byte range and kind of each name in the text, from left to right. Not serialized.
    #[doc(hidden)]
    #[serde(skip)]
    pub names: Vec<(Range<usize>, NameKind)>,
}

impl RedactableText {
    /// Returns the text without spare capacity, for a report that keeps thousands.
    #[doc(hidden)]
    pub fn compact(self) -> RedactableText {
        RedactableText {
            text: self.text.as_str().into(),
            names: self.names.as_slice().into(),
        }
    }

    /// Appends another text with its names.
    #[doc(hidden)]
    pub fn push(&mut self, other: &RedactableText) {
        let shift = self.text.len();
        self.text.push_str(&other.text);
        let shifted = other
            .names
            .iter()
            .map(|(range, kind)| (shift + range.start..shift + range.end, *kind));
        self.names.extend(shifted);
    }
}

impl From<String> for RedactableText {
    /// Wraps a text that contains no names.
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

impl fmt::Debug for RedactableText {
    /// Only the text, which is easier to read in a failed assertion.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

impl PartialEq<&str> for RedactableText {
    fn eq(&self, other: &&str) -> bool {
        self.text == *other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_on_names_is_per_kind() {
        let names = NameTable::default();
        let stored = (0..MAX_NAMES + 2).filter(|i| names.intern(NameKind::Topic, &i.to_be_bytes()).is_known());
        assert_eq!(stored.count(), MAX_NAMES);
        assert_eq!(names.overflow().count, 2);

        let client = names.intern(NameKind::Client, b"shop");
        assert_eq!(client.kind(), NameKind::Client);
        assert_eq!(&*names.bytes(client), b"shop");
    }

    #[test]
    fn a_client_id_is_shown_whole_or_without_its_middle() {
        let names = NameTable::default();
        let shown = |id: &str| {
            let mut text = String::new();
            names.write(names.intern(NameKind::Client, id.as_bytes()), &mut text);
            text
        };
        let whole = "x".repeat(MAX_LENGTH);
        assert_eq!(shown(&whole), whole);
        assert_eq!(
            shown(&format!("{}-12", "ü".repeat(1000))),
            format!("{}...{}-12", "ü".repeat(64), "ü".repeat(63))
        );
    }

    #[test]
    fn redactable_text_records_where_its_names_are() {
        let names = NameTable::default();
        let mut text = RedactableText::default();
        names.write_endpoint(names.endpoint("[::1]:9092".parse().unwrap()), &mut text);
        assert_eq!(text.text, "[::1]:9092");
        assert_eq!(text.names, [(1..4, NameKind::Host)]);
    }
}
