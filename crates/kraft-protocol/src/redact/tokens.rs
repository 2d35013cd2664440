//! Replaces SASL tokens with ones that have only what the diagnosis reads: the user, the step, and the time of expiry.

use std::hash::BuildHasher;

use data_encoding::BASE64URL_NOPAD;
use foldhash::HashMap;

use super::copy::{CleanCopy, FILLER};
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
    pub(super) fn clean(&mut self, copy: &mut CleanCopy) {
        keep_start(copy);
        let hash = self.numbers.hasher().hash_one(copy.source);
        let next_number = self.numbers.len() as u16;
        let number = self.numbers.entry(hash).or_insert(next_number);
        if let Some(end @ [FILLER, ..]) = copy.clean.last_chunk_mut::<4>() {
            end.copy_from_slice(format!("{number:04x}").as_bytes());
        }
    }
}

/// Writes the part of a token by which `decode::sasl` recognizes it.
fn keep_start(copy: &mut CleanCopy) {
    let token = copy.source;
    if let Some(expiry) = oauth_expiry_secs(token) {
        let claims = BASE64URL_NOPAD.encode(format!("{{ \"exp\":{expiry} }}").as_bytes());
        copy.put(0, format!("n,,\x01auth=Bearer .{claims}.").as_bytes());
    } else if let Some(TokenInfo::User(text) | TokenInfo::Error(text)) = token_info(token) {
        let end = copy.range_of(text).end;
        let is_plain = token.get(end) == Some(&0);
        copy.keep(0..end);
        copy.put(end, if is_plain { b"\0" } else { b",r=" });
    } else if repeats_nonce(token) {
        // The filler after this start repeats itself, too.
        copy.put(0, b"c=biws,r=");
    } else if let [b'r' | b'v', b'=', ..] | [b'{', b'"', ..] = token {
        // The start tells a challenge of the server from its last message.
        copy.keep(0..2);
    }
}
