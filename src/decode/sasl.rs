//! Finds what may be shown of a SASL token: the name of the user and the server's error message. Passwords, proofs and keys are
//! never shown.
//!
//! The format of the token reveals its mechanism. Sources: RFC 4616 (PLAIN), RFC 5802 (SCRAM).

use data_encoding::BASE64URL_NOPAD;

use crate::bytes::tape::FieldId;
use crate::schema::messages::TOLD;

/// The visible content of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenInfo<'a> {
    /// The name of the user.
    User(&'a [u8]),
    /// The server's error message (`e=` in SCRAM).
    Error(&'a [u8]),
}

impl<'a> TokenInfo<'a> {
    /// The generated field that shows it, and its text.
    pub(crate) fn field(self) -> (FieldId, &'a [u8]) {
        match self {
            TokenInfo::User(name) => (const { TOLD.id_of("User") }, name),
            TokenInfo::Error(error) => (const { TOLD.id_of("Error") }, error),
        }
    }
}

/// The maximum length of a name.
const MAX_NAME: usize = 256;

/// The visible content of a token; `None` in case of doubt.
pub fn token_info(token: &[u8]) -> Option<TokenInfo<'_>> {
    scram(token).or_else(|| plain(token)).filter(|told| match told {
        TokenInfo::User(name) | TokenInfo::Error(name) => is_name(name),
    })
}

/// The part of a client's token that nobody may see. The name of the user is not secret, and servers often repeat it.
pub(crate) fn secret_part(token: &[u8]) -> &[u8] {
    match (scram(token), plain(token)) {
        (Some(TokenInfo::User(_)), _) => &[],
        (_, Some(_)) => token.rsplit(|byte| *byte == 0).next().unwrap_or(token),
        _ => bearer(token).unwrap_or(token),
    }
}

/// Text without control characters.
fn is_name(name: &[u8]) -> bool {
    (1..=MAX_NAME).contains(&name.len()) && std::str::from_utf8(name).is_ok_and(|name| !name.contains(char::is_control))
}

/// A PLAIN token is `authzid NUL authcid NUL passwd`, with exactly two NULs and a password that is not empty. It is text.
fn plain(token: &[u8]) -> Option<TokenInfo<'_>> {
    std::str::from_utf8(token).ok()?;
    let mut parts = token.split(|byte| *byte == 0);
    let _ = parts.next()?;
    let user = parts.next()?;
    let password = parts.next()?;
    (parts.next().is_none() && !password.is_empty()).then_some(TokenInfo::User(user))
}

/// The client's first SCRAM message is `n,,n=user,r=nonce`. The server reports an error as `e=reason`.
fn scram(token: &[u8]) -> Option<TokenInfo<'_>> {
    if let Some(error) = token.strip_prefix(b"e=") {
        return Some(TokenInfo::Error(error.split(|byte| *byte == b',').next()?));
    }
    let mut parts = token.split(|byte| *byte == b',');
    let flag = parts.next()?;
    if !(matches!(flag, b"n" | b"y") || flag.starts_with(b"p=")) {
        return None;
    }
    let user = parts.nth(1)?.strip_prefix(b"n=")?;
    parts.next()?.strip_prefix(b"r=").map(|_| TokenInfo::User(user))
}

/// Whether the last SCRAM message of a client (`c=biws,r=nonce,p=proof`) has its own nonce twice. Before 2.6.1, librdkafka puts its 32
/// characters before the nonce of the server, which already begins with them.
pub(crate) fn repeats_nonce(token: &[u8]) -> bool {
    const OWN: usize = 32;
    let nonce = token.strip_prefix(b"c=biws,r=").and_then(|rest| rest.get(..2 * OWN));
    nonce.is_some_and(|nonce| nonce[..OWN] == nonce[OWN..])
}

/// The access token in a token of OAUTHBEARER.
fn bearer(token: &[u8]) -> Option<&[u8]> {
    token
        .split(|byte| *byte == 1)
        .find_map(|field| field.strip_prefix(b"auth=Bearer "))
}

/// When a token of OAUTHBEARER expires, in seconds since the epoch (RFC 7628 and RFC 7519). Nothing else of it is read.
pub(crate) fn oauth_expiry_secs(token: &[u8]) -> Option<i64> {
    const MAX_TOKEN: usize = 64 * 1024;
    let bearer = bearer(token.get(..MAX_TOKEN).unwrap_or(token))?;
    let claims = BASE64URL_NOPAD
        .decode(bearer.split(|byte| *byte == b'.').nth(1)?)
        .ok()?;
    let claims: serde_json::Value = serde_json::from_slice(&claims).ok()?;
    Some(claims.get("exp")?.as_f64()? as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_expiry_of_a_token_is_read() {
        let token = |claims: &str| {
            let claims = BASE64URL_NOPAD.encode(claims.as_bytes());
            oauth_expiry_secs(format!("n,,\x01auth=Bearer e30.{claims}.sig\x01\x01").as_bytes())
        };
        assert_eq!(token(r#"{"sub":"a","exp":1700000000}"#), Some(1_700_000_000));
        assert_eq!(token(r#"{ "exp" : 1.7e9 , "sub":"a"}"#), Some(1_700_000_000));
        assert_eq!(token(r#"{"act":{"exp":1},"sub":"\\\"exp\":2,","exp":3}"#), Some(3));
        for other in [
            "",
            "{",
            r#"{"exp""#,
            r#"{"exp":"soon"}"#,
            r#"{"exp":inf}"#,
            r#"["exp",1]"#,
            r#"{"sub":"exp"}"#,
        ] {
            assert_eq!(token(other), None, "{other}");
        }
        assert_eq!(oauth_expiry_secs(b"\0alice\0alice-secret"), None);
        assert_eq!(oauth_expiry_secs(b"n,,\x01auth=Bearer opaque\x01\x01"), None);
    }

    #[test]
    fn only_a_nonce_that_comes_twice_is_repeated() {
        let last = |nonces: &[&str]| repeats_nonce(format!("c=biws,r={},p=v0X8", nonces.concat()).as_bytes());
        let own = "11KQFF?-[Zat1cdzEr0eRB}n0e9UX<RC";
        let servers = "rhqp6v2ni925ymcpizu5ufvq9rhqp6v2ni";
        assert!(last(&[own, own, servers]));
        assert!(!last(&[own, servers]) && !last(&[own]));
    }

    #[test]
    fn names_are_told_and_passwords_are_not() {
        assert_eq!(token_info(b"\0alice\0alice-secret"), Some(TokenInfo::User(b"alice")));
        assert_eq!(token_info(b"admin\0alice\0secret"), Some(TokenInfo::User(b"alice")));
        assert_eq!(token_info(b"n,,n=bob,r=fyko"), Some(TokenInfo::User(b"bob")));
        assert_eq!(token_info(b"e=invalid-proof"), Some(TokenInfo::Error(b"invalid-proof")));
        for silent in [
            &b""[..],
            b"secret",
            b"\0\0secret",
            b"\0alice",
            b"\0a\0b\0c",
            b"alice\0secret\0",
            b"\x80\0secret\0\xff",
            b"\0al\x01ice\0secret",
            b"c=biws,r=fyko,p=v0X8v3Bz2T0CJGbJQyF0X+HI4Ts=",
            b"r=fyko,s=QSXCR+Q6sek8bf92,i=4096",
            b"v=rmF9pqV8S7suAoZWja4dJRkFsKQ=",
            b"n,,\x01auth=Bearer ey.token\x01\x01",
        ] {
            assert_eq!(token_info(silent), None, "{silent:?}");
        }
    }
}
