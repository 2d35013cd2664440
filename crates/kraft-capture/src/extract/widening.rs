//! Decides which frames are written, and tries for a problem whether they are enough to show it.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use kraft_analysis::AnalysisOptions;
use kraft_report::{Entry, Report, UnfilteredTap};

use super::comparison::Comparison;
use super::planner::ExtractPlanner;
use super::replay::{FrameSelection, Replay};
use super::selection::{ExtractTarget, StreamSelection};
use crate::file::points::PointSet;
use crate::stream::processor::FrameProcessor;
use crate::stream::sink::PduSink;
use crate::stream::tls::secrets::TlsSecrets;

/// What the first pass has found, and the means for further ones.
pub(super) struct FrameSelector<'a, 'p> {
    pub(super) sink: &'a PduSink<ExtractPlanner>,
    pub(super) options: &'a AnalysisOptions,
    pub(super) source: &'a Report,
    pub(super) is_redacted: bool,
    pub(super) replay: Replay<'a, 'p>,
}

impl FrameSelector<'_, '_> {
    /// Returns the frames for a target, its problems, and the number of connections that only had to be added to show them.
    pub(super) fn select(&mut self, target: &ExtractTarget) -> io::Result<(FrameSelection, Vec<Entry>, usize)> {
        let judged = self.sink.analysis.judge();
        let map = &self.sink.observer.map;
        let mut streams = StreamSelection::new(map, &judged, self.sink.analysis.state());
        let problems = streams.add_target(target, self.source)?;
        let own = FrameSelection::Streams(streams.streams());
        match target {
            ExtractTarget::All if !self.is_redacted => return Ok((FrameSelection::All, problems, 0)),
            ExtractTarget::All => return Ok((FrameSelection::StreamsAndEnds(streams.streams()), problems, 0)),
            ExtractTarget::Names(_) => return Ok((own, problems, 0)),
            ExtractTarget::Problem(_) | ExtractTarget::Warning(_) => {}
        }
        if self.shows(&own, &problems)? {
            return Ok((own, problems, 0));
        }
        if !self.is_redacted {
            let message = "The connections of this entry alone do not show it in the same way, and others would bring their \
                           records and passwords along. Leave out --keep-payloads, select the clients that you need with \
                           --client, or leave out the selection";
            return Err(io::Error::new(ErrorKind::InvalidInput, message));
        }

        let mut selection = FrameSelection::StreamsAndEnds(streams.streams());
        if !self.shows(&selection, &problems)? {
            streams.add_neighbors();
            let with_neighbors = FrameSelection::StreamsAndEnds(streams.streams());
            if with_neighbors == selection || !self.shows(&with_neighbors, &problems)? {
                streams.add_kafka();
            }
            selection = FrameSelection::StreamsAndEnds(streams.streams());
        }
        let count = |selection: &FrameSelection| map.count_connections(|stream| selection.contains(Some(stream)));
        let added = count(&selection).saturating_sub(count(&own));
        Ok((selection, problems, added))
    }

    /// Whether the selected packets show these entries, and no problem that the whole capture lacks.
    fn shows(&mut self, selection: &FrameSelection, wanted: &[Entry]) -> io::Result<bool> {
        let mut secrets = TlsSecrets::default();
        for id in self.sink.observer.secrets_of(selection) {
            secrets.add_block(self.sink.secrets.lines_of(id, false).as_bytes());
        }
        let mut tap = UnfilteredTap::default();
        tap.skip_charts();
        let mut processor = FrameProcessor::new(self.options.clone(), secrets, tap);
        self.replay.run(selection, |packet, _| {
            processor.process(&packet, PointSet::default());
            Ok(())
        })?;
        processor.finish();

        let comparison = Comparison {
            source: self.source,
            written: &processor.sink.observer.report(&processor.sink.analysis),
            originals: &BTreeMap::new(),
        };
        Ok(comparison.changed_entries(wanted).is_empty())
    }
}
