//! The lanes: what each controller, broker and group was when. Each message marks its interval with the last known state of its sender.

use foldhash::{HashMap, HashSet};
use hashlink::LinkedHashMap;

use super::{Lane, LaneState, Phase};
use crate::bytes::name::{Machine, Name, Prose};
use crate::bytes::pdu::Direction;
use crate::bytes::series::{FINEST, Grid, MOST_INTERVALS, Series, Stay, merge_into};
use crate::bytes::time::{Span, Timestamp};
use crate::findings::sentence::{Value, say};
use crate::findings::subject::Who;
use crate::report::entry::{Explained, MOST_SHOWN, prose};
use crate::report::rows::Rows;
use crate::report::selection::CountedPdu;
use crate::report::verdict::Causes;
use crate::state::State;
use crate::state::changes::{BrokerChange, Change};
use crate::state::connection::Requester;
use crate::state::group::GroupState;
use crate::state::member::{Member, MemberNumber};
use crate::state::process::ProcessNumber;
use crate::state::quorum::Role;

/// The maximum number of senders that are followed, and of lanes in a report.
const MOST_TRACKS: usize = 3_000;
const MOST_LANES: usize = 200;

/// Who sends messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Sender {
    Node(MemberNumber),
    Process(ProcessNumber),
    /// An address that answers clients.
    Server(Machine),
    /// The state has its course.
    Group(Name),
}

/// What is known of a sender.
#[derive(Debug)]
struct Track {
    sender: Sender,
    /// Where it answers, if it is a node.
    address: Option<Machine>,
    state: LaneState,
    marks: Series<Stay<LaneState>>,
}

/// Whose lane it is, in the order of the lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Owner {
    /// A node. It may be a second process with this id.
    Controller(i32, Name, bool),
    /// All processes with one id and one listener.
    Broker(i32, Option<Machine>),
    /// A server of which only an address is known.
    Server(Machine),
    Group(Name),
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
        self.tracks.of(sender, || Track { sender, address: None, state: LaneState::Active, marks: Series::default() })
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
    pub(super) fn drawn(&self, [troubles, earlier, _]: &Causes, state: &State) -> (Vec<Lane>, u64) {
        let grid = Grid::over(state.coverage.start, state.now, FINEST, MOST_INTERVALS);
        let hit = [troubles, earlier]
            .map(|causes| causes.iter().take(MOST_SHOWN).map(|cause| Parties::of(cause)).collect::<Vec<_>>());
        let lane = |(owner, tracks): (Owner, Vec<&Track>)| {
            let [troubles, earlier] = hit.each_ref().map(|all| {
                (0..).zip(all).filter(|(_, parties)| parties.have(owner, &tracks)).map(|(place, _)| place).collect()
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
        let of_nodes: HashSet<Sender> =
            self.tracks.in_order().filter_map(|it| Some(Sender::Server(it.address?))).collect();
        let owned = self
            .tracks
            .in_order()
            .filter(|track| !of_nodes.contains(&track.sender))
            .filter_map(|track| Some((Owner::of(track.sender, state)?, track)));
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

impl Owner {
    /// A broker reads the metadata log, too, but that makes it no controller.
    fn of(sender: Sender, state: &State) -> Option<Owner> {
        Some(match sender {
            Sender::Node(number) => {
                let Member { cluster, node, is_second } = state.members.get(number)?;
                let is_voter = !matches!(state.quorums.role(cluster, node), Role::Observer | Role::Replica);
                let is_broker =
                    || state.processes.of_broker(state.named(cluster), node, state.pdus.next_id()).is_some();
                (is_voter || !is_broker()).then_some(Owner::Controller(node, cluster, is_second))?
            }
            Sender::Process(number) => {
                let process = state.processes.get(number)?;
                Owner::Broker(process.broker, Some(process.listener).filter(|listener| listener.is_known()))
            }
            Sender::Server(server) => match state.advertised.find(server, &state.names).filter(|it| it.is_certain) {
                Some(advertiser) => advertiser.broker.map_or(Owner::Server(server), |id| Owner::Broker(id, None)),
                None => Owner::Server(server),
            },
            Sender::Group(group) => Owner::Group(group),
        })
    }

    fn name(self, state: &State) -> Prose {
        let name = match self {
            Owner::Controller(id, cluster, is_second) => {
                let is_voter = !matches!(state.quorums.role(cluster, id), Role::Observer | Role::Replica);
                let second = if is_second { ", second process" } else { "" };
                say!("{what} {id}{second}", what = if is_voter { "Controller" } else { "Node" }, id, second)
            }
            Owner::Broker(id, listener) => say!("Broker {id}{at}", id, at = listener.map(|it| say!(" at {it}", it))),
            Owner::Server(server) if state.advertised.find(server, &state.names).is_some() => {
                say!("Broker at {server}", server)
            }
            Owner::Server(server) => say!("Server {server}", server),
            Owner::Group(group) => say!("Group {group}", group),
        };
        prose(|out| name.write(&state.names, out))
    }

    /// For how long it may be silent although it runs: somewhat longer than from one fetch or heartbeat to the next one.
    const fn pause(self) -> Span {
        match self {
            Owner::Controller(..) => Span::secs(2),
            Owner::Broker(..) | Owner::Server(_) | Owner::Group(_) => Span::secs(6),
        }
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
        states.push(run[0].map(|stay| stay.greatest));
        states.extend(std::iter::repeat_n(goes_on, run.len() - 1));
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

/// All whom the troubles with one cause are about, or whom they name.
#[derive(Debug, Default)]
struct Parties {
    brokers: HashSet<i32>,
    nodes: HashSet<i32>,
    servers: HashSet<Machine>,
    names: HashSet<Name>,
}

impl Parties {
    fn of(cause: &[Explained]) -> Parties {
        let mut all = Parties::default();
        for Explained { trouble, said, .. } in cause {
            match trouble.subject.who {
                Who::Broker(_, id) => _ = all.brokers.insert(id),
                Who::Node(_, id) => _ = all.nodes.insert(id),
                Who::Quorum(_) | Who::Client(_) => {}
            }
            for (_, value) in said.cause.values() {
                match value {
                    Value::Node(id) if matches!(trouble.subject.who, Who::Client(_)) => _ = all.brokers.insert(*id),
                    Value::Node(id) => _ = all.nodes.insert(*id),
                    Value::Nodes(ids) => all.nodes.extend(ids.iter()),
                    Value::Machine(server) => _ = all.servers.insert(*server),
                    Value::Name(name) => _ = all.names.insert(*name),
                    _ => {}
                }
            }
        }
        all
    }

    fn have(&self, owner: Owner, tracks: &[&Track]) -> bool {
        let has_address = tracks.iter().any(|it| matches!(it.sender, Sender::Server(at) if self.servers.contains(&at)));
        has_address
            || match owner {
                Owner::Controller(id, ..) => self.nodes.contains(&id),
                Owner::Broker(id, _) => self.brokers.contains(&id) || self.nodes.contains(&id),
                Owner::Server(_) => false,
                Owner::Group(group) => self.names.contains(&group),
            }
    }
}
