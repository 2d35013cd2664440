//! Finds the key and the sequence number for each record of a connection, and the place of its plaintext in the stream.

use std::fmt;
use std::sync::Arc;

use kraft_net::tls::{DecryptionFailure, DecryptionOutcome, Hellos, content_type, starts_with_record};
use kraft_net::{BySide, Side, StreamChunk};

use super::key_log::{HandshakeId, LoggedSecrets, SecretsId};
use super::keys::{MADE_UP_HANDSHAKE, MADE_UP_TRAFFIC, MIN_RECORD_LENGTH, RecordKey, Seal, Secret};
use super::secrets::{SearchBudget, TlsSecrets};

/// The number of KeyUpdate messages in a row that may be missing.
const MAX_KEY_UPDATES: usize = 3;
/// The number of sequence numbers that are tried whatever the budget is. They suffice for a capture without gaps.
const FREE_NUMBERS: u64 = 8;
/// After this many records in a row for which no key was found, keys are only tried for the 32nd record, the 64th, and
/// so on.
const MAX_EAGER_ATTEMPTS: u32 = 16;
/// The number of records at the start of a direction that may belong to the handshake. No traffic secret opens a
/// handshake record, so a failed search is repeated after these records.
const HANDSHAKE_RECORDS: u32 = 8;
/// The number of records that a side may need for a long certificate chain, with the smallest fragments (RFC 6066).
const MAX_HANDSHAKE_RECORDS: u64 = 128;

/// A connection gets one free failed attempt to find a key for every this many captured bytes. Further attempts are
/// charged to the `SearchBudget`.
const BYTES_PER_FAILED_ATTEMPT: u64 = 256;
/// Stands for a gap of unknown length in the plaintext. It ends any message, so that the next one is searched for.
const UNKNOWN_GAP: u32 = 1 << 30;

/// A key, and the lowest sequence number that the next record can have with it.
#[derive(Clone)]
struct KeyState {
    key: RecordKey,
    next_number: u64,
}

impl KeyState {
    fn unused(key: RecordKey) -> KeyState {
        KeyState {
            next_number: key.first_number(),
            key,
        }
    }
}

/// The result of [`find_key`].
struct FoundKey {
    /// The index among the candidates.
    index: usize,
    /// The sequence number of the record.
    number: u64,
}

/// Finds the key of a record before which up to `max_lost` records were not opened.
fn find_key(candidates: &[KeyState], record: &[u8], max_lost: u64, budget: &mut SearchBudget) -> Option<FoundKey> {
    let mut unsolved = Vec::new();
    for (index, candidate) in candidates.iter().enumerate() {
        let Some(solver) = candidate.key.solver() else {
            unsolved.push((index, candidate));
            continue;
        };
        // A lower number would be a replay, which the receiver rejects.
        if let Some(number) = solver
            .number_of(record)
            .filter(|number| *number >= candidate.next_number)
        {
            return Some(FoundKey { index, number });
        }
    }

    // Leave half of the budget for other searches.
    let affordable = budget.attempts_for(record).checked_div(2 * unsolved.len() as u64)?;
    let mut plaintext = Vec::new();
    for lost in 0..=max_lost.min(affordable + FREE_NUMBERS) {
        for &(index, candidate) in &unsolved {
            budget.spend(record);
            let number = candidate.next_number + lost;
            if candidate.key.open(record, number, &mut plaintext).is_some() {
                return Some(FoundKey { index, number });
            }
        }
    }
    None
}

/// The part of one direction since the last record that was opened.
#[derive(Default)]
struct Unopened {
    /// The number of its bytes.
    bytes: u32,
    /// The most records that it can have.
    max_records: u64,
    /// The number of its whole records that may still have belonged to the handshake, and so are not counted as failed yet.
    early_records: u32,
    /// The number of its records for which keys were tried.
    attempts: u32,
}

/// One direction of a connection.
#[derive(Default)]
struct HalfSession {
    /// `None` until a record after the handshake was opened.
    current: Option<Box<KeyState>>,
    /// The reason why there is no key for the last record.
    failure: Option<DecryptionFailure>,
    /// The TCP sequence number after the last record.
    next_sequence: Option<u32>,
    /// The sequence number of the next byte of plaintext.
    position: u32,
    unopened: Unopened,
    /// The number of traffic secrets that a search has ruled out.
    searched: usize,
    /// The number of TLS 1.2 sessions that a search has ruled out.
    searched_sessions: usize,
    /// The number of key updates that a search has ruled out.
    searched_updates: usize,
    /// Whether the first records after the handshake were not opened.
    lacks_start: bool,
    /// For a redacted capture: the made-up key that takes the place of `current`.
    made_up_key: Option<Arc<RecordKey>>,
    /// For a redacted capture: the number of records that were opened before there was a `current` key.
    handshake_records: u64,
}

impl HalfSession {
    /// Counts the bytes that are missing before a record.
    fn advance_to(&mut self, record: StreamChunk) {
        let missing = record
            .sequence
            .wrapping_sub(self.next_sequence.unwrap_or(record.sequence));
        self.unopened.bytes = self.unopened.bytes.saturating_add(missing);
        self.unopened.max_records += u64::from(missing).div_ceil(MIN_RECORD_LENGTH as u64);
        self.next_sequence = Some(record.end());
    }

    /// Opens the record that directly follows the last one, and returns its content type.
    fn open_next(&mut self, record: &[u8], plaintext: &mut Vec<u8>) -> Option<u8> {
        let current = self.current.as_mut()?;
        let content_type = current.key.open(record, current.next_number, plaintext)?;
        current.next_number = current.next_number.wrapping_add(1);
        Some(content_type)
    }

    /// The number of plaintext bytes in the unopened part, if it has `records` with this `overhead` each. The result is
    /// too high if one of the records was a session ticket. That does no harm, because tickets are sent between Kafka
    /// messages, where the length of a gap does not matter.
    fn lost_plaintext(&self, records: u64, overhead: usize) -> u32 {
        let overhead = records.saturating_mul(overhead as u64);
        match u64::from(self.unopened.bytes).checked_sub(overhead) {
            Some(bytes) => UNKNOWN_GAP.min(bytes as u32),
            None => UNKNOWN_GAP,
        }
    }
}

/// Decrypts the records of one connection.
#[derive(Default)]
pub(crate) struct Decryptor {
    /// The values in the handshake, as far as it was captured.
    pub(crate) hellos: Hellos,
    /// The secrets of the connection, once they are found.
    pub(crate) secrets: Option<SecretsId>,
    /// Indexed by the sending [`Side`].
    halves: BySide<HalfSession>,
    /// Whether application data was decrypted, so that the handshake is over.
    has_data: bool,
    failed_records: u32,
    /// The number of captured bytes, and of the records for which keys were tried in vain.
    bytes: u64,
    failed_attempts: u64,
}

impl fmt::Debug for Decryptor {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.debug_struct("Decryptor").finish_non_exhaustive()
    }
}

impl Decryptor {
    /// The records that could not be decrypted so far, and the reason.
    pub(crate) fn outcome(&self) -> DecryptionOutcome {
        DecryptionOutcome {
            failure: self.halves.iter().filter_map(|half| half.failure).min(),
            failed_records: self.failed_records,
        }
    }

    /// Whether the first plaintext of a side is not the first that it has sent.
    pub(crate) fn lacks_start(&self, sender: Side) -> bool {
        self.halves[sender].lacks_start
    }

    /// Whether something that a side has sent since its last readable record is missing or unreadable, up to this record.
    pub(crate) fn follows_loss(&self, record: StreamChunk, sender: Side) -> bool {
        let half = &self.halves[sender];
        half.current.is_some() && (half.unopened.bytes > 0 || half.next_sequence != Some(record.sequence))
    }

    /// Whether the secrets for both directions are logged by now, and known to be those of this connection.
    pub(crate) fn has_secrets(&mut self, secrets: &mut TlsSecrets) -> bool {
        let is_complete =
            |id: Option<SecretsId>, secrets: &TlsSecrets| id.is_some_and(|id| secrets.log[id].is_complete());
        if !is_complete(self.secrets, secrets) {
            secrets.refresh();
            let by_random = self.hellos.client_random.map(HandshakeId::ClientRandom);
            let by_session = self.hellos.session_id.map(HandshakeId::SessionId);
            let found = by_random
                .into_iter()
                .chain(by_session)
                .find_map(|id| secrets.log.find(id));
            self.secrets = found.or(self.secrets);
        }
        is_complete(self.secrets, secrets)
    }

    /// Whether the client offers an application protocol (ALPN), and no plaintext can show that it speaks Kafka anyway.
    pub(crate) fn is_unreadable_other_protocol(&mut self, secrets: &mut TlsSecrets) -> bool {
        self.hellos.is_other_protocol
            && self.hellos.has_server_hello()
            && (self.hellos.unsupported_suite().is_some() || !self.has_secrets(secrets))
    }

    /// Takes the next record of a side, which may follow a gap or be truncated. Returns its application data, if it has
    /// any and its tag is right. The sequence numbers of that data have a gap wherever some is missing.
    pub(crate) fn decrypt<'a>(
        &mut self,
        record: StreamChunk,
        sender: Side,
        secrets: &mut TlsSecrets,
        buffer: &'a mut Vec<u8>,
    ) -> Option<StreamChunk<'a>> {
        secrets.budget.earn(record.captured);
        self.bytes += record.captured.len() as u64;
        if !starts_with_record(record.captured) {
            // After a gap, these bytes are the rest of a record. Otherwise, its header is damaged.
            let is_damaged = self.halves[sender].next_sequence == Some(record.sequence);
            self.failed_records = self.failed_records.saturating_add(is_damaged.into());
            return None;
        }
        self.halves[sender].advance_to(record);
        let opened = self.open(record, sender, secrets, buffer);

        let half = &mut self.halves[sender];
        let Some(content_type) = opened else {
            half.unopened.bytes = half.unopened.bytes.saturating_add(record.length);
            half.unopened.max_records += 1;
            return None;
        };
        half.unopened = Unopened::default();
        if content_type != content_type::APPLICATION_DATA || buffer.is_empty() {
            return None;
        }
        let data = StreamChunk {
            sequence: half.position,
            captured: buffer,
            length: buffer.len() as u32,
            frame_ref: record.frame_ref,
        };
        half.position = data.end();
        self.has_data = true;
        Some(data)
    }

    /// Opens the record that [`decrypt`](Decryptor::decrypt) has just got once more, even if it belongs to the handshake, and
    /// returns how to encrypt other `content` in its place. Returns `None` if no key opens it.
    pub(crate) fn reopen(
        &mut self,
        record: &[u8],
        sender: Side,
        secrets: &mut TlsSecrets,
        content: &mut Vec<u8>,
    ) -> Option<Seal> {
        let half = &mut self.halves[sender];
        let Some(current) = &half.current else {
            return self.open_handshake(record, sender, secrets, content);
        };
        let number = current.next_number.wrapping_sub(1);
        let content_type = current.key.open(record, number, content)?;

        let first_key = || current.key.made_up(MADE_UP_TRAFFIC, &self.hellos).map(Arc::new);
        let mut key = half.made_up_key.take().or_else(first_key)?;
        while key.updates < current.key.updates {
            key = Arc::new(key.updated()?);
        }
        half.made_up_key = Some(Arc::clone(&key));
        Some(Seal {
            key,
            number,
            header: *record.first_chunk()?,
            content_type,
        })
    }

    /// Does the work of [`reopen`](Decryptor::reopen) for the records that only Wireshark needs: the handshake of TLS 1.3,
    /// and the Finished message and early alerts of TLS 1.2.
    fn open_handshake(
        &mut self,
        record: &[u8],
        sender: Side,
        secrets: &mut TlsSecrets,
        content: &mut Vec<u8>,
    ) -> Option<Seal> {
        if !starts_with_record(record) || self.halves[sender].unopened.max_records > MAX_HANDSHAKE_RECORDS {
            return None;
        }
        self.has_secrets(secrets);
        let logged = &secrets.log[self.secrets?];
        let keys = self.first_keys(logged.handshake, logged);

        let half = &mut self.halves[sender];
        let number = half.handshake_records;
        let (key, content_type) = keys
            .iter()
            .find_map(|key| Some((key, key.open(record, number, content)?)))?;
        half.handshake_records += 1;
        Some(Seal {
            key: Arc::new(key.made_up(MADE_UP_HANDSHAKE, &self.hellos)?),
            number,
            header: *record.first_chunk()?,
            content_type,
        })
    }

    /// The keys that two secrets of TLS 1.3 may stand for, and those of the `logged` master secret of TLS 1.2.
    fn first_keys(&self, of_tls_1_3: [Option<Secret>; 2], logged: &LoggedSecrets) -> Vec<RecordKey> {
        let secrets = of_tls_1_3.into_iter().flatten();
        let mut keys: Vec<_> = secrets.flat_map(RecordKey::of_traffic_secret).collect();
        if let (Some(master), Some(client), Some(server)) =
            (&logged.master, &self.hellos.client_random, &self.hellos.server_random)
        {
            keys.extend(RecordKey::of_master_secret(master, client, server));
        }
        keys
    }

    /// Opens a record that follows the handshake, and returns its content type. Otherwise, records the reason.
    fn open(
        &mut self,
        record: StreamChunk,
        sender: Side,
        secrets: &mut TlsSecrets,
        buffer: &mut Vec<u8>,
    ) -> Option<u8> {
        if let Some(content_type) = self.halves[sender].open_next(record.captured, buffer) {
            return Some(content_type);
        }
        if self.halves[sender].current.is_none() && record.captured.first() != Some(&content_type::APPLICATION_DATA) {
            return None;
        }
        let failure = match self.open_with_any_key(record, sender, secrets, buffer) {
            Ok(content_type) => {
                self.halves[sender].failure = None;
                return content_type;
            }
            Err(failure) => failure,
        };
        if let Some(content_type) = self.open_after_updates(record, sender, secrets, buffer) {
            return Some(content_type);
        }

        let half = &mut self.halves[sender];
        if half.current.is_none() {
            half.failure = Some(failure);
        }
        // A truncated record is reported as missing bytes, so it does not count as a decryption failure.
        let count = u32::from(record.is_whole());
        if self.has_data || half.current.is_some() {
            self.failed_records = self.failed_records.saturating_add(count);
        } else {
            half.unopened.early_records = half.unopened.early_records.saturating_add(count);
        }
        None
    }

    /// Opens a record that is the first with its key, or follows a gap. Returns its content type, or `None` if it belongs
    /// to the handshake.
    fn open_with_any_key(
        &mut self,
        record: StreamChunk,
        sender: Side,
        secrets: &mut TlsSecrets,
        buffer: &mut Vec<u8>,
    ) -> Result<Option<u8>, DecryptionFailure> {
        let id = self.find_secrets(record, sender, secrets)?;
        let failure = self.failure_with(id, secrets);
        if !self.may_attempt(sender, &mut secrets.budget) {
            return Err(failure);
        }

        let half = &self.halves[sender];
        let max_lost = half.unopened.max_records;
        if half.current.is_none() && is_of_handshake(record.captured, max_lost, id, secrets, buffer) {
            self.halves[sender].unopened.attempts = 0;
            return Ok(None);
        }
        let mut candidates = self.candidates(id, sender, secrets);
        let Some(found) = find_key(&candidates, record.captured, max_lost, &mut secrets.budget) else {
            self.failed_attempts += 1;
            return Err(failure);
        };
        let state = candidates.swap_remove(found.index);
        let content_type = state.key.open(record.captured, found.number, buffer).ok_or(failure)?;

        let half = &mut self.halves[sender];
        let lost = found.number - state.next_number;
        if half.current.is_none() {
            // A framer may have seen the TCP sequence numbers before the connection turned out to be TLS.
            half.position = record.sequence;
            half.lacks_start = lost > 0;
            let failed = lost.min(half.unopened.early_records.into());
            self.failed_records = self.failed_records.saturating_add(failed as u32);
        } else if found.index == 0 {
            let gap = half.lost_plaintext(lost, record.captured.len() - buffer.len());
            half.position = half.position.wrapping_add(gap);
        } else if half.unopened.bytes > 0 {
            half.position = half.position.wrapping_add(UNKNOWN_GAP);
        }
        half.current = Some(Box::new(KeyState {
            key: state.key,
            next_number: found.number.wrapping_add(1),
        }));
        Ok(Some(content_type))
    }

    /// Opens the first record of a direction whose key was updated before the capture began, and returns its content type.
    fn open_after_updates(
        &mut self,
        record: StreamChunk,
        sender: Side,
        secrets: &mut TlsSecrets,
        buffer: &mut Vec<u8>,
    ) -> Option<u8> {
        let half = &mut self.halves[sender];
        let has_hello = self.hellos.client_random.is_some() || self.hellos.server_random.is_some();
        if half.current.is_some() || has_hello || !record.is_whole() {
            return None;
        }
        let found = secrets.search_updates(record.captured, &mut half.searched_updates)?;
        let content_type = found.key.open(record.captured, found.number, buffer)?;
        self.secrets = Some(found.id);
        self.failed_records = self.failed_records.saturating_add(half.unopened.early_records);
        half.failure = None;
        half.position = record.sequence;
        half.lacks_start = true;
        half.current = Some(Box::new(KeyState {
            key: found.key,
            next_number: found.number.wrapping_add(1),
        }));
        Some(content_type)
    }

    /// Whether the keys may be tried for one more record. Deriving them takes as long as decrypting a hundred kilobytes.
    fn may_attempt(&mut self, sender: Side, budget: &mut SearchBudget) -> bool {
        let attempts = &mut self.halves[sender].unopened.attempts;
        *attempts = attempts.saturating_add(1);
        let is_due = *attempts <= MAX_EAGER_ATTEMPTS || attempts.is_power_of_two();
        is_due && (self.failed_attempts <= self.bytes / BYTES_PER_FAILED_ATTEMPT || budget.pay_for_derivation())
    }

    /// The secrets to try for a record: those of the handshake, or else those that a search finds.
    fn find_secrets(
        &mut self,
        record: StreamChunk,
        sender: Side,
        secrets: &mut TlsSecrets,
    ) -> Result<SecretsId, DecryptionFailure> {
        let is_unlogged = !self.has_secrets(secrets) && self.secrets.is_none() && self.hellos.client_random.is_some();
        if is_unlogged && self.hellos.is_readable_tls_1_2() && record.is_whole() {
            let half = &mut self.halves[sender];
            // The Finished message has number 0.
            let number = 1 + u64::from(half.unopened.early_records);
            self.secrets = secrets.search_sessions(&self.hellos, record.captured, number, &mut half.searched_sessions);
            return self.secrets.ok_or(DecryptionFailure::NoKeys);
        }
        if is_unlogged && (self.hellos.has_server_hello() || secrets.log.sessions.is_empty()) {
            return Err(DecryptionFailure::NoKeys);
        }
        if let (Some(suite), Some(_)) = (self.hellos.unsupported_suite(), self.secrets) {
            return Err(DecryptionFailure::UnsupportedSuite(suite));
        }
        let half = &mut self.halves[sender];
        if !record.is_whole() {
            return Err(half.failure.unwrap_or(DecryptionFailure::CutRecords));
        }
        if let Some(id) = self.secrets {
            return Ok(id);
        }
        // The secret may be logged by the session id, which is in the missing ServerHello.
        if is_unlogged {
            return Err(DecryptionFailure::NoHandshake);
        }
        let may_repeat = self.hellos.server_random.is_some() || secrets.is_search_cheap();
        let early_records = half.unopened.early_records;
        if early_records == HANDSHAKE_RECORDS || (early_records < HANDSHAKE_RECORDS && may_repeat) {
            half.searched = 0;
        }
        let id = secrets.search(record.captured, &mut half.searched)?;
        self.secrets = Some(id);
        Ok(id)
    }

    /// The reason if the secrets of the connection open no record of a direction.
    fn failure_with(&self, id: SecretsId, secrets: &TlsSecrets) -> DecryptionFailure {
        if !secrets.log[id].is_complete() {
            DecryptionFailure::NoKeys
        } else if self.hellos.client_random.is_none() || self.hellos.server_random.is_none() {
            DecryptionFailure::NoHandshake
        } else {
            DecryptionFailure::WrongKeys
        }
    }

    /// The keys that the next record of a side may have. The current one comes first.
    fn candidates(&self, id: SecretsId, sender: Side, secrets: &TlsSecrets) -> Vec<KeyState> {
        let mut candidates = Vec::new();
        if let Some(current) = &self.halves[sender].current {
            candidates.push(KeyState::clone(current));
        } else {
            // Without a handshake, either side may be the client.
            let logged = &secrets.log[id];
            let keys = self.first_keys(logged.traffic, logged);
            candidates.extend(keys.into_iter().map(KeyState::unused));
        }
        for index in 0..candidates.len() {
            let updates = std::iter::successors(candidates[index].key.updated(), RecordKey::updated);
            candidates.extend(updates.take(MAX_KEY_UPDATES).map(KeyState::unused));
        }
        candidates
    }
}

/// Whether a handshake secret opens a record that has no application data. Some programs log a traffic secret under the label of
/// the handshake.
fn is_of_handshake(
    record: &[u8],
    max_lost: u64,
    id: SecretsId,
    secrets: &mut TlsSecrets,
    buffer: &mut Vec<u8>,
) -> bool {
    let logged = &secrets.log[id];
    let of_handshake = logged
        .handshake
        .iter()
        .filter(|secret| !logged.traffic.contains(secret));
    let keys = of_handshake.flatten().copied().flat_map(RecordKey::of_traffic_secret);
    let keys = Vec::from_iter(keys.map(KeyState::unused));
    let found = find_key(&keys, record, max_lost.min(MAX_HANDSHAKE_RECORDS), &mut secrets.budget);
    let content_type = found.and_then(|found| keys[found.index].key.open(record, found.number, buffer));
    content_type.is_some_and(|content_type| content_type != content_type::APPLICATION_DATA)
}
