//! Generates the typed views that `src/views.rs` includes.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt::Write;

use super::common_views::{COMMON_VIEWS, CommonView};
use super::definitions::{FieldDef, MessageDef};
use super::naming::{element_name, singular, snake_case};

/// A message or a struct in it.
#[derive(Clone, Copy)]
struct Struct<'a> {
    message: usize,
    ord: usize,
    fields: &'a [FieldDef],
}

/// A field of a [`Struct`].
#[derive(Clone, Copy)]
struct Field<'a> {
    parent: Struct<'a>,
    ord: usize,
    definition: &'a FieldDef,
}

impl<'a> Struct<'a> {
    fn field(self, name: &str) -> Option<Field<'a>> {
        let index = self.fields.iter().position(|field| field.name == name)?;
        Some(Field {
            parent: self,
            ord: self.ord + 1 + self.fields[..index].iter().map(span).sum::<usize>(),
            definition: &self.fields[index],
        })
    }

    /// The `FieldId`, as an expression or a pattern.
    fn id(self) -> String {
        format!("FieldId {{ message: {}, ord: {} }}", self.message, self.ord)
    }
}

impl<'a> Field<'a> {
    /// The struct that is the value of this field, or the element of this array.
    fn content(self) -> Struct<'a> {
        Struct {
            message: self.parent.message,
            ord: self.ord + usize::from(self.definition.element_type().is_some()),
            fields: &self.definition.fields,
        }
    }
}

/// The number of ordinals that a field takes. The element of an array has its own.
fn span(field: &FieldDef) -> usize {
    1 + usize::from(field.element_type().is_some()) + field.fields.iter().map(span).sum::<usize>()
}

/// Returns the views as Rust code. The index of a message is its id.
pub(crate) fn views(messages: &[MessageDef]) -> String {
    let mut emitter = ViewEmitter::default();
    let mut roots = Vec::new();
    let mut variants = String::new();
    let mut arms = String::new();
    for (id, MessageDef { name, fields, .. }) in messages.iter().enumerate() {
        let root = Struct {
            message: id,
            ord: 0,
            fields,
        };
        roots.push(root);
        emitter.emit_module(name, &[root]);
        let _ = writeln!(variants, "/// Message {id}.\n{name}({name}<'a>),");
        let _ = writeln!(arms, "{id} => Body::{name}({name}(view)),");
    }

    for view in COMMON_VIEWS {
        let resolve = |path: &str| {
            let mut names = path.split('.');
            let message_name = names.next()?;
            let id = messages.iter().position(|message| message.name == message_name)?;
            names.try_fold(roots[id], |parent, name| Some(parent.field(name)?.content()))
        };
        let members = match view.members {
            ["*"] => Some(roots.clone()),
            paths => paths.iter().map(|path| resolve(path)).collect(),
        };
        let members = members.unwrap_or_else(|| panic!("{}: a member does not exist", view.name));
        emitter.emit_common_view(view, &members);
    }

    format!(
        "{}
        /// Any message, to `match` on its type.
        pub enum Body<'a> {{ {variants} }}
        impl<'a> Body<'a> {{
            /// The typed view of a whole message.
            #[allow(clippy::too_many_lines)]
            #[inline(never)] pub fn new(view: StructView<'a>) -> Self {{
                match view.message() {{ {arms} _ => unreachable!(\"views are of the schema's messages\") }}
            }}
        }}",
        emitter.out
    )
}

#[derive(Default)]
struct ViewEmitter {
    out: String,
    /// The name of the module that is being generated.
    module: String,
    /// The types in that module.
    type_names: HashSet<String>,
    /// The fields of the module's types, if it is that of a common view.
    common_fields: Option<&'static [&'static str]>,
    /// The names of the fields that the module's types read.
    used_fields: HashSet<String>,
    /// The path of each struct's own view, by [`Struct::id`].
    paths: HashMap<String, String>,
}

/// A generated method.
struct Method {
    name: String,
    /// The Rust type of the value, or of an element.
    value_type: String,
    is_array: bool,
    /// The methods of `value_type`, if it is a view.
    children: Vec<Method>,
}

impl ViewEmitter {
    fn emit_common_view(&mut self, view: &CommonView, members: &[Struct]) {
        self.common_fields = Some(view.fields);
        self.emit_module(view.name, members);
        for name in view.fields.iter().flat_map(|names| names.split('|')) {
            assert!(self.used_fields.contains(name), "{}: no member has {name}", view.name);
        }

        let sources = match view.members {
            ["*"] => vec!["StructView"],
            _ => members.iter().map(|member| self.paths[&member.id()].as_str()).collect(),
        };
        for source in sources {
            let _ = writeln!(
                self.out,
                "impl<'a> From<{source}<'a>> for {}<'a> {{
                    #[inline] fn from(view: {source}<'a>) -> Self {{ Self(view.untyped()) }}
                }}",
                view.name
            );
        }
    }

    fn emit_module(&mut self, name: &str, members: &[Struct]) {
        self.module = snake_case(name);
        self.type_names = HashSet::from([name.to_owned()]);
        self.used_fields.clear();
        let _ = writeln!(
            self.out,
            "pub use {0}::{name};\n/// [`{name}`] and its structs.\npub mod {0} {{ use super::*;",
            self.module
        );
        self.emit_view(name, members);
        self.out.push_str("}\n");
    }

    /// Generates one type for all `members`, and the types of their structs.
    fn emit_view(&mut self, name: &str, members: &[Struct]) -> Vec<Method> {
        let mut items = String::new();
        let field_names = if let Some(names) = self.common_fields {
            names.to_vec()
        } else {
            let id = members[0].id();
            let _ = writeln!(items, "/// The id on the tape.\npub const ID: FieldId = {id};");
            self.paths.insert(id, format!("{}::{name}", self.module));
            members[0].fields.iter().map(|field| field.name.as_str()).collect()
        };
        let methods: Vec<Method> = field_names
            .iter()
            .filter_map(|names| self.emit_method(name, names, members, &mut items))
            .collect();

        let ids: Vec<String> = members.iter().map(|member| member.id()).collect();
        let _ = writeln!(
            self.out,
            "/// A view of `{name}`.
            #[derive(Clone, Copy)] pub struct {name}<'a>(pub(super) StructView<'a>);
            #[allow(clippy::needless_lifetimes)] impl<'a> {name}<'a> {{\n{items}}}
            impl<'a> Element<'a> for {name}<'a> {{
                #[inline] fn read(view: StructView<'a>) -> Option<Self> {{ Some(Self(view)) }}
            }}
            impl<'a> View<'a> for {name}<'a> {{
                #[inline] fn accepts(id: FieldId) -> bool {{ matches!(id, {}) }}
                #[inline] fn untyped(self) -> StructView<'a> {{ self.0 }}
            }}",
            ids.join(" | ")
        );
        self.out.extend(topic_view(name, &methods));
        methods
    }

    /// Writes the method for the field with these `names` to `items`. Returns `None` if no member has the field.
    fn emit_method(&mut self, view: &str, names: &str, members: &[Struct], items: &mut String) -> Option<Method> {
        let mut fields = Vec::new();
        for member in members {
            let mut matches = names.split('|').filter_map(|name| member.field(name));
            fields.extend(matches.next());
            assert!(matches.next().is_none(), "{view}: a member has two of {names}");
        }
        let first = fields.first()?.definition;
        self.used_fields
            .extend(fields.iter().map(|field| field.definition.name.clone()));

        let field_name = names.split('|').next()?;
        let name = snake_case(field_name);
        let is_array = first.element_type().is_some();
        let mut value_type = common_type(view, &fields).to_owned();
        let mut children = Vec::new();
        if !first.fields.is_empty() {
            let mut type_name = match singular(field_name) {
                Some(element) if is_array && self.common_fields.is_some() => element,
                _ if is_array => element_name(first),
                _ => field_name.to_owned(),
            };
            while !self.type_names.insert(type_name.clone()) {
                type_name.insert_str(0, view);
            }
            let contents: Vec<Struct> = fields.iter().map(|field| field.content()).collect();
            children = self.emit_view(&type_name, &contents);
            value_type = type_name + "<'a>";
        }

        let ord = ord_code(members, &fields);
        let mut write_method = |suffix: &str, result: &str, body: &str| {
            let _ = writeln!(
                items,
                "/// The field `{names}`.\n#[inline] pub fn r#{name}{suffix}(&self) -> {result} {{ {body} }}"
            );
        };
        if is_array {
            let body = format!("Array::new(self.0.child({ord}))");
            write_method("", &format!("Array<'a, {value_type}>"), &body);
        } else {
            write_method("", &format!("Option<{value_type}>"), &read_code(&value_type, &ord));
            if first.fields.is_empty() && value_type != "FoundValue<'a>" {
                write_method("_field", "Option<FoundValue<'a>>", &format!("self.0.find({ord})"));
            }
            if first.base_type().ends_with("bytes") {
                write_method(
                    "_bytes",
                    "Option<BytesField<'a>>",
                    &format!("self.0.bytes_field({ord})"),
                );
                let body = format!("self.0.nested_struct({ord})");
                write_method("_content", "Option<StructView<'a>>", &body);
            }
        }
        Some(Method {
            name,
            value_type,
            is_array,
            children,
        })
    }
}

/// The Rust type of the value or of an element of all these fields; empty for structs.
fn common_type(view: &str, fields: &[Field]) -> &'static str {
    let mut types = BTreeSet::new();
    for Field { definition, .. } in fields {
        let rust_type = match definition.base_type() {
            _ if !definition.fields.is_empty() => "",
            "bool" => "bool",
            "int8" => "i8",
            "int16" => "i16",
            "uint16" => "u16",
            "int32" | "varint" => "i32",
            "uint32" | "uvarint" | "crc" => "u32",
            "int64" | "varlong" => "i64",
            "string" => "&'a [u8]",
            "uuid" => "[u8; 16]",
            "records" => "BytesField<'a>",
            _ => "FoundValue<'a>",
        };
        types.insert((rust_type, definition.element_type().is_some()));
    }
    match Vec::from_iter(types)[..] {
        [(rust_type, _)] => rust_type,
        // Kafka has ports of both types.
        [("i32", false), ("u16", false)] => "i32",
        ref types => panic!("{view}.{} has several types: {types:?}", fields[0].definition.name),
    }
}

/// An expression that reads a value of this Rust type from the field `ord`.
fn read_code(value_type: &str, ord: &str) -> String {
    match value_type {
        "bool" => format!("self.0.boolean({ord})"),
        "i64" => format!("self.0.int({ord})"),
        "i8" | "i16" | "u16" | "i32" | "u32" => format!("Some(self.0.int({ord})? as {value_type})"),
        "&'a [u8]" => format!("self.0.text({ord})"),
        "[u8; 16]" => format!("self.0.uuid({ord})"),
        "BytesField<'a>" => format!("self.0.bytes_field({ord})"),
        "FoundValue<'a>" => format!("self.0.find({ord})"),
        _ => format!("Element::read(self.0.nested_struct({ord})?)"),
    }
}

/// An expression for the ordinal of a field. It returns from its method if the member at hand lacks the field.
fn ord_code(members: &[Struct], fields: &[Field]) -> String {
    if members.len() == 1 {
        return fields[0].ord.to_string();
    }
    // Match on the message id if that tells the members apart: the view stores it, while the id of a struct must be
    // read from the tape.
    let messages: HashSet<usize> = members.iter().map(|member| member.message).collect();
    let is_by_message = messages.len() == members.len();
    let mut arms = String::new();
    for Field { parent, ord, .. } in fields {
        let pattern = if is_by_message {
            parent.message.to_string()
        } else {
            parent.id()
        };
        let _ = write!(arms, "{pattern} => {ord}, ");
    }
    let key = if is_by_message { "message" } else { "id" };
    let is_array = fields[0].definition.element_type().is_some();
    let absent = if is_array { "Array::new(None)" } else { "None" };
    format!("match self.0.{key}() {{ {arms}_ => return {absent} }}")
}

/// The implementation of `TopicView`, if the view with these methods is a topic with an array of partitions.
fn topic_view(view: &str, methods: &[Method]) -> Option<String> {
    let find = |methods: &[Method], names: &[&str]| {
        let mut values = methods.iter().filter(|method| !method.is_array);
        Some(values.find(|method| names.contains(&&*method.name))?.name.clone())
    };
    let name = find(methods, &["name", "topic", "topic_name"]);
    let id = find(methods, &["topic_id"]);
    if name.is_none() && id.is_none() {
        return None;
    }
    let [name, id] = [name, id].map(|method| method.map_or("None".into(), |name| format!("self.{name}_field()")));

    methods.iter().filter(|method| method.is_array).find_map(|array| {
        let index = find(&array.children, &["partition_index", "partition", "index"])?;
        Some(format!(
            "impl<'a> TopicView<'a> for {view}<'a> {{
                type Partition = {};
                #[inline] fn name_and_id(self) -> [Option<FoundValue<'a>>; 2] {{ [{name}, {id}] }}
                #[inline] fn partition_array(self) -> Array<'a, Self::Partition> {{ self.{}() }}
                #[inline] fn index_of(partition: Self::Partition) -> Option<i32> {{ partition.{index}() }}
            }}\n",
            array.value_type, array.name
        ))
    })
}
