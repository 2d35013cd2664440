//! The heartbeats of a broker, and the session timeout: how long a controller waits for the next heartbeat before it fences the
//! broker.
//!
//! No message contains the session timeout (`broker.session.timeout.ms`), but the metadata log shows it. The controller fences a
//! silent broker one session timeout after its last heartbeat. If a broker is silent and the log does not fence it, the timeout is
//! longer than that silence. All times are in nanoseconds.

/// The heartbeats of one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeats {
    /// The last heartbeat.
    pub last: Heartbeat,
    /// The time of the last response without an error, and whether the broker was unfenced then.
    answered: Option<(i64, bool)>,
    /// The shortest time between two heartbeats of the unfenced broker. A starting broker sends them faster.
    interval_ns: Option<i64>,
    /// The offset of the metadata record that fenced the broker after its last heartbeat.
    fenced_at: Option<i64>,
}

/// A heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// When it was sent.
    pub time_ns: i64,
    /// The broker epoch. Each registration begins a new one.
    pub epoch: i64,
    /// The offset up to which the broker has read the metadata log.
    pub offset: i64,
    /// Whether the broker requests to be fenced or to shut down.
    pub is_leaving: bool,
}

/// Why a session has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionEnd {
    /// The metadata record at this offset fenced the broker.
    Logged(i64),
    /// The broker was silent for longer than this timeout.
    Silent(i64),
}

impl Heartbeats {
    /// Starts with the first captured heartbeat.
    pub fn new(first: Heartbeat) -> Heartbeats {
        Heartbeats { last: first, answered: None, interval_ns: None, fenced_at: None }
    }

    /// Adds a heartbeat.
    pub fn beats(&mut self, beat: Heartbeat, timeout: &mut SessionTimeout) {
        if beat.epoch != self.last.epoch {
            *self = Heartbeats::new(beat);
            return;
        }
        if let Some((answered_ns, true)) = self.answered.filter(|_| self.fenced_at.is_none() && !self.last.is_leaving) {
            let pause_ns = beat.time_ns - self.last.time_ns;
            self.interval_ns = Some(self.interval_ns.map_or(pause_ns, |known| known.min(pause_ns)));
            timeout.survived_silence(timeout.unfenced_ns(answered_ns));
        }
        (self.last, self.fenced_at) = (beat, None);
    }

    /// Adds a response without an error.
    pub fn answer(&mut self, time_ns: i64, is_unfenced: bool) {
        self.answered = Some((time_ns, is_unfenced));
    }

    /// Adds a new metadata record that fences the broker. Records from before the last heartbeat are ignored.
    pub fn fence(&mut self, offset: i64, now_ns: i64, timeout: &mut SessionTimeout) {
        let was_unfenced = self.answered.is_some_and(|(_, is_unfenced)| is_unfenced) && !self.last.is_leaving;
        let silence_ns = now_ns - self.last.time_ns;
        let is_silent = self.interval_ns.is_some_and(|interval| silence_ns > 2 * interval);
        if was_unfenced && is_silent && offset > self.last.offset.max(self.last.epoch) {
            self.fenced_at = Some(offset);
            timeout.ends_after(silence_ns);
        }
    }

    /// Returns why the session has ended, if it has. `assumed_ns` is the timeout if the capture does not show another one.
    pub fn session_end(&self, now_ns: i64, timeout: &SessionTimeout, assumed_ns: i64) -> Option<SessionEnd> {
        if let Some(offset) = self.fenced_at {
            return Some(SessionEnd::Logged(offset));
        }
        // If the capture has the metadata log up to now, the log would show that the broker is fenced.
        let is_over = now_ns > self.deadline_ns(timeout, assumed_ns) && !timeout.is_log_read(now_ns);
        is_over.then_some(SessionEnd::Silent(timeout.limit_ns(assumed_ns)))
    }

    /// Returns when the next heartbeat is overdue. The timeout is at least two heartbeat intervals.
    pub fn deadline_ns(&self, timeout: &SessionTimeout, assumed_ns: i64) -> i64 {
        let least_ns = self.interval_ns.unwrap_or(assumed_ns).saturating_mul(2);
        self.last.time_ns.saturating_add(timeout.limit_ns(assumed_ns).max(least_ns))
    }

    /// Returns how long an unfenced broker has been silent, counted from the last response to be on the safe side.
    pub fn silent_ns(&self, now_ns: i64) -> Option<i64> {
        let (answered_ns, _) = self.answered.filter(|(_, is_unfenced)| *is_unfenced && !self.last.is_leaving)?;
        Some(now_ns - answered_ns)
    }
}

/// What a capture shows about the session timeout of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionTimeout {
    /// The longest silence that did not end a session.
    at_least_ns: i64,
    /// The shortest silence that ended a session.
    at_most_ns: i64,
    /// The last known end of the metadata log, and when a response contained it.
    end: (i64, i64),
    /// The last time at which the capture had the complete metadata log.
    read_ns: i64,
}

impl Default for SessionTimeout {
    fn default() -> SessionTimeout {
        SessionTimeout { at_least_ns: 0, at_most_ns: i64::MAX, end: (-1, i64::MIN), read_ns: i64::MIN }
    }
}

/// A controller fences a broker soon after the timeout, and replicas read the record soon after that.
const PROMPT_NS: i64 = 1_000_000_000;
/// Replicas fetch the metadata log at least twice per second.
const LIVE_NS: i64 = 3_000_000_000;

impl SessionTimeout {
    /// Returns the session timeout: `assumed_ns`, unless the capture shows another one. If the timeout is only known to be longer
    /// than that, this is `i64::MAX`.
    pub fn limit_ns(&self, assumed_ns: i64) -> i64 {
        if self.at_least_ns >= assumed_ns { self.at_most_ns } else { self.at_most_ns.min(assumed_ns) }
    }

    /// A silence of this length did not end a session.
    pub fn survived_silence(&mut self, silence_ns: i64) {
        self.at_least_ns = self.at_least_ns.max(silence_ns).min(self.at_most_ns);
    }

    /// A session had ended after a silence of this length.
    pub fn ends_within(&mut self, silence_ns: i64) {
        self.at_most_ns = self.at_most_ns.min(silence_ns);
        self.at_least_ns = self.at_least_ns.min(self.at_most_ns);
    }

    /// The metadata log fenced a broker after a silence of this length.
    pub fn ends_after(&mut self, silence_ns: i64) {
        self.ends_within(silence_ns);
        self.survived_silence(silence_ns - PROMPT_NS);
    }

    /// A response of the leader contains the end of the metadata log.
    pub fn log_ends(&mut self, offset: i64, now_ns: i64) {
        if offset >= self.end.0 {
            self.end = (offset, now_ns);
        }
    }

    /// A replica fetches from this offset, so it has read all records before it.
    pub fn log_is_read(&mut self, offset: i64) {
        if offset >= self.end.0 {
            self.read_ns = self.read_ns.max(self.end.1);
        }
    }

    /// Returns whether the capture has the complete metadata log up to now.
    fn is_log_read(&self, now_ns: i64) -> bool {
        now_ns.saturating_sub(self.read_ns) <= LIVE_NS
    }

    /// Returns how long a broker was silent without being fenced, according to the metadata log.
    pub fn unfenced_ns(&self, since_ns: i64) -> i64 {
        self.read_ns.saturating_sub(since_ns).saturating_sub(PROMPT_NS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: i64 = 1_000_000_000;

    fn beat(second: i64) -> Heartbeat {
        Heartbeat { time_ns: second * S, epoch: 7, offset: 100, is_leaving: false }
    }

    /// A broker that is at work and sends a heartbeat every so many seconds, until this one.
    fn alive(every: i64, until: i64, timeout: &mut SessionTimeout) -> Heartbeats {
        let mut pulse = Heartbeats::new(beat(0));
        for second in (0..=until).step_by(every as usize) {
            pulse.beats(beat(second), timeout);
            pulse.answer(second * S, true);
        }
        pulse
    }

    #[test]
    fn a_broker_that_is_silent_too_long_is_likely_fenced() {
        let mut timeout = SessionTimeout::default();
        let pulse = alive(2, 20, &mut timeout);
        assert_eq!(
            [29, 30].map(|now| pulse.session_end(now * S, &timeout, 9 * S)),
            [None, Some(SessionEnd::Silent(9 * S))]
        );
    }

    #[test]
    fn a_broker_with_rare_heartbeats_is_not_fenced() {
        let mut timeout = SessionTimeout::default();
        assert_eq!(
            Heartbeats::new(beat(0)).session_end(10 * S, &timeout, 9 * S),
            None,
            "how often it does is not known yet"
        );
        let pulse = alive(10, 40, &mut timeout);
        assert_eq!([50, 60, 61].map(|now| pulse.session_end(now * S, &timeout, 9 * S).is_some()), [false, false, true]);
    }

    #[test]
    fn the_log_reveals_the_session_timeout() {
        let mut timeout = SessionTimeout::default();
        let mut pulse = alive(2, 20, &mut timeout);
        pulse.fence(99, 38 * S, &mut timeout);
        assert_eq!(pulse.session_end(28 * S, &timeout, 9 * S), None, "an old record that is read late");
        pulse.fence(101, 38 * S, &mut timeout);
        assert_eq!(pulse.session_end(38 * S, &timeout, 9 * S), Some(SessionEnd::Logged(101)));
        assert_eq!(timeout.limit_ns(9 * S), 18 * S);
        pulse.beats(beat(40), &mut timeout);
        assert_eq!(
            [50, 59].map(|now| pulse.session_end(now * S, &timeout, 9 * S)),
            [None, Some(SessionEnd::Silent(18 * S))]
        );
    }

    #[test]
    fn the_log_can_disprove_a_timeout() {
        let mut timeout = SessionTimeout::default();
        let mut pulse = alive(2, 20, &mut timeout);
        timeout.log_ends(200, 34 * S);
        timeout.log_is_read(200);
        assert_eq!(pulse.session_end(35 * S, &timeout, 9 * S), None);
        pulse.beats(beat(35), &mut timeout);
        assert_eq!(timeout.limit_ns(9 * S), i64::MAX, "it is longer than 13 s");
    }

    #[test]
    fn a_requested_fence_does_not_reveal_the_timeout() {
        let mut timeout = SessionTimeout::default();
        let mut pulse = alive(2, 20, &mut timeout);
        pulse.beats(Heartbeat { is_leaving: true, ..beat(22) }, &mut timeout);
        pulse.fence(101, 27 * S, &mut timeout);
        assert_eq!(timeout.limit_ns(9 * S), 9 * S);
    }

    #[test]
    fn assumptions_hold_until_the_capture_disproves_them() {
        let mut timeout = SessionTimeout::default();
        assert_eq!(timeout.limit_ns(9 * S), 9 * S);
        timeout.survived_silence(8 * S);
        timeout.ends_within(16 * S);
        assert_eq!(timeout.limit_ns(9 * S), 9 * S, "it fits both");
        timeout.survived_silence(12 * S);
        assert_eq!(timeout.limit_ns(9 * S), 16 * S);
        timeout.ends_within(6 * S);
        assert_eq!(timeout.limit_ns(9 * S), 6 * S, "the end of a session is seen, its life is guessed");
    }

    #[test]
    fn a_longer_wait_alone_sets_no_limit() {
        let mut timeout = SessionTimeout::default();
        timeout.survived_silence(30 * S);
        assert_eq!(timeout.limit_ns(9 * S), i64::MAX);
        timeout.ends_after(45 * S);
        assert_eq!(timeout.limit_ns(9 * S), 45 * S);
    }

    #[test]
    fn fencing_reveals_the_session_timeout() {
        let mut timeout = SessionTimeout::default();
        timeout.ends_after(18 * S);
        assert_eq!(timeout.limit_ns(9 * S), 18 * S);
        let mut timeout = SessionTimeout::default();
        timeout.ends_after(9 * S + 50_000_000);
        assert_eq!(timeout.limit_ns(9 * S), 9 * S);
    }

    #[test]
    fn the_log_is_evidence_as_far_as_it_was_read() {
        let mut timeout = SessionTimeout::default();
        assert!(timeout.unfenced_ns(0) < 0, "nobody reads it");
        timeout.log_ends(100, 20 * S);
        timeout.log_is_read(90);
        assert!(timeout.unfenced_ns(0) < 0, "the replica is behind");
        timeout.log_is_read(100);
        assert_eq!(timeout.unfenced_ns(5 * S), 14 * S);
    }
}
