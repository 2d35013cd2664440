//! A finding, and the list of all findings in a capture.

use std::hash::{Hash, Hasher};
use std::ops::Deref;

use foldhash::HashMap;
use smallvec::SmallVec;

use super::who::Who;
use super::wording::Wording;
use crate::bytes::cursor::Follower;
use crate::bytes::pdu::PduId;
use crate::bytes::rule::{Group, Rule, Severity};
use crate::bytes::tape::Place;
use crate::state::topics::Target;

/// The result of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The PDU it is about.
    pub pdu: PduId,
    /// The rule that found it.
    pub rule: &'static Rule,
    /// Its text.
    pub wording: Wording,
    /// The bytes it is about.
    pub place: Place,
    /// The PDU that is evidence.
    pub evidence: Option<PduId>,
    /// The number of its series, if its occurrences are counted.
    pub series: Option<u32>,
    /// The broker that it is about, if another one has sent or received the message.
    pub broker: Option<i32>,
    /// The API of the message.
    pub api: i16,
    /// Who sends the request.
    pub who: Option<Who>,
    /// The topic or partition that it is about.
    pub target: Option<Target>,
}

impl Finding {
    /// Whether the finding explains the error of a response. A text that only repeats the error does not, and neither does a
    /// finding without evidence.
    pub fn is_reason(&self) -> bool {
        let counts = self.rule.severity > Severity::Note || self.evidence.is_some();
        self.rule.group == Group::Response && counts && !self.rule.repeats_error
    }

    /// Whether both have the same cause.
    pub fn is_same(&self, other: &Finding) -> bool {
        (self.rule.name, self.wording) == (other.rule.name, other.wording)
    }
}

impl Hash for Finding {
    /// The rule is left out: its text is nearly always enough, and shorter.
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.wording, self.place.at, self.place.len, self.series).hash(state);
    }
}

/// The findings about a PDU.
#[derive(Clone, Debug)]
pub enum FindingsOfPdu<'a> {
    /// Those of the newest PDU, which the first pass asks for.
    Newest(&'a [Finding]),
    /// Those of an earlier one.
    Earlier(SmallVec<[Finding; 2]>),
}

impl Default for FindingsOfPdu<'_> {
    fn default() -> Self {
        FindingsOfPdu::Newest(&[])
    }
}

impl Deref for FindingsOfPdu<'_> {
    type Target = [Finding];

    fn deref(&self) -> &[Finding] {
        match self {
            FindingsOfPdu::Newest(all) => all,
            FindingsOfPdu::Earlier(all) => all,
        }
    }
}

/// All findings in a capture, in the order of the PDUs.
///
/// A broker that cannot register tries again for hours, and its messages have the same findings each time. So a finding is stored once, and
/// each PDU only refers to it.
#[derive(Debug, Default)]
pub struct Findings {
    /// The findings about the newest PDU that has any.
    newest: Vec<Finding>,
    /// All different findings before, as if they were about the first PDU, and about nobody.
    different: Vec<Finding>,
    numbers: HashMap<Finding, u32>,
    /// For each text, the number of the last finding that had it. Nearly always, the next one is the same.
    last_by_text: Vec<u32>,
    /// Who has findings.
    people: Vec<Who>,
    people_numbers: HashMap<Who, u32>,
    all: Vec<Occurrence>,
    /// Where the last search ended.
    place: Follower,
}

/// A finding about a PDU.
#[derive(Clone, Copy, Debug)]
struct Occurrence {
    pdu: PduId,
    /// The index in [`Findings::different`].
    number: u32,
    /// The evidence, or the PDU itself if there is none.
    evidence: PduId,
    /// The index in [`Findings::people`]; [`NOBODY`] if it is about nobody.
    who: u32,
}

const NOBODY: u32 = u32::MAX;

/// The index of a value in `all`, where it is added if it is new.
fn number_of<T: Copy + Eq + Hash>(value: T, all: &mut Vec<T>, numbers: &mut HashMap<T, u32>) -> u32 {
    *numbers.entry(value).or_insert_with(|| {
        all.push(value);
        all.len() as u32 - 1
    })
}

impl Findings {
    /// Adds a finding about the newest PDU.
    pub fn push(&mut self, finding: Finding) {
        if self.newest.first().is_some_and(|known| known.pdu != finding.pdu) {
            self.store();
        }
        self.newest.push(finding);
    }

    fn store(&mut self) {
        let mut newest = std::mem::take(&mut self.newest);
        let mut person = (None, NOBODY);
        for finding in &mut newest {
            let (pdu, evidence, who) = (finding.pdu, finding.evidence.take(), finding.who.take());
            finding.pdu = PduId(0);
            if person.0 != who {
                person = (who, who.map_or(NOBODY, |who| number_of(who, &mut self.people, &mut self.people_numbers)));
            }
            let number = self.number(finding);
            self.all.push(Occurrence { pdu, number, evidence: evidence.unwrap_or(pdu), who: person.1 });
        }
        newest.clear();
        self.newest = newest;
    }

    fn number(&mut self, finding: &Finding) -> u32 {
        let text = finding.wording.index();
        if self.last_by_text.len() <= text {
            self.last_by_text.resize(text + 1, 0);
        }
        let last = &mut self.last_by_text[text];
        if self.different.get(*last as usize) != Some(finding) {
            *last = number_of(*finding, &mut self.different, &mut self.numbers);
        }
        *last
    }

    /// Sets who the findings about the newest PDU are about, unless their rule has said it.
    pub fn set_who(&mut self, pdu: PduId, who: Who) {
        let newest = self.newest.iter_mut().filter(|finding| finding.pdu == pdu);
        newest.for_each(|finding| _ = finding.who.get_or_insert(who));
    }

    /// The findings about a PDU. The newest one usually has none, and then nothing is searched.
    #[inline]
    pub fn of(&self, pdu: PduId) -> FindingsOfPdu<'_> {
        match self.newest.first() {
            Some(newest) if newest.pdu == pdu => FindingsOfPdu::Newest(&self.newest),
            Some(newest) if newest.pdu > pdu => FindingsOfPdu::Earlier(self.search(pdu)),
            _ => FindingsOfPdu::default(),
        }
    }

    fn search(&self, pdu: PduId) -> SmallVec<[Finding; 2]> {
        let start = self.place.partition_point(&self.all, |known| known.pdu < pdu);
        let occurrences = self.all[start..].iter().take_while(|known| known.pdu == pdu);
        let finding = |known: &Occurrence| Finding {
            pdu,
            evidence: Some(known.evidence).filter(|evidence| *evidence != pdu),
            who: self.people.get(known.who as usize).copied(),
            ..self.different[known.number as usize]
        };
        occurrences.map(finding).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::wording::Wordings;

    static RULE: Rule = Rule::new("a", Severity::Note, Group::Response, "");

    fn finding(pdu: u32, text: &str, evidence: Option<u32>, wordings: &mut Wordings) -> Finding {
        let (pdu, evidence, wording) = (PduId(pdu), evidence.map(PduId), wordings.number(&text, &""));
        Finding {
            pdu,
            rule: &RULE,
            wording,
            place: Place::WHOLE,
            evidence,
            series: None,
            broker: None,
            api: 62,
            who: None,
            target: None,
        }
    }

    #[test]
    fn findings_come_back_as_they_were() {
        let (mut all, mut wordings) = (Findings::default(), Wordings::default());
        // Some PDUs have none, some have several.
        let mut of = |pdu: u32| -> Vec<Finding> {
            let found = ["one", "two", "three"].into_iter().take(pdu as usize % 4);
            found.map(|text| finding(pdu, text, pdu.checked_sub(5), &mut wordings)).collect()
        };
        for pdu in 0..100 {
            of(pdu).into_iter().for_each(|finding| all.push(finding));
            assert_eq!(all.of(PduId(pdu)).to_vec(), of(pdu));
        }
        for pdu in (0..104).chain((0..104).rev()) {
            let expected = if pdu < 100 { of(pdu) } else { Vec::new() };
            assert_eq!(all.of(PduId(pdu)).to_vec(), expected, "{pdu}");
        }
        assert_eq!(all.different.len(), 3, "each finding is stored once");
    }
}
