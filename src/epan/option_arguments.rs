//! Parses the arguments of `-z kraft,NAME` that precede the display filter, such as `,topic=orders`.

use kraft_export::{BaselineOptions, RecordDirection, RecordFilter, find_api};
use kraft_protocol::schema::Api;
use kraft_report::{ClientFilter, Narrowing};

/// The arguments of an option that prints the report.
#[derive(Clone, Debug, Default)]
pub(super) struct ReportRequest {
    /// The names that the report is narrowed to.
    pub(super) narrowing: Narrowing,
    /// Whether a text has all its sections.
    pub(super) is_verbose: bool,
}

/// The text after the name of an option, of which arguments are taken from the start.
pub(super) struct OptionArguments<'a> {
    /// The text that was not taken.
    pub(super) rest: &'a str,
}

impl OptionArguments<'_> {
    /// Takes `,client=ID`, `,topic=NAME` and `,direction=DIRECTION`.
    ///
    /// # Errors
    /// If the direction is neither `produce` nor `fetch`, or is given twice.
    pub(super) fn take_record_filter(&mut self) -> Result<RecordFilter, String> {
        let mut filter = RecordFilter::default();
        loop {
            self.take_clients(&mut filter.clients);
            if let Some(topic) = self.take(",topic=") {
                filter.topics.push(topic);
            } else if let Some(direction) = self.take(",direction=") {
                filter.direction = Some(match (filter.direction, &*direction) {
                    (None, "produce") => RecordDirection::Produce,
                    (None, "fetch") => RecordDirection::Fetch,
                    _ => {
                        return Err("Use [,client=ID]...[,topic=NAME]...[,direction=produce|fetch][,FILTER]".to_owned());
                    }
                });
            } else {
                return Ok(filter);
            }
        }
    }

    /// Takes `,verbose`, `,client=ID`, `,group=ID` and `,topic=NAME`.
    pub(super) fn take_report_request(&mut self) -> ReportRequest {
        let mut is_verbose = false;
        let mut narrowing = Narrowing::default();
        loop {
            if let Some(client) = self.take(",client=") {
                narrowing.clients.push(client);
            } else if let Some(group) = self.take(",group=") {
                narrowing.groups.push(group);
            } else if let Some(topic) = self.take(",topic=") {
                narrowing.topics.push(topic);
            } else if self.take_flag(",verbose") {
                is_verbose = true;
            } else {
                return ReportRequest { narrowing, is_verbose };
            }
        }
    }

    /// Takes `,api=NAME`, and adds each `,client=ID` among them to `clients`.
    ///
    /// # Errors
    /// If an API is unknown.
    pub(super) fn take_apis(&mut self, clients: &mut ClientFilter) -> Result<Vec<&'static Api>, String> {
        let mut apis = Vec::new();
        self.take_clients(clients);
        while let Some(name) = self.take(",api=") {
            apis.push(find_api(&name).map_err(|error| error.to_string())?);
            self.take_clients(clients);
        }
        Ok(apis)
    }

    /// Takes `,client=ID` and `,api-versions`.
    pub(super) fn take_baseline_options(&mut self) -> BaselineOptions {
        let mut options = BaselineOptions::default();
        self.take_clients(&mut options.clients);
        options.has_api_versions = self.take_flag(",api-versions");
        self.take_clients(&mut options.clients);
        options
    }

    fn take_clients(&mut self, clients: &mut ClientFilter) {
        while let Some(client) = self.take(",client=") {
            clients.add(client);
        }
    }

    /// Takes an argument without a value, and returns whether it was there.
    fn take_flag(&mut self, flag: &str) -> bool {
        match self.rest.strip_prefix(flag) {
            Some(rest) if rest.is_empty() || rest.starts_with(',') => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    /// If the rest starts with `prefix`, takes it and the value up to the next comma. In a value, `%2C` is a comma and
    /// `%25` a percent sign.
    fn take(&mut self, prefix: &str) -> Option<String> {
        let rest = self.rest.strip_prefix(prefix)?;
        let (value, rest) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
        self.rest = rest;
        Some(value.replace("%2C", ",").replace("%25", "%"))
    }
}
