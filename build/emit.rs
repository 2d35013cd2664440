//! Generates Rust code from the facts: const tables of messages, APIs, fields and filters.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;

use super::facts::{FieldFacts, MessageFacts, VersionRange, is_plain};
use super::{naming, overlay, words};

/// Generates the tables. Messages are numbered in this order: surrounding structures and headers, requests and responses by API
/// key, metadata records by number, other structures.
pub fn tables(mut messages: Vec<MessageFacts>) -> String {
    messages.sort_by_key(|message| (rank(message), message.key.unwrap_or(0), message.kind == "response"));
    let names = naming::FilterNames::of(&messages);
    let mut tables = Emitter {
        names,
        ..Emitter::default()
    };
    for (id, message) in messages.iter().enumerate() {
        tables.message(id, message);
    }
    tables.check_rules();
    tables.finish(&messages)
}

fn rank(message: &MessageFacts) -> u8 {
    match message.kind.as_str() {
        "around" => 0,
        "header" => 1,
        "request" | "response" => 2,
        "metadata" => 3,
        "data" => 4,
        kind => panic!("{}: type {kind} is not known", message.name),
    }
}

#[derive(Default)]
struct Emitter {
    names: naming::FilterNames,
    /// The content of the module `parts`: arrays of fields, and elements of arrays.
    parts: String,
    count: usize,
    /// The content of the module `messages`.
    messages: String,
    /// References to all fields, in the order of message and `ord`.
    fields: Vec<String>,
    filters: Vec<FilterEntry>,
    places: HashMap<(String, &'static str, &'static str), usize>,
    /// The overlay rules that apply to at least one field.
    used: Vec<&'static str>,
}

struct FilterEntry {
    name: String,
    class: &'static str,
    names: &'static str,
    unit: Option<(&'static str, &'static str)>,
    is_array: bool,
}

/// The field being written, and its message.
struct CurrentField<'a> {
    message: &'a MessageFacts,
    /// The field itself, or the array if this is its element.
    field: &'a FieldFacts,
    filter: String,
}

impl Emitter {
    fn message(&mut self, id: usize, message: &MessageFacts) {
        let first = self.fields.len();
        let constant = constant(&message.name);
        self.fields.push(format!("&messages::{constant}.root"));
        let (fields, span) = self.structure(message, &message.fields, &[]);
        self.check_secrets(message, &message.fields);
        let configs = has(overlay::CONFIG_VALUES, message, &message.fields);
        let secret = configs || secrets().any(|rules| has(rules, message, &message.fields));
        let name = &message.name;
        let versions = range(message.versions);
        let flexible = range(message.flexible);
        let key = message.key.unwrap_or(-1);
        let _ = write!(
            self.messages,
            "    /// {name} {}.\n    pub static {constant}: MessageSpec = MessageSpec {{ id: {id}, key: {key}, versions: {versions}, flexible: {flexible}, \
             root: FieldSpec {{ name: {name:?}, kind: FieldType::Struct(&super::parts::{fields}), versions: Versions::ALL, nullable: Versions::NONE, tag: None, \
             names: ValueNames::None, style: FieldStyle::Plain, content: FieldContent::Nothing, classic: false, filter: None, span: {} }}, first: {first}, secret: {secret}, configs: {configs} }};\n",
            told(message.versions),
            span + 1,
        );
    }

    /// Writes the fields of a struct with everything below them. Returns the name of the generated array and the number of
    /// `ord`s that it uses. `path` contains the names of the surrounding structs and elements, outermost first.
    fn structure(&mut self, message: &MessageFacts, fields: &[FieldFacts], path: &[String]) -> (String, usize) {
        let array = self.part("S");
        let mut text = String::new();
        let mut total = 0;
        for (i, field) in fields.iter().enumerate() {
            let place = self.fields.len();
            self.fields.push(format!("&parts::{array}[{i}]"));
            let (kind, below) = match field.element() {
                Some(_) => self.array(message, field, path),
                None if is_plain(&field.kind) => (format!("FieldType::{}", camel(&field.kind)), 0),
                None => {
                    let path = [path, std::slice::from_ref(&field.name)].concat();
                    let (fields, span) = self.structure(message, &field.fields, &path);
                    (format!("FieldType::Struct(&{fields})"), span)
                }
            };
            debug_assert_eq!(self.fields.len(), place + 1 + below);
            let filter = self.names.field(message, path, field);
            let written = self.field(
                &CurrentField { message, field, filter },
                &field.name,
                &kind,
                field.kind.as_str(),
                below + 1,
            );
            let _ = writeln!(text, "        {written},");
            total += below + 1;
        }
        let _ = write!(
            self.parts,
            "    pub static {array}: [FieldSpec; {}] = [\n{text}    ];\n",
            fields.len()
        );
        (array, total)
    }

    /// Writes the element of an array. Returns the kind of the array and the number of `ord`s that the element uses.
    fn array(&mut self, message: &MessageFacts, field: &FieldFacts, path: &[String]) -> (String, usize) {
        let element = self.part("E");
        let kind = field.element().unwrap_or_default();
        self.fields.push(format!("&parts::{element}"));
        let name = naming::element(field);
        let (inner, below) = if is_plain(kind) {
            (format!("FieldType::{}", camel(kind)), 0)
        } else {
            let path = [path, std::slice::from_ref(&name)].concat();
            let (fields, span) = self.structure(message, &field.fields, &path);
            (format!("FieldType::Struct(&{fields})"), span)
        };
        let filter = self.names.element_of(message, path, field);
        let place = CurrentField { message, field, filter };
        let written = self.field(&place, &name, &inner, kind, below + 1);
        let _ = writeln!(self.parts, "    pub static {element}: FieldSpec = {written};");
        (format!("FieldType::Array(&{element})"), below + 1)
    }

    fn part(&mut self, letter: &str) -> String {
        self.count += 1;
        format!("{letter}{}", self.count)
    }

    fn field(&mut self, place: &CurrentField, name: &str, kind: &str, facts_kind: &str, span: usize) -> String {
        let CurrentField { message, field, filter } = place;
        let is_element = field.element() == Some(facts_kind);
        let is_array = kind.starts_with("FieldType::Array");
        let style = if is_array { "Plain" } else { self.style(message, field) };
        let names = if is_array {
            "ValueNames::None"
        } else {
            self.names_of(message, field, facts_kind)
        };
        let holds = if is_array {
            "Nothing"
        } else {
            self.holds(message, field)
        };
        let class = if style == "Secret" { "None" } else { class(kind) };
        let unit = if is_array { self.unit(message, field) } else { None };
        let place = self.filter(filter, class, names, unit, is_array);
        // Versions, nullability and tag belong to the array, not to its element.
        let (versions, nullable, tag) = if is_element {
            (Some((0, i16::MAX)), None, None)
        } else {
            (field.versions, field.nullable, field.tag)
        };
        let tag = tag.map_or("None".to_owned(), |tag| format!("Some({tag})"));
        format!(
            "FieldSpec {{ name: {name:?}, kind: {kind}, versions: {}, nullable: {}, tag: {tag}, names: {names}, style: FieldStyle::{style}, content: FieldContent::{holds}, classic: {}, \
             filter: Some({place}), span: {span} }}",
            range(versions),
            range(nullable),
            field.classic,
        )
    }

    /// The index of a filter, which is added if it does not exist.
    fn filter(
        &mut self,
        name: &str,
        class: &'static str,
        names: &'static str,
        unit: Option<(&'static str, &'static str)>,
        is_array: bool,
    ) -> usize {
        let next = self.filters.len();
        let place = *self
            .places
            .entry((name.to_owned(), family(class), names))
            .or_insert(next);
        if place == next {
            self.filters.push(FilterEntry {
                name: name.to_owned(),
                class,
                names,
                unit,
                is_array,
            });
        }
        let filter = &mut self.filters[place];
        if width(class) > width(filter.class) {
            filter.class = class;
        }
        place
    }

    fn style(&mut self, message: &MessageFacts, field: &FieldFacts) -> &'static str {
        let styles = [
            ("Secret", overlay::SECRETS),
            ("Config", overlay::CONFIG_VALUES),
            ("Operations", overlay::OPERATIONS),
            ("Aspect", overlay::ASPECTS),
            ("Derived", overlay::DERIVED),
        ];
        for (style, rules) in styles {
            if self.follows(rules, message, field) {
                let is_text = matches!(field.element().unwrap_or(&field.kind), "bytes" | "string");
                assert!(
                    style != "Secret" || is_text,
                    "{}.{}: only text and bytes can be secret",
                    message.name,
                    field.name
                );
                return style;
            }
        }
        if field.kind == "int64" && self.follows(overlay::TIMES, message, field) {
            // Values in ListOffsets requests may also be special numbers with names.
            return "Time";
        }
        "Plain"
    }

    fn names_of(&mut self, message: &MessageFacts, field: &FieldFacts, kind: &str) -> &'static str {
        if !matches!(kind, "int8" | "int16" | "int32" | "int64" | "uvarint" | "uuid") {
            return "ValueNames::None";
        }
        let rule = overlay::NAMES
            .iter()
            .find(|(rules, _)| self.follows(rules, message, field));
        rule.map_or("ValueNames::None", |(_, names)| *names)
    }

    fn holds(&mut self, message: &MessageFacts, field: &FieldFacts) -> &'static str {
        let rule = overlay::HOLDS
            .iter()
            .find(|(rules, _)| self.follows(rules, message, field));
        rule.map_or("Nothing", |(_, holds)| *holds)
    }

    fn unit(&mut self, message: &MessageFacts, field: &FieldFacts) -> Option<(&'static str, &'static str)> {
        let rule = overlay::UNITS
            .iter()
            .find(|(rules, ..)| self.follows(rules, message, field));
        rule.map(|(_, one, many)| (*one, *many))
    }

    fn follows(&mut self, rules: &'static [&'static str], message: &MessageFacts, field: &FieldFacts) -> bool {
        let rule = rules
            .iter()
            .find(|rule| overlay::follows(rule, &message.name, &field.name));
        self.used.extend(rule);
        rule.is_some()
    }

    /// Fails if a field looks like a secret, and nobody has decided whether it is one.
    fn check_secrets(&mut self, message: &MessageFacts, fields: &[FieldFacts]) {
        for field in fields {
            let is_value = field.fields.is_empty() && message.kind != "around";
            if is_value && overlay::looks_secret(&field.name, &field.kind) {
                assert!(
                    self.follows(overlay::SECRETS, message, field) || self.follows(overlay::HARMLESS, message, field),
                    "{}.{} looks like a secret: add it to SECRETS in overlay.rs, or to HARMLESS if it is none",
                    message.name,
                    field.name
                );
            }
            self.check_secrets(message, &field.fields);
        }
    }

    /// Fails if a rule of the overlay applies to no field, which is a mistake.
    fn check_rules(&self) {
        let names = overlay::NAMES.iter().flat_map(|(rules, _)| rules.iter());
        let units = overlay::UNITS.iter().flat_map(|(rules, ..)| rules.iter());
        let holds = overlay::HOLDS.iter().flat_map(|(rules, _)| rules.iter());
        let others = [
            overlay::SECRETS,
            overlay::HARMLESS,
            overlay::CONFIG_VALUES,
            overlay::TIMES,
            overlay::OPERATIONS,
            overlay::ASPECTS,
            overlay::DERIVED,
        ]
        .into_iter()
        .flatten();
        for rule in names.chain(units).chain(holds).chain(others) {
            assert!(self.used.contains(rule), "overlay: no field follows {rule}");
        }
        let meant: Vec<&str> = self
            .filters
            .iter()
            .filter_map(|filter| Some(words::meaning(&filter.name)?.0))
            .collect();
        for name in words::names() {
            assert!(meant.contains(&name), "words: no filter is meant by {name}");
        }
    }

    fn finish(self, messages: &[MessageFacts]) -> String {
        let mut out = String::new();
        let _ = write!(
            out,
            "/// The messages by their names.\npub mod messages {{\n    use super::*;\n\n{}}}\n\n",
            self.messages
        );
        let _ = write!(out, "mod parts {{\n    use super::*;\n\n{}}}\n\n", self.parts);
        list(
            &mut out,
            "All messages, by their ids.",
            "MESSAGES",
            "&MessageSpec",
            messages
                .iter()
                .map(|message| format!("&messages::{}", constant(&message.name))),
        );
        list(
            &mut out,
            "All fields, by message and ordinal.",
            "FIELDS",
            "&FieldSpec",
            self.fields.into_iter(),
        );
        list(
            &mut out,
            "All filters.",
            "FILTERS",
            "FilterSpec",
            self.filters.iter().map(FilterEntry::written),
        );
        list(
            &mut out,
            "All APIs, by their keys.",
            "APIS",
            "Api",
            apis(messages).into_iter(),
        );
        list(
            &mut out,
            "All records of the metadata log, by their numbers.",
            "METADATA_RECORDS",
            "Option<&MessageSpec>",
            records(messages).into_iter(),
        );
        out
    }
}

impl FilterEntry {
    fn written(&self) -> String {
        let FilterEntry {
            name,
            class,
            names,
            unit,
            is_array,
        } = self;
        let title = title(name);
        let about = match words::meaning(name) {
            Some((_, about)) => about.to_owned(),
            None if *is_array => format!("Number of {}", in_a_sentence(&title)),
            None => String::new(),
        };
        let unit = unit.map_or("None".to_owned(), |(one, many)| format!("Some((c{one:?}, c{many:?}))"));
        format!(
            "FilterSpec {{ name: c\"kraft.{name}\", title: c{title:?}, description: c{about:?}, filter_type: FilterType::{class}, names: {names}, unit: {unit} }}"
        )
    }
}

fn list(out: &mut String, about: &str, name: &str, kind: &str, rows: impl Iterator<Item = String>) {
    let rows: Vec<String> = rows.collect();
    let _ = writeln!(out, "/// {about}\npub static {name}: [{kind}; {}] = [", rows.len());
    for row in rows {
        let _ = writeln!(out, "    {row},");
    }
    out.push_str("];\n\n");
}

fn apis(messages: &[MessageFacts]) -> Vec<String> {
    let by_key: BTreeMap<i16, &MessageFacts> = messages
        .iter()
        .filter(|message| message.kind == "request")
        .filter_map(|message| Some((message.key?, message)))
        .collect();
    let row = |(place, (key, request)): (usize, (i16, &MessageFacts))| {
        let name = request
            .name
            .strip_suffix("Request")
            .unwrap_or_else(|| panic!("{} is no name of a request", request.name));
        assert_eq!(place as i16, key, "{name}: the API keys have a gap");
        let response = messages
            .iter()
            .find(|message| message.kind == "response" && message.key == Some(key));
        let response = response.unwrap_or_else(|| panic!("{name} has no response"));
        assert_eq!(
            request.flexible, response.flexible,
            "{name}: request and response are flexible in different versions"
        );
        let on_controllers = request.listeners.iter().any(|listener| listener == "controller");
        let exceptions = overlay::EXCEPTIONS
            .iter()
            .find(|(of, _)| *of == name)
            .map_or("ApiQuirks::NONE".to_owned(), |(_, fields)| {
                format!("ApiQuirks {{ {fields}, ..ApiQuirks::NONE }}")
            });
        let asked = constant(&request.name);
        let answered = constant(&response.name);
        format!(
            "Api {{ name: {name:?}, request: &messages::{asked}, response: &messages::{answered}, on_controllers: {on_controllers}, \
             quirks: {exceptions} }}"
        )
    };
    by_key.into_iter().enumerate().map(row).collect()
}

/// Records of the metadata log by number. Some numbers were never used.
fn records(messages: &[MessageFacts]) -> Vec<String> {
    let records = || messages.iter().filter(|message| message.kind == "metadata");
    let last = records().filter_map(|message| message.key).max().unwrap_or(-1);
    let row = |number| {
        let message = records().find(|message| message.key == Some(number));
        message.map_or("None".to_owned(), |message| {
            format!("Some(&messages::{})", constant(&message.name))
        })
    };
    (0..=last).map(row).collect()
}

/// The rules for fields that are or contain secrets, except values of configs.
fn secrets() -> impl Iterator<Item = &'static [&'static str]> {
    let messages = overlay::HOLDS
        .iter()
        .filter(|(_, holds)| matches!(*holds, "Request" | "Response"));
    [overlay::SECRETS, overlay::LOGS]
        .into_iter()
        .chain(messages.map(|(rules, _)| *rules))
}

/// Whether one of these fields follows one of the rules.
fn has(rules: &[&str], message: &MessageFacts, fields: &[FieldFacts]) -> bool {
    let follows = |field: &FieldFacts| {
        rules
            .iter()
            .any(|rule| overlay::follows(rule, &message.name, &field.name))
    };
    fields
        .iter()
        .any(|field| follows(field) || has(rules, message, &field.fields))
}

/// The type of a filter.
fn class(kind: &str) -> &'static str {
    match kind.split('(').next().unwrap_or_default() {
        "FieldType::Bool" => "Bool",
        "FieldType::Int8" => "Int8",
        "FieldType::Int16" => "Int16",
        "FieldType::Uint16" => "Uint16",
        "FieldType::Int32" | "FieldType::Varint" => "Int32",
        "FieldType::Crc" => "Crc",
        "FieldType::Uint32" | "FieldType::Uvarint" | "FieldType::Array" | "FieldType::Tags" => "Uint32",
        "FieldType::Int64" | "FieldType::Varlong" => "Int64",
        "FieldType::Float64" => "Float64",
        "FieldType::Uuid" => "Uuid",
        "FieldType::String" => "String",
        "FieldType::Bytes" | "FieldType::Records" | "FieldType::Rest" => "Bytes",
        "FieldType::Struct" => "None",
        other => panic!("{other} is no kind"),
    }
}

/// Types that can share a filter. The filter then gets the widest of them.
fn family(class: &'static str) -> &'static str {
    match class {
        "Int8" | "Int16" | "Int32" => "Int",
        "Uint16" | "Uint32" => "Uint",
        other => other,
    }
}

fn width(class: &str) -> u8 {
    match class {
        "Int8" => 1,
        "Int16" | "Uint16" => 2,
        _ => 4,
    }
}

fn range(versions: VersionRange) -> String {
    match versions {
        None => "Versions::NONE".to_owned(),
        Some((0, i16::MAX)) => "Versions::ALL".to_owned(),
        Some((first, last)) => format!("Versions::range({first}, {last})"),
    }
}

/// `v0-v18`, `v3`.
fn told(versions: VersionRange) -> String {
    match versions {
        None => "in no version".to_owned(),
        Some((first, last)) if first == last => format!("v{first}"),
        Some((first, i16::MAX)) => format!("v{first}+"),
        Some((first, last)) => format!("v{first}-v{last}"),
    }
}

/// `FETCH_REQUEST`.
fn constant(name: &str) -> String {
    naming::snake(name).to_uppercase()
}

/// `int32` as `Int32`.
fn camel(kind: &str) -> String {
    kind[..1].to_uppercase() + &kind[1..]
}

/// `Aborted Transactions` as `aborted transactions`. Abbreviations stay as they are.
fn in_a_sentence(title: &str) -> String {
    let is_word = |word: &str| word.chars().skip(1).all(|c| !c.is_uppercase());
    let words = title.split(' ').map(|word| {
        if is_word(word) {
            word.to_lowercase()
        } else {
            word.to_owned()
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The name Wireshark shows: `broker_id` as `Broker ID`, `throttle_time_ms` as `Throttle Time (ms)`.
fn title(filter: &str) -> String {
    let last = filter.rsplit('.').next().unwrap_or(filter);
    let words = last.split('_').filter(|word| !word.is_empty()).map(|word| match word {
        "id" => "ID".to_owned(),
        "ids" => "IDs".to_owned(),
        "ms" => "(ms)".to_owned(),
        "zk" | "api" | "isr" | "elr" | "acl" | "hmac" | "crc" => word.to_uppercase(),
        "acls" => "ACLs".to_owned(),
        "kraft" => "KRaft".to_owned(),
        // Corrects the wrong singular of Batches and the spelling of Enable2Pc.
        "batche" => "Batch".to_owned(),
        "enable2" => "Enable".to_owned(),
        "pc" => "2PC".to_owned(),
        word => word[..1].to_uppercase() + &word[1..],
    });
    words.collect::<Vec<_>>().join(" ")
}
