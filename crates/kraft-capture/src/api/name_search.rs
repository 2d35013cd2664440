//! The second reader of an export, which only collects the names of topic ids.

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_protocol::bytes::Tape;

use crate::file::search_progress::SearchProgress;
use crate::stream::name_lookahead::FoundNames;
use crate::stream::observer::PduObserver;
use crate::stream::pipeline::{Pipeline, ReadStep};

/// The number of bytes of the files that are read before the first pause.
const MIN_SEARCHED_BYTES: u64 = 8 << 20;

/// The observer of a pass that only needs the state.
pub(crate) struct NoObserver;

impl PduObserver for NoObserver {
    fn on_pdu(&mut self, _: &Dissection, _: &Pdu, _: &Tape, _: &Analysis) {}
}

/// Reads on until a topic id has a name. Each call copies the names, so it reads at least as much as all earlier ones.
pub(crate) fn read_until_named(
    pipeline: &mut Pipeline<NoObserver>,
    id: [u8; 16],
    progress: &mut SearchProgress,
) -> FoundNames {
    let min_position = MIN_SEARCHED_BYTES.max(2 * pipeline.captures.position());
    let last_frame = loop {
        if pipeline.step() == ReadStep::End {
            break None;
        }
        progress.update(pipeline.progress());
        let names = &pipeline.processor.sink.analysis.state().names;
        if pipeline.captures.position() >= min_position && names.topic_name(id).is_some() {
            break pipeline.processor.last_frame();
        }
    };
    progress.stop();
    FoundNames {
        table: Box::new(pipeline.processor.sink.analysis.state().names.clone()),
        last_frame: last_frame.map(|last| last.frame),
    }
}
