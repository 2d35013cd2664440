//! Rules for BrokerRegistration requests.
//!
//! The controller's own checks are in Kafka's `ClusterControlManager.registerBroker`. If a rule predicts that a check will
//! fail, its finding later explains the error in the response.

use super::duplicates::{COMPARED, for_duplicates};
use super::features::features;
use crate::bytes::expert::ExpertGroup::{Request, Sequence};
use crate::bytes::expert::Severity::{Chat, Note, Warn};
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::PduId;
use crate::bytes::tape::{ByteRange, FoundValue};
use crate::facts::message::{Facts, MessageContent};
use crate::facts::registration::RegistrationOrigin;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Evidence, Rule, Tier, Until};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::schema::Direction;
use crate::schema::error_codes::code;
use crate::schema::feature::METADATA_VERSION;
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
use crate::state::broker::RegistrationAttempt;
use crate::state::cluster::Cluster;

pub(super) const BROKER_ID: u16 = REQUEST.ord("BrokerId");
const CLUSTER_ID: u16 = REQUEST.ord("ClusterId");
pub(super) const INCARNATION_ID: u16 = REQUEST.ord("IncarnationId");
const FEATURES: u16 = REQUEST.ord("Features");
const RACK: u16 = REQUEST.ord("Rack");
const IS_MIGRATING: u16 = REQUEST.ord("IsMigratingZkBroker");
const LOG_DIRS: u16 = REQUEST.ord("LogDirs");

/// The first version with log directories.
const WITH_LOG_DIRS: i16 = 2;
/// The first metadata.version with which the controller checks log directories (3.7-IV2, KIP-858).
const DIRECTORY_ASSIGNMENT: i64 = 17;

/// Reserved directory id among the log directories.
pub(crate) const RESERVED_DIRECTORY: Rule = Rule::new(
    "reserved_log_dir",
    Warn,
    Request,
    "Reserved directory id among the log directories",
)
.leads_to(code("INVALID_REGISTRATION"))
.until(Until::Succeeds);

/// Log directory is listed twice.
pub(crate) const DUPLICATE_DIRECTORY: Rule =
    Rule::new("duplicate_log_dir", Warn, Request, "Log directory is listed twice")
        .leads_to(code("INVALID_REGISTRATION"))
        .until(Until::Succeeds);

/// Log directory is registered by another broker.
pub(crate) const FOREIGN_DIRECTORY: Rule = Rule::new(
    "foreign_log_dir",
    Warn,
    Request,
    "Log directory is registered by another broker",
)
.leads_to(code("INVALID_REGISTRATION"))
.until(Until::Succeeds);

/// Finalized feature level outside the broker's range.
pub(crate) const LEVEL_NOT_SUPPORTED: Rule = Rule::new(
    "level_not_supported",
    Warn,
    Request,
    "Finalized feature level outside the broker's range",
)
.leads_to(code("UNSUPPORTED_VERSION"))
.until(Until::Succeeds);

/// Broker is migrating from ZooKeeper.
pub(crate) const MIGRATING: Rule =
    Rule::new("zk_migration", Note, Request, "Broker is migrating from ZooKeeper").tier(Tier::Note);

/// Repeated attempt to register.
pub(crate) const RETRY: Rule =
    Rule::new("retry", Note, Sequence, "Repeated attempt to register").evidence(Evidence::RetryOf);

/// Rules for the request, apart from its listeners, its features and other processes.
pub(crate) static ASKED: Rules = Rules::of(&REQUEST).checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("no_log_dirs", Warn, Request, "No log directories in the registration").until(Until::Succeeds),
        no_log_dirs,
    ),
    Check::new(RESERVED_DIRECTORY, reserved_log_dir),
    Check::new(DUPLICATE_DIRECTORY, duplicate_log_dir),
    Check::new(FOREIGN_DIRECTORY, foreign_log_dir),
    Check::new(
        Rule::new(
            "many_log_dirs",
            Note,
            Request,
            "Several log directories below metadata.version 3.7-IV2",
        )
        .tier(Tier::Note),
        many_log_dirs,
    ),
    Check::new(LEVEL_NOT_SUPPORTED, level_not_supported),
    Check::new(
        Rule::new(
            "nonstandard_cluster_id",
            Note,
            Request,
            "Cluster id is not a UUID as Kafka generates it",
        )
        .tier(Tier::Note),
        odd_cluster_id,
    ),
    Check::new(MIGRATING, zk_migration),
    Check::new(
        Rule::new("rack_missing", Note, Request, "Broker has no rack, but others do").tier(Tier::Note),
        rack_missing,
    ),
    Check::new(RETRY, retry),
    Check::new(
        Rule::new(
            "amended",
            Chat,
            Sequence,
            "Registration updates an earlier one of the same process",
        )
        .evidence(Evidence::PreviousRegistration),
        amended,
    ),
];

pub(super) fn id(facts: &Facts) -> Option<i32> {
    facts.broker().map(|(_, id)| id)
}

/// Where a registration comes from.
pub(super) fn origin(facts: &Facts) -> RegistrationOrigin {
    match facts.content {
        MessageContent::Registration(registration) => registration.origin,
        _ => RegistrationOrigin {
            listener: Endpoint::UNKNOWN,
            sender: Endpoint::host_only(facts.client.host),
        },
    }
}

/// What was known about the cluster of the broker.
fn cluster<'a>(case: &RuleContext<'a>) -> Option<&'a Cluster> {
    case.state.clusters.get(&case.subject?.0)
}

pub(super) fn place(case: &RuleContext, ord: u16) -> ByteRange {
    case.message
        .find(ord)
        .map_or(ByteRange::WHOLE_PDU, |found| found.range())
}

/// The finalized feature levels that the controller has sent on this connection, and the response with them.
fn finalized(case: &RuleContext) -> impl Iterator<Item = (Name, i64, PduId)> {
    let finalized = case.session.finalized_features.as_ref();
    let told = finalized
        .into_iter()
        .flat_map(|(seen, levels)| levels.iter().map(|(name, level)| (*name, i64::from(*level), *seen)));
    // If the controller has not sent them on this connection, use those in its metadata log.
    let log = case
        .subject
        .filter(|_| finalized.is_none())
        .and_then(|(cluster, _)| case.state.log(cluster));
    told.chain(log.into_iter().flat_map(|log| {
        log.feature_levels
            .iter()
            .map(|(name, (level, seen))| (name, i64::from(*level), *seen))
    }))
}

fn no_log_dirs(case: &RuleContext, report: &mut Reporter) {
    if let (WITH_LOG_DIRS.., Some((0, place))) = (case.version, case.message.count(LOG_DIRS)) {
        let remedy = "Rejected with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on";
        report.find(
            place,
            None,
            "No log directories: check the broker's log for failed directories",
            remedy,
        );
    }
    if let Some((level, seen)) = too_old_for_log_dirs(case) {
        let version = case.version;
        let level = Argument::Level(level);
        report.find(
            ByteRange::WHOLE_PDU,
            Some(seen),
            say!("The broker is too old, upgrade it: metadata.version {level} requires log directories, which registration \
                 v{version} cannot name", level, version),
            "Likely rejected with INVALID_REGISTRATION (119)",
        );
    }
}

/// The finalized level, if it requires log directories but this version of the request cannot contain them.
fn too_old_for_log_dirs(case: &RuleContext) -> Option<(i64, PduId)> {
    let (level, seen) = if case.version < WITH_LOG_DIRS {
        finalized_metadata_version(case)?
    } else {
        return None;
    };
    (level >= DIRECTORY_ASSIGNMENT).then_some((level, seen))
}

/// The finalized metadata.version, and the response with it.
fn finalized_metadata_version(case: &RuleContext) -> Option<(i64, PduId)> {
    let (_, level, seen) = finalized(case).find(|(name, ..)| case.state.names.equals(*name, METADATA_VERSION))?;
    Some((level, seen))
}

fn reserved_log_dir(case: &RuleContext, report: &mut Reporter) {
    for (found, id) in directories(case) {
        // Kafka's DirectoryId reserves ids whose upper half is 0 and whose lower half is less than 100 (as signed numbers).
        let high = (u128::from_be_bytes(id) >> 64) as i64;
        let low = u128::from_be_bytes(id) as i64;
        if let (0, i64::MIN..100) = (high, low) {
            let directory = Argument::Uuid(id);
            report.find(
                found.range(),
                None,
                say!(
                    "Directory id {directory} is reserved: check directory.id in meta.properties",
                    directory
                ),
                "Rejected with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
            );
        }
    }
}

fn directories<'a>(case: &Facts<'a>) -> impl Iterator<Item = (FoundValue<'a>, [u8; 16])> + Clone {
    case.message
        .values(LOG_DIRS)
        .take(COMPARED)
        .filter_map(|found| Some((found, found.uuid()?)))
}

/// How two log directories get the same id.
pub(super) const COPIED: &str = "Was it copied with its meta.properties?";

fn duplicate_log_dir(case: &RuleContext, report: &mut Reporter) {
    for_duplicates(directories(case).map(|(found, id)| (found.range(), id)), |place, id| {
        let directory = Argument::Uuid(id);
        report.find(
            place,
            None,
            say!("Log directory {directory} is listed twice", directory),
            say!(
                "{copied} Rejected with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
                copied = COPIED
            ),
        );
    });
}

fn foreign_log_dir(case: &RuleContext, report: &mut Reporter) {
    let (Some(cluster), Some(broker)) = (cluster(case), id(case)) else {
        return;
    };
    for (found, directory) in directories(case) {
        if let Some(&(owner, seen)) = cluster.directories.get(&u128::from_be_bytes(directory)) {
            if owner != broker {
                let directory = Argument::Uuid(directory);
                report.find(
                    found.range(),
                    Some(seen),
                    say!("Log directory {directory} belongs to broker {owner}", directory, owner),
                    say!(
                        "{copied} Likely rejected with INVALID_REGISTRATION (119)",
                        copied = COPIED
                    ),
                );
            }
        }
    }
}

fn many_log_dirs(case: &RuleContext, report: &mut Reporter) {
    let Some((2.., place)) = case.message.count(LOG_DIRS) else {
        return;
    };
    if let Some((level @ ..DIRECTORY_ASSIGNMENT, seen)) = finalized_metadata_version(case) {
        let level = Argument::Level(level);
        report.find(
            place,
            Some(seen),
            say!(
                "Several log directories need metadata.version 3.7-IV2 (17), but the finalized level is {level}",
                level
            ),
            "",
        );
    }
}

/// The maximum number of ranges that are reported. Kafka has seven features.
const MAX_RANGES: usize = 8;

/// If a feature is missing, the controller assumes 1-1 for metadata.version, and 0-0 for others. Those others are one finding: they have
/// the same place and the same remedy.
fn level_not_supported(case: &RuleContext, report: &mut Reporter) {
    const UPGRADE: &str = "Upgrade this broker: likely rejected with UNSUPPORTED_VERSION (35)";
    let Some((_, list)) = case.message.count(FEATURES) else {
        return;
    };
    let offered = features(case);
    let mut ranges = 0;
    let mut first_missing = None;
    let mut missing = 0_usize;
    for (feature, level, seen) in finalized(case).filter(|(_, level, _)| *level != 0) {
        let name = case.state.names.bytes(feature);
        let is_metadata_version = *name == *METADATA_VERSION;
        let (place, min, max) = match offered.clone().find(|it| *it.name == *name) {
            Some(it) => (it.view.range(), it.min, it.max),
            None if !case.is_complete => continue,
            None if is_metadata_version => (list, 1, 1),
            None => {
                first_missing.get_or_insert((feature, level, seen));
                missing += 1;
                continue;
            }
        };
        if (min..=max).contains(&level) || ranges == MAX_RANGES {
            continue;
        }
        ranges += 1;
        // The controller checks log directories first.
        let remedy = if is_metadata_version && too_old_for_log_dirs(case).is_some() {
            "Upgrade this broker"
        } else {
            UPGRADE
        };
        let level = if is_metadata_version {
            Argument::Level(level)
        } else {
            Argument::Number(level)
        };
        let cause = say!(
            "The broker supports {feature} {min}-{max}, but the finalized level is {level}",
            feature,
            min,
            max,
            level
        );
        report.find(place, Some(seen), cause, remedy);
    }
    if let Some((feature, level, seen)) = first_missing {
        let more = (missing > 1).then(|| say!(". It lacks {missing} finalized features in all", missing));
        let cause = say!(
            "The broker does not support {feature}, but level {level} is finalized{more}",
            feature,
            level,
            more
        );
        report.find(list, Some(seen), cause, UPGRADE);
    }
}

fn odd_cluster_id(case: &RuleContext, report: &mut Reporter) {
    let Some(id) = case.message.text(CLUSTER_ID) else {
        return;
    };
    let place = place(case, CLUSTER_ID);
    let mut find = |cause: Sentence| report.find(place, None, cause, "");
    let is_base64 = id
        .iter()
        .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
    match id.len() {
        0 => find(say!("Cluster id is empty")),
        // 22 characters contain 132 bits. Only the upper two bits of the last character belong to the UUID.
        22 if is_base64 => {
            if !matches!(id[21], b'A' | b'Q' | b'g' | b'w') {
                find(say!("Cluster id was likely mistyped or cut off: no 22-character UUID ends like that. It must match the \
                     controller's exactly").likely());
            }
        }
        _ => find(say!(
            "Cluster id is not 22 characters of URL-safe base64, as Kafka's tools generate it; it must match the controller's \
             exactly"
        )),
    }
}

fn zk_migration(case: &RuleContext, report: &mut Reporter) {
    if case.message.boolean(IS_MIGRATING) == Some(true) {
        report.find(
            place(case, IS_MIGRATING),
            None,
            "The broker is migrating from ZooKeeper: only a controller in migration accepts it",
            "Others respond with BROKER_ID_NOT_REGISTERED (102); Kafka 4.0 and later never accepts it",
        );
    }
}

fn rack_missing(case: &RuleContext, report: &mut Reporter) {
    let Some(rack) = case.message.find(RACK) else { return };
    let has_rack = rack.text().is_some_and(|rack| !rack.is_empty());
    if let (false, Some((other, seen))) = (has_rack, cluster(case).and_then(|cluster| cluster.with_rack)) {
        if Some(other) != id(case) {
            report.find(
                rack.range(),
                Some(seen),
                say!("No rack, but broker {other} has one: check broker.rack", other),
                "",
            );
        }
    }
}

/// The last attempt, if this request repeats it.
fn last_attempt<'a>(case: &RuleContext<'a>) -> Option<&'a RegistrationAttempt> {
    let last = case.broker?.last_attempt.as_ref()?;
    (Some(last.incarnation) == case.message.uuid(INCARNATION_ID) && !last.is_accepted).then_some(last)
}

fn retry(case: &RuleContext, report: &mut Reporter) {
    let (Some(last), Some(id)) = (last_attempt(case), id(case)) else {
        return;
    };
    let mut find =
        |cause: Sentence, remedy: &'static str| report.find(ByteRange::WHOLE_PDU, Some(last.request), cause, remedy);
    let known = case.state.connection(last.connection);
    match (last.error.map(Argument::Error), known.closed_by()) {
        (Some(error), _) => find(say!("Broker {id} tries to register again after {error}", id, error), ""),
        (None, by) if known.is_one_sided() || by.is_none() && !known.has_server_data => {
            find(
                say!(
                    "Broker {id} tries to register again: nothing from the controller was captured on the last connection",
                    id
                ),
                "",
            );
        }
        (None, Some(Direction::Response)) => find(
            say!("Broker {id} got no response: the server closed the last connection", id),
            "Does the listener require SASL or TLS?",
        ),
        (None, Some(Direction::Request)) => find(
            say!("Broker {id} got no response and closed the last connection", id),
            "Is the controller overloaded?",
        ),
        (None, None) => {
            find(
                say!(
                    "Broker {id} tries to register again: its last attempt has had no response yet",
                    id
                ),
                "",
            );
        }
    }
}

fn amended(case: &RuleContext, report: &mut Reporter) {
    let Some(before) = case.broker.and_then(|broker| broker.accepted) else {
        return;
    };
    if let (Some(id), true) = (id(case), Some(before.incarnation) == case.message.uuid(INCARNATION_ID)) {
        report.find(
            place(case, INCARNATION_ID),
            Some(before.request),
            say!("Broker {id} updates its registration, without a restart", id),
            "",
        );
    }
}
