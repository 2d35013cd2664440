//! Finds the parts of a DNS message: the labels of its names, and its resource records (RFC 1035, section 4.1).

use std::ops::Range;

/// The length of the header of a message in bytes.
pub const HEADER_LENGTH: usize = 12;
/// The length in bytes of the type and the class that end a question.
pub const TYPE_AND_CLASS_LENGTH: usize = 4;

/// The type of a record with an IPv4 address.
pub const TYPE_A: u16 = 1;
/// The type of a record with an alias.
pub const TYPE_CNAME: u16 = 5;
/// The type of a record with an IPv6 address.
pub const TYPE_AAAA: u16 = 28;

/// The parts of a resource record, as offsets from its start.
#[derive(Clone, Debug)]
pub struct ResourceRecord {
    /// The length of the name with which it starts.
    pub name_length: usize,
    /// Its type, such as [`TYPE_A`].
    pub record_type: u16,
    /// Its data, with which it ends.
    pub data: Range<usize>,
}

impl ResourceRecord {
    /// Parses the record at the start of `bytes`. Returns `None` if it is cut off.
    pub fn parse(bytes: &[u8]) -> Option<ResourceRecord> {
        /// The type, the class, the time to live, and the length of the data.
        const FIELDS_LENGTH: usize = 10;

        let name_length = name_length(bytes)?;
        let [type_high, type_low, .., high, low] = *bytes.get(name_length..)?.first_chunk::<FIELDS_LENGTH>()?;
        let start = name_length + FIELDS_LENGTH;
        let end = start + usize::from(u16::from_be_bytes([high, low]));
        if end > bytes.len() {
            return None;
        }
        Some(ResourceRecord {
            name_length,
            record_type: u16::from_be_bytes([type_high, type_low]),
            data: start..end,
        })
    }
}

/// The offsets of the labels of a name, including the empty one or the pointer that ends it.
pub fn label_offsets(name: &[u8]) -> impl Iterator<Item = usize> {
    /// A label whose first byte is at least this is a pointer to an earlier name.
    const POINTER: u8 = 0xc0;

    std::iter::successors(Some(0), |at| {
        let length = name.get(*at).filter(|length| (1..POINTER).contains(*length))?;
        Some(at + 1 + usize::from(*length))
    })
}

/// The length of the name at the start of `bytes`. Returns `None` if it is cut off before its last label or its pointer.
pub fn name_length(bytes: &[u8]) -> Option<usize> {
    let last = label_offsets(bytes).last()?;
    Some(last + if *bytes.get(last)? == 0 { 1 } else { 2 })
}
