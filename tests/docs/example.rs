//! Tests the traffic of an integration test, and the bytes of an encoder.

#[test]
fn each_write_of_checkout_waits_for_all_replicas() -> std::io::Result<()> {
    let requests: Vec<_> = kraft::messages("captures/runs/checkout-2.pcapng")?
        .filter(|message| message.is_request_of("Produce") && message["kraft.client_id"] == "checkout")
        .collect();
    assert!(!requests.is_empty());
    for request in requests {
        assert_eq!(request.body()["Acks"], -1, "{request}");
    }
    Ok(())
}

#[test]
fn the_encoded_request_is_valid() {
    let request = b"\0\0\0\x0d\0\x12\0\0\0\0\0\x07\0\x03app";
    let decoded = kraft::Decoder::new().size_prefix(true).decode(request);
    assert!(decoded.is_valid(), "{decoded}");
}
