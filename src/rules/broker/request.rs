//! Rules for BrokerRegistration requests.
//!
//! The controller's own checks are in Kafka's `ClusterControlManager.registerBroker`. The rules here say which of
//! them will fail.

use super::duplicates::{COMPARED, for_duplicates};
use super::features::{finalized_levels, registration, unsupported_levels};
use crate::bytes::expert::ExpertGroup::{Request, Sequence};
use crate::bytes::expert::Severity::{Chat, Note, Warn};
use crate::bytes::tape::{ByteRange, FoundValue};
use crate::facts::message::{Facts, MessageContent};
use crate::facts::registration::RegistrationOrigin;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Evidence, Rule, Tier, Until};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::schema::Direction;
use crate::schema::feature::METADATA_VERSION;
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
use crate::state::broker::RegistrationAttempt;
use crate::state::cluster::Cluster;
use crate::util::name::Endpoint;
use crate::util::pdu::PduId;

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
const RESERVED_DIRECTORY: Rule = Rule::new(
    "reserved_log_dir",
    Warn,
    Request,
    "Reserved directory id among the log directories",
)
.until(Until::Succeeds);

/// Log directory is listed twice.
const DUPLICATE_DIRECTORY: Rule =
    Rule::new("duplicate_log_dir", Warn, Request, "Log directory is listed twice").until(Until::Succeeds);

/// Log directory is registered by another broker.
const FOREIGN_DIRECTORY: Rule = Rule::new(
    "foreign_log_dir",
    Warn,
    Request,
    "Log directory is registered by another broker",
)
.until(Until::Succeeds);

/// Finalized feature level outside the broker's range.
const LEVEL_NOT_SUPPORTED: Rule = Rule::new(
    "level_not_supported",
    Warn,
    Request,
    "Finalized feature level outside the broker's range",
)
.until(Until::Succeeds);

/// Broker is migrating from ZooKeeper.
const MIGRATING: Rule =
    Rule::new("zk_migration", Note, Request, "Broker is migrating from ZooKeeper").tier(Tier::Cause);

/// Repeated attempt to register.
const RETRY: Rule = Rule::new("retry", Note, Sequence, "Repeated attempt to register").evidence(Evidence::RetryOf);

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
        .tier(Tier::Cause),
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
        .tier(Tier::Cause),
        odd_cluster_id,
    ),
    Check::new(MIGRATING, zk_migration),
    Check::new(
        Rule::new("rack_missing", Note, Request, "Broker has no rack, but others do").tier(Tier::Cause),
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

/// The state of the broker's cluster before the message.
fn cluster<'a>(context: &RuleContext<'a>) -> Option<&'a Cluster> {
    context.state.clusters.get(&context.subject?.0)
}

pub(super) fn place(context: &RuleContext, ord: u16) -> ByteRange {
    context
        .message
        .find(ord)
        .map_or(ByteRange::WHOLE_PDU, |found| found.range())
}

fn no_log_dirs(context: &RuleContext, report: &mut Reporter) {
    if let (WITH_LOG_DIRS.., Some((0, place))) = (context.version, context.message.count(LOG_DIRS)) {
        let remedy = "Rejected with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on";
        report.find(
            place,
            None,
            "No log directories: check the broker's log for failed directories",
            remedy,
        );
    }
    if let Some((level, seen)) = too_old_for_log_dirs(context) {
        let version = context.version;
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
fn too_old_for_log_dirs(context: &RuleContext) -> Option<(i64, PduId)> {
    if context.version >= WITH_LOG_DIRS {
        return None;
    }
    finalized_metadata_version(context).filter(|(level, _)| *level >= DIRECTORY_ASSIGNMENT)
}

/// The finalized metadata.version, and the response with it.
fn finalized_metadata_version(context: &RuleContext) -> Option<(i64, PduId)> {
    let (_, level, seen) = finalized_levels(context)
        .into_iter()
        .find(|(name, ..)| context.state.names.equals(*name, METADATA_VERSION))?;
    Some((level, seen))
}

/// Describes a directory id if it is reserved, and otherwise returns `None`.
pub(super) fn reserved_directory(id: [u8; 16]) -> Option<Sentence> {
    // Kafka's DirectoryId reserves ids whose upper half is 0 and whose lower half is less than 100 (as signed numbers).
    let high = (u128::from_be_bytes(id) >> 64) as i64;
    let low = u128::from_be_bytes(id) as i64;
    let directory = Argument::Uuid(id);
    (high == 0 && low < 100).then(|| {
        say!(
            "Directory id {directory} is reserved: check directory.id in meta.properties",
            directory
        )
    })
}

/// Describes a directory id that is listed twice.
pub(super) fn duplicate_directory(id: [u8; 16]) -> Sentence {
    say!(
        "Log directory {directory} is listed twice",
        directory = Argument::Uuid(id)
    )
}

/// Describes a directory id that another broker has registered, and cites that registration. Otherwise returns `None`.
pub(super) fn foreign_directory(directory: [u8; 16], context: &RuleContext) -> Option<(Sentence, PduId)> {
    let &(owner, registration) = cluster(context)?.directories.get(&u128::from_be_bytes(directory))?;
    if Some(owner) == id(context) {
        return None;
    }
    let directory = Argument::Uuid(directory);
    Some((
        say!("Log directory {directory} belongs to broker {owner}", directory, owner),
        registration,
    ))
}

fn reserved_log_dir(context: &RuleContext, report: &mut Reporter) {
    for (found, id) in directories(context) {
        if let Some(cause) = reserved_directory(id) {
            let remedy = "Rejected with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on";
            report.find(found.range(), None, cause, remedy);
        }
    }
}

fn directories<'a>(context: &Facts<'a>) -> impl Iterator<Item = (FoundValue<'a>, [u8; 16])> + Clone {
    context
        .message
        .values(LOG_DIRS)
        .take(COMPARED)
        .filter_map(|found| Some((found, found.uuid()?)))
}

/// How two log directories get the same id.
pub(super) const COPIED: &str = "Was it copied with its meta.properties?";

fn duplicate_log_dir(context: &RuleContext, report: &mut Reporter) {
    for_duplicates(
        directories(context).map(|(found, id)| (found.range(), id)),
        |place, id| {
            report.find(
                place,
                None,
                duplicate_directory(id),
                say!(
                    "{copied} Rejected with INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
                    copied = COPIED
                ),
            );
        },
    );
}

fn foreign_log_dir(context: &RuleContext, report: &mut Reporter) {
    for (found, directory) in directories(context) {
        if let Some((cause, evidence)) = foreign_directory(directory, context) {
            let remedy = say!(
                "{copied} Likely rejected with INVALID_REGISTRATION (119)",
                copied = COPIED
            );
            report.find(found.range(), Some(evidence), cause, remedy);
        }
    }
}

fn many_log_dirs(context: &RuleContext, report: &mut Reporter) {
    let Some((2.., place)) = context.message.count(LOG_DIRS) else {
        return;
    };
    if let Some((level @ ..DIRECTORY_ASSIGNMENT, seen)) = finalized_metadata_version(context) {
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

fn level_not_supported(context: &RuleContext, report: &mut Reporter) {
    let (Some(registration), Some((_, list))) = (registration(context), context.message.count(FEATURES)) else {
        return;
    };
    for level in unsupported_levels(registration, context) {
        // The controller checks log directories first.
        let remedy = if level.is_metadata_version && too_old_for_log_dirs(context).is_some() {
            "Upgrade this broker"
        } else {
            "Upgrade this broker: likely rejected with UNSUPPORTED_VERSION (35)"
        };
        report.find(level.range.unwrap_or(list), Some(level.evidence), level.cause, remedy);
    }
}

fn odd_cluster_id(context: &RuleContext, report: &mut Reporter) {
    let Some(id) = context.message.text(CLUSTER_ID) else {
        return;
    };
    let place = place(context, CLUSTER_ID);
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

fn zk_migration(context: &RuleContext, report: &mut Reporter) {
    if context.message.boolean(IS_MIGRATING) == Some(true) {
        report.find(
            place(context, IS_MIGRATING),
            None,
            "The broker is migrating from ZooKeeper: only a controller in migration accepts it",
            "Others respond with BROKER_ID_NOT_REGISTERED (102); Kafka 4.0 and later never accepts it",
        );
    }
}

fn rack_missing(context: &RuleContext, report: &mut Reporter) {
    let Some(rack) = context.message.find(RACK) else { return };
    let has_rack = rack.text().is_some_and(|rack| !rack.is_empty());
    if let (false, Some((other, seen))) = (has_rack, cluster(context).and_then(|cluster| cluster.with_rack)) {
        if Some(other) != id(context) {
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
fn last_attempt<'a>(context: &RuleContext<'a>) -> Option<&'a RegistrationAttempt> {
    let last = context.broker?.last_attempt.as_ref()?;
    let is_repeated = Some(last.incarnation) == context.message.uuid(INCARNATION_ID) && !last.is_accepted;
    if is_repeated { Some(last) } else { None }
}

fn retry(context: &RuleContext, report: &mut Reporter) {
    let (Some(last), Some(id)) = (last_attempt(context), id(context)) else {
        return;
    };
    let mut find =
        |cause: Sentence, remedy: &'static str| report.find(ByteRange::WHOLE_PDU, Some(last.request), cause, remedy);
    let known = context.state.connection(last.connection);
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

fn amended(context: &RuleContext, report: &mut Reporter) {
    let Some(before) = context.broker.and_then(|broker| broker.accepted) else {
        return;
    };
    if let (Some(id), true) = (
        id(context),
        Some(before.incarnation) == context.message.uuid(INCARNATION_ID),
    ) {
        report.find(
            place(context, INCARNATION_ID),
            Some(before.request),
            say!("Broker {id} updates its registration, without a restart", id),
            "",
        );
    }
}
