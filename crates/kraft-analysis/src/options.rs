//! What a host can configure.

use kraft_diagnosis::AnalysisDepth;
use kraft_diagnosis::checks::Verification;
use kraft_net::ports::Ports;
use kraft_protocol::util::{TimeDelta, TopicList};
use kraft_state::{Frontend, Reassembly};

/// The settings of an [`Analysis`](super::Analysis). By default, it collects everything that a report needs.
#[derive(Clone, Debug, Default)]
pub struct AnalysisOptions {
    /// The ports on which the user expects Kafka.
    pub ports: Ports,
    /// The user's names for topic ids.
    pub topic_names: TopicList,
    /// The user's `broker.session.timeout.ms`. If it is `None`, Kafka's default is assumed.
    pub session_timeout: Option<TimeDelta>,
    /// How far a report checks record batches.
    pub verification: Verification,
    /// How the host reassembles messages from TCP segments.
    pub reassembly: Reassembly,
    /// Whether departed clients and empty groups are evicted. The plugin keeps them, because a later pass reads them.
    pub evicts_departed: bool,
    /// The kind of program that reads the capture. Remedies name its options.
    pub frontend: Frontend,
    /// The number of times that tshark has discarded the analysis of earlier frames (`-b` or `-M`).
    pub session_resets: u64,
    /// The results that anybody will read.
    pub scope: AnalysisScope,
}

/// The parts of the analysis that run.
#[derive(Clone, Copy, Debug, Default)]
pub struct AnalysisScope {
    /// The last step that runs.
    pub depth: AnalysisDepth,
    /// Whether the latency breakdown is left out.
    pub skips_latency: bool,
    /// Whether the states and lags of groups over time are left out. Only charts show them.
    pub skips_group_histories: bool,
    /// Whether idle exchanges are not recognized. Only the field `kraft.idle` shows them.
    pub skips_idle: bool,
    /// Whether the ledger keeps the final outcome of each record, for an export. This needs at least [`AnalysisDepth::State`].
    pub traces_records: bool,
}

impl AnalysisScope {
    /// The scope for an export, which shows neither a report nor latencies. The rules stay on: *Not read* depends on them.
    pub const EXPORT: AnalysisScope = AnalysisScope {
        depth: AnalysisDepth::MessageRules,
        skips_latency: true,
        skips_group_histories: true,
        skips_idle: true,
        traces_records: false,
    };

    /// The scope for a pass that only finds out what becomes of records.
    pub const OUTCOMES: AnalysisScope = AnalysisScope {
        depth: AnalysisDepth::State,
        traces_records: true,
        ..AnalysisScope::EXPORT
    };
}
