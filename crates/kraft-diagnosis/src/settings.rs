//! The names of client settings in each library, and the equivalent settings of brokers and controllers.
//!
//! Texts write a client setting in backticks, with its name in the Java client. On output, that name is translated for
//! the library of the affected client.

use kraft_protocol::util::Endpoint;
use kraft_state::facts::{ClientKey, Library};
use kraft_state::{ClientRole, ServerKind, State};

/// The name in Java, and those in the other [libraries](Library), in their order. An empty string means that the Java
/// name is used.
#[rustfmt::skip]
const SETTINGS: [(&str, [&str; Library::Java as usize]); 24] = [
    ("auto.offset.reset",
        ["", "auto_offset_reset", "fromBeginning", "Consumer.Offsets.Initial", "ConsumeResetOffset", "StartOffset", ""]),
    ("batch.size",
        ["", "batch_size", "messages per send()", "Producer.Flush.MaxMessages", "ProducerBatchMaxBytes", "BatchBytes", ""]),
    ("bootstrap.servers",
        ["", "bootstrap_servers", "the option brokers", "the list of brokers", "SeedBrokers", "the list of brokers", ""]),
    ("compression.type",
        ["", "compression_type", "compression", "Producer.Compression", "ProducerBatchCompression", "Compression", ""]),
    ("connections.max.idle.ms",
        ["", "connections_max_idle_ms", "the TCP keep-alive", "Net.KeepAlive", "ConnIdleTimeout", "Transport.IdleTimeout", ""]),
    ("enable.auto.commit",
        ["", "enable_auto_commit", "autoCommit", "Consumer.Offsets.AutoCommit.Enable", "DisableAutoCommit", "the calls of CommitMessages", ""]),
    ("enable.idempotence",
        ["", "enable_idempotence", "idempotent", "Producer.Idempotent", "DisableIdempotentWrite", "which needs another library", ""]),
    ("fetch.max.bytes",
        ["", "fetch_max_bytes", "maxBytes", "MaxResponseSize", "FetchMaxBytes", "MaxBytes", ""]),
    ("fetch.max.wait.ms",
        ["fetch.wait.max.ms", "fetch_max_wait_ms", "maxWaitTimeInMs", "Consumer.MaxWaitTime", "FetchMaxWait", "MaxWait", ""]),
    ("fetch.min.bytes",
        ["", "fetch_min_bytes", "minBytes", "Consumer.Fetch.Min", "FetchMinBytes", "MinBytes", ""]),
    ("isolation.level",
        ["", "isolation_level", "readUncommitted", "Consumer.IsolationLevel", "FetchIsolationLevel", "IsolationLevel", ""]),
    ("linger.ms",
        ["", "linger_ms", "messages per send()", "Producer.Flush.Frequency", "ProducerLinger", "BatchTimeout", ""]),
    ("max.partition.fetch.bytes",
        ["", "max_partition_fetch_bytes", "maxBytesPerPartition", "Consumer.Fetch.Default", "FetchMaxPartitionBytes", "MaxBytes", ""]),
    ("max.poll.interval.ms",
        ["", "max_poll_interval_ms", "rebalanceTimeout", "Consumer.Group.Rebalance.Timeout", "RebalanceTimeout", "RebalanceTimeout", ""]),
    ("max.request.size",
        ["message.max.bytes", "max_request_size", "messages per send()", "Producer.MaxMessageBytes", "BrokerMaxWriteBytes", "BatchBytes", ""]),
    ("partition.assignment.strategy",
        ["", "partition_assignment_strategy", "partitionAssigners", "Consumer.Group.Rebalance.GroupStrategies", "Balancers", "GroupBalancers", ""]),
    ("receive.buffer.bytes",
        ["socket.receive.buffer.bytes", "receive_buffer_bytes", "net.ipv4.tcp_rmem", "net.ipv4.tcp_rmem", "net.ipv4.tcp_rmem", "net.ipv4.tcp_rmem", "its receive buffer"]),
    ("request.timeout.ms",
        ["socket.timeout.ms", "request_timeout_ms", "requestTimeout", "Net.ReadTimeout", "RequestTimeoutOverhead", "ReadTimeout", ""]),
    ("sasl.jaas.config",
        ["sasl.username, sasl.password", "sasl_plain_username, sasl_plain_password", "sasl.username, sasl.password", "Net.SASL.User, Net.SASL.Password", "the option SASL", "SASLMechanism", "the SASL settings"]),
    ("sasl.mechanism",
        ["", "sasl_mechanism", "", "Net.SASL.Mechanism", "the option SASL", "SASLMechanism", ""]),
    ("security.protocol",
        ["", "security_protocol", "the options ssl and sasl", "Net.TLS and Net.SASL", "the options DialTLSConfig and SASL", "TLS and SASLMechanism", ""]),
    ("send.buffer.bytes",
        ["socket.send.buffer.bytes", "send_buffer_bytes", "net.ipv4.tcp_wmem", "net.ipv4.tcp_wmem", "net.ipv4.tcp_wmem", "net.ipv4.tcp_wmem", "its send buffer"]),
    ("session.timeout.ms",
        ["", "session_timeout_ms", "sessionTimeout", "Consumer.Group.Session.Timeout", "SessionTimeout", "SessionTimeout", ""]),
    ("transaction.timeout.ms",
        ["", "transaction_timeout_ms", "transactionTimeout", "Producer.Transaction.Timeout", "TransactionTimeout", "", ""]),
];

/// The name in a Java client, and the equivalent settings of a node for its connections to controllers, and to other
/// brokers.
#[rustfmt::skip]
const NODE_SETTINGS: [[&str; 3]; 4] = [
    ["bootstrap.servers", "controller.quorum.voters or controller.quorum.bootstrap.servers", "advertised.listeners"],
    ["sasl.jaas.config", "listener.name.<listener>.<mechanism>.sasl.jaas.config", "listener.name.<listener>.<mechanism>.sasl.jaas.config"],
    ["sasl.mechanism", "sasl.mechanism.controller.protocol", "sasl.mechanism.inter.broker.protocol"],
    ["security.protocol", "the controller listener in listener.security.protocol.map", "the inter-broker listener in listener.security.protocol.map"],
];

/// The kind of program whose settings a text names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// An application with this library.
    Client(Library),
    /// A node that connects to a controller.
    Node,
    /// A node that connects to a broker.
    InterBroker,
    /// A program without a readable request, at a server that may be a controller.
    ClientOrNode,
}

impl Audience {
    /// The names of the Java client are the best known.
    pub(crate) const DEFAULT: Audience = Audience::Client(Library::Java);

    /// The audience for a failure of a client, at a server if it involves one.
    pub(crate) fn of(client: ClientKey, server: Option<Endpoint>, state: &State) -> Audience {
        let is_broker = server.is_some_and(|server| state.is_broker_address(server));
        let may_be_controller = !is_broker
            && server.is_some_and(|server| match state.server_kind(client.host, server) {
                Some(ServerKind::UsualPort) => !state.capture.ports.is_tls_only_port(server.port),
                kind => kind.is_some(),
            });
        match state.role_of(client) {
            ClientRole::Application if client.id.is_none() && may_be_controller => Audience::ClientOrNode,
            ClientRole::Application => Audience::Client(state.library_of(client)),
            // Without a client id, this may be any program on the host of a node.
            ClientRole::Node if client.id.is_none() && !may_be_controller => Audience::DEFAULT,
            ClientRole::Node if !is_broker => Audience::Node,
            ClientRole::Node | ClientRole::Follower | ClientRole::Controller => Audience::InterBroker,
        }
    }
}

/// Writes a text of the plugin with the names that its audience knows.
pub(crate) fn write(text: &str, audience: Audience, out: &mut String) {
    for (place, part) in text.split('`').enumerate() {
        if place % 2 == 0 {
            out.push_str(part);
        } else {
            write_name(part, audience, out);
        }
    }
}

fn write_name(in_java: &str, audience: Audience, out: &mut String) {
    let of_node = NODE_SETTINGS.into_iter().find(|[known, ..]| *known == in_java);
    match (audience, of_node) {
        (Audience::Client(library), _) => out.push_str(name(in_java, library)),
        (_, None) => out.push_str(in_java),
        (Audience::Node, Some([_, name, _])) | (Audience::InterBroker, Some([_, _, name])) => out.push_str(name),
        (Audience::ClientOrNode, Some([_, name, _])) => {
            out.extend([in_java, " or, on a Kafka node, ", name]);
        }
    }
}

fn name(in_java: &str, library: Library) -> &str {
    let names = SETTINGS
        .iter()
        .find(|(known, _)| *known == in_java)
        .map(|(_, names)| names);
    debug_assert!(names.is_some(), "{in_java} is not in the table of settings");
    names
        .and_then(|names| names.get(library as usize))
        .filter(|name| !name.is_empty())
        .unwrap_or(&in_java)
}
