//! The words for what the capture lacks of connections, and for messages that are newer than the schema.

use super::NotReadReason;
use crate::findings::sentence::{Sentence, say};
use crate::schema;
use crate::state::State;
use crate::state::coverage::CaptureDefects;

/// Each reason with its text, its remedy and its count.
pub(super) fn of(state: &State) -> impl Iterator<Item = (NotReadReason, Sentence, &'static str, u64)> {
    let CaptureDefects {
        connections,
        gaps: holes,
        truncated: cut,
        one_way,
        ..
    } = state.capture_defects();
    let some = |count: u64| match connections {
        1 => say!("the only connection"),
        _ => say!(
            "{count} of {all} connections",
            count = count as i64,
            all = connections as i64
        ),
    };
    let places = if holes == 1 {
        say!("one place")
    } else {
        say!("{count} places", count = holes as i64)
    };
    let (unknown, (key, version)) = state.coverage.unknown_apis.unwrap_or_default();
    let api = schema::api(key).map_or_else(|| say!("API key {key}", key), |api| api.name.into());
    let requests = if unknown == 1 {
        say!("A request has")
    } else {
        say!("{count} requests have", count = unknown as i64)
    };
    let all = [
        (
            NotReadReason::OneDirection,
            say!(
                "The capture has only one direction of {some}, so little can be judged",
                some = some(one_way)
            ),
            "Capture on all interfaces, with a filter without src or dst: tcpdump -i any -w kraft.pcap tcp",
            one_way,
        ),
        (
            NotReadReason::PacketsCut,
            say!(
                "Packets of {some} are cut, so errors and records beyond the snap length are not visible",
                some = some(cut)
            ),
            "Capture without a snap length: tcpdump -s 0",
            cut,
        ),
        (
            NotReadReason::PacketsMissing,
            say!(
                "Packets are missing from the capture in {places}. The receiver acknowledged them, so they were dropped by the capture, not by the network",
                places
            ),
            "Capture with a larger buffer and a narrower filter: tcpdump -B 262144 -w kraft.pcap port 9092. If it has several files, is one missing?",
            holes,
        ),
        (
            NotReadReason::Undecoded,
            say!(
                "{requests} an API or a version that is unknown here, first {api} v{version}",
                requests,
                api,
                version
            ),
            "Use a newer wireshark-kraft, or update its message definitions (docs/newer-kafka.md)",
            unknown,
        ),
    ];
    all.into_iter().filter(|(.., count)| *count > 0)
}
