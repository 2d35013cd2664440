//! The findings about a PDU, as Wireshark shows them in its expert items.

use std::fmt::{self, Display, Formatter};

use kraft::internals::analysis::Analysis;
use kraft::internals::bytes::expert::ExpertInfo;
use kraft::internals::bytes::pdu::PduId;
use kraft::internals::bytes::tape::ByteRange;
use kraft::internals::findings::problem::{Finding, Site};
use kraft::internals::findings::rule::Evidence;

/// One remark on a PDU.
pub struct ExpertItem {
    /// The rule that speaks.
    pub rule: &'static ExpertInfo,
    /// What it says.
    pub text: String,
    /// The bytes it speaks of.
    pub place: ByteRange,
    /// What proves it: what that is to the message, and its frame.
    pub evidence: Option<(Evidence, u32)>,
    /// How often the same was found, if more than once.
    #[allow(dead_code, reason = "fuzz targets do not need it")]
    pub occurrences: Option<u32>,
}

/// What the rules of its message say of a recorded PDU.
pub fn pdu_expert_items(analysis: &Analysis, pdu: PduId) -> Vec<ExpertItem> {
    analysis
        .journal
        .findings_of(pdu)
        .iter()
        .map(|finding| expert_item(analysis, finding))
        .collect()
}

/// What is said of connections, each with its frame.
#[allow(dead_code, reason = "not all tests look at connections")]
pub fn connection_expert_items(analysis: &Analysis) -> Vec<(u32, ExpertItem)> {
    let with_frame = |finding: &Finding| match finding.site {
        Site::Frame(frame) => Some((frame, expert_item(analysis, finding))),
        Site::Pdu(_) => None,
    };
    analysis
        .journal
        .connection_findings()
        .iter()
        .filter_map(with_frame)
        .collect()
}

fn expert_item(analysis: &Analysis, finding: &Finding) -> ExpertItem {
    let mut text = String::new();
    analysis.write_finding(finding, &mut text);
    let evidence = analysis
        .evidence_frame(finding)
        .map(|frame| (finding.rule.evidence, frame));
    assert!(evidence.is_some() || finding.evidence.is_none(), "evidence is recorded");
    let times = analysis.occurrences(finding).map(|streak| streak.count);
    ExpertItem {
        rule: &finding.rule.info,
        text,
        place: finding.place,
        evidence,
        occurrences: times,
    }
}

impl Display for ExpertItem {
    /// `[Warn level_not_supported at 0x0065, 22B: text (evidence: frame 105)]`; what is said of the PDU as a whole has no
    /// bytes.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let ExpertItem {
            rule,
            text,
            place,
            evidence,
            ..
        } = self;
        write!(f, "[{:?} {}", rule.severity, rule.name)?;
        if *place != ByteRange::WHOLE_PDU {
            write!(f, " at 0x{:04x}, {}B", place.at, place.len)?;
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
