//! Rules for BrokerRegistration requests.
//!
//! The controller's own checks are in Kafka's `ClusterControlManager.registerBroker`. If a rule predicts that a check will
//! fail, it also adds a suspicion, which later explains the error in the response.

use super::duplicates::{COMPARED, for_duplicates};
use super::features::{features, narrow, unsupported_level};
use crate::bytes::pdu::PduId;
use crate::bytes::rule::Group::{Request, Sequence};
use crate::bytes::rule::Severity::{Chat, Note, Warn};
use crate::bytes::rule::{Evidence, Rule, Until};
use crate::bytes::tape::{Found, Place};
use crate::findings::case::{Case, Check, Facts, Report};
use crate::findings::wording::{KafkaError, KafkaUuid, Level, Words, words};
use crate::schema::Direction;
use crate::schema::feature::METADATA_VERSION;
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
use crate::schema::values::code;
use crate::state::State;
use crate::state::broker::{Attempt, MAX_DIRECTORIES, Origin, PendingRegistration, Suspicion, Suspicions, Unsupported};
use crate::state::machine::Machine;
use crate::state::session::Session;
use crate::state::text::Text;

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

/// The rules.
pub const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("no_log_dirs", Warn, Request, "No log directories in the registration").until(Until::Succeeds),
        no_log_dirs,
    ),
    Check::new(
        Rule::new("reserved_log_dir", Warn, Request, "Reserved directory id among the log directories")
            .leads_to(code("INVALID_REGISTRATION"))
            .until(Until::Succeeds),
        reserved_log_dir,
    ),
    Check::new(
        Rule::new("duplicate_log_dir", Warn, Request, "Log directory is listed twice")
            .leads_to(code("INVALID_REGISTRATION"))
            .until(Until::Succeeds),
        duplicate_log_dir,
    ),
    Check::new(
        Rule::new("foreign_log_dir", Warn, Request, "Log directory is registered by another broker")
            .leads_to(code("INVALID_REGISTRATION"))
            .until(Until::Succeeds),
        foreign_log_dir,
    ),
    Check::new(
        Rule::new("many_log_dirs", Note, Request, "Several log directories below metadata.version 3.7-IV2"),
        many_log_dirs,
    ),
    Check::new(
        Rule::new("level_not_supported", Warn, Request, "Finalized feature level outside the broker's range")
            .leads_to(code("UNSUPPORTED_VERSION"))
            .until(Until::Succeeds),
        level_not_supported,
    ),
    Check::new(
        Rule::new("odd_cluster_id", Note, Request, "Cluster id is not a UUID as Kafka generates it"),
        odd_cluster_id,
    ),
    Check::new(Rule::new("zk_migration", Note, Request, "Broker is migrating from ZooKeeper"), zk_migration),
    Check::new(Rule::new("rack_missing", Note, Request, "Broker has no rack, but others do"), rack_missing),
    Check::new(
        Rule::new("retry", Note, Sequence, "Repeated attempt to register")
            .evidence(Evidence::RetryOf)
            .until(Until::Decided),
        retry,
    ),
    Check::new(
        Rule::new("amended", Chat, Sequence, "Registration updates an earlier one of the same process")
            .evidence(Evidence::PreviousRegistration),
        amended,
    ),
];

/// The broker that registers.
pub fn subject(facts: &Facts, state: &State) -> Option<(Text, i32)> {
    Some((state.text(facts.message.text(CLUSTER_ID)?), id(facts)?))
}

pub(super) fn id(facts: &Facts) -> Option<i32> {
    facts.message.int(BROKER_ID)?.try_into().ok()
}

/// Where a registration comes from.
pub(super) fn origin(facts: &Facts, state: &State) -> Origin {
    const LISTENER: [u16; 3] =
        [REQUEST.ord("Listeners"), REQUEST.ord("Listeners.Listener.Host"), REQUEST.ord("Listeners.Listener.Port")];
    let listener = Machine::of_broker(&facts.message, LISTENER, state);
    Origin { listener, client: Some((facts.connection, facts.client_side)) }
}

pub(super) fn place(case: &Case, ord: u16) -> Place {
    case.message.find(ord).map_or(Place::WHOLE, |found| found.place())
}

/// The finalized feature levels that the controller has sent on this connection, and the response with them.
fn finalized(case: &Case) -> impl Iterator<Item = (Text, i64, PduId)> {
    let finalized = case.state.session(case.connection).and_then(|session| session.finalized.as_ref());
    let told = finalized
        .into_iter()
        .flat_map(|(seen, levels)| levels.iter().map(|(name, level)| (*name, i64::from(*level), *seen)));
    // If the controller has not sent them on this connection, use those in its metadata log.
    let log = case.subject.filter(|_| finalized.is_none()).and_then(|(cluster, _)| case.state.log(cluster));
    told.chain(
        log.into_iter()
            .flat_map(|log| log.levels.iter().map(|(name, (level, seen))| (*name, i64::from(*level), *seen))),
    )
}

fn no_log_dirs(case: &Case, report: &mut Report) {
    if let (WITH_LOG_DIRS.., Some((0, place))) = (case.version, case.message.count(LOG_DIRS)) {
        let remedy = "Refused with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on";
        report.find(place, None, "No log directories: check the broker's log for failed directories", remedy);
        report.suspect(Suspicion::NoDirectory);
    }
    if let Some((level, seen)) = too_old_for_log_dirs(case) {
        let (version, level) = (case.version, Level(level));
        report.find(
            Place::WHOLE,
            Some(seen),
            words!("The broker is too old, upgrade it: metadata.version {level} requires log directories, which registration \
                 v{version} cannot name", level, version
            ),
            "Likely refused with INVALID_REGISTRATION (119)",
        );
    }
}

/// The finalized level, if it requires log directories but this version of the request cannot contain them.
fn too_old_for_log_dirs(case: &Case) -> Option<(i64, PduId)> {
    let (level, seen) = if case.version < WITH_LOG_DIRS { finalized_metadata_version(case)? } else { return None };
    (level >= DIRECTORY_ASSIGNMENT).then_some((level, seen))
}

/// The finalized metadata.version, and the response with it.
fn finalized_metadata_version(case: &Case) -> Option<(i64, PduId)> {
    let (_, level, seen) = finalized(case).find(|(name, ..)| *case.state.bytes(*name) == *METADATA_VERSION)?;
    Some((level, seen))
}

fn reserved_log_dir(case: &Case, report: &mut Report) {
    for (found, id) in directories(case) {
        // Kafka's DirectoryId reserves ids whose upper half is 0 and whose lower half is less than 100 (as signed numbers).
        let (high, low) = ((u128::from_be_bytes(id) >> 64) as i64, u128::from_be_bytes(id) as i64);
        if let (0, i64::MIN..100) = (high, low) {
            let directory = KafkaUuid(id);
            report.find(
                found.place(),
                None,
                words!("Directory id {directory} is reserved: check directory.id in meta.properties", directory),
                "Refused with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
            );
            report.suspect(Suspicion::ReservedDirectory { id });
        }
    }
}

fn directories<'a>(case: &Facts<'a>) -> impl Iterator<Item = (Found<'a>, [u8; 16])> + Clone {
    case.message.values(LOG_DIRS).take(COMPARED).filter_map(|found| Some((found, found.uuid()?)))
}

fn duplicate_log_dir(case: &Case, report: &mut Report) {
    for_duplicates(directories(case).map(|(found, id)| (found.place(), id)), |place, id| {
        let directory = KafkaUuid(id);
        report.find(
            place,
            None,
            words!("Log directory {directory} is listed twice: was it copied with its meta.properties?", directory),
            "Refused with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
        );
        report.suspect(Suspicion::DuplicateDirectory { id });
    });
}

fn foreign_log_dir(case: &Case, report: &mut Report) {
    let (Some(cluster), Some(broker)) = (case.cluster, id(case)) else { return };
    for (found, directory) in directories(case) {
        if let Some(&(owner, seen)) = cluster.directories.get(&u128::from_be_bytes(directory)) {
            if owner != broker {
                let id = KafkaUuid(directory);
                report.find(
                    found.place(),
                    Some(seen),
                    words!(
                        "Log directory {id} belongs to broker {owner}: was it copied with its meta.properties?",
                        id,
                        owner
                    ),
                    "Likely refused with INVALID_REGISTRATION (119)",
                );
                report.suspect(Suspicion::ForeignDirectory { id: directory, owner, seen });
            }
        }
    }
}

fn many_log_dirs(case: &Case, report: &mut Report) {
    let Some((2.., place)) = case.message.count(LOG_DIRS) else { return };
    if let Some((level @ ..DIRECTORY_ASSIGNMENT, seen)) = finalized_metadata_version(case) {
        let level = Level(level);
        report.find(
            place,
            Some(seen),
            words!(
                "Several log directories need metadata.version 3.7-IV2 (17), but the finalized level is {level}",
                level
            ),
            "",
        );
    }
}

/// The maximum number of unsupported levels that are reported. Kafka has seven features.
const MAX_LEVELS: usize = 8;

/// If a feature is missing, the controller assumes 1-1 for metadata.version, and 0-0 for others.
fn level_not_supported(case: &Case, report: &mut Report) {
    let mut found = 0;
    for (name, level, seen) in finalized(case) {
        let Some((_, list)) = case.message.count(FEATURES) else { return };
        let bytes = case.state.bytes(name);
        let offered = features(case).find(|feature| *feature.name == *bytes);
        let is_metadata_version = *bytes == *METADATA_VERSION;
        let (place, min, max) = offered.as_ref().map_or_else(
            || (list, i64::from(is_metadata_version), i64::from(is_metadata_version)),
            |feature| (feature.view.place(), feature.min, feature.max),
        );
        let not_captured = offered.is_none() && !case.is_whole;
        if level == 0 || not_captured || (min <= level && level <= max) {
            continue;
        }
        found += 1;
        if found > MAX_LEVELS {
            break;
        }
        // The controller checks log directories first.
        let remedy = match is_metadata_version && too_old_for_log_dirs(case).is_some() {
            true => "Upgrade this broker",
            false => "Upgrade this broker: likely refused with UNSUPPORTED_VERSION (35)",
        };
        let unsupported = Unsupported { feature: name, range: narrow(min, max), level: level as i16 };
        if is_metadata_version || offered.is_some() {
            report.find(place, Some(seen), unsupported_level(case, unsupported), remedy);
        } else {
            let feature = case.name(name);
            report.find(
                place,
                Some(seen),
                words!("The broker does not support {feature}, but level {level} is finalized", feature, level),
                remedy,
            );
        }
        // The response is explained with the first one.
        if found == 1 {
            report.suspect(Suspicion::Level { unsupported, seen });
        }
    }
}

/// For each byte, whether URL-safe base64 has it.
static IS_BASE64: [bool; 256] = {
    let (mut all, mut byte) = ([false; 256], 0);
    while byte < all.len() {
        all[byte] = matches!(byte as u8, b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
        byte += 1;
    }
    all
};

fn odd_cluster_id(case: &Case, report: &mut Report) {
    let Some(id) = case.message.text(CLUSTER_ID) else { return };
    let place = place(case, CLUSTER_ID);
    let mut find = |cause: &str| report.find(place, None, cause, "");
    let is_base64 = id.iter().fold(true, |all, byte| all & IS_BASE64[usize::from(*byte)]);
    match id.len() {
        0 => find("Cluster id is empty"),
        // 22 characters contain 132 bits. Only the upper two bits of the last character belong to the UUID.
        22 if is_base64 => {
            if !matches!(id[21], b'A' | b'Q' | b'g' | b'w') {
                find(
                    "Cluster id was likely mistyped or cut off: no 22-character UUID ends like that. It must match the \
                     controller's exactly",
                );
            }
        }
        _ => find(
            "Cluster id is not 22 characters of URL-safe base64, as Kafka's tools generate it; it must match the controller's \
             exactly",
        ),
    }
}

fn zk_migration(case: &Case, report: &mut Report) {
    if case.message.boolean(IS_MIGRATING) == Some(true) {
        report.find(
            place(case, IS_MIGRATING),
            None,
            "The broker is migrating from ZooKeeper: only a controller in migration accepts it",
            "Others answer BROKER_ID_NOT_REGISTERED (102); Kafka 4.0 and later never accepts it",
        );
        report.suspect(Suspicion::Migrating);
    }
}

fn rack_missing(case: &Case, report: &mut Report) {
    let Some(rack) = case.message.find(RACK) else { return };
    let has_rack = rack.text().is_some_and(|rack| !rack.is_empty());
    if let (false, Some((other, seen))) = (has_rack, case.cluster.and_then(|cluster| cluster.with_rack)) {
        if Some(other) != id(case) {
            report.find(
                rack.place(),
                Some(seen),
                words!("No rack, but broker {other} has one: check broker.rack", other),
                "",
            );
        }
    }
}

/// The last attempt, if this request repeats it.
fn last_attempt<'a>(case: &Case<'a>) -> Option<&'a Attempt> {
    let last = case.broker?.last.as_ref()?;
    (Some(last.incarnation) == case.message.uuid(INCARNATION_ID) && !last.accepted).then_some(last)
}

fn retry(case: &Case, report: &mut Report) {
    let (Some(last), Some(id)) = (last_attempt(case), id(case)) else { return };
    let mut find = |cause: Words, remedy: &str| report.find(Place::WHOLE, Some(last.request), cause, remedy);
    let known = case.conversations;
    match (last.error.map(KafkaError), known.closed_by(last.connection)) {
        (Some(error), _) => find(words!("Broker {id} tries to register again after {error}", id, error), ""),
        (None, by)
            if known.is_one_sided(last.connection) || by.is_none() && !known.is_server_heard(last.connection) =>
        {
            find(
                words!(
                    "Broker {id} tries to register again: nothing from the controller was captured on the last connection",
                    id
                ),
                "",
            );
        }
        (None, Some(Direction::Response)) => find(
            words!("Broker {id} got no answer: the server closed the last connection", id),
            "Does the listener require SASL or TLS?",
        ),
        (None, Some(Direction::Request)) => find(
            words!("Broker {id} got no answer and closed the last connection", id),
            "Is the controller overloaded?",
        ),
        (None, None) => {
            find(words!("Broker {id} tries to register again: its last attempt had no answer yet", id), "");
        }
    }
}

fn amended(case: &Case, report: &mut Report) {
    let Some(before) = case.broker.and_then(|broker| broker.accepted) else { return };
    if let (Some(id), true) = (id(case), Some(before.incarnation) == case.message.uuid(INCARNATION_ID)) {
        report.find(
            place(case, INCARNATION_ID),
            Some(before.request),
            words!("Broker {id} updates its registration, without a restart", id),
            "",
        );
    }
}

/// Stores the request, with the reasons why it may be refused.
pub fn learn(facts: &Facts, state: &mut State, suspicions: &Suspicions) {
    let message = &facts.message;
    let (Some(id), Some(cluster), Some(incarnation)) =
        (id(facts), message.text(CLUSTER_ID), message.uuid(INCARNATION_ID))
    else {
        return;
    };
    let (cluster, origin) = (state.text(cluster), origin(facts, state));
    if let Some(Session { cluster: of_session, .. }) = state.session_mut(facts.connection) {
        *of_session = Some(cluster);
    }
    state.wait(
        facts.id,
        PendingRegistration {
            cluster,
            broker: id,
            incarnation,
            address: facts.client,
            origin,
            rack: message.text(RACK).is_some_and(|rack| !rack.is_empty()),
            directories: directories(facts).map(|(_, id)| id).take(MAX_DIRECTORIES).collect(),
            suspicions: suspicions.clone(),
            is_whole: facts.is_whole,
        },
    );
    let Some(broker) = state.broker_mut(cluster, id) else { return };
    let (request, time_ns) = (facts.id, facts.sighting.time_ns);
    let same = broker.last.filter(|last| last.incarnation == incarnation);
    if same.is_none() {
        broker.earlier = broker.last.or(broker.earlier);
    }
    let failed = same.filter(|last| !last.accepted);
    let (since_ns, retries) = failed.map_or((time_ns, 0), |last| (last.since_ns, last.retries.saturating_add(1)));
    let (connection, error) = (facts.connection, None);
    broker.last =
        Some(Attempt { request, time_ns, incarnation, since_ns, retries, accepted: false, connection, origin, error });
}
