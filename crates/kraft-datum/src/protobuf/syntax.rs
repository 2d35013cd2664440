//! What decoding needs of a `.proto` file, before its names are resolved.

/// A parsed file.
#[derive(Debug, Default)]
pub(crate) struct ProtoFile<'t> {
    pub(super) is_proto3: bool,
    pub(super) package: String,
    pub(crate) imports: Vec<Import<'t>>,
    pub(super) features: Features,
    pub(super) types: Definitions<'t>,
}

#[derive(Debug)]
pub(crate) struct Import<'t> {
    pub(crate) path: &'t str,
    /// Whether the files that import this file get the types of the import, too.
    pub(super) is_public: bool,
}

/// The options that change how bytes are read. `None` stands for the value of the enclosing definition.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Features {
    /// Whether a field that was not sent has its default value, as in proto3.
    pub(super) has_implicit_presence: Option<bool>,
    /// Whether a message is encoded like a group.
    pub(super) is_delimited: Option<bool>,
}

impl Features {
    pub(super) fn or(self, outer: Features) -> Features {
        Features {
            has_implicit_presence: self.has_implicit_presence.or(outer.has_implicit_presence),
            is_delimited: self.is_delimited.or(outer.is_delimited),
        }
    }
}

/// The types that are defined in a file or a message, in their order.
#[derive(Debug, Default)]
pub(super) struct Definitions<'t> {
    pub(super) messages: Vec<MessageSyntax<'t>>,
    pub(super) enums: Vec<EnumSyntax<'t>>,
}

#[derive(Debug, Default)]
pub(super) struct MessageSyntax<'t> {
    pub(super) name: String,
    /// The position of the name in the text.
    pub(super) at: usize,
    pub(super) fields: Vec<FieldSyntax>,
    pub(super) types: Definitions<'t>,
    pub(super) is_map_entry: bool,
    /// Whether the file has no `message` statement for it, because it stands for a map or a group.
    pub(super) is_implied: bool,
}

#[derive(Debug)]
pub(super) struct FieldSyntax {
    pub(super) name: String,
    /// The position of the type in the text.
    pub(super) at: usize,
    pub(super) number: i64,
    /// The keyword of a scalar type, or a name as it is written.
    pub(super) type_name: String,
    pub(super) is_repeated: bool,
    pub(super) features: Features,
}

#[derive(Debug)]
pub(super) struct EnumSyntax<'t> {
    pub(super) name: &'t str,
    /// The position of the name in the text.
    pub(super) at: usize,
    pub(super) values: Vec<(i32, &'t str)>,
}

/// The reason why a file is rejected.
#[derive(Debug)]
pub(crate) struct ProtoError {
    /// The position in the text.
    at: usize,
    cause: String,
}

impl ProtoError {
    pub(super) fn new(at: usize, cause: impl Into<String>) -> ProtoError {
        ProtoError {
            at,
            cause: cause.into(),
        }
    }

    /// A clause with the place and the cause. `text` is that of the file.
    pub(crate) fn describe(&self, text: &str) -> String {
        let before = &text[..self.at];
        let line = 1 + before.matches('\n').count();
        let column = 1 + before.chars().rev().take_while(|character| *character != '\n').count();
        format!("in line {line}, column {column}, {}", self.cause)
    }
}
