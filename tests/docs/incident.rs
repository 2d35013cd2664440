//! Makes sure that the cause of an incident does not come back.

fn assert_acks_of_checkout(capture: &str, acks: i64) -> std::io::Result<()> {
    let requests: Vec<_> = kraft::messages(capture)?
        .filter(|message| message.is_request_of("Produce") && message["kraft.client_id"] == "checkout")
        .collect();
    assert!(!requests.is_empty());
    assert!(requests.iter().all(|request| request.body()["Acks"] == acks));
    Ok(())
}

#[test]
fn the_incident_is_recognized_and_does_not_recur() -> std::io::Result<()> {
    assert_acks_of_checkout("tests/captures/lost-orders.pcapng", 1)?;
    assert_acks_of_checkout("captures/runs/checkout-2.pcapng", -1)
}
