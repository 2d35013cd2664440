//! The ports that people choose for Kafka.

use std::ops::RangeInclusive;

/// The ports at which Kafka is expected. A port is a hint: a connection whose first bytes cannot be Kafka is left to others.
#[derive(Clone, Debug)]
pub(crate) struct Ports {
    /// Those of controllers.
    pub(crate) controllers: Vec<RangeInclusive<u16>>,
    /// Those of brokers.
    pub(crate) brokers: Vec<u16>,
    /// Those where only TLS is taken for Kafka's.
    pub(crate) tls: Vec<RangeInclusive<u16>>,
}

impl Default for Ports {
    fn default() -> Ports {
        Ports {
            controllers: vec![CONTROLLERS..=CONTROLLERS],
            brokers: vec![BROKERS],
            tls: HOSTED.map(|port| port..=port).into(),
        }
    }
}

impl Ports {
    /// Whether controllers listen at a port.
    pub(crate) fn is_controller_port(&self, port: u16) -> bool {
        self.controllers.iter().any(|range| range.contains(&port))
    }

    /// Whether controllers or brokers do.
    pub(crate) fn is_server_port(&self, port: u16) -> bool {
        self.brokers.contains(&port) || self.is_controller_port(port)
    }

    /// Whether TLS at a port is taken for Kafka's, although other data there is not.
    pub(crate) fn is_tls_only_port(&self, port: u16) -> bool {
        self.tls.iter().any(|range| range.contains(&port)) && !self.is_server_port(port)
    }

    /// Whether servers listen at a port, or often do.
    pub(crate) fn may_be_server_port(&self, port: u16) -> bool {
        self.is_server_port(port)
            || self.is_tls_only_port(port)
            || is_common_controller_port(port)
            || is_common_broker_port(port)
    }
}

/// The ports in Kafka's examples.
const BROKERS: u16 = 9092;
const CONTROLLERS: u16 = 9093;
/// The ports of hosted Kafka: at Amazon MSK those for TLS, for SCRAM and for IAM.
const HOSTED: [u16; 3] = [9094, 9096, 9098];
/// ZooKeeper's port for its clients.
pub(crate) const ZOOKEEPER: u16 = 2181;

/// Whether controllers often use this port. Kafka's examples have 9093; people who need more ports take 9094, 19093, 9193 and
/// the like. 9093 itself is left out, because the user can configure it.
pub(crate) const fn is_common_controller_port(port: u16) -> bool {
    port > 9000 && port % 100 >= 90 && !is_common_broker_port(port) && port != CONTROLLERS
}

/// Whether brokers usually use this port, so that nobody expects a controller there.
pub(crate) const fn is_common_broker_port(port: u16) -> bool {
    port % 10_000 == BROKERS
}

/// Whether a port is like those in Kafka's examples: 9092 to 9094, 19092 or 9192. Hardly anybody else uses such ports for TLS.
pub(crate) const fn resembles_default_port(port: u16) -> bool {
    matches!(port % 10_000, 9092..=9094) || (port / 1000 == 9 && matches!(port % 100, 92..=94))
}

/// Whether a port may be a typing error for the port of a controller.
pub(crate) fn may_be_typo_of(port: u16, controllers: u16) -> bool {
    const NEAR: u16 = 10;
    port.abs_diff(controllers) <= NEAR && !is_common_broker_port(port)
}
