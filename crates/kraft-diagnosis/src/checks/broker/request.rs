//! Checks for BrokerRegistration requests.
//!
//! The controller's own checks are in Kafka's `ClusterControlManager.registerBroker`. The rules here say which of
//! them will fail.

use kraft_protocol::bytes::{ByteRange, FoundValue};
use kraft_protocol::schema::METADATA_VERSION;
use kraft_protocol::util::{Direction, Endpoint, PduId, limits};
use kraft_protocol::views::BrokerRegistrationRequest;
use kraft_state::Cluster;
use kraft_state::facts::{Facts, MessageContent, RegistrationOrigin};

use super::duplicates::for_duplicates;
use super::features::{finalized_levels, registration, unsupported_levels};
use crate::checks::context::Context;
use crate::{Argument, Evidence, LIKELY, Recorder, Sentence, node_id, rules, say};

rules! {
    /// Fires when a BrokerRegistration request has an empty list of log directories, or has a version too old to list
    /// them although the finalized `metadata.version` is 3.7-IV2 or later. Below that level, controllers accept an
    /// empty list.
    note NO_LOG_DIRS = "no_log_dirs", Warn, Request, "No log directories in the registration", can_end;
    /// Fires when a BrokerRegistration request lists a log directory id from the range that Kafka reserves for special
    /// values. Controllers only check this from `metadata.version` 3.7-IV2 on.
    note RESERVED_LOG_DIR = "reserved_log_dir", Warn, Request,
        "Reserved directory id among the log directories", can_end;
    /// Fires when a BrokerRegistration request lists the same log directory id more than once. Controllers only check
    /// this from `metadata.version` 3.7-IV2 on.
    note DUPLICATE_LOG_DIR = "duplicate_log_dir", Warn, Request, "Log directory is listed twice", can_end;
    /// Fires when a BrokerRegistration request lists a log directory id that another broker of the same cluster has
    /// registered, according to an accepted registration in the capture or a metadata log record, which may predate the
    /// capture. It is harmless if that broker has been unregistered since.
    note FOREIGN_LOG_DIR = "foreign_log_dir", Warn, Request, "Log directory is registered by another broker", can_end;
    /// Fires when a BrokerRegistration request lists more than one log directory, and the controller's ApiVersions
    /// response or the metadata log shows a finalized `metadata.version` below 3.7-IV2.
    note MANY_LOG_DIRS = "many_log_dirs", Note, Request, "Several log directories below metadata.version 3.7-IV2";
    /// Fires when the feature ranges in a BrokerRegistration request do not cover a nonzero finalized level, as shown
    /// by the ApiVersions response on that connection or by the metadata log. This includes finalized features that the
    /// request omits.
    note LEVEL_NOT_SUPPORTED = "level_not_supported", Warn, Request,
        "Finalized feature level outside the broker's range", can_end;
    /// Fires when the cluster id in a BrokerRegistration request is empty, or is not a UUID in the URL-safe base64 form
    /// that Kafka's tools generate. A hand-picked id is harmless if all nodes have exactly the same one.
    note NONSTANDARD_CLUSTER_ID = "nonstandard_cluster_id", Note, Request,
        "Cluster id is not in Kafka's UUID format";
    /// Fires when a BrokerRegistration request has the flag that marks its sender as a migrating ZooKeeper broker. This
    /// is expected during a migration from ZooKeeper to KRaft.
    note ZK_MIGRATION = "zk_migration", Note, Request, "Broker is migrating from ZooKeeper";
    /// Fires when a BrokerRegistration request has a null or empty rack, and another broker of the cluster has
    /// successfully registered with a rack earlier in the capture. This can happen while `broker.rack` is being rolled
    /// out.
    note RACK_MISSING = "rack_missing", Note, Request, "Broker has no rack, but others do";
    event RETRY = "retry", Note, Sequence, "Repeated attempt to register", evidence(Evidence::RetryOf);
    lint AMENDED = "amended", Chat, Sequence,
        "Registration updates an earlier one of the same process", evidence(Evidence::PreviousRegistration);
}

/// The first version with log directories.
pub(super) const WITH_LOG_DIRS: i16 = 2;
/// The first metadata.version with which the controller checks log directories (3.7-IV2, KIP-858).
const DIRECTORY_ASSIGNMENT: i64 = 17;

/// Checks a BrokerRegistration request.
pub(super) fn on_request(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    no_log_dirs(context, request, out);
    reserved_log_dir(context, request, out);
    duplicate_log_dir(context, request, out);
    foreign_log_dir(context, request, out);
    many_log_dirs(context, request, out);
    level_not_supported(context, request, out);
    odd_cluster_id(request, out);
    zk_migration(request, out);
    rack_missing(context, request, out);
    retry(context, request, out);
    amended(context, request, out);
}

fn id(facts: &Facts) -> Option<i32> {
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
fn cluster<'a>(context: &Context<'a>) -> Option<&'a Cluster> {
    context.state.cluster.registrations.get(&context.subject?.0)
}

pub(super) fn place(field: Option<FoundValue>) -> ByteRange {
    field.map_or(ByteRange::WHOLE_PDU, |found| found.range())
}

fn no_log_dirs(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let log_dirs = request.log_dirs();
    if let (WITH_LOG_DIRS.., Some(0), Some(place)) = (context.facts.version, log_dirs.declared_len(), log_dirs.range())
    {
        let remedy = "Check the broker's log for failed directories. From metadata.version 3.7-IV2 on, controllers \
            reject this with INVALID_REGISTRATION (119)";
        let cause = "No log directories";
        out.report_for(context.api(), NO_LOG_DIRS.at(place, cause, remedy));
    }
    if let Some((level, seen)) = too_old_for_log_dirs(context) {
        let version = context.facts.version;
        let level = Argument::Level(level);
        let cause = say!(
            "The broker is too old: metadata.version {level} requires log directories, which registration \
                 v{version} cannot list",
            level,
            version
        );
        let remedy = "Upgrade it. The controller will likely reject the registration with INVALID_REGISTRATION (119)";
        out.report_for(context.api(), NO_LOG_DIRS.says(cause, remedy).citing(seen));
    }
}

/// The finalized level, if it requires log directories but this version of the request cannot contain them.
fn too_old_for_log_dirs(context: &Context) -> Option<(i64, PduId)> {
    if context.facts.version >= WITH_LOG_DIRS {
        return None;
    }
    finalized_metadata_version(context).filter(|(level, _)| *level >= DIRECTORY_ASSIGNMENT)
}

/// The finalized metadata.version, and the response with it.
fn finalized_metadata_version(context: &Context) -> Option<(i64, PduId)> {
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
    (high == 0 && low < 100).then(|| say!("Directory id {directory} is reserved", directory))
}

/// Describes a directory id that is listed twice.
pub(super) fn duplicate_directory(id: [u8; 16]) -> Sentence {
    say!(
        "Log directory {directory} is listed twice",
        directory = Argument::Uuid(id)
    )
}

/// Describes a directory id that another broker has registered, and cites that registration. Otherwise returns `None`.
pub(super) fn foreign_directory(directory: [u8; 16], context: &Context) -> Option<(Sentence, PduId)> {
    let &(owner, registration) = cluster(context)?.directories.get(&u128::from_be_bytes(directory))?;
    if Some(owner) == id(context.facts) {
        return None;
    }
    let directory = Argument::Uuid(directory);
    Some((
        say!(
            "Log directory {directory} belongs to broker {owner}",
            directory,
            owner = node_id(owner)
        ),
        registration,
    ))
}

fn reserved_log_dir(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    for (found, id) in directories(request) {
        if let Some(cause) = reserved_directory(id) {
            let remedy = "Check directory.id in meta.properties. From metadata.version 3.7-IV2 on, controllers \
                reject this with INVALID_REGISTRATION (119)";
            out.report_for(context.api(), RESERVED_LOG_DIR.at(found.range(), cause, remedy));
        }
    }
}

fn directories(request: BrokerRegistrationRequest<'_>) -> impl Iterator<Item = (FoundValue<'_>, [u8; 16])> + Clone {
    let fields = request.log_dirs().fields().take(limits::REGISTRATION_ENTRIES);
    fields.filter_map(|found| Some((found, found.uuid()?)))
}

/// The remedy for two log directories with the same id, which names the usual reason.
pub(super) const COPIED: &str = "Was it copied with its meta.properties?";

fn duplicate_log_dir(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    for_duplicates(
        directories(request).map(|(found, id)| (found.range(), id)),
        |place, id| {
            let remedy = say!(
                "{copied} From metadata.version 3.7-IV2 on, controllers reject this with INVALID_REGISTRATION (119)",
                copied = COPIED
            );
            out.report_for(
                context.api(),
                DUPLICATE_LOG_DIR.at(place, duplicate_directory(id), remedy),
            );
        },
    );
}

fn foreign_log_dir(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    for (found, directory) in directories(request) {
        if let Some((cause, evidence)) = foreign_directory(directory, context) {
            let remedy = say!(
                "{copied} The controller will likely reject the registration with INVALID_REGISTRATION (119)",
                copied = COPIED
            );
            out.report_for(
                context.api(),
                FOREIGN_LOG_DIR.at(found.range(), cause, remedy).citing(evidence),
            );
        }
    }
}

fn many_log_dirs(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let log_dirs = request.log_dirs();
    let (Some(2..), Some(place)) = (log_dirs.declared_len(), log_dirs.range()) else {
        return;
    };
    if let Some((level @ ..DIRECTORY_ASSIGNMENT, seen)) = finalized_metadata_version(context) {
        let level = Argument::Level(level);
        let cause = say!(
            "Several log directories need metadata.version 3.7-IV2 (17), but the finalized level is {level}",
            level
        );
        out.report(MANY_LOG_DIRS.at(place, cause, "").citing(seen));
    }
}

fn level_not_supported(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let (Some(registration), Some(list)) = (registration(context), request.features().range()) else {
        return;
    };
    for level in unsupported_levels(registration, context) {
        // The controller checks log directories first.
        let remedy = if level.is_metadata_version && too_old_for_log_dirs(context).is_some() {
            say!("{remedy}", remedy = level.remedy)
        } else {
            say!(
                "{remedy}. The controller will likely reject the registration with UNSUPPORTED_VERSION (35)",
                remedy = level.remedy
            )
        };
        let finding = LEVEL_NOT_SUPPORTED
            .at(level.range.unwrap_or(list), level.cause, remedy)
            .citing(level.evidence);
        out.report_for(context.api(), finding);
    }
}

fn odd_cluster_id(request: BrokerRegistrationRequest, out: &mut Recorder) {
    let Some(id) = request.cluster_id() else {
        return;
    };

    let is_base64 = id
        .iter()
        .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
    let cause = match id.len() {
        0 => say!("Cluster id is empty"),
        // 22 characters contain 132 bits. Only the upper two bits of the last character belong to the UUID.
        22 if is_base64 && matches!(id[21], b'A' | b'Q' | b'g' | b'w') => return,
        22 if is_base64 => say!(
            "Cluster id was {LIKELY}mistyped or cut off: no 22-character UUID ends like that",
            LIKELY
        )
        .likely(),
        _ => say!("Cluster id is not 22 characters of URL-safe base64, as Kafka's tools generate it"),
    };
    let remedy = "It must match the controller's exactly";
    out.report(NONSTANDARD_CLUSTER_ID.at(place(request.cluster_id_field()), cause, remedy));
}

fn zk_migration(request: BrokerRegistrationRequest, out: &mut Recorder) {
    if request.is_migrating_zk_broker() == Some(true) {
        let cause = "The broker is migrating from ZooKeeper: only a controller in migration accepts it";
        let remedy =
            "Other controllers respond with BROKER_ID_NOT_REGISTERED (102); Kafka 4.0 and later never accepts it";
        out.report(ZK_MIGRATION.at(place(request.is_migrating_zk_broker_field()), cause, remedy));
    }
}

fn rack_missing(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let Some(rack) = request.rack_field() else { return };
    let has_rack = rack.text().is_some_and(|rack| !rack.is_empty());
    if let (false, Some((other, seen))) = (has_rack, cluster(context).and_then(|cluster| cluster.with_rack))
        && Some(other) != id(context.facts)
    {
        let cause = say!("No rack, but broker {other} has one", other = node_id(other));
        out.report(RACK_MISSING.at(rack.range(), cause, "Check broker.rack").citing(seen));
    }
}

fn retry(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let last = context.broker.and_then(|broker| broker.last_attempt);
    let (Some(last), Some(id)) = (last, id(context.facts)) else {
        return;
    };
    if last.is_accepted || Some(last.incarnation) != request.incarnation_id() {
        return;
    }

    let known = context.state.connection(last.connection);
    let (cause, remedy) = match (last.error.map(Argument::Error), known.closed_by()) {
        (Some(error), _) => (
            say!(
                "Broker {id} retries its registration after {error}",
                id = node_id(id),
                error
            ),
            "",
        ),
        (None, by) if known.transport.is_one_sided() || by.is_none() && !known.transport.has_server_data => (
            say!(
                "Broker {id} retries its registration: nothing from the controller was captured on the last connection",
                id = node_id(id)
            ),
            "",
        ),
        (None, Some(Direction::Response)) => (
            say!(
                "Broker {id} got no response: the server closed the last connection",
                id = node_id(id)
            ),
            "Compare its security protocol with the controller listener's, and see the controller's log",
        ),
        (None, Some(Direction::Request)) => (
            say!(
                "Broker {id} got no response and closed the last connection",
                id = node_id(id)
            ),
            "See the controller log",
        ),
        (None, None) => (
            say!(
                "Broker {id} retries its registration: its last attempt has had no response yet",
                id = node_id(id)
            ),
            "",
        ),
    };
    out.report(RETRY.says(cause, remedy).citing(last.request));
}

fn amended(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let Some(before) = context.broker.and_then(|broker| broker.accepted) else {
        return;
    };
    if let (Some(id), true) = (id(context.facts), Some(before.incarnation) == request.incarnation_id()) {
        let cause = say!(
            "Broker {id} updates its registration, without a restart",
            id = node_id(id)
        );
        let finding = AMENDED
            .at(place(request.incarnation_id_field()), cause, "")
            .citing(before.request);
        out.report(finding);
    }
}
