//! Reads the steps of a SASL login. No fact contains a password, a proof or a key.

use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::{ByteRange, StructView};
use crate::bytes::text::truncate_utf8;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::decode::sasl::{TokenInfo, oauth_expiry_secs, repeats_nonce, token_info};
use crate::schema::messages::{
    SASL_AUTHENTICATE_REQUEST as AUTHENTICATE, SASL_AUTHENTICATE_RESPONSE as AUTHENTICATED,
    SASL_HANDSHAKE_REQUEST as HANDSHAKE,
};

/// The maximum length of a mechanism and of a user name.
const MAX_NAME: usize = 64;

/// The start of a server message in the middle of a SCRAM login (RFC 5802), and of an OAUTHBEARER login that fails (RFC 7628, 3.2.2).
/// For other mechanisms, it is unknown whether the login continues.
const CHALLENGES: [&[u8]; 2] = [b"r=", b"{\""];

/// A message of a login.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SaslStep {
    /// The client requests a mechanism.
    Mechanism(Option<Name>),
    /// The client sends a token.
    Token {
        /// The user. Only the first token has it; later ones are proofs.
        user: Option<Name>,
        /// When the token expires, and its place. Only OAUTHBEARER has such tokens.
        expires: Option<(Timestamp, ByteRange)>,
        /// Whether it is a SCRAM proof that has the client's nonce twice.
        repeats_nonce: bool,
    },
    /// The server answers a token.
    Response {
        /// Whether it only asks for the next step, which may still fail.
        is_challenge: bool,
        /// How long the session may last.
        lifetime: Option<TimeDelta>,
    },
}

impl SaslStep {
    /// For how long the token in a request has been expired, and its place. Tokens count in seconds.
    pub(crate) fn expired_for(self, now: Timestamp) -> Option<(TimeDelta, ByteRange)> {
        let SaslStep::Token {
            expires: Some((expires, place)),
            ..
        } = self
        else {
            return None;
        };
        (now - expires >= TimeDelta::from_secs(1)).then_some((now - expires, place))
    }

    /// Reads a message.
    pub(crate) fn read(message: u16, view: &StructView, names: &NameTable) -> Option<SaslStep> {
        let name = |kind, bytes| names.intern(kind, truncate_utf8(bytes, MAX_NAME));
        match message {
            id if id == HANDSHAKE.id => {
                let mechanism = view.text(const { HANDSHAKE.ord("Mechanism") });
                Some(SaslStep::Mechanism(
                    mechanism.map(|mechanism| name(NameKind::Keyword, mechanism)),
                ))
            }
            id if id == AUTHENTICATE.id => {
                let token = view.find(const { AUTHENTICATE.ord("AuthBytes") });
                let bytes = token.map(|token| token.bytes_even_if_hidden()).unwrap_or_default();
                let user = match token_info(bytes) {
                    Some(TokenInfo::User(user)) => Some(name(NameKind::User, user)),
                    _ => None,
                };
                let expires = oauth_expiry_secs(bytes)
                    .map(Timestamp::from_secs)
                    .zip(token.map(|token| token.range()));
                Some(SaslStep::Token {
                    user,
                    expires,
                    repeats_nonce: repeats_nonce(bytes),
                })
            }
            id if id == AUTHENTICATED.id => {
                let token = view.find(const { AUTHENTICATED.ord("AuthBytes") });
                let token = token.map(|token| token.bytes_even_if_hidden()).unwrap_or_default();
                let lifetime = view
                    .int(const { AUTHENTICATED.ord("SessionLifetimeMs") })
                    .filter(|ms| *ms > 0);
                let is_challenge = CHALLENGES.iter().any(|start| token.starts_with(start));
                Some(SaslStep::Response {
                    is_challenge,
                    lifetime: lifetime.map(TimeDelta::from_millis),
                })
            }
            _ => None,
        }
    }
}
