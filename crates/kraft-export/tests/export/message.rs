//! Tests the public `Message` type. `epan::messages` compares all its fields with tshark.

use std::panic::catch_unwind;

use kraft_capture::Reader;
use kraft_export::Message;
use kraft_protocol::object_tree::Value;
use kraft_testing::files::in_repository;

fn first_message(capture: &str, predicate: impl Fn(&Message) -> bool) -> Message {
    let mut messages = kraft_capture::messages(in_repository("captures").join(capture))
        .expect("the bundled capture should be readable");
    messages.find(predicate).expect("the capture has such a message")
}

fn registration() -> Message {
    first_message("healthy/v4-kafka-3.9.pcap", |message| {
        message.is_request_of("BrokerRegistration")
    })
}

#[test]
fn a_message_knows_its_place_in_the_capture() {
    let request = registration();
    let response = first_message("healthy/v4-kafka-3.9.pcap", |message| {
        message.is_response_of("BrokerRegistration")
    });
    assert_eq!(
        (request.frame(), request.destination().to_string()),
        (57, "127.0.0.1:9093".to_owned())
    );
    assert_eq!(
        (response.source(), response.destination()),
        (request.destination(), request.source())
    );
    assert_eq!(
        (response.api(), response.api_key(), response.api_version()),
        (Some("BrokerRegistration"), Some(62), Some(4))
    );
    assert_eq!(response["kraft.response_to"], 57);
    assert_eq!(response["kraft.time"], (response.time() - request.time()).as_secs_f64());
    let line = format!(
        "frame 58, 127.0.0.1:9093 > {}: BrokerRegistration v4 Response, epoch 6",
        request.source()
    );
    assert_eq!(response.to_string(), line);
    let lines = format!("{response:#}");
    assert!(
        lines.starts_with(&line) && lines.contains("\n    kraft.error_code: NONE (0)\n"),
        "{lines}"
    );
}

#[test]
fn values_are_compared_as_in_a_filter() {
    let request = registration();
    assert!(request["kraft.broker_id"] == 1 && request["kraft.broker_id"] != 2);
    assert!(request["kraft.cluster_id"] == "c2hIjqCxRUunxJ4hkHrxog" && request["kraft.cluster_id"] != "c2h");
    assert!(request["kraft.api_key"] == "BrokerRegistration" && request["kraft.api_key"] != "Fetch");
    assert_eq!(request["kraft.is_migrating_zk_broker"], false);
    assert!(
        request
            .values("kraft.listener.security_protocol")
            .any(|protocol| protocol == 0 && protocol == "PLAINTEXT")
    );
    let process = &request["kraft.incarnation_id"];
    assert!(process == "1WC_j0DRQyOgymQPlPiO3w" && process == "d560bf8f-40d1-4323-a0ca-640f94f88edf");
    assert_eq!(process.to_string(), "1WC_j0DRQyOgymQPlPiO3w");
}

#[test]
fn an_error_response_has_its_error_and_its_finding() {
    let response = first_message("faults/errors-v4.pcap", |message| message.has("kraft.error"));
    assert_eq!(response["kraft.error"].name(), Some("DUPLICATE_BROKER_REGISTRATION"));
    assert_eq!(response["kraft.broker_id"], 4);
    let mut findings = response.fields().filter(|(name, _)| name.starts_with("kraft.expert."));
    assert!(
        findings.any(|(_, text)| text.as_str().is_some_and(|text| text.contains("node.id"))),
        "{response:#}"
    );
}

#[test]
fn sasl_authenticate_has_the_user_but_not_the_token() {
    let request = first_message("healthy/sasl-kafka-4.4.pcap", |message| {
        message.is_request_of("SaslAuthenticate")
    });
    assert_eq!(request["kraft.auth_bytes"], Value::Hidden);
    assert!(request["kraft.sasl.user"].as_str().is_some_and(|user| !user.is_empty()));
}

#[test]
fn a_displayed_text_cannot_control_a_terminal() {
    assert_eq!(
        Value::Text("a\x1b[31m\n".to_owned()).to_string(),
        "a\u{241b}[31m\u{240a}"
    );
}

#[test]
fn an_impossible_field_or_api_name_panics() {
    let request = registration();
    let panic_message = |query: fn(&Message) -> bool| {
        *catch_unwind(|| query(&request))
            .expect_err("the query should panic")
            .downcast::<String>()
            .expect("the panic should have a message")
    };
    assert!(!request.has("kraft.error") && !request.has("kraft.group_id") && !request.has("kraft.expert.truncated"));
    assert!(panic_message(|message| message.has("kraft.brokerid")).starts_with("\"kraft.brokerid\" is no filter name"));
    assert!(
        panic_message(|message| message.has("kraft.expert.truncate"))
            .starts_with("\"kraft.expert.truncate\" is no filter name")
    );
    assert!(panic_message(|message| message.has("kraft.response_in")).contains("needs later frames"));
    assert!(panic_message(|message| message.has("kraft.expert.connection_refused")).contains("is about a connection"));
    assert!(
        panic_message(|message| message.is_response_of("Registration"))
            .starts_with("Kafka has no API \"Registration\"")
    );
    assert!(
        panic_message(|message| message["kraft.group_id"] == "a")
            .starts_with("kraft.group_id is null or missing in frame 57")
    );
}

/// The message with which `test` panics.
fn panic_of<T>(test: impl FnOnce() -> T + std::panic::UnwindSafe) -> String {
    let payload = catch_unwind(test).err().expect("the test should panic");
    *payload.downcast::<String>().expect("the panic should have a message")
}

#[test]
fn a_request_and_its_response_lead_to_each_other() {
    let messages: Vec<Message> = kraft_capture::messages(in_repository("captures/healthy/v4-kafka-3.9.pcap"))
        .expect("readable")
        .collect();
    assert!(messages.is_sorted_by_key(Message::frame));
    let responses: Vec<&Message> = messages.iter().filter(|message| message.is_response()).collect();
    for response in &responses {
        let request = response.request().expect("the capture has all requests");
        assert_eq!(response["kraft.response_to"], i64::from(request.frame()));
        assert_eq!(request.response().as_ref(), Some(*response));
    }
    let answered = messages
        .iter()
        .filter(|message| message.is_request() && message.response().is_some());
    assert_eq!(answered.count(), responses.len());
    assert!(panic_of(|| registration().request()).starts_with("Only a response has a request"));

    let one_way = first_message("records/shop.pcap", |message| {
        message.field("kraft.acks").is_some_and(|acks| acks == 0)
    });
    assert_eq!(one_way.response(), None);
}

#[test]
fn a_body_is_walked_as_nested_values() {
    let request = first_message("records/shop.pcap", |message| message.has("kraft.record.key"));
    let partition = &request.body()["TopicData"][0]["PartitionData"][0];
    let records = &partition["Records"][0]["Records"];
    assert_eq!(
        records.elements().count() as i64,
        records.value.as_int().expect("a count")
    );
    assert_eq!(
        Some(&records[0]["Key"].value),
        request.values("kraft.record.key").next()
    );

    let request = registration();
    let body = request.body();
    let ports: Vec<&Value> = body["Listeners"]
        .elements()
        .map(|listener| &listener["Port"].value)
        .collect();
    assert_eq!(ports, request.values("kraft.listener.port").collect::<Vec<_>>());
    assert!(
        panic_of(|| body["Listeners"][0].get("Ports").is_none()).contains("no field \"Ports\", only Name, Host, Port")
    );
    assert!(panic_of(|| body["Listeners"][2] == 0).starts_with("There is no element 2"));
    assert!(panic_of(|| body["BrokerId"].elements().count()).contains("is no array"));

    let old = first_message("healthy/v0-kafka-3.3.pcap", |message| {
        message.is_request_of("BrokerRegistration")
    });
    assert_eq!(old.body().get("LogDirs"), None);
}

#[test]
fn a_tagged_field_is_found_like_any_other() {
    let response = first_message("healthy/v4-kafka-3.9.pcap", |message| {
        message.is_response_of("ApiVersions")
    });
    assert!(
        response.body()["SupportedFeatures"]
            .elements()
            .any(|feature| feature["Name"] == "metadata.version")
    );
}

#[test]
fn the_body_of_a_cut_message_cannot_be_walked() {
    let mut messages = Reader::new()
        .file(in_repository("captures/incomplete/snaplen-96.pcap"))
        .allow_incomplete()
        .messages()
        .expect("readable");
    let cut = messages.find(|message| !message.has_body()).expect("a message is cut");
    assert!(panic_of(|| cut.body().children.len()).starts_with("The body "));
}

#[test]
fn encrypted_messages_are_not_skipped_silently() {
    let error = kraft_capture::messages(in_repository("captures/healthy/tls-healthy.pcap"))
        .err()
        .expect("nothing is readable");
    assert!(error.to_string().contains("are encrypted"), "{error}");

    let mixed = || {
        Reader::new()
            .file(in_repository("captures/healthy/tls-healthy.pcap"))
            .file(in_repository("captures/healthy/v4-kafka-3.9.pcap"))
    };
    let has_error = || {
        mixed()
            .messages()
            .expect("some are readable")
            .any(|message| message.has("kraft.sasl.user"))
    };
    assert!(panic_of(has_error).contains("are encrypted"));
    assert!(mixed().allow_incomplete().messages().expect("readable").count() > 100);
}

#[test]
fn a_misspelled_error_or_rule_panics() {
    let response = first_message("faults/errors-v4.pcap", |message| message.has("kraft.error"));
    assert!(response["kraft.error"] != "NOT_CONTROLLER");
    assert!(panic_of(|| response["kraft.error"] != "NO_CONTROLLER").contains("\"NO_CONTROLLER\", which is no name"));
    assert!(panic_of(|| Value::Hidden != "hunter2").starts_with("A secret"));

    let report = kraft_capture::report(in_repository("captures/faults/problem-duplicate-id.pcap")).expect("readable");
    let rule = &report.problems[0].rule;
    assert!(*rule == "duplicate_registration" && *rule != "packet_loss");
    assert!(panic_of(|| *rule != "duplicate_register").starts_with("No entry of a report has the rule"));
    let error = &report.tables["errors"][1]["error"];
    assert!(*error == "DUPLICATE_BROKER_REGISTRATION" && *error != "NOT_CONTROLLER");
    assert!(panic_of(|| *error != "NO_CONTROLLER").contains("no error of Kafka"));

    let decoded = kraft_capture::decode(b"").messages.remove(0);
    assert!(decoded.diagnostics[0].rule == "not_a_message" && decoded.field("BrokerId").is_none());
    assert!(panic_of(|| decoded.diagnostics[0].rule != "packet_loss").starts_with("No diagnostic"));
    assert!(panic_of(|| decoded.field("BrokerID").is_none()).starts_with("No message has a field"));
}

#[test]
fn a_failed_assertion_prints_readable_values() {
    let response = first_message("faults/errors-v4.pcap", |message| message.has("kraft.error"));
    assert_eq!(
        format!("{:?}", response["kraft.error"]),
        "DUPLICATE_BROKER_REGISTRATION (101)"
    );
    assert_eq!(format!("{response:?}"), response.to_string());
    assert_eq!(format!("{:?}", Value::Bytes(b"k1\xff".to_vec())), r#"b"k1\xff""#);
    let request = registration();
    assert_eq!(
        format!("{:?}", request.body()["IncarnationId"]),
        "1WC_j0DRQyOgymQPlPiO3w"
    );
    assert!(format!("{:?}", request.body()["Listeners"][0]).contains("+-- Port uint16 = "));
}

#[test]
#[should_panic(expected = "Use values() to check all of them")]
fn indexing_panics_if_a_message_has_different_values() {
    let response = first_message("records/shop.pcap", |message| {
        message.is_response_of("Fetch") && message.has("kraft.error")
    });
    // The top-level code, which comes first, is 0.
    assert_eq!(response["kraft.error_code"], 0);
}

#[test]
fn indexing_finds_a_nested_value_and_accepts_equal_ones() {
    let failed = first_message("records/shop.pcap", |message| {
        message.is_response_of("Produce")
            && message.has("kraft.error")
            && message.values("kraft.partition").count() == 1
    });
    assert_eq!(failed["kraft.error_code"], failed["kraft.error"]);
    let healthy = first_message("records/shop.pcap", |message| {
        message.values("kraft.error_code").count() > 1 && !message.has("kraft.error")
    });
    assert_eq!(healthy["kraft.error_code"], 0);
}
