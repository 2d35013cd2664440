//! Reads an Avro container file that is a key or value: its schema, and the records in its blocks.

use std::sync::Arc;

use foldhash::HashMap;
use kraft_protocol::bytes::ByteReader;
use kraft_protocol::decode::Codec;
use kraft_protocol::util::text::truncate_utf8;

use super::parser::parse_schema;
use super::reader::AvroRoot;
use crate::inflate::{Compression, Inflater};
use crate::model::types::{DatumType, DatumTypeId, TypeTable};
use crate::problem::{DatumCause, DatumDefect};

const SYNC_MARKER_LEN: u64 = 16;
/// The number of bytes of an unknown codec that a message quotes.
const MAX_CODEC_LEN: usize = 20;
/// The length of the checksum after a block in Snappy.
const SNAPPY_CRC_LEN: usize = 4;
/// The maximum length of all schemas that are remembered, and so of one. They come from the wire, and parsing one takes many
/// times its size.
const MAX_SCHEMA_BYTES: usize = 1 << 20;

/// The type of a record and that of an array of them, or else why the schema is invalid.
type ParsedTypes = Result<[DatumTypeId; 2], Arc<str>>;

/// What a container says about its records.
pub(crate) struct ContainerFile {
    pub(crate) root: AvroRoot,
    pub(crate) record_type: DatumTypeId,
    /// The number of bytes after the records, if the file has those in one piece and uncompressed.
    pub(crate) bytes_after: Option<usize>,
}

/// The schemas of the containers so far. Most containers of a topic have the same one.
#[derive(Debug, Default)]
pub(crate) struct ContainerSchemas {
    pub(crate) table: TypeTable,
    by_text: HashMap<Box<[u8]>, ParsedTypes>,
    total_len: usize,
}

impl ContainerSchemas {
    /// Reads a file after its magic bytes. Its records are appended to the output of `inflater`.
    pub(crate) fn read_file(&mut self, bytes: &[u8], inflater: &mut Inflater) -> Result<ContainerFile, DatumCause> {
        let mut input = ByteReader::from_slice(bytes);
        let header = read_header(&mut input)?;
        let [item, array] = self.types_of(header.schema).map_err(DatumCause::InvalidSchema)?;
        let mut count = 0_u32;
        let mut blocks = 0;
        while input.remaining() > 0 {
            let in_block = u32::try_from(read_long(&mut input)?).ok();
            let total = in_block.and_then(|in_block| count.checked_add(in_block));
            count = total.ok_or(DatumDefect::NumberTooLarge)?;
            let block = read_bytes(&mut input)?;
            if input.bytes(SYNC_MARKER_LEN) != Ok(header.sync_marker) {
                return Err(DatumDefect::WrongBlockSize.into());
            }
            let (compression, block) = match header.codec {
                b"null" => (Compression::None, block),
                b"deflate" => (Compression::Deflate, block),
                b"snappy" => {
                    let without_checksum = &block[..block.len().saturating_sub(SNAPPY_CRC_LEN)];
                    (Compression::Kafka(Codec::Snappy), without_checksum)
                }
                b"zstandard" => (Compression::Kafka(Codec::Zstd), block),
                other => {
                    let name = String::from_utf8_lossy(truncate_utf8(other, MAX_CODEC_LEN));
                    return Err(DatumCause::UnknownCodec(name.into()));
                }
            };
            inflater.append(compression, block)?;
            blocks += 1;
        }
        let is_verbatim = blocks == 1 && header.codec == b"null";
        Ok(ContainerFile {
            root: AvroRoot::Records { array, item, count },
            record_type: item,
            bytes_after: is_verbatim.then_some(SYNC_MARKER_LEN as usize),
        })
    }

    fn types_of(&mut self, schema: &[u8]) -> ParsedTypes {
        if let Some(known) = self.by_text.get(schema) {
            return known.clone();
        }
        if schema.len() > MAX_SCHEMA_BYTES {
            return Err(format!("it is larger than {} MiB", MAX_SCHEMA_BYTES >> 20).into());
        }
        if self.total_len + schema.len() > MAX_SCHEMA_BYTES {
            *self = ContainerSchemas::default();
        }
        let parsed = parse_schema(u64::MAX, &String::from_utf8_lossy(schema), &mut self.table);
        let types = parsed.map(|parsed| [parsed.root, self.table.intern(DatumType::Array(parsed.root))]);
        let types = types.map_err(Arc::from);
        self.total_len += schema.len();
        self.by_text.insert(schema.into(), types.clone());
        types
    }
}

struct FileHeader<'a> {
    schema: &'a [u8],
    codec: &'a [u8],
    sync_marker: &'a [u8],
}

/// Reads a map of metadata, and the sync marker.
fn read_header<'a>(input: &mut ByteReader<'a>) -> Result<FileHeader<'a>, DatumDefect> {
    let mut schema = &[][..];
    let mut codec = &b"null"[..];
    loop {
        let count = read_long(input)?;
        if count == 0 {
            break;
        }
        // A negative count is followed by the size of the block in bytes.
        if count < 0 {
            read_long(input)?;
        }
        for _ in 0..count.unsigned_abs() {
            let key = read_bytes(input)?;
            let value = read_bytes(input)?;
            match key {
                b"avro.schema" => schema = value,
                b"avro.codec" => codec = value,
                _ => {}
            }
        }
    }
    let sync_marker = input.bytes(SYNC_MARKER_LEN).map_err(|_| DatumDefect::Truncated)?;
    Ok(FileHeader {
        schema,
        codec,
        sync_marker,
    })
}

fn read_long(input: &mut ByteReader) -> Result<i64, DatumDefect> {
    input.varlong().map_err(DatumDefect::of_varlong)
}

fn read_bytes<'a>(input: &mut ByteReader<'a>) -> Result<&'a [u8], DatumDefect> {
    let len = u64::try_from(read_long(input)?).map_err(|_| DatumDefect::NegativeLength)?;
    input.bytes(len).map_err(|_| DatumDefect::Truncated)
}
