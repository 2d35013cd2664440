//! Builds the lanes, which show the state of each controller, broker and group over time.
//!
//! Each message marks its interval with the last known state of its sender. The samples of one sender form a track, and
//! one or more tracks form a lane.

use foldhash::{HashMap, HashSet};
use hashlink::LinkedHashMap;
use kraft_diagnosis::{Diagnosis, EntryGroup};
use kraft_protocol::util::{
    Direction, Endpoint, Name, OrderBy, StateSummary, TimeGrid, TimeSeries, Timestamp, merge_into,
};
use kraft_state::{BrokerChange, Change, GroupState, QuorumNodeId, Requester, State};

use super::owner::{AffectedParties, LaneOwner, TrackKey};
use crate::data::entry::MAX_ENTRIES_SHOWN;
use crate::data::timeline::{Lane, LaneSegment, LaneState, MAX_LANES};
use crate::sections::rows::Rows;
use crate::select::scope::{Labels, Scope};
use crate::select::selection::TappedPdu;

/// The maximum number of senders that are tracked.
const MAX_TRACKS: usize = 3_000;

/// The states of one sender over time.
#[derive(Debug)]
struct Track {
    key: TrackKey,
    /// The address from which the sender responds.
    address: Option<Endpoint>,
    current_state: LaneState,
    samples: TimeSeries<StateSummary<LaneState>>,
}

/// The states in each interval of a grid. `None` for an interval without messages.
type IntervalStates = Vec<Option<StateSummary<LaneState>>>;

/// Collects the tracks of all senders.
#[derive(Debug, Default)]
pub(super) struct LaneBuilder {
    tracks: Rows<TrackKey, Track, MAX_TRACKS>,
}

impl LaneBuilder {
    /// The track of a sender, which is created if it is new.
    fn track(&mut self, key: TrackKey) -> &mut Track {
        let address = match key {
            TrackKey::Server(address) => Some(address),
            _ => None,
        };
        self.tracks.get_or_insert_with(key, || Track {
            key,
            address,
            current_state: LaneState::Active,
            samples: TimeSeries::default(),
        })
    }

    fn sample_current_state(&mut self, key: TrackKey, time: Timestamp) {
        let track = self.track(key);
        track.samples.add(time, StateSummary::new(track.current_state));
    }

    /// Applies the state changes in a PDU, and samples the state of its sender.
    pub(super) fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        let nodes = pdu.nodes(state);
        let time = pdu.frame_ref.time;
        if pdu.direction == Direction::Request
            && pdu.is_replication()
            && let Some(node) = nodes.client
        {
            self.track(TrackKey::Node(node)).current_state = LaneState::Follower;
        }

        // A node that starts up fetches the whole history of each broker from the metadata log. Only the final state
        // counts, so all changes are applied before anything is sampled.
        let mut changed = Vec::new();
        for (_, change) in state.timeline.changes.caused_by(pdu.id) {
            changed.extend(self.apply_change(change, pdu, state));
        }
        for key in changed {
            self.sample_current_state(key, time);
        }

        match pdu.direction {
            Direction::Request => match pdu.requester(state) {
                Some(Requester::Node(node)) => self.sample_current_state(TrackKey::Node(node), time),
                Some(Requester::Broker(process)) => self.sample_current_state(TrackKey::Process(process), time),
                None => {}
            },
            Direction::Response => self.sample_responder(pdu, nodes.server),
        }

        // The history of a group is in the state, so its track only has to exist.
        if let Some(group) = pdu.group(state) {
            self.track(TrackKey::Group(group));
        }
    }

    /// Samples the sender of a response: its quorum node if that is known, or else its address.
    fn sample_responder(&mut self, response: &TappedPdu, node: Option<QuorumNodeId>) {
        let time = response.frame_ref.time;
        if let Some(node) = node {
            self.track(TrackKey::Node(node)).address = Some(response.server);
            self.sample_current_state(TrackKey::Node(node), time);
            return;
        }
        let state = if response.traffic.error.is_some() {
            LaneState::Errors
        } else {
            LaneState::Active
        };
        let track = self.track(TrackKey::Server(response.server));
        track.samples.add(time, StateSummary::new(state));
    }

    /// Sets the state of the track that a change is about, and returns its key. Returns `None` if no track is affected.
    fn apply_change(&mut self, change: Change, pdu: &TappedPdu, state: &State) -> Option<TrackKey> {
        let nodes = pdu.nodes(state);
        let key_of_node_id = |id| {
            let known_node = state.cluster.quorum_nodes.get(nodes.client.or(nodes.server)?)?;
            state
                .cluster
                .quorum_nodes
                .find(known_node.cluster, id)
                .map(TrackKey::Node)
        };
        let (key, new_state) = match change {
            Change::RegistrationRequested(process) => (TrackKey::Process(process), LaneState::Registering),
            Change::RegistrationAccepted(process) => (TrackKey::Process(process), LaneState::Fenced),
            Change::RegistrationRejected { process, .. } => (TrackKey::Process(process), LaneState::Rejected),
            Change::Broker(_, broker_change) => {
                let process = pdu.changed_process(change, state)?;
                (TrackKey::Process(process), state_after(broker_change)?)
            }
            Change::VoteRequested(_) => (TrackKey::Node(nodes.client?), LaneState::Candidate),
            Change::LeaderResigned { node } => (key_of_node_id(node)?, LaneState::Resigned),
            Change::LeaderElected { node, before, .. } => {
                if let Some(old_leader) = before.and_then(key_of_node_id) {
                    self.end_leadership(old_leader);
                }
                (key_of_node_id(node)?, LaneState::Leader)
            }
            _ => return None,
        };

        let track = self.track(key);
        // A rejected broker keeps retrying, and stays rejected meanwhile.
        let is_retry = track.current_state == LaneState::Rejected && new_state == LaneState::Registering;
        if !is_retry {
            track.current_state = new_state;
        }
        Some(key)
    }

    fn end_leadership(&mut self, key: TrackKey) {
        if let Some(track) = self.tracks.get_mut(&key)
            && track.current_state == LaneState::Leader
        {
            track.current_state = LaneState::Active;
        }
    }

    /// The groups that have a track.
    pub(super) fn groups(&self) -> impl Iterator<Item = Name> {
        self.tracks.in_order().filter_map(|track| match track.key {
            TrackKey::Group(group) => Some(group),
            _ => None,
        })
    }

    /// Returns the lanes, and the number of further lanes that exceed the limits.
    pub(super) fn build(
        &self,
        grid: TimeGrid,
        diagnosis: &Diagnosis,
        scope: &Scope,
        state: &State,
    ) -> (Vec<Lane>, u64) {
        let problem_parties = parties_of_each(&diagnosis.problems, state);
        let warning_parties = parties_of_each(&diagnosis.warnings, state);
        let resolved_parties = parties_of_each(&diagnosis.resolved, state);

        let mut lanes = Vec::new();
        for (owner, tracks) in self.tracks_by_owner(state) {
            if matches!(owner, LaneOwner::Group(group) if !scope.contains(Labels::group(group))) {
                continue;
            }
            let lane = Lane {
                name: owner.name(state),
                phases: to_segments(&lane_states(owner, &tracks, grid, state), grid),
                problems: indexes_affecting(&problem_parties, owner, &tracks),
                warnings: indexes_affecting(&warning_parties, owner, &tracks),
                resolved: indexes_affecting(&resolved_parties, owner, &tracks),
            };
            lanes.push((owner, lane));
        }

        // Lanes with problems take precedence.
        let omitted = lanes.len().saturating_sub(MAX_LANES) as u64 + self.tracks.evicted();
        lanes.order_by(|(owner, lane)| {
            (
                lane.problems.is_empty(),
                lane.warnings.is_empty(),
                lane.resolved.is_empty(),
                *owner,
            )
        });
        lanes.truncate(MAX_LANES);
        lanes.order_by(|(owner, _)| *owner);
        (lanes.into_iter().map(|(_, lane)| lane).collect(), omitted)
    }

    /// Groups the tracks by lane.
    fn tracks_by_owner(&self, state: &State) -> LinkedHashMap<LaneOwner, Vec<&Track>> {
        // Not every connection reveals which quorum node responds, so a node may also have a track under its address.
        let node_addresses: HashSet<Endpoint> = self
            .tracks
            .in_order()
            .filter(|track| matches!(track.key, TrackKey::Node(_)))
            .filter_map(|track| track.address)
            .collect();

        let mut owned_tracks = Vec::new();
        let mut listeners = HashMap::default();
        for track in self.tracks.in_order() {
            if matches!(track.key, TrackKey::Server(address) if node_addresses.contains(&address)) {
                continue;
            }
            let Some(owner) = LaneOwner::of(track.key, state) else {
                continue;
            };
            if let LaneOwner::Broker(id, Some(listener)) = owner {
                listeners.entry(id).or_insert(listener);
            }
            owned_tracks.push((owner, track));
        }

        let mut by_owner = LinkedHashMap::<LaneOwner, Vec<&Track>>::new();
        for (mut owner, track) in owned_tracks {
            // The address of a broker, and a process whose listener is unknown, join the first lane with their id.
            if let LaneOwner::Broker(id, None) = owner {
                owner = LaneOwner::Broker(id, listeners.get(&id).copied());
            }
            by_owner.entry(owner).or_insert_with(Vec::new).push(track);
        }
        by_owner
    }
}

/// The affected parties for each entry that a list shows.
fn parties_of_each(groups: &[EntryGroup], state: &State) -> Vec<AffectedParties> {
    groups
        .iter()
        .take(MAX_ENTRIES_SHOWN)
        .map(|group| AffectedParties::of(group, state))
        .collect()
}

/// The indexes of the entries that affect a lane.
fn indexes_affecting(entries: &[AffectedParties], owner: LaneOwner, tracks: &[&Track]) -> Vec<usize> {
    let addresses = || tracks.iter().filter_map(|track| track.address);
    (0..entries.len())
        .filter(|index| entries[*index].contains(owner, addresses()))
        .collect()
}

/// The state of a broker after a change, or `None` if the change does not reveal it.
const fn state_after(change: BrokerChange) -> Option<LaneState> {
    use BrokerChange::*;
    Some(match change {
        CatchingUp | StillFenced | Fenced | RegisteredInLog { .. } | FencingInLog { is_fenced: true, .. } => {
            LaneState::Fenced
        }
        Unfenced | FencingInLog { is_fenced: false, .. } => LaneState::Running,
        ShutdownRequested | ShutdownInLog { .. } => LaneState::ShuttingDown,
        ShutdownGranted | UnregisteredInLog { .. } => LaneState::Gone,
        FirstHeartbeat { .. } | NewProcess | Restarted { .. } | UnchangedInLog => return None,
    })
}

const fn from_group_state(state: GroupState) -> LaneState {
    match state {
        GroupState::Empty | GroupState::Disconnected => LaneState::Empty,
        GroupState::Stable => LaneState::Stable,
        GroupState::Rebalancing => LaneState::Rebalancing,
        GroupState::WaitingForTopics => LaneState::WaitingForTopics,
    }
}

/// The state of a lane in each interval. Responses from an address count only where nothing else is known of its
/// broker.
fn lane_states(owner: LaneOwner, tracks: &[&Track], grid: TimeGrid, state: &State) -> Vec<Option<LaneState>> {
    let mut direct: IntervalStates = vec![None; grid.len];
    let mut by_address: IntervalStates = vec![None; grid.len];
    for track in tracks {
        match track.key {
            TrackKey::Group(group) => merge_samples(&mut direct, group_samples(group, grid, state)),
            TrackKey::Node(_) | TrackKey::Process(_) => merge_samples(&mut direct, track.samples.resample(grid)),
            TrackKey::Server(_) => merge_samples(&mut by_address, track.samples.resample(grid)),
        }
    }

    let max_gap = (owner.max_silence().0 / grid.step.0) as usize + 1;
    let direct = fill_gaps(&direct, max_gap);
    let by_address = fill_gaps(&by_address, max_gap);
    direct
        .into_iter()
        .zip(by_address)
        .map(|(direct, by_address)| direct.or(by_address))
        .collect()
}

fn merge_samples(merged: &mut IntervalStates, samples: IntervalStates) {
    for (slot, sample) in merged.iter_mut().zip(samples) {
        if let Some(sample) = sample {
            merge_into(slot, sample);
        }
    }
}

fn group_samples(group: Name, grid: TimeGrid, state: &State) -> IntervalStates {
    let Some(history) = state.groups.all.get(&group).and_then(|group| group.history.as_ref()) else {
        return Vec::new();
    };
    let convert = |sample: StateSummary<GroupState>| StateSummary {
        max: from_group_state(sample.max),
        last: from_group_state(sample.last),
    };
    history
        .states
        .resample(grid)
        .into_iter()
        .map(|sample| sample.map(convert))
        .collect()
}

/// Picks a state for each interval. A state continues through a gap of up to `max_gap` intervals without samples, or
/// through any gap if it is a state in which no messages are sent.
fn fill_gaps(samples: &IntervalStates, max_gap: usize) -> Vec<Option<LaneState>> {
    let mut states = Vec::with_capacity(samples.len());
    // Each run is a sample and the gap after it. Only the first run may lack the sample.
    for run in samples.chunk_by(|_, next| next.is_none()) {
        let run_end = states.len() + run.len();
        let Some(sample) = run[0] else {
            states.resize(run_end, None);
            continue;
        };
        let gap = run.len() - 1;
        let is_last_run = run_end == samples.len();

        // An interval shows its most important state. If that hides the last state, the latter gets the next interval,
        // or this one if there is no next.
        let is_final_interval = is_last_run && gap == 0;
        states.push(Some(if is_final_interval { sample.last } else { sample.max }));

        let state_in_gap = match sample.last {
            LaneState::Fenced | LaneState::Gone | LaneState::Empty => Some(sample.last),
            _ if gap > max_gap || is_last_run => None,
            LaneState::Errors => Some(LaneState::Active),
            state => Some(state),
        };
        if state_in_gap.is_none() && gap > 0 && sample.last != sample.max {
            states.push(Some(sample.last));
        }
        states.resize(run_end, state_in_gap);
    }
    states
}

/// Joins adjacent intervals with the same state.
fn to_segments(states: &[Option<LaneState>], grid: TimeGrid) -> Vec<LaneSegment> {
    let mut segments = Vec::new();
    let mut start = 0;
    for run in states.chunk_by(|state, next| state == next) {
        let end = start + run.len();
        if let Some(state) = run[0] {
            segments.push(LaneSegment {
                state,
                start: grid.start_of(start),
                end: grid.start_of(end),
            });
        }
        start = end;
    }
    segments
}
