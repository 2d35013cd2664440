//! Replaces the names and addresses in a DNS lookup (RFC 1035, section 4.1).

use kraft_net::DnsMessage;
use kraft_protocol::redact::{CleanCopy, Pseudonyms, TextKind};

const HEADER_LENGTH: usize = 12;
/// A label whose first byte is at least this is a pointer to an earlier name.
const POINTER: u8 = 0xc0;

/// Cleans the header, the question, and the first answers as long as they are addresses or aliases. Returns their length, which
/// is 0 unless the message is about an address.
pub(super) fn clean_lookup(message: &mut CleanCopy, pseudonyms: &mut Pseudonyms) -> usize {
    const TYPE_AND_CLASS_LENGTH: usize = 4;

    let question =
        DnsMessage::parse(message.source).and_then(|_| clean_name(&mut message.skip(HEADER_LENGTH), pseudonyms));
    let Some(name_length) = question else {
        return 0;
    };
    message.keep(0..HEADER_LENGTH);
    let mut end = HEADER_LENGTH + name_length + TYPE_AND_CLASS_LENGTH;
    message.keep(end - TYPE_AND_CLASS_LENGTH..end);
    while let Some(length) = clean_answer(&mut message.skip(end), pseudonyms) {
        end += length;
    }
    end
}

/// Cleans a resource record, and returns its length. Returns `None` if it is cut off, or neither an address nor an alias.
fn clean_answer(record: &mut CleanCopy, pseudonyms: &mut Pseudonyms) -> Option<usize> {
    const A: u8 = 1;
    const CNAME: u8 = 5;
    const AAAA: u8 = 28;

    let type_at = name_end(record.source)?;
    let fields @ &[0, kind @ (A | CNAME | AAAA), .., high, low] = record.source.get(type_at..)?.first_chunk::<10>()?
    else {
        return None;
    };
    let data_at = type_at + fields.len();
    let end = data_at + usize::from(u16::from_be_bytes([high, low]));
    record.source.get(..end)?;

    clean_name(record, pseudonyms)?;
    record.keep(type_at..data_at);
    let mut data = record.part(data_at..end);
    if kind == CNAME {
        clean_name(&mut data, pseudonyms)?;
    } else {
        pseudonyms.clean_address(&mut data);
    }
    Some(end)
}

/// The offsets of the labels of a name, including the empty one or the pointer that ends it.
fn label_offsets(name: &[u8]) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(0), |at| {
        let length = name.get(*at).filter(|length| (1..POINTER).contains(*length))?;
        Some(at + 1 + usize::from(*length))
    })
}

/// The length of the name at the start of some bytes. Returns `None` if it is cut off.
fn name_end(name: &[u8]) -> Option<usize> {
    let last = label_offsets(name).last()?;
    Some(last + if *name.get(last)? == 0 { 1 } else { 2 })
}

/// Replaces the labels of a name as one text, because an address may span several. Returns the length of the name.
fn clean_name(name: &mut CleanCopy, pseudonyms: &mut Pseudonyms) -> Option<usize> {
    let end = name_end(name.source)?;
    let offsets = Vec::from_iter(label_offsets(name.source));
    let last = *offsets.last()?;
    if last > 0 {
        let mut dotted = name.source[..=last].to_vec();
        for at in &offsets {
            dotted[*at] = b'.';
        }
        let mut text = CleanCopy {
            source: &dotted[1..last],
            clean: &mut name.clean[1..last],
        };
        pseudonyms.clean_text(&mut text, TextKind::Name);
    }
    for at in offsets {
        name.keep(at..at + 1);
    }
    name.keep(last..end);
    Some(end)
}
