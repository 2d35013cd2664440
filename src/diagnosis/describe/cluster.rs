//! The words for the symptoms of brokers, quorums and partitions.

use super::{Description, how_long, how_often, measured, seconds, span, words};
use crate::diagnosis::component::Component;
use crate::diagnosis::status::Judgment;
use crate::diagnosis::symptom::Symptom;
use crate::facts::errors::TopicPartition;
use crate::findings::sentence::{Argument, say};
use crate::rules::words::{api_name, the_client};

/// Describes starts, fencings and shutdowns. Returns `None` for other symptoms.
pub(super) fn of_life_cycle(id: i32, judgment: &Judgment) -> Option<Description> {
    let long = how_long(judgment);
    Some(match judgment.failure.symptom {
        Symptom::Restarted => words(
            say!("Broker {id} started {often}", id, often = how_often(judgment)),
            "See the end of its log before each start, and find out what stops it",
        ),
        Symptom::StopsAfterStart => words(
            say!(
                "Broker {id} started and requested a shutdown right after it was unfenced, {often}",
                id,
                often = how_often(judgment)
            ),
            "Unless somebody has stopped it, see the end of its log. A broker opens its listeners at this point: is a port in use?",
        ),
        Symptom::Fenced => words(
            say!("Broker {id} was fenced {long}", id, long),
            "A broker is fenced while it starts and recovers its logs, and if it sends no heartbeat for broker.session.timeout.ms. See its log",
        ),
        Symptom::StaysFenced => words(
            say!("Broker {id} has registered, but has not been unfenced {long}", id, long),
            "See in its log what it waits for, such as log recovery or the metadata log",
        ),
        Symptom::ShutdownPending => words(
            say!(
                "Broker {id} has been waiting {long} for the controller to let it shut down",
                id,
                long
            ),
            "The controller waits until all running brokers have seen its leaderships move. Compare their metadata offsets (--table brokers)",
        ),
        _ => return None,
    })
}

/// Describes missing heartbeats and replicas that are out of sync. Returns `None` for other symptoms.
pub(super) fn of_broker(id: i32, judgment: &Judgment) -> Option<Description> {
    Some(match judgment.failure.symptom {
        Symptom::HeartbeatsStopped { is_fenced } => {
            let text = if !judgment.is_ongoing {
                say!("Broker {id} sent no heartbeat {long}", id, long = how_long(judgment))
            } else if is_fenced {
                say!("Broker {id} sends no heartbeats, so the controller has fenced it", id)
            } else {
                say!(
                    "Broker {id} has sent no heartbeat for longer than the session timeout",
                    id
                )
            };
            words(
                text,
                "Does it hang, has it crashed, or is it cut off from the controllers? See its log",
            )
        }
        Symptom::OutOfSync { target, others } => {
            let more = if others > 0 {
                Some(say!(" and {others} more", others))
            } else {
                None
            };
            if judgment.failure.is_uncertain {
                words(
                    say!(
                        "Broker {id} was last seen outside the in-sync replicas (ISR) of {target}{more}",
                        id,
                        target,
                        more
                    ),
                    "It may be catching up. See kafka-topics.sh --describe --under-replicated-partitions",
                )
            } else {
                words(
                    say!(
                        "Broker {id} has dropped out of the in-sync replicas (ISR) of {target}{more}, and has not returned",
                        id,
                        target,
                        more
                    ),
                    "Is it running, and does it reach the leaders (inter.broker.listener.name)? See ReplicaFetcher in its log",
                )
            }
        }
        _ => return None,
    })
}

/// Describes a registration that is not accepted. Returns `None` for other symptoms.
pub(super) fn of_registration(id: i32, judgment: &Judgment) -> Option<Description> {
    let Symptom::NotRegistered { code } = judgment.failure.symptom else {
        return None;
    };
    if judgment.failure.is_uncertain {
        let text = say!("The capture does not show that broker {id} was accepted", id);
        return Some(words(text, "Capture for longer, or on the machine of the broker"));
    }
    let often = how_often(judgment);
    Some(match code.map(Argument::Error) {
        Some(error) => words(
            say!(
                "Broker {id} cannot register: it has tried {often}, and last got {error}",
                id,
                often,
                error
            ),
            "Check that the quorum has a leader, and that the broker knows all controllers",
        ),
        None => words(
            say!(
                "Broker {id} cannot register: it has tried {often}, and got no response",
                id,
                often
            ),
            "See the log of the controller. Is it overloaded, or does its listener require SASL or TLS?",
        ),
    })
}

/// Describes an error of a controller. Returns `None` for other symptoms.
pub(super) fn of_controller_error(component: Component, judgment: &Judgment) -> Option<Description> {
    let Symptom::ControllerError { api, code, server, .. } = judgment.failure.symptom else {
        return None;
    };
    let who = match component {
        Component::Node(id) => say!("Node {id}", id),
        Component::Broker { id, .. } => say!("Broker {id}", id),
        Component::Client(client, _) => the_client(client),
        _ => return None,
    };
    let error = Argument::Error(code.into());
    let text = say!(
        "{who} got {error} in the {api} response{source} {often}",
        who,
        error,
        source = server.map(|server| say!(" of {server}", server)),
        api = api_name(api),
        often = how_often(judgment)
    );
    Some(words(text, "See the logs of the controllers"))
}

/// Describes elections and nodes that do not register. Returns `None` for other symptoms.
pub(super) fn of_quorum(component: Component, judgment: &Judgment) -> Option<Description> {
    Some(match (component, judgment.failure.symptom) {
        (_, Symptom::NoQuorumLeader) => words(
            say!("The quorum had no leader {long}", long = how_long(judgment)),
            "Check that a majority of the voters is running, and that they reach each other",
        ),
        (Component::Node(node), Symptom::VotesRejected) => words(
            say!(
                "The voters have rejected node {node} as a candidate for {seconds} s, because they follow a leader",
                node,
                seconds = span(judgment)
            ),
            "Check that it reaches that leader, and the address that the leader advertises",
        ),
        (Component::Node(node), Symptom::NamedAsLeader { host }) => words(
            say!(
                "Node {node} at {host} has tried to fetch the metadata log, and was told that node {node} is the leader",
                node,
                host
            ),
            "See its log, and compare its node.id with those of the controllers",
        ),
        (Component::Node(node), Symptom::NeverRegisters { waited }) => words(
            say!(
                "Node {node} has fetched the metadata log for {seconds} s without registering",
                node,
                seconds = seconds(waited)
            ),
            "See its log for what it is waiting for",
        ),
        _ => return None,
    })
}

/// Describes the leader, the ISR and the log of a partition. Returns `None` for other symptoms.
pub(super) fn of_partition(target: TopicPartition, judgment: &Judgment) -> Option<Description> {
    Some(match judgment.failure.symptom {
        Symptom::PartitionOffline { .. } => words(
            say!(
                "Partition {target} had no leader {long}",
                target,
                long = how_long(judgment)
            ),
            "No in-sync replica was available. See kafka-topics.sh --describe --unavailable-partitions",
        ),
        Symptom::IsrFlaps { broker } => words(
            say!(
                "Broker {broker} returned to the in-sync replicas (ISR) of {target} {often}",
                broker,
                target,
                often = how_often(judgment)
            ),
            "Each time, it had been fenced or had lagged for replica.lag.time.max.ms. Check its pauses, and its link to the leader",
        ),
        Symptom::UncleanElection { leader } => {
            let who = leader.map_or(say!("A replica"), |leader| say!("Broker {leader}", leader));
            words(
                say!(
                    "{who} became the leader of {target} in an unclean election, so any acknowledged records that it lacks are lost",
                    who,
                    target
                ),
                "Check unclean.leader.election.enable, and why all in-sync replicas were down",
            )
        }
        Symptom::LogTruncated { from, to } if judgment.failure.is_uncertain => words(
            say!(
                "Partition {target} had reached offset {from} on one broker, and then ended at {to} on another",
                target,
                from = measured(from),
                to = measured(to)
            ),
            "The capture does not show that both are in the same cluster. If they are, records were lost: check unclean.leader.election.enable, min.insync.replicas and acks",
        ),
        Symptom::LogTruncated { from, to } => words(
            say!(
                "Partition {target} has lost records: it had reached offset {from}, and then ended at {to}",
                target,
                from = measured(from),
                to = measured(to)
            ),
            "Check unclean.leader.election.enable, min.insync.replicas and acks",
        ),
        _ => return None,
    })
}
