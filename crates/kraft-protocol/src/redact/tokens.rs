//! Replaces SASL tokens with ones that have only what the diagnosis reads: the user, the step, and the time of expiry.

use std::hash::BuildHasher;

use data_encoding::BASE64URL_NOPAD;
use foldhash::HashMap;

use super::copy::{CleanCopy, FILLER};
use super::pseudonyms::{Pseudonyms, TextKind};
use crate::decode::sasl::{TokenInfo, oauth_expiry_secs, repeats_nonce, token_info};

/// Cleans the SASL tokens of a capture.
#[derive(Default)]
pub(super) struct TokenCleaner {
    /// A number for each token, by its hash.
    numbers: HashMap<u64, u16>,
}

impl TokenCleaner {
    /// Cleans a token. Different tokens stay different, because the analysis takes equal exchanges for the two legs of a
    /// proxy.
    pub(super) fn clean(&mut self, copy: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
        keep_start(copy, pseudonyms);
        let hash = self.numbers.hasher().hash_one(copy.source);
        let next_number = self.numbers.len() as u16;
        let number = self.numbers.entry(hash).or_insert(next_number);
        if let Some(end @ [FILLER, ..]) = copy.clean.last_chunk_mut::<4>() {
            end.copy_from_slice(format!("{number:04x}").as_bytes());
        }
    }
}

/// Writes the part of a token by which `decode::sasl` recognizes it.
fn keep_start(copy: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
    let token = copy.source;
    if let Some(expiry) = oauth_expiry_secs(token) {
        let claims = BASE64URL_NOPAD.encode(format!("{{ \"exp\":{expiry} }}").as_bytes());
        copy.put(0, format!("n,,\x01auth=Bearer .{claims}.").as_bytes());
    } else if let Some(TokenInfo::User(text) | TokenInfo::Error(text)) = token_info(token) {
        let end = copy.range_of(text).end;
        let is_plain = token.get(end) == Some(&0);
        replace_names(&mut copy.part(0..end), is_plain, pseudonyms);
        copy.put(end, if is_plain { b"\0" } else { b",r=" });
    } else if repeats_nonce(token) {
        // The filler after this start repeats itself, too.
        copy.put(0, b"c=biws,r=");
    } else if let [b'r' | b'v', b'=', ..] | [b'{', b'"', ..] = token {
        // The start tells a challenge of the server from its last message.
        copy.keep(0..2);
    }
}

/// Cleans the start of a PLAIN or SCRAM token, up to the end of its user or its error.
fn replace_names(start: &mut CleanCopy, is_plain: bool, pseudonyms: &mut Pseudonyms) {
    let separator = if is_plain { 0 } else { b',' };
    for part in start.source.split(|byte| *byte == separator) {
        let range = start.range_of(part);
        let key_length = match part {
            [b'a' | b'e' | b'n' | b'p', b'=', ..] if !is_plain => 2,
            [b'n' | b'y'] if !is_plain => 1,
            _ => 0,
        };
        let value = range.start + key_length..range.end;
        start.keep(range.start..value.start);
        if is_plain || matches!(part, [b'a' | b'n', b'=', ..]) {
            pseudonyms.clean_user(&mut start.part(value));
        } else {
            pseudonyms.clean_text(&mut start.part(value), TextKind::Id);
        }
        start.put(range.end, &[separator]);
    }
}
