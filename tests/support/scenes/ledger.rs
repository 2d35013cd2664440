//! A producer whose every attempt and response a test chooses, and the counts of its records in the ledger.

use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{
    BrokerId, MetadataRequest, MetadataResponse, ProduceRequest, ProduceResponse, TransactionalId,
};
use kraft_net::Side;
use kraft_report::{REPORT_TAP, Report};

use super::progress::reported_rules;
use crate::batches::{batch_at_time, record};
use crate::consumer::orders;
use crate::reports::run_tap;
use crate::scenario::{Address, CONTROLLER, ConnectionHandle, HOST_2, Scenario};

/// The error NOT_LEADER_OR_FOLLOWER.
pub const NOT_LEADER: i16 = 6;
/// The error REQUEST_TIMED_OUT.
pub const TIMED_OUT: i16 = 7;
/// The error NOT_ENOUGH_REPLICAS.
pub const TOO_FEW_REPLICAS: i16 = 19;

/// A producer of the topic `orders`.
pub struct Shop {
    /// The scenario that its messages are added to.
    pub scenario: Scenario,
    /// Its client id.
    pub client_id: &'static str,
    /// The `acks` of its requests.
    pub acks: i16,
    /// The partition of its requests.
    pub partition: i32,
    /// The sequence number of its next batch, if it is idempotent.
    pub sequence: Option<i32>,
    /// Its `transactional.id`.
    pub transactional_id: Option<&'static str>,
    connection: ConnectionHandle,
    start_ms: i64,
}

impl Default for Shop {
    fn default() -> Shop {
        let mut scenario = Scenario::new();
        Shop {
            connection: scenario.connect(HOST_2),
            start_ms: scenario.time_ms(),
            scenario,
            client_id: "shop",
            acks: -1,
            partition: 0,
            sequence: None,
            transactional_id: None,
        }
    }
}

impl Shop {
    /// A producer that knows of one broker, and has had a record acknowledged at offset 9.
    pub fn running() -> Shop {
        let mut shop = Shop::default();
        shop.discover(1).send(0, &["first"]).acknowledge(9).pause(100);
        shop
    }

    /// Gets metadata that lists this number of brokers.
    pub fn discover(&mut self, brokers: i32) -> &mut Shop {
        let broker = |id| {
            let broker = MetadataResponseBroker::default().with_node_id(BrokerId(id));
            broker.with_host("kafka".into()).with_port(9091 + id)
        };
        let response = MetadataResponse::default()
            .with_cluster_id(Some("one".into()))
            .with_brokers((1..=brokers).map(broker).collect());
        self.scenario.client_id = self.client_id;
        self.scenario.request(self.connection, 9, &MetadataRequest::default());
        self.scenario.respond(self.connection, &response);
        self
    }

    /// A batch at `base_offset` with these values, which were created `created` milliseconds after the start.
    pub fn batch(&self, created: i64, base_offset: i64, values: &[&str]) -> Vec<u8> {
        let records = (0..)
            .zip(values)
            .flat_map(|(index, value)| record(index, value.as_bytes()));
        let count = values.len() as i32;
        batch_at_time(self.start_ms + created, base_offset, 0, count, &Vec::from_iter(records))
    }

    /// Sends a [batch](Shop::batch).
    pub fn send(&mut self, created: i64, values: &[&str]) -> &mut Shop {
        let mut batch = self.batch(created, 0, values);
        if let Some(sequence) = self.sequence {
            batch[43..57].copy_from_slice(&[&7i64.to_be_bytes()[..], &[0, 0], &sequence.to_be_bytes()].concat());
            batch[22] |= u8::from(self.transactional_id.is_some()) << 4;
            let checksum = crc32c::crc32c(&batch[21..]);
            batch[17..21].copy_from_slice(&checksum.to_be_bytes());
        }
        self.send_bytes(batch)
    }

    /// Sends any bytes as the records of the partition.
    pub fn send_bytes(&mut self, records: Vec<u8>) -> &mut Shop {
        let partition = PartitionProduceData::default()
            .with_index(self.partition)
            .with_records(Some(records.into()));
        let topic = TopicProduceData::default()
            .with_name(orders())
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_acks(self.acks)
            .with_transactional_id(self.transactional_id.map(|id| TransactionalId(id.into())))
            .with_topic_data(vec![topic]);
        self.scenario.client_id = self.client_id;
        self.scenario.request(self.connection, 9, &request);
        self
    }

    /// Lets the broker acknowledge the last request at an offset.
    pub fn acknowledge(&mut self, base_offset: i64) -> &mut Shop {
        self.respond(0, base_offset)
    }

    /// Lets the broker answer the last request with an error.
    pub fn reject(&mut self, error: i16) -> &mut Shop {
        self.respond(error, -1)
    }

    fn respond(&mut self, error: i16, base_offset: i64) -> &mut Shop {
        let partition = PartitionProduceResponse::default()
            .with_index(self.partition)
            .with_error_code(error)
            .with_base_offset(base_offset);
        let topic = TopicProduceResponse::default()
            .with_name(orders())
            .with_partition_responses(vec![partition]);
        let response = ProduceResponse::default().with_responses(vec![topic]);
        self.scenario.respond(self.connection, &response);
        self
    }

    /// Waits for 3 s in vain, and then connects again.
    pub fn time_out(&mut self) -> &mut Shop {
        self.scenario.pause(3000);
        self.scenario.close(self.connection, Side::A);
        self.connect_to(CONTROLLER)
    }

    /// Goes on with a new connection to a server. The old one stays open.
    pub fn connect_to(&mut self, server: Address) -> &mut Shop {
        self.connection = self.scenario.connect_to(HOST_2, server);
        self
    }

    /// Lets some milliseconds pass.
    pub fn pause(&mut self, milliseconds: i64) -> &mut Shop {
        self.scenario.pause(milliseconds);
        self
    }

    /// Sends 5 new records, which get the offsets from `base_offset` on, until any retry is overdue.
    pub fn go_on(&mut self, base_offset: i64) -> &mut Shop {
        for offset in base_offset..base_offset + 5 {
            let created = self.scenario.time_ms() - self.start_ms;
            self.sequence = self.sequence.map(|sequence| sequence + 100);
            self.send(created, &[&format!("later {offset}")])
                .acknowledge(offset)
                .pause(4000);
        }
        self
    }

    /// The report without a display filter, which has the totals of the ledger.
    pub fn report(&self) -> Report {
        let mut tap = run_tap(&self.scenario, REPORT_TAP, |_| true);
        tap.set_unfiltered(true);
        tap.report(&self.scenario.analysis, None)
    }

    /// The [`reported_rules`] of the problems and the warnings.
    pub fn alarms(&self) -> Vec<String> {
        let mut rules = reported_rules(&self.scenario);
        rules.retain(|rule| !rule.starts_with('('));
        rules
    }

    /// The counts of the ledger that are not 0, except for the acknowledged records: `7 sent, 1 lost`.
    pub fn counts(&self) -> String {
        let total = self.report().capture.ledger.expect("the report should have no filter");
        assert_eq!(total.sent, total.acknowledged + total.lost + total.unknown);
        let counts = [
            (total.sent, "sent"),
            (total.lost, "lost"),
            (total.unknown, "unknown"),
            (total.duplicated, "duplicated"),
            (total.maybe_duplicated, "maybe duplicated"),
        ];
        let present = counts.iter().filter(|(count, _)| *count > 0);
        Vec::from_iter(present.map(|(count, word)| format!("{count} {word}"))).join(", ")
    }

    /// Asserts the [counts](Shop::counts), and that there is no problem or warning.
    #[track_caller]
    pub fn assert_healthy(&self, counts: &str) {
        assert_eq!((self.alarms(), &*self.counts()), (Vec::new(), counts));
    }
}
