//! End-to-end tests of Protobuf keys and values in the protocol tree, and of the lines of their records.

use std::fs;
use std::path::Path;

use expect_test::expect;

use crate::harness::tshark::tshark;

fn without_schemas(arguments: &[&str]) -> String {
    let file = tshark().readable_copy(Path::new("captures/records/protobuf.pcap"));
    tshark().run(&[&["-2", "-r", &file], arguments].concat())
}

/// Runs tshark on the recording, with a copy of its schemas in a folder with this name.
fn with_schemas(name: &str, arguments: &[&str]) -> String {
    let folder = tshark().folder(name);
    tshark().folder(&format!("{name}/common"));
    for file in [
        "2.proto",
        "common/address.proto",
        "readings-key.proto",
        "readings-value.proto",
    ] {
        let text = fs::read(format!("captures/records/protobuf.schemas/{file}")).expect("the schema exists");
        tshark().write(&format!("{name}/{file}"), &text);
    }
    without_schemas(&[&["-o", &format!("kraft.schemas:{}", folder.display())], arguments].concat())
}

/// The first and the last line of a record in a tree.
fn record_lines(tree: &str) -> String {
    let lines = Vec::from_iter(tree.lines().map(str::trim).filter(|line| line.starts_with("Record: ")));
    format!("{}\n{}\n", lines[0], lines[lines.len() - 1])
}

#[test]
fn a_filter_finds_a_protobuf_field_with_and_without_a_prefix() {
    for (filter, clients) in [
        (
            r#"kraft.protobuf.field == "customer.home.city=Zürich""#,
            "protobuf-writer\nprotobuf-reader\n",
        ),
        (
            r#"kraft.protobuf.field == "shelves.-1.sku=cup""#,
            "protobuf-writer\nprotobuf-reader\n",
        ),
        (r#"kraft.protobuf == "plant.Sensor""#, "plain-writer\nprotobuf-reader\n"),
        (r#"kraft.protobuf.field == "customer.name=Nobody" or kraft.avro"#, ""),
    ] {
        let found = with_schemas("protobuf-filter", &["-Y", filter, "-Tfields", "-ekraft.client_id"]);
        assert_eq!(found, clients, "{filter}");
    }
}

#[test]
fn the_line_of_a_record_has_its_decoded_content_or_its_schema_id() {
    let arguments = ["-Y", "kraft.request", "-O", "kraft"];
    expect![[r#"
        Record: offset 0, key "order-4711", 254 bytes: {"id":4711,"customer":{"name":"Ann","home":{"street":"1 Main...
        Record: offset 3, key {"site":"south","number":4}, 60 bytes: {"sequence":4,"value":2.5,"unit":"bar","samples":[1,2,3],"de...
    "#]]
    .assert_eq(&record_lines(&with_schemas("protobuf-lines", &arguments)));
    expect![[r#"
        Record: offset 0, key "order-4711", 254 bytes, schema 2: \x00\x08\xe7$\x12\x1e\n\x03Ann\x12\x17\n\t...
        Record: offset 3, key of 9 bytes, 60 bytes: \x08\x03\x15\x00\x00\x80?\x1a\x03bar(\x01(...
    "#]]
    .assert_eq(&record_lines(&without_schemas(&arguments)));
}

#[test]
fn the_tree_marks_the_defaults_that_were_not_sent() {
    let tree = with_schemas("protobuf-tree", &["-Y", "kraft.request", "-O", "kraft"]);
    let from_datum = tree
        .lines()
        .skip_while(|line| !line.ends_with("Protobuf: shop.Category"));
    let datum = from_datum
        .map(str::trim)
        .take_while(|line| !line.starts_with("Headers"));
    expect![[r#"
        Protobuf: shop.Category
        name: "all"
        children: 2 items
        [0]: shop.Category
        name: "drinks"
        children: 1 item
        [0]: shop.Category
        name: "tea"
        [children: 0 items]
        [1]: shop.Category
        name: "cups"
        [children: 0 items]"#]]
    .assert_eq(&Vec::from_iter(datum.take(16)).join("\n"));
}
