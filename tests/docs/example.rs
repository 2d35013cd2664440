//! Tests the bytes of your encoder, and a capture of a test run.

/// Stands in for your code: a Heartbeat v0 request.
fn encode_heartbeat(group: &str) -> Vec<u8> {
    let mut message = Vec::new();
    message.extend(12i16.to_be_bytes()); // API key
    message.extend(0i16.to_be_bytes()); // API version
    message.extend(7i32.to_be_bytes()); // correlation id
    message.extend(b"\0\x09my-client");
    message.extend((group.len() as i16).to_be_bytes());
    message.extend(group.as_bytes());
    message.extend(1i32.to_be_bytes()); // generation
    message.extend(b"\0\x08member-1");
    [&(message.len() as i32).to_be_bytes()[..], &message].concat()
}

#[test]
fn the_heartbeat_is_valid_and_names_its_group() {
    let decoder = kraft::Decoder::new().size_prefix(true);
    let decoded = decoder.decode(&encode_heartbeat("billing"));
    assert!(decoded.is_valid(), "{decoded}");
    assert_eq!(decoded.messages[0]["GroupId"], "billing");
}

#[test]
fn the_captured_test_run_has_no_problems() -> std::io::Result<()> {
    let report = kraft::report("captures/healthy/v4-kafka-4.4.pcap")?;
    assert_eq!(report.verdict, kraft::Verdict::Ok, "{report}");
    Ok(())
}
