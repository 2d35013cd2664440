//! Replaces the names and addresses in a DNS lookup (RFC 1035, section 4.1).

use kraft_net::DnsMessage;
use kraft_net::dns_record::{
    HEADER_LENGTH, ResourceRecord, TYPE_A, TYPE_AAAA, TYPE_AND_CLASS_LENGTH, TYPE_CNAME, label_offsets, name_length,
};
use kraft_protocol::redact::{CleanCopy, Pseudonyms, TextKind};

/// Cleans the header, the question, and the first answers as long as they are addresses or aliases. Returns their length, which
/// is 0 unless the message is about an address.
pub(super) fn clean_lookup(message: &mut CleanCopy, pseudonyms: &mut Pseudonyms) -> usize {
    let question =
        DnsMessage::parse(message.source).and_then(|_| clean_name(&mut message.skip(HEADER_LENGTH), pseudonyms));
    let Some(length) = question else {
        return 0;
    };
    message.keep(0..HEADER_LENGTH);
    let mut end = HEADER_LENGTH + length + TYPE_AND_CLASS_LENGTH;
    message.keep(end - TYPE_AND_CLASS_LENGTH..end);
    while let Some(length) = clean_answer(&mut message.skip(end), pseudonyms) {
        end += length;
    }
    end
}

/// Cleans a resource record, and returns its length. Returns `None` if it is cut off, or neither an address nor an alias.
fn clean_answer(record: &mut CleanCopy, pseudonyms: &mut Pseudonyms) -> Option<usize> {
    let parts = ResourceRecord::parse(record.source)?;
    if ![TYPE_A, TYPE_AAAA, TYPE_CNAME].contains(&parts.record_type) {
        return None;
    }
    clean_name(record, pseudonyms)?;
    record.keep(parts.name_length..parts.data.start);
    let mut data = record.part(parts.data.clone());
    if parts.record_type == TYPE_CNAME {
        clean_name(&mut data, pseudonyms)?;
    } else {
        pseudonyms.clean_address(&mut data);
    }
    Some(parts.data.end)
}

/// Replaces the labels of a name as one text, because an address may span several. Returns the length of the name.
fn clean_name(name: &mut CleanCopy, pseudonyms: &mut Pseudonyms) -> Option<usize> {
    let end = name_length(name.source)?;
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
