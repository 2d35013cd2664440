//! The heartbeats of a broker, and the session timeout: how long a controller waits for the next heartbeat before it fences the
//! broker.
//!
//! No message contains the session timeout (`broker.session.timeout.ms`), but the metadata log shows it. The controller fences a
//! silent broker one session timeout after its last heartbeat. If a broker is silent and the log does not fence it, the timeout is
//! longer than that silence.

use crate::bytes::time::{TimeDelta, Timestamp};

/// The heartbeats of one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeartbeatHistory {
    /// The last heartbeat.
    pub(crate) last: Heartbeat,
    /// The time of the last response without an error, and whether the broker was unfenced then.
    answered: Option<(Timestamp, bool)>,
    /// The shortest time between two heartbeats of the unfenced broker. A starting broker sends them faster.
    interval: Option<TimeDelta>,
    /// The offset of the metadata record that fenced the broker after its last heartbeat.
    fenced_at: Option<i64>,
}

/// A heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Heartbeat {
    /// When it was sent.
    pub(crate) time: Timestamp,
    /// The broker epoch. Each registration begins a new one.
    pub(crate) epoch: i64,
    /// The offset up to which the broker has read the metadata log.
    pub(crate) offset: i64,
    /// Whether the broker requests to be fenced or to shut down.
    pub(crate) is_leaving: bool,
}

/// Why a session has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The metadata record at this offset fenced the broker.
    FencedInLog(i64),
    /// The broker was silent for longer than this timeout.
    TimedOut(TimeDelta),
}

impl HeartbeatHistory {
    /// Starts with the first captured heartbeat.
    pub(crate) fn new(first: Heartbeat) -> HeartbeatHistory {
        HeartbeatHistory {
            last: first,
            answered: None,
            interval: None,
            fenced_at: None,
        }
    }

    /// Adds a heartbeat.
    pub(crate) fn record_heartbeat(&mut self, beat: Heartbeat, timeout: &mut SessionTimeoutBounds) {
        if beat.epoch != self.last.epoch {
            *self = HeartbeatHistory::new(beat);
            return;
        }
        if let Some((answered_at, true)) = self
            .answered
            .filter(|_| self.fenced_at.is_none() && !self.last.is_leaving)
        {
            let pause = beat.time - self.last.time;
            self.interval = Some(self.interval.map_or(pause, |known| known.min(pause)));
            timeout.record_survived(timeout.unfenced_since(answered_at));
        }
        self.last = beat;
        self.fenced_at = None;
    }

    /// Adds a response without an error.
    pub(crate) fn record_response(&mut self, time: Timestamp, is_unfenced: bool) {
        self.answered = Some((time, is_unfenced));
    }

    /// Adds a new metadata record that fences the broker. Records from before the last heartbeat are ignored.
    pub(crate) fn record_fencing(&mut self, offset: i64, now: Timestamp, timeout: &mut SessionTimeoutBounds) {
        let was_unfenced = self.answered.is_some_and(|(_, is_unfenced)| is_unfenced) && !self.last.is_leaving;
        let silence = now - self.last.time;
        let is_silent = self.interval.is_some_and(|interval| silence > interval * 2);
        if was_unfenced && is_silent && offset > self.last.offset.max(self.last.epoch) {
            self.fenced_at = Some(offset);
            timeout.record_fenced_after(silence);
        }
    }

    /// Returns why the session has ended, if it has. `assumed` is the timeout if the capture does not show another one.
    pub(crate) fn session_end(
        &self,
        now: Timestamp,
        timeout: &SessionTimeoutBounds,
        assumed: TimeDelta,
    ) -> Option<SessionEnd> {
        if let Some(offset) = self.fenced_at {
            return Some(SessionEnd::FencedInLog(offset));
        }
        // If the capture has the metadata log up to now, the log would show that the broker is fenced.
        let is_over = now > self.deadline(timeout, assumed) && !timeout.is_log_read(now);
        is_over.then_some(SessionEnd::TimedOut(timeout.estimate(assumed)))
    }

    /// Returns when the next heartbeat is overdue. The timeout is at least two heartbeat intervals.
    pub(crate) fn deadline(&self, timeout: &SessionTimeoutBounds, assumed: TimeDelta) -> Timestamp {
        let least = self.interval.unwrap_or(assumed) * 2;
        self.last.time + timeout.estimate(assumed).max(least)
    }

    /// Returns how long an unfenced broker has been silent, counted from the last response to be on the safe side.
    pub(crate) fn silence(&self, now: Timestamp) -> Option<TimeDelta> {
        let (answered_at, _) = self
            .answered
            .filter(|(_, is_unfenced)| *is_unfenced && !self.last.is_leaving)?;
        Some(now - answered_at)
    }
}

/// What a capture shows about the session timeout of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionTimeoutBounds {
    /// The longest silence that did not end a session.
    at_least: TimeDelta,
    /// The shortest silence that ended a session.
    at_most: TimeDelta,
    /// The last known end of the metadata log, and when a response contained it.
    end: (i64, Timestamp),
    /// The last time at which the capture had the complete metadata log.
    read_at: Timestamp,
}

impl Default for SessionTimeoutBounds {
    fn default() -> SessionTimeoutBounds {
        SessionTimeoutBounds {
            at_least: TimeDelta::ZERO,
            at_most: TimeDelta::MAX,
            end: (-1, Timestamp::MIN),
            read_at: Timestamp::MIN,
        }
    }
}

/// A controller fences a broker soon after the timeout, and replicas read the record soon after that.
const PROMPT: TimeDelta = TimeDelta::from_secs(1);
/// Replicas fetch the metadata log at least twice per second.
const LIVE: TimeDelta = TimeDelta::from_secs(3);

impl SessionTimeoutBounds {
    /// Returns the session timeout: `assumed`, unless the capture shows another one. If the timeout is only known to be longer
    /// than that, this is [`TimeDelta::MAX`].
    pub(crate) fn estimate(&self, assumed: TimeDelta) -> TimeDelta {
        if self.at_least >= assumed {
            self.at_most
        } else {
            self.at_most.min(assumed)
        }
    }

    /// A silence of this length did not end a session.
    pub(crate) fn record_survived(&mut self, silence: TimeDelta) {
        self.at_least = self.at_least.max(silence).min(self.at_most);
    }

    /// A session had ended after a silence of this length.
    pub(crate) fn record_expired_within(&mut self, silence: TimeDelta) {
        self.at_most = self.at_most.min(silence);
        self.at_least = self.at_least.min(self.at_most);
    }

    /// The metadata log fenced a broker after a silence of this length.
    pub(crate) fn record_fenced_after(&mut self, silence: TimeDelta) {
        self.record_expired_within(silence);
        self.record_survived(silence - PROMPT);
    }

    /// A response of the leader contains the end of the metadata log.
    pub(crate) fn record_log_end(&mut self, offset: i64, now: Timestamp) {
        if offset >= self.end.0 {
            self.end = (offset, now);
        }
    }

    /// A replica fetches from this offset, so it has read all records before it.
    pub(crate) fn record_fetch_offset(&mut self, offset: i64) {
        if offset >= self.end.0 {
            self.read_at = self.read_at.max(self.end.1);
        }
    }

    /// Returns whether the capture has the complete metadata log up to now.
    fn is_log_read(&self, now: Timestamp) -> bool {
        now - self.read_at <= LIVE
    }

    /// Returns how long a broker was silent without being fenced, according to the metadata log.
    pub(crate) fn unfenced_since(&self, began: Timestamp) -> TimeDelta {
        self.read_at - began - PROMPT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: TimeDelta = TimeDelta::from_secs(1);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_secs(second)
    }

    fn beat(second: i64) -> Heartbeat {
        Heartbeat {
            time: at(second),
            epoch: 7,
            offset: 100,
            is_leaving: false,
        }
    }

    /// A broker that is at work and sends a heartbeat every so many seconds, until this one.
    fn alive(every: i64, until: i64, timeout: &mut SessionTimeoutBounds) -> HeartbeatHistory {
        let mut pulse = HeartbeatHistory::new(beat(0));
        for second in (0..=until).step_by(every as usize) {
            pulse.record_heartbeat(beat(second), timeout);
            pulse.record_response(at(second), true);
        }
        pulse
    }

    #[test]
    fn a_broker_that_is_silent_too_long_is_likely_fenced() {
        let mut timeout = SessionTimeoutBounds::default();
        let pulse = alive(2, 20, &mut timeout);
        assert_eq!(
            [29, 30].map(|now| pulse.session_end(at(now), &timeout, S * 9)),
            [None, Some(SessionEnd::TimedOut(S * 9))]
        );
    }

    #[test]
    fn a_broker_with_rare_heartbeats_is_not_fenced() {
        let mut timeout = SessionTimeoutBounds::default();
        assert_eq!(
            HeartbeatHistory::new(beat(0)).session_end(at(10), &timeout, S * 9),
            None,
            "how often it does is not known yet"
        );
        let pulse = alive(10, 40, &mut timeout);
        assert_eq!(
            [50, 60, 61].map(|now| pulse.session_end(at(now), &timeout, S * 9).is_some()),
            [false, false, true]
        );
    }

    #[test]
    fn the_log_reveals_the_session_timeout() {
        let mut timeout = SessionTimeoutBounds::default();
        let mut pulse = alive(2, 20, &mut timeout);
        pulse.record_fencing(99, at(38), &mut timeout);
        assert_eq!(
            pulse.session_end(at(28), &timeout, S * 9),
            None,
            "an old record that is read late"
        );
        pulse.record_fencing(101, at(38), &mut timeout);
        assert_eq!(
            pulse.session_end(at(38), &timeout, S * 9),
            Some(SessionEnd::FencedInLog(101))
        );
        assert_eq!(timeout.estimate(S * 9), S * 18);
        pulse.record_heartbeat(beat(40), &mut timeout);
        assert_eq!(
            [50, 59].map(|now| pulse.session_end(at(now), &timeout, S * 9)),
            [None, Some(SessionEnd::TimedOut(S * 18))]
        );
    }

    #[test]
    fn the_log_can_disprove_a_timeout() {
        let mut timeout = SessionTimeoutBounds::default();
        let mut pulse = alive(2, 20, &mut timeout);
        timeout.record_log_end(200, at(34));
        timeout.record_fetch_offset(200);
        assert_eq!(pulse.session_end(at(35), &timeout, S * 9), None);
        pulse.record_heartbeat(beat(35), &mut timeout);
        assert_eq!(timeout.estimate(S * 9), TimeDelta::MAX, "it is longer than 13 s");
    }

    #[test]
    fn a_requested_fence_does_not_reveal_the_timeout() {
        let mut timeout = SessionTimeoutBounds::default();
        let mut pulse = alive(2, 20, &mut timeout);
        pulse.record_heartbeat(
            Heartbeat {
                is_leaving: true,
                ..beat(22)
            },
            &mut timeout,
        );
        pulse.record_fencing(101, at(27), &mut timeout);
        assert_eq!(timeout.estimate(S * 9), S * 9);
    }

    #[test]
    fn assumptions_hold_until_the_capture_disproves_them() {
        let mut timeout = SessionTimeoutBounds::default();
        assert_eq!(timeout.estimate(S * 9), S * 9);
        timeout.record_survived(S * 8);
        timeout.record_expired_within(S * 16);
        assert_eq!(timeout.estimate(S * 9), S * 9, "it fits both");
        timeout.record_survived(S * 12);
        assert_eq!(timeout.estimate(S * 9), S * 16);
        timeout.record_expired_within(S * 6);
        assert_eq!(
            timeout.estimate(S * 9),
            S * 6,
            "the end of a session is seen, its life is guessed"
        );
    }

    #[test]
    fn a_longer_wait_alone_sets_no_limit() {
        let mut timeout = SessionTimeoutBounds::default();
        timeout.record_survived(S * 30);
        assert_eq!(timeout.estimate(S * 9), TimeDelta::MAX);
        timeout.record_fenced_after(S * 45);
        assert_eq!(timeout.estimate(S * 9), S * 45);
    }

    #[test]
    fn fencing_reveals_the_session_timeout() {
        let mut timeout = SessionTimeoutBounds::default();
        timeout.record_fenced_after(S * 18);
        assert_eq!(timeout.estimate(S * 9), S * 18);
        let mut timeout = SessionTimeoutBounds::default();
        timeout.record_fenced_after(TimeDelta::from_millis(9050));
        assert_eq!(timeout.estimate(S * 9), S * 9);
    }

    #[test]
    fn the_log_is_evidence_as_far_as_it_was_read() {
        let mut timeout = SessionTimeoutBounds::default();
        assert!(timeout.unfenced_since(at(0)) < TimeDelta::ZERO, "nobody reads it");
        timeout.record_log_end(100, at(20));
        timeout.record_fetch_offset(90);
        assert!(timeout.unfenced_since(at(0)) < TimeDelta::ZERO, "the replica is behind");
        timeout.record_fetch_offset(100);
        assert_eq!(timeout.unfenced_since(at(5)), S * 14);
    }
}
