//! Passes the batches of Kafka's files to the export of records.

use std::io;

use kraft_export::{RecordExport, StoredBatch};
use kraft_protocol::util::{Timestamp, TopicList};
use kraft_report::NotRead;
use kraft_state::State;

use super::batches::{LogBatches, time_span};
use super::folder::PartitionFiles;
use super::log_file::BUFFER_SIZE;
use super::transactions::StoredTransactions;
use crate::file::time_selection::TimeBounds;

/// The partition that is being read.
struct OpenPartition {
    files: PartitionFiles,
    batches: LogBatches,
    /// `None` until the first transactional batch.
    transactions: Option<StoredTransactions>,
}

/// Reads partitions one after the other.
pub(crate) struct LogRecords {
    pub(crate) export: RecordExport,
    /// It stays empty, because there is no traffic.
    pub(crate) state: State,
    /// The next one is at the end.
    remaining: Vec<PartitionFiles>,
    current: Option<OpenPartition>,
    bytes_finished: u64,
    size: u64,
    damage: Vec<NotRead>,
}

impl LogRecords {
    /// Prepares to read the partitions that pass the filter of `export`. `names` are the user's names for topic ids.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if the filter needs a capture or names another topic, or if a time seems to be local.
    pub(crate) fn new(
        mut partitions: Vec<PartitionFiles>,
        mut export: RecordExport,
        times: TimeBounds,
        names: TopicList,
    ) -> io::Result<LogRecords> {
        let invalid = |text: &str| Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        let filter = &mut export.filter;
        if !filter.clients.is_empty() || filter.direction.is_some() || !filter.outcomes.is_empty() {
            return invalid(
                "Kafka's files have no client, direction or outcome to select by. Only a capture has these",
            );
        }
        partitions.retain(|PartitionFiles { partition, .. }| {
            let (name, id) = (partition.topic.as_deref(), partition.topic_id.as_deref());
            filter.topics.selects_stored(name, id)
        });
        if let Some(topic) = filter.topics.first_unused() {
            return invalid(&format!(
                "None of the files is known to belong to the topic {topic:?}. A file gets its topic from the name of its folder, \
                 such as orders-0"
            ));
        }

        let times = times.in_log(|| time_span(partitions.iter().map(PartitionFiles::listed)))?;
        export.start_files(times, names);
        partitions.reverse();
        Ok(LogRecords {
            export,
            state: State::default(),
            size: partitions
                .iter()
                .flat_map(PartitionFiles::listed)
                .map(|file| file.size)
                .sum(),
            remaining: partitions,
            current: None,
            bytes_finished: 0,
            damage: Vec::new(),
        })
    }

    /// Reads the next batch, and returns its time. Returns `None` after the last one.
    pub(crate) fn step(&mut self) -> Option<Timestamp> {
        while !self.current.as_mut().is_some_and(|open| open.batches.advance()) {
            self.open_next_partition()?;
        }
        let open = self.current.as_mut()?;
        let header = open.batches.batch();
        let mut transaction = None;
        if header.is_transactional {
            let scan = || StoredTransactions::scan(&open.files.segments);
            transaction = open.transactions.get_or_insert_with(scan).outcome_of(&header);
        }
        let batch = StoredBatch {
            partition: &open.files.partition,
            header,
            place: open.batches.place(),
            transaction,
        };
        self.export.add_stored(batch, &self.state);
        Some(Timestamp::from_millis(header.max_timestamp().unwrap_or(0)))
    }

    fn open_next_partition(&mut self) -> Option<()> {
        if let Some(finished) = self.current.take() {
            self.bytes_finished += finished.batches.bytes_read();
            self.damage.extend(finished.batches.damage);
            self.export.end_partition();
        }
        let files = self.remaining.pop()?;
        self.learn_topic_names(&files);
        self.current = Some(OpenPartition {
            batches: LogBatches::new(files.listed(), files.partition.is_metadata_log),
            files,
            transactions: None,
        });
        Some(())
    }

    /// Takes the names of the topics that were created before the first segment from the snapshots around its start.
    fn learn_topic_names(&mut self, files: &PartitionFiles) {
        let Some(start @ 1..) = files.segments.first().map(|segment| segment.first_offset) else {
            return;
        };
        let later = files.snapshots.partition_point(|file| file.end_offset() < Some(start));
        let around = later.saturating_sub(1)..files.snapshots.len().min(later + 1);
        let mut batches = LogBatches::new(&files.snapshots[around], true);
        while batches.advance() {
            self.export.learn_topic_names(&batches.batch());
        }
    }

    /// The number of bytes that were read, and the size of all files. As with captures, it grows by whole buffers.
    pub(crate) fn progress(&self) -> (u64, Option<u64>) {
        let current = self.current.as_ref().map_or(0, |open| open.batches.bytes_read());
        (
            self.bytes_finished + current - current % BUFFER_SIZE as u64,
            Some(self.size),
        )
    }

    /// The damaged files so far, and what the export could not decode.
    pub(crate) fn not_read(&self) -> Vec<NotRead> {
        self.export.not_read(self.damage.clone(), &self.state)
    }
}
