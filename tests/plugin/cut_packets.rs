//! Tests captures whose packets are cut (`tcpdump -s`): what was captured is shown as in the whole capture.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use kraft::internals::schema::{FIELDS, FieldType};

use crate::support::corpus::{captures, in_parallel, name, sample};
use crate::support::pdml::{self, Item, Pdus};
use crate::support::tshark::tshark;
use crate::support::tshark_output::two_pass_output;

/// A capture that is cut in all ways, each of the others is in one.
const CUT_IN_ALL_WAYS: &str = "v4-kafka-3.9.pcap";
/// Lengths to which packets are cut: within the headers, the size prefix, Kafka's header, bodies.
const SNAP_LENGTHS: [u32; 9] = [60, 68, 73, 80, 96, 128, 160, 220, 300];
/// Segments of these come out of order. A cut one among them is never put in order, and PDUs are found elsewhere.
const OUT_OF_ORDER: [&str; 2] = ["tcp-out-of-order.pcap", "tcp-overlap.pcap"];

/// Nothing is malformed only because it was not captured, and what is shown is what the whole capture shows there.
#[test]
fn truncated_packets_are_not_called_malformed() {
    let is_one = |path: &PathBuf| is_ok(path) && !is_of_clients(path) && !OUT_OF_ORDER.contains(&name(path));
    let (most, all_ways): (Vec<PathBuf>, Vec<PathBuf>) = captures()
        .into_iter()
        .filter(is_one)
        .partition(|path| name(path) != CUT_IN_ALL_WAYS);
    let captures = [all_ways, sample(most, 2)].concat();
    let compared = in_parallel(&captures, |capture| {
        let whole = Whole::of(capture);
        let number = captures.iter().position(|one| one == capture).unwrap_or(0);
        let lengths = SNAP_LENGTHS.into_iter().cycle().skip(number);
        let lengths = lengths.take(if name(capture) == CUT_IN_ALL_WAYS {
            SNAP_LENGTHS.len()
        } else {
            1
        });
        lengths.map(|length| whole.against(capture, length)).sum::<usize>()
    });
    let compared: usize = compared.into_iter().sum();
    assert!(compared > 10_000, "only {compared} items were compared");
}

/// Clients use other ports than controllers. There, the first request of a connection is recognized, but not by its first bytes alone.
fn is_of_clients(capture: &Path) -> bool {
    name(capture).starts_with("client")
}

fn is_ok(capture: &Path) -> bool {
    capture.parent().is_some_and(|folder| name(folder) == "ok")
}

/// What is shown of a capture of which nothing is cut.
struct Whole {
    file: String,
    shown: &'static Pdus,
    /// Of each frame that has bytes of TCP, where they begin, and how many there are.
    payloads: BTreeMap<u32, (u32, u32)>,
}

impl Whole {
    fn of(capture: &Path) -> Whole {
        let file = tshark().readable_copy(capture);
        let lengths = tshark().run(&["-r", &file, "-T", "fields", "-e", "frame.len", "-e", "tcp.len"]);
        let payload = |(frame, line): (u32, &str)| {
            let (all, payload) = line.split_once('\t')?;
            let payload = payload.parse().ok().filter(|payload| *payload > 0)?;
            Some((frame, (all.parse::<u32>().ok()? - payload, payload)))
        };
        let payloads = (1..).zip(lengths.lines()).filter_map(payload).collect();
        Whole {
            shown: &two_pass_output(capture).pdus,
            payloads,
            file,
        }
    }

    /// Holds what is shown of it when its packets are cut to `length` bytes against what is shown else; gives the number of
    /// items that are in both.
    fn against(&self, capture: &Path, length: u32) -> usize {
        let what = format!("{} cut to {length} bytes", name(capture));
        let pdml = pdml_of(&cut(&self.file, length));
        let (shown, short) = shown_and_short(&pdml, &what);
        let mut same = 0;
        for (frame, whole) in self.shown {
            let Some((begins, pdus)) = self.alone(*frame, whole) else {
                continue;
            };
            let cut = shown.get(frame).map_or(&[][..], Vec::as_slice);
            let captured = length.saturating_sub(begins);
            for (pdu, (whole, (at, len))) in whole.iter().zip(pdus).enumerate() {
                let captured = captured.saturating_sub(at).min(len);
                assert!(
                    captured == len || short.contains(frame),
                    "{what} says so nowhere in frame {frame}"
                );
                let cut = cut.get(pdu).map_or(&[][..], Vec::as_slice);
                // Without the size prefix epan itself may end the segment.
                assert!(
                    captured < 4 || !cut.is_empty(),
                    "{what}: frame {frame} does not show PDU {pdu}"
                );
                same += beginning(cut, whole, captured).unwrap_or_else(|e| panic!("{what}: frame {frame}: {e}"));
            }
        }
        same
    }

    /// Where the payload of a frame begins, and the place and length of each PDU in it, if no other frame has a part of
    /// any.
    fn alone(&self, frame: u32, shown: &[Vec<Item>]) -> Option<(u32, Vec<(u32, u32)>)> {
        let (begins, payload) = *self.payloads.get(&frame)?;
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
        (end == payload).then_some((begins, pdus))
    }
}

/// Gives the number of raw items in `cut` if they are those that `whole` has up to the end of what was captured.
fn beginning(cut: &[Item], whole: &[Item], captured: u32) -> Result<usize, String> {
    let is_raw = |item: &&Item| item.len > 0 && !item.is_decompressed && item.filter != "kraft.undecoded";
    let is_known = |items: &[Item]| items.iter().any(|item| item.filter == "kraft.api_key");
    let raw: Vec<_> = cut.iter().filter(is_raw).collect();
    let whole_raw: Vec<_> = whole.iter().filter(is_raw).collect();
    let messages: Vec<_> = whole_raw
        .iter()
        .copied()
        .filter(|item| HOLD_MESSAGES.contains(&&*item.filter))
        .collect();
    // Like any other value, records are only decoded if all their bytes were captured.
    let cut_records = whole_raw
        .iter()
        .find(|item| is_records(item) && item.at + item.len > captured);
    let is_read =
        |item: &&Item| !is_inside(item, &messages, &raw) && cut_records.is_none_or(|records| item.at < records.at);
    let whole_raw: Vec<_> = whole_raw.iter().copied().filter(is_read).collect();
    for (i, item) in raw.iter().enumerate() {
        let as_whole = whole_raw.get(i).is_some_and(|whole| {
            let is_cut = whole.at + whole.len > captured && item.at + item.len <= captured;
            let len = if is_cut { whole.len } else { item.len };
            // What cannot be decoded may be a secret, and has no value then.
            let show = if item.show.is_empty() { &whole.show } else { &item.show };
            Item {
                len,
                show: show.clone(),
                ..(*item).clone()
            } == **whole
        });
        if !as_whole {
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

/// Whether an item has all batches of a partition.
fn is_records(item: &Item) -> bool {
    static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let fields = FIELDS.iter().filter(|field| matches!(field.kind, FieldType::Records));
        fields.filter_map(|field| field.filter()?.name.to_str().ok()).collect()
    });
    NAMES.contains(&&*item.filter)
}

/// Fields whose bytes are another message.
const HOLD_MESSAGES: [&str; 3] = ["kraft.request_data", "kraft.response_data", "kraft.request_principal"];

/// Whether an item stands in a message inside another one of which `cut` shows the bytes alone: not all of them were captured,
/// or not the request that tells what they are.
fn is_inside(item: &Item, messages: &[&Item], cut: &[&Item]) -> bool {
    let holds = |outer: &Item, inner: &Item| {
        outer.at < inner.at && inner.at + inner.len <= outer.at + outer.len && inner.filter != outer.filter
    };
    messages
        .iter()
        .any(|outer| holds(outer, item) && !cut.iter().any(|inner| holds(outer, inner)))
}

/// All that tshark shows; bodies without schema stay with this dissector.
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

/// The PDUs, and the frames that say that they were cut. None says that it is malformed.
fn shown_and_short(pdml: &str, what: &str) -> (Pdus, BTreeSet<u32>) {
    let mut pdus = Pdus::new();
    let mut short = BTreeSet::new();
    pdml::for_each_packet(pdml, |packet| {
        pdml::add_pdus(packet, &mut pdus);
        let frame = pdml::frame_number(packet);
        for name in packet.descendants().filter_map(|node| node.attribute("name")) {
            match name {
                "_ws.malformed" | "kraft.expert.truncated" | "kraft.expert.frame_length" => {
                    panic!("{what}: frame {frame} has {name}")
                }
                "_ws.short" => _ = short.insert(frame),
                _ => {}
            }
        }
    });
    (pdus, short)
}

/// A copy of a capture whose packets are cut.
fn cut(file: &str, length: u32) -> String {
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
