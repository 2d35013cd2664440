//! Selects records by their outcomes, keys and headers. A user may write a key or header in any form in which the list shows them.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use data_encoding::HEXLOWER_PERMISSIVE;
use foldhash::HashSet;
use kraft_protocol::object_tree::Value;
use kraft_protocol::util::Timestamp;
use kraft_state::RecordOutcome;
use serde_json::Value as Json;

use super::datum::{DatumExport, DiscardBudget, may_have_schema};
use super::filter::RecordFilter;
use super::list::{EMPTY, NULL};
use super::plain::PlainType;
use super::record::Record;
use super::transfer::PartitionBatches;

/// The outcomes, keys and headers that are wanted. The default selects all records.
#[derive(Clone, Debug, Default)]
pub(super) struct RecordSearch {
    outcomes: Vec<RecordOutcome>,
    keys: HashSet<Vec<u8>>,
    decoded_keys: Vec<Json>,
    wants_null_key: bool,
    key_type: Option<PlainType>,
    /// The values for each name.
    headers: BTreeMap<String, Vec<Vec<u8>>>,
    /// The timestamps of the records from files; `None` for all. In a capture, the time of the message decides.
    pub(super) times: Option<Range<Timestamp>>,
}

impl RecordSearch {
    /// Prepares the search for the outcomes, keys and headers of a filter.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if a key cannot be of the `key_type`.
    pub(super) fn new(filter: &RecordFilter, key_type: Option<PlainType>) -> io::Result<RecordSearch> {
        let mut search = RecordSearch {
            outcomes: filter.outcomes.clone(),
            key_type,
            ..RecordSearch::default()
        };
        for key in &filter.keys {
            search.add_key(key)?;
        }
        for (name, value) in &filter.headers {
            let values = search.headers.entry(name.clone()).or_default();
            values.push(value.clone());
            values.extend(parse_bytes(value));
        }
        Ok(search)
    }

    fn add_key(&mut self, key: &[u8]) -> io::Result<()> {
        let is_null = key == NULL.as_bytes();
        self.wants_null_key |= is_null;
        let bytes = parse_bytes(key);
        let Some(key_type) = self.key_type else {
            self.keys.insert(key.to_vec());
            self.keys.extend(bytes);
            self.decoded_keys.extend(std::str::from_utf8(key).map(Json::from));
            self.decoded_keys.extend(serde_json::from_slice::<Json>(key));
            return Ok(());
        };
        let text = String::from_utf8_lossy(key);
        let decoded = key_type.parse(&text);
        if decoded.is_none() && bytes.is_none() && !is_null {
            let message = format!("The key {text:?} is not {key_type}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        self.keys.extend(bytes);
        self.decoded_keys.extend(decoded);
        Ok(())
    }

    /// Whether a record is wanted. A key whose schema fails is counted, because it may be a wanted one.
    #[inline]
    pub(super) fn selects(&self, record: &Record, decoder: &mut DatumExport, budget: &mut DiscardBudget) -> bool {
        let wants_any_key = self.keys.is_empty() && self.decoded_keys.is_empty() && !self.wants_null_key;
        let is_in_time = self.times.as_ref().is_none_or(|times| times.contains(&record.time));
        is_in_time
            && self.has_outcome(record)
            && self.has_headers(record)
            && (wants_any_key || self.has_key(record, decoder, budget))
    }

    fn has_outcome(&self, record: &Record) -> bool {
        let is_wanted = |outcome| self.outcomes.contains(&outcome);
        self.outcomes.is_empty() || (record.outcome.is_some_and(is_wanted) && !record.is_resent)
    }

    /// Whether a partition may have a wanted record. Otherwise, its batches need not be decompressed.
    pub(super) fn may_select(&self, partition: &PartitionBatches) -> bool {
        let is_wanted = |outcome| self.outcomes.contains(&outcome);
        let mut traced = partition.traced.iter().flatten();
        let wants_untraced =
            self.outcomes.is_empty() || is_wanted(RecordOutcome::Written) || is_wanted(RecordOutcome::Unknown);
        wants_untraced || traced.any(|(_, run)| run.is_first && is_wanted(run.outcome))
    }

    fn has_headers(&self, record: &Record) -> bool {
        self.headers.iter().all(|(name, wanted)| {
            let with_name = record.headers.iter().filter(|header| header.key == *name);
            let mut values = with_name.filter_map(|header| header.value.as_bytes());
            values.any(|value| wanted.iter().any(|wanted| wanted == value))
        })
    }

    fn has_key(&self, record: &Record, decoder: &mut DatumExport, budget: &mut DiscardBudget) -> bool {
        let Some(bytes) = record.key.as_bytes() else {
            return self.wants_null_key && record.key == Value::Null;
        };
        if self.keys.contains(bytes) {
            return true;
        }
        let is_wanted = |key: &Json| self.decoded_keys.contains(key);
        if !may_have_schema(record) {
            return record.key_decoded.as_ref().is_some_and(is_wanted);
        }
        if let Some(key_type) = self.key_type {
            return key_type.decode(bytes).as_ref().is_some_and(is_wanted);
        }
        let mut is_found = false;
        decoder.decode(record, true, budget, |content, _| {
            is_found = content.into_json().as_ref().is_some_and(is_wanted);
        });
        is_found
    }
}

/// The bytes that the list shows as `0x00ff` or as `(empty)`.
fn parse_bytes(text: &[u8]) -> Option<Vec<u8>> {
    if text == EMPTY.as_bytes() {
        return Some(Vec::new());
    }
    let digits = text.strip_prefix(b"0x").filter(|digits| !digits.is_empty())?;
    HEXLOWER_PERMISSIVE.decode(digits).ok()
}
