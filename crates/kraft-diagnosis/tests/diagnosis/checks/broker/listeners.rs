//! Tests `kraft_diagnosis::checks::broker::listeners`.

use kraft_testing::scenario::{CONTROLLER, HOST_1, Scenario};
use kraft_testing::scenes::broker::{REGISTRATION_VERSION, send_registration};
use kraft_testing::scenes::messages::{listener, registration};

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
