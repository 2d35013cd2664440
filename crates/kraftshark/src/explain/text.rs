//! A page as text.

use std::fmt::{self, Display, Formatter};

use kraft_protocol::object_tree::write_fields;

use super::page::{Definition, Page, RULE, Sample};

/// The width at which sentences are wrapped. The lines of a tree are not.
const WIDTH: usize = 100;

impl Display for Page {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} v{}\n", self.name, self.version)?;
        writeln!(
            f,
            "{}\n",
            textwrap::fill(&format!("{}.\n{}.", self.purpose, self.origin), WIDTH)
        )?;
        for (label, value) in self.facts() {
            writeln!(f, "{label:18} {value}")?;
        }
        writeln!(f, "\n{}", textwrap::fill(RULE, WIDTH))?;
        for sample in &self.messages {
            write_sample(sample, self.version, f)?;
        }
        for sample in &self.messages {
            write_definition(sample, f)?;
        }
        Ok(())
    }
}

fn write_sample(sample: &Sample, version: i16, f: &mut Formatter<'_>) -> fmt::Result {
    let size = sample.bytes.len();
    writeln!(f, "\nThe {} ({size} bytes)\n", sample.kind)?;
    if let Some(rejection) = sample.rejection() {
        writeln!(f, "{rejection}\n")?;
    }
    for (index, row) in sample.bytes.chunks(16).enumerate() {
        write!(f, "{:04x} ", 16 * index)?;
        for byte in row {
            write!(f, " {byte:02x}")?;
        }
        writeln!(f)?;
    }
    writeln!(f, "\n{} message v{version} [0x0000, {size}B]", sample.name)?;
    write_fields(&sample.fields, true, &mut String::new(), f)
}

/// Writes a table, with the meaning of each field that the tree has not shown.
fn write_definition(sample: &Sample, f: &mut Formatter<'_>) -> fmt::Result {
    writeln!(f, "\nThe definition of {}\n", sample.name)?;
    if sample.definition.is_empty() {
        return writeln!(f, "It has no fields.");
    }
    let mut rows = vec![(Definition::HEADINGS.map(str::to_owned), "")];
    for field in &sample.definition {
        rows.push((field.cells(), if field.is_in_sample { "" } else { field.description }));
    }
    if sample.definition.iter().any(|field| !field.is_in_sample) {
        rows[0].1 = "Meaning, if the tree above lacks the field";
    }
    let widths: [usize; 6] =
        std::array::from_fn(|column| rows.iter().map(|(cells, _)| cells[column].len()).max().unwrap_or(0));
    for (cells, meaning) in &rows {
        let padded = String::from_iter(cells.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  ")));
        writeln!(f, "{}", (padded + meaning).trim_end())?;
    }
    Ok(())
}
