//! Follows a key log that the user has named. It may be a pipe, and may grow, be truncated or be replaced.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use encoding_rs::{Decoder, UTF_8};

use super::key_log::KeyLog;

/// No line of a key log has this many bytes.
const MAX_LINE_LENGTH: usize = 4096;

/// A file that begins with this many lines of other text is no key log.
const MAX_FOREIGN_LINES: u32 = 1000;

/// The number of bytes at the start of a file that are compared to detect that it was replaced. They include the random
/// value of a handshake, so they differ between key logs.
const HEAD_LENGTH: u64 = 1024;

/// How long a live capture waits for the first line of a pipe, whose writer may have to log in first.
const FIRST_LINE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a live capture keeps reading a pipe after its first line, to get the secrets that were already logged.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(1);

/// A key log, and how far it was read.
pub(super) struct KeyLogFile {
    path: PathBuf,
    file: File,
    /// Turns the bytes into text, as their byte order mark says.
    decoder: Decoder,
    /// The length and the modification time of a regular file, when it was last opened.
    version: Option<(u64, SystemTime)>,
    /// The first bytes of that version.
    head: Vec<u8>,
    /// The last line, until it is complete.
    line: String,
    has_secrets: bool,
    /// The number of lines with anything but a secret or a comment.
    foreign_lines: u32,
}

impl KeyLogFile {
    /// Adds the secrets of a file to `log`. A pipe is read to its end, unless the capture `is_live`.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is no key log.
    pub(super) fn read(path: &Path, is_live: bool, log: &mut KeyLog) -> io::Result<KeyLogFile> {
        let name = path.display();
        let unreadable = |error: io::Error| io::Error::new(error.kind(), format!("{name} cannot be read: {error}"));
        let mut file = KeyLogFile {
            path: path.to_owned(),
            file: open(path, is_live).map_err(unreadable)?,
            decoder: UTF_8.new_decoder(),
            version: None,
            head: Vec::new(),
            line: String::new(),
            has_secrets: false,
            foreign_lines: 0,
        };
        file.reopen_if_changed().map_err(unreadable)?;
        let is_pipe = file.version.is_none();
        if is_live && is_pipe {
            file.await_first_lines(log).map_err(unreadable)?;
        } else {
            file.read_new_lines(log).map_err(unreadable)?;
        }

        if !file.has_secrets && file.foreign_lines > 0 {
            let message = format!(
                "{name} is not a TLS key log, whose lines begin with a label such as CLIENT_TRAFFIC_SECRET_0. \
                 A private key or a keystore cannot be used. See docs/tls.md"
            );
            return Err(io::Error::new(ErrorKind::InvalidData, message));
        }
        Ok(file)
    }

    fn await_first_lines(&mut self, log: &mut KeyLog) -> io::Result<()> {
        let mut deadline = Instant::now() + FIRST_LINE_TIMEOUT;
        while Instant::now() < deadline {
            let is_at_end = match self.read_new_lines(log) {
                Ok(()) => true,
                Err(error) if error.kind() == ErrorKind::WouldBlock => false,
                Err(error) => return Err(error),
            };
            // A named pipe is also at its end before its writer has opened it.
            if self.has_secrets || self.foreign_lines > 0 {
                if is_at_end {
                    break;
                }
                deadline = deadline.min(Instant::now() + BACKLOG_TIMEOUT);
            }
            thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Adds the secrets that were written since the last call, first those in a file that was rotated away.
    ///
    /// # Errors
    /// Fails if the file is missing at the moment, or if a pipe has no more data.
    pub(super) fn refresh(&mut self, log: &mut KeyLog) -> io::Result<()> {
        self.read_new_lines(log)?;
        if self.reopen_if_changed()? {
            self.read_new_lines(log)?;
        }
        Ok(())
    }

    /// Opens a regular file again if it has changed, and returns whether it has. Unless it has only grown, it is read
    /// from its start.
    fn reopen_if_changed(&mut self) -> io::Result<bool> {
        let metadata = fs::metadata(&self.path)?;
        let version = Some((metadata.len(), metadata.modified()?));
        if !metadata.is_file() || version == self.version {
            return Ok(false);
        }
        let mut file = File::open(&self.path)?;
        let mut head = Vec::new();
        file.by_ref().take(HEAD_LENGTH).read_to_end(&mut head)?;

        let mut position = self.file.stream_position()?;
        if position > metadata.len() || !head.starts_with(&self.head) {
            position = 0;
            self.decoder = UTF_8.new_decoder();
            self.line.clear();
        }
        file.seek(SeekFrom::Start(position))?;
        self.file = file;
        self.version = version;
        self.head = head;
        Ok(true)
    }

    fn read_new_lines(&mut self, log: &mut KeyLog) -> io::Result<()> {
        let mut bytes = [0; 8192];
        while self.may_be_key_log() {
            let length = match self.file.read(&mut bytes) {
                Ok(0) => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                result => result?,
            };
            let mut text = std::mem::take(&mut self.line);
            text.reserve(self.decoder.max_utf8_buffer_length(length).unwrap_or_default());
            let _ = self.decoder.decode_to_string(&bytes[..length], &mut text, false);
            for line in text.split_inclusive('\n') {
                self.add_line(line, log);
            }
        }
        Ok(())
    }

    const fn may_be_key_log(&self) -> bool {
        self.has_secrets || self.foreign_lines < MAX_FOREIGN_LINES
    }

    /// Adds a line. One that is incomplete is added again with its rest, because the file may just as well end here.
    fn add_line(&mut self, line: &str, log: &mut KeyLog) {
        if !self.may_be_key_log() {
            return;
        }
        if log.add_line(line.as_bytes()) {
            self.has_secrets = true;
        } else if !matches!(line.as_bytes().trim_ascii(), [] | [b'#', ..]) {
            self.foreign_lines = self.foreign_lines.saturating_add(1);
        }
        if !line.ends_with('\n') && line.len() < MAX_LINE_LENGTH {
            line.clone_into(&mut self.line);
        }
    }
}

/// Opens a key log. During a live capture, a pipe must not hold up the packets.
fn open(path: &Path, is_live: bool) -> io::Result<File> {
    let mut options = File::options();
    if is_live {
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::custom_flags(&mut options, libc::O_NONBLOCK);
    }
    options.read(true).open(path)
}
