//! The durations that both this crate and the diagnosis need. `kraft_state::thresholds` exports them with all others.

use kraft_protocol::util::TimeDelta;

/// A response is late if it takes this much longer than the wait that its request allows. A broker on a busy machine
/// needs up to a second.
pub const LATE_RESPONSE: TimeDelta = TimeDelta::from_secs(2);

/// A message crosses even a slow link within this time, and TCP has retransmitted a lost segment several times by then.
pub const TRANSIT: TimeDelta = TimeDelta::from_secs(5);

/// How long a normal wait may last before it is reported. This applies to records that wait for an application, and to
/// steps whose duration depends on the size of the cluster.
pub const MAX_NORMAL_WAIT: TimeDelta = TimeDelta::from_secs(30);

/// No client gives up a new connection sooner than this. KafkaJS has the shortest timeout, 1 s.
pub const SHORTEST_CONNECT_TIMEOUT: TimeDelta = TimeDelta::from_millis(900);
