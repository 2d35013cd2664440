//! Rules for what the metadata log says of brokers and feature levels.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Chat, Note};
use crate::bytes::tape::ByteRange;
use crate::facts::log::{LogEntry, LogRecord};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::say;
use crate::findings::subject::Who;
use crate::schema::messages::FETCH_RESPONSE;
use crate::thresholds::LATE_RESPONSE;

/// Rules for responses with metadata records.
pub(crate) static FETCHED: Rules = Rules::of(&FETCH_RESPONSE)
    .only_if(|context| !context.log.is_empty())
    .checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("broker_fenced", Note, Sequence, "Controller fenced a broker").of_log(),
        fenced,
    ),
    Check::new(
        Rule::new("broker_unregistered", Note, Sequence, "Broker was unregistered").of_log(),
        unregistered,
    ),
    Check::new(
        Rule::new("level_finalized", Chat, Sequence, "Feature level was finalized")
            .of_log()
            .tier(Tier::Event),
        finalized,
    ),
    Check::new(
        Rule::new(
            "registered_elsewhere",
            Note,
            Sequence,
            "Metadata log names a different process than the registration",
        )
        .of_log(),
        another_process,
    ),
];

/// The records with new information.
fn news<'a>(context: &RuleContext<'a>) -> impl Iterator<Item = &'a LogEntry> {
    let progress = context
        .state
        .log(context.state.cluster_of_log(context.connection))
        .map(|log| log.progress)
        .unwrap_or_default();
    let connection = context.connection;
    context
        .log
        .iter()
        .filter(move |entry| progress.is_new(entry, connection))
}

/// The controller that wrote a record: the leader of its epoch, if that is known.
fn controller(context: &RuleContext, entry: &LogEntry) -> Option<i32> {
    let quorum = context
        .state
        .quorum_of(context.state.cluster_of_log(context.connection))?;
    let leader = context
        .state
        .quorums
        .get(quorum)?
        .leader_of(entry.epoch.try_into().ok()?)?;
    Some(leader.node)
}

fn fenced(context: &RuleContext, report: &mut Reporter) {
    for entry in news(context) {
        let LogRecord::Fenced { broker, fenced: true } = entry.record else {
            continue;
        };
        let known = context
            .state
            .cluster_of(context.connection)
            .and_then(|cluster| context.state.broker_key_for_log(cluster, broker));
        let known = known.and_then(|(cluster, broker)| context.state.broker(cluster, broker));
        let beat = known.and_then(|known| known.heartbeat);
        let seen = beat.map(|beat| beat.request);
        // A record that comes later ends the session of a broker that was starting, or had shut down.
        let has_asked = beat.is_some_and(|beat| {
            let last = beat.history.last;
            last.is_leaving && entry.written_at(last.time, context.now) - last.time < LATE_RESPONSE
        });
        match controller(context, entry) {
            Some(controller) => {
                let why = if has_asked {
                    " at its own request (fencing or controlled shutdown)"
                } else {
                    ""
                };
                of_broker(context, broker, report).find(
                    ByteRange::WHOLE_PDU,
                    seen,
                    say!(
                        "Controller {controller} fenced broker {broker}{why}",
                        controller,
                        broker,
                        why
                    ),
                    "",
                );
            }
            None => {
                let why = if has_asked {
                    " at its own request (fencing or controlled shutdown)"
                } else {
                    ""
                };
                of_broker(context, broker, report).find(
                    ByteRange::WHOLE_PDU,
                    seen,
                    say!("Broker {broker} was fenced{why}", broker, why),
                    "",
                );
            }
        }
    }
}

fn unregistered(context: &RuleContext, report: &mut Reporter) {
    for entry in news(context) {
        if let LogRecord::Unregistered { broker } = entry.record {
            match controller(context, entry) {
                Some(controller) => {
                    of_broker(context, broker, report).find(
                        ByteRange::WHOLE_PDU,
                        None,
                        say!(
                            "Controller {controller} unregistered broker {broker}",
                            controller,
                            broker
                        ),
                        "",
                    );
                }
                None => of_broker(context, broker, report).find(
                    ByteRange::WHOLE_PDU,
                    None,
                    say!("Broker {broker} was unregistered", broker),
                    "",
                ),
            }
        }
    }
}

fn finalized(context: &RuleContext, report: &mut Reporter) {
    for entry in news(context) {
        if let LogRecord::FeatureLevel { feature, level } = entry.record {
            let cause = say!("{feature} was finalized at level {level}", feature, level);
            report.find(ByteRange::WHOLE_PDU, None, cause, "");
        }
    }
}

fn another_process(context: &RuleContext, report: &mut Reporter) {
    let Some(cluster) = context.state.cluster_of(context.connection) else {
        return;
    };
    for entry in news(context) {
        let LogRecord::Registered {
            broker,
            incarnation,
            epoch,
            ..
        } = &entry.record
        else {
            continue;
        };
        let accepted = context.state.broker(cluster, *broker).and_then(|known| known.accepted);
        // The registration response is sent when the record is written. The same epoch must therefore belong to the same
        // process.
        if let Some(accepted) = accepted.filter(|of| of.epoch == *epoch && of.incarnation != *incarnation) {
            let cause = say!(
                "In the metadata log, broker {broker} is another process than the one that registered",
                broker = *broker
            );
            of_broker(context, *broker, report).find(ByteRange::WHOLE_PDU, Some(accepted.request), cause, "");
        }
    }
}

/// Says that the next finding is about a broker that has neither sent nor received the message.
fn of_broker<'r, 'j>(context: &RuleContext, broker: i32, report: &'r mut Reporter<'j>) -> &'r mut Reporter<'j> {
    report.of(Who::Broker(context.state.cluster_of_log(context.connection), broker))
}
