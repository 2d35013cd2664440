//! The processes of brokers. Each start of a broker is a process of its own, with a new incarnation id. If two brokers have the same
//! node.id, both have a process here.

use foldhash::HashSet;
use smallvec::SmallVec;

use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::PduId;
use crate::schema::error_codes;

/// The maximum number of processes.
pub(crate) const MAX_PROCESSES: usize = 5_000;
/// The number of processes of a broker id that are searched, the newest first.
const SEARCHED: usize = 64;

/// The number of a process, in the order in which the capture shows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ProcessId(u32);

/// What has become of the registration of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RegistrationStatus {
    /// It was not captured.
    NotCaptured,
    /// It was requested. If there was an answer, the broker will try again.
    Requested,
    /// The controller refused it. Or it refused that the broker reads the metadata log, which comes first.
    Rejected,
    /// The controller accepted it.
    Accepted,
}

/// A process of a broker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BrokerProcess {
    /// Its cluster, if that is known.
    pub(crate) cluster: Option<Name>,
    /// The id of the broker.
    pub(crate) broker: i32,
    /// Its incarnation id, if its registration or the metadata log was captured.
    pub(crate) incarnation: Option<[u8; 16]>,
    /// Its last known epoch.
    pub(crate) epoch: Option<i64>,
    /// Its first listener.
    pub(crate) listener: Endpoint,
    /// What has become of its registration.
    pub(crate) registration: RegistrationStatus,
    /// Whether it has sent a registration or a heartbeat. Otherwise, it is only known from the metadata log, or as a reader of it.
    has_spoken: bool,
    /// The first PDU that shows it.
    first: PduId,
    /// The first response that accepted it, and the epoch in there.
    pub(crate) accepted: Option<(PduId, i64)>,
}

/// All processes.
#[derive(Debug, Default)]
pub(crate) struct BrokerProcesses {
    all: BoundedMap<ProcessId, BrokerProcess, MAX_PROCESSES>,
    /// The last ones of each broker id, the oldest first.
    by_broker: BoundedMap<i32, SmallVec<[ProcessId; 2]>, MAX_PROCESSES>,
    /// The number of the next new one.
    next: u32,
    /// The first two clusters that processes have named.
    pub(super) first_clusters: SmallVec<[Name; 2]>,
}

/// Whether an error in the response to a registration is final. If the controller was busy or is not the active one, the broker tries
/// again, possibly with another node.
pub(crate) fn is_final_error(error: i64) -> bool {
    const RETRIED: [i64; 3] = [
        error_codes::code("NONE"),
        error_codes::code("NOT_CONTROLLER"),
        error_codes::code("REQUEST_TIMED_OUT"),
    ];
    !RETRIED.contains(&error)
}

impl BrokerProcesses {
    /// The newest process of each broker id.
    pub(crate) fn newest(&self) -> impl Iterator<Item = (ProcessId, &BrokerProcess)> {
        self.by_broker
            .values()
            .filter_map(|numbers| numbers.last().and_then(|last| Some((*last, self.get(*last)?))))
    }

    /// Whether the newest process of a broker has asked to register, and was neither accepted nor refused.
    pub(crate) fn is_registering(&self, cluster: Name, broker: i32) -> bool {
        self.search(Some(cluster), broker)
            .next()
            .is_some_and(|(_, newest)| newest.registration == RegistrationStatus::Requested)
    }

    /// The number of processes that had to make room.
    pub(crate) fn evicted(&self) -> u64 {
        self.all.evictions()
    }

    /// The processes that may belong to a broker, the newest first.
    fn search(&self, cluster: Option<Name>, broker: i32) -> impl Iterator<Item = (ProcessId, &BrokerProcess)> {
        let is_possible = move |of: &BrokerProcess| of.cluster.is_none() || cluster.is_none() || of.cluster == cluster;
        let numbers = self.by_broker.get(&broker).into_iter().flatten().rev().take(SEARCHED);
        numbers
            .filter_map(|number| Some((*number, self.get(*number)?)))
            .filter(move |(_, of)| is_possible(of))
    }

    fn add(&mut self, cluster: Option<Name>, broker: i32, first: PduId) -> ProcessId {
        let number = ProcessId(self.next);
        self.next += 1;
        self.all.insert(
            number,
            BrokerProcess {
                cluster,
                broker,
                incarnation: None,
                epoch: None,
                listener: Endpoint::UNKNOWN,
                registration: RegistrationStatus::NotCaptured,
                has_spoken: false,
                first,
                accepted: None,
            },
        );
        self.by_broker.entry(broker).push(number);
        let is_new = |cluster: &Name| self.first_clusters.len() < 2 && !self.first_clusters.contains(cluster);
        self.first_clusters.extend(cluster.filter(is_new));
        number
    }

    /// The registration of a process is answered with the new epoch or with an error.
    pub(crate) fn record_registration_result(&mut self, number: ProcessId, answer: Result<i64, i64>, response: PduId) {
        let Some(process) = self.all.get_mut(&number) else {
            return;
        };
        match answer {
            Ok(epoch) => {
                process.registration = RegistrationStatus::Accepted;
                process.epoch = Some(epoch);
                process.accepted.get_or_insert((response, epoch));
            }
            // A running process may only fail to update its registration.
            Err(_) if process.registration == RegistrationStatus::Accepted => {}
            Err(error) if is_final_error(error) => process.registration = RegistrationStatus::Rejected,
            Err(_) => process.registration = RegistrationStatus::Requested,
        }
    }

    /// The number of brokers. Several processes with one id count as one.
    pub(crate) fn count_brokers(&self) -> usize {
        self.all
            .values()
            .map(|process| process.broker)
            .collect::<HashSet<i32>>()
            .len()
    }

    /// The process with this number.
    pub(crate) fn get(&self, number: ProcessId) -> Option<&BrokerProcess> {
        self.all.get(&number)
    }

    /// The process of a broker that was accepted last, or else the newest one. Only what was known when `now` was captured counts, so
    /// that the answer is the same in each pass.
    pub(crate) fn of_broker(&self, cluster: Option<Name>, broker: i32, now: PduId) -> Option<ProcessId> {
        let accepted = |process: &BrokerProcess| process.accepted.filter(|(accepted, _)| *accepted <= now);
        let known = self.search(cluster, broker).filter(|(_, process)| process.first <= now);
        known
            .max_by_key(|(number, process)| (accepted(process), number.0))
            .map(|(number, _)| number)
    }

    /// A process requests registration. If the request was not captured completely, its incarnation id is unknown.
    pub(crate) fn record_registration(
        &mut self,
        (cluster, broker): (Option<Name>, i32),
        incarnation: Option<[u8; 16]>,
        listener: Endpoint,
        request: PduId,
    ) -> Option<ProcessId> {
        let known = self
            .search(cluster, broker)
            .find(|(_, of)| of.has_spoken && of.incarnation == incarnation);
        // What the metadata log or a refused Fetch request has shown belongs to the first process that registers.
        let known = known.or_else(|| self.search(cluster, broker).find(|(_, of)| !of.has_spoken));
        let number = known
            .map(|(number, _)| number)
            .unwrap_or_else(|| self.add(cluster, broker, request));
        let process = self.all.get_mut(&number)?;
        process.cluster = cluster;
        process.incarnation = incarnation;
        process.listener = listener;
        if !std::mem::replace(&mut process.has_spoken, true) {
            process.registration = RegistrationStatus::Requested;
        }

        Some(number)
    }

    /// A process sends a heartbeat with its epoch.
    pub(crate) fn record_heartbeat(
        &mut self,
        cluster: Option<Name>,
        broker: i32,
        epoch: i64,
        request: PduId,
    ) -> Option<ProcessId> {
        let known = || self.search(cluster, broker);
        let of_epoch = known().find(|(_, of)| of.epoch == Some(epoch));
        let of_epoch = of_epoch.or_else(|| known().find(|(_, of)| of.registration == RegistrationStatus::Accepted));
        let found = of_epoch
            .or_else(|| known().find(|(_, of)| !of.has_spoken))
            .map(|(number, _)| number);
        let number = found.unwrap_or_else(|| self.add(cluster, broker, request));
        let process = self.all.get_mut(&number)?;
        process.cluster = process.cluster.or(cluster);
        if !std::mem::replace(&mut process.has_spoken, true) {
            // The registration was not captured. What the metadata log says of another epoch is about an earlier process.
            process.incarnation = process.incarnation.filter(|_| process.epoch == Some(epoch));
            process.registration = RegistrationStatus::NotCaptured;
            process.epoch = Some(epoch);
        }
        Some(number)
    }

    /// The metadata log contains the registration of a process.
    pub(crate) fn record_logged_registration(
        &mut self,
        broker: (Option<Name>, i32),
        incarnation: [u8; 16],
        epoch: i64,
        listener: Endpoint,
        seen: PduId,
    ) {
        let number = self.record_named_by_log(broker, seen);
        let is_known = self
            .search(broker.0, broker.1)
            .any(|(_, of)| of.incarnation == Some(incarnation));
        let Some(process) = self.all.get_mut(&number) else {
            return;
        };
        let is_newer = process.epoch.is_none_or(|known| known <= epoch);
        if !is_known && is_newer && process.registration == RegistrationStatus::NotCaptured {
            process.incarnation = Some(incarnation);
            process.epoch = Some(epoch);
            process.listener = listener;
        }
    }

    /// The metadata log names a broker. Returns its newest process.
    pub(crate) fn record_named_by_log(&mut self, (cluster, broker): (Option<Name>, i32), seen: PduId) -> ProcessId {
        let newest = self.search(cluster, broker).next().map(|(number, _)| number);
        newest.unwrap_or_else(|| self.add(cluster, broker, seen))
    }

    /// A controller refuses that a broker reads the metadata log. A broker that has registered keeps its state.
    pub(crate) fn record_rejected_fetch(&mut self, broker: (Option<Name>, i32), response: PduId) {
        let number = self.record_named_by_log(broker, response);
        if let Some(process) = self.all.get_mut(&number).filter(|process| !process.has_spoken) {
            process.registration = RegistrationStatus::Rejected;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BROKER: (Option<Name>, i32) = (Some(Name::cluster(7)), 1);
    const ONE: [u8; 16] = [1; 16];
    const TWO: [u8; 16] = [2; 16];

    fn register(processes: &mut BrokerProcesses, incarnation: [u8; 16], request: u32) -> ProcessId {
        let process = processes.record_registration(BROKER, Some(incarnation), Endpoint::UNKNOWN, PduId(request));
        process.expect("there is room")
    }

    #[test]
    fn each_incarnation_is_a_process() {
        let mut processes = BrokerProcesses::default();
        let [one, two] = [(ONE, 1), (TWO, 2)].map(|(id, request)| register(&mut processes, id, request));
        assert_ne!(one, two);
        let states = |processes: &BrokerProcesses| {
            [one, two].map(|number| processes.get(number).expect("it is known").registration)
        };
        processes.record_registration_result(one, Ok(6), PduId(3));
        processes.record_registration_result(two, Err(101), PduId(4));
        assert_eq!(
            states(&processes),
            [RegistrationStatus::Accepted, RegistrationStatus::Rejected]
        );
        // NOT_CONTROLLER is no refusal, and a process that runs stays accepted.
        assert_eq!(
            [(ONE, 5), (TWO, 6)].map(|(id, request)| register(&mut processes, id, request)),
            [one, two]
        );
        processes.record_registration_result(one, Err(101), PduId(7));
        processes.record_registration_result(two, Err(41), PduId(8));
        assert_eq!(
            states(&processes),
            [RegistrationStatus::Accepted, RegistrationStatus::Requested]
        );
    }

    #[test]
    fn a_heartbeat_belongs_to_the_process_with_its_epoch() {
        let mut processes = BrokerProcesses::default();
        let [one, two] = [(ONE, 1), (TWO, 2)].map(|(id, request)| register(&mut processes, id, request));
        processes.record_registration_result(one, Ok(6), PduId(3));
        processes.record_registration_result(two, Ok(9), PduId(4));
        let mut beats = |epoch| processes.record_heartbeat(None, 1, epoch, PduId(5));
        assert_eq!([beats(6), beats(9)], [Some(one), Some(two)]);
        assert_eq!(
            processes.of_broker(None, 1, PduId(3)),
            Some(one),
            "the other one was not accepted yet"
        );
        assert_eq!(processes.of_broker(None, 1, PduId(4)), Some(two));
        assert_eq!(
            processes.of_broker(Some(Name::cluster(8)), 1, PduId(9)),
            None,
            "that is another cluster"
        );
    }

    #[test]
    fn without_registrations_each_epoch_is_a_process() {
        let mut processes = BrokerProcesses::default();
        let mut beats = |epoch| {
            processes
                .record_heartbeat(None, 1, epoch, PduId(epoch as u32))
                .map(|number| number.0)
        };
        assert_eq!(
            [beats(6), beats(6), beats(9), beats(6)],
            [Some(0), Some(0), Some(1), Some(0)]
        );
    }

    #[test]
    fn a_broker_that_the_log_names_becomes_the_first_process_that_registers() {
        let mut processes = BrokerProcesses::default();
        processes.record_logged_registration((None, 1), ONE, 7, Endpoint::UNKNOWN, PduId(1));
        let logged = processes.of_broker(None, 1, PduId(1)).expect("it is known");
        assert_eq!(processes.get(logged).and_then(|of| of.incarnation), Some(ONE));
        assert_eq!(register(&mut processes, TWO, 2), logged);
        assert_eq!(processes.get(logged).and_then(|of| of.incarnation), Some(TWO));
        assert_ne!(register(&mut processes, ONE, 3), logged);
    }

    #[test]
    fn processes_have_a_limit() {
        let mut processes = BrokerProcesses::default();
        (0..MAX_PROCESSES as i32 + 5).for_each(|id| _ = processes.record_heartbeat(None, id, 7, PduId(0)));
        assert_eq!((processes.count_brokers(), processes.evicted()), (MAX_PROCESSES, 5));
    }
}
