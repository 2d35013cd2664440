//! The column *Why*: the finding that says most about a row.

use std::fmt::Write;

use foldhash::HashMap;

use crate::analysis::Analysis;
use crate::bytes::expert::Severity;
use crate::bytes::name::RedactableText;
use crate::findings::problem::ProblemId;
use crate::findings::rule::Tier;
use crate::report::selection::TappedPdu;

/// The troubles that were found in the messages of a row, each with the last frame that shows it.
#[derive(Debug, Default)]
pub(crate) struct RowProblems(HashMap<ProblemId, u32>);

impl RowProblems {
    /// Adds a trouble. Before much more memory is taken, those are dropped that the journal has forgotten.
    pub(crate) fn add(&mut self, trouble: ProblemId, frame: u32, analysis: &Analysis) {
        const FEW: usize = 100;
        if self.0.len() > FEW && self.0.len() == self.0.capacity() && !self.0.contains_key(&trouble) {
            self.0.retain(|id, _| analysis.journal.problem(*id).is_some());
            self.0.reserve(self.0.len());
        }
        self.0.insert(trouble, frame);
    }

    /// Adds the findings in a PDU, without details and those about metadata records.
    pub(crate) fn add_findings(&mut self, seen: &TappedPdu, analysis: &Analysis) {
        let findings = analysis.journal.findings_of(seen.id).iter();
        findings
            .filter(|it| it.rule.severity > Severity::Chat && !it.rule.is_about_log)
            .for_each(|it| self.add(it.problem, seen.frame_ref.frame, analysis));
    }

    /// Writes the worst trouble that is open, or else the last finding.
    pub(crate) fn write(&self, analysis: &Analysis, out: &mut RedactableText) {
        let found = self
            .0
            .iter()
            .filter_map(|(id, frame)| Some((*id, analysis.journal.problem(*id)?, *frame)));

        let explained = found.filter_map(|(id, trouble, frame)| Some((id, trouble, trouble.explanation()?, frame)));
        let best = explained.max_by_key(|(id, trouble, said, frame)| {
            let is_open = matches!(said.rule.tier, Tier::Problem) && !trouble.is_resolved(&analysis.state);
            (
                is_open.then_some(said.rule.severity),
                *frame,
                said.rule.severity,
                std::cmp::Reverse(*id),
            )
        });
        if let Some((_, _, said, frame)) = best {
            said.write(&analysis.state.names, out);
            let _ = write!(out.text, " (frame {frame})");
        }
    }
}
