//! Tests `kraft_state::eviction`.

use kraft_protocol::util::{NameKind, Overflow, limits};
use kraft_state::State;
use kraft_state::facts::ClusterName;
use kraft_testing::findings::{all_findings, assert_no_failures, finding_texts};
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::broker::{register_broker, send_registration};
use kraft_testing::scenes::messages::{CLUSTER, OTHER_CLUSTER, incarnation, registration};
use kraft_testing::staging::state_mut;

#[test]
fn idle_brokers_are_evicted_for_new_ones() {
    let mut scenario = Scenario::new();
    let state = state_mut(&mut scenario.analysis);
    let cluster = ClusterName::of_id(state.names.intern(NameKind::Cluster, CLUSTER.as_bytes()));
    let is_full = |id: &i32| {
        state.cluster.brokers.all.entry(state.node_in(cluster, *id));
        state.cluster.brokers.all.evictions() > 0
    };
    let last = (1..1_000_000)
        .find(is_full)
        .expect("the number of brokers should be limited");
    send_registration(&mut scenario, &registration(last + 1));
    send_registration(&mut scenario, &registration(last + 1));
    assert_eq!(finding_texts(&scenario, "retry").len(), 1);
    assert!(scenario.analysis.state().broker(cluster, 2).is_none());
    assert!(
        scenario
            .analysis
            .state()
            .evictions()
            .contains(&("brokers or nodes", Overflow::new(2, limits::BROKERS)))
    );
}

#[test]
fn clusters_are_not_confused_when_the_name_table_is_full() {
    let mut scenario = Scenario::new();
    fill_name_table(scenario.analysis.state());
    register_broker(&mut scenario, &registration(1).with_cluster_id(OTHER_CLUSTER.into()), 7);
    send_registration(&mut scenario, &registration(1).with_incarnation_id(incarnation(2)));
    assert_no_failures(all_findings(&scenario).into_iter());
}

/// Interns cluster and host names until the name table is full.
fn fill_name_table(state: &State) {
    for kind in [NameKind::Cluster, NameKind::Host] {
        let filled = (0..1_000_000_i64).find(|i| !state.names.intern(kind, &i.to_be_bytes()).is_known());
        assert!(filled.is_some(), "the number of names should be limited");
    }
}
