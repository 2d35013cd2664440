//! Finds out whether tshark is asked for a field that needs later packets, and would silently give a part of the answer.
//!
//! Wireshark dissects a packet again whenever it is shown, so only tshark has this problem.

use kraft_analysis::{Analysis, Dissection, Pass, Pdu, topic_ids};
use kraft_protocol::bytes::Tape;
use kraft_protocol::schema::generated::{self, MARK_FIELDS};
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::Direction;
use kraft_report::not_read::describe_analysis_off;
use kraft_report::{describe_first_unnamed_topic, describe_never_named_topic};

use crate::epan::program::command_line::TsharkOptions;
use crate::epan::program::demand::has_field;

/// What a field needs of later packets.
#[derive(Clone, Copy, PartialEq)]
enum LateFact {
    /// The response to a request.
    Response,
    /// A response that shows its request to be idle.
    IdleResponse,
    /// The offsets in a Produce response.
    AssignedOffsets,
    /// The name of a topic id.
    TopicName,
}

/// The fields that only some packets lack in the first pass.
const LATE_FIELDS: [(&str, LateFact); 11] = [
    ("kraft.response_in", LateFact::Response),
    ("kafka.response_frame", LateFact::Response),
    ("kraft.idle", LateFact::IdleResponse),
    ("kraft.offset", LateFact::AssignedOffsets),
    ("kraft.record.offset", LateFact::AssignedOffsets),
    ("kafka.offset", LateFact::AssignedOffsets),
    ("kraft.topic", LateFact::TopicName),
    ("kraft.topic.name", LateFact::TopicName),
    ("kraft.topic_name", LateFact::TopicName),
    ("kraft.topic_partition", LateFact::TopicName),
    ("kafka.topic_name", LateFact::TopicName),
];

/// Everything in tshark that can read a field.
pub(crate) struct FieldReaders<'a> {
    pub(crate) options: &'a TsharkOptions,
    /// Whether a filter or a column refers to the field with this name.
    pub(crate) is_referenced: fn(&str) -> bool,
    /// Whether an export selects its messages or records by the name of their topic.
    pub(crate) exports_topic_by_name: bool,
}

impl FieldReaders<'_> {
    /// Whether a filter, a column or `-e` reads a field in a pass.
    fn reads(&self, name: &str, is_first_pass: bool) -> bool {
        if is_first_pass && self.options.has_two_passes {
            return has_field(&self.options.read_filter, name);
        }
        self.options.printed_fields.iter().any(|field| field == name) || (self.is_referenced)(name)
    }

    /// The late fields that a pass reads.
    fn late_fields(&self, is_first_pass: bool) -> Vec<ReadField> {
        let options = self.options;
        // With two passes, an export lists the unnamed topics itself.
        let is_exported = self.exports_topic_by_name && !options.has_two_passes;
        let mut fields = Vec::new();
        for (name, fact) in LATE_FIELDS {
            if self.reads(name, is_first_pass) || (is_exported && fact == LateFact::TopicName) {
                // A macro hides the names of its fields.
                let may_be_in_filter = has_field(&options.display_filter, name) || options.display_filter.contains('$');
                let may_filter = options.has_two_passes || options.may_read_everything || may_be_in_filter;
                fields.push(ReadField {
                    name,
                    fact,
                    matters: may_filter,
                    last_request: None,
                });
            }
        }
        fields
    }
}

/// How to get a field from the second pass.
const fn remedy(options: &TsharkOptions) -> &'static str {
    if options.has_two_passes {
        "Use -Y instead of -R"
    } else {
        "Add the option -2"
    }
}

/// A PDU that has just been dissected.
pub(crate) struct DissectedPdu<'a> {
    pub(crate) pdu: &'a Pdu<'a>,
    pub(crate) pass: Pass,
    pub(crate) dissection: &'a Dissection,
    pub(crate) tape: &'a Tape,
    pub(crate) analysis: &'a Analysis,
}

impl DissectedPdu<'_> {
    /// Whether this is a response that has a fact for its request.
    fn completes_request(&self, fact: LateFact) -> bool {
        let (Some(id), Some(request)) = (self.dissection.id, self.dissection.request) else {
            return false;
        };
        let state = self.analysis.state();
        match fact {
            LateFact::Response => true,
            LateFact::IdleResponse => state.is_idle(id),
            LateFact::AssignedOffsets => !state.partitions.appends.of_request(request).is_empty(),
            LateFact::TopicName => false,
        }
    }

    /// The warning for the first topic id that has no name, if any.
    fn describe_unnamed_topic(&self, options: &TsharkOptions) -> Option<String> {
        let is_unnamed = |id: &[u8; 16]| self.analysis.read_topic_name(*id, |_| ()).is_none();
        let id = topic_ids(self.pdu, self.tape).find(is_unnamed)?;
        let frame = self.pdu.frame.frame;
        if self.pass != Pass::First {
            return Some(format!("{}.", describe_never_named_topic(id, frame)));
        }
        let remedy = if options.has_two_passes {
            remedy(options)
        } else {
            "For a file, add -2"
        };
        Some(format!("{}. {remedy}.", describe_first_unnamed_topic(id, frame)))
    }
}

/// A late field that a pass reads.
struct ReadField {
    name: &'static str,
    fact: LateFact,
    /// Whether it matters that requests lack the field. If it is only printed, that takes a request that was displayed.
    matters: bool,
    /// The frame of the last request that may lack the field, until a later frame has been seen.
    last_request: Option<u32>,
}

impl ReadField {
    /// Follows the requests. Only a later frame tells whether one has passed the display filter.
    fn on_pdu(&mut self, dissection: &Dissection, frame: u32, last_displayed: u32) {
        if let Some(request) = self.last_request.take_if(|request| *request < frame) {
            self.matters |= last_displayed >= request;
        }
        let is_produce = dissection.api.is_some_and(|api| api.key == PRODUCE_REQUEST.key);
        if dissection.direction == Direction::Request && (is_produce || self.fact != LateFact::AssignedOffsets) {
            self.last_request = Some(frame);
        }
    }

    /// The warning if a PDU shows that this field is missing, in the PDU itself or in its request.
    fn describe_if_missing(&self, current: &DissectedPdu, options: &TsharkOptions) -> Option<String> {
        if self.fact == LateFact::TopicName {
            return current.describe_unnamed_topic(options);
        }
        if current.pass != Pass::First || !self.matters || !current.completes_request(self.fact) {
            return None;
        }
        Some(format!(
            "Some requests lack {} until their responses have been read. {}.",
            self.name,
            remedy(options)
        ))
    }
}

/// Decides on the one warning of a run of tshark. One is enough, because a second pass completes all fields.
#[derive(Default)]
pub(crate) struct LateFields {
    /// The late fields that the first pass reads; `None` before its first PDU.
    in_first_pass: Option<Vec<ReadField>>,
    /// The late fields that the second pass reads; `None` before its first PDU.
    in_second_pass: Option<Vec<ReadField>>,
    has_warned: bool,
}

impl LateFields {
    /// Returns a warning if the first pass reads a field that is empty until the end of the capture. `diagnoses` says
    /// whether the analysis is on.
    pub(crate) fn on_first_frame(&mut self, readers: &FieldReaders, diagnoses: bool) -> Option<String> {
        if self.has_warned {
            return None;
        }
        let mut names = MARK_FIELDS
            .into_iter()
            .chain([generated::OCCURRENCES.name(), generated::LAST_OCCURRENCE.name()]);
        let name = names.find(|name| readers.reads(name, true))?;
        self.has_warned = true;
        // Without the analysis, a second pass would not help.
        if !diagnoses {
            return Some(describe_analysis_off(&format!("{name} is empty")).to_string());
        }
        Some(format!(
            "{name} is empty until the whole capture has been read. {}.",
            remedy(readers.options)
        ))
    }

    /// Returns a warning if a PDU shows that a field which its pass reads is missing.
    /// `last_displayed` returns the last earlier frame that has passed the display filter, or 0.
    pub(crate) fn on_pdu(
        &mut self,
        current: &DissectedPdu,
        readers: &FieldReaders,
        last_displayed: impl Fn() -> u32,
    ) -> Option<String> {
        if self.has_warned {
            return None;
        }
        let is_first_pass = current.pass == Pass::First;
        let fields = if is_first_pass {
            &mut self.in_first_pass
        } else {
            &mut self.in_second_pass
        };
        for field in fields.get_or_insert_with(|| readers.late_fields(is_first_pass)) {
            field.on_pdu(current.dissection, current.pdu.frame.frame, last_displayed());
            if let Some(warning) = field.describe_if_missing(current, readers.options) {
                self.has_warned = true;
                return Some(warning);
            }
        }
        None
    }

    /// Whether [`on_pdu`](Self::on_pdu) still has to know which frames were displayed in the first pass.
    pub(crate) fn needs_displayed_frames(&self) -> bool {
        let is_undecided = |field: &ReadField| field.fact != LateFact::TopicName && !field.matters;
        !self.has_warned && self.in_first_pass.iter().flatten().any(is_undecided)
    }

    /// What tshark's next session goes on with, as after `-M`. Returns `None` if there is nothing to remember.
    pub(crate) fn for_next_session(self) -> Option<LateFields> {
        // A run with several sessions has no second pass.
        let follows_requests = self.in_first_pass.as_ref().is_some_and(|fields| !fields.is_empty());
        if self.has_warned || follows_requests {
            Some(self)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use kraft_capture::Reader;
    use kraft_testing::captured::{as_pdu, captured_pdus};
    use kraft_testing::dissection::analysis_with_connections_of;
    use kraft_testing::files::in_repository;

    use super::*;

    const REGISTRATIONS: &str = "captures/healthy/v4-kafka-3.9.pcap";
    const LATE_TOPIC_NAME: &str = "captures/questions/late-name.pcap";

    fn parse(arguments: &str) -> TsharkOptions {
        TsharkOptions::parse(format!("tshark {arguments}").split_whitespace().map(String::from))
    }

    fn readers(options: &TsharkOptions) -> FieldReaders<'_> {
        FieldReaders {
            options,
            is_referenced: |_| false,
            exports_topic_by_name: false,
        }
    }

    /// The warnings of a first pass over a capture, in which either all frames are displayed or none.
    fn first_pass(fields: &mut LateFields, capture: &str, readers: &FieldReaders, displays_all: bool) -> Vec<String> {
        let pdus = captured_pdus(Reader::new().file(in_repository(capture)));
        let mut analysis = analysis_with_connections_of(&pdus);
        let mut tape = Tape::new();
        let mut warnings = Vec::new();
        for captured in &pdus {
            let pdu = as_pdu(captured);
            let dissection = analysis.dissect(&pdu, Pass::First, &mut tape);
            let current = DissectedPdu {
                pdu: &pdu,
                pass: Pass::First,
                dissection: &dissection,
                tape: &tape,
                analysis: &analysis,
            };
            let last_displayed = if displays_all { captured.frame - 1 } else { 0 };
            warnings.extend(fields.on_pdu(&current, readers, || last_displayed));
        }
        warnings
    }

    fn warnings(capture: &str, arguments: &str) -> Vec<String> {
        first_pass(&mut LateFields::default(), capture, &readers(&parse(arguments)), true)
    }

    #[test]
    fn a_printed_field_only_matters_if_a_request_is_displayed() {
        let options = parse("-T fields -e kraft.response_in");
        let run = |displays_all| {
            first_pass(
                &mut LateFields::default(),
                REGISTRATIONS,
                &readers(&options),
                displays_all,
            )
        };
        assert_eq!(
            run(true),
            ["Some requests lack kraft.response_in until their responses have been read. Add the option -2."]
        );
        assert_eq!(run(false), [""; 0]);
    }

    #[test]
    fn a_field_in_a_filter_matters_although_nothing_is_displayed() {
        for filter in ["kraft.response_in>0", "${answered}"] {
            let options = parse(&format!("-Y {filter}"));
            let readers = FieldReaders {
                is_referenced: |name| name == "kraft.response_in",
                ..readers(&options)
            };
            let warnings = first_pass(&mut LateFields::default(), REGISTRATIONS, &readers, false);
            assert_eq!(warnings.len(), 1, "{filter}");
        }
    }

    #[test]
    fn with_two_passes_only_the_read_filter_reads_in_the_first() {
        assert_eq!(warnings(REGISTRATIONS, "-2 -T fields -e kraft.response_in"), [""; 0]);
        assert_eq!(
            warnings(REGISTRATIONS, "-2 -R kraft.response_in"),
            ["Some requests lack kraft.response_in until their responses have been read. Use -Y instead of -R."]
        );
    }

    #[test]
    fn offsets_are_not_missing_without_produce_requests() {
        assert_eq!(warnings(REGISTRATIONS, "-T fields -e kraft.offset"), [""; 0]);
        assert_eq!(warnings(LATE_TOPIC_NAME, "-T fields -e kraft.offset").len(), 1);
    }

    #[test]
    fn an_export_of_one_topic_needs_the_names_of_topic_ids() {
        let options = parse("-q -z kraft,records,topic=live");
        let readers = FieldReaders {
            exports_topic_by_name: true,
            ..readers(&options)
        };
        let warnings = first_pass(&mut LateFields::default(), LATE_TOPIC_NAME, &readers, false);
        assert!(
            matches!(&warnings[..], [only] if only.ends_with(". For a file, add -2.")),
            "{warnings:?}"
        );
    }

    #[test]
    fn a_second_pass_is_only_advised_for_marks_if_the_analysis_is_on() {
        let options = parse("-T fields -e kraft.problem");
        let warning = |diagnoses| LateFields::default().on_first_frame(&readers(&options), diagnoses);
        assert_eq!(
            warning(true).unwrap(),
            "kraft.problem is empty until the whole capture has been read. Add the option -2."
        );
        let without_analysis = warning(false).unwrap();
        assert!(
            without_analysis.contains("kraft.analyze") && !without_analysis.contains("-2"),
            "{without_analysis}"
        );
    }

    #[test]
    fn a_run_has_one_warning_in_all_its_sessions() {
        let options = parse("-T fields -e kraft.problem -e kraft.response_in");
        let mut fields = LateFields::default();
        assert!(fields.on_first_frame(&readers(&options), true).is_some());

        let mut fields = fields.for_next_session().expect("the warning is remembered");
        assert_eq!(fields.on_first_frame(&readers(&options), true), None);
        assert_eq!(
            first_pass(&mut fields, REGISTRATIONS, &readers(&options), true),
            [""; 0]
        );
    }

    #[test]
    fn a_filter_has_a_field_only_as_a_whole_word() {
        assert!(has_field("!(kraft.topic==\"a\")", "kraft.topic"));
        assert!(!has_field("kraft.topic_id or kraft.topic.name", "kraft.topic"));
    }
}
