//! Recognizes the compression of a capture file, and says what to do with a file that is no capture.

use kraft_protocol::decode::records::starts_like_batch;

/// The number of bytes at the start of a file that tell its type.
pub(crate) const SIGNATURE_LENGTH: usize = TAR_MAGIC_AT + TAR_MAGIC.len();

/// The first bytes of an lz4 frame.
pub(crate) const LZ4_MAGIC: &[u8] = b"\x04\x22\x4d\x18";

const TAR_MAGIC: &[u8] = b"ustar";
const TAR_MAGIC_AT: usize = 257;

/// The first bytes of the compressed files that are not read, their format, and the command that unpacks them.
const PACKED: [(&[u8], &str, &str); 9] = [
    (LZ4_MAGIC, "lz4", "lz4cat FILE"),
    (b"\x02\x21\x4c\x18", "lz4", "lz4cat FILE"),
    (b"BZh", "bzip2", "bzcat FILE"),
    (b"\xfd7zXZ", "xz", "xzcat FILE"),
    (b"\x5d\0\0", "lzma", "xzcat FILE"),
    (b"LZIP", "lzip", "lzip -dc FILE"),
    (b"\x1f\x9d", "compress", "zcat FILE"),
    (b"\x89LZO", "lzop", "lzop -dc FILE"),
    (b"\xff\x06\0\0sNaPpY", "snappy", "snzip -dc FILE"),
];

/// The first bytes of archives, which may have several files, with their format and the command that unpacks them.
const ARCHIVES: [(&[u8], &str, &str); 3] = [
    (b"PK\x03\x04", "zip", "unzip FILE"),
    (b"7z\xbc\xaf", "7-Zip", "7z x FILE"),
    (b"Rar!", "RAR", "unrar x FILE"),
];

/// A compression that is read.
#[derive(Clone, Copy)]
pub(crate) enum Compression {
    Gzip,
    Zstd,
}

impl Compression {
    /// That of a file with these first four bytes.
    pub(crate) const fn of(magic: &[u8]) -> Option<Compression> {
        match magic {
            [0x1f, 0x8b, ..] => Some(Compression::Gzip),
            // `pzstd` begins a file with a skippable frame (RFC 8878, section 3.1.2).
            [0x28, 0xb5, 0x2f, 0xfd] | [0x50, 0x2a, 0x4d, 0x18] => Some(Compression::Zstd),
            _ => None,
        }
    }
}

/// Whether bytes begin with the magic number of pcap or pcapng.
pub(crate) const fn starts_like_capture(start: &[u8]) -> bool {
    matches!(
        start,
        [0xd4, 0xc3, 0xb2, 0xa1, ..] | [0xa1, 0xb2, ..] | [0x4d, 0x3c, 0xb2, 0xa1, ..] | [b'\n', b'\r', b'\r', ..]
    )
}

/// Explains why a file could not be opened. `start` has its first bytes, after they were decompressed.
pub(crate) fn explain_unreadable(start: &[u8], compression: Option<Compression>) -> String {
    let is_type = |(magic, ..): &(&[u8], &str, &str)| start.starts_with(magic);
    if let (Some((_, name, command)), None) = (PACKED.into_iter().find(is_type), compression) {
        return format!("it is compressed with {name}. Use: {command} | kraftshark -");
    }
    if let (Some((_, name, command)), None) = (ARCHIVES.into_iter().find(is_type), compression) {
        return format!("it is a {name} archive. Unpack it first: {command}");
    }
    let text = match (start, compression) {
        _ if start.get(TAR_MAGIC_AT..SIGNATURE_LENGTH) == Some(TAR_MAGIC) => {
            "it is a tar archive. Unpack it first: tar xf FILE"
        }
        ([0xff, 0xfe, ..] | [0xfe, 0xff, ..], _) => {
            "it is text in UTF-16. The operator > of Windows PowerShell converts a capture to that, which destroys it. \
             Capture again from cmd.exe or PowerShell 7.4, or let tcpdump write the file"
        }
        _ if starts_like_capture(start) => "the file header is truncated or corrupt",
        _ if starts_like_batch(start) => {
            "it is a log segment or a snapshot of Kafka. kraftshark records reads it as a plain file, and not from a pipe, \
             compressed, or beside a capture"
        }
        (_, Some(Compression::Zstd)) => {
            "it is compressed with zstd, and is truncated or corrupt, needs a very large window, or has no capture inside. \
             Try: zstdcat --long=31 FILE | kraftshark -"
        }
        (_, Some(Compression::Gzip)) => {
            "it is compressed with gzip, and is truncated or corrupt, or its content is not a capture in pcap or pcapng format. \
             Try: zcat FILE | kraftshark -"
        }
        ([], None) => "it is empty",
        (_, None) => {
            "it is not a capture in pcap or pcapng format. If Wireshark opens it, convert it: editcap -F pcapng FILE NEW"
        }
    };
    text.to_owned()
}
