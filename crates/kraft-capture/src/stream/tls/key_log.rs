//! Reads and writes key logs in the format of `SSLKEYLOGFILE` (RFC 9850).

use std::fmt::Write;
use std::ops::Index;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use foldhash::HashMap;
use kraft_net::tls::Random;

use super::keys::{MADE_UP_HANDSHAKE, MADE_UP_TRAFFIC, Secret, rename_handshake};

/// The labels for the client and for the server in TLS 1.3.
const TRAFFIC_LABELS: [&str; 2] = ["CLIENT_TRAFFIC_SECRET_0", "SERVER_TRAFFIC_SECRET_0"];
const HANDSHAKE_LABELS: [&str; 2] = ["CLIENT_HANDSHAKE_TRAFFIC_SECRET", "SERVER_HANDSHAKE_TRAFFIC_SECRET"];
/// The label of a master secret in TLS 1.2.
const MASTER_LABEL: &str = "CLIENT_RANDOM";
/// Java's agents log a master secret by the session id, with this label and these prefixes.
const SESSION_LABEL: &str = "RSA";
const SESSION_ID_PREFIX: &str = "Session-ID:";
const MASTER_KEY_PREFIX: &str = "Master-Key:";

/// Identifies the secrets of one handshake in a [`KeyLog`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretsId(u32);

/// The value of a handshake by which its secrets are logged.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum HandshakeId {
    ClientRandom(Random),
    SessionId(Random),
}

/// The secrets of one handshake. Each array has the client's secret, and then the server's.
pub(super) struct LoggedSecrets {
    handshake_id: HandshakeId,
    pub(super) master: Option<Secret>,
    pub(super) handshake: [Option<Secret>; 2],
    pub(super) traffic: [Option<Secret>; 2],
}

impl LoggedSecrets {
    /// Whether there is a secret for the data of both directions.
    pub(super) fn is_complete(&self) -> bool {
        self.master.is_some() || self.traffic.iter().all(Option::is_some)
    }

    /// The secrets of a redacted capture. Only their labels and lengths are those of these secrets.
    pub(super) fn made_up(&self) -> LoggedSecrets {
        let mut handshake_id = self.handshake_id;
        let (HandshakeId::ClientRandom(id) | HandshakeId::SessionId(id)) = &mut handshake_id;
        rename_handshake(id);
        LoggedSecrets {
            handshake_id,
            master: self.master.and(Secret::new(&[MADE_UP_TRAFFIC; 48])),
            handshake: self.handshake.map(|secret| Some(secret?.made_up(MADE_UP_HANDSHAKE))),
            traffic: self.traffic.map(|secret| Some(secret?.made_up(MADE_UP_TRAFFIC))),
        }
    }

    /// Writes the secrets as lines of a key log.
    pub(super) fn write(&self, out: &mut String) {
        let of_handshake = HANDSHAKE_LABELS.into_iter().zip(self.handshake);
        let of_traffic = TRAFFIC_LABELS.into_iter().zip(self.traffic);
        for (label, secret) in of_handshake.chain(of_traffic).chain([(MASTER_LABEL, self.master)]) {
            let Some(secret) = secret else { continue };
            let secret = HEXLOWER.encode(secret.as_bytes());
            let _ = match self.handshake_id {
                HandshakeId::ClientRandom(random) => writeln!(out, "{label} {} {secret}", HEXLOWER.encode(&random)),
                HandshakeId::SessionId(id) => {
                    let id = HEXLOWER.encode(&id);
                    writeln!(
                        out,
                        "{SESSION_LABEL} {SESSION_ID_PREFIX}{id} {MASTER_KEY_PREFIX}{secret}"
                    )
                }
            };
        }
    }
}

/// The secrets of all key logs.
#[derive(Default)]
pub(super) struct KeyLog {
    #[expect(
        clippy::vec_box,
        reason = "each pass over a capture has a key log, so its spare room must be small"
    )]
    handshakes: Vec<Box<LoggedSecrets>>,
    ids: HashMap<HandshakeId, SecretsId>,
    /// The handshakes that are logged by their session ids, in the order in which they were logged.
    pub(super) sessions: Vec<SecretsId>,
    /// The handshake and the index of each traffic secret, in the order in which they were logged.
    pub(super) traffic_secrets: Vec<(SecretsId, u8)>,
}

impl Index<SecretsId> for KeyLog {
    type Output = LoggedSecrets;

    fn index(&self, id: SecretsId) -> &LoggedSecrets {
        &self.handshakes[id.0 as usize]
    }
}

impl KeyLog {
    pub(super) fn is_empty(&self) -> bool {
        self.handshakes.is_empty()
    }

    /// The secrets of a handshake, if any were logged.
    pub(super) fn find(&self, handshake: HandshakeId) -> Option<SecretsId> {
        self.ids.get(&handshake).copied()
    }

    /// Adds a line, and returns whether it has a secret. The secret replaces an earlier secret with the same label and
    /// handshake, whose line may have been only half written.
    pub(super) fn add_line(&mut self, line: &[u8]) -> bool {
        // Key logs that were joined keep their byte order marks.
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
        let Some((label, handshake_id, secret)) = parse_line(line) else {
            return false;
        };
        let id = self.find_or_add(handshake_id);
        let secrets = &mut self.handshakes[id.0 as usize];
        if label == MASTER_LABEL || label == SESSION_LABEL {
            secrets.master = Some(secret);
        } else if let Some(index) = HANDSHAKE_LABELS.iter().position(|known| *known == label) {
            secrets.handshake[index] = Some(secret);
        } else if let Some(index) = TRAFFIC_LABELS.iter().position(|known| *known == label)
            && secrets.traffic[index].replace(secret).is_none()
        {
            self.traffic_secrets.push((id, index as u8));
        }
        true
    }

    /// Adds a master secret that has turned out to be that of a handshake. An extract then names it by a value that is on
    /// the wire, so that Wireshark finds it.
    pub(super) fn add_master(&mut self, client_random: Random, master: Secret) -> SecretsId {
        let id = self.find_or_add(HandshakeId::ClientRandom(client_random));
        self.handshakes[id.0 as usize].master = Some(master);
        id
    }

    fn find_or_add(&mut self, handshake_id: HandshakeId) -> SecretsId {
        let new_id = SecretsId(self.handshakes.len() as u32);
        let id = *self.ids.entry(handshake_id).or_insert(new_id);
        if id == new_id {
            self.handshakes.push(Box::new(LoggedSecrets {
                handshake_id,
                master: None,
                handshake: [None; 2],
                traffic: [None; 2],
            }));
            if let HandshakeId::SessionId(_) = handshake_id {
                self.sessions.push(id);
            }
        }
        id
    }
}

/// The label, the handshake and the secret in a line.
fn parse_line(line: &[u8]) -> Option<(&str, HandshakeId, Secret)> {
    let mut words = std::str::from_utf8(line).ok()?.split_ascii_whitespace();
    let label = words.next()?;
    let id = words.next()?;
    let mut secret = words.next()?;
    let handshake_id = if label == SESSION_LABEL {
        secret = secret.strip_prefix(MASTER_KEY_PREFIX)?;
        HandshakeId::SessionId(from_hex(id.strip_prefix(SESSION_ID_PREFIX)?)?.try_into().ok()?)
    } else {
        HandshakeId::ClientRandom(from_hex(id)?.try_into().ok()?)
    };
    Some((label, handshake_id, Secret::new(&from_hex(secret)?)?))
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
}
