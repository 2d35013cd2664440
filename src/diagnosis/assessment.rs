//! Judges each symptom of each component, and puts the result into words.

use smallvec::{SmallVec, smallvec};

use super::causes::{CauseLink, RecordInspector, links_of_symptom};
use super::component::{Component, ReaderId};
use super::data_causes;
use super::describe::describe;
use super::health::{Health, broker_component};
use super::marks::{Failure, Persistence, Sighting, SymptomHistory};
use super::status::{Judgment, Status, judge};
use super::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::findings::problem::{Basis, EventLabel, ExplainedProblem, Explanation, Problem};
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::Sentence;
use crate::findings::subject::{Subject, Who};
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::thresholds::{BRIEF, LATE_RESPONSE};
use crate::util::name::{Endpoint, Name};

/// One symptom of one component.
#[derive(Debug)]
pub(crate) struct Assessment {
    /// The component.
    pub(super) component: Component,
    /// The status of the component with regard to this symptom.
    pub(super) status: Status,
    /// Whether the component has the symptom at the end of the capture.
    pub(super) is_ongoing: bool,
    /// Whether the symptom is worth an entry even if nothing explains it. A blip is not.
    pub(super) is_notable: bool,
    /// The first and the last evidence.
    pub(crate) evidence: [Sighting; 2],
    /// The symptom in words.
    pub(super) observed: Problem,
    /// The cause, if the records or their offsets show one.
    pub(super) record_cause: Option<Box<Problem>>,
    /// The links to the findings that can explain the symptom.
    pub(super) links: SmallVec<[CauseLink; 4]>,
}

/// Assesses all symptoms as if the capture ended now.
pub(super) fn assess(health: &Health, state: &State) -> Vec<Assessment> {
    let inspector = RecordInspector::new(state);
    let mut assessments = Vec::new();
    for (component, symptoms) in health.symptoms_at_end(state) {
        let has_worked = health.marks.has_worked(component);
        for history in &symptoms.0 {
            let judgment = judge(history, has_worked, state.now, &state.clock);
            assessments.extend(judgment.and_then(|judgment| Assessment::new(component, &judgment, &inspector, state)));
        }
    }
    // Assessments are large, and this sort does not copy them to a buffer.
    assessments.sort_by_cached_key(|assessment| assessment.evidence[0].at.frame);
    assessments
}

/// Judges a finding that is a [mark](crate::findings::rule::Tier::Mark). If nothing can end it, it is damage.
pub(super) fn judge_mark(finding: &ExplainedProblem, may_be_intended: bool, state: &State) -> Option<Judgment> {
    let problem = finding.problem;
    let seen = problem.occurrences;
    let persistence = match finding.explanation.rule.until {
        Until::Never => Persistence::Damage,
        Until::Succeeds | Until::Shown(_) => Persistence::Final,
    };
    let failure = Failure::new(Symptom::Finding, seen.last).since(seen.first);
    let mut history = SymptomHistory::of(failure.lasting(persistence).may_be_intended(may_be_intended));
    if problem.is_resolved(state) {
        let recovery = problem.resolved_at.map_or(seen.last, |(at, _)| at);
        history.end(Some(recovery.into()), &state.clock);
    }
    judge(&history, true, state.now, &state.clock)
}

/// The broker with this `node.id` if there is one, and otherwise the node.
pub(super) fn node_component(cluster: Option<Name>, id: i32, state: &State) -> Component {
    if state.may_be_broker(cluster, id) {
        broker_component(cluster, id, state)
    } else {
        Component::Node(id)
    }
}

impl Assessment {
    fn new(
        component: Component,
        judgment: &Judgment,
        inspector: &RecordInspector,
        state: &State,
    ) -> Option<Assessment> {
        let failure = &judgment.failure;
        // It may only become known later that a node is a broker, or what the name of a topic is.
        let component = match (component, failure.symptom) {
            (Component::Node(id), Symptom::ControllerError { cluster, .. }) => node_component(cluster, id, state),
            (Component::Partition(target), _) => {
                Component::Partition(state.inferred_topics.latest_name(target, &state.names))
            }
            _ => component,
        };
        let description = describe(component, judgment, state)?;
        let subject = subject_of(component, failure, state)?;
        let problem = |rule, text, remedy| to_problem(subject, judgment, rule, [text, remedy], state);
        let record_cause = inspector
            .explain(component, failure)
            .or_else(|| data_causes::explain(component, failure, state));
        let min_length = if failure.is_setback { LATE_RESPONSE } else { BRIEF };
        let is_lasting = judgment.length >= min_length || failure.persistence != Persistence::Transient;
        Some(Assessment {
            component,
            status: judgment.status,
            is_ongoing: judgment.is_ongoing,
            is_notable: judgment.status <= Status::Degraded || is_lasting,
            evidence: [failure.first, failure.last],
            observed: problem(failure.symptom.rule(), description.text, description.remedy),
            record_cause: record_cause.map(|cause| Box::new(problem(cause.rule, cause.text, cause.remedy))),
            links: links_of_symptom(&subject, failure.symptom),
        })
    }
}

/// Gives a symptom or its cause the form that findings have, so that the report treats both alike.
fn to_problem(
    subject: Subject,
    judgment: &Judgment,
    rule: &'static Rule,
    [text, remedy]: [Sentence; 2],
    state: &State,
) -> Problem {
    let Failure {
        first, last, attempts, ..
    } = judgment.failure;
    let library = subject
        .who
        .client()
        .map(|client| state.library_of(client))
        .unwrap_or_default();
    let basis = match last.pdu {
        Some(pdu) => Basis::Message(pdu, first.pdu),
        None => Basis::Event(EventLabel {
            text: rule.summary,
            is_from_client: None,
            connection: None,
        }),
    };
    let explanation = Explanation {
        rule,
        cause: text.for_library(library),
        remedy: remedy.for_library(library),
        at: last.at,
        basis: Some(basis),
        error: None,
    };
    let recovered_at = judgment
        .past
        .and_then(|past| past.recovered_at)
        .map(|place| (place.at, place.pdu));
    Problem {
        explanations: smallvec![explanation],
        frames: judgment.frames.clone(),
        resolved_at: if judgment.is_ongoing { None } else { recovered_at },
        ..Problem::new(subject, Occurrences::new(first.at, last.at, attempts), 0)
    }
}

/// The party that a symptom is about. Returns `None` for a group if no member shows the symptom.
fn subject_of(component: Component, failure: &Failure, state: &State) -> Option<Subject> {
    let who = match (component, failure.client) {
        (_, Some(client))
        | (
            Component::Client(client, _)
            | Component::Producer(client, _)
            | Component::Reader(ReaderId::Consumer(client), _),
            None,
        ) => Who::Client(client),
        (Component::Endpoint { client_host, .. }, None) => Who::Client(ClientKey {
            host: client_host,
            id: None,
        }),
        (Component::Broker { cluster, id }, None) => {
            Who::Broker(cluster.unwrap_or_else(|| state.unknown_cluster()), id)
        }
        (Component::Node(id) | Component::Reader(ReaderId::Replica(id), _), None) => {
            Who::Node(state.unknown_cluster(), id)
        }
        (Component::Quorum(cluster), None) => Who::Quorum(cluster),
        (Component::Partition(target), None) => Who::Partition(target),
        (Component::Group(_) | Component::GroupPartition(..) | Component::Reader(ReaderId::ShareGroup(_), _), None) => {
            return None;
        }
    };
    let (server, target) = match (component, failure.symptom) {
        (Component::Endpoint { server, .. }, _)
        | (
            _,
            Symptom::NoResponse { server, .. }
            | Symptom::SlowResponses { server, .. }
            | Symptom::Disconnected { server }
            | Symptom::Abandoned { server }
            | Symptom::HeldUp { server, .. }
            | Symptom::HighLatency { server, .. },
        ) => (server, None),
        (
            _,
            Symptom::Rejected { target, .. }
            | Symptom::Retried { target, .. }
            | Symptom::IrreversibleError { target, .. },
        ) => (Endpoint::UNKNOWN, target),
        _ => (Endpoint::UNKNOWN, component.target()),
    };
    Some(Subject {
        who,
        scope: who.cluster().and_then(|cluster| state.known_cluster_id(cluster)),
        target,
        server,
        api: if let Component::Client(_, api) = component {
            api
        } else {
            None
        },
    })
}
