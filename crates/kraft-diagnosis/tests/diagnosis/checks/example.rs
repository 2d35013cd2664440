//! An example of a rule: a capture or a scenario in which it fires. `docs/reference/rules.md` quotes its words.

use std::collections::BTreeMap;
use std::path::Path;

use kraft_analysis::{Analysis, RuleWords};
use kraft_capture::Reader;
use kraft_testing::captured::first_pass;
use kraft_testing::corpus::PerCapture;
use kraft_testing::recordings::read_capture;

/// A test case that any rule can have. A [`Pair`](super::pair::Pair) is only for the expert items of messages.
pub(crate) struct Example {
    pub rule: &'static str,
    pub source: ExampleSource,
}

/// The traffic of an [`Example`].
pub(crate) enum ExampleSource {
    /// The path of a bundled capture, from the root of the repository.
    Capture(&'static str),
    /// A function that analyzes synthetic traffic.
    Scenario(fn() -> Analysis),
}

impl Example {
    pub(crate) const fn capture(rule: &'static str, path: &'static str) -> Example {
        let source = ExampleSource::Capture(path);
        Example { rule, source }
    }

    pub(crate) const fn scenario(rule: &'static str, run: fn() -> Analysis) -> Example {
        let source = ExampleSource::Scenario(run);
        Example { rule, source }
    }

    /// Runs the example, and returns all rules that fire in it. Each capture is only read once.
    pub(crate) fn fired_rules(&self) -> BTreeMap<&'static str, RuleWords> {
        static FIRED: PerCapture<BTreeMap<&str, RuleWords>> = PerCapture::new();

        match self.source {
            ExampleSource::Capture(path) => {
                let run = || analysis_of(&read_capture(path)).fired_rules();
                FIRED.get_or_init(Path::new(path), run).clone()
            }
            ExampleSource::Scenario(run) => run().fired_rules(),
        }
    }
}

/// Analyzes the bytes of a capture file.
pub(crate) fn analysis_of(capture: &[u8]) -> Analysis {
    let (_, analysis) = first_pass(Reader::new().stream("example", capture));
    analysis
}
