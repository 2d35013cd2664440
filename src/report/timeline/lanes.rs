//! The lanes: what each controller, broker and group was when. Each message marks its interval with the last known state of its sender.

use foldhash::{HashMap, HashSet};
use hashlink::LinkedHashMap;

use super::owner::{Owner, Parties, Sender};
use super::{Lane, LaneState, MOST_LANES, Phase};
use crate::bytes::name::{Machine, Name};
use crate::bytes::pdu::Direction;
use crate::bytes::series::{Grid, Series, Stay, merge_into};
use crate::bytes::time::Timestamp;
use crate::report::entry::MOST_SHOWN;
use crate::report::rows::Rows;
use crate::report::selection::CountedPdu;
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
    sender: Sender,
    /// Where it answers.
    address: Option<Machine>,
    state: LaneState,
    marks: Series<Stay<LaneState>>,
}

/// The state in each interval, if there is one.
type Marks = Vec<Option<Stay<LaneState>>>;

/// All senders.
#[derive(Debug, Default)]
pub(super) struct Lanes {
    tracks: Rows<Sender, Track, MOST_TRACKS>,
}

impl Lanes {
    fn track(&mut self, sender: Sender) -> &mut Track {
        let address = if let Sender::Server(address) = sender { Some(address) } else { None };
        self.tracks.of(sender, || Track { sender, address, state: LaneState::Active, marks: Series::default() })
    }

    fn mark(&mut self, sender: Sender, time: Timestamp) {
        let track = self.track(sender);
        track.marks.add(time, Stay::of(track.state));
    }

    /// Counts a PDU.
    pub(super) fn count(&mut self, seen: &CountedPdu, state: &State) {
        let ([node, server], time) = (seen.nodes(state), seen.at.time);
        let is_request = seen.direction == Direction::Request;
        if let Some(node) = node.filter(|_| is_request && seen.is_replication()) {
            self.track(Sender::Node(node)).state = LaneState::Follower;
        }
        // A node that starts reads all that the log has ever said of a broker. Only the last of it counts.
        let changed: Vec<Sender> =
            state.changes.of(seen.id).filter_map(|(_, it)| self.change(it, seen, state)).collect();
        changed.into_iter().for_each(|sender| self.mark(sender, time));
        match (seen.requester(state), server) {
            (Some(Requester::Node(node)), _) if is_request => self.mark(Sender::Node(node), time),
            (Some(Requester::Broker(process)), _) if is_request => self.mark(Sender::Process(process), time),
            (_, Some(server)) if !is_request => {
                self.track(Sender::Node(server)).address = Some(seen.server);
                self.mark(Sender::Node(server), time);
            }
            (_, None) if !is_request => {
                let state = if seen.cargo.error.is_some() { LaneState::Errors } else { LaneState::Active };
                self.track(Sender::Server(seen.server)).marks.add(time, Stay::of(state));
            }
            _ => {}
        }
        seen.group(state).into_iter().for_each(|group| _ = self.track(Sender::Group(group)));
    }

    /// Gives a sender the state that a change tells, and returns it.
    fn change(&mut self, change: Change, seen: &CountedPdu, state: &State) -> Option<Sender> {
        let [node, server] = seen.nodes(state);
        let member = |id| Some(Sender::Node(state.members.find(state.members.get(node.or(server)?)?.cluster, id)?));
        let (sender, new) = match change {
            Change::Registers(process) => (Sender::Process(process), LaneState::Registering),
            Change::Accepted(process) => (Sender::Process(process), LaneState::Fenced),
            Change::Refused { process, .. } => (Sender::Process(process), LaneState::Refused),
            Change::Broker(_, what) => (Sender::Process(seen.changed_process(change, state)?), of_broker(what)?),
            Change::Canvasses(_) => (Sender::Node(node?), LaneState::Candidate),
            Change::Resigns { node } => (member(node)?, LaneState::Resigned),
            Change::Leads { node, before, .. } => {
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
        track.state =
            if (track.state, new) == (LaneState::Refused, LaneState::Registering) { track.state } else { new };
        Some(sender)
    }

    /// The groups that were seen.
    pub(super) fn groups(&self) -> impl Iterator<Item = Name> {
        self.tracks.in_order().filter_map(|it| if let Sender::Group(group) = it.sender { Some(group) } else { None })
    }

    /// The lanes, and the number of those that have no room.
    pub(super) fn drawn(&self, grid: Grid, [troubles, earlier, _]: &Causes, state: &State) -> (Vec<Lane>, u64) {
        let hit = [troubles, earlier]
            .map(|causes| causes.iter().take(MOST_SHOWN).map(|cause| Parties::of(cause)).collect::<Vec<_>>());
        let lane = |(owner, tracks): (Owner, Vec<&Track>)| {
            let [troubles, earlier] = hit.each_ref().map(|all| {
                (0..)
                    .zip(all)
                    .filter(|(_, parties)| parties.have(owner, tracks.iter().filter_map(|it| it.address)))
                    .map(|(place, _)| place)
                    .collect()
            });
            let phases = phases(&states(owner, &tracks, grid, state), grid);
            (owner, Lane { name: owner.name(state), phases, troubles, earlier })
        };
        let mut all: Vec<(Owner, Lane)> = self.by_owner(state).into_iter().map(lane).collect();
        let left_out = all.len().saturating_sub(MOST_LANES) as u64 + self.tracks.forgotten();
        all.sort_by_key(|(owner, lane)| (lane.troubles.is_empty(), lane.earlier.is_empty(), *owner));
        all.truncate(MOST_LANES);
        all.sort_by_key(|(owner, _)| *owner);
        (all.into_iter().map(|(_, lane)| lane).collect(), left_out)
    }

    /// The tracks of each lane. The address of a broker, and a process whose listener is unknown, join a lane with their id.
    fn by_owner(&self, state: &State) -> LinkedHashMap<Owner, Vec<&Track>> {
        // Not each connection tells which node answers.
        let nodes = self.tracks.in_order().filter(|it| matches!(it.sender, Sender::Node(_)));
        let has_several_clusters = state.has_several_clusters();
        let of_nodes: HashSet<Sender> = nodes.filter_map(|it| Some(Sender::Server(it.address?))).collect();
        let owned = self
            .tracks
            .in_order()
            .filter(|track| !of_nodes.contains(&track.sender))
            .filter_map(|track| Some((Owner::of(track.sender, state, has_several_clusters)?, track)));
        let owned: Vec<(Owner, &Track)> = owned.collect();
        let mut listeners = HashMap::default();
        for (owner, _) in &owned {
            if let Owner::Broker(id, Some(listener)) = owner {
                listeners.entry(*id).or_insert(*listener);
            }
        }
        let mut all = LinkedHashMap::<Owner, Vec<&Track>>::new();
        for (owner, track) in owned {
            let owner = if let Owner::Broker(id, None) = owner {
                Owner::Broker(id, listeners.get(&id).copied())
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
        CatchesUp | StaysFenced | Fenced | LogRegisters { .. } | LogFences { is_fenced: true, .. } => LaneState::Fenced,
        Unfenced | LogFences { is_fenced: false, .. } => LaneState::Running,
        AsksToShutDown | LogShutsDown { .. } => LaneState::ShuttingDown,
        ShutsDown | LogUnregisters { .. } => LaneState::Gone,
        Beats { .. } => return None,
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
fn states(owner: Owner, tracks: &[&Track], grid: Grid, state: &State) -> Vec<Option<LaneState>> {
    let [mut own, mut of_servers]: [Marks; 2] = [vec![None; grid.len], vec![None; grid.len]];
    for track in tracks {
        let (marks, all): (Marks, _) = match track.sender {
            Sender::Group(group) => (marks_of_group(group, grid, state), &mut own),
            Sender::Server(_) => (track.marks.on(grid), &mut of_servers),
            Sender::Node(_) | Sender::Process(_) => (track.marks.on(grid), &mut own),
        };
        all.iter_mut()
            .zip(marks)
            .filter_map(|(known, mark)| Some((known, mark?)))
            .for_each(|(known, mark)| merge_into(known, mark));
    }
    let [own, of_servers] =
        [own, of_servers].map(|marks| without_pauses(&marks, (owner.pause().0 / grid.step.0) as usize + 1));
    own.into_iter().zip(of_servers).map(|(own, of_server)| own.or(of_server)).collect()
}

fn marks_of_group(group: Name, grid: Grid, state: &State) -> Marks {
    let course = state.groups.get(&group).and_then(|group| group.course.as_ref());
    let stays = course.into_iter().flat_map(|course| course.states.on(grid));
    stays.map(|stay| stay.map(|it| Stay { greatest: of_group(it.greatest), last: of_group(it.last) })).collect()
}

/// Lets a state go on through a pause of at most so many intervals, or for good if it needs no messages.
fn without_pauses(marks: &Marks, pause: usize) -> Vec<Option<LaneState>> {
    let mut states = Vec::with_capacity(marks.len());
    for run in marks.chunk_by(|_, next| next.is_none()) {
        let is_pause = run.len() - 1 <= pause && states.len() + run.len() < marks.len();
        let goes_on = run[0].and_then(|stay| match stay.last {
            LaneState::Fenced | LaneState::Gone | LaneState::Empty => Some(stay.last),
            LaneState::Errors => is_pause.then_some(LaneState::Active),
            state => is_pause.then_some(state),
        });
        // If a greater state hides the last one, that gets the next interval, or the very last one.
        let hidden = run[0].filter(|stay| stay.last != stay.greatest).map(|stay| stay.last);
        states.push(hidden.filter(|_| states.len() + 1 == marks.len()).or(run[0].map(|stay| stay.greatest)));
        states.extend((1..run.len()).map(|place| goes_on.or(hidden.filter(|_| place == 1))));
    }
    states
}

fn phases(states: &[Option<LaneState>], grid: Grid) -> Vec<Phase> {
    let mut end = 0;
    let phase = |run: &[Option<LaneState>]| {
        end += run.len();
        Some(Phase { state: run[0]?, start: grid.start_of(end - run.len()), end: grid.start_of(end) })
    };
    states.chunk_by(|one, next| one == next).filter_map(phase).collect()
}
