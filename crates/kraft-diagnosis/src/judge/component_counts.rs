//! Counts the components of a judged capture by their kind and status.

use std::collections::BTreeMap;

use foldhash::HashMap;

use super::problems::JudgedCapture;
use crate::vocabulary::component::{Component, ComponentKind, Status};

/// The number of components of each kind that have each status.
pub type ComponentCounts = BTreeMap<ComponentKind, BTreeMap<Status, u64>>;

impl JudgedCapture<'_> {
    /// Counts the components for which `is_counted` holds, by kind and worst status. Evicted components cannot be
    /// filtered, so `adds_evicted` includes either all of them or none.
    pub fn count_components(&self, is_counted: impl Fn(Component) -> bool, adds_evicted: bool) -> ComponentCounts {
        let working = self.engine.working().map(|component| (component, Status::Ok));
        let judged = self
            .problems
            .iter()
            .filter(|problem| problem.symptom.is_some() || problem.status != Status::Note);
        let reported = judged
            .chain(&self.blips)
            .map(|problem| (problem.component, problem.status));

        let mut statuses: HashMap<Component, Status> = HashMap::default();
        for (component, status) in working.chain(reported) {
            if !is_counted(component) {
                continue;
            }
            let worst = statuses.entry(component.as_counted()).or_insert(status);
            *worst = status.min(*worst);
        }
        let mut counts = ComponentCounts::new();
        if adds_evicted {
            for (&kind, evicted) in &*self.engine.once_working {
                let of_kind = statuses.keys().filter(|component| component.kind() == kind);
                let returned = of_kind.filter(|component| self.engine.has_once_worked(**component));
                let gone = evicted.len().saturating_sub(returned.count());
                if gone > 0 {
                    counts.entry(kind).or_default().insert(Status::Ok, gone as u64);
                }
            }
        }
        for (component, status) in statuses {
            *counts.entry(component.kind()).or_default().entry(status).or_default() += 1;
        }
        counts
    }
}
