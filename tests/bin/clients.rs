//! Tests `--client` of `records`, `messages` and `baseline`.

use kraft_testing::scenes::producers::three_producers;

use crate::harness::command::{Outcome, run_with_input};

fn select(command: &str, client: &str) -> Outcome {
    run_with_input(&[command, "--client", client, "-"], &three_producers())
}

#[test]
fn a_client_is_named_by_its_id_its_address_or_both() {
    let baseline = run_with_input(&["baseline", "-"], &three_producers()).stdout;
    for (client, label, records) in [
        ("shop", "client shop:", 40),
        ("shop@10.20.0.12", "client shop:", 20),
        ("10.20.0.10", "client web:", 20),
    ] {
        assert_eq!(select("records", client).stdout.lines().count(), records, "{client}");
        assert_eq!(
            select("messages", client).stdout.lines().count(),
            2 * records,
            "{client}"
        );
        let own: String = baseline
            .split_inclusive('\n')
            .filter(|line| line.starts_with(label))
            .collect();
        assert!(!own.is_empty());
        assert_eq!(select("baseline", client).stdout, own);
    }
}

#[test]
fn an_unknown_client_is_the_error_of_the_report() {
    let report = select("report", "shopp");
    assert!(report.stderr.contains("Similar: shop"), "{report:?}");
    for command in ["records", "messages", "baseline"] {
        let outcome = select(command, "shopp");
        assert_eq!(
            (outcome.status, &*outcome.stdout, &outcome.stderr),
            (2, "", &report.stderr)
        );
    }
    let reader = kraft::Reader::new().file("captures/runs/orders.pcap");
    assert!(reader.client("shopp").records().is_err());
}
