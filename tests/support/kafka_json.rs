//! Compares a decoded message with Kafka's JSON. The JSON has all fields in the order of their definition. In the message,
//! tagged fields are at the end of their struct.

use std::vec;

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use serde_json::{Map, Value};

use super::rows::{Row, RowValue};

/// The JSON keys of the fields of a batch, in wire order.
const BATCH_FIELDS: [&str; 12] = [
    "baseOffset",
    "batchLength",
    "partitionLeaderEpoch",
    "magic",
    "crc",
    "attributes",
    "lastOffsetDelta",
    "baseTimestamp",
    "maxTimestamp",
    "producerId",
    "producerEpoch",
    "baseSequence",
];
/// The bytes of a batch that its length field does not count.
const LOG_OVERHEAD: u64 = 12;
/// The JSON only has the size of a records field, under the field's name with this suffix.
const SIZE_SUFFIX: &str = "SizeInBytes";

/// The result of a comparison. The error describes the first difference.
type Comparison = Result<(), String>;

/// Compares the header and body of a message with Kafka's JSON for it.
///
/// # Errors
/// Describes the first difference.
pub fn compare(expected: &Value, rows: Vec<Row>) -> Comparison {
    let mut comparer = Comparer::new(rows);
    comparer.batches = expected["batches"].as_array().cloned().unwrap_or_default().into_iter();
    comparer.header(expected)?;
    comparer.object("", expected["body"].as_object().ok_or("no body")?)?;
    comparer.finish()
}

/// Compares only the fields of a struct.
///
/// # Errors
/// Describes the first difference.
pub fn compare_fields(expected: &Value, rows: Vec<Row>) -> Comparison {
    let mut comparer = Comparer::new(rows);
    comparer.object("", expected.as_object().ok_or("no struct")?)?;
    comparer.finish()
}

struct Comparer {
    rows: vec::IntoIter<Row>,
    batches: vec::IntoIter<Value>,
}

impl Comparer {
    fn new(rows: Vec<Row>) -> Comparer {
        // Derived values have no bytes and do not appear in the JSON.
        let rows = rows
            .into_iter()
            .filter(|row| row.len > 0 || row.value == RowValue::Struct);
        let rows: Vec<Row> = rows
            .map(|row| Row {
                path: as_key(&row.path),
                ..row
            })
            .collect();
        Comparer {
            rows: rows.into_iter(),
            batches: Vec::new().into_iter(),
        }
    }

    /// Checks that no rows and no expected batches are left.
    fn finish(mut self) -> Comparison {
        match (self.rows.next(), self.batches.next()) {
            (None, None) => Ok(()),
            (Some(row), _) => Err(format!("unexpected {row:?}")),
            (_, Some(batch)) => Err(format!("missing batch: {batch}")),
        }
    }

    fn header(&mut self, expected: &Value) -> Comparison {
        self.take("size")?;
        let name = if expected["direction"] == "request" {
            "requestHeader"
        } else {
            "responseHeader"
        };
        if name == "requestHeader" {
            self.value(&join(name, "requestApiKey"), &expected["apiKey"])?;
            self.value(&join(name, "requestApiVersion"), &expected["version"])?;
        }
        self.value(&join(name, "correlationId"), &expected["correlationId"])?;
        while self.peek().is_some_and(|path| path.starts_with(name)) {
            self.rows.next();
        }
        Ok(())
    }

    /// Compares a struct: first its regular fields in order, then its tagged fields.
    fn object(&mut self, path: &str, object: &Map<String, Value>) -> Comparison {
        let mut tagged = Vec::new();
        for (key, value) in object {
            let (name, is_records) = name_of(key);
            let path = join(path, name);
            if self.peek() != Some(&path) {
                tagged.push((path, value));
            } else if is_records {
                self.records(&path, value)?;
            } else {
                self.value(&path, value)?;
            }
        }
        let section = join(path, "taggedFields");
        if self.peek() == Some(&section) {
            let RowValue::Tags(count) = self.take(&section)?.value else {
                return Err(format!("{section} is not a tagged field section"));
            };
            let mut previous_tag = -1;
            for index in 0..count {
                previous_tag = self.tagged(&format!("{section}[{index}]"), previous_tag, &mut tagged)?;
            }
        }
        match tagged.first() {
            None => Ok(()),
            Some((path, value)) => Err(format!("expected {path} = {value}, found {:?}", self.rows.next())),
        }
    }

    /// Compares one tagged field, including its tag and size. Returns the tag.
    fn tagged(&mut self, path: &str, previous_tag: i64, fields: &mut Vec<(String, &Value)>) -> Result<i64, String> {
        let tag = self.take(&join(path, "tag"))?;
        let size = self.take(&join(path, "size"))?;
        let (RowValue::Int(tag), RowValue::Int(size)) = (tag.value, size.value) else {
            return Err(format!("{path} has no tag"));
        };
        let Some(row) = self.rows.as_slice().first().cloned() else {
            return Err(format!("{path} has no value"));
        };
        let Some(at) = fields.iter().position(|(path, _)| *path == row.path) else {
            return Err(format!("unexpected {row:?}"));
        };
        if tag <= previous_tag || size != i64::from(row.len) {
            return Err(format!("tag {tag} after tag {previous_tag}, {size} bytes for {row:?}"));
        }
        let (path, value) = fields.remove(at);
        self.value(&path, value)?;
        Ok(tag)
    }

    fn value(&mut self, path: &str, expected: &Value) -> Comparison {
        let row = self.take(path)?;
        match (expected, &row.value) {
            (Value::Null, RowValue::Null) => Ok(()),
            (Value::Array(elements), RowValue::Array(count)) if elements.len() == *count as usize => {
                for (index, element) in elements.iter().enumerate() {
                    self.value(&format!("{path}[{index}]"), element)?;
                }
                Ok(())
            }
            (Value::Object(expected), RowValue::Struct) => self.object(path, expected),
            _ if is_same(expected, &row.value) => Ok(()),
            _ => Err(format!("expected {expected}, found {row:?}")),
        }
    }

    /// Compares a records field. The JSON of the message only has its size; the batches are listed separately.
    fn records(&mut self, path: &str, expected: &Value) -> Comparison {
        let row = self.take(path)?;
        let size = u64::from(row.len) - u64::from(row.prefix);
        if expected.as_u64() != Some(size) {
            return Err(format!("expected {expected} bytes, found {row:?}"));
        }
        let mut offset = 0;
        while offset < size {
            let batch = self.batches.next().ok_or_else(|| format!("{path}: unexpected batch"))?;
            offset += LOG_OVERHEAD + batch["batchLength"].as_u64().ok_or("a batch without length")?;
            self.batch(&join(path, "recordBatch"), &batch)?;
        }
        Ok(())
    }

    fn batch(&mut self, path: &str, expected: &Value) -> Comparison {
        self.take(path)?;
        for key in BATCH_FIELDS {
            self.value(&join(path, key), &expected[key])?;
        }
        let records = expected["records"].as_array().ok_or("a batch without records")?;
        let path = join(path, "records");
        let row = self.take(&path)?;
        if row.value != RowValue::Array(records.len() as u32) || expected["recordsCount"] != records.len() {
            return Err(format!("expected {} records, found {row:?}", records.len()));
        }
        for (index, record) in records.iter().enumerate() {
            self.record(&format!("{path}[{index}]"), record)?;
        }
        Ok(())
    }

    fn record(&mut self, path: &str, expected: &Value) -> Comparison {
        self.take(path)?;
        self.value(&join(path, "length"), &expected["length"])?;
        self.value(&join(path, "attributes"), &Value::from(0))?;
        self.value(&join(path, "timestampDelta"), &expected["timestampDelta"])?;
        self.value(&join(path, "offsetDelta"), &expected["offsetDelta"])?;
        let key = join(path, "key");
        let value = join(path, "value");
        let content = &expected["record"];
        if content["control"].is_i64() {
            self.control(&key, &content["control"])?;
        } else {
            self.hex(&key, &expected["key"])?;
        }
        match content["data"].as_object() {
            None => self.hex(&value, &expected["value"])?,
            Some(data) => self.embedded_message(&value, content, data)?,
        }
        let headers = expected["headers"].as_array().ok_or("a record without headers")?;
        let path = join(path, "headers");
        let row = self.take(&path)?;
        if row.value != RowValue::Array(headers.len() as u32) {
            return Err(format!("expected {} headers, found {row:?}", headers.len()));
        }
        for (index, header) in headers.iter().enumerate() {
            let path = format!("{path}[{index}]");
            self.take(&path)?;
            self.value(&join(&path, "key"), &header["key"])?;
            self.hex(&join(&path, "value"), &header["value"])?;
        }
        Ok(())
    }

    /// Compares the key of a control record.
    fn control(&mut self, path: &str, kind: &Value) -> Comparison {
        self.take(path)?;
        let path = join(path, "controlRecord");
        self.take(&path)?;
        self.value(&join(&path, "version"), &Value::from(0))?;
        self.value(&join(&path, "type"), kind)
    }

    /// Compares a record value that is a message: a metadata record with its type and version, or a control record.
    fn embedded_message(&mut self, path: &str, expected: &Value, data: &Map<String, Value>) -> Comparison {
        self.take(path)?;
        if !expected["type"].is_i64() {
            return self.object(&join(path, ""), data);
        }
        let path = join(path, "metadataRecord");
        self.take(&path)?;
        self.value(&join(&path, "frameVersion"), &Value::from(1))?;
        self.value(&join(&path, "type"), &expected["type"])?;
        self.value(&join(&path, "version"), &expected["version"])?;
        self.object(&join(&path, ""), data)
    }

    /// Compares bytes that the JSON has in hex, or null.
    fn hex(&mut self, path: &str, expected: &Value) -> Comparison {
        let row = self.take(path)?;
        let is_same = match (expected, &row.value) {
            (Value::Null, RowValue::Null) => true,
            (Value::String(expected), RowValue::Bytes(bytes)) => *expected == HEXLOWER.encode(bytes),
            _ => false,
        };
        if is_same {
            Ok(())
        } else {
            Err(format!("expected {expected}, found {row:?}"))
        }
    }

    /// The next row, which must be the one at `path`.
    fn take(&mut self, path: &str) -> Result<Row, String> {
        match self.rows.next() {
            Some(row) if row.path == path => Ok(row),
            other => Err(format!("expected {path}, found {other:?}")),
        }
    }

    fn peek(&self) -> Option<&String> {
        self.rows.as_slice().first().map(|row| &row.path)
    }
}

fn is_same(expected: &Value, decoded: &RowValue) -> bool {
    match (expected, decoded) {
        (Value::Number(expected), RowValue::Int(decoded)) if expected.is_f64() => expected
            .as_f64()
            .is_some_and(|expected| expected.to_bits() == *decoded as u64),
        (Value::Number(expected), RowValue::Int(decoded)) => expected.as_i64() == Some(*decoded),
        (Value::Bool(expected), RowValue::Bool(decoded)) => u8::from(*expected) == *decoded,
        (Value::String(expected), RowValue::Text(decoded)) => expected.as_bytes() == decoded,
        (Value::String(expected), RowValue::Uuid(decoded)) => *expected == BASE64URL_NOPAD.encode(decoded),
        (Value::String(expected), RowValue::Bytes(decoded)) => *expected == BASE64.encode(decoded),
        _ => false,
    }
}

/// The field name for a JSON key, and whether the field holds records.
fn name_of(key: &str) -> (&str, bool) {
    key.strip_suffix(SIZE_SUFFIX).map_or((key, false), |stem| (stem, true))
}

/// Converts the names in a path to JSON keys: `BrokerId` becomes `brokerId`.
fn as_key(path: &str) -> String {
    let mut key = String::with_capacity(path.len());
    let mut starts_name = true;
    for character in path.chars() {
        if starts_name {
            key.push(character.to_ascii_lowercase());
        } else {
            key.push(character);
        }
        starts_name = character == '.';
    }
    key
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() {
        name.to_owned()
    } else {
        format!("{path}.{name}")
    }
}
