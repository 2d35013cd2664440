//! The findings about a PDU, as Wireshark shows them in its expert items.

use std::fmt::{self, Display, Formatter};

use kraft_analysis::Analysis;
use kraft_datum::DATUM_EXPERT_INFOS;
use kraft_diagnosis::{Evidence, ExpertItem as LoggedItem, ExpertTarget, PduOrFrame, Rule};
use kraft_protocol::bytes::{ByteRange, ExpertGroup, ExpertInfo, FAULT_EXPERT_INFOS, Severity};
use kraft_protocol::util::PduId;
use kraft_report::MARK_EXPERT_INFOS;

/// One expert item of a PDU or connection.
pub struct ExpertItem {
    /// The rule that raised the item.
    pub rule: &'static ExpertInfo,
    /// The text of the finding, with its remedy.
    pub text: String,
    /// The text of the item itself, which lacks a long remedy.
    pub label: String,
    /// The remedy alone.
    pub remedy: String,
    /// The bytes that the item refers to.
    pub range: ByteRange,
    /// The kind and frame number of the evidence.
    pub evidence: Option<(Evidence, u32)>,
    /// The number of occurrences, if there is more than one.
    pub occurrences: Option<u32>,
}

/// The expert items that rules have raised for a recorded PDU.
pub fn pdu_expert_items(analysis: &Analysis, pdu: PduId) -> Vec<ExpertItem> {
    analysis
        .engine()
        .log
        .items_of(pdu)
        .iter()
        .map(|finding| expert_item(analysis, finding))
        .collect()
}

/// The expert items about connections, each with its frame number.
pub fn connection_expert_items(analysis: &Analysis) -> Vec<(u32, ExpertItem)> {
    let with_frame = |finding: &LoggedItem| match finding.place() {
        PduOrFrame::Frame(frame) => Some((frame, expert_item(analysis, finding))),
        PduOrFrame::Pdu(_) => None,
    };
    analysis
        .engine()
        .log
        .connection_items()
        .iter()
        .filter_map(with_frame)
        .collect()
}

/// The rules whose expert items can be in a frame without a message.
pub fn connection_rules() -> impl Iterator<Item = &'static Rule> {
    const ALSO_OVER_TLS: [&str; 2] = ["sasl_failed", "advertised_name"];
    kraft_diagnosis::checks::expert_rules()
        .filter(|rule| rule.expert_item == Some(ExpertTarget::Connection) || ALSO_OVER_TLS.contains(&rule.info.name))
}

fn expert_item(analysis: &Analysis, finding: &LoggedItem) -> ExpertItem {
    let mut text = String::new();
    analysis.write_finding(finding, &mut text);
    let mut label = String::new();
    analysis.write_expert_item(finding, &mut label);
    let mut remedy = String::new();
    if let Some(logged) = analysis.engine().log.get(finding.finding) {
        logged.finding.remedy.write(&analysis.state().names, &mut remedy);
    }
    let evidence = analysis
        .evidence_frame(finding)
        .map(|frame| (finding.rule.evidence, frame));
    assert!(
        evidence.is_some() || finding.evidence().is_none(),
        "the evidence should be recorded"
    );
    let occurrences = analysis.occurrences(finding).map(|occurrences| occurrences.count);
    ExpertItem {
        rule: &finding.rule.info,
        text,
        label,
        remedy,
        range: finding.range,
        evidence,
        occurrences,
    }
}

impl Display for ExpertItem {
    /// Formats the item like `[Warn level_not_supported at 0x0065, 22B: text (evidence: frame 105)]`. An item about the
    /// whole PDU has no byte range.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let ExpertItem {
            rule,
            text,
            range,
            evidence,
            ..
        } = self;
        write!(f, "[{:?} {}", rule.severity, rule.name)?;
        if *range != ByteRange::WHOLE_PDU {
            write!(f, " at 0x{:04x}, {}B", range.at, range.len)?;
        }
        write!(f, ": {text}")?;
        match evidence {
            Some((Evidence::Cause, frame)) => write!(f, " (evidence: frame {frame})]"),
            Some((Evidence::RetryOf, frame)) => write!(f, " (retry of: frame {frame})]"),
            Some((Evidence::PreviousRegistration, frame)) => write!(f, " (previous registration: frame {frame})]"),
            None => f.write_str("]"),
        }
    }
}

/// The expert items that belong to no rule.
pub fn other_expert_items() -> impl Iterator<Item = &'static ExpertInfo> {
    // Only a build with the plugin has the original.
    static INTERNAL_ERROR: ExpertInfo = ExpertInfo::new(
        "internal_error",
        Severity::Error,
        ExpertGroup::Undecoded,
        "A bug in this dissector: please report it with the capture",
    );
    FAULT_EXPERT_INFOS
        .iter()
        .chain(&DATUM_EXPERT_INFOS)
        .chain(&MARK_EXPERT_INFOS)
        .chain([&INTERNAL_ERROR])
}

/// The display filter of an expert item.
pub fn filter(item: &ExpertInfo) -> String {
    format!("kraft.expert.{}", item.name)
}
