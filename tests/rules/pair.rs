//! A pair of almost identical conversations: a rule applies to one of them, but not to the other.

use kraft::internals::bytes::tape::ByteRange;

use crate::support::expert_items::ExpertItem;
use crate::support::rows::{Row, rows};
use crate::support::scenario::{Scenario, SentMessage};

/// Two conversations. Every text of a rule has a pair of its own.
pub struct Pair {
    /// Name of the rule.
    pub rule: &'static str,
    /// Its last message is what the rule speaks of.
    pub triggers: fn(&mut Scenario),
    /// The rule speaks of none of its messages.
    pub does_not_trigger: fn(&mut Scenario),
    /// The field it speaks of, or its length or text alone; nothing for the message as a whole.
    pub field: &'static str,
    /// The frame that proves it.
    pub evidence_frame: Option<u32>,
    /// What it says.
    pub text: &'static str,
}

impl Pair {
    /// The conversation in which the rule speaks.
    pub fn triggering_scenario(&self) -> Scenario {
        run_scenario(self.triggers)
    }

    /// What is not as it should be where the rule should speak: once, of the last message.
    pub fn check_triggers(&self) -> Option<String> {
        let scenario = self.triggering_scenario();
        let last = scenario.last();
        let told: Vec<String> = told(&scenario, last, self.rule)
            .iter()
            .map(|told| shown(told, last))
            .collect();
        let by = self
            .evidence_frame
            .map_or(String::new(), |frame| format!(", frame {frame}"));
        let want = vec![format!("{:?}{by}: {}", self.field, self.text)];
        (told != want).then(|| format!("{}\n  want {want:?}\n   got {told:?}", self.rule))
    }

    /// What is not as it should be where the rule should be silent, before a message of the same kind.
    pub fn check_does_not_trigger(&self) -> Option<String> {
        let said = self.triggering_scenario();
        let unsaid = run_scenario(self.does_not_trigger);
        if kind(&said).is_some() && kind(&said) != kind(&unsaid) {
            return Some(format!("{}: another kind of message is no proof of silence", self.rule));
        }
        let told = |last| {
            told(&unsaid, last, self.rule)
                .iter()
                .map(|told| shown(told, last))
                .collect::<Vec<_>>()
        };
        let spoken: Vec<String> = unsaid.messages.iter().flat_map(told).collect();
        (!spoken.is_empty()).then(|| format!("{} speaks: {spoken:?}", self.rule))
    }
}

fn run_scenario(conversation: fn(&mut Scenario)) -> Scenario {
    let mut scenario = Scenario::new();
    conversation(&mut scenario);
    scenario
}

/// What a rule says of a message.
fn told(scenario: &Scenario, said: &SentMessage, rule: &str) -> Vec<ExpertItem> {
    scenario
        .expert_items(said)
        .into_iter()
        .filter(|told| told.rule.name == rule)
        .collect()
}

fn shown(told: &ExpertItem, said: &SentMessage) -> String {
    let by = told
        .evidence
        .map_or(String::new(), |(_, frame)| format!(", frame {frame}"));
    format!(
        "{:?}{by}: {}",
        spot(told.place, &rows(&said.tape, &said.bytes)),
        told.text
    )
}

/// The message that is read last, if it can be read.
fn kind(scenario: &Scenario) -> Option<u16> {
    Some(scenario.last().summary.body?.id)
}

/// The field that stands in this place: `Rack`, `Rack length`, `Rack text`.
fn spot(place: ByteRange, rows: &[Row]) -> String {
    if place == ByteRange::WHOLE_PDU {
        return String::new();
    }
    let whole = |row: &Row| ByteRange {
        at: row.at,
        len: row.len,
    };
    let length = |row: &Row| ByteRange {
        at: row.at,
        len: row.prefix.into(),
    };
    let text = |row: &Row| ByteRange {
        at: row.at + u32::from(row.prefix),
        len: row.len - u32::from(row.prefix),
    };
    let find = |part: &dyn Fn(&Row) -> ByteRange, name: &str| {
        rows.iter()
            .find(|row| part(row) == place)
            .map(|row| format!("{}{name}", row.path))
    };
    let found = find(&whole, "")
        .or_else(|| find(&length, " length"))
        .or_else(|| find(&text, " text"));
    found.unwrap_or(format!("{place:?}"))
}
