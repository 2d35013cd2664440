//! Tests `kraft_diagnosis::checks::broker::listeners`.

use kafka_protocol::messages::BrokerRegistrationRequest;
use kraft_protocol::util::limits::REGISTRATION_ENTRIES;
use kraft_report::{NotReadReason, Verdict};
use kraft_testing::reports::{problem_rules, report};
use kraft_testing::scenario::{CONTROLLER, HOST_1, Scenario};
use kraft_testing::scenes::broker::{REGISTRATION_VERSION, exchange_registration, register_broker, send_registration};
use kraft_testing::scenes::messages::{directory, feature, listener, registration, rejected};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "unusable_host",
        triggers: |scenario| register_host(scenario, HOST_1, "localhost"),
        does_not_trigger: |scenario| register_host(scenario, CONTROLLER, "localhost"),
        field: "Listeners[0].Host",
        evidence_frame: None,
        text: "Clients on other machines cannot reach localhost. Check advertised.listeners",
    },
    Pair {
        rule: "unusable_host",
        triggers: |scenario| register_host(scenario, HOST_1, ""),
        does_not_trigger: |scenario| register_host(scenario, HOST_1, "b"),
        field: "Listeners[0].Host",
        evidence_frame: None,
        text: "Listener has no host. Check advertised.listeners",
    },
    Pair {
        rule: "unusable_host",
        triggers: |scenario| register_host(scenario, CONTROLLER, "0.0.0.0"),
        does_not_trigger: |scenario| register_host(scenario, CONTROLLER, "10.0.0.0"),
        field: "Listeners[0].Host",
        evidence_frame: None,
        text: "0.0.0.0 is a wildcard, which clients cannot connect to. Check advertised.listeners",
    },
    Pair {
        rule: "local_listener",
        triggers: |scenario| register_hosts(scenario, ["10.0.0.1", "localhost"]),
        does_not_trigger: |scenario| register_hosts(scenario, ["127.0.0.1", "localhost"]),
        field: "Listeners[1].Host",
        evidence_frame: None,
        text: "Only clients on the broker's own machine can use the listener at localhost; remote clients have another listener",
    },
    Pair {
        rule: "port_zero",
        triggers: |scenario| register_port(scenario, 0),
        does_not_trigger: |scenario| register_port(scenario, 1),
        field: "Listeners[0].Port",
        evidence_frame: None,
        text: "Clients cannot connect to port 0. Check advertised.listeners",
    },
    Pair {
        rule: "duplicate_listener",
        triggers: |scenario| register_listener_names(scenario, ["PLAINTEXT", "PLAINTEXT"]),
        does_not_trigger: |scenario| register_listener_names(scenario, ["PLAINTEXT", "EXTERNAL"]),
        field: "Listeners[1]",
        evidence_frame: None,
        text: "Listener name PLAINTEXT is used twice",
    },
    Pair {
        rule: "unknown_security_protocol",
        triggers: |scenario| register_security_protocol(scenario, 4),
        does_not_trigger: |scenario| register_security_protocol(scenario, 3),
        field: "Listeners[0].SecurityProtocol",
        evidence_frame: None,
        text: "Security protocol 4 does not exist: the controller responds with UNKNOWN_SERVER_ERROR (-1) and resigns",
    },
];

#[test]
fn the_last_entries_within_the_limit_are_checked() {
    let mut request = registration_with([REGISTRATION_ENTRIES; 3]);
    assert_eq!(report(&registered(&request)).not_read, []);

    request.listeners[REGISTRATION_ENTRIES - 1].port = 0;
    assert_eq!(problem_rules(&registered(&request)), ["port_zero"]);
}

#[test]
fn entries_beyond_the_limit_make_the_report_incomplete() {
    const TOO_MANY: usize = REGISTRATION_ENTRIES + 1;
    for counts in [[TOO_MANY, 2, 1], [1, TOO_MANY, 1], [1, 2, TOO_MANY]] {
        let report = report(&registered(&registration_with(counts)));
        assert_eq!(report.verdict, Verdict::Incomplete, "{report}");
        let [entry] = &report.not_read[..] else {
            panic!("{report}")
        };
        assert_eq!((entry.reason, entry.count), (NotReadReason::Limit, 1));
        assert_eq!(
            entry.text.to_string(),
            "A BrokerRegistration request in frame 1 had more than the limit of 256 listeners, features or log \
             directories, so the others were not checked"
        );
    }
}

#[test]
fn no_cause_is_guessed_if_the_unchecked_entries_may_explain_a_rejection() {
    const INVALID_REGISTRATION: i16 = 119;
    let mut request = registration_with([1, 2, REGISTRATION_ENTRIES]);
    request.log_dirs.push(directory(1));
    let mut scenario = Scenario::new();
    exchange_registration(&mut scenario, &request, &rejected(INVALID_REGISTRATION));
    let text = report(&scenario).to_string();
    assert!(text.contains("The request was not read in full"), "{text}");
    assert!(!text.contains("Likely cause"), "{text}");
}

#[test]
fn an_unusable_host_is_not_resolved_while_listeners_are_unchecked() {
    let problems_after = |listeners| {
        let mut scenario = Scenario::new();
        let wildcard = registration(1).with_listeners(vec![listener("PLAINTEXT", "0.0.0.0")]);
        register_broker(&mut scenario, &wildcard, 100);
        register_broker(&mut scenario, &registration_with([listeners, 2, 1]), 101);
        problem_rules(&scenario)
    };
    assert_eq!(problems_after(REGISTRATION_ENTRIES), [""; 0]);
    assert_eq!(problems_after(REGISTRATION_ENTRIES + 1), ["unusable_host"]);
}

/// A valid registration with this many listeners, features and log directories.
fn registration_with([listeners, features, directories]: [usize; 3]) -> BrokerRegistrationRequest {
    let mut request = registration(1);
    for index in request.listeners.len()..listeners {
        let name = format!("LISTENER_{index}");
        request.listeners.push(listener("", "broker-1").with_name(name.into()));
    }
    for index in request.features.len()..features {
        let name = format!("feature.{index}");
        request.features.push(feature("", 0, 1).with_name(name.into()));
    }
    request.with_log_dirs((1..=directories as i32).map(directory).collect())
}

fn registered(request: &BrokerRegistrationRequest) -> Scenario {
    let mut scenario = Scenario::new();
    register_broker(&mut scenario, request, 100);
    scenario
}

fn register_host(scenario: &mut Scenario, client: u64, host: &'static str) {
    let connection = scenario.connect(client);
    scenario.request(
        connection,
        REGISTRATION_VERSION,
        &registration(1).with_listeners(vec![listener("PLAINTEXT", host)]),
    );
}

fn register_hosts(scenario: &mut Scenario, hosts: [&'static str; 2]) {
    send_registration(
        scenario,
        &registration(1).with_listeners(hosts.map(|host| listener(host, host)).to_vec()),
    );
}

fn register_port(scenario: &mut Scenario, port: u16) {
    send_registration(
        scenario,
        &registration(1).with_listeners(vec![listener("PLAINTEXT", "broker-1").with_port(port)]),
    );
}

fn register_listener_names(scenario: &mut Scenario, names: [&'static str; 2]) {
    send_registration(
        scenario,
        &registration(1).with_listeners(names.map(|name| listener(name, "broker-1")).to_vec()),
    );
}

fn register_security_protocol(scenario: &mut Scenario, protocol: i16) {
    let listener = listener("PLAINTEXT", "broker-1").with_security_protocol(protocol);
    send_registration(scenario, &registration(1).with_listeners(vec![listener]));
}
