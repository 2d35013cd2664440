//! A broker with a failed log directory answers with KAFKA_STORAGE_ERROR, to its clients and to tools that ask about its disks.

use foldhash::HashMap;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::FindingId;
use kraft_state::{NodeId, State};

use crate::checks::broker::heartbeat::LOG_DIR_OFFLINE;
use crate::checks::request::errors::{REQUESTS_REJECTED, REQUESTS_RETRIED};
use crate::{FailureSink, Finalizer};

/// Makes the failed directories of a broker the cause of its storage errors, so that they are one entry.
pub(in crate::checks) fn at_end(state: &State, out: &mut Finalizer) {
    let mut failed: HashMap<NodeId, Vec<FindingId>> = HashMap::default();
    for logged in out.engine().log.findings() {
        if *logged.finding.rule == LOG_DIR_OFFLINE
            && let Some(broker) = logged.origin.component.node()
        {
            failed.entry(broker).or_default().push(logged.id);
        }
    }
    if failed.is_empty() {
        return;
    }
    out.add_causes(&[&REQUESTS_RETRIED, &REQUESTS_REJECTED], |episode, engine| {
        let errors = episode
            .causes
            .iter()
            .filter_map(|id| Some(engine.log.get(*id)?.origin.attributes));
        let servers = errors
            .filter(|it| it.error == Some(const { code("KAFKA_STORAGE_ERROR") }))
            .filter_map(|it| it.server);
        let brokers = servers.filter_map(|server| Some(state.cluster_at(server).node(state.responder_at(server)?)));
        let disks = brokers.filter_map(|broker| failed.get(&broker));
        disks
            .flat_map(|disks| engine.causes_during(disks, episode.extent()))
            .collect()
    });
}
