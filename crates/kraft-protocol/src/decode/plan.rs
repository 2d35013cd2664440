//! The fields of a message in one version, ready for decoding.
//!
//! The schema lists the fields of all versions. A plan has only those of one version, with their encoding in that
//! version. So the decoder does not have to check the versions of each field. The plans of a message are made when it
//! is first decoded.

use std::sync::OnceLock;

use crate::bytes::FieldId;
use crate::schema::values::ValueNames;
use crate::schema::{FieldContent, FieldSpec, FieldStyle, FieldType, MESSAGES, MessageSpec, Versions, field};

/// How to decode one value.
#[derive(Debug)]
pub(super) struct DecodeStep {
    /// The field.
    pub(super) id: FieldId,
    pub(super) encoding: Encoding,
    /// Whether null is allowed.
    pub(super) nullable: bool,
    /// Whether [`DecodeStep::content`] is anything but `Nothing`. Cached, because the decoder checks it for every
    /// string.
    pub(super) has_content: bool,
    /// The tag, if it is a tagged field.
    pub(super) tag: Option<u32>,
    /// The fields of a struct, the element of an array, or the known fields of a tagged field section.
    pub(super) children: Box<[DecodeStep]>,
}

/// The encoding of a value. [`FieldType`] describes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Bool,
    Int8,
    Int16,
    /// An int16 that is an error code.
    ErrorCode,
    Uint16,
    Int32,
    /// An int32 that is the throttle time of a response.
    ThrottleTime,
    Uint32,
    Int64,
    Uvarint,
    Varint,
    Varlong,
    Uuid,
    String(LengthEncoding),
    Bytes(LengthEncoding),
    Records(LengthEncoding),
    /// Bytes or text that are never shown.
    Secret(LengthEncoding),
    Rest,
    Struct,
    NullableStruct,
    Array(LengthEncoding),
    Tags,
    /// A tagged field that this version does not have. The number is the first version that has the field.
    NotInVersion(i16),
}

/// The encoding of the length before a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LengthEncoding {
    /// The length plus 1 as an unsigned varint. 0 means null.
    Compact,
    /// An int16. Negative values mean null.
    Int16,
    /// An int32. Negative values mean null.
    Int32,
}

impl DecodeStep {
    /// The content of the bytes, or the meaning of the value for other fields.
    pub(super) fn content(&self) -> FieldContent {
        field(self.id).map_or(FieldContent::Nothing, |field| field.content)
    }
}

/// Returns the steps that decode a message in this version. There are none if the version is unknown.
#[inline]
pub(super) fn plan(message: &'static MessageSpec, version: i16) -> &'static [DecodeStep] {
    /// The plans by message id, and then by version, starting with the oldest.
    static PLANS: [OnceLock<Vec<Box<[DecodeStep]>>>; MESSAGES.len()] = [const { OnceLock::new() }; MESSAGES.len()];

    let plans = PLANS[usize::from(message.id)].get_or_init(|| plan_all_versions(message));
    let Ok(index) = usize::try_from(i32::from(version) - i32::from(message.versions.first)) else {
        return &[];
    };
    plans.get(index).map_or(&[], |steps| steps)
}

fn plan_all_versions(message: &'static MessageSpec) -> Vec<Box<[DecodeStep]>> {
    let Versions { first, last } = message.versions;
    // The framing structures are the same in all versions.
    let last = if message.versions == Versions::ALL { first } else { last };
    (first..=last)
        .map(|version| Planner::new(message, version).plan_struct(&message.root, 0))
        .collect()
}

/// Makes the plan of one version.
struct Planner {
    message: u16,
    version: i16,
    flexible: bool,
}

impl Planner {
    fn new(message: &MessageSpec, version: i16) -> Planner {
        Planner {
            message: message.id,
            version,
            flexible: message.flexible.contains(version),
        }
    }

    /// Plans the fields of the struct with the ordinal `ord`. The tagged field section comes last.
    fn plan_struct(&self, parent: &FieldSpec, ord: u16) -> Box<[DecodeStep]> {
        let mut steps = Vec::new();
        let mut tagged = Vec::new();
        for (field_ord, field) in parent.children_with_ords(ord) {
            if field.versions.contains(self.version) {
                let section = if field.tag.is_some() { &mut tagged } else { &mut steps };
                section.push(self.plan_field(field, field_ord));
            } else if field.tag.is_some() {
                tagged.push(DecodeStep {
                    encoding: Encoding::NotInVersion(field.versions.first),
                    ..self.plan_field(field, field_ord)
                });
            }
        }

        if self.flexible {
            steps.push(DecodeStep {
                id: FieldId {
                    message: self.message,
                    ord,
                },
                encoding: Encoding::Tags,
                nullable: false,
                has_content: false,
                tag: None,
                children: tagged.into(),
            });
        }
        steps.into()
    }

    fn plan_field(&self, field: &'static FieldSpec, ord: u16) -> DecodeStep {
        let nullable = field.nullable.contains(self.version);
        let children = match field.kind {
            FieldType::Struct(_) => self.plan_struct(field, ord),
            FieldType::Array(element) => [self.plan_field(element, ord + 1)].into(),
            _ => Box::default(),
        };
        DecodeStep {
            id: FieldId {
                message: self.message,
                ord,
            },
            encoding: self.encoding(field, nullable),
            nullable,
            has_content: field.content != FieldContent::Nothing,
            tag: field.tag,
            children,
        }
    }

    fn encoding(&self, field: &FieldSpec, nullable: bool) -> Encoding {
        let length = |classic| {
            if self.flexible && !field.classic {
                LengthEncoding::Compact
            } else {
                classic
            }
        };
        match field.kind {
            FieldType::Bool => Encoding::Bool,
            FieldType::Int8 => Encoding::Int8,
            FieldType::Int16 if field.names == ValueNames::ErrorCodes => Encoding::ErrorCode,
            FieldType::Int16 => Encoding::Int16,
            FieldType::Uint16 => Encoding::Uint16,
            FieldType::Int32 if field.name == "ThrottleTimeMs" => Encoding::ThrottleTime,
            FieldType::Int32 => Encoding::Int32,
            FieldType::Uint32 | FieldType::Crc => Encoding::Uint32,
            FieldType::Int64 | FieldType::Float64 => Encoding::Int64,
            FieldType::Uvarint => Encoding::Uvarint,
            FieldType::Varint => Encoding::Varint,
            FieldType::Varlong => Encoding::Varlong,
            FieldType::Uuid => Encoding::Uuid,
            FieldType::String if field.style == FieldStyle::Secret => Encoding::Secret(length(LengthEncoding::Int16)),
            FieldType::String => Encoding::String(length(LengthEncoding::Int16)),
            FieldType::Bytes if field.style == FieldStyle::Secret => Encoding::Secret(length(LengthEncoding::Int32)),
            FieldType::Bytes => Encoding::Bytes(length(LengthEncoding::Int32)),
            FieldType::Records => Encoding::Records(length(LengthEncoding::Int32)),
            FieldType::Rest => Encoding::Rest,
            FieldType::Struct(_) if nullable => Encoding::NullableStruct,
            FieldType::Struct(_) => Encoding::Struct,
            FieldType::Array(_) => Encoding::Array(length(LengthEncoding::Int32)),
            FieldType::Tags => Encoding::Tags,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::messages::{FETCH_RESPONSE, FRAME};

    /// The fields of a plan, without those inside them.
    fn names(message: &'static MessageSpec, version: i16) -> Vec<&'static str> {
        plan(message, version)
            .iter()
            .filter_map(|step| Some(field(step.id)?.name))
            .collect()
    }

    #[test]
    fn a_plan_has_the_fields_of_its_version() {
        assert_eq!(names(&FETCH_RESPONSE, 6), ["ThrottleTimeMs", "Responses"]);
        // The tagged field section has the id of its struct.
        let newest = ["ThrottleTimeMs", "ErrorCode", "SessionId", "Responses", "FetchResponse"];
        assert_eq!(names(&FETCH_RESPONSE, 17), newest);
        assert_eq!(names(&FRAME, 0), ["Size", "Undecoded"]);
    }

    #[test]
    fn an_unknown_version_has_no_fields() {
        let Versions { first, last } = FETCH_RESPONSE.versions;
        for version in [i16::MIN, first - 1, last + 1, i16::MAX] {
            assert!(plan(&FETCH_RESPONSE, version).is_empty(), "{version}");
        }
    }
}
