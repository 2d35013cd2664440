//! Reads the records of captures or of Kafka's files: as an iterator, or frame by frame.

use std::io;
use std::ops::Range;

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_export::{Record, RecordExport, record_direction};
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::Timestamp;
use kraft_report::NotRead;
use kraft_state::State;

use super::outcome_search::OutcomeSearch;
use super::transaction_search::TransactionSearch;
use crate::log::LogRecords;
use crate::stream::observer::PduObserver;
use crate::stream::pipeline::{Pipeline, ReadStep, assert_complete, require_complete};

/// Connects the export of records to the reader of capture files.
pub(crate) struct RecordObserver {
    pub(crate) export: RecordExport,
    pub(crate) transactions: TransactionSearch,
    /// `None` if the captures can be read only once.
    pub(crate) outcomes: Option<OutcomeSearch>,
}

impl PduObserver for RecordObserver {
    fn shows_topics(&self, dissection: &Dissection, pdu: &Pdu, analysis: &Analysis) -> bool {
        record_direction(dissection, pdu, analysis.state()).is_some()
    }

    fn topic_ids_in_records(&self, dissection: &Dissection, pdu: &Pdu, tape: &Tape) -> Vec<[u8; 16]> {
        let fetch = self.export.log_fetch(dissection, pdu, tape);
        fetch.map(|fetch| fetch.topic_ids()).unwrap_or_default()
    }

    fn select_time(&mut self, times: Range<Timestamp>) -> bool {
        self.export.filter.times = Some(times);
        true
    }

    fn awaits_response(&self) -> bool {
        self.export.awaits_response()
    }

    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if let Some(mut transfer) = self.export.read_pdu(dissection, pdu, tape, analysis.state()) {
            transfer.resolve_transaction(|write| self.transactions.outcome_of(write));
            transfer.resolve_outcomes(|frame| self.outcomes.as_mut()?.outcomes_in(frame));
            self.export.add(transfer, analysis.state());
        }
    }
}

/// Reads the records of captures one frame at a time. Created by [`Reader::start_records`](crate::Reader::start_records).
///
/// Take all records after each step. The memory is then bounded, however long the captures are.
pub struct RecordReader<'a> {
    source: RecordSource<'a>,
    /// Whether the last step has found no packet in a stream.
    is_waiting: bool,
    is_finished: bool,
}

enum RecordSource<'a> {
    Captures(Box<Pipeline<'a, RecordObserver>>),
    Log(Box<LogRecords>),
}

impl<'a> RecordReader<'a> {
    pub(crate) fn new(pipeline: Pipeline<'a, RecordObserver>) -> RecordReader<'a> {
        RecordReader {
            source: RecordSource::Captures(Box::new(pipeline)),
            is_waiting: false,
            is_finished: false,
        }
    }

    pub(crate) fn of_log(log: LogRecords) -> RecordReader<'a> {
        RecordReader {
            source: RecordSource::Log(Box::new(log)),
            is_waiting: false,
            is_finished: false,
        }
    }

    /// The export, and the state that it reads.
    fn export(&mut self) -> (&mut RecordExport, &State) {
        match &mut self.source {
            RecordSource::Captures(pipeline) => {
                let sink = &mut pipeline.processor.sink;
                (&mut sink.observer.export, sink.analysis.state())
            }
            RecordSource::Log(log) => (&mut log.export, &log.state),
        }
    }

    /// Reads the next frame, or the next batch of Kafka's files. At the end, it calls [`finish`](RecordReader::finish).
    pub fn step(&mut self) -> ReadStep {
        if self.is_finished {
            return ReadStep::End;
        }
        let step = match &mut self.source {
            RecordSource::Captures(pipeline) => pipeline.step(),
            RecordSource::Log(log) => log.step().map_or(ReadStep::End, ReadStep::Frame),
        };
        self.is_waiting = step == ReadStep::WouldBlock;
        match step {
            ReadStep::Frame(_) => {}
            ReadStep::WouldBlock => {
                let (export, state) = self.export();
                export.on_idle(state);
            }
            ReadStep::End => self.finish(),
        }
        step
    }

    /// Stops reading. The produced records that still wait for a response become unacknowledged.
    pub fn finish(&mut self) {
        if self.is_finished {
            return;
        }
        self.is_finished = true;
        if let RecordSource::Captures(pipeline) = &mut self.source {
            pipeline.processor.finish();
        }
        let (export, state) = self.export();
        export.finish(state);
    }

    /// Takes the next record whose outcome is known. Returns `None` if that needs another step.
    pub fn next_record(&mut self) -> Option<Record> {
        let (export, state) = self.export();
        export.next_record(state)
    }

    /// Whether [`next_record`](RecordReader::next_record) may return a record without another step.
    pub fn has_records(&self) -> bool {
        match &self.source {
            RecordSource::Captures(pipeline) => pipeline.processor.sink.observer.export.has_records(),
            RecordSource::Log(log) => log.export.has_records(),
        }
    }

    /// Takes all records whose outcome is known, writes them like [`Record::write_json`] or as a
    /// [list](crate::Reader::list), and returns their number. This needs far less memory for Avro and Protobuf.
    ///
    /// With several [threads](crate::Reader::threads), a later call may write and count some of them: at the latest the one after
    /// a step without a frame.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub fn write_records(&mut self, out: &mut impl io::Write) -> io::Result<u64> {
        let is_urgent = self.is_waiting || self.is_finished;
        let (export, state) = self.export();
        export.write_records(is_urgent, state, out)
    }

    /// The number of bytes that were read, and the total size in bytes. The total is `None` if a capture is a stream.
    pub fn progress(&self) -> (u64, Option<u64>) {
        match &self.source {
            RecordSource::Captures(pipeline) => pipeline.progress(),
            RecordSource::Log(log) => log.progress(),
        }
    }

    /// The parts of the input that may have records, but could not be read. The list is complete after the last
    /// record was taken.
    pub fn not_read(&self) -> Vec<NotRead> {
        match &self.source {
            RecordSource::Captures(pipeline) => {
                let sink = &pipeline.processor.sink;
                sink.observer
                    .export
                    .not_read(pipeline.not_read(), sink.analysis.state())
            }
            RecordSource::Log(log) => log.not_read(),
        }
    }

    /// Checks the names that were given to [`Reader::client`](crate::Reader::client) and
    /// [`Reader::topic`](crate::Reader::topic), and the selected time. Call this after the last record.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if the captures have no packet in that time or no such client, or were read completely
    /// and have no such topic. Another kind if they could not be read again for the outcomes of records.
    pub fn require_known_names(&self) -> io::Result<()> {
        self.require_traffic()?;
        // The names for Kafka's files were checked at the start.
        let RecordSource::Captures(pipeline) = &self.source else {
            return Ok(());
        };
        let sink = &pipeline.processor.sink;
        if let Some(error) = sink
            .observer
            .outcomes
            .as_ref()
            .and_then(|search| search.failure.as_ref())
        {
            return Err(io::Error::other(format!(
                "The outcomes of the records are missing: {error}"
            )));
        }
        let filter = &sink.observer.export.filter;
        filter.clients.require_known(sink.analysis.state())?;
        filter.topics.require_known(&self.not_read(), sink.analysis.state())
    }

    fn require_traffic(&self) -> io::Result<()> {
        match &self.source {
            RecordSource::Captures(pipeline) => pipeline.require_traffic(),
            RecordSource::Log(_) => Ok(()),
        }
    }

    /// Reads until there is a record. Returns `None` after the last one.
    fn read_record(&mut self) -> Option<Record> {
        loop {
            let record = self.next_record();
            if record.is_some() || self.is_finished {
                return record;
            }
            self.step();
        }
    }
}

/// A lazy iterator over the records that clients produce and consume, in bounded memory.
///
/// A fetched record comes with its Fetch response, and a produced one with the response to its request, so each attempt
/// of a producer is an item. Without a response, a record is [unacknowledged](kraft_export::RecordStatus::Unacknowledged).
///
/// # Panics
/// After the last record, if a part of the captures could not be read. Otherwise, a test that a record was never sent
/// would pass on an encrypted capture. [`Reader::allow_incomplete`](crate::Reader::allow_incomplete) turns this off.
/// Also if one of several [clients](crate::Reader::client) or [topics](crate::Reader::topic) is not in the captures.
pub struct Records<'a> {
    reader: RecordReader<'a>,
    /// The record that was read to see if there is any.
    first: Option<Record>,
    allows_incomplete: bool,
}

impl<'a> Records<'a> {
    /// Reads up to the first record.
    pub(crate) fn new(mut reader: RecordReader<'a>, allows_incomplete: bool) -> io::Result<Records<'a>> {
        let first = reader.read_record();
        if first.is_none() {
            reader.require_traffic()?;
        }
        if first.is_none() && !allows_incomplete {
            require_complete(&reader.not_read())?;
        }
        if first.is_none() {
            reader.require_known_names()?;
        }
        Ok(Records {
            reader,
            first,
            allows_incomplete,
        })
    }

    /// The parts of the captures that could not be read. The list is complete after the last record.
    pub fn not_read(&self) -> Vec<NotRead> {
        self.reader.not_read()
    }
}

impl Iterator for Records<'_> {
    type Item = Record;

    fn next(&mut self) -> Option<Record> {
        let record = self.first.take().or_else(|| self.reader.read_record());
        if record.is_none() && !self.allows_incomplete {
            assert_complete(&self.not_read());
        }
        if record.is_none()
            && let Err(error) = self.reader.require_known_names()
        {
            panic!("{error}");
        }
        record
    }
}
