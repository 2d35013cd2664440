//! Tells troubles as they begin and end, while a capture is still running.

use foldhash::{HashMap, HashSet};

use super::entry::{Entry, Explained};
use super::selection::Selection;
use super::verdict::{by_cause, concluded, keep_worst_of_nodes, sorted};
use crate::analysis::Analysis;

/// A trouble has begun or ended.
#[derive(Clone, Debug, PartialEq)]
pub struct News {
    /// The trouble.
    pub trouble: Entry,
    /// Whether it has ended. Its beginning was told before.
    pub has_ended: bool,
}

/// What was told so far.
#[derive(Debug, Default)]
pub(crate) struct Herald {
    /// The troubles whose end was not told yet, by cause, as they were last seen.
    open: HashMap<u64, Entry>,
    /// The last frame at that time.
    frame: u32,
}

impl Herald {
    /// What has changed since the last call, in the order of the capture. A trouble may have begun and ended in between.
    pub(crate) fn news(&mut self, analysis: &Analysis) -> Vec<News> {
        let (state, all) = (&analysis.state, Selection::all());
        let concluded = concluded(analysis, &all);
        let [mut open, mut over, _] = sorted(analysis, &all, &concluded);
        // A trouble of a node that a worse one hides is not over.
        let lasting: HashSet<u64> = open.iter().map(|it| it.said.cause_key()).collect();
        keep_worst_of_nodes(&mut open, state);
        over.retain(|it| it.said.at.frame > self.frame || it.trouble.streak.last.frame > self.frame);
        let mut told = HashSet::default();
        let causes = [open, over].into_iter().flat_map(|section| by_cause(section, &mut told));
        let entry = |all: Vec<Explained>| Some((all[0].said.cause_key(), Entry::of(&all, true, &state.names)?));
        let mut news = Vec::new();
        for (cause, trouble) in causes.filter_map(entry) {
            if self.open.insert(cause, trouble.clone()).is_none() {
                news.push(News { trouble, has_ended: false });
            }
        }
        self.open.retain(|cause, trouble| {
            news.extend((!lasting.contains(cause)).then(|| News { trouble: trouble.clone(), has_ended: true }));
            lasting.contains(cause)
        });
        self.frame = state.coverage.frames;
        news.sort_by_key(|it| {
            (if it.has_ended { it.trouble.last_frame } else { it.trouble.first_frame }, it.has_ended)
        });
        news
    }
}
