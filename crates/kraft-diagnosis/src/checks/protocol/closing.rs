//! The protocol checks at the end of a connection: size prefixes that are wrong (Kafka's `NetworkReceive`), and
//! connections that end because of an earlier violation.

use kraft_net::{
    HEADER_TO_CLIENT_ID, LARGE_SEGMENT, LOSS_TIMEOUT, MAX_SIZE, PduProgress, SIZE_PREFIX_LENGTH, Side, TcpEvent,
    TcpFrame, seen,
};
use kraft_protocol::util::{Direction, FindingId};
use kraft_state::{Connection, LastViolation};

use crate::PeerReaction::Disconnects;
use crate::checks::context::EventContext;
use crate::checks::words::{a_client, the_client};
use crate::{Argument, Component, Finding, Recorder, Sentence, measured, rules, say};

rules! {
    /// Fires when a server closes a connection after a request with an impossible or excessive size prefix. Also fires
    /// when a connection closes after the client has paused just short of a request's announced size, or the client
    /// closes it after sending only a short beginning and pausing.
    problem REQUEST_SIZE = "wrong_request_size", Error, Protocol,
        "Size prefix of a request is wrong", of_connection, violation(Disconnects);
    /// Fires when a client closes a connection after a response with an impossible or excessive size prefix. Also fires
    /// when a connection closes after the server has paused a few bytes short of a response's announced size, with
    /// everything it sent acknowledged.
    problem RESPONSE_SIZE = "wrong_response_size", Error, Protocol,
        "Size prefix of a response is wrong", of_connection, violation(Disconnects);
    event CLOSED = "closed_after_violation", Note, Sequence,
        "Connection was closed after a protocol violation", of_connection;
}

/// A sender that miscounts, for example by including the size prefix, is off by at most this many bytes. If more are
/// missing, the network may have lost the last segments.
const MAX_MISCOUNTED: u32 = 16;

/// Checks the end of a connection. Returns the violation that explains it, so that no other check guesses at the reason.
pub(crate) fn on_event(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    context.after(TcpEvent::Closed)?;
    if let Some(violation) = wrong_size(context) {
        return Some(out.report(violation));
    }
    out.report(after_violation(context)?);
    context.connection?.validation.fatal_violation
}

fn after_violation(context: &EventContext) -> Option<Finding> {
    let LastViolation::Reported(direction) = context.connection?.validation.last_violation? else {
        return None;
    };
    let by_server = context.closed_by_server().is_some();
    let cause = say!(
        "{closer} closed the connection after an invalid {message}",
        closer = if by_server { "The server" } else { "The client" },
        message = match direction {
            Direction::Request => "request",
            Direction::Response => "response",
        }
    );
    Some(CLOSED.says(cause, "").once())
}

fn wrong_size(context: &EventContext) -> Option<Finding> {
    let tcp = context.after(TcpEvent::Closed)?;
    let connection = context.connection?;
    let (direction, mistake, remedy) = match connection.validation.last_violation {
        Some(LastViolation::Reported(_)) => return None,
        Some(LastViolation::ImplausibleSize(direction, size)) => {
            let is_rejected = (direction == Direction::Request) == context.closed_by_server().is_some();
            if !is_rejected {
                return None;
            }
            let (mistake, remedy) = describe_implausible_size(direction, size);
            (direction, mistake, remedy)
        }
        None => {
            let sides = [
                (Direction::Request, context.side),
                (Direction::Response, context.side.other()),
            ];
            let (direction, progress) = sides
                .into_iter()
                .find_map(|(direction, side)| Some((direction, unfinished_message(connection, side, tcp)?)))?;
            let (mistake, remedy) = describe_unfinished(progress);
            (direction, mistake, remedy)
        }
    };

    let (rule, cause) = match direction {
        Direction::Request => (
            &REQUEST_SIZE,
            say!(
                "{who} announced a request of {mistake}",
                who = the_client(context.client),
                mistake
            ),
        ),
        Direction::Response => (
            &RESPONSE_SIZE,
            say!(
                "{server} announced to {client} a response of {mistake}",
                server = context.server,
                client = a_client(context.client),
                mistake
            ),
        ),
    };
    let key = (context.client, cause.wording());
    let violation = rule.says(cause, remedy).once_per(key);
    match direction {
        Direction::Request => Some(violation.of(Component::Client(context.client, None))),
        Direction::Response => Some(violation),
    }
}

fn describe_implausible_size(direction: Direction, size: i32) -> (Sentence, &'static str) {
    let bytes = measured(size);
    if size < 0 {
        let remedy = "The size prefix must be a big-endian int32. If it is, the previous message had the wrong size";
        return (say!("{bytes} bytes, which is not a possible size", bytes), remedy);
    }
    let remedy = match direction {
        Direction::Request => {
            "Kafka's limit is socket.request.max.bytes. Is the size prefix big-endian, and was the previous one correct?"
        }
        Direction::Response => "Is the size prefix big-endian, and was the previous response's size correct?",
    };
    let limit = if size as u32 > MAX_SIZE {
        "which is more than 100 MiB"
    } else {
        "which is too large"
    };
    (say!("{bytes} bytes, {limit}", bytes, limit), remedy)
}

fn describe_unfinished(progress: PduProgress) -> (Sentence, &'static str) {
    let mistake = say!(
        "{size} bytes, but sent only {sent}",
        size = Argument::Measure((progress.size - SIZE_PREFIX_LENGTH).into()),
        sent = Argument::Measure(progress.sent.saturating_sub(SIZE_PREFIX_LENGTH).into())
    );
    (
        mistake,
        "The peer waits for the rest, and logs nothing. Each message starts with its size, which does not count its own 4 bytes",
    )
}

/// The message that `sender` has stopped sending although nothing held it up. Returns `None` if there is none, or if
/// the rest may have been lost.
fn unfinished_message(connection: &Connection, sender: Side, tcp: &TcpFrame) -> Option<PduProgress> {
    // A FIN counts as one byte, and proves that the sender had nothing more to send.
    let has_sent_fin = tcp.sender == sender && tcp.has(seen::FIN);
    let fin_length = u32::from(has_sent_fin);
    let progress =
        connection.transport.flows[sender].partial_pdu_progress(tcp.sent[sender]?.checked_sub(fin_length)?)?;
    let missing = progress
        .size
        .checked_sub(progress.sent)
        .filter(|missing| *missing > 0)?;

    let has_arrived = tcp.unacknowledged[sender]? <= fin_length && connection.transport.gaps.is_in_step();
    let has_paused = connection.latency.wire.pause_of(sender, tcp.frame_ref.time)? >= LOSS_TIMEOUT;
    // A sender that hangs or is killed also stops in the middle of a message, but after a full segment, or after the
    // size prefix if it writes that by itself.
    let is_one_short_write = (HEADER_TO_CLIENT_ID..LARGE_SEGMENT).contains(&progress.sent);
    let is_client = connection.client == Some(sender);
    let is_miscounted = missing <= MAX_MISCOUNTED || (has_sent_fin && is_client && is_one_short_write);
    if has_arrived && has_paused && is_miscounted {
        Some(progress)
    } else {
        None
    }
}
