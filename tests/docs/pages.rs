//! Tests the README and the pages in `docs`: the output of every command, every generated table, links and pictures. Also tests
//! the Wireshark profile.
//!
//! `UPDATE_EXPECT=1 cargo test -- --include-ignored docs` updates outputs and tables. Review the changes before you commit them.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::{env, fs, iter};

use kraft_diagnosis::checks::{all_rules, expert_rules};
use kraft_protocol::schema::{self, FilterSpec, FilterType, MessageSpec, Versions, header};
use kraft_testing::expert_items::{filter, other_expert_items};
use kraft_testing::files::in_repository;

use crate::epan::rows::rows_of;
use crate::harness::tshark::tshark;

/// The title of the dissector's protocol tree.
const PROTOCOL_NAME: &str = "Apache Kafka (KRaft)";
/// The markers before and after a generated table.
const TABLE_START: &str = "<!-- made by tests/docs/pages.rs: ";
const TABLE_END: &str = "<!-- end -->";
const MAX_PICTURE_BYTES: u64 = 150_000;

// Pages.

#[test]
#[ignore = "slow"]
fn the_pages_show_real_output() {
    let should_update = env::var_os("UPDATE_EXPECT").is_some();
    assert!(
        !should_update || env::var_os("CI").is_none(),
        "CI must not update the documentation"
    );
    let mut mismatches = String::new();
    let mut compared = 0;
    for path in pages() {
        let page = read(&path);
        let regenerated = regenerate(&page);
        compared += 1;
        if should_update {
            fs::write(&path, regenerated).expect("a page can be written");
        } else if page != regenerated {
            let same = iter::zip(page.lines(), regenerated.lines())
                .take_while(|(documented, actual)| documented == actual)
                .count();
            let line = |page: &str| page.lines().nth(same).unwrap_or("(its end)").to_owned();
            let documented = line(&page);
            let actual = line(&regenerated);
            let _ = write!(
                mismatches,
                "\n{}:{}\n  documented {documented}\n  actual     {actual}",
                path.display(),
                same + 1
            );
        }
    }
    assert!(compared > 5, "only {compared} pages were read");
    assert!(mismatches.is_empty(), "{mismatches}");
}

/// Returns the Markdown files in the repository root, in `docs` and in `captures`.
fn pages() -> Vec<PathBuf> {
    let folders = [
        in_repository(""),
        in_repository("docs"),
        in_repository("docs/reference"),
        in_repository("docs/development"),
        in_repository("captures"),
    ];
    let files = folders.iter().flat_map(|folder| files(folder));
    files
        .filter(|path| path.extension().is_some_and(|e| e == "md"))
        .collect()
}

#[test]
fn links_in_the_pages_work() {
    let mut missing = Vec::new();
    for page in pages() {
        let text = read(&page);
        let links = text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split_once(')'))
            .map(|(link, _)| link);
        let folder = page.parent().expect("a page should be in a directory");
        for link in links {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                page.clone()
            } else {
                folder.join(file)
            };
            let exists = target.exists() && (anchor.is_empty() || has_anchor(&read(&target), anchor));
            if !link.contains("://") && !exists {
                missing.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

/// Whether a page has a heading to which GitHub gives this anchor.
fn has_anchor(page: &str, anchor: &str) -> bool {
    page.lines().filter(|line| line.starts_with('#')).any(|line| {
        let mut heading = line.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
        heading.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
        heading == anchor
    })
}

/// Covers commands with a placeholder file, and inline options such as `-d tcp.port==29093,kraft`.
#[test]
#[ignore = "slow"]
fn tshark_accepts_each_command_and_option_in_the_text() {
    let capture = readable("captures/faults/problem-duplicate-id.pcap");
    let mut arguments_found = BTreeSet::new();
    for page in pages() {
        let page = read(&page);
        let in_sentences = page.split('`').skip(1).step_by(2);
        let is_option = |text: &&str| {
            ["tshark -", "-d ", "-o ", "-z ", "--disable-"]
                .iter()
                .any(|o| text.starts_with(o))
        };
        let in_blocks = page.lines().map(str::trim);
        let texts = in_sentences
            .chain(in_blocks.filter(|line| line.starts_with("tshark -")))
            .filter(is_option);
        // Skip templates.
        let texts = texts.filter(|text| !["NAME", "...", "\n"].iter().any(|part| text.contains(part)));
        // Strip pipes and redirections.
        let texts = texts.filter_map(|text| text.split(" | ").next()?.split(" > ").next());
        arguments_found.extend(texts.map(|text| text.trim_start_matches("tshark ").replace("FILTER", "kraft")));
    }
    for text in &arguments_found {
        let text = text.replace("kafka.pcap", &capture).replace("FILE", &capture);
        let file: &[&str] = if text.contains("-r ") { &[] } else { &["-r", &capture] };
        let arguments = [file, &text.split(' ').collect::<Vec<_>>()].concat();
        assert!(!tshark().run(&arguments).is_empty(), "tshark {text} prints nothing");
    }
    assert!(arguments_found.len() > 10, "{arguments_found:?}");
}

/// The rows of the page have the form `| [question](capture) | filter |`.
#[test]
#[ignore = "slow"]
fn each_example_filter_matches_in_its_linked_capture() {
    let page = read(&in_repository("docs/wireshark.md"));
    let rows = page
        .lines()
        .filter_map(|line| line.strip_prefix("| [")?.strip_suffix("` |")?.split_once(") | `"));
    let mut checked = 0;
    for (question, filter) in rows {
        let (question, capture) = question.split_once("](../").expect("a question links to a capture");
        let found = tshark().run(&["-2", "-r", &readable(capture), "-Y", filter]);
        assert!(!found.is_empty(), "{question} {filter} finds nothing in {capture}");
        checked += 1;
    }
    assert_eq!(checked, 21, "the number of questions");
}

#[test]
fn pictures_are_small_and_described() {
    let text: String = pages().iter().map(|page| read(page)).collect();
    for picture in files(&in_repository("docs/images")) {
        let name = picture.file_name().expect("a picture has a name").to_string_lossy();
        let size = fs::metadata(&picture).expect("a picture can be looked at").len();
        assert!(text.contains(&format!("](images/{name})")), "no page shows {name}");
        assert!(
            size < MAX_PICTURE_BYTES,
            "{name} has {size} bytes, more than {MAX_PICTURE_BYTES}"
        );
    }
}

/// Returns the page with all command outputs and tables regenerated.
fn regenerate(page: &str) -> String {
    let mut out = String::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let _ = writeln!(out, "{line}");
        if line == "```console" {
            let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            commands(&block, &mut out);
            out.push_str("```\n");
        } else if let Some(name) = line
            .strip_prefix(TABLE_START)
            .and_then(|rest| rest.strip_suffix(" -->"))
        {
            // Skip the old table.
            lines.find(|line| *line == TABLE_END);
            match name {
                "preferences" => preferences(&mut out),
                "fields" => fields(&mut out),
                _ => panic!("no table is called {name}"),
            }
            let _ = writeln!(out, "{TABLE_END}");
        }
    }
    out
}

/// Writes each command with its output. An output that the page ends with `...` keeps its number of lines.
fn commands(block: &[&str], out: &mut String) {
    for part in block.join("\n").split("$ ").skip(1) {
        let (command, shown) = part.split_once('\n').unwrap_or((part, ""));
        let _ = writeln!(out, "$ {command}");
        let printed = printed(command);
        match shown.lines().position(|line| line == "...") {
            Some(lines) => {
                for line in printed.lines().take(lines) {
                    let _ = writeln!(out, "{line}");
                }
                out.push_str("...\n");
            }
            None => out.push_str(&printed),
        }
    }
}

/// Runs a command in a shell and returns its output, or only the Kafka trees if it has `-O`.
///
/// All commands share a directory, so they can read the files of earlier ones.
fn printed(command: &str) -> String {
    let folder = tshark().folder("pages");
    for path in command
        .split([' ', '\'', ':', ';'])
        .filter(|word| word.starts_with("captures/"))
    {
        copy_for_commands(path);
    }
    let line = format!(
        "cd '{}' && PATH='{}':$PATH && {command}",
        folder.display(),
        tshark().commands().display()
    );
    let (text, _) = tshark().output_under(&["sh", "-c", &line], &[]);
    let is_silent = !["tshark", "kraftshark"]
        .iter()
        .any(|program| command.starts_with(program))
        || command.contains(" -w ")
        || command.contains(" > ");
    assert!(is_silent || !text.trim().is_empty(), "{command} prints nothing");
    if !command.contains(" -O ") {
        return text
            .lines()
            .fold(String::new(), |out, line| out + line.trim_end() + "\n");
    }
    let trees = text
        .split("\n\n")
        .filter_map(|packet| packet.find(PROTOCOL_NAME).map(|at| packet[at..].trim_end()));
    trees
        .flat_map(|tree| tree.lines().chain([""]))
        .collect::<Vec<_>>()
        .join("\n")
}

/// Copies a file or folder of the repository to the directory of the commands.
fn copy_for_commands(path: &str) {
    let source = in_repository(path);
    if source.is_dir() {
        for entry in fs::read_dir(source).expect("the folder can be listed") {
            let name = entry.expect("the folder can be listed").file_name();
            copy_for_commands(&format!("{path}/{}", name.to_string_lossy()));
        }
        return;
    }
    let (place, _) = path.rsplit_once('/').expect("the path should have a directory");
    tshark().folder(&format!("pages/{place}"));
    tshark().write(
        &format!("pages/{path}"),
        &fs::read(source).expect("the file can be read"),
    );
}

fn readable(capture: &str) -> String {
    tshark().readable_copy(&in_repository(capture))
}

// Generated tables.

fn row(out: &mut String, cells: &[&str]) {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    let _ = writeln!(out, "| {} |", cells.join(" | "));
}

fn header_row(out: &mut String, cells: &[&str]) {
    row(out, cells);
    row(out, &vec!["---"; cells.len()]);
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

/// Writes the table of preferences. tshark does not list the Decode As preferences, so they are hard-coded.
fn preferences(out: &mut String) {
    header_row(out, &["name", "default", "description"]);
    row(
        out,
        &[
            "`kraft.tcp.port`",
            "9093",
            "The ports of your KRaft controllers, to which the diagnosis applies other rules than to brokers. *Decode As* adds to this list. For a broker's port, prefer `kraft.broker_ports`.",
        ],
    );
    row(
        out,
        &[
            "`kraft.tls.port`",
            "9093",
            "Ports on which TLS is [assumed to carry Kafka](tls.md#what-can-i-see-without-the-keys), even without keys.",
        ],
    );
    let text = tshark().run(&["-G", "defaultprefs"]);
    let mut about = Vec::new();
    for line in text.lines() {
        if let Some((name, value)) = line.strip_prefix("#kraft.").and_then(|line| line.split_once(": ")) {
            // The last comment line above a preference describes its type.
            row(
                out,
                &[
                    &code(&format!("kraft.{name}")),
                    value,
                    about.split_last().map_or("", |(_, rest)| rest[0]),
                ],
            );
        }
        match line.strip_prefix("# ") {
            Some(line) => about.push(line),
            None => about.clear(),
        }
    }
}

/// Writes the field reference: headers and records, each API, metadata records and other messages, then generated
/// fields. A field is listed in every section that has it.
fn fields(out: &mut String) {
    let framing: Vec<_> = schema::MESSAGES
        .iter()
        .filter(|message| header::is_framing(message.id))
        .map(|m| ("", *m))
        .collect();
    section("Headers and records", &framing, out);
    for api in &schema::APIS {
        let title = format!("{} ({})", api.name, api.request.key);
        section(&title, &[("request ", api.request), ("response ", api.response)], out);
    }
    let is_api_message =
        |message: &MessageSpec| ["Request", "Response"].iter().any(|end| message.name().ends_with(end));
    for message in schema::MESSAGES
        .iter()
        .filter(|m| !header::is_framing(m.id) && !is_api_message(m))
    {
        let number = if message.key < 0 {
            String::new()
        } else if schema::metadata_record(message.key) != Some(message) {
            format!(" (coordinator record {})", message.key)
        } else {
            format!(" (metadata record {})", message.key)
        };
        section(&format!("{}{number}", message.name()), &[("", *message)], out);
    }
    let _ = writeln!(out, "\n## Generated\n");
    header_row(out, &["name", "type", "description"]);
    let last_on_wire = schema::FIELDS
        .iter()
        .filter_map(|field| field.filter)
        .max()
        .expect("there are fields");
    let (on_wire, generated) = schema::FILTERS.split_at(last_on_wire.index() + 1);
    for filter in on_wire {
        let name = filter.name.to_string_lossy();
        assert!(out.contains(&format!("| `{name}` |")), "{name} is in no section");
    }
    let mut generated = Vec::from_iter(generated);
    generated.sort_by_key(|filter| filter.name);
    for filter in generated {
        let name = code(&filter.name.to_string_lossy());
        row(out, &[&name, &kind(filter), &filter.description.to_string_lossy()]);
    }
}

/// Writes a section with the filter name, type, versions and meaning of each field of the messages.
fn section(title: &str, messages: &[(&str, &MessageSpec)], out: &mut String) {
    let mut rows: Vec<(&FilterSpec, &str, Vec<String>)> = Vec::new();
    for (direction, message) in messages {
        for (ord, field) in (0..).zip(message.fields()) {
            // An element has the meaning of its array.
            let meaning = schema::description(message.field_id(ord));
            let Some(filter) = field.filter() else { continue };
            let place = format!("{direction}{}", versions(field.versions, message.versions));
            match rows
                .iter_mut()
                .find(|(known, text, _)| known.name == filter.name && *text == meaning)
            {
                Some((.., places)) if places.contains(&place) => {}
                Some((.., places)) => places.push(place),
                None => rows.push((filter, meaning, vec![place])),
            }
        }
    }
    let _ = writeln!(out, "\n## {title}\n");
    if rows.is_empty() {
        let _ = writeln!(out, "No fields of its own.");
        return;
    }
    header_row(out, &["name", "type", "messages", "meaning"]);
    for (filter, meaning, places) in rows {
        row(
            out,
            &[
                &code(filter.name.to_str().expect("names are ASCII")),
                &kind(filter),
                &places.join(", "),
                meaning,
            ],
        );
    }
}

/// Formats the versions of a message that have a field, such as `v1-v3` or `v2+`.
fn versions(field: Versions, message: Versions) -> String {
    let first = field.first.max(message.first);
    let last = field.last.min(message.last);
    if last == message.last {
        format!("v{first}+")
    } else {
        format!("v{first}-v{last}")
    }
}

/// Returns the documented type of a field.
fn kind(filter: &FilterSpec) -> String {
    let kind = match filter.filter_type {
        FilterType::None => "none",
        FilterType::Bool => "boolean",
        FilterType::Int8 => "int8",
        FilterType::Int16 => "int16",
        FilterType::Uint16 => "uint16",
        FilterType::Int32 => "int32",
        FilterType::Uint32 | FilterType::Crc => "uint32",
        FilterType::Int64 => "int64",
        FilterType::Float64 => "double",
        FilterType::Uuid => "UUID",
        FilterType::String => "string",
        FilterType::Bytes => "bytes",
        FilterType::Frame => "frame number",
        FilterType::Duration => "time",
    };
    let named = if filter.names.all().next().is_some() {
        ", named"
    } else {
        ""
    };
    format!("{kind}{named}")
}

/// Returns the filter names that the plugin has registered.
fn registered() -> BTreeSet<String> {
    let text = tshark().run(&["-G", "fields"]);
    let fields = text.lines().map(|line| line.split('\t').collect::<Vec<_>>());
    let ours = fields.filter(|columns| columns[0] == "F" && columns.get(4) == Some(&"kraft"));
    ours.map(|columns| columns[2].to_owned()).collect()
}

// The profile.

/// Captures in which every coloring rule and every filter button of the profile has something to show.
const PROFILE_CAPTURES: [&str; 6] = [
    "faults/errors-v4.pcap",
    "faults/clients-broker-cut-off.pcap",
    "faults/clients-deleted-offset.pcap",
    "faults/problem-no-authority.pcap",
    "faults/problem-old-broker.pcap",
    "malformed/malformed-null.pcap",
];

#[test]
#[ignore = "slow"]
fn the_profile_has_columns_for_client_topic_and_response_time() {
    let text = in_profile(
        "faults/problem-old-broker.pcap",
        &["-2", "-Y", "kraft.api_key == 62", "-T", "tabs"],
    );
    let lines: Vec<Vec<&str>> = text
        .lines()
        .map(|line| line.split('\t').map(str::trim).collect())
        .collect();
    let line = |frame: &str| {
        lines
            .iter()
            .find(|columns| columns[0] == frame)
            .expect("a registration")
    };
    let ours = |frame| line(frame)[line(frame).len() - 4..].to_vec();
    let request = "[Problem 1] BrokerRegistration v3 Request, broker 2, cluster FG7wh_aHR3--sFBlvgMVSw, \
                   INTERNAL://127.0.0.1:19093 (PLAINTEXT) and 1 more listener";
    assert_eq!(ours("107"), ["2", "", "", request]);
    let response = "[Problem 1] BrokerRegistration v3 Response, UNSUPPORTED_VERSION (35): the broker supports metadata.version 1-19, but \
                    the finalized level is 21 (3.9-IV0)";
    assert_eq!(ours("108"), ["2", "", "3", response]);
    let text = in_profile(
        "faults/report-poison-pill.pcap",
        &["-Y", "frame.number == 67", "-T", "tabs"],
    );
    assert!(text.contains("\tconsumer-pill-1\tpill\t"), "{text}");
}

#[test]
#[ignore = "slow"]
fn the_hidden_columns_of_the_profile_have_ports_broker_and_group() {
    let with_all_columns = |capture, filter| in_profile(capture, &["-o", "gui.column.hidden:", "-Y", filter, "-Ttabs"]);
    let text = with_all_columns("faults/problem-old-broker.pcap", "frame.number == 107");
    assert!(
        text.contains(",9093\t2\t2\t\t\t\tBrokerRegistration v3 Request"),
        "{text}"
    );
    let text = with_all_columns("faults/report-poison-pill.pcap", "frame.number == 67");
    assert!(text.contains("\tconsumer-pill-1\tpill\tpill\t"), "{text}");
}

/// Each column needs an explicit width in the profile, because Wireshark's default truncates its contents.
#[test]
fn the_profile_leaves_room_for_the_info_column() {
    const SCREEN_WIDTH: u32 = 1440;
    /// What remains beside whole IPv4 addresses, Protocol and Length: about 80 characters.
    const INFO_WIDTH: u32 = 625;
    let columns = read(&profile().join("preferences"));
    let widths = read(&profile().join("recent"));
    let formats = columns
        .lines()
        .filter_map(|line| line.strip_prefix('\t')?.split('"').nth(3));
    let hidden = columns
        .lines()
        .find(|line| line.starts_with("gui.column.hidden:"))
        .unwrap_or_default();
    let widths = formats
        .filter(|format| *format != "%i" && !hidden.contains(format))
        .map(|format| {
            let format = format.trim_end_matches(":0:R").trim_end_matches(":1:R");
            let line = widths
                .lines()
                .find(|line| line.trim_start_matches(['\t', '"']).starts_with(format));
            let width = line.and_then(|line| line.rsplit_once(' ')?.1.trim_end_matches(',').parse::<u32>().ok());
            width.unwrap_or_else(|| panic!("{format} has no width"))
        });
    let taken: u32 = widths.sum();
    assert_eq!(taken, SCREEN_WIDTH - INFO_WIDTH, "pixels left of Info");
}

#[test]
#[ignore = "slow"]
fn each_coloring_rule_of_the_profile_colors_something() {
    let rules = read(&profile().join("colorfilters"));
    let rules: BTreeSet<&str> = rules
        .lines()
        .filter_map(|line| line.strip_prefix('@')?.split('@').next())
        .collect();
    let options = ["-2", "--color", "-T", "fields", "-e", "frame.coloring_rule.name"];
    let mut used: String = PROFILE_CAPTURES
        .iter()
        .map(|capture| in_profile(capture, &options))
        .collect();
    for capture in ["retries-used-up.pcap.zst", "symptom-retry-duplicates.pcap"] {
        let rows = rows_of(&format!("colored-{capture}"), &[&format!("captures/faults/{capture}")]);
        used += &tshark().run(&[&["-C", "KRaft", "-r", &rows], &options[..]].concat());
    }
    let used: BTreeSet<&str> = used.lines().filter(|name| !name.is_empty()).collect();
    assert_eq!(used, rules);
}

#[test]
#[ignore = "slow"]
fn a_malformed_message_is_red_without_the_diagnosis() {
    let options = [
        "--color",
        "-Y",
        "_ws.malformed",
        "-Tfields",
        "-eframe.coloring_rule.name",
    ];
    for capture in ["size-prefix", "truncated-response"] {
        let used = in_profile(&format!("malformed/malformed-{capture}.pcap"), &options);
        let used: BTreeSet<&str> = used.lines().collect();
        assert_eq!(used, ["KRaft: malformed"].into(), "{capture}");
    }
}

#[test]
#[ignore = "slow"]
fn the_error_codes_of_a_healthy_cluster_are_not_red() {
    let options = [
        "-2",
        "--color",
        "-Y",
        "kraft.error",
        "-Tfields",
        "-eframe.coloring_rule.name",
    ];
    let used = in_profile("healthy/rolling-restart-kafka-4.4.pcap", &options);
    let used: BTreeSet<&str> = used.lines().collect();
    assert_eq!(used, ["KRaft: error code"].into());
}

#[test]
#[ignore = "slow"]
fn each_filter_button_and_each_graph_of_the_profile_finds_something() {
    let lines = ["dfilter_buttons", "io_graphs"]
        .map(|file| read(&profile().join(file)))
        .concat();
    for line in lines.lines().filter(|line| line.starts_with('"')) {
        let values: Vec<String> = line.trim_matches('"').split("\",\"").map(unescaped).collect();
        let [_, label, filter, ..] = &values[..] else {
            panic!("{line}")
        };
        // Field references need a selected packet, which only the GUI has. tshark at least rejects an invalid filter.
        if filter.contains("${") {
            assert_eq!(
                in_profile("faults/report-poison-pill.pcap", &["-Y", filter]),
                "",
                "{label}"
            );
        }
        let filter = filter.split_once(" == ${").map_or(&**filter, |(field, _)| field);
        let mut captures = PROFILE_CAPTURES.iter().chain(&["faults/report-poison-pill.pcap"]);
        assert!(
            captures.any(|capture| !in_profile(capture, &["-2", "-Y", filter]).is_empty()),
            "{label} finds nothing"
        );
    }
}

/// Unescapes a UAT value as Wireshark does (`uat_load.l`). A quote can only be written as `\x22`: a backslash before a
/// quote ends the line.
fn unescaped(value: &str) -> String {
    assert!(
        !value.contains('"') && !value.contains("\\\""),
        "{value}: Wireshark does not read a quote like this"
    );
    value.replace("\\x22", "\"")
}

fn profile() -> PathBuf {
    in_repository("packaging/profile/KRaft")
}

/// Lets tshark find the profile KRaft.
pub(crate) fn install_profile() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let folder = tshark().folder(".config/wireshark/profiles/KRaft");
        for part in files(&profile()) {
            fs::copy(&part, folder.join(part.file_name().expect("a file has a name")))
                .expect("a profile can be copied");
        }
    });
}

/// Runs tshark on a capture with the profile, and returns its output.
fn in_profile(capture: &str, arguments: &[&str]) -> String {
    install_profile();
    tshark().run(
        &[
            &["-C", "KRaft", "-r", &readable(&format!("captures/{capture}"))],
            arguments,
        ]
        .concat(),
    )
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the files in a directory, sorted.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.expect("a folder can be listed").path())
        .collect();
    files.retain(|path| path.is_file());
    files.sort();
    files
}

/// The names of all rules, and of the other expert items.
fn rule_names() -> BTreeSet<&'static str> {
    let rules = all_rules().map(|rule| &rule.info);
    rules.chain(other_expert_items()).map(|info| info.name).collect()
}

#[test]
#[ignore = "slow"]
fn the_reference_of_the_rules_has_the_expert_filters_that_wireshark_has() {
    let rules = expert_rules().map(|rule| &rule.info);
    let documented: BTreeSet<String> = rules.chain(other_expert_items()).map(filter).collect();
    let mut in_wireshark = registered();
    in_wireshark.retain(|name| name.starts_with("kraft.expert."));
    assert_eq!(in_wireshark, documented);
}

#[test]
fn no_two_findings_have_names_that_differ_by_a_letter() {
    let mut owners = std::collections::BTreeMap::new();
    for name in rule_names() {
        let shorter = (0..name.len()).map(|at| [&name[..at], &name[at + 1..]].concat());
        for near in shorter.chain([name.to_owned()]) {
            assert_eq!(*owners.entry(near).or_insert(name), name);
        }
    }
}
