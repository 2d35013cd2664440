//! Tests of the checks in `src/checks/broker`.

mod features;
mod fencing;
mod forwarding;
mod heartbeat;
mod listeners;
mod metadata_log;
mod migration;
mod processes;
mod replicas;
mod request;
mod response;
mod restarts;
mod reverts;
mod shutdown;

use super::pair::Pair;

pub const PAIRS: &[&[Pair]] = &[
    features::PAIRS,
    fencing::PAIRS,
    forwarding::PAIRS,
    heartbeat::PAIRS,
    listeners::PAIRS,
    metadata_log::PAIRS,
    migration::PAIRS,
    processes::PAIRS,
    request::PAIRS,
    response::PAIRS,
    shutdown::PAIRS,
];
