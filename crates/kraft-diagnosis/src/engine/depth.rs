//! How much of the analysis runs.

/// The last step of the analysis that runs. Each step needs those before it, and its results must not depend on later ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum AnalysisDepth {
    /// A message only changes the state if the decoding of others depends on it.
    Decoding,
    /// All messages change the state, but no rule is applied.
    State,
    /// The rules about connections are applied.
    ConnectionRules,
    /// All rules that add expert items are applied.
    MessageRules,
    /// Everything is counted and checked that a report may show.
    #[default]
    Report,
}

impl AnalysisDepth {
    /// Whether all messages change the state.
    pub fn tracks_state(self) -> bool {
        self >= AnalysisDepth::State
    }

    /// Whether any rule is applied. Only the preference `kraft.analyze` turns off all of them.
    pub fn diagnoses(self) -> bool {
        self >= AnalysisDepth::ConnectionRules
    }

    /// Whether the rules for messages run, because their expert items are needed.
    pub fn checks_messages(self) -> bool {
        self >= AnalysisDepth::MessageRules
    }

    /// Whether the data for a report is collected.
    pub fn prepares_report(self) -> bool {
        self >= AnalysisDepth::Report
    }
}
