//! A part of the capture that a report does not cover.

use std::fmt;

use kraft_protocol::util::RedactableText;

/// A part of the capture that could not be read.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct NotRead {
    /// Why it could not be read.
    pub reason: NotReadReason,
    /// A description of that part.
    pub text: RedactableText,
    /// How to make it readable.
    pub remedy: String,
    /// The number of affected connections, packets or other items, depending on the reason.
    pub count: u64,
}

impl fmt::Display for NotRead {
    /// One line with the text and the remedy.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.", self.text)?;
        if self.remedy.is_empty() {
            return Ok(());
        }
        write!(f, " {}", self.remedy)
    }
}

/// Why a part of the capture could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NotReadReason {
    /// Connections use TLS, and their keys are missing.
    Encrypted,
    /// Connections were decrypted, but only up to a packet that is missing.
    DecryptionStopped,
    /// Packets that reached their receiver are missing from the capture.
    PacketsMissing,
    /// A snap length has truncated packets.
    PacketsCut,
    /// Only one direction of some connections was captured.
    OneDirection,
    /// A filter has kept the segments with data, and removed handshakes and acknowledgments.
    Filtered,
    /// The clock stepped back, the clocks of two files differ, or packets are not in the order in which they were sent.
    Clock,
    /// Frames have an unknown link type, or messages have an unknown API or version.
    Undecoded,
    /// Topics were selected by name, and clients use topic ids whose names are unknown.
    UnnamedTopics,
    /// State was evicted, because the capture has more of something than can be tracked. Or it was discarded, because it
    /// mixes two clusters.
    Limit,
    /// A file is truncated or corrupt. Everything before the damage was read.
    FileDamaged,
    /// The preference `kraft.analyze` of the plugin is off. Nothing was diagnosed or counted.
    AnalysisOff,
    /// The plugin had read ahead, and Wireshark has then stopped, or found something else in the file.
    Interrupted,
}
