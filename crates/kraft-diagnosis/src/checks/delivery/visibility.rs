//! Acknowledged records stay above the high watermark, so that no consumer can get them.

use kraft_state::State;

use crate::checks::remainders::{MAX_ADDED, offset_span};
use crate::checks::words::{a_client, counted};
use crate::{Component, Failure, FailureSink, Finalizer, Persistence, measured, rules, say, seconds};

rules! {
    /// Fires when a response of the leader shows that acknowledged records are still above the high watermark after 20 s.
    /// That takes `acks=1`, and a partition whose ISR is below `min.insync.replicas` or has a follower that hangs.
    problem RECORDS_NOT_VISIBLE = "records_not_visible", "Acknowledged records do not become visible to consumers",
        consequence;
}

/// Adds the partitions whose high watermark has not followed their acknowledgments.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for (target, invisible) in state.invisible_records().into_iter().take(MAX_ADDED) {
        let text = say!(
            "Consumers could not see {records} in {target} for up to {delay} s: the leader had acknowledged {offsets} \
             to {who}, but the high watermark stayed at {watermark}",
            records = counted(invisible.records, "acknowledged record").example(),
            target,
            delay = seconds(invisible.delay),
            offsets = offset_span(invisible.watermark, invisible.end - 1),
            who = a_client(invisible.client),
            watermark = measured(invisible.watermark)
        );
        let remedy = "Check the ISR of the partition against min.insync.replicas, and bring back the missing replicas. With \
            acks=all, the producer would get an error";
        let mut failure = Failure::new(&RECORDS_NOT_VISIBLE, invisible.until)
            .since(invisible.since)
            .shown_by(invisible.since, "The leader acknowledges the first of the records")
            .shown_by(invisible.until, "The high watermark is still below them")
            .saying(text, remedy)
            .of_client(invisible.client)
            .lasting(Persistence::Damage);
        failure.attributes.server = Some(invisible.server);
        out.failure(Component::Partition(target), failure.remainder());
    }
}
