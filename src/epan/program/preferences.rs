//! The preferences of the plugin, and those of TCP that it depends on. Wireshark opens the file again when any changes.

use std::ops::RangeInclusive;

use kraft_state::Reassembly;

use super::protocol;
use crate::epan::wrappers::{
    FlagPreference, Global, NumberPreference, PathPreference, PortsPreference, PreferenceModule, PreferenceTexts,
    Registered, Turn,
};

pub(crate) struct Preferences {
    broker_ports: PortsPreference,
    pub(crate) reassembles: FlagPreference,
    analyzes: FlagPreference,
    pub(crate) reads_ahead: FlagPreference,
    /// In bytes, without the size prefix.
    pub(crate) max_message_size: NumberPreference,
    pub(crate) session_timeout_ms: NumberPreference,
    pub(crate) verifies_all_records: FlagPreference,
    pub(crate) schemas: PathPreference,
    pub(crate) topic_names: PathPreference,
}

static PREFERENCES: Registered<Preferences> = Registered::new();

#[inline]
pub(crate) fn preferences() -> &'static Preferences {
    PREFERENCES.get()
}

pub(crate) fn register() {
    let module = PreferenceModule::register();
    PREFERENCES.set(Preferences {
        broker_ports: module.add_ports(BROKER_PORTS),
        reassembles: module.add_flag(DESEGMENT, true),
        analyzes: module.add_flag(ANALYZE, true),
        reads_ahead: module.add_flag(READ_AHEAD, true),
        max_message_size: module.add_number(MAX_MESSAGE_SIZE, 100 << 20),
        session_timeout_ms: module.add_number(SESSION_TIMEOUT, 9000),
        verifies_all_records: module.add_flag(VERIFY, true),
        schemas: module.add_folder(SCHEMAS),
        topic_names: module.add_file(TOPIC_NAMES),
    });
    // epan adds `kraft.tcp.port` next, with a label that a plugin cannot change.
    module.add_text(CONTROLLER_PORTS);
}

const CONTROLLER_PORTS: PreferenceTexts = [
    c"controller_ports",
    c"The TCP ports below are those of KRaft controllers. Brokers go under \"Further broker ports\".",
    c"A controller answers other requests than a broker, and the diagnosis relies on that.",
];
const BROKER_PORTS: PreferenceTexts = [
    c"broker_ports",
    c"Further broker ports",
    c"The ports of your brokers other than 9092, as with kraftshark --port. Failed connections to them count as Kafka's.",
];
const DESEGMENT: PreferenceTexts = [
    c"desegment",
    c"Reassemble KRaft messages spanning multiple TCP segments",
    c"Whether the KRaft dissector should reassemble messages spanning multiple TCP segments. To use this option, you must \
      also enable \"Allow subdissectors to reassemble TCP streams\" in the TCP protocol settings.",
];
const ANALYZE: PreferenceTexts = [
    c"analyze",
    c"Analyze and diagnose Kafka traffic",
    c"Turn this off to load a large capture faster. Messages are still decoded and paired, and secrets stay hidden, but there \
      is no diagnosis and no table, lag or latency breakdown, and the response time statistics include long polls.",
];
const READ_AHEAD: PreferenceTexts = [
    c"read_ahead",
    c"Read capture files ahead of Wireshark",
    c"The plugin decodes and analyzes the frames of a file before Wireshark gets to them, on a second CPU if there is one. The \
      results are the same, but come sooner.",
];
const MAX_MESSAGE_SIZE: PreferenceTexts = [
    c"max_message_size",
    c"Maximum message size (bytes)",
    c"A message with a larger size prefix is reported as an error and is not reassembled. The default is Kafka's default \
      for socket.request.max.bytes (104857600).",
];
const SESSION_TIMEOUT: PreferenceTexts = [
    c"session_timeout",
    c"Broker session timeout (ms)",
    c"Set this to broker.session.timeout.ms of your controllers (Kafka's default is 9000). A controller fences a broker that \
      sends no heartbeat for that long. If the metadata log in the capture shows another timeout, that one is used.",
];
const VERIFY: PreferenceTexts = [
    c"verify",
    c"Check the records of every batch for the report",
    c"The report decompresses and checks all records. Turn this off to get it faster: it then checks only the header and the \
      checksum of each batch.",
];
const SCHEMAS: PreferenceTexts = [
    c"schemas",
    c"Schemas (folder or file)",
    c"The saved response of a registry to GET /schemas, or a folder with such responses, or with files that are named \
      after an id or a topic, such as 42.avsc or orders-value.proto.",
];
const TOPIC_NAMES: PreferenceTexts = [
    c"topic_names",
    c"File with topic names",
    c"The output of kafka-topics.sh --describe, for topic ids whose names are not in the capture.",
];

/// Whether the analysis runs. The user can turn it off with its preference, or by disabling the protocol.
pub(crate) fn analyzes() -> bool {
    preferences().analyzes.get() && protocol::is_enabled()
}

/// The preferences that take long to look up, as they were when the file was opened.
#[derive(Default)]
pub(crate) struct FileSettings {
    /// Wireshark itself keeps calling the dissector for ports that were removed from this preference.
    pub(crate) controller_ports: Vec<RangeInclusive<u16>>,
    pub(crate) broker_ports: Vec<RangeInclusive<u16>>,
    pub(crate) has_schemas: bool,
    pub(crate) tcp: TcpPreferences,
}

pub(crate) static SETTINGS: Global<FileSettings> = Global::per_file();

impl FileSettings {
    #[inline]
    pub(crate) fn is_controller_port(&self, port: u32) -> bool {
        is_listed(port, &self.controller_ports)
    }

    pub(crate) fn is_broker_port(&self, port: u32) -> bool {
        is_listed(port, &self.broker_ports)
    }
}

#[inline]
fn is_listed(port: u32, ranges: &[RangeInclusive<u16>]) -> bool {
    u16::try_from(port).is_ok_and(|port| ranges.iter().any(|range| range.contains(&port)))
}

/// How Wireshark's TCP dissector passes on payloads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TcpPreferences {
    /// Whether it reassembles, and the plugin lets it.
    reassembles: bool,
    reassembles_out_of_order: bool,
    checks_checksums: bool,
    pub(crate) has_relative_sequences: bool,
    /// Whether TCP is set to keep repeated bytes from other dissectors. It still passes on a fast retransmission.
    pub(crate) hides_repeats: bool,
}

impl TcpPreferences {
    fn read() -> TcpPreferences {
        let flag = |name, default| {
            PreferenceModule::find(c"tcp")
                .and_then(|tcp| tcp.flag(name))
                .unwrap_or(default)
        };
        let analyzes_sequences = flag(c"analyze_sequence_numbers", true);
        TcpPreferences {
            reassembles: preferences().reassembles.get() && flag(c"desegment_tcp_streams", true),
            reassembles_out_of_order: analyzes_sequences && flag(c"reassemble_out_of_order", false),
            checks_checksums: flag(c"check_checksum", false),
            has_relative_sequences: analyzes_sequences && flag(c"relative_sequence_numbers", true),
            hides_repeats: analyzes_sequences
                && flag(c"no_subdissector_on_error", true)
                && !PreferenceModule::is_changed(c"protocols", c"conversation_deinterlacing_key"),
        }
    }

    /// Whether the plugin puts segments in order. TCP passes on one with a wrong checksum at once, so that could not wait.
    pub(crate) const fn lets_plugin_reorder(self) -> bool {
        self.reassembles && !self.reassembles_out_of_order && !self.checks_checksums
    }

    pub(crate) const fn reassembly(self) -> Reassembly {
        match (
            self.reassembles,
            self.reassembles_out_of_order || self.lets_plugin_reorder(),
        ) {
            (false, _) => Reassembly::Off,
            (true, false) => Reassembly::InOrder,
            (true, true) => Reassembly::AnyOrder,
        }
    }

    /// A sequence number of the wire, as TCP counts it in a flow that has begun at `first`.
    pub(crate) const fn sequence_in_flow(self, sequence: u32, first: u32) -> u32 {
        if self.has_relative_sequences {
            sequence.wrapping_sub(first)
        } else {
            sequence
        }
    }
}

/// Takes the settings for a file that is being opened.
pub(crate) fn apply(turn: &Turn) {
    *SETTINGS.get(turn) = FileSettings {
        controller_ports: PreferenceModule::ports(c"kraft", c"tcp.port"),
        broker_ports: preferences().broker_ports.get(),
        has_schemas: preferences().schemas.get().is_some(),
        tcp: TcpPreferences::read(),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_are_read_in_any_order_unless_tcp_checks_their_checksums() {
        let reassembly = |reassembles, reassembles_out_of_order, checks_checksums| {
            let tcp = TcpPreferences {
                reassembles,
                reassembles_out_of_order,
                checks_checksums,
                has_relative_sequences: true,
                hides_repeats: true,
            };
            (tcp.reassembly(), tcp.lets_plugin_reorder())
        };
        assert_eq!(reassembly(true, false, false), (Reassembly::AnyOrder, true));
        assert_eq!(reassembly(true, true, true), (Reassembly::AnyOrder, false));
        assert_eq!(reassembly(true, false, true), (Reassembly::InOrder, false));
        assert_eq!(reassembly(false, true, false), (Reassembly::Off, false));
    }
}
