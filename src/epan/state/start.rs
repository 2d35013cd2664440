//! Starts the analysis of a file with the current preferences.

use std::path::Path;

use kraft_analysis::{Analysis, AnalysisOptions};
use kraft_datum::DatumDecoder;
use kraft_diagnosis::checks::Verification;
use kraft_net::ports::Ports;
use kraft_protocol::util::{TimeDelta, TopicList};
use kraft_report::{EventMarker, EvidenceLog, MessageCounts, Taps};

use super::flows::Flows;
use super::frames::{Fingerprints, FrameNumbers};
use super::reordering::Reordering;
use super::request_frames::RequestFrames;
use super::session::{session_resets, with_plugin};
use crate::epan::program::demand;
use crate::epan::program::preferences::{SETTINGS, preferences};
use crate::epan::wrappers::program::warn;
use crate::epan::wrappers::{PreferenceModule, Turn};

/// Opening the file again also finds schemas that were added to their folder.
pub(crate) fn start_analysis(turn: &mut Turn) {
    let preferences = preferences();
    let mut topic_names = TopicList::default();
    if let Some(file) = preferences.topic_names.get()
        && let Err(error) = topic_names.add_file(Path::new(&file))
    {
        warn(turn, &format!("{error}. See the preference kraft.topic_names."));
    }

    with_plugin(turn, |plugin| {
        let settings = SETTINGS.get(turn);
        let mut ports = Ports::default();
        ports.controllers.clone_from(&settings.controller_ports);
        ports.tls.extend(PreferenceModule::ports(c"kraft", c"tls.port"));
        plugin.analysis = Analysis::new(AnalysisOptions {
            ports,
            topic_names,
            session_timeout: Some(TimeDelta::from_millis(preferences.session_timeout_ms.get().into())),
            verification: if preferences.verifies_all_records.get() {
                Verification::Records
            } else {
                Verification::Checksums
            },
            reassembly: settings.tcp.reassembly(),
            frontend: demand::frontend(),
            session_resets: session_resets(),
            ..AnalysisOptions::default()
        });
        for port in settings.broker_ports.iter().cloned().flatten() {
            plugin.analysis.on_broker_port(port);
        }
        plugin.frames = FrameNumbers::default();
        plugin.fingerprints = Fingerprints::default();
        plugin.request_frames = RequestFrames::default();
        plugin.reordering = Reordering::new(settings.tcp);
        plugin.has_later_passes = demand::has_later_passes();
        plugin.flows = Flows::default();
        plugin.taps = Taps::default();
        plugin.evidence = EvidenceLog::default();
        plugin.events = EventMarker::default();
        plugin.counts = MessageCounts::default();

        let schemas = preferences.schemas.get();
        plugin.paint.decoder = schemas
            .map(|path| DatumDecoder::new(Path::new(&path)))
            .unwrap_or_default();
        if let Some(problem) = plugin.paint.decoder.path_problem() {
            plugin.paint.warnings.add_schema_problem(problem);
            plugin.paint.warnings.print();
        }
    });
}
