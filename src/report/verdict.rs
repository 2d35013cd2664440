//! Sorts the troubles: what is wrong at the end, what is over, and what may be intended.

use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};

use super::entry::{Entry, Explained};
use super::selection::Selection;
use crate::analysis::Analysis;
use crate::bytes::expert::Group;
use crate::findings::rule::Tier;
use crate::findings::trouble::Trouble;
use crate::rules::AT_THE_END;
use crate::state::State;

/// The troubles, the earlier ones and the notes. Each has one entry for a cause, however many it hits.
pub(crate) fn entries(analysis: &Analysis, selection: &Selection) -> [Vec<Entry>; 3] {
    let (state, concluded) = (&analysis.state, concluded(analysis, selection));
    let [mut open, over, notes] = sorted(analysis, selection, &concluded);
    keep_worst_of_nodes(&mut open, state);
    let mut told = HashSet::default();
    let causes = [open, over, notes].map(|section| by_cause(section, &mut told));
    let mut uses: HashMap<&str, usize> = HashMap::default();
    causes.iter().flatten().for_each(|cause| *uses.entry(cause[0].said.rule.name).or_default() += 1);
    causes.map(|section| {
        section.iter().filter_map(|all| Entry::of(all, uses[all[0].said.rule.name] > 1, &state.names)).collect()
    })
}

/// What the rules for the end find now.
pub(crate) fn concluded(Analysis { state, journal, .. }: &Analysis, selection: &Selection) -> Vec<Trouble> {
    let all = AT_THE_END.iter().flat_map(|check| check.troubles(state, journal)).filter(|(pdu, _)| selection.has(*pdu));
    let mut all: Vec<Trouble> = all.map(|(_, trouble)| trouble).collect();
    all.sort_by_key(|trouble| trouble.streak.first.frame);
    all
}

/// What is open, the worst first; what is over; and the notes.
pub(crate) fn sorted<'a>(
    analysis: &'a Analysis,
    selection: &Selection,
    concluded: &'a [Trouble],
) -> [Vec<Explained<'a>>; 3] {
    let Analysis { state, journal, .. } = analysis;
    let found = selection.troubles(journal).into_iter().map(|trouble| (trouble, false));
    let [mut open, mut over, mut notes] = [const { Vec::new() }; 3];
    for (trouble, is_of_end) in found.chain(concluded.iter().map(|trouble| (trouble, true))) {
        let Some(said) = trouble.explanation() else { continue };
        let section = match said.rule.tier {
            Tier::Detail | Tier::Event => continue,
            Tier::Trouble if trouble.is_over(state) => &mut over,
            Tier::Trouble => &mut open,
            Tier::Note | Tier::TroubleIf(_) if trouble.is_over(state) => continue,
            Tier::TroubleIf(holds) if holds(&trouble.subject, state) => &mut open,
            Tier::Note | Tier::TroubleIf(_) => &mut notes,
        };
        section.push(Explained { trouble, said, is_of_end });
    }
    // A cause comes before a symptom. A refusal is what people have read in a log. What came first has likely led to the rest.
    open.sort_by_key(|Explained { said, is_of_end, .. }| {
        (Reverse(said.rule.severity), *is_of_end, said.certainty(), said.rule.group != Group::Response)
    });
    [open, over, notes]
}

/// The troubles of a broker or node follow from each other. So it is only named with its worst rule, and with those that stand alone.
pub(crate) fn keep_worst_of_nodes(open: &mut Vec<Explained>, state: &State) {
    let (mut worst, has_several_clusters) = (HashMap::default(), state.has_several_clusters());
    open.retain(|Explained { trouble, said, .. }| {
        let Some(id) = trouble.subject.who.id().filter(|_| !said.rule.stands_alone) else { return true };
        let kind = (said.rule.name, said.certainty());
        *worst.entry((trouble.subject.scope.filter(|_| has_several_clusters), id)).or_insert(kind) == kind
    });
}

/// Puts troubles with the same cause together, and keeps their order. A cause that was `told` in another section is left out.
pub(crate) fn by_cause<'a>(section: Vec<Explained<'a>>, told: &mut HashSet<u64>) -> Vec<Vec<Explained<'a>>> {
    let (mut causes, mut places) = (Vec::<Vec<Explained>>::new(), HashMap::default());
    for it in section {
        let key = it.said.cause_key();
        if told.insert(key) {
            places.insert(key, causes.len());
            causes.push(Vec::new());
        }
        places.get(&key).into_iter().for_each(|place| causes[*place].push(it));
    }
    causes
}
