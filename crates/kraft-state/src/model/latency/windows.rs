//! The measurements of each client in short windows, so that healthy time does not dilute a slow period.
//!
//! The diagnosis decides whether a client was held up in a window. Consecutive such windows form a [`SlowPeriod`], which
//! has its own sums. A window begins with an exchange of its client, so other traffic does not affect it.

use std::collections::{BTreeMap, VecDeque};

use foldhash::HashMap;
use kraft_protocol::util::{BoundedMap, Cache, PduId, PduRef, Timestamp, limits};

use super::breakdown::{BreakdownKey, LatencyBreakdown};
use super::patterns::ClientPatterns;
use crate::facts::ClientKey;
use crate::model::occurrences::Occurrences;
use crate::thresholds::{LATENCY_WINDOW, MIN_SLOW_PERIOD, MIN_SUSTAINED_TIME};

/// The maximum number of open windows. Beyond it, the oldest end early.
const MAX_WINDOWS: usize = 10_000;
/// The maximum number of breakdowns of one client in a window or period.
const MAX_BREAKDOWNS: usize = 1_000;

/// The measurements of one client during a part of the capture.
#[derive(Clone, Debug)]
pub struct ClientSums {
    /// The client that has sent the requests.
    pub client: ClientKey,
    /// The messages that have completed an exchange.
    pub exchanges: Occurrences<PduRef>,
    /// The breakdowns, sorted by server and role.
    pub breakdowns: Vec<(BreakdownKey, LatencyBreakdown)>,
    /// The request patterns.
    pub patterns: ClientPatterns,
}

impl ClientSums {
    /// Counts an exchange, and returns the breakdown to which it has to be added. Returns `None` if there are too many.
    pub(crate) fn breakdown_for(&mut self, key: BreakdownKey, at: PduRef) -> Option<&mut LatencyBreakdown> {
        self.exchanges.record(at);
        let index = match self
            .breakdowns
            .binary_search_by_key(&(key.server, key.role), |(own, _)| (own.server, own.role))
        {
            Ok(index) => index,
            Err(_) if self.breakdowns.len() == MAX_BREAKDOWNS => return None,
            Err(index) => {
                self.breakdowns.reserve_exact(1);
                self.breakdowns.insert(index, (key, LatencyBreakdown::new(at)));
                index
            }
        };
        Some(&mut self.breakdowns[index].1)
    }

    /// Whether a window has enough traffic to show that its client is no longer held up.
    fn is_conclusive(&self) -> bool {
        self.exchanges.duration() >= MIN_SUSTAINED_TIME
    }
}

/// Consecutive windows in which a client was held up.
#[derive(Clone, Copy, Debug)]
pub struct SlowPeriod<'a> {
    /// The sums of those windows.
    pub sums: &'a ClientSums,
    /// Whether the client has gone on without being held up.
    pub has_ended: bool,
}

/// The windows and the slow periods of all clients.
#[derive(Debug, Default)]
pub struct LatencyWindows {
    open: HashMap<ClientKey, ClientSums>,
    /// The start and the client of each open window, oldest first.
    starts: VecDeque<(Timestamp, ClientKey)>,
    /// For each client that was held up in its last window, the sums of its period so far, including its open window.
    growing: Cache<ClientKey, ClientSums, { limits::SLOW_PERIODS }>,
    /// The sums of each period at the end of its last slow window, and whether it has ended. The key is its start.
    pub(crate) periods: BoundedMap<PduId, (ClientSums, bool), { limits::SLOW_PERIODS }>,
}

impl LatencyWindows {
    /// The sums to which an exchange of a client has to be added. Opens a window if it has none.
    pub(crate) fn sums_of(&mut self, client: ClientKey, at: PduRef) -> impl Iterator<Item = &mut ClientSums> {
        let window = self.open.entry(client).or_insert_with(|| {
            self.starts.push_back((at.time, client));
            let has_paused = |period: &ClientSums| (at.time - period.exchanges.last.time).abs() > LATENCY_WINDOW;
            if self.growing.get(&client).is_some_and(has_paused) {
                self.growing.remove(&client);
            }
            ClientSums {
                client,
                exchanges: Occurrences::empty_at(at),
                breakdowns: Vec::new(),
                patterns: ClientPatterns::default(),
            }
        });
        self.growing.get_mut(&client).into_iter().chain([window])
    }

    /// Removes the oldest window if it is over. The caller has to judge and [finish](Self::finish) it.
    #[inline]
    pub fn take_due(&mut self, now: Timestamp) -> Option<ClientSums> {
        let &(start, client) = self.starts.front()?;
        if (now - start).abs() < LATENCY_WINDOW && self.starts.len() <= MAX_WINDOWS {
            return None;
        }
        self.starts.pop_front();
        self.open.remove(&client)
    }

    /// Begins, extends or ends the slow period of a window's client.
    pub fn finish(&mut self, window: ClientSums, is_held_up: bool) {
        if is_held_up {
            let period = self.growing.get_or_insert_with(window.client, || window);
            if period.exchanges.duration() >= MIN_SLOW_PERIOD {
                self.periods.insert(period.exchanges.first.pdu, (period.clone(), false));
            }
        } else if let Some(period) = self.growing.remove(&window.client)
            && let Some((_, has_ended)) = self.periods.get_mut(&period.exchanges.first.pdu)
        {
            *has_ended = window.is_conclusive();
        }
    }

    /// The slow periods in capture order, as if the open windows ended now. `is_held_up` judges those windows.
    pub fn slow_periods(&self, is_held_up: impl Fn(&ClientSums) -> bool) -> impl Iterator<Item = SlowPeriod<'_>> {
        let mut periods = BTreeMap::new();
        for (start, (sums, has_ended)) in self.periods.iter() {
            periods.insert(
                start,
                SlowPeriod {
                    sums,
                    has_ended: *has_ended,
                },
            );
        }
        for (client, sums) in self.growing.iter() {
            let Some(window) = self.open.get(&client) else { continue };
            let start = sums.exchanges.first.pdu;
            if is_held_up(window) {
                periods.insert(start, SlowPeriod { sums, has_ended: false });
            } else if let Some(period) = periods.get_mut(&start) {
                period.has_ended = window.is_conclusive();
            }
        }
        periods.into_values()
    }
}
