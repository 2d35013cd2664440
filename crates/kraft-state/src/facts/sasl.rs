//! Reads the steps of a SASL authentication. Nothing that is read here contains a password, a proof or a key.

use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::decode::sasl::{TokenInfo, oauth_expiry_secs, repeats_nonce, token_info};
use kraft_protocol::util::text::truncate_utf8;
use kraft_protocol::util::{Name, NameKind, NameTable, TimeDelta, Timestamp};
use kraft_protocol::views::{Body, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest};

/// The length in bytes to which a mechanism or a user name is truncated.
const MAX_NAME_LENGTH: usize = 64;

/// The prefixes of a server token in the middle of a SCRAM authentication (RFC 5802), and of an OAUTHBEARER
/// authentication that is about to fail (RFC 7628, 3.2.2). For other mechanisms, it is unknown whether more steps follow.
const CHALLENGE_PREFIXES: [&[u8]; 2] = [b"r=", b"{\""];

/// One message of a SASL authentication.
#[derive(Clone, Copy, Debug)]
pub enum SaslStep {
    /// A SaslHandshake request for this mechanism.
    Mechanism(Option<Name>),
    /// A SaslAuthenticate request.
    Token {
        /// The user name. Only the first token has it; later ones are proofs.
        user: Option<Name>,
        /// The expiry time of an OAUTHBEARER token, and the bytes of the token in the PDU.
        expires: Option<(Timestamp, ByteRange)>,
        /// Whether the token is a SCRAM proof that has the client's nonce twice.
        repeats_nonce: bool,
    },
    /// A SaslAuthenticate response.
    Response {
        /// Whether the server only asks for the next step, which may still fail.
        is_challenge: bool,
        /// The lifetime of the session (KIP-368); `None` if it is unlimited.
        lifetime: Option<TimeDelta>,
    },
}

impl SaslStep {
    /// Reads a message. Returns `None` if it is not a step of an authentication. With `hides_strings`, nothing is taken from
    /// the token of a client.
    pub fn read(message: StructView, hides_strings: bool, names: &NameTable) -> Option<SaslStep> {
        match Body::new(message) {
            Body::SaslHandshakeRequest(request) => Some(read_handshake(request, names)),
            Body::SaslAuthenticateRequest(_) if hides_strings => Some(SaslStep::Token {
                user: None,
                expires: None,
                repeats_nonce: false,
            }),
            Body::SaslAuthenticateRequest(request) => Some(read_token(request, names)),
            Body::SaslAuthenticateResponse(response) => Some(read_response(response)),
            _ => None,
        }
    }

    /// The time for which the token in a request has been expired at `now`, and the bytes of the token.
    ///
    /// Returns `None` if that is less than one second, which is the resolution of the expiry time.
    pub fn expired_for(self, now: Timestamp) -> Option<(TimeDelta, ByteRange)> {
        let SaslStep::Token { expires, .. } = self else {
            return None;
        };
        let (expires_at, range) = expires?;
        let expired_for = now - expires_at;
        if expired_for < TimeDelta::from_secs(1) {
            return None;
        }
        Some((expired_for, range))
    }
}

fn read_handshake(request: SaslHandshakeRequest, names: &NameTable) -> SaslStep {
    let mechanism = request
        .mechanism()
        .map(|mechanism| truncate_utf8(mechanism, MAX_NAME_LENGTH));
    SaslStep::Mechanism(mechanism.map(|mechanism| names.intern(NameKind::Keyword, mechanism)))
}

fn read_token(request: SaslAuthenticateRequest, names: &NameTable) -> SaslStep {
    let field = request.auth_bytes();
    let token = field.map(|field| field.bytes_even_if_hidden()).unwrap_or_default();

    let user = match token_info(token) {
        Some(TokenInfo::User(user)) => Some(names.intern(NameKind::User, truncate_utf8(user, MAX_NAME_LENGTH))),
        _ => None,
    };
    let expires = match (oauth_expiry_secs(token), field) {
        (Some(secs), Some(field)) => Some((Timestamp::from_secs(secs), field.range())),
        _ => None,
    };
    SaslStep::Token {
        user,
        expires,
        repeats_nonce: repeats_nonce(token),
    }
}

fn read_response(response: SaslAuthenticateResponse) -> SaslStep {
    let token = response
        .auth_bytes()
        .map(|field| field.bytes_even_if_hidden())
        .unwrap_or_default();
    SaslStep::Response {
        is_challenge: CHALLENGE_PREFIXES.iter().any(|prefix| token.starts_with(prefix)),
        lifetime: response
            .session_lifetime_ms()
            .filter(|millis| *millis > 0)
            .map(TimeDelta::from_millis),
    }
}
