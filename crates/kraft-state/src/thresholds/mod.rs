//! The durations and counts by which health is judged and causes are recognized, each with its reason.
//! Those that the transport layer needs, too, are defined in [`kraft_net::thresholds`].

pub use kraft_net::thresholds::{LATE_RESPONSE, MAX_NORMAL_WAIT, SHORTEST_CONNECT_TIMEOUT, TRANSIT};
use kraft_protocol::util::TimeDelta;

/// A failure or a traffic pattern is sustained if it lasts this long. A shorter episode counts as a blip. Normal elections,
/// leader changes and rebalances take less time.
pub const MIN_SUSTAINED_TIME: TimeDelta = TimeDelta::from_secs(5);

/// An observation, such as a failure or a fetch, is out of date after this time. Clients and nodes retry at shorter
/// intervals, so a condition that still holds would have been seen again.
pub const STALE: TimeDelta = TimeDelta::from_secs(10);

/// After this time without a failure, the next one belongs to another incident.
pub const QUIET: TimeDelta = TimeDelta::from_secs(15);

/// A component that has not worked for this long has a problem. If it then recovers, the episode is still a warning.
pub const MIN_OUTAGE_TIME: TimeDelta = TimeDelta::from_secs(20);

/// A server responds within `request.timeout.ms` (30 s), if only with an error. Until then, a request is just pending.
pub const RESPONSE_TIMEOUT: TimeDelta = TimeDelta::from_secs(35);

/// A broker registers within this time. It gives up after a minute (`initial.broker.registration.timeout.ms`).
pub const REGISTRATION: TimeDelta = TimeDelta::from_secs(45);

/// After this time without a failure, the next failure starts a new episode. The interval between TCP's retransmissions
/// of a SYN grows to half of this time.
pub const EPISODE_GAP: TimeDelta = TimeDelta::from_secs(64);

/// Short episodes of slowness or retriable errors are no longer a warning if they have stopped this long before the end
/// of the capture.
pub const LONG_AGO: TimeDelta = TimeDelta::from_secs(60);

/// Repeated episodes are only counted together within this sliding window, so that rare blips in hours of healthy
/// traffic do not add up to a warning.
pub const WINDOW: TimeDelta = TimeDelta::from_secs(300);
/// The longest time until a leader drops a silent follower from the ISR: 1.5 times the default `replica.lag.time.max.ms`.
pub const MAX_ISR_SHRINK_DELAY: TimeDelta = TimeDelta::from_secs(45);

/// Episodes that begin within this time are one event, which has hit several connections or partitions.
pub const SAME_EVENT: TimeDelta = TimeDelta::from_secs(1);

/// A client that exits after it has retried for this long has given up.
pub const GIVING_UP: TimeDelta = TimeDelta::from_secs(4);

/// A Metadata response is out of date after this time.
pub const METADATA_AGE: TimeDelta = TimeDelta::from_secs(15);

/// The number of attempts, failures or episodes from which they count as a pattern and not as a coincidence.
pub const REPEATED: u32 = 3;

/// This many blips (brief episodes) within `WINDOW` are more than a restart or a rebalance causes.
pub const MANY_BLIPS: u32 = 10;

/// This many repeats of a normal step, such as an election or a rebalance, are a loop. A rolling restart of three
/// controllers brings three elections.
pub const MANY_REPEATS: u32 = 5;

/// If a client makes progress between the repeats of a step, the repeats only count as a loop if their mean interval is
/// at most this long. That excludes cron jobs, which run at most once a minute.
pub const LOOP_INTERVAL: TimeDelta = TimeDelta::from_secs(30);

/// A consumer that neither fetches nor commits for this long, while its log grows, is stuck. During a shorter pause, it
/// may just be processing records.
pub const LONG_STANDSTILL: TimeDelta = TimeDelta::from_secs(60);

/// The offsets and group members in a response to a monitoring tool count as current for this long. Most tools poll at
/// least once a minute.
pub const MONITORING_INTERVAL: TimeDelta = TimeDelta::from_secs(65);

/// A consumer that gets this many empty Fetch responses per second does not use long polls. With the shortest default of
/// `fetch.max.wait.ms`, 100 ms, it gets ten.
pub const BUSY_POLLING_RATE: u32 = 25;

/// A record that is delivered this often is not being processed. It is the default delivery limit of share groups.
pub const MANY_DELIVERIES: u32 = 5;

/// A group has stopped committing after this many of its own commit intervals.
pub const MISSED_COMMITS: u32 = 3;

/// A request without a response for this long is considered to hang. A healthy broker responds much sooner, unless the
/// request asks it to wait. Clients only give up after `request.timeout.ms` (30 s).
pub const HANG: TimeDelta = TimeDelta::from_secs(10);

/// A restart takes up to ten seconds on a busy machine. After this time, a server is considered down.
pub const RESTART: TimeDelta = TimeDelta::from_secs(11);

/// A broker that requests a shutdown within this time after it was first unfenced has not completed its start. A broker
/// only opens its listeners after it is unfenced, so its start can still fail at that point.
pub const FAILED_START: TimeDelta = TimeDelta::from_secs(1);

/// Two gaps between heartbeats that differ by less than this come from the same timer.
pub(crate) const HEARTBEAT_JITTER: TimeDelta = TimeDelta::from_millis(500);

/// A supposed controller address is considered wrong after connections to it have failed for this long. If they are
/// refused, this only applies when all controllers are known and none has that address.
pub const WRONG_ADDRESS: TimeDelta = TimeDelta::from_secs(8);

/// Kafka's nodes retry a connection every half second. Attempts at a slower pace come from another program.
pub const NODE_RETRY_INTERVAL: TimeDelta = TimeDelta::from_millis(700);

/// A client that waits for a broker requests metadata more often than this. A health check is slower.
pub const BOOTSTRAP_INTERVAL: TimeDelta = TimeDelta::from_millis(2500);

/// A producer that waits for metadata asks at least this often on average. Libraries back off for at most a second
/// (`retry.backoff.max.ms`).
pub const METADATA_RETRY_INTERVAL: TimeDelta = TimeDelta::from_millis(1250);

/// Monitoring tools poll at most once a second. The mean interval of a timer may be slightly shorter.
pub const SHORTEST_MONITORING_INTERVAL: TimeDelta = TimeDelta::from_millis(980);

/// A voter without a leader stops fetching within this time, in order to request votes.
pub const VOTER_SILENCE: TimeDelta = TimeDelta::from_secs(3);

/// Java clients give up a new connection after this time or later (`socket.connection.setup.timeout.ms`, with jitter).
pub const CONNECT_TIMEOUT: TimeDelta = TimeDelta::from_millis(7500);

/// A client that has timed out reconnects within this time. A program that was stopped takes longer to come back.
pub const RECONNECT: TimeDelta = TimeDelta::from_millis(1200);

/// A broker delays the response to a failed authentication by 100 ms (`connection.failed.authentication.delay.ms`).
pub const FAILED_AUTHENTICATION_DELAY: TimeDelta = TimeDelta::from_millis(90);

/// A broker closes the connection within this time after it has rejected an authentication.
pub const CLOSE_AFTER_REJECTION: TimeDelta = TimeDelta::from_millis(100);

/// The minimum duration of traffic from which performance is judged. A shorter period only shows a client's startup.
pub const SHORTEST_BREAKDOWN: TimeDelta = TimeDelta::from_secs(2);

/// The length of the windows in which performance is judged, in addition to the whole capture.
pub(crate) const LATENCY_WINDOW: TimeDelta = TimeDelta::from_secs(10);

/// A slow period in an otherwise healthy capture counts if it lasts this long. A single slow window is a hiccup.
pub const MIN_SLOW_PERIOD: TimeDelta = TimeDelta::from_secs(15);

/// The round-trip time from which a broker counts as far away. With a shorter round trip, a small socket buffer
/// costs little.
pub const FAR: TimeDelta = TimeDelta::from_millis(5);

/// The number of occurrences from which something counts as the regular behavior of a client.
pub const OFTEN: u32 = 20;

/// A producer that waits for the response to each record only counts as slowed down if a record takes at least this
/// long on average.
pub const SLOW_RECORD: TimeDelta = TimeDelta::from_millis(10);

/// Retransmissions hold a client up if they cost this much time in all.
pub const COSTLY_LOSS: TimeDelta = TimeDelta::from_millis(500);

/// People notice if a producer holds records back for this long. The default `linger.ms` is 5.
pub const LONG_LINGER: TimeDelta = TimeDelta::from_millis(500);

/// A client that requests metadata at shorter intervals than this does not cache it.
pub const METADATA_STORM_INTERVAL: TimeDelta = TimeDelta::from_millis(200);

/// Within this time after the session timeout, the controller has fenced the broker and replicas have fetched the
/// record.
pub(crate) const FENCING_DELAY: TimeDelta = TimeDelta::from_secs(1);

/// The captured metadata log counts as current for this long. Replicas fetch it at least twice per second.
pub(crate) const MAX_LOG_AGE: TimeDelta = TimeDelta::from_secs(3);

/// An abnormally long pause between two fetches. A node fetches the log at least twice per second, because the leader
/// responds after 500 ms at the latest.
pub const LONG_FETCH_PAUSE: TimeDelta = TimeDelta::from_secs(8);

/// An administrator who removes a controller from the voters usually stops it within this time.
pub(crate) const STOP_AFTER_REMOVAL: TimeDelta = TimeDelta::from_secs(5);

/// A quorum that has no leader for this long has probably lost its majority. An election normally takes one or two
/// seconds, sometimes several rounds (`controller.quorum.election.timeout.ms` is 1 s, and
/// `controller.quorum.fetch.timeout.ms` is 2 s).
pub(crate) const MAX_ELECTION_TIME: TimeDelta = TimeDelta::from_secs(10);

/// Replaces `MAX_ELECTION_TIME` if so many voters are silent that the others are not a majority.
pub(crate) const MAX_ELECTION_TIME_WITHOUT_MAJORITY: TimeDelta = TimeDelta::from_secs(4);

/// A running node fetches within this time: it does so at least twice per second.
pub(crate) const MAX_FETCH_INTERVAL: TimeDelta = TimeDelta::from_secs(1);

/// A snapshot transfer that takes this long is reported.
pub const SLOW_SNAPSHOT: TimeDelta = TimeDelta::from_secs(30);

/// A controller that has not responded for this long is not the active one. Brokers send a heartbeat every two seconds.
pub(crate) const MAX_ACTIVE_CONTROLLER_SILENCE: TimeDelta = TimeDelta::from_secs(20);

/// A client resolves the name of a broker within this time after it has received the address.
pub(crate) const MAX_LOOKUP_DELAY: TimeDelta = TimeDelta::from_secs(1);

/// A resolver tries its next search domain within this time.
pub const MAX_SEARCH_DOMAIN_DELAY: TimeDelta = TimeDelta::from_millis(500);

/// A broker without a heartbeat response for this long has missed one. It sends a heartbeat every two seconds
/// (`broker.heartbeat.interval.ms`).
pub(crate) const MISSED_RESPONSE: TimeDelta = TimeDelta::from_secs(3);

/// A healthy broker finds the active controller in less than this time.
pub(crate) const MAX_DISCOVERY_TIME: TimeDelta = TimeDelta::from_secs(1);

/// A queue or service time that people notice. A broker without load takes a few milliseconds.
pub const NOTICEABLE_DELAY: TimeDelta = TimeDelta::from_millis(100);

/// The number of records by which consumer lag must increase to count as growing. The lag fluctuates by smaller amounts
/// with each batch or transaction marker.
pub(crate) const ADDED_LAG: u32 = 10;

/// A lag that has grown by this many records is large enough to predict the wait from the consumer's rate.
pub(crate) const LARGE_LAG: u32 = 100;

/// A lag only matters if records are seen waiting for this long. That is more than a usual commit interval or rebalance.
pub(crate) const LONG_WAIT: TimeDelta = TimeDelta::from_secs(6);

/// A producer that sends its next request within this time after a response has waited for that response.
pub(crate) const IMMEDIATE_SEND: TimeDelta = TimeDelta::from_millis(10);

/// A producer holds a record back if the record is at least this old when it is sent.
pub(crate) const MIN_LINGER: TimeDelta = TimeDelta::from_millis(50);

/// A consumer that pauses this long after it has received records is busy with them. An idle one fetches again at once, or
/// after librdkafka's backoff of one second.
pub(crate) const BUSY_PAUSE: TimeDelta = TimeDelta::from_millis(1500);

/// Kafka 4 rejects records whose timestamp is further ahead than this, unless `message.timestamp.after.max.ms` is raised.
pub const MAX_TIMESTAMP_LEAD: TimeDelta = TimeDelta::from_secs(3600);
