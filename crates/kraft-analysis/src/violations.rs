//! Applies the protocol checks to a new PDU, and reports their violations.

use kraft_diagnosis::checks::protocol::{self, encoding, metadata, order, partitions, subscription, values, versions};
use kraft_diagnosis::checks::{BatchChecker, CheckedPdu};
use kraft_diagnosis::{Engine, Finding, PeerReaction};
use kraft_net::PduKind;
use kraft_protocol::bytes::StructView;
use kraft_protocol::decode::records::BatchOrigin;
use kraft_protocol::util::Direction;
use kraft_protocol::views::Body;
use kraft_state::pdu::{DecodedPdu, first_fatal_fault};
use kraft_state::{PendingRequest, RequestedPartitions, State};

/// Checks everything but the batches. For a request, fills in what the check of its response needs.
pub(crate) fn check(decoded: &DecodedPdu, pending: &mut PendingRequest, state: &mut State, engine: &mut Engine) {
    if decoded.dissection.kind == PduKind::Stray {
        return check_stray_bytes(decoded, state, engine);
    }
    decoded.record_framing(pending, state);
    if !engine.depth.checks_messages() {
        return;
    }
    if decoded.dissection.is_malformed && !decoded.record_malformed(pending, state) {
        return;
    }

    let checked = context(decoded, state);
    let violation = match decoded.dissection.direction {
        Direction::Request => check_request(decoded, &checked, pending),
        Direction::Response => check_response(decoded, &checked),
    };
    let Some(violation) = violation else { return };
    let reaction = violation.rule.violation;
    let is_invalid = !violation.rule.needs_reaction;
    // In the middle of a stream, the payload of a record may be taken for a message.
    if !checked.connection.transport.gaps.is_in_step() {
        pending.is_doubtful = is_invalid;
        return;
    }
    pending.is_invalid = is_invalid;
    let reported = protocol::report(violation, &checked, decoded.pdu_ref(), engine);
    pending.violation = Some(reported);
    if reaction == Some(PeerReaction::Disconnects) {
        decoded.record_fatal_violation(reported, state);
    }
}

/// Checks bytes that start no message. Unless they are a message without its size prefix, the framing is lost.
fn check_stray_bytes(decoded: &DecodedPdu, state: &mut State, engine: &mut Engine) {
    let checked = context(decoded, state);
    let violation = if engine.depth.diagnoses() {
        encoding::check_missing_size(&checked, decoded.pdu.captured)
    } else {
        None
    };
    let reported = violation.map(|violation| protocol::report(violation, &checked, decoded.pdu_ref(), engine));
    decoded.record_stray_bytes(reported, state);
}

fn check_request(decoded: &DecodedPdu, request: &CheckedPdu, pending: &mut PendingRequest) -> Option<Finding> {
    let connection = request.connection;
    if connection.transport.gaps.is_in_step() && connection.validation.last_violation.is_none() {
        if decoded.dissection.kind == PduKind::SaslToken && !connection.session.sasl_tokens {
            return Some(encoding::bare_token(request));
        }
        let lacks_api = decoded.dissection.is_overwritten && decoded.dissection.body.is_none();
        if !lacks_api && let Some(violation) = versions::check(request) {
            pending.is_unlisted = true;
            return Some(violation);
        }
    }
    if decoded.dissection.is_malformed {
        return describe_malformed(decoded, request);
    }

    let view = complete_body(decoded)?;
    let mut requested = RequestedPartitions::new();
    let in_partitions = match Body::new(view) {
        Body::ProduceRequest(view) => {
            partitions::check_produce_request(request, view, decoded.partitions, &mut requested)
        }
        Body::FetchRequest(view) => partitions::check_fetch_request(request, view, decoded.partitions, &mut requested),
        Body::JoinGroupRequest(_) => subscription::check(request, pending.info.group_request()?.group, decoded.tape),
        Body::MetadataRequest(view) => {
            pending.topics = metadata::requested_topics(view).map(Box::new);
            None
        }
        Body::SaslAuthenticateRequest(_) => return encoding::check_sasl_authenticate(request),
        _ => None,
    };
    if !requested.is_empty() {
        pending.partitions = Some(Box::new(requested));
    }
    values::check(request, view).or(in_partitions)
}

fn describe_malformed(decoded: &DecodedPdu, pdu: &CheckedPdu) -> Option<Finding> {
    if decoded.dissection.is_overwritten {
        return Some(encoding::overwritten(pdu));
    }
    Some(encoding::malformed(pdu, first_fatal_fault(decoded.tape)?))
}

fn check_response(decoded: &DecodedPdu, response: &CheckedPdu) -> Option<Finding> {
    if decoded.dissection.is_malformed {
        return describe_malformed(decoded, response);
    }
    if decoded.dissection.kind == PduKind::SaslToken {
        return encoding::check_server_token(response, decoded.pdu.length);
    }
    let exchange = decoded.new_pdu.exchange.as_ref();
    let request = exchange.map(|exchange| exchange.request);
    if let Some(violation) = order::check(response, decoded.new_pdu.correlation_id?, request) {
        return Some(violation);
    }

    let requested = exchange?
        .fact
        .partitions
        .as_deref()
        .map_or(&[][..], |partitions| partitions);
    let view = complete_body(decoded)?;
    match Body::new(view) {
        _ if !response.connection.transport.gaps.is_in_step() => None,
        Body::ProduceResponse(_) => partitions::check_same_partitions(response, view, decoded.partitions, requested),
        Body::FetchResponse(_) => partitions::check_same_partitions(response, view, decoded.partitions, requested)
            .or_else(|| partitions::check_fetched_records(response, decoded.partitions)),
        Body::JoinGroupResponse(_) => {
            subscription::check(response, exchange?.fact.info.group_request()?.group, decoded.tape)
        }
        Body::MetadataResponse(view) => metadata::check(response, view, exchange?.fact.topics.as_deref()),
        _ => None,
    }
}

/// Checks the batches in the message, if it has any. Only a report needs this. Returns whether records that should
/// have been checked exceed the budget of the message.
pub(crate) fn check_batches(
    decoded: &DecodedPdu,
    checker: &mut BatchChecker,
    pending: &mut PendingRequest,
    state: &mut State,
    engine: &mut Engine,
) -> bool {
    if decoded.partitions.is_empty() {
        return false;
    }
    decoded.record_accepted_batches(state);
    let Some(message) = complete_body(decoded).map(|view| view.message()) else {
        return false;
    };

    let origin = BatchOrigin::of(message, decoded.dissection.body_version);
    checker.begin_message(decoded.pdu.captured.len(), decoded.tape);
    for partition in decoded.partitions {
        if partition.batches().is_empty() {
            continue;
        }
        let checked = context(decoded, state);
        let verdict = checker.check(&checked, origin, partition);
        match verdict.violation {
            Some(violation) if checked.connection.transport.gaps.is_in_step() => {
                pending
                    .violation
                    .get_or_insert(protocol::report(violation, &checked, decoded.pdu_ref(), engine));
            }
            Some(_) => {
                pending.is_doubtful = true;
                break;
            }
            None if verdict.needs_acceptance => decoded.record_unverified_batch(partition, pending, state),
            None => {}
        }
        if verdict.is_dropped_silently {
            decoded.record_dropped_batch(partition, pending, state);
        }
    }
    checker.has_skipped_records()
}

/// The fields of the body. Returns `None` unless it was decoded to its end, and its strings are visible.
fn complete_body<'a>(decoded: &DecodedPdu<'a>) -> Option<StructView<'a>> {
    if decoded.tape.stop().is_some() || decoded.dissection.hides_strings() {
        return None;
    }
    decoded.dissection.evidence(decoded.pdu.captured, decoded.tape)
}

fn context<'s>(decoded: &DecodedPdu, state: &'s State) -> CheckedPdu<'s> {
    let connection = state.connection(decoded.pdu.connection);
    CheckedPdu {
        direction: decoded.dissection.direction,
        api: decoded.dissection.api,
        client: decoded.client(connection),
        server: decoded.server(connection),
        connection,
        state,
    }
}
