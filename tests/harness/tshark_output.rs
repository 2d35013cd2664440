//! The output of tshark for the bundled captures. Tests share two runs for each capture: the cheapest one that prints
//! all tables, and one that prints everything.

use std::path::Path;

use kraft_testing::corpus::PerCapture;

use super::pdml::{self, Pdus};
use super::tshark::{statistics, tshark};

/// The output of tshark after the last packet.
pub(crate) struct Totals {
    /// The output of `-z expert` for this protocol.
    pub findings: String,
    /// The output of all [`statistics`].
    pub statistics: String,
    /// The output of `-z kraft,json`, which has all columns of the tables.
    pub json: String,
}

/// The result of two passes with protocol trees.
pub(crate) struct TwoPassOutput {
    pub pdus: Pdus,
    /// The frame and name of each item in the findings about connections.
    pub connection_items: Vec<(u32, String)>,
    pub totals: Totals,
}

/// The totals of one pass that prints no packets: `tshark -q`.
pub(crate) fn totals(capture: &Path) -> &'static Totals {
    static QUIET: PerCapture<Totals> = PerCapture::new();
    QUIET.get_or_init(capture, || Totals::parse(&with_totals(capture, &["-q"])))
}

/// The output of `-z kraft,json` in the run of [`totals`].
pub(crate) fn json_of(capture: &Path) -> &'static str {
    &totals(capture).json
}

/// Two passes that print all trees: `tshark -2 -T pdml`.
pub(crate) fn two_pass_output(capture: &Path) -> &'static TwoPassOutput {
    static PRINTED: PerCapture<TwoPassOutput> = PerCapture::new();
    PRINTED.get_or_init(capture, || {
        let text = with_totals(capture, &[&["-2"][..], &pdml::KRAFT_ONLY].concat());
        let (pdml, totals) = text.split_at(text.rfind(pdml::END).expect("PDML has an end") + pdml::END.len());
        let mut pdus = Pdus::new();
        let mut connection_items = Vec::new();
        pdml::for_each_packet(pdml, |packet| {
            pdml::add_pdus(packet, &mut pdus);
            for name in pdml::connection_items(packet) {
                connection_items.push((pdml::frame_number(packet), name));
            }
        });
        TwoPassOutput {
            pdus,
            connection_items,
            totals: Totals::parse(totals),
        }
    })
}

/// Runs tshark without caching, with `options` and the options for all totals. The last `-z` is printed first.
pub(crate) fn with_totals(capture: &Path, options: &[&str]) -> String {
    let file = tshark().readable_copy(capture);
    let statistics = statistics();
    let statistics: Vec<&str> = statistics.iter().map(String::as_str).collect();
    tshark().run(
        &[
            options,
            &["-r", &file, "-z", "kraft,json"],
            &statistics,
            &["-z", "expert,chat,kraft"],
        ]
        .concat(),
    )
}

impl Totals {
    pub(crate) fn parse(text: &str) -> Totals {
        let (text, json) = text.split_at(text.rfind("\n{\n").expect("JSON is printed last") + 1);
        // The lines under the headings of `-z expert` are shorter.
        let (findings, statistics) = text.split_at(
            text.find("\n====================")
                .expect("the output should contain tables"),
        );
        Totals {
            findings: findings.to_owned(),
            statistics: statistics.to_owned(),
            json: json.to_owned(),
        }
    }
}

/// The values of `kraft.remedy` for a remedy.
pub(crate) fn remedy_lines(remedy: &str) -> Vec<String> {
    let options = textwrap::Options::new(100).word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(remedy, options).into_iter().map(String::from).collect()
}
