//! The heartbeats of a broker, and the session timeout: how long a controller waits for the next heartbeat before it
//! fences the broker.
//!
//! No message contains the session timeout (`broker.session.timeout.ms`), but the metadata log reveals it. The
//! controller fences a silent broker one session timeout after its last heartbeat. If a broker is silent and the log
//! does not fence it, the timeout is longer than that silence.

use kraft_protocol::util::{TimeDelta, Timestamp};

use crate::thresholds::{FENCING_DELAY, MAX_LOG_AGE};

/// The heartbeats of one broker in one broker epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatHistory {
    /// The last heartbeat.
    pub last: Heartbeat,
    /// The time of the last successful response, if that response reported the broker as unfenced.
    unfenced_at: Option<Timestamp>,
    /// The shortest time between two heartbeats of the unfenced broker. A starting broker sends them faster.
    interval: Option<TimeDelta>,
    /// The offset of the metadata record that fenced the broker after its last heartbeat.
    fencing_offset: Option<i64>,
}

/// One BrokerHeartbeat request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The time of the request.
    pub time: Timestamp,
    /// The broker epoch. Each registration begins a new one.
    pub epoch: i64,
    /// The offset up to which the broker has read the metadata log.
    pub(crate) offset: i64,
    /// Whether the broker requests to be fenced or to shut down.
    pub is_leaving: bool,
}

impl Heartbeat {
    /// Whether the metadata record at `offset` was written before this heartbeat. The broker epoch is the offset of the
    /// registration record, so it also proves how far the log had grown.
    pub(crate) fn is_newer_than_record(&self, offset: i64) -> bool {
        offset <= self.offset.max(self.epoch)
    }
}

/// The reason why the session of a broker has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionEnd {
    /// The metadata record at this offset fenced the broker.
    FencedInLog(i64),
    /// The broker was silent for longer than this timeout.
    TimedOut(TimeDelta),
}

impl HeartbeatHistory {
    /// Starts a history with the first captured heartbeat.
    pub(crate) fn new(first: Heartbeat) -> HeartbeatHistory {
        HeartbeatHistory {
            last: first,
            unfenced_at: None,
            interval: None,
            fencing_offset: None,
        }
    }

    /// Records a heartbeat. If the broker has stayed unfenced since the previous one, this raises the lower bound of
    /// `timeout`.
    pub(crate) fn record_heartbeat(&mut self, heartbeat: Heartbeat, timeout: &mut SessionTimeoutBounds) {
        if heartbeat.epoch != self.last.epoch {
            *self = HeartbeatHistory::new(heartbeat);
            return;
        }

        if let (Some(running_at), None) = (self.running_at(), self.fencing_offset) {
            let pause = heartbeat.time - self.last.time;
            self.interval = Some(self.interval.map_or(pause, |shortest| shortest.min(pause)));
            timeout.record_survived(timeout.unfenced_since(running_at));
        }
        self.last = heartbeat;
        self.fencing_offset = None;
    }

    /// Records a successful heartbeat response.
    pub(crate) fn record_response(&mut self, time: Timestamp, is_unfenced: bool) {
        self.unfenced_at = if is_unfenced { Some(time) } else { None };
    }

    /// Records a new metadata record that fences the broker. A record from before the last heartbeat is ignored.
    pub(crate) fn record_fencing(&mut self, offset: i64, now: Timestamp, timeout: &mut SessionTimeoutBounds) {
        let was_running = self.running_at().is_some();
        let silence = now - self.last.time;
        let has_missed_heartbeats = self.interval.is_some_and(|interval| silence > interval * 2);
        if was_running && has_missed_heartbeats && !self.last.is_newer_than_record(offset) {
            self.fencing_offset = Some(offset);
            timeout.record_fenced_after(silence);
        }
    }

    /// Returns why the session has ended, or `None` if it has not.
    ///
    /// `assumed` is the session timeout to use if the capture does not show another one.
    pub(crate) fn session_end(
        &self,
        now: Timestamp,
        timeout: &SessionTimeoutBounds,
        assumed: TimeDelta,
    ) -> Option<SessionEnd> {
        if let Some(offset) = self.fencing_offset {
            return Some(SessionEnd::FencedInLog(offset));
        }
        // If the capture has the metadata log up to now, the log would have shown the fencing.
        if now <= self.deadline(timeout, assumed) || timeout.is_log_current(now) {
            return None;
        }
        Some(SessionEnd::TimedOut(timeout.estimate(assumed)))
    }

    /// Returns the time after which the next heartbeat is overdue. The timeout is at least two heartbeat intervals.
    pub(crate) fn deadline(&self, timeout: &SessionTimeoutBounds, assumed: TimeDelta) -> Timestamp {
        let two_intervals = self.interval.unwrap_or(assumed) * 2;
        self.last.time + timeout.estimate(assumed).max(two_intervals)
    }

    /// Returns how long the broker has been silent, counted from the last response to be on the safe side.
    ///
    /// Returns `None` if the broker was fenced or leaving anyway.
    pub(crate) fn silence(&self, now: Timestamp) -> Option<TimeDelta> {
        Some(now - self.running_at()?)
    }

    /// The time of the last response, if the broker was unfenced then and has not asked to leave.
    fn running_at(&self) -> Option<Timestamp> {
        if self.last.is_leaving { None } else { self.unfenced_at }
    }
}

/// The bounds that a capture puts on the broker session timeout of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionTimeoutBounds {
    /// The longest silence that did not end a session.
    at_least: TimeDelta,
    /// The shortest silence that ended a session.
    at_most: TimeDelta,
    /// The last known end offset of the metadata log.
    log_end: i64,
    /// The time of the response that reported `log_end`.
    log_end_at: Timestamp,
    /// The last time at which the capture had the complete metadata log.
    log_complete_at: Timestamp,
}

impl Default for SessionTimeoutBounds {
    fn default() -> SessionTimeoutBounds {
        SessionTimeoutBounds {
            at_least: TimeDelta::ZERO,
            at_most: TimeDelta::MAX,
            log_end: -1,
            log_end_at: Timestamp::MIN,
            log_complete_at: Timestamp::MIN,
        }
    }
}

impl SessionTimeoutBounds {
    /// Returns the session timeout: `assumed`, unless the capture shows another one. If the timeout is only known to be
    /// longer than `assumed`, this is [`TimeDelta::MAX`].
    pub(crate) fn estimate(&self, assumed: TimeDelta) -> TimeDelta {
        if self.at_least >= assumed {
            self.at_most
        } else {
            self.at_most.min(assumed)
        }
    }

    /// Records that a session has survived a silence of this length.
    pub(crate) fn record_survived(&mut self, silence: TimeDelta) {
        self.at_least = self.at_least.max(silence).min(self.at_most);
    }

    /// Records that a session had ended after a silence of this length, at the latest.
    pub(crate) fn record_expired_within(&mut self, silence: TimeDelta) {
        self.at_most = self.at_most.min(silence);
        self.at_least = self.at_least.min(self.at_most);
    }

    /// Records that the metadata log has fenced a broker after a silence of this length.
    pub(crate) fn record_fenced_after(&mut self, silence: TimeDelta) {
        self.record_expired_within(silence);
        self.record_survived(silence - FENCING_DELAY);
    }

    /// Records the end offset of the metadata log, from a response of the leader.
    pub(crate) fn record_log_end(&mut self, offset: i64, now: Timestamp) {
        if offset >= self.log_end {
            self.log_end = offset;
            self.log_end_at = now;
        }
    }

    /// Records that a replica fetches from `offset`, and so has received all records before it.
    pub(crate) fn record_fetch_offset(&mut self, offset: i64) {
        if offset >= self.log_end {
            self.log_complete_at = self.log_complete_at.max(self.log_end_at);
        }
    }

    /// Whether the capture has the complete metadata log up to `now`.
    fn is_log_current(&self, now: Timestamp) -> bool {
        now - self.log_complete_at <= MAX_LOG_AGE
    }

    /// Returns for how long after `start` the metadata log proves that a broker was not fenced. The result is negative
    /// if the captured log does not reach that far.
    pub(crate) fn unfenced_since(&self, start: Timestamp) -> TimeDelta {
        self.log_complete_at - start - FENCING_DELAY
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: TimeDelta = TimeDelta::from_secs(1);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_secs(second)
    }

    fn heartbeat_at(second: i64) -> Heartbeat {
        Heartbeat {
            time: at(second),
            epoch: 7,
            offset: 100,
            is_leaving: false,
        }
    }

    /// The history of an unfenced broker that has sent a heartbeat every `every` seconds, up to second `until`.
    fn running_broker(every: i64, until: i64, timeout: &mut SessionTimeoutBounds) -> HeartbeatHistory {
        let mut history = HeartbeatHistory::new(heartbeat_at(0));
        for second in (0..=until).step_by(every as usize) {
            history.record_heartbeat(heartbeat_at(second), timeout);
            history.record_response(at(second), true);
        }
        history
    }

    #[test]
    fn a_broker_that_is_silent_too_long_is_likely_fenced() {
        let mut timeout = SessionTimeoutBounds::default();
        let history = running_broker(2, 20, &mut timeout);
        assert_eq!(
            [29, 30].map(|now| history.session_end(at(now), &timeout, SECOND * 9)),
            [None, Some(SessionEnd::TimedOut(SECOND * 9))]
        );
    }

    #[test]
    fn a_broker_with_rare_heartbeats_is_not_fenced() {
        let mut timeout = SessionTimeoutBounds::default();
        assert_eq!(
            HeartbeatHistory::new(heartbeat_at(0)).session_end(at(10), &timeout, SECOND * 9),
            None,
            "the heartbeat interval is not known yet"
        );
        let history = running_broker(10, 40, &mut timeout);
        assert_eq!(
            [50, 60, 61].map(|now| history.session_end(at(now), &timeout, SECOND * 9).is_some()),
            [false, false, true]
        );
    }

    #[test]
    fn the_log_reveals_the_session_timeout() {
        let mut timeout = SessionTimeoutBounds::default();
        let mut history = running_broker(2, 20, &mut timeout);
        history.record_fencing(99, at(38), &mut timeout);
        assert_eq!(
            history.session_end(at(28), &timeout, SECOND * 9),
            None,
            "an old record that is read late"
        );
        history.record_fencing(101, at(38), &mut timeout);
        assert_eq!(
            history.session_end(at(38), &timeout, SECOND * 9),
            Some(SessionEnd::FencedInLog(101))
        );
        assert_eq!(timeout.estimate(SECOND * 9), SECOND * 18);
        history.record_heartbeat(heartbeat_at(40), &mut timeout);
        assert_eq!(
            [50, 59].map(|now| history.session_end(at(now), &timeout, SECOND * 9)),
            [None, Some(SessionEnd::TimedOut(SECOND * 18))]
        );
    }

    #[test]
    fn the_log_can_disprove_a_timeout() {
        let mut timeout = SessionTimeoutBounds::default();
        let mut history = running_broker(2, 20, &mut timeout);
        timeout.record_log_end(200, at(34));
        timeout.record_fetch_offset(200);
        assert_eq!(history.session_end(at(35), &timeout, SECOND * 9), None);
        history.record_heartbeat(heartbeat_at(35), &mut timeout);
        assert_eq!(timeout.estimate(SECOND * 9), TimeDelta::MAX, "it is longer than 13 s");
    }

    #[test]
    fn a_requested_fence_does_not_reveal_the_timeout() {
        let mut timeout = SessionTimeoutBounds::default();
        let mut history = running_broker(2, 20, &mut timeout);
        history.record_heartbeat(
            Heartbeat {
                is_leaving: true,
                ..heartbeat_at(22)
            },
            &mut timeout,
        );
        history.record_fencing(101, at(27), &mut timeout);
        assert_eq!(timeout.estimate(SECOND * 9), SECOND * 9);
    }

    #[test]
    fn assumptions_hold_until_the_capture_disproves_them() {
        let mut timeout = SessionTimeoutBounds::default();
        assert_eq!(timeout.estimate(SECOND * 9), SECOND * 9);
        timeout.record_survived(SECOND * 8);
        timeout.record_expired_within(SECOND * 16);
        assert_eq!(timeout.estimate(SECOND * 9), SECOND * 9, "it fits both");
        timeout.record_survived(SECOND * 12);
        assert_eq!(timeout.estimate(SECOND * 9), SECOND * 16);
        timeout.record_expired_within(SECOND * 6);
        assert_eq!(
            timeout.estimate(SECOND * 9),
            SECOND * 6,
            "an observed expiry outweighs an inferred survival"
        );
    }

    #[test]
    fn a_longer_wait_alone_sets_no_limit() {
        let mut timeout = SessionTimeoutBounds::default();
        timeout.record_survived(SECOND * 30);
        assert_eq!(timeout.estimate(SECOND * 9), TimeDelta::MAX);
        timeout.record_fenced_after(SECOND * 45);
        assert_eq!(timeout.estimate(SECOND * 9), SECOND * 45);
    }

    #[test]
    fn fencing_reveals_the_session_timeout() {
        let mut timeout = SessionTimeoutBounds::default();
        timeout.record_fenced_after(SECOND * 18);
        assert_eq!(timeout.estimate(SECOND * 9), SECOND * 18);
        let mut timeout = SessionTimeoutBounds::default();
        timeout.record_fenced_after(TimeDelta::from_millis(9050));
        assert_eq!(timeout.estimate(SECOND * 9), SECOND * 9);
    }

    #[test]
    fn the_log_is_evidence_as_far_as_it_was_read() {
        let mut timeout = SessionTimeoutBounds::default();
        assert!(timeout.unfenced_since(at(0)) < TimeDelta::ZERO, "nobody reads it");
        timeout.record_log_end(100, at(20));
        timeout.record_fetch_offset(90);
        assert!(timeout.unfenced_since(at(0)) < TimeDelta::ZERO, "the replica is behind");
        timeout.record_fetch_offset(100);
        assert_eq!(timeout.unfenced_since(at(5)), SECOND * 14);
    }
}
