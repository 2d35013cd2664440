//! Benchmarks of the decoder, compared with `kafka-protocol` for the same messages.
//!
//! `cargo bench --no-default-features --features bench --bench decoder` runs all benchmarks. To run some of them, add a
//! part of their name (`-- tape`). `docs/development/benchmarks.md` has the command.

use std::hint::black_box;
use std::time::Duration;

use bytes::Bytes;
use criterion::measurement::{Measurement, ValueFormatter, WallTime};
use criterion::{BatchSize, Throughput};
use kafka_protocol::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::Decodable;
use kraft_analysis::{Dissection, Pass, Pdu, write_info};
use kraft_net::Side;
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::{ConnectionId, Direction, FrameRef, Timestamp};
use kraft_state::State;
use kraft_testing::registration::{REQUEST_BYTES, REQUEST_HEADER, RESPONSE_BYTES, RESPONSE_HEADER, VERSION};
use kraft_testing::work::{RegistrationLoad, decode_fetch_response, decode_registration};
use kraft_testing::{fetch_responses, registration};
use rustix::time::{ClockId, clock_gettime};

type Criterion = criterion::Criterion<CpuTime>;
type Group<'c> = criterion::BenchmarkGroup<'c, CpuTime>;

/// The number of request/response pairs in the benchmarks of whole conversations.
const PAIRS: i32 = 10_000;
/// The number of connections that carry the pairs.
const CONNECTIONS: usize = 10;
/// The numbers of in-flight requests that are compared.
const OUTSTANDING: [i32; 2] = [1, 1000];

fn main() {
    let mut criterion = criterion::Criterion::default()
        .with_measurement(CpuTime)
        .warm_up_time(Duration::from_secs(1))
        .measurement_time(Duration::from_secs(3))
        .configure_from_args();
    tape(&mut criterion);
    kafka_protocol(&mut criterion);
    text(&mut criterion);
    records(&mut criterion);
    conversation(&mut criterion);
    criterion.final_summary();
}

/// Measures the CPU time of this thread in nanoseconds, which excludes other load on the machine.
struct CpuTime;

impl Measurement for CpuTime {
    type Intermediate = Duration;
    type Value = Duration;

    fn start(&self) -> Duration {
        let now = clock_gettime(ClockId::ThreadCPUTime);
        Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
    }

    fn end(&self, start: Duration) -> Duration {
        self.start() - start
    }

    fn add(&self, one: &Duration, other: &Duration) -> Duration {
        *one + *other
    }

    fn zero(&self) -> Duration {
        Duration::ZERO
    }

    fn to_f64(&self, value: &Duration) -> f64 {
        value.as_nanos() as f64
    }

    fn formatter(&self) -> &dyn ValueFormatter {
        static WALL: WallTime = WallTime;
        WALL.formatter()
    }
}

/// Decodes headers and bodies into a reused tape.
fn tape(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("tape");
    let mut tape = Tape::new();
    for (name, direction, bytes) in messages() {
        group.throughput(Throughput::Bytes(bytes.len() as u64));
        group.bench_function(name, |bencher| {
            bencher.iter(|| decode_registration(direction, black_box(&bytes), &mut tape));
        });
    }
    let partitions = fetch_responses::partitions();
    group.throughput(Throughput::Bytes(partitions.len() as u64));
    group.bench_function("fetched", |bencher| {
        bencher.iter(|| decode_fetch_response(black_box(&partitions), || RecordsWanted::Metadata, &mut tape));
    });
    group.finish();
}

/// Decodes the messages of [`tape`] into the structs of `kafka-protocol`, as its users do.
fn kafka_protocol(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("kafka-protocol");
    let request = Bytes::from(registration::request());
    let response = Bytes::from(registration::response());
    group.throughput(Throughput::Bytes(REQUEST_BYTES as u64));
    group.bench_function("request", |bencher| {
        bencher.iter(|| decode::<RequestHeader, BrokerRegistrationRequest>(black_box(&request), REQUEST_HEADER));
    });
    group.throughput(Throughput::Bytes(RESPONSE_BYTES as u64));
    group.bench_function("response", |bencher| {
        bencher.iter(|| decode::<ResponseHeader, BrokerRegistrationResponse>(black_box(&response), RESPONSE_HEADER));
    });
    group.finish();
}

fn decode<Header: Decodable, Body: Decodable>(message: &Bytes, header_version: i16) -> (Header, Body) {
    let mut bytes = message.slice(4..);
    let header = Header::decode(&mut bytes, header_version).expect("kafka-protocol should decode its own output");
    let body = Body::decode(&mut bytes, VERSION).expect("kafka-protocol should decode its own output");
    (header, body)
}

/// Formats the Info column from a tape.
fn text(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("text");
    let state = State::default();
    for (name, direction, bytes) in messages() {
        let (tape, dissection) = dissected(direction);
        group.throughput(Throughput::Bytes(bytes.len() as u64));
        let pdu = pdu(&bytes, direction);
        write(&mut group, &format!("info/{name}"), |out| {
            write_info(&dissection, pdu.captured, black_box(&tape), &state, out);
        });
    }
    group.finish();
}

fn write(group: &mut Group, name: &str, write: impl Fn(&mut String)) {
    let mut out = String::new();
    group.bench_function(name, |bencher| {
        bencher.iter(|| {
            out.clear();
            write(&mut out);
        });
    });
}

/// Decodes a Fetch response of 10,000 records: without its records, with its records, and from the metadata log, whose
/// records are always decoded.
fn records(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("records");
    let plain = fetch_responses::records();
    let log = fetch_responses::metadata_log();
    let count = Throughput::Elements(fetch_responses::RECORDS);
    for (name, bytes, wanted) in [
        (
            "nobody looks",
            &plain,
            (|| RecordsWanted::Metadata) as fn() -> RecordsWanted,
        ),
        ("all", &plain, || RecordsWanted::All),
        ("metadata log", &log, || RecordsWanted::Metadata),
    ] {
        let mut tape = Tape::new();
        for (unit, throughput) in [
            ("bytes", Throughput::Bytes(bytes.len() as u64)),
            ("records", count.clone()),
        ] {
            group.throughput(throughput);
            group.bench_function(format!("{name}, {unit}"), |bencher| {
                bencher.iter(|| decode_fetch_response(black_box(bytes), wanted, &mut tape));
            });
        }
    }
    group.finish();
}

/// Measures framing, decoding, pairing and rules over a whole conversation, like the plugin's first pass. Also dissects
/// one message again, like later passes.
fn conversation(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("conversation");
    group.throughput(Throughput::Bytes(
        PAIRS as u64 * (REQUEST_BYTES + RESPONSE_BYTES) as u64,
    ));
    group.sample_size(20);
    for outstanding in OUTSTANDING {
        group.bench_function(format!("first pass, {outstanding} outstanding"), |bencher| {
            bencher.iter_batched(new_load, |load| run_load(load, outstanding), BatchSize::PerIteration);
        });
    }
    group.throughput(Throughput::Bytes(REQUEST_BYTES as u64));
    group.sample_size(100);
    let mut load = run_load(new_load(), 1);
    let again = load.request(PAIRS);
    let bytes = registration::request();
    let id = again.id.expect("the request should be recorded");
    let frame = load
        .analysis
        .state()
        .capture
        .pdus
        .frame_ref(id)
        .expect("the request should have a frame");
    let pdu = Pdu {
        frame,
        ..pdu(&bytes, Direction::Request)
    };
    let RegistrationLoad { analysis, tape, .. } = &mut load;
    group.bench_function("request again", |bencher| {
        bencher.iter(|| analysis.dissect(black_box(&pdu), Pass::Again(again.id), tape));
    });
    group.finish();
}

fn new_load() -> RegistrationLoad {
    RegistrationLoad::new(CONNECTIONS, &registration::request(), &registration::response())
}

/// Dissects all pairs, with `outstanding` requests in flight.
fn run_load(mut load: RegistrationLoad, outstanding: i32) -> RegistrationLoad {
    for number in 0..PAIRS + outstanding - 1 {
        if number < PAIRS {
            load.request(number);
        }
        if number + 1 >= outstanding {
            load.respond(number + 1 - outstanding);
        }
    }
    load
}

fn messages() -> [(&'static str, Direction, Vec<u8>); 2] {
    [
        ("request", Direction::Request, registration::request()),
        ("response", Direction::Response, registration::response()),
    ]
}

/// Dissects a request, or a response after its request.
fn dissected(direction: Direction) -> (Tape, Dissection) {
    let mut load = new_load();
    let request = load.request(1);
    let dissection = if direction == Direction::Request {
        request
    } else {
        load.respond(1)
    };
    (load.tape, dissection)
}

fn pdu(bytes: &[u8], direction: Direction) -> Pdu<'_> {
    Pdu {
        captured: bytes,
        length: bytes.len() as u32,
        frame: FrameRef {
            frame: 1,
            time: Timestamp(0),
        },
        connection: ConnectionId(0),
        sender: if direction == Direction::Request {
            Side::A
        } else {
            Side::B
        },
        server: Some(Side::B),
        is_stray: false,
        wanted_records: || RecordsWanted::All,
    }
}
