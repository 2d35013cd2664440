//! Finds what may be shown of a SASL token: the user name and the server's error message. Passwords, proofs and keys
//! are never shown.
//!
//! The format of the token reveals its mechanism. Sources: RFC 4616 (PLAIN), RFC 5802 (SCRAM).

use data_encoding::BASE64URL_NOPAD;

use crate::schema::{FilterId, generated};

/// The part of a SASL token that may be shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenInfo<'a> {
    /// The name of the user.
    User(&'a [u8]),
    /// The server's error message (`e=` in SCRAM).
    Error(&'a [u8]),
}

impl<'a> TokenInfo<'a> {
    /// Returns the generated field that shows this information, and its text.
    pub fn field(self) -> (FilterId, &'a [u8]) {
        match self {
            TokenInfo::User(name) => (generated::SASL_USER, name),
            TokenInfo::Error(error) => (generated::SASL_ERROR, error),
        }
    }
}

/// The maximum length of a user name or error message, in bytes.
const MAX_NAME: usize = 256;

/// Returns the part of a SCRAM or PLAIN token that may be shown, or `None` in case of doubt.
pub fn token_info(token: &[u8]) -> Option<TokenInfo<'_>> {
    let info = parse_scram(token).or_else(|| parse_plain(token))?;
    let is_plausible = match info {
        // A user name may have a control character, such as the end of the line from which it was read.
        TokenInfo::User(name) => as_short_text(name).is_some(),
        TokenInfo::Error(error) => as_short_text(error).is_some_and(|text| !text.contains(char::is_control)),
    };
    if is_plausible { Some(info) } else { None }
}

/// Returns the part of a client's token that must stay hidden. The user name is not secret, and servers often echo it.
pub(crate) fn secret_part(token: &[u8]) -> &[u8] {
    if let Some(TokenInfo::User(_)) = parse_scram(token) {
        // The first SCRAM message has only the user name and a nonce.
        return &[];
    }
    if parse_plain(token).is_some() {
        let password = token.rsplit(|byte| *byte == 0).next();
        return password.unwrap_or(token);
    }
    bearer_token(token).unwrap_or(token)
}

/// The bytes as a text. Returns `None` if they are empty, long or not UTF-8.
fn as_short_text(bytes: &[u8]) -> Option<&str> {
    if bytes.is_empty() || bytes.len() > MAX_NAME {
        return None;
    }
    std::str::from_utf8(bytes).ok()
}

/// Parses a PLAIN token: the text `authzid NUL authcid NUL passwd`, with exactly two NULs and a non-empty password.
fn parse_plain(token: &[u8]) -> Option<TokenInfo<'_>> {
    std::str::from_utf8(token).ok()?;
    let mut parts = token.split(|byte| *byte == 0);
    let _authorization_id = parts.next()?;
    let user = parts.next()?;
    let password = parts.next()?;
    if parts.next().is_some() || password.is_empty() {
        return None;
    }
    Some(TokenInfo::User(user))
}

/// Parses the client's first SCRAM message, `n,,n=user,r=nonce`, or an error of the server, `e=reason`.
fn parse_scram(token: &[u8]) -> Option<TokenInfo<'_>> {
    let mut parts = token.split(|byte| *byte == b',');
    let first = parts.next()?;
    if let Some(error) = first.strip_prefix(b"e=") {
        return Some(TokenInfo::Error(error));
    }

    let is_channel_binding_flag = matches!(first, b"n" | b"y") || first.starts_with(b"p=");
    if !is_channel_binding_flag {
        return None;
    }
    let _authorization_id = parts.next()?;
    let user = parts.next()?.strip_prefix(b"n=")?;
    let _nonce = parts.next()?.strip_prefix(b"r=")?;
    Some(TokenInfo::User(user))
}

/// Whether the final SCRAM message of a client (`c=biws,r=nonce,p=proof`) has the client's nonce twice. Before 2.6.1,
/// librdkafka puts its 32 characters before the nonce of the server, which already begins with them.
pub fn repeats_nonce(token: &[u8]) -> bool {
    const CLIENT_NONCE_LEN: usize = 32;
    let Some(nonce) = token.strip_prefix(b"c=biws,r=") else {
        return false;
    };
    let Some((client_nonce, rest)) = nonce.split_at_checked(CLIENT_NONCE_LEN) else {
        return false;
    };
    rest.starts_with(client_nonce)
}

/// The access token in an OAUTHBEARER message.
fn bearer_token(token: &[u8]) -> Option<&[u8]> {
    token
        .split(|byte| *byte == 1)
        .find_map(|field| field.strip_prefix(b"auth=Bearer "))
}

/// When an OAUTHBEARER token expires, in seconds since the Unix epoch (RFC 7628 and RFC 7519). Nothing else in it is
/// read. Returns `None` unless the token is a JWT with a numeric `exp` claim.
pub fn oauth_expiry_secs(token: &[u8]) -> Option<i64> {
    const MAX_TOKEN_LEN: usize = 64 * 1024;
    let jwt = bearer_token(token.get(..MAX_TOKEN_LEN).unwrap_or(token))?;
    let encoded_claims = jwt.split(|byte| *byte == b'.').nth(1)?;
    let json = BASE64URL_NOPAD.decode(encoded_claims).ok()?;
    let claims: serde_json::Value = serde_json::from_slice(&json).ok()?;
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
    fn detects_a_repeated_client_nonce() {
        let last = |nonces: &[&str]| repeats_nonce(format!("c=biws,r={},p=v0X8", nonces.concat()).as_bytes());
        let own = "11KQFF?-[Zat1cdzEr0eRB}n0e9UX<RC";
        let servers = "rhqp6v2ni925ymcpizu5ufvq9rhqp6v2ni";
        assert!(last(&[own, own, servers]));
        assert!(!last(&[own, servers]) && !last(&[own]));
    }

    #[test]
    fn user_names_are_shown_and_passwords_are_not() {
        assert_eq!(token_info(b"\0alice\0alice-secret"), Some(TokenInfo::User(b"alice")));
        assert_eq!(token_info(b"admin\0alice\0secret"), Some(TokenInfo::User(b"alice")));
        assert_eq!(token_info(b"n,,n=bob,r=fyko"), Some(TokenInfo::User(b"bob")));
        assert_eq!(token_info(b"\0al\x01ice\0secret"), Some(TokenInfo::User(b"al\x01ice")));
        assert_eq!(token_info(b"n,,n=bob\r,r=fyko"), Some(TokenInfo::User(b"bob\r")));
        assert_eq!(token_info(b"e=invalid-proof"), Some(TokenInfo::Error(b"invalid-proof")));
        for opaque in [
            &b""[..],
            b"secret",
            b"\0\0secret",
            b"\0alice",
            b"\0a\0b\0c",
            b"alice\0secret\0",
            b"\x80\0secret\0\xff",
            b"e=\x01secret",
            b"c=biws,r=fyko,p=v0X8v3Bz2T0CJGbJQyF0X+HI4Ts=",
            b"r=fyko,s=QSXCR+Q6sek8bf92,i=4096",
            b"v=rmF9pqV8S7suAoZWja4dJRkFsKQ=",
            b"n,,\x01auth=Bearer ey.token\x01\x01",
        ] {
            assert_eq!(token_info(opaque), None, "{opaque:?}");
        }
    }
}
