//! The entry points for Kafka's own files.

use std::io;

use kraft_analysis::Analysis;
use kraft_export::RecordExport;
use kraft_report::Report;

use super::Reader;
use crate::api::records::RecordReader;
use crate::log::{LogRecords, PartitionFiles, find_partitions, load_image};

impl Reader<'_> {
    /// Whether the [files](Reader::file) are Kafka's log segments and snapshots, or a partition's folder, and not captures.
    ///
    /// # Errors
    /// If only some of them are, or if one of them cannot be read.
    pub fn has_log_files(&self) -> io::Result<bool> {
        Ok(find_partitions(&self.sources)?.is_some())
    }

    /// The state of a cluster at the end of its metadata log, or [at a time](Reader::until). The [files](Reader::file) are the
    /// folder `__cluster_metadata-0` of one node, or segments and snapshots from it.
    ///
    /// `tables` are some of `brokers`, `features`, `directories` and `partitions`, or `all`. `topics` select among the partitions;
    /// without any, all are listed. There is no diagnosis: the result only has [`Report::tables`], [`Report::log_position`], and
    /// in [`Report::not_read`] any damage at which reading has stopped.
    ///
    /// ```
    /// # use kraft_capture as kraft;
    /// # std::env::set_current_dir("../..")?;
    /// let reader = kraft::Reader::new().file("captures/cluster/__cluster_metadata-0");
    /// let state = reader.log_tables(&["features"], &[])?;
    /// assert_eq!(state.tables["features"][0]["finalized_release"], "4.3-IV0");
    /// # Ok::<(), std::io::Error>(())
    /// ```
    ///
    /// # Errors
    /// If a file cannot be read, if the files are not one metadata log, if they no longer have the history for that time, or if a
    /// table or a topic is unknown.
    pub fn log_tables(mut self, tables: &[impl AsRef<str>], topics: &[String]) -> io::Result<Report> {
        let tables = Report::log_table_names(tables)?;
        let partitions = find_partitions(&self.sources)?.unwrap_or_default();
        let mut analysis = Analysis::default();
        let loaded = load_image(&partitions, self.times, &analysis.state().names)?;
        analysis.set_logged_image(loaded.image);

        let mut report = Report::of_log(&analysis, &tables, topics, loaded.position)?;
        for entry in loaded.not_read {
            report.add_not_read(entry);
        }
        if let Some(mask) = &mut self.mask {
            mask.mask_report(&mut report);
        }
        Ok(report)
    }

    /// Starts reading the records of Kafka's files.
    pub(super) fn start_log_records<'r>(mut self, partitions: Vec<PartitionFiles>) -> io::Result<RecordReader<'r>> {
        self.load_topic_lists()?;
        let export = RecordExport::new(self.record_filter, &self.record_options)?;
        let mut log = LogRecords::new(partitions, export, self.times, self.options.topic_names)?;
        log.export.use_threads(self.threads);
        Ok(RecordReader::of_log(log))
    }

    /// Fails if the sources are Kafka's files, for all that needs traffic.
    pub(super) fn require_captures(&self) -> io::Result<()> {
        if find_partitions(&self.sources)?.is_none() {
            return Ok(());
        }
        let name = self.sources[0].name();
        let text = format!(
            "{name} is from Kafka's log, and not a capture, so it has no traffic and gets no verdict. To list its records: \
             kraftshark records --list FILE. For the state of the cluster in a metadata log: kraftshark --table all FILE"
        );
        Err(io::Error::new(io::ErrorKind::InvalidInput, text))
    }
}
