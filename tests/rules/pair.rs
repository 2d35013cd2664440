//! A pair of almost identical conversations: a rule applies to one of them, but not to the other.

use kraft::internals::bytes::tape::ByteRange;

use crate::support::rows::{Row, rows};
use crate::support::talk::{Dissected, Talk};
use crate::support::told::Told;

/// Two conversations. Every text of a rule has a pair of its own.
pub struct Pair {
    /// Name of the rule.
    pub rule: &'static str,
    /// Its last message is what the rule speaks of.
    pub said: fn(&mut Talk),
    /// The rule speaks of none of its messages.
    pub unsaid: fn(&mut Talk),
    /// The field it speaks of, or its length or text alone; nothing for the message as a whole.
    pub at: &'static str,
    /// The frame that proves it.
    pub by: Option<u32>,
    /// What it says.
    pub says: &'static str,
}

impl Pair {
    /// The conversation in which the rule speaks.
    pub fn held(&self) -> Talk {
        held(self.said)
    }

    /// What is not as it should be where the rule should speak: once, of the last message.
    pub fn fault_of_said(&self) -> Option<String> {
        let talk = self.held();
        let last = talk.last();
        let told: Vec<String> = told(&talk, last, self.rule)
            .iter()
            .map(|told| shown(told, last))
            .collect();
        let by = self.by.map_or(String::new(), |frame| format!(", frame {frame}"));
        let want = vec![format!("{:?}{by}: {}", self.at, self.says)];
        (told != want).then(|| format!("{}\n  want {want:?}\n   got {told:?}", self.rule))
    }

    /// What is not as it should be where the rule should be silent, before a message of the same kind.
    pub fn fault_of_unsaid(&self) -> Option<String> {
        let said = self.held();
        let unsaid = held(self.unsaid);
        if kind(&said).is_some() && kind(&said) != kind(&unsaid) {
            return Some(format!("{}: another kind of message is no proof of silence", self.rule));
        }
        let told = |last| {
            told(&unsaid, last, self.rule)
                .iter()
                .map(|told| shown(told, last))
                .collect::<Vec<_>>()
        };
        let spoken: Vec<String> = unsaid.said.iter().flat_map(told).collect();
        (!spoken.is_empty()).then(|| format!("{} speaks: {spoken:?}", self.rule))
    }
}

fn held(conversation: fn(&mut Talk)) -> Talk {
    let mut talk = Talk::new();
    conversation(&mut talk);
    talk
}

/// What a rule says of a message.
fn told(talk: &Talk, said: &Dissected, rule: &str) -> Vec<Told> {
    talk.told(said)
        .into_iter()
        .filter(|told| told.rule.name == rule)
        .collect()
}

fn shown(told: &Told, said: &Dissected) -> String {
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
fn kind(talk: &Talk) -> Option<u16> {
    Some(talk.last().summary.body?.id)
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
