//! Compares a decoded message with Kafka's JSON. The JSON has all fields in the order of their definition. In the message,
//! tagged fields are at the end of their struct.

use std::mem;
use std::vec;

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use serde_json::{Map, Value};

use super::rows::{Row, RowValue};

/// Fields of a batch in the order of the wire, as the JSON calls them.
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
/// Bytes of a batch that its length does not count.
const LOG_OVERHEAD: u64 = 12;
/// How the JSON names records, which it does not hold: by their size.
const SIZE_SUFFIX: &str = "SizeInBytes";

/// Why a message is not as Kafka says.
type Comparison = Result<(), String>;

/// Compares a message, header and body, with what Kafka says of it; the first difference is the error.
pub fn compare(told: &Value, rows: Vec<Row>) -> Comparison {
    let mut walk = Comparer::new(rows);
    walk.batches = told["batches"].as_array().cloned().unwrap_or_default().into_iter();
    walk.header(told)?;
    walk.object("", told["body"].as_object().ok_or("no body")?)?;
    walk.finish()
}

/// Compares the fields of a struct alone.
pub fn compare_fields(told: &Value, rows: Vec<Row>) -> Comparison {
    let mut walk = Comparer::new(rows);
    walk.object("", told.as_object().ok_or("no struct")?)?;
    walk.finish()
}

struct Comparer {
    rows: vec::IntoIter<Row>,
    batches: vec::IntoIter<Value>,
}

impl Comparer {
    fn new(rows: Vec<Row>) -> Comparer {
        // What is told of other values, or follows from them, has no bytes.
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

    /// Nothing is left, neither shown nor told.
    fn finish(mut self) -> Comparison {
        match (self.rows.next(), self.batches.next()) {
            (None, None) => Ok(()),
            (Some(row), _) => Err(format!("nothing is told of {row:?}")),
            (_, Some(batch)) => Err(format!("not shown: {batch}")),
        }
    }

    fn header(&mut self, told: &Value) -> Comparison {
        self.take("size")?;
        let name = if told["direction"] == "request" {
            "requestHeader"
        } else {
            "responseHeader"
        };
        if name == "requestHeader" {
            self.value(&join(name, "requestApiKey"), &told["apiKey"])?;
            self.value(&join(name, "requestApiVersion"), &told["version"])?;
        }
        self.value(&join(name, "correlationId"), &told["correlationId"])?;
        while self.peek().is_some_and(|path| path.starts_with(name)) {
            self.rows.next();
        }
        Ok(())
    }

    /// A struct: its fields in order, then those that are tagged.
    fn object(&mut self, path: &str, object: &Map<String, Value>) -> Comparison {
        let mut tagged = Vec::new();
        for (key, value) in object {
            let (name, is_records) = name_of(key);
            let path = join(path, name);
            match self.peek() == Some(&path) {
                true if is_records => self.records(&path, value)?,
                true => self.value(&path, value)?,
                false => tagged.push((path, value)),
            }
        }
        let section = join(path, "taggedFields");
        if self.peek() == Some(&section) {
            let RowValue::Tags(count) = self.take(&section)?.value else {
                return Err(format!("{section} is no section"));
            };
            let mut before = -1;
            for index in 0..count {
                before = self.tagged(&format!("{section}[{index}]"), before, &mut tagged)?;
            }
        }
        match tagged.first() {
            None => Ok(()),
            Some((path, value)) => Err(format!(
                "{path} is {value}, and is not shown; what comes is {:?}",
                self.rows.next()
            )),
        }
    }

    /// One tagged field, behind its tag and its size; gives the tag.
    fn tagged(&mut self, path: &str, before: i64, fields: &mut Vec<(String, &Value)>) -> Result<i64, String> {
        let tag = self.take(&join(path, "tag"))?;
        let size = self.take(&join(path, "size"))?;
        let (RowValue::Int(tag), RowValue::Int(size)) = (tag.value, size.value) else {
            return Err(format!("{path} has no tag"));
        };
        let Some(row) = self.rows.as_slice().first().cloned() else {
            return Err(format!("{path} has no value"));
        };
        let Some(at) = fields.iter().position(|(path, _)| *path == row.path) else {
            return Err(format!("nothing is told of {row:?}"));
        };
        if tag <= before || size != i64::from(row.len) {
            return Err(format!("tag {tag} behind {before}, {size} bytes of {row:?}"));
        }
        let (path, value) = fields.remove(at);
        self.value(&path, value).map(|()| tag)
    }

    fn value(&mut self, path: &str, told: &Value) -> Comparison {
        let row = self.take(path)?;
        match (told, &row.value) {
            (Value::Null, RowValue::Null) => Ok(()),
            (Value::Array(told), RowValue::Array(count)) if told.len() == *count as usize => told
                .iter()
                .enumerate()
                .try_for_each(|(index, told)| self.value(&format!("{path}[{index}]"), told)),
            (Value::Object(told), RowValue::Struct) => self.object(path, told),
            _ if is_same(told, &row.value) => Ok(()),
            _ => Err(format!("told is {told}, shown is {row:?}")),
        }
    }

    /// Records, of which the message's JSON has the size: the batches in them stand beside it.
    fn records(&mut self, path: &str, told: &Value) -> Comparison {
        let row = self.take(path)?;
        let Some(size) = told
            .as_u64()
            .filter(|size| *size == u64::from(row.len) - u64::from(row.prefix))
        else {
            return Err(format!("{told} bytes are told, shown is {row:?}"));
        };
        let mut done = 0;
        while done < size {
            let batch = self
                .batches
                .next()
                .ok_or_else(|| format!("{path}: no batch is told of"))?;
            done += LOG_OVERHEAD + batch["batchLength"].as_u64().ok_or("a batch without length")?;
            self.batch(&join(path, "recordBatch"), &batch)?;
        }
        Ok(())
    }

    fn batch(&mut self, path: &str, told: &Value) -> Comparison {
        self.take(path)?;
        for key in BATCH_FIELDS {
            self.value(&join(path, key), &told[key])?;
        }
        let records = told["records"].as_array().ok_or("a batch without records")?;
        let path = join(path, "records");
        let row = self.take(&path)?;
        if row.value != RowValue::Array(records.len() as u32) || told["recordsCount"] != records.len() {
            return Err(format!("{} records are told, shown is {row:?}", records.len()));
        }
        records
            .iter()
            .enumerate()
            .try_for_each(|(index, told)| self.record(&format!("{path}[{index}]"), told))
    }

    fn record(&mut self, path: &str, told: &Value) -> Comparison {
        self.take(path)?;
        self.value(&join(path, "length"), &told["length"])?;
        self.value(&join(path, "attributes"), &Value::from(0))?;
        self.value(&join(path, "timestampDelta"), &told["timestampDelta"])?;
        self.value(&join(path, "offsetDelta"), &told["offsetDelta"])?;
        let key = join(path, "key");
        let value = join(path, "value");
        let inside = &told["record"];
        match inside["control"].is_i64() {
            true => self.control(&key, &inside["control"])?,
            false => self.hex(&key, &told["key"])?,
        }
        match inside["data"].as_object() {
            None => self.hex(&value, &told["value"])?,
            Some(data) => self.embedded_message(&value, inside, data)?,
        }
        let headers = told["headers"].as_array().ok_or("a record without headers")?;
        let path = join(path, "headers");
        let row = self.take(&path)?;
        if row.value != RowValue::Array(headers.len() as u32) {
            return Err(format!("{} headers are told, shown is {row:?}", headers.len()));
        }
        headers.iter().enumerate().try_for_each(|(index, told)| {
            let path = format!("{path}[{index}]");
            self.take(&path)?;
            self.value(&join(&path, "key"), &told["key"])?;
            self.hex(&join(&path, "value"), &told["value"])
        })
    }

    /// The key of a control record.
    fn control(&mut self, path: &str, kind: &Value) -> Comparison {
        self.take(path)?;
        let path = join(path, "controlRecord");
        self.take(&path)?;
        self.value(&join(&path, "version"), &Value::from(0))?;
        self.value(&join(&path, "type"), kind)
    }

    /// A value that is a message: of the metadata log behind its type and version, or of a control record.
    fn embedded_message(&mut self, path: &str, told: &Value, data: &Map<String, Value>) -> Comparison {
        self.take(path)?;
        if !told["type"].is_i64() {
            return self.object(&join(path, ""), data);
        }
        let path = join(path, "metadataRecord");
        self.take(&path)?;
        self.value(&join(&path, "frameVersion"), &Value::from(1))?;
        self.value(&join(&path, "type"), &told["type"])?;
        self.value(&join(&path, "version"), &told["version"])?;
        self.object(&join(&path, ""), data)
    }

    /// Bytes that are told in hex, or null.
    fn hex(&mut self, path: &str, told: &Value) -> Comparison {
        let row = self.take(path)?;
        let is_same = match (told, &row.value) {
            (Value::Null, RowValue::Null) => true,
            (Value::String(told), RowValue::Bytes(bytes)) => *told == HEXLOWER.encode(bytes),
            _ => false,
        };
        if is_same {
            Ok(())
        } else {
            Err(format!("told is {told}, shown is {row:?}"))
        }
    }

    /// The next row, which must be the one at `path`.
    fn take(&mut self, path: &str) -> Result<Row, String> {
        match self.rows.next() {
            Some(row) if row.path == path => Ok(row),
            other => Err(format!("{path} must come, but what comes is {other:?}")),
        }
    }

    fn peek(&self) -> Option<&String> {
        self.rows.as_slice().first().map(|row| &row.path)
    }
}

fn is_same(told: &Value, shown: &RowValue) -> bool {
    match (told, shown) {
        (Value::Number(told), RowValue::Int(shown)) if told.is_f64() => {
            told.as_f64().is_some_and(|told| told.to_bits() == *shown as u64)
        }
        (Value::Number(told), RowValue::Int(shown)) => told.as_i64() == Some(*shown),
        (Value::Bool(told), RowValue::Bool(shown)) => u8::from(*told) == *shown,
        (Value::String(told), RowValue::Text(shown)) => told.as_bytes() == shown,
        (Value::String(told), RowValue::Uuid(shown)) => *told == BASE64URL_NOPAD.encode(shown),
        (Value::String(told), RowValue::Bytes(shown)) => *told == BASE64.encode(shown),
        _ => false,
    }
}

/// The field that the JSON means by a key, and whether it is records.
fn name_of(key: &str) -> (&str, bool) {
    key.strip_suffix(SIZE_SUFFIX).map_or((key, false), |stem| (stem, true))
}

/// A path as the JSON writes its names, `brokerId` for `BrokerId`.
fn as_key(path: &str) -> String {
    let mut is_first = true;
    path.chars()
        .map(|c| {
            if mem::replace(&mut is_first, c == '.') {
                c.to_ascii_lowercase()
            } else {
                c
            }
        })
        .collect()
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() {
        name.to_owned()
    } else {
        format!("{path}.{name}")
    }
}
