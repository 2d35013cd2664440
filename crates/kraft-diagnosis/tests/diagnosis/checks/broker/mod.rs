//! Tests of the checks in `kraft_diagnosis::checks::broker`.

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

use super::example::Example;
use super::pair::Pair;

pub(super) const PAIRS: &[&[Pair]] = &[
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

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("amended", "captures/healthy/upgrade-kafka-3.9.pcap"),
    Example::capture("another_process", "captures/faults/problem-fast-restart.pcap"),
    Example::capture("broker_fenced", "captures/faults/problem-stopped-process.pcap"),
    Example::capture("broker_not_unfenced", "captures/faults/fenced-behind-a-busy-log.pcap"),
    Example::capture("broker_restart_loop", "captures/faults/symptom-crash-loop.pcap"),
    Example::capture("broker_restarts", "captures/versions/log-kafka-3.3.pcap"),
    Example::capture("broker_shut_down", "captures/healthy/v4-kafka-3.9.pcap"),
    Example::capture("broker_stops_after_start", "captures/faults/symptom-crash-loop.pcap"),
    Example::capture("broker_unregistered", "captures/versions/log-kafka-3.3.pcap"),
    Example::capture("broker_was_fenced", "captures/faults/one-cut-off.pcap"),
    Example::capture("cannot_register", "captures/faults/no-active-controller.pcap"),
    Example::capture("change_reverted", "captures/faults/config-reverted.pcap.zst"),
    Example::capture("controller_failed", "captures/faults/errors-v4.pcap"),
    Example::capture("duplicate_registration", "captures/faults/problem-duplicate-id.pcap"),
    Example::capture("epoch_changed", "captures/faults/problem-no-commit-3.3.pcap"),
    Example::capture("foreign_log_dir", "captures/faults/problem-stolen-directory.pcap"),
    Example::capture("forwarding_stuck", "captures/faults/forwarding-stuck.pcap"),
    Example::capture("heartbeat_gap", "captures/faults/problem-long-session.pcap"),
    Example::capture("heartbeat_interval_too_long", "captures/faults/symptom-heartbeat-too-rare.pcap"),
    Example::capture("heartbeats_stopped", "captures/faults/problem-long-session.pcap"),
    Example::capture("invalid_registration", "captures/faults/problem-no-directories.pcap"),
    Example::capture("isr_flaps", "captures/faults/symptom-heartbeat-too-rare.pcap"),
    Example::capture("isr_shrunk", "captures/faults/acl-stops-replication-at-controller.pcap.zst"),
    Example::capture("level_finalized", "captures/healthy/upgrade-kafka-3.9.pcap"),
    Example::capture("level_not_supported", "captures/faults/problem-old-broker.pcap"),
    Example::capture("log_dir_offline", "captures/faults/problem-full-disk-3.9.pcap"),
    Example::capture("many_log_dirs", "captures/healthy/upgrade-kafka-3.9.pcap"),
    Example::capture("no_log_dirs", "captures/faults/problem-no-directories.pcap"),
    Example::capture("partition_offline", "captures/faults/problem-full-disk-3.9.pcap"),
    Example::capture("rack_missing", "captures/faults/problem-no-directories.pcap"),
    Example::capture("replica_out_of_sync", "captures/faults/lookalike-offsets-partition-offline.pcap"),
    Example::capture("restart", "captures/healthy/v4-kafka-3.9.pcap"),
    Example::capture("retry", "captures/faults/problem-no-directories.pcap"),
    Example::capture("second_process", "captures/faults/problem-duplicate-id.pcap"),
    Example::capture("session_not_expired", "captures/faults/problem-clean-restart.pcap"),
    Example::capture("shutdown_pending", "captures/faults/shutdown-hangs.pcap.zst"),
    Example::capture("shutdown_takes_long", "captures/faults/shutdown-hangs.pcap.zst"),
    Example::capture("still_fenced", "captures/faults/fenced-behind-a-busy-log.pcap"),
    Example::capture("unclean_election", "captures/versions/log-kafka-4.4.pcap"),
    Example::capture("unclean_shutdown", "captures/faults/problem-fast-restart.pcap"),
    Example::capture("unsupported_feature", "captures/faults/problem-old-broker.pcap"),
];
