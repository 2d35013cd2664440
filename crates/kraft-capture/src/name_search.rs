//! The second reader of an export, which only collects the names of topic ids.

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_protocol::bytes::Tape;

use super::dissect::PduObserver;
use super::name_lookahead::FoundNames;
use super::pipeline::{Pipeline, ReadStep, ReaderProgress};

/// The number of bytes of the files that are read before the first pause.
const MIN_SEARCHED_BYTES: u64 = 8 << 20;

/// The argument of the function that is given to [`Reader::on_name_search`](crate::Reader::on_name_search).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameSearchEvent {
    /// The search has read another frame. When it stops, the position equals the size. A later id may start it again.
    Progress(ReaderProgress),
    /// A topic is selected by its name, but a stream cannot be searched. The text is for the user, and has the remedy.
    Warning(String),
}

/// The observer of a pass that only needs the state.
pub(crate) struct NoObserver;

impl PduObserver for NoObserver {
    fn on_pdu(&mut self, _: &Dissection, _: &Pdu, _: &Tape, _: &Analysis) {}
}

/// Reads on until a topic id has a name. Each call copies the names, so it reads at least as much as all earlier ones.
pub(crate) fn read_until_named(
    pipeline: &mut Pipeline<NoObserver>,
    id: [u8; 16],
    notify: &mut dyn FnMut(NameSearchEvent),
) -> FoundNames {
    let min_position = MIN_SEARCHED_BYTES.max(2 * pipeline.captures.position());
    let last_frame = loop {
        if pipeline.step() == ReadStep::End {
            break None;
        }
        let progress = ReaderProgress::of(&pipeline.captures, false);
        notify(NameSearchEvent::Progress(progress));
        let names = &pipeline.processor.sink.analysis.state().names;
        if progress.position >= min_position && names.topic_name(id).is_some() {
            break pipeline.processor.last_frame();
        }
    };

    let mut progress = ReaderProgress::of(&pipeline.captures, false);
    progress.position = progress.size.unwrap_or(progress.position);
    notify(NameSearchEvent::Progress(progress));
    FoundNames {
        table: Box::new(pipeline.processor.sink.analysis.state().names.clone()),
        last_frame: last_frame.map(|last| last.frame),
    }
}
