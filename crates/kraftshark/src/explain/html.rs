//! A page as HTML. It has no scripts and loads nothing: rules of CSS link each field to its bytes.

use std::fmt::Write;

use kraft_protocol::object_tree::DecodedField;
use maud::{DOCTYPE, Html, html};

use super::page::{Definition, Page, RULE, Sample};

/// `data:` is for the empty icon, without which the browser would request one.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";

/// The parts of a message that have a color: the class of each, and its label.
const PARTS: [(&str, &str); 5] = [
    ("frame", "frame"),
    ("header", "header"),
    ("body", "body"),
    ("batch", "batch"),
    ("tags", "tagged fields"),
];

/// A line of the tree.
struct Row<'a> {
    field: &'a DecodedField,
    depth: usize,
    /// The class of its [part](PARTS).
    part: &'static str,
    /// The id of the row, and the class of its bytes.
    id: String,
}

impl Row<'_> {
    fn has_byte(&self, offset: usize) -> bool {
        (self.field.offset..self.field.offset + self.field.size).contains(&(offset as u32))
    }
}

/// The whole page.
pub(super) fn render(page: &Page) -> Html {
    let title = format!("{} v{}", page.name, page.version);
    let trees = Vec::from_iter(page.messages.iter().map(rows_of));
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(CONTENT_SECURITY_POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                link rel="icon" href="data:,";
                title { (title) }
                style {
                    (Html::from_already_escaped_const(include_str!("page.css")))
                    (Html::from_already_escaped(highlight_rules(&trees)))
                }
            }
            body {
                h1 { (title) }
                p { (page.purpose) ". " (page.origin) "." }
                dl { @for (label, value) in page.facts() { div { dt { (label) } dd { (value) } } } }
                p.faint { (RULE) " Point at a field to see its bytes, or at a byte to see its field." }
                @for (sample, rows) in page.messages.iter().zip(&trees) { (instance(sample, rows)) }
                @for sample in &page.messages { (definition(sample)) }
                footer.faint { "Made by wireshark-kraft " (env!("CARGO_PKG_VERSION")) }
            }
        }
    }
}

/// The fields of a message in wire order.
fn rows_of(sample: &Sample) -> Vec<Row<'_>> {
    let mut rows = Vec::new();
    let mut pending = Vec::from_iter(sample.fields.iter().rev().map(|field| (field, 0, "body")));
    while let Some((field, depth, outer_part)) = pending.pop() {
        let part = match &*field.name {
            "Frame" => "frame",
            "RequestHeader" | "ResponseHeader" | "MetadataRecord" => "header",
            "RecordBatch" => "batch",
            "tagged_fields" => "tags",
            name if name == sample.name => "body",
            _ => outer_part,
        };
        let id = format!("{}-{}", sample.kind, rows.len());
        rows.push(Row { field, depth, part, id });
        pending.extend(field.children.iter().rev().map(|child| (child, depth + 1, part)));
    }
    rows
}

/// A byte has the class of each field that contains it, and names the innermost one.
fn highlight_rules(trees: &[Vec<Row>]) -> String {
    let mut rules = String::new();
    for Row { id, .. } in trees.iter().flatten() {
        let _ = writeln!(
            rules,
            "section:has(#{id}:is(:hover, :focus), [data-field={id}]:hover) :is(#{id}, .{id}) {{ --ground: var(--mark); color: #fff; }}"
        );
    }
    rules
}

fn instance(sample: &Sample, rows: &[Row]) -> Html {
    html! {
        h2 { "The " (sample.kind) " (" (sample.bytes.len()) " bytes)" }
        @if let Some(rejection) = sample.rejection() { p.rejection { (rejection) } }
        section id=(sample.kind) {
            aside {
                table.bytes {
                    tr { th {} @for column in 0..16 { th { (format!("{column:x}")) } } }
                    @for (index, bytes) in sample.bytes.chunks(16).enumerate() {
                        tr {
                            th { (format!("{:04x}", 16 * index)) }
                            @for (offset, value) in (16 * index..).zip(bytes) { (byte(offset, *value, rows)) }
                        }
                    }
                }
                p.legend {
                    @for (class, label) in PARTS {
                        @if rows.iter().any(|row| row.part == class) { span class=(class) { (label) } " " }
                    }
                }
            }
            div.scroll {
                table.tree {
                    tr { th { "Field" } th { "Type and value" } th { "Offset" } th { "Size" } th { "Meaning" } }
                    @for row in rows {
                        tr id=(row.id) class=(row.part) tabindex="0" {
                            td { ("  ".repeat(row.depth)) (row.field.name) }
                            td { (row.field.details()) }
                            td { (format!("0x{:04x}", row.field.offset)) }
                            td { (row.field.size) }
                            td { (row.field.description()) }
                        }
                    }
                }
            }
        }
    }
}

fn byte(offset: usize, value: u8, rows: &[Row]) -> Html {
    let owners = Vec::from_iter(rows.iter().filter(|row| row.has_byte(offset)));
    let innermost = owners.last();
    let classes = innermost
        .map(|row| row.part)
        .into_iter()
        .chain(owners.iter().map(|row| &*row.id));
    html! {
        td class=(Vec::from_iter(classes).join(" ")) data-field=[innermost.map(|row| &row.id)] title=[innermost.map(|row| &row.field.name)] {
            (format!("{value:02x}"))
        }
    }
}

fn definition(sample: &Sample) -> Html {
    html! {
        h2 { "The definition of " (sample.name) }
        div.scroll {
            table.definition {
                tr { @for heading in Definition::HEADINGS { th { (heading) } } th { "Meaning" } }
                @for field in &sample.definition {
                    tr { @for cell in field.cells() { td { (cell) } } td { (field.description) } }
                }
            }
        }
    }
}
