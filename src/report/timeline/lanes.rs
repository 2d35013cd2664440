//! The lanes: what each controller, broker and group was when. Each message marks its interval with the last known state of its sender.

use foldhash::{HashMap, HashSet};
use hashlink::LinkedHashMap;

use super::owner::{AffectedParties, LaneOwner, TrackKey};
use super::{Lane, LaneSegment, LaneState, MAX_LANES};
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::Direction;
use crate::bytes::series::{StateSummary, TimeGrid, TimeSeries, merge_into};
use crate::bytes::time::Timestamp;
use crate::report::entry::MAX_ENTRIES_SHOWN;
use crate::report::rows::Rows;
use crate::report::selection::TappedPdu;
use crate::report::verdict::Causes;
use crate::state::State;
use crate::state::changes::{BrokerChange, Change};
use crate::state::connection::Requester;
use crate::state::group::GroupState;

/// The maximum number of senders that are followed.
const MOST_TRACKS: usize = 3_000;

/// What is known of a sender.
#[derive(Debug)]
struct Track {
    sender: TrackKey,
    /// Where it answers.
    address: Option<Endpoint>,
    state: LaneState,
    marks: TimeSeries<StateSummary<LaneState>>,
}

/// The state in each interval, if there is one.
type IntervalStates = Vec<Option<StateSummary<LaneState>>>;

/// All senders.
#[derive(Debug, Default)]
pub(super) struct LaneBuilder {
    tracks: Rows<TrackKey, Track, MOST_TRACKS>,
}

impl LaneBuilder {
    fn track(&mut self, sender: TrackKey) -> &mut Track {
        let address = if let TrackKey::Server(address) = sender {
            Some(address)
        } else {
            None
        };
        self.tracks.get_or_insert_with(sender, || Track {
            sender,
            address,
            state: LaneState::Active,
            marks: TimeSeries::default(),
        })
    }

    fn mark(&mut self, sender: TrackKey, time: Timestamp) {
        let track = self.track(sender);
        track.marks.add(time, StateSummary::new(track.state));
    }

    /// Counts a PDU.
    pub(super) fn add_pdu(&mut self, seen: &TappedPdu, state: &State) {
        let [node, server] = seen.nodes(state);
        let time = seen.frame_ref.time;
        let is_request = seen.direction == Direction::Request;
        if let Some(node) = node.filter(|_| is_request && seen.is_replication()) {
            self.track(TrackKey::Node(node)).state = LaneState::Follower;
        }
        // A node that starts reads all that the log has ever said of a broker. Only the last of it counts.
        let changed: Vec<TrackKey> = state
            .changes
            .caused_by(seen.id)
            .filter_map(|(_, it)| self.change(it, seen, state))
            .collect();
        changed.into_iter().for_each(|sender| self.mark(sender, time));
        match (seen.requester(state), server) {
            (Some(Requester::Node(node)), _) if is_request => self.mark(TrackKey::Node(node), time),
            (Some(Requester::Broker(process)), _) if is_request => self.mark(TrackKey::Process(process), time),
            (_, Some(server)) if !is_request => {
                self.track(TrackKey::Node(server)).address = Some(seen.server);
                self.mark(TrackKey::Node(server), time);
            }
            (_, None) if !is_request => {
                let state = if seen.traffic.error.is_some() {
                    LaneState::Errors
                } else {
                    LaneState::Active
                };
                self.track(TrackKey::Server(seen.server))
                    .marks
                    .add(time, StateSummary::new(state));
            }
            _ => {}
        }
        seen.group(state)
            .into_iter()
            .for_each(|group| _ = self.track(TrackKey::Group(group)));
    }

    /// Gives a sender the state that a change tells, and returns it.
    fn change(&mut self, change: Change, seen: &TappedPdu, state: &State) -> Option<TrackKey> {
        let [node, server] = seen.nodes(state);
        let member = |id| {
            Some(TrackKey::Node(
                state
                    .quorum_nodes
                    .find(state.quorum_nodes.get(node.or(server)?)?.cluster, id)?,
            ))
        };
        let (sender, new) = match change {
            Change::RegistrationRequested(process) => (TrackKey::Process(process), LaneState::Registering),
            Change::RegistrationAccepted(process) => (TrackKey::Process(process), LaneState::Fenced),
            Change::RegistrationRejected { process, .. } => (TrackKey::Process(process), LaneState::Rejected),
            Change::Broker(_, what) => (
                TrackKey::Process(seen.changed_process(change, state)?),
                of_broker(what)?,
            ),
            Change::VoteRequested(_) => (TrackKey::Node(node?), LaneState::Candidate),
            Change::LeaderResigned { node } => (member(node)?, LaneState::Resigned),
            Change::LeaderElected { node, before, .. } => {
                let deposed = before.and_then(member).and_then(|before| self.tracks.get_mut(&before));
                deposed
                    .filter(|it| it.state == LaneState::Leader)
                    .into_iter()
                    .for_each(|it| it.state = LaneState::Active);
                (member(node)?, LaneState::Leader)
            }
            _ => return None,
        };
        let track = self.track(sender);
        // A refused broker tries again and again.
        track.state = if (track.state, new) == (LaneState::Rejected, LaneState::Registering) {
            track.state
        } else {
            new
        };
        Some(sender)
    }

    /// The groups that were seen.
    pub(super) fn groups(&self) -> impl Iterator<Item = Name> {
        self.tracks.in_order().filter_map(|it| {
            if let TrackKey::Group(group) = it.sender {
                Some(group)
            } else {
                None
            }
        })
    }

    /// The lanes, and the number of those that have no room.
    pub(super) fn build(&self, grid: TimeGrid, [problems, resolved, _]: &Causes, state: &State) -> (Vec<Lane>, u64) {
        let hit = [problems, resolved].map(|causes| {
            causes
                .iter()
                .take(MAX_ENTRIES_SHOWN)
                .map(|cause| AffectedParties::of(cause))
                .collect::<Vec<_>>()
        });
        let lane = |(owner, tracks): (LaneOwner, Vec<&Track>)| {
            let [problems, resolved] = hit.each_ref().map(|all| {
                (0..)
                    .zip(all)
                    .filter(|(_, parties)| parties.contains(owner, tracks.iter().filter_map(|it| it.address)))
                    .map(|(place, _)| place)
                    .collect()
            });
            let phases = phases(&states(owner, &tracks, grid, state), grid);
            (
                owner,
                Lane {
                    name: owner.name(state),
                    phases,
                    problems,
                    resolved,
                },
            )
        };
        let mut all: Vec<(LaneOwner, Lane)> = self.by_owner(state).into_iter().map(lane).collect();
        let left_out = all.len().saturating_sub(MAX_LANES) as u64 + self.tracks.evicted();
        all.sort_by_key(|(owner, lane)| (lane.problems.is_empty(), lane.resolved.is_empty(), *owner));
        all.truncate(MAX_LANES);
        all.sort_by_key(|(owner, _)| *owner);
        (all.into_iter().map(|(_, lane)| lane).collect(), left_out)
    }

    /// The tracks of each lane. The address of a broker, and a process whose listener is unknown, join a lane with their id.
    fn by_owner(&self, state: &State) -> LinkedHashMap<LaneOwner, Vec<&Track>> {
        // Not each connection tells which node answers.
        let nodes = self
            .tracks
            .in_order()
            .filter(|it| matches!(it.sender, TrackKey::Node(_)));
        let has_several_clusters = state.has_several_clusters();
        let of_nodes: HashSet<TrackKey> = nodes.filter_map(|it| Some(TrackKey::Server(it.address?))).collect();
        let owned = self
            .tracks
            .in_order()
            .filter(|track| !of_nodes.contains(&track.sender))
            .filter_map(|track| Some((LaneOwner::of(track.sender, state, has_several_clusters)?, track)));
        let owned: Vec<(LaneOwner, &Track)> = owned.collect();
        let mut listeners = HashMap::default();
        for (owner, _) in &owned {
            if let LaneOwner::Broker(id, Some(listener)) = owner {
                listeners.entry(*id).or_insert(*listener);
            }
        }
        let mut all = LinkedHashMap::<LaneOwner, Vec<&Track>>::new();
        for (owner, track) in owned {
            let owner = if let LaneOwner::Broker(id, None) = owner {
                LaneOwner::Broker(id, listeners.get(&id).copied())
            } else {
                owner
            };
            all.entry(owner).or_insert_with(Vec::new).push(track);
        }
        all
    }
}

const fn of_broker(change: BrokerChange) -> Option<LaneState> {
    use BrokerChange::*;
    Some(match change {
        CatchingUp | StillFenced | Fenced | RegisteredInLog { .. } | FencingInLog { is_fenced: true, .. } => {
            LaneState::Fenced
        }
        Unfenced | FencingInLog { is_fenced: false, .. } => LaneState::Running,
        ShutdownRequested | ShutdownInLog { .. } => LaneState::ShuttingDown,
        ShutdownGranted | UnregisteredInLog { .. } => LaneState::Gone,
        FirstHeartbeat { .. } => return None,
    })
}

const fn of_group(state: GroupState) -> LaneState {
    match state {
        GroupState::Empty => LaneState::Empty,
        GroupState::Stable => LaneState::Stable,
        GroupState::Rebalancing => LaneState::Rebalancing,
        GroupState::WaitingForTopics => LaneState::WaitingForTopics,
    }
}

/// The state of an owner in each interval. What an address answers only counts where nothing else is known of its broker.
fn states(owner: LaneOwner, tracks: &[&Track], grid: TimeGrid, state: &State) -> Vec<Option<LaneState>> {
    let [mut own, mut of_servers]: [IntervalStates; 2] = [vec![None; grid.len], vec![None; grid.len]];
    for track in tracks {
        let (marks, all): (IntervalStates, _) = match track.sender {
            TrackKey::Group(group) => (marks_of_group(group, grid, state), &mut own),
            TrackKey::Server(_) => (track.marks.resample(grid), &mut of_servers),
            TrackKey::Node(_) | TrackKey::Process(_) => (track.marks.resample(grid), &mut own),
        };
        all.iter_mut()
            .zip(marks)
            .filter_map(|(known, mark)| Some((known, mark?)))
            .for_each(|(known, mark)| merge_into(known, mark));
    }
    let [own, of_servers] =
        [own, of_servers].map(|marks| without_pauses(&marks, (owner.pause().0 / grid.step.0) as usize + 1));
    own.into_iter()
        .zip(of_servers)
        .map(|(own, of_server)| own.or(of_server))
        .collect()
}

fn marks_of_group(group: Name, grid: TimeGrid, state: &State) -> IntervalStates {
    let course = state.groups.get(&group).and_then(|group| group.history.as_ref());
    let stays = course.into_iter().flat_map(|course| course.states.resample(grid));
    stays
        .map(|stay| {
            stay.map(|it| StateSummary {
                max: of_group(it.max),
                last: of_group(it.last),
            })
        })
        .collect()
}

/// Lets a state go on through a pause of at most so many intervals, or for good if it needs no messages.
fn without_pauses(marks: &IntervalStates, pause: usize) -> Vec<Option<LaneState>> {
    let mut states = Vec::with_capacity(marks.len());
    for run in marks.chunk_by(|_, next| next.is_none()) {
        let is_pause = run.len() - 1 <= pause && states.len() + run.len() < marks.len();
        let goes_on = run[0].and_then(|stay| match stay.last {
            LaneState::Fenced | LaneState::Gone | LaneState::Empty => Some(stay.last),
            LaneState::Errors => is_pause.then_some(LaneState::Active),
            state => is_pause.then_some(state),
        });
        // If a greater state hides the last one, that gets the next interval, or the very last one.
        let hidden = run[0].filter(|stay| stay.last != stay.max).map(|stay| stay.last);
        states.push(
            hidden
                .filter(|_| states.len() + 1 == marks.len())
                .or(run[0].map(|stay| stay.max)),
        );
        states.extend((1..run.len()).map(|place| goes_on.or(hidden.filter(|_| place == 1))));
    }
    states
}

fn phases(states: &[Option<LaneState>], grid: TimeGrid) -> Vec<LaneSegment> {
    let mut end = 0;
    let phase = |run: &[Option<LaneState>]| {
        end += run.len();
        Some(LaneSegment {
            state: run[0]?,
            start: grid.start_of(end - run.len()),
            end: grid.start_of(end),
        })
    };
    states.chunk_by(|one, next| one == next).filter_map(phase).collect()
}
