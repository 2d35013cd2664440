//! Collects the secrets from key logs and captures, and searches them for a connection whose handshake names none.

use std::cell::Cell;
use std::fmt;
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use kraft_net::tls::{DecryptionFailure, Hellos};
use kraft_protocol::util::limits;

use super::key_log::{KeyLog, SecretsId};
use super::key_log_file::KeyLogFile;
use super::keys::{RecordKey, Secret, WriteKey};
use crate::file::capture_file::CaptureFile;
use crate::file::merge::CountingReader;
use crate::file::search_progress::SearchProgress;
use crate::file::source::SourceFile;

/// The work that searches may still do, in bytes that are hashed. It grows with the input, so no input makes them quadratic.
pub(super) struct SearchBudget(u64);

impl Default for SearchBudget {
    fn default() -> SearchBudget {
        SearchBudget(256 << 20)
    }
}

impl SearchBudget {
    /// Increases the budget in proportion to `bytes`, which are a TLS record or a block of secrets in a capture.
    pub(super) fn earn(&mut self, bytes: &[u8]) {
        const WORK_PER_BYTE: u64 = 64;
        self.0 += WORK_PER_BYTE * bytes.len() as u64;
    }

    /// The number of times that a record can still be tried.
    pub(super) fn attempts_for(&self, record: &[u8]) -> u64 {
        self.0 / SearchBudget::cost_of(record)
    }

    /// Subtracts one attempt to open a record.
    pub(super) fn spend(&mut self, record: &[u8]) {
        self.0 = self.0.saturating_sub(SearchBudget::cost_of(record));
    }

    /// Subtracts the derivation of all keys that a record may have. Returns false if the budget lacks that.
    pub(super) fn pay_for_derivation(&mut self) -> bool {
        const COST: u64 = 256 << 10;
        let rest = self.0.checked_sub(COST);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn cost_of(record: &[u8]) -> u64 {
        /// The setup of a key takes about as long as hashing this many bytes.
        const SETUP: u64 = 512;
        SETUP + record.len() as u64
    }
}

/// The TLS secrets for all captures of a reader.
#[derive(Default)]
pub(crate) struct TlsSecrets {
    pub(super) log: KeyLog,
    pub(super) budget: SearchBudget,
    files: Vec<KeyLogFile>,
    /// When the files were last [polled](TlsSecrets::poll).
    polled_at: Option<Instant>,
    /// The capture files that were not scanned for secrets yet. Without TLS, they never are.
    unscanned: Vec<SourceFile>,
    /// Learns how far that scan has come.
    pub(crate) scan_progress: SearchProgress,
    /// Whether a capture is a stream, so that more secrets may come at any time.
    pub(crate) is_live: bool,
    /// The keys of the first [traffic secrets](KeyLog::traffic_secrets). They are derived when a search needs them.
    search_keys: Vec<(SecretsId, WriteKey)>,
    /// The same traffic secrets with their keys after one key update, after two, and so on.
    updated_keys: Vec<Vec<(Secret, WriteKey)>>,
    /// The index of the [session](KeyLog::sessions) that a search has found last.
    last_session: usize,
}

/// The result of [`TlsSecrets::search_updates`].
pub(super) struct UpdatedKey {
    /// The handshake from which the key descends.
    pub(super) id: SecretsId,
    pub(super) key: RecordKey,
    /// The sequence number of the record.
    pub(super) number: u64,
}

impl fmt::Debug for TlsSecrets {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.debug_struct("TlsSecrets").finish_non_exhaustive()
    }
}

impl TlsSecrets {
    /// Reads a key log, which may still be empty.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is no key log. The message names it, and quotes nothing of it.
    pub(crate) fn add_key_log(&mut self, path: &Path) -> io::Result<()> {
        /// About a minute of work. The user has asked for this search, and a busy broker's log needs several seconds.
        const BUDGET: u64 = 24 << 30;

        self.files.push(KeyLogFile::read(path, self.is_live, &mut self.log)?);
        self.budget.0 += BUDGET;
        Ok(())
    }

    /// Adds a capture file, which is scanned for secrets in advance, so that they also apply to the packets before
    /// them.
    pub(crate) fn add_capture(&mut self, file: SourceFile) {
        self.unscanned.push(file);
    }

    /// Adds the lines in a Decryption Secrets Block.
    pub(crate) fn add_block(&mut self, lines: &[u8]) {
        self.budget.earn(lines);
        // editcap embeds a key log as it is saved.
        for line in encoding_rs::UTF_8.decode(lines).0.lines() {
            self.log.add_line(line.as_bytes());
        }
    }

    /// Whether there is a key log, or any secret in a capture. The first call scans the capture files.
    pub(crate) fn are_given(&mut self) -> bool {
        if !self.unscanned.is_empty() {
            self.scan_captures();
        }
        !self.files.is_empty() || !self.log.is_empty()
    }

    fn scan_captures(&mut self) {
        let size = self.unscanned.iter().map(SourceFile::size).sum();
        let position = Rc::new(Cell::new(0));
        while let Some(file) = self.unscanned.pop() {
            let bytes_read = Rc::clone(&position);
            let reader = file.open().map(|inner| CountingReader { inner, bytes_read });
            // The pass that reads the packets reports any damage.
            let Ok(mut capture) = reader.and_then(CaptureFile::open) else {
                continue;
            };
            while capture.is_pcapng() && capture.advance(&mut |lines| self.add_block(lines)).unwrap_or(false) {
                self.scan_progress.update((position.get(), size));
            }
        }
        self.scan_progress.stop();
    }

    /// Reads the key logs from time to time even if no record needs them, so that a pipe does not block its writer.
    pub(crate) fn poll(&mut self) {
        const INTERVAL: Duration = Duration::from_millis(100);

        if self.is_live && !self.files.is_empty() && self.polled_at.is_none_or(|time| time.elapsed() >= INTERVAL) {
            self.polled_at = Some(Instant::now());
            self.refresh();
        }
    }

    /// During a live capture, reads what was appended to the key logs.
    pub(super) fn refresh(&mut self) {
        if !self.is_live {
            return;
        }
        for file in &mut self.files {
            // The next record tries again, and its connection is reported as without keys until then.
            let _ = file.refresh(&mut self.log);
        }
    }

    /// Whether there are so few secrets that a search may be repeated.
    pub(super) fn is_search_cheap(&self) -> bool {
        const FEW_SECRETS: usize = 200;
        self.log.traffic_secrets.len() <= FEW_SECRETS
    }

    /// Finds the handshake that a TLS 1.3 record with AES-GCM belongs to, newest first. `tried` is the number of traffic
    /// secrets that are ruled out already, and is updated.
    ///
    /// # Errors
    /// Fails if no secret fits, or if the budget does not allow to try all.
    pub(super) fn search(&mut self, record: &[u8], tried: &mut usize) -> Result<SecretsId, DecryptionFailure> {
        /// Most connections soon have a record of at most this many bytes.
        const SMALL_RECORD: usize = 1024;

        // One search may use half of the budget, or only a sixteenth for a large record: a later, smaller record of the
        // same connection can find the secret at a lower cost.
        let share = if record.len() <= SMALL_RECORD { 2 } else { 16 };
        let untried = self.log.traffic_secrets.len() - *tried;
        if untried as u64 > self.budget.attempts_for(record) / share {
            return Err(DecryptionFailure::SearchLimit);
        }

        for index in self.search_keys.len()..self.log.traffic_secrets.len() {
            let (id, secret) = self.traffic_secret(index);
            self.search_keys.push((id, WriteKey::for_aes(&secret)));
        }
        for (id, key) in self.search_keys[*tried..].iter().rev() {
            self.budget.spend(record);
            if key.number_of(record).is_some() {
                return Ok(*id);
            }
        }
        *tried = self.search_keys.len();
        Err(DecryptionFailure::NoHandshake)
    }

    /// Like [`search`](TlsSecrets::search), for a connection that has updated its keys before the capture. `tried` is the
    /// number of updates that are ruled out already, and is updated.
    pub(super) fn search_updates(&mut self, record: &[u8], tried: &mut usize) -> Option<UpdatedKey> {
        /// With many secrets, fewer updates are tried, so that no more keys than this are derived and kept.
        const MAX_KEYS: usize = 1 << 17;
        /// Most of the budget is left to the searches for first keys.
        const SHARE: u64 = 16;

        let secrets = self.log.traffic_secrets.len();
        let affordable = (self.budget.attempts_for(record) / SHARE).checked_div(secrets as u64)?;
        let wanted = limits::KEY_UPDATES.min(MAX_KEYS / secrets);
        let end = (wanted as u64).min(*tried as u64 + affordable) as usize;
        while *tried < end {
            self.derive_update(*tried);
            for (index, (secret, key)) in self.updated_keys[*tried].iter().enumerate().rev() {
                self.budget.spend(record);
                if let Some(number) = key.number_of(record) {
                    let (id, _) = self.traffic_secret(index);
                    let key = RecordKey::after_updates(*secret, *tried as u64 + 1);
                    return Some(UpdatedKey { id, key, number });
                }
            }
            *tried += 1;
        }
        None
    }

    /// Finds the master secret of a TLS 1.2 record with this sequence `number` among those that are logged by session ids.
    /// If the server sends a ticket, Java makes up an id, which is not on the wire. `tried` is the number of sessions that
    /// are ruled out already, and is updated.
    pub(super) fn search_sessions(
        &mut self,
        hellos: &Hellos,
        record: &[u8],
        number: u64,
        tried: &mut usize,
    ) -> Option<SecretsId> {
        let client = hellos.client_random?;
        let server = hellos.server_random?;
        let untried = *tried..self.log.sessions.len();
        *tried = untried.end;

        // A log has about the order of the connections, so the search begins where the last one has ended.
        let start = self.last_session.clamp(untried.start, untried.end);
        // Leave half of the budget for other searches.
        let reserve = self.budget.0 / 2;
        let mut plaintext = Vec::new();
        for index in (start..untried.end).chain(untried.start..start) {
            if self.budget.0 < reserve || !self.budget.pay_for_derivation() {
                return None;
            }
            let master = self.log[self.log.sessions[index]].master?;
            for key in RecordKey::of_master_secret(&master, &client, &server) {
                self.budget.spend(record);
                if key.open(record, number, &mut plaintext).is_some() {
                    self.last_session = index;
                    return Some(self.log.add_master(client, master));
                }
            }
        }
        None
    }

    /// Completes the [updated keys](TlsSecrets::updated_keys) at `level`, and those before them.
    fn derive_update(&mut self, level: usize) {
        self.updated_keys
            .resize_with(self.updated_keys.len().max(level + 1), Vec::new);
        for level in 0..=level {
            for index in self.updated_keys[level].len()..self.log.traffic_secrets.len() {
                let previous = match level {
                    0 => self.traffic_secret(index).1,
                    _ => self.updated_keys[level - 1][index].0,
                };
                let secret = previous.updated();
                self.updated_keys[level].push((secret, WriteKey::for_aes(&secret)));
            }
        }
    }

    /// The handshake and the value of one of the [traffic secrets](KeyLog::traffic_secrets).
    fn traffic_secret(&self, index: usize) -> (SecretsId, Secret) {
        let (id, side) = self.log.traffic_secrets[index];
        let secret = self.log[id].traffic[usize::from(side)].expect("only logged secrets are listed");
        (id, secret)
    }

    /// The key log of one handshake. For a capture that `is_redacted`, it has made-up secrets.
    pub(crate) fn lines_of(&self, id: SecretsId, is_redacted: bool) -> String {
        let mut lines = String::new();
        if is_redacted {
            self.log[id].made_up().write(&mut lines);
        } else {
            self.log[id].write(&mut lines);
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stream::tls::keys::Seal;

    #[test]
    fn a_key_is_found_after_many_updates_and_no_update_is_tried_twice() {
        let mut secrets = TlsSecrets::default();
        for number in 0..10 {
            secrets.add_block(format!("CLIENT_TRAFFIC_SECRET_0 {number:064x} {number:096x}").as_bytes());
        }
        let (id, secret) = secrets.traffic_secret(4);
        let record_after = |updates| {
            let mut keys = std::iter::successors(RecordKey::of_traffic_secret(secret).pop(), RecordKey::updated);
            let seal = Seal {
                key: keys.nth(updates).expect("TLS 1.3 has updates").into(),
                number: 77,
                header: [23, 3, 3, 0, 22],
                content_type: 23,
            };
            seal.encrypt(b"Kafka".to_vec())
        };
        for updates in [1, 5, 64] {
            let found = secrets.search_updates(&record_after(updates), &mut 0);
            let found = found.expect("the secret is logged");
            assert_eq!((found.id, found.key.updates, found.number), (id, updates as u64, 77));
        }

        let mut tried = 0;
        assert!(secrets.search_updates(&record_after(65), &mut tried).is_none());
        let budget = secrets.budget.0;
        assert!(secrets.search_updates(&record_after(65), &mut tried).is_none());
        assert_eq!(secrets.budget.0, budget);
    }

    #[test]
    fn searches_stop_at_their_budget_and_try_no_secret_twice() {
        let mut secrets = TlsSecrets::default();
        for number in 0..10 {
            secrets.add_block(format!("CLIENT_TRAFFIC_SECRET_0 {number:064x} {number:064x}").as_bytes());
        }
        let record = [0; 100];
        secrets.budget = SearchBudget(25 * SearchBudget::cost_of(&record));

        let mut tried = 0;
        for _ in 0..3 {
            assert_eq!(secrets.search(&record, &mut tried), Err(DecryptionFailure::NoHandshake));
        }
        assert_eq!(secrets.search(&record, &mut 0), Err(DecryptionFailure::SearchLimit));
        secrets.budget.earn(&record);
        assert_eq!(secrets.search(&record, &mut 0), Err(DecryptionFailure::NoHandshake));
    }
}
