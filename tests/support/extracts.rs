//! Extracts connections from a capture, and looks for secrets in the result.

use std::collections::BTreeMap;
use std::path::Path;

use kraft_capture::{Extract, ExtractTarget, Reader, report_from};
use kraft_protocol::schema::FieldSpec;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::Direction;
use kraft_report::{Narrowing, Report};

use super::batches::{batch_with_payload, legacy_message, record_with_header};
use super::bombs::{FRAMINGS, Framing};
use super::capture_writer::{CaptureWriter, End};
use super::encoder::encode_pdu;
use super::files::in_repository;
use super::random::Random;

/// Extracts `target` from a capture in the repository. Returns the description of the extract, its bytes, and its report.
pub fn extract(capture: impl AsRef<Path>, target: &ExtractTarget) -> (Extract, Vec<u8>, Report) {
    extract_with(Reader::new(), capture, target)
}

/// Like [`extract`], with the settings of `reader`.
pub fn extract_with(reader: Reader, capture: impl AsRef<Path>, target: &ExtractTarget) -> (Extract, Vec<u8>, Report) {
    let mut bytes = Vec::new();
    let extract = reader.file(in_repository(capture)).extract(target, &mut bytes);
    let report = report_from(&bytes[..]).expect("the extract is a capture");
    (extract.expect("the target is in the capture"), bytes, report)
}

/// The target of `kraftshark extract --client`.
pub fn of_client(client: &str) -> ExtractTarget {
    let mut narrowing = Narrowing::default();
    narrowing.clients.push(client.to_owned());
    ExtractTarget::Names(narrowing)
}

/// Both kinds of extract of a whole capture. A search for a leak only proves something if it succeeds in the copy.
pub struct BothExtracts {
    /// The result without `--keep-payloads`.
    pub redacted: Vec<u8>,
    /// The result with `--keep-payloads`.
    pub copied: Vec<u8>,
    /// The real names for those in `redacted`.
    pub name_map: BTreeMap<String, String>,
}

impl BothExtracts {
    /// Extracts all of a capture in memory.
    pub fn of(capture: &[u8]) -> BothExtracts {
        BothExtracts::with(Reader::new(), capture)
    }

    /// Like [`of`](BothExtracts::of), but the redacted file keeps its names and addresses.
    pub fn with_names(capture: &[u8]) -> BothExtracts {
        BothExtracts::with(Reader::new().keep_names(), capture)
    }

    fn with(redacting: Reader, capture: &[u8]) -> BothExtracts {
        let file = tempfile::NamedTempFile::new().expect("a temporary file can be made");
        std::fs::write(&file, capture).expect("a temporary file can be written");
        let [(redacted, name_map), (copied, _)] = [redacting, Reader::new().keep_payloads()].map(|reader| {
            let mut bytes = Vec::new();
            let extract = reader.file(&file).extract(&ExtractTarget::All, &mut bytes);
            (bytes, extract.expect("it is a capture").name_map)
        });
        BothExtracts {
            redacted,
            copied,
            name_map,
        }
    }

    /// What the redacted file has instead of a name or an address.
    #[track_caller]
    pub fn made_up(&self, original: &str) -> &str {
        let found = self.name_map.iter().find(|(_, real)| *real == original);
        found
            .unwrap_or_else(|| panic!("{original} is not in {:?}", self.name_map))
            .0
    }

    /// Asserts that only the copy has these bytes.
    #[track_caller]
    pub fn assert_overwritten(&self, secret: impl AsRef<[u8]>) {
        let secret = secret.as_ref();
        assert!(
            contains(&self.copied, secret),
            "the copy lacks {}",
            secret.escape_ascii()
        );
        assert!(
            !contains(&self.redacted, secret),
            "{} has leaked",
            secret.escape_ascii()
        );
    }

    /// Asserts that the redacted file has these bytes.
    #[track_caller]
    pub fn assert_kept(&self, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        assert!(contains(&self.redacted, bytes), "{} is lost", bytes.escape_ascii());
    }
}

fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    haystack.windows(needle.len()).any(|window| window == needle)
}

/// A producer that sends batches and old messages in each framing of each codec. Their records are tiny or large, and
/// the large ones also repetitive, so that their replacements need all amounts of padding. No byte in them is `*`.
pub fn producer_with_all_codecs() -> Vec<u8> {
    let mut random = Random::new();
    let mut requests = Vec::new();
    for framing in FRAMINGS {
        // With smaller values, filler may take a byte more than the original, and the records would be made up.
        let tiny = (8..70).map(|length| (length, 200));
        for (length, alphabet) in tiny.chain([(1000, 1), (1000, 200), (30_000, 1), (30_000, 200)]) {
            let value = Vec::from_iter((0..length).map(|_| b'+' + random.below(alphabet) as u8));
            let count = 1 + length % 3;
            let codec = framing.codec_id();
            if framing != Framing::OldLz4 {
                let records = (0..count).map(|delta| record_with_header(delta, b"key", &value, b"header"));
                let payload = framing.compress(&Vec::from_iter(records).concat());
                requests.push((7, batch_with_payload(0, codec.into(), count, &payload)));
            }
            if framing != Framing::Zstd {
                let messages = legacy_message(0, b"key", &value).repeat(count as usize);
                requests.push((2, legacy_message(codec, b"", &framing.compress(&messages))));
            }
        }
    }

    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for (id, (version, records)) in (0..).zip(requests) {
        // With acks=0, there are no responses.
        let choose = |field: &FieldSpec| match field.name {
            "Name" => Some(b"orders".to_vec()),
            "Records" => Some(records.clone()),
            _ => None,
        };
        let request = encode_pdu(Direction::Request, (PRODUCE_REQUEST.key, version), id, &choose, b"");
        for segment in request.chunks(1448) {
            writer.send(&mut connection, End::Client, segment);
        }
    }
    writer.finish()
}
