//! Counts the records with keys, Schema Registry prefixes and headers.

use std::collections::BTreeMap;

use foldhash::HashMap;
use kraft_protocol::bytes::WorkBudget;
use kraft_protocol::decode::records::{BatchError, RecordCursor};
use kraft_protocol::decode::schema_registry::{schema_id, split_prefix};
use kraft_protocol::util::{Name, NameKind, NameTable};

/// The numbers of keys, or of values, that are not null.
#[derive(Clone, Copy, Debug, Default)]
struct PayloadCounts {
    all: u64,
    /// The number that begin like a Schema Registry prefix.
    possible_prefixes: u64,
    /// The number of possible prefixes that cannot be mistaken for big-endian numbers or a length field.
    clear_prefixes: u64,
}

impl PayloadCounts {
    fn count(&mut self, payload: Option<&[u8]>) {
        let Some(bytes) = payload else { return };
        self.all += 1;
        self.possible_prefixes += u64::from(split_prefix(bytes).is_some());
        self.clear_prefixes += u64::from(schema_id(bytes).is_some());
    }

    fn add(&mut self, other: PayloadCounts) {
        self.all += other.all;
        self.possible_prefixes += other.possible_prefixes;
        self.clear_prefixes += other.clear_prefixes;
    }

    /// Says how many of the keys or values have a Schema Registry prefix. Returns `None` if all are null. If at least
    /// one prefix is clear, all possible prefixes count, so that the line does not change when some Avro data happens
    /// to have the length of an integer.
    fn describe(self, noun: &str) -> Option<String> {
        if self.all == 0 {
            return None;
        }
        Some(match self.clear_prefixes {
            0 if self.possible_prefixes == self.all => format!("what may be a Schema Registry prefix on all {noun}"),
            0 => format!("a Schema Registry prefix on no {noun}"),
            _ => format!(
                "a Schema Registry prefix on {} {noun}",
                quantifier(self.possible_prefixes, self.all)
            ),
        })
    }
}

/// The number of some records, and of their keys and values.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ShapeCounts {
    records: u64,
    keys: PayloadCounts,
    values: PayloadCounts,
}

impl ShapeCounts {
    /// Adds the counts of other records.
    pub(super) fn add(&mut self, other: ShapeCounts) {
        self.records += other.records;
        self.keys.add(other.keys);
        self.values.add(other.values);
    }
}

/// The shape of the records in one batch.
#[derive(Debug, Default)]
pub(super) struct BatchShape {
    pub(super) counts: ShapeCounts,
    /// For each header key, the records that have it. Their keys and values are not counted.
    pub(super) headers: HashMap<Name, ShapeCounts>,
}

impl BatchShape {
    /// Reads all records of the batch that `cursor` has opened.
    pub(super) fn read(
        cursor: &mut RecordCursor,
        budget: &mut WorkBudget,
        names: &NameTable,
    ) -> Result<BatchShape, BatchError> {
        let mut shape = BatchShape::default();
        let mut keys = Vec::new();
        while let Some(record) = cursor.next_record() {
            let fields = record?.fields;
            let values = 1 + fields.header_count().unwrap_or(0) as usize;
            budget.values = budget.values.checked_sub(values).ok_or(BatchError::TooLarge)?;
            shape.counts.records += 1;
            shape.counts.keys.count(fields.key);
            shape.counts.values.count(fields.value);

            let visited = fields.visit_headers(|key, _| keys.push(names.intern(NameKind::Keyword, key)));
            visited.ok_or(BatchError::Malformed)?;
            // A record may repeat a header.
            keys.sort_unstable();
            keys.dedup();
            for key in keys.drain(..) {
                shape.headers.entry(key).or_default().records += 1;
            }
        }
        Ok(shape)
    }
}

/// The shape of all records that a program produces to one topic.
#[derive(Debug, Default)]
pub(super) struct TopicShape {
    pub(super) counts: ShapeCounts,
    /// For each header key, the records that have it.
    pub(super) headers: BTreeMap<String, ShapeCounts>,
}

impl TopicShape {
    /// Returns phrases such as `a key on all records`.
    pub(super) fn describe(&self) -> Vec<String> {
        let ShapeCounts { records, keys, values } = self.counts;
        if records == 0 {
            return Vec::new();
        }
        let mut phrases = vec![format!("a key on {} records", quantifier(keys.all, records))];
        phrases.extend(keys.describe("keys"));
        phrases.extend(values.describe("values"));
        for (key, with_header) in &self.headers {
            phrases.push(format!(
                "header {key} on {} records",
                quantifier(with_header.records, records)
            ));
        }
        phrases
    }
}

const fn quantifier(count: u64, total: u64) -> &'static str {
    match count {
        0 => "no",
        _ if count < total => "some",
        _ => "all",
    }
}
