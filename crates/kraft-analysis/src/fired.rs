//! The rules that have fired, with their own texts, for the tests and `docs/reference/rules.md`. A report cannot
//! provide this list: it has no lints, and a cause replaces the remedy of its symptom.

use std::collections::BTreeMap;

use kraft_diagnosis::{Certainty, LoggedFinding};

use super::Analysis;

/// The texts that a rule has produced for one finding.
#[derive(Clone, Debug, Default)]
pub struct RuleWords {
    /// The observation or the cause.
    pub text: String,
    /// The advice. May be empty.
    pub remedy: String,
    /// The text as it follows "Likely cause:". `None` unless the finding is only likely.
    pub likely_cause: Option<String>,
}

impl Analysis {
    /// The rules that have an expert item, or are the symptom or the cause of a problem of any status, by name.
    ///
    /// The words are those of the rule's first problem, or else of its first expert item.
    pub fn fired_rules(&self) -> BTreeMap<&'static str, RuleWords> {
        let problems = self.judge().problems;
        let mut findings: Vec<&LoggedFinding> = Vec::new();
        for problem in &problems {
            findings.push(&problem.headline);
            findings.extend(problem.symptom.as_deref());
        }
        for (_, id) in self.engine.log.occurrences() {
            let Some(logged) = self.engine.log.get(id) else {
                continue;
            };
            if logged.finding.rule.expert_item.is_some() {
                findings.push(logged);
            }
        }

        let mut fired = BTreeMap::new();
        for logged in findings {
            fired
                .entry(logged.finding.rule.info.name)
                .or_insert_with(|| self.words_of(logged));
        }
        fired
    }

    fn words_of(&self, logged: &LoggedFinding) -> RuleWords {
        let mut words = RuleWords::default();
        logged.finding.text.write(&self.state.names, &mut words.text);
        if logged.finding.certainty() == Certainty::Likely {
            logged
                .finding
                .text
                .write_unhedged(&self.state.names, words.likely_cause.insert(String::new()));
        }
        logged.finding.remedy.write(&self.state.names, &mut words.remedy);
        words
    }
}
