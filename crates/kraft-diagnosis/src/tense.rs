//! The past tense of a finding.
//!
//! A check words what it sees in a packet, in the present tense. Only a report knows that it is over. The checks use few verbs,
//! so a table is enough. It only applies to their own words, and never to a name or a message from the wire.

/// The verbs in findings. One that is also a noun, such as `fetches`, comes with a neighbor. A phrase follows its first word.
const PAST_FORMS: &[(&str, &str)] = &[
    ("accepts", "accepted"),
    ("accounts", "accounted"),
    ("acknowledges", "acknowledged"),
    ("advertises", "advertised"),
    ("allows", "allowed"),
    ("are", "were"),
    ("arrive", "arrived"),
    ("arrives", "arrived"),
    ("asks", "asked"),
    ("belongs", "belonged"),
    ("blocks", "blocked"),
    ("calls", "called"),
    ("can", "could"),
    ("cannot", "could not"),
    ("capture has", "capture has"),
    ("catches", "caught"),
    ("closes", "closed"),
    ("comes", "came"),
    ("commit nothing", "committed nothing"),
    ("commits after", "committed after"),
    ("commits the", "committed the"),
    ("do", "did"),
    ("does", "did"),
    ("drops", "dropped"),
    ("ends", "ended"),
    ("exceeds", "exceeded"),
    ("exists", "existed"),
    ("expires", "expired"),
    ("fail", "failed"),
    ("fails", "failed"),
    ("fetches the", "fetched the"),
    ("fetches them", "fetched them"),
    ("fetches, but", "fetched, but"),
    ("finds", "found"),
    ("follow", "followed"),
    ("follows", "followed"),
    ("forbids", "forbade"),
    ("get", "got"),
    ("gets", "got"),
    ("grows", "grew"),
    ("has", "had"),
    ("has been stuck", "was stuck"),
    ("has grown", "grew"),
    ("has kept", "kept"),
    ("has left", "left"),
    ("has likely", "likely"),
    ("has lost", "lost"),
    ("has not been", "was not"),
    ("has not committed", "did not commit"),
    ("has not fetched", "did not fetch"),
    ("has not joined", "did not join"),
    ("has read", "read"),
    ("has registered", "registered"),
    ("has sent no", "sent no"),
    ("has started", "started"),
    ("has stayed", "stayed"),
    ("has tried", "tried"),
    ("have", "had"),
    ("have not been", "were not"),
    ("have not recovered", "did not recover"),
    ("have rejected", "rejected"),
    ("have stopped", "stopped"),
    ("holds", "held"),
    ("is", "was"),
    ("it fetches", "it fetched"),
    ("keep", "kept"),
    ("keeps", "kept"),
    ("knows", "knew"),
    ("lacks", "lacked"),
    ("leads", "led"),
    ("lets", "let"),
    ("lingers", "lingered"),
    ("makes", "made"),
    ("matches", "matched"),
    ("mixes", "mixed"),
    ("must", "had to"),
    ("never commits", "never committed"),
    ("only commits", "only committed"),
    ("owns", "owned"),
    ("pauses", "paused"),
    ("processes records", "processed records"),
    ("produces", "produced"),
    ("reaches", "reached"),
    ("reads", "read"),
    ("receives", "received"),
    ("refuses", "refused"),
    ("rejects", "rejected"),
    ("requires", "required"),
    ("resolves", "resolved"),
    ("responds", "responded"),
    ("retransmits", "retransmitted"),
    ("retries", "retried"),
    ("routes to", "routed to"),
    ("runs", "ran"),
    ("says", "said"),
    ("sends", "sent"),
    ("serves", "served"),
    ("skips", "skipped"),
    ("speaks", "spoke"),
    ("spends", "spent"),
    ("stays", "stayed"),
    ("stops", "stopped"),
    ("supports", "supported"),
    ("take", "took"),
    ("takes", "took"),
    ("times out on", "timed out on"),
    ("tries", "tried"),
    ("uses", "used"),
    ("wait for", "waited for"),
    ("waits", "waited"),
    ("will", "would"),
];

/// The words after which a verb is an infinitive.
const BEFORE_INFINITIVE: [&str; 6] = ["could", "may", "not", "should", "to", "would"];

/// Returns `text` in the past tense. `before` is the part of its sentence that is already written.
pub(crate) fn in_past(text: &str, before: &str) -> String {
    let mut past = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(word) = rest.split_inclusive(' ').next() {
        let previous = before.split_whitespace().chain(past.split_whitespace()).next_back();
        let is_infinitive = previous.is_some_and(|previous| BEFORE_INFINITIVE.contains(&previous));
        let (words, replacement) = match verb_at_start(rest) {
            Some(verb) if !is_infinitive => verb,
            _ => (word, word),
        };
        past.push_str(replacement);
        rest = &rest[words.len()..];
    }
    past
}

/// The last row of [`PAST_FORMS`] with whose words a text begins.
fn verb_at_start(text: &str) -> Option<(&'static str, &'static str)> {
    let ends_word =
        |rest: &str| rest.is_empty() || rest.starts_with([' ', ',', ':', ';', ')']) || rest.starts_with(". ");
    let mut verbs = PAST_FORMS.iter().copied();
    verbs.rfind(|(present, _)| text.strip_prefix(present).is_some_and(ends_word))
}

#[cfg(test)]
mod tests {
    use super::in_past;

    #[test]
    fn only_finite_verbs_change() {
        assert_eq!(in_past("get an id", "It could not "), "get an id");
        assert_eq!(in_past(" has lost records", "orders-0"), " lost records");
        assert_eq!(
            in_past(" receives requests, but does not have its ISR: it cannot get one", ""),
            " received requests, but did not have its ISR: it could not get one"
        );
        assert_eq!(
            in_past("it fetches between its fetches", ""),
            "it fetched between its fetches"
        );
        assert_eq!(
            in_past("this issue may have retries.max", ""),
            "this issue may have retries.max"
        );
    }
}
