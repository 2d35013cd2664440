//! Parses the arguments of `-z kraft,NAME`: words such as `,topic=orders` in any order, before or after a display filter.

use std::ops::Range;

use kraft_export::RecordDirection;
use kraft_protocol::schema::Api;
use kraft_protocol::schema::find_api;
use kraft_report::Narrowing;

use super::command_line::Export;

/// The arguments of an option.
#[derive(Clone, Debug, Default)]
pub(crate) struct OptionArguments {
    /// The selected clients, groups and topics.
    pub(crate) narrowing: Narrowing,
    pub(crate) apis: Vec<&'static Api>,
    pub(crate) direction: Option<RecordDirection>,
    pub(crate) is_masked: bool,
    pub(crate) is_verbose: bool,
    pub(crate) has_api_versions: bool,
    /// The place of the display filter in the text, in bytes. It may be empty.
    pub(crate) filter: Range<usize>,
}

impl OptionArguments {
    /// Parses the text after the name of the option that starts this `export`, or else a report.
    ///
    /// # Errors
    /// If a word is invalid, or belongs to another option.
    pub(crate) fn parse(text: &str, export: Option<Export>) -> Result<OptionArguments, String> {
        let usage: &[&str] = match export {
            Some(Export::Records) => &["client=ID", "topic=NAME", "direction=produce|fetch"],
            Some(Export::Messages) => &["client=ID", "group=ID", "topic=NAME", "api=NAME"],
            Some(Export::Baseline) => &["client=ID", "api-versions"],
            None => &["client=ID", "group=ID", "topic=NAME", "mask", "verbose"],
        };
        // Otherwise, ":mask" would print the real names.
        if !text.is_empty() && !text.starts_with(',') {
            return Err(format!(
                "\"{text}\" is not understood. Separate the arguments with commas"
            ));
        }

        let mut arguments = OptionArguments::default();
        let mut end = 0;
        for word in text.split(',').skip(1) {
            let start = end + 1;
            end = start + word.len();
            // A string in a display filter may have commas.
            let unescaped = text[arguments.filter.clone()].replace(r"\\", "").replace("\\\"", "");
            let is_in_string = unescaped.matches('"').count() % 2 == 1;
            if !is_in_string && arguments.add_word(word, usage)? {
                continue;
            }
            if arguments.filter.is_empty() {
                arguments.filter.start = start;
            }
            arguments.filter.end = end;
        }
        Ok(arguments)
    }

    /// Returns false if `word` is a part of the display filter. In a value, `%2C` is a comma and `%25` a percent sign.
    fn add_word(&mut self, word: &str, usage: &[&str]) -> Result<bool, String> {
        let (key, value) = word.split_at(word.find('=').map_or(word.len(), |index| index + 1));
        let value = value.replace("%2C", ",").replace("%25", "%");
        let invalid = || format!("\"{word}\" cannot be used here. Use {}", usage.join(", "));
        match key {
            "client=" => self.narrowing.clients.push(value),
            "group=" => self.narrowing.groups.push(value),
            "topic=" => self.narrowing.topics.push(value),
            "api=" => self.apis.push(find_api(&value).map_err(|error| error.to_string())?),
            "direction=" => {
                self.direction = match (self.direction, &*value) {
                    (None, "produce") => Some(RecordDirection::Produce),
                    (None, "fetch") => Some(RecordDirection::Fetch),
                    _ => return Err(invalid()),
                };
            }
            "mask" => self.is_masked = true,
            "verbose" => self.is_verbose = true,
            "api-versions" => self.has_api_versions = true,
            _ => return Ok(false),
        }
        if usage.iter().any(|valid| valid.starts_with(key)) {
            Ok(true)
        } else {
            Err(invalid())
        }
    }
}
