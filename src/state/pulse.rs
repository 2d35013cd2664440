//! The heartbeats of a broker, and the session timeout: how long a controller waits for the next heartbeat before it fences the
//! broker.
//!
//! No message contains the session timeout (`broker.session.timeout.ms`), but the metadata log shows it. The controller fences a
//! silent broker one session timeout after its last heartbeat. If a broker is silent and the log does not fence it, the timeout is
//! longer than that silence.

use crate::bytes::time::{Span, Timestamp};

/// The heartbeats of one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Heartbeats {
    /// The last heartbeat.
    pub(crate) last: Heartbeat,
    /// The time of the last response without an error, and whether the broker was unfenced then.
    answered: Option<(Timestamp, bool)>,
    /// The shortest time between two heartbeats of the unfenced broker. A starting broker sends them faster.
    interval: Option<Span>,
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
    Logged(i64),
    /// The broker was silent for longer than this timeout.
    Silent(Span),
}

impl Heartbeats {
    /// Starts with the first captured heartbeat.
    pub(crate) fn new(first: Heartbeat) -> Heartbeats {
        Heartbeats { last: first, answered: None, interval: None, fenced_at: None }
    }

    /// Adds a heartbeat.
    pub(crate) fn beats(&mut self, beat: Heartbeat, timeout: &mut SessionTimeout) {
        if beat.epoch != self.last.epoch {
            *self = Heartbeats::new(beat);
            return;
        }
        if let Some((answered_at, true)) = self.answered.filter(|_| self.fenced_at.is_none() && !self.last.is_leaving) {
            let pause = beat.time - self.last.time;
            self.interval = Some(self.interval.map_or(pause, |known| known.min(pause)));
            timeout.survived_silence(timeout.unfenced(answered_at));
        }
        (self.last, self.fenced_at) = (beat, None);
    }

    /// Adds a response without an error.
    pub(crate) fn answer(&mut self, time: Timestamp, is_unfenced: bool) {
        self.answered = Some((time, is_unfenced));
    }

    /// Adds a new metadata record that fences the broker. Records from before the last heartbeat are ignored.
    pub(crate) fn fence(&mut self, offset: i64, now: Timestamp, timeout: &mut SessionTimeout) {
        let was_unfenced = self.answered.is_some_and(|(_, is_unfenced)| is_unfenced) && !self.last.is_leaving;
        let silence = now - self.last.time;
        let is_silent = self.interval.is_some_and(|interval| silence > interval * 2);
        if was_unfenced && is_silent && offset > self.last.offset.max(self.last.epoch) {
            self.fenced_at = Some(offset);
            timeout.ends_after(silence);
        }
    }

    /// Returns why the session has ended, if it has. `assumed` is the timeout if the capture does not show another one.
    pub(crate) fn session_end(&self, now: Timestamp, timeout: &SessionTimeout, assumed: Span) -> Option<SessionEnd> {
        if let Some(offset) = self.fenced_at {
            return Some(SessionEnd::Logged(offset));
        }
        // If the capture has the metadata log up to now, the log would show that the broker is fenced.
        let is_over = now > self.deadline(timeout, assumed) && !timeout.is_log_read(now);
        is_over.then_some(SessionEnd::Silent(timeout.limit(assumed)))
    }

    /// Returns when the next heartbeat is overdue. The timeout is at least two heartbeat intervals.
    pub(crate) fn deadline(&self, timeout: &SessionTimeout, assumed: Span) -> Timestamp {
        let least = self.interval.unwrap_or(assumed) * 2;
        self.last.time + timeout.limit(assumed).max(least)
    }

    /// Returns how long an unfenced broker has been silent, counted from the last response to be on the safe side.
    pub(crate) fn silent(&self, now: Timestamp) -> Option<Span> {
        let (answered_at, _) = self.answered.filter(|(_, is_unfenced)| *is_unfenced && !self.last.is_leaving)?;
        Some(now - answered_at)
    }
}

/// What a capture shows about the session timeout of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionTimeout {
    /// The longest silence that did not end a session.
    at_least: Span,
    /// The shortest silence that ended a session.
    at_most: Span,
    /// The last known end of the metadata log, and when a response contained it.
    end: (i64, Timestamp),
    /// The last time at which the capture had the complete metadata log.
    read_at: Timestamp,
}

impl Default for SessionTimeout {
    fn default() -> SessionTimeout {
        SessionTimeout { at_least: Span::ZERO, at_most: Span::MAX, end: (-1, Timestamp::MIN), read_at: Timestamp::MIN }
    }
}

/// A controller fences a broker soon after the timeout, and replicas read the record soon after that.
const PROMPT: Span = Span::secs(1);
/// Replicas fetch the metadata log at least twice per second.
const LIVE: Span = Span::secs(3);

impl SessionTimeout {
    /// Returns the session timeout: `assumed`, unless the capture shows another one. If the timeout is only known to be longer
    /// than that, this is [`Span::MAX`].
    pub(crate) fn limit(&self, assumed: Span) -> Span {
        if self.at_least >= assumed { self.at_most } else { self.at_most.min(assumed) }
    }

    /// A silence of this length did not end a session.
    pub(crate) fn survived_silence(&mut self, silence: Span) {
        self.at_least = self.at_least.max(silence).min(self.at_most);
    }

    /// A session had ended after a silence of this length.
    pub(crate) fn ends_within(&mut self, silence: Span) {
        self.at_most = self.at_most.min(silence);
        self.at_least = self.at_least.min(self.at_most);
    }

    /// The metadata log fenced a broker after a silence of this length.
    pub(crate) fn ends_after(&mut self, silence: Span) {
        self.ends_within(silence);
        self.survived_silence(silence - PROMPT);
    }

    /// A response of the leader contains the end of the metadata log.
    pub(crate) fn log_ends(&mut self, offset: i64, now: Timestamp) {
        if offset >= self.end.0 {
            self.end = (offset, now);
        }
    }

    /// A replica fetches from this offset, so it has read all records before it.
    pub(crate) fn log_is_read(&mut self, offset: i64) {
        if offset >= self.end.0 {
            self.read_at = self.read_at.max(self.end.1);
        }
    }

    /// Returns whether the capture has the complete metadata log up to now.
    fn is_log_read(&self, now: Timestamp) -> bool {
        now - self.read_at <= LIVE
    }

    /// Returns how long a broker was silent without being fenced, according to the metadata log.
    pub(crate) fn unfenced(&self, began: Timestamp) -> Span {
        self.read_at - began - PROMPT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Span = Span::secs(1);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_secs(second)
    }

    fn beat(second: i64) -> Heartbeat {
        Heartbeat { time: at(second), epoch: 7, offset: 100, is_leaving: false }
    }

    /// A broker that is at work and sends a heartbeat every so many seconds, until this one.
    fn alive(every: i64, until: i64, timeout: &mut SessionTimeout) -> Heartbeats {
        let mut pulse = Heartbeats::new(beat(0));
        for second in (0..=until).step_by(every as usize) {
            pulse.beats(beat(second), timeout);
            pulse.answer(at(second), true);
        }
        pulse
    }

    #[test]
    fn a_broker_that_is_silent_too_long_is_likely_fenced() {
        let mut timeout = SessionTimeout::default();
        let pulse = alive(2, 20, &mut timeout);
        assert_eq!(
            [29, 30].map(|now| pulse.session_end(at(now), &timeout, S * 9)),
            [None, Some(SessionEnd::Silent(S * 9))]
        );
    }

    #[test]
    fn a_broker_with_rare_heartbeats_is_not_fenced() {
        let mut timeout = SessionTimeout::default();
        assert_eq!(
            Heartbeats::new(beat(0)).session_end(at(10), &timeout, S * 9),
            None,
            "how often it does is not known yet"
        );
        let pulse = alive(10, 40, &mut timeout);
        assert_eq!([50, 60, 61].map(|now| pulse.session_end(at(now), &timeout, S * 9).is_some()), [false, false, true]);
    }

    #[test]
    fn the_log_reveals_the_session_timeout() {
        let mut timeout = SessionTimeout::default();
        let mut pulse = alive(2, 20, &mut timeout);
        pulse.fence(99, at(38), &mut timeout);
        assert_eq!(pulse.session_end(at(28), &timeout, S * 9), None, "an old record that is read late");
        pulse.fence(101, at(38), &mut timeout);
        assert_eq!(pulse.session_end(at(38), &timeout, S * 9), Some(SessionEnd::Logged(101)));
        assert_eq!(timeout.limit(S * 9), S * 18);
        pulse.beats(beat(40), &mut timeout);
        assert_eq!(
            [50, 59].map(|now| pulse.session_end(at(now), &timeout, S * 9)),
            [None, Some(SessionEnd::Silent(S * 18))]
        );
    }

    #[test]
    fn the_log_can_disprove_a_timeout() {
        let mut timeout = SessionTimeout::default();
        let mut pulse = alive(2, 20, &mut timeout);
        timeout.log_ends(200, at(34));
        timeout.log_is_read(200);
        assert_eq!(pulse.session_end(at(35), &timeout, S * 9), None);
        pulse.beats(beat(35), &mut timeout);
        assert_eq!(timeout.limit(S * 9), Span::MAX, "it is longer than 13 s");
    }

    #[test]
    fn a_requested_fence_does_not_reveal_the_timeout() {
        let mut timeout = SessionTimeout::default();
        let mut pulse = alive(2, 20, &mut timeout);
        pulse.beats(Heartbeat { is_leaving: true, ..beat(22) }, &mut timeout);
        pulse.fence(101, at(27), &mut timeout);
        assert_eq!(timeout.limit(S * 9), S * 9);
    }

    #[test]
    fn assumptions_hold_until_the_capture_disproves_them() {
        let mut timeout = SessionTimeout::default();
        assert_eq!(timeout.limit(S * 9), S * 9);
        timeout.survived_silence(S * 8);
        timeout.ends_within(S * 16);
        assert_eq!(timeout.limit(S * 9), S * 9, "it fits both");
        timeout.survived_silence(S * 12);
        assert_eq!(timeout.limit(S * 9), S * 16);
        timeout.ends_within(S * 6);
        assert_eq!(timeout.limit(S * 9), S * 6, "the end of a session is seen, its life is guessed");
    }

    #[test]
    fn a_longer_wait_alone_sets_no_limit() {
        let mut timeout = SessionTimeout::default();
        timeout.survived_silence(S * 30);
        assert_eq!(timeout.limit(S * 9), Span::MAX);
        timeout.ends_after(S * 45);
        assert_eq!(timeout.limit(S * 9), S * 45);
    }

    #[test]
    fn fencing_reveals_the_session_timeout() {
        let mut timeout = SessionTimeout::default();
        timeout.ends_after(S * 18);
        assert_eq!(timeout.limit(S * 9), S * 18);
        let mut timeout = SessionTimeout::default();
        timeout.ends_after(Span::millis(9050));
        assert_eq!(timeout.limit(S * 9), S * 9);
    }

    #[test]
    fn the_log_is_evidence_as_far_as_it_was_read() {
        let mut timeout = SessionTimeout::default();
        assert!(timeout.unfenced(at(0)) < Span::ZERO, "nobody reads it");
        timeout.log_ends(100, at(20));
        timeout.log_is_read(90);
        assert!(timeout.unfenced(at(0)) < Span::ZERO, "the replica is behind");
        timeout.log_is_read(100);
        assert_eq!(timeout.unfenced(at(5)), S * 14);
    }
}
