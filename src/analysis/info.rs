//! The text of the Info column.

use super::Analysis;
use super::pdu::Summary;
use crate::bytes::expert::Severity;
use crate::bytes::fault::Fault;
use crate::bytes::tape::{StructView, Tape, TapeEvent};
use crate::bytes::text::write_number;
use crate::decode::message::ForwardedMessage;
use crate::findings::problem::Finding;
use crate::net::pdus::PduKind;
use crate::schema::{self, Direction};
use crate::summary;

impl Summary {
    /// Writes one line for the Info column, with what the capture tells beyond this message.
    pub fn write_line(&self, pdu: &[u8], tape: &Tape, analysis: &Analysis, out: &mut String) {
        let start = out.len();
        self.write_info(pdu, tape, out);
        summary::topics::replace_topic_id_with_name(tape.events(), pdu, &analysis.state, start, out);
        self.write_reason(analysis, out);
    }

    /// Writes what the message itself tells: API, version, direction, and what identifies the message.
    pub fn write_info(&self, pdu: &[u8], tape: &Tape, out: &mut String) {
        match self.kind {
            PduKind::Message => self.write_message_info(pdu, tape, out),
            PduKind::SaslToken => {
                out.push_str("SASL token");
                summary::sasl::write_token_claims(pdu.get(4..).unwrap_or_default(), out);
            }
            PduKind::Stray
                if tape.faults().any(|event| {
                    matches!(
                        event,
                        TapeEvent::Fault {
                            fault: Fault::NotReassembled,
                            ..
                        }
                    )
                }) =>
            {
                out.push_str("Bytes outside of any known message, reassembly is off");
            }
            PduKind::Stray => out.push_str("Bytes outside of any known message"),
        }
    }

    /// Writes the reason for the error in a response, if a rule has found one: `: the broker supports metadata.version 1-19,
    /// but the finalized level is 21 (3.9-IV0)`. Other messages get the cause of a finding with severity Error.
    fn write_reason(&self, analysis: &Analysis, out: &mut String) {
        let Some(id) = self.id else { return };
        let found = analysis.journal.findings_of(id);
        let is_response = self.direction == Direction::Response;
        let reason = found.iter().find(|finding| is_response && finding.is_reason());
        let is_error = |finding: &&Finding| finding.rule.severity == Severity::Error && !finding.rule.repeats_error;
        let Some(reason) = reason.or_else(|| found.iter().find(is_error)) else {
            return;
        };
        out.push_str(": ");
        let start = out.len();
        match analysis.journal.explanation(reason) {
            Some(said) => said.cause.write(&analysis.state.names, out),
            None => out.push_str(reason.rule.summary),
        }
        let mut beginning = out[start..].chars();
        let is_word = |c: Option<char>| c.is_some_and(|c| c.is_ascii_lowercase() || c == ' ');
        if beginning.next().is_some_and(|c| c.is_ascii_uppercase()) && is_word(beginning.next()) {
            out[start..=start].make_ascii_lowercase();
        }
    }

    fn write_message_info(&self, pdu: &[u8], tape: &Tape, out: &mut String) {
        if let Some((key, version)) = self.api {
            match self.api_name() {
                Some(name) => out.push_str(name),
                None => {
                    out.push_str("API key ");
                    write_number(key, out);
                }
            }
            out.push_str(" v");
            write_number(version, out);
            out.push(' ');
        }
        out.push_str(match self.direction {
            Direction::Request => "Request",
            Direction::Response => "Response",
        });
        if self.direction == Direction::Response && self.api.is_none() {
            out.push_str(", its request was not captured");
        }
        if let Some(body) = self.body {
            let view = StructView::new(tape.body(), pdu, body.id);
            summary::write_message_summary(body, &view, out);
            summary::write_throttle(body, &view, out);
        }
        self.write_inner_info(pdu, tape, out);
        if tape.faults().any(|event| {
            matches!(
                event,
                TapeEvent::Fault {
                    fault: Fault::FrameLength { .. },
                    ..
                }
            )
        }) {
            out.push_str(", framing lost");
        }
    }

    /// Writes the message inside an Envelope: `: CreateTopics v7 Request, ...`.
    fn write_inner_info(&self, pdu: &[u8], tape: &Tape, out: &mut String) {
        let Some(ForwardedMessage {
            api: (key, version),
            message,
        }) = self.inner
        else {
            return;
        };
        let (Some(api), Some(view)) = (schema::api(key), StructView::nested(tape.events(), pdu, message.id)) else {
            return;
        };
        out.extend([": ", api.name, " v"]);
        write_number(version, out);
        out.push_str(if self.direction == Direction::Request {
            " Request"
        } else {
            " Response"
        });
        summary::write_message_summary(message, &view, out);
    }
}
