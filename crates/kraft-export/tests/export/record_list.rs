//! Tests the readable list of records.

use std::time::Duration;

use expect_test::expect;
use kraft_capture::{ReadStep, Reader};
use kraft_export::RecordDirection;
use kraft_testing::batches::{batch, batch_at_time, keyed_record, record};
use kraft_testing::capture_writer::End;
use kraft_testing::produce;
use kraft_testing::sessions::{PRODUCE_VERSION, Session, batch_of};

const NOT_ENOUGH_REPLICAS: i16 = 19;

fn list_of(reader: Reader) -> String {
    let mut reader = reader.list().start_records().expect("it is a capture");
    let mut out = Vec::new();
    loop {
        let step = reader.step();
        reader.write_records(&mut out).expect("a vector can be written");
        if step == ReadStep::End {
            return String::from_utf8(out).expect("it is text");
        }
    }
}

fn delays_of(reader: Reader) -> Vec<String> {
    let delay_of = |line: &str| {
        let (start, _) = line.split_once("  key ").expect("each line has a key");
        start.trim_end().rsplit("  ").next().unwrap_or_default().to_owned()
    };
    list_of(reader).lines().map(delay_of).collect()
}

fn reject(session: &mut Session) {
    let response = produce::result(PRODUCE_VERSION, session.correlation_id, NOT_ENOUGH_REPLICAS, -1);
    session.send(End::Server, &response);
}

/// A record is rejected and retried. A consumer gets it before the producer has its response, and again later.
fn retry_and_deliveries() -> Vec<u8> {
    let order = |offset| batch(offset, 0, &[keyed_record(b"order-17", b"paid")]);
    let mut session = Session::new();
    session.name_topic("orders");
    session.produce(order(0));
    reject(&mut session);
    session.capture.pause(Duration::from_millis(100));
    session.produce(order(0));
    let request = session.correlation_id;

    let consumer = session.capture.open_between([3, 2], 40_001, 9092);
    let mut producer = std::mem::replace(&mut session.connection, consumer);
    session.fetch(7, order(7));
    let response = produce::result(PRODUCE_VERSION, request, 0, 7);
    session.capture.send(&mut producer, End::Server, &response);
    session.capture.pause(Duration::from_secs(2));
    session.fetch(7, [order(7), order(8)].concat());
    session.capture.finish()
}

#[test]
fn attempts_and_deliveries_are_in_the_order_of_time_with_their_delays() {
    let list = list_of(Reader::new().stream("", &retry_and_deliveries()[..]));
    // Without the bars, `expect!` would take the padding of the frame numbers for indentation.
    let list = String::from_iter(list.lines().map(|line| format!("|{line}\n")));
    expect![[r#"
        |     6  22:13:20.006  app@10.20.0.1  produce  orders-0  no offset  4 B    NOT_ENOUGH_REPLICAS  -         key order-17  value paid
        |     8  22:13:20.108  app@10.20.0.1  produce  orders-0  offset 7   4 B    ok                   +102 ms   key order-17  value paid
        |    13  22:13:20.113  @10.20.0.3     fetch    orders-0  offset 7   4 B    ok                   +107 ms   key order-17  value paid
        |    16  22:13:22.116  @10.20.0.3     fetch    orders-0  offset 7   4 B    ok                   +2.110 s  key order-17  value paid
        |    16  22:13:22.116  @10.20.0.3     fetch    orders-0  offset 8   4 B    ok                   +2.110 s  key order-17  value paid
    "#]].assert_eq(&list);
}

#[test]
fn a_delivery_has_its_delay_even_if_the_attempt_is_not_selected() {
    let capture = retry_and_deliveries();
    let reader = || Reader::new().stream("", &capture[..]);
    let all = delays_of(reader());
    assert_eq!(delays_of(reader().direction(RecordDirection::Fetch)), all[2..]);
    assert_eq!(delays_of(reader().client("10.20.0.3")), all[2..]);
    let since: kraft_capture::TimeBound = "1s".parse().expect("it is a duration");
    assert_eq!(delays_of(reader().since(since)), all[3..]);
}

#[test]
fn a_record_with_the_same_content_is_no_retry() {
    let mut session = Session::new();
    session.name_topic("orders");
    for offset in [0, 1] {
        session.produce(batch_of(0, "a"));
        session.acknowledge(offset);
    }
    session.produce(batch_of(0, "bb"));
    reject(&mut session);
    session.produce(batch_at_time(1_700_000_000_000, 0, 0, 1, &record(0, b"b")));
    session.acknowledge(2);
    session.fetch(0, batch_of(0, "aabc"));
    let delays = delays_of(Reader::new().stream("", &session.capture.finish()[..]));
    assert_eq!(
        delays,
        ["-", "-", "-", "-", "-", "+9.00 ms", "+7.00 ms", "+3.00 ms", "-"]
    );
}

#[test]
fn any_content_takes_one_short_line() {
    let long_text = "é".repeat(100);
    let values: [&[u8]; 6] = [
        b"",
        b"two\nlines\t",
        b"\x1b[2J",
        &[0xff; 41],
        long_text.as_bytes(),
        b"\0\0\0\0\x08{\"id\": 42}",
    ];
    let records = Vec::from_iter((0..).zip(values).map(|(delta, value)| record(delta, value)));
    let mut session = Session::new();
    session.produce(batch(0, 0, &records));
    let list = list_of(Reader::new().stream("", &session.capture.finish()[..]));
    let contents = list
        .lines()
        .map(|line| line.split_once("  key ").expect("it has a key").1);
    expect![[r#"
        (null)  value (empty)
        (null)  value two␊lines␉
        (null)  value 0x1b5b324a
        (null)  value 0xffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff…
        (null)  value éééééééééééééééééééééééééééééééééééééééé…
        (null)  value {"id": 42}"#]]
    .assert_eq(&Vec::from_iter(contents).join("\n"));
}
