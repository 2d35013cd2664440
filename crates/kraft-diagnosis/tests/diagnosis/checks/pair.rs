//! A pair of almost identical scenarios: a rule applies to one of them, but not to the other.

use kraft_protocol::bytes::ByteRange;
use kraft_testing::rows::{Row, rows};
use kraft_testing::scenario::{Scenario, SentMessage};

/// A test case for a rule. Every text of a rule has its own pair.
pub(crate) struct Pair {
    /// Name of the rule.
    pub rule: &'static str,
    /// A scenario whose last message gets exactly one finding of the rule.
    pub triggers: fn(&mut Scenario),
    /// A scenario without any finding of the rule.
    pub does_not_trigger: fn(&mut Scenario),
    /// The path of the field that the finding is attached to, with ` length` or ` text` appended if it covers only that
    /// part. Empty for the whole message.
    pub field: &'static str,
    /// The frame that the finding refers to as evidence.
    pub evidence_frame: Option<u32>,
    /// The expected text of the finding, with its remedy as the next sentence.
    pub text: &'static str,
}

impl Pair {
    /// Runs the scenario that triggers the rule.
    pub(crate) fn triggering_scenario(&self) -> Scenario {
        run_scenario(self.triggers)
    }

    /// Checks that the last message of the triggering scenario has exactly the expected finding. Returns a description
    /// of the failure, or `None` on success.
    pub(crate) fn check_triggers(&self) -> Option<String> {
        let scenario = self.triggering_scenario();
        let actual = describe_findings(&scenario, scenario.last(), self.rule);
        let expected = vec![describe(self.field, self.evidence_frame, self.text)];
        if actual == expected {
            return None;
        }
        Some(format!("{}\n  want {expected:?}\n   got {actual:?}", self.rule))
    }

    /// Checks that the other scenario ends with the same type of message and has no finding of the rule. Returns a
    /// description of the failure, or `None` on success.
    pub(crate) fn check_does_not_trigger(&self) -> Option<String> {
        let expected_type = last_message_type(&self.triggering_scenario());
        let scenario = run_scenario(self.does_not_trigger);
        if expected_type.is_some() && expected_type != last_message_type(&scenario) {
            return Some(format!(
                "{}: the scenarios end with different types of message",
                self.rule
            ));
        }

        let findings: Vec<String> = scenario
            .messages
            .iter()
            .flat_map(|message| describe_findings(&scenario, message, self.rule))
            .collect();
        if findings.is_empty() {
            return None;
        }
        Some(format!("{} has unexpected findings: {findings:?}", self.rule))
    }
}

fn run_scenario(steps: fn(&mut Scenario)) -> Scenario {
    let mut scenario = Scenario::new();
    steps(&mut scenario);
    scenario
}

/// Describes each finding of `rule` in `message`.
fn describe_findings(scenario: &Scenario, message: &SentMessage, rule: &str) -> Vec<String> {
    let mut descriptions = Vec::new();
    for item in scenario.expert_items(message) {
        if item.rule.name == rule {
            let field = field_at(item.range, &rows(&message.tape, &message.bytes));
            let evidence_frame = item.evidence.map(|(_, frame)| frame);
            descriptions.push(describe(&field, evidence_frame, &item.text));
        }
    }
    descriptions
}

fn describe(field: &str, evidence_frame: Option<u32>, text: &str) -> String {
    match evidence_frame {
        Some(frame) => format!("{field:?}, frame {frame}: {text}"),
        None => format!("{field:?}: {text}"),
    }
}

/// The schema id of the last message, or `None` if its body cannot be decoded.
fn last_message_type(scenario: &Scenario) -> Option<u16> {
    Some(scenario.last().dissection.body?.id)
}

/// Names the field that covers `place`, such as `Rack`, `Rack length` or `Rack text`.
fn field_at(place: ByteRange, rows: &[Row]) -> String {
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
