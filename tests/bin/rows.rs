//! Tests `kraftshark records -w`, and that the number of threads changes no output.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use data_encoding::BASE64;
use kraft_testing::files::{empty_folder, write_file};
use kraft_testing::secret_places::{self, SECRET};

use crate::harness::command::{run, start};

const SHOP: &str = "captures/records/shop.pcap";

fn stdout_of(arguments: &[&str]) -> Vec<u8> {
    start(arguments).wait_with_output().expect("the command runs").stdout
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[test]
fn the_file_is_private_overwrites_nothing_and_is_what_a_pipe_gets() {
    let path = empty_folder("rows-private").join("rows.pcapng").display().to_string();
    let outcome = run(&["records", SHOP, "-w", &path]);
    let count = run(&["records", SHOP]).stdout.lines().count();
    assert_eq!((outcome.status, &*outcome.stdout), (0, ""));
    assert!(
        outcome.stderr.contains(&format!("Wrote {count} records to {path}")),
        "{outcome:?}"
    );
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    let again = run(&["records", "captures/records/avro.pcap", "-w", &path]);
    assert!(again.status == 2 && again.stderr.contains("exists"), "{again:?}");
    assert_eq!(fs::read(&path).unwrap(), stdout_of(&["records", SHOP, "-w", "-"]));
}

#[test]
fn a_wrong_name_leaves_a_file_only_if_there_are_records() {
    let folder = empty_folder("rows-failed");
    let path = folder.join("rows.pcapng").display().to_string();
    assert_eq!(run(&["records", SHOP, "--topic", "misspelled", "-w", &path]).status, 2);
    assert_eq!(fs::read_dir(folder).unwrap().count(), 0);
    assert_eq!(
        run(&["records", SHOP, "--topic", "orders,misspelled", "-w", &path]).status,
        2
    );
    assert_eq!(
        fs::read(&path).unwrap(),
        stdout_of(&["records", SHOP, "--topic", "orders", "-w", "-"])
    );
}

#[test]
fn the_option_for_schemas_points_to_the_preference() {
    let path = empty_folder("rows-schemas").join("rows.pcapng").display().to_string();
    let schemas = "captures/records/avro.schemas";
    let outcome = run(&[
        "records",
        "captures/records/avro.pcap",
        "--schemas",
        schemas,
        "-w",
        &path,
    ]);
    assert!(
        outcome.stderr.contains(&format!("kraft.schemas to {schemas}")),
        "{outcome:?}"
    );
}

#[test]
fn no_command_takes_rows_for_traffic() {
    let folder = empty_folder("rows-refused");
    let [rows, extract] = ["rows.pcapng", "extract.pcapng"].map(|name| folder.join(name).display().to_string());
    assert_eq!(run(&["records", SHOP, "-w", &rows]).status, 0);
    for command in [
        &[][..],
        &["--json"],
        &["records"],
        &["messages"],
        &["baseline"],
        &["extract", "-w", &extract],
    ] {
        let outcome = run(&[command, &[&rows]].concat());
        assert_eq!((outcome.status, &*outcome.stdout), (2, ""), "{command:?}");
        let mentions = outcome.stderr.matches("a frame for each record of shop.pcap").count();
        assert_eq!(mentions, 1, "{outcome:?}");
    }
    assert_eq!(fs::read_dir(folder).unwrap().count(), 1);
}

#[test]
fn the_secrets_of_the_metadata_log_are_not_in_the_bytes() {
    const LOG: &str = "captures/cluster/__cluster_metadata-0";

    let dump = fs::read_to_string("captures/cluster/tools/dump-log.txt").expect("it is bundled");
    let mut secrets = vec![b"rec-config-secret".to_vec()];
    for key in [r#""salt":""#, r#""storedKey":""#, r#""serverKey":""#] {
        let values = dump.split(key).skip(1).filter_map(|rest| rest.split('"').next());
        secrets.extend(values.map(|value| BASE64.decode(value.as_bytes()).expect("it is base64")));
    }
    let segment = fs::read(format!("{LOG}/00000000000000000000.log")).expect("it is bundled");
    assert!(secrets.len() == 7 && secrets.iter().all(|secret| contains(&segment, secret)));

    let snapshot = format!("{LOG}/00000000000000000131-0000000001.checkpoint");
    for input in [LOG, &snapshot] {
        let rows = stdout_of(&["records", input, "-w", "-"]);
        assert!(contains(&rows, b"ssl.key.password"), "{input}");
        assert!(!secrets.iter().any(|secret| contains(&rows, secret)), "{input}");
    }
}

#[test]
fn no_planted_secret_is_in_the_bytes() {
    let capture = write_file("rows-secret-places.pcap", secret_places::capture());
    let mut frames = 0;
    for selection in [&[][..], &["--topic", "__cluster_metadata"]] {
        let rows = stdout_of(&[&["records", &capture, "-w", "-"], selection].concat());
        frames += rows.windows(12).filter(|window| window == b"kraft_record").count();
        assert!(!contains(&rows, SECRET.as_bytes()), "{selection:?}");
    }
    assert!(frames > 0);
}

#[test]
fn the_number_of_threads_changes_no_output() {
    let avro = [
        "captures/records/avro.pcap",
        "--schemas",
        "captures/records/avro.schemas",
    ];
    let commands = [
        vec!["records", SHOP],
        vec!["records", SHOP, "-w", "-"],
        vec!["records", "--list", "captures/faults/retries-used-up.pcap.zst"],
        [&["records"], &avro[..]].concat(),
        vec!["messages", SHOP],
    ];
    for command in commands {
        let [one, two, many] = ["1", "2", "16"].map(|count| stdout_of(&[&command[..], &["--threads", count]].concat()));
        assert!(one.len() > 1000 && one == two && one == many, "{command:?}");
    }
}
