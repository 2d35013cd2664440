//! Tests the traffic of an integration test.

use std::{fs, io};

const CAPTURE: &str = "captures/runs/checkout-2.pcapng";

#[test]
fn the_run_has_no_problems() -> io::Result<()> {
    let report = kraft::report(CAPTURE)?;
    assert_eq!(report.verdict, kraft::Verdict::Ok, "{report}");
    Ok(())
}

#[test]
fn the_programs_behave_as_before() -> io::Result<()> {
    let committed = fs::read_to_string("captures/runs/checkout.baseline")?;
    assert_eq!(kraft::baseline(CAPTURE)?.to_string(), committed);
    Ok(())
}

#[test]
fn each_write_waits_for_all_replicas() -> io::Result<()> {
    let messages = kraft::messages(CAPTURE)?;
    let requests: Vec<_> = messages.filter(|message| message.is_request_of("Produce")).collect();
    assert!(!requests.is_empty());
    for request in requests {
        assert_eq!(request.body()["Acks"], -1, "{request}");
    }
    Ok(())
}
