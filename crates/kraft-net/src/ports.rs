//! The TCP ports that are configured for Kafka, and those that are commonly used for it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// The ports in Kafka's sample configurations.
const DEFAULT_BROKER_PORT: u16 = 9092;
const DEFAULT_CONTROLLER_PORT: u16 = 9093;

/// The ports of Amazon MSK for TLS, SCRAM and IAM.
const MSK_PORTS: [u16; 3] = [9094, 9096, 9098];

/// The ports that are assumed to be Kafka's in a capture without a readable request: those of Strimzi and Amazon MSK.
pub const ASSUMED_PORTS: RangeInclusive<u16> = 9090..=9098;

/// The lowest port that Linux gives to clients.
pub const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// The port of Prometheus and of many metrics endpoints. Strimzi's controllers have it, too.
pub const PROMETHEUS: u16 = 9090;

/// ZooKeeper's client port.
pub const ZOOKEEPER: u16 = 2181;

/// The ports on which Kafka is expected. A port is only a hint: a connection whose first bytes cannot be Kafka is left
/// to other dissectors.
#[derive(Clone, Debug)]
pub struct Ports {
    /// The ports of controller listeners.
    pub controllers: Vec<RangeInclusive<u16>>,
    /// The ports of broker listeners.
    pub brokers: Vec<u16>,
    /// The ports on which TLS is assumed to carry Kafka, but plaintext is not assumed to be Kafka.
    pub tls: Vec<RangeInclusive<u16>>,
    /// The ports that the user has given to Wireshark's built-in Kafka dissector.
    pub builtin: Vec<u16>,
    /// The ports on which Kafka was decrypted. Other brokers of that cluster likely have the same one.
    pub decrypted: BTreeSet<u16>,
}

impl Default for Ports {
    fn default() -> Ports {
        Ports {
            controllers: [DEFAULT_CONTROLLER_PORT].map(|port| port..=port).into(),
            brokers: vec![DEFAULT_BROKER_PORT],
            tls: MSK_PORTS.map(|port| port..=port).into(),
            builtin: Vec::new(),
            decrypted: BTreeSet::new(),
        }
    }
}

impl Ports {
    /// Records that Kafka was decrypted on `port`. On a port such as 443, that says nothing about other servers.
    pub fn add_decrypted(&mut self, port: u16) {
        if !is_well_known_port(port) {
            self.decrypted.insert(port);
        }
    }

    /// Whether `port` is configured as a controller port.
    pub fn is_controller_port(&self, port: u16) -> bool {
        self.controllers.iter().any(|range| range.contains(&port))
    }

    /// Whether `port` is configured as a broker or controller port.
    pub fn is_server_port(&self, port: u16) -> bool {
        self.brokers.contains(&port) || self.is_controller_port(port)
    }

    /// Whether only TLS on `port` is assumed to be Kafka.
    pub fn is_tls_only_port(&self, port: u16) -> bool {
        self.tls.iter().any(|range| range.contains(&port)) && !self.is_server_port(port)
    }

    /// Whether `port` is configured for Kafka, or commonly used for it.
    pub fn may_be_server_port(&self, port: u16) -> bool {
        self.is_server_port(port)
            || self.is_tls_only_port(port)
            || is_common_controller_port(port)
            || is_common_broker_port(port)
    }
}

/// Whether Kafka's sample configurations have `port`.
pub const fn is_default_port(port: u16) -> bool {
    matches!(port, DEFAULT_BROKER_PORT | DEFAULT_CONTROLLER_PORT)
}

/// Whether controllers often use `port`. Kafka's samples have 9093, and people who need more ports take 9094, 19093,
/// 9193 and the like. 9093 itself is excluded, because the user can configure whether it is a controller port.
pub const fn is_common_controller_port(port: u16) -> bool {
    let may_be_random = port >= FIRST_EPHEMERAL_PORT && !resembles_default_port(port);
    port > 9000 && port % 100 >= 90 && !may_be_random && !is_common_broker_port(port) && port != DEFAULT_CONTROLLER_PORT
}

/// Whether brokers usually use `port` (9092, 19092 and so on), so that nobody expects a controller there.
pub const fn is_common_broker_port(port: u16) -> bool {
    port % 10_000 == DEFAULT_BROKER_PORT
}

/// Whether `port` resembles those in Kafka's samples: 9092 to 9094, 19092 or 9192. Hardly any other software uses such
/// ports for TLS.
pub const fn resembles_default_port(port: u16) -> bool {
    matches!(port % 10_000, 9092..=9094) || (port / 1000 == 9 && matches!(port % 100, 92..=94))
}

/// Whether two ports differ at most in a leading digit, as 9093 and 29093 do. Nodes on one machine are often numbered so.
pub const fn is_variant_of(port: u16, other: u16) -> bool {
    port % 10_000 == other % 10_000
}

/// Whether `port` may be a typo for `controller_port`.
pub fn may_be_typo_of(port: u16, controller_port: u16) -> bool {
    const MAX_DISTANCE: u16 = 10;
    port.abs_diff(controller_port) <= MAX_DISTANCE && !is_common_broker_port(port)
}

/// Whether `port` is well known for another protocol: a system port, or that of a service which often runs beside Kafka.
pub const fn is_well_known_port(port: u16) -> bool {
    let is_https = matches!(port, 8080..=8083 | 8200 | 8443 | 9443);
    let is_database = matches!(port, 3306 | 5432 | 6379 | 9200 | 9300 | 27_017);
    let is_messaging = matches!(port, 5671 | 8883);
    let is_monitoring = matches!(port, 4317 | 4318 | 9100 | 9404);
    let is_kubernetes = matches!(port, 2379 | 2380 | 6443 | 10_250);
    let is_zookeeper = matches!(port, ZOOKEEPER | 2182 | 2281 | 2888 | 3888);
    port < 1024 || is_https || is_database || is_messaging || is_monitoring || is_kubernetes || is_zookeeper
}
