//! The description of a Wireshark expert item. Each kind of finding or fault is registered as `kraft.expert.<name>`.

/// How serious a finding is. These are Wireshark's four levels (`PI_CHAT` to `PI_ERROR`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Part of the normal conversation.
    Chat,
    /// Legal, but notable.
    Note,
    /// Probably a problem.
    #[serde(rename = "warning")]
    Warn,
    /// A rejected request, or bytes that Kafka rejects.
    Error,
}

/// Wireshark's expert groups (`PI_MALFORMED` and so on).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpertGroup {
    /// The bytes break the encoding.
    Malformed,
    /// Bytes that the plugin cannot read: unknown, but not necessarily wrong.
    Undecoded,
    /// The encoding is unusual, but Kafka accepts it. With the severity `Error`, the message violates the protocol.
    Protocol,
    /// About the content of a request.
    Request,
    /// About the content of a response.
    Response,
    /// About the sequence of messages.
    Sequence,
}

/// The static description of one kind of expert item (`ei_register_info` in epan).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpertInfo {
    /// Last part of the filter name `kraft.expert.<name>`.
    pub name: &'static str,
    /// The default severity. Users can override it in Wireshark's preferences.
    pub severity: Severity,
    /// Wireshark's expert group.
    pub group: ExpertGroup,
    /// One line for Wireshark's list of expert items. The text of a single finding has the details.
    pub summary: &'static str,
}

impl ExpertInfo {
    /// Describes the expert item `kraft.expert.<name>`.
    pub const fn new(name: &'static str, severity: Severity, group: ExpertGroup, summary: &'static str) -> ExpertInfo {
        ExpertInfo {
            name,
            severity,
            group,
            summary,
        }
    }
}
