//! Generates Rust code from the definitions: const tables of messages, APIs, fields and filters.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;

use super::definitions::{FieldDef, GeneratedDef, MessageDef, VersionRange, is_primitive};
use super::{descriptions, naming, overlay};

/// A list of overlay rules, see [`overlay::rule_matches`].
type Rules = &'static [&'static str];

/// Sorts the messages into the order of their ids: framing structures and headers, requests and responses by
/// API key, metadata records by number, other structures, coordinator records by topic and number.
pub(crate) fn sort(messages: &mut [MessageDef]) {
    messages.sort_by_key(|message| {
        let is_second = matches!(message.kind.as_str(), "response" | "coordinator-value");
        (
            rank(message),
            message.topic.clone(),
            message.key.unwrap_or(0),
            is_second,
        )
    });
}

/// Generates the tables. The index of a message is its id.
pub(crate) fn tables(messages: &[MessageDef], generated: Vec<GeneratedDef>) -> String {
    let mut emitter = Emitter {
        plain_names: naming::PlainNames::new(messages),
        ..Emitter::default()
    };
    for (id, message) in messages.iter().enumerate() {
        emitter.emit_message(id, message);
    }
    emitter.check_all_rules_used();
    emitter.finish(messages, generated)
}

fn rank(message: &MessageDef) -> u8 {
    match message.kind.as_str() {
        "framing" => 0,
        "header" => 1,
        "request" | "response" => 2,
        "metadata" => 3,
        "data" => 4,
        "coordinator-key" | "coordinator-value" => 5,
        kind => panic!("{}: type {kind} is not known", message.name),
    }
}

/// Collects the generated code.
#[derive(Default)]
struct Emitter {
    plain_names: naming::PlainNames,
    /// The content of the module `parts`: statics for the fields of structs and the elements of arrays.
    parts: String,
    /// The number of statics in `parts`.
    part_count: usize,
    /// The content of the module `messages`.
    messages: String,
    /// References to all fields, in the order of message and `ord`.
    fields: Vec<String>,
    filters: Vec<FilterEntry>,
    /// The index of each filter in `filters`.
    filter_indexes: HashMap<FilterKey, usize>,
    /// The overlay rules that have matched at least one field.
    used_rules: Vec<&'static str>,
}

/// A generated `FilterSpec`.
struct FilterEntry {
    /// The filter name without `kraft.`.
    name: String,
    /// A variant of `FilterType`.
    filter_type: &'static str,
    /// An expression of type `ValueNames`.
    value_names: &'static str,
    /// Singular and plural of what an array counts.
    unit: Option<(&'static str, &'static str)>,
    is_array: bool,
}

/// Fields with the same key share a filter.
#[derive(PartialEq, Eq, Hash)]
struct FilterKey {
    name: String,
    type_family: &'static str,
    value_names: &'static str,
}

/// A generated type.
struct TypeCode {
    /// An expression of type `FieldType`.
    code: String,
    /// The number of fields below a field of this type, at any depth.
    descendants: usize,
}

/// A field or an array element that is being generated.
struct CurrentField<'a> {
    message: &'a MessageDef,
    /// The field itself, or the array if this is its element.
    field: &'a FieldDef,
    is_element: bool,
    name: &'a str,
    /// See [`naming`].
    local_name: String,
}

impl Emitter {
    fn emit_message(&mut self, id: usize, message: &MessageDef) {
        let first = self.fields.len();
        let constant = constant_name(&message.name);
        self.fields.push(format!("&messages::{constant}.root"));
        let (fields, descendants) = self.emit_struct(message, &message.fields, &[]);
        self.check_secrets(message, &message.fields);

        let configs = any_field_matches(overlay::CONFIG_VALUES, message, &message.fields);
        let secret = configs || secret_rules().any(|rules| any_field_matches(rules, message, &message.fields));
        let name = &message.name;
        let key = message.key.unwrap_or(-1);
        let versions = versions_code(message.versions);
        let flexible = versions_code(message.flexible);
        let span = descendants + 1;
        // A header is a subtree. The fields of any other message are directly below what contains it.
        let mut filter = "None".to_owned();
        let mut title = name.as_str();
        if message.kind == "header" {
            title = "Header";
            let index = self.add_filter(FilterEntry {
                name: "header".to_owned(),
                filter_type: "None",
                value_names: "ValueNames::None",
                unit: None,
                is_array: false,
            });
            filter = format!("Some(FilterId({index}))");
        }

        let root = format!(
            "FieldSpec {{ name: {name:?}, title: {title:?}, \
             kind: FieldType::Struct(&super::parts::{fields}), versions: Versions::ALL, \
             nullable: Versions::NONE, tag: None, default: FieldDefault::Zero, names: ValueNames::None, \
             style: FieldStyle::Plain, content: FieldContent::Nothing, classic: false, filter: {filter}, span: {span} }}"
        );
        let _ = writeln!(self.messages, "    /// {name} {}.", versions_text(message.versions));
        let _ = writeln!(
            self.messages,
            "    pub static {constant}: MessageSpec = MessageSpec {{ id: {id}, key: {key}, versions: {versions}, \
             flexible: {flexible}, root: {root}, first: {first}, secret: {secret}, configs: {configs} }};"
        );
    }

    /// Generates the fields of a struct with everything below them. Returns the name of the generated array and the
    /// number of fields at any depth. `path` contains the names of the surrounding structs and elements, outermost
    /// first.
    fn emit_struct(&mut self, message: &MessageDef, fields: &[FieldDef], path: &[String]) -> (String, usize) {
        let array = self.next_part_name("S");
        let mut rows = String::new();
        let mut descendants = 0;
        for (index, field) in fields.iter().enumerate() {
            let position = self.fields.len();
            self.fields.push(format!("&parts::{array}[{index}]"));
            let field_type = if field.element_type().is_some() {
                self.emit_array(message, field, path)
            } else {
                self.emit_base_type(message, field, path, &field.name)
            };
            debug_assert_eq!(self.fields.len(), position + 1 + field_type.descendants);

            let local_name = naming::local_field_name(message, path, field);
            let current = CurrentField {
                message,
                field,
                is_element: false,
                name: &field.name,
                local_name,
            };
            let _ = writeln!(rows, "        {},", self.field_code(&current, &field_type));
            descendants += 1 + field_type.descendants;
        }

        let _ = write!(
            self.parts,
            "    pub(super) static {array}: [FieldSpec; {}] = [\n{rows}    ];\n",
            fields.len()
        );
        (array, descendants)
    }

    /// Generates the element of an array, and returns the type of the array.
    fn emit_array(&mut self, message: &MessageDef, array: &FieldDef, path: &[String]) -> TypeCode {
        let element = self.next_part_name("E");
        self.fields.push(format!("&parts::{element}"));
        let name = naming::element_name(array);
        let element_type = self.emit_base_type(message, array, path, &name);

        let local_name = naming::local_element_name(message, path, array);
        let current = CurrentField {
            message,
            field: array,
            is_element: true,
            name: &name,
            local_name,
        };
        let code = self.field_code(&current, &element_type);
        let _ = writeln!(self.parts, "    pub(super) static {element}: FieldSpec = {code};");
        TypeCode {
            code: format!("FieldType::Array(&{element})"),
            descendants: 1 + element_type.descendants,
        }
    }

    /// Generates the [base type](FieldDef::base_type) of a field. If that is a struct, `name` extends the path of its
    /// fields.
    fn emit_base_type(&mut self, message: &MessageDef, field: &FieldDef, path: &[String], name: &str) -> TypeCode {
        if is_primitive(field.base_type()) {
            return TypeCode {
                code: format!("FieldType::{}", capitalize(field.base_type())),
                descendants: 0,
            };
        }
        let path = [path, &[name.to_owned()]].concat();
        let (fields, descendants) = self.emit_struct(message, &field.fields, &path);
        TypeCode {
            code: format!("FieldType::Struct(&{fields})"),
            descendants,
        }
    }

    fn next_part_name(&mut self, prefix: &str) -> String {
        self.part_count += 1;
        format!("{prefix}{}", self.part_count)
    }

    /// Returns the `FieldSpec` of a field or element as code, and adds its filter.
    fn field_code(&mut self, current: &CurrentField, field_type: &TypeCode) -> String {
        let CurrentField {
            message,
            field,
            is_element,
            name,
            ..
        } = *current;
        let is_array = field.element_type().is_some() && !is_element;

        // The rules for an array describe its elements, except for the unit.
        let mut style = "Plain";
        let mut value_names = "ValueNames::None";
        let mut content = "Nothing";
        let mut unit = None;
        if is_array {
            unit = self.unit(message, field);
        } else {
            style = self.style(message, field);
            value_names = self.value_names(message, field);
            content = self.content(message, field);
        }
        let filter_name = self.plain_names.filter_of(&current.local_name, field, is_element);
        let filter_type = match (style, filter_name) {
            ("Secret", _) => "None",
            (_, naming::TOPIC_PARTITION) => "String",
            _ => filter_type(&field_type.code),
        };
        let filter = self.add_filter(FilterEntry {
            name: filter_name.to_owned(),
            filter_type,
            value_names,
            unit,
            is_array,
        });

        // Versions, nullability, tag and default belong to the array, not to its element.
        let versions = versions_code(if is_element {
            Some((0, i16::MAX))
        } else {
            field.versions
        });
        let nullable = versions_code(if is_element { None } else { field.nullable });
        let tag = if is_element { None } else { field.tag };
        let default = default_code(if is_element { "" } else { &field.default });
        let kind = &field_type.code;
        let title = title(&current.local_name);
        let classic = field.classic;
        let span = 1 + field_type.descendants;
        format!(
            "FieldSpec {{ name: {name:?}, title: {title:?}, kind: {kind}, \
             versions: {versions}, nullable: {nullable}, tag: {tag:?}, \
             default: {default}, names: {value_names}, style: FieldStyle::{style}, \
             content: FieldContent::{content}, classic: {classic}, filter: Some(FilterId({filter})), span: {span} }}"
        )
    }

    /// Returns the index of a filter. It is added if it is new, and otherwise widened if necessary.
    fn add_filter(&mut self, filter: FilterEntry) -> usize {
        let key = FilterKey {
            name: filter.name.clone(),
            type_family: type_family(filter.filter_type),
            value_names: filter.value_names,
        };
        if let Some(&index) = self.filter_indexes.get(&key) {
            let existing = &mut self.filters[index];
            if type_width(filter.filter_type) > type_width(existing.filter_type) {
                existing.filter_type = filter.filter_type;
            }
            return index;
        }

        let index = self.filters.len();
        self.filters.push(filter);
        self.filter_indexes.insert(key, index);
        index
    }

    /// The variant of `FieldStyle` for a field.
    fn style(&mut self, message: &MessageDef, field: &FieldDef) -> &'static str {
        if self.apply_rules(overlay::SECRETS, message, field) {
            assert!(
                matches!(field.base_type(), "bytes" | "string"),
                "{}.{}: only text and bytes can be secret",
                message.name,
                field.name
            );
            return "Secret";
        }

        let styles = [
            ("Config", overlay::CONFIG_VALUES),
            ("Operations", overlay::OPERATIONS),
            ("Aspect", overlay::ASPECTS),
            ("Derived", overlay::DERIVED),
        ];
        for (style, rules) in styles {
            if self.apply_rules(rules, message, field) {
                return style;
            }
        }
        if field.kind == "int64" && self.apply_rules(overlay::TIMES, message, field) {
            // Values in ListOffsets requests may also be special numbers with names.
            return "Time";
        }
        "Plain"
    }

    /// The `ValueNames` of a field, as code.
    fn value_names(&mut self, message: &MessageDef, field: &FieldDef) -> &'static str {
        if matches!(
            field.base_type(),
            "int8" | "int16" | "int32" | "int64" | "uvarint" | "uuid"
        ) {
            for (rules, names) in overlay::NAMES {
                if self.apply_rules(rules, message, field) {
                    return names;
                }
            }
        }
        "ValueNames::None"
    }

    /// The variant of `FieldContent` for a field.
    fn content(&mut self, message: &MessageDef, field: &FieldDef) -> &'static str {
        for (rules, content) in overlay::CONTENTS {
            if self.apply_rules(rules, message, field) {
                return content;
            }
        }
        "Nothing"
    }

    /// Singular and plural of what an array counts, if the overlay has them.
    fn unit(&mut self, message: &MessageDef, array: &FieldDef) -> Option<(&'static str, &'static str)> {
        for (rules, singular, plural) in overlay::UNITS {
            if self.apply_rules(rules, message, array) {
                return Some((singular, plural));
            }
        }
        None
    }

    /// Returns whether one of the rules matches the field, and marks the first that does as used.
    fn apply_rules(&mut self, rules: Rules, message: &MessageDef, field: &FieldDef) -> bool {
        let Some(rule) = rules
            .iter()
            .find(|rule| overlay::rule_matches(rule, &message.name, &field.name))
        else {
            return false;
        };
        self.used_rules.push(rule);
        true
    }

    /// Fails if a field looks like a secret, and nobody has decided whether it is one.
    fn check_secrets(&mut self, message: &MessageDef, fields: &[FieldDef]) {
        for field in fields {
            let is_value = field.fields.is_empty() && message.kind != "framing";
            if is_value && overlay::looks_secret(&field.name, &field.kind) {
                let is_decided = self.apply_rules(overlay::SECRETS, message, field)
                    || self.apply_rules(overlay::HARMLESS, message, field);
                assert!(
                    is_decided,
                    "{}.{} looks like a secret: add it to SECRETS in overlay.rs, or to HARMLESS if it is none",
                    message.name, field.name
                );
            }
            self.check_secrets(message, &field.fields);
        }
    }

    /// Fails if an overlay rule or a description applies to no field, which is a mistake.
    fn check_all_rules_used(&self) {
        let mut lists: Vec<Rules> = Vec::new();
        lists.extend(overlay::NAMES.iter().map(|(rules, _)| rules));
        lists.extend(overlay::UNITS.iter().map(|(rules, ..)| rules));
        lists.extend(overlay::CONTENTS.iter().map(|(rules, _)| rules));
        lists.extend([
            overlay::SECRETS,
            overlay::HARMLESS,
            overlay::CONFIG_VALUES,
            overlay::TIMES,
            overlay::OPERATIONS,
            overlay::ASPECTS,
            overlay::DERIVED,
        ]);
        for rule in lists.concat() {
            assert!(self.used_rules.contains(&rule), "overlay: no field follows {rule}");
        }

        let used_suffixes: Vec<&str> = self
            .filters
            .iter()
            .filter_map(|filter| descriptions::find(&filter.name))
            .map(|description| description.suffix)
            .collect();
        for suffix in descriptions::all_suffixes() {
            assert!(
                used_suffixes.contains(&suffix),
                "descriptions: no filter ends with {suffix}"
            );
        }
    }

    fn finish(self, messages: &[MessageDef], generated: Vec<GeneratedDef>) -> String {
        let message_rows: Vec<String> = messages.iter().map(message_reference).collect();
        let mut filter_rows: Vec<String> = self
            .filters
            .iter()
            .map(|filter| filter.code(&filter.name, &filter.description()))
            .collect();

        let mut out = String::from("/// The messages by their names.\n");
        let _ = write!(out, "pub mod messages {{\n    use super::*;\n\n{}}}\n\n", self.messages);
        let _ = write!(out, "mod parts {{\n    use super::*;\n\n{}}}\n\n", self.parts);
        write_table(
            &mut out,
            "All messages, by their ids.",
            "MESSAGES",
            "&MessageSpec",
            &message_rows,
        );
        write_table(
            &mut out,
            "All fields, by message and ordinal.",
            "FIELDS",
            "&FieldSpec",
            &self.fields,
        );
        write_generated_filters(&mut out, generated, &mut filter_rows);
        write_short_names(&mut out, &self.filters, &mut filter_rows);
        write_table(&mut out, "All filters.", "FILTERS", "FilterSpec", &filter_rows);
        write_table(&mut out, "All APIs, by their keys.", "APIS", "Api", &api_rows(messages));
        write_table(
            &mut out,
            "All records of the metadata log, by their numbers.",
            "METADATA_RECORDS",
            "Option<&MessageSpec>",
            &metadata_record_rows(messages),
        );
        write_coordinator_tables(&mut out, messages);
        out
    }
}

impl FilterEntry {
    /// The text for the status bar; may be empty.
    fn description(&self) -> String {
        match descriptions::find(&self.name) {
            Some(description) => description.text.to_owned(),
            None if self.is_array => format!("Number of {}", lowercase_words(&title(&self.name))),
            None => String::new(),
        }
    }

    /// The `FilterSpec` with this name and description, as code.
    fn code(&self, name: &str, description: &str) -> String {
        let FilterEntry {
            filter_type,
            value_names,
            unit,
            ..
        } = self;
        let title = title(&self.name);
        let unit = match unit {
            Some((singular, plural)) => format!("Some(({singular:?}, {plural:?}))"),
            None => "None".to_owned(),
        };
        format!(
            "FilterSpec {{ name: c\"kraft.{name}\", title: c{title:?}, description: c{description:?}, \
             filter_type: FilterType::{filter_type}, names: {value_names}, unit: {unit} }}"
        )
    }
}

/// Appends the generated fields to the rows of `FILTERS`, and writes a constant for each.
fn write_generated_filters(out: &mut String, generated: Vec<GeneratedDef>, rows: &mut Vec<String>) {
    out.push_str("pub(crate) mod generated_filters {\n    use super::FilterId;\n");
    for GeneratedDef {
        filter,
        constant,
        title,
        kind,
        description,
    } in generated
    {
        let name = format!("name: c\"kraft.{filter}\"");
        assert!(
            !rows.iter().any(|row| row.contains(&name)),
            "kraft.{filter} is in generated.json, and also the name of a field on the wire. Rename one of them"
        );
        let constant = constant.unwrap_or_else(|| filter.to_uppercase().replace('.', "_"));
        let index = rows.len();
        let _ = writeln!(
            out,
            "/// {description}.\npub const {constant}: FilterId = FilterId({index});"
        );
        let (filter_type, names) = match kind.as_str() {
            "ErrorCode" => ("Int16", "ErrorCodes"),
            kind => (kind, "None"),
        };
        rows.push(format!(
            "FilterSpec {{ {name}, title: c{title:?}, description: c{description:?}, \
             filter_type: FilterType::{filter_type}, names: ValueNames::{names}, unit: None }}"
        ));
    }
    out.push_str("}\n\n");
}

/// Appends an alias to the rows of `FILTERS` for each value in a partition or a batch whose name has a unique last part:
/// `kraft.vote_granted` for `kraft.partition.vote_granted`. Writes the pairs as `SHORT_NAMES`.
fn write_short_names(out: &mut String, filters: &[FilterEntry], rows: &mut Vec<String>) {
    /// The last parts that several filters have, always with the same meaning and type.
    const SHARED: [&str; 6] = [
        "compression",
        "log_start_offset",
        "magic",
        "offline_replica",
        "offline_replicas",
        "replica_directory_id",
    ];

    let mut pairs = Vec::new();
    for filter in filters {
        let Some((path, short)) = filter.name.rsplit_once('.') else {
            continue;
        };
        let is_part = path == "partition" || path.starts_with("record_batch");
        let has_value = !["None", "Bytes"].contains(&filter.filter_type);
        let ending = format!(".{short}\", title");
        let originals = Vec::from_iter((0..rows.len()).filter(|index| rows[*index].contains(&ending)));
        if !is_part || !has_value || (originals.len() > 1 && !SHARED.contains(&short)) {
            continue;
        }
        pairs.extend(
            originals
                .iter()
                .map(|original| format!("(FilterId({}), FilterId({original}))", rows.len())),
        );
        rows.push(filter.code(short, &format!("Short for kraft.{}", filter.name)));
    }
    let _ = writeln!(
        out,
        "pub(crate) const SHORT_NAMES: [(FilterId, FilterId); {}] = [{}];",
        pairs.len(),
        pairs.join(", ")
    );
}

/// Writes a documented static array.
fn write_table(out: &mut String, doc: &str, name: &str, row_type: &str, rows: &[String]) {
    let _ = writeln!(out, "/// {doc}\npub static {name}: [{row_type}; {}] = [", rows.len());
    for row in rows {
        let _ = writeln!(out, "    {row},");
    }
    out.push_str("];\n\n");
}

/// The rows of the table `APIS`, which is indexed by API key.
fn api_rows(messages: &[MessageDef]) -> Vec<String> {
    let requests: BTreeMap<i16, &MessageDef> = messages
        .iter()
        .filter(|message| message.kind == "request")
        .filter_map(|message| Some((message.key?, message)))
        .collect();

    let mut rows = Vec::new();
    for (key, request) in requests {
        let Some(name) = request.name.strip_suffix("Request") else {
            panic!("{} is not the name of a request", request.name);
        };
        assert_eq!(rows.len() as i16, key, "{name}: the API keys have a gap");
        let Some(response) = find_message(messages, "response", key) else {
            panic!("{name} has no response");
        };
        assert_eq!(
            request.flexible, response.flexible,
            "{name}: request and response are flexible in different versions"
        );

        let on_controllers = request.listeners.iter().any(|listener| listener == "controller");
        let quirks = match overlay::QUIRKS.iter().find(|(api, _)| *api == name) {
            Some((_, fields)) => format!("ApiQuirks {{ {fields}, ..ApiQuirks::NONE }}"),
            None => "ApiQuirks::NONE".to_owned(),
        };
        let lowest = request.lowest_in_kafka_4.unwrap_or(0);
        let request = message_reference(request);
        let response = message_reference(response);
        rows.push(format!(
            "Api {{ name: {name:?}, request: {request}, response: {response}, on_controllers: {on_controllers}, \
             lowest_in_kafka_4: {lowest}, quirks: {quirks} }}"
        ));
    }
    rows
}

/// The rows of the table `METADATA_RECORDS`, which is indexed by record type. Some numbers were never used.
fn metadata_record_rows(messages: &[MessageDef]) -> Vec<String> {
    let records = messages.iter().filter(|message| message.kind == "metadata");
    let last = records.filter_map(|message| message.key).max().unwrap_or(-1);
    (0..=last)
        .map(|number| match find_message(messages, "metadata", number) {
            Some(message) => format!("Some({})", message_reference(message)),
            None => "None".to_owned(),
        })
        .collect()
}

/// Writes the table `COORDINATOR_RECORDS`, and for each topic an enumeration with the names of its record types.
fn write_coordinator_tables(out: &mut String, messages: &[MessageDef]) {
    let mut rows = Vec::new();
    let mut names_by_topic: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for key in messages.iter().filter(|message| message.kind == "coordinator-key") {
        let (Some(name), Some(topic), Some(number)) = (key.name.strip_suffix("Key"), &key.topic, key.key) else {
            panic!("{} is not the name of a key, or has no topic or number", key.name);
        };
        let is_its_value = |message: &&MessageDef| {
            message.kind == "coordinator-value" && message.topic == key.topic && message.key == key.key
        };
        let Some(value) = messages.iter().find(is_its_value) else {
            panic!("{name} has no value");
        };
        assert_eq!(key.versions, Some((0, 0)), "{name}: a key cannot have versions");

        let topic = topic.trim_start_matches('_');
        let variant: String = topic.split('_').map(capitalize).collect();
        let key = message_reference(key);
        let value = message_reference(value);
        rows.push(format!(
            "CoordinatorRecordType {{ name: {name:?}, topic: CoordinatorTopic::{variant}, key: {key}, value: {value} }}"
        ));
        names_by_topic
            .entry(topic)
            .or_default()
            .push(format!("({number}, {name:?})"));
    }

    let doc = "All records of the coordinators' topics.";
    write_table(out, doc, "COORDINATOR_RECORDS", "CoordinatorRecordType", &rows);
    for (topic, names) in names_by_topic {
        let constant = topic.to_uppercase();
        let names = names.join(", ");
        let _ = writeln!(out, "static {constant}_TYPES: &values::Enumeration = &[{names}];");
    }
}

fn find_message<'a>(messages: &'a [MessageDef], kind: &str, key: i16) -> Option<&'a MessageDef> {
    messages
        .iter()
        .find(|message| message.kind == kind && message.key == Some(key))
}

/// The rules for fields that are or contain secrets, except values of configs.
fn secret_rules() -> impl Iterator<Item = Rules> {
    let forwarded_messages = overlay::CONTENTS
        .iter()
        .filter(|(_, content)| matches!(*content, "Request" | "Response"))
        .map(|(rules, _)| *rules);
    [overlay::SECRETS, overlay::LOGS].into_iter().chain(forwarded_messages)
}

/// Whether one of the rules matches one of the fields, at any depth.
fn any_field_matches(rules: Rules, message: &MessageDef, fields: &[FieldDef]) -> bool {
    fields.iter().any(|field| {
        let matches = rules
            .iter()
            .any(|rule| overlay::rule_matches(rule, &message.name, &field.name));
        matches || any_field_matches(rules, message, &field.fields)
    })
}

/// The variant of `FilterType` for an expression of type `FieldType`.
fn filter_type(field_type: &str) -> &'static str {
    match field_type.split('(').next().unwrap_or_default() {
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
        other => panic!("{other} is not a field type"),
    }
}

/// Filter types of the same family can share a filter, which then gets the widest of them.
fn type_family(filter_type: &'static str) -> &'static str {
    match filter_type {
        "Int8" | "Int16" | "Int32" => "Int",
        "Uint16" | "Uint32" => "Uint",
        other => other,
    }
}

/// The width in bytes of an integer filter type. Only meaningful within a [family](type_family).
fn type_width(filter_type: &str) -> u8 {
    match filter_type {
        "Int8" => 1,
        "Int16" | "Uint16" => 2,
        _ => 4,
    }
}

/// A version range as an expression of type `Versions`.
fn versions_code(versions: VersionRange) -> String {
    match versions {
        None => "Versions::NONE".to_owned(),
        Some((0, i16::MAX)) => "Versions::ALL".to_owned(),
        Some((first, last)) => format!("Versions::range({first}, {last})"),
    }
}

/// The default value in a definition as an expression of type `FieldDefault`.
fn default_code(default: &str) -> String {
    match (default, default.parse::<i16>()) {
        ("" | "0" | "false", _) => "FieldDefault::Zero".to_owned(),
        ("null", _) => "FieldDefault::Null".to_owned(),
        (_, Ok(number)) => format!("FieldDefault::Int({number})"),
        (_, Err(_)) => "FieldDefault::Other".to_owned(),
    }
}

/// A version range for a doc comment, such as `v0-v18` or `v3`.
fn versions_text(versions: VersionRange) -> String {
    match versions {
        None => "in no version".to_owned(),
        Some((first, last)) if first == last => format!("v{first}"),
        Some((first, i16::MAX)) => format!("v{first}+"),
        Some((first, last)) => format!("v{first}-v{last}"),
    }
}

/// An expression such as `&messages::FETCH_REQUEST`.
fn message_reference(message: &MessageDef) -> String {
    format!("&messages::{}", constant_name(&message.name))
}

/// Converts `FetchRequest` to `FETCH_REQUEST`.
fn constant_name(name: &str) -> String {
    naming::snake_case(name).to_uppercase()
}

/// Converts `int32` to `Int32`.
fn capitalize(word: &str) -> String {
    word[..1].to_uppercase() + &word[1..]
}

/// Converts `Aborted Transactions` to `aborted transactions`. Abbreviations stay as they are.
fn lowercase_words(title: &str) -> String {
    let is_abbreviation = |word: &str| word.chars().skip(1).any(char::is_uppercase);
    let words: Vec<String> = title
        .split(' ')
        .map(|word| {
            if is_abbreviation(word) {
                word.to_owned()
            } else {
                word.to_lowercase()
            }
        })
        .collect();
    words.join(" ")
}

/// The title that Wireshark shows for a filter: `Broker ID` for `broker_id`, `Throttle Time (ms)` for
/// `throttle_time_ms`.
fn title(filter: &str) -> String {
    let last_part = match filter.strip_suffix("_entry") {
        Some(name) if naming::RESERVED.contains(&name) => name,
        _ => filter.rsplit('.').next().unwrap_or(filter),
    };
    let words: Vec<String> = last_part
        .split('_')
        .filter(|word| !word.is_empty())
        .map(title_word)
        .collect();
    words.join(" ")
}

fn title_word(word: &str) -> String {
    match word {
        "id" => "ID".to_owned(),
        "ids" => "IDs".to_owned(),
        "ms" => "(ms)".to_owned(),
        "zk" | "api" | "isr" | "elr" | "acl" | "hmac" | "crc" | "2pc" => word.to_uppercase(),
        "acls" => "ACLs".to_owned(),
        "kraft" => "KRaft".to_owned(),
        word => capitalize(word),
    }
}
