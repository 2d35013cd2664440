//! The findings about a PDU, as Wireshark shows them in its expert items.

use std::fmt::{self, Display, Formatter};

use kraft::analysis::memory::Memory;
use kraft::bytes::rule::{Evidence, Rule};
use kraft::bytes::tape::Place;
use kraft::findings::finding::Finding;
use kraft::net::pairing::PduId;
use kraft::rules::network::controllers::ConnectionFinding;

/// One remark on a PDU.
pub struct Told {
    /// The rule that speaks.
    pub rule: &'static Rule,
    /// What it says.
    pub text: String,
    /// The bytes it speaks of.
    pub place: Place,
    /// What proves it: what that is to the message, and its frame.
    pub evidence: Option<(Evidence, u32)>,
    /// How often the same was found, if more than once.
    pub times: Option<u32>,
}

/// What the rules of its message say of a recorded PDU.
pub fn told(memory: &Memory, pdu: PduId) -> Vec<Told> {
    memory.findings_of(pdu).iter().map(|finding| tell(memory, finding)).collect()
}

/// What is said in a frame of its connection, and the frame.
#[allow(dead_code, reason = "not all tests look at connections")]
pub fn of_connection(memory: &Memory, said: &ConnectionFinding) -> (u32, Told) {
    let text = memory.text(said.rule, said.wording).to_owned();
    let first = said.evidence(&memory.transport).filter(|first| *first != said.frame);
    let evidence = first.map(|frame| (Evidence::Cause, frame));
    let times = said.times(&memory.transport).map(|(times, _)| times).filter(|times| *times > 1);
    (said.frame, Told { rule: said.rule, text, place: Place::WHOLE, evidence, times })
}

fn tell(memory: &Memory, finding: &Finding) -> Told {
    let text = memory.text(finding.rule, finding.wording).to_owned();
    let frame = finding.evidence.map(|pdu| memory.frame(pdu).expect("evidence is recorded"));
    let times = memory.times(finding).map(|(times, _)| times).filter(|times| *times > 1);
    let evidence = frame.map(|frame| (finding.rule.evidence, frame));
    Told { rule: finding.rule, text, place: finding.place, evidence, times }
}

impl Display for Told {
    /// `[Warn level_not_supported at 0x0065, 22B: text (evidence: frame 105)]`; what is said of the PDU as a whole has no
    /// bytes.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Told { rule, text, place, evidence, .. } = self;
        write!(f, "[{:?} {}", rule.severity, rule.name)?;
        if *place != Place::WHOLE {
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
