//! The rule for producers that another one has replaced, because both use the same transactional id.

use super::{client, name, shown};
use crate::bytes::rule::Group::Response;
use crate::bytes::rule::Severity::Error;
use crate::bytes::rule::{Rule, Until};
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::schema::messages::{END_TXN_RESPONSE, INIT_PRODUCER_ID_RESPONSE as INIT};
use crate::schema::values::code;
use crate::state::State;
use crate::state::broker::Suspicions;

/// Finds producers that may not write any more.
pub const FENCED: Check = Check::new(
    Rule::new("producer_fenced", Error, Response, "Producer was replaced by another one").until(Until::Never),
    producer_fenced,
);

/// Records who gets a transactional id.
pub static BEGUN: Rules = Rules::of(&INIT).learn(learn);

fn producer_fenced(case: &Case, report: &mut Report) {
    const CODES: [i64; 2] = [code("INVALID_PRODUCER_EPOCH"), code("PRODUCER_FENCED")];
    // Kafka 4 answers like this if it has aborted the transaction that a producer wants to commit (KIP-890).
    const ABORTED: [i64; 1] = [code("INVALID_TXN_STATE")];
    let aborted = case.refusals.with_code(&ABORTED).filter(|_| case.kind.id == END_TXN_RESPONSE.id);
    let Some(refusal) = case.refusals.with_code(&CODES).chain(aborted).next() else { return };
    let Some(transaction) = client(case).and_then(|client| client.transaction) else { return };
    let (fenced, id) = (shown(case), case.name(transaction));
    let producer = case.state.clients.producer(transaction);
    let other = producer.filter(|producer| Some(producer.client) != name(case, case.state));
    let seen = producer.map(|producer| producer.seen);
    let own = "Give each instance of the application a transactional.id of its own";
    let (cause, remedy) = match (other, producer) {
        (Some(other), _) => {
            let (other, _) = other.client;
            let both = match case.name(other).to_string() {
                other if other == fenced => "another instance on another machine".to_owned(),
                other => other,
            };
            (format!("Producer {fenced} was fenced: {both} uses transactional.id {id}, too"), own)
        }
        (None, Some(producer)) if producer.again => {
            (format!("Producer {fenced} was fenced: another instance uses transactional.id {id}, too"), own)
        }
        _ => (
            format!("Producer {fenced} was fenced: its transaction {id} likely took too long"),
            "Commit sooner, or raise transaction.timeout.ms. Or does another instance use the same transactional.id?",
        ),
    };
    report.find_once(&cause, refusal.place, seen, &cause, remedy);
}

fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    let Some(name) = name(facts, state).filter(|_| matches!(facts.error, Some((0, _)))) else { return };
    if let Some(transaction) = state.clients.get(name).and_then(|client| client.transaction) {
        state.clients.record_transactional_id(transaction, name, facts.id);
    }
}
