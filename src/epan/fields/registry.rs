//! Handles to the fields, subtrees and expert items that the plugin has registered, and which of them are needed.

use std::ops::Range;
use std::sync::OnceLock;

use foldhash::HashMap;
use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, FieldId, Severity};
use kraft_protocol::schema::{self, FieldSpec, FilterId, field_index, generated};

use smallvec::SmallVec;

use super::aliases::{Alias, referenced_aliases};
use crate::epan::wrappers::{ExpertRow, FieldSet, HeaderField, Registered, RegisteredExpert, Subtree};

/// The expert item for a panic in this plugin.
pub(crate) static INTERNAL_ERROR: ExpertInfo = ExpertInfo::new(
    "internal_error",
    Severity::Error,
    ExpertGroup::Undecoded,
    "A bug in this dissector: please report it with the capture",
);

/// The fields, subtrees and expert items that the plugin has registered.
pub(crate) struct Registry {
    /// The fields of the schema, in the order of [`schema::FILTERS`].
    pub(super) filters: Vec<HeaderField>,
    /// The same, for whether they are referenced.
    pub(super) references: FieldSet,
    /// The subtrees of those fields, in the same order, then that of the protocol, and then the expanded ones.
    pub(super) subtrees: Vec<Subtree>,
    /// The fields that need the decoded records of all topics, including the expert items of faults.
    pub(crate) record_fields: FieldSet,
    /// The fields that need all records of the metadata log. Many are in messages, too, such as the name of a topic.
    pub(crate) metadata_fields: FieldSet,
    /// An entry for each field in [`schema::FIELDS`]. Fields that can contain another message always count as
    /// referenced.
    pub(super) schema_fields: FieldSet,
    /// The fields that can occur anywhere, such as `kraft.null`.
    pub(crate) ubiquitous_fields: FieldSet,
    /// The expert items by their names.
    pub(super) experts: HashMap<&'static str, RegisteredExpert>,
    /// The fields that result from decoding Avro or Protobuf, including their notes.
    pub(crate) datum_fields: FieldSet,
    /// In a frozen copy: the aliases that are referenced.
    pub(super) frozen_aliases: Option<Vec<&'static Alias>>,
}

impl Registry {
    /// A copy that keeps saying what is needed of the current packet, on any thread. epan resets that after each packet.
    pub(crate) fn frozen(&self, needs_builtin: bool) -> Registry {
        Registry {
            filters: self.filters.clone(),
            references: self.references.frozen(),
            subtrees: self.subtrees.clone(),
            record_fields: self.record_fields.frozen(),
            metadata_fields: self.metadata_fields.frozen(),
            schema_fields: self.schema_fields.frozen(),
            ubiquitous_fields: self.ubiquitous_fields.frozen(),
            experts: self
                .experts
                .iter()
                .map(|(name, expert)| (*name, expert.frozen()))
                .collect(),
            datum_fields: self.datum_fields.frozen(),
            frozen_aliases: Some(self.referenced_aliases(needs_builtin).into_iter().collect()),
        }
    }

    /// The aliases that a filter, column or output option needs. Those of the built-in dissector only count if it `needs_builtin`.
    pub(crate) fn referenced_aliases(&self, needs_builtin: bool) -> SmallVec<&'static Alias, 4> {
        match &self.frozen_aliases {
            Some(aliases) => aliases.iter().copied().collect(),
            None => referenced_aliases(needs_builtin),
        }
    }

    /// The registered field of a filter.
    #[inline]
    pub(crate) fn hf(&self, filter: FilterId) -> HeaderField {
        self.filters[filter.index()]
    }

    /// The subtree (`ett`) below the items of a filter, or else below the protocol.
    #[inline]
    pub(crate) fn subtree(&self, filter: Option<FilterId>) -> Subtree {
        self.subtrees[filter.map_or(schema::FILTERS.len(), FilterId::index)]
    }

    /// A second subtree for each filter, which starts expanded. Wireshark remembers the state of each subtree, not of each item.
    pub(crate) fn expanded_subtrees(&self) -> &[Subtree] {
        &self.subtrees[schema::FILTERS.len() + 1..]
    }

    /// Expands the subtrees that lead to the content of a message. Call this after registration.
    pub(crate) fn expand_content(&self) {
        for subtree in self.expanded_subtrees() {
            subtree.expand();
        }
    }

    /// Whether a filter, column or output option names this field.
    #[inline]
    pub(crate) fn is_referenced(&self, filter: FilterId) -> bool {
        self.references.is_referenced_at(filter.index())
    }

    /// Whether a filter, column or output option needs this field, or a field that can occur inside it.
    pub(crate) fn is_subtree_referenced(&self, id: FieldId, field: &FieldSpec) -> bool {
        self.schema_fields.is_referenced_in(subtree_range(id, field))
    }

    /// Whether a filter, column or output option needs this field itself.
    #[inline]
    pub(crate) fn is_value_referenced(&self, id: FieldId) -> bool {
        self.schema_fields.is_referenced_at(field_index(id))
    }

    /// Whether a filter, column or output option needs a field that comes from the latency breakdown.
    pub(crate) fn is_latency_referenced(&self) -> bool {
        self.is_referenced(generated::QUEUE_TIME) || self.is_referenced(generated::SERVICE_TIME)
    }

    /// Whether a filter, column or output option needs an expert item, or a field that comes with a finding.
    pub(crate) fn is_finding_referenced(&self) -> bool {
        let fields = [
            generated::EVIDENCE,
            generated::REMEDY,
            generated::OCCURRENCES,
            generated::LAST_OCCURRENCE,
            generated::RETRY_OF,
            generated::PREVIOUS_REGISTRATION,
        ];
        self.experts.values().any(|expert| expert.is_referenced())
            || fields.into_iter().any(|filter| self.is_referenced(filter))
    }

    /// The registered expert item of a rule or fault; `None` if it was not registered.
    pub(crate) fn expert(&self, info: &ExpertInfo) -> Option<RegisteredExpert> {
        self.experts.get(info.name).copied()
    }

    /// Replaces `worst` with the most severe of these expert items, if that is more severe.
    pub(crate) fn keep_worst(
        &self,
        infos: impl IntoIterator<Item = &'static ExpertInfo>,
        worst: &mut Option<RegisteredExpert>,
    ) {
        for info in infos {
            let expert = self.expert(info);
            if expert.map(RegisteredExpert::severity) > worst.map(RegisteredExpert::severity) {
                *worst = expert;
            }
        }
    }
}

/// The indexes in [`schema::FIELDS`] of a field and of all fields that can occur inside it.
fn subtree_range(id: FieldId, field: &FieldSpec) -> Range<usize> {
    let first = field_index(id);
    first..first + usize::from(field.span)
}

pub(super) static REGISTRY: OnceLock<Registry> = OnceLock::new();
/// The rows of the first problems, and of the first warnings.
pub(crate) static MARK_ROWS: Registered<[Vec<ExpertRow>; 2]> = Registered::new();

/// The registry that follows epan.
#[inline]
pub(crate) fn registry() -> &'static Registry {
    REGISTRY.get().expect("epan registers the plugin before it uses it")
}
