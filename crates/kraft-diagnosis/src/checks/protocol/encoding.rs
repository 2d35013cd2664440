//! Checks that a message can be parsed: Kafka's `RequestHeader`, `RequestContext`, `SaslServerAuthenticator` and the
//! generated `read` of each message.

use kraft_net::{RequestLikelihood, SIZE_PREFIX_LENGTH, request_likelihood};
use kraft_protocol::bytes::LocatedFault;
use kraft_protocol::schema::{self, ApiVersion, header};
use kraft_protocol::util::Direction;
use kraft_state::thresholds::REPEATED;

use super::context::CheckedPdu;
use crate::PeerReaction::Disconnects;
use crate::checks::giving_up::ClientSuccesses;
use crate::checks::words::{a_client, counted, the_client};
use crate::{Circumstance, Circumstances, Finalizer, Finding, Rule, Sentence, measured, rules, say};

rules! {
    /// Fires when a request's header or body cannot be decoded for its API and version, on a connection that is
    /// recognized as Kafka. It does not fire if a gap in the capture has left the message boundaries in doubt.
    problem MALFORMED_REQUEST = "malformed_request", "Request cannot be parsed", violation(Disconnects);
    /// Fires when a response's header or body cannot be decoded for the API and version of its request. It does not
    /// fire if a gap in the capture has left the message boundaries in doubt.
    problem MALFORMED_RESPONSE = "malformed_response", "Response cannot be parsed", violation(Disconnects);
    /// Fires when a client sends a bare SASL token after SaslHandshake v1, or a SaslAuthenticate request after
    /// SaslHandshake v0. Also fires for SaslAuthenticate without a preceding handshake, if the whole connection was
    /// captured.
    problem SASL_FRAMING = "wrong_sasl_framing", Error, Protocol,
        "SASL token is not framed as its handshake requires", violation(Disconnects);
    /// Fires when a server responds to a PLAIN login after SaslHandshake v0 with a token that is not empty. The Java
    /// client tolerates that, so it is only a note if the client goes on to work.
    problem TOKEN_NOT_EMPTY = "sasl_token_not_empty", Warn, Protocol,
        "Server responds to a PLAIN login with a token that is not empty";
    /// Fires when the bytes that a client sends do not begin a Kafka message, but clearly match a request header once a
    /// size prefix is put in front of them.
    problem UNSIZED_REQUEST = "request_without_size", Error, Protocol,
        "Request has no size prefix", violation(Disconnects);
    /// Fires when the bytes that a server sends do not begin a Kafka message, and have the correlation id of a request
    /// in flight where the size prefix belongs.
    problem UNSIZED_RESPONSE = "response_without_size", Error, Protocol,
        "Response has no size prefix", violation(Disconnects);
}

/// Checks whether the first bytes of a direction, which start no message, are a message without its size prefix.
pub fn check_missing_size(pdu: &CheckedPdu, bytes: &[u8]) -> Option<Finding> {
    const REMEDY: &str = "Each message starts with its size, as a big-endian int32. Without it, the peer reads the next 4 bytes as the size";
    /// Enough for a header with a long client id.
    const MAX_HEADER: usize = 300;

    let connection = pdu.connection;
    if !connection.transport.gaps.is_in_step() {
        return None;
    }
    let (rule, cause) = match pdu.direction {
        Direction::Request => {
            let with_size = [&[0; 4], &bytes[..bytes.len().min(MAX_HEADER)]].concat();
            if request_likelihood(&with_size, with_size.len() as u32) != RequestLikelihood::Strong {
                return None;
            }
            (
                &UNSIZED_REQUEST,
                say!(
                    "{who} sent a request without a size prefix",
                    who = the_client(pdu.client)
                ),
            )
        }
        Direction::Response => {
            if !connection.exchanges.contains(i32::from_be_bytes(*bytes.first_chunk()?)) {
                return None;
            }
            let cause = say!(
                "{server} sent {client} a response without a size prefix",
                server = pdu.server,
                client = a_client(pdu.client)
            );
            (&UNSIZED_RESPONSE, cause)
        }
    };
    Some(rule.says(cause, REMEDY))
}

/// Describes a message whose first fatal fault is `first`.
pub fn malformed(pdu: &CheckedPdu, first: LocatedFault) -> Finding {
    let title = schema::field(first.field).map_or("", |field| field.title);
    let field = match first.field {
        header::TAG_DATA => say!("an unknown tagged field"),
        header::TAG => say!("tag"),
        id if header::is_header(id.message) => say!("{title} in its header", title),
        _ => say!("{title}", title),
    };
    let mistake = say!("{field} {fault}", field, fault = first.fault);
    let place = say!(
        "The error is at or before byte {byte} of the message, counted from its size prefix",
        byte = measured(first.range.at)
    );
    let (rule, cause, remedy) = describe_malformed(pdu, pdu.api_words(), mistake, place);
    rule.at(first.range, cause, remedy)
}

/// Describes a malformed message of which an extract has kept at most the header.
pub fn overwritten(pdu: &CheckedPdu) -> Finding {
    let message = match pdu.api {
        Some(ApiVersion { key, .. }) if schema::api(key).is_some() => pdu.api_words(),
        _ => say!("Kafka"),
    };
    let mistake = say!("the details were overwritten in this extract");
    let advice = say!("To see the fault, ask for the report of the original capture");
    let (rule, cause, remedy) = describe_malformed(pdu, message, mistake, advice);
    rule.says(cause, remedy)
}

/// The rule, the cause and the remedy for a malformed message.
fn describe_malformed(
    pdu: &CheckedPdu,
    message: Sentence,
    mistake: Sentence,
    advice: Sentence,
) -> (&'static Rule, Sentence, Sentence) {
    let (rule, cause, reaction) = match pdu.direction {
        Direction::Request => (
            &MALFORMED_REQUEST,
            say!(
                "{who} sent a malformed {message} request: {mistake}",
                who = the_client(pdu.client),
                message,
                mistake
            ),
            "Kafka closes the connection without a response",
        ),
        Direction::Response => (
            &MALFORMED_RESPONSE,
            say!(
                "{server} sent {client} a malformed {message} response: {mistake}",
                server = pdu.server,
                client = a_client(pdu.client),
                message,
                mistake
            ),
            "The Java client throws an exception, and other clients may crash",
        ),
    };
    (rule, cause, say!("{reaction}. {advice}", reaction, advice))
}

/// Describes a token that follows SaslHandshake v1 without a request header (KIP-152).
pub fn bare_token(pdu: &CheckedPdu) -> Finding {
    let cause = say!(
        "{who} sent a bare SASL token, but after SaslHandshake v1 it must be inside SaslAuthenticate",
        who = the_client(pdu.client)
    );
    let remedy = "Kafka closes the connection without a response. Bare tokens only follow SaslHandshake v0";
    SASL_FRAMING.says(cause, remedy)
}

/// Checks that a SaslAuthenticate request follows SaslHandshake v1.
pub fn check_sasl_authenticate(request: &CheckedPdu) -> Option<Finding> {
    let connection = request.connection;
    let mistake = if connection.session.has_had_sasl_tokens {
        "after SaslHandshake v0, where the token must be bare"
    } else if connection.session.mechanism.is_none() && connection.is_captured_whole() {
        "without a SaslHandshake before it"
    } else {
        return None;
    };
    let cause = say!("{sent} {mistake}", sent = request.sent(), mistake);
    let remedy = "Kafka's SASL listener closes the connection. Send SaslHandshake v1 first";
    Some(SASL_FRAMING.says(cause, remedy))
}

/// Checks a raw token of a server, which has `length` bytes with its size prefix (Kafka's `PlainSaslServer`).
pub fn check_server_token(response: &CheckedPdu, length: u32) -> Option<Finding> {
    let mechanism = response.connection.session.mechanism?;
    let bytes = length.saturating_sub(SIZE_PREFIX_LENGTH);
    if bytes == 0 || !response.state.names.equals(mechanism, b"PLAIN") {
        return None;
    }
    let cause = say!(
        "{server} responded to the PLAIN login of {client} with a token of {bytes}, but it must be empty",
        server = response.server,
        client = a_client(response.client),
        bytes = counted(bytes.into(), "byte")
    );
    let remedy = "Some clients, such as Sarama, take those bytes for the start of the next response. Fix the server or \
        proxy, or let the client use SaslHandshake v1";
    Some(TOKEN_NOT_EMPTY.says(cause, remedy).once_per(response.client))
}

/// Judges a token that is not empty by what its client has done afterwards.
pub(super) fn at_end(successes: &ClientSuccesses, out: &mut Finalizer) {
    out.weigh(&[&TOKEN_NOT_EMPTY], |episode, _| {
        if episode.client().is_some_and(|client| successes.has_begun_work(client)) {
            Circumstances::NONE.and(Circumstance::MakesProgress)
        } else {
            Circumstances::NONE.and_if(episode.failure.attempts < REPEATED, Circumstance::FewAttempts)
        }
    });
}
