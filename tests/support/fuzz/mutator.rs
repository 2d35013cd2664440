//! Mutates a capture so that its messages stay valid. Random bytes mostly end in the decoder, while these inputs reach the
//! state, the rules and the outputs with extreme numbers and hostile names.

use std::ops::Range;

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_capture::{PduObserver, ReadStep, Reader};
use kraft_protocol::bytes::{FieldId, FieldValue, Tape, TapeEvent};
use kraft_protocol::decode::RecordsWanted;
use memchr::memmem;
use pcap_file::pcap::{PcapParser, PcapWriter, RawPcapPacket};

use crate::random::Random;

/// A part of each mutated name, by which it is recognized in an output. No capture and no text of the program has it.
pub const CANARY: &str = "qzq";

/// The characters before the canary: harmless ones, markup, terminal controls, and the end of a sentence.
const PREFIXES: [&str; 11] = [
    "",
    "",
    "",
    "<",
    "\"'",
    "\x1b",
    "\u{9b}",
    "\u{202e}",
    "\r\n",
    "\u{1f600}",
    ". ",
];

/// A decoded value in a capture file.
struct FileValue {
    field: FieldId,
    /// Its bytes in the file, without the length of a string.
    range: Range<usize>,
    is_text: bool,
}

/// Finds the values of all messages in the file, as far as they are in the first segment of their message.
struct ValueFinder<'a> {
    file: &'a [u8],
    /// The position after the start of the previous message.
    searched: usize,
    values: Vec<FileValue>,
}

impl PduObserver for ValueFinder<'_> {
    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || RecordsWanted::All
    }

    fn on_pdu(&mut self, _: &Dissection, pdu: &Pdu, tape: &Tape, _: &Analysis) {
        /// The size prefix, and the API or the correlation id, which must not change.
        const HEAD: usize = 8;

        let Some(head) = pdu.captured.get(..HEAD) else { return };
        let Some(distance) = memmem::find(&self.file[self.searched..], head) else {
            return;
        };
        let start = self.searched + distance;
        self.searched = start + HEAD;
        let contiguous = pdu
            .captured
            .iter()
            .zip(&self.file[start..])
            .take_while(|(one, other)| one == other)
            .count();

        // After a buffer, positions may refer to decompressed bytes.
        for event in tape
            .events()
            .iter()
            .take_while(|event| !matches!(event, TapeEvent::Buffer { .. }))
        {
            let TapeEvent::Leaf { field, at, len, value } = *event else {
                continue;
            };
            let (prefix, is_text) = match value {
                FieldValue::Text { prefix } => (usize::from(prefix), true),
                FieldValue::Int(_) | FieldValue::Bool(_) | FieldValue::Uuid => (0, false),
                _ => continue,
            };
            let first = at as usize + prefix;
            let end = (at + len) as usize;
            if HEAD <= first && first < end && end <= contiguous {
                self.values.push(FileValue {
                    field,
                    range: start + first..start + end,
                    is_text,
                });
            }
        }
    }
}

/// Mutates the capture in the first `size` bytes of the buffer, and returns its new size. The arguments are those of libFuzzer's
/// custom mutator, and `mutate_bytes` is libFuzzer's own, which gets a fifth of the inputs.
pub fn mutate(
    buffer: &mut [u8],
    size: usize,
    max_size: usize,
    seed: u32,
    mutate_bytes: fn(&mut [u8], usize, usize) -> usize,
) -> usize {
    let random = &mut Random::with_seed(seed);
    let size = size.min(max_size);
    if random.below(5) < 3 {
        mutate_fields(&mut buffer[..size], random);
        return size;
    }
    if random.below(2) == 0
        && let Some(mut file) = mutate_packets(&buffer[..size], random)
    {
        file.truncate(max_size);
        buffer[..file.len()].copy_from_slice(&file);
        return file.len();
    }
    mutate_bytes(buffer, size, max_size)
}

/// Changes the values of a few fields. Lengths stay, and batches get their new checksums.
pub fn mutate_fields(file: &mut [u8], random: &mut Random) {
    let original = file.to_vec();
    let finder = ValueFinder {
        file: &original,
        searched: 0,
        values: Vec::new(),
    };
    let Ok(mut run) = Reader::new().stream("", &original[..]).observe(finder) else {
        return;
    };
    while run.step() != ReadStep::End {}

    // Each field has the same chance, however often it occurs.
    let values = &mut run.processor.sink.observer.values;
    values.sort_by_key(|value| (value.field.message, value.field.ord));
    let fields: Vec<&[FileValue]> = values.chunk_by(|one, other| one.field == other.field).collect();
    for _ in 0..fields.len().min(1 + random.below(6)) {
        let all = fields[random.below(fields.len())];
        let index = random.below(all.len());
        if all[index].is_text {
            rename(&original[all[index].range.clone()], file, random);
        } else {
            let chosen = [all, &all[index..], &all[index..=index]][random.below(3)];
            change_numbers(chosen, file, random);
        }
    }
    repair_checksums(&original, file);
}

/// Changes the start or the end of a name everywhere, so that the messages still agree with each other.
fn rename(name: &[u8], file: &mut [u8], random: &mut Random) {
    let text = [PREFIXES[random.below(PREFIXES.len())], CANARY].concat();
    let Some(spare) = name.len().checked_sub(text.len()) else {
        return;
    };
    let offset = spare * random.below(2);
    let places: Vec<usize> = memmem::find_iter(file, name).collect();
    for place in places {
        file[place + offset..][..text.len()].copy_from_slice(text.as_bytes());
    }
}

/// Applies the same change to some big-endian numbers.
fn change_numbers(values: &[FileValue], file: &mut [u8], random: &mut Random) {
    let choice = random.below(8);
    // This range has all error codes.
    let small = random.below(140) as u128;
    for value in values {
        let bytes = &mut file[value.range.clone()];
        let old = big_endian(bytes);
        let sign_bit = 1 << (8 * bytes.len() - 1);
        let new: u128 = match choice {
            0 => sign_bit,
            1 => sign_bit - 1,
            2 => u128::MAX,
            3 => small % 2,
            4 => old.wrapping_add(small),
            5 => old.wrapping_sub(small),
            6 => old.wrapping_add(sign_bit / 2),
            _ => small,
        };
        let unused = size_of::<u128>() - bytes.len();
        bytes.copy_from_slice(&new.to_be_bytes()[unused..]);
    }
}

fn big_endian(bytes: &[u8]) -> u128 {
    bytes.iter().fold(0, |number, byte| (number << 8) | u128::from(*byte))
}

/// Updates the CRC of each record batch that had a valid one. The layout is that of Kafka's `DefaultRecordBatch`.
fn repair_checksums(original: &[u8], file: &mut [u8]) {
    const LENGTH: Range<usize> = 8..12;
    const MAGIC: usize = 16;
    const CRC: Range<usize> = 17..21;
    const HEADER_SIZE: usize = 61;

    for (start, header) in original.windows(HEADER_SIZE).enumerate() {
        if header[MAGIC] != 2 {
            continue;
        }
        let covered = start + CRC.end..start + LENGTH.end + big_endian(&header[LENGTH]) as usize;
        let Some(bytes) = original.get(covered.clone()) else {
            continue;
        };
        if crc32c::crc32c(bytes).to_be_bytes() == header[CRC] {
            let checksum = crc32c::crc32c(&file[covered]);
            file[start..][CRC].copy_from_slice(&checksum.to_be_bytes());
        }
    }
}

/// Drops, repeats, reorders, delays or cuts packets. Returns `None` unless the file is a pcap file with packets.
pub fn mutate_packets(file: &[u8], random: &mut Random) -> Option<Vec<u8>> {
    /// Steps of the clock in seconds, around the timeouts of Kafka and of the rules.
    const STEPS: [i32; 8] = [3, 10, 45, 400, 90_000, -2, -3600, i32::MAX];

    let (mut rest, parser) = PcapParser::new(file).ok()?;
    let mut packets: Vec<RawPcapPacket> = Vec::new();
    while let Ok((after, packet)) = parser.next_raw_packet(rest) {
        packets.push(packet);
        rest = after;
    }
    let index = random.below(packets.len());
    let other = random.below(packets.len());
    let packet = packets.get(index)?.clone();
    match random.below(6) {
        0 => drop(packets.remove(index)),
        1 => drop(packets.drain(index.min(other)..index.max(other))),
        2 => packets.insert(other, packet),
        3 => packets.swap(index, index.saturating_sub(1)),
        4 => {
            let kept = random.below(packet.data.len());
            packets[index].data.to_mut().truncate(kept);
            packets[index].incl_len = kept as u32;
        }
        _ => {
            let step = STEPS[random.below(STEPS.len())];
            for later in &mut packets[index..] {
                later.ts_sec = later.ts_sec.wrapping_add_signed(step);
            }
        }
    }

    let mut writer = PcapWriter::with_header(Vec::new(), parser.header()).ok()?;
    for packet in &packets {
        writer.write_raw_packet(packet).ok()?;
    }
    Some(writer.into_inner())
}
