//! The note about brokers that have left their cluster in order.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::say;
use crate::findings::subject::Who;
use crate::state::State;
use crate::state::broker::BrokerStatus;
use crate::state::occurrences::Occurrences;
use crate::state::status::ProcessStatus;
use crate::util::pdu::PduRef;

/// Finds brokers whose last process has completed a controlled shutdown.
pub(crate) static COMPLETED: EndCheck = EndCheck {
    rule: Rule::new("broker_shut_down", Note, Sequence, "Broker has shut down").tier(Tier::Cause),
    look: completed,
};

fn completed(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclusions = state.processes.newest().filter_map(|(number, process)| {
        if state.process_status(number) != ProcessStatus::Known(BrokerStatus::Gone) {
            return None;
        }
        let id = process.broker;
        let cluster = state.stored_cluster(process.cluster, id)?;
        let (_, response) = state.broker(cluster, id)?.shutdown_granted?;
        let seen = Occurrences::once(PduRef::new(response, state.pdus.frame_ref(response)?));
        let cause = say!("Broker {id} completed a controlled shutdown", id);
        Some(Conclusion::new(Who::Broker(cluster, id), seen, cause, ""))
    });
    conclusions.collect()
}
