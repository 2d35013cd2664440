//! Generates a `MessageSpec` for each message, and a `FieldSpec` for each of its fields.

use std::fmt::Write;

use super::code::{constant_name, default_code, versions_code, versions_text};
use super::filters::{WireFilter, WireFilters};
use super::rules::{NO_CONTENT, NO_VALUE_NAMES, RuleMatcher, has_configs, may_have_secrets};
use super::titles::title;
use crate::definitions::{FieldDef, MessageDef};
use crate::descriptions::Descriptions;
use crate::naming;
use crate::types::{FieldStyle, FilterType, MessageKind, Primitive};

/// Collects the generated code of the messages, and the filters that their fields need.
#[derive(Default)]
pub(super) struct MessageEmitter {
    plain_names: naming::PlainNames,
    rules: RuleMatcher,
    pub descriptions: Descriptions,
    /// The names of the current field and of those around it, outermost first.
    field_path: Vec<String>,
    /// The content of the module `parts`: statics for the fields of structs and the elements of arrays.
    pub parts: String,
    /// The number of statics in `parts`.
    part_count: usize,
    /// The content of the module `messages`.
    pub messages: String,
    /// References to all fields, in the order of message and `ord`.
    pub fields: Vec<String>,
    /// The description of each of them, as a literal.
    pub meanings: Vec<String>,
    pub filters: WireFilters,
}

/// The type of a field or element. `fields` and `element` name statics in the module `parts`.
enum FieldType {
    Primitive(Primitive),
    Struct { fields: String, descendants: usize },
    Array { element: String, descendants: usize },
}

impl FieldType {
    /// The number of fields below a field of this type, at any depth.
    fn descendants(&self) -> usize {
        match self {
            FieldType::Primitive(_) => 0,
            FieldType::Struct { descendants, .. } | FieldType::Array { descendants, .. } => *descendants,
        }
    }

    fn filter_type(&self) -> FilterType {
        match self {
            FieldType::Primitive(primitive) => primitive.filter_type(),
            FieldType::Struct { .. } => FilterType::None,
            // The value of an array is its count.
            FieldType::Array { .. } => FilterType::Uint32,
        }
    }

    fn code(&self) -> String {
        match self {
            FieldType::Primitive(primitive) => format!("FieldType::{primitive:?}"),
            FieldType::Struct { fields, .. } => format!("FieldType::Struct(&{fields})"),
            FieldType::Array { element, .. } => format!("FieldType::Array(&{element})"),
        }
    }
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

impl MessageEmitter {
    /// Generates all messages. The index of a message is its id.
    pub(super) fn emit(messages: &[MessageDef], descriptions: Descriptions) -> MessageEmitter {
        let mut emitter = MessageEmitter {
            plain_names: naming::PlainNames::new(messages),
            descriptions,
            ..MessageEmitter::default()
        };
        for (id, message) in messages.iter().enumerate() {
            emitter.emit_message(id, message);
        }
        emitter.rules.check_all_rules_used();
        emitter.filters.use_own_descriptions(&mut emitter.descriptions);
        emitter
    }

    fn emit_message(&mut self, id: usize, message: &MessageDef) {
        let first = self.fields.len();
        let constant = constant_name(&message.name);
        self.add_field(message, format!("&messages::{constant}.root"));
        let (fields, descendants) = self.emit_struct(message, &message.fields, &[]);
        self.rules.check_secrets(message, &message.fields);

        let configs = has_configs(message);
        let secret = may_have_secrets(message);
        let name = &message.name;
        let key = message.key.unwrap_or(-1);
        let versions = versions_code(message.versions);
        let flexible = versions_code(message.flexible);
        let span = descendants + 1;
        // A header is a subtree. The fields of any other message are directly below what contains it.
        let mut filter = "None".to_owned();
        let mut title = name.as_str();
        if message.kind == MessageKind::Header {
            title = "Header";
            let index = self.filters.add(WireFilter {
                name: "header".to_owned(),
                filter_type: FilterType::None,
                value_names: NO_VALUE_NAMES,
                unit: None,
                is_array: false,
                description: String::new(),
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
            self.field_path.push(field.name.clone());
            self.add_field(message, format!("&parts::{array}[{index}]"));
            let field_type = if field.element_type().is_some() {
                self.emit_array(message, field, path)
            } else {
                self.emit_base_type(message, field, path, &field.name)
            };
            debug_assert_eq!(self.fields.len(), position + 1 + field_type.descendants());

            let local_name = naming::local_field_name(message, path, field);
            let current = CurrentField {
                message,
                field,
                is_element: false,
                name: &field.name,
                local_name,
            };
            let _ = writeln!(rows, "        {},", self.field_code(&current, &field_type));
            self.field_path.pop();
            descendants += 1 + field_type.descendants();
        }

        let _ = write!(
            self.parts,
            "    pub(super) static {array}: [FieldSpec; {}] = [\n{rows}    ];\n",
            fields.len()
        );
        (array, descendants)
    }

    /// Generates the element of an array, and returns the type of the array.
    fn emit_array(&mut self, message: &MessageDef, array: &FieldDef, path: &[String]) -> FieldType {
        let element = self.next_part_name("E");
        self.add_field(message, format!("&parts::{element}"));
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
        FieldType::Array {
            element,
            descendants: 1 + element_type.descendants(),
        }
    }

    /// Generates the [base type](FieldDef::base_type) of a field. If that is a struct, `name` extends the path of its
    /// fields.
    fn emit_base_type(&mut self, message: &MessageDef, field: &FieldDef, path: &[String], name: &str) -> FieldType {
        if let Some(primitive) = field.primitive() {
            return FieldType::Primitive(primitive);
        }
        let path = [path, &[name.to_owned()]].concat();
        let (fields, descendants) = self.emit_struct(message, &field.fields, &path);
        FieldType::Struct { fields, descendants }
    }

    /// Appends a reference to the current field, and its description.
    fn add_field(&mut self, message: &MessageDef, reference: String) {
        self.fields.push(reference);
        let description = self.descriptions.of_field(&message.name, &self.field_path);
        self.meanings.push(format!("{description:?}"));
    }

    fn next_part_name(&mut self, prefix: &str) -> String {
        self.part_count += 1;
        format!("{prefix}{}", self.part_count)
    }

    /// Returns the `FieldSpec` of a field or element as code, and adds its filter.
    fn field_code(&mut self, current: &CurrentField, field_type: &FieldType) -> String {
        let CurrentField {
            message,
            field,
            is_element,
            name,
            ..
        } = *current;
        let is_array = field.element_type().is_some() && !is_element;

        // The rules for an array describe its elements, except for the unit.
        let mut style = FieldStyle::Plain;
        let mut value_names = NO_VALUE_NAMES;
        let mut content = NO_CONTENT;
        let mut unit = None;
        if is_array {
            unit = self.rules.unit(message, field);
        } else {
            style = self.rules.style(message, field);
            value_names = self.rules.value_names(message, field);
            content = self.rules.content(message, field);
        }
        let filter_name = self.plain_names.filter_of(&current.local_name, field, is_element);
        let filter_type = match (style, filter_name) {
            (FieldStyle::Secret, _) => FilterType::None,
            (_, naming::TOPIC_PARTITION) => FilterType::String,
            _ => field_type.filter_type(),
        };
        let filter = self.filters.add(WireFilter {
            name: filter_name.to_owned(),
            filter_type,
            value_names,
            unit,
            is_array,
            description: self.descriptions.of_field(&message.name, &self.field_path),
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
        let kind = field_type.code();
        let title = title(&current.local_name);
        let classic = field.classic;
        let span = 1 + field_type.descendants();
        format!(
            "FieldSpec {{ name: {name:?}, title: {title:?}, kind: {kind}, \
             versions: {versions}, nullable: {nullable}, tag: {tag:?}, \
             default: {default}, names: {value_names}, style: FieldStyle::{style:?}, \
             content: FieldContent::{content}, classic: {classic}, filter: Some(FilterId({filter})), span: {span} }}"
        )
    }
}
