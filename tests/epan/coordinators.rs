//! End-to-end tests of the records in the internal topics: filters find them.

use std::path::Path;

use crate::harness::tshark::tshark;

/// Brokers replicate the three topics, and a consumer reads them. Fetch has only their ids.
const CAPTURE: &str = "captures/records/coordinators.pcap";

/// Returns the fields of the Fetch responses that match a filter, one line for each frame.
fn fetched(filter: &str, fields: &[&str]) -> Vec<String> {
    let file = tshark().readable_copy(Path::new(CAPTURE));
    let filter = format!("kraft.api_key == 1 and {filter}");
    let mut arguments = vec!["-r", &file, "-Y", &filter, "-T", "fields"];
    for field in fields {
        arguments.extend(["-e", field]);
    }
    tshark().run(&arguments).lines().map(str::to_owned).collect()
}

#[test]
fn a_filter_finds_an_offset_commit_in_replication() {
    let filter = r#"kraft.consumer_offsets_record.type == "OffsetCommit" and kraft.offset_commit.offset == 3"#;
    let commits = |partition| {
        fetched(
            &format!("{filter} and kraft.topic_partition == \"{partition}\""),
            &["kraft.topic_partition", "kraft.offset_commit.offset"],
        )
    };
    assert_eq!(commits("letters-0")[0], "__consumer_offsets-1,letters-0,letters-1\t3,2");
    assert_eq!(commits("letters-9"), [""; 0]);
}

/// Records are only decoded on demand, and these fields alone do not ask for all records.
#[test]
fn a_filter_on_a_field_of_other_messages_finds_it_in_records() {
    for filter in [
        r#"kraft.group_id == "post-classic""#,
        r#"kraft.transactional_id == "post-txn-rd""#,
        r#"kraft.topic == "letters" and kraft.group_id"#,
        r#"kraft.transaction_status == "CompleteCommit""#,
    ] {
        let frames = fetched(filter, &["frame.number"]);
        assert!(!frames.is_empty(), "{filter}");
        let with_all_records = format!("kraft.record and {filter}");
        assert_eq!(frames, fetched(&with_all_records, &["frame.number"]), "{filter}");
    }
}
