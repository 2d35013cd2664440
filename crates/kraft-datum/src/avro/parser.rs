//! Parses the JSON of an Avro schema. Attributes that do not affect how a value is read, such as `default` and `aliases`,
//! are ignored. So are the rules for the characters of names, which registries do not enforce by default.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use serde_json::{Map, Value as Json};

use crate::model::logical::LogicalType;
use crate::model::types::{DatumType, DatumTypeId, MAX_NAME_LEN, NameReference, RecordMember, TypeTable};

type JsonObject = Map<String, Json>;

/// A schema whose types are in a [`TypeTable`].
#[derive(Debug)]
pub(crate) struct ParsedSchema {
    pub(crate) root: DatumTypeId,
    /// The named types that the schema defines, by their full names.
    pub(crate) names: HashMap<Arc<str>, DatumTypeId>,
    /// The uses of names that the schema does not define, as indexes into [`TypeTable::references`].
    pub(crate) foreign: Vec<usize>,
}

/// Parses a schema, and adds its types to `table`. The error is a clause that says what is wrong.
pub(crate) fn parse_schema(schema_id: u64, text: &str, table: &mut TypeTable) -> Result<ParsedSchema, String> {
    // The library accepts 128 levels, which also bounds the recursion of the parser.
    let json: Json =
        serde_json_lenient::from_str(text).map_err(|error| format!("its JSON cannot be read ({error})"))?;
    let mut parser = SchemaParser {
        schema_id,
        table,
        names: HashMap::default(),
        references: HashMap::default(),
    };
    let root = parser.parse_type(&json, "")?;
    Ok(parser.finish(root))
}

struct SchemaParser<'t> {
    schema_id: u64,
    table: &'t mut TypeTable,
    /// The complete definitions so far.
    names: HashMap<Arc<str>, DatumTypeId>,
    /// The indexes of this schema's references in the table, by their full names.
    references: HashMap<Arc<str>, usize>,
}

impl SchemaParser<'_> {
    /// Parses any type. `namespace` is that of the innermost enclosing definition, or empty.
    fn parse_type(&mut self, json: &Json, namespace: &str) -> Result<DatumTypeId, String> {
        match json {
            Json::String(name) => self.parse_name(name, None, namespace),
            Json::Array(branches) => self.parse_union(branches, namespace),
            Json::Object(object) => self.parse_object(object, namespace),
            other => Err(format!("{other} is not a type")),
        }
    }

    fn parse_object(&mut self, object: &JsonObject, namespace: &str) -> Result<DatumTypeId, String> {
        let kind = attribute(object, "type", "an object")?;
        let Some(kind) = kind.as_str() else {
            return self.parse_type(kind, namespace);
        };
        let avro_type = match kind {
            "record" | "error" | "enum" | "fixed" => return self.parse_definition(kind, object, namespace),
            "array" => DatumType::Array(self.parse_type(attribute(object, "items", "an array")?, namespace)?),
            "map" => DatumType::Map(self.parse_type(attribute(object, "values", "a map")?, namespace)?),
            name => return self.parse_name(name, LogicalType::of(object), namespace),
        };
        Ok(self.table.intern(avro_type))
    }

    /// Parses the name of a primitive type, or the use of a named one.
    fn parse_name(&mut self, name: &str, logical: Option<LogicalType>, namespace: &str) -> Result<DatumTypeId, String> {
        let primitive = match name {
            "null" => DatumType::Null,
            "boolean" => DatumType::Boolean,
            "int" => DatumType::Int(logical.filter(|logical| logical.annotates_int())),
            "long" => DatumType::Long(logical.filter(|logical| logical.annotates_long())),
            "float" => DatumType::Float,
            "double" => DatumType::Double,
            "bytes" => DatumType::Bytes(logical.filter(|logical| logical.annotates_bytes())),
            "string" => DatumType::String,
            _ => return self.parse_reference(name, namespace),
        };
        Ok(self.table.intern(primitive))
    }

    fn parse_reference(&mut self, name: &str, namespace: &str) -> Result<DatumTypeId, String> {
        let full_name = full_name(name, namespace)?;
        if let Some(type_id) = self.names.get(&full_name) {
            return Ok(*type_id);
        }
        let next_index = self.table.references.len();
        let index = *self.references.entry(Arc::clone(&full_name)).or_insert(next_index);
        if index == next_index {
            self.table.references.push(NameReference {
                schema_id: self.schema_id,
                full_name,
                written_name: name.into(),
                resolved: None,
            });
        }
        Ok(self.table.intern(DatumType::Reference(index)))
    }

    fn parse_union(&mut self, branches: &[Json], namespace: &str) -> Result<DatumTypeId, String> {
        let mut type_ids = Vec::new();
        for branch in branches {
            let type_id = self.parse_type(branch, namespace)?;
            if matches!(self.table[type_id], DatumType::Union(_)) {
                return Err("a union contains another union".to_owned());
            }
            type_ids.push(type_id);
        }
        Ok(self.table.intern(DatumType::Union(type_ids)))
    }

    /// Parses a record, an enum or a fixed.
    fn parse_definition(&mut self, kind: &str, object: &JsonObject, namespace: &str) -> Result<DatumTypeId, String> {
        let Some(name) = object.get("name").and_then(Json::as_str) else {
            return Err(format!("a type \"{kind}\" has no \"name\""));
        };
        let namespace = object.get("namespace").and_then(Json::as_str).unwrap_or(namespace);
        let name = full_name(name, namespace)?;
        let avro_type = match kind {
            "enum" => parse_enum(Arc::clone(&name), object)?,
            "fixed" => parse_fixed(Arc::clone(&name), object)?,
            _ => self.parse_record(Arc::clone(&name), object)?,
        };

        let type_id = self.table.intern(avro_type);
        let previous = self.names.insert(Arc::clone(&name), type_id);
        if previous.is_some_and(|previous| previous != type_id) {
            return Err(format!("it defines {name} twice"));
        }
        Ok(type_id)
    }

    fn parse_record(&mut self, name: Arc<str>, object: &JsonObject) -> Result<DatumType, String> {
        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
        let mut fields = Vec::new();
        let mut field_names = HashSet::default();
        for field in list(object, "fields", &name)? {
            let Some(field_name) = field.get("name").and_then(Json::as_str) else {
                return Err(format!("a field of {name} has no \"name\""));
            };
            let field_name = checked_name(field_name)?;
            if !field_names.insert(Arc::clone(&field_name)) {
                return Err(format!("{name} has the field {field_name} twice"));
            }
            let Some(field_type) = field.get("type") else {
                return Err(format!("the field {field_name} of {name} has no \"type\""));
            };
            fields.push(RecordMember {
                name: field_name,
                type_id: self.parse_type(field_type, namespace)?,
            });
        }
        Ok(DatumType::Record { name, fields })
    }

    /// Resolves the references to definitions in this schema.
    fn finish(self, root: DatumTypeId) -> ParsedSchema {
        let mut foreign = Vec::from_iter(self.references.into_values());
        foreign.retain(|index| !resolve(&mut self.table.references[*index], &self.names));
        ParsedSchema {
            root,
            names: self.names,
            foreign,
        }
    }
}

/// Resolves a reference with the definitions of one schema. Returns whether the name is among them.
pub(crate) fn resolve(reference: &mut NameReference, names: &HashMap<Arc<str>, DatumTypeId>) -> bool {
    let by_full_name = names.get(&reference.full_name);
    reference.resolved = by_full_name.or(names.get(&reference.written_name)).copied();
    reference.resolved.is_some()
}

fn parse_enum(name: Arc<str>, object: &JsonObject) -> Result<DatumType, String> {
    let mut symbols = Vec::new();
    for symbol in list(object, "symbols", &name)? {
        let Some(symbol) = symbol.as_str() else {
            return Err(format!("a symbol of {name} is not a string"));
        };
        symbols.push(checked_name(symbol)?);
    }
    Ok(DatumType::Enum { name, symbols })
}

fn parse_fixed(name: Arc<str>, object: &JsonObject) -> Result<DatumType, String> {
    let size = attribute(object, "size", &name)?.as_u64();
    let Some(size) = size.and_then(|size| u32::try_from(size).ok()) else {
        return Err(format!("the \"size\" of {name} is not a number of bytes"));
    };
    let logical = LogicalType::of(object).filter(|logical| logical.annotates_fixed(size));
    Ok(DatumType::Fixed { name, size, logical })
}

/// A required attribute. `owner` names the object in the error.
fn attribute<'j>(object: &'j JsonObject, key: &str, owner: &str) -> Result<&'j Json, String> {
    object.get(key).ok_or_else(|| format!("{owner} has no \"{key}\""))
}

/// A required attribute that is an array.
fn list<'j>(object: &'j JsonObject, key: &str, owner: &str) -> Result<&'j [Json], String> {
    match attribute(object, key, owner)? {
        Json::Array(elements) => Ok(elements),
        _ => Err(format!("the \"{key}\" of {owner} are not an array")),
    }
}

/// Qualifies a name with a namespace, unless it has one. A leading dot stands for no namespace.
fn full_name(name: &str, namespace: &str) -> Result<Arc<str>, String> {
    if name.contains('.') || namespace.is_empty() {
        checked_name(name.strip_prefix('.').unwrap_or(name))
    } else {
        checked_name(&format!("{namespace}.{name}"))
    }
}

fn checked_name(name: &str) -> Result<Arc<str>, String> {
    if name.len() > MAX_NAME_LEN {
        return Err(format!("a name is longer than {MAX_NAME_LEN} bytes"));
    }
    Ok(name.into())
}
