//! A refused registration, its retries, and the findings that foretell it are one event. This file knows which sentences of the story
//! belong together.

use foldhash::HashMap;

use super::story::Key;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::state::text::Text;
use crate::diagnosis::who::Who;

/// What the story has told of each broker since it was last accepted, by cluster and id.
#[derive(Debug, Default)]
pub struct Attempts(HashMap<(Text, i32), AttemptsOfBroker>);

#[derive(Debug, Default)]
struct AttemptsOfBroker {
    /// The sentences that foretell an error.
    forecasts: Vec<(i64, Key)>,
    /// The last error of its newest process, and the sentence that tells it.
    refusal: Option<(i64, Key)>,
}

/// A broker and a node with the same id are the same process.
fn broker(finding: &Finding) -> Option<(Text, i32)> {
    match finding.who? {
        Who::Broker(cluster, id) | Who::Node(cluster, id) => Some((cluster, id)),
        Who::Client(_) => None,
    }
}

impl Attempts {
    /// A new sentence tells this finding.
    pub fn add_finding(&mut self, finding: &Finding, sentence: Key) {
        if let Some((broker, error)) = broker(finding).zip(finding.rule.leads_to) {
            self.0.entry(broker).or_default().forecasts.push((error, sentence));
        }
    }

    /// A sentence tells a refusal. Returns the sentences whose place it takes.
    pub fn add_refusal(&mut self, reason: &Finding, error: i64, sentence: Key) -> Vec<Key> {
        let Some(known) = broker(reason).map(|broker| self.0.entry(broker).or_default()) else { return Vec::new() };
        if known.refusal.replace((error, sentence)) == Some((error, sentence)) {
            return Vec::new();
        }
        let replaced = known.forecasts.iter().filter(|(of, _)| *of == error).map(|(_, key)| *key).collect();
        known.forecasts.retain(|(of, _)| *of != error);
        replaced
    }

    /// The sentence with the refusal that a finding is a part of.
    pub fn refusal_of(&self, finding: &Finding) -> Option<Key> {
        let foretold = finding.rule.leads_to?;
        let (error, sentence) = self.0.get(&broker(finding)?)?.refusal?;
        (error == foretold).then_some(sentence)
    }

    /// A new process of a broker tries. It may have other troubles.
    pub fn restart(&mut self, broker: (Text, i32)) {
        self.0.entry(broker).and_modify(|known| known.refusal = None);
    }

    /// A broker was accepted. What was told of it stays.
    pub fn end(&mut self, broker: (Text, i32)) {
        self.0.remove(&broker);
    }
}
