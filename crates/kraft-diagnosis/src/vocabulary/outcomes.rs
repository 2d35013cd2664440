//! Counts the failed connections of an episode by how they have ended.

use kraft_state::Occurrences;

/// The failed connections of an episode. A host that restarts is first silent and then refuses connections, so one episode
/// can have several outcomes.
#[derive(Clone, Debug, Default)]
pub struct OutcomeCounts(Vec<(&'static str, Occurrences)>);

impl OutcomeCounts {
    /// Adds `attempts` with an outcome such as `refused`. Does nothing if they have none.
    pub(crate) fn add(&mut self, outcome: Option<&'static str>, attempts: Occurrences) {
        let Some(outcome) = outcome else { return };
        let Some((_, known)) = self.0.iter_mut().find(|(known, _)| *known == outcome) else {
            self.0.reserve_exact(1);
            return self.0.push((outcome, attempts));
        };
        *known = Occurrences::new(
            std::cmp::min_by_key(known.first, attempts.first, |at| at.frame),
            std::cmp::max_by_key(known.last, attempts.last, |at| at.frame),
            known.count.saturating_add(attempts.count),
        );
    }

    /// Each outcome with its attempts, in the order in which they first occurred.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, Occurrences)> {
        self.0.iter().copied()
    }
}
