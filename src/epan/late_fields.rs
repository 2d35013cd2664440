//! Warns if tshark is asked for a field that needs later packets, and would silently give a part of the answer.
//!
//! Wireshark dissects a packet again whenever it is shown, so only tshark has this problem.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Once, OnceLock};

use kraft_analysis::{Dissection, Pass, Pdu, topic_ids};
use kraft_protocol::schema::generated::{self, MARK_FIELDS};
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::Direction;
use kraft_report::not_read::describe_analysis_off;
use kraft_report::{describe_first_unnamed_topic, describe_never_named_topic};
use kraft_state::State;

use super::command_line::TsharkOptions;
use super::demand::{TSHARK, warn};
use super::plugin::Plugin;
use super::registry::HeaderField;
use super::session::with_plugin;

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

/// A late field that a pass reads.
struct ReadField {
    name: &'static str,
    fact: LateFact,
    /// Whether it matters that requests lack the field. If it is only printed, that takes a request that was displayed.
    matters: AtomicBool,
    /// The frame of the last request that may lack the field, until a later frame has been seen; otherwise 0.
    last_request: AtomicU32,
}

impl ReadField {
    /// Follows the requests. Only a later frame tells whether one has passed the display filter.
    fn on_pdu(&self, dissection: &Dissection, frame: u32, last_displayed: u32) {
        let request = self.last_request.load(Relaxed);
        if (1..frame).contains(&request) {
            self.matters.fetch_or(last_displayed >= request, Relaxed);
            self.last_request.store(0, Relaxed);
        }
        let is_produce = dissection.api.is_some_and(|(key, _)| key == PRODUCE_REQUEST.key);
        if dissection.direction == Direction::Request && (is_produce || self.fact != LateFact::AssignedOffsets) {
            self.last_request.store(frame, Relaxed);
        }
    }
}

/// One warning is enough, because a second pass completes all fields.
static WARNING: Once = Once::new();

/// Whether a filter, a column or `-e` reads a field in a pass. Call this while a packet is dissected.
fn is_read(name: &str, is_first_pass: bool, options: &TsharkOptions) -> bool {
    if is_first_pass && options.has_two_passes {
        return has_field(&options.read_filter, name);
    }
    options.printed_fields.iter().any(|field| field == name)
        || HeaderField::by_name(name).is_some_and(HeaderField::is_referenced)
}

fn has_field(filter: &str, name: &str) -> bool {
    let mut words = filter.split(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_');
    words.any(|word| word == name)
}

/// The late fields that a pass reads.
fn read_fields(is_first_pass: bool, options: &TsharkOptions, plugin: &Plugin) -> Vec<ReadField> {
    // With two passes, an export lists the unnamed topics itself.
    let is_exported = plugin.exports.selects_topic_by_name && !options.has_two_passes;
    let mut fields = Vec::new();
    for (name, fact) in LATE_FIELDS {
        if is_read(name, is_first_pass, options) || (is_exported && fact == LateFact::TopicName) {
            // A macro hides the names of its fields.
            let may_be_in_filter = has_field(&options.display_filter, name) || options.display_filter.contains('$');
            let may_filter = options.has_two_passes || options.may_read_everything || may_be_in_filter;
            fields.push(ReadField {
                name,
                fact,
                matters: may_filter.into(),
                last_request: 0.into(),
            });
        }
    }
    fields
}

/// How to get a field from the second pass.
const fn remedy(options: &TsharkOptions) -> &'static str {
    if options.has_two_passes {
        "Use -Y instead of -R"
    } else {
        "Add the option -2"
    }
}

/// Warns if the first pass reads a field that is empty until the end of the capture.
#[unsafe(no_mangle)]
extern "C" fn kraft_warn_of_empty_fields() {
    with_plugin(|plugin| {
        let Some(options) = &*TSHARK else { return };
        let mut names = MARK_FIELDS
            .into_iter()
            .chain([generated::OCCURRENCES.name(), generated::LAST_OCCURRENCE.name()]);
        let Some(name) = names.find(|name| is_read(name, true, options)) else {
            return;
        };
        // Without the analysis, a second pass would not help.
        let text = if plugin.analysis.engine().depth.diagnoses() {
            format!(
                "{name} is empty until the whole capture has been read. {}.",
                remedy(options)
            )
        } else {
            describe_analysis_off(&format!("{name} is empty")).to_string()
        };
        WARNING.call_once(|| warn(&text));
    });
}

/// Warns if a PDU shows that a field which this pass reads is missing, in the PDU itself or in its request.
/// `last_displayed` returns the last earlier frame that has passed the display filter, or 0.
pub(super) fn warn_of_missing_fields(pdu: &Pdu, pass: Pass, last_displayed: impl Fn() -> u32, plugin: &Plugin) {
    /// The late fields that the first and the second pass read.
    static READ: [OnceLock<Vec<ReadField>>; 2] = [OnceLock::new(), OnceLock::new()];

    let (Some(options), Some(dissection), false) = (&*TSHARK, &plugin.dissection, WARNING.is_completed()) else {
        return;
    };
    let is_first_pass = pass == Pass::First;
    for field in READ[usize::from(!is_first_pass)].get_or_init(|| read_fields(is_first_pass, options, plugin)) {
        field.on_pdu(dissection, pdu.frame.frame, last_displayed());
        let may_be_missed = is_first_pass && field.matters.load(Relaxed);
        let text = if field.fact == LateFact::TopicName {
            describe_unnamed_topic(pdu, is_first_pass, options, plugin)
        } else if may_be_missed && completes_request(dissection, field.fact, plugin.analysis.state()) {
            Some(format!(
                "Some requests lack {} until their responses have been read. {}.",
                field.name,
                remedy(options)
            ))
        } else {
            None
        };
        if let Some(text) = text {
            WARNING.call_once(|| warn(&text));
        }
    }
}

/// Whether a PDU is a response that has a fact for its request.
fn completes_request(dissection: &Dissection, fact: LateFact, state: &State) -> bool {
    let (Some(id), Some(request)) = (dissection.id, dissection.request) else {
        return false;
    };
    match fact {
        LateFact::Response => true,
        LateFact::IdleResponse => state.is_idle(id),
        LateFact::AssignedOffsets => !state.partitions.appends.of_request(request).is_empty(),
        LateFact::TopicName => false,
    }
}

/// The warning for the first topic id in a PDU that has no name, if any.
fn describe_unnamed_topic(pdu: &Pdu, is_first_pass: bool, options: &TsharkOptions, plugin: &Plugin) -> Option<String> {
    let is_unnamed = |id: &[u8; 16]| plugin.analysis.read_topic_name(*id, |_| ()).is_none();
    let id = topic_ids(pdu, &plugin.tape).find(is_unnamed)?;
    let frame = pdu.frame.frame;
    if !is_first_pass {
        return Some(format!("{}.", describe_never_named_topic(id, frame)));
    }
    let remedy = if options.has_two_passes {
        remedy(options)
    } else {
        "For a file, add -2"
    };
    Some(format!("{}. {remedy}.", describe_first_unnamed_topic(id, frame)))
}
