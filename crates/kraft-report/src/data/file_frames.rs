//! Frames and filters as Wireshark knows them in one of several files.

use std::fmt::{self, Display};

use kraft_protocol::util::{NameKind, RedactableText, TextSink};

/// A frame as Wireshark numbers it in one of several files.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct FileFrame {
    /// The path as it was given, or the name of a stream.
    pub file: RedactableText,
    /// The number of the frame in that file.
    pub frame: u32,
}

impl FileFrame {
    /// Creates a frame whose file name can be masked.
    #[doc(hidden)]
    pub fn new(name: &str, frame: u32) -> FileFrame {
        let file = file_name(name);
        FileFrame { file, frame }
    }
}

pub(crate) fn file_name(name: &str) -> RedactableText {
    let mut text = RedactableText::default();
    text.write_name(NameKind::File, |out| out.push_str(name));
    text
}

impl Display for FileFrame {
    /// Writes `12 of kafka.pcap3`, which follows the word "frame".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.frame, self.file)
    }
}

/// A display filter for one of several files.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct FileFilter {
    /// The path as it was given, or the name of a stream.
    pub file: RedactableText,
    /// The filter, with the frame numbers of that file.
    pub filter: String,
}

/// The words for a frame: `175`, or with several files, `12 of kafka.pcap3`.
pub(crate) fn describe_frame(frame: u32, in_file: Option<&FileFrame>) -> String {
    in_file.map_or_else(|| frame.to_string(), FileFrame::to_string)
}
