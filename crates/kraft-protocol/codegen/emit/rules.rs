//! Applies the rules of the [`overlay`] to fields, and finds the rules that match none.

use crate::definitions::{FieldDef, MessageDef};
use crate::overlay;
use crate::types::{FieldStyle, MessageKind, Primitive};

/// A list of overlay rules, see [`overlay::rule_matches`].
type Rules = &'static [&'static str];

/// The `ValueNames` of a field whose values have no names, as code.
pub(super) const NO_VALUE_NAMES: &str = "ValueNames::None";
/// The variant of `FieldContent` for a field that the decoder does not look into.
pub(super) const NO_CONTENT: &str = "Nothing";

/// Answers what the overlay says about a field.
#[derive(Default)]
pub(super) struct RuleMatcher {
    /// The overlay rules that have matched at least one field.
    used_rules: Vec<&'static str>,
}

impl RuleMatcher {
    /// The style of a field, or of the elements of an array.
    pub(super) fn style(&mut self, message: &MessageDef, field: &FieldDef) -> FieldStyle {
        if self.apply_rules(overlay::SECRETS, message, field) {
            assert!(
                matches!(field.primitive(), Some(Primitive::Bytes | Primitive::String)),
                "{}.{}: only text and bytes can be secret",
                message.name,
                field.name
            );
            return FieldStyle::Secret;
        }

        let styles = [
            (FieldStyle::Config, overlay::CONFIG_VALUES),
            (FieldStyle::Operations, overlay::OPERATIONS),
            (FieldStyle::Aspect, overlay::ASPECTS),
            (FieldStyle::Derived, overlay::DERIVED),
        ];
        for (style, rules) in styles {
            if self.apply_rules(rules, message, field) {
                return style;
            }
        }
        let may_be_time = field.element_type().is_none() && field.primitive() == Some(Primitive::Int64);
        if may_be_time && self.apply_rules(overlay::TIMES, message, field) {
            // Values in ListOffsets requests may also be special numbers with names.
            return FieldStyle::Time;
        }
        FieldStyle::Plain
    }

    /// The `ValueNames` of a field, as code.
    pub(super) fn value_names(&mut self, message: &MessageDef, field: &FieldDef) -> &'static str {
        use Primitive::{Int8, Int16, Int32, Int64, Uuid, Uvarint};

        if matches!(field.primitive(), Some(Int8 | Int16 | Int32 | Int64 | Uvarint | Uuid)) {
            for (rules, names) in overlay::NAMES {
                if self.apply_rules(rules, message, field) {
                    return names;
                }
            }
        }
        NO_VALUE_NAMES
    }

    /// The variant of `FieldContent` for a field.
    pub(super) fn content(&mut self, message: &MessageDef, field: &FieldDef) -> &'static str {
        for (rules, content) in overlay::CONTENTS {
            if self.apply_rules(rules, message, field) {
                return content;
            }
        }
        NO_CONTENT
    }

    /// Singular and plural of what an array counts, if the overlay has them.
    pub(super) fn unit(&mut self, message: &MessageDef, array: &FieldDef) -> Option<(&'static str, &'static str)> {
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
    pub(super) fn check_secrets(&mut self, message: &MessageDef, fields: &[FieldDef]) {
        for field in fields {
            let is_value = field.fields.is_empty() && message.kind != MessageKind::Framing;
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

    /// Fails if an overlay rule applies to no field, which is a mistake.
    pub(super) fn check_all_rules_used(&self) {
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
    }
}

/// Whether a message has values of configs, at any depth.
pub(super) fn has_configs(message: &MessageDef) -> bool {
    any_field_matches(overlay::CONFIG_VALUES, message, &message.fields)
}

/// Whether a message may contain a secret, at any depth.
pub(super) fn may_have_secrets(message: &MessageDef) -> bool {
    has_configs(message) || secret_rules().any(|rules| any_field_matches(rules, message, &message.fields))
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
