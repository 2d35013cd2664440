//! Writes a new capture: with all of Kafka's traffic, or with the connections of one problem, or of some clients, groups or
//! topics.
//!
//! The first pass makes the report, notes the connection of each frame and the clients on each connection, and collects the
//! [clean bytes](self::redact). The last pass writes the frames. For a problem, passes in between try which connections it needs.
//! Unless payloads are kept, a search for the [names that stay](kept_names) reads the captures before all these passes.

mod comparison;
mod connection_map;
mod coordinators;
mod inputs;
mod kept_names;
mod lookups;
mod planner;
mod redact;
mod replay;
mod selection;
mod tee;
mod widening;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::ops::ControlFlow;

use kraft_analysis::AnalysisOptions;
use kraft_report::{Entry, Report};

use self::comparison::Comparison;
pub(crate) use self::inputs::PinnedInputs;
pub(crate) use self::kept_names::NameCollector;
pub(crate) use self::planner::ExtractPlanner;
use self::redact::{FrameCleaner, RedactionStage};
pub(crate) use self::replay::require_unbroken;
use self::replay::{FrameSelection, Replay};
pub use self::selection::ExtractTarget;
pub(crate) use self::tee::tee;
use self::widening::FrameSelector;
use self::writer::PacketWriter;
use crate::file::packet::Packet;
use crate::stream::pipeline::{Pipeline, ProgressHandler};
use crate::stream::sink::PduSink;

const ANONYMOUS_COMMENT: &str = "This is an extract by kraftshark. Its records and credentials are overwritten, and its names \
                                 and addresses are made up. Lengths and times are real.";
const NAMED_COMMENT: &str = "This is an extract by kraftshark. Its records and credentials are overwritten, and some other \
                             text is made up. Names, addresses, lengths and times are real.";
const COPIED_COMMENT: &str =
    "This is an extract by kraftshark. Its packets are copied, with their records and credentials.";

/// The result of [`Reader::extract`](crate::Reader::extract).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Extract {
    /// The number of frames that were written.
    pub frames: u32,
    /// The number of TCP connections that were written.
    pub connections: usize,
    /// How many of them do not belong to the selected problem or warning, but are needed to show it in the same way.
    pub added_connections: usize,
    /// The number of connections whose TLS secrets were written. They are made up, unless payloads were kept.
    pub connections_with_secrets: usize,
    /// The names and ids that are in the file because they have only generic words, also if they are on other connections of the
    /// captures. Empty if names or payloads are kept.
    pub unchanged_names: BTreeSet<String>,
    /// The SASL users whose real names are in the file.
    pub sasl_users: BTreeSet<String>,
    /// Whether a SASL exchange was written whose user is unknown, as with OAUTHBEARER and GSSAPI.
    pub has_unknown_sasl_user: bool,
    /// The number of messages, in all connections of the captures, whose structure changes if they are redacted. A malformed one
    /// only keeps its header. Compressed records that do not fit into their old length are made up.
    pub distorted_messages: u64,
    /// The real name or address for each made-up one, also for those on other connections of the captures. A name may be a
    /// password that somebody has typed in the wrong place.
    pub name_map: BTreeMap<String, String>,
    /// The report of the whole captures, or of their selected time.
    pub source: Report,
    /// The problems and warnings that the extract should show.
    pub problems: Vec<Entry>,
}

impl Extract {
    /// Compares the report of the written capture with that of its source. Returns a sentence for each problem that it
    /// lacks or adds, and for each new part that is not read. The reports can differ because a diagnosis may depend on
    /// the traffic of other clients, or on bytes that were overwritten.
    pub fn differences(&self, written: &Report) -> Vec<String> {
        let comparison = Comparison {
            source: &self.source,
            written,
            originals: &self.name_map,
        };
        let mut sentences = comparison.changed_entries(&self.problems);
        sentences.extend(comparison.new_unread_parts());
        sentences
    }
}

/// Runs all passes. `inputs` and `options` are those of `pipeline`.
pub(crate) fn run(
    mut pipeline: Pipeline<ExtractPlanner>,
    inputs: &PinnedInputs,
    options: &AnalysisOptions,
    target: &ExtractTarget,
    on_progress: &mut ProgressHandler,
    out: &mut dyn Write,
) -> io::Result<Extract> {
    let first_pass = pipeline.run(|progress, planner| {
        if planner.has_exported_pdu || planner.redactor.as_ref().is_some_and(|redactor| redactor.has_failed) {
            return ControlFlow::Break(());
        }
        on_progress(progress.as_pass(0))
    });
    if pipeline.processor.sink.observer.has_exported_pdu {
        pipeline.require_traffic()?;
        let text = "The capture has Wireshark's exported PDUs, of which no extract can be made. Use the original capture, and \
                    --keys if it has TLS";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    let planner = &mut pipeline.processor.sink.observer;
    planner.map.resolve_fragments();
    let (mut cleaner, distorted_messages) = planner.redactor.take().map(RedactionStage::finish).transpose()?.unzip();
    require_unbroken(first_pass)?;
    inputs.require_unchanged()?;
    pipeline.require_traffic()?;

    let source = pipeline.report(|planner, analysis| planner.tap.report(analysis));
    let sink = &pipeline.processor.sink;
    let map = &sink.observer.map;
    let mut selector = FrameSelector {
        sink,
        options,
        source: &source,
        is_redacted: cleaner.is_some(),
        replay: Replay {
            inputs,
            map,
            fingerprints: &sink.observer.fingerprints,
            times: pipeline.times.count().map(|_| pipeline.times.range.clone()),
            on_progress,
        },
    };
    let (selection, problems, added_connections) = selector.select(target)?;

    let frames = write_frames(&mut selector.replay, &selection, sink, cleaner.as_mut(), out)?;

    let is_written = |stream| selection.contains(Some(stream));
    let mut sasl_users: BTreeSet<String> = map.sasl_users_of(is_written).flatten().cloned().collect();
    let mut name_map = BTreeMap::new();
    let mut unchanged_names = BTreeSet::new();
    if let Some(cleaner) = &mut cleaner {
        sasl_users.retain(|user| cleaner.pseudonyms.keeps_user(user));
        name_map = cleaner.pseudonyms.originals();
        if !cleaner.pseudonyms.keeps_names() {
            unchanged_names = cleaner.pseudonyms.unchanged_names();
        }
    }
    Ok(Extract {
        frames,
        connections: map.count_connections(is_written),
        added_connections,
        connections_with_secrets: sink.observer.secrets_of(&selection).len(),
        unchanged_names,
        sasl_users,
        has_unknown_sasl_user: map.sasl_users_of(is_written).any(BTreeSet::is_empty),
        distorted_messages: distorted_messages.unwrap_or(0),
        name_map,
        source,
        problems,
    })
}

/// Writes the file, and returns the number of its frames. Without a `cleaner`, they are copied.
fn write_frames(
    replay: &mut Replay,
    selection: &FrameSelection,
    sink: &PduSink<ExtractPlanner>,
    mut cleaner: Option<&mut FrameCleaner>,
    out: &mut dyn Write,
) -> io::Result<u32> {
    let comment = match &cleaner {
        None => COPIED_COMMENT,
        Some(cleaner) if cleaner.pseudonyms.keeps_names() => NAMED_COMMENT,
        Some(_) => ANONYMOUS_COMMENT,
    };
    let mut writer = PacketWriter::new(out, comment)?;
    for id in BTreeSet::from_iter(sink.observer.secrets_of(selection)) {
        writer.write_secrets(&sink.secrets.lines_of(id, cleaner.is_some()))?;
    }
    let mut frames = 0;
    replay.run(selection, |packet, flow| {
        frames += 1;
        let Some(cleaner) = &mut cleaner else {
            return writer.write(&packet);
        };
        let captured = cleaner.clean(&packet, flow)?;
        writer.write(&Packet { captured, ..packet })
    })?;
    writer.finish()?;
    Ok(frames)
}
