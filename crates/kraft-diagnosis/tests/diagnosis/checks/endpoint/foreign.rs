//! Tests `kraft_diagnosis::checks::endpoint::foreign`.

use kraft_testing::scenario::{Address, CONTROLLER, HOST_1, Scenario};
use kraft_testing::scenes::broker::{REGISTRATION_VERSION, start_registration};
use kraft_testing::scenes::messages::registration;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "plaintext_to_tls_listener",
        triggers: |scenario| respond_with_tls_alert(scenario, HOST_1, CONTROLLER),
        does_not_trigger: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, vec![21, 2, 3, 0, 2, 2, 40]);
        },
        field: "",
        evidence_frame: None,
        text: "[::]:9093 speaks TLS, but the client speaks plaintext. If this has worked before, undo the last \
               change, be it on the client or on the server. Otherwise, on the client, configure the controller \
               listener in listener.security.protocol.map for SSL (with SASL: SASL_SSL), with a truststore and \
               perhaps a keystore",
    },
    Pair {
        rule: "http_response",
        triggers: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, b"HTTP/1.1 400 Bad Request\r\n".to_vec());
        },
        does_not_trigger: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, b"SSH-2.0-OpenSSH_9.2\r\n".to_vec());
        },
        field: "",
        evidence_frame: None,
        text: "[::]:9093 is a web server, not Kafka. Check the host and the port in controller.quorum.voters or \
            controller.quorum.bootstrap.servers",
    },
];

/// A broker sends a registration, and the server responds with a TLS alert.
fn respond_with_tls_alert(scenario: &mut Scenario, client: Address, server: Address) {
    let connection = scenario.connect_to(client, server);
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
    scenario.stray_server_bytes(connection, vec![21, 3, 3, 0, 2, 2, 40]);
}
