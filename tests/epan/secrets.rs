//! Tests that tshark shows and exports no secret, in any form of output.

use data_encoding::HEXLOWER;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::secret_configs::{PASSWORD, SIZE, alter_configs, create_topics, with_unknown_version};
use kraft_testing::secret_places::{capture, find_leak};

use crate::harness::tshark::{statistics, tshark};

#[test]
fn wireshark_shows_and_exports_no_password() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(51_515, 9093);
    for bytes in [
        alter_configs(0),
        alter_configs(1),
        create_topics(),
        with_unknown_version(),
    ] {
        writer.send(&mut connection, End::Client, &bytes);
    }
    let file = tshark().write("passwords.pcap", &writer.finish());
    for output in [
        &["-V", "-O", "kraft"][..],
        &["-T", "fields", "-e", "kraft.config.value", "-e", "_ws.col.Info"],
    ] {
        let text = tshark().run(&[&["-r", &file, "-Y", "kraft"], output].concat());
        assert!(text.contains(SIZE), "{text}");
        assert!(!text.contains(PASSWORD), "{text}");
    }
    let text = tshark().run(&["-r", &file, "-T", "pdml"]);
    let is_plugin_item = |line: &&str| line.contains("name=\"kraft");
    let shown: String = text.lines().filter(is_plugin_item).collect();
    assert!(shown.contains(SIZE) && !shown.contains(PASSWORD), "{shown}");
    assert!(!shown.contains(&HEXLOWER.encode(PASSWORD.as_bytes())), "{shown}");
    let hidden = |name: &str| {
        let begins = format!("name=\"{name}\"");
        shown.split("<field ").filter(move |field| field.starts_with(&begins))
    };
    let counts = ["kraft.secret", "kraft.undecoded"].map(|name| hidden(name).count());
    assert_eq!(counts, [3, 1], "{shown}");
    assert!(
        hidden("kraft.secret").all(|field| field.contains("value=\"\"")),
        "{shown}"
    );
    assert!(
        hidden("kraft.undecoded").all(|field| field.contains("show=\"\"")),
        "{shown}"
    );
}

/// Wireshark always shows the raw packet bytes. This test covers only the items that the plugin adds.
#[test]
fn wireshark_shows_and_exports_no_secret() {
    let file = tshark().write("secret-places.pcap", &capture());
    let fields = tshark().run(&["-G", "fields"]);
    let names = fields
        .lines()
        .filter_map(|line| line.split('\t').nth(2).filter(|name| name.starts_with("kraft")));
    let names: Vec<&str> = names.flat_map(|name| ["-e", name]).collect();
    let tables = statistics();
    let tables: Vec<&str> = tables.iter().map(String::as_str).collect();
    let outputs = [
        vec!["-V", "-O", "kraft"],
        vec!["-2", "-V", "-O", "kraft"],
        vec!["-o", "kraft.analyze:FALSE", "-V", "-O", "kraft"],
        [
            &["-T", "fields", "-e", "_ws.col.Info", "-e", "_ws.expert.message"],
            &names[..],
        ]
        .concat(),
        vec!["-T", "json", "-J", "kraft"],
        vec!["-T", "ek", "-J", "kraft"],
        vec!["-T", "pdml", "-J", "kraft"],
        vec!["-2", "-T", "pdml", "-J", "kraft"],
        [&["-q", "-z", "kraft,json"], &tables[..]].concat(),
    ];
    for output in outputs {
        let text = tshark().run(&[&["-r", &file], &output[..]].concat());
        // `-J` does not apply to Wireshark's item `data`, for bytes that no dissector has taken.
        let is_of_wireshark = |line: &str| output.contains(&"pdml") && line.contains("<field name=\"data\"");
        let text = Vec::from_iter(text.lines().filter(|line| !is_of_wireshark(line))).join("\n");
        let is_tree = output.contains(&"-V");
        assert!(
            !is_tree || text.matches("bytes, not shown").count() > 1000,
            "little is decoded:\n{text}"
        );
        assert!(
            text.contains("Fetch") || text.contains("kraft"),
            "{output:?} shows nothing: {text}"
        );
        assert_eq!(find_leak(&text), None, "{output:?}");
    }
}

#[test]
fn wireshark_shows_no_password_that_a_server_repeats() {
    let mut writer = CaptureWriter::new();
    for (port, value) in [(51_515, PASSWORD), (51_516, SIZE)] {
        let mut connection = writer.open(port, 9093);
        writer.send(&mut connection, End::Client, &alter_configs(0));
        let text = format!("Policy refuses the request for configuration {value}");
        // Correlation ID, throttle time, one resource with error 44, its error message, broker 3.
        let head = [0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 44, 0, text.len() as u8];
        let response = [&head[..], text.as_bytes(), &[4, 0, 1, b'3']].concat();
        writer.send(
            &mut connection,
            End::Server,
            &[&(response.len() as u32).to_be_bytes()[..], &response].concat(),
        );
    }
    let file = tshark().write("echoes.pcap", &writer.finish());
    let report_options = ["-q", "-z", "kraft,report,verbose", "-z", "expert"];
    for output in [
        &[][..],
        &["-V"],
        &["-2", "-V"],
        &["-T", "fields", "-e", "kraft.error_message"],
        &report_options,
    ] {
        let text = tshark().run(&[&["-r", &file], output].concat());
        assert!(text.contains(SIZE) && !text.contains(PASSWORD), "{output:?}: {text}");
    }
}

#[test]
fn the_raw_bytes_of_items_have_no_secret() {
    let file = tshark().write("raw-secrets.pcap", &capture());
    let text = tshark().run(&["-r", &file, "-Y", "kraft", "-T", "ek", "-x"]);
    let mut leaks_of_tcp = 0;
    for line in text.lines().filter(|line| line.contains("kraft_raw")) {
        let (of_wireshark, rest) = line.split_once("\"kraft_raw\"").expect("the protocol has raw bytes");
        // Wireshark 5.0 prints the protocols in reverse alphabetical order, so IP and the whole frame follow ours.
        let of_plugin = rest.split_once("\"ip_raw\"").map_or(rest, |(own, _)| own);
        leaks_of_tcp += usize::from(find_leak(of_wireshark).is_some());
        assert_eq!(find_leak(of_plugin), None);
    }
    assert!(leaks_of_tcp > 900, "{leaks_of_tcp}");
}
