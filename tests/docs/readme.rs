//! Runs the example test of the README.

#[test]
fn the_cluster_is_healthy_and_broker_1_has_its_rack() -> std::io::Result<()> {
    let capture = "captures/healthy/v4-kafka-4.4.pcap";
    let report = kraft::report(capture)?;
    assert_eq!(report.verdict, kraft::Verdict::Ok, "{report}");
    let registration = kraft::messages(capture)?.find(|message| message.is_request_of("BrokerRegistration"));
    assert_eq!(registration.expect("a broker registers")["kraft.rack"], "rack-a");
    Ok(())
}

#[test]
fn the_readme_shows_the_test_above() {
    let readme = include_str!("../../README.md");
    let (_, rest) = readme.split_once("```rust\n").expect("the README has an example");
    let (example, _) = rest.split_once("```").expect("the example ends");
    let in_this_package = example.replace("../wireshark-kraft/", "");
    assert!(include_str!("readme.rs").contains(&in_this_package), "{example}");
}
