//! The warnings that a PDU leads to in tshark. They wait until epan shows that PDU, because it may have been read ahead.

use kraft_datum::DatumProblem;

use crate::epan::wrappers::program::warn_in_tshark;

#[derive(Default)]
pub(crate) struct Warnings {
    pub(crate) pending: Vec<String>,
    /// The problems with schemas that have had their warning.
    schema_problems: Vec<DatumProblem>,
}

impl Warnings {
    #[cold]
    pub(crate) fn add(&mut self, text: String) {
        self.pending.push(text);
    }

    /// Warns of a problem that is new, unless there were too many.
    #[cold]
    pub(crate) fn add_schema_problem(&mut self, problem: &DatumProblem) {
        const MAX_WARNINGS: usize = 5;
        if self.schema_problems.len() < MAX_WARNINGS && !self.schema_problems.contains(problem) {
            self.schema_problems.push(problem.clone());
            self.add(format!("Kafka keys or values are not decoded: {problem}."));
        }
    }

    /// Call this on epan's thread.
    #[inline]
    pub(crate) fn print(&mut self) {
        for text in &self.pending {
            warn_in_tshark(text);
        }
        self.pending.clear();
    }
}
