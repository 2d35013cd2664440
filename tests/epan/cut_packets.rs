//! Tests captures with a snap length (`tcpdump -s`): the captured bytes are shown as in the full capture.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use kraft_protocol::schema::{FIELDS, FieldType};
use kraft_testing::corpus::{captures, in_parallel, is_well_formed, name, sample};
use kraft_testing::frames::frames_in;
use kraft_testing::recordings::with_snap_length;
use kraft_testing::scenes::producers::producers;

use crate::harness::pdml::{self, Item, Pdus};
use crate::harness::tshark::tshark;
use crate::harness::tshark_output::two_pass_output;

/// This capture is truncated to every snap length. Each of the others is truncated to only one.
const CUT_TO_ALL_LENGTHS: &str = "v4-kafka-3.9.pcap";
/// Snap lengths that end within the TCP/IP headers, the size prefix, the Kafka header and the body.
const SNAP_LENGTHS: [u32; 9] = [60, 68, 73, 80, 96, 128, 160, 220, 300];
/// Captures with out-of-order segments. Truncated segments are never reordered, so PDUs end up in other frames.
const OUT_OF_ORDER: [&str; 2] = ["tcp-out-of-order.pcap", "tcp-overlap.pcap"];

/// Missing bytes alone do not make a PDU malformed, and the captured items match those of the full capture.
#[test]
#[ignore = "slow"]
fn truncated_packets_are_not_reported_as_malformed() {
    let is_eligible =
        |path: &PathBuf| is_well_formed(path) && !is_client_capture(path) && !OUT_OF_ORDER.contains(&name(path));
    let (others, exhaustive): (Vec<PathBuf>, Vec<PathBuf>) = captures()
        .into_iter()
        .filter(is_eligible)
        .partition(|path| name(path) != CUT_TO_ALL_LENGTHS);
    let captures = [exhaustive, sample(others, 2)].concat();
    let compared = in_parallel(&captures, |capture| {
        let full = FullCapture::new(capture);
        let position = captures.iter().position(|other| other == capture).unwrap_or(0);
        let count = if name(capture) == CUT_TO_ALL_LENGTHS {
            SNAP_LENGTHS.len()
        } else {
            1
        };
        let lengths = SNAP_LENGTHS.into_iter().cycle().skip(position).take(count);
        lengths
            .map(|length| full.compare_truncated(capture, length))
            .sum::<usize>()
    });
    let compared: usize = compared.into_iter().sum();
    assert!(compared > 10_000, "only {compared} items were compared");
}

#[test]
fn a_cut_struct_has_no_label() {
    let capture = with_snap_length(&frames_in(&producers(&[("shop", 0)])), 120);
    let file = tshark().write("cut-struct.pcap", &capture);
    let tree = tshark().run(&["-r", &file, "-O", "kraft", "-Y", "frame.number == 4"]);
    assert!(
        tree.contains("Name: orders\n") && !tree.contains("orders [0]"),
        "{tree}"
    );
}

/// Client captures use non-default ports, where the heuristic needs more than the first bytes of a request.
fn is_client_capture(capture: &Path) -> bool {
    name(capture).starts_with("client")
}

/// A capture without truncation, and the items that tshark shows for it.
struct FullCapture {
    file: String,
    shown: &'static Pdus,
    /// The offset and length of the TCP payload, for each frame that has one.
    payloads: BTreeMap<u32, (u32, u32)>,
}

impl FullCapture {
    fn new(capture: &Path) -> FullCapture {
        let file = tshark().readable_copy(capture);
        let lengths = tshark().run(&["-r", &file, "-T", "fields", "-e", "frame.len", "-e", "tcp.len"]);
        let payload = |(frame, line): (u32, &str)| {
            let (frame_len, payload) = line.split_once('\t')?;
            let payload = payload.parse().ok().filter(|payload| *payload > 0)?;
            Some((frame, (frame_len.parse::<u32>().ok()? - payload, payload)))
        };
        let payloads = (1..).zip(lengths.lines()).filter_map(payload).collect();
        FullCapture {
            shown: &two_pass_output(capture).pdus,
            payloads,
            file,
        }
    }

    /// Truncates the packets to `length` bytes, compares the result with the full capture, and returns the number of
    /// matching items.
    fn compare_truncated(&self, capture: &Path, length: u32) -> usize {
        let context = format!("{} cut to {length} bytes", name(capture));
        let pdml = pdml_of(&cut(&self.file, length));
        let (shown, short) = pdus_and_truncated_frames(&pdml, &context);
        let mut compared = 0;
        for (frame, whole) in self.shown {
            let Some((payload_start, pdus)) = self.pdu_layout(*frame, whole) else {
                continue;
            };
            let cut = shown.get(frame).map_or(&[][..], Vec::as_slice);
            let captured = length.saturating_sub(payload_start);
            for (pdu, (whole, (at, len))) in whole.iter().zip(pdus).enumerate() {
                let captured = captured.saturating_sub(at).min(len);
                assert!(
                    captured == len || short.contains(frame),
                    "{context}: frame {frame} is not marked as truncated"
                );
                let cut = cut.get(pdu).map_or(&[][..], Vec::as_slice);
                // Without the size prefix epan itself may end the segment.
                assert!(
                    captured < 4 || !cut.is_empty(),
                    "{context}: frame {frame} does not show PDU {pdu}"
                );
                compared += compare_captured_prefix(cut, whole, captured)
                    .unwrap_or_else(|e| panic!("{context}: frame {frame}: {e}"));
            }
        }
        compared
    }

    /// Returns the payload offset of a frame, and the offset and length of each PDU in the payload.
    ///
    /// Returns `None` unless the payload consists of complete PDUs.
    fn pdu_layout(&self, frame: u32, shown: &[Vec<Item>]) -> Option<(u32, Vec<(u32, u32)>)> {
        let (payload_start, payload) = *self.payloads.get(&frame)?;
        let mut end = 0;
        let mut pdus = Vec::new();
        for items in shown {
            let size = items
                .iter()
                .find(|item| item.filter == "kraft.length")?
                .show
                .parse::<u32>()
                .ok()?;
            pdus.push((end, size + 4));
            end += size + 4;
        }
        if end == payload {
            Some((payload_start, pdus))
        } else {
            None
        }
    }
}

/// Checks that the raw items of `cut` match those of `whole` within the `captured` bytes, and returns their number.
fn compare_captured_prefix(cut: &[Item], whole: &[Item], captured: u32) -> Result<usize, String> {
    let is_raw = |item: &&Item| item.len > 0 && !item.is_decompressed && item.filter != "kraft.undecoded";
    let is_known = |items: &[Item]| items.iter().any(|item| item.filter == "kraft.api_key");
    let raw: Vec<_> = cut.iter().filter(is_raw).collect();
    let whole_raw: Vec<_> = whole.iter().filter(is_raw).collect();
    let messages: Vec<_> = whole_raw
        .iter()
        .copied()
        .filter(|item| EMBEDDED_MESSAGE_FIELDS.contains(&&*item.filter))
        .collect();
    // Like any other value, records are only decoded if all their bytes were captured.
    let cut_records = whole_raw
        .iter()
        .find(|item| is_records(item) && item.at + item.len > captured);
    let is_read = |item: &&Item| {
        !is_in_undecoded_message(item, &messages, &raw) && cut_records.is_none_or(|records| item.at < records.at)
    };
    let whole_raw: Vec<_> = whole_raw.iter().copied().filter(is_read).collect();
    for (i, item) in raw.iter().enumerate() {
        let matches_full = whole_raw.get(i).is_some_and(|whole| {
            let is_cut = whole.at + whole.len > captured && item.at + item.len <= captured;
            // Only the request says whether the header of its response has more than the four bytes of the correlation id.
            let lacks_request = item.filter == "kraft.header" && item.len == 4 && !is_known(cut);
            let len = if is_cut || lacks_request { whole.len } else { item.len };
            // Undecoded bytes may contain a secret, so they have no value.
            let show = if item.show.is_empty() || lacks_topic_name(item, whole, cut) {
                &whole.show
            } else {
                &item.show
            };
            Item {
                len,
                show: show.clone(),
                ..(*item).clone()
            } == **whole
        });
        if !matches_full {
            return Err(format!(
                "{item:?} should be {:?}, of {captured} bytes",
                whole_raw.get(i)
            ));
        }
    }
    // A response is read only if the header of its request was captured.
    let missing = whole_raw[raw.len()..]
        .iter()
        .find(|item| item.at + item.len <= captured);
    match missing {
        Some(item) if is_known(cut) || !is_known(whole) => Err(format!("{item:?} is missing of {captured} bytes")),
        _ => Ok(raw.len()),
    }
}

/// Returns whether an item holds the record batches of a partition.
fn is_records(item: &Item) -> bool {
    static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let fields = FIELDS.iter().filter(|field| matches!(field.kind, FieldType::Records));
        fields.filter_map(|field| field.filter()?.name.to_str().ok()).collect()
    });
    NAMES.contains(&&*item.filter)
}

/// Fields that contain an embedded message.
const EMBEDDED_MESSAGE_FIELDS: [&str; 3] = ["kraft.request_data", "kraft.response_data", "kraft.request_principal"];

/// Returns whether an item belongs to an embedded message that `cut` shows only as bytes, because the message or the
/// request that identifies it was truncated.
fn is_in_undecoded_message(item: &Item, messages: &[&Item], cut: &[&Item]) -> bool {
    let contains = |outer: &Item, inner: &Item| {
        outer.at < inner.at && inner.at + inner.len <= outer.at + outer.len && inner.filter != outer.filter
    };
    messages
        .iter()
        .any(|outer| contains(outer, item) && !cut.iter().any(|inner| contains(outer, inner)))
}

/// Returns tshark's PDML for a file. The port preference keeps bodies without a schema with this dissector.
fn pdml_of(file: &str) -> String {
    tshark().run(&[
        "-n",
        "-2",
        "-o",
        "kraft.tcp.port:9093-9095,19092-19093",
        "-T",
        "pdml",
        "-r",
        file,
    ])
}

/// Returns the PDUs and the frames that are marked as truncated. Panics if a frame is marked as malformed.
fn pdus_and_truncated_frames(pdml: &str, context: &str) -> (Pdus, BTreeSet<u32>) {
    let mut pdus = Pdus::new();
    let mut short = BTreeSet::new();
    pdml::for_each_packet(pdml, |packet| {
        pdml::add_pdus(packet, &mut pdus);
        let frame = pdml::frame_number(packet);
        for name in packet.descendants().filter_map(|node| node.attribute("name")) {
            match name {
                "_ws.malformed" | "kraft.expert.truncated" | "kraft.expert.frame_length" => {
                    panic!("{context}: frame {frame} has {name}")
                }
                "_ws.short" => _ = short.insert(frame),
                _ => {}
            }
        }
    });
    (pdus, short)
}

/// Writes a copy of a capture with packets truncated to `length` bytes, and returns its path.
pub(super) fn cut(file: &str, length: u32) -> String {
    let cut = std::env::temp_dir().join(format!("kraft-cut-{length}-{}", name(Path::new(file))));
    let status = Command::new("editcap")
        .args(["-s", &length.to_string(), file])
        .arg(&cut)
        .status();
    assert!(
        status.is_ok_and(|status| status.success()),
        "editcap, which comes with tshark, cannot be run"
    );
    let file = tshark().readable_copy(&cut);
    let _ = std::fs::remove_file(cut);
    file
}

/// Whether an item is the same partition as `whole`, but with a topic id of its PDU, whose name was cut off elsewhere.
fn lacks_topic_name(item: &Item, whole: &Item, pdu: &[Item]) -> bool {
    let (Some((id, index)), Some((_, whole_index))) = (item.show.rsplit_once('-'), whole.show.rsplit_once('-')) else {
        return false;
    };
    let is_id = |other: &Item| other.filter == "kraft.uuid" && other.show == id;
    item.filter == "kraft.topic_partition" && index == whole_index && pdu.iter().any(is_id)
}
