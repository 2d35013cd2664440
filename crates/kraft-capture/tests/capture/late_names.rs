//! Tests that the exports of a large file have the names of topic ids from later frames.

use std::cell::Cell;
use std::rc::Rc;

use kafka_protocol::messages::fetch_request::FetchTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    FetchRequest, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader, TopicName,
};
use kraft_capture::{NameSearchEvent, Reader};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;
use uuid::Uuid;

#[derive(Clone, Copy)]
enum Step {
    /// A Fetch request has the id with this number.
    Use(u128),
    /// A Metadata response names that id `topic-NUMBER`.
    Name(u128),
    /// Other requests take this many megabytes.
    Fill(i32),
}
use Step::{Fill, Name, Use};

fn capture_of(steps: &[Step]) -> Vec<u8> {
    let header = |key, version, id| {
        let header = RequestHeader::default().with_client_id(Some("shop".into()));
        header
            .with_request_api_key(key)
            .with_request_api_version(version)
            .with_correlation_id(id)
    };
    let mut writer = CaptureWriter::new();
    for (port, step) in (40_000..).zip(steps) {
        let mut connection = writer.open(port, 9092);
        let mut send = |end, bytes: Vec<u8>| writer.send(&mut connection, end, &bytes);
        match *step {
            Use(number) => {
                let topic = FetchTopic::default().with_topic_id(Uuid::from_u128(100 + number));
                let request = FetchRequest::default().with_topics(vec![topic]);
                send(End::Client, produce::framed(&header(1, 13, 0), &request, 13));
            }
            Name(number) => {
                let topic = MetadataResponseTopic::default()
                    .with_topic_id(Uuid::from_u128(100 + number))
                    .with_name(Some(TopicName(format!("topic-{number}").into())));
                let response = MetadataResponse::default().with_topics(vec![topic]);
                send(
                    End::Client,
                    produce::framed(&header(3, 12, 0), &MetadataRequest::default(), 12),
                );
                send(End::Server, produce::framed(&ResponseHeader::default(), &response, 12));
            }
            Fill(megabytes) => {
                let mut request = produce::request(9, 0, "shop", 50_000);
                for id in 0..20 * megabytes {
                    request[8..12].copy_from_slice(&id.to_be_bytes());
                    send(End::Client, request.clone());
                    send(End::Server, produce::result(9, id, 0, id.into()));
                }
            }
        }
    }
    writer.finish()
}

/// The topic of each Fetch request in the export, and the percentage of the file that the search has read.
fn export(steps: &[Step]) -> (Vec<String>, u64) {
    let file = tempfile::NamedTempFile::new().expect("a temporary file can be made");
    let capture = capture_of(steps);
    std::fs::write(&file, &capture).expect("a temporary file can be written");

    let searched = Rc::new(Cell::new(0));
    let position = Rc::clone(&searched);
    let reader = Reader::new().file(&file).on_name_search(move |event| match event {
        NameSearchEvent::Progress(progress) if Some(progress.position) < progress.size => {
            position.set(progress.position);
        }
        _ => {}
    });
    let mut lines = Vec::new();
    reader.write_messages(&["Fetch"], &mut lines).expect("it is a capture");
    let messages = serde_json::Deserializer::from_slice(&lines).into_iter::<serde_json::Value>();
    let topics = messages.map(|message| message.expect("it is JSON")["topics"][0].to_string().replace('"', ""));
    (topics.collect(), 100 * searched.get() / capture.len() as u64)
}

#[test]
fn the_search_stops_once_it_has_the_name_and_later_names_are_not_lost() {
    let (topics, percentage) = export(&[Use(1), Name(1), Fill(20), Name(2), Use(2), Use(1)]);
    assert_eq!(topics, ["topic-1", "topic-2", "topic-1"]);
    assert!((40..50).contains(&percentage), "{percentage}");
}

#[test]
fn the_search_goes_on_for_another_id_before_and_after_the_export_has_passed_it() {
    let steps = [
        Use(1),
        Use(2),
        Name(1),
        Fill(10),
        Name(2),
        Fill(10),
        Use(3),
        Fill(1),
        Name(3),
        Use(1),
    ];
    assert_eq!(export(&steps).0, ["topic-1", "topic-2", "topic-3", "topic-1"]);
}

#[test]
fn an_id_that_is_never_named_stays_and_hides_no_later_name() {
    let (topics, percentage) = export(&[Use(1), Use(9), Use(2), Name(1), Fill(12), Name(2)]);
    assert_eq!(topics, ["topic-1", "AAAAAAAAAAAAAAAAAAAAbQ", "topic-2"]);
    assert!(percentage > 90, "{percentage}");
}
