//! Tests with seeded random values that encoding and decoding again gives the same JSON, for every API and version.

use data_encoding::{BASE64, BASE64URL_NOPAD};
use kraft_protocol::schema::{APIS, FieldSpec, FieldStyle, FieldType};
use kraft_testing::random::Random;
use serde_json::{Map, Value as Json, json};

use super::{capture_of, lines_in};

struct Generator {
    random: Random,
    version: i16,
    is_flexible: bool,
}

impl Generator {
    fn bytes(&mut self, count: usize) -> Vec<u8> {
        Vec::from_iter((0..count).map(|_| self.random.below(256) as u8))
    }

    fn number(&mut self, min: i64, max: i64) -> Json {
        [min, max, 0, 1, self.random.below(100) as i64][self.random.below(5)].into()
    }

    fn text(&mut self) -> Json {
        let length = [0, 1, 5, 200][self.random.below(4)];
        String::from_iter((0..length).map(|_| ['q', 'z', 'ü', '"', '☃'][self.random.below(5)])).into()
    }

    fn batch(&mut self) -> Json {
        let records = Json::from_iter((0..1 + self.random.below(3)).map(|_| {
            let headers = Json::from_iter((0..self.random.below(3)).map(|_| json!({"Key": self.text(), "Value": self.text()})));
            json!({"TimestampDelta": self.number(-5000, 1 << 40), "Key": null, "Value": self.text(), "Headers": headers})
        }));
        json!([{"Compression": self.random.below(4), "BaseTimestamp": 1_700_000_000_000_i64, "Records": records}])
    }

    fn value(&mut self, field: &FieldSpec) -> Json {
        match field.kind {
            _ if field.nullable.contains(self.version) && self.random.below(4) == 0 => Json::Null,
            // Other text would be hidden.
            _ if field.style == FieldStyle::Config => "".into(),
            FieldType::Bool => (self.random.below(2) == 0).into(),
            FieldType::Int8 => self.number(i8::MIN.into(), i8::MAX.into()),
            FieldType::Int16 => self.number(i16::MIN.into(), i16::MAX.into()),
            FieldType::Uint16 => self.number(0, u16::MAX.into()),
            FieldType::Int32 => self.number(i32::MIN.into(), i32::MAX.into()),
            FieldType::Uint32 => self.number(0, u32::MAX.into()),
            FieldType::Int64 => self.number(i64::MIN, i64::MAX),
            FieldType::Float64 => (self.random.below(1000) as f64 / 7.0).into(),
            FieldType::Uuid => BASE64URL_NOPAD.encode(&self.bytes(16)).into(),
            FieldType::String | FieldType::Bytes => self.text(),
            FieldType::Records => self.batch(),
            FieldType::Array(element) => Json::from_iter((0..self.random.below(3)).map(|_| self.value(element))),
            FieldType::Struct(fields) => self.object(fields),
            _ => panic!("{} has a type that messages do not use", field.name),
        }
    }

    fn object(&mut self, fields: &[FieldSpec]) -> Json {
        let mut object = Map::new();
        for field in fields {
            if field.versions.contains(self.version) && (field.tag.is_none() || self.random.below(2) == 0) {
                object.insert(field.name.to_owned(), self.value(field));
            }
        }
        if self.is_flexible && self.random.below(4) == 0 {
            let data = BASE64.encode(&[vec![0xff], self.bytes(3)].concat());
            object.insert("tagged_field".to_owned(), json!([{"tag": 300, "data_base64": data}]));
        }
        object.into()
    }
}

/// Asserts that `printed` has each value of `written`, unless it is hidden. Returns the number of equal values.
fn count_equal(written: &Json, printed: &Json, place: &str) -> usize {
    match (written, printed) {
        (Json::Object(written), Json::Object(printed)) => {
            let is_shown = |key: &String| !printed.contains_key(&format!("{}_hidden", key.trim_end_matches("_base64")));
            let is_batch_or_record = written.contains_key("Compression") || written.contains_key("TimestampDelta");
            let is_expected = |key: &String| {
                written.contains_key(key) || key.ends_with("_hidden") || key == "topic_name" || key == "size"
            };
            assert!(
                is_batch_or_record || printed.keys().all(is_expected),
                "{place}: {printed:?}"
            );
            let shown = written.iter().filter(|(key, _)| is_shown(key));
            let missing = json!("(missing)");
            shown
                .map(|(key, value)| count_equal(value, printed.get(key).unwrap_or(&missing), &format!("{place}.{key}")))
                .sum()
        }
        (Json::Array(written), Json::Array(printed)) => {
            assert_eq!(written.len(), printed.len(), "{place}");
            written
                .iter()
                .zip(printed)
                .map(|(written, printed)| count_equal(written, printed, place))
                .sum()
        }
        _ => {
            assert_eq!(written, printed, "{place}");
            1
        }
    }
}

#[test]
fn random_fields_of_each_api_and_version_are_decoded_as_they_were_written() {
    let mut equal = 0;
    for api in &APIS {
        for version in api.versions().first..=api.versions().last {
            let mut generator = Generator {
                random: Random::with_seed(1000 * api.request.key as u32 + version as u32),
                version,
                is_flexible: api.request.flexible.contains(version),
            };
            for _ in 0..4 {
                let mut bodies = [api.request, api.response].map(|message| generator.value(&message.root));
                // Without a response, a request would be no test for it.
                if let Some(acks) = bodies[0].get_mut("Acks") {
                    *acks = json!(1);
                }
                let request = json!({"api": api.name, "api_version": version, "body": bodies[0]});
                let response = json!({"direction": "response", "body": bodies[1]});
                let lines = lines_in(&capture_of(&format!("{request}{response}")).expect("the fields are valid"));
                assert_eq!(lines.len(), 2, "{request}");
                for (body, line) in bodies.iter().zip(&lines) {
                    equal += count_equal(
                        body,
                        &line["body"],
                        &format!("{} v{version} {}", api.name, line["direction"]),
                    );
                }
            }
        }
    }
    assert!(equal > 10_000, "{equal}");
}
