//! Why a row is in trouble: which finding explains it. Only this file and the story know what findings mean for tables.

use std::fmt::Write;

use crate::analysis::memory::Memory;
use crate::bytes::pdu::PduId;
use crate::bytes::rule::{Rule, Severity};
use crate::findings::finding::Finding;
use crate::findings::wording::Wording;
use crate::rules::network::controllers::ConnectionFinding;

/// The finding that explains the state of a row.
#[derive(Clone, Copy, Debug, Default)]
pub struct Why {
    /// The rule of the finding, its text and its frame.
    finding: Option<(&'static Rule, Wording, u32)>,
    /// Whether the trouble has ended since.
    is_over: bool,
}

impl Why {
    /// Adds a finding. It replaces earlier ones, but not a more serious one whose trouble goes on.
    pub fn explain(&mut self, finding: Finding, frame: u32) {
        self.add(finding.rule, finding.wording, frame);
    }

    /// The same for a finding about a connection.
    pub fn explain_connection(&mut self, finding: &ConnectionFinding) {
        self.add(finding.rule, finding.wording, finding.frame);
    }

    fn add(&mut self, rule: &'static Rule, wording: Wording, frame: u32) {
        if self.is_over || self.finding.is_none_or(|(known, ..)| known.severity <= rule.severity) {
            *self = Why { finding: Some((rule, wording, frame)), is_over: false };
        }
    }

    /// Replaces earlier findings.
    pub fn replace(&mut self, finding: Finding, frame: u32) {
        self.end();
        self.explain(finding, frame);
    }

    /// The trouble so far has ended.
    pub fn end(&mut self) {
        self.is_over = true;
    }

    /// Writes the text of the finding and its frame.
    pub fn write(&self, memory: &Memory, out: &mut String) {
        if let Some((rule, wording, frame)) = self.finding {
            let _ = write!(out, "{} (frame {frame})", memory.text(rule, wording));
        }
    }
}

/// The severity of a finding.
pub fn severity(finding: &Finding) -> Severity {
    finding.rule.severity
}

/// The rule for new feature levels. They are important for the story, although their severity is low.
const LEVEL_FINALIZED: &str = "level_finalized";

/// Whether a finding is about a metadata record. Such findings are not about the broker that reads the record.
pub fn is_of_log(finding: &Finding) -> bool {
    finding.broker.is_some() || finding.rule.name == LEVEL_FINALIZED
}

/// Whether the story tells a finding.
pub fn is_event(finding: &Finding) -> bool {
    severity(finding) > Severity::Chat || finding.rule.name == LEVEL_FINALIZED
}

/// The most serious finding about a PDU, without findings of severity Chat and those about metadata records.
pub fn worst(id: PduId, memory: &Memory) -> Option<Finding> {
    let findings = memory.findings_of(id);
    let worth_it = findings.iter().filter(|finding| severity(finding) > Severity::Chat && !is_of_log(finding));
    // With equal severity, the first one counts.
    worth_it.rev().max_by_key(|finding| severity(finding)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rule_for_new_levels_exists() {
        assert!(crate::rules::rules().any(|rule| rule.name == LEVEL_FINALIZED));
    }
}
