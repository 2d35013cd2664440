//! Generates the table `FILTERS`: the filters of the fields on the wire, the generated fields, and the short names.

use std::collections::HashMap;
use std::fmt::Write;

use super::code::write_table;
use super::rules::NO_VALUE_NAMES;
use super::titles::{lowercase_words, title};
use crate::definitions::GeneratedDef;
use crate::descriptions::Descriptions;
use crate::types::FilterType;

/// The filter that a field on the wire needs.
pub(super) struct WireFilter {
    /// The filter name without `kraft.`.
    pub name: String,
    pub filter_type: FilterType,
    /// An expression of type `ValueNames`.
    pub value_names: &'static str,
    /// Singular and plural of what an array counts.
    pub unit: Option<(&'static str, &'static str)>,
    pub is_array: bool,
    /// The meaning of its fields; empty if they differ.
    pub description: String,
}

/// Fields with the same key share a filter.
#[derive(PartialEq, Eq, Hash)]
struct FilterKey {
    name: String,
    type_family: FilterType,
    value_names: &'static str,
}

/// The filters of all fields on the wire.
#[derive(Default)]
pub(super) struct WireFilters {
    filters: Vec<WireFilter>,
    /// The index of each filter in `filters`.
    indexes: HashMap<FilterKey, usize>,
}

/// A generated `FilterSpec`.
struct FilterRow {
    /// The filter name without `kraft.`.
    name: String,
    title: String,
    description: String,
    filter_type: FilterType,
    value_names: &'static str,
    unit: Option<(&'static str, &'static str)>,
}

impl WireFilters {
    /// Returns the index of a filter. It is added if it is new, and otherwise widened if necessary.
    pub(super) fn add(&mut self, filter: WireFilter) -> usize {
        let key = FilterKey {
            name: filter.name.clone(),
            type_family: filter.filter_type.family(),
            value_names: filter.value_names,
        };
        if let Some(&index) = self.indexes.get(&key) {
            let existing = &mut self.filters[index];
            existing.filter_type = existing.filter_type.max(filter.filter_type);
            if existing.description != filter.description {
                existing.description.clear();
            }
            return index;
        }

        let index = self.filters.len();
        self.filters.push(filter);
        self.indexes.insert(key, index);
        index
    }

    /// Replaces the description of each filter that has one of its own.
    pub(super) fn use_own_descriptions(&mut self, descriptions: &mut Descriptions) {
        for filter in &mut self.filters {
            if let Some(text) = descriptions.of_filter(&filter.name) {
                filter.description = text;
            }
        }
    }

    /// Writes `FILTERS`, the constants of the generated fields, and `SHORT_NAMES`.
    pub(super) fn write(&self, out: &mut String, generated: Vec<GeneratedDef>) {
        let mut rows: Vec<FilterRow> = self.filters.iter().map(WireFilter::row).collect();
        write_generated_filters(out, generated, &mut rows);
        write_short_names(out, &self.filters, &mut rows);
        let rows: Vec<String> = rows.iter().map(FilterRow::code).collect();
        write_table(out, "All filters.", "FILTERS", "FilterSpec", &rows);
    }
}

impl WireFilter {
    fn row(&self) -> FilterRow {
        FilterRow {
            name: self.name.clone(),
            title: title(&self.name),
            description: self.status_text(),
            filter_type: self.filter_type,
            value_names: self.value_names,
            unit: self.unit,
        }
    }

    /// The text for the status bar. The value of an array is its count.
    fn status_text(&self) -> String {
        if self.is_array && !self.description.is_empty() {
            return format!(
                "Number of {}. {}",
                lowercase_words(&title(&self.name)),
                self.description
            );
        }
        self.description.clone()
    }
}

impl FilterRow {
    /// The part of the name after its last dot, or the whole name if it has none.
    fn last_part(&self) -> &str {
        self.name.rsplit('.').next().unwrap_or(&self.name)
    }

    fn code(&self) -> String {
        let FilterRow {
            name,
            title,
            description,
            filter_type,
            value_names,
            unit,
        } = self;
        format!(
            "FilterSpec {{ name: c\"kraft.{name}\", title: c{title:?}, description: c{description:?}, \
             filter_type: FilterType::{filter_type:?}, names: {value_names}, unit: {unit:?} }}"
        )
    }
}

/// Appends the generated fields to the rows of `FILTERS`, and writes a constant for each.
fn write_generated_filters(out: &mut String, generated: Vec<GeneratedDef>, rows: &mut Vec<FilterRow>) {
    out.push_str("pub(crate) mod generated_filters {\n    use super::FilterId;\n");
    for field in generated {
        let name = field.filter;
        assert!(
            rows.iter().all(|row| row.name != name),
            "kraft.{name} is in generated.json, and also the name of a field on the wire. Rename one of them"
        );
        let constant = field.constant.unwrap_or_else(|| name.to_uppercase().replace('.', "_"));
        let description = field.description;
        let index = rows.len();
        let _ = writeln!(
            out,
            "/// {description}.\npub const {constant}: FilterId = FilterId({index});"
        );
        let value_names = if field.is_error_code {
            "ValueNames::ErrorCodes"
        } else {
            NO_VALUE_NAMES
        };
        rows.push(FilterRow {
            name,
            title: field.title,
            description,
            filter_type: field.filter_type,
            value_names,
            unit: None,
        });
    }
    out.push_str("}\n\n");
}

/// Appends an alias to the rows of `FILTERS` for each value in a partition or a batch whose name has a unique last part:
/// `kraft.vote_granted` for `kraft.partition.vote_granted`. Writes the pairs as `SHORT_NAMES`.
fn write_short_names(out: &mut String, filters: &[WireFilter], rows: &mut Vec<FilterRow>) {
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
        let has_value = !matches!(filter.filter_type, FilterType::None | FilterType::Bytes);
        let originals = Vec::from_iter((0..rows.len()).filter(|index| rows[*index].last_part() == short));
        if !is_part || !has_value || (originals.len() > 1 && !SHARED.contains(&short)) {
            continue;
        }
        let alias = rows.len();
        for original in originals {
            pairs.push(format!("(FilterId({alias}), FilterId({original}))"));
        }
        rows.push(FilterRow {
            name: short.to_owned(),
            description: format!("Short for kraft.{}. {}", filter.name, filter.status_text()),
            ..filter.row()
        });
    }
    let _ = writeln!(
        out,
        "pub(crate) const SHORT_NAMES: [(FilterId, FilterId); {}] = [{}];",
        pairs.len(),
        pairs.join(", ")
    );
}
