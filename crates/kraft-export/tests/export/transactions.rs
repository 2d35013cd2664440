//! Tests the outcome of the transaction of a produced record.

use std::io::Write;

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::write_txn_markers_request::WritableTxnMarker;
use kafka_protocol::messages::{
    EndTxnRequest, EndTxnResponse, InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, TopicName,
    TransactionalId, WriteTxnMarkersRequest,
};
use kraft_capture::Reader;
use kraft_export::{Record, RecordDirection, TransactionOutcome};
use kraft_testing::batches::{control_batch, in_transaction};
use kraft_testing::capture_writer::End;
use kraft_testing::files::in_repository;
use kraft_testing::produce::{self, framed};
use kraft_testing::sessions::{Export, Session, batch_of};

const PRODUCER: i64 = 1000;
const NOT_COORDINATOR: i16 = 16;
const PRODUCER_FENCED: i16 = 90;
/// The versions of Produce with which all transactions have the same epoch, and with which each has its own.
const SAME_EPOCH: i16 = 9;
const OWN_EPOCH: i16 = 12;

struct Producer {
    session: Session,
    version: i16,
}

impl Producer {
    fn new(version: i16) -> Producer {
        Producer {
            session: Session::new(),
            version,
        }
    }

    fn init(mut self, epoch: i16) -> Producer {
        let request = framed(&self.session.next_header(22, 4), &InitProducerIdRequest::default(), 4);
        self.session.send(End::Client, &request);
        let response = InitProducerIdResponse::default()
            .with_producer_id(PRODUCER.into())
            .with_producer_epoch(epoch);
        let response = framed(&self.session.response_header(), &response, 4);
        self.session.send(End::Server, &response);
        self
    }

    fn write(mut self, epoch: i16) -> Producer {
        let batch = in_transaction(batch_of(0, "a"), PRODUCER, epoch);
        let topic = TopicProduceData::default()
            .with_name(TopicName("orders".into()))
            .with_partition_data(vec![PartitionProduceData::default().with_records(Some(batch.into()))]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(TransactionalId("pay".into())))
            .with_acks(-1)
            .with_topic_data(vec![topic]);
        let request = framed(&self.session.next_header(0, self.version), &request, self.version);
        self.session.send(End::Client, &request);
        let response = produce::result(self.version, self.session.correlation_id, 0, 0);
        self.session.send(End::Server, &response);
        self
    }

    fn end(mut self, epoch: i16, is_commit: bool, error: Option<i16>) -> Producer {
        let request = EndTxnRequest::default()
            .with_producer_id(PRODUCER.into())
            .with_producer_epoch(epoch)
            .with_committed(is_commit);
        let request = framed(&self.session.next_header(26, 3), &request, 3);
        self.session.send(End::Client, &request);
        if let Some(error) = error {
            let response = EndTxnResponse::default().with_error_code(error);
            let response = framed(&self.session.response_header(), &response, 3);
            self.session.send(End::Server, &response);
        }
        self
    }

    fn commit(self, epoch: i16) -> Producer {
        self.end(epoch, true, Some(0))
    }

    fn abort(self, epoch: i16) -> Producer {
        self.end(epoch, false, Some(0))
    }

    fn written_marker(mut self, epoch: i16, is_commit: bool) -> Producer {
        let marker = WritableTxnMarker::default()
            .with_producer_id(PRODUCER.into())
            .with_producer_epoch(epoch)
            .with_transaction_result(is_commit);
        let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        let mut coordinator =
            self.session
                .capture
                .open_between([5, 2], 41_000 + self.session.correlation_id as u16, 9092);
        let request = framed(&self.session.next_header(27, 1), &request, 1);
        self.session.capture.send(&mut coordinator, End::Client, &request);
        self
    }

    fn fetched_marker(mut self, epoch: i16, is_commit: bool) -> Producer {
        let marker = control_batch(1, is_commit.into(), &[0; 6]);
        self.session.fetch(1, in_transaction(marker, PRODUCER, epoch));
        self
    }

    /// The capture drops an exchange.
    fn gap(mut self) -> Producer {
        self.session.connection.lose(End::Client, 40);
        self.session.connection.lose(End::Server, 15);
        self.session.name_topic("orders");
        self
    }

    /// A letter for each record: committed, aborted, or `-`.
    fn outcomes(self) -> String {
        let mut file = tempfile::NamedTempFile::new().expect("a file can be created");
        file.write_all(&self.session.capture.finish())
            .expect("it can be written");
        let letter = |record: &Record| match record.transaction {
            Some(TransactionOutcome::Committed) => 'c',
            Some(TransactionOutcome::Aborted) => 'a',
            None => '-',
        };
        Export::of(Reader::new().file(file.path()))
            .records
            .iter()
            .map(letter)
            .collect()
    }
}

#[test]
fn a_real_producer_has_aborted_two_of_five_transactions() {
    let path = in_repository("tests/captures/transactions.pcap.gz");
    let produced = |reader: Reader| Export::of(reader.direction(RecordDirection::Produce)).records;
    let mut records = produced(Reader::new().file(&path));
    let offsets = |outcome| {
        let with_outcome = records.iter().filter(|record| record.transaction == Some(outcome));
        Vec::from_iter(with_outcome.filter_map(|record| record.offset))
    };
    assert_eq!(offsets(TransactionOutcome::Aborted), [3, 4, 9, 10]);
    assert_eq!(offsets(TransactionOutcome::Committed), [0, 1, 6, 7, 12, 13]);
    assert!(records.iter().all(|record| record.status == "ok"));

    for record in &mut records {
        record.transaction = None;
        record.outcome = None;
    }
    let bytes = std::fs::read(path).expect("the file is bundled");
    assert_eq!(produced(Reader::new().stream("", &bytes[..])), records);
}

#[test]
fn each_record_gets_the_next_end_that_the_coordinator_accepts() {
    let new = || Producer::new(SAME_EPOCH);
    let several = new().write(0).write(0).commit(0).write(0).abort(0).commit(0).write(0);
    assert_eq!(several.outcomes(), "cca-");
    let retried = new().write(0).end(0, true, Some(NOT_COORDINATOR)).commit(0);
    assert_eq!(retried.outcomes(), "c");
    assert_eq!(new().write(0).end(0, true, None).outcomes(), "-");
    assert_eq!(new().write(0).end(0, true, None).write(0).abort(0).outcomes(), "-a");
    assert_eq!(new().write(0).commit(1).outcomes(), "-");
}

#[test]
fn a_new_epoch_aborts_a_transaction_unless_it_may_have_been_committed() {
    let new = || Producer::new(SAME_EPOCH);
    let begun = || new().init(0).write(0);
    assert_eq!(begun().init(2).write(2).commit(2).outcomes(), "ac");
    assert_eq!(begun().commit(0).init(1).outcomes(), "c");
    assert_eq!(begun().end(0, true, Some(PRODUCER_FENCED)).outcomes(), "a");
    assert_eq!(begun().fetched_marker(1, false).outcomes(), "a");

    assert_eq!(begun().end(0, true, None).init(1).outcomes(), "-");
    let repeated = begun().end(0, true, None).end(0, true, Some(PRODUCER_FENCED));
    assert_eq!(repeated.outcomes(), "-");
    assert_eq!(new().write(0).init(1).outcomes(), "-", "the coordinator was elsewhere");
    assert_eq!(
        begun().fetched_marker(0, false).outcomes(),
        "-",
        "the marker may be old"
    );
}

#[test]
fn a_leader_learns_the_outcome_from_markers() {
    let same_epoch = Producer::new(SAME_EPOCH).write(0).written_marker(0, true);
    assert_eq!(same_epoch.write(0).written_marker(1, false).outcomes(), "ca");
    // The next transaction may begin before the markers are written.
    let overlapping = || Producer::new(OWN_EPOCH).write(0).write(1);
    assert_eq!(overlapping().written_marker(1, true).outcomes(), "c-");
    let fetched = overlapping().fetched_marker(1, false).fetched_marker(2, true);
    assert_eq!(fetched.outcomes(), "ac");
}

#[test]
fn a_gap_may_hide_an_end_unless_the_epoch_tells() {
    let with_gap = |version| Producer::new(version).init(0).write(0).gap();
    assert_eq!(with_gap(SAME_EPOCH).write(0).commit(0).outcomes(), "-c");
    assert_eq!(with_gap(OWN_EPOCH).write(0).commit(0).outcomes(), "cc");
    assert_eq!(with_gap(OWN_EPOCH).init(2).outcomes(), "-");
}
