//! The names of client settings in each library, and the equivalent settings of brokers and controllers.
//!
//! Texts write a client setting in backticks, with its name in the Java client. On output, that name is translated for
//! the library of the affected client.

use kraft_protocol::util::Endpoint;
use kraft_state::facts::{ClientKey, Library};
use kraft_state::{ClientRole, ServerKind, State};

/// The name in Java, and those in the other known [libraries](Library), in their order. An empty string means that the Java
/// name is used.
///
/// `batch.size` alone is the limit for a batch. With `linger.ms`, it is the size for which a producer waits, which is
/// another setting in some libraries.
#[rustfmt::skip]
const SETTINGS: [(&str, [&str; Library::Other as usize]); 25] = [
    ("auto.offset.reset",
        ["", "auto_offset_reset", "auto_offset_reset", "fromBeginning", "Consumer.Offsets.Initial", "ConsumeResetOffset", "StartOffset"]),
    ("batch.size",
        ["", "batch_size", "max_batch_size", "the number of messages per send()", "Producer.MaxMessageBytes", "ProducerBatchMaxBytes", "BatchBytes"]),
    ("bootstrap.servers",
        ["", "bootstrap_servers", "bootstrap_servers", "the option brokers", "the list of brokers", "SeedBrokers", "the list of brokers"]),
    ("compression.type",
        ["", "compression_type", "compression_type", "compression", "Producer.Compression", "ProducerBatchCompression", "Compression"]),
    ("connections.max.idle.ms",
        ["", "connections_max_idle_ms", "connections_max_idle_ms", "the TCP keep-alive in socketFactory", "Net.KeepAlive", "ConnIdleTimeout", "Transport.IdleTimeout or Dialer.KeepAlive"]),
    ("enable.auto.commit",
        ["", "enable_auto_commit", "enable_auto_commit", "autoCommit", "Consumer.Offsets.AutoCommit.Enable", "DisableAutoCommit", "the calls of CommitMessages"]),
    ("enable.idempotence",
        ["", "enable_idempotence", "enable_idempotence", "idempotent", "Producer.Idempotent", "DisableIdempotentWrite", "which needs another library"]),
    ("fetch.max.bytes",
        ["", "fetch_max_bytes", "fetch_max_bytes", "maxBytes", "Consumer.Fetch.MaxBytes (in older releases, sarama.MaxResponseSize)", "FetchMaxBytes", "MaxBytes"]),
    ("fetch.max.wait.ms",
        ["fetch.wait.max.ms", "fetch_max_wait_ms", "fetch_max_wait_ms", "maxWaitTimeInMs", "Consumer.MaxWaitTime", "FetchMaxWait", "MaxWait"]),
    ("fetch.min.bytes",
        ["", "fetch_min_bytes", "fetch_min_bytes", "minBytes", "Consumer.Fetch.Min", "FetchMinBytes", "MinBytes"]),
    ("isolation.level",
        ["", "isolation_level", "isolation_level", "readUncommitted", "Consumer.IsolationLevel", "FetchIsolationLevel", "IsolationLevel"]),
    ("linger.ms",
        ["", "linger_ms", "linger_ms", "the number of messages per send()", "Producer.Flush.Frequency", "ProducerLinger", "BatchTimeout"]),
    ("linger.ms and batch.size",
        ["", "linger_ms and batch_size", "linger_ms and max_batch_size", "the number of messages per send()", "Producer.Flush.Frequency and Producer.Flush.Bytes", "ProducerLinger and ProducerBatchMaxBytes", "BatchTimeout, BatchSize and BatchBytes"]),
    ("max.partition.fetch.bytes",
        ["", "max_partition_fetch_bytes", "max_partition_fetch_bytes", "maxBytesPerPartition", "Consumer.Fetch.Default", "FetchMaxPartitionBytes", "MaxBytes"]),
    ("max.poll.interval.ms",
        ["", "max_poll_interval_ms", "max_poll_interval_ms", "rebalanceTimeout", "Consumer.Group.Rebalance.Timeout", "RebalanceTimeout", "RebalanceTimeout"]),
    ("max.request.size",
        ["message.max.bytes", "max_request_size", "max_request_size", "the number of messages per send()", "sarama.MaxRequestSize", "BrokerMaxWriteBytes", "BatchBytes"]),
    ("partition.assignment.strategy",
        ["", "partition_assignment_strategy", "partition_assignment_strategy", "partitionAssigners", "Consumer.Group.Rebalance.GroupStrategies", "Balancers", "GroupBalancers"]),
    ("receive.buffer.bytes",
        ["socket.receive.buffer.bytes", "receive_buffer_bytes", "net.ipv4.tcp_rmem", "net.ipv4.tcp_rmem", "net.ipv4.tcp_rmem", "net.ipv4.tcp_rmem", "net.ipv4.tcp_rmem"]),
    ("request.timeout.ms",
        ["socket.timeout.ms", "request_timeout_ms", "request_timeout_ms", "requestTimeout", "Net.ReadTimeout", "RequestTimeoutOverhead", "Writer.WriteTimeout or ReaderConfig.ReadBatchTimeout"]),
    ("sasl.jaas.config",
        ["sasl.username, sasl.password", "sasl_plain_username, sasl_plain_password", "sasl_plain_username, sasl_plain_password", "sasl.username, sasl.password", "Net.SASL.User, Net.SASL.Password", "the option SASL", "Dialer.SASLMechanism or Transport.SASL"]),
    ("sasl.mechanism",
        ["", "sasl_mechanism", "sasl_mechanism", "", "Net.SASL.Mechanism", "the option SASL", "Dialer.SASLMechanism or Transport.SASL"]),
    ("security.protocol",
        ["", "security_protocol", "security_protocol", "the options ssl and sasl", "Net.TLS and Net.SASL", "the options DialTLSConfig and SASL", "TLS and SASL in the Dialer or Transport"]),
    ("send.buffer.bytes",
        ["socket.send.buffer.bytes", "send_buffer_bytes", "net.ipv4.tcp_wmem", "net.ipv4.tcp_wmem", "net.ipv4.tcp_wmem", "net.ipv4.tcp_wmem", "net.ipv4.tcp_wmem"]),
    ("session.timeout.ms",
        ["", "session_timeout_ms", "session_timeout_ms", "sessionTimeout", "Consumer.Group.Session.Timeout", "SessionTimeout", "SessionTimeout"]),
    ("transaction.timeout.ms",
        ["", "transaction_timeout_ms", "transaction_timeout_ms", "transactionTimeout", "Producer.Transaction.Timeout", "TransactionTimeout", "TransactionTimeoutMs"]),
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
    /// An application with this library, which is [`Library::Other`] if the capture does not show it.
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
            ClientRole::Application => Audience::Client(state.shown_library_of(client).unwrap_or(Library::Other)),
            // Without a client id, this may be any program on the host of a node.
            ClientRole::Node if client.id.is_none() && !may_be_controller => Audience::DEFAULT,
            ClientRole::Node if !is_broker => Audience::Node,
            ClientRole::Node | ClientRole::Follower | ClientRole::Controller => Audience::InterBroker,
        }
    }

    /// Whether the audience gets the names of the Java client, although it may have another library.
    pub(crate) const fn has_unknown_library(self) -> bool {
        matches!(self, Audience::Client(Library::Other))
    }
}

/// The sentence after a remedy that names settings for an [unknown library](Audience::has_unknown_library).
pub(crate) const JAVA_NAMES: &str = "Client settings have their Java names here";

/// Whether a text of the plugin names a client setting.
pub(crate) fn has_setting(text: &str) -> bool {
    text.contains('`')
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
