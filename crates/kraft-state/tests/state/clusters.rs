//! Tests that topics and groups belong to their cluster: `kraft_state::endpoint::clusters` and `kraft_protocol::util::name::namespace`.

use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use kraft_capture::Reader;
use kraft_report::Narrowing;
use kraft_testing::recordings::{only_alarm, read_capture, relocated, report_of_sorted};
use kraft_testing::reports::{cells, report, rows};
use kraft_testing::scenario::{Address, CONTROLLER, CONTROLLER_2, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::progress::{NOTHING, Produce, produce_to, reported_rules, with_clusters};

const RECORDING: &str = "captures/operations/two-clusters.pcap.zst";

/// Lets `server` say that it is in `cluster`, together with these brokers.
fn identify(scenario: &mut Scenario, server: Address, cluster: &'static str, brokers: Vec<MetadataResponseBroker>) {
    scenario.client_id = "admin";
    let connection = scenario.connect_to(HOST_1, server);
    let response = MetadataResponse::default().with_cluster_id(Some(cluster.into()));
    scenario.request(connection, 9, &MetadataRequest::default());
    scenario.respond(connection, &response.with_brokers(brokers));
}

fn produce(scenario: &mut Scenario, leader: Address, offset: i64) {
    scenario.pause(1000);
    produce_to(
        scenario,
        leader,
        Produce {
            offset,
            ..Produce::default()
        },
    );
}

fn topics(scenario: &Scenario) -> Vec<String> {
    cells(
        &rows(scenario, "topics", |_| true),
        &["Topic", "Cluster", "Records produced"],
    )
}

#[test]
fn a_topic_has_a_row_for_each_cluster() {
    let topics_in = |ids| {
        let mut scenario = with_clusters(ids);
        produce(&mut scenario, CONTROLLER, 1);
        produce(&mut scenario, CONTROLLER_2, 2);
        assert!(
            report(&scenario)
                .not_read
                .iter()
                .all(|it| !it.text.contains("clusters"))
        );
        topics(&scenario)
    };
    assert_eq!(topics_in(["east", "west"]), ["orders | east | 1", "orders | west | 1"]);
    assert_eq!(topics_in(["east", "east"]), ["orders |  | 2"]);
}

#[test]
fn an_advertised_broker_is_in_the_cluster_that_advertises_it() {
    let mut scenario = Scenario::new();
    produce(&mut scenario, CONTROLLER_2, 1);
    let address = rows(&scenario, "servers", |_| true)[0]["Address"].clone();
    let (host, port) = address.rsplit_once(':').unwrap();
    let broker = MetadataResponseBroker::default()
        .with_host(host.trim_matches(['[', ']']).to_owned().into())
        .with_port(port.parse().unwrap());
    identify(&mut scenario, HOST_2, "west", vec![broker]);
    identify(&mut scenario, CONTROLLER, "east", vec![]);
    produce(&mut scenario, CONTROLLER, 1);
    produce(&mut scenario, CONTROLLER_2, 2);
    assert_eq!(topics(&scenario), ["orders | west | 2", "orders | east | 1"]);
}

#[test]
fn the_id_of_another_cluster_splits_nothing_even_if_it_comes_first() {
    let mut scenario = Scenario::new();
    identify(&mut scenario, CONTROLLER_2, "other", vec![]);
    produce(&mut scenario, CONTROLLER, 1);
    identify(&mut scenario, CONTROLLER, "main", vec![]);
    produce(&mut scenario, CONTROLLER, 2);
    assert_eq!(topics(&scenario), ["orders |  | 2"]);
}

#[test]
fn records_from_before_the_ids_count_for_neither_cluster() {
    let mut scenario = Scenario::new();
    produce(&mut scenario, CONTROLLER, 100);
    produce(&mut scenario, CONTROLLER_2, 1);
    identify(&mut scenario, CONTROLLER, "east", vec![]);
    identify(&mut scenario, CONTROLLER_2, "west", vec![]);
    produce(&mut scenario, CONTROLLER, 101);
    produce(&mut scenario, CONTROLLER_2, 2);
    assert_eq!(
        topics(&scenario),
        ["orders |  | 2", "orders | east | 1", "orders | west | 1"]
    );
    assert_eq!(reported_rules(&scenario), NOTHING);
    assert!(
        report(&scenario)
            .not_read
            .iter()
            .any(|it| it.text.contains("two clusters, such as orders"))
    );
}

#[test]
fn a_healthy_group_does_not_hide_its_stuck_namesake() {
    let capture = read_capture(RECORDING);
    let narrowing = Narrowing {
        groups: vec!["north-workers".into()],
        ..Narrowing::default()
    };
    let report = Reader::new()
        .stream("capture", &capture[..])
        .narrowed_report(&narrowing)
        .unwrap();
    assert_eq!(
        only_alarm(&report).text,
        "Group north-workers is stuck at offset 345 of reviews.changes-0, with 205 records waiting: north-worker \
         fetches, but has not committed for 36 s"
    );
    assert_eq!(only_alarm(&report).affected, "cluster cGgA2OcEagm5O1qur89jyQ");
    assert_eq!(report.tables["groups"].len(), 2, "{report}");
}

#[test]
fn a_masked_report_has_no_cluster_id() {
    let capture = read_capture(RECORDING);
    let report = Reader::new().stream("capture", &capture[..]).mask().report().unwrap();
    let json = serde_json::to_string(&report).unwrap();
    assert!(!json.contains("cGgA2OcEagm5O1qur89jyQ") && !json.contains("north-workers"));
}

#[test]
fn an_entry_about_brokers_with_the_same_id_names_their_clusters() {
    let mut frames = relocated("problem-stopped-process-3.9", 0);
    frames.extend(relocated("report-old-broker-blocks-upgrade", 1));
    let report = report_of_sorted(frames);
    let mut shutdowns = report.notes.iter().filter(|note| note.rule == "broker_shut_down");
    let note = shutdowns.next().expect("the brokers of both clusters shut down");
    assert_eq!(
        note.affected,
        "clusters mdMQxMHpT8OKfgEspUVpLg and 676Msm3XQr29-wJMrJbrtw"
    );
}
