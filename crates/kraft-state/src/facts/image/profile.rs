//! Reads what a broker or a controller says about itself when it registers.

use kraft_protocol::util::limits::REGISTRATION_ENTRIES;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use kraft_protocol::views::NodeRegistration;

use crate::facts::registration::Directories;

/// The role in which a node registers. A combined node registers in both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NodeRole {
    /// A controller.
    Controller,
    /// A broker.
    Broker,
}

impl NodeRole {
    /// The name in `process.roles`.
    pub const fn name(self) -> &'static str {
        match self {
            NodeRole::Controller => "controller",
            NodeRole::Broker => "broker",
        }
    }
}

/// An entry of `advertised.listeners`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeListener {
    /// The name, such as `INTERNAL`.
    pub name: Name,
    /// The host and the port.
    pub address: Endpoint,
    /// The id of Kafka's `SecurityProtocol`.
    pub protocol: i16,
}

/// The levels of a feature that a node supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeatureRange {
    /// The name of the feature.
    pub name: Name,
    /// The lowest level.
    pub min: i16,
    /// The highest level.
    pub max: i16,
}

/// The content of a registration, which stays the same for the life of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeProfile {
    /// The id of the process.
    pub incarnation: [u8; 16],
    /// The listeners, in their order.
    pub listeners: Box<[NodeListener]>,
    /// The `broker.rack`, if there is one.
    pub rack: Option<Name>,
    /// The supported features. The node supports only level 0 of any other.
    pub features: Box<[FeatureRange]>,
    /// The ids of the log directories. It is empty for a controller, and before Kafka 3.7.
    pub directories: Directories,
}

impl NodeProfile {
    /// The address of the first listener, if that has a host.
    pub(crate) fn first_address(&self, names: &NameTable) -> Option<Endpoint> {
        let address = self.listeners.first()?.address;
        (!names.equals(address.host, b"")).then_some(address)
    }

    /// Reads a complete request or record.
    pub(crate) fn read(node: NodeRegistration, names: &NameTable) -> Option<NodeProfile> {
        let listeners = node.listeners().take(REGISTRATION_ENTRIES).filter_map(|listener| {
            Some(NodeListener {
                name: names.intern(NameKind::Keyword, listener.name()?),
                address: Endpoint {
                    host: names.intern(NameKind::Host, listener.host()?),
                    port: listener.port()?,
                },
                protocol: listener.security_protocol()?,
            })
        });
        let features = node.features().take(REGISTRATION_ENTRIES).filter_map(|feature| {
            Some(FeatureRange {
                name: names.intern(NameKind::Keyword, feature.name()?),
                min: feature.min_supported_version()?,
                max: feature.max_supported_version()?,
            })
        });
        let rack = node.rack().filter(|rack| !rack.is_empty());
        Some(NodeProfile {
            incarnation: node.incarnation_id()?,
            listeners: listeners.collect(),
            rack: rack.map(|rack| names.intern(NameKind::Rack, rack)),
            features: features.collect(),
            directories: node.log_dirs().take(REGISTRATION_ENTRIES).collect(),
        })
    }
}
