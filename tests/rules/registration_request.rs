//! Test cases for the rules about BrokerRegistration requests.

use kafka_protocol::messages::BrokerRegistrationRequest;
use kraft::internals::net::recognize::Side;
use uuid::Uuid;

use super::edit::up_to;
use super::messages::{
    accepted, alive, directory, feature, finalized, heartbeat, incarnation, listener, refused, registration,
};
use super::pair::Pair;
use super::scenes::{NEWEST, asking, asks, asks_knowing, beats, gets, joins, learns};
use crate::support::talk::{CONTROLLER, HOST_1, HOST_2, Line, Talk};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[LOG_DIRS, FEATURES, NAMES, SEQUENCE];

const LOG_DIRS: &[Pair] = &[
    Pair {
        rule: "no_log_dirs",
        said: |talk| asks(talk, &registration(1).with_log_dirs(vec![])),
        unsaid: |talk| asks(talk, &registration(1)),
        at: "LogDirs",
        by: None,
        says: "No log directories: check the broker's log for failed directories. Rejected with INVALID_REGISTRATION (119) \
               from metadata.version 3.7-IV2 on",
    },
    Pair {
        rule: "no_log_dirs",
        said: |talk| asks_in(talk, 1, 17),
        unsaid: |talk| asks_in(talk, 1, 16),
        at: "",
        by: Some(2),
        says: "The broker is too old, upgrade it: metadata.version 17 (3.7-IV2) requires log directories, which \
               registration v1 cannot name. Likely rejected with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "no_log_dirs",
        said: |talk| asks_in(talk, 0, 17),
        unsaid: |talk| asks_in(talk, 2, 17),
        at: "",
        by: Some(2),
        says: "The broker is too old, upgrade it: metadata.version 17 (3.7-IV2) requires log directories, which \
               registration v0 cannot name. Likely rejected with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "reserved_log_dir",
        said: |talk| {
            asks(
                talk,
                &registration(1).with_log_dirs(vec![directory(1), Uuid::from_u128(99)]),
            )
        },
        unsaid: |talk| {
            asks(
                talk,
                &registration(1).with_log_dirs(vec![directory(1), Uuid::from_u128(100)]),
            )
        },
        at: "LogDirs[1]",
        by: None,
        says: "Directory id AAAAAAAAAAAAAAAAAAAAYw is reserved: check directory.id in meta.properties. Rejected with \
               INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
    },
    Pair {
        // The lower half is negative as Kafka reads it.
        rule: "reserved_log_dir",
        said: |talk| asks(talk, &registration(1).with_log_dirs(vec![Uuid::from_u128(1 << 63)])),
        unsaid: |talk| asks(talk, &registration(1).with_log_dirs(vec![Uuid::from_u128(1 << 64)])),
        at: "LogDirs[0]",
        by: None,
        says: "Directory id AAAAAAAAAACAAAAAAAAAAA is reserved: check directory.id in meta.properties. Rejected with \
               INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
    },
    Pair {
        rule: "duplicate_log_dir",
        said: |talk| asks(talk, &registration(1).with_log_dirs([1, 2, 1].map(directory).to_vec())),
        unsaid: |talk| asks(talk, &registration(1).with_log_dirs([1, 2, 3].map(directory).to_vec())),
        at: "LogDirs[2]",
        by: None,
        says: "Log directory AAAAAA0eAAAAAAAAAAAAAQ is listed twice. Was it copied with its meta.properties? Rejected with \
               INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
    },
    Pair {
        rule: "foreign_log_dir",
        said: |talk| copied_directory(talk, 2, 0),
        unsaid: |talk| copied_directory(talk, 2, 104),
        at: "LogDirs[1]",
        by: Some(1),
        says: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties? Likely \
               rejected with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "foreign_log_dir",
        said: |talk| copied_directory(talk, 2, 0),
        unsaid: |talk| copied_directory(talk, 1, 0),
        at: "LogDirs[1]",
        by: Some(1),
        says: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties? Likely \
               rejected with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "many_log_dirs",
        said: |talk| two_directories_at(talk, 16),
        unsaid: |talk| two_directories_at(talk, 17),
        at: "LogDirs",
        by: Some(2),
        says: "Several log directories need metadata.version 3.7-IV2 (17), but the finalized level is 16 (3.7-IV1)",
    },
];

/// Broker 1 gets this answer, then a broker of this id comes with a directory of broker 1.
fn copied_directory(talk: &mut Talk, broker: i32, code: i16) {
    let answer = if code == 0 { accepted(7) } else { refused(code) };
    gets(talk, &registration(1), &answer);
    asks(
        talk,
        &registration(broker).with_log_dirs([2, 1].map(directory).to_vec()),
    );
}

/// A registration in some version, where a level is finalized.
fn asks_in(talk: &mut Talk, version: i16, level: i16) {
    asks_knowing(
        talk,
        &finalized(&[("metadata.version", level)]),
        version,
        &registration(1),
    );
}

fn two_directories_at(talk: &mut Talk, level: i16) {
    let request = registration(1).with_log_dirs([1, 2].map(directory).to_vec());
    asks_knowing(talk, &finalized(&[("metadata.version", level)]), NEWEST, &request);
}

const FEATURES: &[Pair] = &[
    Pair {
        rule: "feature_range_inverted",
        said: |talk| offers(talk, ("kraft.version", 1, 0)),
        unsaid: |talk| offers(talk, ("kraft.version", 1, 1)),
        at: "Features[1]",
        by: None,
        says: "kraft.version 1-0 has its minimum above its maximum, so no level is supported. Rejected with \
               UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "duplicate_feature",
        said: |talk| offers(talk, ("metadata.version", 1, 25)),
        unsaid: |talk| offers(talk, ("metadata.versions", 1, 25)),
        at: "Features[1]",
        by: None,
        says: "Feature metadata.version is listed twice; Kafka's own brokers list each feature once",
    },
    Pair {
        rule: "no_metadata_version",
        said: |talk| {
            asks(
                talk,
                &registration(1).with_features(vec![feature("kraft.version", 0, 1)]),
            )
        },
        unsaid: |talk| asks(talk, &registration(1)),
        at: "Features",
        by: None,
        says: "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or rejects the registration (4.x). Is \
               this a broker of 3.2 or older?",
    },
    Pair {
        // The rest of the list is not captured.
        rule: "no_metadata_version",
        said: |talk| asks(talk, &registration(1).with_features(vec![])),
        unsaid: |talk| cut_at(talk, "Features[0].Name"),
        at: "Features",
        by: None,
        says: "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or rejects the registration (4.x). Is \
               this a broker of 3.2 or older?",
    },
    Pair {
        rule: "level_not_supported",
        said: |talk| offers_where(talk, ("kraft.version", 0, 1), ("kraft.version", 2)),
        unsaid: |talk| offers_where(talk, ("kraft.version", 0, 1), ("kraft.version", 1)),
        at: "Features[1]",
        by: Some(2),
        says: "The broker supports kraft.version 0-1, but the finalized level is 2. Upgrade this broker: likely rejected \
               with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "level_not_supported",
        said: |talk| offers_where(talk, ("kraft.version", 0, 1), ("metadata.version", 26)),
        unsaid: |talk| offers_where(talk, ("kraft.version", 0, 1), ("metadata.version", 25)),
        at: "Features[0]",
        by: Some(2),
        says: "The broker supports metadata.version 1-25, but the finalized level is 26 (4.1-IV0). Upgrade this broker: \
               likely rejected with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "level_not_supported",
        said: |talk| offers_where(talk, ("kraft.version", 0, 1), ("group.version", 1)),
        unsaid: |talk| offers_where(talk, ("kraft.version", 0, 1), ("group.version", 0)),
        at: "Features",
        by: Some(2),
        says: "The broker does not support group.version, but level 1 is finalized. Upgrade this broker: likely rejected \
               with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        // All features that a broker lacks are one finding.
        rule: "level_not_supported",
        said: |talk| {
            let levels = [("group.version", 1), ("share.version", 0), ("transaction.version", 2)];
            asks_knowing(talk, &finalized(&levels), NEWEST, &registration(1));
        },
        unsaid: |talk| {
            asks_knowing(
                talk,
                &finalized(&[("group.version", 0), ("transaction.version", 0)]),
                NEWEST,
                &registration(1),
            );
        },
        at: "Features",
        by: Some(2),
        says: "The broker does not support group.version, but level 1 is finalized. It lacks 2 finalized features in all. \
               Upgrade this broker: likely rejected with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        // Without log directories the controller refuses with another code first.
        rule: "level_not_supported",
        said: |talk| asks_in(talk, 1, 26),
        unsaid: |talk| asks_in(talk, 1, 25),
        at: "Features[0]",
        by: Some(2),
        says: "The broker supports metadata.version 1-25, but the finalized level is 26 (4.1-IV0). Upgrade this broker",
    },
    Pair {
        // Features of minimum 0 are left out up to v3, and counted as 0-0 all the same (ClusterControlManager).
        rule: "level_not_supported",
        said: |talk| asks_knowing(talk, &finalized(&[("group.version", 1)]), 3, &registration(1)),
        unsaid: |talk| asks_knowing(talk, &finalized(&[("group.version", 0)]), 3, &registration(1)),
        at: "Features",
        by: Some(2),
        says: "The broker does not support group.version, but level 1 is finalized. Upgrade this broker: likely rejected \
               with UNSUPPORTED_VERSION (35)",
    },
];

/// A broker of metadata.version 1-25 offers another feature.
fn offers(talk: &mut Talk, (name, min, max): (&'static str, i16, i16)) {
    let features = vec![feature("metadata.version", 1, 25), feature(name, min, max)];
    asks(talk, &registration(1).with_features(features));
}

/// The same, where a level is finalized.
fn offers_where(talk: &mut Talk, (name, min, max): (&'static str, i16, i16), level: (&'static str, i16)) {
    let features = vec![feature("metadata.version", 1, 25), feature(name, min, max)];
    asks_knowing(
        talk,
        &finalized(&[level]),
        NEWEST,
        &registration(1).with_features(features),
    );
}

/// The capture ends before a field.
fn cut_at(talk: &mut Talk, path: &str) {
    let line = talk.connect(HOST_1);
    talk.ask_cut(line, NEWEST, &registration(1), |bytes| up_to(bytes, path));
}

const NAMES: &[Pair] = &[
    Pair {
        rule: "nonstandard_cluster_id",
        said: |talk| asks(talk, &registration(1).with_cluster_id("3iGUV1m1HTdSD1vw6s_3qB".into())),
        unsaid: |talk| asks(talk, &registration(1).with_cluster_id("3iGUV1m1HTdSD1vw6s_3qA".into())),
        at: "ClusterId",
        by: None,
        says: "Cluster id was likely mistyped or cut off: no 22-character UUID ends like that. It must match the \
               controller's exactly",
    },
    Pair {
        rule: "nonstandard_cluster_id",
        said: |talk| asks(talk, &registration(1).with_cluster_id("3iGUV1m1HTdSD1vw6s+3qA".into())),
        unsaid: |talk| asks(talk, &registration(1).with_cluster_id("3iGUV1m1HTdSD1vw6s-3qA".into())),
        at: "ClusterId",
        by: None,
        says: "Cluster id is not 22 characters of URL-safe base64, as Kafka's tools generate it; it must match the \
               controller's exactly",
    },
    Pair {
        rule: "nonstandard_cluster_id",
        said: |talk| asks(talk, &registration(1).with_cluster_id("".into())),
        unsaid: |talk| asks(talk, &registration(1)),
        at: "ClusterId",
        by: None,
        says: "Cluster id is empty",
    },
    Pair {
        rule: "unusable_host",
        said: |talk| listens_on(talk, HOST_1, "localhost"),
        unsaid: |talk| listens_on(talk, CONTROLLER, "localhost"),
        at: "Listeners[0].Host",
        by: None,
        says: "Clients on other machines cannot reach localhost: check advertised.listeners",
    },
    Pair {
        rule: "unusable_host",
        said: |talk| listens_on(talk, HOST_1, ""),
        unsaid: |talk| listens_on(talk, HOST_1, "b"),
        at: "Listeners[0].Host",
        by: None,
        says: "Listener has no host: check advertised.listeners",
    },
    Pair {
        rule: "unusable_host",
        said: |talk| listens_on(talk, CONTROLLER, "0.0.0.0"),
        unsaid: |talk| listens_on(talk, CONTROLLER, "10.0.0.0"),
        at: "Listeners[0].Host",
        by: None,
        says: "0.0.0.0 is a wildcard, which clients cannot connect to: check advertised.listeners",
    },
    Pair {
        rule: "local_listener",
        said: |talk| advertises(talk, ["10.0.0.1", "localhost"]),
        unsaid: |talk| advertises(talk, ["127.0.0.1", "localhost"]),
        at: "Listeners[1].Host",
        by: None,
        says: "Only clients on the broker's own machine can use the listener at localhost; others have another listener",
    },
    Pair {
        rule: "port_zero",
        said: |talk| has_port(talk, 0),
        unsaid: |talk| has_port(talk, 1),
        at: "Listeners[0].Port",
        by: None,
        says: "Clients cannot connect to port 0: check advertised.listeners",
    },
    Pair {
        rule: "duplicate_listener",
        said: |talk| has_listeners(talk, ["PLAINTEXT", "PLAINTEXT"]),
        unsaid: |talk| has_listeners(talk, ["PLAINTEXT", "EXTERNAL"]),
        at: "Listeners[1]",
        by: None,
        says: "Listener name PLAINTEXT is used twice",
    },
    Pair {
        rule: "unknown_security_protocol",
        said: |talk| speaks(talk, 4),
        unsaid: |talk| speaks(talk, 3),
        at: "Listeners[0].SecurityProtocol",
        by: None,
        says: "Security protocol 4 does not exist: the controller responds with UNKNOWN_SERVER_ERROR (-1) and resigns",
    },
    Pair {
        rule: "zk_migration",
        said: |talk| asks(talk, &registration(1).with_is_migrating_zk_broker(true)),
        unsaid: |talk| asks(talk, &registration(1).with_is_migrating_zk_broker(false)),
        at: "IsMigratingZkBroker",
        by: None,
        says: "The broker is migrating from ZooKeeper: only a controller in migration accepts it. Others respond with BROKER_ID_NOT_REGISTERED (102); Kafka 4.0 and later never accepts it",
    },
    Pair {
        rule: "rack_missing",
        said: |talk| has_rack_beside_another(talk, None),
        unsaid: |talk| has_rack_beside_another(talk, Some("b")),
        at: "Rack",
        by: Some(1),
        says: "No rack, but broker 1 has one: check broker.rack",
    },
    Pair {
        // The rack is not captured.
        rule: "rack_missing",
        said: |talk| has_rack_beside_another(talk, Some("")),
        unsaid: |talk| {
            joins(talk, &registration(1).with_rack(Some("a".into())), 7);
            let line = talk.connect(HOST_1);
            talk.ask_cut(line, NEWEST, &registration(2), |bytes| up_to(bytes, "Rack"));
        },
        at: "Rack",
        by: Some(1),
        says: "No rack, but broker 1 has one: check broker.rack",
    },
];

fn listens_on(talk: &mut Talk, client: u64, host: &'static str) {
    let line = talk.connect(client);
    talk.ask(
        line,
        NEWEST,
        &registration(1).with_listeners(vec![listener("PLAINTEXT", host)]),
    );
}

fn advertises(talk: &mut Talk, hosts: [&'static str; 2]) {
    asks(
        talk,
        &registration(1).with_listeners(hosts.map(|host| listener(host, host)).to_vec()),
    );
}

fn has_port(talk: &mut Talk, port: u16) {
    asks(
        talk,
        &registration(1).with_listeners(vec![listener("PLAINTEXT", "broker-1").with_port(port)]),
    );
}

fn has_listeners(talk: &mut Talk, names: [&'static str; 2]) {
    asks(
        talk,
        &registration(1).with_listeners(names.map(|name| listener(name, "broker-1")).to_vec()),
    );
}

fn speaks(talk: &mut Talk, protocol: i16) {
    let listener = listener("PLAINTEXT", "broker-1").with_security_protocol(protocol);
    asks(talk, &registration(1).with_listeners(vec![listener]));
}

fn has_rack_beside_another(talk: &mut Talk, rack: Option<&'static str>) {
    joins(talk, &registration(1).with_rack(Some("a".into())), 7);
    asks(talk, &registration(2).with_rack(rack.map(Into::into)));
}

const SEQUENCE: &[Pair] = &[
    Pair {
        rule: "retry",
        said: |talk| tries_twice(talk, [1, 1], Some(101)),
        unsaid: |talk| tries_twice(talk, [1, 1], Some(0)),
        at: "",
        by: Some(1),
        says: "Broker 1 tries to register again after DUPLICATE_BROKER_REGISTRATION (101)",
    },
    Pair {
        rule: "retry",
        said: |talk| tries_twice(talk, [1, 1], Some(7)),
        unsaid: |talk| tries_twice(talk, [1, 2], Some(7)),
        at: "",
        by: Some(1),
        says: "Broker 1 tries to register again after REQUEST_TIMED_OUT (7)",
    },
    Pair {
        rule: "retry",
        said: |talk| tries_twice(talk, [1, 1], None),
        unsaid: |talk| tries_twice(talk, [1, 2], None),
        at: "",
        by: Some(1),
        says: "Broker 1 tries to register again: nothing from the controller was captured on the last connection",
    },
    Pair {
        rule: "retry",
        said: |talk| tries_again(talk, 1, |talk, line| talk.close(line, Side::B)),
        unsaid: |talk| tries_again(talk, 2, |talk, line| talk.close(line, Side::B)),
        at: "",
        by: Some(3),
        says: "Broker 1 got no response: the server closed the last connection. Does the listener require SASL or TLS?",
    },
    Pair {
        rule: "retry",
        said: |talk| tries_again(talk, 1, |talk, line| talk.close(line, Side::A)),
        unsaid: |talk| tries_again(talk, 2, |talk, line| talk.close(line, Side::A)),
        at: "",
        by: Some(3),
        says: "Broker 1 got no response and closed the last connection. Is the controller overloaded?",
    },
    Pair {
        rule: "retry",
        said: |talk| tries_again(talk, 1, |_, _| ()),
        unsaid: |talk| tries_again(talk, 2, |_, _| ()),
        at: "",
        by: Some(3),
        says: "Broker 1 tries to register again: its last attempt has had no response yet",
    },
    Pair {
        rule: "restart",
        said: |talk| tries_twice(talk, [1, 2], Some(0)),
        unsaid: |talk| tries_twice(talk, [1, 2], Some(101)),
        at: "IncarnationId",
        by: Some(1),
        says: "Broker 1 has restarted",
    },
    Pair {
        rule: "another_process",
        said: |talk| restarts_after(talk, false, 8999),
        unsaid: |talk| restarts_after(talk, false, 9000),
        at: "IncarnationId",
        by: Some(1),
        says: "Broker 1 is still registered: is this a restart after a crash, or a second broker?",
    },
    Pair {
        rule: "another_process",
        said: |talk| comes_from(talk, "broker-2"),
        unsaid: |talk| {
            // The session is over.
            let line = joins(talk, &registration(1), 7);
            beats(talk, line, &heartbeat(1, 7), &alive());
            talk.pause(9000);
            asks(talk, &elsewhere("broker-2"));
        },
        at: "IncarnationId",
        by: Some(1),
        says: "Broker 1 is still registered at broker-1:9092: is this a second broker, or a restart after a crash?",
    },
    Pair {
        // Who was let go is gone.
        rule: "restart",
        said: |talk| restarts_after(talk, true, 1000),
        unsaid: |talk| restarts_after(talk, false, 1000),
        at: "IncarnationId",
        by: Some(1),
        says: "Broker 1 has restarted",
    },
    Pair {
        rule: "second_process",
        said: |talk| holder_beats(talk, 2),
        unsaid: |talk| holder_beats(talk, 1),
        at: "IncarnationId",
        by: Some(1),
        says: "Two brokers have node.id 1: change one of them",
    },
    Pair {
        rule: "second_process",
        said: |talk| both_live(talk, &elsewhere("broker-2")),
        unsaid: |talk| comes_from(talk, "broker-2"),
        at: "IncarnationId",
        by: Some(1),
        says: "Two brokers have node.id 1, change one: broker-1:9092 and broker-2:9092",
    },
    Pair {
        rule: "amended",
        said: |talk| tries_twice(talk, [1, 1], Some(0)),
        unsaid: |talk| tries_twice(talk, [1, 2], Some(0)),
        at: "IncarnationId",
        by: Some(1),
        says: "Broker 1 updates its registration, without a restart",
    },
    Pair {
        rule: "unclean_shutdown",
        said: |talk| comes_back(talk, NEWEST, -1),
        unsaid: |talk| comes_back(talk, NEWEST, 7),
        at: "PreviousBrokerEpoch",
        by: Some(1),
        says: "Broker 1 was not shut down cleanly: Previous Broker Epoch is not its last epoch",
    },
    Pair {
        // Up to v2 a registration has no place for the epoch.
        rule: "unclean_shutdown",
        said: |talk| comes_back(talk, 3, 5),
        unsaid: |talk| comes_back(talk, 2, 5),
        at: "PreviousBrokerEpoch",
        by: Some(1),
        says: "Broker 1 was not shut down cleanly: Previous Broker Epoch is not its last epoch",
    },
    Pair {
        rule: "unclean_shutdown",
        said: |talk| comes_back(talk, NEWEST, -1),
        // Two processes are alive: nobody was shut down.
        unsaid: second_process_asks_again,
        at: "PreviousBrokerEpoch",
        by: Some(1),
        says: "Broker 1 was not shut down cleanly: Previous Broker Epoch is not its last epoch",
    },
    Pair {
        rule: "two_processes",
        said: |talk| take_turns(talk, [1, 2, 1]),
        unsaid: |talk| take_turns(talk, [1, 2, 2]),
        at: "IncarnationId",
        by: Some(2),
        says: "Two brokers have node.id 1: change one of them",
    },
    Pair {
        rule: "two_processes",
        said: |talk| {
            [registration(1), elsewhere("broker-2"), registration(1)]
                .iter()
                .for_each(|each| asks(talk, each))
        },
        unsaid: |talk| {
            [registration(1), elsewhere("broker-2")]
                .iter()
                .for_each(|each| asks(talk, each))
        },
        at: "IncarnationId",
        by: Some(2),
        says: "Two brokers have node.id 1, change one: broker-1:9092 and broker-2:9092",
    },
    Pair {
        rule: "two_addresses",
        said: |talk| moves(talk, HOST_2, 8999),
        unsaid: |talk| moves(talk, HOST_2, 9000),
        at: "BrokerId",
        by: Some(1),
        says: "Broker 1 registered from ::1 and ::2: do two brokers have this node.id, or has it moved?",
    },
    Pair {
        rule: "two_addresses",
        said: |talk| moves(talk, HOST_2, 1000),
        unsaid: |talk| moves(talk, HOST_1, 1000),
        at: "BrokerId",
        by: Some(1),
        says: "Broker 1 registered from ::1 and ::2: do two brokers have this node.id, or has it moved?",
    },
];

/// Two attempts of these processes, of which the first gets this answer.
fn tries_twice(talk: &mut Talk, processes: [u8; 2], answer: Option<i16>) {
    let [first, second] = processes.map(|process| registration(1).with_incarnation_id(incarnation(process)));
    let line = asking(talk, &first);
    match answer {
        Some(0) => talk.answer(line, &accepted(7)),
        Some(code) => talk.answer(line, &refused(code)),
        None => {}
    }
    talk.pause(2000);
    talk.ask(line, NEWEST, &second);
}

/// Process 1 tries on a connection on which the controller has spoken, then this process on another one; what happens on the
/// first one in between.
fn tries_again(talk: &mut Talk, process: u8, between: fn(&mut Talk, Line)) {
    let line = learns(talk, &finalized(&[]));
    talk.ask(line, NEWEST, &registration(1));
    talk.pause(2000);
    between(talk, line);
    asks(talk, &registration(1).with_incarnation_id(incarnation(process)));
}

/// Process 1 registers and sends a heartbeat between two requests of this process.
fn holder_beats(talk: &mut Talk, process: u8) {
    both_live(talk, &registration(1).with_incarnation_id(incarnation(process)));
}

/// The same between two such requests.
fn both_live(talk: &mut Talk, request: &BrokerRegistrationRequest) {
    let line = joins(talk, &registration(1), 7);
    asks(talk, request);
    talk.pause(1000);
    beats(talk, line, &heartbeat(1, 7), &alive());
    talk.pause(1000);
    asks(talk, request);
}

/// What another process sends that has the same id and this listener.
pub fn elsewhere(host: &'static str) -> BrokerRegistrationRequest {
    registration(1)
        .with_incarnation_id(incarnation(2))
        .with_listeners(vec![listener("PLAINTEXT", host)])
}

/// Process 1 is at work when another one with this listener comes.
fn comes_from(talk: &mut Talk, host: &'static str) {
    let line = joins(talk, &registration(1), 7);
    beats(talk, line, &heartbeat(1, 7), &alive());
    asks(talk, &elsewhere(host));
}

/// The last heartbeat of the process that is registered gets its answer, which may let it shut down. After some milliseconds
/// another process asks.
fn restarts_after(talk: &mut Talk, shuts_down: bool, milliseconds: i64) {
    let line = joins(talk, &registration(1), 7);
    beats(talk, line, &heartbeat(1, 7), &alive().with_should_shut_down(shuts_down));
    talk.pause(milliseconds);
    asks(talk, &registration(1).with_incarnation_id(incarnation(2)));
}

fn comes_back(talk: &mut Talk, version: i16, previous_epoch: i64) {
    let line = joins(talk, &registration(1), 7);
    let second = registration(1)
        .with_incarnation_id(incarnation(2))
        .with_previous_broker_epoch(previous_epoch);
    talk.ask(line, version, &second);
}

/// As long as nothing else shows that the holder lives, a second process looks like a restart; so that one names an epoch.
fn second_process_asks_again(talk: &mut Talk) {
    let line = joins(talk, &registration(1), 7);
    let second = registration(1).with_incarnation_id(incarnation(2));
    gets(talk, &second.clone().with_previous_broker_epoch(7), &refused(101));
    talk.pause(1000);
    beats(talk, line, &heartbeat(1, 7), &alive());
    talk.pause(1000);
    asks(talk, &second);
}

fn take_turns(talk: &mut Talk, processes: [u8; 3]) {
    for process in processes {
        asks(talk, &registration(1).with_incarnation_id(incarnation(process)));
    }
}

/// A broker registers, is silent for a time after its heartbeat, and comes back as another process from this machine.
fn moves(talk: &mut Talk, client: u64, silence_ms: i64) {
    let line = joins(talk, &registration(1), 7);
    beats(talk, line, &heartbeat(1, 7), &alive());
    talk.pause(silence_ms);
    let line = talk.connect(client);
    talk.ask(
        line,
        NEWEST,
        &registration(1)
            .with_incarnation_id(incarnation(2))
            .with_previous_broker_epoch(7),
    );
}

#[test]
fn after_a_hundred_findings_of_a_message_each_rule_only_gets_its_first() {
    let mut talk = Talk::new();
    asks(&mut talk, &registration(1).with_log_dirs(vec![Uuid::nil(); 200]));
    let rules: Vec<&str> = talk.told(talk.last()).iter().map(|told| told.rule.name).collect();
    assert_eq!(rules, [&["reserved_log_dir"; 100][..], &["duplicate_log_dir"]].concat());
}
