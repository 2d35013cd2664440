//! Resolves the names in a parsed `.proto` file, and adds its messages to [`ProtobufTypes`].

use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use super::syntax::{Definitions, EnumSyntax, Features, FieldSyntax, MessageSyntax, ProtoError, ProtoFile};
use super::types::{
    FieldKind, FileId, LinkedFile, MessageId, MessageRole, ProtobufField, ProtobufMessage, ProtobufTypes, Symbol,
};
use crate::model::types::{DatumType, MAX_NAME_LEN, RecordMember, TypeTable};

const MAX_FIELD_NUMBER: i64 = (1 << 29) - 1;
/// The number of unusable imports that an error names.
const MAX_NAMED_IMPORTS: usize = 3;

/// A linked import, or else a clause that says why there is none, such as "is missing". That only matters if one of its types
/// is needed: many imports only define options.
pub(crate) type ImportResult = Result<FileId, String>;

/// Adds a file. `imports` has the result for each of its imports.
pub(crate) fn link(
    file: &ProtoFile,
    imports: &[ImportResult],
    types: &mut ProtobufTypes,
    table: &mut TypeTable,
) -> Result<FileId, ProtoError> {
    let id = FileId(types.files.len());
    let (visible, exported) = reachable_files(id, file, imports, types);
    let mut linker = Linker {
        file,
        imports,
        visible: &visible,
        types,
        table,
        symbols: HashMap::default(),
        declared: Vec::new(),
    };
    let top_level = linker.declare(&file.package, &file.types)?;
    let declared = std::mem::take(&mut linker.declared);
    let messages = declared.iter().map(|message| linker.convert_message(message));
    let messages: Vec<ProtobufMessage> = messages.collect::<Result<_, _>>()?;

    for (name, symbol) in linker.symbols {
        types.symbols.entry(name).or_default().push((id, symbol));
    }
    let mut parts = HashSet::default();
    for (message, declaration) in messages.iter().zip(&declared) {
        let of_fields = message.fields.iter().filter_map(|field| match field.kind {
            FieldKind::Message(id) | FieldKind::Group(id) => Some(id),
            _ => None,
        });
        parts.extend(of_fields.filter(|id| *id != declaration.id));
    }
    types.messages.extend(messages);
    let mut sorted = Vec::from_iter(&declared);
    sorted.sort_unstable_by_key(|message| &message.name);
    types.files.push(LinkedFile {
        sorted: sorted.iter().map(|message| message.id).collect(),
        by_short_name: short_names(&declared, &top_level, &file.types),
        roots: top_level.iter().copied().filter(|id| !parts.contains(id)).collect(),
        top_level,
        visible,
        exported,
    });
    Ok(id)
}

/// The files that the new file `id` can use, and those that it exports.
fn reachable_files(
    id: FileId,
    file: &ProtoFile,
    imports: &[ImportResult],
    types: &ProtobufTypes,
) -> (Vec<FileId>, Vec<FileId>) {
    let mut visible = vec![id];
    let mut exported = vec![id];
    for (import, result) in file.imports.iter().zip(imports) {
        let Ok(imported) = result else { continue };
        visible.extend(&types[*imported].exported);
        if import.is_public {
            exported.extend(&types[*imported].exported);
        }
    }
    for files in [&mut visible, &mut exported] {
        files.sort_unstable();
        files.dedup();
    }
    (visible, exported)
}

/// The messages by their names without a scope. One at the top level hides those that are nested.
fn short_names(
    declared: &[Declared],
    top_level: &[MessageId],
    syntax: &Definitions,
) -> HashMap<String, Option<MessageId>> {
    let mut names = HashMap::default();
    for message in declared.iter().filter(|message| !message.syntax.is_map_entry) {
        let entry = names.entry(message.syntax.name.clone());
        entry.and_modify(|id| *id = None).or_insert(Some(message.id));
    }
    for (message, id) in syntax.messages.iter().zip(top_level) {
        names.insert(message.name.clone(), Some(*id));
    }
    names
}

/// A message whose fields are not resolved yet.
struct Declared<'a> {
    id: MessageId,
    name: Arc<str>,
    syntax: &'a MessageSyntax<'a>,
    nested: Vec<MessageId>,
}

struct Linker<'f, 'a> {
    file: &'f ProtoFile<'f>,
    imports: &'a [ImportResult],
    visible: &'a [FileId],
    types: &'a ProtobufTypes,
    table: &'a mut TypeTable,
    /// The types of this file.
    symbols: HashMap<Arc<str>, Symbol>,
    /// The messages of this file, in the order of their ids.
    declared: Vec<Declared<'f>>,
}

impl<'f> Linker<'f, '_> {
    /// Gives a symbol to the types in a scope, and to those inside them. Returns the messages in the scope itself.
    fn declare(&mut self, scope: &str, definitions: &'f Definitions) -> Result<Vec<MessageId>, ProtoError> {
        for syntax in &definitions.enums {
            let name = full_name(scope, syntax.name, syntax.at)?;
            let symbol = self.convert_enum(Arc::clone(&name), syntax);
            self.add_symbol(name, symbol, syntax.at)?;
        }
        let mut ids = Vec::new();
        for syntax in &definitions.messages {
            let name = full_name(scope, &syntax.name, syntax.at)?;
            let nested = self.declare(&name, &syntax.types)?;
            let id = MessageId(self.types.messages.len() + self.declared.len());
            let is_map_entry = syntax.is_map_entry;
            self.add_symbol(Arc::clone(&name), Symbol::Message { id, is_map_entry }, syntax.at)?;
            self.declared.push(Declared {
                id,
                name,
                syntax,
                nested,
            });
            ids.push(id);
        }
        Ok(ids)
    }

    fn add_symbol(&mut self, name: Arc<str>, symbol: Symbol, at: usize) -> Result<(), ProtoError> {
        match self.symbols.insert(Arc::clone(&name), symbol) {
            Some(_) => Err(ProtoError::new(at, format!("{name} is defined twice"))),
            None => Ok(()),
        }
    }

    fn convert_enum(&mut self, name: Arc<str>, syntax: &EnumSyntax) -> Symbol {
        // Of several symbols with one number, the first one counts.
        let mut values = syntax.values.clone();
        values.sort_by_key(|(number, _)| *number);
        values.dedup_by_key(|(number, _)| *number);
        let symbols = values.iter().map(|(_, symbol)| Arc::from(*symbol)).collect();
        let type_id = self.table.intern(DatumType::Enum { name, symbols });
        Symbol::Enum(type_id, values.iter().map(|(number, _)| *number).collect())
    }

    fn convert_message(&mut self, message: &Declared) -> Result<ProtobufMessage, ProtoError> {
        let mut fields = Vec::new();
        let mut names = HashSet::default();
        let mut numbers = HashSet::default();
        for field in &message.syntax.fields {
            if !names.insert(&field.name) || !numbers.insert(field.number) {
                let cause = format!("{} has the name or the number of another field", field.name);
                return Err(ProtoError::new(field.at, cause));
            }
            if !(1..=MAX_FIELD_NUMBER).contains(&field.number) {
                let cause = format!("the number of {} is not between 1 and {MAX_FIELD_NUMBER}", field.name);
                return Err(ProtoError::new(field.at, cause));
            }
            fields.push(self.convert_field(field, message)?);
        }
        fields.sort_unstable_by_key(|field| field.number);
        let members = fields.iter().map(|field| RecordMember {
            name: Arc::clone(&field.name),
            type_id: field.type_id,
        });
        Ok(ProtobufMessage {
            record: self.table.intern(DatumType::Record {
                name: Arc::clone(&message.name),
                fields: members.collect(),
            }),
            nested: message.nested.clone(),
            is_implied: message.syntax.is_implied,
            role: role_of(message, &fields)?,
            fields,
        })
    }

    fn convert_field(&mut self, field: &FieldSyntax, message: &Declared) -> Result<ProtobufField, ProtoError> {
        let of_syntax = Features {
            has_implicit_presence: Some(self.file.is_proto3),
            is_delimited: None,
        };
        let features = field.features.or(self.file.features).or(of_syntax);
        let integer = self.types.common.integer;
        let (kind, type_id, symbols) = match FieldKind::of_scalar(&field.type_name) {
            Some((kind, scalar)) => (kind, self.table.intern(scalar), Arc::default()),
            None => match self.resolve(&field.type_name, &message.name).cloned() {
                Some(Symbol::Enum(type_id, numbers)) => (FieldKind::Enum, type_id, numbers),
                Some(Symbol::Message { id, is_map_entry }) => {
                    let is_in_map = is_map_entry || message.syntax.is_map_entry;
                    let is_group = features.is_delimited == Some(true) && !is_in_map;
                    let kind = if is_group {
                        FieldKind::Group(id)
                    } else {
                        FieldKind::Message(id)
                    };
                    (kind, integer, Arc::default())
                }
                None => return Err(self.undefined(field)),
            },
        };
        let has_implicit_presence = features.has_implicit_presence == Some(true) && kind.message().is_none();
        Ok(ProtobufField {
            name: field.name.as_str().into(),
            number: field.number as u32,
            kind,
            type_id,
            symbols,
            is_repeated: field.is_repeated,
            has_default: field.is_repeated || has_implicit_presence,
        })
    }

    /// Looks for a name in a scope, and then in those around it.
    fn resolve(&self, name: &str, mut scope: &str) -> Option<&Symbol> {
        let find = |name: &str| self.symbols.get(name).or_else(|| self.types.find(name, self.visible));
        if let Some(full_name) = name.strip_prefix('.') {
            return find(full_name);
        }
        while !scope.is_empty() {
            if let Some(symbol) = find(&format!("{scope}.{name}")) {
                return Some(symbol);
            }
            scope = scope.rsplit_once('.').map_or("", |(outer, _)| outer);
        }
        find(name)
    }

    /// The error for a type that is not defined. It names the unusable imports that may have it.
    fn undefined(&self, field: &FieldSyntax) -> ProtoError {
        let results = self.file.imports.iter().zip(self.imports);
        let failures = results.filter_map(|(import, result)| Some((import.path, result.as_ref().err()?)));
        let mut suspects = Vec::from_iter(failures);
        let is_likely = |(path, _): &(&str, &String)| is_named_after(path, &field.type_name);
        if suspects.iter().any(is_likely) {
            suspects.retain(is_likely);
        }

        let mut cause = format!("the type {} is not defined", field.type_name);
        for (path, reason) in suspects.into_iter().take(MAX_NAMED_IMPORTS) {
            cause += &format!(", and the import {path} {reason}");
        }
        ProtoError::new(field.at, cause)
    }
}

/// Whether a file has the name of a type, as `shop/line_item.proto` has that of `shop.LineItem`.
fn is_named_after(path: &str, type_name: &str) -> bool {
    let file = path.rsplit('/').next().unwrap_or(path);
    let stem = file.trim_end_matches(".proto").replace('_', "");
    type_name.split('.').any(|part| part.eq_ignore_ascii_case(&stem))
}

fn role_of(message: &Declared, fields: &[ProtobufField]) -> Result<MessageRole, ProtoError> {
    let pair = match fields {
        [first, second] if first.number == 1 && second.number == 2 && !first.is_repeated && !second.is_repeated => {
            Some((first.kind, second.kind))
        }
        _ => None,
    };
    if message.syntax.is_map_entry {
        return match pair {
            Some((FieldKind::Double | FieldKind::Float | FieldKind::Bytes, _))
            | Some((FieldKind::Message(_) | FieldKind::Group(_), _))
            | None => Err(ProtoError::new(
                message.syntax.at,
                "a map needs a key that is a string, an integer or a boolean, and a value",
            )),
            Some(_) => Ok(MessageRole::MapEntry),
        };
    }
    Ok(match (&*message.name, pair) {
        ("google.protobuf.Timestamp", Some(_)) => MessageRole::Timestamp,
        ("google.protobuf.Any", Some((FieldKind::String, FieldKind::Bytes))) => MessageRole::Any,
        _ => MessageRole::Plain,
    })
}

fn full_name(scope: &str, name: &str, at: usize) -> Result<Arc<str>, ProtoError> {
    if scope.len() + 1 + name.len() > MAX_NAME_LEN {
        return Err(ProtoError::new(
            at,
            format!("a full name is longer than {MAX_NAME_LEN} bytes"),
        ));
    }
    Ok(if scope.is_empty() {
        name.into()
    } else {
        format!("{scope}.{name}").into()
    })
}
