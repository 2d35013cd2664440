//! Prepares the further passes over the captures of a reader, which search for what only later frames show.

use std::io;
use std::path::PathBuf;

use kraft_analysis::{AnalysisOptions, AnalysisScope};
use kraft_export::TransactionLog;
use kraft_report::describe_first_unnamed_topic;

use super::Reader;
use crate::api::name_search::{NoObserver, read_until_named};
use crate::api::outcome_search::OutcomeSearch;
use crate::api::transaction_search::TransactionSearch;
use crate::file::source::{SourceFile, files_of, sources_of};
use crate::stream::name_lookahead::NameLookahead;

/// What it takes to decode the whole captures again, without a diagnosis. Unlike a reader, it can go to another thread.
pub(crate) struct AnotherPass {
    files: Vec<SourceFile>,
    key_logs: Vec<PathBuf>,
    options: AnalysisOptions,
}

impl AnotherPass {
    pub(crate) fn into_reader(self) -> Reader<'static> {
        Reader {
            sources: sources_of(&self.files),
            key_logs: self.key_logs,
            options: self.options,
            ..Reader::default()
        }
    }
}

impl Reader<'_> {
    /// Fails if one of the captures can be read only once.
    pub(crate) fn another_pass(&self) -> io::Result<AnotherPass> {
        Ok(AnotherPass {
            files: files_of(&self.sources)?,
            // A key log in a pipe can be read only once.
            key_logs: self.key_logs.iter().filter(|path| path.is_file()).cloned().collect(),
            options: AnalysisOptions {
                scope: AnalysisScope::EXPORT,
                ports: self.options.ports.clone(),
                topic_names: self.options.topic_names.clone(),
                ..AnalysisOptions::default()
            },
        })
    }

    /// Prepares the search for the final outcomes of records. Returns `None` if a capture or a key log can be read only once.
    pub(crate) fn outcome_search(&self) -> Option<OutcomeSearch> {
        let mut pass = self.another_pass().ok()?;
        if pass.key_logs.len() < self.key_logs.len() {
            return None;
        }
        pass.options.scope = AnalysisScope::OUTCOMES;
        let size = pass.files.iter().map(SourceFile::size).sum();
        let open = Box::new(move || pass.into_reader().observe(NoObserver));
        Some(OutcomeSearch::new(
            open,
            size,
            self.threads > 1,
            self.search_progress.clone(),
        ))
    }

    /// Prepares the search for the ends of transactions.
    pub(crate) fn transaction_search(&self) -> TransactionSearch {
        let pass = self.another_pass().ok();
        let open = Box::new(|| pass?.into_reader().observe(TransactionLog::default()).ok());
        TransactionSearch::new(open, self.search_progress.clone())
    }

    /// Prepares the search for topic names.
    pub(crate) fn name_lookahead(&self) -> NameLookahead {
        let mut progress = self.search_progress.clone();
        let Ok(pass) = self.another_pass() else {
            if !self.record_filter.topics.has_names() {
                return NameLookahead::default();
            }
            let warn = move |id, frame| progress.warn(describe_first_unnamed_topic(id, frame));
            return NameLookahead::warning(Box::new(warn));
        };
        let mut pass = Some(pass);
        let mut pipeline = None;
        NameLookahead::searching(Box::new(move |id| {
            // Most exports never search, so the files are only opened now.
            if let Some(pass) = pass.take() {
                pipeline = pass.into_reader().observe(NoObserver).ok();
            }
            Some(read_until_named(pipeline.as_mut()?, id, &mut progress))
        }))
    }
}
