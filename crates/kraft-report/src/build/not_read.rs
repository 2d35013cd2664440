//! Describes what could not be read: encrypted connections, gaps in the capture, unknown APIs, and evicted state.

use kraft_analysis::Analysis;
use kraft_diagnosis::{Sentence, say};
use kraft_net::tls::DecryptionFailure;
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::text::write_text;
use kraft_protocol::util::{Name, NameKind, NameTable, Overflow, RedactableText, TextSink, limits};
use kraft_state::{
    ByteAccount, Frontend, Sightings, State, TlsHint, UnreadBytes, UnreadExample, UnreadReason, tls_servers,
};

use super::entries::MAX_ENTRIES;
use crate::data::not_read::{NotRead, NotReadReason};
use crate::words::texts::build_text;
use crate::words::unnamed_topics;

/// Confluent Server and others number their own APIs from here on.
const FIRST_VENDOR_API_KEY: i16 = 10_000;
const UPDATE_DEFINITIONS: &str =
    "Use a newer wireshark-kraft, or update its message definitions (docs/development/kafka-releases.md)";

/// The entries of [`Report::not_read`](crate::Report::not_read). `omitted_entries` is the number of problems
/// and warnings for which the report has no room.
pub(crate) fn collect(analysis: &Analysis, omitted_entries: u64) -> Vec<NotRead> {
    let resets = describe_session_resets(ResetLoss::EarlierFrames, analysis.state());
    if !analysis.engine().depth.diagnoses() {
        let mut entries = vec![describe_analysis_off("nothing was diagnosed or counted")];
        entries.extend(resets);
        return entries;
    }
    let mut list = NotReadList::of_traffic(analysis.state());
    list.entries.extend(resets);
    list.entries.extend(describe_interruptions(analysis.state()));
    list.entries.extend(describe_oversized_messages(
        analysis.state().capture.coverage.oversized_messages,
    ));
    list.entries.extend(describe_unverified_batches(analysis.state()));
    list.entries.extend(describe_oversized_registrations(analysis.state()));
    list.entries.extend(describe_evicted_log_records(analysis.state()));
    list.entries.extend(describe_hidden_changes(analysis.state()));
    list.add_missing_tcp();
    list.add_clock_faults();
    list.add_mixed_names();
    for (what, overflow) in analysis.state().evictions() {
        list.add_evictions(what, overflow);
    }
    list.add_evictions(
        "problems",
        Overflow::new(analysis.engine().evicted_episodes.serious, limits::EPISODES),
    );
    list.add_evictions(
        "findings",
        Overflow::new(analysis.engine().evicted_findings.serious, limits::EPISODES),
    );
    list.add_omitted_entries(omitted_entries);

    list.entries
}

/// The entries for an export, which makes no diagnosis and so is only incomplete if messages are missing. `of_host` has
/// the entries that only the caller knows, such as a damaged file or a session reset. A capture without Kafka gets an
/// entry, so that an empty result is explained.
pub fn without_report(analysis: &Analysis, of_host: Vec<NotRead>) -> Vec<NotRead> {
    let mut entries = NotReadList::of_traffic(analysis.state()).entries;
    entries.extend(of_host);
    if !analysis.engine().depth.diagnoses() {
        entries.push(describe_analysis_off("the messages were not checked"));
    }
    if entries.is_empty() && !analysis.state().capture.coverage.has_requests {
        entries.push(describe_once(
            NotReadReason::Undecoded,
            "The capture has no Kafka requests",
            "Check the capture filter and the port. If connections fail, the report of this capture says why",
        ));
    }
    entries
}

/// The entry for an output while the analysis is off. `effect` says what the output lacks.
pub fn describe_analysis_off(effect: &str) -> NotRead {
    describe_once(
        NotReadReason::AnalysisOff,
        &format!("The preference kraft.analyze or the protocol KRaft is turned off, so {effect}"),
        "See Edit > Preferences > Protocols > KRaft (-o kraft.analyze:TRUE), and Analyze > Enabled Protocols \
         (--enable-protocol kraft)",
    )
}

/// Says that a capture is a file of records, which gets no verdict. Returns `None` for other captures.
pub fn describe_rows(state: &State) -> Option<NotRead> {
    let source = state.capture.coverage.source_of_rows.as_ref()?;
    let mut text =
        RedactableText::from("The capture is a file of records: it has a frame for each record of ".to_owned());
    text.write_name(NameKind::File, |out| write_text(source.as_bytes(), out));
    text.text += ", and no traffic";
    Some(NotRead {
        reason: NotReadReason::Undecoded,
        text,
        remedy: "Only Wireshark and tshark show its records. For a verdict or an export, use the original".to_owned(),
        count: 1,
    })
}

/// The entry for a frame in which Wireshark has found something else than the plugin had read ahead.
pub fn describe_misprediction(frame: u32) -> NotRead {
    describe_once(
        NotReadReason::Interrupted,
        &format!(
            "Frame {frame} is not what the KRaft plugin had read ahead, so messages from there on may be missing or wrong"
        ),
        "Open the file again. If it had not changed, turn off the preference kraft.read_ahead (-o kraft.read_ahead:FALSE), and \
         please report this",
    )
}

fn describe_interruptions(state: &State) -> impl Iterator<Item = NotRead> {
    let coverage = &state.capture.coverage;
    let stop = coverage.stopped_at.map(|frame| {
        let text = format!(
            "The reading was stopped after frame {frame}. The plugin had read ahead, so the diagnosis goes up to frame {}",
            coverage.frames
        );
        describe_once(NotReadReason::Interrupted, &text, "Let the whole file be read, or run kraftshark on it")
    });
    coverage
        .mispredicted_frame
        .map(describe_misprediction)
        .into_iter()
        .chain(stop)
}

/// What an output loses when tshark resets its session.
#[derive(Clone, Copy, Debug)]
pub enum ResetLoss {
    /// The output is made at the end, from the last session.
    EarlierFrames,
    /// The output is printed as the frames come, but each session begins in the middle of the connections.
    Context,
}

/// The entry for the sessions that tshark has discarded; `None` if there are none.
pub fn describe_session_resets(loss: ResetLoss, state: &State) -> Option<NotRead> {
    let count = state.capture.coverage.session_resets;
    let often = match count {
        0 => return None,
        1 => "once".to_owned(),
        _ => format!("{count} times"),
    };
    let effect = match loss {
        ResetLoss::EarlierFrames => {
            "the earlier files or frames are not covered, and frame numbers count from the last reset"
        }
        ResetLoss::Context => {
            "messages, acknowledgments and topic names may be missing, and other gaps before the last reset are not listed"
        }
    };
    Some(NotRead {
        reason: NotReadReason::Limit,
        text: format!("tshark has reset its session {often}, for a new file (-b) or for -M, so {effect}").into(),
        remedy: "Run kraftshark on all files: its memory does not grow with the capture".to_owned(),
        count,
    })
}

/// The nouns for [`describe_undecoded`] if the items are messages.
pub const MESSAGES: [&str; 2] = ["A message", "messages"];

/// The entry for the items that could not be decoded; `None` if there are none.
/// `one` is their singular as it starts a sentence, and `many` their plural. `predicate` must fit both.
pub fn describe_undecoded(
    sightings: Option<Sightings>,
    nouns: [&str; 2],
    predicate: &str,
    remedy: &str,
) -> Option<NotRead> {
    let place = format!("frame {}", sightings?.first_frame);
    describe_undecoded_in(&place, sightings, nouns, predicate, remedy)
}

/// Like [`describe_undecoded`], for items of which the first is in `place`, which need not be a frame.
pub fn describe_undecoded_in(
    place: &str,
    sightings: Option<Sightings>,
    [one, many]: [&str; 2],
    predicate: &str,
    remedy: &str,
) -> Option<NotRead> {
    let count = sightings?.count;
    let text = match count {
        1 => format!("{one} in {place} {predicate}"),
        _ => format!("{count} {many}, the first one in {place}, {predicate}"),
    };
    Some(NotRead {
        reason: NotReadReason::Undecoded,
        text: text.into(),
        remedy: remedy.to_owned(),
        count,
    })
}

/// An entry for a single occurrence, whose text has no names to mask.
pub fn describe_once(reason: NotReadReason, text: &str, remedy: &str) -> NotRead {
    NotRead {
        reason,
        text: text.to_owned().into(),
        remedy: remedy.to_owned(),
        count: 1,
    }
}

/// The entry for the messages that exceed their limits; `None` if there are none.
pub fn describe_oversized_messages(sightings: Option<Sightings>) -> Option<NotRead> {
    let mut entry = describe_undecoded(
        sightings,
        MESSAGES,
        "exceeded the limits of decompression or decoding, so some records or fields were not read",
        &format!(
            "kraftshark records reads batches of up to {} MiB, and kafka-dump-log.sh on the broker reads all. For the limits, see \
             docs/reference/limits.md",
            limits::SHOWN_RECORD_BYTES >> 20
        ),
    )?;
    entry.reason = NotReadReason::Limit;
    Some(entry)
}

/// The entry for the produced batches that may be invalid; `None` if there are none.
fn describe_unverified_batches(state: &State) -> Option<NotRead> {
    let mut entry = describe_undecoded(
        state.capture.unverified.sightings(),
        ["A produced batch", "produced batches"],
        "exceeded the limits of decompression, and no response shows that the broker has accepted the records",
        "Check whether the topic has these records. With acks=0, no response can show that. To check only the header and \
         the checksum of each batch, use --no-verify (in Wireshark, turn off kraft.verify)",
    )?;
    entry.reason = NotReadReason::Limit;
    Some(entry)
}

/// The entry for the registrations that were only checked in part; `None` if there are none.
fn describe_oversized_registrations(state: &State) -> Option<NotRead> {
    let mut entry = describe_undecoded(
        state.capture.coverage.oversized_registrations,
        ["A BrokerRegistration request", "BrokerRegistration requests"],
        &format!(
            "had more than the limit of {} listeners, features or log directories, so the others were not checked",
            limits::REGISTRATION_ENTRIES
        ),
        "Wireshark's packet details and kraftshark messages show them",
    )?;
    entry.reason = NotReadReason::Limit;
    Some(entry)
}

/// An entry for each limit that has kept records of a metadata log from being applied.
pub(crate) fn describe_evicted_log_records(state: &State) -> Vec<NotRead> {
    let waiting = format!(
        "More than the limit of {} batches or {} MiB of the metadata log were waiting for their commit",
        limits::WAITING_LOG_BATCHES,
        limits::HELD_LOG_BYTES >> 20
    );
    let transaction = format!(
        "A transaction in the metadata log needs more than the limit of {} GiB of memory",
        limits::METADATA_TRANSACTION_BYTES >> 30
    );
    let mut entries = Vec::new();
    for (count, cause) in [
        (state.log_records_evicted_before_commit(), waiting),
        (state.log_records_evicted_from_transaction(), transaction),
    ] {
        let text = match count {
            0 => continue,
            1 => format!("{cause}, so 1 record was not applied"),
            _ => format!("{cause}, so {count} records were not applied"),
        };
        entries.push(NotRead {
            reason: NotReadReason::Limit,
            text: text.into(),
            remedy: "To see them: kraftshark records --topic __cluster_metadata --list".to_owned(),
            count,
        });
    }
    entries
}

/// The entry for the changes that the rule `change_reverted` cannot judge; `None` if there are none.
fn describe_hidden_changes(state: &State) -> Option<NotRead> {
    describe_undecoded(
        state.capture.coverage.repeated_hidden_changes,
        ["A response", "responses"],
        "confirmed a change of topics or configs that had already been changed twice. Their names and values are hidden in \
         this newer version, so the report cannot tell whether a change keeps being reverted",
        UPDATE_DEFINITIONS,
    )
}

/// The entry for the topic ids that a selection of topics by name has skipped; `None` if there are none.
pub fn describe_unnamed_topics(placeholders: &[Name], names: &NameTable) -> Option<NotRead> {
    if placeholders.is_empty() {
        return None;
    }
    Some(NotRead {
        reason: NotReadReason::UnnamedTopics,
        text: unnamed_topics::describe(placeholders, names),
        remedy: unnamed_topics::REMEDY.to_owned(),
        count: placeholders.len() as u64,
    })
}

struct NotReadList<'a> {
    state: &'a State,
    account: ByteAccount,
    entries: Vec<NotRead>,
}

impl NotReadList<'_> {
    /// Starts a list with the reasons why messages may be missing or undecoded.
    fn of_traffic(state: &State) -> NotReadList<'_> {
        let mut list = NotReadList {
            state,
            account: state.byte_account(),
            entries: Vec::from_iter(describe_rows(state)),
        };
        // A filter also explains the packets that seem to be dropped.
        list.add_filtered();
        for (reason, unread) in list.account.unread.clone() {
            list.add_unread_bytes(reason, unread);
        }
        list.add_unidentified_tls();
        list.add_late_segments();
        list.add_evictions(
            "connections at a time",
            Overflow::new(state.capture.coverage.evicted_connections, limits::CONNECTIONS),
        );
        list.add_evictions(
            "outstanding requests",
            Overflow::new(state.capture.coverage.evicted_requests, limits::REQUESTS_IN_FLIGHT),
        );
        list.add_uncompared_requests();
        list
    }

    fn add_uncompared_requests(&mut self) {
        let count = self.state.connections.copies.uncompared;
        if count == 0 {
            return;
        }
        let text = say!(
            "More requests wait at a proxy than can be matched with their copies, so up to {count} are counted twice",
            count
        );
        let remedy = "Keep only one leg of the proxy (tshark -Y ... -w)";
        self.push(NotReadReason::Limit, count, text, remedy);
    }

    fn push(&mut self, reason: NotReadReason, count: u64, text: Sentence, remedy: &str) {
        self.entries.push(NotRead {
            reason,
            text: build_text(|out| text.write(&self.state.names, out)),
            remedy: remedy.to_owned(),
            count,
        });
    }

    /// Adds an entry if two clusters have used the same topic or group name before the capture shows their cluster ids.
    fn add_mixed_names(&mut self) {
        let mixed: Vec<_> = self.state.names.namespaces().mixed().collect();
        let Some(&name) = mixed.iter().min() else { return };
        let text = say!(
            "Topics or groups with the same name in two clusters, such as {name}, are only judged once Metadata responses tell the clusters apart",
            name
        );
        let remedy = "To judge the time before, filter the capture by the addresses of one cluster";
        self.push(NotReadReason::Limit, mixed.len() as u64, text, remedy);
    }

    /// Adds the entry for one reason in the account of bytes.
    fn add_unread_bytes(&mut self, reason: UnreadReason, unread: UnreadBytes) {
        let count = unread.count;
        match reason {
            UnreadReason::Encrypted => self.add_encrypted(count, unread.first),
            UnreadReason::NotDecrypted(failure) => self.add_not_decrypted(failure, count, unread.first),
            UnreadReason::FailedRecords => self.add_failed_records(count, unread.first),
            UnreadReason::DecryptionStopped => self.add_decryption_stopped(count, unread.first),
            UnreadReason::OneDirection => self.add_one_direction(count),
            UnreadReason::Truncated => self.add_truncated(count),
            UnreadReason::Missing => self.add_missing(count),
            UnreadReason::NotReassembled => self.add_not_reassembled(count),
            UnreadReason::BuiltinDissector => self.add_builtin_dissector(count, unread.first),
            UnreadReason::Unrecognized => self.add_unrecognized(unread),
            UnreadReason::OutOfOrder => self.add_out_of_order(count, unread.first),
            UnreadReason::Incomplete => self.add_incomplete(count, unread.first),
            UnreadReason::UnknownApi => self.add_unknown_apis(count, unread.first),
            UnreadReason::Doubtful => self.add_doubtful_messages(count, unread.first),
            UnreadReason::Evicted => self.add_evicted_messages(count),
        }
    }

    fn add_encrypted(&mut self, count: u64, first: UnreadExample) {
        let server = first.server;
        let text = match count {
            1 => say!("A connection to {server} is encrypted", server),
            _ => say!(
                "{count} connections are encrypted, the first one to {server}",
                count,
                server
            ),
        };
        let remedy =
            "Capture again with TLS key logging: kraftshark capture FILE -- PROGRAM. For other ways, see docs/tls.md";
        self.push(NotReadReason::Encrypted, count, text, remedy);
    }

    fn add_not_decrypted(&mut self, failure: DecryptionFailure, count: u64, first: UnreadExample) {
        let (what, remedy) = describe_failure(failure);
        let server = first.server;
        let (subject, example) = match (count, self.account.tls_connections) {
            (1, 1) => (say!("The TLS connection to {server} has ", server), None),
            (1, all) => (
                say!("1 of {all} connections has ", all),
                Some(say!("It goes to {server}", server)),
            ),
            (_, all) => (
                say!("{count} of {all} connections have ", count, all),
                Some(say!("The first one goes to {server}", server)),
            ),
        };
        let text = build_text(|out| {
            subject.write(&self.state.names, out);
            out.text.push_str(&what);
            if let Some(example) = example {
                example.write_next(&self.state.names, out);
            }
        });
        self.entries.push(NotRead {
            reason: NotReadReason::Encrypted,
            text,
            remedy: remedy.to_owned(),
            count,
        });
    }

    fn add_failed_records(&mut self, count: u64, first: UnreadExample) {
        let server = first.server;
        let text = match count {
            1 => say!(
                "A TLS record could not be decrypted, on a connection to {server} whose other records were",
                server
            ),
            _ => say!(
                "{count} TLS records could not be decrypted, some on a connection to {server} whose other records were",
                count,
                server
            ),
        };
        let remedy = "Such records are damaged, follow a long gap or a renegotiation, or came before their secrets were \
                      found. If the capture came from a pipe, save it and read the file";
        self.push(NotReadReason::Encrypted, count, text, remedy);
    }

    fn add_decryption_stopped(&mut self, count: u64, first: UnreadExample) {
        let text = say!(
            "Decryption stopped at a gap in {which}. The traffic after the gap was not read, in one or both directions",
            which = connections_to(count, first)
        );
        let remedy = match self.state.capture.coverage.frontend {
            Frontend::CommandLine => "Capture again with a larger buffer (dumpcap -B 64)",
            Frontend::Gui => "Capture again with a larger buffer (Capture > Options)",
        };
        self.push(NotReadReason::DecryptionStopped, count, text, remedy);
    }

    fn advice_to_split(&self) -> &'static str {
        match self.state.capture.coverage.frontend {
            Frontend::CommandLine => "Split the capture with editcap, or keep only some hosts (tshark -Y ... -w)",
            Frontend::Gui => "Save a part of the capture with File > Export Specified Packets, and open that",
        }
    }

    fn share_of_connections(&self, count: u64) -> Sentence {
        match self.account.connections {
            1 => say!("the only connection"),
            all => say!("{count} of {all} connections", count, all),
        }
    }

    fn add_one_direction(&mut self, count: u64) {
        let text = say!(
            "The capture has only one direction of {some}, so little can be judged",
            some = self.share_of_connections(count)
        );
        let remedy = "Capture on all interfaces, with a filter without src or dst: tcpdump -i any -w kafka.pcap tcp";
        self.push(NotReadReason::OneDirection, count, text, remedy);
    }

    fn add_truncated(&mut self, count: u64) {
        let text = say!(
            "Packets of {some} are cut, so errors and records beyond the snap length are not visible",
            some = self.share_of_connections(count)
        );
        let remedy = "Capture without a snap length: tcpdump -s 0";
        self.push(NotReadReason::PacketsCut, count, text, remedy);
    }

    fn add_missing(&mut self, count: u64) {
        let places = match count {
            1 => say!("one place"),
            _ => say!("{count} places", count),
        };
        let text = say!(
            "Packets are missing from the capture in {places}. The receiver acknowledged them, so they were dropped by the capture, not by the network",
            places
        );
        let remedy = "Capture with a larger buffer and a narrower filter: tcpdump -B 262144 -w kafka.pcap port 9092. \
                      If it has several files, is one missing?";
        self.push(NotReadReason::PacketsMissing, count, text, remedy);
    }

    fn add_not_reassembled(&mut self, count: u64) {
        let text = say!(
            "Messages are incomplete in {count} of the connections, and cannot be reassembled without TCP headers",
            count
        );
        let remedy = "Use the original capture. An export of PDUs may end at the first message over 256 KiB";
        self.push(NotReadReason::PacketsMissing, count, text, remedy);
    }

    fn add_builtin_dissector(&mut self, count: u64, first: UnreadExample) {
        let text = say!(
            "Wireshark's built-in Kafka dissector was given {which}",
            which = connections_to(count, first)
        );
        let port = first.server.port;
        let remedy = match self.state.capture.coverage.frontend {
            Frontend::CommandLine => format!("Leave out -d tcp.port=={port},kafka, or remove the port from Decode As"),
            Frontend::Gui => format!("Remove port {port} from Analyze > Decode As"),
        };
        self.push(NotReadReason::Undecoded, count, text, &remedy);
    }

    fn add_unrecognized(&mut self, unread: UnreadBytes) {
        let amount = match unread.bytes {
            1 => say!("A byte"),
            bytes => say!("{bytes} bytes", bytes),
        };
        let text = say!(
            "{amount} could not be read as Kafka requests or their responses, on {which}",
            amount,
            which = connections_to(unread.count, unread.first)
        );
        let port = unread.first.server.port;
        let mut remedy = look_at(unread.first);
        if !self.state.capture.ports.is_server_port(port) {
            let how = match self.state.capture.coverage.frontend {
                Frontend::CommandLine => format!("kraftshark --port {port}, or tshark -d tcp.port=={port},kraft"),
                // Decode As would make it a port of controllers.
                Frontend::Gui => {
                    format!("add {port} to Further broker ports in Edit > Preferences > Protocols > KRaft")
                }
            };
            remedy += &format!(". To decode all traffic of this server: {how}");
        }
        self.push(NotReadReason::Undecoded, unread.count, text, &remedy);
    }

    fn add_out_of_order(&mut self, count: u64, first: UnreadExample) {
        let text = say!(
            "Segments are out of order, and not all messages were read, on {which}",
            which = connections_to(count, first)
        );
        let remedy = "Turn off Wireshark's preference tcp.check_checksum, or use kraftshark";
        self.push(NotReadReason::Undecoded, count, text, remedy);
    }

    fn add_incomplete(&mut self, count: u64, first: UnreadExample) {
        let server = first.server;
        let text = match count {
            1 => say!("A message on a connection to {server} was never completed", server),
            _ => say!(
                "{count} messages were never completed, the first one on a connection to {server}",
                count,
                server
            ),
        };
        self.push(NotReadReason::Undecoded, count, text, &look_at(first));
    }

    fn add_unknown_apis(&mut self, count: u64, first: UnreadExample) {
        let Some(ApiVersion { key, version }) = first.api else {
            return;
        };
        let api: Sentence = match schema::api(key) {
            Some(api) => api.name.into(),
            None => say!("API key {key}", key),
        };

        let text = say!(
            "{messages} an API or a version that is unknown here, first {api} v{version}",
            messages = messages_have(count),
            api,
            version
        );
        let remedy = if key >= FIRST_VENDOR_API_KEY {
            "Keys from 10000 on are extensions of a vendor, which Apache Kafka does not define"
        } else {
            UPDATE_DEFINITIONS
        };
        self.push(NotReadReason::Undecoded, count, text, remedy);
    }

    fn add_doubtful_messages(&mut self, count: u64, first: UnreadExample) {
        self.entries.extend(describe_undecoded(first.frame.map(|first_frame| Sightings { count, first_frame }), MESSAGES,
            "could not be read as valid Kafka. The capture lacks a part of the connection, so the sender may not be at fault",
            "Start the capture before the client connects, and use no snap length",
        ));
    }

    /// Adds the connections of which the capture has only the payload.
    fn add_missing_tcp(&mut self) {
        let count = self.account.without_tcp;
        if count > 0 {
            let text = say!(
                "The capture has messages without TCP headers, so it does not show whether connections fail, close or stall"
            );
            let remedy = "If these are exported PDUs, also run the report on the original capture";
            self.push(NotReadReason::PacketsMissing, count, text, remedy);
        }
    }

    /// Adds an entry if most connections lack their segments without data, as after saving the displayed packets.
    fn add_filtered(&mut self) {
        let count = self.account.filtered;
        if count > self.account.with_control_segments {
            let text = say!(
                "The capture was likely filtered: it has no TCP handshake and no empty ACK of {some}, so failed and \
                 closed connections may be missing",
                some = self.share_of_connections(count)
            );
            let remedy =
                "Use the original capture. To make it smaller, filter by host or port, or use kraftshark extract";
            self.push(NotReadReason::Filtered, count, text, remedy);
        }
    }

    /// Adds the TLS on assumed ports, and on unknown ports of a broker's host. Each of the busiest ports gets an entry.
    fn add_unidentified_tls(&mut self) {
        const MAX_PORTS: usize = 5;

        let mut servers = tls_servers(self.state);
        servers.retain(|server| server.is_unread);
        for _ in 0..MAX_PORTS {
            let Some(&busiest) = servers.first() else { return };
            let port = busiest.address.port();
            let on_port = servers.iter().filter(|server| server.address.port() == port);
            let count = on_port.map(|server| u64::from(server.tls.connections())).sum();
            servers.retain(|server| server.address.port() != port);

            let reason = match busiest.hint {
                TlsHint::DecryptedPort => "Kafka was decrypted on the same port of another host",
                TlsHint::BrokerHost => {
                    "A broker runs on that host, and none of its clients was served in readable traffic"
                }
                _ => "No Kafka messages from these hosts could be read, so ports 9090 to 9098 are assumed to be Kafka",
            };
            let text = say!(
                "The traffic to {server} is encrypted. {reason}",
                server = busiest.by_name(self.state),
                reason
            );
            let how = match self.state.capture.coverage.frontend {
                Frontend::CommandLine => format!("use --port {port}, or kraft.tls.port in Wireshark"),
                Frontend::Gui => format!("add TLS port {port} in Edit > Preferences > Protocols > KRaft"),
            };
            let remedy = format!("To check these connections, {how}. To decrypt them, see docs/tls.md");
            self.push(NotReadReason::Encrypted, count, text, &remedy);
        }
    }

    /// Adds the steps back of the clock, and the offset between two clocks.
    fn add_clock_faults(&mut self) {
        // Without messages and failed connections, no duration is judged.
        let state = self.state;
        let has_failures = state
            .endpoints
            .servers
            .all
            .values()
            .any(|server| server.down_since.is_some());
        if self.entries.is_empty() && !state.capture.coverage.has_requests && !has_failures {
            return;
        }

        let clock = self.state.capture.clock;
        if let Some(steps) = clock.steps_back {
            let how_often = match steps.count {
                1 => say!(""),
                count => say!(" {count} times, first", count),
            };
            let text = say!(
                "The clock steps back{how_often} by {size} at frame {frame}, so durations across that frame are unknown",
                how_often,
                size = steps.size,
                frame = i64::from(steps.frame)
            );
            let remedy = "If files were concatenated, merge them by time instead (mergecap without -a). If the clock \
                          was set, split the capture at that frame (editcap -r), and read each part by itself";
            self.push(NotReadReason::Clock, steps.count, text, remedy);
        }

        if let Some(offset) = clock.offset() {
            let text = say!(
                "The same packets were captured with two clocks that differ by about {offset}, so events from \
                 different files may be in the wrong order",
                offset
            );
            let remedy = "Shift one file by that time (editcap -t SECONDS), or read each file by itself. Before the \
                          next capture, synchronize the machines with NTP";
            self.push(NotReadReason::Clock, 1, text, remedy);
        }
    }

    /// Adds the segments that were captured after their acknowledgment.
    fn add_late_segments(&mut self) {
        let Some(Sightings {
            count,
            first_frame: frame,
        }) = self.state.capture.coverage.late_segments
        else {
            return;
        };
        let frame = i64::from(frame);
        let which = match count {
            1 => say!("Frame {frame} comes after its own ACK", frame),
            _ => say!(
                "{count} segments come after their own ACKs, first frame {frame}",
                count,
                frame
            ),
        };
        let text = say!("{which}, so messages may be missing or without their responses", which);
        let remedy = "Sort the packets by time, and read the result: reordercap FILE SORTED";
        self.push(NotReadReason::Clock, count, text, remedy);
    }

    /// Adds the entries that the report leaves out, unless there are none.
    fn add_omitted_entries(&mut self, count: u64) {
        if count > 0 {
            let text = say!(
                "The report lists only its first {limit} entries, and leaves out {count}",
                limit = MAX_ENTRIES,
                count
            );
            self.push(NotReadReason::Limit, count, text, self.advice_to_split());
        }
    }

    /// Adds evictions of one kind, unless there were none. `what` is a plural noun.
    fn add_evictions(&mut self, what: &'static str, Overflow { count, limit }: Overflow) {
        if count == 0 {
            return;
        }
        let text = say!(
            "The capture has more {what} than the limit of {limit}, so {count} had to be evicted",
            what,
            limit,
            count
        );
        self.push(NotReadReason::Limit, count, text, self.advice_to_split());
    }

    fn add_evicted_messages(&mut self, count: u64) {
        let text = say!(
            "The messages in transit need more than the limit of {limit} MB, so {count} had to be evicted",
            limit = limits::TRANSIT_BYTES / 1_000_000,
            count
        );
        let remedy = "Keep only some hosts (tshark -Y ... -w), or use the plugin, which has no such limit";
        self.push(NotReadReason::Limit, count, text, remedy);
    }
}

/// `a connection to 10.0.0.1:9092`, or `3 connections, the first one to 10.0.0.1:9092`.
fn connections_to(count: u64, first: UnreadExample) -> Sentence {
    let server = first.server;
    match count {
        1 => say!("a connection to {server}", server),
        _ => say!("{count} connections, the first one to {server}", count, server),
    }
}

fn messages_have(count: u64) -> Sentence {
    match count {
        1 => say!("A message has"),
        _ => say!("{count} messages have", count),
    }
}

/// The text that completes "3 of 5 connections have ...", and the remedy.
fn describe_failure(failure: DecryptionFailure) -> (String, &'static str) {
    match failure {
        DecryptionFailure::NoKeys => (
            "no keys".to_owned(),
            "No secret in the TLS key log has the client random or the session id of such a handshake. Log the keys of all \
             clients, or those of the broker, during the capture. For TLS 1.2 with Java, see docs/tls.md",
        ),
        DecryptionFailure::UnsupportedSuite(suite) => (
            format!("the cipher suite {}, which kraftshark does not decrypt", suite.name()),
            "Use the plugin: tshark -q -r FILE -z kraft,report. If the keys are not in the file, add -o tls.keylog_file:KEYLOG",
        ),
        DecryptionFailure::WrongKeys => (
            "TLS records that the secrets of the handshake do not open".to_owned(),
            "Check that neither the key log nor the capture was changed, and that no packets are missing",
        ),
        DecryptionFailure::NoHandshake => (
            "no complete TLS handshake in the capture, and no key that fits".to_owned(),
            "Without a handshake, only TLS 1.3 with AES-GCM can be read, and only if its keys were logged when it began. Otherwise, let the clients reconnect during the capture",
        ),
        DecryptionFailure::SearchLimit => (
            "no TLS handshake in the capture, and there are too many keys to try".to_owned(),
            "Use a shorter key log, capture for longer, or let the clients reconnect during the capture",
        ),
        DecryptionFailure::CutRecords => (
            "TLS records that were not captured whole".to_owned(),
            "Capture without a snap length, and with a larger buffer: tcpdump -s 0 -B 65536",
        ),
    }
}

/// The remedy for bytes whose cause is unknown.
fn look_at(example: UnreadExample) -> String {
    format!(
        "Look at that connection in Wireshark: tcp.port == {}",
        example.client.port
    )
}
