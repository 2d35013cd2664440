//! Turns the batches of the metadata log into records: each once, and with whether it counts.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use kraft_protocol::bytes::{Tape, WorkBudget};
use kraft_protocol::decode::records::{BatchHeader, RecordCursor, RecordFields};
use kraft_protocol::decode::{DecodedLogRecord, decode_log_record, log_record_type, visit_log_records};
use kraft_protocol::object_tree::Value;
use kraft_protocol::schema::messages::TOPIC_RECORD;
use kraft_protocol::util::{NameTable, PduId, Timestamp, TopicList};
use kraft_protocol::views::Body;
use kraft_state::facts::image::LogFetch;
use kraft_state::{BatchFate, ClusterKey, LogSequence, SettledBatch, State, count_sighting};

use super::metadata_transactions::{LogBatch, TransactionHold};
use super::queue::{empty_record, set_timestamp};
use super::record::{Record, RecordStatus};
use super::transfer::{OtherSource, Transfer};
use super::unread::UnreadRecords;

/// A record of the metadata log, with what its line needs.
pub(super) struct LogLine<'a> {
    /// The record without its type and its fields.
    pub(super) record: &'a Record,
    pub(super) content: DecodedLogRecord<'a>,
    /// The bytes of `content`, with its secrets.
    pub(super) raw: RecordFields<'a>,
    pub(super) is_control: bool,
    /// The names of topic ids.
    pub(super) names: &'a NameTable,
    /// A number that differs from one batch to the next.
    pub(super) batch: PduId,
    /// Whether the export has seen the logs of several clusters.
    pub(super) has_other_clusters: bool,
}

/// The log of one cluster in a capture.
#[derive(Debug, Default)]
struct FetchedLog {
    sequence: LogSequence<LogBatch>,
    transaction: TransactionHold,
}

/// The batch whose records are being returned.
#[derive(Debug)]
struct OpenBatch {
    batch: LogBatch,
    status: RecordStatus,
    is_control: bool,
}

/// The part of an export that handles the metadata log.
#[derive(Debug, Default)]
pub(super) struct MetadataLogExport {
    fetched: BTreeMap<ClusterKey, FetchedLog>,
    /// The transaction in the files that are being read.
    stored: TransactionHold,
    /// The topics that exist at the current record of those files.
    stored_names: NameTable,
    ready: VecDeque<LogBatch>,
    current: Option<OpenBatch>,
    batches_opened: u32,
    cursor: RecordCursor,
    tape: Tape,
}

impl MetadataLogExport {
    /// Adds a response without batches, whose high watermark or diverging epoch decides about earlier ones.
    pub(super) fn add_progress(&mut self, cluster: ClusterKey, fetch: &LogFetch) {
        let FetchedLog { sequence, transaction } = self.fetched.entry(cluster).or_default();
        sequence.add_progress(fetch, |batch| transaction.add(with_fate(batch), &mut self.ready));
    }

    /// Adds the batches of a response or of a file.
    pub(super) fn add(&mut self, mut transfer: Transfer, unread: &mut UnreadRecords, state: &State) {
        let Some(partition) = transfer.partitions.pop() else {
            return;
        };
        let mut origin = Box::new(empty_record(&partition, &transfer));
        origin.payload = Value::Hidden;
        let Some(&OtherSource::Quorum {
            cluster,
            high_watermark,
            leader_epoch,
        }) = transfer.source.as_deref()
        else {
            self.stored
                .add(LogBatch::new(partition.bytes, origin, true), &mut self.ready);
            return;
        };

        let id = state.cluster_id(cluster).map(|id| state.names.bytes(id));
        origin.cluster = id.map(|id| String::from_utf8_lossy(&id).into_owned());
        let fetch = LogFetch {
            batches: &partition.bytes,
            high_watermark,
            leader_epoch,
            divergence: None,
        };
        let FetchedLog { sequence, transaction } = self.fetched.entry(cluster).or_default();
        let has_corrupt_batch = sequence.add(
            &fetch,
            |batch| LogBatch::new(batch.captured.to_vec(), origin.clone(), transfer.is_selected),
            |batch| transaction.add(with_fate(batch), &mut self.ready),
        );
        if has_corrupt_batch && transfer.is_selected {
            count_sighting(&mut unread.malformed_batches, transfer.frame);
        }
    }

    /// Ends the files of one partition.
    pub(super) fn end_files(&mut self) {
        self.stored.release(&mut self.ready);
        self.stored = TransactionHold::default();
    }

    /// The names of the topic ids in files.
    pub(super) const fn stored_names(&mut self) -> &mut TopicList {
        &mut self.stored_names.listed_topics
    }

    /// Learns the topics in a batch of a snapshot that is not listed.
    pub(super) fn learn_names(&mut self, batch: &BatchHeader) {
        visit_log_records(batch, &mut RecordCursor::default(), |_, record| {
            if log_record_type(record, batch.is_control).is_some_and(|message| message.id == TOPIC_RECORD.id) {
                let content = decode_log_record(record, false, &mut self.tape);
                follow_topics(&content, &mut self.stored_names.listed_topics);
            }
        });
    }

    /// Gives up waiting for commits and for the ends of transactions.
    pub(super) fn finish(&mut self) {
        for FetchedLog { sequence, transaction } in self.fetched.values_mut() {
            sequence.finish(|batch| transaction.add(with_fate(batch), &mut self.ready));
            transaction.release(&mut self.ready);
        }
        self.end_files();
    }

    /// Whether a selected batch still waits for its commit.
    pub(super) fn awaits_commit(&self) -> bool {
        let mut waiting = self.fetched.values().flat_map(|log| log.sequence.unsettled());
        waiting.any(|batch| batch.content.is_selected)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ready.is_empty() && self.current.is_none()
    }

    /// Calls `visit` with the next record. Returns `None` if there is none for now. `times` selects among those of files.
    pub(super) fn read_next<T>(
        &mut self,
        times: Option<&Range<Timestamp>>,
        unread: &mut UnreadRecords,
        state: &State,
        visit: impl FnOnce(LogLine) -> T,
    ) -> Option<T> {
        loop {
            let Some(open) = &mut self.current else {
                self.open_next_batch(unread)?;
                continue;
            };
            let raw = match self.cursor.next_record() {
                Some(Ok(raw)) => raw,
                end => {
                    if end.is_some() {
                        count_sighting(&mut unread.malformed_batches, open.batch.origin.frame);
                    }
                    self.current = None;
                    continue;
                }
            };
            let mark = raw.offset.and_then(|offset| open.batch.mark_at(offset));
            let record = &mut *open.batch.origin;
            record.offset = raw.offset;
            record.status = mark.unwrap_or(open.status);
            set_timestamp(raw.time, record);

            let content = decode_log_record(&raw.fields, open.is_control, &mut self.tape);
            let is_stored = record.file.is_some();
            if is_stored && times.is_some_and(|times| !times.contains(&record.time)) {
                follow_topics(&content, &mut self.stored_names.listed_topics);
                continue;
            }
            if content.fields.is_none() {
                count_sighting(&mut unread.metadata_records, record.frame);
            }
            let result = visit(LogLine {
                record,
                content,
                raw: raw.fields,
                is_control: open.is_control,
                names: if is_stored {
                    &self.stored_names
                } else {
                    state.topic_names()
                },
                batch: PduId(!self.batches_opened),
                has_other_clusters: self.fetched.len() > 1,
            });
            if is_stored {
                follow_topics(&content, &mut self.stored_names.listed_topics);
            }
            return Some(result);
        }
    }

    /// Moves to the next batch. Returns `None` if none is ready.
    fn open_next_batch(&mut self, unread: &mut UnreadRecords) -> Option<()> {
        let mut batch = self.ready.pop_front()?;
        let (Some(header), true) = (BatchHeader::parse(&batch.bytes), batch.is_selected) else {
            return Some(());
        };
        let mut budget = WorkBudget::of_message(batch.bytes.len());
        if self.cursor.open(&batch.bytes, &mut budget).is_err() {
            count_sighting(&mut unread.malformed_batches, batch.origin.frame);
        }
        batch.origin.leader_epoch = header.leader_epoch();
        self.batches_opened = self.batches_opened.wrapping_add(1);
        self.current = Some(OpenBatch {
            status: batch.origin.status,
            is_control: header.is_control,
            batch,
        });
        Some(())
    }
}

/// The batch with the status that its fate stands for.
fn with_fate(settled: SettledBatch<LogBatch>) -> LogBatch {
    let mut batch = settled.content;
    batch.origin.status = match settled.fate {
        BatchFate::Committed => RecordStatus::Ok,
        BatchFate::Replaced => RecordStatus::Replaced,
        BatchFate::Uncommitted => RecordStatus::Uncommitted,
    };
    batch
}

/// Applies a record that creates or deletes a topic. So the names take memory for the topics that exist, and not for the log.
fn follow_topics(content: &DecodedLogRecord, names: &mut TopicList) {
    match content.fields.map(|fields| Body::new(fields.view())) {
        Some(Body::TopicRecord(topic)) => {
            if let (Some(id), Some(name)) = (topic.topic_id(), topic.name()) {
                names.insert(id, name);
            }
        }
        Some(Body::RemoveTopicRecord(topic)) => {
            if let Some(id) = topic.topic_id() {
                names.remove(id);
            }
        }
        _ => {}
    }
}
