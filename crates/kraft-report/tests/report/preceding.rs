//! Tests the changes of the cluster that an entry names because they came just before it.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, CreateAclsRequest, CreateAclsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, alter_client_quotas_request, alter_client_quotas_response,
};
use kraft_report::NameMasker;
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::{report, verbose};
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::changes::{BROKER, SET, TOPIC, alter_config, exchange};
use kraft_testing::scenes::clients::{orders, produce};
use kraft_testing::scenes::progress::NOTHING;

const NOT_AUTHORIZED: i16 = 29;

/// The changes that are named when the client `shop` fails to produce to `orders`, some time after `change`.
fn named_after(change: impl FnOnce(&mut Scenario), pause_ms: i64) -> Vec<String> {
    let mut scenario = Scenario::new();
    change(&mut scenario);
    scenario.pause(pause_ms);
    produce(&mut scenario, NOT_AUTHORIZED, None);
    // A change that comes later is not named.
    alter_config(&mut scenario, TOPIC, "segment.ms", SET, "1");

    let report = report(&scenario);
    let texts = report.problems[0].preceded_by.iter().map(|change| &change.text.text);
    let without_host = |text: &String| text.split(" by admin on ").next().map(str::to_owned);
    texts.filter_map(without_host).collect()
}

#[test]
fn an_entry_names_the_change_before_it_with_its_author() {
    let mut report = report_of_recording("limit-lowered");
    let line = "Config max.message.bytes of topic carts was set to 200 by ops-admin on 10.71.0.12, 192 ms earlier (frame 175).";
    assert!(verbose(&report).contains(&format!("Before   {line}")));

    NameMasker::default().mask_report(&mut report);
    let masked = &report.problems[0].preceded_by[0].text;
    assert!(
        !["carts", "ops-admin", "10.71"].iter().any(|name| masked.contains(name)),
        "{masked}"
    );
}

#[test]
fn a_config_is_named_if_it_is_recent_and_of_the_same_topic() {
    let of_topic = |scenario: &mut Scenario| alter_config(scenario, TOPIC, "retention.ms", SET, "5");
    assert_eq!(
        named_after(of_topic, 50_000),
        ["Config retention.ms of topic orders was set to 5"]
    );
    assert_eq!(named_after(of_topic, 70_000), NOTHING);
    let of_brokers = |scenario: &mut Scenario| alter_config(scenario, BROKER, "num.io.threads", SET, "5");
    assert_eq!(named_after(of_brokers, 1000), NOTHING);
}

#[test]
fn a_deletion_is_named() {
    let delete = |scenario: &mut Scenario| {
        let result = DeletableTopicResult::default().with_name(Some(orders()));
        let response = DeleteTopicsResponse::default().with_responses(vec![result]);
        exchange(scenario, 4, &DeleteTopicsRequest::default(), &response);
    };
    assert_eq!(named_after(delete, 1000), ["Topic orders was deleted"]);
}

#[test]
fn an_acl_is_named_if_its_pattern_covers_the_topic() {
    const PREFIXED: i8 = 4;
    const WRITE: i8 = 4;
    const DENY: i8 = 2;
    let named_for = |prefix: &'static str| {
        let acl = AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_name(prefix.into())
            .with_resource_pattern_type(PREFIXED)
            .with_principal("User:*".into())
            .with_host("*".into())
            .with_operation(WRITE)
            .with_permission_type(DENY);
        let request = CreateAclsRequest::default().with_creations(vec![acl]);
        let response = CreateAclsResponse::default().with_results(vec![AclCreationResult::default()]);
        named_after(|scenario| exchange(scenario, 2, &request, &response), 1000)
    };
    assert_eq!(
        named_for("ord"),
        ["The ACL DENY WRITE for User:* on TOPIC prefix ord was created"]
    );
    assert_eq!(named_for("stock"), NOTHING);
}

#[test]
fn a_quota_is_named_if_it_was_accepted_and_applies_to_the_client() {
    const INVALID_REQUEST: i16 = 42;
    let named_for = |client: Option<&'static str>, error| {
        let asked = alter_client_quotas_request::EntityData::default()
            .with_entity_type("client-id".into())
            .with_entity_name(client.map(Into::into));
        let op = alter_client_quotas_request::OpData::default()
            .with_key("producer_byte_rate".into())
            .with_value(1024.0);
        let entry = alter_client_quotas_request::EntryData::default()
            .with_entity(vec![asked])
            .with_ops(vec![op]);
        let answered = alter_client_quotas_response::EntityData::default()
            .with_entity_type("client-id".into())
            .with_entity_name(client.map(Into::into));
        let result = alter_client_quotas_response::EntryData::default()
            .with_entity(vec![answered])
            .with_error_code(error);
        let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
        let response = AlterClientQuotasResponse::default().with_entries(vec![result]);
        named_after(|scenario| exchange(scenario, 1, &request, &response), 1000)
    };
    assert_eq!(
        named_for(Some("shop"), 0),
        ["Quota producer_byte_rate for client shop was set to 1024"]
    );
    assert_eq!(
        named_for(None, 0),
        ["Quota producer_byte_rate for all client ids was set to 1024"]
    );
    assert_eq!(named_for(Some("billing"), 0), NOTHING);
    assert_eq!(named_for(Some("shop"), INVALID_REQUEST), NOTHING);
}
