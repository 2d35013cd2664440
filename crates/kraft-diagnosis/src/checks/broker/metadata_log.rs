//! Notes on the metadata records about brokers and feature levels. A note is on the first response that has its record, which
//! may not be committed yet. The timeline lists a fencing, an unregistration or a level only after its commit.

use kraft_state::facts::LogEntry;
use kraft_state::facts::image::{BrokerUpdate, MetadataChange, NodeRole};
use kraft_state::thresholds::LATE_RESPONSE;

use crate::checks::context::Context;
use crate::checks::words;
use crate::{Component, Recorder, node_id, rules, say};

rules! {
    event BROKER_FENCED = "broker_fenced", Note, Sequence, "Controller fenced a broker", of_log;
    event BROKER_UNREGISTERED = "broker_unregistered", Note, Sequence, "Broker was unregistered", of_log;
    event LEVEL_FINALIZED = "level_finalized", Chat, Sequence, "Feature level was finalized", of_log;
    event REGISTERED_ELSEWHERE = "registered_elsewhere", Note, Sequence,
        "Metadata log names a different process than the registration", of_log;
}

/// Checks a Fetch response with metadata records.
pub(super) fn on_records(context: &Context, out: &mut Recorder) {
    fenced(context, out);
    unregistered(context, out);
    finalized(context, out);
    another_process(context, out);
}

/// The records that were written during the capture, and were not fetched before.
fn live_records<'a>(context: &Context<'a>) -> impl Iterator<Item = &'a LogEntry> {
    let Context { facts, state, .. } = *context;
    let fetched = facts.log.into_iter().flat_map(|updates| &updates.fetched);
    fetched.filter(move |entry| {
        facts
            .quorum_message
            .is_some_and(|(_, cluster)| !state.is_replayed(entry, cluster))
    })
}

/// The controller that wrote a record: the leader of its epoch, if that is known.
fn controller(context: &Context, entry: &LogEntry) -> Option<i32> {
    let quorum = context.state.quorum_of(context.cluster())?;
    let leader = quorum.leader_of(entry.batch.epoch)?;
    Some(leader.node)
}

fn fenced(context: &Context, out: &mut Recorder) {
    for entry in live_records(context) {
        let MetadataChange::BrokerChanged(BrokerUpdate {
            broker,
            is_fenced: Some(true),
            ..
        }) = entry.change
        else {
            continue;
        };
        let known = context.state.cluster.brokers.all.get(&context.cluster().node(broker));
        let beat = known.and_then(|known| known.heartbeat);
        let seen = beat.map(|beat| beat.request);
        // The broker only asked for this fencing if the record closely follows its heartbeat. A later record means that
        // the session of a starting or stopped broker has expired.
        let has_asked = beat.is_some_and(|beat| {
            let last = beat.history.last;
            last.is_leaving && entry.batch.written_at(last.time) - last.time < LATE_RESPONSE
        });
        let why = if has_asked {
            " at its own request (fencing or controlled shutdown)"
        } else {
            ""
        };
        let text = match controller(context, entry) {
            Some(controller) => say!(
                "Controller {controller} fenced broker {broker}{why}",
                controller = node_id(controller),
                broker = node_id(broker),
                why
            ),
            None => say!("Broker {broker} was fenced{why}", broker = node_id(broker), why),
        };
        let node = Component::Node(context.cluster().node(broker));
        out.report(BROKER_FENCED.says(text, "").citing(seen).of(node));
    }
}

fn unregistered(context: &Context, out: &mut Recorder) {
    for entry in live_records(context) {
        let MetadataChange::Unregistered(NodeRole::Broker, broker) = entry.change else {
            continue;
        };
        let text = match controller(context, entry) {
            Some(controller) => say!(
                "Controller {controller} unregistered broker {broker}",
                controller = node_id(controller),
                broker = node_id(broker)
            ),
            None => say!("Broker {broker} was unregistered", broker = node_id(broker)),
        };
        let node = Component::Node(context.cluster().node(broker));
        out.report(BROKER_UNREGISTERED.says(text, "").of(node));
    }
}

fn finalized(context: &Context, out: &mut Recorder) {
    for entry in live_records(context) {
        if let MetadataChange::FeatureLevel(feature, level) = entry.change {
            out.report(LEVEL_FINALIZED.says(words::finalized(feature, level, &context.state.names), ""));
        }
    }
}

fn another_process(context: &Context, out: &mut Recorder) {
    let Some(cluster) = context.state.cluster_of(context.facts.connection) else {
        return;
    };
    for entry in live_records(context) {
        let MetadataChange::BrokerRegistered(profile, BrokerUpdate { broker, epoch, .. }) = &entry.change else {
            continue;
        };
        let accepted = context.state.broker(cluster, *broker).and_then(|known| known.accepted);
        // The registration response is sent when the record is written. The same epoch must therefore belong to the same
        // process.
        if let Some(accepted) = accepted.filter(|of| Some(of.epoch) == *epoch && of.incarnation != profile.incarnation)
        {
            let cause = say!(
                "In the metadata log, broker {broker} is not the same process as the one that registered",
                broker = node_id(*broker)
            );
            let finding = REGISTERED_ELSEWHERE
                .says(cause, "")
                .citing(accepted.request)
                .of(Component::Node(context.cluster().node(*broker)));
            out.report(finding);
        }
    }
}
