//! Tests the README and the pages in `docs`: the output of every command, every generated table, links and pictures. Also tests
//! the Wireshark profile.
//!
//! `UPDATE_EXPECT=1 cargo test docs` updates outputs and tables. Review the changes before you commit them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::{env, fs, iter};

use kraft::internals::bytes::expert::ExpertInfo;
use kraft::internals::bytes::expert::{ExpertGroup, Severity};
use kraft::internals::bytes::fault;
use kraft::internals::report::entry::{Entry, strip_prefixes};
use kraft::internals::schema::model::FilterSpec;
use kraft::internals::schema::{self, FilterType, MessageSpec, Versions, header};

use super::report::read_back;
use crate::rules::pairs;
use crate::support::corpus::{self, captures, name};
use crate::support::dissection::{DissectedCapture, dissect_capture};
use crate::support::expert_items::{connection_expert_items, pdu_expert_items};
use crate::support::tshark::tshark;

/// What the dissector calls itself in the tree.
const OURS: &str = "Apache Kafka (KRaft)";
/// Stands before a table that is written here, and behind it.
const MADE: &str = "<!-- made by tests/plugin/docs.rs: ";
const END: &str = "<!-- end -->";
/// Bytes that a picture may have.
const PICTURE: u64 = 150_000;

// The page.

#[test]
fn the_pages_show_real_output() {
    let is_bless = env::var_os("UPDATE_EXPECT").is_some();
    assert!(
        !is_bless || env::var_os("CI").is_none(),
        "texts are blessed by people, not by CI"
    );
    let mut wrong = String::new();
    let mut compared = 0;
    for path in pages() {
        let page = read(&path);
        let now = as_it_is(&page);
        compared += 1;
        if is_bless {
            fs::write(&path, now).expect("a page can be written");
        } else if page != now {
            let same = iter::zip(page.lines(), now.lines())
                .take_while(|(says, is)| says == is)
                .count();
            let line = |page: &str| page.lines().nth(same).unwrap_or("(its end)").to_owned();
            let says = line(&page);
            let is = line(&now);
            let _ = write!(wrong, "\n{}:{}\n  says {says}\n  is   {is}", path.display(), same + 1);
        }
    }
    assert!(compared > 5, "only {compared} pages were read");
    assert!(wrong.is_empty(), "{wrong}");
}

/// The README, and all that lies in `docs`.
fn pages() -> Vec<PathBuf> {
    let folders = [root(), root().join("docs")];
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
        let folder = page.parent().expect("a page lies in a folder");
        missing.extend(
            links
                .filter(|link| {
                    !link.contains("://") && !folder.join(link.split('#').next().unwrap_or_default()).exists()
                })
                .map(|link| format!("{}: {link}", page.display())),
        );
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

/// Commands for a capture of the reader's own, and options that a sentence names: `-d tcp.port==29093,kraft`.
#[test]
fn tshark_accepts_each_command_and_option_in_the_text() {
    let capture = readable("captures/ok/problem-duplicate-id.pcap");
    let mut asked = BTreeSet::new();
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
        // These stand for many.
        let texts = texts.filter(|text| !["NAME", "...", "\n"].iter().any(|part| text.contains(part)));
        // What a shell does with the output is not tshark's.
        let texts = texts.filter_map(|text| text.split(" | ").next()?.split(" > ").next());
        asked.extend(texts.map(|text| text.trim_start_matches("tshark ").replace("FILTER", "kraft")));
    }
    for text in &asked {
        let text = text
            .replace("kraft.pcap", &capture)
            .replace("FILE", &capture)
            .replace("\"$file\"", &capture);
        let file: &[&str] = if text.contains("-r ") { &[] } else { &["-r", &capture] };
        let arguments = [file, &text.split(' ').collect::<Vec<_>>()].concat();
        assert!(!tshark().run(&arguments).is_empty(), "tshark {text} prints nothing");
    }
    assert!(asked.len() > 10, "{asked:?}");
}

/// `| [question](capture) | filter |`
#[test]
fn each_question_is_answered_in_the_capture_that_it_links_to() {
    let page = read(&root().join("docs/questions.md"));
    let rows = page
        .lines()
        .filter_map(|line| line.strip_prefix("| [")?.strip_suffix("` |")?.split_once(") | `"));
    let mut asked = 0;
    for (question, filter) in rows {
        let (question, capture) = question.split_once("](../").expect("a question links to a capture");
        let found = tshark().run(&["-2", "-r", &readable(capture), "-Y", filter]);
        assert!(!found.is_empty(), "{question} {filter} finds nothing in {capture}");
        asked += 1;
    }
    assert!(asked > 30, "only {asked} questions");
}

#[test]
fn pictures_are_small_and_described() {
    let told = read(&root().join("docs/screens.md"));
    for picture in files(&root().join("docs/images")) {
        let name = picture.file_name().expect("a picture has a name").to_string_lossy();
        let size = fs::metadata(&picture).expect("a picture can be looked at").len();
        assert!(
            told.contains(&format!("](images/{name})")),
            "docs/screens.md does not show {name}"
        );
        assert!(size < PICTURE, "{name} has {size} bytes, more than {PICTURE}");
    }
}

/// The page with all outputs and tables as they are now.
fn as_it_is(page: &str) -> String {
    let mut out = String::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let _ = writeln!(out, "{line}");
        if line == "```console" {
            let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            commands(&block, &mut out);
            out.push_str("```\n");
        } else if let Some(name) = line.strip_prefix(MADE).and_then(|rest| rest.strip_suffix(" -->")) {
            lines.by_ref().take_while(|line| *line != END).for_each(drop);
            match name {
                "preferences" => preferences(&mut out),
                "fields" => fields(&mut out),
                "findings" => findings(&mut out),
                "conclusions" => conclusions(&mut out),
                _ => panic!("no table is called {name}"),
            }
            let _ = writeln!(out, "{END}");
        }
    }
    out
}

/// Commands with what they print. If a page ends an output with `...`, it shows only that many lines.
fn commands(block: &[&str], out: &mut String) {
    for part in block.join("\n").split("$ ").skip(1) {
        let (command, shown) = part.split_once('\n').unwrap_or((part, ""));
        let _ = writeln!(out, "$ {command}");
        let printed = printed(command);
        match shown.lines().position(|line| line == "...") {
            Some(lines) => {
                printed.lines().take(lines).for_each(|line| _ = writeln!(out, "{line}"));
                out.push_str("...\n");
            }
            None => out.push_str(&printed),
        }
    }
}

/// What a shell prints for a command. The files that earlier commands wrote are still there. Of a tree (`-O`) only our part.
fn printed(command: &str) -> String {
    let folder = tshark().folder("pages");
    for capture in command.split([' ', '\'']).filter(|word| word.starts_with("captures/")) {
        let (place, _) = capture.rsplit_once('/').expect("it has a folder");
        tshark().folder(&format!("pages/{place}"));
        tshark().write(
            &format!("pages/{capture}"),
            &fs::read(root().join(capture)).expect("a capture can be read"),
        );
    }
    let line = format!(
        "cd '{}' && PATH='{}':$PATH && {command}",
        folder.display(),
        tshark().commands().display()
    );
    let (text, _) = tshark().output_under(&["sh", "-c", &line], &[]);
    let is_silent = !["tshark", "kraftshark"].iter().any(|it| command.starts_with(it))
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
        .filter_map(|packet| packet.find(OURS).map(|at| packet[at..].trim_end()));
    trees
        .flat_map(|tree| tree.lines().chain([""]))
        .collect::<Vec<_>>()
        .join("\n")
}

fn readable(capture: &str) -> String {
    tshark().readable_copy(&root().join(capture))
}

// Its tables.

fn row(out: &mut String, cells: &[&str]) {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    let _ = writeln!(out, "| {} |", cells.join(" | "));
}

fn head(out: &mut String, cells: &[&str]) {
    row(out, cells);
    row(out, &vec!["---"; cells.len()]);
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

/// The preferences as Wireshark knows them. Those that Decode As keeps are in no list of tshark's.
fn preferences(out: &mut String) {
    head(out, &["name", "default", "description"]);
    row(
        out,
        &[
            "`kraft.tcp.port`",
            "9093",
            "TCP ports of your controllers. Needed for connections whose start was not captured",
        ],
    );
    row(
        out,
        &[
            "`kraft.tls.port`",
            "9093",
            "Ports at which TLS is taken for Kafka's, besides 9092, 9094, 9096, 9098 and those of the controllers",
        ],
    );
    let text = tshark().run(&["-G", "defaultprefs"]);
    let mut about = Vec::new();
    for line in text.lines() {
        if let Some((name, value)) = line.strip_prefix("#kraft.").and_then(|line| line.split_once(": ")) {
            // The last line above tells the type.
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

/// All fields: what stands around messages, then by API, by metadata record and by other message; then those that are made of a
/// whole conversation. A name stands in each section that has it.
fn fields(out: &mut String) {
    let mut registered = registered();
    registered.retain(|name, _| !name.starts_with("kraft.expert."));
    let around: Vec<_> = schema::MESSAGES
        .iter()
        .filter(|message| header::is_framing(message.id))
        .map(|m| ("", *m))
        .collect();
    section("Headers and records", &around, out);
    for api in &schema::APIS {
        let title = format!("{} ({})", api.name, api.request.key);
        section(&title, &[("request ", api.request), ("response ", api.response)], out);
    }
    let is_of_api = |message: &MessageSpec| ["Request", "Response"].iter().any(|end| message.name().ends_with(end));
    for message in schema::MESSAGES
        .iter()
        .filter(|m| !header::is_framing(m.id) && !is_of_api(m))
    {
        let number = if message.key < 0 {
            String::new()
        } else {
            format!(" (metadata record {})", message.key)
        };
        section(&format!("{}{number}", message.name()), &[("", *message)], out);
    }
    for filter in &schema::FILTERS {
        let name = filter.name.to_str().expect("names are ASCII");
        assert!(out.contains(&format!("| `{name}` |")), "{name} is in no section");
        registered.remove(name);
    }
    let _ = writeln!(out, "\n## Generated\n");
    head(out, &["name", "type", "description"]);
    for (name, Registered { kind, about }) in registered {
        row(out, &[&code(&name), &kind, &about]);
    }
}

/// What messages have: filter, type, and the versions that have it.
fn section(title: &str, messages: &[(&str, &MessageSpec)], out: &mut String) {
    let mut rows: Vec<(&FilterSpec, Vec<String>)> = Vec::new();
    for (direction, message) in messages {
        for field in message.fields() {
            let Some(filter) = field.filter() else { continue };
            let place = format!("{direction}{}", versions(field.versions, message.versions));
            match rows.iter_mut().find(|(known, _)| known.name == filter.name) {
                Some((_, places)) if places.contains(&place) => {}
                Some((_, places)) => places.push(place),
                None => rows.push((filter, vec![place])),
            }
        }
    }
    let _ = writeln!(out, "\n## {title}\n");
    if rows.is_empty() {
        let _ = writeln!(out, "No fields of its own.");
        return;
    }
    head(out, &["name", "type", "messages"]);
    for (filter, places) in rows {
        row(
            out,
            &[
                &code(filter.name.to_str().expect("names are ASCII")),
                &kind(filter),
                &places.join(", "),
            ],
        );
    }
}

/// `v1-v3`, `v2+`: the versions of a field, of those that its message has.
fn versions(field: Versions, message: Versions) -> String {
    let first = field.first.max(message.first);
    let last = field.last.min(message.last);
    if last == message.last {
        format!("v{first}+")
    } else {
        format!("v{first}-v{last}")
    }
}

/// What a field holds.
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
    };
    let named = if filter.names.all().next().is_some() {
        ", named"
    } else {
        ""
    };
    format!("{kind}{named}")
}

/// A field as Wireshark knows it.
struct Registered {
    kind: String,
    about: String,
}

/// All fields of ours in a running Wireshark.
fn registered() -> BTreeMap<String, Registered> {
    let text = tshark().run(&["-G", "fields"]);
    let fields = text.lines().map(|line| line.split('\t').collect::<Vec<_>>());
    let ours = fields.filter(|columns| columns[0] == "F" && columns.get(4) == Some(&"kraft"));
    ours.map(|columns| {
        let kind = match columns[3] {
            "FT_FRAMENUM" => "frame number",
            "FT_INT16" => "int16",
            "FT_INT32" => "int32",
            "FT_INT64" => "int64",
            "FT_RELATIVE_TIME" => "time",
            "FT_STRING" => "string",
            "FT_UINT32" => "uint32",
            "FT_NONE" => "none",
            other => other,
        };
        let about = columns.get(7).copied().unwrap_or_default().to_owned();
        (
            columns[2].to_owned(),
            Registered {
                kind: kind.to_owned(),
                about,
            },
        )
    })
    .collect()
}

/// The rules by severity: the graver ones with an example, the others with their meaning.
fn findings(out: &mut String) {
    use Severity::{Chat, Error, Note, Warn};
    let rules = rules();
    let examples = examples(&rules);
    for (title, severity) in [("Errors", Error), ("Warnings", Warn), ("Notes", Note), ("Chats", Chat)] {
        let is_grave = severity >= Warn;
        let _ = writeln!(out, "\n## {title}\n");
        head(
            out,
            &[
                "filter",
                if is_grave {
                    "cause and remedy, for example"
                } else {
                    "meaning"
                },
            ],
        );
        for rule in rules.iter().filter(|rule| rule.severity == severity) {
            let example = examples.get(rule.name).filter(|_| is_grave);
            row(
                out,
                &[&code(&filter(rule)), example.map_or(rule.summary, String::as_str)],
            );
        }
    }
}

/// The rules for the end of the capture.
fn conclusions(out: &mut String) {
    head(out, &["rule", "meaning"]);
    kraft::internals::rules::END_RULES
        .iter()
        .for_each(|check| row(out, &[&code(check.rule.name), check.rule.summary]));
}

fn filter(rule: &ExpertInfo) -> String {
    format!("kraft.expert.{}", rule.name)
}

/// The rules of messages in the order of Kafka's APIs, of connections, then of bytes. Checks that Wireshark has the same.
fn rules() -> Vec<&'static ExpertInfo> {
    static INTERNAL_ERROR: ExpertInfo = ExpertInfo::new(
        "internal_error",
        Severity::Error,
        ExpertGroup::Undecoded,
        "A bug in this dissector: please report it with the capture",
    );
    let all = kraft::internals::rules::rules()
        .map(|rule| &rule.info)
        .chain(&fault::FAULT_EXPERT_INFOS)
        .chain([&INTERNAL_ERROR]);
    // Some rules are about several messages.
    let mut names = BTreeSet::new();
    let rules: Vec<&ExpertInfo> = all.filter(|rule| names.insert(filter(rule))).collect();
    let registered = registered()
        .into_keys()
        .filter(|name| name.starts_with("kraft.expert."));
    assert_eq!(registered.collect::<BTreeSet<_>>(), names);
    rules
}

/// What the rules say in the captures, by name: recordings of real trouble first, and nothing with absurd values.
fn examples(rules: &[&'static ExpertInfo]) -> BTreeMap<&'static str, String> {
    let mut captures: Vec<PathBuf> = captures().into_iter().filter(|capture| !is_extreme(capture)).collect();
    captures.sort_by_key(|capture| !name(capture).starts_with("problem-"));
    let mut examples = BTreeMap::new();
    for capture in captures {
        let DissectedCapture {
            pdus: scenario,
            analysis,
        } = dissect_capture(&capture);
        let of_messages = scenario
            .iter()
            .flat_map(|said| pdu_expert_items(&analysis, said.summary.id.expect("it is recorded")));
        let of_connections = connection_expert_items(&analysis).into_iter().map(|(_, told)| told);
        for told in of_messages.chain(of_connections) {
            examples.entry(told.rule.name).or_insert(told.text);
        }
    }
    let has_golden_text = |path: &PathBuf| corpus::is_capture(path) && path.with_extension("txt").exists();
    let golden = corpus::files()
        .into_iter()
        .filter(|path| has_golden_text(path) && !is_extreme(path));
    let troubles = golden.flat_map(|capture| troubles_in(&capture));
    // The tests of rules have a text for each, but with addresses that nobody has. What is said of bytes stands behind a field's name.
    let of_messages = pairs().filter(|pair| fault::FAULT_EXPERT_INFOS.iter().all(|rule| rule.name != pair.rule));
    let of_tests = of_messages.map(|pair| (pair.rule.to_owned(), pair.text.replace("[::]", "10.0.0.1")));
    for (name, text) in troubles.chain(of_tests) {
        if let Some(rule) = rules.iter().find(|rule| rule.name == name) {
            examples.entry(rule.name).or_insert(text);
        }
    }
    examples
}

/// Whether a capture has values that no cluster has.
fn is_extreme(capture: &Path) -> bool {
    name(capture) == "extreme-values.pcap"
}

/// The warnings and errors in the report of a capture, each with the name of its rule, and without a label such as `Broker 3: `.
fn troubles_in(capture: &Path) -> Vec<(String, String)> {
    let report = read_back(capture);
    let entries = [report.problems, report.resolved, report.notes].into_iter().flatten();
    let trouble = |entry: Entry| {
        let text = entry.to_string();
        (entry.rule, strip_prefixes(&text).trim_end_matches('.').to_owned())
    };
    entries
        .filter(|entry| entry.severity > Severity::Note)
        .map(trouble)
        .collect()
}

// The profile.

/// Captures in which every coloring rule and every filter button of the profile has something to show.
const SCENES: [&str; 4] = [
    "ok/errors-v4.pcap",
    "ok/problem-no-authority.pcap",
    "ok/problem-old-broker.pcap",
    "bad/malformed-null.pcap",
];

#[test]
fn the_profile_has_columns_for_broker_client_topic_group_and_response_time() {
    let text = in_profile(
        "ok/problem-old-broker.pcap",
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
    let ours = |frame| line(frame)[line(frame).len() - 6..].to_vec();
    let request = "BrokerRegistration v3 Request, broker 2, cluster FG7wh_aHR3--sFBlvgMVSw";
    assert_eq!(ours("107"), ["2", "2", "", "", "", request]);
    let response = "BrokerRegistration v3 Response, UNSUPPORTED_VERSION (35): the broker supports metadata.version 1-19, but \
                    the finalized level is 21 (3.9-IV0)";
    assert_eq!(ours("108"), ["2", "2", "", "", "3", response]);
    let text = in_profile(
        "cases/report-poison-pill.pcap",
        &["-Y", "frame.number == 67", "-T", "tabs"],
    );
    assert!(text.contains("\tconsumer-pill-1\tpill\tpill\t"), "{text}");
}

/// Each column needs a width of its own in the profile, since Wireshark's default cuts off what is in it.
#[test]
fn the_profile_leaves_room_for_the_info_column() {
    const SMALL: u32 = 1280;
    let columns = read(&profile().join("preferences"));
    let widths = read(&profile().join("recent"));
    let formats = columns
        .lines()
        .filter_map(|line| line.strip_prefix('\t')?.split('"').nth(3));
    let widths = formats.filter(|format| *format != "%i").map(|format| {
        let format = format.trim_end_matches(":0:R").trim_end_matches(":1:R");
        let line = widths
            .lines()
            .find(|line| line.trim_start_matches(['\t', '"']).starts_with(format));
        let width = line.and_then(|line| line.rsplit_once(' ')?.1.trim_end_matches(',').parse::<u32>().ok());
        width.unwrap_or_else(|| panic!("{format} has no width"))
    });
    let taken: u32 = widths.sum();
    assert!(taken > 0 && taken <= SMALL * 55 / 100, "{taken} pixels left of Info");
}

#[test]
fn each_coloring_rule_of_the_profile_colors_something() {
    let rules = read(&profile().join("colorfilters"));
    let rules: BTreeSet<&str> = rules
        .lines()
        .filter_map(|line| line.strip_prefix('@')?.split('@').next())
        .collect();
    let asked = ["-2", "--color", "-T", "fields", "-e", "frame.coloring_rule.name"];
    let seen: String = SCENES.iter().map(|capture| in_profile(capture, &asked)).collect();
    let seen: BTreeSet<&str> = seen.lines().filter(|name| !name.is_empty()).collect();
    assert_eq!(seen, rules);
}

#[test]
fn each_filter_button_and_each_graph_of_the_profile_finds_something() {
    let lines = ["dfilter_buttons", "io_graphs"]
        .map(|file| read(&profile().join(file)))
        .concat();
    for line in lines.lines().filter(|line| line.starts_with('"')) {
        let values: Vec<String> = line.trim_matches('"').split("\",\"").map(unescaped).collect();
        let [_, label, filter, ..] = &values[..] else {
            panic!("{line}")
        };
        // Only the window has a selected packet, whose fields a filter can name.
        let filter = filter.split_once(" == ${").map_or(&**filter, |(field, _)| field);
        let mut captures = SCENES.iter().chain(&["cases/report-poison-pill.pcap"]);
        assert!(
            captures.any(|capture| !in_profile(capture, &["-2", "-Y", filter]).is_empty()),
            "{label} finds nothing"
        );
    }
}

/// A value as Wireshark reads it from such a file (`uat_load.l`): a quote within one can only be written as `\x22`. A backslash
/// before a quote ends the line for it.
fn unescaped(value: &str) -> String {
    assert!(
        !value.contains('"') && !value.contains("\\\""),
        "{value}: Wireshark does not read a quote like this"
    );
    value.replace("\\x22", "\"")
}

fn profile() -> PathBuf {
    root().join("packaging/profile/KRaft")
}

/// What tshark says of a capture with the profile.
fn in_profile(capture: &str, arguments: &[&str]) -> String {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let folder = tshark().folder(".config/wireshark/profiles/KRaft");
        for part in files(&profile()) {
            fs::copy(&part, folder.join(part.file_name().expect("a file has a name")))
                .expect("a profile can be copied");
        }
    });
    tshark().run(
        &[
            &["-C", "KRaft", "-r", &readable(&format!("captures/{capture}"))],
            arguments,
        ]
        .concat(),
    )
}

// Files.

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The files of a folder.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.expect("a folder can be listed").path())
        .collect();
    files.retain(|path| path.is_file());
    files.sort();
    files
}

#[test]
fn the_way_from_an_exception_leads_to_rules_that_exist() {
    let page = read(&root().join("docs/findings.md"));
    let section = page
        .split("\n## ")
        .find(|section| section.starts_with("From an exception"))
        .expect("it is there");
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    let named: Vec<&str> = rows
        .flat_map(|row| row.rsplit('|').nth(1).unwrap_or_default().split('`').skip(1).step_by(2))
        .collect();
    let at_the_end = kraft::internals::rules::END_RULES.iter().map(|check| check.rule.name);
    let known: Vec<&str> = rules().iter().map(|rule| rule.name).chain(at_the_end).collect();
    assert!(named.len() > 50, "{named:?}");
    named
        .iter()
        .for_each(|name| assert!(known.contains(name), "no rule is called {name}"));
}

#[test]
fn no_two_findings_have_names_that_differ_by_a_letter() {
    let at_the_end = kraft::internals::rules::END_RULES.iter().map(|check| check.rule.name);
    let names: BTreeSet<&str> = rules().iter().map(|rule| rule.name).chain(at_the_end).collect();
    let mut owners = std::collections::BTreeMap::new();
    for name in names {
        let shorter = (0..name.len()).map(|at| [&name[..at], &name[at + 1..]].concat());
        for near in shorter.chain([name.to_owned()]) {
            assert_eq!(*owners.entry(near).or_insert(name), name);
        }
    }
}
