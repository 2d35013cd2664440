//! Tests of the Avro decoder: logical types, names in other files, problems, and hostile input.

use kraft_datum::{Content, DatumDecoder, DatumPath, MAX_PATH_LEN};
use kraft_testing::avro::{bytes, decoder_with as decoder, long, prefixed, record};
use kraft_testing::payloads::Sample;
use serde_json::{Value as Json, json};

use super::assert_problem;

/// Decodes a datum with schema `id`. The error is the text of the problem.
fn decode_with(decoder: &mut DatumDecoder, id: u32, datum: &[u8]) -> Result<Json, String> {
    // This framing has no special case for a schema that is only `bytes`.
    let value = Sample::of(datum).header("apicurio.value.globalId", u64::from(id).to_be_bytes());
    value.json(decoder)?;
    Ok(value.datum(decoder).to_json())
}

/// Decodes a datum with the last schema.
fn decode(schemas: &[Json], datum: &[u8]) -> Result<Json, String> {
    decode_with(&mut decoder(schemas), schemas.len() as u32, datum)
}

/// The texts that filters find.
fn paths(schema: Json, datum: &[u8]) -> Vec<String> {
    let mut decoder = decoder(&[schema]);
    let payload = Sample::of(prefixed(1, datum));
    let datum = payload.datum(&mut decoder);
    let mut path = DatumPath::default();
    let mut texts = Vec::new();
    for field in datum.fields() {
        let mut text = String::new();
        path.write_next(&field, &mut text);
        texts.push(text);
    }
    texts
}

fn array(items: Json) -> Json {
    json!({"type": "array", "items": items})
}

fn map(values: Json) -> Json {
    json!({"type": "map", "values": values})
}

#[test]
fn dates_and_times_are_readable_unless_they_are_out_of_range() {
    let cases = [
        ("int", "date", -719_162, json!("0001-01-01")),
        ("int", "date", 2_932_896, json!("9999-12-31")),
        ("int", "date", 2_932_897, json!(2_932_897)),
        ("int", "date", i32::MIN.into(), json!(i32::MIN)),
        ("long", "date", 1, json!(1)),
        ("int", "time-millis", 1, json!("00:00:00.001000")),
        ("int", "time-millis", 86_400_000, json!(86_400_000)),
        ("long", "time-micros", 3_600_000_000, json!("01:00:00")),
        ("long", "time-micros", -1, json!(-1)),
        ("long", "timestamp-millis", 0, json!("1970-01-01T00:00:00+00:00")),
        ("long", "timestamp-millis", i64::MAX, json!(i64::MAX)),
        (
            "long",
            "timestamp-micros",
            -1,
            json!("1969-12-31T23:59:59.999999+00:00"),
        ),
        (
            "long",
            "timestamp-nanos",
            i64::MAX,
            json!("2262-04-11T23:47:16.854775807+00:00"),
        ),
        ("long", "local-timestamp-micros", 1, json!("1970-01-01T00:00:00.000001")),
        (
            "long",
            "local-timestamp-nanos",
            1,
            json!("1970-01-01T00:00:00.000000001"),
        ),
        ("int", "timestamp-millis", 1, json!(1)),
    ];
    for (kind, logical, number, expected) in cases {
        let schema = json!({"type": kind, "logicalType": logical});
        assert_eq!(decode(&[schema], &long(number)), Ok(expected), "{logical} {number}");
    }
}

#[test]
fn decimals_are_written_as_java_writes_them() {
    let cases: [(&[u8], u32, &str); 8] = [
        (&[0], 0, "0"),
        (&[0], 2, "0.00"),
        (&[0x80], 1, "-12.8"),
        (&[0xff, 0xff], 6, "-0.000001"),
        (&[1], 7, "1E-7"),
        (&[123], 2_000_000_000, "1.23E-1999999998"),
        (&[0x7f; 17], 0, "43385334562092358133808765634594698395519"),
        (&[], 2, ""),
    ];
    for (unscaled, scale, expected) in cases {
        let schema = json!({"type": "bytes", "logicalType": "decimal", "precision": scale.max(50), "scale": scale});
        assert_eq!(decode(&[schema], &bytes(unscaled)), Ok(json!(expected)));
    }
    let big = json!({"type": "bytes", "logicalType": "big-decimal"});
    assert_eq!(
        decode(&[big], &bytes([bytes([12]), long(-2)].concat())),
        Ok(json!("1.2E+3"))
    );
}

#[test]
fn a_logical_type_of_a_fixed_needs_the_right_size() {
    let decode_fixed = |logical: &str, content: &[u8]| {
        let schema =
            json!({"type": "fixed", "name": "F", "size": content.len(), "logicalType": logical, "precision": 3});
        decode(&[schema], content).expect("the datum is valid")
    };
    assert_eq!(
        decode_fixed("uuid", &[0xab; 16]),
        "abababab-abab-abab-abab-abababababab"
    );
    assert_eq!(decode_fixed("uuid", &[0xab; 2]), "abab");
    assert_eq!(
        decode_fixed("duration", &[1, 0, 0, 0, 2, 0, 0, 0, 0xe9, 3, 0, 0]),
        "P1M2DT1.001S"
    );
    assert_eq!(decode_fixed("decimal", &[0, 0x1a]), "26");
    assert_eq!(
        decode_fixed("decimal", &[0x1a]),
        "1a",
        "one byte has no room for three digits"
    );
}

#[test]
fn numbers_that_json_lacks_are_strings() {
    for (number, expected) in [
        (f64::NAN, "NaN"),
        (f64::INFINITY, "Infinity"),
        (f64::NEG_INFINITY, "-Infinity"),
    ] {
        assert_eq!(decode(&[json!("double")], &number.to_le_bytes()), Ok(json!(expected)));
        assert_eq!(
            decode(&[json!("float")], &(number as f32).to_le_bytes()),
            Ok(json!(expected))
        );
    }
}

#[test]
fn a_path_has_field_names_and_map_keys_but_no_indexes() {
    let line = record("Line", &[("price", json!("float"))]);
    let schema = record(
        "Order",
        &[("lines", array(line)), ("tags", map(json!(["null", "int"])))],
    );
    let lines = [long(1), 0.1_f32.to_le_bytes().to_vec(), long(0)].concat();
    let tags = [long(1), bytes("gift"), long(0), long(0)].concat();
    let expected = ["", "lines", "lines", "lines.price=0.1", "tags", "tags.gift=null"];
    assert_eq!(paths(schema, &[lines, tags].concat()), expected);
    assert_eq!(paths(json!("string"), &bytes("k")), ["=k"]);
}

#[test]
fn a_long_path_is_cut() {
    let inner = [long(1), bytes("inner"), long(7), long(0)].concat();
    let datum = [
        long(2),
        bytes("ü".repeat(5000)),
        inner.clone(),
        bytes("k"),
        inner,
        long(0),
    ]
    .concat();
    let cut = "ü".repeat(MAX_PATH_LEN / 2) + "...";
    assert_eq!(
        paths(map(map(json!("int"))), &datum),
        ["", &cut, &format!("{cut}=7"), "k", "k.inner=7"]
    );
}

/// A version of the type `shop.Address`, whose fields are strings.
fn address(fields: &[&str]) -> Json {
    let fields: Vec<(&str, Json)> = fields.iter().map(|name| (*name, json!("string"))).collect();
    record("shop.Address", &fields)
}

fn order() -> Json {
    record("shop.Order", &[("to", json!("Address"))])
}

#[test]
fn the_bytes_select_the_version_of_a_referenced_type() {
    let schemas = [address(&["city"]), address(&["city", "zip"]), order()];
    assert_eq!(decode(&schemas, &bytes("Ulm")), Ok(json!({"to": {"city": "Ulm"}})));
    let with_zip = [bytes("Ulm"), bytes("89")].concat();
    assert_eq!(
        decode(&schemas, &with_zip),
        Ok(json!({"to": {"city": "Ulm", "zip": "89"}}))
    );
}

#[test]
fn a_later_version_only_counts_if_there_is_no_earlier_one() {
    let mut both = decoder(&[address(&["city"]), order(), address(&["town"])]);
    assert_eq!(
        decode_with(&mut both, 2, &bytes("Ulm")),
        Ok(json!({"to": {"city": "Ulm"}}))
    );
    let mut later = decoder(&[order(), address(&["town"])]);
    assert_eq!(
        decode_with(&mut later, 1, &bytes("Ulm")),
        Ok(json!({"to": {"town": "Ulm"}}))
    );
}

#[test]
fn versions_that_read_the_same_bytes_differently_are_not_guessed() {
    let renamed = [address(&["city"]), address(&["town"]), order()];
    assert_problem(
        decode(&renamed, &bytes("Ulm")),
        "shop.Address of schema 3 has several versions",
    );

    let state = |symbols: &[&str]| json!({"type": "enum", "name": "State", "symbols": symbols});
    let extended = [state(&["NEW"]), state(&["NEW", "SENT"]), json!("State")];
    assert_eq!(decode(&extended, &long(0)), Ok(json!("NEW")));
}

#[test]
fn copies_of_a_definition_are_one_version() {
    let mut schemas: Vec<Json> = (0..300)
        .map(|n| record(&format!("R{n}"), &[("a", address(&["city"]))]))
        .collect();
    schemas.push(order());
    assert_eq!(decode(&schemas, &bytes("Ulm")), Ok(json!({"to": {"city": "Ulm"}})));
}

#[test]
fn an_undefined_type_only_affects_values_that_use_it() {
    let schemas = [json!(["null", "shop.Address"])];
    assert_eq!(decode(&schemas, &long(0)), Ok(Json::Null));
    assert_problem(
        decode(&schemas, &long(1)),
        "The type shop.Address of schema 1 is defined in no valid file",
    );
}

#[test]
fn a_name_without_a_namespace_is_found_from_inside_one() {
    let id = json!({"type": "fixed", "name": "Id", "namespace": "", "size": 1});
    let schema = record("shop.Order", &[("a", id), ("b", json!("Id")), ("c", json!(".Id"))]);
    assert_eq!(
        decode(&[schema], &[1, 2, 3]),
        Ok(json!({"a": "01", "b": "02", "c": "03"}))
    );
}

#[test]
fn each_defect_of_a_value_is_named_with_its_field() {
    let cases: [(Json, &[u8], &str); 9] = [
        (
            json!("string"),
            &long(i64::MAX),
            "the bytes end too early in the field f",
        ),
        (json!("null"), &[1], "bytes are left over."),
        (json!("int"), &long(1 << 31), "a number is too large"),
        (json!("long"), &[0xff; 11], "a number is too large"),
        (json!("bytes"), &long(-1), "a length is negative"),
        (json!("boolean"), &[2], "neither 0 nor 1"),
        (json!("string"), &bytes([0xff]), "not UTF-8"),
        (
            json!({"type": "enum", "name": "E", "symbols": ["A"]}),
            &long(1),
            "no such symbol",
        ),
        (json!(["null"]), &long(-1), "no such branch"),
    ];
    for (schema, datum, expected) in cases {
        assert_problem(decode(&[record("R", &[("f", schema)])], datum), expected);
    }
    let block = [long(-1), long(2), long(5), long(0)].concat();
    assert_problem(decode(&[array(json!("int"))], &block), "its declared size");
}

#[test]
fn each_defect_of_a_schema_is_named() {
    let fixed = |size: i64| json!({"type": "fixed", "name": "F", "size": size});
    let cases = [
        (json!({}), "an object has no \"type\""),
        (json!(7), "7 is not a type"),
        (json!({"type": "array"}), "an array has no \"items\""),
        (json!({"type": "record", "fields": []}), "has no \"name\""),
        (
            json!({"type": "record", "name": "a\nb"}),
            "a\u{240a}b has no \"fields\"",
        ),
        (json!({"type": "enum", "name": "E", "symbols": [1]}), "not a string"),
        (json!([["int"]]), "a union contains another union"),
        (fixed(-1), "not a number of bytes"),
        (json!([fixed(1), fixed(2)]), "it defines F twice"),
        (address(&["city", "city"]), "has the field city twice"),
        (address(&[&"n".repeat(257)]), "longer than 256 bytes"),
    ];
    for (schema, expected) in cases {
        assert_problem(decode(&[schema], &[1]), expected);
    }
}

#[test]
fn other_formats_get_no_note() {
    let mut decoder = decoder(&[json!("string")]);
    let others = [
        b"text".to_vec(),
        b"\0\0\0\x07shop-tx".to_vec(),
        (1_i64 << 24).to_be_bytes().to_vec(),
        prefixed(9, br#"{"id":1}"#),
    ];
    for other in others {
        let value = Sample::of(other);
        let decoded = value.decode(&mut decoder);
        assert!(
            decoded.problem.is_none() && !matches!(decoded.content, Some(Content::Datum(_))),
            "{value:?}"
        );
    }
    assert_eq!(
        Sample::of(prefixed(1, &bytes("k1"))).json(&mut decoder),
        Ok(json!("k1")),
        "8 bytes can be Avro"
    );
}

#[test]
fn values_without_bytes_are_bounded_by_the_size_of_the_datum() {
    let mut doubling = record("R0", &[]);
    for level in 1..40 {
        doubling = record(
            &format!("R{level}"),
            &[("a", doubling), ("b", json!(format!("R{}", level - 1)))],
        );
    }
    let cases = [
        (doubling, Vec::new()),
        (array(json!("null")), long(i64::MAX)),
        (array(record("Empty", &[])), [long(i64::MIN), long(0)].concat()),
    ];
    for (schema, datum) in cases {
        let mut decoder = decoder(&[schema]);
        assert_problem(decode_with(&mut decoder, 1, &datum), "too many values");
        assert!(decoder.values_read() < 400, "{}", decoder.values_read());
    }
}

#[test]
fn deep_schemas_and_values_do_not_overflow_the_stack() {
    let list = [record("List", &[("next", json!(["null", "List"]))])];
    let nested = |depth: usize| [vec![2; depth], vec![0]].concat();
    assert!(decode(&list, &nested(99)).is_ok());
    assert_problem(decode(&list, &nested(100_000)), "nested too deeply");
    assert_problem(decode(&[record("R", &[("r", json!("R"))])], &[]), "nested too deeply");

    let deep_schema = r#"{"type":"array","items":"#.repeat(100_000);
    let mut decoder = decoder(&[deep_schema]);
    assert_problem(decode_with(&mut decoder, 1, &[0]), "recursion limit exceeded");
}

#[test]
fn combinations_of_versions_are_bounded() {
    let names: Vec<String> = (0..30).map(|number| format!("E{number}")).collect();
    let mut schemas = Vec::new();
    for symbols in [&["A"][..], &["A", "B"]] {
        schemas.extend(
            names
                .iter()
                .map(|name| json!({"type": "enum", "name": name, "symbols": symbols})),
        );
    }
    let fields: Vec<(&str, Json)> = names.iter().map(|name| (name.as_str(), json!(name))).collect();
    schemas.push(record("R", &fields));
    assert_problem(decode(&schemas, &[0; 30]), "several versions");
}

#[test]
fn decoding_does_not_allocate_for_each_field() {
    let price = json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2});
    let mut decoder = decoder(&[array(record("Line", &[("sku", json!("string")), ("price", price)]))]);
    let lines = [bytes("tea"), bytes([7, 7])].concat().repeat(1000);
    let payload = Sample::of(prefixed(1, &[long(1000), lines, long(0)].concat()));
    let mut text = String::new();
    let mut write_all_fields = || {
        let datum = payload.datum(&mut decoder);
        let mut path = DatumPath::default();
        for field in datum.fields() {
            text.clear();
            path.write_next(&field, &mut text);
        }
    };
    write_all_fields();
    assert!(allocation_counter::measure(write_all_fields).count_total < 5);
}
