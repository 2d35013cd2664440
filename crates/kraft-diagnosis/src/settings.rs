//! The settings of clients, as each library calls them.
//!
//! A text has a setting of the client in backticks, with its name in Java. The reader gets the name in the client's own library.

use kraft_state::facts::Library;

/// The name in Java, and those in the other [libraries](Library), in their order. Where there is none, it is that of Java.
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

/// Writes a text of the plugin for the user of a library.
pub(crate) fn write(text: &str, library: Library, out: &mut String) {
    for (place, part) in text.split('`').enumerate() {
        out.push_str(if place % 2 == 0 { part } else { name(part, library) });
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
