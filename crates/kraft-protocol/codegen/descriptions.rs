//! Reads `descriptions.txt`, whose first lines explain its format, and `purposes.txt`.

use std::collections::{BTreeMap, BTreeSet};

/// The meanings of fields and filters.
#[derive(Default)]
pub(crate) struct Descriptions {
    /// The text for each selector.
    texts: BTreeMap<String, String>,
    used: BTreeSet<String>,
}

impl Descriptions {
    pub(crate) fn parse(file: &str) -> Descriptions {
        let mut texts = BTreeMap::new();
        let mut selectors = Vec::new();
        for line in file.lines().filter(|line| !line.starts_with('#')) {
            let Some(text) = line.strip_prefix("  ") else {
                selectors.extend(line.split_whitespace());
                continue;
            };
            assert!(!selectors.is_empty(), "descriptions.txt: {text:?} has no selector");
            for selector in selectors.drain(..) {
                let earlier = texts.insert(selector.to_owned(), text.to_owned());
                assert!(earlier.is_none(), "descriptions.txt: {selector} is there twice");
            }
        }
        assert!(selectors.is_empty(), "descriptions.txt: {selectors:?} have no text");
        Descriptions {
            texts,
            used: BTreeSet::new(),
        }
    }

    /// The text of the field at `path` in a message, or that of the message itself. It is empty if there is none.
    pub(crate) fn of_field(&mut self, message: &str, path: &[String]) -> String {
        let suffixes = ["Request", "Response", "Key", "Value"];
        let stem = suffixes.iter().find_map(|suffix| message.strip_suffix(suffix));
        for prefix in [
            format!("{message}:"),
            format!("{}:", stem.unwrap_or(message)),
            String::new(),
        ] {
            for start in 0..path.len().max(1) {
                if let Some(text) = self.find(format!("{prefix}{}", path[start..].join("."))) {
                    return text;
                }
            }
        }
        String::new()
    }

    /// The text of a filter, if it has one of its own. `name` is without `kraft.`.
    pub(crate) fn of_filter(&mut self, name: &str) -> Option<String> {
        self.find(format!("kraft.{name}"))
    }

    fn find(&mut self, selector: String) -> Option<String> {
        let text = self.texts.get(&selector)?.clone();
        self.used.insert(selector);
        Some(text)
    }

    /// Fails if a selector applies to nothing, which is a mistake.
    pub(crate) fn check_all_used(&self) {
        let unused = Vec::from_iter(self.texts.keys().filter(|selector| !self.used.contains(*selector)));
        assert!(
            unused.is_empty(),
            "descriptions.txt: nothing gets its text from {unused:?}"
        );
    }
}

/// Parses `purposes.txt` into the rows of a table of `Purpose`.
pub(crate) fn purpose_rows(file: &str) -> Vec<String> {
    let lines = Vec::from_iter(file.lines().filter(|line| !line.starts_with('#') && !line.is_empty()));
    let row = |entry: &[&str]| match entry {
        [name, summary, origin] if summary.starts_with("  ") && origin.starts_with("  ") => {
            format!(
                "Purpose {{ name: {name:?}, summary: {:?}, origin: {:?} }}",
                summary.trim(),
                origin.trim()
            )
        }
        _ => panic!("purposes.txt: {entry:?} is no name with two indented lines"),
    };
    lines.chunks(3).map(row).collect()
}
