//! Derives the key for one direction of a connection, and opens records with it.
//!
//! Sources: RFC 8446 for TLS 1.3; RFC 5246, RFC 5288 (AES-GCM) and RFC 7905 (ChaCha20-Poly1305) for TLS 1.2.

use std::sync::Arc;

use aes_gcm::aead::consts::U16;
use aes_gcm::aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt};
use aes_gcm::aes::{Aes128, Aes256, Block};
use aes_gcm::{AeadInOut, Aes128Gcm, Aes256Gcm, KeyInit};
use chacha20poly1305::ChaCha20Poly1305;
use ghash::GHash;
use ghash::universal_hash::UniversalHash;
use hmac::{Hmac, Mac};
use kraft_net::tls::{Hellos, RECORD_HEADER_LENGTH, Random};
use sha2::{Sha256, Sha384};
use smallvec::SmallVec;

const TAG_LENGTH: usize = 16;
const NONCE_LENGTH: usize = 12;
/// The length in bytes of the shortest encrypted record.
pub(super) const MIN_RECORD_LENGTH: usize = RECORD_HEADER_LENGTH + TAG_LENGTH;

/// The byte of which made-up handshake secrets consist.
pub(super) const MADE_UP_HANDSHAKE: u8 = 1;
/// The byte of which made-up traffic secrets and master secrets consist.
pub(super) const MADE_UP_TRAFFIC: u8 = 2;

/// Changes a client random or a session id for a redacted capture. Wireshark prefers the user's key log to the secrets in a
/// file, so the original secrets must not apply to it.
pub(crate) fn rename_handshake(id: &mut [u8]) {
    for byte in id {
        *byte = !*byte;
    }
}

/// A master secret or a traffic secret, of 32 or 48 bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Secret {
    bytes: [u8; 48],
    length: u8,
}

impl Secret {
    /// Returns `None` if no secret has this length.
    pub(super) fn new(secret: &[u8]) -> Option<Secret> {
        let length @ (32 | 48) = secret.len() else { return None };
        let mut bytes = [0; 48];
        bytes[..length].copy_from_slice(secret);
        Some(Secret {
            bytes,
            length: length as u8,
        })
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.length.into()]
    }

    /// A secret of the same length that only consists of `byte`.
    pub(super) const fn made_up(self, byte: u8) -> Secret {
        Secret {
            bytes: [byte; 48],
            ..self
        }
    }

    /// The traffic secret after a KeyUpdate (RFC 8446, 7.2). The hash function follows from its length.
    pub(super) fn updated(&self) -> Secret {
        self.aes().expand_label(self, b"traffic upd", self.length.into())
    }

    /// The variant of AES that TLS 1.3 uses with a secret of this length.
    const fn aes(&self) -> Algorithm {
        if self.length == 48 {
            Algorithm::Aes256
        } else {
            Algorithm::Aes128
        }
    }
}

/// An AEAD algorithm. Each is only used with one hash function.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Algorithm {
    Aes128,
    Aes256,
    ChaCha20,
}

impl Algorithm {
    const fn key_length(self) -> usize {
        match self {
            Algorithm::Aes128 => 16,
            Algorithm::Aes256 | Algorithm::ChaCha20 => 32,
        }
    }

    fn hmac(self, secret: &Secret, parts: &[&[u8]]) -> Secret {
        match self {
            Algorithm::Aes128 | Algorithm::ChaCha20 => hmac::<Hmac<Sha256>>(secret, parts),
            Algorithm::Aes256 => hmac::<Hmac<Sha384>>(secret, parts),
        }
    }

    /// The first block of HKDF-Expand-Label without a context (RFC 8446, 7.1). Its first `length` bytes are the result.
    fn expand_label(self, secret: &Secret, label: &[u8], length: usize) -> Secret {
        const PREFIX: &[u8] = b"tls13 ";
        const EMPTY_CONTEXT: &[u8] = &[0];
        const FIRST_BLOCK: &[u8] = &[1];

        let length = (length as u16).to_be_bytes();
        let label_length = [(PREFIX.len() + label.len()) as u8];
        self.hmac(
            secret,
            &[&length, &label_length, PREFIX, label, EMPTY_CONTEXT, FIRST_BLOCK],
        )
    }

    /// At least `length` bytes of the pseudorandom function of TLS 1.2 (RFC 5246, 5).
    fn prf(self, secret: &Secret, seed: &[u8], length: usize) -> Vec<u8> {
        let mut output = Vec::new();
        let mut chain = self.hmac(secret, &[seed]);
        while output.len() < length {
            output.extend(self.hmac(secret, &[chain.as_bytes(), seed]).as_bytes());
            chain = self.hmac(secret, &[chain.as_bytes()]);
        }
        output
    }
}

fn hmac<M: Mac + KeyInit>(secret: &Secret, parts: &[&[u8]]) -> Secret {
    let mut mac = M::new_from_slice(secret.as_bytes()).expect("HMAC takes a key of any length");
    for part in parts {
        mac.update(part);
    }
    Secret::new(&mac.finalize().into_bytes()).expect("a hash has the length of a secret")
}

/// A write key with its IV. It is small, because a search keeps one for each secret.
#[derive(Clone, Copy)]
pub(super) struct WriteKey {
    algorithm: Algorithm,
    key: [u8; 32],
    iv: [u8; NONCE_LENGTH],
}

impl WriteKey {
    fn new(algorithm: Algorithm, key: &[u8], iv: &[u8]) -> WriteKey {
        let mut new = WriteKey {
            algorithm,
            key: [0; 32],
            iv: [0; NONCE_LENGTH],
        };
        new.key[..key.len()].copy_from_slice(key);
        new.iv[..iv.len()].copy_from_slice(iv);
        new
    }

    fn of_traffic_secret(algorithm: Algorithm, secret: &Secret) -> WriteKey {
        let length = algorithm.key_length();
        let key = algorithm.expand_label(secret, b"key", length);
        let iv = algorithm.expand_label(secret, b"iv", NONCE_LENGTH);
        WriteKey::new(algorithm, &key.bytes[..length], &iv.bytes[..NONCE_LENGTH])
    }

    /// The key of a TLS 1.3 traffic secret, if its connection uses AES-GCM.
    pub(super) fn for_aes(secret: &Secret) -> WriteKey {
        WriteKey::of_traffic_secret(secret.aes(), secret)
    }

    fn cipher<C: KeyInit>(&self) -> C {
        C::new_from_slice(&self.key[..self.algorithm.key_length()]).expect("the algorithm determines the length")
    }

    /// Computes the sequence number of a TLS 1.3 record. Returns `None` unless this is an AES-GCM key, and the record
    /// was encrypted with it.
    pub(super) fn number_of(&self, record: &[u8]) -> Option<u64> {
        let mut counter = match self.algorithm {
            Algorithm::Aes128 => first_counter_block(&self.cipher::<Aes128>(), record)?,
            Algorithm::Aes256 => first_counter_block(&self.cipher::<Aes256>(), record)?,
            Algorithm::ChaCha20 => return None,
        };
        xor(&mut counter, &self.iv);
        // With a wrong key, these 64 bits are random.
        match counter.0 {
            [0, 0, 0, 0, number @ .., 0, 0, 0, 1] => Some(u64::from_be_bytes(number)),
            _ => None,
        }
    }
}

/// Solves the tag of a TLS 1.3 record for its nonce, followed by the counter 1. The tag is the encryption of that block,
/// XORed with the GHASH of the header and the ciphertext (NIST SP 800-38D, 7.1).
fn first_counter_block<A>(aes: &A, record: &[u8]) -> Option<Block>
where
    A: BlockCipherEncrypt<BlockSize = U16> + BlockCipherDecrypt,
{
    let (header, body) = record.split_at_checked(RECORD_HEADER_LENGTH)?;
    let (ciphertext, tag) = body.split_last_chunk::<TAG_LENGTH>()?;
    let bit_lengths = [header, ciphertext].map(|part| (8 * part.len() as u64).to_be_bytes());

    let mut hash_key = Block::default();
    aes.encrypt_block(&mut hash_key);
    let mut hash = GHash::new(&hash_key);
    hash.update_padded(header);
    hash.update_padded(ciphertext);
    hash.update_padded(bit_lengths.as_flattened());

    let mut block = hash.finalize();
    xor(&mut block, tag);
    aes.decrypt_block(&mut block);
    Some(block)
}

fn xor(bytes: &mut [u8], mask: &[u8]) {
    for (byte, mask) in bytes.iter_mut().zip(mask) {
        *byte ^= mask;
    }
}

/// An algorithm with its expanded key.
#[derive(Clone)]
enum Cipher {
    Aes128(Box<Aes128Gcm>),
    Aes256(Box<Aes256Gcm>),
    ChaCha20(Box<ChaCha20Poly1305>),
}

/// A key that is ready to open records.
#[derive(Clone)]
pub(super) struct RecordKey {
    write_key: WriteKey,
    cipher: Cipher,
    /// `None` in TLS 1.2.
    traffic_secret: Option<Secret>,
    /// In TLS 1.2: the index among [the keys of its master secret](RecordKey::of_master_secret).
    index: usize,
    /// In TLS 1.3: the number of KeyUpdate messages that have led to it.
    pub(super) updates: u64,
}

impl RecordKey {
    fn new(write_key: WriteKey, traffic_secret: Option<Secret>) -> RecordKey {
        let cipher = match write_key.algorithm {
            Algorithm::Aes128 => Cipher::Aes128(Box::new(write_key.cipher())),
            Algorithm::Aes256 => Cipher::Aes256(Box::new(write_key.cipher())),
            Algorithm::ChaCha20 => Cipher::ChaCha20(Box::new(write_key.cipher())),
        };
        RecordKey {
            write_key,
            cipher,
            traffic_secret,
            index: 0,
            updates: 0,
        }
    }

    fn tls_1_3(algorithm: Algorithm, secret: Secret) -> RecordKey {
        RecordKey::new(WriteKey::of_traffic_secret(algorithm, &secret), Some(secret))
    }

    /// The AES-GCM key of a TLS 1.3 traffic secret that is the result of this many `updates`.
    pub(super) fn after_updates(secret: Secret, updates: u64) -> RecordKey {
        RecordKey {
            updates,
            ..RecordKey::tls_1_3(secret.aes(), secret)
        }
    }

    /// The keys that a TLS 1.3 traffic secret may stand for.
    pub(super) fn of_traffic_secret(secret: Secret) -> Vec<RecordKey> {
        let mut keys = vec![RecordKey::tls_1_3(secret.aes(), secret)];
        if secret.aes() == Algorithm::Aes128 {
            keys.push(RecordKey::tls_1_3(Algorithm::ChaCha20, secret));
        }
        keys
    }

    /// The keys of both directions that a TLS 1.2 master secret may stand for (RFC 5246, 6.3).
    pub(super) fn of_master_secret(secret: &Secret, client: &Random, server: &Random) -> Vec<RecordKey> {
        let seed = [&b"key expansion"[..], server, client].concat();
        let mut keys = Vec::new();
        for (algorithm, iv_length) in [
            (Algorithm::Aes256, 4),
            (Algorithm::Aes128, 4),
            (Algorithm::ChaCha20, NONCE_LENGTH),
        ] {
            let key_length = algorithm.key_length();
            let block = algorithm.prf(secret, &seed, 2 * (key_length + iv_length));
            let (both_keys, both_ivs) = block.split_at(2 * key_length);
            for (key, iv) in both_keys.chunks(key_length).zip(both_ivs.chunks(iv_length)) {
                let mut key = RecordKey::new(WriteKey::new(algorithm, key, iv), None);
                key.index = keys.len();
                keys.push(key);
            }
        }
        keys
    }

    /// The key after a KeyUpdate (RFC 8446, 7.2). Returns `None` in TLS 1.2.
    pub(super) fn updated(&self) -> Option<RecordKey> {
        let mut key = RecordKey::tls_1_3(self.write_key.algorithm, self.traffic_secret?.updated());
        key.updates = self.updates + 1;
        Some(key)
    }

    /// The key that takes the place of this one, or of the one before its updates, if all secrets consist of `byte`.
    pub(super) fn made_up(&self, byte: u8, hellos: &Hellos) -> Option<RecordKey> {
        if let Some(secret) = self.traffic_secret {
            return Some(RecordKey::tls_1_3(self.write_key.algorithm, secret.made_up(byte)));
        }
        let master = Secret::new(&[MADE_UP_TRAFFIC; 48])?;
        let mut client = hellos.client_random?;
        rename_handshake(&mut client);
        RecordKey::of_master_secret(&master, &client, &hellos.server_random?)
            .into_iter()
            .nth(self.index)
    }

    /// The sequence number of the first record after the handshake. In TLS 1.2, the Finished message has number 0.
    pub(super) fn first_number(&self) -> u64 {
        self.traffic_secret.is_none().into()
    }

    /// The write key, if it can [compute](WriteKey::number_of) sequence numbers. With other keys, the sequence number
    /// has to be found by trial decryption.
    pub(super) fn solver(&self) -> Option<&WriteKey> {
        let is_solvable = self.traffic_secret.is_some() && self.write_key.algorithm != Algorithm::ChaCha20;
        if is_solvable { Some(&self.write_key) } else { None }
    }

    /// Decrypts a whole record into `plaintext`, and returns its content type. Returns `None` if the tag is wrong for this
    /// key and this sequence number.
    pub(super) fn open(&self, record: &[u8], number: u64, plaintext: &mut Vec<u8>) -> Option<u8> {
        let (header, mut body) = record.split_first_chunk::<RECORD_HEADER_LENGTH>()?;
        let [content_type, major, minor, ..] = *header;
        let is_tls_1_2 = self.traffic_secret.is_none();

        let mut variable_part = &number.to_be_bytes();
        if is_tls_1_2 && self.write_key.algorithm != Algorithm::ChaCha20 {
            (variable_part, body) = body.split_first_chunk()?;
        }
        let mut nonce = self.write_key.iv;
        xor(&mut nonce[NONCE_LENGTH - variable_part.len()..], variable_part);

        let (ciphertext, tag) = body.split_last_chunk()?;
        ciphertext.clone_into(plaintext);
        if is_tls_1_2 {
            let mut additional = SmallVec::<u8, 16>::from(number.to_be_bytes());
            additional.extend([content_type, major, minor]);
            additional.extend((ciphertext.len() as u16).to_be_bytes());
            self.decrypt(nonce, &additional, plaintext, tag).ok()?;
            return Some(content_type);
        }

        self.decrypt(nonce, header, plaintext, tag).ok()?;
        // The true content type follows the content, and may be followed by zeros.
        let type_index = plaintext.iter().rposition(|byte| *byte != 0)?;
        plaintext.truncate(type_index + 1);
        plaintext.pop()
    }

    fn decrypt(
        &self,
        nonce: [u8; NONCE_LENGTH],
        additional: &[u8],
        text: &mut [u8],
        tag: &[u8; TAG_LENGTH],
    ) -> Result<(), aes_gcm::Error> {
        let nonce = &nonce.into();
        match &self.cipher {
            Cipher::Aes128(cipher) => cipher.decrypt_inout_detached(nonce, additional, text.into(), tag.into()),
            Cipher::Aes256(cipher) => cipher.decrypt_inout_detached(nonce, additional, text.into(), tag.into()),
            Cipher::ChaCha20(cipher) => cipher.decrypt_inout_detached(nonce, additional, text.into(), tag.into()),
        }
    }
}

/// All that is needed to encrypt other content in the place of a record.
pub struct Seal {
    pub(super) key: Arc<RecordKey>,
    /// The sequence number of the record.
    pub(super) number: u64,
    pub(super) header: [u8; RECORD_HEADER_LENGTH],
    /// The type of the content, which TLS 1.3 hides.
    pub(crate) content_type: u8,
}

impl Seal {
    /// Returns the whole record. `content` must be as long as the original content.
    pub(crate) fn encrypt(&self, mut content: Vec<u8>) -> Vec<u8> {
        let number = self.number.to_be_bytes();
        let mut nonce = self.key.write_key.iv;
        xor(&mut nonce[NONCE_LENGTH - number.len()..], &number);

        let [content_type, major, minor, length @ ..] = self.header;
        let mut record = self.header.to_vec();
        let mut additional = record.clone();
        if self.key.traffic_secret.is_some() {
            content.push(self.content_type);
            content.resize(usize::from(u16::from_be_bytes(length)) - TAG_LENGTH, 0);
        } else {
            additional = [
                &number[..],
                &[content_type, major, minor],
                &(content.len() as u16).to_be_bytes(),
            ]
            .concat();
            if self.key.write_key.algorithm != Algorithm::ChaCha20 {
                record.extend(number);
            }
        }

        let text = content.as_mut_slice().into();
        let tag = match &self.key.cipher {
            Cipher::Aes128(cipher) => cipher.encrypt_inout_detached(&nonce.into(), &additional, text),
            Cipher::Aes256(cipher) => cipher.encrypt_inout_detached(&nonce.into(), &additional, text),
            Cipher::ChaCha20(cipher) => cipher.encrypt_inout_detached(&nonce.into(), &additional, text),
        };
        record.extend(content);
        record.extend(tag.expect("the limits of the ciphers are far above the length of a record"));
        record
    }
}
