//! Computes the fingerprint by which Avro's single-object encoding names a schema: the CRC-64-AVRO of its
//! "Parsing Canonical Form".

use foldhash::HashSet;

use crate::model::logical::LogicalType;
use crate::model::types::{DatumType, DatumTypeId, TypeTable};

/// The fingerprint of no bytes, and the polynomial.
const EMPTY: u64 = 0xc15d_213a_a4d7_a795;
/// The maximum number of types around a type. Those of other files count, so the limit of the parser is not enough.
const MAX_NESTING: usize = 500;

/// The fingerprint of a schema, and what that leaves out although it changes the values.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Fingerprint {
    pub(crate) crc: u64,
    logical_types: Vec<Option<LogicalType>>,
}

/// Returns `None` if the schema uses a name that has no definition, or several.
pub(crate) fn fingerprint(root: DatumTypeId, table: &TypeTable) -> Option<Fingerprint> {
    let mut form = CanonicalForm {
        table,
        defined: HashSet::default(),
        result: Fingerprint {
            crc: EMPTY,
            logical_types: Vec::new(),
        },
    };
    form.add_type(root, 0)?;
    Some(form.result)
}

struct CanonicalForm<'t> {
    table: &'t TypeTable,
    /// The named types so far. Later uses only have the name.
    defined: HashSet<&'t str>,
    result: Fingerprint,
}

impl CanonicalForm<'_> {
    fn add_type(&mut self, id: DatumTypeId, depth: usize) -> Option<()> {
        let table = self.table;
        let avro_type = &table[id];
        if depth > MAX_NESTING {
            return None;
        }
        match avro_type {
            DatumType::Reference(index) => {
                let reference = &table.references[*index];
                let only_one = match table.candidates(reference) {
                    [only] => Some(only.type_id),
                    _ => None,
                };
                self.add_type(reference.resolved.or(only_one)?, depth)?;
            }
            DatumType::Array(items) => self.add_around(r#"{"type":"array","items":"#, *items, depth)?,
            DatumType::Map(values) => self.add_around(r#"{"type":"map","values":"#, *values, depth)?,
            DatumType::Union(branches) => self.add_list(branches, |form, branch| form.add_type(*branch, depth + 1))?,
            DatumType::Int(logical) | DatumType::Long(logical) | DatumType::Bytes(logical) => {
                self.result.logical_types.push(*logical);
                self.add_quoted(avro_type.name());
            }
            _ if avro_type.is_named() && self.defined.insert(avro_type.name()) => {
                self.add_definition(avro_type, depth)?;
            }
            _ => self.add_quoted(avro_type.name()),
        }
        Some(())
    }

    fn add_definition(&mut self, avro_type: &DatumType, depth: usize) -> Option<()> {
        self.add(r#"{"name":"#);
        self.add_quoted(avro_type.name());
        match avro_type {
            DatumType::Record { fields, .. } => {
                self.add(r#","type":"record","fields":"#);
                self.add_list(fields, |form, field| {
                    form.add(r#"{"name":"#);
                    form.add_quoted(&field.name);
                    form.add_around(r#","type":"#, field.type_id, depth)
                })?;
            }
            DatumType::Enum { symbols, .. } => {
                self.add(r#","type":"enum","symbols":"#);
                self.add_list(symbols, |form, symbol| {
                    form.add_quoted(symbol);
                    Some(())
                })?;
            }
            DatumType::Fixed { size, logical, .. } => {
                self.result.logical_types.push(*logical);
                self.add(&format!(r#","type":"fixed","size":{size}"#));
            }
            _ => unreachable!("no other type has a name"),
        }
        self.add("}");
        Some(())
    }

    /// Adds a text, a type, and the end of an object.
    fn add_around(&mut self, before: &str, id: DatumTypeId, depth: usize) -> Option<()> {
        self.add(before);
        self.add_type(id, depth + 1)?;
        self.add("}");
        Some(())
    }

    fn add_list<T>(&mut self, items: &[T], add_item: impl Fn(&mut Self, &T) -> Option<()>) -> Option<()> {
        self.add("[");
        for (index, item) in items.iter().enumerate() {
            if index > 0 {
                self.add(",");
            }
            add_item(self, item)?;
        }
        self.add("]");
        Some(())
    }

    fn add_quoted(&mut self, text: &str) {
        for part in ["\"", text, "\""] {
            self.add(part);
        }
    }

    fn add(&mut self, text: &str) {
        let crc = &mut self.result.crc;
        for byte in text.bytes() {
            *crc ^= u64::from(byte);
            for _ in 0..8 {
                *crc = (*crc >> 1) ^ (EMPTY * (*crc & 1));
            }
        }
    }
}
