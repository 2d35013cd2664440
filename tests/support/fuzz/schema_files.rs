//! Fuzzes the parser of `.proto` files, and the reader of a registry's responses. An input consists of one or two files, a zero
//! byte, and the data after a prefix with the id 1. The files are separated by [`SEPARATOR`].

use kraft_datum::DatumDecoder;

use super::avro::SEPARATOR;
use super::datum::check;
use crate::avro::prefixed;
use crate::payloads::Sample;

/// Decodes the data with the files `1.proto` and `a.proto`. Returns whether it matches.
///
/// # Panics
/// See [`check`].
pub fn run_proto(input: &[u8]) -> bool {
    run(["1.proto", "a.proto"], input)
}

/// Decodes the data with the files `schemas.json` and `1.json`. Returns whether it matches.
///
/// # Panics
/// See [`check`].
pub fn run_responses(input: &[u8]) -> bool {
    run(["schemas.json", "1.json"], input)
}

fn run(names: [&str; 2], input: &[u8]) -> bool {
    let (files, data) = input.split_at(input.iter().position(|byte| *byte == 0).unwrap_or(input.len()));
    let files = String::from_utf8_lossy(files);
    let mut decoder = DatumDecoder::with_files(names.into_iter().zip(files.split(char::from(SEPARATOR))));
    check(
        &mut decoder,
        &Sample::of(prefixed(1, data.get(1..).unwrap_or_default())),
    )
}

/// Valid inputs for [`run_proto`], which have each kind of statement.
pub const PROTO_SEEDS: [&[u8]; 3] = [
    b"syntax = \"proto3\"; package p.q; import public 'a.proto'; import \"google/protobuf/any.proto\"; option (a.b).c = { d: [1.5e-3] };
    message M { // A comment\n map<string, A> m = 1; optional E e = 0x2 [deprecated = true, (x) = -inf]; google.protobuf.Any any = 3;
    oneof o { .p.q.M.N n = 4; sint32 s = 010; } /* more */ message N { repeated fixed32 f = 1; } reserved 9 to max, 'x';
    enum E { option allow_alias = true; Z = 0; Y = -1; } } service S { rpc R(M) returns (M) {} }\x01package p; message A { optional bytes b = 1; }\
    \0\0\x0a\x05\x0a\x01k\x12\0\x10\0\x1a\x0a\x0a\x04/p.A\x12\x02\x0a\0\x22\x05\x0d\x01\0\0\0\x40\x03",
    b"message M { extensions 100 to 199; repeated group G = 1 { required double d = 1 [default = 1]; } }
    extend M { optional group H = 100 {} }\0\0\x0b\x0c",
    b"edition = \"2024\"; option features.field_presence = IMPLICIT; export message M { M m = 1 [features = { message_encoding: DELIMITED }];
    local enum E { A = 0; } E e = 2; }\0\x03\x0a\x01M\x0b\x0c",
];

/// Valid inputs for [`run_responses`].
pub const RESPONSE_SEEDS: [&[u8]; 3] = [
    br#"[{"subject":":.c:a","version":1,"id":2,"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":0}"}]
    [{"subject":":.c:b","version":1,"id":1,"guid":"de4705cc-e3f1-86a9-3eb1-89ca3ef4e144","schema":"\"F\"",
    "references":[{"name":"F","subject":"a","version":-1}]}]"#,
    b"[{\"subject\":\"a\",\"version\":1,\"id\":2,\"schemaType\":\"PROTOBUF\",\"schema\":\"message A {}\"}]\x01{\"schemaType\":\"PROTOBUF\",
    \"schema\":\"import 'a'; message M { optional A a = 1; }\",\"references\":[{\"name\":\"a\",\"subject\":\"a\",\"version\":1}]}\0\0\x0a\0",
    b"{\"error_code\":401,\"message\":\"Unauthorized\"}\x01\"{\\\"type\\\":\\\"record\\\",\\\"name\\\":\\\"R\\\",\\\"fields\\\":[]}\"",
];
