//! Something slows a connection down, whatever it carries.

use kraft_net::{SegmentStats, StallFrames, WindowScale};
use kraft_protocol::util::Endpoint;
use kraft_state::facts::{ClientKey, Library};
use kraft_state::thresholds::{COSTLY_LOSS, FAR, LATE_RESPONSE, SHORTEST_BREAKDOWN};
use kraft_state::{ConnectionRole, EncryptedBreakdown, PacketLoss, Phase, State};

use super::breakdowns::{AssessedBreakdown, Assessment, Bottleneck, Measurements, during_loss};
use crate::checks::words::the_client;
use crate::{
    Argument, Citation, Component, Failure, FailureSink, Finalizer, Finding, LIKELY, Sentence, measured, rules, say,
};

rules! {
    /// Fires when TCP retransmissions between a client and a server are a significant share of the segments, and
    /// waiting for them takes a significant share of the connections' time. TLS connections that look like Kafka count
    /// even if they cannot be decrypted.
    note PACKET_LOSS = "packet_loss", "Network loses packets";
    /// Fires when a client advertises a TCP zero window to a broker for a substantial share of their connections' time.
    /// The client may be applying backpressure on purpose.
    note ZERO_WINDOW = "zero_window", "Client advertises a zero window: it does not read its socket";
    /// Fires when a producer or consumer with a long round-trip time spends most of its time transferring large
    /// messages, without significant packet loss. In addition, the data per round trip approaches the receive window or
    /// the limit without window scaling, or the sender keeps pausing for ACKs.
    note WINDOW_TOO_SMALL = "window_too_small", "Little data is in flight for the round-trip time";
    /// Fires when a producer, or a client whose TLS cannot be decrypted, sends many small TCP segments, almost never while
    /// earlier data is unacknowledged, and often right after an ACK that took long. These ACKs must come without a
    /// response, or requests must repeatedly share a segment. A proxy on the path can cause the same pattern.
    note NAGLE_DELAY = "nagle_delay", "Small requests wait for the acknowledgment of earlier ones";
}

/// TCP retransmits lost segments.
pub(super) const RETRANSMISSIONS: Bottleneck = Bottleneck {
    activity: "waiting for retransmissions",
    remedy: "Look for drops along the path and on both hosts (ip -s link)",
    may_be_intended: false,
};
/// The client does not read its socket.
pub(super) const FULL_WINDOW: Bottleneck = Bottleneck {
    activity: "with a full receive window",
    remedy: "Check its CPU and GC pauses, and take a thread dump",
    may_be_intended: false,
};
/// Large messages are in transit.
pub(super) const TRANSFER: Bottleneck = Bottleneck {
    activity: "transferring large messages",
    remedy: "Check the link's capacity, and compare with a capture at the other end",
    may_be_intended: true,
};

/// Adds the clients that their connections hold up.
pub(super) fn assess(measured: &Measurements, state: &State, found: &mut Vec<Assessment>) {
    for &it in &measured.breakdowns {
        let account = it.account;
        let is_costly = it.loss().is_significant() && account.phases[Phase::Retransmission] >= COSTLY_LOSS;
        let held_up = is_costly.then(|| it.held_up(&RETRANSMISSIONS, &[Phase::Retransmission]));
        found.extend(it.assess(loss(it), held_up));

        let closings = || {
            Citation::of_all(
                account.stall_frames.zero_windows(),
                "The client advertises a zero window",
            )
        };
        let is_stalled = it.is_unread() && account.phases[Phase::ClientZeroWindow] >= LATE_RESPONSE;
        let held_up = is_stalled.then(|| it.held_up(&FULL_WINDOW, &[Phase::ClientZeroWindow]));
        found.extend(it.assess(unread(it).map(|finding| finding.shown_by(closings())), held_up));

        let is_bound = it.transfer_bound_round_trip().is_some() && it.is_saturated();
        let held_up = is_bound.then(|| it.held_up(&TRANSFER, &[Phase::Transfer]));
        found.extend(it.assess(window(it), held_up));

        if it.is_unhindered(ConnectionRole::Producer) {
            // Nearby, requests also share a segment if a client writes several at once, and then waits for their responses.
            let coalesced = if account.round_trip >= Some(FAR) {
                account.load.coalesced
            } else {
                0
            };
            found.extend(it.assess(nagle(it.key.client, &account.sent, coalesced, state), None));
        }
    }
}

/// Adds the hosts that retransmissions or Nagle's algorithm delay on connections that cannot be decrypted.
pub(super) fn check_encrypted(state: &State, out: &mut Finalizer) {
    for ((host, server), breakdown) in state.latency.encrypted.iter() {
        let EncryptedBreakdown { responses, loss, .. } = breakdown;
        let is_like_kafka = state.clients.encrypted.servers.get(&server).is_some();
        if !is_like_kafka || loss.total < SHORTEST_BREAKDOWN {
            continue;
        }

        let client = ClientKey { host, id: None };
        let endpoint = Component::Endpoint {
            client_host: host,
            server,
        };
        if loss.is_significant() && loss.stalled >= COSTLY_LOSS {
            let failure = RETRANSMISSIONS.failure(client, Some(server), loss.percent(), *responses);
            let remedy = "Compare the link's capacity with its load, and look for drops (ip -s link)";
            let cause = PACKET_LOSS.says(describe_loss(client, server, loss), remedy);
            out.failure(endpoint, during_loss(failure, &breakdown.stall_frames))
                .because(cause.shown_by(retransmissions(&breakdown.stall_frames)));
        } else if let Some(finding) = nagle(client, &breakdown.sent, 0, state) {
            let failure = Failure::new(&NAGLE_DELAY, responses.last).since(responses.first);
            out.failure(endpoint, failure.proven()).because(finding);
        }
    }
}

fn retransmissions(frames: &StallFrames) -> Option<Citation> {
    Citation::of_all(frames.retransmissions(), "TCP retransmits a segment")
}

fn describe_loss(client: ClientKey, server: Endpoint, loss: &PacketLoss) -> Sentence {
    let repeats = measured(loss.traffic.retransmits);
    // One segment can be retransmitted many times, so the total includes the retransmissions.
    let segments = Argument::Measure(i64::from(loss.traffic.segments) + i64::from(loss.traffic.retransmits));
    let share = Argument::Measure(loss.percent());
    say!(
        "Packets between {client} and {server} are lost: {repeats} of {segments} are retransmissions, which take {share} % of the time",
        client,
        server,
        repeats,
        segments,
        share
    )
}

fn loss(it: AssessedBreakdown) -> Option<Finding> {
    let account = it.account;
    let loss = it.loss();
    if !loss.is_significant() {
        return None;
    }
    let cause = describe_loss(it.key.client, it.key.server, &loss);
    let remedy = if account.phases.percent(&[Phase::Transfer]) >= 30 {
        say!(
            "Compare the link's capacity with the {speed} per second that it carries here, and look for drops (ip -s link)",
            speed = Argument::Size(
                (account.sent.continuation_bytes.max(account.received.continuation_bytes) as f64
                    / account.phases.captured().as_secs_f64()) as i64
            )
        )
    } else {
        "Look for drops along the path and on both hosts (ip -s link). No Kafka setting helps".into()
    };
    Some(
        PACKET_LOSS
            .says(cause, remedy)
            .shown_by(retransmissions(&account.stall_frames)),
    )
}

fn unread(it: AssessedBreakdown) -> Option<Finding> {
    if !it.is_unread() {
        return None;
    }
    let who = the_client(it.key.client);
    let share = it.percent(&[Phase::ClientZeroWindow]);
    let cause = say!(
        "{who} does not read the responses that have arrived: it advertises a zero window {share} % of the time",
        who,
        share
    );
    Some(ZERO_WINDOW.says(
        cause,
        "Find out what keeps its network thread from reading: take a thread dump",
    ))
}

fn window(it: AssessedBreakdown) -> Option<Finding> {
    if !it.is_unhindered(ConnectionRole::Producer) && !it.is_unhindered(ConnectionRole::Consumer) {
        return None;
    }
    let round_trip = it.transfer_bound_round_trip()?;
    // The first segments of a response come at once. A producer sends the next request while the last one is on its way.
    let (traffic, starts, does) = if it.key.role == ConnectionRole::Consumer {
        (it.account.received, it.account.load.requests, "gets")
    } else {
        (it.account.sent, 0, "sends")
    };
    let bytes = (traffic.continuation_bytes as f64
        / (traffic.transfer_time.as_secs_f64() / round_trip.as_secs_f64() + f64::from(starts)).max(1.0))
        as i64;
    let (why, remedy) = limit(&traffic, bytes, it.key.role)?;
    let who = the_client(it.key.client);
    let speed = Argument::Size((bytes as f64 / round_trip.as_secs_f64()) as i64);
    let bytes = Argument::Size(bytes);
    let round_trip = Argument::Time(round_trip);
    let cause = say!(
        "{who} {does} only {bytes} per round trip of {round_trip}, {speed} per second: {why}",
        who,
        does,
        bytes,
        round_trip,
        speed,
        why
    );
    Some(WINDOW_TOO_SMALL.says(cause, remedy))
}

/// The limit that holds a sender to so many bytes per round trip, and the remedy. Returns `None` if the sender does not
/// pause for ACKs and no window limits it: a larger buffer does not help on a saturated link.
fn limit(traffic: &SegmentStats, bytes: i64, job: ConnectionRole) -> Option<(Sentence, Sentence)> {
    let (receive, send) = match job {
        ConnectionRole::Consumer => ("`receive.buffer.bytes`", "socket.send.buffer.bytes on the broker"),
        _ => ("socket.receive.buffer.bytes on the broker", "`send.buffer.bytes`"),
    };
    let window = i64::from(traffic.max_window.unscaled);
    let scale = traffic.max_window.scale;
    // Each ACK releases two segments. With fewer than eight in a round trip, a full link leaves such pauses, too.
    let has_pauses = traffic.ack_wait_time * 3 >= traffic.transfer_time && bytes >= 8 * 1460;
    Some(match scale {
        WindowScale::Off if bytes > 40_000 => (
            say!("TCP window scaling is off"),
            "Enable net.ipv4.tcp_window_scaling on both hosts. A firewall in between may strip the option".into(),
        ),
        WindowScale::Shift(bits) if bytes * 10 >= (window << bits.min(14)) * 7 => (
            say!(
                "the receive window of {window} is full",
                window = Argument::Size(window << bits.min(14))
            ),
            say!("Raise {receive}, and net.core.rmem_max on the same host", receive),
        ),
        WindowScale::Unknown if has_pauses => (
            say!("a socket buffer is {LIKELY}too small", LIKELY).likely(),
            say!(
                "Raise {send} and {receive}. A capture with the start of the connection shows which one",
                send,
                receive
            ),
        ),
        _ if has_pauses => (
            say!("the send buffer is {LIKELY}too small", LIKELY).likely(),
            say!("Raise {send}, and net.core.wmem_max on the same host", send),
        ),
        _ => return None,
    })
}

/// The finding for a client whose small segments wait for the ACK of the previous one. A client that waits for a response
/// looks alike, unless the ACKs come without one, or requests were `coalesced` into one segment.
fn nagle(client: ClientKey, sent: &SegmentStats, coalesced: u32, state: &State) -> Option<Finding> {
    let small = sent.small_segments;
    let waits_for_acks = sent.small_before_ack <= small / 50 && sent.small_right_after_ack > small / 10 * 3;
    if coalesced.max(sent.small_after_empty_ack) < 10 || small < sent.segments / 4 || !waits_for_acks {
        return None;
    }
    let cause = say!(
        "Small requests from {client} wait until earlier data is acknowledged, which takes {wait} ({LIKELY}Nagle's algorithm)",
        LIKELY,
        client,
        wait = Argument::Time(sent.small_ack_wait / sent.small_right_after_ack.into())
    );
    let remedy = if state.library_of(client) == Library::Librdkafka {
        "Set socket.nagle.disable=true"
    } else {
        "Set TCP_NODELAY on its sockets, and on any proxy's"
    };
    Some(NAGLE_DELAY.says(cause.likely(), remedy))
}
