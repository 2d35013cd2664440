//! Writes the text of Wireshark's Info column.

use std::fmt::Write;

use kraft_diagnosis::{Claim, ExpertItem};
use kraft_net::PduKind;
use kraft_protocol::bytes::{Fault, Severity, StructView, Tape};
use kraft_protocol::schema::messages::PRODUCE_RESPONSE;
use kraft_protocol::schema::{self, MessageSpec};
use kraft_protocol::summary::{self, SentRecords, SummaryContext};
use kraft_protocol::util::Direction;
use kraft_state::pdu::Dissection;
use kraft_state::{RequestAppends, State};

use super::Analysis;

/// Writes the line for the Info column: [`write_info`], plus the cause of an error if the rest of the
/// capture shows it.
pub fn write_info_line(dissection: &Dissection, pdu: &[u8], tape: &Tape, analysis: &Analysis, out: &mut String) {
    write_info(dissection, pdu, tape, &analysis.state, out);
    write_reason(dissection, analysis, out);
}

/// Writes the part of the line that describes the message: API, version, direction, and its identifying fields.
/// `state` has the names of topic ids, and the number of records that a Produce response acknowledges.
pub fn write_info(dissection: &Dissection, pdu: &[u8], tape: &Tape, state: &State, out: &mut String) {
    match dissection.kind {
        PduKind::Message => write_message_info(dissection, pdu, tape, state, out),
        PduKind::SaslToken => {
            out.push_str("SASL token");
            summary::sasl::write_token_claims(pdu.get(4..).unwrap_or_default(), out);
        }
        PduKind::Stray if has_fault(tape, |fault| matches!(fault, Fault::NotReassembled)) => {
            out.push_str("Continuation, reassembly is off");
        }
        PduKind::Stray if has_fault(tape, |fault| matches!(fault, Fault::Unframed)) => out.push_str("Continuation"),
        PduKind::Stray => out.push_str("Bytes outside of any known message"),
    }
}

/// Writes the cause of the main finding, if there is one: `: the broker supports metadata.version 1-19, but the
/// finalized level is 21 (3.9-IV0)`.
fn write_reason(dissection: &Dissection, analysis: &Analysis, out: &mut String) {
    let Some(finding) = main_finding(dissection, analysis) else {
        return;
    };
    out.push_str(": ");
    let start = out.len();
    match analysis.engine.log.get(finding.finding) {
        // The text of a violation would repeat the sender and the API.
        Some(explanation) if finding.rule.violation.is_none() => {
            explanation.finding.text.write(&analysis.state.names, out);
        }
        _ => out.push_str(finding.rule.info.summary),
    }
    lowercase_first_word(&mut out[start..]);
}

/// The finding that explains the error in a response, or else the first finding with severity Error that does more
/// than repeat an error code.
fn main_finding<'a>(dissection: &Dissection, analysis: &'a Analysis) -> Option<&'a ExpertItem> {
    let findings = analysis.engine.log.items_of(dissection.id?);
    if dissection.direction == Direction::Response
        && let Some(reason) = findings.iter().find(|finding| finding.is_reason())
    {
        return Some(reason);
    }
    findings
        .iter()
        .find(|finding| finding.rule.info.severity == Severity::Error && finding.rule.claim != Claim::ErrorCode)
}

/// For a Produce response: the appends of its request, if that was captured.
fn request_appends<'a>(dissection: &Dissection, state: &'a State) -> Option<RequestAppends<'a>> {
    if dissection.body?.id != PRODUCE_RESPONSE.id {
        return None;
    }
    Some(RequestAppends(state.partitions.appends.of_request(dissection.request?)))
}

fn write_message_info(dissection: &Dissection, pdu: &[u8], tape: &Tape, state: &State, out: &mut String) {
    if let Some(api) = dissection.api {
        summary::write_api(api, out);
        out.push(' ');
    }
    out.push_str(direction_name(dissection.direction));
    write_older_layout(dissection.older_layout(), out);
    if dissection.direction == Direction::Response && dissection.api.is_none() {
        out.push_str(", its request was not captured");
    }

    let appends = request_appends(dissection, state);
    let context = SummaryContext {
        names: state.topic_names(),
        sent: appends.as_ref().map(|appends| appends as &dyn SentRecords),
    };
    if let Some(body) = dissection.body {
        let view = StructView::new(tape.body(), pdu, body.id);
        let is_whole = tape.stop().is_none() && !dissection.hides_strings();
        write_summary(body, &view, is_whole, &context, out);
        summary::write_throttle(&view, out);
    }
    write_forwarded_info(dissection, pdu, tape, &context, out);
    if has_fault(tape, |fault| matches!(fault, Fault::FrameLength { .. })) {
        out.push_str(", framing lost");
    } else if dissection.is_malformed {
        out.push_str(", malformed");
    }
}

/// Writes the message inside an Envelope: `: CreateTopics v7 Request, ...`.
fn write_forwarded_info(dissection: &Dissection, pdu: &[u8], tape: &Tape, context: &SummaryContext, out: &mut String) {
    let Some(inner) = dissection.inner else { return };
    let Some(view) = StructView::nested(tape.events(), pdu, inner.message.id) else {
        return;
    };

    out.push_str(": ");
    summary::write_api(inner.api, out);
    out.push(' ');
    out.push_str(direction_name(dissection.direction));
    write_older_layout(inner.older_layout(), out);
    let is_whole = tape.stop().is_none() && !schema::hides_strings(inner.api);
    write_summary(inner.message, &view, is_whole, context, out);
}

fn write_older_layout(layout: Option<i16>, out: &mut String) {
    if let Some(layout) = layout {
        let _ = write!(out, " (read as v{layout})");
    }
}

/// Writes the summary of a body. The specific summaries would take a hidden or undecoded field for zero or empty.
fn write_summary(
    message: &'static MessageSpec,
    view: &StructView,
    is_whole: bool,
    context: &SummaryContext,
    out: &mut String,
) {
    if is_whole {
        summary::write_message_summary(message, view, context, out);
    } else {
        summary::generic::write_incomplete_message(view, context.names, out);
    }
}

fn direction_name(direction: Direction) -> &'static str {
    match direction {
        Direction::Request => "Request",
        Direction::Response => "Response",
    }
}

fn has_fault(tape: &Tape, predicate: impl Fn(&Fault) -> bool) -> bool {
    tape.faults().any(|located| predicate(&located.fault))
}

/// Lowercases the first letter of a sentence, unless it starts an acronym or a name such as `NOT_CONTROLLER`.
fn lowercase_first_word(sentence: &mut str) {
    let [first, second, ..] = *sentence.as_bytes() else {
        return;
    };
    if first.is_ascii_uppercase() && (second.is_ascii_lowercase() || second == b' ') {
        sentence[..1].make_ascii_lowercase();
    }
}
