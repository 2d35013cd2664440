//! Tests `kraft_diagnosis::checks::quorum::listener`.

use kraft_testing::scenes::quorum_errors::{BROKER_APIS, CONTROLLER_APIS, exchange_api_versions};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[Pair {
    rule: "raft_at_broker",
    triggers: |scenario| {
        scenario.client_id = "raft-client-2";
        exchange_api_versions(scenario, &BROKER_APIS);
    },
    does_not_trigger: |scenario| {
        exchange_api_versions(scenario, &BROKER_APIS);
        scenario.client_id = "raft-client-2";
        exchange_api_versions(scenario, &CONTROLLER_APIS);
    },
    field: "",
    evidence_frame: None,
    text: "raft-client-2 is connected to a broker ([::]:9093), not a controller. On the node that connects, use \
               the port of the controller listener in controller.quorum.voters or \
               controller.quorum.bootstrap.servers",
}];
