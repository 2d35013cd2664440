//! Broker processes. Each start of a broker is a new process with a new incarnation id. If two running brokers have the
//! same `node.id`, each is a process of its own.

use kraft_protocol::schema::error_codes;
use kraft_protocol::util::{BoundedMap, Endpoint, Name, Overflow, PduId, PduRef, Timestamp, limits};

use super::broker::{Broker, BrokerStatus, LoggedRegistration};
use crate::model::ids::{NodeId, ProcessId};
use crate::model::occurrences::Occurrences;
use crate::thresholds::WINDOW;

/// The maximum number of brokers that are stored. The largest clusters have some hundreds, and each takes much memory.
pub const MAX_BROKERS: usize = limits::BROKERS;

/// The maximum number of processes that are stored.
pub const MAX_PROCESSES: usize = limits::BROKER_PROCESSES;
/// The number of recent processes per broker id that a lookup considers.
const MAX_CANDIDATES: usize = 64;

/// How far a broker process has got. In Kafka's `BrokerServer.startup`, it registers, catches up with the metadata log,
/// loads its logs while it asks to stay fenced, is unfenced, and only then opens its listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The registration was not captured.
    NotCaptured,
    /// The broker has sent a registration. If there was a response, it had an error after which the broker retries.
    Registering,
    /// The controller rejected the registration, or the fetch of the metadata log that precedes it.
    Rejected,
    /// The registration was accepted, and no heartbeat has had a response.
    Registered,
    /// The broker reads the metadata log.
    CatchingUp,
    /// The broker has caught up, and asks to stay fenced (`BrokerState.RECOVERY`).
    Recovering,
    /// The broker was unfenced.
    Running,
    /// The broker has requested a controlled shutdown right after it was unfenced.
    StoppedAtOnce,
    /// The broker has requested a controlled shutdown at any other time.
    Stopped,
}

/// One run of a broker, from its start to its end.
#[derive(Clone, Copy, Debug)]
pub struct BrokerProcess {
    /// The broker that the process runs as.
    pub node: NodeId,
    /// The cluster id, if the messages of the process or the metadata log show it.
    pub cluster: Option<Name>,
    /// The incarnation id, if the registration request or its metadata record was captured.
    pub incarnation: Option<[u8; 16]>,
    /// The last known broker epoch.
    pub epoch: Option<i64>,
    /// The first listener.
    pub listener: Endpoint,
    /// The last stage in which the process was seen.
    pub stage: Stage,
    /// The time of the first heartbeat response that found the process unfenced, if its registration was captured.
    unfenced_at: Option<Timestamp>,
    /// Whether the process has sent a registration or a heartbeat. Otherwise, it is only known from metadata records,
    /// or from its fetches of the metadata log.
    has_sent_request: bool,
    /// The controller that has rejected its fetch of the metadata log, before it has sent a registration.
    pub(crate) rejected_by: Option<Endpoint>,
    /// The first PDU that shows the process.
    pub(crate) first_pdu: PduId,
    /// The first response that accepted the registration, and the broker epoch in it.
    pub accepted: Option<(PduRef, i64)>,
}

impl BrokerProcess {
    /// Whether this run of the broker counts as successful: it has ended with a regular controlled shutdown, or it was
    /// unfenced more than `WINDOW` before `now`.
    pub fn has_done_its_work(&self, now: Timestamp) -> bool {
        match self.stage {
            Stage::Stopped => true,
            Stage::Running => self.unfenced_at.is_some_and(|at| now - at > WINDOW),
            _ => false,
        }
    }

    /// Advances `stage` according to the status in a heartbeat response. Once the process is running, being fenced
    /// again does not change its stage.
    pub(crate) fn advance(&mut self, status: BrokerStatus, wants_fence: bool, now: Timestamp) {
        self.stage = match (self.stage, status) {
            (Stage::StoppedAtOnce | Stage::Stopped, _) => return,
            (_, BrokerStatus::ShuttingDown | BrokerStatus::Gone) => Stage::Stopped,
            (Stage::Running, _) => return,
            (_, BrokerStatus::Running) => {
                self.unfenced_at = Some(now);
                Stage::Running
            }
            (_, BrokerStatus::CatchingUp) => Stage::CatchingUp,
            _ if wants_fence => Stage::Recovering,
            _ => return,
        };
    }

    /// Whether nothing but a rejected fetch of the metadata log shows the process.
    pub fn is_only_known_by_fetch(&self) -> bool {
        !self.has_sent_request && self.incarnation.is_none() && self.stage == Stage::Rejected
    }
}

/// All brokers with their processes.
#[derive(Debug, Default)]
pub struct Brokers {
    /// The record of each broker.
    pub all: BoundedMap<NodeId, Broker, MAX_BROKERS>,
    /// The processes have a limit of their own, because one broker may restart very often.
    processes: BoundedMap<ProcessId, BrokerProcess, MAX_PROCESSES>,
    next_id: u32,
}

/// Whether an error in a registration response is final. If the controller was busy or is not the active one, the
/// broker retries, possibly with another controller.
pub(crate) fn is_final_error(error: i64) -> bool {
    const RETRIABLE: [i64; 3] = [
        error_codes::code("NONE"),
        error_codes::code("NOT_CONTROLLER"),
        error_codes::code("REQUEST_TIMED_OUT"),
    ];
    !RETRIABLE.contains(&error)
}

impl Brokers {
    /// The brokers whose status was seen during the capture.
    pub fn observed(&self) -> impl Iterator<Item = (NodeId, &Broker)> {
        self.all.iter().filter(|(_, broker)| broker.seen.is_some())
    }

    /// The processes of a broker that were accepted during the capture, newest first.
    pub fn accepted(&self, node: NodeId) -> impl Iterator<Item = &BrokerProcess> {
        let processes = self.candidates(node).map(|(_, process)| process);
        processes.filter(|process| process.accepted.is_some())
    }

    /// The process that has sent the last heartbeat of a broker, if it was accepted during the capture.
    pub(crate) fn heartbeating_mut(&mut self, node: NodeId) -> Option<&mut BrokerProcess> {
        let epoch = self.all.get(&node)?.heartbeat?.history.last.epoch;
        let id = self.find(node, |process| {
            process.accepted.is_some() && process.epoch == Some(epoch)
        })?;
        self.processes.get_mut(&id)
    }

    /// The process with this id, or `None` if it was evicted.
    pub fn process(&self, id: ProcessId) -> Option<&BrokerProcess> {
        self.processes.get(&id)
    }

    /// The newest process of each broker id.
    pub fn newest(&self) -> impl Iterator<Item = (ProcessId, &BrokerProcess)> {
        self.all.values().filter_map(|broker| {
            let id = *broker.processes.last()?;
            Some((id, self.process(id)?))
        })
    }

    /// The newest process of a broker.
    pub(crate) fn newest_of(&self, node: NodeId) -> Option<ProcessId> {
        let (id, _) = self.candidates(node).next()?;
        Some(id)
    }

    /// Whether the newest process of a broker has sent a registration that was neither accepted nor rejected.
    pub fn is_registering(&self, node: NodeId) -> bool {
        let newest = self.candidates(node).next();
        newest.is_some_and(|(_, process)| process.stage == Stage::Registering)
    }

    /// The number of brokers and processes that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.all.overflow() + self.processes.overflow()
    }

    /// The process of a broker that was accepted last, or else its newest process; `None` if it has none.
    ///
    /// Only PDUs up to `pdu` count, so that the result is the same in every pass.
    pub fn of_broker(&self, node: NodeId, pdu: PduId) -> Option<ProcessId> {
        let acceptance = |process: &BrokerProcess| {
            process
                .accepted
                .map(|(response, _)| response.pdu)
                .filter(|response| *response <= pdu)
        };
        let (id, _) = self
            .candidates(node)
            .filter(|(_, process)| process.first_pdu <= pdu)
            .max_by_key(|(id, process)| (acceptance(process), id.0))?;
        Some(id)
    }

    /// The processes of a broker, newest first.
    fn candidates(&self, node: NodeId) -> impl Iterator<Item = (ProcessId, &BrokerProcess)> {
        let ids: &[ProcessId] = match self.all.get(&node) {
            Some(broker) => &broker.processes,
            None => &[],
        };
        ids.iter().rev().filter_map(|id| Some((*id, self.process(*id)?)))
    }

    /// The newest process of a broker that satisfies `predicate`.
    fn find(&self, node: NodeId, predicate: impl Fn(&BrokerProcess) -> bool) -> Option<ProcessId> {
        let (id, _) = self.candidates(node).find(|(_, process)| predicate(process))?;
        Some(id)
    }

    fn add(&mut self, node: NodeId, cluster: Option<Name>, first_pdu: PduId) -> ProcessId {
        let id = ProcessId(self.next_id);
        self.next_id += 1;

        let process = BrokerProcess {
            node,
            cluster,
            incarnation: None,
            epoch: None,
            listener: Endpoint::UNKNOWN,
            stage: Stage::NotCaptured,
            unfenced_at: None,
            has_sent_request: false,
            rejected_by: None,
            first_pdu,
            accepted: None,
        };
        self.processes.insert(id, process);
        let candidates = &mut self.all.entry(node).processes;
        if candidates.len() == MAX_CANDIDATES {
            candidates.remove(0);
        }
        candidates.push(id);
        id
    }

    /// Records a registration request, and returns the process that sent it.
    ///
    /// `incarnation` is `None` if too little of the request was captured.
    pub(crate) fn record_registration(
        &mut self,
        node: NodeId,
        cluster: Option<Name>,
        incarnation: Option<[u8; 16]>,
        listener: Endpoint,
        request: PduId,
    ) -> Option<ProcessId> {
        // A process that is only known from the metadata log or from a rejected fetch becomes the first process that
        // registers.
        let existing = self
            .find(node, |process| {
                process.has_sent_request && process.incarnation == incarnation
            })
            .or_else(|| self.find(node, |process| !process.has_sent_request));
        let id = match existing {
            Some(id) => id,
            None => self.add(node, cluster, request),
        };

        let process = self.processes.get_mut(&id)?;
        process.cluster = cluster;
        process.incarnation = incarnation;
        process.listener = listener;
        if !process.has_sent_request {
            process.has_sent_request = true;
            process.stage = Stage::Registering;
        }
        Some(id)
    }

    /// Records the response to a registration. `result` is the new broker epoch, or the error code.
    pub(crate) fn record_registration_result(&mut self, id: ProcessId, result: Result<i64, i64>, response: PduRef) {
        let Some(process) = self.processes.get_mut(&id) else {
            return;
        };
        match result {
            Ok(epoch) => {
                process.epoch = Some(epoch);
                if process.accepted.is_none() {
                    process.stage = Stage::Registered;
                    process.accepted = Some((response, epoch));
                    let node = process.node;
                    self.count_start(node, response);
                }
            }
            // A running process has only failed to update its registration.
            Err(_) if process.accepted.is_some() => {}
            Err(error) if is_final_error(error) => process.stage = Stage::Rejected,
            Err(_) => process.stage = Stage::Registering,
        }
    }

    /// Adds the process that was just accepted to the series of starts, or begins a new series.
    fn count_start(&mut self, node: NodeId, response: PduRef) {
        let previous = self.accepted(node).nth(1);
        let continues = previous.is_some_and(|previous| !previous.has_done_its_work(response.time));
        let broker = self.all.entry(node);
        let earlier = if continues { broker.starts } else { None };
        broker.starts = Some(Occurrences::after(earlier, response));
    }

    /// Records a heartbeat with this broker epoch, and returns the process that sent it.
    pub(crate) fn record_heartbeat(
        &mut self,
        node: NodeId,
        cluster: Option<Name>,
        epoch: i64,
        request: PduId,
    ) -> Option<ProcessId> {
        let existing = self
            .find(node, |process| process.epoch == Some(epoch))
            .or_else(|| self.find(node, |process| process.accepted.is_some()))
            .or_else(|| self.find(node, |process| !process.has_sent_request));
        let id = match existing {
            Some(id) => id,
            None => self.add(node, cluster, request),
        };

        let process = self.processes.get_mut(&id)?;
        process.cluster = process.cluster.or(cluster);
        if !process.has_sent_request {
            // The registration was not captured. A metadata record with another epoch was about an earlier process.
            if process.epoch != Some(epoch) {
                process.incarnation = None;
            }
            process.has_sent_request = true;
            process.stage = Stage::NotCaptured;
            process.epoch = Some(epoch);
        }
        Some(id)
    }

    /// Records a registration record of the metadata log. It only fills in a process whose request was not captured.
    pub(crate) fn record_logged_registration(
        &mut self,
        node: NodeId,
        cluster: Option<Name>,
        logged: LoggedRegistration,
    ) {
        let LoggedRegistration {
            incarnation,
            epoch,
            listener,
            pdu,
        } = logged;
        let id = self.newest_or_add(node, cluster, pdu);
        let is_known = self
            .find(node, |process| process.incarnation == Some(incarnation))
            .is_some();
        let Some(process) = self.processes.get_mut(&id) else {
            return;
        };

        let is_current = process.epoch.is_none_or(|known_epoch| known_epoch <= epoch);
        if !is_known && is_current && process.stage == Stage::NotCaptured {
            process.incarnation = Some(incarnation);
            process.epoch = Some(epoch);
            process.listener = listener;
        }
    }

    /// Returns the newest process of a broker that `pdu` names, and adds one if the broker has none.
    pub(crate) fn newest_or_add(&mut self, node: NodeId, cluster: Option<Name>, pdu: PduId) -> ProcessId {
        match self.newest_of(node) {
            Some(id) => id,
            None => self.add(node, cluster, pdu),
        }
    }

    /// Records that a controller does not let a broker fetch the metadata log. A process that has sent a registration
    /// or a heartbeat keeps its status.
    pub(crate) fn record_rejected_fetch(
        &mut self,
        node: NodeId,
        cluster: Option<Name>,
        server: Endpoint,
        response: PduId,
    ) {
        let id = self.newest_or_add(node, cluster, response);
        let Some(process) = self.processes.get_mut(&id) else {
            return;
        };
        if !process.has_sent_request {
            process.stage = Stage::Rejected;
            process.rejected_by = Some(server);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::ClusterName;
    use crate::model::ids::ClusterKey;

    const CLUSTER: Option<Name> = Some(Name::cluster(7));
    const BROKER: NodeId = ClusterKey(ClusterName::of_id(Name::cluster(7))).node(1);
    const ONE: [u8; 16] = [1; 16];
    const TWO: [u8; 16] = [2; 16];

    fn response(pdu: u32) -> PduRef {
        PduRef {
            pdu: PduId(pdu),
            frame: pdu,
            time: Timestamp::MIN,
        }
    }

    fn register(processes: &mut Brokers, incarnation: [u8; 16], request: u32) -> ProcessId {
        let process =
            processes.record_registration(BROKER, CLUSTER, Some(incarnation), Endpoint::UNKNOWN, PduId(request));
        process.expect("the process is not evicted")
    }

    #[test]
    fn each_incarnation_is_a_process() {
        let mut processes = Brokers::default();
        let [one, two] = [(ONE, 1), (TWO, 2)].map(|(id, request)| register(&mut processes, id, request));
        assert_ne!(one, two);
        let states = |processes: &Brokers| [one, two].map(|id| processes.process(id).expect("it is known").stage);
        processes.record_registration_result(one, Ok(6), response(3));
        processes.record_registration_result(two, Err(101), response(4));
        assert_eq!(states(&processes), [Stage::Registered, Stage::Rejected]);
        // NOT_CONTROLLER is not final, and a running process stays accepted.
        assert_eq!(
            [(ONE, 5), (TWO, 6)].map(|(id, request)| register(&mut processes, id, request)),
            [one, two]
        );
        processes.record_registration_result(one, Err(101), response(7));
        processes.record_registration_result(two, Err(41), response(8));
        assert_eq!(states(&processes), [Stage::Registered, Stage::Registering]);
    }

    #[test]
    fn a_heartbeat_belongs_to_the_process_with_its_epoch() {
        let mut processes = Brokers::default();
        let [one, two] = [(ONE, 1), (TWO, 2)].map(|(id, request)| register(&mut processes, id, request));
        processes.record_registration_result(one, Ok(6), response(3));
        processes.record_registration_result(two, Ok(9), response(4));
        let mut heartbeat = |epoch| processes.record_heartbeat(BROKER, None, epoch, PduId(5));
        assert_eq!([heartbeat(6), heartbeat(9)], [Some(one), Some(two)]);
        assert_eq!(
            processes.of_broker(BROKER, PduId(3)),
            Some(one),
            "the other one was not accepted yet"
        );
        assert_eq!(processes.of_broker(BROKER, PduId(4)), Some(two));
        assert_eq!(
            processes.of_broker(ClusterKey(ClusterName::of_id(Name::cluster(8))).node(1), PduId(9)),
            None,
            "that is another cluster"
        );
    }

    #[test]
    fn without_registrations_each_epoch_is_a_process() {
        let mut processes = Brokers::default();
        let mut heartbeat = |epoch| {
            processes
                .record_heartbeat(BROKER, None, epoch, PduId(epoch as u32))
                .map(|id| id.0)
        };
        assert_eq!(
            [heartbeat(6), heartbeat(6), heartbeat(9), heartbeat(6)],
            [Some(0), Some(0), Some(1), Some(0)]
        );
    }

    #[test]
    fn a_broker_that_the_log_names_becomes_the_first_process_that_registers() {
        let mut processes = Brokers::default();
        let record = LoggedRegistration {
            incarnation: ONE,
            epoch: 7,
            listener: Endpoint::UNKNOWN,
            pdu: PduId(1),
        };
        processes.record_logged_registration(BROKER, None, record);
        let logged = processes.of_broker(BROKER, PduId(1)).expect("it is known");
        assert_eq!(
            processes.process(logged).and_then(|process| process.incarnation),
            Some(ONE)
        );
        assert_eq!(register(&mut processes, TWO, 2), logged);
        assert_eq!(
            processes.process(logged).and_then(|process| process.incarnation),
            Some(TWO)
        );
        assert_ne!(register(&mut processes, ONE, 3), logged);
    }

    #[test]
    fn processes_have_a_limit() {
        let mut processes = Brokers::default();
        for id in 0..MAX_PROCESSES as i32 + 5 {
            processes.record_heartbeat(BROKER.cluster.node(id), None, 7, PduId(0));
        }
        assert_eq!(
            (processes.processes.len(), processes.processes.evictions()),
            (MAX_PROCESSES, 5)
        );
    }
}
