//! The public entry points for reading capture files.

mod log_files;
mod searches;

use std::io::{self, BufWriter, Read, Seek, Write};
use std::ops::ControlFlow;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use kraft_analysis::{AnalysisOptions, AnalysisScope};
use kraft_diagnosis::AnalysisDepth;
use kraft_diagnosis::checks::Verification;
use kraft_export::{
    Baseline, BaselineBuilder, BaselineOptions, MessageExport, PlainType, RecordDirection, RecordExport, RecordFilter,
    RecordFormat, RecordOptions,
};
use kraft_protocol::redact::MessageCleaner;
use kraft_protocol::schema::find_api;
use kraft_protocol::util::TimeDelta;
use kraft_report::{NameMasker, Narrowing, Report, UnfilteredTap};
use kraft_state::RecordOutcome;

use super::exports::WrittenMessages;
use super::incremental::IncrementalReader;
use super::messages::{MessageQueue, Messages};
use super::records::{RecordObserver, RecordReader, Records};
use crate::extract;
use crate::extract::{Extract, ExtractPlanner, ExtractTarget, NameCollector, PinnedInputs};
use crate::file::merge::MergedCaptures;
use crate::file::progress::ReaderProgress;
use crate::file::search_progress::{NameSearchEvent, SearchProgress};
use crate::file::source::{CaptureSource, SourceFile, files_of, sources_of};
use crate::file::time_bound::TimeBound;
use crate::file::time_selection::TimeBounds;
use crate::log::find_partitions;
use crate::stream::observer::PduObserver;
use crate::stream::pipeline::{Pipeline, ProgressHandler, ReadStep, require_complete};
use crate::stream::processor::FrameProcessor;
use crate::stream::tls::secrets::TlsSecrets;

/// Analyzes a capture file: pcap or pcapng, optionally compressed with gzip or zstd.
///
/// # Errors
/// Fails if the file cannot be opened or is not a capture. A truncated or corrupt file is not an error: the report
/// covers everything before the damage, and lists [`NotReadReason::FileDamaged`](kraft_report::NotReadReason::FileDamaged).
pub fn report(path: impl AsRef<Path>) -> io::Result<Report> {
    Reader::new().file(path).report()
}

/// Analyzes a capture from memory, a pipe, or any other reader.
///
/// # Errors
/// Fails in the same cases as [`report`].
pub fn report_from(capture: impl Read) -> io::Result<Report> {
    Reader::new().stream("The capture", capture).report()
}

/// Iterates over the requests and responses in a capture file.
///
/// # Errors
/// Fails in the same cases as [`report`], and if the capture has no readable message, for example because of TLS without keys. If
/// only a part is unreadable, the iterator [panics at its end](Messages#panics).
pub fn messages(path: impl AsRef<Path>) -> io::Result<Messages<'static>> {
    Reader::new().file(path).messages()
}

/// Iterates over the records that clients produce and consume in a capture file, or over those in a log segment, a snapshot or
/// the folder of a partition. These are the lines of `kraftshark records`.
///
/// # Errors
/// Fails in the same cases as [`report`], and if the capture has no readable record although it may have some, for
/// example because of TLS without keys. If only a part is unreadable, the iterator [panics at its end](Records#panics).
pub fn records(path: impl AsRef<Path>) -> io::Result<Records<'static>> {
    Reader::new().file(path).records()
}

/// Describes how the programs in a capture file behave. These are the lines of `kraftshark baseline`.
///
/// # Errors
/// Fails in the same cases as [`report`], and if any part of the capture could not be read.
pub fn baseline(path: impl AsRef<Path>) -> io::Result<Baseline> {
    Reader::new().file(path).baseline()
}

/// A builder for reading several captures as one, or for reading with other than the default settings.
///
/// ```
/// # use kraft_capture as kraft;
/// # std::env::set_current_dir("../..")?;
/// let reader = kraft::Reader::new().file("captures/healthy/v4-kafka-3.9.pcap").port(19092);
/// assert_eq!(reader.report()?.tables["brokers"].len(), 2);
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Default)]
#[must_use = "it reads nothing until it is asked for a report, messages or records"]
pub struct Reader<'a> {
    sources: Vec<CaptureSource<'a>>,
    key_logs: Vec<PathBuf>,
    topic_lists: Vec<PathBuf>,
    options: AnalysisOptions,
    mask: Option<NameMasker>,
    record_filter: RecordFilter,
    record_options: RecordOptions,
    times: TimeBounds,
    allows_incomplete: bool,
    keeps_payloads: bool,
    keeps_names: bool,
    has_api_versions: bool,
    skips_charts: bool,
    keeps_departed: bool,
    lists_all_partitions: bool,
    /// 0 counts as 1.
    threads: usize,
    on_progress: Option<Box<ProgressHandler<'a>>>,
    search_progress: SearchProgress,
}

impl<'a> Reader<'a> {
    /// Creates a reader without captures, with Kafka's default ports and session timeout.
    pub fn new() -> Reader<'a> {
        Reader::default()
    }

    /// Adds a file. Several captures are merged by packet time, and frames are numbered in that order, as by
    /// `mergecap`. A report also has the [file and its own number](kraft_report::FileFrame) for each frame.
    ///
    /// For [`records`](Reader::records) and [`log_tables`](Reader::log_tables), it may instead be one of Kafka's log segments or
    /// snapshots, or the folder of a partition.
    pub fn file(mut self, path: impl AsRef<Path>) -> Self {
        self.sources
            .push(CaptureSource::File(SourceFile::new(path.as_ref().to_owned())));
        self
    }

    /// Adds a capture from any reader. `name` is used in error messages.
    pub fn stream(mut self, name: &str, capture: impl Read + 'a) -> Self {
        self.sources
            .push(CaptureSource::Stream(name.to_owned(), Box::new(capture)));
        self
    }

    /// Adds a key log in the format of `SSLKEYLOGFILE`, to decrypt TLS 1.2 and 1.3 with AES-GCM or ChaCha20-Poly1305 on any
    /// port. While a [stream](Reader::stream) is read, the file may still grow. Reading fails if it is no key log.
    ///
    /// Secrets that are embedded in a pcapng capture are used without this call. In a file, they apply to all packets.
    /// In a stream, they only apply from the position of their block on.
    pub fn keys(mut self, key_log: impl AsRef<Path>) -> Self {
        self.key_logs.push(key_log.as_ref().to_owned());
        self
    }

    /// Adds a file with the output of `kafka-topics.sh --describe`, for the topic ids whose names are not in the captures.
    /// Reading fails if the file has no topic id.
    pub fn topic_names(mut self, file: impl AsRef<Path>) -> Self {
        self.topic_lists.push(file.as_ref().to_owned());
        self
    }

    /// Adds a broker port, in addition to 9092. Plaintext Kafka is detected on any port by its first request, so this
    /// is only needed for connections that start before the capture, that fail, or that use TLS without keys.
    pub fn port(mut self, port: u16) -> Self {
        self.options.ports.brokers.push(port);
        self
    }

    /// Adds a controller port, in addition to 9093.
    pub fn controller_port(mut self, port: u16) -> Self {
        self.options.ports.controllers.push(port..=port);
        self
    }

    /// Sets the controllers' `broker.session.timeout.ms`, if it is not the default of 9 s. A value in the metadata log
    /// takes precedence.
    pub fn session_timeout(mut self, timeout: Duration) -> Self {
        self.options.session_timeout = Some(TimeDelta(timeout.as_nanos().try_into().unwrap_or(i64::MAX)));
        self
    }

    /// Insists that the records of every batch are decompressed and checked. They are by default, but only with this
    /// option does a batch that exceeds the limits of decompression make the report incomplete although a broker has
    /// accepted it.
    pub fn verify(mut self) -> Self {
        self.options.verification = Verification::AllRecords;
        self
    }

    /// Checks only the header and the checksum of each batch, and not its records. That is faster if they are compressed.
    pub fn no_verify(mut self) -> Self {
        self.options.verification = Verification::Checksums;
        self
    }

    /// Masks the report and the problem updates, so that they can go into a ticket. Hosts, users, clients, groups,
    /// topics and ids become `host-1`, `topic-2` and so on, error messages from servers are omitted, and filters
    /// contain only frame numbers. [Messages](Reader::messages) and [records](Reader::records) are never masked.
    pub fn mask(mut self) -> Self {
        self.mask = Some(NameMasker::default());
        self
    }

    /// Lets [`messages`](Reader::messages), [`records`](Reader::records) and [`baseline`](Reader::baseline) skip what they cannot read, such as
    /// encrypted connections and missing packets. A test can then no longer tell that something was never sent.
    pub fn allow_incomplete(mut self) -> Self {
        self.allows_incomplete = true;
        self
    }

    /// Lets [`extract`](Reader::extract) copy packets as they are. The file then has the records and passwords of everybody
    /// on its connections, and their TLS secrets.
    pub fn keep_payloads(mut self) -> Self {
        self.keeps_payloads = true;
        self
    }

    /// Lets [`extract`](Reader::extract) keep all addresses, and the names of hosts, topics, groups, clients, headers and
    /// authenticated users. Other text is still replaced. This takes another pass.
    pub fn keep_names(mut self) -> Self {
        self.keeps_names = true;
        self
    }

    /// Limits [`records`](Reader::records), [`write_messages`](Reader::write_messages) and [`baseline`](Reader::baseline) to
    /// a client, which is named as in [`Narrowing::clients`]. They fail if it is not in the captures. Call this again to add
    /// another client. It does not affect [`messages`](Reader::messages) or the report.
    pub fn client(mut self, client: &str) -> Self {
        self.record_filter.clients.add(client.to_owned());
        self
    }

    /// Lists each API of a client in the [`baseline`](Reader::baseline) with the highest version that it has used.
    pub fn api_versions(mut self) -> Self {
        self.has_api_versions = true;
        self
    }

    /// Limits [`records`](Reader::records) and [`write_messages`](Reader::write_messages) to a topic, given by its name or by
    /// its id in Kafka's form. They fail if it is not in the captures. Call this again to add another topic.
    ///
    /// Only with the topic `__cluster_metadata` do the records include the metadata log that nodes fetch.
    pub fn topic(mut self, topic: &str) -> Self {
        self.record_filter.topics.add(topic.to_owned());
        self
    }

    /// Limits [`write_messages`](Reader::write_messages) to the messages that name a group, and their responses. It fails
    /// if the group is not in the captures. Call this again to add another group.
    pub fn group(mut self, group: &str) -> Self {
        self.record_filter.groups.push(group.to_owned());
        self
    }

    /// Lets [`write_messages`](Reader::write_messages) and [`RecordReader::write_records`] write a list for people instead of
    /// JSON. Records are then in the order of their frames.
    pub fn list(mut self) -> Self {
        self.record_options.format = RecordFormat::List;
        self
    }

    /// Lets [`RecordReader::write_records`] write a capture for Wireshark, with a frame for each record. Each frame has the name
    /// of the first file, so call this after adding the files.
    pub fn rows(mut self) -> Self {
        let first = self.sources.first().map(CaptureSource::name).unwrap_or_default();
        let mut name = Path::new(&first).file_name().unwrap_or_default().display().to_string();
        if self.sources.len() > 1 {
            name += &format!(" and {} more", self.sources.len() - 1);
        }
        self.record_options.format = RecordFormat::Rows(name.into());
        self
    }

    /// Leaves out the packets before this time. Frames keep their numbers. For [records](Reader::records) and
    /// [messages](Reader::messages), earlier packets still supply names and requests. Reading fails if no packet is left.
    ///
    /// ```
    /// # use kraft_capture as kraft;
    /// # std::env::set_current_dir("../..")?;
    /// let reader = kraft::Reader::new().file("captures/records/shop.pcap");
    /// let last_seconds = reader.since("-5s".parse::<kraft::TimeBound>()?);
    /// assert!(last_seconds.messages()?.all(|message| message.frame() > 1000));
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn since(mut self, time: impl Into<TimeBound>) -> Self {
        self.times.since = Some(time.into());
        self
    }

    /// Like [`since`](Reader::since), but leaves out the packets from this time on. A stream is only read up to there.
    pub fn until(mut self, time: impl Into<TimeBound>) -> Self {
        self.times.until = Some(time.into());
        self
    }

    /// Limits the [records](Reader::records) to those with this key: its bytes, `0x` and its bytes in hex, or what it is
    /// decoded to, as text or JSON. `(null)` stands for no key. Call this again to add another key.
    pub fn key(mut self, key: impl AsRef<[u8]>) -> Self {
        self.record_filter.keys.push(key.as_ref().to_vec());
        self
    }

    /// Limits the [records](Reader::records) to those with this header. The value may also be `0x` and its bytes in hex. If
    /// you call this again, a record needs one of the values for each name.
    pub fn header(mut self, name: &str, value: impl AsRef<[u8]>) -> Self {
        let header = (name.to_owned(), value.as_ref().to_vec());
        self.record_filter.headers.push(header);
        self
    }

    /// Decodes the keys of all [records](Reader::records) as this type, instead of with a schema. One that does not fit counts
    /// as [not read](Records#panics). A [selected key](Reader::key) is then a text such as `42`.
    pub fn key_type(mut self, plain: PlainType) -> Self {
        self.record_options.key_type = Some(plain);
        self
    }

    /// Like [`key_type`](Reader::key_type), for the values.
    pub fn value_type(mut self, plain: PlainType) -> Self {
        self.record_options.value_type = Some(plain);
        self
    }

    /// Limits the [records](Reader::records) to those that are produced, or to those that are fetched.
    pub fn direction(mut self, direction: RecordDirection) -> Self {
        self.record_filter.direction = Some(direction);
        self
    }

    /// Limits the [records](Reader::records) to the produced ones with this final outcome, and to the first attempt to send each.
    /// Call it again for further outcomes. Reading fails if a capture is a [stream](Reader::stream).
    pub fn outcome(mut self, outcome: RecordOutcome) -> Self {
        self.record_filter.outcomes.push(outcome);
        self
    }

    /// Decodes the keys and values of [records](Reader::records) with the schemas at `path`. That is the saved response of a
    /// registry to `GET /schemas`, or a folder with such responses, or with files such as `42.avsc` and `orders-value.proto`.
    /// `docs/schemas.md` has the details.
    ///
    /// If `path` cannot be used at all, `records` returns an error. A key or value that has a schema, but cannot be decoded,
    /// counts as [not read](Records#panics).
    ///
    /// ```
    /// # use kraft_capture as kraft;
    /// # std::env::set_current_dir("../..")?;
    /// let reader = kraft::Reader::new().file("captures/records/avro.pcap");
    /// let order = reader.schemas("captures/records/avro.schemas").records()?.next().expect("a record");
    /// assert_eq!(order.payload_decoded.expect("it is Avro")["customer"]["name"], "Ann");
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn schemas(mut self, path: impl AsRef<Path>) -> Self {
        self.record_options.schemas = Some(path.as_ref().to_owned());
        self
    }

    /// Lets [`write_messages`](Reader::write_messages), [`RecordReader::write_records`] and [`extract`](Reader::extract) use this
    /// many threads for their batches and messages. With more than one, a further thread finds the outcomes of records. The default
    /// is one, because tests already run in parallel. The output is the same for any number.
    pub fn threads(mut self, count: usize) -> Self {
        self.threads = count;
        self
    }

    /// Sets a function that [`baseline`](Reader::baseline), [`write_messages`](Reader::write_messages) and
    /// [`extract`](Reader::extract) call after each frame, for a progress bar. If the function returns `Break`,
    /// `baseline` and `write_messages` act as if the captures ended there, and `extract` fails.
    pub fn on_progress(mut self, handler: impl FnMut(ReaderProgress) -> ControlFlow<()> + 'a) -> Self {
        self.on_progress = Some(Box::new(handler));
        self
    }

    /// Sets a function that learns about the search for topic names. New clients send only topic ids, so at an id
    /// without a name, [`records`](Reader::records), [`messages`](Reader::messages) and
    /// [`write_messages`](Reader::write_messages) read ahead in their files until they find it.
    ///
    /// The function also gets the progress of the other searches: for a [time](Reader::since), for TLS secrets, and for the
    /// outcomes of transactions and records.
    pub fn on_name_search(mut self, handler: impl FnMut(NameSearchEvent) + 'static) -> Self {
        self.search_progress = SearchProgress::new(handler);
        self
    }

    fn load_topic_lists(&mut self) -> io::Result<()> {
        for path in std::mem::take(&mut self.topic_lists) {
            self.options.topic_names.add_file(&path)?;
        }
        Ok(())
    }

    fn take_progress_handler(&mut self) -> Box<ProgressHandler<'a>> {
        let handler = self.on_progress.take();
        handler.unwrap_or_else(|| Box::new(|_| ControlFlow::Continue(())))
    }

    /// Leaves [`Report::timeline`] empty, which saves time. Only JSON and the HTML page show it.
    pub fn without_charts(mut self) -> Self {
        self.skips_charts = true;
        self
    }

    /// Keeps the rows of clients and groups that have left, however many there are, so that
    /// [`IncrementalReader::narrowed_report`] finds each of them.
    pub fn keep_departed(mut self) -> Self {
        self.keeps_departed = true;
        self
    }

    /// Lets the tables `partitions` and `directories` of a report have all partitions, however many there are.
    pub fn all_partitions(mut self) -> Self {
        self.lists_all_partitions = true;
        self
    }

    /// Reads all captures to their end, and returns the diagnosis.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`]. The error message names the capture.
    pub fn report(self) -> io::Result<Report> {
        self.narrowed_report(&Narrowing::default())
    }

    /// Like [`report`](Reader::report), but only with the entries, rows and events of some clients, groups or topics.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`], and if a name matches nothing.
    pub fn narrowed_report(mut self, narrowing: &Narrowing) -> io::Result<Report> {
        self.keeps_departed |= *narrowing != Narrowing::default();
        let mut reader = self.start()?;
        while reader.step() != ReadStep::End {}
        reader.narrowed_report(narrowing)
    }

    /// Iterates over the requests and responses in all captures.
    ///
    /// # Errors
    /// Fails in the same cases as [`messages`].
    pub fn messages(self) -> io::Result<Messages<'a>> {
        let allows_incomplete = self.allows_incomplete;
        Messages::new(self.observe(MessageQueue::default())?, allows_incomplete)
    }

    /// Writes each request and response as a line of JSON, like `kraftshark messages`, and in bounded memory. `apis` are
    /// names such as `Produce`, or API keys; without any, all messages are written.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`], if an API is unknown, and if `out` fails.
    pub fn write_messages(mut self, apis: &[impl AsRef<str>], out: impl Write) -> io::Result<WrittenMessages> {
        let apis = apis
            .iter()
            .map(|api| find_api(api.as_ref()))
            .collect::<io::Result<_>>()?;
        self.options.scope = AnalysisScope::EXPORT;
        let mut on_progress = self.take_progress_handler();
        let mut export = MessageExport::new(apis, self.record_filter.clone(), out);
        export.is_list = self.record_options.format == RecordFormat::List;
        export.use_threads(self.threads);
        let mut pipeline = self.observe(export)?;
        let _ = pipeline.run(|progress, export| {
            export.collect(progress.is_waiting);
            if export.has_failed() {
                ControlFlow::Break(())
            } else {
                on_progress(progress)
            }
        });

        let of_capture = pipeline.not_read();
        let sink = &mut pipeline.processor.sink;
        sink.observer.finish(sink.analysis.state())?;
        pipeline.require_traffic()?;
        let sink = &mut pipeline.processor.sink;
        Ok(WrittenMessages {
            count: sink.observer.count,
            not_read: sink.observer.not_read(of_capture, sink.analysis.state())?,
        })
    }

    /// Describes how the programs in all captures behave.
    ///
    /// # Errors
    /// Fails in the same cases as [`baseline`].
    pub fn baseline(mut self) -> io::Result<Baseline> {
        let allows_incomplete = self.allows_incomplete;
        self.options.scope = AnalysisScope::EXPORT;
        let mut on_progress = self.take_progress_handler();
        let options = BaselineOptions {
            clients: std::mem::take(&mut self.record_filter.clients),
            has_api_versions: self.has_api_versions,
        };
        let mut pipeline = self.observe(BaselineBuilder::new(options))?;
        let _ = pipeline.run(|progress, _| on_progress(progress));
        pipeline.require_traffic()?;

        let sink = &pipeline.processor.sink;
        let baseline = sink.observer.finish(pipeline.not_read(), sink.analysis.state())?;
        if !allows_incomplete {
            require_complete(&baseline.not_read)?;
        }
        Ok(baseline)
    }

    /// Writes a pcapng file with all of Kafka's traffic, or with the whole connections of a problem, or of some clients, groups or
    /// topics, and with those that name their topic ids. A problem also gets the connections without which it would look different.
    /// The captures are read at least twice.
    ///
    /// Records, credentials and all bytes that were not decoded are overwritten, unless [payloads are kept](Reader::keep_payloads).
    /// Addresses and all words that are not Kafka's own are replaced, apart from the names in `target`, unless
    /// [names are kept](Reader::keep_names). Decrypted TLS is encrypted again, with made-up secrets that are in the file. Lengths
    /// and times stay. This needs a temporary file that is about as large as the Kafka traffic.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`], if a capture is a stream or changes meanwhile, if the target matches nothing, if
    /// payloads are kept and a problem needs more than its own connections, and if `out` or the temporary file cannot be written.
    pub fn extract(mut self, target: &ExtractTarget, mut out: impl Write) -> io::Result<Extract> {
        self.require_captures()?;
        let inputs = PinnedInputs::new(files_of(&self.sources)?)?;
        self.sources = sources_of(&inputs.files);
        self.times.fix(&self.sources, self.search_progress.clone())?;
        let mut on_progress = self.take_progress_handler();
        let cleaner = if self.keeps_payloads {
            None
        } else {
            let mut reader = self.another_pass()?.into_reader();
            reader.search_progress = self.search_progress.clone();
            Some(reader.collect_names(self.keeps_names, &mut on_progress)?)
        };
        self.load_topic_lists()?;
        let options = self.options.clone();
        let planner = ExtractPlanner::new(target, cleaner, self.threads)?;
        let pipeline = self.observe(planner)?;
        extract::run(pipeline, &inputs, &options, target, &mut on_progress, &mut out)
    }

    /// Like [`extract`](Reader::extract). Also returns the report of the new file. With several [threads](Reader::threads), one
    /// of them makes it meanwhile. Otherwise, the file is read again.
    ///
    /// # Errors
    /// Fails in the same cases as [`extract`](Reader::extract), and if no thread can be started.
    #[doc(hidden)]
    pub fn extract_with_report(
        mut self,
        target: &ExtractTarget,
        mut file: impl Read + Write + Seek,
    ) -> io::Result<(Extract, Report)> {
        const BUFFER_SIZE: usize = 256 << 10;

        self.load_topic_lists()?;
        let options = self.options.clone();
        let diagnose = move |written: &mut dyn Read| {
            let reader = Reader {
                options,
                ..Reader::default()
            };
            reader.stream("The extract", written).without_charts().report()
        };
        if self.threads < 2 {
            let extract = self.extract(target, BufWriter::with_capacity(BUFFER_SIZE, &mut file))?;
            file.rewind()?;
            return Ok((extract, diagnose(&mut file)?));
        }
        let (out, mut copy) = extract::tee(file);
        thread::scope(|scope| {
            let checker = thread::Builder::new().spawn_scoped(scope, move || diagnose(&mut copy))?;
            let extract = self.extract(target, BufWriter::with_capacity(BUFFER_SIZE, out));
            let report = checker.join().unwrap_or_else(|panic| resume_unwind(panic));
            Ok((extract?, report?))
        })
    }

    /// Reads the captures to prepare the cleaner of an extract.
    fn collect_names(mut self, keeps_names: bool, on_progress: &mut ProgressHandler) -> io::Result<MessageCleaner> {
        self.options.scope.depth = AnalysisDepth::State;
        let mut pipeline = self.observe(NameCollector::new(keeps_names))?;
        extract::require_unbroken(pipeline.run(|progress, _| on_progress(progress.as_pass(0))))?;
        let sink = pipeline.processor.sink;
        Ok(sink.observer.finish(sink.analysis.state()))
    }

    /// Iterates over the records in all captures.
    ///
    /// # Errors
    /// Fails in the same cases as [`records`].
    pub fn records(self) -> io::Result<Records<'a>> {
        let allows_incomplete = self.allows_incomplete;
        Records::new(self.start_records()?, allows_incomplete)
    }

    /// Starts reading records frame by frame, for a progress bar or a live capture.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`].
    pub fn start_records(mut self) -> io::Result<RecordReader<'a>> {
        if let Some(partitions) = find_partitions(&self.sources)? {
            return self.start_log_records(partitions);
        }
        self.options.scope = AnalysisScope::EXPORT;
        self.record_options.is_live = files_of(&self.sources).is_err();
        let outcomes = self.outcome_search();
        if outcomes.is_none() && !self.record_filter.outcomes.is_empty() {
            let message = "The outcome of a record is only known at a later packet, so selecting it needs files that can be read \
                twice. Save the capture and its keys first";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let mut export = RecordExport::new(self.record_filter.clone(), &self.record_options)?;
        export.use_threads(self.threads);
        let observer = RecordObserver {
            outcomes,
            export,
            transactions: self.transaction_search(),
        };
        self.observe(observer).map(RecordReader::new)
    }

    /// Starts reading frame by frame, for a progress bar or a live capture.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`].
    pub fn start(mut self) -> io::Result<IncrementalReader<'a>> {
        self.options.scope.skips_idle = true;
        let mut tap = UnfilteredTap::default();
        tap.keeps_departed = self.keeps_departed;
        if self.lists_all_partitions {
            tap.list_all();
        }
        if self.skips_charts {
            tap.skip_charts();
        }
        let mask = self.mask.take();
        let names = Vec::from_iter(self.sources.iter().map(CaptureSource::name));
        Ok(IncrementalReader::new(self.observe(tap)?, names, mask))
    }

    /// Starts reading frame by frame, and passes each PDU to `observer`.
    ///
    /// # Errors
    /// Fails in the same cases as [`report`].
    #[doc(hidden)]
    pub fn observe<O: PduObserver>(mut self, observer: O) -> io::Result<Pipeline<'a, O>> {
        self.require_captures()?;
        let mut secrets = TlsSecrets::default();
        secrets.scan_progress = self.search_progress.clone();
        for source in &self.sources {
            match source {
                CaptureSource::File(file) if file.size().is_some() => secrets.add_capture(file.clone()),
                _ => secrets.is_live = true,
            }
        }
        for path in &self.key_logs {
            secrets.add_key_log(path)?;
        }
        self.load_topic_lists()?;
        self.times.fix(&self.sources, self.search_progress.clone())?;
        let name_lookahead = self.name_lookahead();
        let mut processor = FrameProcessor::new(self.options, secrets, observer);
        processor.sink.name_lookahead = name_lookahead;
        Ok(Pipeline::new(MergedCaptures::new(self.sources)?, processor, self.times))
    }
}
