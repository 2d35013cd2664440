//! Makes the report frame by frame, for a progress bar or a live capture.

use std::io;

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_protocol::bytes::Tape;
use kraft_report::{
    FrameLocator, NameMasker, Narrowing, ProblemTracker, ProblemUpdate, Report, Scope, TappedPdu, UnfilteredTap,
};

use crate::file::origins::FrameOrigins;
use crate::stream::observer::PduObserver;
use crate::stream::pipeline::{Pipeline, ReadStep};

/// Reads captures one frame at a time. Created by [`Reader::start`](crate::Reader::start).
pub struct IncrementalReader<'a> {
    pipeline: Pipeline<'a, UnfilteredTap>,
    tracker: ProblemTracker,
    mask: Option<NameMasker>,
}

impl<'a> IncrementalReader<'a> {
    /// `names` are those of the captures, in their order.
    pub(crate) fn new(
        mut pipeline: Pipeline<'a, UnfilteredTap>,
        names: Vec<String>,
        mut mask: Option<NameMasker>,
    ) -> IncrementalReader<'a> {
        if names.len() > 1 {
            if let Some(mask) = &mut mask {
                for name in &names {
                    mask.add_file(name);
                }
            }
            pipeline.origins = Some(FrameOrigins::new(names));
        }
        IncrementalReader {
            pipeline,
            tracker: ProblemTracker::default(),
            mask,
        }
    }

    /// Reads the next frame.
    pub fn step(&mut self) -> ReadStep {
        self.pipeline.step()
    }

    /// The number of bytes that were read, and the total size in bytes. The total is `None` if a capture is a stream.
    pub fn progress(&self) -> (u64, Option<u64>) {
        self.pipeline.progress()
    }

    /// The incidents that have opened or closed since the last call. This takes about as long as a report.
    pub fn problem_updates(&mut self) -> Vec<ProblemUpdate> {
        let mut updates = self.tracker.updates(&self.pipeline.processor.sink.analysis);
        for update in &mut updates {
            if let Some(origins) = &self.pipeline.origins {
                FrameLocator(&|frame| origins.find(frame)).add_to_entry(&mut update.problem);
            }
            if let Some(mask) = &mut self.mask {
                mask.mask_entry(&mut update.problem);
            }
        }
        updates
    }

    /// An estimate of the work in [`problem_updates`](IncrementalReader::problem_updates) that does not depend on the machine.
    /// The unit is the work for one client.
    pub fn update_cost(&self) -> u64 {
        self.tracker.cost(self.pipeline.processor.sink.analysis.state())
    }

    /// Stops reading, and returns the report for the frames that were read.
    pub fn report(mut self) -> Report {
        self.pipeline.processor.finish();
        self.report_on(&Scope::default())
    }

    /// Like [`report`](IncrementalReader::report), but only with the entries, rows and events of some clients, groups or
    /// topics. It can be called again with other names.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if a name matches nothing, if the lists have nothing in common, or if no packet is in
    /// the selected time.
    pub fn narrowed_report(&mut self, narrowing: &Narrowing) -> io::Result<Report> {
        self.pipeline.processor.finish();
        self.pipeline.require_traffic()?;
        let scope = Scope::new(narrowing, self.pipeline.processor.sink.analysis.state())?;
        Ok(self.report_on(&scope))
    }

    fn report_on(&mut self, scope: &Scope) -> Report {
        let mut report = self.pipeline.report(|tap, analysis| tap.report_on(scope, analysis));
        if let Some(origins) = &self.pipeline.origins {
            FrameLocator(&|frame| origins.find(frame)).add_to_report(&mut report);
        }
        if let Some(mask) = &mut self.mask {
            mask.mask_report(&mut report);
        }
        report
    }
}

impl PduObserver for UnfilteredTap {
    fn evicts_departed(&self) -> bool {
        !self.keeps_departed
    }

    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if let Some(tapped) = TappedPdu::new(dissection, pdu, tape, analysis.state()) {
            self.add_pdu(&tapped, analysis);
        }
    }
}
