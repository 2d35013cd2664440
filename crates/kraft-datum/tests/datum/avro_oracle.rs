//! Compares the Avro decoder with an independent library, on generated schemas and values.

use std::fmt;

use data_encoding::HEXLOWER;
use kraft_testing::avro::decoder_with;
use kraft_testing::avro_generator::sample;
use kraft_testing::fuzz;
use kraft_testing::payloads::Sample;
use kraft_testing::random::Random;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value as Json};

#[test]
fn generated_values_are_read_as_a_library_reads_them() {
    let mut random = Random::new();
    let mut split_samples = 0;
    for _ in 0..1000 {
        let sample = sample(&mut random);
        let text = sample.schema.to_string();
        let schema: serde_avro_fast::Schema = text.parse().unwrap_or_else(|error| panic!("{error}: {text}"));
        let Plain(expected) = serde_avro_fast::from_datum_slice(&sample.datum, &schema)
            .unwrap_or_else(|error| panic!("{error}: {text} {:?}", sample.datum));

        for files in [std::slice::from_ref(&sample.schema), &sample.files] {
            // This framing has no special case for a schema that is only `bytes`.
            let value =
                Sample::of(sample.datum.clone()).header("apicurio.value.globalId", (files.len() as u64).to_be_bytes());
            let decoded = value.datum(&mut decoder_with(files)).to_json();
            assert_eq!(decoded, expected, "{files:?} {:?}", sample.datum);
        }
        split_samples += usize::from(sample.files.len() > 1);
    }
    assert!(split_samples > 200, "only {split_samples} samples have references");
}

#[test]
fn damaged_schemas_and_values_keep_the_invariants_of_the_fuzz_target() {
    let mut random = Random::new();
    for _ in 0..300 {
        let sample = sample(&mut random);
        let texts: Vec<String> = sample.files.iter().map(Json::to_string).collect();
        let schemas: Vec<&[u8]> = texts.iter().map(String::as_bytes).collect();
        let input = fuzz::avro::input(&schemas, &sample.datum);
        assert!(fuzz::avro::run(&input), "{texts:?}");

        for damaged_tail in [input.len(), sample.datum.len(), sample.datum.len()] {
            let mut damaged = input.clone();
            damaged[input.len() - 1 - random.below(damaged_tail)] ^= 1 << random.below(8);
            fuzz::avro::run(&damaged);
        }
    }
}

/// The JSON that the documentation promises, built from what the library reads.
struct Plain(Json);

impl<'de> Deserialize<'de> for Plain {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Plain, D::Error> {
        deserializer.deserialize_any(PlainVisitor).map(Plain)
    }
}

struct PlainVisitor;

impl<'de> Visitor<'de> for PlainVisitor {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json, E> {
        if value.is_finite() {
            return Ok(value.into());
        }
        Ok(value.to_string().replace("inf", "Infinity").into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_bytes<E>(self, value: &[u8]) -> Result<Json, E> {
        Ok(HEXLOWER.encode(value).into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Json, A::Error> {
        let mut elements = Vec::new();
        while let Some(Plain(element)) = sequence.next_element()? {
            elements.push(element);
        }
        Ok(elements.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Json, A::Error> {
        let mut object = Map::new();
        while let Some((key, Plain(value))) = map.next_entry()? {
            object.insert(key, value);
        }
        Ok(object.into())
    }
}
