//! Rules for nodes that are too old for the metadata log that they read.

use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::Error;
use crate::bytes::tape::Place;
use crate::facts::quorum::QuorumContent;
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::findings::wording::Level;
use crate::schema::feature::METADATA_VERSION;
use crate::schema::messages::{API_VERSIONS_REQUEST as OPENS, FETCH_REQUEST};
use crate::schema::values;
use crate::state::State;
use crate::state::broker::Suspicions;
use crate::state::replication::{QuorumCase, turn};
use crate::state::session::Release;

/// Records the software and the release of a client.
pub static ASKED: Rules = Rules::of(&OPENS).learn(learn_release);

/// Rules for nodes that read the metadata log.
pub static READS: Rules = Rules::of(&FETCH_REQUEST).only_if(|facts, _| facts.quorum_message.is_some()).checks(CHECKS);

const CHECKS: &[Check] =
    &[Check::new(Rule::new("old_node", Error, Sequence, "Node is too old for the metadata log"), old_node)];

/// The name of Kafka's own client.
const KAFKA: &[u8] = b"apache-kafka-java";

/// Only reported if the process is a new one: it ends each time that it reads the level. A broker goes on and is refused when it
/// registers, which other rules explain.
fn old_node(case: &Case, report: &mut Report) {
    let Some(quorum_case) = QuorumCase::of(case) else { return };
    let QuorumContent::Fetches { replica: Some(node), .. } = quorum_case.quorum_message.what else { return };
    let is_restart = || quorum_case.node(case, node)?.turns.is_restart(turn(case)?).then_some(());
    let Some(release) = case.state.session(case.connection).and_then(|session| session.release) else { return };
    let feature = case.state.text(METADATA_VERSION);
    let known = case.state.log(quorum_case.cluster).and_then(|log| log.levels.get(&feature));
    let Some(&(level, seen)) = known.filter(|_| is_restart().is_some()) else { return };
    let needed = values::metadata_version(level.into()).and_then(|name| Release::of(name.as_bytes()));
    if needed.is_some_and(|needed| release < needed) {
        let level = Level(level.into());
        let cause = format!("Node {node} runs Kafka {release}, but metadata.version {level} is finalized");
        let remedy = "It stops when it reads that in the metadata log: upgrade it";
        report.find_once((quorum_case.cluster, node), Place::WHOLE, Some(seen), cause, remedy);
    }
}

fn learn_release(facts: &Facts, state: &mut State, _: &Suspicions) {
    let name = facts.message.text(OPENS.ord("ClientSoftwareName"));
    let version = facts.message.text(OPENS.ord("ClientSoftwareVersion"));
    let software = name.zip(version).map(|(name, version)| state.text(&[name, b" ", version].concat()));
    if let Some(session) = state.session_mut(facts.connection) {
        session.release = version.filter(|_| name == Some(KAFKA)).and_then(Release::of);
        session.software = software.or(session.software);
    }
}
