//! The handles that stand for interned names.

use std::num::NonZeroU32;

use crate::util::limits;

/// The kind of thing that a [`Name`] refers to. Masking treats each kind separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NameKind {
    /// A host name or an IP address.
    Host,
    /// A SASL user.
    User,
    /// A client id.
    Client,
    /// A consumer group id.
    Group,
    /// A topic name.
    Topic,
    /// A cluster id.
    Cluster,
    /// Another id: of a transaction, a static member, a process or a directory.
    Id,
    /// Free text from a server, such as an error message.
    ServerMessage,
    /// A name that is mostly the same at all sites: a feature, SASL mechanism, assignor, client library or listener.
    Keyword,
    /// A capture file.
    File,
    /// A `broker.rack`.
    Rack,
    /// The path of a log directory.
    Path,
}

impl NameKind {
    pub(super) const ALL: [NameKind; 12] = {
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
            Rack,
            Path,
        ]
    };
}

/// The maximum number of names of one kind. The limit is per kind, so that many topics cannot crowd out client ids.
pub(super) const MAX_NAMES: usize = limits::NAMES;

/// A handle to a name in a [`NameTable`](super::NameTable). The top byte is the kind, and the rest is its number within
/// that kind, plus 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(NonZeroU32);

impl Name {
    /// The lowest handle.
    pub const MIN: Name = Name(NonZeroU32::MIN);

    pub(super) const fn new(kind: NameKind, number: usize) -> Name {
        Name(NonZeroU32::MIN.saturating_add((kind as u32) << 24 | number as u32))
    }

    /// The handle as a number, which is not 0.
    pub const fn to_bits(self) -> u32 {
        self.0.get()
    }

    pub(super) const fn number(self) -> usize {
        (self.0.get() as usize - 1) & 0xff_ffff
    }

    /// The cluster with this number, for tests without a name table.
    pub const fn cluster(number: usize) -> Name {
        Name::new(NameKind::Cluster, number)
    }

    /// The kind of thing that this name refers to.
    pub const fn kind(self) -> NameKind {
        NameKind::ALL[self.0.get() as usize >> 24]
    }

    /// Whether the name was stored. All names that did not fit into the table share one "unknown" handle per kind.
    pub const fn is_known(self) -> bool {
        self.number() < MAX_NAMES
    }
}

/// A host with an optional port, such as `broker-1:9092` or `10.0.0.5`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    /// The host name or IP address.
    pub host: Name,
    /// The port of the listener; 0 if only the host matters.
    pub port: u16,
}

impl Endpoint {
    /// An endpoint whose address was not captured.
    pub const UNKNOWN: Endpoint = Endpoint::host_only(Name::new(NameKind::Host, MAX_NAMES));

    /// An endpoint that stands for a host, regardless of the port.
    pub const fn host_only(host: Name) -> Endpoint {
        Endpoint { host, port: 0 }
    }

    /// Whether the address of the endpoint is known.
    pub const fn is_known(self) -> bool {
        self.host.is_known()
    }
}
